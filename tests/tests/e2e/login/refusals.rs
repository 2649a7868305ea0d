//! Tests the logins of old clients, and that the log and the history name the cause of each refusal.

use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use vesta_tests::deployment::{DOMAIN, Endpoints, PASSWORD, SingleServer};
use vesta_tests::raw::{RawConnection, TlsOffer, connect_direct_tls};
use vesta_xmpp::ns;
use vesta_xmpp::sasl::encode_base64;

use crate::fixtures::{account_jid, ctl_json, new_user, start_server, wait_for_text, wait_until};

type Connection = RawConnection<TlsStream<TcpStream>>;

const FEATURES_END: &str = "</stream:features>";

fn header(attributes: &str) -> String {
    format!("<stream:stream xmlns='jabber:client' xmlns:stream='{}' {attributes}>", ns::STREAM)
}

fn auth(mechanism: &str, message: &str) -> String {
    format!("<auth xmlns='{}' mechanism='{mechanism}'>{}</auth>", ns::SASL, encode_base64(message.as_bytes()))
}

async fn connect(access: &Endpoints, version: &'static SupportedProtocolVersion) -> Connection {
    let offer = TlsOffer { version, alpn_protocol: b"xmpp-client" };
    connect_direct_tls(access.direct_tls_addresses[0], &access.certificate, &offer).await.expect("a handshake")
}

async fn features_over_tls_12(access: &Endpoints) -> String {
    let mut connection = connect(access, &TLS12).await;
    connection.send(header(&format!("to='{DOMAIN}' version='1.0'"))).await;
    connection.read_until(FEATURES_END).await
}

/// gloox 1.0 chooses SCRAM-SHA-1-PLUS with `tls-unique` if it can, and tries nothing else.
#[tokio::test]
async fn tls_12_has_channel_binding_only_where_it_is_required() {
    let features = features_over_tls_12(&SingleServer::start().await.endpoints).await;
    assert!(features.contains(">SCRAM-SHA-1<"), "{features}");
    assert!(!features.contains("-PLUS") && !features.contains("channel-binding"), "{features}");

    let strict = start_server("authentication.require_channel_binding = true").await;
    let features = features_over_tls_12(&strict.endpoints).await;
    assert!(features.contains(">SCRAM-SHA-1-PLUS<") && features.contains("tls-server-end-point"), "{features}");
}

/// sendxmpp sends `from='localhost'`. Other libraries put addresses where SASL expects a user name.
#[tokio::test]
async fn other_names_in_the_header_and_in_sasl_do_not_change_the_sender() {
    let server = SingleServer::start().await;
    let mut juliet = new_user(&server.endpoints, "juliet", 0).await;
    let romeo = account_jid("romeo");
    server.endpoints.add_user(&romeo).await;
    for (from, authzid, name) in [
        ("localhost", String::new(), "romeo"),
        (juliet.address().to_owned().as_str(), String::new(), romeo.as_str()),
        ("@", format!("{romeo}/script"), "romeo"),
    ] {
        let header = header(&format!("to='{DOMAIN}' from='{from}' version='1.0'"));
        let mut connection = connect(&server.endpoints, &TLS13).await;
        connection.send(format!("{header}{}", auth("PLAIN", &format!("{authzid}\0{name}\0{PASSWORD}")))).await;
        assert!(connection.read_until("<success").await.contains("<success"), "{authzid} {name}");
        connection.send(format!("{header}<iq type='set' id='b'><bind xmlns='{}'/></iq>", ns::BIND)).await;
        connection.read_until("</iq>").await;
        connection.send(format!("<message to='{}'><body>alert</body></message>", juliet.address())).await;
        let message = wait_for_text(&mut juliet, "alert").await;
        assert!(message.attribute("from").unwrap().starts_with(&romeo), "{from}");
    }
}

/// A way to fail a login. `NAME` stands for an account's localpart.
struct Refusal {
    header: &'static str,
    then: fn(&str) -> String,
    logged: &'static str,
    /// The result in the login history, if the client has named its account.
    result: Option<&'static str>,
}

