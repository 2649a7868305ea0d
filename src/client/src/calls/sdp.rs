//! Converts between SDP and Jingle, with the mappings of XEP-0167, 0176, 0293, 0294, 0320, 0338 and 0339.

use vesta_xmpp::Element;

use crate::jingle::{JINGLE_NS, contents};
use crate::{Error, random};

pub(super) const RTP_NS: &str = "urn:xmpp:jingle:apps:rtp:1";
pub(super) const ICE_UDP_NS: &str = "urn:xmpp:jingle:transports:ice-udp:1";
pub(super) const DTLS_NS: &str = "urn:xmpp:jingle:apps:dtls:0";
pub(super) const GROUPING_NS: &str = "urn:xmpp:jingle:apps:grouping:0";
const RTCP_FEEDBACK_NS: &str = "urn:xmpp:jingle:apps:rtp:rtcp-fb:0";
const HEADER_EXTENSION_NS: &str = "urn:xmpp:jingle:apps:rtp:rtp-hdrext:0";
const SOURCE_ATTRIBUTES_NS: &str = "urn:xmpp:jingle:apps:rtp:ssma:0";

/// Maps each SDP direction to Jingle's `senders` value: first for an SDP written by the initiator, then for one by the
/// responder.
const SENDERS_BY_DIRECTION: [(&str, [&str; 2]); 4] = [
    ("sendrecv", ["both"; 2]),
    ("sendonly", ["initiator", "responder"]),
    ("recvonly", ["responder", "initiator"]),
    ("inactive", ["none"; 2]),
];

/// The SDP lines of the session section or of one media section.
struct Section<'a>(Vec<&'a str>);

impl<'a> Section<'a> {
    /// All values of the attribute `name`. A flag attribute has an empty value.
    fn attribute_values(&self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter_map(move |line| {
            let rest = line.strip_prefix("a=")?.strip_prefix(name)?;
            if rest.is_empty() { Some(rest) } else { rest.strip_prefix(':') }
        })
    }

    /// The values of the attribute `name` whose first word is `first`, without that word.
    fn attribute_values_with_prefix(&self, name: &'a str, first: &'a str) -> impl Iterator<Item = &'a str> {
        self.attribute_values(name).map(split_first_word).filter(move |it| it.0 == first).map(|it| it.1)
    }
}

fn split_first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

fn invalid_sdp_error(problem: &str) -> Error {
    Error::Malformed(format!("the session description {problem}"))
}

fn feedback_to_jingle(value: &str) -> Element {
    let (kind, subtype) = split_first_word(value);
    Element::new(RTCP_FEEDBACK_NS, "rtcp-fb")
        .with("type", kind)
        .with_optional("subtype", Some(subtype).filter(|it| !it.is_empty()))
}

