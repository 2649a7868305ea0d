//! The shard leader's handlers for account events. `process_event` takes one event from an account's queue and calls
//! the engine or proposes a Raft command. Most events carry an ack guard: `mark_done` lets the sender's frame be acked,
//! and dropping the guard without it makes the sender retransmit the frame.
//!
//! Retransmitted presence for a room is a special case. The room responds to every copy, because it keeps no record of
//! its responses that a duplicate could wait on. A copy that a newer presence has superseded is skipped, and the newer
//! presence is not acked before it. Otherwise a join could be retransmitted without the departure that followed it,
//! which would leave an occupant that has no session.

use std::sync::Arc;

use vesta_engine::dedup::KeyHash;
use vesta_engine::engine::{AdminCommand, Undelivered};
use vesta_engine::extension::EventKind;
use vesta_engine::login::CredentialGeneration;
use vesta_engine::ports::{OutcomeUnknown, RoutingPorts, SessionPorts};
use vesta_engine::submission::Step;
use vesta_engine::{Account, Engine, Session, SessionChange, SessionKey, Slot};
use vesta_telemetry::{AttributeValue, Span, Trace, in_trace};
use vesta_wire::attach::{AnnounceOutcome, BoundSession, EndReason, RequestId, StreamDetails, ToManager};
use vesta_wire::forward::IngressId;
use vesta_wire::{Epoch, Sequence, SessionId, StreamId};
use vesta_xmpp::sasl::login::Verdict;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, Flags, MessageType, StanzaError, StanzaType, StreamError};

use super::{AccountEvent, ShardLeader, ShardPorts, submissions, writes};
use crate::clock;
use crate::routing::managers::ManagerHandle;
use crate::routing::{AckGuard, AdminReply, RoutedStanza, to_administration_error, with_duplicate_flag};
use crate::shard::delivery::UnconfirmedStanza;
use crate::shard::failover::{ExpiryAction, FailoverEvent, make_resumable_command};
use crate::shard::state::{COMMIT_DELAY, Command, Outcome};

/// Runs the handler of one of an account's events.
pub async fn process_event(leader: &Arc<ShardLeader>, account: &mut Account, work: AccountEvent) {
    match work {
        AccountEvent::Outbound { ingress, stanza, guard } => {
            process_outbound(leader, account, ingress, stanza, guard).await
        }
        AccountEvent::Inbound(routed) => process_inbound(leader, account, routed).await,
        AccountEvent::WriteCompleted(write) => writes::process_completed_write(leader, account, *write).await,
        // Box the rare events: otherwise this future would be as large as the largest handler's, and it is moved for
        // every message.
        other => Box::pin(process_control_event(leader, account, other)).await,
    }
}

