//! Sends a message for `GROUP@broadcast.HOST` to each member of the group, like Openfire's Broadcast plug-in.

mod copies;
mod delivery;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::DeliveryClass;
use vesta_engine::hooks::{AccountError, Context, DiscoItem, Hooks, IqAnswer};
use vesta_engine::module::{Module, Spec};
use vesta_engine::service::Service;
use vesta_xmpp::jid::unescape_local;
use vesta_xmpp::payload::disco::{Identity, Info};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, IqType, MessageType, PresenceType, StanzaError, StanzaType, ns};

use super::commands::names_in_any_case;
use super::membership::is_member;
use super::stored::group_address;
use crate::account::Account;
use crate::entity::service_address;
use crate::manifest::{Manifest, SettingsPlace};
use crate::new_accounts::NewAccounts;
use crate::refusal::respond;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "messages", section: "announcements", rank: 2 }])
        .with_events(&["refused", "sent"])
        .with_declarations(delivery::declare)
        .with_granting_keys(&["senders"]);

/// Stands for everybody who is online, unless a group has this name.
const ALL: &str = "all";

/// Key `broadcast`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. It does nothing until `senders` or `members` is set.
    pub enabled: bool,
    /// Users who can write to any group at `GROUP@broadcast.DOMAIN`, and to everybody who is online at
    /// `all@broadcast.DOMAIN`.
    pub senders: Vec<Account>,
    /// Lets each group's members write to that group.
    pub members: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, senders: Vec::new(), members: false }
    }
}

/// The module for messages to groups.
pub(crate) struct Broadcast {
    pub(crate) config: Config,
    pub(crate) new_accounts: NewAccounts,
}

impl Module for Broadcast {
    fn name(&self) -> &'static str {
        "broadcast"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        // Until the module is configured, a component may have this address.
        let is_configured = self.config.members || !self.config.senders.is_empty();
        if is_configured && let Some(service) = service_address(None, "broadcast", &hooks.host().domain) {
            hooks.service(service.domain().to_owned(), self);
            hooks.server.item(DiscoItem { jid: service.into(), node: None, name: Some("Broadcast".into()) });
        }
    }
}

#[async_trait]
impl Service for Broadcast {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        if let Some(sender) = stanza.sender_bare_jid()
            && let Err(error) = self.handle(context, sender, &stanza).await
        {
            respond(context, &stanza, Err(error.into()));
        }
    }

    async fn administer(&self, context: &mut Context<'_>, _: &Arc<Envelope>) -> IqAnswer {
        delivery::resume(context).await
    }

    async fn account_removed(&self, _: &Context<'_>, _: &str) -> Result<(), AccountError> {
        Ok(())
    }
}

impl Broadcast {
    /// Broadcasts a message or its retraction, and answers presence requests and IQs. Ignores all other stanzas.
    async fn handle(&self, context: &mut Context<'_>, sender: BareJid, stanza: &Envelope) -> Result<(), StanzaError> {
        match stanza.kind {
            StanzaType::Message(kind) if kind != MessageType::Error && is_for_members(stanza) => {
                let authorized = self.authorize(context, &sender).await;
                if authorized.is_err() {
                    context.count_event("broadcast", "refused", 1);
                }
                let group = authorized?;
                delivery::start(context, group, sender, stanza).await?;
                context.count_event("broadcast", "sent", 1);
            }
            // Users can keep the address as a contact.
            StanzaType::Presence(PresenceType::Subscribe) => {
                send_presence(context, PresenceType::Subscribed, &sender);
                send_presence(context, PresenceType::Available, &sender);
            }
            StanzaType::Presence(PresenceType::Probe) => send_presence(context, PresenceType::Available, &sender),
            StanzaType::Iq(IqType::Get) => {
                let answer = discovery_answer(stanza)?;
                respond(context, stanza, Ok(Some(answer)));
            }
            StanzaType::Iq(IqType::Set) => return Err(Condition::ServiceUnavailable.into()),
            _ => {}
        }
        Ok(())
    }

    /// The addressed group, or `None` for [`ALL`]. Only a listed sender learns whether a group exists.
    async fn authorize(&self, context: &Context<'_>, sender: &BareJid) -> Result<Option<BareJid>, StanzaError> {
        let host = &context.host.domain;
        let name = unescape_local(context.account.jid.local().unwrap_or_default());
        let service = group_address(host, None).ok_or(Condition::ItemNotFound)?;
        let names = names_in_any_case(context.store(), &service, &name).await?;
        let group = if let [name] = &names[..] { group_address(host, Some(name)) } else { None };
        let is_allowed = self.may_send(context, sender, group.as_ref()).await?;
        let (condition, text) = if !is_allowed {
            (Condition::NotAllowed, "You are not allowed to broadcast to this group.")
        } else if names.is_empty() && name != ALL {
            (Condition::ItemNotFound, "There is no group of this name.")
        } else if names.len() > 1 {
            (Condition::Conflict, "The names of several groups differ only in case. Rename one of them.")
        } else {
            return Ok(group);
        };
        Err(StanzaError::new(condition).with_text(text))
    }

    /// Whether the sender is a configured sender, or may write to `group` as its member.
    async fn may_send(
        &self,
        context: &Context<'_>,
        sender: &BareJid,
        group: Option<&BareJid>,
    ) -> Result<bool, StanzaError> {
        if !context.routes.is_host(sender.domain()) {
            // Another server would refuse a copy in the name of a remote sender.
            return Ok(false);
        }
        if self.config.senders.iter().any(|it| it.0 == *sender) {
            return Ok(true);
        }
        if self.config.members
            && let Some(group) = group
        {
            let is_member = is_member(context.store(), group, sender).await?;
            return Ok(is_member && !self.new_accounts.is_limited(context, sender).await?);
        }
        Ok(false)
    }
}

/// Whether a message has a body or retracts an earlier one. Chat states and receipts are not worth a broadcast.
fn is_for_members(message: &Envelope) -> bool {
    message.flags.has(Flags::BODY) || vesta_engine::retraction::parse(message).is_some()
}

/// Sends presence from the addressed broadcast address.
fn send_presence(context: &Context<'_>, kind: PresenceType, to: &BareJid) {
    let presence = Envelope::new(StanzaType::Presence(kind)).with_from(context.account.jid.clone());
    context.send(DeliveryClass::Durable, presence, &[to.clone().into()]);
}

/// Answers a service discovery query. Fails for any other request.
fn discovery_answer(request: &Envelope) -> Result<Element, StanzaError> {
    match request.payload.as_ref().map(|it| &*it.namespace) {
        Some(ns::DISCO_INFO) => {
            let identities = vec![Identity::new("component", "generic").with_name("Broadcast")];
            Ok(Info { identities, features: vec![ns::DISCO_INFO.into()], ..Info::default() }.to_element())
        }
        Some(ns::DISCO_ITEMS) => Ok(Element::new(ns::DISCO_ITEMS, "query")),
        _ => Err(Condition::ServiceUnavailable.into()),
    }
}
