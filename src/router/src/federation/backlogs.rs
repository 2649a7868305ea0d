//! A peer's [backlogs](crate::routing::backlog), and its users' positions in the rooms of this server. The peer is
//! another server or a component. While it is behind, its stanzas wait here instead of in the send window (`window`).
//! An occupant's position is the id of the newest message that it has from the room's store, so the later messages can
//! be read from there.
//!
//! A room's position has one entry for each of the peer's occupants, because they join at different times. It is still
//! stored as one value, and one read of the room's store serves all of them.
//!
//! The same value names the occupants that are *at risk*: only this leader has an unarchived message for them, and its
//! sender no longer waits. The next leader has the room remove them, so that their clients rejoin.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::feed::direct_previous_id;
use vesta_engine::message_store::StoredId;
use vesta_engine::replay::{IdRange, Page};
use vesta_xmpp::{BareJid, Envelope, Jid, PresenceType, StanzaType};

use crate::routing::backlog::{Backlog, is_room_traffic, is_state};

/// The most bytes of stanzas in a peer's backlogs (P7).
const HELD_BYTES_MAX: usize = 32 << 20;
/// Takes the place of the id in the stored line of an occupant that is at risk. Earlier releases skip that line.
const AT_RISK_MARKER: &str = "at-risk";

/// An occupant's place in a room's message store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    /// The newest message that is on its way, in the window or in the backlog.
    queued: StoredId,
    /// The newest message that the peer has.
    confirmed: StoredId,
}

/// The positions of the peer's occupants in one room.
#[derive(Debug, Default)]
struct RoomPosition {
    by_occupant: BTreeMap<Jid, Position>,
    /// Whether a position was used since the last [`PeerBacklogs::forget_idle_rooms`].
    is_active: bool,
}

/// The stanzas that a peer has yet to get. A source is the bare JID of their sender, such as a room.
#[derive(Debug, Default)]
pub(super) struct PeerBacklogs {
    /// By source and recipient.
    backlogs: BTreeMap<BareJid, BTreeMap<Jid, Backlog>>,
    held_bytes: usize,
    /// The source that was last read from the store. The others get their turn first.
    last_read: Option<BareJid>,
    positions: BTreeMap<BareJid, RoomPosition>,
    /// The occupants that are at risk, by room.
    at_risk: BTreeMap<BareJid, BTreeSet<Jid>>,
    /// The rooms whose positions differ from the stored ones.
    changed_rooms: BTreeSet<BareJid>,
}

/// The sender's bare JID and the recipient.
pub(super) type Route = (BareJid, Jid);

pub(super) fn route_of(stanza: &Envelope) -> Option<Route> {
    Some((stanza.sender_bare_jid()?, stanza.to.clone()?))
}

/// Where a stanza for the peer goes.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// The stanza enters the send window now.
    Window,
    /// A backlog covers the stanza, or the peer has it already.
    Backlog,
    /// The stanza must wait, but the backlogs are full.
    Refused,
}

impl PeerBacklogs {
    pub(super) fn is_empty(&self) -> bool {
        self.backlogs.is_empty()
    }

    fn get(&self, (source, to): &Route) -> Option<&Backlog> {
        self.backlogs.get(source)?.get(to)
    }

    /// Changes a route's backlog, and keeps `held_bytes` current. The backlog exists only while it is not empty.
    fn update<R>(&mut self, (source, to): &Route, change: impl FnOnce(&mut Backlog) -> R) -> R {
        let of_source = self.backlogs.entry(source.clone()).or_default();
        let backlog = of_source.entry(to.clone()).or_default();
        self.held_bytes -= backlog.size_bytes();
        let result = change(backlog);
        self.held_bytes += backlog.size_bytes();
        if backlog.is_empty() {
            of_source.remove(to);
        }
        if of_source.is_empty() {
            self.backlogs.remove(source);
        }
        result
    }

    /// An occupant's position. The lookup marks the room as active, so that it is not forgotten.
    fn use_position(&mut self, (room, occupant): &Route) -> Option<&mut Position> {
        let room = self.positions.get_mut(room)?;
        room.is_active = true;
        room.by_occupant.get_mut(occupant)
    }

    /// Whether an occupant has a position. Asking marks the room as active.
    pub(super) fn has_position(&mut self, route: &Route) -> bool {
        self.use_position(route).is_some()
    }

    /// Sets an occupant's position, so that its next message is the one after `id`. The messages that are already in
    /// its backlog are still delivered first.
    pub(super) fn start_after(&mut self, route: &Route, id: StoredId) {
        let (room, occupant) = route;
        let room_position = self.positions.entry(room.clone()).or_default();
        room_position.is_active = true;
        let entry = room_position.by_occupant.entry(occupant.clone());
        let position = entry.or_insert(Position { queued: id, confirmed: id });
        position.queued = id;
        self.changed_rooms.insert(room.clone());
    }

