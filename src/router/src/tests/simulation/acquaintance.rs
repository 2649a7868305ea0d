//! A simulated client that tracks its roster and its contacts' presence from incoming stanzas alone, without querying again. It approves
//! every subscription request and answers every IQ.

use std::collections::{BTreeMap, BTreeSet};

use vesta_xmpp::payload::roster::{Roster, Subscription};
use vesta_xmpp::{Envelope, IqType, PresenceType, StanzaType};

use super::client::{Client, News};
use super::runs::Breach;
use super::stage::{Person, account, number_of};

/// A simulated client with its view of roster and presence. Contacts are identified by number.
#[derive(Debug)]
pub(super) struct Acquaintance {
    number: u32,
    pub(super) client: Client,
    /// The number of stanza ids generated.
    ids: usize,
    /// The number of this client's stanzas that the server has acked.
    pub(super) counted: usize,
    /// The id of this client's last presence.
    pub(super) shows: String,
    /// The id of each available contact's last presence.
    pub(super) sees: BTreeMap<u32, String>,
    roster: BTreeMap<u32, Subscription>,
    /// The ids of this client's unanswered requests.
    pub(super) unanswered: BTreeSet<String>,
    /// The ids of the requests that this session has received.
    asked: BTreeSet<String>,
    pub(super) breaches: Vec<Breach>,
}

impl Person for Acquaintance {
    fn new(number: u32) -> Self {
        Self {
            number,
            client: Client::new(account(number)),
            ids: 0,
            counted: 0,
            shows: String::new(),
            sees: BTreeMap::new(),
            roster: BTreeMap::new(),
            unanswered: BTreeSet::new(),
            asked: BTreeSet::new(),
            breaches: Vec::new(),
        }
    }

    fn client(&mut self) -> &mut Client {
        &mut self.client
    }

    fn hears(&mut self, news: News) {
        match news {
            News::Bound => (self.sees, self.roster, self.asked) = Default::default(),
            News::Begun(uncounted) => {
                self.asks("type='get'", "<query xmlns='jabber:iq:roster'/>");
                self.changes_presence();
                uncounted.into_iter().for_each(|stanza| self.client.sends(stanza));
            }
            News::Came(stanza) => self.reads(&stanza),
            News::Counted(_) => self.counted += 1,
            News::Resumed | News::Disconnected => {}
        }
    }
}

impl Acquaintance {
    /// The subscription state of `contact` in this client's roster.
    pub(super) fn subscription(&self, contact: u32) -> Subscription {
        self.roster.get(&contact).copied().filter(|it| *it != Subscription::Remove).unwrap_or(Subscription::None)
    }

    /// Whether the client has nothing pending.
    pub(super) fn is_at_ease(&self) -> bool {
        self.client.is_done() && self.unanswered.is_empty()
    }

    /// Sends a presence with a new, unique id.
    pub(super) fn changes_presence(&mut self) {
        self.shows = self.next_id();
        self.says(&format!("<presence id='{}'/>", self.shows));
    }

    /// Sends a subscription stanza.
    pub(super) fn tells(&mut self, contact: u32, kind: PresenceType) {
        self.says(&format!("<presence type='{}' to='{}'/>", kind.name(), account(contact)));
    }

    /// Sends an IQ.
    pub(super) fn asks(&mut self, attributes: &str, payload: &str) {
        let id = self.next_id();
        self.says(&format!("<iq id='{id}' {attributes}>{payload}</iq>"));
        self.unanswered.insert(id);
    }

    fn says(&mut self, xml: &str) {
        tracing::debug!(talker = self.number, "says {xml}");
        self.client.says(xml);
    }

    fn next_id(&mut self) -> String {
        self.ids += 1;
        format!("{}-{}", self.number, self.ids)
    }

    fn reads(&mut self, stanza: &Envelope) {
        let from = stanza.from.as_ref().and_then(|from| number_of(from.as_str())).filter(|it| *it != self.number);
        let id = stanza.id.as_deref().unwrap_or_default().to_owned();
        tracing::debug!(talker = self.number, from, id, "reads {:?} {:?}", stanza.kind, stanza.content);
        match (stanza.kind, from) {
            (StanzaType::Presence(PresenceType::Available), Some(from)) => drop(self.sees.insert(from, id)),
            (StanzaType::Presence(PresenceType::Unavailable), Some(from)) => drop(self.sees.remove(&from)),
            (StanzaType::Presence(PresenceType::Subscribe), Some(from)) => self.tells(from, PresenceType::Subscribed),
            (StanzaType::Iq(IqType::Set), None) => self.keeps_roster(stanza),
            (StanzaType::Iq(IqType::Get), _) => {
                if let Some(id) = self.asked.replace(id) {
                    self.breaches.push(Breach::new("NothingDoubled", format!("{} was asked {id} twice", self.number)));
                }
                self.client.sends(Envelope { from: None, ..stanza.result(None) });
            }
            (StanzaType::Iq(kind), _) if self.unanswered.remove(&id) => match (kind, from) {
                (IqType::Error, None) => self.breaches.push(Breach::new("AllAnswered", format!("{id} has failed"))),
                _ => self.keeps_roster(stanza),
            },
            _ => {}
        }
    }

    fn keeps_roster(&mut self, stanza: &Envelope) {
        let roster = stanza.payload_element().ok().flatten().and_then(|payload| Roster::parse(&payload).ok());
        for item in roster.unwrap_or_default().items {
            self.roster.insert(number_of(item.jid.as_str()).expect("a simulated account"), item.subscription);
        }
    }
}
