/* Sends one chat message with libstrophe, the library of Profanity.
 *
 *     send starttls|tls PORT CERTIFICATE JID PASSWORD RECIPIENT BODY
 *
 * Exits with 0 if it logged in and closed its stream in order.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <strophe.h>

struct job {
    const char *recipient;
    const char *body;
    int has_sent;
};

static void on_event(xmpp_conn_t *connection, xmpp_conn_event_t event, int error, xmpp_stream_error_t *stream_error, void *data)
{
    struct job *job = data;
    xmpp_ctx_t *context = xmpp_conn_get_context(connection);
    (void)error;
    if (event != XMPP_CONN_CONNECT) {
        job->has_sent &= stream_error == NULL;
        xmpp_stop(context);
        return;
    }
    xmpp_stanza_t *message = xmpp_message_new(context, "chat", job->recipient, "1");
    xmpp_message_set_body(message, job->body);
    xmpp_send(connection, message);
    xmpp_stanza_release(message);
    job->has_sent = 1;
    xmpp_disconnect(connection);
}

int main(int count, char **arguments)
{
    if (count != 8) {
        fputs("usage: send starttls|tls PORT CERTIFICATE JID PASSWORD RECIPIENT BODY\n", stderr);
        return 64;
    }
    struct job job = {arguments[6], arguments[7], 0};
    xmpp_initialize();
    xmpp_ctx_t *context = xmpp_ctx_new(NULL, xmpp_get_default_logger(XMPP_LEVEL_DEBUG));
    xmpp_conn_t *connection = xmpp_conn_new(context);
    xmpp_conn_set_flags(connection, strcmp(arguments[1], "tls") == 0 ? XMPP_CONN_FLAG_LEGACY_SSL : XMPP_CONN_FLAG_MANDATORY_TLS);
    xmpp_conn_set_cafile(connection, arguments[3]);
    xmpp_conn_set_jid(connection, arguments[4]);
    xmpp_conn_set_pass(connection, arguments[5]);
    if (xmpp_connect_client(connection, "127.0.0.1", (unsigned short)atoi(arguments[2]), on_event, &job) == XMPP_EOK) {
        xmpp_run(context);
    }
    xmpp_conn_release(connection);
    xmpp_ctx_free(context);
    xmpp_shutdown();
    return job.has_sent ? 0 : 1;
}
