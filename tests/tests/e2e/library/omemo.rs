//! Tests the client library's OMEMO against python-omemo, in both versions and both directions.

use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use vesta_client::files::Options;
use vesta_client::message::{self, Message};
use vesta_client::omemo::{DeviceTrust, Fingerprint, Inbox, Omemo, OmemoError, TrustPolicy, Unreadable};
use vesta_client::xmpp::payload::muc::Affiliation;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::xmpp::{BareJid, MessageType};
use vesta_client::{account, stanza};
use vesta_tests::deployment::PASSWORD;
use vesta_tests::{poll_until, with_timeout};

use super::files::outgoing_file;
use super::next_item;
use super::server::{Server, User};

const VERSIONS: [&str; 2] = ["legacy", "2"];

/// A device of `omemo_peer.py`.
struct Peer {
    account: BareJid,
    fingerprint: Fingerprint,
    process: Child,
    events: Lines<BufReader<ChildStdout>>,
}

async fn read_event(events: &mut Lines<BufReader<ChildStdout>>, name: &str) -> Value {
    let line = with_timeout(name, events.next_line()).await.expect("text").expect("the peer keeps running");
    let event: Value = serde_json::from_str(&line).expect("JSON");
    assert_eq!(event["event"], name, "{event}");
    event
}

impl Peer {
    async fn start(server: &Server, account: &BareJid, version: &str) -> Self {
        let mut process = Command::new(crate::slixmpp::python_path().await)
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/support/clients/slixmpp/omemo_peer.py"))
            .args([&server.starttls_address.port().to_string(), account.as_str(), PASSWORD, version])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("Python runs");
        let mut events = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let ready = read_event(&mut events, "ready").await;
        let fingerprint = ready["fingerprint"].as_str().expect("text").parse().expect("a fingerprint");
        Self { account: account.clone(), fingerprint, process, events }
    }

    async fn run(&mut self, command: Value, expected_event: &str) -> Value {
        let input = self.process.stdin.as_mut().expect("a pipe");
        input.write_all(format!("{command}\n").as_bytes()).await.expect("the peer reads");
        read_event(&mut self.events, expected_event).await
    }

    /// Returns the index of the unsent message.
    async fn encrypt(&mut self, to: &BareJid, body: &str) -> Value {
        let to = to.as_str();
        let command = json!({"command": "encrypt", "to": to, "readers": [to], "type": "chat", "body": body});
        self.run(command, "encrypted").await["index"].take()
    }

    async fn send(&mut self, index: &Value) {
        self.run(json!({"command": "send", "index": index}), "sent").await;
    }

    async fn chat(&mut self, to: &BareJid, body: &str) {
        let index = self.encrypt(to, body).await;
        self.send(&index).await;
    }

    async fn next_body(&mut self) -> String {
        read_event(&mut self.events, "message").await["body"].as_str().expect("text").into()
    }
}

/// A device of the library.
struct Bot {
    user: User,
    omemo: Omemo,
    inbox: Inbox,
    store: TempDir,
}

impl Bot {
    async fn start(server: &Server, name: &str, store: TempDir) -> Self {
        let user = User::new_online(server.config(name)).await;
        let (omemo, inbox) =
            Omemo::start(&user, store.path(), TrustPolicy::BlindUntilVerified).await.expect("a device");
        user.send_presence().await;
        Self { user, omemo, inbox, store }
    }

    async fn with_new_account(server: &Server, name: &str) -> Self {
        register(server, name).await;
        Self::start(server, name, tempfile::tempdir().expect("a directory")).await
    }

    async fn chat(&self, to: &BareJid, body: &str) {
        self.omemo.send(stanza::chat(to.clone(), body)).await.expect("a trusted device");
    }

    async fn next(&mut self) -> Result<Message, Unreadable> {
        with_timeout("a message", self.inbox.next()).await.expect("the client keeps running")
    }

    async fn next_body(&mut self) -> String {
        self.next().await.expect("a readable message").body.expect("a body")
    }
}