/// Handles all events except stanzas and completed writes.
async fn process_control_event(leader: &Arc<ShardLeader>, account: &mut Account, work: AccountEvent) {
    let engine = leader.router.engine();
    match work {
        // `process_event` handles these.
        AccountEvent::Outbound { .. } | AccountEvent::Inbound(_) | AccountEvent::WriteCompleted(_) => {}
        AccountEvent::Rejected { session, answer, guard } => {
            if let Some(answer) = &answer {
                let is_leading = leader.deliver(&[session], answer, &guard);
                if !is_leading {
                    // The guard is dropped unfinished, so the manager retransmits the frame to the next leader.
                    return;
                }
            }
            guard.mark_done();
        }
        // The manager has repeated the request over a newer link, and may already have the answer.
        AccountEvent::Bind { manager, .. } if !leader.router.managers.is_newest_link(&manager) => {}
        AccountEvent::AdmitLogin { manager, request, verified_login } => {
            let ports = ShardPorts::new(leader);
            let login_result = engine.admit(account, *verified_login, &ports).await;
            let is_granted = matches!(login_result, Verdict::Granted(_));
            let generation = if is_granted { engine.login_credential_generation(account) } else { None };
            if ports.finish() {
                leader.router.send_login_verdict(&manager, request, login_result, generation)
            } else {
                leader.router.redirect_to_leader(leader.shard, &manager, request)
            }
        }
        AccountEvent::Bind { manager, request, resource, stream, details, trace } => {
            let span = Span::child_of(trace);
            let bound = process_bind(leader, account, &manager, resource, stream, *details).await;
            if let Ok(Some(session)) = &bound {
                report_login(leader, &engine, &account.jid, session);
            }
            let shard = ("vesta.shard", AttributeValue::Number(leader.shard.0.into()));
            span.end("bind", bound.as_ref().err().map(|error| error.condition.name()), &[shard]);
            manager.send(match bound.transpose() {
                Some(result) => ToManager::Bound { request, result },
                // The command may still commit. The manager asks again, and then gets the same session.
                None => ToManager::NotLeader { request, leader: leader.router.leader(leader.shard) },
            });
        }
        AccountEvent::MakeResumable { session, sequence, resumable, guard } => {
            match leader.state.propose(make_resumable_command(session, sequence, &resumable)).await {
                Ok(_) => guard.mark_done(),
                Err(_) => {
                    leader.retry(&account.jid, AccountEvent::MakeResumable { session, sequence, resumable, guard });
                }
            }
        }
        AccountEvent::FeedWatched { stanza, backpressure, .. } => {
            engine.notify_feed_watchers(account, &stanza, &ShardPorts::new(leader)).await;
            backpressure.release();
        }
        AccountEvent::CatchUp(number) => leader.catch_up(account, number).await,
        AccountEvent::Unresponsive(key) => {
            if let Some(session) = leader.state.session(key) {
                engine.handle_unresponsive_client(account, &session, &ShardPorts::new(leader)).await;
            }
        }
        AccountEvent::PolicyChanged(change) => {
            engine.apply_policy_change(account, &change, &ShardPorts::new(leader)).await
        }
        AccountEvent::Timer(id) => engine.handle_timer(account, id, &ShardPorts::new(leader)).await,
        AccountEvent::Failover(event) => process_failover(leader, account, event).await,
        AccountEvent::FlushOffline => {
            if let Err(error) = engine.flush_offline(account, &ShardPorts::new(leader)).await {
                leader.on_offline_flush_failed(&account.jid, &error);
            }
        }
        AccountEvent::LostSessionAnnounced { session, manager } => {
            // Notify the contacts first: until the manager gets an answer, it announces the session to every new
            // leader.
            let is_notified = notify_contacts_of_session_end(leader, account, &session).await;
            if is_notified {
                let SessionKey { number, epoch } = session.key;
                let session = SessionId { shard: leader.shard, number };
                manager.send(ToManager::Announced { session, epoch: Epoch(epoch), outcome: AnnounceOutcome::Unknown });
            }
        }
        AccountEvent::StreamEnded { session_number: session, epoch, reason, reported_by } => {
            let key = SessionKey { number: session, epoch: epoch.0 };
            // An end that no manager has reported comes from the sweep. It is checked again, because the sweep may have
            // seen the session while it was being bound or resumed.
            let action =
                if reported_by.is_some() { Some(ExpiryAction::End) } else { leader.failover.expiry_action(key) };
            match action {
                Some(ExpiryAction::Hibernate) => {
                    let has_begun = leader.failover.begin_hibernation(key);
                    // A session that cannot hibernate ends.
                    if !has_begun && !leader.delivery.is_hibernating(key) {
                        process_stream_ended(leader, &account.jid, key, reason, reported_by).await;
                    }
                }
                Some(ExpiryAction::End) => process_stream_ended(leader, &account.jid, key, reason, reported_by).await,
                Some(ExpiryAction::Detach) => leader.failover.detach(&account.jid, key).await,
                None => {}
            }
        }
        AccountEvent::Close { session_number: session, epoch, error } => {
            process_close(leader, &account.jid, SessionKey { number: session, epoch: epoch.0 }, error).await;
        }
        AccountEvent::SessionDeparted { session, mut undelivered } => {
            let is_notified = notify_contacts_of_session_end(leader, account, &session).await;
            // More stanzas may have reached the session's mailbox while the session was ending.
            undelivered.extend(leader.take_mailbox_contents(&account.jid, session.key).undelivered);
            reroute_undelivered(leader, account, &session, undelivered).await;
            if is_notified {
                leader.mark_contacts_notified(session.key);
            }
        }
        AccountEvent::Administer { command: AdminCommand::Ask { payload, .. }, reply, .. }
            if let Some(step) = Step::parse(&payload) =>
        {
            if let Some(routed) = submissions::start_step(leader, account, step, &payload, reply).await {
                in_trace(routed.guard.trace(), process_inbound(leader, account, routed)).await;
            }
        }
        AccountEvent::Administer { command, reply, trace } => {
            process_command(leader, account, command, reply, trace).await
        }
        AccountEvent::Register { manager, request, stanza } => {
            process_registration(leader, account, &manager, request, &stanza).await;
        }
    }
}

