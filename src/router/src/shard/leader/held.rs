//! Holds stanzas outside their account's queue while a plug-in inspects them.
//!
//! A held stanza keeps its ack guard, so its sender retransmits it if the leadership ends. The sender's later stanzas to the same bare
//! JID wait behind it (P3), and so does the end of its session. The managers' windows bound their number.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use vesta_engine::extension::{Decision, PendingDecision};
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{BareJid, Envelope, Jid, PresenceType, StanzaType};

use super::{ShardLeader, Work, run_inline};

/// Maps each sender and recipient to a token that is cancelled when their newest stanza under inspection is released.
type LastHeld = HashMap<Jid, HashMap<Option<BareJid>, Arc<CancellationToken>>>;

#[derive(Default)]
pub(super) struct HeldStanzas {
    /// The number of senders in `release_tokens`, so that other traffic takes no lock.
    senders: AtomicUsize,
    last_held: Mutex<LastHeld>,
}

impl HeldStanzas {
    /// The release tokens of the earlier stanzas that `stanza` must wait for. With `None`, returns all of the sender's tokens.
    fn predecessors(&self, sender: &Jid, stanza: Option<&Envelope>) -> Vec<Arc<CancellationToken>> {
        if self.senders.load(Ordering::Acquire) == 0 {
            return Vec::new();
        }
        let last_held = self.last_held.lock();
        let Some(last_held) = last_held.get(sender) else { return Vec::new() };
        // Unavailable presence without `to` leaves all rooms, so it waits for the stanzas to every recipient.
        let is_leaving = |it: &&Envelope| it.to.is_none() && it.kind == StanzaType::Presence(PresenceType::Unavailable);
        match stanza.filter(|it| !is_leaving(it)) {
            Some(stanza) => last_held.get(&stanza.to.as_ref().map(Jid::to_bare)).into_iter().cloned().collect(),
            None => last_held.values().cloned().collect(),
        }
    }

    fn add(&self, sender: &Jid, to: &Option<BareJid>) -> Arc<CancellationToken> {
        let (mut last_held, token) = (self.last_held.lock(), Arc::<CancellationToken>::default());
        last_held.entry(sender.clone()).or_default().insert(to.clone(), token.clone());
        self.senders.store(last_held.len(), Ordering::Release);
        token
    }

    fn release(&self, sender: &Jid, to: &Option<BareJid>, token: &Arc<CancellationToken>) {
        let mut last_held = self.last_held.lock();
        if let Some(own) = last_held.get_mut(sender).filter(|own| own.get(to).is_some_and(|it| Arc::ptr_eq(it, token)))
        {
            own.remove(to);
            if own.is_empty() {
                last_held.remove(sender);
            }
        }
        self.senders.store(last_held.len(), Ordering::Release);
        drop(last_held);
        token.cancel();
    }
}

impl ShardLeader {
    /// Calls `proceed` with the plug-ins' decision on a stanza that enters the cluster. The call is immediate, unless a plug-in inspects
    /// the stanza or is still inspecting an earlier one.
    pub fn inspect(
        self: &Arc<Self>,
        sender: &Jid,
        stanza: Arc<Envelope>,
        proceed: impl FnOnce(&Arc<Self>, &Jid, Decision) + Send + 'static,
    ) {
        let pending = self.router.engine().settings().inspector.clone().and_then(|it| it.inspect(&stanza));
        let predecessors = self.held.predecessors(sender, Some(&stanza));
        if pending.is_none() && predecessors.is_empty() {
            return proceed(self, sender, Decision::Pass(stanza));
        }
        let to = stanza.to.as_ref().map(Jid::to_bare);
        let pending: PendingDecision = pending.unwrap_or_else(|| Box::pin(std::future::ready(Decision::Pass(stanza))));
        self.hold(sender.clone(), to, predecessors, pending, proceed);
    }

    /// Submits a session's end once the plug-ins have decided on all its earlier stanzas.
    pub fn submit_after_held(self: &Arc<Self>, sender: &Jid, work: Work) {
        match self.held.predecessors(sender, None) {
            ahead if ahead.is_empty() => self.submit_or_refuse(sender, work),
            ahead => self.hold(sender.clone(), None, ahead, std::future::ready(work), Self::submit_or_refuse),
        }
    }

    fn hold<T: Send + 'static>(
        self: &Arc<Self>,
        sender: Jid,
        to: Option<BareJid>,
        ahead: Vec<Arc<CancellationToken>>,
        pending: impl Future<Output = T> + Send + 'static,
        proceed: impl FnOnce(&Arc<Self>, &Jid, T) + Send + 'static,
    ) {
        let (leader, token) = (self.clone(), self.held.add(&sender, &to));
        let task = async move {
            let waited = leader.state.ended.run_until_cancelled(async {
                let outcome = pending.await;
                for earlier in ahead {
                    earlier.cancelled().await;
                }
                outcome
            });
            if let Some(outcome) = waited.await.filter(|_| !leader.state.ended.is_cancelled()) {
                proceed(&leader, &sender, outcome);
            }
            leader.held.release(&sender, &to, &token);
        };
        // A rule decides without waiting, and needs no task.
        if let Some(rest) = run_inline(Box::pin(task)) {
            self.spawn(rest);
        }
    }
}
