//! Tracks which subscribed rooms one session is behind in, and delivers their missed messages in steps.
//!
//! Each room has a cursor, and is *pending* while its store may have messages after that cursor. The state is only in
//! memory. A new leader rebuilds it from the session's high-water marks (`FeedMarks`): for each room, the newest id
//! that was queued for the session, and the newest that its client has confirmed. A room without a mark starts at the
//! account's stored *position*.

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::feed::{FeedMarks, is_announcement, previous_id};
use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_engine::{Session, StoreError};
use vesta_xmpp::{BareJid, Envelope};

use super::super::room_store::SubscribedRoom;
use super::cursor::Cursor;
use super::positions::{self, Positions};

/// The most pages that a session reads before the account's other events get a turn.
const PAGES_PER_STEP: usize = 16;
/// The most messages that fill one gap if offline messages are disabled.
const GAP_MESSAGES_MAX: u32 = 1_000;

/// Whether all of the account's rooms have been checked for the session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Scan {
    /// The session is not available yet, and needs no check.
    #[default]
    NotStarted,
    /// The next step checks all rooms.
    Due,
    /// Every room in which the session may be behind is pending.
    Done,
}

/// What happens to a live stanza from a subscribed room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LiveStanza {
    /// The session has all earlier messages, and gets the stanza now.
    Deliver,
    /// The session has the stanza already, or it has no room as its sender.
    Discard,
    /// A later step reads the stanza from the room's store.
    LeaveToCatchUp,
}

/// How far one session has got in each of its account's subscribed rooms.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) scan: Scan,
    offline_messages_max: u32,
    cursors: BTreeMap<BareJid, Cursor>,
    /// The rooms whose stores may have messages after the cursor. Their live messages are left to the catch-up, which
    /// keeps the order.
    pending_rooms: BTreeSet<BareJid>,
}

impl Progress {
    pub(super) fn new(offline_messages_max: u32) -> Self {
        Self { offline_messages_max, ..Self::default() }
    }

    pub(super) fn has_work(&self) -> bool {
        self.scan == Scan::Due || !self.pending_rooms.is_empty()
    }

    pub(super) fn has_cursors(&self) -> bool {
        !self.cursors.is_empty()
    }

    /// The id up to which each of a room's messages was either confirmed by the client or skipped. The cursor counts
    /// only if no queued message is still unconfirmed.
    pub(super) fn confirmed_id(&self, marks: &FeedMarks, room: &BareJid) -> Option<StoredId> {
        let confirmed = marks.newest_confirmed(room);
        let is_all_confirmed = confirmed == marks.newest_queued(room);
        let cursor = if is_all_confirmed { self.cursors.get(room).map(|it| it.id) } else { None };
        confirmed.max(cursor)
    }

    /// Starts a session that has just become available at the account's positions.
    pub(super) fn start_at(&mut self, rooms: Vec<SubscribedRoom>, positions: &Positions) {
        for SubscribedRoom { jid, since, ended_id, .. } in rooms {
            let position = positions.get(&jid).copied().unwrap_or_default();
            let may_have_ended_subscription = ended_id.is_some();
            self.cursors.insert(jid.clone(), Cursor::new(since.max(position), may_have_ended_subscription));
            self.pending_rooms.insert(jid);
        }
        self.scan = Scan::Done;
    }

    /// Delivers a bounded part of the missed messages.
    pub(super) async fn step(&mut self, context: &mut Context<'_>, session: &Session) -> Result<(), StoreError> {
        if self.scan == Scan::Due {
            let Some(marks) = context.feed_marks(session) else { return Ok(()) };
            self.mark_all_rooms_pending(context, session, &marks).await?;
            self.scan = Scan::Done;
        }
        for _ in 0..PAGES_PER_STEP {
            if !context.has_capacity(session.key) {
                break;
            }
            let Some(room) = self.pending_rooms.first().cloned() else {
                break;
            };
            self.deliver_page(context, session, &room, None).await?;
        }
        Ok(())
    }

    /// Makes each of the account's rooms pending, with a cursor where the session left off. Rooms that are already
    /// pending keep their cursors.
    async fn mark_all_rooms_pending(
        &mut self,
        context: &mut Context<'_>,
        session: &Session,
        marks: &FeedMarks,
    ) -> Result<(), StoreError> {
        let positions = positions::load(context).await?;
        for room in SubscribedRoom::load_all_with_ended(context).await? {
            if self.pending_rooms.contains(&room.jid) {
                continue;
            }
            let may_have_ended_subscription = room.ended_id.is_some();
            let cursor = match self.known_id(marks, &room.jid) {
                Some(known) => Cursor { may_have_ended_subscription, ..Cursor::continuing(known) },
                None => Cursor::new(self.first_id(session, &room, &positions), may_have_ended_subscription),
            };
            self.cursors.insert(room.jid.clone(), cursor);
            self.pending_rooms.insert(room.jid);
        }
        Ok(())
    }

