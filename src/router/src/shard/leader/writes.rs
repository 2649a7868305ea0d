//! From the store back into the queues: what an account's log was to take is durable, or can't be.
//!
//! The store says so on a thread of its own, for many accounts at a time. One task of the leadership takes all that is said and puts it
//! into the queues, in order. Should the leadership end before, a stanza to the account goes to the next leader, who finds it in the log
//! if it got there; a client's frame stays undone and comes again.
//!
//! The channel needs no bound of its own: what is on its way through it was in the store's queue, which has one, and the engine lets
//! no more than some thousand entries of an account be under way (`vesta_engine::writes::WRITES_MAX`).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use vesta_engine::store::Change;
use vesta_engine::{Account, Logged, StoreError};
use vesta_telemetry::Span;
use vesta_wire::forward::IngressId;
use vesta_xmpp::BareJid;

use super::{ShardLeader, ShardPorts, Work};
use crate::shard::delivery::{AckGuard, Arrived};

/// What the store has said of changes that it was handed.
#[derive(Debug)]
pub struct Durable {
    /// What follows.
    pub logged: Logged,
    /// Whether they are durable.
    pub outcome: Result<(), StoreError>,
    /// Where the stanza came into the cluster.
    pub ingress: Option<IngressId>,
    /// Who waits for it.
    pub guard: AckGuard,
}

impl Durable {
    /// The stanza to the account, as it came; `None` where there is none.
    pub fn into_arrived(self) -> Option<Arrived> {
        let stanza = self.logged.inbound()?.clone();
        Some(Arrived { stanza, ingress: self.ingress, guard: self.guard })
    }
}

/// The way from the store's threads. Its task runs from the first entry on.
#[derive(Debug, Default)]
pub(super) struct Writes {
    completions: OnceLock<mpsc::UnboundedSender<(BareJid, Box<Durable>)>>,
    /// Whether the store is known to reject the writes of earlier leaders.
    has_fenced: AtomicBool,
}

impl ShardLeader {
    /// Waits until no write of an earlier leader can still arrive.
    pub async fn fence_off(&self, account: &BareJid) -> Result<(), StoreError> {
        if !self.router.config.is_alone() && !self.writes.has_fenced.load(Ordering::Acquire) {
            self.router.store.log_state(self.state.fence, account, 0).await?;
            self.writes.has_fenced.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Hands changes to the store; see [`vesta_engine::Ports::log`].
    pub fn log(
        self: &Arc<Self>,
        account: &BareJid,
        changes: Vec<Change>,
        logged: Logged,
        ingress: Option<IngressId>,
        guard: &AckGuard,
    ) {
        let sender = self.writes.completions.get_or_init(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            self.spawn(run(self.clone(), receiver));
            sender
        });
        // Weak: the store must not keep a leadership alive that has ended.
        let (sender, leader, runtime) = (sender.clone(), Arc::downgrade(self), Handle::current());
        let (owner, guard) = (account.clone(), guard.clone());
        // Without changes, the store only keeps the order of earlier writes.
        let span = if changes.is_empty() { Span::default() } else { Span::child_of(guard.trace()) };
        let done = move |outcome: Result<(), StoreError>| {
            let error = outcome.as_ref().err().map(|error| match error {
                StoreError::Fenced => "fenced",
                StoreError::Unavailable(_) => "unavailable",
                StoreError::Broken(_) => "refused",
            });
            span.end("database write", error, &[]);
            let durable = Box::new(Durable { logged, outcome, ingress, guard });
            if let Err(mpsc::error::SendError((_, durable))) = sender.send((owner, durable))
                && let Some(leader) = leader.upgrade()
            {
                let _entered = runtime.enter();
                leader.forward_to_next_leader(Work::Logged(durable));
            }
        };
        self.router.store.submit(self.state.fence, account, changes, Box::new(done));
    }
}

/// Puts what the store says into the queues, until the leadership is over.
async fn run(leader: Arc<ShardLeader>, mut receiver: mpsc::UnboundedReceiver<(BareJid, Box<Durable>)>) {
    while let Some(Some((account, durable))) = leader.state.over.run_until_cancelled(receiver.recv()).await {
        leader.submit_or_refuse(&account, Work::Logged(durable));
    }
    receiver.close();
    while let Some((account, durable)) = receiver.recv().await {
        leader.submit_or_refuse(&account, Work::Logged(durable));
    }
}

/// Processes what the store has said.
pub async fn logged(leader: &Arc<ShardLeader>, account: &mut Account, durable: Durable) {
    let Durable { logged, outcome, ingress, guard } = durable;
    let stanza = logged.inbound().cloned();
    let is_fenced = outcome == Err(StoreError::Fenced);
    let ports = ShardPorts::of_stanza(leader, &guard, ingress);
    leader.router.engine.logged(account, logged, outcome, &ports).await;
    if ports.finish() && !is_fenced {
        return guard.done();
    }
    // A newer leader sees to it. One that was only sent within this process would not come again by itself.
    if let Some(stanza) = stanza.filter(|_| !guard.comes_again()) {
        leader.retry(&account.jid, Work::Inbound(Arrived { stanza, ingress, guard }));
    }
}
