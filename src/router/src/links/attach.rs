//! Serves connection managers' links: reads their frames, and writes the frames that were queued while a link was full.

use std::cmp::Ordering;
use std::pin::pin;
use std::sync::Arc;

use tokio::sync::mpsc;
use tracing::Instrument;
use vesta_engine::SessionKey;
use vesta_engine::hooks::Activity;
use vesta_wire::attach::{
    AnnounceOutcome, InboundEvent, OLDEST_SUPPORTED_VERSION, PROTOCOL_VERSION, Relay, RelayKind, RequestId, ToManager,
    ToRouter,
};
use vesta_wire::ids::shard_of;
use vesta_wire::link::RouterLink;
use vesta_wire::pool::{POOL_SIZE_MAX, PoolSlot, pool_size};
use vesta_wire::{Epoch, Sequence, SessionId, Term};
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::{BareJid, FullJid};

use crate::clock;
use crate::federation::PendingManagerCall;
use crate::router::Router;
use crate::routing::managers::{ManagerHandle, NextToSend};
use crate::shard::delivery::{AnnouncementReply, FrameArrival, SessionProgress};
use crate::shard::failover::{FailoverEvent, ResumeRequest};
use crate::shard::leader::{AccountEvent, ShardLeader};
use crate::time_slice::TimeSlice;

const FRAMES_PER_READ: usize = 256;

/// Serves one link of a connection manager until it closes. `peer` is the name in the manager's certificate.
pub async fn serve(router: Arc<Router>, mut link: RouterLink, peer: Option<String>) {
    let Some(ToRouter::Hello { manager, version, slot }) = link.receiver.recv().await else {
        tracing::warn!(?peer, "closing a connection manager's link that did not begin with a hello frame");
        return;
    };
    if peer.as_deref().is_some_and(|peer| *peer != *manager.name) {
        tracing::error!(?peer, %manager, "refused a connection manager whose name differs from its certificate's; change its name or reissue the certificate");
        return;
    }
    if version < OLDEST_SUPPORTED_VERSION {
        tracing::error!(%manager, version, "refused a connection manager whose version is too old; upgrade it");
        return;
    }
    let span = tracing::info_span!("attach a connection manager", vesta.manager = %manager);
    // Until the cluster is bootstrapped, neither the number of shards nor their leaders are known.
    tokio::select! {
        () = router.wait_until_bootstrapped().instrument(span.clone()) => {}
        () = link.sender.closed() => return,
    }
    let attached = span.in_scope(|| {
        if !router.config.is_single_node() && slot.index == 0 {
            tracing::info!(%manager, version, "connection manager attached");
        }
        // In a single process the manager dies with the router, so delivery receipts are not needed.
        let wants_receipts = !router.config.is_single_node();
        let mut handle = ManagerHandle::new(manager, link.sender, wants_receipts)
            .with_version_and_counter(version, router.metrics.new_copy_counter());
        // A manager may spread the shards over a pool of links. It names the least size that it wants, and the router
        // raises that to its own preferred size. The welcome frame reports the result.
        let is_pooled = slot.size > 0;
        if is_pooled {
            handle.slot = PoolSlot { size: slot.size.clamp(pool_size(), POOL_SIZE_MAX), ..slot };
        }
        AttachedLink::new(&router, Arc::new(handle))
    });
    drop(span);
    let handle = &attached.handle;
    let writer = write_frames(&router, handle);
    let reader = read_frames(&router, handle, &mut link.receiver);
    tokio::select! {
        () = writer => {}
        () = reader => {}
    }
}

/// A registered link. Dropping it unregisters the link, however its task ends.
struct AttachedLink<'a> {
    router: &'a Arc<Router>,
    handle: Arc<ManagerHandle>,
}

impl<'a> AttachedLink<'a> {
    /// Sends the welcome frame, and registers the link.
    fn new(router: &'a Arc<Router>, handle: Arc<ManagerHandle>) -> Self {
        let routes = || (router.layout_generation(), router.routers(), router.leaders());
        let before = routes();
        handle.send(welcome_frame(router, &handle));
        router.managers.attach(handle.clone(), clock::monotonic_now());
        // Another thread may have changed the routes after the welcome, and has told only the links that were attached.
        if before != routes() {
            handle.send(welcome_frame(router, &handle));
        }
        Self { router, handle }
    }