/// Converts the codecs, header extensions and sources of a media section to a `<description/>`.
fn description_to_jingle(media: &Section<'_>) -> Result<Element, Error> {
    let mut words = media.0[0].trim_start_matches("m=").split(' ');
    let kind = words
        .next()
        .filter(|it| ["audio", "video"].contains(it))
        .ok_or_else(|| invalid_sdp_error("has media other than audio and video"))?;
    let mut description = Element::new(RTP_NS, "description").with("media", kind);
    // The `m=` line lists the payload types after the port and the protocol.
    for id in words.skip(2) {
        let mut payload = Element::new(RTP_NS, "payload-type").with("id", id);
        let codec = media.attribute_values_with_prefix("rtpmap", id).flat_map(|it| it.split('/'));
        for (name, value) in ["name", "clockrate", "channels"].into_iter().zip(codec) {
            payload.set(name, value);
        }
        for parameter in media
            .attribute_values_with_prefix("fmtp", id)
            .flat_map(|it| it.split(';'))
            .map(str::trim)
            .filter(|it| !it.is_empty())
        {
            let (name, value) = parameter.split_once('=').unwrap_or(("", parameter));
            payload.push(Element::new(RTP_NS, "parameter").with("name", name).with("value", value));
        }
        description
            .push(payload.with_children(media.attribute_values_with_prefix("rtcp-fb", id).map(feedback_to_jingle)));
    }
    for (id, uri) in media.attribute_values("extmap").map(split_first_word) {
        description.push(
            Element::new(HEADER_EXTENSION_NS, "rtp-hdrext")
                .with("id", id.split('/').next().unwrap_or(id))
                .with("uri", split_first_word(uri).0),
        );
    }
    for (semantics, sources) in media.attribute_values("ssrc-group").map(split_first_word) {
        let sources = sources.split(' ').map(|it| Element::new(SOURCE_ATTRIBUTES_NS, "source").with("ssrc", it));
        description
            .push(Element::new(SOURCE_ATTRIBUTES_NS, "ssrc-group").with("semantics", semantics).with_children(sources));
    }
    let mut sources: Vec<_> = media.attribute_values("ssrc").map(|it| split_first_word(it).0).collect();
    sources.dedup();
    for ssrc in sources {
        let parameter = |text: &str| {
            let (name, value) = text.split_once(':').map_or((text, None), |(name, value)| (name, Some(value)));
            Element::new(SOURCE_ATTRIBUTES_NS, "parameter").with("name", name).with_optional("value", value)
        };
        description.push(
            Element::new(SOURCE_ATTRIBUTES_NS, "source")
                .with("ssrc", ssrc)
                .with_children(media.attribute_values_with_prefix("ssrc", ssrc).map(parameter)),
        );
    }
    Ok(description
        .with_children(media.attribute_values_with_prefix("rtcp-fb", "*").map(feedback_to_jingle))
        .with_children(media.attribute_values("rtcp-mux").map(|_| Element::new(RTP_NS, "rtcp-mux"))))
}

/// Converts an SDP candidate to a `<candidate/>`. `value` is the text after `candidate:`. Returns `None` if it is
/// malformed or not UDP.
pub(super) fn candidate_to_jingle(value: &str) -> Option<Element> {
    let words: Vec<_> = value.split_whitespace().collect();
    let [foundation, component, protocol, priority, ip, port, "typ", kind, ref rest @ ..] = words[..] else {
        return None;
    };
    let optional = |name| rest.chunks_exact(2).find(|pair| pair[0] == name).map(|pair| pair[1]);
    let attributes = [
        ("foundation", foundation),
        ("component", component),
        ("protocol", "udp"),
        ("priority", priority),
        ("ip", ip),
        ("port", port),
        ("type", kind),
    ];
    let candidate =
        attributes.into_iter().fold(Element::new(ICE_UDP_NS, "candidate"), |it, (name, value)| it.with(name, value));
    let candidate = candidate
        .with("id", &random::id()[..12])
        .with("generation", optional("generation").unwrap_or("0"))
        .with("network", "0");
    protocol
        .eq_ignore_ascii_case("udp")
        .then(|| candidate.with_optional("rel-addr", optional("raddr")).with_optional("rel-port", optional("rport")))
}

/// Converts an SDP offer or answer to the children of `<jingle/>`.
pub(super) fn to_jingle(sdp: &str, is_initiator: bool) -> Result<Vec<Element>, Error> {
    let lines: Vec<_> = sdp.lines().map(str::trim).collect();
    let mut sections = lines.chunk_by(|_, next| !next.starts_with("m=")).map(|it| Section(it.to_vec()));
    let session = sections.next().ok_or_else(|| invalid_sdp_error("is empty"))?;
    let mut children = Vec::new();
    for (number, media) in sections.enumerate() {
        // An attribute of the media section overrides the same attribute of the session section.
        let value = |name| media.attribute_values(name).chain(session.attribute_values(name)).next();
        let (hash, digest) =
            value("fingerprint").map(split_first_word).ok_or_else(|| invalid_sdp_error("has no DTLS fingerprint"))?;
        let fingerprint = Element::new(DTLS_NS, "fingerprint")
            .with("hash", hash)
            .with_optional("setup", value("setup"))
            .with_text(digest);
        let transport = Element::new(ICE_UDP_NS, "transport")
            .with_optional("ufrag", value("ice-ufrag"))
            .with_optional("pwd", value("ice-pwd"));
        let transport = transport
            .with_child(fingerprint)
            .with_children(media.attribute_values("candidate").filter_map(candidate_to_jingle));
        let senders = SENDERS_BY_DIRECTION
            .iter()
            .find(|(name, _)| value(name).is_some())
            .map(|(_, senders)| senders[usize::from(!is_initiator)]);
        let content = Element::new(JINGLE_NS, "content")
            .with("creator", "initiator")
            .with("name", value("mid").map_or(number.to_string(), Into::into));
        children
            .push(content.with_optional("senders", senders).with_children([description_to_jingle(&media)?, transport]));
    }
    if children.is_empty() {
        return Err(invalid_sdp_error("has no media"));
    }
    let groups = session.attribute_values("group").map(split_first_word).map(|(semantics, names)| {
        Element::new(GROUPING_NS, "group")
            .with("semantics", semantics)
            .with_children(names.split_whitespace().map(|it| Element::new(GROUPING_NS, "content").with("name", it)))
    });
    Ok(children.into_iter().chain(groups).collect())
}

