//! Removes deleted and erased stanzas from a session's mailbox.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_wire::attach::ToManager;
use vesta_wire::erasure::{ErasedStanzas, PLACEHOLDER_STANZA};
use vesta_wire::{Sequence, levels};
use vesta_xmpp::Envelope;

use super::outbox::is_placeholder;
use super::{ShardDelivery, complete_guards};

impl ShardDelivery {
    /// Drops these of a session's [unacked stanzas](Self::unacked_stanzas).
    pub fn withdraw<'a>(&self, key: SessionKey, stanzas: impl Iterator<Item = &'a Arc<Envelope>>) {
        let stanzas = BTreeSet::from_iter(stanzas.map(Arc::as_ptr));
        if stanzas.is_empty() {
            return;
        }
        let released = self.update_mailbox(key.number, |mailbox| {
            mailbox.outbox.replace(|it| stanzas.contains(&Arc::as_ptr(it)).then(|| PLACEHOLDER_STANZA.clone()))
        });
        complete_guards(released);
    }

    /// The stanzas in a session's outbox, CSI buffer and backlogs.
    pub fn queued_stanzas(&self, key: SessionKey) -> Vec<Arc<Envelope>> {
        self.read_mailbox(key, |mailbox| {
            let buffered = mailbox.csi_buffer.iter().flat_map(|it| &it.stanzas);
            let held = mailbox.backlogs.iter().flat_map(|it| it.stanzas());
            mailbox.outbox.stanzas_after(Sequence(0)).chain(buffered).chain(held).cloned().collect()
        })
    }

    /// Erases stanzas here and at the session's manager.
    pub fn erase(&self, key: SessionKey, erased: &ErasedStanzas) {
        let released = self.update_mailbox(key.number, |mailbox| {
            if let Some(link) = mailbox.link.as_ref().filter(|it| it.protocol_version >= levels::QUEUE_ERASURE) {
                link.send(ToManager::EraseUnacked(self.id(key.number), erased.clone()));
            }
            if let Some(buffer) = &mut mailbox.csi_buffer {
                erased.apply(&mut buffer.stanzas);
                buffer.stanzas.retain(|it| !is_placeholder(it));
            }
            if let Some(backlogs) = &mut mailbox.backlogs {
                // These stanzas were never sent, so they need no placeholders.
                let erase_or_keep = |stanza: Arc<Envelope>| {
                    let remainder = erased.replacement(&stanza).unwrap_or(stanza);
                    if is_placeholder(&remainder) { None } else { Some(remainder) }
                };
                backlogs.update_all(|_, backlog| backlog.replace(erase_or_keep));
            }
            mailbox.outbox.replace(|it| erased.replacement(it))
        });
        complete_guards(released);
    }
}
