//! Tests that the children that only a server may add are stripped from other senders' stanzas (threat T25).

use super::scan_items;
use crate::Envelope;
use crate::envelope::{Flags, Name};
use crate::ns;
use crate::scan::Item;

/// Strips a message with `content`. Returns the result and the number of children removed.
fn strip_from_message(content: &str) -> (Envelope, usize) {
    let found = scan_items(&format!("<message xmlns:s='urn:xmpp:sid:0'>{content}</message>"));
    let [Item::Stanza(envelope)] = found.as_slice() else { panic!("{found:?}") };
    let mut envelope = envelope.clone();
    let removed = envelope
        .strip_server_asserted(|address| address.domain() == "capulet.example")
        .expect("the content was scanned");
    (envelope, removed)
}

#[test]
fn forged_server_elements_are_stripped_in_every_spelling() {
    let (envelope, removed) = strip_from_message(
        "<body>a</body><stanza-id xmlns='urn:xmpp:sid:0' by='juliet@capulet.example' id='1'/>\
         <s:stanza-id by='juliet@CAPULET.example' id='2'><s:stanza-id/></s:stanza-id >text\
         <z:stanza-id xmlns:z='urn:xmpp:sid&#58;0' by='capulet&#46;example' id='3'/>\
         <stanza-id xmlns='urn:xmpp:sid:0' id='4'/><s:stanza-id by='@' id='5'/>\
         <occupant-id xmlns='urn:xmpp:occupant-id:0' id='6'/><result xmlns='urn:xmpp:mam:2'/>\
         <received xmlns='urn:xmpp:carbons:2'><x/></received><sent xmlns='urn:xmpp:carbons:2'/>\
         <delay xmlns='urn:xmpp:delay' from='capulet.example' stamp=''/><x xmlns='urn:x'/>",
    );
    assert_eq!(removed, 10);
    assert_eq!(envelope.content, "<body>a</body>text<x xmlns='urn:x'/>");
    assert_eq!(envelope.flags, Flags::BODY | Flags::OTHER);
    assert_eq!(envelope.payload, Some(Name::new("urn:x", "x")));
}

#[test]
fn third_party_and_nested_elements_are_not_stripped() {
    let content = "<s:stanza-id by='room@montague.example' id='1'/><delay xmlns='urn:xmpp:delay' stamp=''/>\
                   <delay xmlns='urn:xmpp:delay' from='montague.example' stamp=''/><s:origin-id id='2'/>\
                   <private xmlns='urn:xmpp:carbons:2'/><stanza-id/>\
                   <x xmlns='urn:x'><s:stanza-id by='capulet.example' id='3'/></x>";
    let (envelope, removed) = strip_from_message(content);
    assert_eq!((envelope.content.as_ref(), removed), (content.as_bytes(), 0));
}

#[test]
fn scanner_flags_stanzas_that_may_need_stripping() {
    for (content, expected) in [
        ("<body/>", false),
        ("<delay xmlns='urn:xmpp:delay' stamp=''/>", false),
        ("<delay xmlns='urn:xmpp:delay' from='a' stamp=''/>", true),
        ("<s:stanza-id/>", true),
        ("<stanza-id/>", false),
    ] {
        let found = scan_items(&format!("<presence xmlns:s='{}'>{content}</presence>", ns::STANZA_ID));
        let [Item::Stanza(envelope)] = found.as_slice() else { panic!("{found:?}") };
        assert_eq!(envelope.flags.has(Flags::SERVER_ASSERTED), expected, "{content}");
    }
}