/// Runs an administrator's command. The stanzas that it causes continue the caller's trace.
async fn process_command(
    leader: &Arc<ShardLeader>,
    account: &mut Account,
    command: AdminCommand,
    reply: AdminReply,
    trace: Trace,
) {
    // Their delivery time counts from here, and not from the start of a call that runs many commands.
    let span = trace.to_parent().map(Span::child_of_remote).unwrap_or_default();
    let no_ingress = None;
    let ports = ShardPorts::for_stanza(leader, &AckGuard::for_trace(span.trace()), no_ingress);
    let explanation = std::sync::OnceLock::new();
    let engine = leader.router.engine().clone();
    let outcome = engine.administer_explained(account, command, &ports, &explanation).await;
    span.end("shard's command", None, &[("vesta.shard", AttributeValue::Number(leader.shard.0.into()))]);
    let outcome = outcome.map_err(|error| to_administration_error(error, explanation.into_inner()));
    // The administrator may have disconnected.
    let _ = reply.send(outcome);
}

/// Emits the login event and counts the login, unless the session belongs to a probe.
fn report_login(leader: &ShardLeader, engine: &Engine, account: &BareJid, session: &BoundSession) {
    if leader.router.inspection.is_probe(&session.jid) {
        return;
    }
    engine
        .settings()
        .emit(EventKind::Login, || vec![("account", account.to_string()), ("session", session.jid.to_string())]);
    leader.router.inspection.usage.count_login(leader.shard, account);
}

/// Handles the failover work that must be ordered with the account's stanzas.
async fn process_failover(leader: &Arc<ShardLeader>, account: &mut Account, event: FailoverEvent) {
    let engine = leader.router.engine();
    let failover = &leader.failover;
    match event {
        FailoverEvent::Resume { key, resume } => {
            leader.drop_withdrawn(account, key).await;
            failover.resume(&account.jid, key, resume).await
        }
        FailoverEvent::Detach(key) => failover.detach(&account.jid, key).await,
        FailoverEvent::Attach(key) => failover.attach(&account.jid, key).await,
        FailoverEvent::Hibernate(key) => failover.hibernate(&account.jid, key).await,
        FailoverEvent::StoreUnacked(session, stanzas) => {
            leader.load_with_retries(account).await;
            reroute_undelivered(leader, account, &session, stanzas).await;
        }
        FailoverEvent::RefreshPresence(key) => {
            if let Some(session) = leader.state.session(key) {
                engine.resend_presence(account, &session, &ShardPorts::new(leader)).await;
            }
        }
        FailoverEvent::Activity(key, activity) => {
            if let Some(session) = leader.state.session(key) {
                engine.handle_activity_change(account, session, activity, &ShardPorts::new(leader)).await;
            }
        }
        FailoverEvent::Redeliver(number) => {
            let Some(key) = leader.state.read(|state| state.record_by_number(number).map(|it| it.session.key)) else {
                return;
            };
            if let Err(error) = engine
                .resend_stored_messages(account, key, &failover.pending_redelivery_ids(key), &ShardPorts::new(leader))
                .await
            {
                tracing::warn!(account = %account.jid, %error, "cannot load messages for redelivery; retrying");
                leader.retry(&account.jid, AccountEvent::Failover(FailoverEvent::Redeliver(number)));
            }
        }
    }
}

