//! The invariants that hold for every scanner input, shared by the property tests and the fuzz target.
//!
//! - The items and the error do not depend on how the bytes are split into chunks.
//! - quick-xml and rxml accept everything that the scanner accepts, and all three produce the same trees.
//! - Each stanza is self-contained: writing and rereading it gives the same envelope and the same tree.
//! - After stripping, no child remains that only a server may assert.

use rxml::{Event, Parse, WithOptions};
use vesta_xmpp::element::Node;
use vesta_xmpp::envelope::Flags;
use vesta_xmpp::scan::{Item, Limits, ScanError, Scanner};
use vesta_xmpp::{Element, Envelope, ns};

/// A typical client stream header, plus a prefix that its stanzas may use.
pub const HEADER: &str = "<?xml version='1.0'?><stream:stream xmlns='jabber:client' \
     xmlns:stream='http://etherx.jabber.org/streams' xmlns:h='urn:xmpp:hints' to='a.example' version='1.0'>";

/// Checks all invariants for `bytes`, split into chunks at the offsets `cuts` (in any order).
pub fn check_invariants(bytes: &[u8], cuts: &[usize]) {
    let limits = Limits { stanza_bytes: 2048, ..Limits::AUTHENTICATED };
    let whole = scan(limits, [bytes]);
    assert_eq!(whole.items, scan(limits, split_into_chunks(bytes, cuts)).items);
    assert_eq!(whole.error, scan(limits, split_into_chunks(bytes, cuts)).error);
    assert_eq!(whole.error, scan(limits, bytes.chunks(1)).error);
    for item in &whole.items {
        if let Item::Stanza(envelope) = item {
            check_standalone(envelope);
        }
    }
    assert_parsers_agree(&whole, bytes);
}

/// Checks that the other parsers agree with the scan on the accepted prefix of `bytes`.
fn assert_parsers_agree(scan: &ScanOutcome, bytes: &[u8]) {
    let Some(Item::Open(_)) = scan.items.first() else { return };
    let closed = scan.items.last() == Some(&Item::Close);
    let mut accepted = bytes[..scan.accepted_len].to_vec();
    // Remove the XML declaration and the white space before the header, which rxml rejects without a declaration.
    if accepted.starts_with(b"<?xml") {
        let end = accepted.windows(2).position(|it| it == b"?>").expect("an accepted declaration has an end");
        accepted.drain(..end + 2);
    }
    let mut accepted = accepted.trim_ascii_start().to_vec();
    if !closed {
        let name = String::from_utf8(accepted.clone()).expect("accepted bytes are UTF-8");
        let name = name.trim_start_matches('<');
        let end = name.find([' ', '\t', '\r', '\n', '>']).expect("an accepted header has an end");
        let end_tag = format!("</{}>", &name[..end]);
        accepted.extend_from_slice(end_tag.as_bytes());
    }
    let input_text = String::from_utf8_lossy(&accepted);
    let by_quick_xml = Element::parse(&accepted).unwrap_or_else(|error| panic!("quick-xml: {error}: {input_text}"));
    assert_items_match(&scan.items, &by_quick_xml, "quick-xml");
    if rxml_can_parse(&accepted) {
        let by_rxml = parse_with_rxml(&accepted).unwrap_or_else(|error| panic!("rxml: {error}: {input_text}"));
        assert_items_match(&scan.items, &by_rxml, "rxml");
    }
}

/// Checks that the first-level elements of `stream` are those of `items`.
fn assert_items_match(items: &[Item], stream: &Element, parser: &str) {
    let mut trees = stream.children();
    for item in items {
        match item {
            Item::Open(_) | Item::Close => {}
            Item::Element(element) => {
                assert_eq!(canonical_form(element), trees.next().map(canonical_form).expect(parser), "{parser}")
            }
            Item::Rejected(_) => drop(trees.next().expect(parser)),
            Item::Stanza(envelope) => {
                let tree = canonical_stanza(trees.next().expect(parser));
                let element = envelope.to_element().unwrap_or_else(|error| panic!("{error}: {envelope:?}"));
                // On a server-to-server stream the children are in the server namespace, but a standalone stanza's are
                // in the client namespace.
                if tree.starts_with("{jabber:client}") {
                    assert_eq!(canonical_stanza(&element), tree, "{parser}");
                }
            }
        }
    }
    assert!(trees.next().is_none(), "{parser} sees more elements");
}

/// Checks that a stanza is self-contained, and checks the result of stripping the children that only a server may
/// assert.
fn check_standalone(envelope: &Envelope) {
    let mut standalone = Vec::new();
    envelope.write_standalone(&mut standalone);
    let read = Envelope::read_standalone(&standalone).unwrap_or_else(|error| panic!("{error}: {envelope:?}"));
    // Ignore `flags` and `payload` in the comparison. If a child declares a content namespace explicitly, they depend
    // on the stream's content namespace.
    assert_eq!(Envelope { flags: envelope.flags, payload: envelope.payload.clone(), ..read }, *envelope);
    let by_quick_xml = Element::parse(&standalone).expect("quick-xml parses the accepted stanza");
    if rxml_can_parse(&standalone) {
        let by_rxml = parse_with_rxml(&standalone).expect("rxml parses the accepted stanza");
        assert_eq!(canonical_form(&by_rxml), canonical_form(&by_quick_xml));
    }
    let mut rewritten = Vec::new();
    by_quick_xml.write(&mut rewritten, "");
    assert_eq!(Element::parse(&rewritten), Ok(by_quick_xml));
    let mut stripped = envelope.clone();
    stripped.strip_server_asserted(|_| true).expect("the content was scanned");
    assert!(!stripped.flags.has(Flags::SERVER_ASSERTED), "{stripped:?}");
}

