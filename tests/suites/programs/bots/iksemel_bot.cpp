// The echo bot with iksemel. The library leaves the login's steps to the application, but makes their stanzas.

#include <iksemel.h>

#include <iostream>
#include <string>

namespace {

struct Bot {
    iksparser* parser = nullptr;
    iksid* account = nullptr;
    char* password = nullptr;
    std::string room;
    bool is_authenticated = false;
};

bool is(const char* text, const char* expected) {
    return iks_strcmp(text, expected) == 0;
}

void send(Bot& bot, iks* stanza) {
    iks_send(bot.parser, stanza);
    iks_delete(stanza);
}

void send_request(Bot& bot, iks* request, const char* id) {
    iks_insert_attrib(request, "id", id);
    send(bot, request);
}

void handle_features(Bot& bot) {
    if (!iks_is_secure(bot.parser)) {
        iks_start_tls(bot.parser);
    } else if (!bot.is_authenticated) {
        iks_start_sasl(bot.parser, IKS_SASL_PLAIN, bot.account->user, bot.password);
    } else {
        send(bot, iks_make_resource_bind(bot.account));
        send_request(bot, iks_make_session(), "session");
    }
}

void handle_roster(Bot& bot, iks* query) {
    send(bot, iks_make_pres(IKS_SHOW_AVAILABLE, nullptr));
    for (iks* item = iks_first_tag(query); item != nullptr; item = iks_next_tag(item)) {
        send(bot, iks_make_msg(IKS_TYPE_CHAT, iks_find_attrib(item, "jid"), "hi"));
    }
    iks* join = iks_make_pres(IKS_SHOW_AVAILABLE, nullptr);
    iks_insert_attrib(join, "to", (bot.room + "/romeo").c_str());
    iks_insert_attrib(iks_insert(join, "x"), "xmlns", "http://jabber.org/protocol/muc");
    send(bot, join);
}

void answer(Bot& bot, iks* message) {
    if (is(iks_find_attrib(message, "type"), "groupchat")) {
        send(bot, iks_make_msg(IKS_TYPE_GROUPCHAT, bot.room.c_str(), "pong"));
    } else {
        send(bot, iks_make_msg(IKS_TYPE_CHAT, iks_find_attrib(message, "from"), "pong"));
    }
}

int handle(void* data, int type, iks* element) {
    if (type == IKS_NODE_START) {
        return IKS_OK;
    }
    if (type != IKS_NODE_NORMAL) {
        return IKS_HOOK;
    }
    Bot& bot = *static_cast<Bot*>(data);
    const char* id = iks_find_attrib(element, "id");
    if (is(iks_name(element), "stream:features")) {
        handle_features(bot);
    } else if (is(iks_name(element), "success")) {
        bot.is_authenticated = true;
        iks_send_header(bot.parser, bot.account->server);
    } else if (is(id, "session")) {
        send_request(bot, iks_make_iq(IKS_TYPE_GET, IKS_NS_ROSTER), "roster");
    } else if (is(id, "roster")) {
        handle_roster(bot, iks_find(element, "query"));
    } else if (is(iks_find_cdata(element, "body"), "ping")) {
        answer(bot, element);
    }
    iks_delete(element);
    return IKS_OK;
}

void print_traffic(void*, const char* xml, size_t size, int is_incoming) {
    std::cout << (is_incoming ? "received " : "sent ") << std::string(xml, size) << std::endl;
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 4) {
        std::cerr << "usage: iksemel_bot JID PASSWORD ROOM" << std::endl;
        return 64;
    }
    Bot bot;
    char client_namespace[] = IKS_NS_CLIENT;
    bot.parser = iks_stream_new(client_namespace, &bot, handle);
    bot.account = iks_id_new(iks_parser_stack(bot.parser), argv[1]);
    bot.password = argv[2];
    bot.room = argv[3];
    iks_set_log_hook(bot.parser, print_traffic);

    int status = iks_connect_tcp(bot.parser, bot.account->server, IKS_JABBER_PORT);
    while (status == IKS_OK) {
        status = iks_recv(bot.parser, 1);
    }
    std::cout << "disconnected with error " << status << std::endl;
    return 1;
}
