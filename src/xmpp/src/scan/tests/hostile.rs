//! Tests the scanner against hostile input: DTDs and entities, deep or wide XML, XML that parsers read differently, and
//! huge stanzas (threats T1, T2, T3, T5). Also tests the checks that quick-xml leaves to its caller.

use super::{HEADER, error_in_stream, error_with_limits, scan, scan_error, scan_items};
use crate::StreamError;
use crate::scan::{Item, Limits, ScanError};
use crate::stream_error::StreamCondition;

/// The stream error that `text` causes after a header, scanned both in one chunk and byte by byte.
fn refusal_condition(text: impl AsRef<[u8]>) -> StreamCondition {
    StreamError::from(error_in_stream(text)).condition
}

/// Asserts that each of `texts` ends the stream with `expected`.
fn assert_refused<T: AsRef<[u8]> + std::fmt::Debug>(expected: StreamCondition, texts: impl IntoIterator<Item = T>) {
    for text in texts {
        assert_eq!(refusal_condition(&text), expected, "{text:?}");
    }
}

use StreamCondition::{BadFormat, NotWellFormed, PolicyViolation, RestrictedXml, UnsupportedEncoding};

#[test]
fn dtds_processing_instructions_and_comments_are_refused() {
    assert_refused(
        RestrictedXml,
        [
            "<!DOCTYPE x>",
            "<!DOCTYPE",
            "<!-- x -->",
            "<?x y?>",
            "<?xml version='1.0'?>",
            "<message><!-- x --></message>",
            "<message><?x?></message>",
            "<message><?xml version='1.0'?></message>",
            "<message><!ENTITY a 'b'></message>",
            "<message><!DOCTYPE m [<!ENTITY a 'b'>]></message>",
            "<message><body>a<!--b--></body></message>",
        ],
    );
    for prolog in [
        "<!DOCTYPE stream:stream [<!ENTITY a 'aaaa'>]>",
        "<?xml version='1.0'?><!DOCTYPE x SYSTEM 'file:///etc/passwd'>",
        "<!-- x -->",
        " <?xml version='1.0'?>",
        "<?xml-stylesheet href='x'?>",
        "<?xml version='1.0'?><?xml version='1.0'?>",
    ] {
        let error = StreamError::from(scan_error(format!("{prolog}{HEADER}").as_bytes()));
        assert_eq!(error.condition, RestrictedXml, "{prolog}");
    }
}

#[test]
fn illegal_xml_characters_are_refused() {
    for bad in ["\u{0}", "\u{1}", "\u{8}", "\u{b}", "\u{c}", "\u{1f}", "\u{fffe}", "\u{ffff}"] {
        assert_refused(
            NotWellFormed,
            [
                format!("<message>a{bad}b</message>"),
                format!("<message>é{bad}b</message>"),
                format!("<message x='{bad}'/>"),
                format!("<message><![CDATA[{bad}]]></message>"),
            ],
        );
    }
    assert_eq!(scan_items("<message x='\u{fffd}\u{10ffff}\u{7f}'>\t\r\n\u{85}\u{feff}</message>").len(), 1);
}

#[test]
fn references_to_illegal_characters_are_refused() {
    for bad in ["&#0;", "&#1;", "&#x1F;", "&#xD800;", "&#xFFFE;", "&#65535;", "&#x110000;", "&#99999999999999;"] {
        assert_refused(NotWellFormed, [format!("<message>{bad}</message>"), format!("<message x='{bad}'/>")]);
    }
    assert_eq!(scan_items("<message x='&#9;&#x0000000000010FFFF;'>&#xe9;&#xE9;&#32;</message>").len(), 1);
}

