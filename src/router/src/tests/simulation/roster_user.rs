//! A simulated client that tracks its roster and its contacts' presence from incoming stanzas alone, without querying
//! again. It approves every subscription request and answers every IQ.

use std::collections::{BTreeMap, BTreeSet};

use vesta_xmpp::payload::roster::{Roster, Subscription};
use vesta_xmpp::{Envelope, IqType, PresenceType, StanzaType};

use super::client::{Client, ClientEvent};
use super::harness::{SimulatedUser, account, account_number_of};
use super::runs::RuleViolation;

/// A simulated client with its view of roster and presence. Contacts are identified by number.
#[derive(Debug)]
pub(super) struct RosterUser {
    account_number: u32,
    pub(super) client: Client,
    /// The number of stanza ids generated.
    generated_id_count: usize,
    /// The number of this client's stanzas that the server has acked.
    pub(super) acked_count: usize,
    /// The id of this client's last presence.
    pub(super) presence_id: String,
    /// The id of each available contact's last presence.
    pub(super) contact_presence: BTreeMap<u32, String>,
    roster: BTreeMap<u32, Subscription>,
    /// The ids of this client's unanswered requests.
    pub(super) unanswered_iq_ids: BTreeSet<String>,
    /// The ids of the requests that this session has received.
    received_request_ids: BTreeSet<String>,
    pub(super) violations: Vec<RuleViolation>,
}

impl SimulatedUser for RosterUser {
    fn new(account_number: u32) -> Self {
        Self {
            account_number,
            client: Client::new(account(account_number)),
            generated_id_count: 0,
            acked_count: 0,
            presence_id: String::new(),
            contact_presence: BTreeMap::new(),
            roster: BTreeMap::new(),
            unanswered_iq_ids: BTreeSet::new(),
            received_request_ids: BTreeSet::new(),
            violations: Vec::new(),
        }
    }

    fn client(&mut self) -> &mut Client {
        &mut self.client
    }

    fn handle_event(&mut self, event: ClientEvent) {
        match event {
            ClientEvent::Bound => (self.contact_presence, self.roster, self.received_request_ids) = Default::default(),
            ClientEvent::SessionStarted(unacked) => {
                self.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>");
                self.send_presence();
                unacked.into_iter().for_each(|stanza| self.client.send(stanza));
            }
            ClientEvent::Received(stanza) => self.handle_stanza(&stanza),
            ClientEvent::Acked(_) => self.acked_count += 1,
            ClientEvent::Resumed | ClientEvent::Disconnected => {}
        }
    }
}

impl RosterUser {
    /// The subscription state of `contact` in this client's roster.
    pub(super) fn subscription(&self, contact: u32) -> Subscription {
        self.roster.get(&contact).copied().filter(|it| *it != Subscription::Remove).unwrap_or(Subscription::None)
    }

    /// Whether the client has nothing pending.
    pub(super) fn is_idle(&self) -> bool {
        self.client.is_fully_acked() && self.unanswered_iq_ids.is_empty()
    }

    /// Sends a presence with a new, unique id.
    pub(super) fn send_presence(&mut self) {
        self.presence_id = self.next_id();
        self.send_xml(&format!("<presence id='{}'/>", self.presence_id));
    }

    /// Sends a subscription stanza.
    pub(super) fn send_subscription(&mut self, contact: u32, kind: PresenceType) {
        self.send_xml(&format!("<presence type='{}' to='{}'/>", kind.name(), account(contact)));
    }

    /// Sends an IQ.
    pub(super) fn send_iq(&mut self, attributes: &str, payload: &str) {
        let id = self.next_id();
        self.send_xml(&format!("<iq id='{id}' {attributes}>{payload}</iq>"));
        self.unanswered_iq_ids.insert(id);
    }

    fn send_xml(&mut self, xml: &str) {
        tracing::debug!(talker = self.account_number, "sent {xml}");
        self.client.send_xml(xml);
    }

    fn next_id(&mut self) -> String {
        self.generated_id_count += 1;
        format!("{}-{}", self.account_number, self.generated_id_count)
    }

    fn handle_stanza(&mut self, stanza: &Envelope) {
        let from = stanza
            .from
            .as_ref()
            .and_then(|from| account_number_of(from.as_str()))
            .filter(|it| *it != self.account_number);
        let id = stanza.id.as_deref().unwrap_or_default().to_owned();
        tracing::debug!(talker = self.account_number, from, id, "received {:?} {:?}", stanza.kind, stanza.content);
        match (stanza.kind, from) {
            (StanzaType::Presence(PresenceType::Available), Some(from)) => drop(self.contact_presence.insert(from, id)),
            (StanzaType::Presence(PresenceType::Unavailable), Some(from)) => drop(self.contact_presence.remove(&from)),
            (StanzaType::Presence(PresenceType::Subscribe), Some(from)) => {
                self.send_subscription(from, PresenceType::Subscribed)
            }
            (StanzaType::Iq(IqType::Set), None) => self.update_roster(stanza),
            (StanzaType::Iq(IqType::Get), _) => {
                if let Some(id) = self.received_request_ids.replace(id) {
                    self.violations.push(RuleViolation::new(
                        "NoDuplicates",
                        format!("{} received request {id} twice", self.account_number),
                    ));
                }
                self.client.send(Envelope { from: None, ..stanza.result(None) });
            }
            (StanzaType::Iq(kind), _) if self.unanswered_iq_ids.remove(&id) => match (kind, from) {
                (IqType::Error, None) => {
                    self.violations.push(RuleViolation::new("AllAnswered", format!("{id} has failed")))
                }
                _ => self.update_roster(stanza),
            },
            _ => {}
        }
    }

    fn update_roster(&mut self, stanza: &Envelope) {
        let roster = stanza.payload_element().ok().flatten().and_then(|payload| Roster::parse(&payload).ok());
        for item in roster.unwrap_or_default().items {
            self.roster.insert(account_number_of(item.jid.as_str()).expect("a simulated account"), item.subscription);
        }
    }
}
