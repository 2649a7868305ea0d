//! Fan-out: one stanza to many sessions.
//!
//! A broadcast goes once to each router, and from each shard once to each connection manager. A session gets it
//! directly if its account is idle and its filters allow that. Otherwise the stanza goes through the account's event
//! queue.
//!
//! While a broadcast waits for a leaderless shard, the sending room's shard may get a new leader. Such delayed messages
//! are recognised by their ids. Delayed presence may be out of date, so the room is probed instead. The response to a
//! join is delivered anyway, because the client waits for it.
//!
//! A room's router cannot send directly to the managers. Only the leader of a session's shard can number the session's
//! stanzas, and keep them in its outbox in case the manager is lost.

use std::sync::Arc;

use smallvec::{SmallVec, smallvec};
use vesta_engine::engine::PolicyChange;
use vesta_engine::feed::direct_previous_id;
use vesta_engine::hooks::Activity;
use vesta_engine::{Account, Session, SessionKey, StoreError, relayed};
use vesta_wire::Term;
use vesta_wire::ids::shard_of;
use vesta_xmpp::hash::HashSet;
use vesta_xmpp::{Envelope, Flags, Jid, MessageType, PresenceType, StanzaType};

use super::queues::LeadershipPhase;
use super::{AccountEvent, ShardLeader, ShardPorts};
use crate::routing::{AckGuard, Broadcast, RoutedStanza, with_duplicate_flag};
use crate::shard::state::ShardState;

/// The leadership has ended or is suspended. The next leader gets the broadcast, which some sessions may have already.
#[derive(Debug)]
pub struct NotLeading;

/// Where a broadcast goes for one recipient.
enum DeliveryTargets {
    /// The recipient is a bare JID without a session.
    None,
    Sessions(SmallVec<[SessionKey; 2]>),
    /// The stanza goes through the account's queue, where the engine chooses the sessions.
    Account,
}

impl ShardLeader {
    /// Delivers a broadcast to its recipients in this shard.
    pub fn broadcast(self: &Arc<Self>, broadcast: &Broadcast) -> Result<(), NotLeading> {
        if self.queues.phase() != LeadershipPhase::Active {
            return Err(NotLeading);
        }
        let Broadcast { stanza, recipients, guard, term } = broadcast;
        if stanza.flags.has(Flags::FEED) {
            return self.deliver_feed(broadcast);
        }
        if stanza.flags.has(Flags::TO_ACCOUNTS) {
            self.submit_requests(broadcast);
            return Ok(());
        }
        // A gap before a room's message shows only once the sessions' high-water marks are known. Until then the
        // message is refused, so that its lane retransmits it.
        if direct_previous_id(stanza).is_some() && self.has_session_with_unknown_marks(recipients) {
            return Err(NotLeading);
        }
        let recipients = &self.resolve_recipients(stanza, recipients);
        match self.stale_sender(stanza, *term) {
            Some(sender) => self.handle_stale_broadcast(stanza, sender, recipients, guard),
            None => self.deliver_broadcast(stanza, recipients, guard),
        }
    }

    /// Whether a recipient's session is neither detached nor announced to this leader yet.
    fn has_session_with_unknown_marks(&self, recipients: &[Jid]) -> bool {
        let mut sessions = self.sessions_of(recipients).into_iter().flatten();
        sessions.any(|key| !self.delivery.is_announced(key) && !self.state.is_detached(key))
    }

    /// Handles a presence or join response that an earlier leader of the sender's shard has sent. For a presence, the
    /// recipients probe `sender` instead of getting the stanza. A join response is always delivered.
    fn handle_stale_broadcast(
        self: &Arc<Self>,
        stanza: &Arc<Envelope>,
        sender: &Jid,
        recipients: &[Jid],
        guard: &AckGuard,
    ) -> Result<(), NotLeading> {
        // If there is no capacity to probe the sender, deliver its possibly stale presence, which is usually still
        // correct.
        let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
        let should_probe = is_presence && self.router.lanes.has_capacity_for_probes(recipients.len());
        if stanza.flags.has(Flags::JOIN_RESPONSE) {
            self.deliver_broadcast(&with_duplicate_flag(stanza.clone()), recipients, guard)?;
        } else if should_probe {
            // Hold this stanza's ack until the sessions' earlier stanzas have arrived. Otherwise a join could be
            // retransmitted without the leave that followed it.
            for key in self.sessions_of(recipients).into_iter().flatten() {
                self.delivery.join_guard_to_last_stanza(key.number, guard);
            }
        } else {
            self.deliver_broadcast(stanza, recipients, guard)?;
        }
        if should_probe {
            for recipient in recipients {
                self.router.send_presence_probe(recipient.clone(), sender.clone());
            }
        }
        Ok(())
    }