const VALID_HEADER: &str = "to='vesta.example' version='1.0'";
const REFUSALS: [Refusal; 11] = [
    Refusal {
        header: "to='other.example' version='1.0'",
        then: |_| String::new(),
        logged: "other.example",
        result: None,
    },
    Refusal {
        header: "to='vesta.example' from='NAME@vesta.example'",
        then: |_| String::new(),
        logged: "unsupported-version",
        result: Some("invalid-request"),
    },
    Refusal {
        header: VALID_HEADER,
        then: |_| auth("DIGEST-MD5", ""),
        logged: "DIGEST-MD5 is not offered",
        result: None,
    },
    Refusal {
        header: VALID_HEADER,
        then: |name| auth("PLAIN", &format!("\0{name}\0wrong")),
        logged: "SASL error not-authorized",
        result: Some("wrong-password"),
    },
    Refusal {
        header: VALID_HEADER,
        then: |name| auth("PLAIN", &format!("other\0{name}\0{PASSWORD}")),
        logged: "invalid-authzid",
        result: Some("invalid-request"),
    },
    Refusal {
        header: VALID_HEADER,
        then: |name| auth("SCRAM-SHA-1-PLUS", &format!("p=tls-unique,,n={name},r=abc")),
        logged: "the channel binding's type is not known",
        result: Some("channel-binding"),
    },
    Refusal {
        header: VALID_HEADER,
        then: |name| auth("SCRAM-SHA-1", &format!("y,,n={name},r=abc")).repeat(20),
        logged: "Too many failed login attempts",
        result: Some("channel-binding"),
    },
    Refusal {
        header: VALID_HEADER,
        then: |name| auth("PLAIN", &format!("\0{name}\0{PASSWORD}")) + &header(VALID_HEADER) + "<presence/>",
        logged: "stream error not-authorized",
        result: Some("invalid-request"),
    },
    Refusal {
        header: VALID_HEADER,
        then: |name| {
            format!("<iq type='get' id='1'><query xmlns='jabber:iq:auth'><username>{name}</username></query></iq>")
        },
        logged: "XEP-0078",
        result: Some("invalid-request"),
    },
    Refusal {
        header: VALID_HEADER,
        then: |name| {
            let bind = format!("<bind xmlns='{}'><resource>{}</resource></bind>", ns::BIND, "x".repeat(1_100));
            let login = auth("PLAIN", &format!("\0{name}\0{PASSWORD}"));
            format!("{login}{}<iq type='set' id='1'>{bind}</iq>", header(VALID_HEADER))
        },
        logged: "cannot bind a resource",
        result: Some("invalid-request"),
    },
    Refusal { header: VALID_HEADER, then: |_| "<!-- -->".into(), logged: "restricted-xml", result: None },
];

#[tokio::test]
async fn log_and_history_name_the_cause_of_each_refused_login() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let wait_for_line = async |words: &[&str]| {
        let is_logged = || server.process.read_log().lines().any(|line| words.iter().all(|it| line.contains(it)));
        wait_until(&format!("{words:?} in the log"), async || is_logged()).await;
    };
    for (number, refusal) in REFUSALS.iter().enumerate() {
        let name = format!("user{number}");
        let account = account_jid(&name);
        access.add_user(&account).await;
        let mut connection = connect(access, &TLS13).await;
        let opening = header(&refusal.header.replace("NAME", &name));
        connection.send(opening + &(refusal.then)(&name) + "</stream:stream>").await;
        connection.read_until_closed().await;
        let Some(result) = refusal.result else {
            wait_for_line(&["login failed", "127.0.0.1", refusal.logged]).await;
            continue;
        };
        wait_for_line(&["login failed", "127.0.0.1", refusal.logged, &account]).await;
        let has_result =
            async || ctl_json(access, &format!("user logins {account}")).await["items"][0]["result"] == result;
        wait_until(result, has_result).await;
        assert_eq!(ctl_json(access, &format!("user diagnose {account}")).await["items"][0]["cause"], result);
    }

    RawConnection::connect(access.direct_tls_addresses[0]).await.send(header(VALID_HEADER)).await;
    wait_for_line(&["login failed", "has not begun a handshake of TLS"]).await;

    let mut romeo = new_user(access, "romeo", 0).await;
    romeo.send("<message><body>&nbsp;</body></message>").await;
    wait_for_line(&["closed a client's stream", romeo.address()]).await;
}
