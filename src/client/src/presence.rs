//! The parsed form of a received presence stanza.

use vesta_xmpp::{Element, Envelope, Jid, PresenceType, StanzaError, StanzaType, ns};

use crate::stanza::Show;

/// A received presence (RFC 6121 §4.7).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Presence {
    /// The sender; `None` for the client's own account.
    pub from: Option<Jid>,
    /// The presence's `type` attribute.
    pub kind: PresenceType,
    /// The sender's `<show/>` value; `None` if the presence has none.
    pub show: Option<Show>,
    /// The sender's status text.
    pub status: Option<String>,
    /// The resource's priority. It is 0 if the presence has none, or an invalid one.
    pub priority: i8,
    /// The error, if the type is `error`.
    pub error: Option<StanzaError>,
    /// The whole stanza, for other extensions.
    pub stanza: Envelope,
}

impl Presence {
    /// Parses a presence stanza. Any other stanza gets the type `error`.
    pub(crate) fn new(stanza: Envelope) -> Self {
        let element = stanza.to_element().ok();
        let text = |name| element.as_ref()?.child(ns::CLIENT, name).map(Element::text);
        let shows = [Show::Away, Show::Chat, Show::DoNotDisturb, Show::ExtendedAway];
        Self {
            from: stanza.from.clone(),
            kind: if let StanzaType::Presence(kind) = stanza.kind { kind } else { PresenceType::Error },
            show: text("show").and_then(|name| shows.into_iter().find(|show| show.name() == name.trim())),
            status: text("status"),
            priority: text("priority").and_then(|priority| priority.trim().parse().ok()).unwrap_or(0),
            error: crate::stanza::error(&stanza),
            stanza,
        }
    }
}