#[test]
fn only_predefined_entities_are_accepted() {
    for bad in ["&lol;", "&nbsp;", "&LT;", "&a:b;", "&xml;"] {
        assert_refused(
            RestrictedXml,
            [format!("<message>{bad}</message>"), format!("<message x='{bad}'/>"), bad.to_owned()],
        );
    }
    for bad in ["&", "& ", "&;", "&#;", "&#x;", "&#X41;", "&#4a;", "&lt", "&1;", "&#-1;", "&#+65;", "&a b;", "&\u{b7};"]
    {
        assert_refused(NotWellFormed, [format!("<message>{bad}</message>"), format!("<message x='{bad}'/>")]);
    }
    assert_eq!(scan_items("<message x='&lt;&gt;&amp;&apos;&quot;'>&lt;&gt;&amp;&apos;&quot;</message>").len(), 1);
}

#[test]
fn cdata_terminator_in_text_is_refused() {
    assert_refused(
        NotWellFormed,
        ["<message>]]></message>", "<message>a]]]>b</message>", "<message>\n]]>&amp;</message>"],
    );
    assert_eq!(scan_items("<message>]] > ]&#93;></message><message><![CDATA[]]]]><![CDATA[>]]></message>").len(), 2);
}

#[test]
fn malformed_attributes_are_refused() {
    assert_refused(
        NotWellFormed,
        [
            "<message a='<'/>",
            "<message a='b'c='d'/>",
            "<message a=b/>",
            "<message a/>",
            "<message a ='b' c/>",
            "<message a='b/><presence/>",
            "<message a='b\"/><message c='",
            "<message a = \"b\"c='d'></message>",
            "<message / >",
            "<message/ a='b'>",
            "<message a='1' a='2'/>",
            "<message <presence/>",
            "<message xmlns='jabber:client' xmlns='jabber:client'/>",
        ],
    );
}

#[test]
fn invalid_xml_names_are_refused() {
    for bad in ["1a", "a$b", "-a", ".a", "a:b:c", "a:", ":a", "a:1b", "\u{b7}a", "a\u{d7}", "\u{2190}", "a;", "a&amp;"]
    {
        assert_refused(NotWellFormed, [format!("<message><{bad}/></message>"), format!("<message {bad}='x'/>")]);
    }
    assert_refused(NotWellFormed, ["< message/>", "<>", "</>", "<message>< /message>", "<message></ message>", "<=/>"]);
    assert_eq!(scan_items("<message><é a·\u{300}='x'/><_-.1/></message>").len(), 1);
}

#[test]
fn undeclared_prefixes_are_refused() {
    assert_refused(
        NotWellFormed,
        [
            "<a:b/>",
            "<message><a:b/></message>",
            "<message a:b='c'/>",
            "<message><x xmlns:a='urn:a'/><a:b/></message>",
            "<xmlns:a/>",
        ],
    );
}

#[test]
fn attributes_with_the_same_expanded_name_are_refused() {
    assert_refused(
        NotWellFormed,
        [
            "<message xmlns:a='urn:x' xmlns:b='urn:x' a:y='1' b:y='2'/>",
            "<message xmlns:a='urn:x' xmlns:b='urn&#58;x' a:y='1' b:y='2'/>",
            "<message xmlns:a='urn:x'><z xmlns:b='urn:x' b:y='1' a:y='2'/></message>",
        ],
    );
    assert_eq!(scan_items("<message xmlns='jabber:client' xmlns:a='jabber:client' y='1' a:y='2'/>").len(), 1);
}

#[test]
fn illegal_namespace_declarations_are_refused() {
    assert_refused(
        NotWellFormed,
        [
            "<message xmlns:p=''/>",
            "<message xmlns:xml='urn:x'/>",
            "<message xmlns:xmlns='urn:x'/>",
            "<message xmlns:xmlns='http://www.w3.org/2000/xmlns/'/>",
            "<message xmlns:q='http://www.w3.org/2000/xmlns/'/>",
            "<message xmlns:q='http://www.w3.org/XML/1998/namespace'/>",
            "<message xmlns:q='http://www.w3.org/XML/1998/namespac&#101;'/>",
            "<x xmlns='http://www.w3.org/XML/1998/namespace'/>",
            "<x xmlns='http://www.w3.org/2000/xmlns/'/>",
        ],
    );
    assert_eq!(
        scan_items("<message xmlns:xml='http://www.w3.org/XML/1998/namespace'><x xmlns=''/></message>").len(),
        1
    );
}

