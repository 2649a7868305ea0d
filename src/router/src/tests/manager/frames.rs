//! The fake manager's handling of frames from routers.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use vesta_wire::attach::{AnnounceOutcome, DeliveryTarget, InboundEvent, Leader, ToManager, ToRouter};
use vesta_wire::high_water::BroadcastEntry;
use vesta_wire::{Sequence, SessionId, ShardId, Term};
use vesta_xmpp::Envelope;
use vesta_xmpp::stream_error::StreamCondition;

use super::FakeManager;

/// How long a session waits before it is announced again.
const REANNOUNCE_DELAY: Duration = Duration::from_secs(1);

impl FakeManager {
    /// Handles a frame from a router. `None` means that the link was lost.
    pub(super) fn handle_frame(&mut self, router: &'static str, frame: Option<ToManager>) {
        match frame {
            None => {
                self.links.remove(router);
                self.connect_to_all_routers();
            }
            Some(ToManager::Welcome { node, leaders, .. }) => {
                self.router_names_by_node.insert(node, router);
                self.update_leaders(leaders);
                self.announce_where(|_| true);
                self.connect_to_all_routers();
            }
            Some(ToManager::Leaders(leaders)) => self.update_leaders(leaders),
            Some(ToManager::Announced { session, epoch: _, outcome }) => self.handle_announced(session, outcome),
            Some(ToManager::Deliver { .. }) if self.drops_deliveries => {}
            Some(ToManager::Deliver { shard, term, targets, stanza, receipt_number: receipt, .. }) => {
                let is_current = term >= self.term(shard);
                // The manager accepts no deliveries for sessions whose client has left.
                let is_stream_closing = |target: &DeliveryTarget| {
                    self.is_stream_closing(SessionId { shard, number: target.session_number })
                };
                let live_targets: Vec<_> = targets.into_iter().filter(|target| !is_stream_closing(target)).collect();
                let mut is_accepted = is_current && !live_targets.is_empty();
                if is_current {
                    for target in live_targets.iter() {
                        let id = SessionId { shard, number: target.session_number };
                        is_accepted &= self.handle_delivery((router, term), id, target.sequence, &stanza);
                    }
                }
                let refused_receipts = if is_accepted { Vec::new() } else { vec![receipt] };
                let receipt_frame = ToRouter::Taken { last_receipt: receipt, refused_receipts };
                match &mut self.withheld_receipts {
                    _ if receipt == 0 => {}
                    Some(withheld) => withheld.push((router, receipt_frame)),
                    None => self.send_to_router(router, receipt_frame),
                }
            }
            Some(ToManager::Accepted { session, sequence, .. }) => self.accept_up_to(session, sequence),
            Some(ToManager::Close { session, epoch, error }) => {
                if let Some(session) = self.sessions.get_mut(&session).filter(|it| it.bound_session.epoch == epoch) {
                    session.close_condition = Some(error.condition);
                }
            }
            Some(ToManager::EraseUnacked(session, erased)) => {
                erased
                    .apply(self.sessions.get_mut(&session).into_iter().flat_map(|it| &mut it.unacked_queue).flatten());
            }
            Some(ToManager::NotLeader { request, leader }) => {
                self.replies.insert(request, ToManager::NotLeader { request, leader });
                self.update_leaders(vec![leader]);
            }
            Some(ToManager::Resumed { request, result }) => {
                if let Ok(resumed) = &result {
                    self.insert_resumed(resumed);
                }
                self.replies.insert(request, ToManager::Resumed { request, result });
            }
            Some(
                reply @ (ToManager::Answered { request, .. }
                | ToManager::Bound { request, .. }
                | ToManager::Registered { request, .. }),
            ) => {
                self.replies.insert(request, reply);
            }
            Some(
                ToManager::Pong
                | ToManager::Relay(_)
                | ToManager::Verdict { .. }
                | ToManager::PeerReply { .. }
                | ToManager::Dial(_)
                | ToManager::RequestAcks(_)
                | ToManager::TraceAccount { .. },
            ) => {}
        }
    }

    fn update_leaders(&mut self, leaders: Vec<Leader>) {
        for update in leaders {
            let none = Leader { shard: update.shard, term: Term(0), node: None };
            let known = self.leaders.entry(update.shard).or_insert(none);
            if update.term > known.term || (update.term == known.term && known.node.is_none() && update.node.is_some())
            {
                *known = update;
                self.announce_where(|id| id.shard == update.shard);
            }
        }
    }

