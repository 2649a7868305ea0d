//! What waits for the leader of its shard, and for how long.

use std::sync::Arc;
use std::time::{Duration, Instant};

use vesta_xmpp::hash::HashSet;
use vesta_xmpp::{BareJid, Flags, Jid, StanzaError, StanzaType};

use super::lane::Lane;
use crate::clock;
use crate::router::Router;
use crate::shard::delivery::{AckGuard, Arrived, Broadcast, STANZAS_MAX};

/// How long a stanza waits for its shard's leader before it comes back as an error. Its time stands still while a leader has it, and while
/// the leader that it came from is in doubt: the next one would see to it once more, behind what was sent later (P3).
const PATIENCE: Duration = Duration::from_secs(10);
/// How long what a room says waits. Those who miss a message find it in the archive, but nobody tells them later who has come or gone. Longer
/// than it takes to open a shard anew that has lost its majority.
const BROADCAST_PATIENCE: Duration = Duration::from_secs(120);
/// How many messages of rooms wait so long for one shard. Its next leader gets them all at once, and so may each client: one that is sent too
/// much loses its session.
const BROADCASTS_MAX: usize = STANZAS_MAX / 2;

/// A stanza that waits for, or is on its way to, the leader of its shard.
#[derive(Debug)]
pub struct Pending {
    /// The stanza.
    pub parcel: Parcel,
    /// Since when it waits for a leader; without meaning while one has it.
    since: Instant,
    /// For how long it had waited before.
    waited: Duration,
}

impl Pending {
    /// Something that has come just now.
    pub fn new(parcel: Parcel) -> Self {
        Self { parcel, since: clock::instant(), waited: Duration::ZERO }
    }

    fn has_waited(&self, time: Duration, now: Instant) -> bool {
        self.waited + now.saturating_duration_since(self.since) >= time
            && self.parcel.guard().origin_acts_for(PATIENCE, now)
    }

    fn waits_too_long(&self, now: Instant, is_crowded: bool) -> bool {
        let is_broadcast = matches!(self.parcel, Parcel::Broadcast(_));
        self.has_waited(if is_broadcast && !is_crowded { BROADCAST_PATIENCE } else { PATIENCE }, now)
    }

    /// The parcel as it goes to its leader, with somebody else to wait for it.
    pub fn for_leader(&self, guard: AckGuard) -> Parcel {
        match &self.parcel {
            Parcel::One(Arrived { stanza, ingress, .. }) => {
                Parcel::One(Arrived { stanza: stanza.clone(), ingress: *ingress, guard })
            }
            Parcel::Broadcast(Broadcast { stanza, recipients, term, .. }) => {
                let (stanza, recipients, term) = (stanza.clone(), recipients.clone(), *term);
                Parcel::Broadcast(Broadcast { stanza, recipients, guard, term })
            }
        }
    }

    /// It is on its way to a leader.
    pub fn leaves(mut self) -> Self {
        self.waited += clock::instant().saturating_duration_since(self.since);
        // Should it come back, nobody knows who of many has it.
        if let Parcel::Broadcast(broadcast) = &mut self.parcel {
            broadcast.mark_again();
        }
        self
    }

    /// It waits again. Nobody knows how much of it was done.
    pub fn comes_back(&mut self) {
        if let Parcel::One(Arrived { stanza, .. }) = &mut self.parcel {
            Arc::make_mut(stanza).flags.set(Flags::REPEATED);
        }
        self.since = clock::instant();
    }
}

/// What travels.
#[derive(Debug)]
pub enum Parcel {
    /// A stanza for one account.
    One(Arrived),
    /// A stanza for many.
    Broadcast(Broadcast),
}

impl Parcel {
    /// From whom to which account a message goes: in its order.
    fn way(&self) -> Option<(Jid, BareJid)> {
        match self {
            Parcel::One(Arrived { stanza, .. }) => Some((stanza.from.clone()?, stanza.to.as_ref()?.to_bare())),
            Parcel::Broadcast(_) => None,
        }
    }

    /// Whether a room passes on what somebody says, and not who comes or goes.
    fn is_broadcast_message(&self) -> bool {
        match self {
            Parcel::One(_) => false,
            Parcel::Broadcast(broadcast) => matches!(broadcast.stanza.kind, StanzaType::Message(_)),
        }
    }

    /// The ack guard of the frame that caused it.
    pub fn guard(&self) -> &AckGuard {
        match self {
            Parcel::One(arrived) => &arrived.guard,
            Parcel::Broadcast(broadcast) => &broadcast.guard,
        }
    }

    /// Who waits for it to be done.
    pub fn into_guard(self) -> AckGuard {
        match self {
            Parcel::One(arrived) => arrived.guard,
            Parcel::Broadcast(broadcast) => broadcast.guard,
        }
    }

    /// Nothing more is to be done about it.
    pub fn done(self) {
        self.into_guard().done();
    }

    /// It can't be done: a sender is told. Of many recipients some may have it; those who are left out see a gap, and not an error.
    pub fn fail(self, router: &Arc<Router>, error: &StanzaError) {
        match self {
            Parcel::One(arrived) => router.fail(arrived, error),
            Parcel::Broadcast(broadcast) => {
                tracing::warn!(%error, recipients = broadcast.recipients.len(), "broadcast dropped for some recipients; check `vesta ctl cluster status`");
                broadcast.guard.done();
            }
        }
    }
}

