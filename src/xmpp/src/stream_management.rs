//! The elements of XEP-0198: Stream Management (version 1.6.3), and a server's counters for one stream.
//!
//! After `<enabled/>`, both sides count the stanzas that they receive, modulo 2³². A server's `<a h='n'/>` says that
//! the client's first n stanzas are handled. In Vesta, that means that all their effects are complete, and durable
//! where required (design, P1). A resumed stream continues the previous stream's counts.

mod notice;

#[allow(deprecated)]
pub use notice::Notice;
pub use notice::{Failed, ServerElement};

use crate::stanza_error::Condition;
use crate::stream_error::StreamCondition;
use crate::{Element, StreamError, ns};

/// A stream management element sent by a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// `<enable/>` (§3).
    Enable {
        /// Whether the client requests a resumable stream.
        resume: bool,
        /// The client's preferred maximum resumption time, in seconds.
        max: Option<u32>,
    },
    /// `<resume/>` (§5): resumes an earlier stream.
    Resume {
        /// The earlier stream's resumption id.
        previous: String,
        /// How many stanzas the client received on the earlier stream.
        handled: u32,
    },
    /// `<r/>` (§4): requests an ack.
    Request,
    /// `<a/>` (§4): acks the received stanzas.
    Answer {
        /// How many stanzas the client has received.
        handled: u32,
    },
}

impl Command {
    /// Parses a first-level element. Returns `None` if it is in another namespace.
    ///
    /// # Errors
    /// `unsupported-stanza-type` for an element that XEP-0198 does not define for clients. `invalid-xml` if an
    /// attribute is missing or not a number.
    pub fn read(element: &Element) -> Result<Option<Self>, StreamCondition> {
        if element.namespace() != ns::STREAM_MANAGEMENT {
            return Ok(None);
        }
        let number = |name: &str| element.attribute(name).and_then(|value| value.parse().ok());
        let handled = || number("h").ok_or(StreamCondition::InvalidXml);
        Ok(Some(match element.name() {
            "enable" => Command::Enable {
                resume: matches!(element.attribute("resume"), Some("true" | "1")),
                max: number("max"),
            },
            "resume" => {
                let previous = element.attribute("previd").ok_or(StreamCondition::InvalidXml)?;
                Command::Resume { previous: previous.to_owned(), handled: handled()? }
            }
            "r" => Command::Request,
            "a" => Command::Answer { handled: handled()? },
            _ => return Err(StreamCondition::UnsupportedStanzaType),
        }))
    }
}

/// The `<sm/>` stream feature.
pub fn feature() -> Element {
    Element::new(ns::STREAM_MANAGEMENT, "sm")
}

/// The parameters that a client needs to resume its stream (§3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumable {
    /// The resumption id.
    pub id: String,
    /// How long the stream stays resumable after the connection is lost, in seconds.
    pub max: u32,
    /// The preferred address for reconnecting, if any, as `host:port`.
    pub location: Option<String>,
}

/// Appends `<enabled/>`. Without `resumable`, the stream is managed but cannot be resumed.
pub fn write_enabled(out: &mut Vec<u8>, resumable: Option<&Resumable>) {
    enabled_element(resumable).write(out, ns::CLIENT);
}

/// The element that [`write_enabled`] writes.
pub fn enabled_element(resumable: Option<&Resumable>) -> Element {
    let mut enabled = Element::new(ns::STREAM_MANAGEMENT, "enabled");
    if let Some(Resumable { id, max, location }) = resumable {
        enabled = enabled.with("resume", "true").with("id", id.as_str()).with("max", max.to_string());
        if let Some(location) = location {
            enabled = enabled.with("location", location.as_str());
        }
    }
    enabled
}

/// Appends `<resumed/>` (§5) for the stream `previous`. `handled` is the number of the client's stanzas that were
/// handled.
pub fn write_resumed(out: &mut Vec<u8>, previous: &str, handled: u32) {
    resumed_element(previous, handled).write(out, ns::CLIENT);
}

pub(crate) fn resumed_element(previous: &str, handled: u32) -> Element {
    Element::new(ns::STREAM_MANAGEMENT, "resumed").with("previd", previous).with("h", handled.to_string())
}

/// Appends `<failed/>`, which refuses to enable or resume (§3, §5). For a stream that cannot be resumed, `handled` is
/// the number of its stanzas that were handled, if still known.
pub fn write_failed(out: &mut Vec<u8>, condition: Condition, handled: Option<u32>) {
    failed_element(condition, handled).write(out, ns::CLIENT);
}

