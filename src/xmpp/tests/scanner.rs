//! Property tests of the scanner on well-formed, damaged and random XML. The invariants are in `oracle`, which the fuzz
//! target also uses.

mod oracle;

use proptest::prelude::*;
use vesta_xmpp::{Element, escape_into};

/// The fragments from which hostile input is generated.
const XML_FRAGMENTS: &[&str] = &[
    "<",
    ">",
    "</",
    "/>",
    "<message",
    "</message>",
    "<presence/>",
    "<iq id='1' type='get'>",
    "</iq>",
    "<a",
    "<b:a",
    "</a>",
    "</b:a>",
    "<h:store/>",
    " xmlns='jabber:client'",
    " xmlns=''",
    " xmlns:b='urn:b'",
    " xmlns:c=\"urn:b\"",
    " xmlns:b=''",
    " xmlns:xml='http://www.w3.org/XML/1998/namespace'",
    " b:x='1'",
    " c:x='2'",
    " x='1'",
    " to='a@b/c'",
    " from=''",
    " type='chat'",
    " xml:lang='en'",
    " id=\"&quot;\"",
    "=",
    "'",
    "\"",
    " ",
    "\n",
    "\r\n",
    "\t",
    "&amp;",
    "&#65;",
    "&#x10FFFF;",
    "&#0;",
    "&lol;",
    "&",
    ";",
    "]]>",
    "]]",
    "<![CDATA[",
    "<!--",
    "-->",
    "<?x?>",
    "<!DOCTYPE x>",
    "text",
    "é",
    "\u{10FFFF}",
    "\u{FFFE}",
    "\u{0}",
    "</stream:stream>",
    "<body>",
    "</body>",
    "<s:stream",
    ":",
    "xmlns:",
    "<stanza-id xmlns='urn:xmpp:sid:0' by='a.b'/>",
    "<delay xmlns='urn:xmpp:delay' from='x'>",
    "</delay>",
];

/// Generates input from [`XML_FRAGMENTS`] and random bytes.
fn hostile_input() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop_oneof![
        12 => proptest::sample::select(XML_FRAGMENTS).prop_map(|piece| piece.as_bytes().to_vec()),
        1 => any::<u8>().prop_map(|byte| vec![byte]),
    ];
    proptest::collection::vec(piece, 0..24).prop_map(|pieces| pieces.concat())
}

/// Generates an element with declared prefixes and valid content, in many syntactic variants.
fn arbitrary_element() -> impl Strategy<Value = String> {
    let name = proptest::sample::select(&["a", "body", "h:x", "stream:y", "é", "_-.1"][..]);
    let attribute = proptest::sample::select(
        &[
            " x='1'",
            " y = \"&lt;'>\"",
            "\nxml:lang=''",
            " xmlns='urn:c'",
            " h:z='\t'",
            " xmlns=''",
            " xmlns:é='é&amp;'",
        ][..],
    );
    let text = proptest::sample::select(
        &["", "text", " \n", "&amp;&#x9;", "é\u{10FFFF}", "<![CDATA[<&]]>", "]&gt;", "<![CDATA[]]>", "\r\n\r"][..],
    );
    let attributes = proptest::collection::btree_set(attribute, 0..3)
        .prop_map(|them| them.into_iter().collect::<String>())
        .prop_map(|them| if them.matches("xmlns=").count() > 1 { String::new() } else { them });
    let leaf = (name.clone(), attributes.clone()).prop_map(|(name, attributes)| format!("<{name}{attributes} />"));
    leaf.prop_recursive(4, 24, 4, move |inner| {
        let content = proptest::collection::vec((text.clone(), inner), 0..4);
        (name.clone(), attributes.clone(), content, text.clone()).prop_map(|(name, attributes, content, last)| {
            let content: String = content.into_iter().map(|(text, child)| text.to_owned() + &child).collect();
            format!("<{name}{attributes}>{content}{last}</{name}\n>")
        })
    })
}

