//! Asks an account's shard what would happen to a message from or to the account, and what its sessions still hold.

use std::sync::Arc;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Activity, Context, Direction, Hooks};
use vesta_engine::message_store::StoredId;
use vesta_engine::module::{Module, Spec};
use vesta_engine::outcome::is_shown;
use vesta_management::request::{Request, Respond, register_json};
use vesta_xmpp::{Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::routers::undelivered::Refusal;
use crate::error::{Error, Result};
use crate::types::Address;

/// The most unacknowledged messages in an answer.
const UNACKED_MAX: usize = 100;

/// The module that answers `CheckDelivery` at every host.
pub struct DeliveryCheck;

impl Module for DeliveryCheck {
    fn name(&self) -> &'static str {
        "delivery_check"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        register_json::<CheckDelivery, Error>(hooks, self);
    }
}

/// A request to the sender's or the recipient's account.
#[derive(Serialize, Deserialize)]
pub(crate) struct CheckDelivery {
    pub(crate) sender: Address,
    pub(crate) recipient: Address,
    pub(crate) is_to_room: bool,
    /// Whether the request goes to the recipient.
    pub(crate) is_inbound: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct AccountState {
    /// How the account's guards would stop a message now.
    pub(crate) refusal: Option<Refusal>,
    pub(crate) sessions: usize,
    /// The sessions that are connected and get the messages to the bare JID.
    pub(crate) receiving_sessions: usize,
    /// The sessions that would get them, but have lost their connection.
    pub(crate) detached_sessions: usize,
    pub(crate) offline_messages: u64,
    /// `None` if no module stores messages offline.
    pub(crate) offline_messages_max: Option<u64>,
    pub(crate) has_push_module: bool,
    /// The sender's messages that a client has not acknowledged.
    pub(crate) unacked: Vec<UnackedMessage>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct UnackedMessage {
    /// `None` if the message is not stored.
    pub(crate) time: Option<u64>,
    pub(crate) id: Option<String>,
}

impl Request for CheckDelivery {
    const NAME: &'static str = "urn:vesta:check-delivery";
    type Response = AccountState;
}

impl CheckDelivery {
    /// A message like those that the sender writes to the recipient.
    pub(crate) fn sample_message(&self) -> Envelope {
        let kind = if self.is_to_room { MessageType::Groupchat } else { MessageType::Chat };
        let mut message = Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(kind)) };
        message.append(&Element::new(ns::CLIENT, "body").with_text("…"));
        message.with_from(self.sender.0.clone()).with_to(self.recipient.0.clone())
    }
}

#[async_trait]
impl Respond<CheckDelivery, Error> for DeliveryCheck {
    async fn respond(&self, context: &mut Context<'_>, request: CheckDelivery) -> Result<AccountState> {
        let direction = if request.is_inbound { Direction::Inbound } else { Direction::Outbound };
        let refusal = context.try_guards(direction, request.sample_message()).await?.as_ref().map(Refusal::from);
        let mut state = AccountState { refusal, ..AccountState::default() };
        if request.is_inbound {
            state.offline_messages = context.offline_message_count().await?;
            state.offline_messages_max = context.hooks.offline_messages_max();
            state.has_push_module = context.hooks.has_module("push");
            add_sessions(context, &request.sender, &mut state);
        }
        Ok(state)
    }
}

fn add_sessions(context: &Context<'_>, sender: &Jid, state: &mut AccountState) {
    for session in context.sessions() {
        state.sessions += 1;
        if session.accepts_messages() && context.activity(&session) == Activity::Detached {
            state.detached_sessions += 1;
        } else if session.accepts_messages() {
            state.receiving_sessions += 1;
        }
        for stanza in context.unacked_stanzas(&session) {
            let is_from_sender = stanza.from.as_ref().is_some_and(|from| from.bare_str() == sender.bare_str());
            if is_from_sender && matches!(stanza.kind, StanzaType::Message(_)) && is_shown(&stanza) {
                let time = (stanza.stored_id() > 0).then(|| StoredId(stanza.stored_id()).arrival_time().0);
                state.unacked.push(UnackedMessage { time, id: stanza.id.as_deref().map(Into::into) });
            }
        }
    }
    // Several sessions may hold the same message.
    state.unacked.sort_by(|one, other| other.cmp(one));
    state.unacked.dedup();
    state.unacked.truncate(UNACKED_MAX);
}
