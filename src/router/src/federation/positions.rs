//! Stores a peer's positions in this server's rooms, and delivers its backlogs. A position is the id of the newest
//! message that one of the peer's occupants has from a room's store. A backlog holds the stanzas from one source, such
//! as a room, that wait because the peer is behind.
//!
//! A position is saved at most once a second. The next leader continues from there, and the stream's manager skips the
//! messages that it has written since. A position that is not used for some minutes is deleted, so that those of
//! vanished occupants do not pile up.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredQuery, View};
use vesta_engine::store::Change;
use vesta_wire::levels;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType};

use super::backlogs::{Route, route_of};
use super::task::QueueTask;
use crate::routing::backlog::{is_removal_from_room, is_room_traffic, is_state};
use crate::routing::{AckGuard, RoutedStanza};

/// A position is kept for at least this long after its last use.
pub(super) const POSITION_LIFETIME: Duration = Duration::from_secs(300);
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a room waits for the first save of a position.
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);
const KEY_PREFIX: &str = "position:";
/// The most sources that fill the window before the task handles its next events.
const SOURCES_PER_TURN: usize = 256;

/// The state of the stored positions.
pub(super) struct StoredPositions {
    is_loaded: bool,
    /// The rooms whose positions an earlier leader has stored, and which may have newer messages.
    unchecked_rooms: Vec<BareJid>,
    /// The rooms with positions that have never been saved.
    new_rooms: BTreeSet<BareJid>,
    /// The senders that wait for the next save.
    waiting: Vec<AckGuard>,
    /// The save in progress, which the queue's task polls.
    pub(super) write: Option<BoxFuture<'static, Result<(), StoreError>>>,
    /// The rooms whose positions that write saves.
    rooms_of_write: Vec<BareJid>,
    /// The senders that wait for that write.
    senders_of_write: Vec<AckGuard>,
    /// When the last save began.
    saved_at: Instant,
    /// When idle positions were last deleted.
    expired_at: Instant,
}

impl StoredPositions {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            is_loaded: false,
            unchecked_rooms: Vec::new(),
            new_rooms: BTreeSet::new(),
            waiting: Vec::new(),
            write: None,
            rooms_of_write: Vec::new(),
            senders_of_write: Vec::new(),
            saved_at: now,
            expired_at: now,
        }
    }

    /// Notes that a room has a new position, of which the next leader would not know yet.
    pub(super) fn mark_new(&mut self, (room, _): &Route) {
        self.new_rooms.insert(room.clone());
    }

    /// Makes a stanza's sender wait until the room's new positions are saved, so that it would retransmit the stanza to
    /// the next leader.
    pub(super) fn hold_while_new(&mut self, (room, _): &Route, guard: &AckGuard) {
        if !guard.is_awaited() {
            return;
        }
        if self.new_rooms.contains(room) {
            self.waiting.push(guard.clone());
        } else if !self.senders_of_write.is_empty() && self.rooms_of_write.contains(room) {
            self.senders_of_write.push(guard.clone());
        }
    }

    pub(super) fn has_work(&self) -> bool {
        self.write.is_some() || !self.unchecked_rooms.is_empty()
    }
}

impl QueueTask {
    /// Whether positions are stored. That needs support in all routers: a leader of an older release would not advance
    /// the positions, so the leader after it would repeat its messages.
    pub(super) fn stores_positions(&self) -> bool {
        self.router().feature_level() >= levels::BACKLOGS
    }

    /// Reads the positions that earlier leaders have stored, once.
    pub(super) async fn load_positions(&mut self) -> Result<(), StoreError> {
        if self.positions.is_loaded || !self.stores_positions() {
            return Ok(());
        }
        if self.router().store.is_away() {
            return Err(StoreError::Unavailable("the most recent query failed".into()));
        }
        self.leader.await_earlier_writes().await?;
        for (key, value) in self.router().store.all_data(self.journal.placeholder_account()).await? {
            if let Some(room) = key.strip_prefix(KEY_PREFIX).and_then(|room| BareJid::parse(room).ok()) {
                for route in self.backlogs.restore(room.clone(), &value) {
                    self.leave_room(&route);
                }
                self.positions.unchecked_rooms.push(room);
            }
        }
        self.positions.is_loaded = true;
        Ok(())
    }

