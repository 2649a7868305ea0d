//! Bounces unarchived messages that were left on a partitioned leader while their manager was also lost.
//!
//! The messages were acked to their senders (P1), but the next leader has continued without them. Delivering them later
//! would break the order (P3), so those not known to have arrived are bounced (XEP-0198 §4).

use std::sync::Arc;
use std::time::Duration;

use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, StanzaError};

use super::Failover;
use crate::routing::{RoutedStanza, with_duplicate_flag};
use crate::shard::delivery::{OrphanedStanzas, UnconfirmedStanza, is_rerouted_on_session_end};

/// How long a live manager may take to reconnect to a router.
const MANAGER_RECONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether this leader has the only copy of a message: it is not archived, and no sender will retransmit it.
fn is_only_copy(UnconfirmedStanza { stanza, guard, .. }: &UnconfirmedStanza, account: &BareJid) -> bool {
    let is_archived = || stanza.to_element().is_ok_and(|it| StanzaId::from_stanza(&it, account.as_str()).is_some());
    let is_message =
        is_rerouted_on_session_end(stanza) && !stanza.flags.has(Flags::SESSION_COPY) && stanza.can_be_deduplicated();
    is_message && !guard.is_awaited() && (stanza.stored_id() == 0 || !is_archived())
}

impl Failover {
    /// Removes the messages that exist nowhere else from `orphaned`, and sends them to the next leader to bounce.
    /// Messages already sent to a live manager are not bounced.
    pub fn extract_reordered_messages(&self, orphaned: &mut OrphanedStanzas) {
        let record = self.state.read(|state| state.record(orphaned.key).cloned());
        let Some(record) = record else { return };
        let account = record.session.jid.to_bare();
        let mut to_bounce = Vec::new();
        for (index, it) in std::mem::take(&mut orphaned.stanzas).into_iter().enumerate() {
            if !is_only_copy(&it, &account) {
                orphaned.stanzas.push(it);
            } else if it.other_recipient_count == 0 {
                to_bounce.push((index < orphaned.sent_count, with_duplicate_flag(it.stanza)));
            }
        }
        if to_bounce.is_empty() {
            return;
        }
        let router = self.router.clone();
        let shard = self.state.shard;
        self.router.spawn(async move {
            tokio::time::sleep(MANAGER_RECONNECT_TIMEOUT).await;
            let is_manager_alive = router.managers.link(&record.manager, shard).is_some();
            for (_, mut stanza) in to_bounce.into_iter().filter(|(was_sent, _)| !(*was_sent && is_manager_alive)) {
                Arc::make_mut(&mut stanza).flags.set(Flags::REORDERED);
                router.route(RoutedStanza::untracked(stanza));
            }
        });
    }

    /// Bounces a reordered message, unless one of the account's sessions has received it.
    pub fn bounce_reordered(&self, account: &BareJid, stanza: &Envelope) {
        let sessions: Vec<_> =
            self.state.read(|state| state.records_of_account(account).map(|it| it.session.key).collect());
        if !sessions.into_iter().any(|key| self.delivery.was_sent_to(key, stanza)) {
            let text = "A server failure may have lost this message. Send it again.";
            self.router.bounce(stanza, &StanzaError::new(Condition::RecipientUnavailable).with_text(text));
        }
    }
}