    /// How many of the manager's sessions are in the shards that this router leads.
    fn session_count(&self) -> u64 {
        let name = &self.handle.name;
        let in_shard = |leader: &Arc<ShardLeader>| {
            leader.state.read(|state| {
                state.session_counts_by_manager().find(|(it, _)| *it == name).map_or(0, |(_, count)| count)
            })
        };
        self.router.active_shard_leaders().iter().map(in_shard).sum()
    }

    /// Closes and unregisters the link. Each stanza in flight returns to its session's outbox, or is routed again.
    fn detach_and_recover_in_flight(&self) {
        let in_flight = self.handle.mark_closed();
        self.router.managers.detach(&self.handle, clock::monotonic_now());
        let mut affected_leaders = Vec::new();
        for leader in self.router.all_shard_leaders() {
            if !self.handle.slot.covers(leader.shard) {
                continue;
            }
            let has_taken_guards = leader.delivery.on_link_lost(&self.handle, &in_flight);
            if has_taken_guards {
                affected_leaders.push(leader);
            }
        }
        for leader in &affected_leaders {
            leader.state.group.hasten();
        }
        for lost in in_flight {
            let is_back_in_outbox = affected_leaders.iter().any(|leader| leader.delivery.was_sent_in_this_term(&lost));
            if is_back_in_outbox {
                lost.guard.mark_done()
            } else {
                self.router.requeue_unconfirmed(lost.shard, lost.stanza, lost.guard)
            }
        }
    }

    /// Logs that the manager has gone, as a warning if it leaves sessions behind.
    fn log_detachment(&self) {
        let manager = &self.handle.name;
        let sessions = self.session_count();
        // A manager that shuts down cleanly has already ended its sessions.
        if sessions == 0 || self.router.cancel.is_cancelled() {
            if !self.router.config.is_single_node() {
                tracing::info!(%manager, "connection manager detached");
            }
        } else {
            tracing::warn!(%manager, sessions, "connection manager lost; its sessions are detached or ended unless it returns within cluster.manager_timeout");
        }
    }
}

impl Drop for AttachedLink<'_> {
    fn drop(&mut self) {
        self.detach_and_recover_in_flight();
        // A pool's links end together, so only the first one logs.
        if self.handle.slot.index == 0 {
            self.log_detachment();
        }
    }
}

/// Writes the queued frames, and the next stanzas of lagging sessions, as the link has room for them.
async fn write_frames(router: &Arc<Router>, handle: &Arc<ManagerHandle>) {
    while let Some((permit, next)) = handle.next_to_send().await {
        match next {
            NextToSend::Frame(frame) => permit.send(frame),
            NextToSend::Session(session) => {
                let Some(leader) = router.shard_leader_in_any_phase(session.shard) else { continue };
                let sent = leader.delivery.send_next(session.number, handle, permit);
                if let Some(guard) = sent {
                    guard.mark_done();
                    handle.mark_lagging(session);
                }
            }
        }
    }
}

/// Handles the manager's frames in batches, until the link closes.
async fn read_frames(router: &Arc<Router>, handle: &Arc<ManagerHandle>, receiver: &mut mpsc::Receiver<ToRouter>) {
    let mut frames = Vec::with_capacity(FRAMES_PER_READ);
    let mut slice = TimeSlice::default();
    loop {
        let frame_count = slice.track(pin!(receiver.recv_many(&mut frames, FRAMES_PER_READ))).await;
        if frame_count == 0 {
            return;
        }
        handle.begin_batch();
        for frame in frames.drain(..) {
            handle_frame(router, handle, frame);
            slice.yield_if_expired().await;
        }
        handle.end_batch();
    }
}