/// Generates well-formed stanzas.
fn well_formed_stanzas() -> impl Strategy<Value = Vec<u8>> {
    let start = proptest::sample::select(
        &["message to='a@b/c'", "presence", "iq id='1' type='set'", "iq type='result' id='&#65;'", "x xmlns='urn:x'"][..],
    );
    let stanza = (start, proptest::collection::vec(arbitrary_element(), 0..3)).prop_map(|(start, children)| {
        let name = start.split(' ').next().unwrap_or_default();
        format!("<{start}>{}</{name}> ", children.concat())
    });
    proptest::collection::vec(stanza, 0..4).prop_map(|stanzas| stanzas.concat().into_bytes())
}

/// `bytes` with a few bytes deleted, duplicated or changed.
fn with_corruption(bytes: impl Strategy<Value = Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let damage = (any::<prop::sample::Index>(), 0..3u8, any::<u8>());
    (bytes, proptest::collection::vec(damage, 0..4)).prop_map(|(mut bytes, damages)| {
        for (at, operation, byte) in damages {
            if bytes.is_empty() {
                break;
            }
            let at = at.index(bytes.len());
            match operation {
                0 => drop(bytes.remove(at)),
                1 => bytes.insert(at, bytes[at]),
                _ => bytes[at] = byte,
            }
        }
        bytes
    })
}

fn wrap_in_stream(bytes: &[u8]) -> Vec<u8> {
    [oracle::HEADER.as_bytes(), bytes].concat()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn hostile_input_is_refused_or_matches_reference_parsers(bytes in hostile_input(), cuts: Vec<usize>) {
        oracle::check_invariants(&wrap_in_stream(&bytes), &cuts);
        let within = [b"<message>", bytes.as_slice(), b"</message>"].concat();
        oracle::check_invariants(&wrap_in_stream(&within), &cuts);
        oracle::check_invariants(&bytes, &cuts);
    }

    #[test]
    fn well_formed_stanzas_match_reference_parsers(bytes in well_formed_stanzas(), cuts: Vec<usize>) {
        let bytes = wrap_in_stream(&bytes);
        let scan = oracle::scan(vesta_xmpp::scan::Limits::AUTHENTICATED, [bytes.as_slice()]);
        prop_assert_eq!(scan.error, None);
        oracle::check_invariants(&bytes, &cuts);
    }

    #[test]
    fn corrupted_stanzas_are_refused_or_match_reference_parsers(bytes in with_corruption(well_formed_stanzas()), cuts: Vec<usize>) {
        oracle::check_invariants(&wrap_in_stream(&bytes), &cuts);
    }

    #[test]
    fn corrupted_headers_are_refused_or_match_reference_parsers(
        bytes in with_corruption(Just(wrap_in_stream(b"<message/></stream:stream>"))), cuts: Vec<usize>
    ) {
        oracle::check_invariants(&bytes, &cuts);
    }

    #[test]
    fn arbitrary_text_round_trips_with_illegal_characters_replaced(text: String, control in "[\\x00-\\x20\u{FFF0}-\u{FFFF}]{0,8}") {
        let text = text + &control;
        let expected: String = text
            .chars()
            .map(|it| match it {
                '\t' | '\r' | '\n' => it,
                '\0'..' ' | '\u{FFFE}' | '\u{FFFF}' => '\u{FFFD}',
                _ => it,
            })
            .collect();
        let written = Element::new("urn:x", "x").with("a", &text).with_text(&text).to_bytes("");
        let read = Element::parse(&written).expect("the output is well-formed");
        prop_assert_eq!(read.attribute("a"), Some(expected.as_str()));
        prop_assert_eq!(read.text(), expected);
        let mut escaped = Vec::new();
        escape_into(&mut escaped, &text);
        oracle::check_invariants(&wrap_in_stream(&[b"<message>", escaped.as_slice(), b"</message>"].concat()), &[]);
    }
}
