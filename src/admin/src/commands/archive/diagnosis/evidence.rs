//! Finds messages in the archives, in offline storage, in the queues for peers and in the routers' memory. Each search
//! reads a bounded number of messages.

use std::collections::BTreeSet;
use std::ops::Range;

use vesta_engine::message_store::{StoredId, StoredQuery, View};
use vesta_engine::outcome::Cause;
use vesta_engine::{DomainKind, Store, Timestamp, audit, retraction};
use vesta_modules::xep0045_muc::administration::senders::{Senders, is_local_occupant};
use vesta_router::inspection::RECORDS_PER_SENDER_MAX;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, StanzaType, ns};

use super::messages::{Archives, MESSAGES_MAX, Observation, Source};
use crate::command_registry::Call;
use crate::commands::archive::sender::real_sender;
use crate::error::Result;
use crate::services::routers::requests::Request;
use crate::services::routers::undelivered::{Filter, Undelivered};

const PAGE_SIZE: u32 = 500;
/// How far before and after the given time a message may be.
const TIME_TOLERANCE_MS: u64 = 3_600_000;
/// The last time that a stored message's id can hold.
const TIME_MAX: u64 = (1 << 43) - 1;
/// The most pages that are read from one message store, in each direction.
const PAGES_MAX: usize = 10;
/// The most pages that are read from all archives together in one pass, to find an id without an address.
const SITE_PAGES_MAX: usize = 40;
/// Each pass reads backwards, from this long after the given time. A busy site is thus searched near that time first.
const SITE_PASS_STARTS_MS: [u64; 3] = [1_000, 60_000, TIME_TOLERANCE_MS];
const MISTYPED_RECIPIENTS_MAX: usize = 3;
/// `newest_messages` starts at a pair of a message id and an owner number. With this number, it starts below the id.
const NO_OWNER: i64 = 0;

/// The wanted sender and recipient. `None` matches any address.
type Parties<'a> = (Option<&'a Jid>, Option<&'a Jid>);

/// The parts of a stored message that a search needs.
struct Found {
    time: u64,
    id: Option<String>,
    sender: Jid,
    recipient: Jid,
    is_retracted: bool,
    /// Whether a room has passed it on, as a private message or an invitation.
    is_relayed: bool,
}

/// A search for the messages of a period, or for the one with an id.
pub(super) struct Search<'a> {
    call: &'a Call,
    id: Option<String>,
    period: Range<u64>,
    /// The search begins at this time, and goes in both directions.
    pub(super) center: u64,
    senders: Senders,
    /// Whether every message of the period was read, or enough were found.
    pub(super) is_complete: bool,
    /// The number of routers that have not said which messages they have stopped.
    pub(super) silent_routers: usize,
    /// Whether a router may have forgotten one of the sender's stopped messages of the period.
    pub(super) has_forgotten_refusals: bool,
    /// The missing accounts to which the sender has written, other than the recipient.
    pub(super) mistyped_recipients: BTreeSet<String>,
}

fn kind_of(call: &Call, address: &Jid) -> Option<DomainKind> {
    call.router.engine().routes().kind(address.domain())
}

/// Which of the two addresses has an archive for these messages. A message to a room is stored only by the room.
pub(super) fn archives_of(call: &Call, sender: &Jid, recipient: &Jid) -> Archives {
    let is_to_service = kind_of(call, recipient) == Some(DomainKind::Service);
    Archives {
        of_sender: kind_of(call, sender) == Some(DomainKind::Host) && !is_to_service,
        of_recipient: is_to_service || kind_of(call, recipient) == Some(DomainKind::Host),
    }
}

/// Whether `address` is the wanted one, apart from the resource. Any address matches `None`.
fn is_address(wanted: Option<&Jid>, address: &Jid) -> bool {
    wanted.is_none_or(|wanted| wanted.bare_str() == address.bare_str())
}

impl<'a> Search<'a> {
    /// Without a time, the search is for the newest messages.
    pub(super) fn new(call: &'a Call, id: Option<String>, time: Option<u64>) -> Self {
        let center = time.unwrap_or(TIME_MAX).min(TIME_MAX);
        let start = if time.is_some() { center.saturating_sub(TIME_TOLERANCE_MS) } else { 0 };
        let end = (center + TIME_TOLERANCE_MS).min(TIME_MAX);
        Self {
            call,
            id,
            period: start..end,
            center,
            senders: Senders::default(),
            is_complete: true,
            silent_routers: 0,
            has_forgotten_refusals: false,
            mistyped_recipients: BTreeSet::new(),
        }
    }

