//! Passes stanzas and timers to the [`Occupancy`] of each room that the client has joined. It does no I/O.

use std::collections::HashMap;

use tokio::time::Instant;
use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::{BareJid, Envelope, FullJid, Jid, MessageType, PresenceType, StanzaType};

use super::Occupant;
use super::occupancy::{Occupancy, Policy, Reply};
use super::output::{Output, RoomMessage};

/// The joined rooms. The session takes their outputs after each call.
#[derive(Default)]
pub(crate) struct Rooms {
    by_address: HashMap<BareJid, Occupancy>,
    /// No room's deadline is earlier.
    deadline: Option<Instant>,
    outputs: Vec<(BareJid, Output)>,
}

impl Rooms {
    pub(crate) fn take_outputs(&mut self) -> Vec<(BareJid, Output)> {
        std::mem::take(&mut self.outputs)
    }

    /// When [`Rooms::on_timer`] is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Runs `step` on a room, and collects its outputs. `None` if the room is not tracked.
    fn update<T>(&mut self, room: &str, step: impl FnOnce(&mut Occupancy, &mut Vec<Output>) -> T) -> Option<T> {
        let occupancy = self.by_address.get_mut(room)?;
        let mut outputs = Vec::new();
        let result = step(occupancy, &mut outputs);
        for mut output in outputs {
            if let Output::Message(message) = &mut output {
                occupancy.identify_sender(message);
            }
            self.outputs.push((occupancy.own_address.to_bare(), output));
        }
        self.deadline = self.deadline.into_iter().chain(occupancy.deadline()).min();
        if occupancy.has_left() {
            self.by_address.remove(room);
        }
        Some(result)
    }

    fn update_all(&mut self, step: impl Fn(&mut Occupancy, &mut Vec<Output>)) {
        self.deadline = None;
        for room in Vec::from_iter(self.by_address.keys().cloned()) {
            self.update(room.as_str(), &step);
        }
    }

    pub(crate) fn join(&mut self, address: FullJid, options: Join, reply: Reply, policy: Policy, now: Instant) {
        let room = address.to_bare();
        let (occupancy, presence) = Occupancy::join(address, options, reply, policy, now);
        self.by_address.insert(room.clone(), occupancy);
        self.outputs.push((room, Output::Send(presence)));
    }

    /// Asks for a new nickname. Drops `reply` if the client is not in the room.
    pub(crate) fn change_nick(&mut self, address: FullJid, reply: Reply) {
        self.update(address.clone().bare_str(), |room, outputs| room.change_nick(address, reply, outputs));
    }

    pub(crate) fn on_new_session(&mut self, now: Instant) {
        self.update_all(|room, outputs| room.on_new_session(now, outputs));
    }

    pub(crate) fn on_timer(&mut self, now: Instant) {
        self.update_all(|room, outputs| room.on_timer(now, outputs));
    }

    /// Gives all queries more time, because the client has not been reading.
    pub(crate) fn postpone(&mut self, now: Instant) {
        self.update_all(|room, _| room.timeline.postpone(now));
    }

    /// Notes a presence that the application sends. One to a room's bare JID is readdressed to the client's occupant
    /// JID.
    pub(crate) fn on_outgoing_presence(&mut self, presence: &mut Envelope) {
        let is_unavailable = match presence.kind {
            StanzaType::Presence(PresenceType::Available) => false,
            StanzaType::Presence(PresenceType::Unavailable) => true,
            _ => return,
        };
        let Some(to) = presence.to.clone() else {
            // RFC 6121 §4.6.3: the server passes this on to all rooms.
            if is_unavailable {
                self.update_all(Occupancy::begin_leaving);
            }
            return;
        };
        self.update(to.bare_str(), |room, outputs| {
            if !to.is_full() {
                presence.to = Some(room.own_address.clone().into());
            }
            if is_unavailable { room.begin_leaving(outputs) } else { room.remember_presence(presence) }
        });
    }

    /// Handles a presence from a tracked room. Returns `false` for any other.
    pub(crate) fn on_presence(&mut self, presence: &Envelope, now: Instant) -> bool {
        let Some(from) = &presence.from else { return false };
        self.update(from.bare_str(), |room, outputs| room.on_presence(presence, now, outputs)).unwrap_or(false)
    }

    /// Handles a `groupchat` message from a tracked room. Returns `false` for any other message.
    pub(crate) fn on_message(&mut self, message: &Envelope, now: Instant) -> bool {
        let Some(from) = &message.from else { return false };
        let handle = |room: &mut Occupancy, outputs: &mut Vec<Output>| match message.kind {
            StanzaType::Message(MessageType::Groupchat) => {
                let Some(parsed) = RoomMessage::from_live(message, &from.to_bare()) else { return false };
                room.on_message(parsed, now, outputs);
                true
            }
            StanzaType::Message(MessageType::Error) if !from.is_full() => {
                room.on_message_error(now, outputs);
                false
            }
            _ => false,
        };
        self.update(from.bare_str(), handle).unwrap_or(false)
    }

    /// Takes a result if it answers a room's own query, and returns it otherwise.
    pub(crate) fn collect_archive_result(
        &mut self,
        from: Option<&Jid>,
        result: ArchiveResult,
        now: Instant,
    ) -> Option<ArchiveResult> {
        match from.and_then(|room| self.by_address.get_mut(room.as_str())) {
            Some(room) => room.timeline.collect(result, now),
            None => Some(result),
        }
    }

    /// Handles the response to a room's own request. Returns `false` for any other response.
    pub(crate) fn on_response(&mut self, response: &Envelope, now: Instant) -> bool {
        let Some(from) = &response.from else { return false };
        self.update(from.bare_str(), |room, outputs| room.on_response(response, now, outputs)).unwrap_or(false)
    }

    /// Whether `occupant` is the client's own occupant JID in a tracked room.
    pub(crate) fn is_own_occupant_jid(&self, occupant: &Jid) -> bool {
        self.by_address.get(occupant.bare_str()).is_some_and(|room| room.own_address.as_str() == occupant.as_str())
    }

    /// The account behind an occupant JID, if the room reveals it.
    pub(crate) fn real_sender(&self, occupant: &Jid) -> Option<BareJid> {
        let room = self.by_address.get(occupant.bare_str())?;
        Some(room.occupants.get(occupant.resource()?)?.jid.as_ref()?.to_bare())
    }

    /// The client's nickname, while it is in the room.
    pub(super) fn nick(&self, room: &BareJid) -> Option<String> {
        let room = self.by_address.get(room).filter(|room| room.is_joined())?;
        Some(room.own_address.resource().to_owned())
    }

    pub(super) fn occupants(&self, room: &BareJid) -> Vec<Occupant> {
        self.by_address.get(room).into_iter().flat_map(|room| room.occupants.values().cloned()).collect()
    }

    pub(super) fn set_rejoins_after_kick(&mut self, room: &BareJid, rejoins: bool) {
        self.update(room.as_str(), |room, _| room.rejoins_after_kick = rejoins);
    }
}
