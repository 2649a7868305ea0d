//! Handles frames from routers. Nothing here blocks, so one connection never stalls a link.
//!
//! A frame answers a request, delivers a stanza, acknowledges a client's input or names shard leaders. A manager
//! *announces* a session to a shard leader to attach it there. A leader is identified by its Raft *term*, so a stanza
//! from an earlier term is refused.

use std::sync::Arc;
use std::time::Duration;

use vesta_telemetry::{Trace, trace_account};
use vesta_wire::attach::{AnnounceOutcome, DeliveryTarget, Leader, RequestId, ToManager};
use vesta_wire::high_water::BroadcastEntry;
use vesta_wire::{Epoch, SessionId, ShardId, Term};
use vesta_xmpp::Envelope;

use super::Uplink;
use super::session::link::{Reply, RouterLink};
use super::session::{DeliveryOutcome, Session};
use crate::metrics::LimitLabel;

impl Uplink {
    /// Handles one frame from a router.
    pub(super) fn receive(self: &Arc<Self>, link: &Arc<RouterLink>, frame: ToManager) {
        match frame {
            ToManager::Welcome { shard_count, generation, routers, leaders, .. } => {
                let is_layout_accepted = self.update_shard_count(shard_count, generation);
                if is_layout_accepted {
                    self.set_routers(routers);
                    self.update_leaders(leaders);
                }
            }
            ToManager::Leaders(leaders) => self.handle_leaders(link, &leaders),
            ToManager::Answered { request, .. }
            | ToManager::Verdict { request, .. }
            | ToManager::Registered { request, .. }
            | ToManager::PeerReply { request, .. } => send_reply(link, request, Reply { frame, bound_session: None }),
            ToManager::Bound { request, ref result } => {
                let bound_session = match result {
                    Ok(bound) => Some(self.add_session(bound.clone(), link)),
                    Err(_) => None,
                };
                send_reply(link, request, Reply { frame, bound_session });
            }
            ToManager::Resumed { request, ref result } => {
                let bound_session = match result {
                    Ok(resumed) => Some(self.add_resumed(resumed.clone(), link)),
                    Err(_) => None,
                };
                send_reply(link, request, Reply { frame, bound_session });
            }
            ToManager::NotLeader { request, leader } => {
                self.update_leaders([leader]);
                // Drop the reply channel, which makes the requester retry.
                link.take_pending(request);
            }
            ToManager::Announced { session, epoch, outcome } => {
                self.handle_announce_reply(link, session, epoch, outcome)
            }
            ToManager::Deliver { shard, term, targets, stanza, receipt_number, trace } => {
                let is_accepted = self.deliver(link, shard, term, &targets, &stanza, trace);
                link.record_receipt(receipt_number, is_accepted);
            }
            ToManager::Accepted { session, epoch, sequence, uncommitted_count } => {
                let Some(session) = self.sessions.find(session) else { return };
                let ack_duration = &self.metrics.ack_duration;
                let is_finished = session.mark_accepted_up_to(epoch, sequence, uncommitted_count, link, ack_duration);
                if is_finished {
                    self.sessions.remove(&session);
                }
            }
            ToManager::Close { session, epoch, error } => {
                if let Some(session) = self.sessions.find(session)
                    && session.epoch == epoch
                {
                    session.handle_close(error);
                    self.sessions.remove(&session);
                }
            }
            ToManager::TraceAccount { account, duration_seconds: seconds } => {
                tracing::info!(%account, seconds, "tracing an account on request");
                trace_account(account.as_str(), Duration::from_secs(seconds.into()));
            }
            ToManager::Relay(relay) => self.relays.receive(link, relay),
            ToManager::Dial(queue) => {
                let is_queued = self.dial_request_sender.get().is_some_and(|dials| dials.try_send(queue).is_ok());
                if !is_queued {
                    tracing::debug!("dropped a request to connect to another server; the router repeats it");
                }
            }
            ToManager::RequestAcks(shard) => {
                self.sessions.sessions_of_shard(shard).iter().for_each(Session::sweep_acks)
            }
            ToManager::EraseUnacked(session, erased) => {
                if let Some(session) = self.sessions.find(session) {
                    session.erase_unacked(&erased);
                }
            }
            ToManager::Pong => {}
        }
    }

    /// Applies a router's news of shard leaders.
    fn handle_leaders(self: &Arc<Self>, link: &RouterLink, leaders: &[Leader]) {
        self.update_leaders(leaders.iter().copied());
        // The manager may have announced sessions to a newly elected router before it was ready to lead. Announce them
        // again.
        for leader in leaders.iter().filter(|it| it.node == Some(link.node)) {
            self.reannounce_shard(leader.shard);
        }
    }

    /// Handles a router's answer to the announcement of a session, by which the manager attaches it to a shard leader.
    fn handle_announce_reply(&self, link: &Arc<RouterLink>, id: SessionId, epoch: Epoch, outcome: AnnounceOutcome) {
        let Some(session) = self.sessions.find(id) else { return };
        if let AnnounceOutcome::Continues { term, .. } = outcome
            && term < self.routes.read().term(id.shard)
        {
            return; // The reply is from an earlier term. The session is announced to the new leader.
        }
        let is_finished = session.handle_announce_reply(epoch, outcome, link, &self.metrics.ack_duration);
        if is_finished {
            self.sessions.remove(&session);
        }
        if let AnnounceOutcome::NotLeader(leader) = outcome {
            self.shards_to_reannounce.lock().insert(id.shard);
            self.update_leaders([leader]);
        }
    }

