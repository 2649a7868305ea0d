//! Tests of whitespace between negotiation steps, which real client libraries send.

use tokio::io::AsyncWriteExt;

use super::client::{
    PLAIN_AUTH_XML, PlaintextClient, STARTTLS, bind_request_xml, handshake, stream_header_xml, tls_config,
};
use super::{Client, Fixture, HOSTS, Router, run};

/// Logs in over TLS with `whitespace` before and after every element.
async fn log_in(mut client: Client, router: &mut Router, session: u64, whitespace: &str) {
    let steps = async {
        let header = stream_header_xml(HOSTS[0]);
        let wrapped = PLAIN_AUTH_XML.replace("AGp1bGll", &format!("{whitespace}AGp1bGll{whitespace}"));
        for (element, answer) in [
            (header.as_str(), "</stream:features>"),
            (&wrapped, "<success "),
            (&header, "</stream:features>"),
            (&bind_request_xml("balcony"), "</jid>"),
        ] {
            client.send(&format!("{whitespace}{element}{whitespace}")).await;
            client.expect(answer).await;
        }
    };
    tokio::join!(steps, router.answer_login(session));
}

#[test]
fn whitespace_is_discarded_around_every_step_of_starttls_and_sasl() {
    for whitespace in ["\n", "\r\n", " \t \n\n"] {
        run(async {
            let (world, mut router) = Fixture::with_router().await;
            let mut plaintext = PlaintextClient::connect(world.starttls_address()).await;
            plaintext.send(whitespace).await;
            plaintext.open_stream(HOSTS[0]).await;
            plaintext.send(&format!("{STARTTLS}{whitespace}")).await;
            plaintext.expect("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>").await;
            // A line feed in its own TCP segment can arrive after `<proceed/>` was sent.
            let mut tcp = plaintext.into_inner();
            tcp.write_all(whitespace.as_bytes()).await.expect("sent");
            let tls = handshake(tcp, tls_config(&world), HOSTS[0]).await.expect("a handshake");
            log_in(Client::from_io(tls), &mut router, 7, whitespace).await;
        });
    }
}

#[test]
fn whitespace_is_discarded_with_direct_tls() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        log_in(Client::connect_direct_tls(&world, HOSTS[0]).await, &mut router, 7, "\n").await;
    });
}

#[test]
fn other_bytes_or_endless_whitespace_before_the_handshake_close_the_connection() {
    run(async {
        let world = Fixture::start();
        for bytes in [format!("\n{PLAIN_AUTH_XML}"), " ".repeat(50_000)] {
            let mut plaintext = world.open_plaintext_stream().await;
            plaintext.send(STARTTLS).await;
            plaintext.expect("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>").await;
            plaintext.try_send(bytes.as_bytes()).await;
            let rest = plaintext.read_to_end().await;
            assert!(!rest.contains('<'), "{rest}");
        }
    });
}