fn attribute_or_empty<'a>(element: &'a Element, name: &str) -> &'a str {
    element.attribute(name).unwrap_or_default()
}

fn children_named<'a>(element: &'a Element, name: &'a str) -> impl Iterator<Item = &'a Element> {
    element.children().filter(move |it| it.name() == name)
}

fn join_attribute_values<'a>(elements: impl Iterator<Item = &'a Element>, attribute: &str) -> String {
    Vec::from_iter(elements.map(|it| attribute_or_empty(it, attribute))).join(" ")
}

pub(super) fn candidate_to_sdp(candidate: &Element) -> Option<String> {
    let word = |name| {
        candidate
            .attribute(name)
            .filter(|it| candidate.name() == "candidate" && it.bytes().all(|it| it.is_ascii_graphic()))
    };
    let words = ["foundation", "component", "protocol", "priority", "ip", "port"]
        .map(word)
        .into_iter()
        .collect::<Option<Vec<_>>>()?;
    let optional = [("raddr", "rel-addr"), ("rport", "rel-port")]
        .map(|(key, name)| word(name).map(|it| format!(" {key} {it}")).unwrap_or_default());
    Some(format!("candidate:{} typ {}{}", words.join(" "), word("type")?, optional.concat()))
}

/// Converts a `<description/>` to the attributes of an SDP media section, without their `a=` prefix.
fn media_attributes(description: &Element) -> Vec<String> {
    let feedback =
        |id: &str, parent| {
            Vec::from_iter(children_named(parent, "rtcp-fb").map(|it| {
                format!("rtcp-fb:{id} {} {}", attribute_or_empty(it, "type"), attribute_or_empty(it, "subtype"))
            }))
        };
    let pair = |it: &Element, separator| {
        Vec::from_iter(
            [attribute_or_empty(it, "name"), attribute_or_empty(it, "value")].into_iter().filter(|it| !it.is_empty()),
        )
        .join(separator)
    };
    let mut lines = feedback("*", description);
    for child in description.children() {
        let id = attribute_or_empty(child, "id");
        match child.name() {
            "payload-type" => {
                let channels =
                    child.attribute("channels").filter(|it| *it != "1").map(|it| format!("/{it}")).unwrap_or_default();
                if let Some(name) = child.attribute("name") {
                    lines.push(format!(
                        "rtpmap:{id} {name}/{}{channels}",
                        child.attribute("clockrate").unwrap_or("8000")
                    ));
                }
                let parameters = Vec::from_iter(children_named(child, "parameter").map(|it| pair(it, "=")));
                if !parameters.is_empty() {
                    lines.push(format!("fmtp:{id} {}", parameters.join(";")));
                }
                lines.extend(feedback(id, child));
            }
            "rtp-hdrext" => lines.push(format!("extmap:{id} {}", attribute_or_empty(child, "uri"))),
            "ssrc-group" => lines.push(format!(
                "ssrc-group:{} {}",
                attribute_or_empty(child, "semantics"),
                join_attribute_values(child.children(), "ssrc")
            )),
            "source" => lines.extend(
                children_named(child, "parameter")
                    .map(|it| format!("ssrc:{} {}", attribute_or_empty(child, "ssrc"), pair(it, ":"))),
            ),
            "rtcp-mux" => lines.push("rtcp-mux".into()),
            _ => {}
        }
    }
    let msid = children_named(description, "source")
        .flat_map(Element::children)
        .find(|it| attribute_or_empty(it, "name") == "msid");
    if let Some(msid) = msid {
        lines.push(format!("msid:{}", attribute_or_empty(msid, "value")));
    }
    lines
}

