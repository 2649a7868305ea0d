//! Parses a server's stream management elements, for clients.

use super::Command;
use crate::stanza_error::Condition;
use crate::stream_error::StreamCondition;
use crate::{Element, ns};

/// A stream management element sent by a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerElement {
    /// `<enabled/>` (§3): both sides start counting stanzas.
    Enabled {
        /// The resumption id. `None` if the stream cannot be resumed.
        id: Option<String>,
        /// How long the stream stays resumable after the connection is lost, in seconds. `None` if the server does not
        /// say.
        max: Option<u32>,
        /// The preferred address for resuming, as `host:port` or `host`.
        location: Option<String>,
    },
    /// `<resumed/>` (§5): the earlier stream was resumed.
    Resumed {
        /// How many of the client's stanzas the server has handled.
        handled: u32,
    },
    /// `<failed/>` (§3, §5): the request to enable or resume was refused.
    Failed(Failed),
    /// `<r/>` (§4): requests an ack from the client.
    Request,
    /// `<a/>` (§4): acks the client's stanzas.
    Answer {
        /// How many of the client's stanzas the server has handled.
        handled: u32,
    },
}

/// Why enabling stream management or resuming a stream failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// The error condition. `None` if the server gave no known condition.
    pub condition: Option<Condition>,
    /// How many stanzas of the earlier stream were handled, where the server still knows (§5).
    pub handled: Option<u32>,
}

impl ServerElement {
    /// Parses a first-level element. Returns `None` if it is in another namespace.
    ///
    /// # Errors
    /// `unsupported-stanza-type` for an element that XEP-0198 does not define for servers. `invalid-xml` if an
    /// attribute is missing or not a number.
    pub fn read(element: &Element) -> Result<Option<Self>, StreamCondition> {
        if element.namespace() != ns::STREAM_MANAGEMENT {
            return Ok(None);
        }
        let number = |name: &str| element.attribute(name).and_then(|value| value.parse().ok());
        let handled = || number("h").ok_or(StreamCondition::InvalidXml);
        let text = |name: &str| element.attribute(name).filter(|it| !it.is_empty()).map(str::to_owned);
        Ok(Some(match element.name() {
            "enabled" => {
                let resumable = matches!(element.attribute("resume"), Some("true" | "1"));
                let id = if resumable { text("id") } else { None };
                ServerElement::Enabled { id, max: number("max"), location: text("location") }
            }
            "resumed" => ServerElement::Resumed { handled: handled()? },
            "failed" => {
                let mut conditions = element.children().filter(|it| it.namespace() == ns::STANZA_ERRORS);
                let condition = conditions.find_map(|it| Condition::from_name(it.name()));
                ServerElement::Failed(Failed { condition, handled: number("h") })
            }
            "r" => ServerElement::Request,
            "a" => ServerElement::Answer { handled: handled()? },
            _ => return Err(StreamCondition::UnsupportedStanzaType),
        }))
    }
}

impl Command {
    /// Builds the command's XML element.
    pub fn to_element(&self) -> Element {
        let element = |name: &str| Element::new(ns::STREAM_MANAGEMENT, name);
        match self {
            Command::Enable { resume, max } => element("enable")
                .with_optional("resume", resume.then_some("true"))
                .with_optional("max", max.map(|max| max.to_string())),
            Command::Resume { previous, handled } => {
                element("resume").with("h", handled.to_string()).with("previd", previous)
            }
            Command::Request => element("r"),
            Command::Answer { handled } => element("a").with("h", handled.to_string()),
        }
    }
}

/// The former name of [`ServerElement`].
#[deprecated(note = "renamed to `ServerElement`")]
pub use ServerElement as Notice;

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_notice(xml: &str) -> Result<Option<ServerElement>, StreamCondition> {
        ServerElement::read(&Element::parse(xml.as_bytes()).expect("XML"))
    }

    #[test]
    fn server_stream_management_elements_are_parsed() {
        let enabled = |id: Option<&str>, max, location: Option<&str>| {
            Ok(Some(ServerElement::Enabled { id: id.map(Into::into), max, location: location.map(Into::into) }))
        };
        assert_eq!(
            parse_notice("<enabled xmlns='urn:xmpp:sm:3' id='x' resume='true' max='300' location='[::1]:5222'/>"),
            enabled(Some("x"), Some(300), Some("[::1]:5222"))
        );
        assert_eq!(parse_notice("<enabled xmlns='urn:xmpp:sm:3' id='x'/>"), enabled(None, None, None));
        assert_eq!(
            parse_notice("<resumed xmlns='urn:xmpp:sm:3' h='4294967295' previd='x'/>"),
            Ok(Some(ServerElement::Resumed { handled: u32::MAX }))
        );
        assert_eq!(
            parse_notice(
                "<failed xmlns='urn:xmpp:sm:3' h='7'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>"
            ),
            Ok(Some(ServerElement::Failed(Failed { condition: Some(Condition::ItemNotFound), handled: Some(7) })))
        );
        assert_eq!(
            parse_notice("<failed xmlns='urn:xmpp:sm:3'/>"),
            Ok(Some(ServerElement::Failed(Failed { condition: None, handled: None })))
        );
        assert_eq!(parse_notice("<r xmlns='urn:xmpp:sm:3'/>"), Ok(Some(ServerElement::Request)));
        assert_eq!(parse_notice("<a xmlns='urn:xmpp:sm:3' h='0'/>"), Ok(Some(ServerElement::Answer { handled: 0 })));
        assert_eq!(parse_notice("<a xmlns='urn:xmpp:sm:2' h='0'/>"), Ok(None));
    }

    #[test]
    fn malformed_stream_management_elements_are_rejected() {
        assert_eq!(parse_notice("<a xmlns='urn:xmpp:sm:3'/>"), Err(StreamCondition::InvalidXml));
        assert_eq!(parse_notice("<resumed xmlns='urn:xmpp:sm:3' h='-1'/>"), Err(StreamCondition::InvalidXml));
        assert_eq!(parse_notice("<enable xmlns='urn:xmpp:sm:3'/>"), Err(StreamCondition::UnsupportedStanzaType));
    }

    #[test]
    fn command_round_trips_through_xml() {
        for command in [
            Command::Enable { resume: true, max: Some(60) },
            Command::Enable { resume: false, max: None },
            Command::Resume { previous: "x".into(), handled: u32::MAX },
            Command::Request,
            Command::Answer { handled: 3 },
        ] {
            assert_eq!(Command::read(&command.to_element()), Ok(Some(command)));
        }
    }
}
