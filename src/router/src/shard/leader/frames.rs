//! Turns a client's frames into events in its account's queue.

use std::sync::Arc;

use vesta_engine::Session;
use vesta_engine::extension::Decision;
use vesta_engine::feed::has_visible_content;
use vesta_engine::outcome::Report;
use vesta_telemetry::Trace;
use vesta_wire::attach::InboundEvent;
use vesta_wire::forward::IngressId;
use vesta_wire::{Epoch, Sequence, SessionId};
use vesta_xmpp::{Envelope, Flags, IqType, Jid, MessageType, StanzaType, ns};

use super::{AccountEvent, ShardLeader};
use crate::routing::AckGuard;
use crate::routing::RouterCore;
use crate::routing::managers::ManagerHandle;

impl ShardLeader {
    /// Processes a frame that the session's inbox has registered. `is_repeated` means that an earlier leader may have
    /// processed part of it. `manager` is `None` if that leader handed the frame over.
    pub fn process_frame(
        self: &Arc<Self>,
        sender: &Session,
        sequence: Sequence,
        frame: InboundEvent,
        is_repeated: bool,
        manager: Option<&Arc<ManagerHandle>>,
    ) {
        let key = sender.key;
        let session = SessionId { shard: self.shard, number: key.number };
        let epoch = Epoch(key.epoch);
        let ingress = IngressId { session, epoch, sequence, stanza_index: 0 };
        let new_guard = || AckGuard::for_session(self, ingress, Trace::NONE);
        let work = match frame {
            // After a database rollback or during a drain, the session is about to end. Its stanza stays
            // unacknowledged, so that the client can send it again in a new session.
            InboundEvent::Stanza(..) if self.failover.is_invalidated(key) || self.is_paused(key) => return,
            InboundEvent::Stanza(mut stanza, trace) => {
                if is_repeated {
                    Arc::make_mut(&mut stanza).flags.set(Flags::MAYBE_APPLIED);
                }
                let guard = AckGuard::for_session(self, ingress, trace);
                return self.submit_once_inspected(sender, stanza, ingress, guard);
            }
            InboundEvent::Rejected(answer) => {
                if let Some(answer) = &answer {
                    self.router.report_error_response(answer, Report::First);
                }
                AccountEvent::Rejected { session: key, answer, guard: new_guard() }
            }
            InboundEvent::Resumable(resumable) => {
                AccountEvent::MakeResumable { session: key, sequence, resumable, guard: new_guard() }
            }
            InboundEvent::Ended(reason) => {
                let reported_by = manager.map(|manager| (manager.clone(), sequence));
                return self.submit_after_inspections(
                    &sender.jid,
                    AccountEvent::StreamEnded { session_number: session.number, epoch, reason, reported_by },
                );
            }
        };
        self.submit_or_refuse(&sender.jid, work);
    }

    /// Lets the plug-ins inspect a client's stanza, and then queues the stanza or its rejection for the sender's
    /// account.
    fn submit_once_inspected(
        self: &Arc<Self>,
        sender: &Session,
        stanza: Arc<Envelope>,
        ingress: IngressId,
        guard: AckGuard,
    ) {
        let key = sender.key;
        self.inspect_stanza(&sender.jid, stanza, guard, move |leader, sender_jid, decision, guard| {
            let work = match decision {
                Decision::Pass(stanza) => {
                    let stanza = with_dedup_key(&leader.router, stanza, ingress);
                    AccountEvent::Outbound { ingress, stanza, guard }
                }
                Decision::Stop(answer) => AccountEvent::Rejected { session: key, answer, guard },
            };
            leader.submit_or_refuse(sender_jid, work);
        });
    }
}

/// Adds a deduplication key to a stanza whose duplicate a client would act on again (P2).
pub(super) fn with_dedup_key(router: &RouterCore, mut stanza: Arc<Envelope>, ingress: IngressId) -> Arc<Envelope> {
    let needs_dedup = match stanza.kind {
        StanzaType::Message(MessageType::Chat | MessageType::Normal | MessageType::Headline) => !stanza.is_ephemeral(),
        // A room without an archive copies the key to its broadcast, by which the occupants' sessions deduplicate.
        StanzaType::Message(MessageType::Groupchat) => has_visible_content(&stanza),
        // A pubsub node copies the key to its notifications.
        StanzaType::Iq(IqType::Set) if stanza.payload.as_ref().is_some_and(|it| it.is(ns::PUBSUB, "pubsub")) => true,
        // Only a request to a full JID reaches a client.
        StanzaType::Iq(IqType::Get | IqType::Set) => stanza.to.as_ref().is_some_and(Jid::is_full),
        _ => false,
    };
    if needs_dedup && let Some(dedup_key) = router.dedup_key(ingress) {
        Arc::make_mut(&mut stanza).set_dedup_key(dedup_key);
    }
    stanza
}