/// Converts a `session-initiate` or `session-accept` to SDP. Control characters are rejected, so that a peer cannot
/// inject lines.
pub(super) fn from_jingle(jingle: &Element, is_initiator: bool) -> Result<String, Error> {
    let mut lines =
        vec!["v=0".into(), format!("o=- {} 2 IN IP4 0.0.0.0", random::next_u64() >> 2), "s=-".into(), "t=0 0".into()];
    lines.extend(children_named(jingle, "group").map(|it| {
        format!("a=group:{} {}", attribute_or_empty(it, "semantics"), join_attribute_values(it.children(), "name"))
    }));
    for content in contents(jingle) {
        let (description, transport) = content
            .child(RTP_NS, "description")
            .zip(content.child(ICE_UDP_NS, "transport"))
            .ok_or_else(|| invalid_sdp_error("is not RTP over ICE"))?;
        let fingerprint =
            transport.child(DTLS_NS, "fingerprint").ok_or_else(|| invalid_sdp_error("has no DTLS fingerprint"))?;
        let direction = SENDERS_BY_DIRECTION
            .iter()
            .find(|(_, senders)| senders[usize::from(!is_initiator)] == attribute_or_empty(content, "senders"))
            .map_or("sendrecv", |it| it.0);
        lines.push(format!(
            "m={} 9 UDP/TLS/RTP/SAVPF {}",
            attribute_or_empty(description, "media"),
            join_attribute_values(children_named(description, "payload-type"), "id")
        ));
        lines.push("c=IN IP4 0.0.0.0".into());
        let attributes = [
            format!("mid:{}", attribute_or_empty(content, "name")),
            direction.into(),
            format!("ice-ufrag:{}", attribute_or_empty(transport, "ufrag")),
            format!("ice-pwd:{}", attribute_or_empty(transport, "pwd")),
            "ice-options:trickle".into(),
            format!("fingerprint:{} {}", attribute_or_empty(fingerprint, "hash"), fingerprint.text().trim()),
            format!(
                "setup:{}",
                fingerprint.attribute("setup").unwrap_or(if is_initiator { "actpass" } else { "active" })
            ),
        ];
        let attributes = attributes
            .into_iter()
            .chain(media_attributes(description))
            .chain(transport.children().filter_map(candidate_to_sdp));
        lines.extend(attributes.map(|it| format!("a={}", it.trim_end())));
    }
    if lines.iter().any(|line| line.contains(char::is_control)) {
        Err(invalid_sdp_error("has a control character"))
    } else {
        Ok(lines.join("\r\n") + "\r\n")
    }
}

#[test]
fn offer_round_trips_and_line_injection_is_rejected() {
    let kept = [
        "m=video 9 UDP/TLS/RTP/SAVPF 96 97",
        "a=mid:v",
        "a=sendonly",
        "a=rtpmap:96 VP8/90000",
        "a=rtcp-fb:96 nack pli",
        "a=fmtp:97 apt=96;x=1",
        "a=extmap:3 urn:x",
        "a=ssrc-group:FID 1 2",
        "a=ssrc:1 cname:a:b",
        "a=rtcp-mux",
        "a=candidate:1 1 udp 9 192.0.2.1 4 typ srflx raddr 10.0.0.1 rport 5",
    ];
    let offer = format!(
        "v=0\na=group:BUNDLE v\na=fingerprint:sha-256 AB:CD\n{}\na=candidate:2 1 tcp 9 192.0.2.1 9 typ host",
        kept.join("\n")
    );
    let jingle = Element::new(JINGLE_NS, "jingle").with_children(to_jingle(&offer, true).unwrap());
    let sdp = from_jingle(&jingle, true).unwrap();
    assert!(
        kept.iter()
            .chain(&["a=group:BUNDLE v", "a=fingerprint:sha-256 AB:CD"])
            .all(|line| sdp.lines().any(|it| it == *line))
            && !sdp.contains(" tcp "),
        "{sdp}"
    );
    assert!(
        from_jingle(&jingle.with_child(Element::new(GROUPING_NS, "group").with("semantics", "x\r\na=evil")), true)
            .is_err()
    );
}