/// The element that [`write_failed`] writes.
pub fn failed_element(condition: Condition, handled: Option<u32>) -> Element {
    let condition = Element::new(ns::STANZA_ERRORS, condition.name());
    let mut failed = Element::new(ns::STREAM_MANAGEMENT, "failed");
    if let Some(handled) = handled {
        failed = failed.with("h", handled.to_string());
    }
    failed.with_child(condition)
}

/// Appends `<r/>`.
pub fn write_request(out: &mut Vec<u8>) {
    Element::new(ns::STREAM_MANAGEMENT, "r").write(out, ns::CLIENT);
}

/// Appends `<a/>`.
pub fn write_answer(out: &mut Vec<u8>, handled: u32) {
    Element::new(ns::STREAM_MANAGEMENT, "a").with("h", handled.to_string()).write(out, ns::CLIENT);
}

/// The client acked more stanzas than were sent (§4), which ends its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the peer acknowledged {handled} stanzas, of {sent} sent")]
pub struct HandledCountTooHigh {
    /// The client's count, modulo 2³².
    pub handled: u32,
    /// How many stanzas were sent, modulo 2³².
    pub sent: u32,
}

/// Why a stream is not resumed (§5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// `<failed/>`: the client may bind a new resource.
    Failed {
        /// The error condition in `<failed/>`.
        condition: Condition,
        /// How many of the client's stanzas were handled, if still known.
        handled: Option<u32>,
    },
    /// The client acked more stanzas than were sent, which ends its new stream.
    TooMany(HandledCountTooHigh),
}

impl From<HandledCountTooHigh> for StreamError {
    fn from(HandledCountTooHigh { handled, sent }: HandledCountTooHigh) -> Self {
        let text = format!("You acknowledged {handled} stanzas, but only {sent} were sent.");
        let detail = Element::new(ns::STREAM_MANAGEMENT, "handled-count-too-high")
            .with("h", handled.to_string())
            .with("send-count", sent.to_string());
        StreamError::new(StreamCondition::UndefinedCondition).with_text(text).with_detail(detail)
    }
}

/// Maps a stream's XEP-0198 `h` counts to the session's internal sequence numbers, which continue across resumptions.
/// On the wire, a count is the offset from the start of stream management, modulo 2³².
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counters {
    /// The sequence number of the last stanza received before stream management was enabled.
    received_before_enable: u64,
    /// The sequence number of the last stanza sent before stream management was enabled.
    sent_before_enable: u64,
    /// The last sequence number that the client has acked.
    last_acknowledged: u64,
}

impl Counters {
    /// Starts counting after these sequence numbers.
    pub fn new(received_before_enable: u64, sent_before_enable: u64) -> Self {
        Self { received_before_enable, sent_before_enable, last_acknowledged: sent_before_enable }
    }

    /// Continues counting with everything up to the sequence number `acknowledged` already acked by the client.
    pub fn with_acknowledged(self, acknowledged: u64) -> Self {
        Self { last_acknowledged: acknowledged, ..self }
    }

    /// The `h` to report once the client's stanzas up to the sequence number `accepted` are handled.
    pub fn handled(&self, accepted: u64) -> u32 {
        to_wire_count(accepted.saturating_sub(self.received_before_enable))
    }

    /// The last sequence number that the client has acked, or that needs no ack.
    pub fn acknowledged(&self) -> u64 {
        self.last_acknowledged
    }

    /// Applies the client's ack count `handled`. `sent` is the last sequence number sent. Returns whether any further
    /// stanza was acked. A repeated or older count changes nothing.
    ///
    /// # Errors
    /// The count exceeds the number of stanzas sent.
    pub fn acknowledge(&mut self, handled: u32, sent: u64) -> Result<bool, HandledCountTooHigh> {
        let acked_since_enable = self.last_acknowledged - self.sent_before_enable;
        let previous_count = to_wire_count(acked_since_enable);
        let newly_acked = u64::from(handled.wrapping_sub(previous_count));
        let unacked = sent.saturating_sub(self.last_acknowledged);
        if newly_acked <= unacked {
            self.last_acknowledged += newly_acked;
            return Ok(newly_acked > 0);
        }
        // Counts wrap around, so a count is older if it lies less than half the range back, and not before the start.
        let distance_back = previous_count.wrapping_sub(handled);
        let is_older = distance_back <= u32::MAX / 2 && u64::from(distance_back) <= acked_since_enable;
        if is_older {
            return Ok(false);
        }
        Err(HandledCountTooHigh { handled, sent: to_wire_count(sent - self.sent_before_enable) })
    }
}

