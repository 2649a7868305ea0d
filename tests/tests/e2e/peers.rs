//! Tests the client library against an independent server, because Vesta's server and client could share the same
//! mistake.
//!
//! The server is Prosody, which `tests/support/install` installs and `loadtest/peers` runs on loopback.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;
use tokio::process::Command;
use vesta_client::xmpp::payload::carbon::Direction;
use vesta_client::xmpp::{BareJid, Jid};
use vesta_client::{ArchivedMessage, Backoff, Client, Config, Error, Event, Events, History, Security, Trust, stanza};
use vesta_tests::ledger::relay::Relay;
use vesta_tests::with_timeout;

const PASSWORD: &str = "a rose";

/// A running Prosody, which is stopped on drop.
struct Prosody {
    directory: TempDir,
    address: SocketAddr,
    /// The fingerprint of its certificate, which is not publicly trusted.
    fingerprint: [u8; 32],
}

fn prosody_script_path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../loadtest/peers/prosody")
}

async fn run_for_output(command: &mut Command) -> String {
    let output = with_timeout("a command to end", command.output()).await.expect("the process runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// SHA-256 of a certificate.
pub async fn fingerprint(certificate: &Path) -> [u8; 32] {
    let mut openssl = Command::new("openssl");
    let printed =
        run_for_output(openssl.args(["x509", "-noout", "-fingerprint", "-sha256", "-in"]).arg(certificate)).await;
    let digits = printed.trim().rsplit('=').next().unwrap_or_default().split(':');
    let bytes: Vec<u8> = digits.map(|pair| u8::from_str_radix(pair, 16).expect("hexadecimal digits")).collect();
    bytes.try_into().expect("32 bytes")
}

impl Prosody {
    async fn start() -> Self {
        let directory = tempfile::Builder::new().prefix("vesta-peer").tempdir().expect("a directory");
        let script_output =
            run_for_output(Command::new(prosody_script_path()).arg("start").arg(directory.path()).arg("--archive"))
                .await;
        let address = script_output.split_whitespace().find_map(|fact| fact.strip_prefix("starttls="));
        let address = address.and_then(|address| address.parse().ok()).expect("the script prints its address");
        let fingerprint = fingerprint(&directory.path().join("clients.pem")).await;
        let prosody = Self { directory, address, fingerprint };
        for name in ["romeo", "juliet"] {
            let config = prosody.directory.path().join("prosody.cfg.lua");
            let mut register = Command::new("prosodyctl");
            run_for_output(register.arg("--config").arg(config).args(["register", name, "localhost", PASSWORD])).await;
        }
        prosody
    }

    /// Restarts Prosody with the same data.
    async fn restart(&self) {
        run_for_output(Command::new(prosody_script_path()).arg("restart").arg(self.directory.path())).await;
    }
}

impl Drop for Prosody {
    fn drop(&mut self) {
        // Nothing more can be done if Prosody does not stop.
        let _ = std::process::Command::new(prosody_script_path()).arg("stop").arg(self.directory.path()).status();
    }
}

/// A connected client and its event stream.
struct ConnectedClient {
    client: Client,
    events: Events,
    /// The number of times that the client's session was resumed.
    resumptions: u32,
}

impl Prosody {
    /// Logs in at `address`, which is Prosody's own or that of a relay in front of it.
    async fn online_client(&self, name: &str, resource: &str, address: SocketAddr) -> ConnectedClient {
        let config = Config::new(&format!("{name}@localhost"), PASSWORD)
            .expect("a bare JID")
            .with_server(address.ip().to_string(), address.port(), Security::StartTls)
            .with_resource(resource)
            .with_trust(Trust::Pinned(vec![self.fingerprint]));
        let reconnect = Some(Backoff { first: Duration::from_millis(50), ..Backoff::default() });
        let config = Config { reconnect, answer_receipts: true, ..config };
        let (client, events) = with_timeout("a login", Client::connect(config)).await.expect("logs in");
        client.set_available().await.expect("there is a session");
        let mut player = ConnectedClient { client, events, resumptions: 0 };
        player.wait_for("its own presence", |event| matches!(event, Event::Presence(_)).then_some(())).await;
        player
    }
}

impl ConnectedClient {
    async fn wait_for<T>(&mut self, description: &str, mut wanted: impl FnMut(Event) -> Option<T>) -> T {
        with_timeout(description, async {
            loop {
                let event = self.events.next().await.expect("the client keeps running");
                self.resumptions += u32::from(matches!(event, Event::Resumed));
                if let Some(found) = wanted(event) {
                    return found;
                }
            }
        })
        .await
    }

    /// Reads until a message with the body `last` arrives, and returns the bodies of all messages read.
    async fn read_until(&mut self, last: &str) -> Vec<String> {
        let mut bodies = Vec::new();
        self.wait_for(&format!("the message {last:?}"), |event| {
            if let Event::Message(message) = event {
                bodies.extend(stanza::body(&message));
            }
            bodies.last().is_some_and(|body| body == last).then_some(())
        })
        .await;
        bodies
    }

    async fn send_chat(&self, to: &str, body: &str) {
        let to = Jid::parse(to).expect("a JID");
        with_timeout("space in the send queue", self.client.chat(to, body)).await.expect("there is a session");
    }
}

async fn read_archived_bodies(mut history: History) -> Vec<String> {
    let mut bodies = Vec::new();
    while let Some(ArchivedMessage { message, stamp, .. }) =
        with_timeout("a page", history.next()).await.expect("an archive")
    {
        assert!(stamp.is_some(), "an archived message without time");
        bodies.extend(stanza::body(&message));
    }
    bodies
}

fn numbered_bodies(numbers: std::ops::RangeInclusive<u32>) -> Vec<String> {
    numbers.map(|number| number.to_string()).collect()
}

/// XEP-0198: the connection is cut repeatedly while messages flow both ways. No message is lost, duplicated or
/// reordered.
#[tokio::test]
#[ignore = "needs Prosody, OpenSSL: tests/run --ci"]
async fn prosody_resumes_sessions_whose_connections_were_cut() {
    let prosody = Prosody::start().await;
    let relay = Relay::start(prosody.address).await;
    let mut juliet = prosody.online_client("juliet", "balcony", relay.address).await;
    let mut romeo = prosody.online_client("romeo", "orchard", prosody.address).await;
    for round in 0..5 {
        let numbers = round * 10 + 1..=round * 10 + 10;
        for number in numbers.clone() {
            if number % 10 == 5 {
                relay.cut_connections();
            }
            juliet.send_chat("romeo@localhost", &number.to_string()).await;
            romeo.send_chat("juliet@localhost", &number.to_string()).await;
        }
        let last = numbers.end().to_string();
        assert_eq!(juliet.read_until(&last).await, numbered_bodies(numbers.clone()));
        assert_eq!(romeo.read_until(&last).await, numbered_bodies(numbers));
    }
    assert_eq!((juliet.resumptions, romeo.resumptions), (5, 0));
    juliet.client.close().await;
    romeo.client.close().await;
}

/// XEP-0198 §5: a restarted server has forgotten the session. The client starts a new one, and reports the stanzas that
/// may be lost.
#[tokio::test]
#[ignore = "needs Prosody, OpenSSL: tests/run --ci"]
async fn prosody_forgets_sessions_when_it_is_restarted() {
    let prosody = Prosody::start().await;
    let mut juliet = prosody.online_client("juliet", "balcony", prosody.address).await;
    juliet.send_chat("romeo@localhost", "before").await;
    juliet
        .wait_for("an acknowledgement", |event| {
            matches!(event, Event::Acknowledged(message) if stanza::body(&message).as_deref() == Some("before"))
                .then_some(())
        })
        .await;
    prosody.restart().await;
    let unacknowledged = juliet
        .wait_for("a new session", |event| match event {
            Event::NewSession { unacknowledged, .. } => Some(unacknowledged),
            Event::Resumed => panic!("the restarted server resumed the session"),
            _ => None,
        })
        .await;
    assert_eq!(unacknowledged, []);
    juliet.send_chat("juliet@localhost", "after").await;
    juliet.client.set_available().await.expect("there is a session");
    assert_eq!(juliet.read_until("after").await, ["after"]);
    juliet.client.close().await;
}

/// XEP-0313: pages through the archive forward, backward, from a given message, and filtered by one contact.
#[tokio::test]
#[ignore = "needs Prosody, OpenSSL: tests/run --ci"]
async fn client_pages_through_prosodys_archive() {
    let prosody = Prosody::start().await;
    let juliet = prosody.online_client("juliet", "balcony", prosody.address).await;
    let mut romeo = prosody.online_client("romeo", "orchard", prosody.address).await;
    for number in 1..=25 {
        juliet.send_chat("romeo@localhost", &number.to_string()).await;
    }
    romeo.read_until("25").await;
    let archive = || romeo.client.archive().page_size(7);
    assert_eq!(read_archived_bodies(archive().catch_up(None)).await, numbered_bodies(1..=25));
    let mut backwards = read_archived_bodies(archive().backwards(None)).await;
    backwards.reverse();
    assert_eq!(backwards, numbered_bodies(1..=25));
    let mut pages = archive().catch_up(None);
    let mut tenth = None;
    for _ in 0..10 {
        tenth = pages.next().await.expect("an archive");
    }
    let tenth = tenth.expect("ten messages");
    assert_eq!(read_archived_bodies(archive().catch_up(Some(&tenth.id))).await, numbered_bodies(11..=25));
    let contact = |name| BareJid::parse(name).expect("a bare JID");
    assert_eq!(
        read_archived_bodies(archive().with(contact("juliet@localhost")).catch_up(None)).await,
        numbered_bodies(1..=25)
    );
    assert_eq!(read_archived_bodies(archive().with(contact("tybalt@localhost")).catch_up(None)).await, [""; 0]);
    let mut unknown = archive().catch_up(Some("no-such-id"));
    assert!(matches!(unknown.next().await, Err(Error::Refused(_))));
    juliet.client.close().await;
    romeo.client.close().await;
}

/// XEP-0280 and XEP-0184: carbon copies in both directions, and requested delivery receipts.
#[tokio::test]
#[ignore = "needs Prosody, OpenSSL: tests/run --ci"]
async fn prosody_sends_carbons_and_routes_receipts() {
    let prosody = Prosody::start().await;
    let juliet = prosody.online_client("juliet", "balcony", prosody.address).await;
    let mut phone = prosody.online_client("juliet", "phone", prosody.address).await;
    let mut romeo = prosody.online_client("romeo", "orchard", prosody.address).await;
    phone.client.enable_carbons().await.expect("Prosody supports carbons");
    let mut copy = async |expected: Direction, body: &str| {
        let (direction, copied) = phone
            .wait_for("a copy", |event| match event {
                Event::Carbon { direction, message, .. } => Some((direction, stanza::body(&message))),
                _ => None,
            })
            .await;
        assert_eq!((direction, copied.as_deref()), (expected, Some(body)));
    };
    juliet.send_chat("romeo@localhost", "Art thou not Romeo?").await;
    copy(Direction::Sent, "Art thou not Romeo?").await;
    let balcony = Jid::parse("juliet@localhost/balcony").expect("a JID");
    let message = stanza::with_receipt_request(stanza::chat(balcony.clone(), "Neither, fair saint"));
    let sent = message.id.clone().expect("it has an id");
    romeo.client.send(message).await.expect("there is a session");
    copy(Direction::Received, "Neither, fair saint").await;
    let receipt = romeo
        .wait_for("a receipt", |event| match event {
            Event::Delivered { id, from } => Some((id, from)),
            _ => None,
        })
        .await;
    assert_eq!(receipt, (sent.to_string(), balcony));
    for player in [juliet, romeo, phone] {
        player.client.close().await;
    }
}