/// What rooms say waits on, but whoever has spoken waits no longer: returns what those are to be told by.
pub fn release(lane: &mut Lane<Pending>, now: Instant) -> Vec<AckGuard> {
    let late = lane.idle_mut().filter(|it| it.has_waited(PATIENCE, now));
    let guards = late.filter_map(|it| match &mut it.parcel {
        Parcel::Broadcast(broadcast) => Some(std::mem::take(&mut broadcast.guard)),
        Parcel::One(_) => None,
    });
    guards.filter(AckGuard::is_awaited).collect()
}

/// Takes out what has waited for too long, oldest first, with all that the same senders have sent to the same accounts since: it must not
/// come before what they may send again (P3). While a leader still has some of that, the rest waits for what becomes of it. `is_crowded`: so
/// much waits in all that rooms get no more time than others.
pub fn give_up(lane: &mut Lane<Pending>, now: Instant, is_crowded: bool) -> Vec<Pending> {
    let are_too_many = lane.idle().filter(|it| it.parcel.is_broadcast_message()).count() > BROADCASTS_MAX;
    let is_late =
        |it: &Pending| it.waits_too_long(now, is_crowded || (are_too_many && it.parcel.is_broadcast_message()));
    let late: Vec<_> = lane.idle().filter(|it| is_late(it)).map(|it| it.parcel.way()).collect();
    if late.is_empty() {
        return Vec::new();
    }
    let mut ways: HashSet<_> = late.into_iter().flatten().collect();
    for way in lane.in_flight().filter_map(|it| it.parcel.way()) {
        ways.remove(&way);
    }
    lane.take_if(|it| match it.parcel.way() {
        Some(way) => ways.contains(&way),
        None => is_late(it),
    })
}

#[cfg(test)]
mod tests {
    use vesta_wire::{NodeId, Term};
    use vesta_xmpp::{Envelope, MessageType, PresenceType};

    use super::super::lane::Place;
    use super::*;

    const VERONA: Place = Place { node: Some(NodeId(1)), term: Term(1) };

    fn from(name: &str, id: &str) -> Pending {
        let jid = |text: &str| Some(Jid::parse(text).expect("a JID"));
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
        (stanza.from, stanza.to) = (jid(&format!("{name}@example.com/phone")), jid("juliet@example.com"));
        stanza.id = Some(id.into());
        Pending::new(Parcel::One(Arrived { stanza: Arc::new(stanza), ingress: None, guard: AckGuard::none() }))
    }

    fn ids(pending: Vec<Pending>) -> Vec<String> {
        let id = |it: &Pending| match &it.parcel {
            Parcel::One(arrived) => arrived.stanza.id.as_deref().unwrap_or_default().to_owned(),
            Parcel::Broadcast(_) => panic!("there is none"),
        };
        pending.iter().map(id).collect()
    }

    #[test]
    fn what_is_given_up_leaves_nothing_of_its_sender_that_could_come_before_it() {
        let mut lane = Lane::default();
        for (number, (name, id)) in (1..).zip([("romeo", "1"), ("tybalt", "a"), ("romeo", "2"), ("tybalt", "b")]) {
            lane.sent(VERONA, number, from(name, id));
        }
        for refused in [1, 2, 4] {
            lane.refused(refused);
        }
        let now = clock::instant();
        assert_eq!(ids(give_up(&mut lane, now, false)), [""; 0]);
        let late = now + PATIENCE;
        assert_eq!(ids(give_up(&mut lane, late, false)), ["a", "b"], "Verona may yet take Romeo's second");
        lane.refused(3);
        lane.push(from("romeo", "3"));
        assert_eq!(ids(give_up(&mut lane, late, false)), ["1", "2", "3"]);
    }

    /// P3: the room may have got another one by the time that it comes, however soon that is.
    #[test]
    fn what_a_room_says_names_the_term_of_its_leader() {
        let stanza = Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Unavailable)));
        let broadcast = Broadcast { stanza, recipients: Arc::default(), guard: AckGuard::none(), term: Term(7) };
        let parcel = Pending::new(Parcel::Broadcast(broadcast)).for_leader(AckGuard::none());
        assert!(matches!(parcel, Parcel::Broadcast(Broadcast { term: Term(7), .. })), "{parcel:?}");
    }

    /// P7: as long as there is room for it, here and at the clients.
    #[test]
    fn what_rooms_say_waits_for_longer() {
        let of_room = |kind| {
            let (stanza, recipients, guard) = (Arc::new(Envelope::new(kind)), Arc::default(), AckGuard::none());
            Pending::new(Parcel::Broadcast(Broadcast { stanza, recipients, guard, term: Term(1) }))
        };
        let said = || of_room(StanzaType::Message(MessageType::Groupchat));
        let mut lane = Lane::default();
        lane.push(said());
        lane.push(from("romeo", "1"));
        let late = clock::instant() + PATIENCE;
        assert_eq!(ids(give_up(&mut lane, late, false)), ["1"]);
        assert_eq!(give_up(&mut lane, late, true).len(), 1);
        lane.push(said());
        assert_eq!(give_up(&mut lane, clock::instant() + BROADCAST_PATIENCE, false).len(), 1);
        lane.push(of_room(StanzaType::Presence(PresenceType::Unavailable)));
        (0..=BROADCASTS_MAX).for_each(|_| lane.push(said()));
        assert_eq!(give_up(&mut lane, clock::instant() + PATIENCE, false).len(), BROADCASTS_MAX + 1);
        assert_eq!(lane.pending(), 1, "who has gone is still to be told");
    }
}