    pub(super) fn remove_position(&mut self, (room, occupant): &Route) {
        let Some(room_position) = self.positions.get_mut(room) else { return };
        let removed = room_position.by_occupant.remove(occupant);
        if removed.is_some() {
            self.changed_rooms.insert(room.clone());
        }
    }

    /// Records that the peer has a room's message, or the response to a join with the room's newest id.
    pub(super) fn confirm(&mut self, route: &Route, id: StoredId) {
        if let Some(position) = self.use_position(route) {
            position.confirmed = id;
            let (room, _) = route;
            self.changed_rooms.insert(room.clone());
        }
    }

    /// Notes that an occupant is at risk. Returns `false` if it was already.
    pub(super) fn mark_at_risk(&mut self, (room, occupant): &Route) -> bool {
        let is_new = self.at_risk.entry(room.clone()).or_default().insert(occupant.clone());
        if is_new {
            self.changed_rooms.insert(room.clone());
        }
        is_new
    }

    pub(super) fn has_occupants_at_risk(&self) -> bool {
        !self.at_risk.is_empty()
    }

    pub(super) fn clear_risks(&mut self) {
        self.changed_rooms.extend(std::mem::take(&mut self.at_risk).into_keys());
    }

    /// Places a stored message for an occupant that has a position.
    pub(super) fn place_stored(&mut self, route: &Route, message: &Envelope, is_behind: bool) -> Placement {
        let id = StoredId(message.stored_id());
        let has_backlog = self.get(route).is_some();
        let Some(position) = self.use_position(route) else { return Placement::Window };
        let is_already_queued = id <= position.queued;
        if is_already_queued {
            return Placement::Backlog;
        }
        let after = std::mem::replace(&mut position.queued, id);
        let has_gap = direct_previous_id(message).is_some_and(|previous| after < previous);
        let must_wait = is_behind || has_backlog || has_gap;
        if !must_wait {
            return Placement::Window;
        }
        self.update(route, |backlog| backlog.push_range(IdRange { after, up_to: id }));
        Placement::Backlog
    }

    /// Places a stanza that no store has. If it is due now, the caller must first send the stanzas that
    /// `take_preceding_state` returns.
    pub(super) fn place_unstored(&mut self, route: &Route, stanza: &Arc<Envelope>, is_behind: bool) -> Placement {
        let backlog = self.get(route);
        // State, such as presence, waits whenever the peer is behind, because newer state may replace it meanwhile.
        // Other room traffic waits only behind the room's stored messages, to keep their order.
        let must_wait = if is_state(stanza) {
            is_behind || backlog.is_some()
        } else {
            is_room_traffic(stanza) && backlog.is_some_and(Backlog::has_range)
        };
        if !must_wait {
            return Placement::Window;
        }
        // An occupant is told of its removal even if the backlogs are full. A removal is the only unavailable presence
        // here that does not count as state.
        let is_removal = !is_state(stanza) && stanza.kind == StanzaType::Presence(PresenceType::Unavailable);
        if self.held_bytes >= HELD_BYTES_MAX && !is_removal {
            return Placement::Refused;
        }
        self.update(route, |backlog| backlog.push(stanza.clone()));
        Placement::Backlog
    }

    /// Takes the held stanzas of a route, unless stored messages must go before them.
    pub(super) fn take_preceding_state(&mut self, route: &Route) -> Vec<Arc<Envelope>> {
        if self.get(route).is_none_or(Backlog::has_range) {
            return Vec::new();
        }
        let backlog = self.update(route, std::mem::take);
        backlog.stanzas().cloned().collect()
    }

    /// Gives the turn to the next source, round robin. Returns that source, and the range that covers the stored
    /// messages which its recipients need next.
    pub(super) fn next_source(&mut self) -> Option<(BareJid, Option<IdRange>)> {
        let after = self.last_read.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.backlogs.range::<BareJid, _>((after, Bound::Unbounded)).next();
        let (source, backlogs) = later.or(self.backlogs.first_key_value())?;
        let ranges = backlogs.values().filter_map(Backlog::range_to_read).filter(|range| !range.is_empty());
        let range = ranges
            .reduce(|one, other| IdRange { after: one.after.min(other.after), up_to: one.up_to.max(other.up_to) });
        self.last_read = Some(source.clone());
        Some((source.clone(), range))
    }

