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

/// An SDP direction attribute, and the values of Jingle's `senders` attribute that mean the same.
struct Direction {
    name: &'static str,
    senders_in_offer: &'static str,
    senders_in_answer: &'static str,
}

const DIRECTIONS: [Direction; 4] = [
    Direction { name: "sendrecv", senders_in_offer: "both", senders_in_answer: "both" },
    Direction { name: "sendonly", senders_in_offer: "initiator", senders_in_answer: "responder" },
    Direction { name: "recvonly", senders_in_offer: "responder", senders_in_answer: "initiator" },
    Direction { name: "inactive", senders_in_offer: "none", senders_in_answer: "none" },
];

impl Direction {
    /// `is_initiator` says whether the call's initiator has written the SDP.
    fn senders(&self, is_initiator: bool) -> &'static str {
        if is_initiator { self.senders_in_offer } else { self.senders_in_answer }
    }
}

/// The SDP lines of the session section or of one media section.
struct Section<'a> {
    lines: Vec<&'a str>,
}

impl<'a> Section<'a> {
    /// All values of the attribute `name`. A flag attribute has an empty value.
    fn attribute_values(&self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.lines.iter().filter_map(move |line| {
            let rest = line.strip_prefix("a=")?.strip_prefix(name)?;
            if rest.is_empty() { Some(rest) } else { rest.strip_prefix(':') }
        })
    }

    /// The values of the attribute `name` whose first word is `first`, without that word.
    fn attribute_values_with_prefix(&self, name: &'a str, first: &'a str) -> impl Iterator<Item = &'a str> {
        self.attribute_values(name).map(split_first_word).filter(move |(word, _)| *word == first).map(|(_, rest)| rest)
    }
}

/// Returns the first word and the rest of the text, which may be empty.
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
    let mut words = media.lines[0].trim_start_matches("m=").split(' ');
    let kind = words
        .next()
        .filter(|it| ["audio", "video"].contains(it))
        .ok_or_else(|| invalid_sdp_error("has media other than audio and video"))?;
    let mut description = Element::new(RTP_NS, "description").with("media", kind);
    // The `m=` line lists the payload types after the port and the protocol.
    for id in words.skip(2) {
        description.push(payload_type_to_jingle(media, id));
    }
    for extension in media.attribute_values("extmap") {
        description.push(header_extension_to_jingle(extension));
    }
    for group in media.attribute_values("ssrc-group") {
        description.push(source_group_to_jingle(group));
    }
    // A source has one line for each of its parameters.
    let mut sources: Vec<_> = media.attribute_values("ssrc").map(split_first_word).map(|(ssrc, _)| ssrc).collect();
    sources.dedup();
    for ssrc in sources {
        description.push(source_to_jingle(media, ssrc));
    }
    // `*` stands for all payload types.
    Ok(description
        .with_children(media.attribute_values_with_prefix("rtcp-fb", "*").map(feedback_to_jingle))
        .with_children(media.attribute_values("rtcp-mux").map(|_| Element::new(RTP_NS, "rtcp-mux"))))
}

/// Converts the `rtpmap`, `fmtp` and `rtcp-fb` attributes of the payload type `id` to a `<payload-type/>`.
fn payload_type_to_jingle(media: &Section<'_>, id: &str) -> Element {
    let mut payload = Element::new(RTP_NS, "payload-type").with("id", id);
    let codec = media.attribute_values_with_prefix("rtpmap", id).flat_map(|it| it.split('/'));
    for (name, value) in ["name", "clockrate", "channels"].into_iter().zip(codec) {
        payload.set(name, value);
    }
    let parameters = media.attribute_values_with_prefix("fmtp", id).flat_map(|it| it.split(';'));
    for parameter in parameters.map(str::trim).filter(|it| !it.is_empty()) {
        let (name, value) = parameter.split_once('=').unwrap_or(("", parameter));
        payload.push(Element::new(RTP_NS, "parameter").with("name", name).with("value", value));
    }
    payload.with_children(media.attribute_values_with_prefix("rtcp-fb", id).map(feedback_to_jingle))
}