async fn register(server: &Server, name: &str) -> BareJid {
    account::register(&server.config(name)).await.expect("the registration");
    server.jid(&format!("{name}@")).to_bare()
}

async fn start_pair(server: &Server, purpose: &str, version: &str) -> (Bot, Peer) {
    let bot = Bot::with_new_account(server, &format!("bot-{purpose}-{version}")).await;
    let account = register(server, &format!("peer-{purpose}-{version}")).await;
    (bot, Peer::start(server, &account, version).await)
}

async fn check_chat_that_the_peer_starts(server: &Server, version: &str) {
    let (mut bot, mut peer) = start_pair(server, "answering", version).await;
    let address = bot.user.account.clone();
    for _turn in 0..3 {
        let mut indexes = Vec::new();
        for body in ["1", "lost", "3", "4 <é> & 🌹"] {
            indexes.push(peer.encrypt(&address, body).await);
        }
        for position in [2, 0, 2, 3] {
            peer.send(&indexes[position]).await;
        }
        for body in ["3", "1", "4 <é> & 🌹"] {
            assert_eq!(bot.next_body().await, body);
        }
        bot.chat(&peer.account, "an answer").await;
        assert_eq!(peer.next_body().await, "an answer");
    }
    assert_eq!(bot.omemo.fingerprints(&peer.account).await.unwrap(), [(peer.fingerprint, DeviceTrust::Blind)]);

    let Bot { user, store, omemo, inbox } = bot;
    user.close().await;
    drop((omemo, inbox));
    let mut bot = Bot::start(server, address.local().expect("a name"), store).await;
    peer.chat(&address, "after the restart").await;
    assert_eq!(bot.next_body().await, "after the restart");
}

async fn check_chat_that_the_bot_starts(server: &Server, version: &str) {
    let (mut bot, mut peer) = start_pair(server, "starting", version).await;
    peer.run(json!({"command": "hold"}), "holding").await;
    for _turn in 0..3 {
        let mut decryptions = Vec::new();
        for body in ["1", "lost", "3 <é> & 🌹"] {
            bot.chat(&peer.account, body).await;
            let held = read_event(&mut peer.events, "held").await;
            decryptions.push(json!({"command": "decrypt", "index": held["index"]}));
        }
        assert_eq!(peer.run(decryptions[2].clone(), "message").await["body"], "3 <é> & 🌹");
        assert_eq!(peer.run(decryptions[0].clone(), "message").await["body"], "1");
        peer.run(decryptions[2].clone(), "error").await;
        peer.chat(&bot.user.account, "an answer").await;
        assert_eq!(bot.next_body().await, "an answer");
    }
}

/// python-omemo keeps one session for each device.
async fn check_crossing_key_exchanges(server: &Server, version: &str) {
    let (mut bot, mut peer) = start_pair(server, "crossing", version).await;
    peer.run(json!({"command": "hold"}), "holding").await;
    bot.chat(&peer.account, "first").await;
    read_event(&mut peer.events, "held").await;
    peer.chat(&bot.user.account, "crossing").await;
    assert_eq!(bot.next_body().await, "crossing");
    bot.chat(&peer.account, "second").await;
    read_event(&mut peer.events, "held").await;
    for (index, body) in ["first", "second"].into_iter().enumerate() {
        assert_eq!(peer.run(json!({"command": "decrypt", "index": index}), "message").await["body"], body);
    }
    peer.chat(&bot.user.account, "an answer").await;
    assert_eq!(bot.next_body().await, "an answer");
}

async fn check_files(server: &Server, version: &str) {
    let (mut bot, mut peer) = start_pair(server, "files", version).await;
    let options = Options::default();
    let link = bot.omemo.upload(outgoing_file("letter.txt", b"Dear Juliet"), &options).await.unwrap();
    bot.omemo.send(message::attachment(MessageType::Chat, peer.account.clone(), &link)).await.unwrap();
    let link = peer.next_body().await;
    assert_eq!(peer.run(json!({"command": "download", "link": link}), "downloaded").await["text"], "Dear Juliet");

    let uploaded = peer.run(json!({"command": "upload", "text": "Dear Romeo"}), "uploaded").await;
    peer.chat(&bot.user.account, uploaded["link"].as_str().unwrap()).await;
    let link = bot.next().await.unwrap().attachment.unwrap();
    assert_eq!(bot.omemo.download(&link, 10, &options).await.unwrap(), b"Dear Romeo");
    let error = bot.omemo.download(&link, 9, &options).await.unwrap_err();
    assert_eq!(error.to_string(), "the file is larger than 9 bytes");
}