    pub(super) fn has_id(&self) -> bool {
        self.id.is_some()
    }

    pub(super) fn includes(&self, time: u64, id: Option<&str>) -> bool {
        self.period.contains(&time) && (self.id.is_none() || self.id.as_deref() == id)
    }

    /// Everything that is known of the messages from `sender` to `recipient`.
    pub(super) async fn observe(&mut self, sender: &Jid, recipient: &Jid) -> Result<Vec<Observation>> {
        let archives = archives_of(self.call, sender, recipient);
        let parties = (Some(sender), Some(recipient));
        let mut stores = Vec::new();
        if archives.of_sender {
            stores.push((sender, View::Archived, Source::SenderArchive));
        }
        if archives.of_recipient {
            stores.push((recipient, View::Archived, Source::RecipientArchive));
            stores.push((recipient, View::Waiting, Source::OfflineStorage));
        }
        let mut observations = Vec::new();
        for (owner, view, source) in stores {
            let mut found = self.read_store(&owner.to_bare(), view, parties).await?;
            if owner == recipient && kind_of(self.call, recipient) == Some(DomainKind::Host) {
                found.extend(self.read_relayed(sender, recipient, view).await?);
            }
            for Found { time, id, is_retracted, is_relayed, .. } in found {
                if is_relayed {
                    observations.push(Observation { time, id: id.clone(), source: Source::Relay });
                }
                if is_retracted {
                    observations.push(Observation { time, id: id.clone(), source: Source::Retraction });
                }
                observations.push(Observation { time, id, source: source.clone() });
            }
        }
        if !archives.of_recipient {
            observations.extend(self.read_peer_queue(sender, recipient).await?);
        }
        self.add_refusals(sender, recipient, &mut observations).await?;
        Ok(observations)
    }

    /// Adds the stopped messages that the routers remember, and notes what else they reveal about the sender.
    async fn add_refusals(&mut self, sender: &Jid, recipient: &Jid, observations: &mut Vec<Observation>) -> Result<()> {
        let filter = Filter { sender: Some(sender.bare_str().into()), recipient: None, id: None, period: 0..TIME_MAX };
        let by_router = self.undelivered(filter).await?;
        self.has_forgotten_refusals = by_router.iter().any(|records| {
            records.len() >= RECORDS_PER_SENDER_MAX && records.iter().all(|it| it.time > self.period.start)
        });
        let mut records = Vec::from_iter(by_router.into_iter().flatten());
        records.sort_by_key(|it| it.time.abs_diff(self.center));
        for Undelivered { time, id, refusal, recipient: to, .. } in records {
            let is_included = self.includes(time, id.as_deref());
            if to == recipient.bare_str() {
                let is_late_bounce =
                    time >= self.period.end && id.is_some() && observations.iter().any(|it| it.id == id);
                if is_included || is_late_bounce {
                    observations.push(Observation { time, id, source: Source::Refusal(refusal) });
                }
            } else if is_included
                && refusal.cause == Some(Cause::NoSuchAccount.to_string())
                && self.mistyped_recipients.len() < MISTYPED_RECIPIENTS_MAX
                && let Ok(account) = BareJid::parse(&to)
                && !self.call.store.account_exists(&account).await?
            {
                self.mistyped_recipients.insert(to);
            }
        }
        Ok(())
    }

    /// The sender and the recipient of the newest message with the search's id. One of them may be known.
    pub(super) async fn find_parties(
        &mut self,
        sender: Option<&Jid>,
        recipient: Option<&Jid>,
    ) -> Result<Option<(Jid, Jid)>> {
        let parties = (sender, recipient);
        let filter = Filter {
            sender: sender.map(|it| it.bare_str().into()),
            recipient: recipient.map(|it| it.bare_str().into()),
            id: self.id.clone(),
            period: self.period.clone(),
        };
        if let Some(newest) = self.undelivered(filter).await?.into_iter().flatten().max_by_key(|it| it.time) {
            return Ok(Jid::parse(&newest.sender).ok().zip(Jid::parse(&newest.recipient).ok()));
        }
        let mut found = None;
        for owner in [sender, recipient].into_iter().flatten() {
            for view in [View::Archived, View::Waiting] {
                found = found.or(self.read_store(&owner.to_bare(), view, parties).await?.into_iter().next());
            }
        }
        if found.is_none() {
            found = self.read_all_archives(parties).await?;
        }
        // The id's message is found, so it no longer matters where these searches have stopped.
        self.is_complete = true;
        Ok(found.map(|it| (it.sender.to_bare().into(), it.recipient.to_bare().into())))
    }

