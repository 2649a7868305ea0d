//! Forwards the accounts' queued events and unsent stanzas to the next leader when a leadership ends. Also refuses
//! events when an account's queue is full.
//!
//! A router that was cut off discards its queued presence, because the next leader has already sent it, and perhaps a
//! newer state. To learn whether it was replaced, a router waits briefly before it uses a new link (`links/forward`). A
//! message that such a router forwards late is not delivered to a client that has read its archive in the meantime.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::roster::is_server_push;
use vesta_engine::{DomainKind, SessionKey};
use vesta_wire::attach::ToManager;
use vesta_wire::ids::shard_of;
use vesta_xmpp::{Flags, Jid, PresenceType, StanzaType};

use super::{AccountEvent, ShardLeader};
use crate::routing::account_overloaded_error;
use crate::routing::queued::ForwardItem;
use crate::routing::{AckGuard, RoutedStanza, with_duplicate_flag};
use crate::shard::delivery::UnconfirmedStanza;
use crate::shard::failover::FailoverEvent;

impl ShardLeader {
    /// Disposes of an event that this leadership will not process, so that its work continues at the next leader.
    pub fn forward_to_next_leader(&self, work: AccountEvent) {
        match work {
            // Dropping the ack guard makes the forwarding queue retransmit the stanza, in order.
            AccountEvent::Inbound(routed) if routed.guard.will_be_retransmitted() => {}
            AccountEvent::Inbound(routed) => self.forward_stanza(routed),
            AccountEvent::WriteCompleted(write) => {
                if let Some(routed) = write.into_routed_stanza() {
                    self.forward_to_next_leader(AccountEvent::Inbound(routed));
                }
            }
            // The manager retransmits these to the next leader.
            AccountEvent::Outbound { .. }
            | AccountEvent::Rejected { .. }
            | AccountEvent::MakeResumable { .. }
            | AccountEvent::StreamEnded { .. } => {}
            AccountEvent::Failover(FailoverEvent::Resume { resume, .. }) => {
                self.router.redirect_to_leader(self.shard, &resume.manager, resume.request)
            }
            // The next leader learns of these from the managers and from the replicated state.
            AccountEvent::Unresponsive(_)
            | AccountEvent::CatchUp(_)
            | AccountEvent::Failover(_)
            | AccountEvent::LostSessionAnnounced { .. } => {}
            // Watchers are notified, and presence is corrected, on a best-effort basis.
            AccountEvent::FeedWatched { .. } | AccountEvent::PolicyChanged(_) => {}
            // The next leader looks for offline messages itself. Timers end with the leadership.
            AccountEvent::FlushOffline | AccountEvent::Timer(_) => {}
            AccountEvent::AdmitLogin { manager, request, .. }
            | AccountEvent::Bind { manager, request, .. }
            | AccountEvent::Register { manager, request, .. } => {
                self.router.redirect_to_leader(self.shard, &manager, request);
            }
            // The next leader finds the ended session in the replicated state and notifies its contacts.
            AccountEvent::SessionDeparted { undelivered, .. } => self.forward_undelivered_messages(undelivered),
            // The stream must end (T20). The next leader then finds the session unannounced.
            AccountEvent::Close { session_number, epoch, error } => {
                let key = SessionKey { number: session_number, epoch: epoch.0 };
                let manager = self.state.read(|state| state.record(key).map(|record| record.manager.clone()));
                if let Some(link) = manager.and_then(|manager| self.router.managers.link(&manager, self.shard)) {
                    link.close_session(self.shard, key, error);
                }
            }
            // Dropping the reply channel reports the failure to the administrator.
            AccountEvent::Administer { .. } => {}
        }
    }

    /// Forwards the messages that an ended session has not received. A message that no sender waits for is forwarded
    /// only if no other session holds it.
    fn forward_undelivered_messages(&self, undelivered: Vec<UnconfirmedStanza>) {
        let is_message = |it: &UnconfirmedStanza| matches!(it.stanza.kind, StanzaType::Message(_));
        for UnconfirmedStanza { stanza, guard, other_recipient_count } in undelivered.into_iter().filter(is_message) {
            if guard.is_awaited() {
                self.router.requeue_unconfirmed(self.shard, stanza, guard);
            } else if other_recipient_count == 0 && stanza.to.is_some() {
                self.forward_stanza(RoutedStanza { stanza: with_duplicate_flag(stanza), ingress: None, guard });
            }
        }
    }

