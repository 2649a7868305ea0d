//! One stanza to many sessions: what a room says.
//!
//! It goes to each shard once, with the names of all its recipients there, and from the shard's leader to each connection manager once. A
//! session whose account has nothing else to do gets it straight away; where events of the account are waiting or being worked at it goes
//! behind them, as every stanza does.
//!
//! What a room says waits for shards that nobody leads, and meanwhile the room itself may get another leader. Messages that come late are known
//! by their numbers; of presence that does nobody knows whether it still holds, so that the room is asked. What is said to somebody who
//! enters is shown all the same, before the answer: their client waits for it.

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

/// The leadership is over or in doubt: the stanza is for whoever leads next. Some may have it already.
#[derive(Debug)]
pub struct NotNow;

impl ShardLeader {
    /// Hands a stanza to its recipients.
    ///
    /// # Errors
    /// See [`NotNow`].
    pub fn broadcast(self: &Arc<Self>, broadcast: &Broadcast) -> Result<(), NotNow> {
        if self.queues.phase() != Phase::Open {
            return Err(NotNow);
        }
        let Broadcast { stanza, recipients, guard, term } = broadcast;
        let Some(sender) = self.out_of_date(stanza, *term) else { return self.show(stanza, recipients, guard) };
        // Where nobody would ask, presence is shown as it comes: mostly it is true still.
        let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
        let asks = is_presence && self.router.lanes.takes_questions(recipients.len());
        if stanza.flags.has(Flags::WELCOME) {
            self.show(&again(stanza.clone()), recipients, guard)?;
        } else if asks {
            // Not done before what was said earlier: somebody's entering would come again without their leaving.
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

    /// Whose presence or welcome it is, where it comes late from a leader of the room that is over. The next one may have told something newer
    /// (P3), and need not have told this.
    fn out_of_date<'a>(&self, stanza: &'a Envelope, term: Term) -> Option<&'a Jid> {
        let may_be = matches!(stanza.kind, StanzaType::Presence(_)) || stanza.flags.has(Flags::WELCOME);
        let sender = stanza.from.as_ref().filter(|_| may_be)?;
        let source = || shard_of(sender.bare_str(), self.router.shards());
        (term < self.router.leader(source()).term).then_some(sender)
    }
}
