//! Messages that no archive has, left with a leader that was cut off together with the loss of their connection manager.
//!
//! They were counted when those two had them (P1), and the next leader has gone on without them. By the time that the old one is back, younger
//! messages of the same senders may have come: delivered, they would be out of order (P3), and dropped, they would be lost in silence. So those
//! that are not known to have come go back to their senders as errors (XEP-0198 §4).

use std::sync::Arc;
use std::time::Duration;

use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, StanzaError};

use super::super::Failover;
use crate::shard::delivery::{AckGuard, Arrived, Left, Unconfirmed, again, outlives_session};

/// How long a manager that lives may take to find a router that is back.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether it is a message that neither its sender sends again, nor an archive has.
fn is_nowhere_else(Unconfirmed { stanza, guard, .. }: &Unconfirmed, account: &BareJid) -> bool {
    let is_archived = || stanza.to_element().is_ok_and(|it| StanzaId::of(&it, account.as_str()).is_some());
    let is_message = outlives_session(stanza) && !stanza.flags.has(Flags::COPY) && stanza.is_recognisable();
    is_message && !guard.is_awaited() && (stanza.logged == 0 || !is_archived())
}

impl Failover {
    /// Takes such messages out of what a leadership that was cut off has left for a session, and has the next leader see to them. Not those that
    /// were sent to a manager that turns out to live: that one has answered for them.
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
                Arc::make_mut(&mut stanza).flags.set(Flags::OVERTAKEN);
                router.route(Arrived { stanza, ingress: None, guard: AckGuard::none() });
            }
        });
    }

    /// At the leader: such a message has come to the account.
    pub fn bounce_reordered(&self, account: &BareJid, stanza: &Envelope) {
        let sessions: Vec<_> = self.state.read(|state| state.records(account).map(|it| it.session.key).collect());
        if !sessions.into_iter().any(|key| self.delivery.has_had(key, stanza)) {
            let text = "A part of the server was lost, and this message may not have arrived. Send it again.";
            self.router.bounce(stanza, &StanzaError::new(Condition::RecipientUnavailable).with_text(text));
        }
    }
}
