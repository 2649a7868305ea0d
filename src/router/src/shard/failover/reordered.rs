//! Bounces unarchived messages that were left on a partitioned leader while their manager was also lost.
//!
//! They were acknowledged (P1), but the next leader has continued without them. Delivering them later would break the
//! order (P3), so those not known to have arrived are bounced (XEP-0198 §4).

use std::sync::Arc;
use std::time::Duration;

use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, StanzaError};

use super::Failover;
use crate::routing::{AckGuard, Arrived, again};
use crate::shard::delivery::{Left, Unconfirmed, outlives_session};

/// How long a live manager may take to reconnect to a router.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a message is neither archived nor going to be retransmitted.
fn is_nowhere_else(Unconfirmed { stanza, guard, .. }: &Unconfirmed, account: &BareJid) -> bool {
    let is_archived = || stanza.to_element().is_ok_and(|it| StanzaId::of(&it, account.as_str()).is_some());
    let is_message = outlives_session(stanza) && !stanza.flags.has(Flags::COPY) && stanza.can_be_deduplicated();
    is_message && !guard.is_awaited() && (stanza.logged == 0 || !is_archived())
}

impl Failover {
    /// Removes the messages that exist nowhere else from `leftover`, and sends them to the next leader to bounce. Messages already sent to
    /// a live manager are not bounced.
    pub fn set_aside_reordered(&self, left: &mut Left) {
        let record = self.state.read(|state| state.record(left.key).cloned());
        let Some(record) = record else { return };
        let account = record.session.jid.to_bare();
        let mut aside = Vec::new();
        for (place, it) in std::mem::take(&mut left.stanzas).into_iter().enumerate() {
            if !is_nowhere_else(&it, &account) {
                left.stanzas.push(it);
            } else if it.others == 0 {
                aside.push((place < left.sent, again(it.stanza)));
            }
        }
        if aside.is_empty() {
            return;
        }
        let router = self.router.clone();
        self.router.spawn(async move {
            tokio::time::sleep(MANAGER_TIMEOUT).await;
            let manager_lives = router.managers.link(&record.manager).is_some();
            for (_, mut stanza) in aside.into_iter().filter(|(was_sent, _)| !(*was_sent && manager_lives)) {
                Arc::make_mut(&mut stanza).flags.set(Flags::REORDERED);
                router.route(Arrived { stanza, ingress: None, guard: AckGuard::none() });
            }
        });
    }

    /// Bounces a reordered message, unless one of the account's sessions has received it.
    pub fn bounce_reordered(&self, account: &BareJid, stanza: &Envelope) {
        let sessions: Vec<_> = self.state.read(|state| state.records(account).map(|it| it.session.key).collect());
        if !sessions.into_iter().any(|key| self.delivery.has_had(key, stanza)) {
            let text = "A part of the server was lost, and this message may not have arrived. Send it again.";
            self.router.bounce(stanza, &StanzaError::new(Condition::RecipientUnavailable).with_text(text));
        }
    }
}
