//! Tests client certificates, anonymous guests, password rules and TLS requirements.

use std::sync::Arc;

use rcgen::{OtherNameValue, SanType};
use rustls::crypto::aws_lc_rs::{default_provider, kx_group};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, SupportedProtocolVersion};
use vesta_client::xmpp::sasl::{Hash, Mechanism};
use vesta_client::{Config, Trust};
use vesta_tests::deployment::{DOMAIN, Endpoints, Options, PASSWORD, SingleServer};
use vesta_tests::pki::Ca;
use vesta_tests::player::TestClient;

use super::{login_outcome, offered_mechanisms, user_agent, user_config};
use crate::fixtures::{ctl_json, open_tls_stream, start_server, to_xml, wait_until};

fn client_tls_config(
    access: &Endpoints,
    version: &'static SupportedProtocolVersion,
    is_post_quantum: bool,
) -> ConfigBuilder<ClientConfig, rustls::client::WantsClientCert> {
    let mut roots = RootCertStore::empty();
    let mut provider = default_provider();
    roots.add(access.certificate.der.clone()).expect("a certificate");
    if !is_post_quantum {
        provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    }
    ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[version])
        .expect("a version")
        .with_root_certificates(roots)
}

/// A client configuration with a client certificate for these JIDs.
pub(super) fn user_with_certificate(access: &Endpoints, name: &str, ca: &Ca, addresses: &[&str]) -> Config {
    let name_of = |address: &&str| {
        SanType::OtherName((vec![1, 3, 6, 1, 5, 5, 7, 8, 5], OtherNameValue::Utf8String(address.to_string())))
    };
    let issued = ca.issue("ann@vesta.example", addresses.iter().map(name_of).collect());
    let key = PrivateKeyDer::try_from(issued.key.serialize_der()).expect("a key");
    let tls = client_tls_config(access, &rustls::version::TLS13, true)
        .with_client_auth_cert(vec![issued.certificate.der().clone()], key);
    user_config(access, name, "").with_client_certificate(Arc::new(tls.expect("a certificate that fits its key")))
}

#[tokio::test]
async fn a_certificate_logs_in_only_as_an_address_that_the_ca_has_certified() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let unknown = Ca::new(directory.path(), "unknown");
    let server = start_server(&format!(
        "[authentication]\nproviders = ['certificate']\nclient_ca_file = {:?}",
        ca.certificate_path
    ))
    .await;
    let log_in = async |name: &str, ca: &Ca, addresses: &[&str]| {
        login_outcome(&user_with_certificate(&server.endpoints, name, ca, addresses)).await
    };
    assert_eq!(log_in("ann", &ca, &["ben@vesta.example", "ann@vesta.example"]).await, "EXTERNAL");
    assert_eq!(log_in("ann", &ca, &["ben@vesta.example"]).await, "invalid-authzid");
    for (ca, addresses) in [(&unknown, &["ann@vesta.example"][..]), (&ca, &[]), (&ca, &["ann@other.example"])] {
        assert!(log_in("ann", ca, addresses).await.contains("offers no mechanism"));
    }
    assert_eq!(ctl_json(&server.endpoints, &format!("user count {DOMAIN}")).await["users"], 1);
}

#[tokio::test]
async fn guests_chat_only_locally_and_their_accounts_are_removed_at_logout() {
    let guests = "guests.vesta.example";
    let options =
        Options { hosts: vec![guests.into()], ..Options::with_overrides("federation.starttls = ['127.0.0.1:0']") };
    let server = SingleServer::start_with(&options).await;
    let access = &server.endpoints;
    access
        .run_ctl_with_retry(&["setting", "set", "authentication.providers", "anonymous", "--domain", guests], "")
        .await;
    let config = access.client_config(guests, 0).anonymous();
    wait_until("the new provider", async || {
        offered_mechanisms(&open_tls_stream(config.clone()).await.1) == ["ANONYMOUS"]
    })
    .await;
    assert!(login_outcome(&user_config(access, "ann", "").anonymous()).await.contains("offers no mechanism"));
    access.add_user("ann@vesta.example").await;
    let mut ann = TestClient::new_online("ann", user_config(access, "ann", PASSWORD)).await;
    for config in [config.clone(), config.with_device(user_agent("kiosk"))] {
        let mut guest = TestClient::new_online("guest", config).await;
        assert!(
            to_xml(&guest.send_iq("type='get'", "<query xmlns='http://jabber.org/protocol/disco#info'/>").await)
                .contains("type='anonymous'")
        );
        guest.send("<message to='ann@vesta.example' type='chat'><body>hello</body></message><message to='x@remote.example' type='chat'/>").await;
        ann.wait_for("the greeting", |it| to_xml(it).contains("hello")).await;
        guest.wait_for("the refusal", |it| to_xml(it).contains("not-allowed")).await;
        assert_guest_cannot_relay_to_remote_servers(&mut guest, guests).await;
        assert_eq!(ctl_json(access, &format!("user count {guests}")).await["users"], 1);
        guest.close_stream().await;
        wait_until("the account's removal", async || {
            ctl_json(access, &format!("user count {guests}")).await["users"] == 0
        })
        .await;
    }
}