/// Converts the value of an `extmap` attribute: `ID[/DIRECTION] URI [ATTRIBUTES]`.
fn header_extension_to_jingle(value: &str) -> Element {
    let (id_and_direction, rest) = split_first_word(value);
    let id = id_and_direction.split('/').next().unwrap_or(id_and_direction);
    let (uri, _attributes) = split_first_word(rest);
    Element::new(HEADER_EXTENSION_NS, "rtp-hdrext").with("id", id).with("uri", uri)
}

/// Converts the value of an `ssrc-group` attribute: `SEMANTICS SSRC…`.
fn source_group_to_jingle(value: &str) -> Element {
    let (semantics, sources) = split_first_word(value);
    let sources = sources.split(' ').map(|ssrc| Element::new(SOURCE_ATTRIBUTES_NS, "source").with("ssrc", ssrc));
    Element::new(SOURCE_ATTRIBUTES_NS, "ssrc-group").with("semantics", semantics).with_children(sources)
}

/// Converts all `ssrc` attributes of one source to a `<source/>`.
fn source_to_jingle(media: &Section<'_>, ssrc: &str) -> Element {
    let mut source = Element::new(SOURCE_ATTRIBUTES_NS, "source").with("ssrc", ssrc);
    for parameter in media.attribute_values_with_prefix("ssrc", ssrc) {
        let (name, value) = match parameter.split_once(':') {
            Some((name, value)) => (name, Some(value)),
            None => (parameter, None),
        };
        source.push(Element::new(SOURCE_ATTRIBUTES_NS, "parameter").with("name", name).with_optional("value", value));
    }
    source
}

/// Converts an SDP candidate to a `<candidate/>`. `value` is the text after `candidate:`. Returns `None` if it is
/// malformed or not UDP.
pub(super) fn candidate_to_jingle(value: &str) -> Option<Element> {
    let words: Vec<_> = value.split_whitespace().collect();
    let [foundation, component, protocol, priority, ip, port, "typ", kind, ref rest @ ..] = words[..] else {
        return None;
    };
    // The remaining words are pairs of a name and a value.
    let (pairs, _) = rest.as_chunks();
    let optional = |name| pairs.iter().find(|[key, _]| *key == name).map(|[_, value]| *value);
    let candidate = Element::new(ICE_UDP_NS, "candidate")
        .with("foundation", foundation)
        .with("component", component)
        .with("protocol", "udp")
        .with("priority", priority)
        .with("ip", ip)
        .with("port", port)
        .with("type", kind)
        .with("id", &random::id()[..12])
        .with("generation", optional("generation").unwrap_or("0"))
        .with("network", "0")
        .with_optional("rel-addr", optional("raddr"))
        .with_optional("rel-port", optional("rport"));
    protocol.eq_ignore_ascii_case("udp").then_some(candidate)
}

/// Converts an SDP offer or answer to the children of `<jingle/>`.
pub(super) fn to_jingle(sdp: &str, is_initiator: bool) -> Result<Vec<Element>, Error> {
    let lines: Vec<_> = sdp.lines().map(str::trim).collect();
    // The session section comes first, and each `m=` line starts a media section.
    let mut sections = lines.chunk_by(|_, next| !next.starts_with("m=")).map(|it| Section { lines: it.to_vec() });
    let session = sections.next().ok_or_else(|| invalid_sdp_error("is empty"))?;
    let mut children = Vec::new();
    for (number, media) in sections.enumerate() {
        children.push(content_to_jingle(&session, &media, number, is_initiator)?);
    }
    if children.is_empty() {
        return Err(invalid_sdp_error("has no media"));
    }
    children.extend(session.attribute_values("group").map(group_to_jingle));
    Ok(children)
}

