//! Turns a client's frames into events of its account.

use std::sync::Arc;

use vesta_engine::Session;
use vesta_engine::extension::Decision;
use vesta_telemetry::Trace;
use vesta_wire::attach::Inbound;
use vesta_wire::forward::IngressId;
use vesta_wire::{Epoch, Sequence, SessionId};
use vesta_xmpp::{Envelope, Flags, IqType, Jid, MessageType, StanzaType};

use super::{ShardLeader, Work};
use crate::routing::AckGuard;
use crate::routing::RouterCore;
use crate::routing::managers::ManagerHandle;

impl ShardLeader {
    /// Processes a frame that the session's inbox has registered. `is_repeated` means that an earlier leader may have processed part of it.
    /// `manager` is `None` if that leader handed the frame over.
    pub fn take_frame(
        self: &Arc<Self>,
        sender: &Session,
        sequence: Sequence,
        frame: Inbound,
        is_repeated: bool,
        manager: Option<&Arc<ManagerHandle>>,
    ) {
        let key = sender.key;
        let (session, epoch) = (SessionId { shard: self.shard, number: key.number }, Epoch(key.epoch));
        let ingress = IngressId { session, epoch, sequence, part: 0 };
        let guard = || AckGuard::of_session(self, ingress, Trace::NONE);
        let work = match frame {
            Inbound::Stanza(mut stanza, trace) => {
                if is_repeated {
                    Arc::make_mut(&mut stanza).flags.set(Flags::MAYBE_APPLIED);
                }
                let guard = AckGuard::of_session(self, ingress, trace);
                return self.inspect(&sender.jid, stanza, move |leading, sender, decision| {
                    let work = match decision {
                        Decision::Pass(stanza) => {
                            Work::Outbound { ingress, stanza: postmarked(&leading.router, stanza, ingress), guard }
                        }
                        Decision::Stop(answer) => Work::Rejected { session: key, answer, guard },
                    };
                    leading.submit_or_refuse(sender, work);
                });
            }
            Inbound::Rejected(answer) => Work::Rejected { session: key, answer, guard: guard() },
            Inbound::Resumable(resumable) => {
                Work::MakeResumable { session: key, place: sequence, resumable, guard: guard() }
            }
            Inbound::Ended(reason) => {
                let said_by = manager.map(|manager| (manager.clone(), sequence));
                return self
                    .submit_last(&sender.jid, Work::StreamEnded { session: session.number, epoch, reason, said_by });
            }
        };
        self.submit_or_refuse(&sender.jid, work);
    }
}

/// Adds a deduplication key to a stanza whose duplicate a client would act on again (P2).
pub(super) fn postmarked(router: &RouterCore, mut stanza: Arc<Envelope>, ingress: IngressId) -> Arc<Envelope> {
    let comes_once = match stanza.kind {
        StanzaType::Message(MessageType::Chat | MessageType::Normal | MessageType::Headline) => !stanza.is_ephemeral(),
        StanzaType::Iq(IqType::Get | IqType::Set) => stanza.to.as_ref().is_some_and(Jid::is_full),
        _ => false,
    };
    if comes_once && let Some(postmark) = router.postmark(ingress) {
        Arc::make_mut(&mut stanza).postmark = postmark;
    }
    stanza
}