    /// Each router's records.
    async fn undelivered(&mut self, filter: Filter) -> Result<Vec<Vec<Undelivered>>> {
        let by_router = self.call.query_all_routers::<Vec<Undelivered>>(Request::Undelivered(filter)).await?;
        let routers = 1 + self.call.router.other_routers().len();
        self.silent_routers = routers.saturating_sub(by_router.len());
        Ok(by_router)
    }

    /// A query for the period's newest page.
    fn query(&self, view: View) -> StoredQuery {
        let first = StoredId::first_at_or_after(Timestamp(self.period.start));
        // The lower bound is exclusive.
        let after = first.0.checked_sub(1).map(StoredId);
        let before = Some(StoredId::first_at_or_after(Timestamp(self.period.end)));
        StoredQuery { view, peer: None, after, before, ids: None, limit: PAGE_SIZE, backwards: true }
    }

    /// The person who has written a stored message, and whether a room has passed it on to a single recipient.
    async fn sender_of(&mut self, stanza: &Element) -> Result<(Option<String>, bool)> {
        let from = stanza.attribute("from").unwrap_or_default();
        let is_groupchat = stanza.attribute("type") == Some("groupchat");
        if is_local_occupant(self.call.router.engine().routes(), from) {
            let named = self.senders.name(&*self.call.store, audit::author(stanza)).await?.sender;
            return Ok((named.or_else(|| real_sender(stanza)), !is_groupchat));
        }
        let is_from_service = Jid::parse(from).is_ok_and(|it| kind_of(self.call, &it) == Some(DomainKind::Service));
        let invitation = stanza.child(ns::MUC_USER, "x").and_then(|it| it.child(ns::MUC_USER, "invite"));
        Ok(match invitation.and_then(|it| it.attribute("from")) {
            Some(inviter) if is_from_service => (Some(inviter.to_owned()), true),
            _ => (real_sender(stanza), false),
        })
    }

    /// Reads a stored message, if it has the search's id and these parties.
    async fn select(
        &mut self,
        owner: &str,
        id: StoredId,
        stored: &[u8],
        parties: Parties<'_>,
    ) -> Result<Option<Found>> {
        let Ok(stanza) = Element::parse(stored) else { return Ok(None) };
        let origin_id = stanza.child(ns::STANZA_ID, "origin-id").and_then(|it| it.attribute("id"));
        let has_id = self.id.is_none() || [stanza.attribute("id"), origin_id].contains(&self.id.as_deref());
        if !has_id || stanza.attribute("type") == Some("error") {
            return Ok(None);
        }
        let (person, is_relayed) = self.sender_of(&stanza).await?;
        // The wanted sender may also be the room.
        let senders = [person.as_deref(), stanza.attribute("from")].into_iter().flatten();
        let sender = senders.filter_map(|it| Jid::parse(it).ok()).find(|it| is_address(parties.0, it));
        // A room's stored message has no `to`.
        let recipient = Jid::parse(stanza.attribute("to").unwrap_or(owner)).ok().filter(|it| is_address(parties.1, it));
        let (Some(sender), Some(recipient)) = (sender, recipient) else { return Ok(None) };
        Ok(Some(Found {
            time: id.arrival_time().0,
            id: stanza.attribute("id").map(Into::into),
            sender,
            recipient,
            is_retracted: retraction::is_tombstone(stored),
            is_relayed,
        }))
    }

    /// The messages between these parties in one account's or room's store that are nearest to the search's time.
    async fn read_store(&mut self, owner: &BareJid, view: View, parties: Parties<'_>) -> Result<Vec<Found>> {
        let mut query = self.query(view);
        // A room's entries have the author's nickname as their peer.
        if let (Some(sender), Some(recipient)) = parties
            && kind_of(self.call, owner) == Some(DomainKind::Host)
        {
            let peer = if owner.as_str() == sender.bare_str() { recipient } else { sender };
            query.peer = Some(peer.to_bare().into());
        }
        let center = StoredId::first_at_or_after(Timestamp(self.center));
        let earlier = StoredQuery { before: Some(center), ..query.clone() };
        let mut found = self.read_pages(owner, earlier, parties).await?;
        if self.center < self.period.end {
            let later = StoredQuery { after: center.0.checked_sub(1).map(StoredId), backwards: false, ..query };
            found.extend(self.read_pages(owner, later, parties).await?);
        }
        Ok(found)
    }

