//! Fan-out: one stanza to many sessions.
//!
//! A broadcast goes once to each shard, and from there once to each connection manager. A session gets it directly if
//! its account is idle and its filters allow that. Otherwise it becomes an event of the account.
//!
//! A broadcast may wait for a leaderless shard while its source gets a new leader. Late messages are recognised by
//! their ids. Late presence may be out of date, so the source is probed instead. A join sequence is delivered anyway,
//! because the client waits for it.

use std::sync::Arc;

use smallvec::SmallVec;
use vesta_engine::SessionKey;
use vesta_wire::Term;
use vesta_wire::ids::shard_of;
use vesta_xmpp::{Envelope, Flags, Jid, StanzaType};

use super::queues::Phase;
use super::{ShardLeader, Work};
use crate::shard::delivery::{AckGuard, Arrived, Broadcast, again};
use crate::shard::state::ShardState;

/// The leadership has ended or is suspended. The next leader gets the broadcast, which some sessions may have already.
#[derive(Debug)]
pub struct NotNow;

impl ShardLeader {
    pub fn broadcast(self: &Arc<Self>, broadcast: &Broadcast) -> Result<(), NotNow> {
        if self.queues.phase() != Phase::Open {
            return Err(NotNow);
        }
        let Broadcast { stanza, recipients, guard, term } = broadcast;
        let Some(sender) = self.out_of_date(stanza, *term) else { return self.show(stanza, recipients, guard) };
        // Without capacity for probes the presence is delivered, because it is usually still true.
        let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
        let asks = is_presence && self.router.lanes.takes_questions(recipients.len());
        if stanza.flags.has(Flags::WELCOME) {
            self.show(&again(stanza.clone()), recipients, guard)?;
        } else if asks {
            // Waits for earlier stanzas, or a join could be retransmitted without the leave that followed it.
            let sessions = self.sessions_of(recipients).into_iter().flatten();
            sessions.for_each(|key| self.delivery.await_last(key.number, guard));
        } else {
            self.show(stanza, recipients, guard)?;
        }
        if asks {
            recipients.iter().for_each(|recipient| self.router.probe(recipient.clone(), sender.clone()));
        }
        Ok(())
    }

    fn show(self: &Arc<Self>, stanza: &Arc<Envelope>, recipients: &[Jid], guard: &AckGuard) -> Result<(), NotNow> {
        let mut straight: SmallVec<[SessionKey; 16]> = SmallVec::new();
        let mut behind: SmallVec<[&Jid; 4]> = SmallVec::new();
        for (recipient, key) in recipients.iter().zip(self.sessions_of(recipients)) {
            match key.filter(|_| {
                self.queues.may_bypass(recipient.bare_str(), |it| self.router.engine.admits_broadcast(it, stanza))
            }) {
                Some(key) => straight.push(key),
                None => behind.push(recipient),
            }
        }
        if !self.deliver(&straight, stanza, guard) {
            return Err(NotNow);
        }
        for recipient in behind {
            let stanza = Arc::new(Envelope::clone(stanza).with_to(recipient.clone()));
            let arrived = Arrived { stanza, ingress: None, guard: guard.clone() };
            self.submit_or_refuse(recipient, Work::Inbound(arrived));
        }
        Ok(())
    }

    fn sessions_of(&self, recipients: &[Jid]) -> Vec<Option<SessionKey>> {
        let key = |state: &ShardState, jid| state.with_jid(jid).map(|record| record.session.key);
        self.state.read(|state| recipients.iter().map(|jid| key(state, jid)).collect())
    }

    /// The sender of a presence or join sequence that comes from an earlier leader of its source, and may be out of
    /// date (P3).
    fn out_of_date<'a>(&self, stanza: &'a Envelope, term: Term) -> Option<&'a Jid> {
        let may_be = matches!(stanza.kind, StanzaType::Presence(_)) || stanza.flags.has(Flags::WELCOME);
        let sender = stanza.from.as_ref().filter(|_| may_be)?;
        let source = || shard_of(sender.bare_str(), self.router.shards());
        (term < self.router.leader(source()).term).then_some(sender)
    }
}
