//! A phone that follows a script, and counts the stanzas that it receives.

use std::collections::VecDeque;

use vesta_xmpp::{BareJid, Envelope, IqType, MessageType, StanzaType};

use crate::tests::simulation::client::{Client, ClientEvent};
use crate::tests::test_cluster::HOST_DOMAIN;

/// The PEP nodes that every phone publishes and wants notifications of, with their items.
pub(super) const PEP_NODES: [(&str, &str); 3] = [
    ("urn:xmpp:avatar:metadata", "<metadata xmlns='urn:xmpp:avatar:metadata'/>"),
    ("eu.siacs.conversations.axolotl.devicelist", "<list xmlns='eu.siacs.conversations.axolotl'/>"),
    ("http://jabber.org/protocol/nick", "<nick xmlns='http://jabber.org/protocol/nick'>Juliet</nick>"),
];
/// The XEP-0115 hash of [`disco_info`].
const CAPS_HASH: &str = "boTcEx4vUyNMup7kfy87BTPo5Hw=";
const CAPS_NODE: &str = "https://example.com/phone";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
const DISCO_INFO: &str = "http://jabber.org/protocol/disco#info";
const MUC: &str = "http://jabber.org/protocol/muc";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const ROSTER_QUERY: &str = "<query xmlns='jabber:iq:roster'/>";
const ARCHIVE_QUERY: &str =
    "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>5</max><before/></set></query>";

/// A step of a phone's script.
enum Step {
    Send(String),
    /// Sends an IQ or a join, which the server answers.
    Request(String),
    /// Waits for the answers to all requests.
    Wait,
}

pub(super) struct Phone {
    pub(super) client: Client,
    /// The PEP notifications, messages with a body and presence with a status that have arrived.
    pub(super) deliveries: usize,
    nickname: String,
    script: VecDeque<Step>,
    unanswered: usize,
}

impl Phone {
    pub(super) fn new(account: BareJid, nickname: String) -> Self {
        Self {
            client: Client::with_passive_acks(account),
            deliveries: 0,
            nickname,
            script: VecDeque::new(),
            unanswered: 0,
        }
    }

    /// Plans an account's first session, which publishes its PEP items and a bookmark.
    pub(super) fn plan_setup(&mut self, bookmarked: &BareJid) {
        self.plan_iq("get", None, ROSTER_QUERY);
        let bookmark = format!("<conference xmlns='{BOOKMARKS}' autojoin='true'/>");
        let items = PEP_NODES.map(|(node, item)| (node, "current", item));
        for (node, id, item) in items.into_iter().chain([(BOOKMARKS, bookmarked.as_str(), bookmark.as_str())]) {
            let publish = format!("<publish node='{node}'><item id='{id}'>{item}</item></publish>");
            self.plan_iq("set", None, &format!("<pubsub xmlns='{PUBSUB}'>{publish}</pubsub>"));
        }
    }

    /// Plans the creation of a persistent room.
    pub(super) fn plan_room_creation(&mut self, room: &BareJid) {
        self.plan_join(room);
        let form = format!(
            "<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'>\
             <field var='FORM_TYPE'><value>{MUC}#roomconfig</value></field>\
             <field var='muc#roomconfig_persistentroom'><value>1</value></field></x></query>"
        );
        self.plan_iq("set", Some(room.as_str()), &form);
    }

    /// Plans a usual login: the first queries together, initial presence, and then one room after another.
    pub(super) fn plan_login(&mut self, rooms: &[BareJid]) {
        let info_query = format!("<query xmlns='{DISCO_INFO}'/>");
        self.plan_iq("get", Some(HOST_DOMAIN), &info_query);
        self.plan_iq("get", Some(HOST_DOMAIN), "<query xmlns='http://jabber.org/protocol/disco#items'/>");
        self.plan_iq("get", None, ROSTER_QUERY);
        self.plan_iq("set", None, "<enable xmlns='urn:xmpp:carbons:2'/>");
        self.plan_iq("get", None, "<blocklist xmlns='urn:xmpp:blocking'/>");
        self.plan_iq("get", None, &format!("<pubsub xmlns='{PUBSUB}'><items node='{BOOKMARKS}'/></pubsub>"));
        self.plan_iq("set", None, ARCHIVE_QUERY);
        self.script.extend([Step::Wait, Step::Send(presence(""))]);
        for room in rooms {
            self.plan_iq("get", Some(room.as_str()), &info_query);
            self.plan_join(room);
            self.plan_iq("set", Some(room.as_str()), ARCHIVE_QUERY);
            self.script.push_back(Step::Wait);
        }
    }

    fn plan_iq(&mut self, kind: &str, to: Option<&str>, payload: &str) {
        let id = self.script.len();
        let to = to.map(|to| format!(" to='{to}'")).unwrap_or_default();
        self.script.push_back(Step::Request(format!("<iq type='{kind}' id='{id}'{to}>{payload}</iq>")));
    }

    fn plan_join(&mut self, room: &BareJid) {
        let content = format!("<x xmlns='{MUC}'><history maxstanzas='0'/></x>{}", caps());
        let join = format!("<presence to='{room}/{}'>{content}</presence>", self.nickname);
        self.script.extend([Step::Wait, Step::Request(join), Step::Wait]);
    }

    /// Whether the script is unfinished.
    pub(super) fn is_busy(&self) -> bool {
        !self.script.is_empty() || self.unanswered > 0
    }

    /// Handles the client's input, and continues the script.
    pub(super) fn poll(&mut self) {
        while let Some(event) = self.client.poll_event() {
            match event {
                ClientEvent::Received(stanza) => self.receive(&stanza),
                ClientEvent::Disconnected => assert!(!self.is_busy(), "a login failed: {:?}", self.client),
                _ => {}
            }
        }
        while self.client.is_ready() {
            match self.script.front() {
                Some(Step::Send(xml)) => self.client.send_xml(xml),
                Some(Step::Request(xml)) => {
                    self.client.send_xml(xml);
                    self.unanswered += 1;
                }
                Some(Step::Wait) if self.unanswered == 0 => {}
                Some(Step::Wait) | None => return,
            }
            self.script.pop_front();
        }
    }

    fn receive(&mut self, stanza: &Envelope) {
        let content = String::from_utf8_lossy(&stanza.content);
        assert!(!stanza.kind.is_error(), "{} received an error for {:?}: {content}", self.nickname, stanza.id);
        match stanza.kind {
            StanzaType::Iq(IqType::Result) => self.unanswered -= 1,
            StanzaType::Iq(_) => {
                let mut result = stanza.result(None);
                if content.contains(DISCO_INFO) {
                    result.content = disco_info().into();
                }
                self.client.send(result);
            }
            // The subject ends a room's welcome.
            StanzaType::Message(MessageType::Groupchat) if content.contains("<subject") => self.unanswered -= 1,
            _ => {
                self.deliveries += usize::from(["<event", "<body>", "<status>"].iter().any(|it| content.contains(*it)))
            }
        }
    }
}

/// A phone's broadcast presence with these further children.
pub(super) fn presence(children: &str) -> String {
    format!("<presence>{children}{}</presence>", caps())
}

fn caps() -> String {
    format!("<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='{CAPS_NODE}' ver='{CAPS_HASH}'/>")
}

fn disco_info() -> String {
    let interests = PEP_NODES.map(|(node, _)| format!("<feature var='{node}+notify'/>")).concat();
    format!(
        "<query xmlns='{DISCO_INFO}' node='{CAPS_NODE}#{CAPS_HASH}'>\
         <identity category='client' type='phone'/><feature var='{DISCO_INFO}'/>{interests}</query>"
    )
}
