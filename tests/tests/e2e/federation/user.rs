//! A test client that answers capability queries automatically, and a scenario for two users on different servers.

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use vesta_client::Config;
use vesta_tests::WAIT_TIMEOUT;
use vesta_tests::player::TestClient;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Element, IqType, StanzaType, ns};

const PEP_NODE: &str = "urn:example:mood";

pub struct User {
    pub full_jid: String,
    pub bare_jid: String,
    outgoing_xml: mpsc::UnboundedSender<String>,
    inbox: mpsc::UnboundedReceiver<Element>,
    /// Received stanzas that no call of `expect_stanza` has matched yet.
    pub unmatched_stanzas: Vec<Element>,
    _task: JoinSet<()>,
}

pub fn to_xml(element: &Element) -> String {
    String::from_utf8_lossy(&element.to_bytes(ns::CLIENT)).replace('"', "'")
}

impl User {
    pub async fn new_online(config: Config) -> Self {
        let bare = config.account.to_string();
        let mut player = TestClient::new_logged_in("user", config).await;
        let (outgoing_xml, mut outgoing) = mpsc::unbounded_channel::<String>();
        let (incoming, inbox) = mpsc::unbounded_channel();
        let full = player.address().to_owned();
        let mut task = JoinSet::new();
        task.spawn(async move {
            loop {
                tokio::select! {
                    Some(text) = outgoing.recv() => player.send(&text).await,
                    item = player.stream().next() => {
                        let Ok(Item::Stanza(stanza)) = item else { return };
                        let query = stanza.payload_element().ok().flatten().filter(|it| it.is(ns::DISCO_INFO, "query"));
                        let query = if stanza.kind == StanzaType::Iq(IqType::Get) { query } else { None };
                    match query {
                            Some(query) => {
                                let identity = Element::new(ns::DISCO_INFO, "identity").with("category", "client").with("type", "pc");
                                let feature = Element::new(ns::DISCO_INFO, "feature").with("var", format!("{PEP_NODE}+notify"));
                                player.stream().send(&stanza.result(Some(&query.with_children([identity, feature])))).await.expect("the client is connected");
                            }
                            None => incoming.send(stanza.to_element().expect("XML")).expect("the user exists"),
                        }
                    }
                }
            }
        });
        let mut user = Self {
            full_jid: full.clone(),
            bare_jid: bare,
            outgoing_xml,
            inbox,
            unmatched_stanzas: Vec::new(),
            _task: task,
        };
        user.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
        let hash = encode_base64(&Hash::Sha1.compute_digest(format!("client/pc//<{PEP_NODE}+notify<").as_bytes()));
        user.send(format!(
            "<presence><c xmlns='{}' hash='sha-1' node='urn:example:client' ver='{hash}'/></presence>",
            ns::CAPS
        ));
        user.expect_stanza(&["<presence", &format!("from='{full}'")]).await;
        user
    }

    pub fn send(&self, text: impl Into<String>) {
        self.outgoing_xml.send(text.into()).expect("the client is connected");
    }

    pub fn send_chat(&self, to: &str, body: &str) {
        self.send(format!("<message to='{to}' type='chat' id='{body}'><body>{body}</body></message>"));
    }

    /// Waits for the first stanza whose XML contains all of `parts`, and returns it.
    pub async fn expect_stanza(&mut self, parts: &[&str]) -> Element {
        loop {
            if let Some(at) =
                self.unmatched_stanzas.iter().map(to_xml).position(|it| parts.iter().all(|part| it.contains(part)))
            {
                return self.unmatched_stanzas.remove(at);
            }
            let Ok(Some(stanza)) = tokio::time::timeout(WAIT_TIMEOUT, self.inbox.recv()).await else {
                panic!(
                    "{} waited for {parts:?} and has only {:#?}",
                    self.full_jid,
                    Vec::from_iter(self.unmatched_stanzas.iter().map(to_xml))
                );
            };
            self.unmatched_stanzas.push(stanza);
        }
    }

    pub async fn send_iq(&mut self, attributes: &str, payload: &str) -> String {
        self.send(format!("<iq {attributes} id='asked'>{payload}</iq>"));
        to_xml(&self.expect_stanza(&["<iq", "id='asked'"]).await)
    }

    async fn publish_mood(&mut self, mood: &str) {
        let publish = format!(
            "<publish node='{PEP_NODE}'><item id='now'><mood xmlns='{PEP_NODE}'>{mood}</mood></item></publish>"
        );
        let answer = self.send_iq("type='set'", &format!("<pubsub xmlns='{}'>{publish}</pubsub>", ns::PUBSUB)).await;
        assert!(answer.contains("type='result'"), "{answer}");
    }

    /// Joins a room, and unlocks it if it is new.
    pub async fn join_room(&mut self, room: &str, nick: &str) {
        self.send(format!("<presence to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC));
        if to_xml(&self.expect_stanza(&[&format!("from='{room}/{nick}'"), "code='110'"]).await).contains("code='201'") {
            let form =
                "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>";
            self.send_iq(&format!("type='set' to='{room}'"), form).await;
        }
    }
}

/// Tests chat, subscriptions, presence, rooms and PEP between two users, each in both directions. Rooms are at
/// `rooms.DOMAIN`.
pub async fn exercise_features(first: Config, second: Config) -> [User; 2] {
    let mut users = [User::new_online(first.clone()).await, User::new_online(second.clone()).await];
    for _ in 0..2 {
        let [one, other] = &mut users;
        one.send_chat(&other.bare_jid, "hello");
        other.expect_stanza(&[&format!("from='{}'", one.full_jid), ">hello<"]).await;

        one.send(format!("<presence type='subscribe' to='{}'/>", other.bare_jid));
        other.expect_stanza(&["type='subscribe'", &format!("from='{}", one.bare_jid)]).await;
        other.send(format!("<presence type='subscribed' to='{}'/>", one.bare_jid));
        one.expect_stanza(&["<presence", &format!("from='{}'", other.full_jid)]).await;

        let room = other.bare_jid.replace('@', "@rooms.");
        other.join_room(&room, "host").await;
        one.join_room(&room, "guest").await;
        one.send(format!("<message to='{room}' type='groupchat'><body>greetings</body></message>"));
        for user in [one, other] {
            user.expect_stanza(&[&format!("from='{room}/guest'"), ">greetings<"]).await;
        }
        users.reverse();
    }
    for config in [first, second] {
        let [one, other] = &mut users;
        other.publish_mood("calm").await;
        one.expect_stanza(&[&format!("from='{}'", other.bare_jid), ">calm<"]).await;
        other.publish_mood("merry").await;
        one.expect_stanza(&[&format!("from='{}'", other.bare_jid), ">merry<"]).await;
        // A new session gets the contact's presence and last published PEP item.
        let mut late = User::new_online(config).await;
        late.expect_stanza(&["<presence", &format!("from='{}'", other.full_jid)]).await;
        late.expect_stanza(&[&format!("from='{}'", other.bare_jid), ">merry<"]).await;
        late.send("<presence type='unavailable'/>");
        other.expect_stanza(&["type='unavailable'", &format!("from='{}'", late.full_jid)]).await;
        users.reverse();
    }
    users
}
