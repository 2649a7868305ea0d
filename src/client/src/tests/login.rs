//! Tests of logins: STARTTLS and direct TLS, channel binding, refusals and reconnection.

use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, IsCa};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use vesta_xmpp::negotiation::initiating::Failure;
use vesta_xmpp::ns;
use vesta_xmpp::sasl::{Hash, Mechanism, SaslCondition};

use super::server::{Identity, LoginServer, config};
use crate::config::{Security, Trust};
use crate::{Backoff, Client, Config, Error, Established, Event, Stream};

/// Logs in to `server` over an in-memory pipe.
async fn log_in(server: LoginServer, config: Config, direct: bool) -> Result<(Stream, Established), Error> {
    let (client_end, server_end) = duplex(64 * 1024);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move { drop(server.serve(server_end, direct).await) });
    let mut stream = Stream::from_transport(client_end, &config);
    if direct {
        stream.upgrade_to_tls(&config, true).await?;
    }
    let established = stream.negotiate(&config).await?;
    Ok((stream, established))
}

fn config_trusting(identity: &Identity) -> Config {
    config().with_trust(Trust::Only(vec![identity.certificate.clone()]))
}

fn login_server(identity: Identity) -> LoginServer {
    LoginServer { identity: Some(identity), injected_plaintext: "", features: "" }
}

fn expect_error<T>(outcome: Result<T, Error>) -> Error {
    outcome.err().expect("the login fails")
}

#[tokio::test]
async fn direct_tls_negotiates_alpn_and_post_quantum_key_exchange() {
    let identity = Identity::new("capulet.example");
    let config = config_trusting(&identity).with_resource("balcony");
    let (stream, established) = log_in(login_server(identity), config, true).await.expect("logs in");
    assert_eq!(established.jid.as_str(), "juliet@capulet.example/balcony");
    let tls = stream.tls().expect("TLS");
    assert_eq!(tls.protocol, rustls::ProtocolVersion::TLSv1_3);
    assert_eq!(tls.group, Some(rustls::NamedGroup::X25519MLKEM768));
    assert_eq!(tls.alpn.as_deref(), Some(b"xmpp-client".as_slice()));
}

#[tokio::test]
async fn starttls_and_every_scram_with_channel_binding() {
    for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
        let identity = Identity::new("capulet.example");
        let mechanisms = vec![Mechanism::Scram { hash, plus: true }];
        let config = Config { mechanisms, ..config_trusting(&identity) };
        let (stream, established) = log_in(login_server(identity), config, false).await.expect("logs in");
        assert_eq!(established.jid.as_str(), "juliet@capulet.example/given");
        assert!(stream.channel_bindings().tls_exporter.is_some());
        assert_eq!(stream.tls().and_then(|tls| tls.alpn.clone()), None);
    }
}

#[tokio::test]
async fn wrong_password_is_a_permanent_not_authorized_error() {
    let identity = Identity::new("capulet.example");
    let config = Config { password: "wrong".into(), ..config_trusting(&identity) };
    let error = expect_error(log_in(login_server(identity), config, true).await);
    let Error::Negotiation(Failure::Authentication(refusal)) = &error else { panic!("{error}") };
    assert_eq!(refusal.condition, SaslCondition::NotAuthorized);
    assert!(!error.is_transient());
}

/// RFC 5802 §5.1. The cached salted password does not let a different password log in.
#[tokio::test]
async fn salted_password_is_cached_for_the_next_login() {
    let server = || LoginServer { identity: None, injected_plaintext: "", features: "" };
    let config = Config { require_tls: false, ..config() };
    assert!(log_in(server(), config.clone(), false).await.is_ok());
    assert!(config.known.salted_password(&config.password).is_some());
    assert!(log_in(server(), config.clone(), false).await.is_ok());
    let wrong = Config { password: "wrong".into(), ..config };
    assert!(log_in(server(), wrong, false).await.is_err());
}

#[tokio::test]
async fn certificate_for_another_domain_or_from_another_ca_is_rejected() {
    let other_domain = Identity::new("montague.example");
    let config = config_trusting(&other_domain);
    let error = expect_error(log_in(login_server(other_domain), config, true).await);
    assert!(matches!(error, Error::Connect { .. }), "{error}");

    let trusted = config_trusting(&Identity::new("capulet.example"));
    let error = expect_error(log_in(login_server(Identity::new("capulet.example")), trusted, true).await);
    assert!(matches!(error, Error::Connect { .. }), "{error}");
}

/// `openssl req -x509` marks a certificate as a CA, and by default gives it no alternative name.
#[tokio::test]
async fn listed_certificate_is_trusted_although_it_is_marked_as_a_ca() {
    let marked_as_ca = |names: &[&str], last_year| {
        let mut parameters =
            CertificateParams::new(Vec::from_iter(names.iter().map(|it| it.to_string()))).expect("names");
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        Identity::self_signed(&parameters)
    };
    for (identity, is_trusted) in [
        (marked_as_ca(&[], 4000), true),
        (marked_as_ca(&["capulet.example"], 4000), true),
        (marked_as_ca(&["montague.example"], 4000), false),
        (marked_as_ca(&["capulet.example"], 2000), false),
    ] {
        let config = config_trusting(&identity);
        assert_eq!(log_in(login_server(identity), config, true).await.is_ok(), is_trusted);
    }
    let config = config_trusting(&marked_as_ca(&[], 4000));
    assert!(log_in(login_server(marked_as_ca(&[], 4000)), config, true).await.is_err());
}