/// Passes a frame to the leader of its shard, or to the part of the router that it is for.
fn handle_frame(router: &Arc<Router>, handle: &Arc<ManagerHandle>, frame: ToRouter) {
    match frame {
        ToRouter::Inbound { session, epoch, sequence, event } => {
            handle_inbound(router, handle, session, (epoch, sequence), event);
        }
        ToRouter::Delivered { session, epoch, sequence } => {
            if let Some(leader) = router.shard_leader_in_any_phase(session.shard) {
                leader.delivery.confirm_up_to(session.number, epoch, sequence);
            }
        }
        ToRouter::Ask { request, question, trace } => {
            if let Some(leader) = leader_or_redirect(router, handle, request, question.account()) {
                router.authenticate(leader, handle.clone(), request, question, trace);
            }
        }
        ToRouter::Login { request, attempt, is_kerberos, trace } => {
            if let Some(leader) = leader_or_redirect(router, handle, request, &attempt.account) {
                router.log_in(leader, handle.clone(), request, attempt, is_kerberos, trace);
            }
        }
        ToRouter::Bind { request, account, resource, stream, details, trace } => {
            if let Some(leader) = leader_or_redirect(router, handle, request, &account) {
                leader.submit_or_refuse(
                    &account,
                    AccountEvent::Bind {
                        manager: handle.clone(),
                        request,
                        resource,
                        stream,
                        details: Box::new(details),
                        trace,
                    },
                );
            }
        }
        ToRouter::Resume {
            request,
            account,
            session_number,
            secret_digest,
            handled_count,
            stream,
            login_description,
            credential_generation,
        } => {
            if let Some(leader) = leader_or_redirect(router, handle, request, &account) {
                let manager = handle.clone();
                let attempt_number = leader.failover.next_resume_attempt();
                let resume = ResumeRequest {
                    attempt_number,
                    manager,
                    request,
                    session_number,
                    secret_digest,
                    handled_count,
                    stream,
                    login_data: login_description,
                    credential_generation,
                };
                leader.failover.resume_when_drained(account, resume);
            }
        }
        ToRouter::Restore { session, epoch, last_sequence, stanzas } => {
            if let Some(leader) = router.shard_leader_in_any_phase(session.shard) {
                leader.delivery.restore_outbox(session.number, epoch, last_sequence, stanzas);
            }
        }
        ToRouter::State { session, epoch, state, is_repeated, is_unresponsive } => {
            let Some(leader) = router.shard_leader_in_any_phase(session.shard) else { return };
            let key = SessionKey { number: session.number, epoch: epoch.0 };
            let must_refresh_presence = leader.delivery.set_client_state(session.number, epoch, state, is_repeated);
            if must_refresh_presence {
                leader.failover.refresh_presence(key);
            }
            update_activity(&leader, key, state, is_unresponsive);
        }
        ToRouter::Detached { session, epoch } => handle_detached(router, session, epoch),
        ToRouter::Register { request, account, stanza } => {
            if let Some(leader) = leader_or_redirect(router, handle, request, &account) {
                leader.submit_or_refuse(&account, AccountEvent::Register { manager: handle.clone(), request, stanza });
            }
        }
        ToRouter::Announce {
            term,
            session,
            epoch,
            jid,
            last_received,
            last_delivered,
            last_accepted,
            last_sent,
            received_messages,
            high_water_marks,
            ..
        } => {
            let progress = SessionProgress {
                outbound_received_up_to: last_received,
                outbound_delivered_up_to: last_delivered,
                inbound_accepted_up_to: last_accepted,
                inbound_sent_up_to: last_sent,
                received_messages,
                high_water_marks,
            };
            handle_announce(router, handle, term, (session, epoch), &jid, progress);
        }
        ToRouter::Taken { last_receipt, refused_receipts } => {
            for refused in handle.handle_receipt(last_receipt, &refused_receipts) {
                let is_back_in_outbox = router
                    .shard_leader_in_any_phase(refused.shard)
                    .is_some_and(|leader| leader.delivery.on_delivery_refused(&refused));
                if is_back_in_outbox {
                    // The outbox has taken its own clone of the guard, if it still needs one.
                    refused.guard.mark_done()
                } else {
                    router.requeue_unconfirmed(refused.shard, refused.stanza, refused.guard)
                }
            }
        }
        ToRouter::Relay(report @ Relay { peer_incarnation: Relay::ROUTER_PEER, kind: RelayKind::Request, .. }) => {
            answer_report(router, handle, report);
        }
        ToRouter::Relay(relay @ Relay { peer_incarnation: Relay::PAGES_PEER, .. }) => serve_page(router, handle, relay),
        ToRouter::Relay(relay) => router.managers.relay(handle, relay),
        ToRouter::PeerCall { request, queue_jid, call } => {
            let shard = shard_of(queue_jid.as_str(), router.shard_count());
            match router.active_shard_leader(shard) {
                Some(leader) => {
                    leader.handle_peer_call(&queue_jid, PendingManagerCall { manager: handle.clone(), request }, *call)
                }
                None => router.redirect_to_leader(shard, handle, request),
            }
        }
        // A client waits for frames whose commit was deferred, so the shard proposes its deferred commands now.
        ToRouter::Commit(shard) => {
            if let Some(leader) = router.shard_leader_in_any_phase(shard) {
                leader.state.group.hasten();
            }
        }
        ToRouter::Ping => handle.send(ToManager::Pong),
        ToRouter::Hello { .. } => {
            tracing::warn!(manager = %handle.name, "ignoring a second hello frame from a connection manager")
        }
    }
}

