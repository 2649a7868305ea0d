//! Applies roster results, roster pushes and presence to the client's copy of the roster. It does no I/O.

use std::collections::BTreeMap;

use vesta_xmpp::payload::roster::{Item, Roster, Subscription};
use vesta_xmpp::{BareJid, Envelope, IqType, PresenceType, StanzaType};

use super::{Contact, ContactEvent, RequestPolicy};
use crate::extension::SubscriptionSender;
use crate::incoming::without_invalid_addresses;
use crate::rooms::Reply;
use crate::{Error, Presence, random, stanza};

/// A further device of a contact replaces the one that has been silent the longest.
const DEVICES_MAX: usize = 64;

pub(crate) struct LiveRoster {
    pub(super) contacts: BTreeMap<BareJid, Contact>,
    pub(super) policy: RequestPolicy,
    account: BareJid,
    /// The id of the outstanding roster request.
    request_id: Option<String>,
    /// The callers that wait for its response.
    waiting: Vec<Reply>,
    /// `None` once the client has ended.
    subscribers: Option<Vec<SubscriptionSender<ContactEvent>>>,
    outgoing: Vec<Envelope>,
}

impl LiveRoster {
    pub(super) fn new(account: BareJid) -> Self {
        Self {
            contacts: BTreeMap::new(),
            policy: RequestPolicy::Ask,
            account,
            request_id: None,
            waiting: Vec::new(),
            subscribers: Some(Vec::new()),
            outgoing: Vec::new(),
        }
    }

    pub(crate) fn take_outgoing(&mut self) -> Vec<Envelope> {
        std::mem::take(&mut self.outgoing)
    }

    pub(super) fn add_subscriber(&mut self, subscriber: SubscriptionSender<ContactEvent>) {
        if let Some(subscribers) = &mut self.subscribers {
            subscribers.retain(|it| !it.is_closed());
            subscribers.push(subscriber);
        }
    }

    pub(crate) fn end_subscriptions(&mut self) {
        self.subscribers = None;
        self.waiting.clear();
    }

    fn report(&self, event: ContactEvent) {
        for subscriber in self.subscribers.iter().flatten() {
            subscriber.push(event.clone());
        }
    }

    pub(crate) fn load(&mut self, reply: Reply) {
        self.waiting.retain(|earlier| !earlier.is_closed());
        self.waiting.push(reply);
        self.request_roster();
    }

    fn request_roster(&mut self) {
        let id = self.request_id.insert(random::id());
        self.outgoing.push(Envelope::iq(IqType::Get, id, Some(&Roster::default().to_element())));
    }

    /// The new session gets the presence of those contacts again that are still online.
    pub(crate) fn on_new_session(&mut self) {
        let mut changed = Vec::new();
        for contact in self.contacts.values_mut().filter(|contact| contact.is_online()) {
            contact.devices.clear();
            changed.push(contact.clone());
        }
        changed.into_iter().for_each(|contact| self.report(ContactEvent::Presence(contact)));
        self.request_roster();
    }

    /// Handles the response to the roster request. Returns `false` for any other response.
    pub(crate) fn on_response(&mut self, response: &Envelope) -> bool {
        let is_from_account = response
            .from
            .as_ref()
            .is_none_or(|from| from.bare_str() == self.account.as_str() || from.as_str() == self.account.domain());
        if !is_from_account || self.request_id.take_if(|id| response.id.as_deref() == Some(id)).is_none() {
            return false;
        }
        let outcome = read_items(response).map(|items| self.replace_items(items));
        if let Err(error) = &outcome {
            tracing::warn!(%error, "cannot fetch the roster");
        }
        for reply in self.waiting.drain(..) {
            // The caller may have stopped waiting.
            let _ = reply.send(outcome.clone());
        }
        true
    }

    fn replace_items(&mut self, items: Vec<Item>) {
        let current = BTreeMap::from_iter(items.into_iter().map(|item| (item.jid.to_bare(), item)));
        let removed = Vec::from_iter(self.contacts.extract_if(.., |address, _| !current.contains_key(address)));
        removed.into_iter().for_each(|(address, _)| self.report(ContactEvent::Removed(address)));
        current.into_values().for_each(|item| self.on_push(item));
    }

    pub(crate) fn on_push(&mut self, item: Item) {
        let address = item.jid.to_bare();
        let previous = self.contacts.remove(&address);
        if item.subscription == Subscription::Remove {
            if previous.is_some() {
                self.report(ContactEvent::Removed(address));
            }
            return;
        }
        let has_changed = previous.as_ref().is_none_or(|contact| contact.item != item);
        let contact = Contact { item, devices: previous.map(|contact| contact.devices).unwrap_or_default() };
        if has_changed {
            self.report(ContactEvent::Updated(contact.clone()));
        }
        self.contacts.insert(address, contact);
    }

    pub(crate) fn on_presence(&mut self, stanza: &Envelope) {
        let (StanzaType::Presence(kind), Some(from)) = (stanza.kind, &stanza.from) else { return };
        if kind == PresenceType::Subscribe {
            return self.on_request(from.to_bare());
        }
        let Some(contact) = self.contacts.get_mut(from.bare_str()) else { return };
        let previous_count = contact.devices.len();
        match kind {
            PresenceType::Available => {
                contact.devices.retain(|device| device.from != stanza.from);
                if contact.devices.len() == DEVICES_MAX {
                    contact.devices.remove(0);
                }
                contact.devices.push(Presence::new(stanza.clone()));
            }
            PresenceType::Unavailable | PresenceType::Error if from.is_full() => {
                contact.devices.retain(|device| device.from != stanza.from);
            }
            PresenceType::Unavailable | PresenceType::Error | PresenceType::Unsubscribed => contact.devices.clear(),
            _ => {}
        }
        if kind == PresenceType::Available || contact.devices.len() != previous_count {
            let contact = contact.clone();
            self.report(ContactEvent::Presence(contact));
        }
    }

    fn on_request(&mut self, requester: BareJid) {
        let is_subscribed = self.contacts.get(&requester).is_some_and(|contact| {
            contact.item.ask || matches!(contact.item.subscription, Subscription::To | Subscription::Both)
        });
        let answers = match self.policy {
            RequestPolicy::Ask => return self.report(ContactEvent::Request(requester)),
            RequestPolicy::Reject => &[PresenceType::Unsubscribed][..],
            RequestPolicy::AcceptAndSubscribe if !is_subscribed => &[PresenceType::Subscribed, PresenceType::Subscribe],
            RequestPolicy::Accept | RequestPolicy::AcceptAndSubscribe => &[PresenceType::Subscribed],
        };
        self.outgoing.extend(answers.iter().map(|kind| stanza::presence(*kind, Some(requester.clone().into()))));
    }
}

fn read_items(response: &Envelope) -> Result<Vec<Item>, Error> {
    if let Some(error) = stanza::error(response) {
        return Err(error.into());
    }
    let Some(query) = response.payload_element()? else { return Ok(Vec::new()) };
    Ok(Roster::parse(&without_invalid_addresses(query))?.items)
}