/// Handles a stanza from one of the account's own sessions. Returning without `mark_done` leaves the client's frame
/// unacked.
async fn process_outbound(
    leader: &Arc<ShardLeader>,
    account: &mut Account,
    ingress: IngressId,
    stanza: Arc<Envelope>,
    guard: AckGuard,
) {
    let key = SessionKey { number: ingress.session.number, epoch: ingress.epoch.0 };
    // The session dates from before a rollback of the database, and is about to be ended. Its stanza is not processed.
    if leader.failover.is_invalidated(key) {
        return;
    }
    // Commit the session's deferred changes before this write. Otherwise its frame could be retransmitted to a new
    // leader, which would repeat the write over a newer one.
    if leader.is_write_behind_change(key, &stanza) {
        let is_committed = Box::pin(leader.commit_changes()).await;
        if !is_committed {
            return;
        }
    }
    // If the session has ended meanwhile, its stanza is dropped.
    let Some(session) = leader.state.session(key) else { return guard.mark_done() };
    if stanza.flags.has(Flags::MAYBE_APPLIED) {
        leader.delivery.mark_replayed(key, ingress.sequence);
    }
    leader.router.inspection.record_client_stanza(leader.shard, &session.jid, &stanza);
    let ports = ShardPorts::for_frame(leader, &guard, ingress);
    let kind = stanza.kind;
    let is_broadcast = stanza.to.is_none() && matches!(stanza.kind, StanzaType::Presence(_));
    leader.router.engine().handle_outbound(account, &session, stanza, &ports).await;
    if is_broadcast {
        leader.router.metrics.observe_fan_out(kind, ports.routed_stanza_count());
    }
    if ports.finish() {
        guard.mark_done();
    }
}

/// Handles a stanza addressed to the account. Before the engine sees it, the stanza may be deferred, dropped as a
/// duplicate, or refused because its recipient is behind.
async fn process_inbound(leader: &Arc<ShardLeader>, account: &mut Account, routed: RoutedStanza) {
    // This "account" is the outbound queue for another server or a component.
    if !leader.router.engine().routes().is_local(account.jid.domain()) {
        return leader.as_federation_leadership().send(&account.jid, routed);
    }
    let RoutedStanza { stanza, ingress, guard } = routed;
    // A partitioned leader has delayed this message, and newer ones may have overtaken it. It is too late to deliver
    // it.
    if stanza.flags.has(Flags::REORDERED) {
        leader.failover.bounce_reordered(&account.jid, &stanza);
        return guard.mark_done();
    }
    // This may be a kick from a room whose join is not committed yet. Commit the join first, or a new leader would
    // repeat it and so undo the kick.
    if stanza.to.as_ref().is_some_and(|to| leader.ends_uncommitted_presence(to, &stanza)) {
        let is_committed = Box::pin(leader.commit_changes()).await;
        if !is_committed {
            return leader.forward_to_next_leader(AccountEvent::Inbound(RoutedStanza { stanza, ingress, guard }));
        }
    }
    // A new leader may still lack the account's latest presence, so it answers a copy of the probe later.
    // `MAYBE_APPLIED` marks that copy as possibly stale: the engine then does not answer it with `unsubscribed`, which
    // would cancel a subscription request that the sender has made meanwhile.
    if leader.is_early_probe(&account.jid, &stanza) {
        let probe = Envelope { flags: stanza.flags | Flags::MAYBE_APPLIED, ..Arc::unwrap_or_clone(stanza) };
        leader.retry(&account.jid, AccountEvent::Inbound(RoutedStanza::untracked(Arc::new(probe))));
        return guard.mark_done();
    }
    let dedup_id = ingress.map(|ingress| (dedup_key_of(leader, &account.jid, &stanza, ingress), ingress.sequence.0));
    let ports = ShardPorts::for_stanza(leader, &guard, ingress);
    if let Some((dedup_key, sequence)) = dedup_id
        && is_duplicate_or_superseded(leader, &account.jid, &stanza, dedup_key, sequence)
    {
        leader.router.metrics.duplicates_dropped.inc();
        await_first_copy(leader, &account.jid, &stanza, &guard, &ports);
        ports.finish();
        return guard.mark_done();
    }
    if let Err(error) = leader.slow_sender(&account.jid, &stanza, ingress, &guard) {
        ports.finish();
        return leader.router.fail_stanza(RoutedStanza { stanza, ingress, guard }, &error);
    }
    // The recipient's session may have missed earlier messages of this room. Those must be delivered first.
    if leader.needs_gap_check(&stanza)
        && let Err(error) = Box::pin(leader.fill_gap(account, &stanza, &ports)).await
    {
        tracing::warn!(account = %account.jid, %error, "cannot read missed room messages; retrying. Check the database");
        ports.finish();
        leader.retry(&account.jid, AccountEvent::Inbound(RoutedStanza { stanza, ingress, guard: AckGuard::none() }));
        return guard.mark_done();
    }
    leader.router.engine().handle_inbound(account, stanza.clone(), &ports).await;
    let is_stored = ports.is_stored() && !is_presence_to_entity(leader, &account.jid, &stanza);
    let is_leading = ports.finish();
    if !is_leading {
        return leader.forward_to_next_leader(AccountEvent::Inbound(RoutedStanza { stanza, ingress, guard }));
    }
    // Record the stanza as handled, with two exceptions. The engine itself deduplicates a stanza that it has stored or
    // queued. And if an administration command's message has bounced, a repetition must not be dropped as a duplicate,
    // because the command would then report success.
    if let Some((dedup_key, sequence)) = dedup_id
        && !is_stored
        && !guard.has_captured_bounce()
    {
        leader.failover.dedup_window.dedup_table.record_latest_number(dedup_key, sequence);
    }
    guard.mark_done();
}

