//! Lets a notifier such as `sendxmpp --chatroom` join with plain presence, as the protocol before XEP-0045 did.
//!
//! A room answers such presence with "you are not in the room" (§7.2.18), because it usually comes from a client that
//! has missed its own removal. That cannot be so for a session that has sent presence neither to its contacts nor to
//! the room. Only the session's own shard knows this, so the presence becomes a join there.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, OutboundPresence};
use vesta_xmpp::envelope::Name;
use vesta_xmpp::{Element, Flags, Jid, ns};

/// Turns a session's first presence to a room into a join.
pub(super) struct PlainJoins {
    /// The domains of the host's room services.
    pub(super) domains: Vec<String>,
}

#[async_trait]
impl Hook<OutboundPresence> for PlainJoins {
    fn applies(&self, OutboundPresence { stanza }: &OutboundPresence) -> bool {
        stanza.to.as_ref().is_some_and(|to| to.is_full() && self.domains.iter().any(|domain| domain == to.domain()))
    }

    async fn on(&self, context: &mut Context<'_>, OutboundPresence { stanza }: &mut OutboundPresence) -> Flow {
        let (Some(session), Some(to)) = (context.session, &stanza.to) else { return Flow::Continue };
        let is_same_room = |recipient: &Jid| recipient.bare_str() == to.bare_str();
        let has_sent_presence = session.available.is_some() || session.directed.iter().any(is_same_room);
        if has_sent_presence {
            return Flow::Continue;
        }
        if stanza.to_element().is_ok_and(|presence| presence.child(ns::MUC, "x").is_none()) {
            let stanza = Arc::make_mut(stanza);
            stanza.append(&Element::new(ns::MUC, "x"));
            stanza.payload.get_or_insert_with(|| Name::new(ns::MUC, "x"));
            stanza.flags.set(Flags::OTHER);
        }
        Flow::Continue
    }
}