#[tokio::test]
async fn only_the_pinned_certificate_is_trusted() {
    let identity = Identity::new("anything.example");
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &identity.certificate);
    let pin: [u8; 32] = digest.as_ref().try_into().expect("32 bytes");
    let pinned = || config().with_trust(Trust::Pinned(vec![pin]));
    assert!(log_in(login_server(identity), pinned(), true).await.is_ok());
    assert!(log_in(login_server(Identity::new("capulet.example")), pinned(), true).await.is_err());
}

#[tokio::test]
async fn login_fails_if_the_server_offers_no_tls() {
    let error = expect_error(
        log_in(LoginServer { identity: None, injected_plaintext: "", features: "" }, config(), false).await,
    );
    assert!(matches!(error, Error::Negotiation(Failure::TlsNotOffered)), "{error}");
}

/// Threat T6: plaintext injected after `<proceed/>` must not be read as if it had arrived over TLS.
#[tokio::test]
async fn plaintext_after_starttls_proceed_aborts_the_login() {
    let identity = Identity::new("capulet.example");
    let config = config_trusting(&identity);
    let server = LoginServer { identity: Some(identity), injected_plaintext: "<stream:features/>", features: "" };
    let (client_end, server_end) = duplex(64 * 1024);
    let mut tasks = JoinSet::new();
    // The proxy buffers `<proceed/>` and the injected data, so that the client gets both in one read.
    let (relayed, back) = duplex(64 * 1024);
    tasks.spawn(async move { drop(server.serve(back, false).await) });
    tasks.spawn(delay_proceed(server_end, relayed));
    let error = expect_error(Stream::from_transport(client_end, &config).negotiate(&config).await);
    assert!(matches!(error, Error::DataBeforeTls), "{error}");
}

async fn delay_proceed(client: tokio::io::DuplexStream, server: tokio::io::DuplexStream) {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_server, mut to_server) = tokio::io::split(server);
    let client_to_server = tokio::io::copy(&mut from_client, &mut to_server);
    let server_to_client = async {
        let mut buffered = Vec::new();
        while matches!(from_server.read_buf(&mut buffered).await, Ok(1..)) {
            let text = String::from_utf8_lossy(&buffered);
            if text.contains("<proceed") && !text.contains("<stream:features/>") {
                continue;
            }
            to_client.write_all(&buffered).await?;
            buffered.clear();
        }
        Ok::<_, std::io::Error>(())
    };
    // The proxy runs until both directions have ended. Their errors do not matter to the test.
    let _ = tokio::join!(client_to_server, server_to_client);
}

#[tokio::test]
async fn client_reconnects_after_connection_loss() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let reconnect = Backoff { first: Duration::from_millis(1), ..Backoff::default() };
    let config = Config { require_tls: false, reconnect: Some(reconnect), ..config() }.with_server(
        "127.0.0.1",
        port,
        Security::StartTls,
    );
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let server = LoginServer { identity: None, injected_plaintext: "", features: "" };
        for _ in 0..2 {
            let (connection, _) = listener.accept().await.expect("a connection");
            let mut connection = server.serve(connection, false).await;
            // The server drops the connection as soon as the client sends anything.
            let _ = connection.read_u8().await;
        }
    });
    let (client, mut events) = Client::connect(config).await.expect("logs in");
    let first = client.jid().expect("a session");
    client.set_available().await.expect("connected");
    assert!(matches!(events.next().await, Some(Event::Disconnected(_))));
    let Some(Event::NewSession { jid, .. }) = events.next().await else { panic!("no second connection") };
    assert_eq!((client.jid(), &first), (Some(jid.clone()), &jid));
    client.close().await;
}

#[tokio::test]
async fn see_other_host_is_followed_before_and_after_the_login() {
    let mut listeners = Vec::new();
    for _ in 0..3 {
        listeners.push(TcpListener::bind("127.0.0.1:0").await.expect("a port"));
    }
    let addresses = Vec::from_iter(listeners.iter().map(|it| it.local_addr().expect("an address")));
    let reconnect = Some(Backoff { first: Duration::from_millis(1), ..Backoff::default() });
    let config = Config { require_tls: false, reconnect, ..config() };
    let config = config.with_server("127.0.0.1", addresses[0].port(), Security::StartTls);
    let redirection = |to: usize| {
        let condition = format!("<see-other-host xmlns='{}'>{}</see-other-host>", ns::STREAM_ERRORS, addresses[to]);
        format!("<stream:error>{condition}</stream:error></stream:stream>")
    };
    let serve = async {
        let server = LoginServer { identity: None, injected_plaintext: "", features: "" };
        let (mut first, _) = listeners[0].accept().await.expect("a connection");
        let header = format!("<stream:stream xmlns='jabber:client' xmlns:stream='{}' version='1.0'>", ns::STREAM);
        first.write_all((header + &redirection(1)).as_bytes()).await.expect("the client reads");
        let mut second = server.serve(listeners[1].accept().await.expect("a connection").0, false).await;
        second.write_all(redirection(2).as_bytes()).await.expect("the client reads");
        server.serve(listeners[2].accept().await.expect("a connection").0, false).await
    };
    let follow = async {
        let (_client, mut events) = Client::connect(config).await.expect("logs in");
        assert!(matches!(events.next().await, Some(Event::Disconnected(_))));
        assert!(matches!(events.next().await, Some(Event::NewSession { .. })));
    };
    tokio::join!(serve, follow);
}