    /// Delivers a stanza to its target sessions. Returns `false` to refuse the stanza, if a session must get it from
    /// another leader or all the sessions have ended. The router then has the only copy, and handles the stanza when it
    /// learns of the refusal.
    fn deliver(
        &self,
        link: &Arc<RouterLink>,
        shard: ShardId,
        term: Term,
        targets: &[DeliveryTarget],
        stanza: &Arc<Envelope>,
        trace: Trace,
    ) -> bool {
        let known_term = self.routes.read().term(shard);
        if term < known_term {
            self.metrics.frames_refused.inc_by(targets.len() as u64);
            tracing::debug!(%shard, node = %link.node, "refused a frame from a former shard leader");
            self.leave_former_leader(link, shard, targets);
            return false;
        }
        if term > known_term {
            self.update_leaders([Leader { shard, term, node: Some(link.node) }]);
        }
        self.deliver_to_targets(link, shard, term, targets, stanza, trace)
    }

    /// Queues a stanza from the current leader for each target. Returns `true` if the router need not handle the stanza
    /// again: no session has refused it, and at least one has taken it, has ignored it or is unknown.
    fn deliver_to_targets(
        &self,
        link: &Arc<RouterLink>,
        shard: ShardId,
        term: Term,
        targets: &[DeliveryTarget],
        stanza: &Arc<Envelope>,
        trace: Trace,
    ) -> bool {
        let mut xml = SharedStanza::new(stanza, targets.len());
        let mut is_refused = false;
        let mut is_handled = false;
        let mut recipients = 0;
        for target in targets {
            let id = SessionId { shard, number: target.session_number };
            let Some(session) = self.sessions.find(id) else {
                // The session is unknown, usually because it has ended and the router has already confirmed that.
                link.record_unknown_session(id, target.epoch);
                is_handled = true;
                continue;
            };
            let delivery = self.deliver_to(&session, (link, term), target, &mut xml);
            recipients += u64::from(delivery == DeliveryOutcome::Queued);
            match delivery {
                DeliveryOutcome::Queued
                | DeliveryOutcome::Ignored
                | DeliveryOutcome::Overflow { is_kept_for_resumption: true } => is_handled = true,
                DeliveryOutcome::Refused | DeliveryOutcome::SequenceGap => is_refused = true,
                DeliveryOutcome::SessionEnded | DeliveryOutcome::Overflow { is_kept_for_resumption: false } => {}
            }
        }
        if recipients > 0 {
            self.metrics.record_stanza_delivered(stanza, recipients, trace);
        }
        is_handled && !is_refused
    }

    /// Announces the targets of a refused stanza to the new leader at once. Another task has learnt the new term, but
    /// may not have moved these sessions yet. Meanwhile the former leader could acknowledge a request whose answer this
    /// manager has just refused. The request would then not be retransmitted, and the client would never get an answer.
    fn leave_former_leader(&self, link: &Arc<RouterLink>, shard: ShardId, targets: &[DeliveryTarget]) {
        let sessions =
            targets.iter().filter_map(|it| self.sessions.find(SessionId { shard, number: it.session_number }));
        let force = true;
        for session in sessions.filter(|session| session.is_attached_to(link)) {
            self.attach(&session, force);
        }
    }

    /// Queues a stanza for one session, and counts or repairs a failed delivery. `leader` is the link and the term of
    /// the router that has sent it.
    fn deliver_to(
        &self,
        session: &Arc<Session>,
        leader: (&Arc<RouterLink>, Term),
        target: &DeliveryTarget,
        xml: &mut SharedStanza<'_>,
    ) -> DeliveryOutcome {
        let delivery =
            session.deliver(leader, target, (xml.stanza, xml.broadcast_entry), self.outgoing_limits, |out| {
                xml.write(out, session)
            });
        match delivery {
            DeliveryOutcome::Queued => {}
            DeliveryOutcome::Ignored => {
                self.metrics.frames_refused.inc();
                // A duplicate means that the router has missed the report of its delivery, so send that again.
                session.send_pending();
            }
            DeliveryOutcome::SessionEnded | DeliveryOutcome::Refused => {
                self.metrics.frames_refused.inc();
            }
            DeliveryOutcome::SequenceGap => {
                self.metrics.frames_refused.inc();
                // Announce the session again, so that the leader learns which frame it has received last.
                let force = true;
                self.attach(session, force);
            }
            DeliveryOutcome::Overflow { .. } => self.metrics.record_limit(LimitLabel::Outgoing),
        }
        delivery
    }
}

/// Passes a router's answer to the task that waits for it. If that task was cancelled, the reply is dropped, and a
/// session handle in it ends its session immediately.
fn send_reply(link: &RouterLink, request: RequestId, reply: Reply) {
    if let Some(requester) = link.take_pending(request) {
        let _ = requester.send(reply);
    }
}

/// A stanza for one or more sessions. If it has a `to` attribute, all its sessions share one serialization.
struct SharedStanza<'a> {
    stanza: &'a Arc<Envelope>,
    /// The stanza's entry in its room's message store, if it has one.
    broadcast_entry: Option<BroadcastEntry>,
    session_count: usize,
    xml: Vec<u8>,
}

impl<'a> SharedStanza<'a> {
    fn new(stanza: &'a Arc<Envelope>, session_count: usize) -> Self {
        Self { stanza, broadcast_entry: BroadcastEntry::from_envelope(stanza), session_count, xml: Vec::new() }
    }

    fn write(&mut self, out: &mut Vec<u8>, session: &Session) {
        // Without `to`, each session gets a copy that is addressed to its own JID.
        if self.stanza.to.is_none() {
            return self.stanza.write(out, Some(session.jid.as_str()));
        }
        if self.session_count == 1 {
            return self.stanza.write(out, None);
        }
        if self.xml.is_empty() {
            self.stanza.write(&mut self.xml, None);
        }
        out.extend_from_slice(&self.xml);
    }
}
