//! Connects a shard's leader to its [queues for other servers and components](crate::federation), and routes those
//! peers' stanzas.

use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use vesta_engine::extension::Decision;
use vesta_engine::message_store::DedupHash;
use vesta_engine::outcome::{Report, has_outcome};
use vesta_engine::replay::{IdRange, Page};
use vesta_engine::{DomainKind, StoreError};
use vesta_telemetry::{Span, Trace};
use vesta_wire::forward::IngressId;
use vesta_wire::peers::{PeerCall, PeerReply};
use vesta_xmpp::{BareJid, Envelope, Jid};

use super::frames::with_dedup_key;
use super::{AccountEvent, ShardLeader};
use crate::federation::{Batch, PeerQueueLeader, PeerQueues, PendingManagerCall};
use crate::routing::{AckGuard, RoutedStanza};

/// Begins the trace of a message that does not come from a client, and returns its root span.
pub(super) fn begin_trace(message: &Envelope) -> Span {
    let addresses = message.from.iter().chain(&message.to);
    Span::root(addresses.fold(Trace::begin(), |trace, address| trace.sample_if_traced(address.bare_str())))
}

impl PeerQueueLeader for ShardLeader {
    fn peer_queues(&self) -> &PeerQueues {
        &self.peers
    }

    fn run_task(&self, task: BoxFuture<'static, ()>) {
        self.spawn(task);
    }

    fn quorum_held_since(&self) -> Instant {
        *self.lifecycle.has_quorum_since.lock()
    }

    fn dedup_key_of(&self, ingress: IngressId) -> DedupHash {
        self.ingress_dedup_key(ingress)
    }

    fn await_earlier_writes(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(self.fence_earlier_leaders())
    }

    fn read_page(self: Arc<Self>, room: &BareJid, range: IdRange) -> BoxFuture<'_, Result<Page, StoreError>> {
        // Calls the inherent method of the same name.
        Box::pin(async move { ShardLeader::read_page(&self, room, range).await })
    }

    fn retry_later(self: Arc<Self>, queue: &BareJid, arrived: RoutedStanza) {
        self.retry(queue, AccountEvent::Inbound(arrived));
    }

    fn forward_to_next_leader(&self, arrived: RoutedStanza) {
        // Calls the inherent method of the same name, which takes any event of an account.
        let event = AccountEvent::Inbound(arrived);
        self.forward_to_next_leader(event);
    }
}

impl ShardLeader {
    /// This leader as the trait object on which the federation code is implemented.
    pub fn as_federation_leadership(self: &Arc<Self>) -> Arc<dyn PeerQueueLeader> {
        self.clone()
    }

    /// Serves a connection manager's call about the peer whose queue has the address `queue`.
    pub fn handle_peer_call(self: &Arc<Self>, queue: &BareJid, caller: PendingManagerCall, call: PeerCall) {
        // The federation code answers every call itself, except one that submits stanzas. It returns those for routing.
        let submission = self.as_federation_leadership().serve_manager_call(queue, caller, call);
        if let Some((caller, stanzas)) = submission {
            self.receive_from_peer(caller, stanzas);
        }
    }

    /// Acts on the plug-ins' decision about a peer's stanza: routes the stanza, or else the plug-in's answer, if any.
    fn route_inspected_peer_stanza(&self, decision: Decision, ingress: IngressId, guard: AckGuard) {
        match decision {
            Decision::Pass(stanza) => {
                let stanza = with_dedup_key(&self.router, stanza, ingress);
                self.router.route(RoutedStanza { stanza, ingress: Some(ingress), guard });
            }
            Decision::Stop(answer) => {
                if let Some(answer) = answer {
                    self.router.send_generated(answer);
                }
                guard.mark_done();
            }
        }
    }

    /// Routes a batch of stanzas from another server or a component, and replies when all of them are processed.
    fn receive_from_peer(self: &Arc<Self>, caller: PendingManagerCall, stanzas: Batch) {
        if self.is_draining() {
            return caller.redirect(&self.peers);
        }
        let (done, completion) = oneshot::channel();
        // Each stanza gets a clone of this guard. `completion` succeeds once the guard and all its clones are done.
        let batch_guard = AckGuard::for_peer(self, done);
        let engine = self.router.engine().clone();
        self.router.metrics.peers.count_stanzas("received", stanzas.len());
        for (ingress, stanza) in stanzas {
            // The domain may have been denied since its stream began.
            let is_peer = |from: &Jid| {
                matches!(engine.routes().kind(from.domain()), Some(DomainKind::Remote | DomainKind::Component))
            };
            let Some(sender) = stanza.from.clone().filter(is_peer) else {
                // When the manager refuses a peer's stanza, it creates the error reply itself and submits it here. That
                // reply is from the local recipient and to the peer. Any other stanza not from a peer is dropped.
                let is_error_for_peer = stanza.kind.is_error() && stanza.to.as_ref().is_some_and(is_peer);
                if is_error_for_peer {
                    self.router.report_error_response(&stanza, Report::First);
                    self.router.send_generated(stanza);
                }
                continue;
            };
            // An error for a room answers one of its copies, which have no outcome.
            if stanza.kind.is_error() && stanza.to.as_ref().is_some_and(|to| engine.routes().is_host(to.domain())) {
                self.router.report_error_response(&stanza, Report::Revision);
            }
            let guard = if has_outcome(&stanza, || true) {
                batch_guard.clone_with_span(begin_trace(&stanza))
            } else {
                batch_guard.clone()
            };
            self.inspect_stanza(&sender, stanza, guard, move |leader, _, decision, guard| {
                leader.route_inspected_peer_stanza(decision, ingress, guard);
            });
        }
        // This ends only the work of the loop above. The stanzas' clones keep the batch pending.
        batch_guard.mark_done();
        let leader = self.clone();
        self.spawn(async move {
            match leader.state.leadership_ended.run_until_cancelled(completion).await {
                Some(Ok(())) => caller.reply(PeerReply::default()),
                // The leadership has ended, or a guard was dropped unfinished. The manager must submit the batch again.
                _ => caller.redirect(&leader.peers),
            }
        });
    }
}
