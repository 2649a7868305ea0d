//! Brings completed writes from the store's threads back into the accounts' queues, in order.
//!
//! If the leadership ends first, an inbound stanza is forwarded to the next leader, which finds it in the store if it
//! was written. A client's frame is retransmitted.
//!
//! The channel needs no bound of its own: the store's queue and `vesta_engine::writes::PENDING_WRITES_PER_SENDER_MAX`
//! limit its contents.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use vesta_engine::store::Change;
use vesta_engine::{Account, StoreError, WriteContinuation};
use vesta_telemetry::Span;
use vesta_wire::forward::IngressId;
use vesta_xmpp::BareJid;

use super::{AccountEvent, ShardLeader, ShardPorts};
use crate::routing::{AckGuard, RoutedStanza};

/// A finished write to the message store, with the work that continues after it.
#[derive(Debug)]
pub struct CompletedWrite {
    pub continuation: WriteContinuation,
    pub outcome: Result<(), StoreError>,
    pub ingress: Option<IngressId>,
    pub guard: AckGuard,
}

impl CompletedWrite {
    /// The inbound stanza that caused the write, if any.
    pub fn into_routed_stanza(self) -> Option<RoutedStanza> {
        let stanza = self.continuation.inbound_stanza()?.clone();
        Some(RoutedStanza { stanza, ingress: self.ingress, guard: self.guard })
    }
}

/// A [`CompletedWrite`] on its way to its account's queue.
#[derive(Debug)]
struct Completion {
    account: BareJid,
    write: Box<CompletedWrite>,
    /// A copy of the changes, if the shard is draining and so must repeat a failed write.
    repeatable_changes: Option<Vec<Change>>,
}

/// A leader's state for writes to the store. The task that receives completions starts with the first write.
#[derive(Debug, Default)]
pub(super) struct StoreWrites {
    completions: OnceLock<mpsc::UnboundedSender<Completion>>,
    /// Whether the store is known to reject the writes of earlier leaders.
    has_fenced_earlier_leaders: AtomicBool,
}

impl ShardLeader {
    /// Waits until no write of an earlier leader can still arrive. A distributed store also needs a fence for each
    /// account's messages.
    pub async fn fence_earlier_leaders(&self) -> Result<(), StoreError> {
        let is_clustered = !self.router.config.is_single_node();
        if is_clustered && !self.store_writes.has_fenced_earlier_leaders.load(Ordering::Acquire) {
            self.router.store.advance_fence(self.state.fence).await?;
            self.store_writes.has_fenced_earlier_leaders.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Submits changes to the store. When the write completes, `continuation` returns to the account's queue as
    /// `AccountEvent::WriteCompleted`.
    pub fn store_messages(
        self: &Arc<Self>,
        account: &BareJid,
        changes: Vec<Change>,
        continuation: WriteContinuation,
        ingress: Option<IngressId>,
        guard: &AckGuard,
    ) {
        let sender = self.start_completion_task_once();
        // Weak, so that the store does not keep an ended leadership alive.
        let leader = Arc::downgrade(self);
        let runtime = Handle::current();
        let owner = account.clone();
        let guard = guard.clone();
        // An empty write gets no tracing span, because it only waits for the earlier writes to finish.
        let span = if changes.is_empty() { Span::default() } else { Span::child_of(guard.trace()) };
        let is_deferrable = continuation.is_deferrable();
        // A draining shard stores its sessions' messages before it ends them, so it must be able to repeat a failed
        // write.
        let repeatable_changes = self.drain.hides_sessions().then(|| changes.clone());
        let done = move |outcome: Result<(), StoreError>| {
            let error = outcome.as_ref().err().map(error_label);
            span.end("database write", error, &[]);
            let write = Box::new(CompletedWrite { continuation, outcome, ingress, guard });
            let completion = Completion { account: owner, write, repeatable_changes };
            // Sending fails once the leadership has ended. The write then goes to the next leader instead.
            if let Err(mpsc::error::SendError(Completion { write, .. })) = sender.send(completion)
                && let Some(leader) = leader.upgrade()
            {
                let _entered = runtime.enter();
                leader.forward_to_next_leader(AccountEvent::WriteCompleted(write));
            }
        };
        if is_deferrable {
            self.router.store.submit_deferrable(self.state.fence, account, changes, Box::new(done))
        } else {
            self.router.store.submit(self.state.fence, account, changes, Box::new(done))
        }
    }

    /// Returns the channel to `queue_completed_writes`. The first call spawns that task.
    fn start_completion_task_once(self: &Arc<Self>) -> mpsc::UnboundedSender<Completion> {
        let sender = self.store_writes.completions.get_or_init(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            self.spawn(queue_completed_writes(self.clone(), receiver));
            sender
        });
        sender.clone()
    }
}

/// The name of a store error in a tracing span.
fn error_label(error: &StoreError) -> &'static str {
    match error {
        StoreError::Fenced => "fenced",
        StoreError::Unavailable(_) => "unavailable",
        StoreError::Broken(_) => "refused",
    }
}

/// Queues completed writes until the leadership ends.
async fn queue_completed_writes(leader: Arc<ShardLeader>, mut receiver: mpsc::UnboundedReceiver<Completion>) {
    while let Some(Some(completion)) = leader.state.leadership_ended.run_until_cancelled(receiver.recv()).await {
        let Completion { account, mut write, repeatable_changes } = completion;
        if let Some(changes) = repeatable_changes {
            leader.retry_write(&account, &changes, &mut write.outcome).await;
        }
        leader.submit_or_refuse(&account, AccountEvent::WriteCompleted(write));
    }
    // The leadership has ended. Accept no further completions, and pass on those that are still in the channel.
    receiver.close();
    while let Some(Completion { account, write, .. }) = receiver.recv().await {
        leader.submit_or_refuse(&account, AccountEvent::WriteCompleted(write));
    }
}

/// Lets the engine continue after a write, and completes the ack guard unless a newer leader must repeat the work.
pub async fn process_completed_write(leader: &Arc<ShardLeader>, account: &mut Account, write: CompletedWrite) {
    let CompletedWrite { continuation, outcome, ingress, guard } = write;
    let stanza = continuation.inbound_stanza().cloned();
    let is_fenced = outcome == Err(StoreError::Fenced);
    let ports = ShardPorts::for_stanza(leader, &guard, ingress);
    leader.router.engine().handle_write_completed(account, continuation, outcome, &ports).await;
    let is_finished = ports.finish();
    if is_finished && !is_fenced {
        guard.mark_done();
        return;
    }
    // The stanza needs a newer leader. Retry it here if it was routed within this process, because no sender would
    // retransmit it.
    if let Some(stanza) = stanza
        && !guard.will_be_retransmitted()
    {
        leader.retry(&account.jid, AccountEvent::Inbound(RoutedStanza { stanza, ingress, guard }));
    }
}