    /// Rejects an event because its account's queue is full.
    pub fn refuse_event(&self, work: AccountEvent) {
        let event_label = match work {
            AccountEvent::Inbound(routed) => {
                self.router.fail_stanza(routed, &account_overloaded_error());
                "stanza"
            }
            AccountEvent::FeedWatched { backpressure, .. } => {
                backpressure.release();
                "stanza"
            }
            AccountEvent::Bind { manager, request, .. } => {
                manager.send(ToManager::Bound { request, result: Err(account_overloaded_error()) });
                "bind"
            }
            AccountEvent::AdmitLogin { manager, request, .. } => {
                self.router.send_login_verdict(&manager, request, crate::routing::TEMPORARY_AUTH_FAILURE, None);
                "login"
            }
            AccountEvent::Register { manager, request, stanza } => {
                if let Some(stanza) = stanza.error(&account_overloaded_error()) {
                    manager.send(ToManager::Registered { request, stanza: Arc::new(stanza) });
                }
                "register"
            }
            // The redirect makes the manager retry shortly.
            AccountEvent::Failover(FailoverEvent::Resume { resume, .. }) => {
                self.router.redirect_to_leader(self.shard, &resume.manager, resume.request);
                "resume"
            }
            // Dropping the reply channel reports the failure to the administrator.
            AccountEvent::Administer { .. } => "administer",
            // The next sweep retries the end of a lost session. No other event is ever refused.
            _ => "session",
        };
        self.router.metrics.count_refused_event(event_label);
    }

    /// Sends a session's unsent stanzas to the next leader. They are addressed to the session's full JID, because the
    /// account's other sessions already have them. Presence is not sent on; its senders are probed instead.
    pub(super) fn forward_unsent(&self, key: SessionKey, stanzas: Vec<UnconfirmedStanza>) {
        let Some(session) = self.state.session(key) else { return };
        let mut to_probe = BTreeSet::new();
        for UnconfirmedStanza { stanza, guard, .. } in stanzas.into_iter().filter(|it| !is_server_push(&it.stanza)) {
            let is_join_response = stanza.flags.has(Flags::JOIN_RESPONSE);
            // A carbon copy is not requeued, because it is made again when its original is retransmitted.
            let is_copy = stanza.flags.has(Flags::SESSION_COPY) && !is_join_response;
            if guard.is_awaited() && !is_copy {
                self.router.requeue_unconfirmed(self.shard, stanza, guard);
                continue;
            }
            match stanza.kind {
                StanzaType::Presence(PresenceType::Available | PresenceType::Unavailable) => {
                    if let Some(from) = &stanza.from {
                        to_probe.insert(self.probe_target(from));
                    }
                    // The probe replaces the presence. Only a join response is also sent on, because the client waits
                    // for all of it.
                    if !is_join_response {
                        continue;
                    }
                }
                StanzaType::Presence(PresenceType::Error) | StanzaType::Message(_) | StanzaType::Iq(_) => {}
                // Routing a subscription stanza again would change the roster again.
                StanzaType::Presence(_) => continue,
            }
            let stanza = Arc::new(Arc::unwrap_or_clone(stanza).with_to(session.jid.clone()));
            // Keep the ack guard only if this router leads the sender's session. Any other guard is dropped, so that
            // the sending router retransmits.
            let guard = if guard.session_ingress_id().is_some() { guard } else { AckGuard::none() };
            // Flag the stanza as a possible duplicate, because it may have reached the manager before the link was
            // lost.
            let routed = RoutedStanza { stanza: with_duplicate_flag(stanza), ingress: None, guard };
            self.router.lanes.push_returned(self.shard, routed);
        }
        // Presence may be out of date, so its senders are probed (RFC 6121 §4.3).
        for sender in to_probe {
            self.router.send_presence_probe(session.jid.clone(), sender);
        }
    }

    /// Discards a partitioned leader's unsent presence, which the next leader may have superseded. Dropping the guards
    /// makes senders retransmit the presence that is still needed.
    pub(super) fn discard_stale_presence(&self) {
        let shards = self.router.shard_count();
        self.router.lanes.discard_if(|RoutedStanza { stanza, guard, .. }| {
            let StanzaType::Presence(kind) = stanza.kind else { return false };
            let is_from_this_shard =
                stanza.from.as_ref().is_some_and(|from| shard_of(from.bare_str(), shards) == self.shard);
            // The next leader sends the unavailable presence of ended sessions itself.
            guard.has_origin_leader_ended()
                || (is_from_this_shard && (guard.is_awaited() || kind == PresenceType::Unavailable))
        });
    }

    /// The JID to probe for a sender's presence: the bare JID of an account, or the full JID within a service.
    fn probe_target(&self, sender: &Jid) -> Jid {
        match self.router.engine().routes().kind(sender.domain()) {
            Some(DomainKind::Service) => sender.clone(),
            _ => sender.to_bare().into(),
        }
    }

    fn forward_stanza(&self, routed: RoutedStanza) {
        self.router.queue_forward(self.shard, ForwardItem::Single(routed));
    }
}