    /// Delivers the stored messages that the session lacks before the live `stanza`.
    ///
    /// See [`FeedReader::fill_gap`](vesta_engine::feed::FeedReader::fill_gap).
    pub(super) async fn fill_gap(
        &mut self,
        context: &mut Context<'_>,
        session: &Session,
        stanza: &Envelope,
    ) -> Result<LiveStanza, StoreError> {
        let Some(room) = stanza.sender_bare_jid() else { return Ok(LiveStanza::Discard) };
        if self.pending_rooms.contains(&room) {
            // The stanza may announce that the subscription has ended. That notice is not in the room's store, so the
            // cursor must look it up separately.
            if let Some(cursor) = self.cursors.get_mut(&room) {
                cursor.may_have_ended_subscription = true;
            }
            return Ok(LiveStanza::LeaveToCatchUp);
        }
        let Some(marks) = context.feed_marks(session) else {
            // Without the session's high-water marks the gap is unknown, so all rooms are checked later.
            self.scan = Scan::Due;
            return Ok(LiveStanza::LeaveToCatchUp);
        };
        let stanza_id = StoredId(stanza.stored_id());
        let queued_through = match self.known_id(&marks, &room) {
            Some(known) if known >= stanza_id => return Ok(LiveStanza::Discard),
            Some(known) => known,
            None => match SubscribedRoom::load_with_ended(context, &room).await? {
                Some(subscribed) => {
                    let positions = positions::load(context).await?;
                    self.first_id(session, &subscribed, &positions)
                }
                // The account does not subscribe to the room's messages, so it has missed none.
                None => return Ok(LiveStanza::Deliver),
            },
        };
        if !context.has_capacity(session.key) {
            self.mark_pending(&room, queued_through);
            return Ok(LiveStanza::LeaveToCatchUp);
        }
        // An announcement only names the room's newest id, so that message must come from the store too.
        let required_through = if is_announcement(stanza) { stanza_id } else { previous_id(stanza) };
        if queued_through < required_through {
            self.mark_pending(&room, queued_through);
            let before = StoredId(required_through.0 + 1);
            let is_gap_filled = self.deliver_page(context, session, &room, Some(before)).await?;
            if !is_gap_filled {
                return Ok(LiveStanza::LeaveToCatchUp);
            }
        }
        let may_have_ended_subscription = false;
        self.cursors.insert(room, Cursor::new(stanza_id, may_have_ended_subscription));
        Ok(LiveStanza::Deliver)
    }

    /// Leaves the room's messages after `queued_through` to the catch-up.
    fn mark_pending(&mut self, room: &BareJid, queued_through: StoredId) {
        self.cursors.insert(room.clone(), Cursor::continuing(queued_through));
        self.pending_rooms.insert(room.clone());
    }

    /// Delivers a page of a pending room's messages. Returns whether the session has caught up with the room, which is
    /// then no longer pending.
    async fn deliver_page(
        &mut self,
        context: &Context<'_>,
        session: &Session,
        room: &BareJid,
        before: Option<StoredId>,
    ) -> Result<bool, StoreError> {
        let backlog_max = if self.offline_messages_max == 0 { GAP_MESSAGES_MAX } else { self.offline_messages_max };
        if let Some(cursor) = self.cursors.get_mut(room) {
            let has_caught_up = cursor.deliver_page(context, session, room, before, backlog_max).await?;
            if !has_caught_up {
                return Ok(false);
            }
        }
        self.pending_rooms.remove(room);
        Ok(true)
    }

    /// The id up to which a room's messages have been queued for the session, or skipped.
    fn known_id(&self, marks: &FeedMarks, room: &BareJid) -> Option<StoredId> {
        marks.newest_queued(room).max(self.cursors.get(room).map(|it| it.id))
    }

    /// Where a session starts in a room from which it has no message. Another device may have advanced the account's
    /// position since the session was bound, so the session starts no later than at the time of its binding.
    fn first_id(&self, session: &Session, room: &SubscribedRoom, positions: &Positions) -> StoredId {
        let StoredId(first_after_binding) = StoredId::first_at_or_after(session.bound_at);
        let last_before_binding = StoredId(first_after_binding.saturating_sub(1));
        let has_offline_messages = self.offline_messages_max > 0;
        if !has_offline_messages {
            return room.since.max(last_before_binding);
        }
        let position = positions.get(&room.jid).copied().unwrap_or_default();
        room.since.max(position.min(last_before_binding))
    }
}