/// Reduces a count modulo 2³².
fn to_wire_count(count: u64) -> u32 {
    count as u32
}

/// The former name of [`HandledCountTooHigh`].
#[deprecated(note = "renamed to `HandledCountTooHigh`")]
pub type TooMany = HandledCountTooHigh;

/// The former name of [`enabled_element`].
#[deprecated(note = "renamed to `enabled_element`")]
pub use enabled_element as enabled;

/// The former name of [`failed_element`].
#[deprecated(note = "renamed to `failed_element`")]
pub use failed_element as failed;

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_command(xml: &str) -> Result<Option<Command>, StreamCondition> {
        Command::read(&Element::parse(xml.as_bytes()).expect("XML"))
    }

    #[test]
    fn client_stream_management_elements_are_parsed() {
        assert_eq!(
            parse_command("<enable xmlns='urn:xmpp:sm:3' resume='true' max='60'/>"),
            Ok(Some(Command::Enable { resume: true, max: Some(60) }))
        );
        assert_eq!(
            parse_command("<resume xmlns='urn:xmpp:sm:3' h='7' previd='x'/>"),
            Ok(Some(Command::Resume { previous: "x".into(), handled: 7 }))
        );
        assert_eq!(parse_command("<r xmlns='urn:xmpp:sm:3'/>"), Ok(Some(Command::Request)));
        assert_eq!(
            parse_command("<a xmlns='urn:xmpp:sm:3' h='4294967295'/>"),
            Ok(Some(Command::Answer { handled: u32::MAX }))
        );
        assert_eq!(parse_command("<r xmlns='urn:xmpp:sm:2'/>"), Ok(None));
    }

    #[test]
    fn malformed_stream_management_elements_are_rejected() {
        for xml in [
            "<a xmlns='urn:xmpp:sm:3'/>",
            "<a xmlns='urn:xmpp:sm:3' h='-1'/>",
            "<a xmlns='urn:xmpp:sm:3' h='4294967296'/>",
            "<resume xmlns='urn:xmpp:sm:3' h='1'/>",
        ] {
            assert_eq!(parse_command(xml), Err(StreamCondition::InvalidXml), "{xml}");
        }
        assert_eq!(parse_command("<enabled xmlns='urn:xmpp:sm:3'/>"), Err(StreamCondition::UnsupportedStanzaType));
    }

    #[test]
    fn stanza_counters_are_relative_to_their_starting_offsets() {
        let mut counters = Counters::new(5, 9);
        assert_eq!((counters.handled(3), counters.handled(5), counters.handled(8)), (0, 0, 3));
        assert_eq!(counters.acknowledged(), 9);
        assert_eq!(counters.acknowledge(2, 12), Ok(true));
        assert_eq!(counters.acknowledged(), 11);
    }

    #[test]
    fn stale_ack_is_ignored_and_too_high_ack_is_an_error() {
        let mut counters = Counters::new(0, 0);
        assert_eq!(counters.acknowledge(3, 4), Ok(true));
        assert_eq!(counters.acknowledge(3, 4), Ok(false));
        assert_eq!(counters.acknowledge(1, 4), Ok(false));
        assert_eq!(counters.acknowledge(5, 4), Err(HandledCountTooHigh { handled: 5, sent: 4 }));
        assert_eq!(counters.acknowledge(u32::MAX, 4), Err(HandledCountTooHigh { handled: u32::MAX, sent: 4 }));
        assert_eq!(counters.acknowledged(), 3);
    }

    #[test]
    fn counters_wrap_around() {
        let wrapped_sequence = u64::from(u32::MAX) + 2;
        let mut counters =
            Counters { received_before_enable: 0, sent_before_enable: 0, last_acknowledged: wrapped_sequence - 3 };
        assert_eq!(counters.handled(wrapped_sequence), 1);
        assert_eq!(counters.acknowledge(1, wrapped_sequence), Ok(true));
        assert_eq!(counters.acknowledged(), wrapped_sequence);
        assert_eq!(counters.acknowledge(u32::MAX, wrapped_sequence), Ok(false));
    }

    #[test]
    fn handled_count_too_high_error_includes_both_counts() {
        let mut out = Vec::new();
        StreamError::from(HandledCountTooHigh { handled: 10, sent: 8 }).write(&mut out);
        let written = String::from_utf8(out).expect("UTF-8");
        assert!(written.contains("<handled-count-too-high xmlns='urn:xmpp:sm:3' h='10' send-count='8'/>"), "{written}");
    }
}