async fn check_devices_and_trust(server: &Server) {
    let (mut bot, mut phone) = start_pair(server, "devices", "legacy").await;
    let account = phone.account.clone();
    let mut laptop = Peer::start(server, &account, "2").await;
    bot.chat(&account, "to both").await;
    assert_eq!([phone.next_body().await, laptop.next_body().await], ["to both"; 2]);

    bot.omemo.set_trust(&account, laptop.fingerprint, DeviceTrust::Distrusted).await.unwrap();
    laptop.chat(&bot.user.account, "It is me").await;
    let reason = bot.next().await.unwrap_err().reason;
    assert!(matches!(reason, OmemoError::Untrusted(it) if it == laptop.fingerprint), "{reason}");
    bot.omemo.set_trust(&account, phone.fingerprint, DeviceTrust::Distrusted).await.unwrap();
    assert!(matches!(bot.omemo.send(stanza::chat(account.clone(), "to none")).await, Err(OmemoError::NoDevice(_))));

    bot.omemo.set_trust(&account, phone.fingerprint, DeviceTrust::Undecided).await.unwrap();
    phone.chat(&bot.user.account, "Trust me").await;
    let unreadable = bot.next().await.unwrap_err();
    bot.omemo.set_trust(&account, phone.fingerprint, DeviceTrust::Verified).await.unwrap();
    assert_eq!(bot.inbox.retry(unreadable).await.unwrap().unwrap().body.unwrap(), "Trust me");
}

async fn check_private_room(server: &Server) {
    let mut bot = Bot::with_new_account(server, "host").await;
    let address = server.jid("crypt@rooms.").to_bare();
    let room = bot.user.join(&address, "Bot", Join::default()).await.unwrap();
    room.set_options(&[("muc#roomconfig_whois", "anyone"), ("muc#roomconfig_membersonly", "1")]).await.unwrap();
    let without_device = register(server, "nurse").await;
    room.set_affiliation(&without_device, Affiliation::Member, None).await.unwrap();
    let mut peers = Vec::new();
    for version in VERSIONS {
        let account = register(server, &format!("member-{version}")).await;
        room.set_affiliation(&account, Affiliation::Member, None).await.unwrap();
        let mut peer = Peer::start(server, &account, version).await;
        peer.run(json!({"command": "join", "room": address.as_str(), "nick": version}), "joined").await;
        peers.push(peer);
    }
    let sent = bot.omemo.send(stanza::message(MessageType::Groupchat, address.clone(), "to all")).await.unwrap();
    assert_eq!(sent.left_out, [without_device]);
    for peer in &mut peers {
        assert_eq!(peer.next_body().await, "to all");
    }
    let readers = [bot.user.account.to_string()];
    let encrypt =
        json!({"command": "encrypt", "to": address.as_str(), "readers": readers, "type": "groupchat", "body": "Hi"});
    // Each peer ignores the other's version.
    for peer in &mut peers {
        let encrypted = peer.run(encrypt.clone(), "encrypted").await;
        peer.send(&encrypted["index"]).await;
        let message = bot.next().await.unwrap();
        assert_eq!((message.body.as_deref(), message.real_sender.as_ref()), (Some("Hi"), Some(&peer.account)));
    }

    let mut new_device = Peer::start(server, &peers[0].account, VERSIONS[0]).await;
    new_device.run(json!({"command": "join", "room": address.as_str(), "nick": "Tablet"}), "joined").await;
    poll_until("the join", async || room.occupants().iter().any(|it| it.nick == "Tablet").then_some(())).await;
    bot.omemo.send(stanza::message(MessageType::Groupchat, address.clone(), "to the tablet")).await.unwrap();
    assert_eq!(new_device.next_body().await, "to the tablet");
}

