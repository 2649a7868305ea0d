//! The rules that decide which messages are archived.

use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

/// A rule: a message flag, whether a message with that flag is archived, and the source of the rule. The first matching
/// rule decides, and a message that matches none is not archived. The rules apply only to the types `chat` and `normal`
/// (XEP-0313 §5.1.1).
type Rule = (Flags, bool, &'static str);

#[rustfmt::skip]
const RULES: &[Rule] = &[
    // flag                     kept    source
    (Flags::NO_STORE,           false, "XEP-0334 §4.2"),
    (Flags::NO_PERMANENT_STORE, false, "XEP-0334 §4.1"),
    (Flags::STORE,              true,  "XEP-0334 §4.4"),
    (Flags::BODY,               true,  "XEP-0313 §5.1.1"),
    // Encryption (XEP-0373, 0380, 0384), corrections (0308), retractions (0424), reactions (0444), invitations (0249).
    (Flags::VISIBLE_CONTENT,    true,  "XEP-0313 §5.1.1: elements that supplement conversations"),
    (Flags::SUBJECT,            true,  "RFC 6121 §5.2.4: a message may be nothing but its subject"),
    // Transient payloads on their own. These rows only document the default, which is not to archive.
    (Flags::RECEIPT,            false, "XEP-0184 §5.5: a receipt is about another message"),
    (Flags::MARKER,             false, "XEP-0333 §4: so is a marker"),
    (Flags::CHAT_STATE,         false, "XEP-0085 §5.5: chat states are of the moment"),
];

/// Whether a message may be archived, judging by its type and the flags that were set when its XML was scanned.
pub(super) fn is_archivable(stanza: &Envelope) -> bool {
    if !matches!(stanza.kind, StanzaType::Message(MessageType::Chat | MessageType::Normal)) {
        return false;
    }
    let first_match = RULES.iter().find(|(flags, ..)| stanza.flags.has(*flags));
    first_match.is_some_and(|(_, is_archived, _)| *is_archived)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rustfmt::skip]
    const CASES: &[(&str, &str, bool)] = &[
        ("chat", "<body>Hi</body>", true),
        ("normal", "<body>Hi</body>", true),
        ("normal", "<subject>News</subject>", true),
        ("headline", "<body>Hi</body>", false),
        ("groupchat", "<body>Hi</body>", false),
        ("error", "<body>Hi</body>", false),
        ("error", "<body>Hi</body><store xmlns='urn:xmpp:hints'/>", false),
        ("chat", "", false),
        ("chat", "<thread>t</thread><active xmlns='http://jabber.org/protocol/chatstates'/>", false),
        ("chat", "<received xmlns='urn:xmpp:receipts' id='1'/>", false),
        ("chat", "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>", false),
        ("chat", "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/><store xmlns='urn:xmpp:hints'/>", true),
        ("chat", "<body>Hi</body><no-store xmlns='urn:xmpp:hints'/>", false),
        ("chat", "<body>Hi</body><no-store xmlns='urn:xmpp:hints'/><store xmlns='urn:xmpp:hints'/>", false),
        ("chat", "<body>Hi</body><no-permanent-store xmlns='urn:xmpp:hints'/>", false),
        ("chat", "<encrypted xmlns='eu.siacs.conversations.axolotl'/>", true),
        ("chat", "<encrypted xmlns='urn:xmpp:omemo:2'/>", true),
        ("chat", "<body>Hello</body><replace xmlns='urn:xmpp:message-correct:0' id='1'/>", true),
        ("chat", "<retract xmlns='urn:xmpp:message-retract:1' id='1'/>", true),
        ("chat", "<reactions xmlns='urn:xmpp:reactions:0' id='1'/>", true),
        ("normal", "<x xmlns='urn:example:unheard-of'/>", false),
    ];

    #[test]
    fn only_eligible_messages_are_archived() {
        for (kind, content, is_archived) in CASES {
            let xml = format!("<message xmlns='jabber:client' type='{kind}'>{content}</message>");
            let stanza = Envelope::read_standalone(xml.as_bytes()).expect("the test's XML");
            assert_eq!(is_archivable(&stanza), *is_archived, "{xml}");
        }
    }
}
