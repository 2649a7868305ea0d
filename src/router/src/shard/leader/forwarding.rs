//! What a leadership does not do itself. Where it is over, its events go to whoever can do something about them, and what its sessions
//! were never sent goes after them; where an account's queue is full, whoever has asked is told.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::{DomainKind, SessionKey};
use vesta_wire::attach::ToManager;
use vesta_wire::ids::shard_of;
use vesta_xmpp::{Flags, Jid, PresenceType, StanzaType};

use super::{ShardLeader, Work, overloaded};
use crate::links::parcel::Parcel;
use crate::shard::delivery::{AckGuard, Arrived, Unconfirmed, again};
use crate::shard::failover::Event;

impl ShardLeader {
    /// The leadership is over: an event goes to whoever can do something about it.
    pub fn forward_to_next_leader(&self, work: Work) {
        match work {
            // Dropped undone, it is refused: its lane takes it to the next leader, in order with what is behind it.
            Work::Inbound(arrived) if arrived.guard.comes_again() => {}
            Work::Inbound(arrived) => self.pass(arrived),
            Work::Logged(durable) => {
                if let Some(arrived) = durable.into_arrived() {
                    self.forward_to_next_leader(Work::Inbound(arrived));
                }
            }
            // Dropped undone: the manager sends both to the next leader. A lost manager's session ends there too.
            Work::Outbound { .. } | Work::Rejected { .. } | Work::MakeResumable { .. } | Work::StreamEnded { .. } => {}
            Work::Failover(Event::Resume { resume, .. }) => {
                self.router.redirect(self.shard, &resume.manager, resume.request)
            }
            // The next leader learns of these from the managers and from the replicated state.
            Work::Failover(_) | Work::Unknown { .. } => {}
            // The next leader asks for whom something waits.
            Work::FlushOffline | Work::Timer(_) => {}
            Work::Bind { manager, request, .. } | Work::Register { manager, request, .. } => {
                self.router.redirect(self.shard, &manager, request);
            }
            // The next leader finds the session departed and tells its contacts. What others were handed they have, or answer for.
            Work::Ended { undelivered, .. } => {
                let is_message = |it: &Unconfirmed| matches!(it.stanza.kind, StanzaType::Message(_));
                for Unconfirmed { stanza, guard, others } in undelivered.into_iter().filter(is_message) {
                    if guard.is_awaited() {
                        self.router.return_undone(self.shard, stanza, guard);
                    } else if others == 0 && stanza.to.is_some() {
                        self.pass(Arrived { stanza: again(stanza), ingress: None, guard });
                    }
                }
            }
            // The stream must end (T20); the next leader finds that nobody announces its session.
            Work::Close { session, epoch, error } => {
                let key = SessionKey { number: session, epoch: epoch.0 };
                let manager = self.state.read(|state| state.record(key).map(|record| record.manager.clone()));
                if let Some(link) = manager.and_then(|manager| self.router.managers.link(&manager)) {
                    link.close(self.shard, key, error);
                }
            }
            // The dropped sender tells the administrator.
            Work::Administer { .. } => {}
        }
    }

    /// Answers an event that found its account's queue full.
    pub fn refuse(&self, work: Work) {
        self.router.metrics.refused(match work {
            Work::Inbound(arrived) => {
                self.router.fail(arrived, &overloaded());
                "stanza"
            }
            Work::Bind { manager, request, .. } => {
                manager.send(ToManager::Bound { request, result: Err(overloaded()) });
                "bind"
            }
            Work::Register { manager, request, stanza } => {
                if let Some(stanza) = stanza.error(&overloaded()) {
                    manager.send(ToManager::Registered { request, stanza: Arc::new(stanza) });
                }
                "register"
            }
            // The manager asks again a little later.
            Work::Failover(Event::Resume { resume, .. }) => {
                self.router.redirect(self.shard, &resume.manager, resume.request);
                "resume"
            }
            // The dropped sender tells the administrator.
            Work::Administer { .. } => "administer",
            // Tried again with the next sweep. The others are never refused.
            Work::StreamEnded { .. }
            | Work::Outbound { .. }
            | Work::Logged(_)
            | Work::Rejected { .. }
            | Work::MakeResumable { .. }
            | Work::Failover(_)
            | Work::Unknown { .. }
            | Work::FlushOffline
            | Work::Timer(_)
            | Work::Close { .. }
            | Work::Ended { .. } => "session",
        });
    }

    /// What a session was never sent is sent after it, to the next leader: to its full JID, since other sessions have it already.
    pub(super) fn send_after(&self, key: SessionKey, stanzas: Vec<Unconfirmed>) {
        let Some(session) = self.state.session(key) else { return };
        let mut asked = BTreeSet::new();
        // A push without `from` is of the leader's own making: it is made anew when the roster is read again.
        for Unconfirmed { stanza, guard, .. } in stanzas.into_iter().filter(|it| it.stanza.from.is_some()) {
            // A copy (XEP-0280) is made anew when its message comes again.
            let is_welcome = stanza.flags.has(Flags::WELCOME);
            if guard.is_awaited() && (is_welcome || !stanza.flags.has(Flags::COPY)) {
                self.router.return_undone(self.shard, stanza, guard);
                continue;
            }
            match stanza.kind {
                StanzaType::Presence(PresenceType::Available | PresenceType::Unavailable) => {
                    asked.extend(stanza.from.as_ref().map(|from| self.who_tells(from)));
                    if !is_welcome {
                        continue;
                    }
                }
                StanzaType::Presence(PresenceType::Error) | StanzaType::Message(_) | StanzaType::Iq(_) => {}
                // A subscription stanza would change the roster once more, whatever has happened since.
                StanzaType::Presence(_) => continue,
            }
            let stanza = Arc::new(Arc::unwrap_or_clone(stanza).with_to(session.jid.clone()));
            // Dropped undone where another router has it sent again.
            let guard = if guard.session_frame().is_some() { guard } else { AckGuard::none() };
            // Its manager may have it all the same: where the link was lost, nobody has said so.
            self.router.lanes.push_left(self.shard, Arrived { stanza: again(stanza), ingress: None, guard });
        }
        // Presence may be out of date by now: its senders are asked for what is true (RFC 6121 §4.3).
        asked.into_iter().for_each(|sender| self.router.probe(session.jid.clone(), sender));
    }

    /// The leadership was cut off. Of presence and subscriptions that it could not send, the next leader has told long ago, and perhaps the
    /// opposite since; unlike a message, nobody would know them for old. They are dropped undone, so that what nobody has told yet comes again.
    pub(super) fn take_back_presence(&self) {
        let shards = self.router.shards();
        self.router.lanes.discard(|Arrived { stanza, guard, .. }| {
            let StanzaType::Presence(kind) = stanza.kind else { return false };
            let is_own = stanza.from.as_ref().is_some_and(|from| shard_of(from.bare_str(), shards) == self.shard);
            // Of a session's end the next leader tells unasked.
            guard.is_left_to_others() || (is_own && (guard.is_awaited() || kind == PresenceType::Unavailable))
        });
    }

    /// Who is to be asked for the presence of a resource: its account, which tells of all of them, or the occupant of a room.
    fn who_tells(&self, sender: &Jid) -> Jid {
        match self.router.routes.kind(sender.domain()) {
            Some(DomainKind::Service) => sender.clone(),
            _ => sender.to_bare().into(),
        }
    }

    fn pass(&self, arrived: Arrived) {
        self.router.forward(self.shard, Parcel::One(arrived));
    }
}
