//! Keeps retracted and deleted messages from leaving a session's queue.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use vesta_engine::{Account, SessionKey};
use vesta_xmpp::{Envelope, Flags, PresenceType, StanzaType};

use super::{ShardLeader, ShardPorts};

/// Limits the database check, so that a resumption succeeds even while the database hangs.
const TIMEOUT: Duration = Duration::from_secs(3);

impl ShardLeader {
    /// The indexes of the `stanzas` that have been retracted or deleted. Empty if the check times out.
    /// See [`Engine::find_withdrawn`](vesta_engine::Engine::find_withdrawn).
    pub(super) async fn find_withdrawn(
        self: &Arc<Self>,
        account: &mut Account,
        stanzas: &[Arc<Envelope>],
    ) -> BTreeSet<usize> {
        let engine = self.router.engine();
        let ports = ShardPorts::new(self);
        tokio::time::timeout(TIMEOUT, engine.find_withdrawn(account, stanzas, &ports)).await.unwrap_or_else(|_| {
            tracing::warn!("the check of a session's queue for deleted messages has timed out; check the database");
            BTreeSet::new()
        })
    }

    /// Drops the withdrawn messages of a session that is about to be resumed.
    pub(super) async fn drop_withdrawn(self: &Arc<Self>, account: &mut Account, key: SessionKey) {
        let stanzas = self.delivery.unacked_stanzas(key);
        let mut withdrawn = self.find_withdrawn(account, &stanzas).await;
        if self.delivery.is_hibernating(key) {
            withdrawn.extend(presence_of_departed(&stanzas));
        }
        self.delivery.withdraw(key, withdrawn.into_iter().map(|index| &stanzas[index]));
    }
}

/// The indexes of available presence whose sender has gone offline since, as an erased account has.
fn presence_of_departed(stanzas: &[Arc<Envelope>]) -> Vec<usize> {
    let mut departed = BTreeSet::new();
    let mut indexes = Vec::new();
    // Go from the newest stanza to the oldest, so that `departed` holds the senders that went offline later.
    for (index, stanza) in stanzas.iter().enumerate().rev() {
        if stanza.flags.has(Flags::JOIN_RESPONSE) {
            continue;
        }
        match stanza.kind {
            StanzaType::Presence(PresenceType::Unavailable) => {
                departed.insert(&stanza.from);
            }
            StanzaType::Presence(PresenceType::Available) if departed.contains(&stanza.from) => indexes.push(index),
            _ => {}
        }
    }
    indexes
}