/// Makes a duplicate's `guard` wait until the managers have the first copy, whose own ack guard may be lost by now. For
/// a service entity, such as a room, the first copy is in the messages that the entity has sent on.
fn await_first_copy(leader: &ShardLeader, account: &BareJid, stanza: &Envelope, guard: &AckGuard, ports: &ShardPorts) {
    if leader.is_at_service(account) {
        let guard = guard.clone_for_routing();
        leader.router.lanes.join_guard_to_messages_from(account, &guard);
        guard.mark_done();
    } else if let Some(key) = stanza.unstored_dedup_key() {
        ports.await_unlogged(account, key);
    } else {
        for session in ports.sessions(account) {
            leader.delivery.join_guard_to_last_stanza(session.key.number, guard);
        }
    }
}

/// Whether this leader has already handled this frame's stanza, or a later one with the same deduplication key.
fn is_duplicate_or_superseded(
    leader: &ShardLeader,
    account: &BareJid,
    stanza: &Envelope,
    dedup_key: KeyHash,
    sequence: u64,
) -> bool {
    let Some(newest) = leader.failover.dedup_window.dedup_table.latest_number(dedup_key) else { return false };
    // A room answers a retransmitted join again, because no ack guard protects its first answer any more.
    newest > sequence || (newest == sequence && !is_presence_to_entity(leader, account, stanza))
}

/// Whether a stanza is presence to a service entity, such as a room. Such presence is never stored, even if its effects
/// wait behind stored messages.
fn is_presence_to_entity(leader: &ShardLeader, account: &BareJid, stanza: &Envelope) -> bool {
    let is_presence = matches!(stanza.kind, StanzaType::Presence(_)) && stanza.is_ephemeral();
    is_presence && leader.is_at_service(account)
}

/// A stanza's deduplication key. It omits the session's epoch, because a resumed session continues its sequence
/// numbers.
fn dedup_key_of(leader: &ShardLeader, account: &BareJid, stanza: &Envelope, ingress: IngressId) -> KeyHash {
    let IngressId { session, sequence, stanza_index, .. } = ingress;
    match stanza.kind {
        // One key per sender, so that an older presence cannot replace a newer one.
        StanzaType::Presence(_) if stanza.is_ephemeral() => {
            leader.failover.dedup_window.dedup_table.hash_key((&stanza.from, &stanza.to, session))
        }
        // The key includes the stanza's kind, because a retransmitted frame may produce different stanzas.
        kind => leader.failover.dedup_window.dedup_table.hash_key((account, session, sequence, stanza_index, kind)),
    }
}