    /// Lists this shard's recipients of a [broadcast to a domain](Flags::TO_DOMAIN). Other lists stay as they are.
    fn resolve_recipients(&self, stanza: &Envelope, recipients: &Arc<[Jid]>) -> Arc<[Jid]> {
        if !stanza.flags.has(Flags::TO_DOMAIN) {
            return recipients.clone();
        }
        // The list has the domain, followed by the accounts to leave out.
        let Some((domain, except)) = recipients.split_first() else {
            return recipients.clone();
        };
        let except: HashSet<_> = except.iter().map(Jid::as_str).collect();
        self.state.read(|state| {
            let accounts =
                state.connected_accounts().filter(|it| it.domain() == domain.domain() && !except.contains(it.as_str()));
            accounts.cloned().map(Jid::from).collect()
        })
    }

    /// Adds a change of the address policies to the event queue of each connected account that it concerns.
    pub fn submit_policy_change(self: &Arc<Self>, change: &Arc<PolicyChange>) {
        let accounts: Vec<_> = self
            .state
            .read(|state| state.connected_accounts().filter(|it| change.concerns(it.domain())).cloned().collect());
        for account in accounts {
            self.submit_or_refuse(&account, AccountEvent::PolicyChanged(change.clone()));
        }
    }

    /// Adds a request, such as a login's presence probe, to the event queue of each recipient's account.
    fn submit_requests(self: &Arc<Self>, Broadcast { stanza, recipients, guard, term }: &Broadcast) {
        let mut flags = stanza.flags.without(Flags::TO_ACCOUNTS);
        // The sender's next leader may have repeated the request, and sent further stanzas since.
        if stanza.from.as_ref().is_some_and(|sender| self.is_earlier_term(sender, *term)) {
            flags.set(Flags::MAYBE_APPLIED);
        }
        for recipient in recipients.iter() {
            let stanza = Arc::new(Envelope { flags, ..Envelope::clone(stanza) }.with_to(recipient.clone()));
            self.submit_or_refuse(
                recipient,
                AccountEvent::Inbound(RoutedStanza { stanza, ingress: None, guard: guard.clone() }),
            );
        }
    }

    /// Delivers a stanza directly to the sessions that allow it, and through the account's queue to other recipients.
    fn deliver_broadcast(
        self: &Arc<Self>,
        stanza: &Arc<Envelope>,
        recipients: &[Jid],
        guard: &AckGuard,
    ) -> Result<(), NotLeading> {
        let mut direct: SmallVec<[SessionKey; 16]> = SmallVec::new();
        let mut queued: SmallVec<[Jid; 4]> = SmallVec::new();
        let needs_gap_check = self.needs_gap_check(stanza);
        // No client may see the sender that a service has named. The copies for the accounts' queues keep the name.
        let mut for_sessions = stanza.clone();
        let relayed_sender = relayed::take_sender(self.router.engine().routes(), &mut for_sessions);
        for (recipient, targets) in recipients.iter().zip(self.delivery_targets(stanza, recipients)) {
            if matches!(targets, DeliveryTargets::None) {
                continue;
            }
            // The account's queue fills gaps before the stanza. It also holds a stanza for a bare JID while a new
            // leader still waits for the account's retransmitted frames.
            let needs_queue = needs_gap_check || (!recipient.is_full() && self.is_catching_up(recipient));
            if !needs_queue
                && let DeliveryTargets::Sessions(keys) = targets
                && self.may_bypass_queue(recipient, &keys, &for_sessions, relayed_sender.as_ref())
            {
                direct.extend(keys);
            } else {
                queued.push(recipient.clone());
            }
        }
        let is_leading = self.deliver(&direct, &for_sessions, guard);
        if !is_leading {
            return Err(NotLeading);
        }
        for recipient in &queued {
            let flags = stanza.flags.without(Flags::TO_DOMAIN);
            let stanza = Arc::new(Envelope { flags, ..Envelope::clone(stanza) }.with_to(recipient.clone()));
            let arrived = RoutedStanza { stanza, ingress: None, guard: guard.clone() };
            self.submit_or_refuse(recipient, AccountEvent::Inbound(arrived));
        }
        Ok(())
    }

    /// Whether a stanza is a stored message of a service that fills gaps itself, because its messages cannot be
    /// replayed.
    pub(super) fn needs_gap_check(&self, stanza: &Envelope) -> bool {
        direct_previous_id(stanza).is_some()
            && stanza.from.as_ref().is_some_and(|from| !self.router.engine().replays_messages(from.domain()))
    }

