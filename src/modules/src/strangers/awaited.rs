//! Remembers from which strangers a session expects an answer, so that a policy against strangers can drop all other
//! errors and unavailable presence.
//!
//! An archived message or directed presence already makes its recipient known. So only the recipients of unarchived
//! messages are recorded, and the remote rooms that the session has left, which confirm that afterwards.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Contact, Context, Flow, Hook, Hooks, Order, OutboundMessage};
use vesta_engine::{DomainKind, Session, Slot};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::{Envelope, Jid, PresenceType, StanzaError, StanzaType};

use super::has_directed_presence;

/// Holds a short hash of each bare JID. The number is that of XEP-0159, Spim-Blocking Control.
const AWAITED_SLOT: Slot = Slot(159);
const HASH_BYTES: usize = 4;

/// Registers the hooks that record addresses. Two modules may do so, because an address is recorded only once.
pub(crate) fn register(hooks: &mut Hooks) {
    // After the archive has decided whether it stores the message.
    hooks.outbound_message(Order::Copies, Arc::new(Recorder));
    hooks.outbound_contact(Order::Copies, Arc::new(Recorder));
}

/// Whether a stanza is an answer that one of the account's sessions may be waiting for.
pub(crate) fn is_awaited(context: &Context<'_>, stanza: &Envelope) -> bool {
    let is_answer = stanza.kind.is_error() || stanza.kind == StanzaType::Presence(PresenceType::Unavailable);
    let Some(sender) = &stanza.from else { return false };
    is_answer && context.sessions().iter().any(|session| awaits(session, sender))
}

fn recorded(session: &Session) -> &[u8] {
    session.slots.get(AWAITED_SLOT).map_or(&[], |value| value)
}

/// A session whose slot is full awaits everybody, because a lost error is worse than an unwanted one.
fn awaits(session: &Session, peer: &Jid) -> bool {
    let hashes = recorded(session);
    let peer_hash = hash_of(peer);
    hashes.len() + HASH_BYTES > Slot::BYTES_MAX || hashes.chunks(HASH_BYTES).any(|hash| hash == peer_hash)
}

fn hash_of(peer: &Jid) -> [u8; HASH_BYTES] {
    (digest128(&[peer.bare_str().as_bytes()]) as u32).to_be_bytes()
}

/// Records the recipient of the current session's stanza, unless it is known anyway.
async fn record(context: &mut Context<'_>, peer: &Jid) -> Result<(), StanzaError> {
    let Some(sending) = context.session else { return Ok(()) };
    // The context's session lacks the changes of this event.
    let Some(session) = context.sessions().into_iter().find(|it| it.key == sending.key) else { return Ok(()) };
    let is_known = peer.bare_str() == context.account.jid.as_str()
        || context.domain_kind(peer.domain()) == Some(DomainKind::Service)
        || awaits(&session, peer)
        || (!context.store().is_away() && context.contacts().await?.contains(peer));
    if is_known {
        return Ok(());
    }
    let hashes = [recorded(&session), &hash_of(peer)].concat();
    context.set_slot(&session, AWAITED_SLOT, Some(hashes.into())).await
}

/// Lets a stanza continue even if its recipient cannot be recorded.
async fn try_record(context: &mut Context<'_>, peer: &Jid) -> Flow {
    if let Err(error) = record(context, peer).await {
        tracing::warn!(account = %context.account.jid, ?error, "cannot record a recipient, so its errors may be dropped");
    }
    Flow::Continue
}

struct Recorder;

#[async_trait]
impl Hook<OutboundMessage> for Recorder {
    fn applies(&self, event: &OutboundMessage) -> bool {
        !event.archived && event.stanza.kind.may_be_answered() && !event.stanza.flags.is_chat_state_alone()
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        match &event.stanza.to {
            Some(to) if !context.has_sent_directed_presence(to).await => try_record(context, to).await,
            _ => Flow::Continue,
        }
    }
}

#[async_trait]
impl Hook<Contact> for Recorder {
    fn applies(&self, event: &Contact) -> bool {
        event.stanza.kind == StanzaType::Presence(PresenceType::Unavailable)
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut Contact) -> Flow {
        match &event.stanza.to {
            Some(to) if has_directed_presence(context, to) => try_record(context, to).await,
            _ => Flow::Continue,
        }
    }
}
