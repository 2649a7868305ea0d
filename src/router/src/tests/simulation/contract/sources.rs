//! Each source's modules, and the stanzas that create it, subscribe to it and send through it.

use std::sync::Arc;

use vesta_engine::module::Module;
use vesta_modules::xep0045_muc::{self, MucService, mucsub};
use vesta_modules::{xep0060_pubsub, xep0160_offline, xep0313_archive, xep0357_push};
use vesta_tests::ledger::test_message::TestMessage;
use vesta_xmpp::{Element, Jid, ns};

use super::table::{Recipient, Source};
use crate::tests::feeds::subscribe_xml;
use crate::tests::simulation::chat_user::RUN_NAME;

const ROOM_SERVICE: &str = "rooms.example.com";
const ROOM: &str = "coven@rooms.example.com";
const PUBSUB_SERVICE: &str = "pubsub.example.com";

pub(super) fn modules(source: Source) -> Vec<Arc<dyn Module>> {
    let limits = xep0045_muc::Limits { messages_per_minute: 0, ..Default::default() };
    let subscriptions = mucsub::Config { enabled: true, offline_messages_max: 10_000, ..Default::default() };
    let rooms = MucService::new(&xep0045_muc::Config { limits, ..Default::default() }, &Default::default());
    let mut modules: Vec<Arc<dyn Module>> = vec![
        Arc::new(xep0160_offline::OfflineMessages::new(&Default::default())),
        Arc::new(xep0357_push::Push(Default::default())),
        Arc::new(rooms.with_subscriptions(subscriptions)),
        Arc::new(mucsub::MucSub(subscriptions)),
        Arc::new(xep0060_pubsub::Pubsub::new(&Default::default())),
    ];
    if source != (Source::Chat { has_archive: false }) {
        modules.insert(0, Arc::new(xep0313_archive::Archive::new(&Default::default())));
    }
    modules
}

fn form(form_type: &str, fields: &[(&str, &str)]) -> String {
    let mut xml = String::from("<x xmlns='jabber:x:data' type='submit'>");
    for (name, value) in [("FORM_TYPE", form_type)].iter().chain(fields) {
        xml += &format!("<field var='{name}'><value>{value}</value></field>");
    }
    xml + "</x>"
}

fn join(nick: &str) -> String {
    format!("<presence to='{ROOM}/{nick}'><x xmlns='{}'/></presence>", ns::MUC)
}

fn pubsub_request(id: &str, content: &str) -> String {
    format!("<iq type='set' id='{id}' to='{PUBSUB_SERVICE}'><pubsub xmlns='{}'>{content}</pubsub></iq>", ns::PUBSUB)
}

pub(super) fn creation(source: Source) -> Vec<String> {
    match source {
        Source::Room { has_archive } => {
            let form = form(
                &format!("{}#roomconfig", ns::MUC),
                &[("muc#roomconfig_enablearchiving", &has_archive.to_string())],
            );
            let query = format!("<query xmlns='{}'>{form}</query>", ns::MUC_OWNER);
            vec![join("sender"), format!("<iq type='set' id='open' to='{ROOM}'>{query}</iq>")]
        }
        Source::Node { has_archive } => {
            let fields = [
                ("pubsub#persist_items", &*has_archive.to_string()),
                ("pubsub#send_last_published_item", "on_sub_and_presence"),
            ];
            let form = form(&format!("{}#node_config", ns::PUBSUB), &fields);
            vec![pubsub_request("create", &format!("<create node='news'/><configure>{form}</configure>"))]
        }
        Source::Chat { .. } | Source::Presence => Vec::new(),
    }
}

/// The service's domain, and the recipient's request to it.
pub(super) fn subscription(source: Source, recipient: Recipient, jid: &Jid) -> Option<(&'static str, String)> {
    let nick = format!("{recipient:?}");
    match source {
        Source::Room { .. } if recipient == Recipient::Offline => {
            Some((ROOM_SERVICE, subscribe_xml(&ROOM.parse().expect("a JID"), &nick)))
        }
        Source::Room { .. } => Some((ROOM_SERVICE, join(&nick))),
        Source::Node { .. } => {
            let request = format!("<subscribe node='news' jid='{}'/>", jid.bare_str());
            Some((PUBSUB_SERVICE, pubsub_request("subscribe", &request)))
        }
        Source::Chat { .. } | Source::Presence => None,
    }
}

pub(super) fn stanza(source: Source, message: TestMessage, recipient: &Jid) -> String {
    let id = message.id();
    let text = |namespace: &str, name: &str| {
        let element = Element::new(namespace, name).with_text(message.text(RUN_NAME));
        String::from_utf8(element.to_bytes(ns::CLIENT).to_vec()).expect("XML is UTF-8")
    };
    let body = text(ns::CLIENT, "body");
    match source {
        Source::Chat { .. } => format!("<message type='chat' id='{id}' to='{}'>{body}</message>", recipient.bare_str()),
        Source::Room { .. } => format!("<message type='groupchat' id='{id}' to='{ROOM}'>{body}</message>"),
        Source::Node { .. } => {
            let item = format!("<item id='{id}'>{}</item>", text("urn:example:news", "entry"));
            pubsub_request(&id, &format!("<publish node='news'>{item}</publish>"))
        }
        Source::Presence => format!("<presence id='{id}'>{}</presence>", text(ns::CLIENT, "status")),
    }
}