    /// Finds the occupants whose restored position is before their room's newest message, and probes the room in their
    /// name. If they are still occupants, the room answers with its newest message.
    async fn check_restored_rooms(&mut self) -> Result<(), StoreError> {
        let query = StoredQuery {
            view: View::Archived,
            peer: None,
            after: None,
            before: None,
            ids: None,
            limit: 1,
            backwards: true,
        };
        for _ in 0..SOURCES_PER_TURN {
            let Some(room) = self.positions.unchecked_rooms.last() else { break };
            let page = self.router().store.log_page(room, &query).await?;
            if let Some(newest) = page.last() {
                for occupant in self.backlogs.occupants_before(room, newest.id) {
                    self.router().send_presence_probe(occupant.clone(), room.clone());
                }
            }
            self.positions.unchecked_rooms.pop();
        }
        Ok(())
    }

    /// Moves stanzas from the backlogs into the window, once the peer has taken most of the window's stanzas.
    pub(super) async fn advance_backlogs(&mut self) -> Result<(), StoreError> {
        if !self.router().store.is_away() {
            if self.has_stored_queue || self.backlogs.has_occupants_at_risk() {
                self.load_positions().await?;
            }
            self.check_restored_rooms().await?;
        }
        let send_window = self.router().config.queue_limits.send_window;
        if !self.window.has_capacity_for_burst(send_window) {
            return Ok(());
        }
        self.move_burst_to_window(send_window).await
    }

    /// Moves the sources' stanzas into the window in turn, until the burst is full. After a failed read of the store,
    /// only the stanzas that are held in memory are moved, and the error is returned at the end.
    async fn move_burst_to_window(&mut self, send_window: usize) -> Result<(), StoreError> {
        let mut outcome = Ok(());
        for _ in 0..SOURCES_PER_TURN {
            let Some(limit) = self.window.space_for_burst(send_window) else { break };
            let Some((source, range)) = self.backlogs.next_source() else { break };
            let mut page = None;
            if let Some(range) = range
                && outcome.is_ok()
            {
                match self.leader.clone().read_page(&source, range).await {
                    Ok(read) => page = Some(read),
                    Err(error) => outcome = Err(error),
                }
            }
            for stanza in self.backlogs.take(&source, page.as_ref(), limit) {
                self.push_to_window(RoutedStanza::untracked(stanza));
            }
        }
        outcome
    }

    /// Forgets idle positions and starts to save the changed ones, each if it is due.
    pub(super) async fn save_positions(&mut self, now: Instant) {
        if now >= self.positions.expired_at + POSITION_LIFETIME {
            self.positions.expired_at = now;
            self.backlogs.forget_idle_rooms();
        }
        let is_slow = self.positions.write.is_some() && now >= self.positions.saved_at + SAVE_TIMEOUT;
        if is_slow || !self.stores_positions() || !self.positions.is_loaded || self.router().store.is_away() {
            // No save will complete soon, so the senders stop waiting for one.
            self.positions.senders_of_write.drain(..).for_each(AckGuard::mark_done);
            self.positions.waiting.drain(..).for_each(AckGuard::mark_done);
            return;
        }
        let is_due = !self.positions.new_rooms.is_empty()
            || (self.backlogs.has_changed_positions() && now >= self.positions.saved_at + SAVE_INTERVAL);
        if is_due && self.positions.write.is_none() {
            self.start_saving(now).await;
        }
    }

    /// Begins the write of the changed positions. The senders that wait for the next save now wait for this write.
    async fn start_saving(&mut self, now: Instant) {
        self.positions.saved_at = now;
        self.positions.new_rooms.clear();
        let changed = self.backlogs.take_changed_positions();
        self.positions.rooms_of_write = changed.iter().map(|(room, _)| room.clone()).collect();
        self.positions.senders_of_write = std::mem::take(&mut self.positions.waiting);
        if let Err(error) = self.journal.load_and_create_account().await {
            return self.finish_saving(Err(error));
        }
        let changes = changed.into_iter().map(|(room, value)| {
            let key = format!("{KEY_PREFIX}{room}");
            match value {
                Some(value) => Change::DataPut { key, value },
                None => Change::DataRemove { key },
            }
        });
        self.positions.write = Some(self.journal.write(changes.collect()));
    }