/// Binds the requested resource or a random one (RFC 6120 §7.6, §7.7). The newest stream wins a conflict. Returns
/// `None` if the proposal failed.
async fn process_bind(
    leader: &Arc<ShardLeader>,
    account: &mut Account,
    manager: &Arc<ManagerHandle>,
    resource: Option<String>,
    stream: StreamId,
    details: StreamDetails,
) -> Result<Option<BoundSession>, StanzaError> {
    let refused = |condition: Condition, text: &str| StanzaError::new(condition).with_text(text);
    let generation = details.credential_generation.map(CredentialGeneration);
    leader
        .router
        .engine()
        .check_bind(account, generation, &details.login_description, &ShardPorts::new(leader))
        .await?;
    let limits = leader.router.engine().limits_of(account, &ShardPorts::new(leader)).await?;
    let resource = resource.unwrap_or_else(clock::random_id);
    let jid = account.jid.with_resource(&resource);
    let jid = jid.map_err(|error| refused(Condition::BadRequest, &error.to_string()))?;
    let manager_name = manager.name.clone();
    let bound_at = clock::now();
    let session_number_floor = leader.state.session_number_floor();
    let command = Command::Bind {
        jid: jid.clone(),
        manager: manager_name,
        stream,
        bound_at,
        session_number_floor,
        login_data: leader.router.replicable_login(details.login_description),
        sessions_max: limits.sessions,
    };
    let newest_login_wins = limits.newest_login_wins == Some(true);
    match propose_bind(leader, &account.jid, command, newest_login_wins).await {
        Ok(Outcome::Bound { session: key, replaced_session }) => {
            leader.delivery.on_bound(key, manager.clone());
            if let Some(replaced_session) = replaced_session {
                // A replaced session's stream is closed with `conflict`, so no error is given.
                leader.handle_departed_session(replaced_session, None);
            }
            leader.router.metrics.sessions_bound.inc();
            // Each feature that the client has enabled within its bind request is recorded as a slot with an empty
            // value.
            for flag in details.inline_feature_slots {
                let change = SessionChange::Slot(Slot(flag), Some(Default::default()));
                if ShardPorts::new(leader).change(&account.jid, key, change).await.is_err() {
                    return Ok(None);
                }
            }
            let session = SessionId { shard: leader.shard, number: key.number };
            // A stream that was bound already keeps its JID.
            let jid = leader.state.session(key).map_or(jid, |session| session.jid.clone());
            Ok(Some(BoundSession { session, epoch: Epoch(key.epoch), jid, term: leader.state.term() }))
        }
        // The shard is draining and binds nothing. The manager asks again, as after a failed proposal.
        Ok(Outcome::Unknown) => Ok(None),
        Ok(_) => Err(refused(Condition::ResourceConstraint, vesta_common::logins::SESSION_LIMIT_TEXT)),
        Err(OutcomeUnknown) => Ok(None),
    }
}

/// Proposes a `Bind` command. At the account's limit, a detached session makes room, so that a client that keeps
/// crashing is not locked out by its own sessions.
async fn propose_bind(
    leader: &Arc<ShardLeader>,
    account: &BareJid,
    bind: Command,
    newest_login_wins: bool,
) -> Result<Outcome, OutcomeUnknown> {
    // This repeats, because an account has more than one session too many if its limit was lowered.
    loop {
        let outcome = leader.state.propose(bind.clone()).await?;
        if outcome != Outcome::TooManySessions {
            return Ok(outcome);
        }
        let has_evicted = leader.evict_session(account, newest_login_wins).await?;
        if !has_evicted {
            return Ok(outcome);
        }
    }
}

/// Ends the session of a stream that has ended.
async fn process_stream_ended(
    leader: &Arc<ShardLeader>,
    account: &BareJid,
    key: SessionKey,
    reason: EndReason,
    reported_by: Option<(Arc<ManagerHandle>, Sequence)>,
) {
    let command = Command::End { key };
    // If the manager has reported the end, the client is gone. A busy router can then defer the `End` command and batch
    // it into the shard's next Raft entry. The account's queue keeps running meanwhile.
    let may_defer = reported_by.is_some() && leader.state.group.is_busy();
    if !may_defer {
        let outcome = leader.state.propose(command).await;
        return finish_stream(leader, account, key, reason, reported_by, outcome);
    }
    let outcome = leader.state.propose_within(COMMIT_DELAY, command).await;
    let owner = leader.clone();
    let account = account.clone();
    leader.spawn(async move { finish_stream(&owner, &account, key, reason, reported_by, outcome.await) });
}

