//! The sender or one recipient: its connection, and what it has observed.

use std::sync::Arc;

use vesta_modules::xep0045_muc::mucsub;
use vesta_tests::ledger::history::Event;
use vesta_tests::ledger::test_message::TestMessage;
use vesta_xmpp::{Element, Envelope, Jid};

use super::peer::{ACKING_SERVER, COMPONENT, Listeners, PLAIN_SERVER, Peer};
use super::table::Recipient;
use crate::routing::backlog::is_removal_from_room;
use crate::tests::simulation::chat_user::RUN_NAME;
use crate::tests::simulation::client::{Client, ClientEvent};
use crate::tests::simulation::harness::account;

pub(super) enum Link {
    Client(Box<Client>),
    Peer(Peer),
}

pub(super) struct Party {
    pub(super) jid: Jid,
    pub(super) link: Link,
    /// Whether it stays disconnected.
    pub(super) is_away: bool,
    pub(super) events: Vec<Event>,
    pub(super) session_count: u32,
    pub(super) was_removed_from_room: bool,
}

/// The test message in a body, a status or an item.
fn find_test_message(element: &Element) -> Option<Result<TestMessage, String>> {
    if ["body", "status", "entry"].contains(&element.name()) && element.text().starts_with("ledger") {
        return Some(TestMessage::from_text(RUN_NAME, &element.text()));
    }
    element.children().find_map(find_test_message)
}

impl Party {
    fn new(jid: Jid, link: Link) -> Self {
        Self { jid, link, is_away: false, events: Vec::new(), session_count: 0, was_removed_from_room: false }
    }

    pub(super) fn sender() -> Self {
        Self::new(account(0).into(), Link::Client(Box::new(Client::new(account(0)))))
    }

    pub(super) fn recipient(recipient: Recipient, listeners: &Arc<Listeners>) -> Self {
        let domain = match recipient {
            Recipient::RemoteWithAcks => ACKING_SERVER,
            Recipient::RemoteWithoutAcks => PLAIN_SERVER,
            Recipient::Component => COMPONENT,
            Recipient::Connected | Recipient::Slow | Recipient::Hibernating | Recipient::Offline => {
                let account = account(recipient.number());
                return Self::new(account.clone().into(), Link::Client(Box::new(Client::with_passive_acks(account))));
            }
        };
        let jid = Jid::parse(&format!("guest@{domain}/desk")).expect("a JID");
        Self::new(jid, Link::Peer(Peer::new(domain, listeners.clone())))
    }

    pub(super) fn client(&mut self) -> &mut Client {
        let Link::Client(client) = &mut self.link else { panic!("{} has no client", self.jid) };
        client
    }

    /// Sends a stanza that is given without its sender.
    pub(super) fn send_xml(&mut self, xml: &str) {
        match &mut self.link {
            Link::Client(client) => client.send_xml(xml),
            Link::Peer(peer) => peer.send_xml(&xml.replacen(' ', &format!(" from='{}' ", self.jid), 1)),
        }
    }

    /// Reads up to `stanzas_max` stanzas. Returns whether there were any.
    pub(super) fn read(&mut self, stanzas_max: usize) -> bool {
        let mut count = 0;
        while count < stanzas_max
            && let Some(stanza) = self.next_stanza()
        {
            self.observe(&stanza);
            count += 1;
        }
        count > 0
    }

    fn next_stanza(&mut self) -> Option<Envelope> {
        let client = match &mut self.link {
            Link::Peer(peer) => return peer.next_stanza(),
            Link::Client(client) => client,
        };
        loop {
            match client.poll_event()? {
                ClientEvent::Received(stanza) => return Some(stanza),
                ClientEvent::Acked(stanza) => {
                    self.events.extend(stanza.id.as_deref().and_then(TestMessage::from_id).map(Event::Acked));
                }
                ClientEvent::SessionStarted(_) => {
                    self.session_count += 1;
                    client.send_xml("<presence/>");
                }
                ClientEvent::Disconnected => self.events.push(Event::Disconnected),
                ClientEvent::Bound | ClientEvent::Resumed => {}
            }
        }
    }

    fn observe(&mut self, stanza: &Envelope) {
        let element = mucsub::unwrap(stanza).map_or_else(|| stanza.to_element().expect("a stanza"), |(_, inner)| inner);
        tracing::debug!(party = %self.jid, stanza = %String::from_utf8_lossy(&element.to_bytes("")), "received");
        self.was_removed_from_room |= is_removal_from_room(stanza);
        if stanza.kind.is_error() {
            self.events.extend(stanza.id.as_deref().and_then(TestMessage::from_id).map(Event::Bounced));
        } else {
            self.events.extend(find_test_message(&element).map(|it| it.map_or_else(Event::Altered, Event::Received)));
        }
    }
}
