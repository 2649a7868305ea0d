//! Serves the links of routers that forward stanzas to this one.
//!
//! This router is the *owner* of the shards that it leads. It passes each forwarded stanza to its shard's leader, and
//! replies `Done`, `Failed` or `NotLeader`. After `NotLeader`, the sending router retransmits the stanza.

use std::pin::pin;
use std::sync::Arc;

use tokio::sync::mpsc;
use vesta_wire::attach::{Leader, OLDEST_SUPPORTED_VERSION};
use vesta_wire::forward::{BroadcastPart, FromOwner, ToOwner};
use vesta_wire::ids::shard_of;
use vesta_wire::link::OwnerLink;
use vesta_wire::pacing::Pacing;
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, StanzaError, StanzaType};

use crate::router::Router;
use crate::routing::account_overloaded_error;
use crate::routing::forward_replies::ForwardReplies;
use crate::routing::{AckGuard, Broadcast, RoutedStanza};
use crate::shard::leader::{AccountEvent, ShardLeader, SubmitError};
use crate::time_slice::TimeSlice;

const FRAMES_PER_READ: usize = 256;

/// Serves one link of another router until it closes. `peer` is the name in that router's certificate.
pub async fn serve(router: Arc<Router>, mut link: OwnerLink, peer: Option<String>) {
    let Some(ToOwner::Hello { node, version, layout }) = link.receiver.recv().await else {
        tracing::warn!(?peer, "closing a router's link that did not begin with a hello frame");
        return;
    };
    if version < OLDEST_SUPPORTED_VERSION {
        tracing::error!(%node, ?peer, version, "refused a router whose version is too old; upgrade it");
        return;
    }
    if layout != router.layout_generation() {
        return tracing::debug!(%node, "refused a router's link, because only one side has applied a resharding");
    }
    tracing::info!(%node, ?peer, version, "router linked");
    let core = router.core.clone();
    let replies = ForwardReplies::new(move |shard| core.leader(shard));
    let writer = write_replies(&replies, &link.sender);
    let reader = read_frames(&router, &replies, node, layout, &mut link.receiver);
    tokio::select! {
        () = writer => {}
        () = reader => {}
    }
    tracing::info!(%node, "router unlinked");
}

/// Sends the replies to the other router, until the link closes.
async fn write_replies(replies: &Arc<ForwardReplies>, sender: &mpsc::Sender<FromOwner>) {
    let mut pacing = Pacing::default();
    loop {
        for answer in replies.next_batch(&mut pacing).await {
            if sender.send(answer).await.is_err() {
                return;
            }
        }
    }
}

/// Handles the frames of `node`, until the link closes or a resharding replaces the layout of generation `layout`.
async fn read_frames(
    router: &Arc<Router>,
    replies: &Arc<ForwardReplies>,
    node: NodeId,
    layout: u64,
    receiver: &mut mpsc::Receiver<ToOwner>,
) {
    let mut frames = Vec::with_capacity(FRAMES_PER_READ);
    let mut slice = TimeSlice::default();
    while slice.track(pin!(receiver.recv_many(&mut frames, FRAMES_PER_READ))).await > 0 {
        for frame in frames.drain(..) {
            if layout != router.layout_generation() {
                return;
            }
            handle_frame(router, replies, node, frame);
            slice.yield_if_expired().await;
        }
    }
}

/// Submits a forwarded stanza or broadcast to the local leaders. A dropped ack guard refuses its request.
fn handle_frame(router: &Arc<Router>, replies: &Arc<ForwardReplies>, node: NodeId, frame: ToOwner) {
    let ToOwner::Stanza {
        request_number,
        shard,
        ingress,
        starts_retransmission,
        stanza,
        recipients,
        term,
        trace,
        further_parts,
    } = frame
    else {
        return;
    };
    let failed = |error: StanzaError| replies.send(FromOwner::Failed { request_number, error });
    let Some(to) = router.engine().recipient(&stanza) else {
        // Without a routable `to` address, the frame must be a broadcast, which lists its recipients.
        if recipients.is_empty() {
            return failed(Condition::BadRequest.into());
        }
        learn_leader(router, node, &stanza, term);
        let parts = std::iter::once(BroadcastPart { shard, starts_retransmission, recipients }).chain(further_parts);
        // The parts have consecutive request numbers, and each gets its own reply.
        for (part, number) in parts.zip(request_number..=u64::MAX) {
            let guard = AckGuard::for_router(replies, number, part.shard, trace);
            let broadcast = Broadcast { stanza: stanza.clone(), recipients: part.recipients.into(), guard, term };
            let Some(leader) = accepting_leader(router, replies, part.shard, part.starts_retransmission) else {
                continue;
            };
            let outcome = leader.broadcast(&broadcast);
            if outcome.is_ok() {
                broadcast.guard.mark_done();
            }
        }
        return;
    };
    let guard = AckGuard::for_router(replies, request_number, shard, trace);
    let Some(leader) = accepting_leader(router, replies, shard, starts_retransmission) else { return };
    match leader.submit(&to, AccountEvent::Inbound(RoutedStanza { stanza, ingress, guard })) {
        // If the leadership has ended, the event is dropped with its guard, which replies `NotLeader`.
        Ok(()) | Err(SubmitError::LeadershipEnded(_)) => {}
        // The sending router bounces the stanza, as the response to the client's frame.
        Err(SubmitError::QueueFull(work)) => {
            router.metrics.count_refused_event("stanza");
            failed(account_overloaded_error());
            if let AccountEvent::Inbound(arrived) = *work {
                arrived.guard.record_error(Condition::ResourceConstraint);
                arrived.guard.mark_done();
            }
        }
    }
}

/// The local leader that takes a frame for `shard`. `None` if this router does not lead the shard, or if the link does
/// not accept the shard's frames now.
fn accepting_leader(
    router: &Router,
    replies: &Arc<ForwardReplies>,
    shard: ShardId,
    starts_retransmission: bool,
) -> Option<Arc<ShardLeader>> {
    if replies.accepts_frame(shard, starts_retransmission) { router.active_shard_leader(shard) } else { None }
}

/// Infers a shard's leader from a broadcast: a router that broadcasts presence from a service entity, such as a room,
/// leads that entity's shard. Broadcasts from earlier leaders then count as stale.
fn learn_leader(router: &Router, node: NodeId, stanza: &Envelope, term: Term) {
    let StanzaType::Presence(_) = stanza.kind else { return };
    let Some(sender) = &stanza.from else { return };
    let shard_count = router.shard_count();
    // A router that has not joined yet cannot tell the sender's shard.
    if shard_count == 0 {
        return;
    }
    let shard = shard_of(sender.bare_str(), shard_count);
    if term > router.leader(shard).term {
        router.learn_leader(Leader { shard, term, node: Some(node) });
    }
}