async fn check_omemo(server: Server) {
    for version in VERSIONS {
        println!("version {version}");
        Box::pin(check_chat_that_the_peer_starts(&server, version)).await;
        Box::pin(check_chat_that_the_bot_starts(&server, version)).await;
        Box::pin(check_crossing_key_exchanges(&server, version)).await;
        Box::pin(check_files(&server, version)).await;
    }
    Box::pin(check_devices_and_trust(&server)).await;
    Box::pin(check_private_room(&server)).await;
}

#[tokio::test]
#[ignore = "needs slixmpp: tests/run --ci"]
async fn omemo_works_with_python_omemo_on_vesta() {
    check_omemo(Server::start_vesta("").await).await;
}

#[tokio::test]
#[ignore = "needs slixmpp, Prosody, OpenSSL: tests/run --full library"]
async fn omemo_works_with_python_omemo_on_prosody() {
    check_omemo(Server::start_third_party("prosody").await).await;
}

#[tokio::test]
#[ignore = "needs slixmpp, ejabberd, OpenSSL: tests/run --full library"]
async fn omemo_works_with_python_omemo_on_ejabberd() {
    check_omemo(Server::start_third_party_with("ejabberd", &["--no-channel-binding"]).await).await;
}

#[tokio::test]
async fn plaintext_is_reported_and_a_lost_session_is_replaced() {
    let server = Server::start_vesta("").await;
    let mut romeo = Bot::with_new_account(&server, "romeo").await;
    let mut juliet = Bot::with_new_account(&server, "juliet").await;
    romeo.user.chat(juliet.user.account.clone(), "plain").await.unwrap();
    assert!(matches!(juliet.next().await.unwrap_err().reason, OmemoError::NotEncrypted));

    romeo.chat(&juliet.user.account, "1").await;
    assert_eq!(juliet.next_body().await, "1");
    juliet.chat(&romeo.user.account, "2").await;
    assert_eq!(romeo.next_body().await, "2");
    juliet.omemo.reset_sessions(&romeo.user.account).await.unwrap();
    romeo.chat(&juliet.user.account, "3").await;
    assert!(matches!(juliet.next().await.unwrap_err().reason, OmemoError::NoSession));
    juliet.chat(&romeo.user.account, "4").await;
    assert_eq!(romeo.next_body().await, "4");
    romeo.chat(&juliet.user.account, "5").await;
    assert_eq!(juliet.next_body().await, "5");
}

#[tokio::test]
async fn archived_message_is_decrypted_once() {
    let server = Server::start_vesta("").await;
    let mut romeo = Bot::with_new_account(&server, "romeo").await;
    let juliet = Bot::with_new_account(&server, "juliet").await;
    juliet.chat(&romeo.user.account, "1").await;
    assert_eq!(romeo.next_body().await, "1");
    romeo.chat(&juliet.user.account, "own").await;
    let mut encrypted_messages = romeo.user.new_messages();
    juliet.chat(&romeo.user.account, "2").await;
    // The server archives a message before it delivers it.
    while next_item(&mut encrypted_messages).await.from != juliet.user.jid {}
    let mut history = romeo.user.archive().catch_up(None);
    let mut bodies = Vec::new();
    while let Some(archived) = history.next().await.unwrap() {
        bodies.extend(romeo.inbox.decrypt(&archived).await.and_then(|it| it.unwrap().body));
    }
    assert_eq!(bodies, ["2"]);
    juliet.chat(&romeo.user.account, "3").await;
    assert_eq!(romeo.next_body().await, "3");
}

#[test]
fn encrypted_echo_bot_has_at_most_ten_more_lines() {
    let plain = include_str!("../../../../src/client/examples/echo_bot.rs");
    let encrypted = include_str!("../../../../src/client/examples/omemo_bot.rs");
    assert!(encrypted.lines().count() <= plain.lines().count() + 10);
}