/// Records whether a client responds and whether it counts as active. The account is told of an active client that
/// does not respond.
fn update_activity(leader: &Arc<ShardLeader>, key: SessionKey, state: ClientState, is_unresponsive: bool) {
    leader.delivery.set_unresponsive(key, is_unresponsive);
    let claims_to_be_active = state == ClientState::Active;
    if is_unresponsive
        && claims_to_be_active
        && let Some(account) = leader.state.account_of(key)
    {
        leader.submit_or_refuse(&account, AccountEvent::Unresponsive(key));
    }
    let activity = if claims_to_be_active && !is_unresponsive { Activity::Active } else { Activity::Inactive };
    leader.failover.report_activity(key, activity);
}

/// Answers a manager's periodic report. Without a handler, the answer is empty.
fn answer_report(router: &Router, handle: &ManagerHandle, report: Relay) {
    let handler = router.inspection.handler();
    let response = handler.map(|handler| handler.handle_manager_report(&handle.name.name, &report.payload));
    let payload = response.unwrap_or_default();
    handle.send(ToManager::Relay(Relay { kind: RelayKind::Response, payload, ..report }));
}

/// Answers a request for the account pages in a task. The handler limits the requests in progress. Other kinds of
/// relayed message are ignored, such as a `Probe`, which only asks whether the recipient is still there.
fn serve_page(router: &Router, handle: &Arc<ManagerHandle>, request: Relay) {
    if request.kind != RelayKind::Request {
        return;
    }
    let handler = router.inspection.handler();
    let handle = handle.clone();
    router.spawn(async move {
        let response = match handler {
            Some(handler) => handler.handle_page_request(request.payload.clone()).await,
            None => None,
        };
        let kind = if response.is_some() { RelayKind::Response } else { RelayKind::Unreachable };
        handle.send(ToManager::Relay(Relay { kind, payload: response.unwrap_or_default(), ..request }));
    });
}

/// Returns the leader of the account's shard if it is on this router. Otherwise, redirects the manager. The manager
/// is also redirected while a resharding drains the shard, and repeats the request until the new shards have started.
fn leader_or_redirect(
    router: &Arc<Router>,
    handle: &ManagerHandle,
    request: RequestId,
    account: &BareJid,
) -> Option<Arc<ShardLeader>> {
    let shard = shard_of(account.as_str(), router.shard_count());
    let leader = router.active_shard_leader(shard).filter(|leader| !leader.is_draining());
    if leader.is_none() {
        router.redirect_to_leader(shard, handle, request);
    }
    leader
}

/// Handles a session's inbound frame. A frame for another leader or for an unknown session is not acknowledged, and the
/// connection manager retransmits it or ends the session.
fn handle_inbound(
    router: &Arc<Router>,
    handle: &Arc<ManagerHandle>,
    session: SessionId,
    (epoch, sequence): (Epoch, Sequence),
    event: InboundEvent,
) {
    let Some(leader) = router.shard_leader_in_any_phase(session.shard) else { return };
    let key = SessionKey { number: session.number, epoch: epoch.0 };
    let Some(sender) = leader.state.session(key) else {
        // The session is gone already, so its end needs no work and is acked.
        if let InboundEvent::Ended(_) = event {
            handle.queue_accepted_ack(session, epoch, sequence, 0);
        }
        return;
    };
    // The copy is for the next leader in a leadership transfer, which a single process never has.
    let frame_to_keep = if router.config.is_single_node() { None } else { Some(&event) };
    let arrival = leader.delivery.register_frame(session.number, epoch, sequence, frame_to_keep);
    let is_end = matches!(event, InboundEvent::Ended(_));
    if is_end {
        // The manager accepts no more stanzas for the session.
        leader.delivery.on_stream_ended(key);
    }
    let is_unregistered_end = is_end && arrival.is_none();
    if is_unregistered_end && leader.delivery.is_fenced(key) {
        // A resumption is in progress. If it fails, the session is detached.
        return handle_detached(router, session, epoch);
    }
    // The frame that ends a session has sequence number 1 if the connection manager never learned of the session, or
    // has dropped it for hibernation. In the first case the session must end although the inbox has not registered the
    // frame. In the second case it stays resumable.
    let is_unknown_to_manager = is_unregistered_end && sequence == Sequence(1) && !leader.delivery.is_hibernating(key);
    let is_next_frame = matches!(arrival, Some(FrameArrival::Next | FrameArrival::NextMaybeProcessed));
    if !is_next_frame && !is_unknown_to_manager {
        return;
    }
    let is_repeated = arrival == Some(FrameArrival::NextMaybeProcessed);
    leader.process_frame(&sender, sequence, event, is_repeated, Some(handle));
}