    /// Has the service that sent `stanza` deliver the messages that the recipient's session lacks before this one.
    pub(super) async fn fill_gap(
        self: &Arc<Self>,
        account: &mut Account,
        stanza: &Envelope,
        ports: &ShardPorts<'_>,
    ) -> Result<(), StoreError> {
        let Some(key) = self.sessions_of(stanza.to.as_slice()).pop().flatten() else { return Ok(()) };
        let Some(after) = self.delivery.gap_before(key, stanza) else { return Ok(()) };
        self.router.engine().fill_gap(account, key, after, stanza, ports).await
    }

    /// Decides for each recipient, in order, where the broadcast goes.
    fn delivery_targets(&self, stanza: &Envelope, recipients: &[Jid]) -> Vec<DeliveryTargets> {
        // Selects the sessions that get a stanza for a bare JID. With `None`, the engine chooses them.
        let accepts_stanza: Option<fn(&Session) -> bool> = match stanza.kind {
            StanzaType::Message(MessageType::Headline) => Some(Session::accepts_messages),
            StanzaType::Presence(_) if stanza.is_ephemeral() => Some(|session| session.available.is_some()),
            _ => None,
        };
        let targets = |state: &ShardState, recipient: &Jid| match (recipient.as_bare(), accepts_stanza) {
            // The recipient is a full JID.
            (None, _) => state
                .record_by_jid(recipient)
                .map_or(DeliveryTargets::Account, |it| DeliveryTargets::Sessions(smallvec![it.session.key])),
            (Some(account), _) if !state.is_connected(&account) => DeliveryTargets::None,
            (Some(account), Some(accepts)) => DeliveryTargets::Sessions(
                state.records_of_account(&account).filter(|it| accepts(&it.session)).map(|it| it.session.key).collect(),
            ),
            (Some(_), None) => DeliveryTargets::Account,
        };
        self.state.read(|state| recipients.iter().map(|recipient| targets(state, recipient)).collect())
    }

    /// Whether a stanza may skip the account's queue and go straight to its sessions: no earlier stanza is queued, and
    /// no module has to see it.
    fn may_bypass_queue(
        &self,
        recipient: &Jid,
        sessions: &[SessionKey],
        stanza: &Envelope,
        relayed_sender: Option<&Jid>,
    ) -> bool {
        // A known duplicate bypasses the queue, because the outbox skips it. In the queue, a module that watches the
        // account would send a push notification for it.
        if let [only_session] = sessions
            && self.delivery.is_known_duplicate(*only_session, stanza)
        {
            return true;
        }
        // A stanza such as a kick from a room waits in the queue until the join is committed. Otherwise a new leader
        // would repeat the join, and undo the kick.
        if self.ends_uncommitted_presence(recipient, stanza) {
            return false;
        }
        // A notification for a client that is behind goes through the queue, where it is stored or refused.
        let is_notification = stanza.kind == StanzaType::Message(MessageType::Headline);
        let may_be_stored = || self.router.engine().may_wait_in_store(&recipient.to_bare(), stanza);
        let is_behind = |key: &SessionKey| {
            self.delivery.is_slow_reader(*key) || (self.delivery.is_hibernating(*key) && may_be_stored())
        };
        if is_notification && sessions.iter().any(is_behind) {
            return false;
        }
        let engine = self.router.engine();
        let mut is_watched = false;
        let is_admitted = self.queues.may_bypass_queue(recipient.bare_str(), |account| {
            is_watched = engine.watches_broadcast(account, stanza);
            engine.admits_broadcast_to(recipient, account, stanza, relayed_sender)
        });
        if !is_admitted {
            return false;
        }
        // A module that watches the account has to see the stanza unless all the target sessions are active.
        !is_watched || sessions.iter().all(|key| self.failover.session_activity(*key) == Activity::Active)
    }

    /// For each recipient, the session that is bound to exactly that JID.
    fn sessions_of(&self, recipients: &[Jid]) -> Vec<Option<SessionKey>> {
        let key = |state: &ShardState, jid| state.record_by_jid(jid).map(|record| record.session.key);
        self.state.read(|state| recipients.iter().map(|jid| key(state, jid)).collect())
    }

    /// Returns the sender of a presence or join response if an earlier leader of the sender's shard sent it, so that it
    /// may be out of date (P3).
    fn stale_sender<'a>(&self, stanza: &'a Envelope, term: Term) -> Option<&'a Jid> {
        let is_presence = matches!(stanza.kind, StanzaType::Presence(kind) if kind != PresenceType::Probe);
        let may_be_stale = is_presence || stanza.flags.has(Flags::JOIN_RESPONSE);
        stanza.from.as_ref().filter(|sender| may_be_stale && self.is_earlier_term(sender, term))
    }

    /// Whether the sender's shard has had a newer leader since `term`.
    fn is_earlier_term(&self, sender: &Jid, term: Term) -> bool {
        term < self.router.leader(shard_of(sender.bare_str(), self.router.shard_count())).term
    }
}
