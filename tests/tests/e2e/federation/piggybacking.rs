//! Tests further domains on one stream (XEP-0220). The test acts as the server of `mantua.test`.

use rustls::version::TLS13;
use tokio::net::TcpListener;
use vesta_tests::deployment::{Certificate, free_address};
use vesta_xmpp::ns;

use super::peer::{Peer, PeerTls};
use super::user::User;
use super::{FederatedDomain, TestCa};

/// Accepts a bidirectional stream, up to its dialback request.
async fn accept(listener: &TcpListener, files: &Certificate) -> Peer {
    let mut peer = PeerTls::new(&files.certificate_path, &files.key_path, &TLS13).accept(listener).await;
    peer.read_until("</db:result>").await;
    peer
}

async fn assert_answer(peer: &mut Peer, name: &str, from: &str, to: &str, expected: &str) {
    peer.send(format!("<db:{name} from='{from}' to='{to}'>key</db:{name}>")).await;
    let answer = peer.read_until(&format!("</db:{name}>")).await;
    assert!(answer.contains(expected) && answer.contains(&format!("from='{to}' to='{from}'")), "{from}: {answer}");
}

async fn assert_refusals_fail_alone(peer: &mut Peer, romeo: &mut User) {
    for (name, from, to, expected) in [
        ("result", "mantua.test", "venice.test", "<item-not-found"),
        ("verify", "mantua.test", "venice.test", "<item-not-found"),
        ("result", "spam.mantua.test", "verona.test", "<not-allowed"),
        ("result", "padua.test", "verona.test", "<not-authorized"),
        ("result", "rooms.mantua.test", "verona.test", "type='valid'"),
    ] {
        assert_answer(peer, name, from, to, expected).await;
    }
    for domain in ["mantua.test", "rooms.mantua.test"] {
        peer.send(format!("<message from='a@{domain}' to='{}'><body>hello</body></message>", romeo.full_jid)).await;
        romeo.expect_stanza(&[&format!("from='a@{domain}'"), ">hello<"]).await;
    }
}

#[tokio::test]
async fn refused_domain_fails_alone_on_an_incoming_stream() {
    let ca = TestCa::new("CA");
    let direct = free_address(None);
    let closed = free_address(None);
    let settings = format!(
        "direct_tls = ['{direct}']\ndeny = ['spam.mantua.test']\ndialback_domains = ['down.test']\nroutes.test = '{closed}'"
    );
    let verona = FederatedDomain::new("verona.test", &ca).start(&ca, &settings).await;
    let mut romeo = User::new_online(verona.endpoints.client_config("romeo@verona.test", 0)).await;
    let files = ca.issue("mantua.test", &[]);
    let tls = PeerTls::new(&files.certificate_path, &files.key_path, &TLS13);
    let (mut peer, features) = tls.connect(direct, &ca).await.unwrap();
    assert_answer(&mut peer, "result", "mantua.test", "verona.test", "type='valid'").await;
    assert_refusals_fail_alone(&mut peer, &mut romeo).await;
    assert!(features.contains("<errors/>"), "{features}");
    assert_answer(&mut peer, "result", "down.test", "verona.test", "<remote-server-not-found").await;
    for number in 3..=65 {
        let expected = if number <= 64 { "type='valid'" } else { "<resource-constraint" };
        assert_answer(&mut peer, "result", &format!("d{number}.mantua.test"), "verona.test", expected).await;
    }
    assert_refusals_fail_alone(&mut peer, &mut romeo).await;

    peer.send(
        "<db:result from='padua.test' to='verona.test' type='valid'/><message from='a@padua.test' to='verona.test'/>",
    )
    .await;
    assert!(peer.read_until_closed().await.contains("<invalid-from"));
}

#[tokio::test]
async fn refused_domain_fails_alone_on_an_outgoing_stream() {
    let ca = TestCa::new("CA");
    let mantua = FederatedDomain::new("mantua.test", &ca);
    let listener = TcpListener::bind(mantua.address).await.unwrap();
    let settings = mantua.route_setting() + "deny = ['spam.mantua.test']";
    let verona = FederatedDomain::new("verona.test", &ca).start(&ca, &settings).await;
    let mut romeo = User::new_online(verona.endpoints.client_config("romeo@verona.test", 0)).await;
    romeo.send_chat("juliet@mantua.test", "first");
    let mut peer = accept(&listener, &mantua.certificate).await;
    peer.send("<db:result from='mantua.test' to='verona.test' type='valid'/>").await;
    peer.read_until(">first<").await;
    assert_refusals_fail_alone(&mut peer, &mut romeo).await;

    romeo.send_chat("juliet@gone.mantua.test", "refused");
    let mut other = accept(&listener, &mantua.certificate).await;
    let error = format!("<error type='cancel'><item-not-found xmlns='{}'/></error>", ns::STANZA_ERRORS);
    other.send(format!("<db:result from='gone.mantua.test' to='verona.test' type='error'>{error}</db:result>")).await;
    romeo.expect_stanza(&["id='refused'", "<remote-server-not-found"]).await;
    romeo.send_chat("juliet@mantua.test", "second");
    assert!(peer.read_until(">second<").await.contains(">second<"));
}