fn handle_detached(router: &Router, session: SessionId, epoch: Epoch) {
    let Some(leader) = router.shard_leader_in_any_phase(session.shard) else { return };
    let key = SessionKey { number: session.number, epoch: epoch.0 };
    if let Some(account) = leader.state.account_of(key) {
        leader.submit_or_refuse(&account, AccountEvent::Failover(FailoverEvent::Detach(key)));
    }
}

/// Handles a manager's announcement of a session to the leader of `term`, and tells the manager whether the session
/// continues.
fn handle_announce(
    router: &Arc<Router>,
    handle: &Arc<ManagerHandle>,
    term: Term,
    (session, epoch): (SessionId, Epoch),
    jid: &FullJid,
    progress: SessionProgress,
) {
    let answer = |outcome| handle.send(ToManager::Announced { session, epoch, outcome });
    let not_leader = || answer(AnnounceOutcome::NotLeader(router.leader(session.shard)));
    let Some(leader) = router.active_shard_leader(session.shard) else { return not_leader() };
    match term.cmp(&leader.state.term()) {
        // The announcement is for an earlier term. The connection manager announces the session again when it learns of
        // the current one.
        Ordering::Less => return,
        Ordering::Greater => return not_leader(),
        Ordering::Equal => {}
    }
    let key = SessionKey { number: session.number, epoch: epoch.0 };
    let is_known = leader.state.read(|state| {
        state.record(key).is_some_and(|record| record.session.jid == *jid && record.manager == handle.name)
    });
    if !is_known {
        let Some(session) = leader.failover.lost_session_placeholder(key, jid) else {
            return answer(AnnounceOutcome::Unknown);
        };
        return leader.submit_or_refuse(jid, AccountEvent::LostSessionAnnounced { session, manager: handle.clone() });
    }
    // If the session hibernates and this leader has its newest state, the manager is told to drop its copy.
    let was_dropped = leader.failover.drop_from_manager(key, handle);
    if was_dropped {
        return;
    }
    match leader.delivery.on_session_announced(key, handle.clone(), progress) {
        Some(AnnouncementReply { accepted_up_to: accepted, needs_restore }) => {
            answer(AnnounceOutcome::Continues { term: leader.state.term(), last_accepted: accepted, needs_restore });
            if leader.state.is_presumed_lost(key) {
                leader.submit_or_refuse(jid, AccountEvent::Failover(FailoverEvent::Attach(key)));
            }
        }
        None => not_leader(),
    }
}

/// The frame that tells a manager the layout, the routers and the leaders.
fn welcome_frame(router: &Router, link: &ManagerHandle) -> ToManager {
    // Read before the number of shards, so that an old number never has the new generation.
    let generation = match router.layout_generation() {
        // The cluster has never been resharded.
        0 => router.meta_group().map_or(0, |meta| meta.read(|machine| machine.0.bootstrap_generation())),
        resharded => resharded,
    };
    ToManager::Welcome {
        pool_size: link.slot.size,
        version: PROTOCOL_VERSION,
        node: router.node_id(),
        shard_count: router.shard_count(),
        generation,
        routers: router.routers(),
        leaders: router.leaders(),
    }
}

/// Tells all managers of the current routers, by repeating the welcome frame.
pub fn send_router_list(router: &Router) {
    for link in router.managers.links() {
        link.send(welcome_frame(router, &link));
    }
}