/// The result of a scan.
pub struct ScanOutcome {
    /// The items, in order.
    pub items: Vec<Item>,
    /// The error that ended the scan, if any.
    pub error: Option<ScanError>,
    /// The end offset of the last item. Valid only if the input was one chunk.
    pub accepted_len: usize,
}

/// Scans `pieces`.
pub fn scan<'a>(limits: Limits, pieces: impl IntoIterator<Item = &'a [u8]>) -> ScanOutcome {
    let mut scanner = Scanner::new(limits);
    let mut scan = ScanOutcome { items: Vec::new(), error: None, accepted_len: 0 };
    for mut piece in pieces {
        let length = piece.len();
        loop {
            match scanner.next(&mut piece) {
                Ok(Some(item)) => scan.items.push(item),
                Ok(None) => break,
                Err(error) => return ScanOutcome { error: Some(error), ..scan },
            }
            scan.accepted_len = length - piece.len();
        }
        assert!(piece.is_empty(), "a scanner that needs more input has consumed it all");
    }
    scan
}

fn split_into_chunks<'a>(bytes: &'a [u8], cuts: &[usize]) -> Vec<&'a [u8]> {
    let mut cuts: Vec<usize> = cuts.iter().map(|cut| cut % (bytes.len() + 1)).collect();
    cuts.sort_unstable();
    let mut from = 0;
    let mut pieces = Vec::new();
    for cut in cuts {
        pieces.push(&bytes[from..cut]);
        from = cut;
    }
    pieces.push(&bytes[from..]);
    pieces
}

/// A canonical text form of an element, for comparisons that ignore attribute order.
fn canonical_form(element: &Element) -> String {
    canonical_form_with(element, |_, _| true)
}

/// The canonical form of a stanza, without the attributes that the scan normalizes or inherits.
fn canonical_stanza(stanza: &Element) -> String {
    canonical_form_with(stanza, |namespace, name| {
        !matches!((namespace, name), ("", "to" | "from" | "type") | (ns::XML, "lang"))
    })
}

fn canonical_form_with(element: &Element, include_attribute: impl Fn(&str, &str) -> bool) -> String {
    let mut attributes: Vec<_> =
        element.attributes().filter(|&(namespace, name, _)| include_attribute(namespace, name)).collect();
    attributes.sort_unstable();
    let children: Vec<String> = element
        .nodes()
        .iter()
        .map(|node| match node {
            Node::Element(child) => canonical_form(child),
            Node::Text(text) => format!("{text:?}"),
        })
        .collect();
    format!("{{{}}}{} {attributes:?} {children:?}", element.namespace(), element.name())
}

/// rxml 0.14 refuses carriage returns in attributes and U+FFFD in names, both of which XML allows.
fn rxml_can_parse(bytes: &[u8]) -> bool {
    !bytes.contains(&b'\r') && !bytes.windows(3).any(|it| it == "\u{FFFD}".as_bytes())
}

/// Parses a tree with rxml. Avoid deep trees, which take quadratic time.
fn parse_with_rxml(mut bytes: &[u8]) -> Result<Element, String> {
    let mut parser = rxml::Parser::with_options(rxml::Options { max_token_length: 1 << 20, ..Default::default() });
    // The open elements, each with its pending character data.
    let mut open: Vec<(Element, String)> = Vec::new();
    let flush = |(element, text): (Element, String)| if text.is_empty() { element } else { element.with_text(text) };
    loop {
        match parser.parse(&mut bytes, true).map_err(|error| format!("{error:?}"))? {
            None => return Err("no end".into()),
            Some(Event::XmlDeclaration(..)) => {}
            Some(Event::Text(_, text)) => {
                if let Some((_, before)) = open.last_mut() {
                    before.push_str(&text);
                }
            }
            Some(Event::StartElement(_, (namespace, name), attributes)) => {
                if let Some((parent, text)) = open.pop() {
                    open.push((flush((parent, text)), String::new()));
                }
                let mut element = Element::new(namespace.as_str(), name.as_ref());
                for ((namespace, name), value) in attributes.iter() {
                    element.set_namespaced(namespace.as_str(), name.as_ref(), value);
                }
                open.push((element, String::new()));
            }
            Some(Event::EndElement(_)) => {
                let element = flush(open.pop().ok_or("an end tag without a start tag")?);
                match open.last_mut() {
                    Some((parent, _)) => parent.push(element),
                    None => return Ok(element),
                }
            }
        }
    }
}