    /// Ends a save, and releases the senders that have waited for it. The next save repeats a failed one.
    pub(super) fn finish_saving(&mut self, outcome: Result<(), StoreError>) {
        self.positions.write = None;
        let rooms = std::mem::take(&mut self.positions.rooms_of_write);
        let guards = std::mem::take(&mut self.positions.senders_of_write);
        if let Err(error) = &outcome {
            tracing::debug!(queue = %self.queue_jid, %error, "cannot save a peer's positions; retrying");
            self.backlogs.mark_changed(rooms);
        }
        // If a newer leader has fenced this one, the guards are dropped instead, so that the senders retransmit to it.
        if outcome != Err(StoreError::Fenced) {
            guards.into_iter().for_each(AckGuard::mark_done);
        }
    }

    /// Releases the sender of a stanza that no manager has yet. For a room's unarchived message, the sender waits until
    /// the next leader would learn that the occupant is at risk.
    pub(super) fn release_sender_early(&mut self, stanza: &Envelope, guard: AckGuard) {
        if self.is_lost_with_leader(stanza)
            && let Some(route) = route_of(stanza)
        {
            let is_newly_at_risk = self.backlogs.mark_at_risk(&route);
            if is_newly_at_risk {
                self.positions.mark_new(&route);
            }
            self.positions.hold_while_new(&route, &guard);
        }
        guard.mark_done();
    }

    /// Whether a stanza is a room's message that the next leader could not replace. Only a cluster has a next leader.
    fn is_lost_with_leader(&self, stanza: &Envelope) -> bool {
        stanza.kind == StanzaType::Message(MessageType::Groupchat)
            && stanza.stored_id() == 0
            && !stanza.flags.has(Flags::JOIN_RESPONSE)
            && !is_state(stanza)
            && self.is_from_service(stanza)
            && !self.router().config.is_single_node()
    }

    /// Ends all occupants' risks if the managers have each stanza whose sender no longer waits.
    pub(super) fn clear_risks_if_handed_off(&mut self) {
        if self.backlogs.has_occupants_at_risk() && self.backlogs.is_empty() && !self.window.has_only_copies() {
            self.backlogs.clear_risks();
        }
    }

    /// Gives up the backlogs. The rooms remove their occupants, and the senders of presence get errors.
    pub(super) fn bounce_backlogs(&mut self, error: &StanzaError) {
        for (route, backlog) in self.backlogs.take_all() {
            if backlog.has_range() {
                self.leave_room(&route);
            }
            for stanza in backlog.stanzas() {
                self.bounce_stanza(stanza, error);
            }
        }
    }

    /// Makes a room remove an occupant that lacks some of its stanzas (XEP-0045 §18.1.2), by bouncing a groupchat
    /// message to the room.
    fn leave_room(&self, (room, occupant): &Route) {
        let missed = Envelope::new(StanzaType::Message(MessageType::Groupchat));
        let missed = missed.with_from(room.clone()).with_to(occupant.clone());
        self.router().bounce(&missed, &Condition::RecipientUnavailable.into());
    }

    /// Deals with the stanzas that would be lost when this leadership ends, because nobody would retransmit them.
    pub(super) fn report_unsent(&mut self) {
        let mut unsent = self.window.take_unsent();
        for (route, backlog) in self.backlogs.take_all() {
            if backlog.has_range() && !self.stores_positions() {
                self.leave_room(&route);
            }
            unsent.extend(backlog.stanzas().cloned());
        }
        unsent.retain(|stanza| !self.has_durable_position(stanza));
        self.replace_unsent(unsent);
    }

    /// Makes up for each unsent stanza. Presence is requested again, other state is dropped, an occupant that misses a
    /// room's stanza is removed from the room, and all else is forwarded to the next leader.
    fn replace_unsent(&self, unsent: Vec<Arc<Envelope>>) {
        let mut probes = BTreeSet::<(Jid, Jid)>::new();
        for stanza in unsent {
            let Some(from) = stanza.from.clone() else { continue };
            let Some(to) = stanza.to.clone() else { continue };
            if is_state(&stanza) {
                if matches!(stanza.kind, StanzaType::Presence(_)) {
                    // A newer presence may overtake this one, so its sender is asked for the current one.
                    let probed = if is_room_traffic(&stanza) { from } else { from.to_bare().into() };
                    probes.insert((to, probed));
                }
            } else if is_room_traffic(&stanza) && self.is_from_service(&stanza) && !is_removal_from_room(&stanza) {
                self.leave_room(&(from.to_bare(), to));
            } else {
                self.leader.forward_to_next_leader(RoutedStanza::untracked(Arc::clone(&stanza)));
            }
        }
        for (from, to) in probes {
            self.router().send_presence_probe(from, to);
        }
    }
}
