//! Decides whether a stanza enters a session's outbox now, or waits in its [backlogs](super::backlogs).
//!
//! Stanzas wait while the session is *behind*: it hibernates, or its client has too many unconfirmed stanzas. Of a
//! room's stored messages, the backlog keeps only the ids. State, such as presence, is held so that newer state can
//! replace it. Chat messages to the account and IQs do not wait.

use std::sync::Arc;

use vesta_engine::feed::direct_previous_id;
use vesta_engine::message_store::StoredId;
use vesta_engine::replay::IdRange;
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

use super::backlogs::SessionBacklogs;
use super::mailbox::Mailbox;
use super::outbox::SendWindow;
use crate::routing::backlog::{Backlog, is_room_traffic, is_state, is_stored_room_message};

/// A detached session counts as behind once it has this many unconfirmed stanzas. The number is low, so that the outbox
/// is small if the session later hibernates.
const DETACHED_WINDOW_STANZAS: usize = 32;

/// What the delivery needs to know about the cluster.
pub trait SourceInfo: Send + Sync {
    /// Whether the messages of this domain's entities can be read from their stores.
    fn replays_messages(&self, domain: &str) -> bool;
    /// Whether every router's release reads missed messages from those stores for a session that it takes over.
    fn all_routers_catch_up(&self) -> bool;
}

/// Where a stanza for a session goes.
#[derive(Debug, PartialEq, Eq)]
enum Placement {
    /// The stanza enters the outbox now.
    Outbox,
    /// The backlog keeps only this range of ids. The messages are read from the source's store later.
    Position(IdRange),
    /// The backlog keeps the stanza in memory.
    Hold,
    /// The backlog already covers the message.
    Duplicate,
    /// There is no space for a room's message, and no store has it.
    Drop,
}

/// Whether a stanza is a contact's last published item (XEP-0163), which a login fetches from every contact.
fn is_last_item(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Headline) && stanza.flags.has(Flags::BULK)
}

impl Mailbox {
    /// Whether the session hibernates, or has too many unconfirmed stanzas.
    pub(super) fn is_behind(&self, window: SendWindow) -> bool {
        self.hibernation.is_some()
            || self.outbox.is_beyond(window)
            || (self.is_detached && self.outbox.stanza_count() >= DETACHED_WINDOW_STANZAS)
    }

    /// Whether stanzas may have to wait in the backlogs.
    pub(super) fn is_deferring(&self, window: SendWindow) -> bool {
        self.is_behind(window) || self.backlogs.as_ref().is_some_and(|backlogs| !backlogs.is_empty())
    }

    /// The session's backlogs, which are created if it has none.
    pub(super) fn backlogs_mut(&mut self) -> &mut SessionBacklogs {
        self.backlogs.get_or_insert_default()
    }

    /// Puts a stanza into the backlogs if it must wait, and returns `true`. Otherwise returns `false`, and the caller
    /// puts the stanza into the outbox.
    pub(super) fn try_defer(
        &mut self,
        stanza: &Arc<Envelope>,
        entry: Option<BroadcastEntry>,
        window: SendWindow,
        sources: &dyn SourceInfo,
    ) -> bool {
        let placement = self.placement(stanza, entry, window, sources);
        if placement == Placement::Outbox && self.backlogs.is_none() {
            return false;
        }
        let Some(source) = stanza.sender_bare_jid() else { return false };
        let is_hibernating = self.hibernation.is_some();
        let backlogs = self.backlogs_mut();
        match placement {
            Placement::Outbox => {
                // The stanzas that are held from the same source go first, unless they wait behind a range of messages.
                if backlogs.get(source.as_str()).is_some_and(|backlog| !backlog.has_range()) {
                    let earlier = backlogs.update(&source, std::mem::take);
                    self.enqueue_all(earlier.stanzas());
                }
                return false;
            }
            Placement::Position(range) => backlogs.update(&source, |backlog| backlog.push_range(range)),
            Placement::Hold => backlogs.hold(&source, stanza.clone()),
            Placement::Duplicate => {}
            Placement::Drop => backlogs.drop_room(&source),
        }
        if is_hibernating {
            backlogs.limit_room_traffic();
        }
        true
    }

