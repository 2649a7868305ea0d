//! The elements of XEP-0352: Client State Indication (version 1.0.0).

use crate::{Element, ns};

/// The state that a client indicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientState {
    /// The user is interacting with the client, which wants every stanza immediately. Each stream starts in this state
    /// (§4).
    Active,
    /// The user is not interacting with the client, so unimportant stanzas can wait.
    Inactive,
}

impl ClientState {
    /// Parses a first-level element. Returns `None` if it is not a client state indication.
    pub fn read(element: &Element) -> Option<Self> {
        match (element.namespace(), element.name()) {
            (ns::CLIENT_STATE, "active") => Some(ClientState::Active),
            (ns::CLIENT_STATE, "inactive") => Some(ClientState::Inactive),
            _ => None,
        }
    }
}

/// The `<csi/>` stream feature.
pub fn feature() -> Element {
    Element::new(ns::CLIENT_STATE, "csi")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_active_and_inactive_parse_as_csi_states() {
        let read = |xml: &str| ClientState::read(&Element::parse(xml.as_bytes()).expect("XML"));
        assert_eq!(read("<active xmlns='urn:xmpp:csi:0'/>"), Some(ClientState::Active));
        assert_eq!(read("<inactive xmlns='urn:xmpp:csi:0'/>"), Some(ClientState::Inactive));
        assert_eq!(read("<asleep xmlns='urn:xmpp:csi:0'/>"), None);
        assert_eq!(read("<active xmlns='urn:xmpp:csi:1'/>"), None);
    }
}