#[test]
fn only_xml_1_0_in_utf_8_is_accepted() {
    let with = |declaration: &str| HEADER.replace("<?xml version='1.0'?>", declaration);
    for (declaration, expected) in [
        ("<?xml version='1.1'?>", NotWellFormed),
        ("<?xml version='1.0' encoding='ISO-8859-1'?>", UnsupportedEncoding),
        ("<?xml version='1.0' encoding='UTF-16'?>", UnsupportedEncoding),
        ("<?xml encoding='UTF-8'?>", NotWellFormed),
        ("<?xml version='1.0' x='y'?>", NotWellFormed),
        ("<?xml version='1.0' standalone='maybe'?>", NotWellFormed),
        ("<?xml version='1.0'encoding='UTF-8'?>", NotWellFormed),
        ("\u{feff}", NotWellFormed),
        ("GET / HTTP/1.1\r\n", NotWellFormed),
    ] {
        assert_eq!(StreamError::from(scan_error(with(declaration).as_bytes())).condition, expected, "{declaration}");
    }
    let endless = format!("<?xml version='1.0'{}", " ".repeat(10_000));
    assert_eq!(StreamError::from(scan_error(endless.as_bytes())).condition, PolicyViolation);
    for declaration in
        ["", " \n", "<?xml version='1.0'?>\n", "<?xml version = \"1.0\" encoding='utf-8' standalone='yes' ?>"]
    {
        let (items, end) = scan(Limits::AUTHENTICATED, [with(declaration).as_bytes()]);
        assert!(end.is_ok(), "{declaration}");
        assert!(matches!(items.as_slice(), [Item::Open(_)]));
    }
    let latin = HEADER.as_bytes().iter().copied().chain(*b"<message>\xE9</message>").collect::<Vec<_>>();
    assert_eq!(StreamError::from(scan_error(&latin)).condition, UnsupportedEncoding);
}

#[test]
fn invalid_utf_8_is_refused_in_every_position() {
    // A lone continuation byte, an overlong slash, a surrogate, a code point above U+10FFFF, and a truncated sequence.
    for bad in [&b"\x80"[..], b"\xC0\xAF", b"\xED\xA0\x80", b"\xF4\x90\x80\x80", b"\xE2\x82"] {
        for (before, after) in [
            ("<message>", "</message>"),
            ("<message><![CDATA[", "]]></message>"),
            ("<message x='", "'/>"),
            ("<message><x", "/></message>"),
            ("<message x", "='y'/>"),
            ("<message xmlns:a", "='y'/>"),
        ] {
            let text = [before.as_bytes(), bad, after.as_bytes()].concat();
            assert_eq!(refusal_condition(&text), UnsupportedEncoding, "{}", String::from_utf8_lossy(&text));
        }
    }
}

#[test]
fn data_after_stream_end_and_mismatched_end_tags_are_refused() {
    assert_refused(
        NotWellFormed,
        ["</stream:stream><message/>", "</stream:stream>x", "</stream:stream></stream:stream>"],
    );
    assert_refused(NotWellFormed, ["</stream>", "</message>", "</stream:stream x='y'>", "<message></stream:stream>"]);
    assert_refused(NotWellFormed, ["<message></presence>", "<message><a></message></a>", "<message></message x>"]);
    assert_refused(NotWellFormed, ["<message></messag>", "<message></messages>", "<message></message/>"]);
}

