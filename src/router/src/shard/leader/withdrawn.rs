//! Keeps retracted and deleted messages, and an erased account's status text, from leaving a session's queue.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use vesta_engine::{Account, DomainKind, SessionKey, StoreError};
use vesta_xmpp::{Envelope, Flags, PresenceType, StanzaType, ns};

use super::{ShardLeader, ShardPorts};

/// A resumption must succeed while the database hangs.
const TIMEOUT: Duration = Duration::from_secs(3);

impl ShardLeader {
    /// See [`Engine::find_withdrawn`](vesta_engine::Engine::find_withdrawn).
    pub(super) async fn find_withdrawn(
        self: &Arc<Self>,
        account: &mut Account,
        stanzas: &[Arc<Envelope>],
    ) -> BTreeSet<usize> {
        let (engine, ports) = (self.router.engine(), ShardPorts::new(self));
        tokio::time::timeout(TIMEOUT, engine.find_withdrawn(account, stanzas, &ports)).await.unwrap_or_else(|_| {
            tracing::warn!("the check of a session's queue for deleted messages has timed out; check the database");
            BTreeSet::new()
        })
    }

    /// Drops the withdrawn messages of a session that is about to be resumed.
    pub(super) async fn drop_withdrawn(self: &Arc<Self>, account: &mut Account, key: SessionKey) {
        let stanzas = self.delivery.unacked_stanzas(key);
        let mut withdrawn = self.find_withdrawn(account, &stanzas).await;
        let departed = presence_of_departed(&stanzas);
        if self.delivery.is_hibernating(key) {
            withdrawn.extend(departed.iter().filter(|it| is_available(&stanzas[**it])));
        }
        self.delivery.withdraw(key, withdrawn.iter().map(|index| &stanzas[*index]));
        let remaining = Vec::from_iter(departed.difference(&withdrawn).map(|index| &stanzas[*index]));
        if !self.router.config.is_single_node()
            && !matches!(tokio::time::timeout(TIMEOUT, self.strip_erased_statuses(key, &remaining)).await, Ok(Ok(())))
        {
            tracing::warn!("cannot check a session's queue for erased accounts; check the database");
        }
    }

    /// An erasure changes only the leader's queue, which a new leader restores from the manager's copy.
    async fn strip_erased_statuses(&self, key: SessionKey, stanzas: &[&Arc<Envelope>]) -> Result<(), StoreError> {
        let store = &self.router.store;
        for stanza in stanzas {
            let (Some(sender), Some(stripped)) = (stanza.sender_bare_jid(), without_status(stanza)) else { continue };
            let kind = self.router.engine().routes().kind(sender.domain());
            let may_be_erased = match kind {
                Some(DomainKind::Host) => store.is_away() || !store.account_exists(&sender).await?,
                // A room may hide who its occupant was.
                _ => kind == Some(DomainKind::Service),
            };
            if may_be_erased {
                self.delivery.replace(key, stanza, stripped);
            }
        }
        Ok(())
    }
}

fn is_available(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Presence(PresenceType::Available)
}

/// The indexes of each sender's presence up to its last unavailable one.
fn presence_of_departed(stanzas: &[Arc<Envelope>]) -> BTreeSet<usize> {
    let (mut departed, mut indexes) = (BTreeSet::new(), BTreeSet::new());
    for (index, stanza) in stanzas.iter().enumerate().rev().filter(|(_, it)| !it.flags.has(Flags::JOIN_RESPONSE)) {
        if stanza.kind == StanzaType::Presence(PresenceType::Unavailable)
            || (is_available(stanza) && departed.contains(&stanza.from))
        {
            departed.insert(&stanza.from);
            indexes.insert(index);
        }
    }
    indexes
}

/// `None` unless the stanza is a presence with a status text. The presence itself stays, because a resumed client misses no stanza (P4).
pub fn without_status(stanza: &Envelope) -> Option<Envelope> {
    let mut copy = matches!(stanza.kind, StanzaType::Presence(_)).then(|| stanza.clone())?;
    let removed = copy.remove_children(|namespace, name| (namespace, name) == (ns::CLIENT, "status")).ok()?;
    (removed > 0).then_some(Envelope { flags: stanza.flags, ..copy })
}
