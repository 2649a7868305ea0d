//! A server with all modules on, and users who record everything that they receive.

use std::io::{Cursor, Read};

use serde_json::{Value, json};
use vesta_client::xmpp::sasl::encode_base64;
use vesta_client::xmpp::{Element, ns};
use vesta_tests::deployment::{DOMAIN, Options, PASSWORD, SingleServer};
use vesta_tests::player::TestClient;

use crate::administration::ApiClient;
use crate::fixtures::{open_tls_stream, run_ctl, to_xml};

pub const ROOM: &str = "board@rooms.vesta.example";
pub const UNARCHIVED_ROOM: &str = "porch@rooms.vesta.example";
pub const OTHER_DOMAIN: &str = "other.vesta.example";

const SETTINGS: &str = "console.http = '127.0.0.1:0'
    storage.search_index = true
    [modules]
    mucsub.in_user_archive = true
    strangers.allowed_domains = ['vesta.example']
    back_end.enabled = true
    inbox.enabled = true
    notification_settings.enabled = true
    registration.enabled = true
    search.enabled = true";

pub fn body(text: &str) -> String {
    format!("<body>{text}</body>")
}

pub fn retraction(id: &str) -> String {
    format!("<retract xmlns='{}' id='{id}'/><body>Retracted.</body>", ns::RETRACTION)
}

/// An invitation or a decline.
pub fn mediated(name: &str, attributes: &str, reason: &str) -> String {
    format!("<x xmlns='{}'><{name} {attributes}><reason>{reason}</reason></{name}></x>", ns::MUC_USER)
}

pub struct Site {
    pub server: SingleServer,
    pub api: ApiClient,
}

impl Site {
    /// Starts a server with two members-only, anonymous rooms.
    pub async fn start() -> Self {
        Self::start_with(Options::default()).await
    }

    pub async fn start_with(options: Options) -> Self {
        let options = Options { hosts: vec![OTHER_DOMAIN.into()], base_config: SETTINGS.into(), ..options };
        let server = SingleServer::start_with(&options).await;
        let site = Self { api: ApiClient::new(&server.process, &server.endpoints, "administrator").await, server };
        // Tests switch these off again.
        for module in ["mucsub", "strangers"] {
            site.api.request_ok(&format!("PUT /settings/modules.{module}.enabled"), json!({ "value": "true" })).await;
        }
        let owner = site.register("owner").await.jid;
        for room in [ROOM, UNARCHIVED_ROOM] {
            let settings = json!({
                "room": room, "owner": [owner], "archived": room == ROOM, "real_addresses_for": "moderators",
                "members_only": true, "members_invite": true, "participants_change_subject": true, "subscriptions": true,
            });
            site.api.request_ok("POST /rooms", settings).await;
        }
        site
    }

    pub async fn ctl(&self, command: &str) -> String {
        run_ctl(&self.server.endpoints, command).await
    }

    pub async fn register(&self, name: &str) -> User {
        let jid = if name.contains('@') { name.into() } else { format!("{name}@{DOMAIN}") };
        self.api.request_ok("POST /users", json!({ "account": jid, "password": PASSWORD })).await;
        self.log_in(&jid).await
    }

    pub async fn log_in(&self, jid: &str) -> User {
        let mut client = TestClient::new_logged_in(jid, self.server.endpoints.client_config(jid, 0)).await;
        client.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await;
        let enabled = client.wait_for("stream management", |it| it.name() == "enabled").await;
        let resumption_id = enabled.attribute("id").expect("an id").into();
        let mut user =
            User { jid: jid.into(), client, resumption_id, sent_count: 0, received_count: 0, received: String::new() };
        user.send("<presence/>").await;
        user
    }

    /// Makes the user a member, and joins.
    pub async fn join(&self, user: &mut User, room: &str, nick: &str) {
        self.ctl(&format!("room affiliation {room} {} member", user.jid)).await;
        user.join(room, nick).await;
    }

    /// New users who have joined a room under their local parts.
    pub async fn occupants<const N: usize>(&self, room: &str, names: [&str; N]) -> [User; N] {
        let mut users = Vec::new();
        for name in names {
            let mut user = self.register(name).await;
            self.join(&mut user, room, name.split('@').next().unwrap_or(name)).await;
            users.push(user);
        }
        users.try_into().ok().expect("one for each name")
    }

    pub async fn rename(&self, user: &mut User, name: &str) {
        self.api.request_ok(&format!("POST /users/{}/rename", user.jid), json!({ "new_name": name })).await;
        *user = self.log_in(&format!("{name}@{DOMAIN}")).await;
    }

    pub async fn remove(&self, user: &User) {
        self.api.request_ok(&format!("DELETE /users/{}", user.jid), Value::Null).await;
    }

    pub async fn erase(&self, user: &User) {
        self.api.request_ok(&format!("DELETE /users/{}/personal-data", user.jid), Value::Null).await;
    }

    /// The text of all files in the user's export.
    pub async fn export(&self, user: &User) -> String {
        let bytes = self.api.download(&format!("/users/{}/export", user.jid)).await;
        let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).expect("a ZIP archive");
        let mut text = String::new();
        for index in 0..archive.len() {
            archive.by_index(index).expect("a file").read_to_string(&mut text).expect("text");
        }
        text
    }

    /// The results of an administrator's search, newest first.
    pub async fn search(&self, query: &str) -> Vec<Value> {
        let page = self.api.get(&format!("/archive?domain={DOMAIN}&reason=test&{query}")).await;
        page["items"].as_array().expect("a list").clone()
    }
}