#[test]
fn exceeding_an_xml_limit_ends_the_stream() {
    let attributes = |count: usize| (0..count).map(|at| format!(" a{at}=''")).collect::<String>();
    let declarations = |count: usize| (0..count).map(|at| format!(" xmlns:a{at}='u'")).collect::<String>();
    let nested = |depth: usize| "<a>".repeat(depth) + &"</a>".repeat(depth);
    assert_eq!(scan_items(&format!("<message{}/>", attributes(64))).len(), 1);
    // The header's `stream` prefix counts towards the limit of 32 declarations.
    assert_eq!(scan_items(&format!("<message{}/>", declarations(30))).len(), 1);
    assert_eq!(scan_items(&format!("<message>{}</message>", nested(63))).len(), 1);
    assert_eq!(scan_items(&format!("<message><{}/></message>", "a".repeat(256))).len(), 1);
    assert_refused(
        PolicyViolation,
        [
            format!("<message{}/>", attributes(65)),
            format!("<message{}/>", declarations(32)),
            format!("<message{}><b{}/></message>", declarations(16), declarations(16)),
            format!("<message>{}</message>", nested(64)),
            "<a xmlns='urn:x'>".repeat(5000),
            format!("<message><{}/></message>", "a".repeat(257)),
            format!("<message {}='x'/>", "a".repeat(257)),
        ],
    );
}

#[test]
fn a_stanza_may_be_as_long_as_the_limit_and_no_byte_longer() {
    let limits = Limits { stanza_bytes: 200, ..Limits::AUTHENTICATED };
    for (before, after) in [
        ("<message>", "</message>"),
        ("<message><![CDATA[", "]]></message>"),
        ("<message x='", "'/>"),
        ("<message", "/>"),
        ("<message></message", ">"),
    ] {
        let filling = if before == "<message" || before == "<message></message" { " " } else { "x" };
        let of_length =
            |length: usize| format!("{HEADER}{before}{}{after}", filling.repeat(length - before.len() - after.len()));
        let fits = of_length(200);
        let (items, end) = scan(limits, [fits.as_bytes()]);
        assert!(end.is_ok());
        assert_eq!(items.len(), 2);
        let too_long = ScanError::Limit("bytes of a stanza");
        assert_eq!(error_with_limits(limits, of_length(201).as_bytes()), too_long);
        // The scan fails as soon as the limit is reached, without waiting for the rest.
        assert_eq!(error_with_limits(limits, &of_length(100_000).as_bytes()[..HEADER.len() + 200]), too_long);
    }
    let header = format!("<stream:stream {}", "x='y' ".repeat(10_000));
    assert_eq!(error_with_limits(limits, header.as_bytes()), ScanError::Limit("bytes of a stanza"));
    assert_eq!(error_with_limits(limits, format!("{HEADER}</stream:stream{}", " ".repeat(1000)).as_bytes()), {
        ScanError::Limit("bytes of a stanza")
    });
}

#[test]
fn new_limits_apply_from_the_next_element() {
    let mut scanner = crate::scan::Scanner::new(Limits { stanza_bytes: 200, ..Limits::AUTHENTICATED });
    let body = "x".repeat(300);
    let long = format!("<message>{body}</message>");
    let text = format!("{HEADER}<presence>");
    let mut input = text.as_bytes();
    assert!(matches!(scanner.next(&mut input), Ok(Some(Item::Open(_)))));
    assert_eq!(scanner.next(&mut input), Ok(None));
    scanner.set_limits(Limits::AUTHENTICATED);
    let text = format!("</presence>{long}");
    let mut input = text.as_bytes();
    assert!(matches!(scanner.next(&mut input), Ok(Some(Item::Stanza(_)))));
    assert!(matches!(scanner.next(&mut input), Ok(Some(Item::Stanza(_)))));
    scanner.set_limits(Limits { stanza_bytes: 200, ..Limits::AUTHENTICATED });
    assert!(scanner.next(&mut long.as_bytes()).is_err());
}

#[test]
fn only_whitespace_is_allowed_between_stanzas() {
    assert_refused(BadFormat, ["x", "<message/>x", "<![CDATA[ ]]>", "\u{a0}"]);
    assert_eq!(scan_items(" <message/>\r\n\t<message/> ").len(), 2);
}

#[test]
fn invalid_input_is_refused_before_the_element_is_complete() {
    let early: [&[u8]; 9] = [
        b"<!D",
        b"<!-",
        b"<?",
        b"<message><!-",
        b"<message <",
        b"<message a='<",
        b"<query>",
        b"<![x",
        b"<message><![x",
    ];
    for text in early {
        let _ = error_in_stream(text);
    }
}
