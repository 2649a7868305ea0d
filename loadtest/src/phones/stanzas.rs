//! The stanzas and payloads that a simulated phone sends.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use vesta_xmpp::ns;
use vesta_xmpp::sasl::{Hash, encode_base64};

/// The personal nodes that each phone publishes, and whose notifications it asks for, with their payloads.
const PEP_NODES: [(&str, &str); 3] = [
    (
        "eu.siacs.conversations.axolotl.devicelist",
        "<list xmlns='eu.siacs.conversations.axolotl'><device id='31415926'/></list>",
    ),
    ("http://jabber.org/protocol/nick", "<nick xmlns='http://jabber.org/protocol/nick'>Load test</nick>"),
    (
        "urn:xmpp:avatar:metadata",
        "<metadata xmlns='urn:xmpp:avatar:metadata'>\
         <info bytes='8192' id='0123456789abcdef0123456789abcdef01234567' type='image/jpeg'/></metadata>",
    ),
];
const BOOKMARKS_NODE: &str = "urn:xmpp:bookmarks:1";
const CAPS_NODE: &str = "urn:vesta:loadtest";
const BODY_BYTES: usize = 120;
/// The `to` of an IQ request that addresses the phone's own account.
const OWN_ACCOUNT: &str = "";

/// The phone's features, sorted as the capabilities hash requires.
fn features() -> Vec<String> {
    let mut features = Vec::from(PEP_NODES.map(|(node, _)| format!("{node}+notify")));
    features.extend([ns::DISCO_INFO, ns::RECEIPTS].map(String::from));
    features.sort();
    features
}

/// The verification string of the phone's capabilities (XEP-0115 §5.1).
static CAPS_HASH: LazyLock<String> = LazyLock::new(|| {
    let identity_and_features = format!("client/phone//<{}<", features().join("<"));
    encode_base64(&Hash::Sha1.compute_digest(identity_and_features.as_bytes()))
});

fn caps_xml() -> String {
    format!("<c xmlns='{}' hash='sha-1' node='{CAPS_NODE}' ver='{}'/>", ns::CAPS, *CAPS_HASH)
}

/// The phone's answer to a disco#info query.
pub fn own_disco_info() -> String {
    let features: String = features().iter().map(|feature| format!("<feature var='{feature}'/>")).collect();
    format!(
        "<query xmlns='{}' node='{CAPS_NODE}#{}'><identity category='client' type='phone'/>{features}</query>",
        ns::DISCO_INFO,
        *CAPS_HASH
    )
}

/// An IQ request. An empty `to` addresses the phone's own account.
fn iq(kind: &str, to: &str, id: &str, payload: &str) -> String {
    let to = if to.is_empty() { String::new() } else { format!(" to='{to}'") };
    format!("<iq type='{kind}' id='{id}'{to}>{payload}</iq>")
}

pub fn query_iq(to: &str, namespace: &str) -> String {
    iq("get", to, namespace, &format!("<query xmlns='{namespace}'/>"))
}

/// Asks an archive for its newest messages.
pub fn last_archive_page_query(to: &str) -> String {
    iq(
        "set",
        to,
        "page",
        &format!("<query xmlns='{}'><set xmlns='{}'><max>5</max><before/></set></query>", ns::ARCHIVE, ns::RSM),
    )
}

/// The requests that a phone sends together, before its initial presence.
pub fn post_login_requests(domain: &str) -> Vec<String> {
    vec![
        query_iq(domain, ns::DISCO_INFO),
        query_iq(domain, ns::DISCO_ITEMS),
        query_iq(OWN_ACCOUNT, ns::ROSTER),
        iq("set", OWN_ACCOUNT, "carbons", &format!("<enable xmlns='{}'/>", ns::CARBONS)),
        iq("get", OWN_ACCOUNT, "blocked", "<blocklist xmlns='urn:xmpp:blocking'/>"),
        iq(
            "get",
            OWN_ACCOUNT,
            "bookmarks",
            &format!("<pubsub xmlns='{}'><items node='{BOOKMARKS_NODE}'/></pubsub>", ns::PUBSUB),
        ),
        last_archive_page_query(OWN_ACCOUNT),
    ]
}

pub fn initial_presence() -> String {
    format!("<presence>{}</presence>", caps_xml())
}

pub fn join_presence(room: &str, nick: &str) -> String {
    format!(
        "<presence to='{room}/{nick}'><x xmlns='{}'><history maxstanzas='0'/></x>{}</presence>",
        ns::MUC,
        caps_xml()
    )
}

/// Makes a room persistent and hidden.
pub fn configure_room_iq(room: &str) -> String {
    let fields = [
        ("FORM_TYPE", ns::MUC_CONFIGURATION_FORM),
        ("muc#roomconfig_persistentroom", "1"),
        ("muc#roomconfig_publicroom", "0"),
    ];
    let fields = fields.map(|(name, value)| format!("<field var='{name}'><value>{value}</value></field>")).concat();
    iq(
        "set",
        room,
        "configure",
        &format!("<query xmlns='{}'><x xmlns='{}' type='submit'>{fields}</x></query>", ns::MUC_OWNER, ns::DATA_FORMS),
    )
}

/// Each personal node with its `<item/>`, including a bookmark for `room`.
pub fn pep_items(room: &str) -> Vec<(&'static str, String)> {
    let mut items = Vec::from(PEP_NODES.map(|(node, payload)| (node, format!("<item id='current'>{payload}</item>"))));
    items.push((
        BOOKMARKS_NODE,
        format!("<item id='{room}'><conference xmlns='{BOOKMARKS_NODE}' autojoin='true'/></item>"),
    ));
    items
}

pub fn publish_iq(node: &str, item: &str) -> String {
    iq(
        "set",
        OWN_ACCOUNT,
        node,
        &format!("<pubsub xmlns='{}'><publish node='{node}'>{item}</publish></pubsub>", ns::PUBSUB),
    )
}

/// Microseconds since 1970. Messages carry this time, because their recipient may be in another process.
#[allow(clippy::disallowed_methods, reason = "processes share no monotonic clock")]
pub fn wall_clock_us() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_micros() as u64)
}

/// A message whose id is the time at which it was due.
fn message_xml(kind: &str, to: &str, due_us: u64, extra: &str) -> String {
    let body = "a".repeat(BODY_BYTES);
    let origin = ns::STANZA_ID;
    format!(
        "<message type='{kind}' to='{to}' id='{due_us}'><body>{body}</body><origin-id xmlns='{origin}' id='{due_us}'/>{extra}</message>"
    )
}

pub fn room_message(room: &str, due_us: u64) -> String {
    message_xml("groupchat", room, due_us, "")
}

/// The sender's half of a conversation turn: a chat state, and a message that asks for a receipt.
pub fn typing_and_chat_message(to: &str, due_us: u64) -> Vec<String> {
    vec![
        format!("<message type='chat' to='{to}'><composing xmlns='{}'/></message>", ns::CHAT_STATES),
        message_xml("chat", to, due_us, &format!("<request xmlns='{}'/>", ns::RECEIPTS)),
    ]
}

/// The recipient's response to a chat message: a receipt and a read marker, which are both archived.
pub fn receipt_and_marker(to: &str, id: u64) -> [String; 2] {
    [("received", ns::RECEIPTS), ("displayed", ns::MARKERS)].map(|(name, namespace)| {
        format!(
            "<message type='chat' to='{to}'><{name} xmlns='{namespace}' id='{id}'/><store xmlns='{}'/></message>",
            ns::HINTS
        )
    })
}