/// Converts a media section to a `<content/>`. `number` becomes its name if the section has no `mid`.
fn content_to_jingle<'a>(
    session: &Section<'a>,
    media: &Section<'a>,
    number: usize,
    is_initiator: bool,
) -> Result<Element, Error> {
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
        .with_optional("pwd", value("ice-pwd"))
        .with_child(fingerprint)
        .with_children(media.attribute_values("candidate").filter_map(candidate_to_jingle));
    let direction = DIRECTIONS.iter().find(|it| value(it.name).is_some());
    Ok(Element::new(JINGLE_NS, "content")
        .with("creator", "initiator")
        .with("name", value("mid").map_or(number.to_string(), Into::into))
        .with_optional("senders", direction.map(|it| it.senders(is_initiator)))
        .with_children([description_to_jingle(media)?, transport]))
}

/// Converts the value of a `group` attribute: `SEMANTICS MID…`.
fn group_to_jingle(value: &str) -> Element {
    let (semantics, names) = split_first_word(value);
    let members = names.split_whitespace().map(|name| Element::new(GROUPING_NS, "content").with("name", name));
    Element::new(GROUPING_NS, "group").with("semantics", semantics).with_children(members)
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

/// Converts a `<candidate/>` to an SDP attribute. Returns `None` for another element, or if a required value is missing
/// or is not a single word of printable ASCII.
pub(super) fn candidate_to_sdp(candidate: &Element) -> Option<String> {
    if candidate.name() != "candidate" {
        return None;
    }
    let word = |name| candidate.attribute(name).filter(|value| value.bytes().all(|byte| byte.is_ascii_graphic()));
    let mut words = Vec::new();
    for name in ["foundation", "component", "protocol", "priority", "ip", "port"] {
        words.push(word(name)?);
    }
    let mut related_address = String::new();
    for (key, name) in [("raddr", "rel-addr"), ("rport", "rel-port")] {
        if let Some(value) = word(name) {
            related_address += &format!(" {key} {value}");
        }
    }
    Some(format!("candidate:{} typ {}{related_address}", words.join(" "), word("type")?))
}

/// Converts the `<rtcp-fb/>` children of `parent` to SDP attributes for the payload type `id`.
fn feedback_to_sdp(id: &str, parent: &Element) -> Vec<String> {
    children_named(parent, "rtcp-fb")
        .map(|it| format!("rtcp-fb:{id} {} {}", attribute_or_empty(it, "type"), attribute_or_empty(it, "subtype")))
        .collect()
}

/// Joins the name and the value of a `<parameter/>`. If one of them is empty, there is no separator.
fn parameter_to_sdp(parameter: &Element, separator: &str) -> String {
    let name = attribute_or_empty(parameter, "name");
    let value = attribute_or_empty(parameter, "value");
    let separator = if name.is_empty() || value.is_empty() { "" } else { separator };
    format!("{name}{separator}{value}")
}

/// Converts a `<payload-type/>` to its `rtpmap`, `fmtp` and `rtcp-fb` attributes.
fn payload_type_to_sdp(payload: &Element) -> Vec<String> {
    let id = attribute_or_empty(payload, "id");
    let mut lines = Vec::new();
    if let Some(name) = payload.attribute("name") {
        let clock_rate = payload.attribute("clockrate").unwrap_or("8000");
        let channels = match payload.attribute("channels") {
            None | Some("1") => String::new(),
            Some(count) => format!("/{count}"),
        };
        lines.push(format!("rtpmap:{id} {name}/{clock_rate}{channels}"));
    }
    let parameters: Vec<_> = children_named(payload, "parameter").map(|it| parameter_to_sdp(it, "=")).collect();
    if !parameters.is_empty() {
        lines.push(format!("fmtp:{id} {}", parameters.join(";")));
    }
    lines.extend(feedback_to_sdp(id, payload));
    lines
}

/// Converts a `<description/>` to the attributes of an SDP media section, without their `a=` prefix.
fn media_attributes(description: &Element) -> Vec<String> {
    let mut lines = feedback_to_sdp("*", description);
    for child in description.children() {
        match child.name() {
            "payload-type" => lines.extend(payload_type_to_sdp(child)),
            "rtp-hdrext" => {
                let id = attribute_or_empty(child, "id");
                lines.push(format!("extmap:{id} {}", attribute_or_empty(child, "uri")));
            }
            "ssrc-group" => {
                let semantics = attribute_or_empty(child, "semantics");
                lines.push(format!("ssrc-group:{semantics} {}", join_attribute_values(child.children(), "ssrc")));
            }
            "source" => {
                let ssrc = attribute_or_empty(child, "ssrc");
                for parameter in children_named(child, "parameter") {
                    lines.push(format!("ssrc:{ssrc} {}", parameter_to_sdp(parameter, ":")));
                }
            }
            "rtcp-mux" => lines.push("rtcp-mux".into()),
            _ => {}
        }
    }
    // Jingle has the media stream id as a parameter of a source. SDP also has it as an attribute of the section.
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
    // The id must fit into a signed 64-bit integer, and start below 2^62 (RFC 3264 §5).
    let session_id = random::next_u64() >> 2;
    let mut lines: Vec<String> =
        vec!["v=0".into(), format!("o=- {session_id} 2 IN IP4 0.0.0.0"), "s=-".into(), "t=0 0".into()];
    for group in children_named(jingle, "group") {
        let semantics = attribute_or_empty(group, "semantics");
        lines.push(format!("a=group:{semantics} {}", join_attribute_values(group.children(), "name")));
    }
    for content in contents(jingle) {
        lines.extend(content_to_sdp(content, is_initiator)?);
    }
    if lines.iter().any(|line| line.contains(char::is_control)) {
        Err(invalid_sdp_error("has a control character"))
    } else {
        Ok(lines.join("\r\n") + "\r\n")
    }
}

/// Converts a `<content/>` to the lines of a media section.
fn content_to_sdp(content: &Element, is_initiator: bool) -> Result<Vec<String>, Error> {
    let not_rtp_error = || invalid_sdp_error("is not RTP over ICE");
    let description = content.child(RTP_NS, "description").ok_or_else(not_rtp_error)?;
    let transport = content.child(ICE_UDP_NS, "transport").ok_or_else(not_rtp_error)?;
    let fingerprint =
        transport.child(DTLS_NS, "fingerprint").ok_or_else(|| invalid_sdp_error("has no DTLS fingerprint"))?;
    let senders = attribute_or_empty(content, "senders");
    let direction = DIRECTIONS.iter().find(|it| it.senders(is_initiator) == senders).map_or("sendrecv", |it| it.name);
    // For DTLS, an offer leaves the role open, and an answer normally takes the active one (RFC 5763 §5).
    let default_setup = if is_initiator { "actpass" } else { "active" };
    let mut attributes = vec![
        format!("mid:{}", attribute_or_empty(content, "name")),
        direction.into(),
        format!("ice-ufrag:{}", attribute_or_empty(transport, "ufrag")),
        format!("ice-pwd:{}", attribute_or_empty(transport, "pwd")),
        "ice-options:trickle".into(),
        format!("fingerprint:{} {}", attribute_or_empty(fingerprint, "hash"), fingerprint.text().trim()),
        format!("setup:{}", fingerprint.attribute("setup").unwrap_or(default_setup)),
    ];
    attributes.extend(media_attributes(description));
    attributes.extend(transport.children().filter_map(candidate_to_sdp));

    let kind = attribute_or_empty(description, "media");
    let payload_types = join_attribute_values(children_named(description, "payload-type"), "id");
    // The port and the address are placeholders, because the ICE candidates carry the real ones.
    let mut lines = vec![format!("m={kind} 9 UDP/TLS/RTP/SAVPF {payload_types}"), "c=IN IP4 0.0.0.0".into()];
    lines.extend(attributes.iter().map(|it| format!("a={}", it.trim_end())));
    Ok(lines)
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
