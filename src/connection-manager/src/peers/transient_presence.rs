//! Withdraws a component's presence when its stream ends, as the server does for a client. A component asks for this
//! with `<transient xmlns='urn:vesta:component'/>` in a presence. Other components expect theirs to outlast a stream.

use std::collections::HashSet;

use vesta_xmpp::{Envelope, Jid, PresenceType, StanzaType};

const NAMESPACE: &str = "urn:vesta:component";
const PAIRS_MAX: usize = 100_000;

#[derive(Default)]
pub(super) struct TransientPresence {
    /// The sender and recipient of each presence that is still available.
    pairs: HashSet<(Jid, Jid)>,
    has_overflowed: bool,
}

fn is_transient(presence: &Envelope) -> bool {
    presence.to_element().is_ok_and(|element| element.child(NAMESPACE, "transient").is_some())
}

impl TransientPresence {
    /// Takes note of a component's stanza.
    pub(super) fn record(&mut self, stanza: &Envelope) {
        let StanzaType::Presence(kind @ (PresenceType::Available | PresenceType::Unavailable)) = stanza.kind else {
            return;
        };
        let (Some(from), Some(to)) = (&stanza.from, &stanza.to) else { return };
        let pair = (from.clone(), to.clone());
        if kind == PresenceType::Unavailable || !is_transient(stanza) {
            self.pairs.remove(&pair);
        } else if self.pairs.len() < PAIRS_MAX {
            self.pairs.insert(pair);
        } else if !self.has_overflowed {
            self.has_overflowed = true;
            let component = from.domain();
            tracing::warn!(component, "only {PAIRS_MAX} transient presences will end with this component's stream");
        }
    }

    /// Returns the stanzas that withdraw one presence, or `None` if none is left. A probe follows the unavailable
    /// presence, because the component may already have another stream, on which it can then answer.
    pub(super) fn withdraw_next(&mut self) -> Option<[Envelope; 2]> {
        let (from, to) = self.pairs.extract_if(|_| true).next()?;
        let probe = Envelope::new(StanzaType::Presence(PresenceType::Probe));
        let probe = probe.with_from(to.to_bare()).with_to(from.to_bare());
        let unavailable = Envelope::new(StanzaType::Presence(PresenceType::Unavailable));
        Some([unavailable.with_from(from).with_to(to), probe])
    }
}

#[test]
fn only_marked_presence_that_is_still_available_is_withdrawn() {
    let marker = format!("<transient xmlns='{NAMESPACE}'/>");
    let mut presence = TransientPresence::default();
    for (name, attributes, content) in
        [("door", "", &*marker), ("lamp", "", &*marker), ("lamp", "type='unavailable'", ""), ("user", "", "")]
    {
        let xml = format!(
            "<presence xmlns='jabber:client' from='{name}@c.example/r' to='a@example' {attributes}>{content}</presence>"
        );
        presence.record(&Envelope::read_standalone(xml.as_bytes()).unwrap());
    }
    let [unavailable, probe] = presence.withdraw_next().unwrap();
    assert_eq!(unavailable.from.unwrap().as_str(), "door@c.example/r");
    assert_eq!(probe.to.unwrap().as_str(), "door@c.example");
    assert!(presence.withdraw_next().is_none());
}