#[tokio::test]
async fn weak_passwords_and_weak_connections_are_refused_with_the_reason() {
    let directory = tempfile::tempdir().unwrap();
    let list = directory.path().join("common.txt");
    std::fs::write(&list, "\u{feff}correct horse battery\r\nqwertyuiop12\r\n").unwrap();
    let settings = format!(
        "[authentication]\npassword_length_min = 12\npassword_deny_list_file = {list:?}\nrequire_channel_binding = true\ntls_version_min = 1.3\nrequire_post_quantum = true"
    );
    let server = start_server(&settings).await;
    let access = &server.endpoints;
    for (password, reason) in [("short", "fewer than 12 characters"), ("Correct Horse Battery", "common passwords")] {
        let errors = access.run_ctl(&["user", "add", "ann@vesta.example"], password).await.stderr;
        assert!(errors.contains(reason), "{errors}");
    }
    access.add_user("ann@vesta.example").await;
    let ann = user_config(access, "ann", PASSWORD);
    assert_eq!(login_outcome(&ann).await, "SCRAM-SHA-512-PLUS");
    assert!(!to_xml(&open_tls_stream(ann.clone()).await.1).contains("HT-SHA-256-NONE"));
    let unbound = vec![Mechanism::Plain, Mechanism::Scram { hash: Hash::Sha256, plus: false }];
    assert!(login_outcome(&Config { mechanisms: unbound, ..ann.clone() }).await.contains("offers no mechanism"));
    for (version, reason) in
        [(&rustls::version::TLS12, "requires TLS 1.3"), (&rustls::version::TLS13, "X25519MLKEM768")]
    {
        let refusal = login_outcome(
            &ann.clone()
                .with_trust(Trust::Custom(Arc::new(client_tls_config(access, version, false).with_no_client_auth()))),
        )
        .await;
        assert!(refusal.contains(reason), "{refusal}");
    }
}

/// Checks that a guest cannot reach remote servers through rooms, pubsub nodes or push registrations, which all send to
/// JIDs that the user supplies.
async fn assert_guest_cannot_relay_to_remote_servers(guest: &mut TestClient, host: &str) {
    const MUC_NS: &str = "http://jabber.org/protocol/muc";
    const PUBSUB_NS: &str = "http://jabber.org/protocol/pubsub";
    let room = format!("lobby@rooms.{host}");
    let remote = "x@remote.example";
    guest.send(&format!("<presence to='{room}/guest'><x xmlns='{MUC_NS}'/></presence>")).await;
    guest.wait_for("the subject", |it| to_xml(it).contains("<subject")).await;
    guest
        .send(&format!(
            "<message to='{room}' id='invite'><x xmlns='{MUC_NS}#user'><invite to='{remote}'/></x></message>"
        ))
        .await;
    assert!(
        to_xml(&guest.wait_for("the refusal", |it| it.attribute("id") == Some("invite")).await)
            .contains("Guests cannot")
    );
    guest.send_iq("type='set'", &format!("<pubsub xmlns='{PUBSUB_NS}'><create node='n'/></pubsub>")).await;
    let admins = format!("<field var='muc#roomconfig_roomadmins'><value>{remote}</value></field>");
    let subscription =
        format!("<subscriptions node='n'><subscription jid='{remote}' subscription='subscribed'/></subscriptions>");
    for (to, request) in [
        (
            format!("to='{room}'"),
            format!("<query xmlns='{MUC_NS}#admin'><item affiliation='member' jid='{remote}'/></query>"),
        ),
        (
            format!("to='{room}'"),
            format!("<query xmlns='{MUC_NS}#owner'><x xmlns='jabber:x:data' type='submit'>{admins}</x></query>"),
        ),
        (String::new(), format!("<pubsub xmlns='{PUBSUB_NS}#owner'>{subscription}</pubsub>")),
        (String::new(), "<enable xmlns='urn:xmpp:push:0' jid='push.remote.example' node='n'/>".into()),
    ] {
        let answer = to_xml(&guest.send_iq(&format!("type='set' {to}"), &request).await);
        assert!(answer.contains("Guests cannot"), "{answer}");
    }
}