    /// Takes a source's stanzas that are held or in `page`, one for each recipient in turn, until they have about
    /// `limit` (count, bytes).
    pub(super) fn take(&mut self, source: &BareJid, page: Option<&Page>, limit: (usize, usize)) -> Vec<Arc<Envelope>> {
        let Some(by_recipient) = self.backlogs.get(source) else { return Vec::new() };
        let mut routes: Vec<Route> = by_recipient.keys().map(|to| (source.clone(), to.clone())).collect();
        let (count_max, bytes_max) = limit;
        let mut taken = Vec::new();
        let mut bytes = 0;
        while !routes.is_empty() && taken.len() < count_max && bytes < bytes_max {
            // One round takes a stanza for each recipient, and drops the recipients that have none left.
            routes.retain(|route| {
                let Some(stanza) = self.pop_addressed(route, page) else { return false };
                bytes += stanza.estimated_size();
                taken.push(stanza);
                true
            });
        }
        taken
    }

    /// Takes a route's next stanza that is held or in `page`, and addresses it to the recipient if it has none.
    fn pop_addressed(&mut self, route: &Route, page: Option<&Page>) -> Option<Arc<Envelope>> {
        let mut stanza = self.update(route, |backlog| backlog.pop(page))?;
        if stanza.to.is_none() {
            let (_, recipient) = route;
            Arc::make_mut(&mut stanza).to = Some(recipient.clone());
        }
        Some(stanza)
    }

    /// Takes all backlogs. The positions stay.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = (Route, Backlog)> + use<> {
        self.held_bytes = 0;
        std::mem::take(&mut self.backlogs).into_iter().flat_map(|(source, backlogs)| {
            backlogs.into_iter().map(move |(to, backlog)| ((source.clone(), to), backlog))
        })
    }

    /// Drops the positions that were not used since the last call, unless their room still has a backlog to deliver.
    pub(super) fn forget_idle_rooms(&mut self) {
        self.positions.retain(|room, position| {
            let is_confirmed = position.by_occupant.values().all(|it| it.confirmed >= it.queued);
            let was_active = std::mem::take(&mut position.is_active);
            let is_kept = was_active || (!is_confirmed && self.backlogs.contains_key(room));
            if !is_kept {
                self.changed_rooms.insert(room.clone());
            }
            is_kept
        });
    }

    pub(super) fn has_changed_positions(&self) -> bool {
        !self.changed_rooms.is_empty()
    }

    pub(super) fn mark_changed(&mut self, rooms: impl IntoIterator<Item = BareJid>) {
        self.changed_rooms.extend(rooms);
    }

    /// The changed rooms with their stored values. `None` if there is no occupant.
    pub(super) fn take_changed_positions(&mut self) -> Vec<(BareJid, Option<Bytes>)> {
        let changed = std::mem::take(&mut self.changed_rooms).into_iter().map(|room| {
            let value = Some(self.encode(&room)).filter(|value| !value.is_empty());
            (room, value)
        });
        changed.collect()
    }

    /// A room's stored value: one line of id and JID for each position, and one line for each occupant at risk.
    fn encode(&self, room: &BareJid) -> Bytes {
        let positions = self.positions.get(room).into_iter().flat_map(|position| &position.by_occupant);
        let positions = positions.map(|(occupant, it)| format!("{} {occupant}\n", it.confirmed.0));
        let at_risk = self.at_risk.get(room).into_iter().flatten();
        let at_risk = at_risk.map(|occupant| format!("{AT_RISK_MARKER} {occupant}\n"));
        positions.chain(at_risk).collect::<String>().into()
    }

    /// Adds the positions that an earlier leader has stored, unless this one has newer ones. Returns the occupants that
    /// were at risk under that leader.
    pub(super) fn restore(&mut self, room: BareJid, value: &[u8]) -> Vec<Route> {
        let room_position = self.positions.entry(room.clone()).or_default();
        room_position.is_active = true;
        let mut were_at_risk = Vec::new();
        for line in String::from_utf8_lossy(value).lines() {
            let Some((id, occupant)) = line.split_once(' ') else { continue };
            let Ok(occupant) = Jid::parse(occupant) else { continue };
            if id == AT_RISK_MARKER {
                were_at_risk.push((room.clone(), occupant));
                self.changed_rooms.insert(room.clone());
            } else if let Ok(id) = id.parse().map(StoredId) {
                room_position.by_occupant.entry(occupant).or_insert(Position { queued: id, confirmed: id });
            }
        }
        were_at_risk
    }

    /// The occupants that do not have a room's message `id` on its way.
    pub(super) fn occupants_before(&self, room: &BareJid, id: StoredId) -> impl Iterator<Item = &Jid> {
        let positions = self.positions.get(room).into_iter().flat_map(|position| &position.by_occupant);
        positions.filter(move |(_, position)| position.queued < id).map(|(occupant, _)| occupant)
    }
}