/// Acts on the outcome of a session's end, and confirms the end to the manager that reported it.
fn finish_stream(
    leader: &Arc<ShardLeader>,
    account: &BareJid,
    key: SessionKey,
    reason: EndReason,
    reported_by: Option<(Arc<ManagerHandle>, Sequence)>,
    outcome: Result<Outcome, OutcomeUnknown>,
) {
    match outcome {
        Ok(Outcome::Ended) => {
            tracing::debug!(%account, session = key.number, ?reason, "session ended");
            // If no manager reported the end, the stream may still exist.
            let lost = StreamError::new(StreamCondition::Reset).with_text("The session was lost.");
            leader.handle_departed_session(key, reported_by.is_none().then_some(lost));
        }
        Ok(_) => {}
        Err(_) => {
            let retry =
                AccountEvent::StreamEnded { session_number: key.number, epoch: Epoch(key.epoch), reason, reported_by };
            return leader.retry(account, retry);
        }
    }
    if let Some((manager, sequence)) = reported_by {
        let session = SessionId { shard: leader.shard, number: key.number };
        let uncommitted_count = 0;
        manager.queue_accepted_ack(session, Epoch(key.epoch), sequence, uncommitted_count);
    }
}

/// Ends a session and its stream with an error.
async fn process_close(leader: &Arc<ShardLeader>, account: &BareJid, key: SessionKey, error: StreamError) {
    match leader.state.propose(Command::End { key }).await {
        Ok(Outcome::Ended) => leader.handle_departed_session(key, Some(error)),
        Ok(_) => {}
        Err(_) => {
            leader.retry(account, AccountEvent::Close { session_number: key.number, epoch: Epoch(key.epoch), error });
        }
    }
}

/// Sends a departed session's unavailable presence to its contacts. Returns `false` if the leadership has ended; the
/// next leader then sends it.
async fn notify_contacts_of_session_end(
    leader: &Arc<ShardLeader>,
    account: &mut Account,
    session: &Arc<Session>,
) -> bool {
    let ports = ShardPorts::for_session_end(leader, session.key);
    // After a leader change, a newer session with the same JID may have sent its presence already.
    let is_superseded = leader.state.read(|state| {
        state.records_of_account(&account.jid).any(|it| it.session.jid == session.jid && it.session.available.is_some())
    });
    if !is_superseded {
        leader.router.engine().session_ended(account, session, &ports).await;
    }
    ports.finish()
}

/// Reroutes the stanzas that a session did not receive.
async fn reroute_undelivered(
    leader: &Arc<ShardLeader>,
    account: &mut Account,
    session: &Arc<Session>,
    undelivered: Vec<UnconfirmedStanza>,
) {
    // Finds the messages that have been retracted or deleted meanwhile. `find_withdrawn` returns positions in
    // `candidates`, and `indexes` maps those back to indexes in `undelivered`.
    let indexed_candidates = undelivered
        .iter()
        .map(|it| it.stanza.clone())
        .enumerate()
        .filter(|(_, it)| it.kind != StanzaType::Message(MessageType::Groupchat));
    let (indexes, candidates): (Vec<_>, Vec<_>) = indexed_candidates.unzip();
    let withdrawn_positions = leader.find_withdrawn(account, &candidates).await;
    let withdrawn = Vec::from_iter(withdrawn_positions.into_iter().map(|position| indexes[position]));

    for (index, UnconfirmedStanza { stanza, guard, other_recipient_count }) in undelivered.into_iter().enumerate() {
        if withdrawn.contains(&index) || leader.drain.has_stored(&stanza) {
            guard.mark_done();
            continue;
        }
        let ports = ShardPorts::for_stanza(leader, &guard, None);
        // Flag the stanza as a possible duplicate, because a partitioned earlier leader may forward it too.
        let returned = Undelivered { stanza: with_duplicate_flag(stanza.clone()), is_only: other_recipient_count == 0 };
        leader.router.engine().handle_undelivered(account, returned, &ports).await;
        if ports.finish() {
            leader.drain.record_stored(&stanza);
            guard.mark_done();
        } else {
            let undelivered = vec![UnconfirmedStanza { stanza, guard, other_recipient_count }];
            leader.forward_to_next_leader(AccountEvent::SessionDeparted { session: session.clone(), undelivered });
        }
    }
}

/// Handles an in-band registration request before authentication (XEP-0077).
async fn process_registration(
    leader: &Arc<ShardLeader>,
    account: &mut Account,
    manager: &ManagerHandle,
    request: RequestId,
    stanza: &Envelope,
) {
    let host = account.jid.to_domain();
    let stanza = leader.router.engine().register(account, &host, stanza, &ShardPorts::new(leader)).await;
    manager.send(ToManager::Registered { request, stanza: Arc::new(stanza) });
}