pub struct User {
    pub jid: String,
    client: TestClient,
    resumption_id: String,
    sent_count: u32,
    received_count: u32,
    received: String,
}

impl User {
    pub async fn receive_until(&mut self, is_last: impl Fn(&Element) -> bool) {
        loop {
            let element = self.client.receive_element().await;
            self.received_count += u32::from(element.namespace() == ns::CLIENT);
            self.received += &to_xml(&element);
            if element.name() == "r" {
                self.acknowledge().await;
            }
            if is_last(&element) {
                return;
            }
        }
    }

    async fn acknowledge(&mut self) {
        self.client.send(&format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", self.received_count)).await;
    }

    /// Sends a stanza, and waits until the server has handled it.
    pub async fn send(&mut self, stanza: &str) {
        self.sent_count += 1;
        let count = self.sent_count.to_string();
        self.client.send(&format!("{stanza}<r xmlns='urn:xmpp:sm:3'/>")).await;
        self.receive_until(|it| it.attribute("h") == Some(&count)).await;
    }

    /// Returns everything that has arrived since the last request, up to the answer.
    pub async fn request(&mut self, kind: &str, to: &str, payload: &str) -> String {
        self.sent_count += 1;
        let id = format!("request-{}", self.sent_count);
        let to = if to.is_empty() { &self.jid } else { to };
        self.client.send(&format!("<iq type='{kind}' to='{to}' id='{id}'>{payload}</iq>")).await;
        self.receive_until(|it| it.attribute("id") == Some(&id)).await;
        std::mem::take(&mut self.received)
    }

    /// Everything that has arrived since the last request. The answers of the rooms follow their earlier stanzas.
    pub async fn news(&mut self) -> String {
        let query = format!("<query xmlns='{}'/>", ns::DISCO_ITEMS);
        self.request("get", ROOM, &query).await + &self.request("get", UNARCHIVED_ROOM, &query).await
    }

    pub async fn message(&mut self, kind: &str, to: &str, id: &str, content: &str) {
        self.send(&format!("<message type='{kind}' to='{to}' id='{id}'>{content}</message>")).await;
    }

    /// Writes to a user, a room or an occupant. The text is also the message's id.
    pub async fn write(&mut self, to: &str, text: &str) {
        self.message(message_type(to), to, text, &body(text)).await;
    }

    pub async fn correct(&mut self, to: &str, id: &str, text: &str) {
        let content = body(text) + &format!("<replace xmlns='{}' id='{id}'/>", ns::CORRECTION);
        self.message(message_type(to), to, text, &content).await;
    }

    pub async fn retract(&mut self, to: &str, id: &str) {
        self.message(message_type(to), to, &format!("retraction-{}", self.sent_count), &retraction(id)).await;
    }

    pub async fn invite(&mut self, room: &str, invitee: &str, reason: &str) {
        self.message("normal", room, "invitation", &mediated("invite", &format!("to='{invitee}'"), reason)).await;
    }

    pub async fn join(&mut self, room: &str, nick: &str) {
        self.send(&format!("<presence to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC)).await;
    }

    pub async fn subscribe(&mut self, room: &str, attributes: &str) -> String {
        let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
        self.request("set", room, &format!("<subscribe xmlns='urn:xmpp:mucsub:0' {attributes}>{event}</subscribe>"))
            .await
    }

    pub async fn block(&mut self, jid: &str) {
        self.request("set", "", &format!("<block xmlns='urn:xmpp:blocking'><item jid='{jid}'/></block>")).await;
    }

    /// The newest page of a room's archive, or with `""` of the user's own.
    pub async fn archive(&mut self, owner: &str) -> String {
        let page = "<set xmlns='http://jabber.org/protocol/rsm'><max>100</max><before/></set>";
        self.request("set", owner, &format!("<query xmlns='{}'>{page}</query>", ns::ARCHIVE)).await
    }

    pub async fn inbox(&mut self) -> String {
        self.request("get", "", "<inbox xmlns='urn:xmpp:inbox:1'/>").await
    }

    /// Drops the connection, so that the session queues what arrives from now on.
    pub async fn sleep(&mut self) {
        self.news().await;
        self.acknowledge().await;
        self.client.drop_connection();
    }

    pub async fn resume(&mut self) {
        (self.client, _) = open_tls_stream(self.client.config.clone()).await;
        let (name, _) = self.jid.split_once('@').expect("an account");
        let plain = encode_base64(format!("\0{name}\0{PASSWORD}").as_bytes());
        let resume =
            format!("<resume xmlns='urn:xmpp:sm:3' h='{}' previd='{}'/>", self.received_count, self.resumption_id);
        let content = format!("<initial-response>{plain}</initial-response>{resume}");
        self.client
            .send(&format!("<authenticate xmlns='{}' mechanism='PLAIN'>{content}</authenticate>", ns::SASL2))
            .await;
        let success = self.client.receive_element().await;
        assert!(success.child(ns::STREAM_MANAGEMENT, "resumed").is_some(), "{}", to_xml(&success));
    }
}

fn message_type(to: &str) -> &'static str {
    if [ROOM, UNARCHIVED_ROOM].contains(&to) { "groupchat" } else { "chat" }
}

/// Whether `text` is the content of an element, and not only an id.
pub fn shows(xml: &str, text: &str) -> bool {
    xml.contains(&format!(">{text}<"))
}

#[track_caller]
pub fn assert_shows(xml: &str, shown: &[&str], hidden: &[&str]) {
    let found = Vec::from_iter(shown.iter().chain(hidden).copied().filter(|text| shows(xml, text)));
    assert_eq!(found, shown, "{xml}");
}