    pub(super) fn announce_where(&mut self, predicate: impl Fn(SessionId) -> bool) {
        let ids: Vec<_> = self.sessions.keys().copied().filter(|id| predicate(*id)).collect();
        for id in ids {
            let term = self.term(id.shard);
            let session = self.sessions.get_mut(&id).expect("the session exists");
            session.announced_term = Some(term);
            self.announcements_sent += 1;
            let announce = ToRouter::Announce {
                term,
                session: id,
                epoch: session.bound_session.epoch,
                jid: session.bound_session.jid.clone(),
                stream: session.stream,
                last_received: Sequence(session.last_received_sequence),
                last_delivered: Sequence(session.last_delivered_sequence()),
                last_accepted: Sequence(session.last_accepted_sequence),
                last_sent: Sequence(session.last_accepted_sequence + session.unaccepted_events.len() as u64),
                received_messages: session.received_messages.clone(),
                high_water_marks: session.high_water_marks.clone(),
            };
            self.send(id.shard, announce);
        }
    }

    /// Announces a session whose bind or resume response arrived after the manager had learned of the next leader. All
    /// other sessions were announced to that leader already.
    pub(super) fn announce_if_leader_changed(&mut self, id: SessionId) {
        if self.sessions[&id].bound_session.term < self.term(id.shard) {
            self.announce_where(|it| it == id);
        }
    }

    fn term(&self, shard: ShardId) -> Term {
        self.leaders.get(&shard).map_or(Term(0), |leader| leader.term)
    }

    fn handle_announced(&mut self, id: SessionId, outcome: AnnounceOutcome) {
        let known = self.term(id.shard);
        let Some(session) = self.sessions.get_mut(&id) else { return };
        match outcome {
            AnnounceOutcome::Continues { term, .. } if term < known => {}
            AnnounceOutcome::Continues { last_accepted, needs_restore, .. } => {
                session.announced_term = None;
                let restored =
                    if needs_restore { session.unacked_queue.clone().unwrap_or_default() } else { Default::default() };
                let last_sequence = Sequence(session.last_received_sequence);
                let is_detached = session.is_detached;
                session.accept_up_to(last_accepted);
                let to_retransmit: Vec<_> =
                    session.unaccepted_events.iter().cloned().zip(session.last_accepted_sequence + 1..).collect();
                let epoch = session.bound_session.epoch;
                if !restored.is_empty() {
                    self.send(
                        id.shard,
                        ToRouter::Restore { session: id, epoch, last_sequence, stanzas: restored.into() },
                    );
                }
                for (event, sequence) in to_retransmit {
                    self.send(id.shard, ToRouter::Inbound { session: id, epoch, sequence: Sequence(sequence), event });
                }
                if is_detached {
                    self.send(id.shard, ToRouter::Detached { session: id, epoch });
                }
            }
            AnnounceOutcome::Unknown => session.close_condition = Some(StreamCondition::Reset),
            AnnounceOutcome::NotLeader(leader) => {
                if self.sessions_to_reannounce.is_empty() {
                    self.reannounce_at = Instant::now() + REANNOUNCE_DELAY;
                }
                self.sessions_to_reannounce.insert(id);
                self.update_leaders(vec![leader]);
            }
        }
    }

    /// Whether a session's client has closed its stream, and the router has not accepted the `Ended` frame yet.
    fn is_stream_closing(&self, id: SessionId) -> bool {
        self.sessions
            .get(&id)
            .is_some_and(|session| matches!(session.unaccepted_events.back(), Some(InboundEvent::Ended(_))))
    }

    /// Handles a delivery from the leader of a term. Returns `false` if the session must get it from another leader.
    fn handle_delivery(
        &mut self,
        (router, term): (&str, Term),
        id: SessionId,
        sequence: Sequence,
        stanza: &Envelope,
    ) -> bool {
        let is_from_leader = self.leader(id.shard).is_none_or(|leader| leader == router);
        let Some(session) = self.sessions.get_mut(&id) else { return true };
        if !session.announced_term.map_or(is_from_leader, |announced| announced == term) {
            return false;
        }
        if sequence.0 <= session.last_received_sequence {
            return true;
        }
        if sequence.0 > session.last_received_sequence + 1 {
            assert!(
                session.announced_term.is_some(),
                "{}: a frame is missing before {sequence:?}",
                session.bound_session.jid
            );
            return false;
        }
        session.last_received_sequence += 1;
        session.received_messages.record_stanza(stanza);
        if let Some(entry) = BroadcastEntry::from_envelope(stanza) {
            session.high_water_marks.record_stanza(stanza, entry);
        }
        session.inbox.push_back(stanza.clone());
        let epoch = session.bound_session.epoch;
        if let Some(unacked_queue) = &mut session.unacked_queue {
            unacked_queue.push_back(Arc::new(stanza.clone()));
        } else if !self.stalled_sessions.contains(&id) {
            self.send(id.shard, ToRouter::Delivered { session: id, epoch, sequence });
        }
        true
    }

    fn accept_up_to(&mut self, id: SessionId, sequence: Sequence) {
        if let Some(session) = self.sessions.get_mut(&id).filter(|session| session.announced_term.is_none()) {
            session.accept_up_to(sequence);
        }
    }
}