    /// Decides where a stanza goes. `entry` is the stanza's id in its sender's store, if it is a stored broadcast.
    fn placement(
        &self,
        stanza: &Envelope,
        entry: Option<BroadcastEntry>,
        window: SendWindow,
        sources: &dyn SourceInfo,
    ) -> Placement {
        let Some(from) = &stanza.from else { return Placement::Outbox };
        let backlog = self.backlogs.as_ref().and_then(|backlogs| backlogs.get(from.bare_str()));
        let has_range = backlog.is_some_and(Backlog::has_range);
        let is_behind = self.is_behind(window);
        if let Some(entry) = entry
            && is_stored_room_message(stanza)
            && let Some(placement) = self.stored_message_placement(stanza, entry, backlog, window, sources)
        {
            return placement;
        }
        if is_state(stanza) || is_last_item(stanza) {
            return if is_behind || backlog.is_some() { Placement::Hold } else { Placement::Outbox };
        }
        // A subscription's catch-up has its own position, and sends only while the session has capacity.
        let is_stored_feed = stanza.flags.has(Flags::FEED) && stanza.stored_id() > 0;
        if !is_room_traffic(stanza) || is_stored_feed {
            return Placement::Outbox;
        }
        if self.hibernation.is_some() || has_range {
            return Placement::Hold;
        }
        // Only a room's messages may be dropped. Its presence and its response to a join still enter a nearly full
        // outbox.
        let is_message = matches!(stanza.kind, StanzaType::Message(_)) && !stanza.flags.has(Flags::JOIN_RESPONSE);
        if is_message && self.outbox.is_nearly_full(window) { Placement::Drop } else { Placement::Outbox }
    }

    /// Decides whether `backlog` covers a room's stored message already, or should keep only its id. Returns `None` if
    /// neither applies, so that the message is placed like other room traffic.
    fn stored_message_placement(
        &self,
        stanza: &Envelope,
        entry: BroadcastEntry,
        backlog: Option<&Backlog>,
        window: SendWindow,
        sources: &dyn SourceInfo,
    ) -> Option<Placement> {
        let from = stanza.from.as_ref()?;
        let id = StoredId(entry.stored_id);
        // The room's message that precedes this one.
        let previous = direct_previous_id(stanza);
        // The room's newest message that the session has, or will get from its backlog.
        let position = backlog.and_then(Backlog::newest_id).or_else(|| self.position_in(entry));
        if backlog.is_some() && position >= Some(id) {
            return Some(Placement::Duplicate);
        }

        let has_gap = match (position, previous) {
            (Some(position), Some(previous)) => position < previous,
            _ => false,
        };
        // The session's position is unknown until its manager has announced the session.
        let is_announced = self.inbox.is_some();
        let may_have_gap = !is_announced && previous.is_some();
        let is_postponed = (self.is_behind(window) || may_have_gap) && sources.all_routers_catch_up();
        let has_range = backlog.is_some_and(Backlog::has_range);
        let must_wait = has_gap || has_range || is_postponed;
        if !must_wait || !sources.replays_messages(from.domain()) {
            return None;
        }
        let just_before_message = StoredId(id.0 - 1);
        let after = position.or(previous).unwrap_or(just_before_message);
        Some(Placement::Position(IdRange { after, up_to: id }))
    }

    /// The session's newest message from the source of `entry`, if this leader knows it.
    pub(super) fn position_in(&self, entry: BroadcastEntry) -> Option<StoredId> {
        // The high-water marks are incomplete until the manager's announcement has created the inbox.
        self.inbox.as_ref()?;
        self.high_water_marks.as_ref()?.newest_id(entry.sender_hash).map(StoredId)
    }
}