    /// The first matches in the query's direction. There is one more than a diagnosis shows, which reveals a cut.
    async fn read_pages(
        &mut self,
        owner: &BareJid,
        mut query: StoredQuery,
        parties: Parties<'_>,
    ) -> Result<Vec<Found>> {
        let wanted = if self.id.is_some() { 1 } else { MESSAGES_MAX + 1 };
        let mut found = Vec::new();
        for _ in 0..PAGES_MAX {
            let mut page = self.call.store.log_page(owner, &query).await?;
            if query.backwards {
                page.reverse();
            }
            for stored in &page {
                found.extend(self.select(owner.as_str(), stored.id, &stored.stanza, parties).await?);
                if found.len() > MESSAGES_MAX {
                    break;
                }
            }
            if page.len() < PAGE_SIZE as usize || found.len() >= wanted {
                return Ok(found);
            }
            let bound = if query.backwards { &mut query.before } else { &mut query.after };
            *bound = page.last().map(|stored| stored.id);
        }
        self.is_complete = false;
        Ok(found)
    }

    /// The sender's private room messages and invitations, among the newest messages of the recipient. Their peer is
    /// the room, so `read_store` misses them.
    async fn read_relayed(&mut self, sender: &Jid, recipient: &Jid, view: View) -> Result<Vec<Found>> {
        let owner = recipient.to_bare();
        let mut found = Vec::new();
        for stored in self.call.store.log_page(&owner, &self.query(view)).await? {
            found
                .extend(self.select(owner.as_str(), stored.id, &stored.stanza, (Some(sender), Some(recipient))).await?);
        }
        // If the wanted sender is the room, `read_store` has found its messages.
        found.retain(|it| it.is_relayed && kind_of(self.call, &it.sender) != Some(DomainKind::Service));
        Ok(found)
    }

    /// A message with the search's id, among those of all archives that are nearest to the search's time.
    async fn read_all_archives(&mut self, parties: Parties<'_>) -> Result<Option<Found>> {
        let mut start = self.period.start;
        for offset in SITE_PASS_STARTS_MS {
            let end = (self.center + offset).min(self.period.end);
            if start < end
                && let Some(found) = self.read_all_archives_in(start..end, parties).await?
            {
                return Ok(Some(found));
            }
            start = end;
        }
        Ok(None)
    }

    /// The newest message with the search's id, among the period's newest ones of all archives.
    async fn read_all_archives_in(&mut self, period: Range<u64>, parties: Parties<'_>) -> Result<Option<Found>> {
        let domains = self.call.router.engine().owning_hosts_by_domain();
        let domains = Vec::from_iter(domains.keys().map(String::as_str));
        // The lower bound is exclusive.
        let after = StoredId(StoredId::first_at_or_after(Timestamp(period.start)).0.saturating_sub(1));
        let mut start = (StoredId::first_at_or_after(Timestamp(period.end)), NO_OWNER);
        for _ in 0..SITE_PAGES_MAX {
            let (hits, next) = self.call.store.newest_messages(&domains, after, start, PAGE_SIZE).await?;
            for hit in hits {
                if let Some(found) = self.select(&hit.owner, hit.id, &hit.stanza, parties).await? {
                    return Ok(Some(found));
                }
            }
            let Some(next) = next else { break };
            start = next;
        }
        Ok(None)
    }

    /// The messages from `sender` that wait for the recipient's server or component.
    async fn read_peer_queue(&mut self, sender: &Jid, recipient: &Jid) -> Result<Vec<Observation>> {
        let sample = Envelope::new(StanzaType::Message(MessageType::Chat));
        let sample = sample.with_from(sender.clone()).with_to(recipient.clone());
        let Some(queue) = self.call.router.engine().recipient(&sample) else { return Ok(Vec::new()) };
        let limit = PAGE_SIZE * PAGES_MAX as u32;
        let queued =
            self.call.router.queued_for_peer(&queue, &StoredQuery { limit, ..self.query(View::Waiting) }).await?;
        self.is_complete &= queued.len() < limit as usize;
        let mut observations = Vec::new();
        for (time, message) in queued {
            let (Some(from), Some(to)) = (&message.from, &message.to) else { continue };
            let is_between = is_address(Some(sender), from) && is_address(Some(recipient), to);
            if is_between && vesta_engine::outcome::is_shown(&message) && self.includes(time.0, message.id.as_deref()) {
                let id = message.id.as_deref().map(Into::into);
                observations.push(Observation { time: time.0, id, source: Source::PeerQueue });
            }
        }
        Ok(observations)
    }
}
