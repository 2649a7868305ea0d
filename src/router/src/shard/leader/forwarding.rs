//! Forwards an ended leadership's events and unsent stanzas to the next leader, and refuses events at a full queue.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::{DomainKind, SessionKey};
use vesta_wire::attach::ToManager;
use vesta_wire::ids::shard_of;
use vesta_xmpp::{Flags, Jid, PresenceType, StanzaType};

use super::{ShardLeader, Work};
use crate::routing::overloaded;
use crate::routing::queued::Forward;
use crate::routing::{AckGuard, Arrived, again};
use crate::shard::delivery::Unconfirmed;
use crate::shard::failover::Event;

impl ShardLeader {
    pub fn forward_to_next_leader(&self, work: Work) {
        match work {
            // Dropping the guard makes the lane retransmit it, in order.
            Work::Inbound(arrived) if arrived.guard.comes_again() => {}
            Work::Inbound(arrived) => self.pass(arrived),
            Work::Logged(durable) => {
                if let Some(arrived) = durable.into_arrived() {
                    self.forward_to_next_leader(Work::Inbound(arrived));
                }
            }
            // The manager retransmits these to the next leader.
            Work::Outbound { .. } | Work::Rejected { .. } | Work::MakeResumable { .. } | Work::StreamEnded { .. } => {}
            Work::Failover(Event::Resume { resume, .. }) => {
                self.router.redirect(self.shard, &resume.manager, resume.request)
            }
            // The next leader learns of these from the managers and from the replicated state.
            Work::Failover(_) | Work::Unknown { .. } => {}
            // The next leader looks for offline messages itself. Timers end with the leadership.
            Work::FlushOffline | Work::Timer(_) => {}
            Work::Admit { manager, request, .. }
            | Work::Bind { manager, request, .. }
            | Work::Register { manager, request, .. } => {
                self.router.redirect(self.shard, &manager, request);
            }
            // The next leader finds the session departed and tells its contacts. Shared messages stay with the other
            // sessions.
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
            // The stream must end (T20). The next leader then finds the session unannounced.
            Work::Close { session, epoch, error } => {
                let key = SessionKey { number: session, epoch: epoch.0 };
                let manager = self.state.read(|state| state.record(key).map(|record| record.manager.clone()));
                if let Some(link) = manager.and_then(|manager| self.router.managers.link(&manager)) {
                    link.close(self.shard, key, error);
                }
            }
            // Dropping the reply channel reports the failure to the administrator.
            Work::Administer { .. } => {}
        }
    }

    /// Rejects an event because its account's queue is full.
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
            Work::Admit { manager, request, .. } => {
                self.router.send_verdict(&manager, request, crate::routing::UNAVAILABLE, None);
                "login"
            }
            Work::Register { manager, request, stanza } => {
                if let Some(stanza) = stanza.error(&overloaded()) {
                    manager.send(ToManager::Registered { request, stanza: Arc::new(stanza) });
                }
                "register"
            }
            // The redirect makes the manager retry shortly.
            Work::Failover(Event::Resume { resume, .. }) => {
                self.router.redirect(self.shard, &resume.manager, resume.request);
                "resume"
            }
            // Dropping the reply channel reports the failure to the administrator.
            Work::Administer { .. } => "administer",
            // The next sweep retries a lost session. The others are never refused.
            _ => "session",
        });
    }

    /// Sends a session's unsent stanzas to the next leader, addressed to its full JID because other sessions have them.
    pub(super) fn send_after(&self, key: SessionKey, stanzas: Vec<Unconfirmed>) {
        let Some(session) = self.state.session(key) else { return };
        let mut asked = BTreeSet::new();
        // A push without `from` is dropped. The client gets the change when it next reads the roster.
        for Unconfirmed { stanza, guard, .. } in stanzas.into_iter().filter(|it| it.stanza.from.is_some()) {
            // A copy is made again when its message is retransmitted.
            let is_welcome = stanza.flags.has(Flags::JOIN_RESPONSE);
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
                // Routing a subscription stanza again would change the roster again.
                StanzaType::Presence(_) => continue,
            }
            let stanza = Arc::new(Arc::unwrap_or_clone(stanza).with_to(session.jid.clone()));
            // Otherwise the guard is dropped, so that the other router retransmits.
            let guard = if guard.session_frame().is_some() { guard } else { AckGuard::none() };
            // The manager may have it already, if its link was lost.
            self.router.lanes.push_left(self.shard, Arrived { stanza: again(stanza), ingress: None, guard });
        }
        // Presence may be out of date, so its senders are probed (RFC 6121 §4.3).
        asked.into_iter().for_each(|sender| self.router.probe(session.jid.clone(), sender));
    }

    /// Discards a partitioned leader's unsent presence, which the next leader may have superseded. Dropping the guards makes senders
    /// retransmit the presence that is still needed.
    pub(super) fn take_back_presence(&self) {
        let shards = self.router.shards();
        self.router.lanes.discard(|Arrived { stanza, guard, .. }| {
            let StanzaType::Presence(kind) = stanza.kind else { return false };
            let is_own = stanza.from.as_ref().is_some_and(|from| shard_of(from.bare_str(), shards) == self.shard);
            // The next leader reports ended sessions itself.
            guard.is_left_to_others() || (is_own && (guard.is_awaited() || kind == PresenceType::Unavailable))
        });
    }

    /// The JID to probe for a sender's presence: the bare JID of an account, or the full JID within a service.
    fn who_tells(&self, sender: &Jid) -> Jid {
        match self.router.engine().routes().kind(sender.domain()) {
            Some(DomainKind::Service) => sender.clone(),
            _ => sender.to_bare().into(),
        }
    }

    fn pass(&self, arrived: Arrived) {
        self.router.forward(self.shard, Forward::One(arrived));
    }
}
