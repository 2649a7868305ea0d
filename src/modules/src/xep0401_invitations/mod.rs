//! XEP-0401: Ad-hoc Account Invitation Generation (version 0.6.0), with pre-authenticated subscriptions (XEP-0379) and
//! registration (XEP-0445).
//!
//! An invitation is a link with a single-use token. It makes its recipient a contact of its creator, lets the recipient
//! register an account, or both. `tokens` stores invitations, `commands` has the administrators' commands, and
//! `landing` serves the landing page.

pub(crate) mod commands;
pub mod landing;
mod list;
mod requests;
mod tokens;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{
    AccessRevoked, Context, DiscoNodes, Flow, Hook, Hooks, InboundSubscription, IqAnswer, IqHandler, IqRequest, Order,
    Privilege, RegistrationHandler, Scope,
};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::shard_request::ShardRequest;
use vesta_xmpp::payload::command::{self, Action, Command};
use vesta_xmpp::payload::data_form::{FieldKind, Form, FormKind};
use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, PresenceType, StanzaError, StanzaType, jid, ns};

use crate::account::Account;
use crate::entity::{field, hash_name, parse_boolean};
use crate::manifest::{ConsolePage, Manifest, SettingsPlace};
use crate::xep0077_registration::{self, Naming, NewAccountHandler};

use requests::{Accept, Check, Claim, Create, Creation, Issued, Release, Revoke, Terms};
pub use tokens::token_store_address;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "registration", section: "invitations", rank: 1 }])
        .with_events(&["created", "registered"])
        .with_declarations(commands::declare_commands)
        .with_granting_keys(&["administrators"])
        .with_ranges(&[("valid_days", 1..=u32::MAX as i128)])
        .with_pages(&[ConsolePage {
            name: "invitations",
            section: "users",
            rank: 11,
            command: "invite.list",
            detail_pages: &[],
        }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 401,
    title: "Ad-hoc Account Invitation Generation",
    version: "0.6.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};
const SUBSCRIPTIONS_SPEC: Spec = Spec {
    number: 379,
    title: "Pre-Authenticated Roster Subscription",
    version: "0.3.3",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};
const REGISTRATION_SPEC: Spec = Spec {
    number: 445,
    title: "Pre-Authenticated In-Band Registration",
    version: "0.2.0",
    status: Status::Partial,
    since: "0.1.1",
    note: "off by default. Deviation: a token that expires between its check and the registration is refused",
};

const INVITE_NODE: &str = "urn:xmpp:invite#invite";
const CREATE_ACCOUNT_NODE: &str = "urn:xmpp:invite#create-account";

/// Key `invitations`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Lets users create links that make their recipients contacts.
    pub enabled: bool,
    /// Whose invitations can also register an account, even if `modules.registration` is off.
    pub accounts: Accounts,
    /// Accounts that may invite as administrators, besides `vesta ctl`.
    pub administrators: Vec<Account>,
    /// Days until an invitation expires.
    pub valid_days: u32,
    /// Most open invitations per user.
    pub open_max: usize,
    /// The URL of the landing page, without a query. The server sets it if the account pages are reachable.
    #[serde(skip)]
    pub landing_url: Option<String>,
}

/// Who may invite people to register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Accounts {
    /// Nobody.
    Nobody,
    /// Administrators.
    Administrators,
    /// Every user.
    Users,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            accounts: Accounts::Nobody,
            administrators: Vec::new(),
            valid_days: 7,
            open_max: 20,
            landing_url: None,
        }
    }
}

/// The invitations module.
pub struct Invitations {
    config: Config,
    new_account_handler: NewAccountHandler,
    /// Whether people can also register without an invitation.
    is_registration_open: bool,
}

impl Module for Invitations {
    fn name(&self) -> &'static str {
        "invitations"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, SUBSCRIPTIONS_SPEC, REGISTRATION_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        let Some(service) = token_store_address(&hooks.host().domain) else { return };
        hooks.server.feature(ns::COMMANDS);
        hooks.iq_set(ns::COMMANDS, "command", Scope::Server, self.clone());
        hooks.inbound_subscription(Order::Changes, self.clone());
        hooks.nodes.push(self.clone());
        hooks.access_revoked(Order::Changes, self.clone());
        for administrator in &self.config.administrators {
            hooks.grant_privilege(administrator.0.clone(), Privilege::UserManager);
        }
        if self.config.accounts != Accounts::Nobody {
            hooks.registration(self.clone());
            vesta_management::request::register_json::<landing::RegisterInvited, _>(hooks, self.clone());
        }
        hooks.service(service.domain().to_owned(), self);
    }
}

/// Revokes an account's invitations when its logins are invalidated, as by a password change, because the invitations
/// were issued under the old credentials.
#[async_trait]
impl Hook<AccessRevoked> for Invitations {
    fn applies(&self, event: &AccessRevoked) -> bool {
        event.device.is_none()
    }

    async fn on(&self, context: &mut Context<'_>, _: &mut AccessRevoked) -> Flow {
        let Some(service) = token_store_address(&context.host.domain) else { return Flow::Continue };
        // The service's handler for a removed account does exactly this: it deletes the account's invitations.
        let revoked = vesta_engine::service::Service::account_removed(self, context, service.domain()).await;
        revoked.map_or_else(|error| Flow::Reject(error.into()), |()| Flow::Continue)
    }
}

/// Sends a request to the host's invitation service. Returns `None` if no invitation allows the request.
async fn call_service<R: ShardRequest>(context: &Context<'_>, request: R) -> Result<Option<R::Response>, StanzaError> {
    let service = token_store_address(&context.host.domain).ok_or(Condition::InternalServerError)?;
    Ok(context.ask_shard(&service, request).await?)
}

/// The id of the invitation whose token is in `preauth`.
fn invitation_id(preauth: &Element) -> String {
    hash_name(preauth.attribute("token").unwrap_or_default())
}

/// Pre-approves a contact's subscription, and requests a subscription to the contact.
async fn subscribe_mutually(
    context: &mut Context<'_>,
    contact: &Jid,
    preauth: Option<&Element>,
) -> Result<(), StanzaError> {
    context.send_subscription(PresenceType::Subscribed, contact, None).await?;
    context.send_subscription(PresenceType::Subscribe, contact, preauth).await
}

impl Invitations {
    /// Creates the module from its own configuration and the registration module's.
    pub fn new(config: &Config, registration: &xep0077_registration::Config) -> Self {
        let is_registration_open = registration.enabled && registration.new_accounts;
        Self {
            config: config.clone(),
            new_account_handler: NewAccountHandler(registration.clone()),
            is_registration_open,
        }
    }

    fn is_administrator(&self, account: &str) -> bool {
        self.config.administrators.iter().any(|it| it.0.as_str() == account)
    }

    /// The nodes and names of the commands that the requester may execute.
    fn available_commands(&self, context: &Context<'_>) -> Vec<(&'static str, &'static str)> {
        if context.session.is_none() {
            return Vec::new();
        }
        let mut commands = vec![(INVITE_NODE, "Invite a contact")];
        if self.may_create_accounts(context) {
            commands.push((CREATE_ACCOUNT_NODE, "Invite someone to register"));
        }
        commands
    }

    /// Whether the context's account is an administrator who may invite others to register.
    fn may_create_accounts(&self, context: &Context<'_>) -> bool {
        self.config.accounts != Accounts::Nobody && self.is_administrator(context.account.jid.as_str())
    }
}

/// The input form of the command that invites someone to register.
fn account_form() -> Form {
    let no_value = None;
    Form::new(FormKind::Form)
        .with(field("username", FieldKind::TextSingle, "User name (optional)", no_value))
        .with(field("roster-subscription", FieldKind::Boolean, "Add to my contacts", no_value))
}

/// Completes `own`, which names the creator, with the terms in a submitted `account_form`.
fn read_account_form(form: &Form, own: Terms) -> Result<Terms, StanzaError> {
    let username = form.value("username").filter(|name| !name.is_empty()).map(jid::prepare_local).transpose();
    let username = username.map_err(|error| StanzaError::new(Condition::JidMalformed).with_text(error.to_string()))?;
    let adds_contact = form.value("roster-subscription").and_then(parse_boolean) == Some(true);
    let username = username.map(Into::into);
    Ok(Terms { adds_contact, allows_account: true, links_to_registration: true, username, ..own })
}

/// The form that gives a new invitation to its creator.
fn result_form(Issued { invitation, uri, url }: Issued) -> Form {
    let text = |name, label, value: String| field(name, FieldKind::TextSingle, label, Some(&value));
    let mut form = Form::of_type(FormKind::Result, "urn:xmpp:invite#invitation")
        .with(text("uri", "Link", uri))
        .with(text("expire", "Valid until", invitation.expires));
    if let Some(url) = url {
        form = form.with(text("landing-url", "Web page", url));
    }
    form
}

/// Executes the two ad-hoc commands that create invitations.
#[async_trait]
impl IqHandler for Invitations {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let mut command = Command::parse(&request.payload()?)?;
        if !self.available_commands(context).iter().any(|(node, _)| *node == command.node) {
            let is_known = [INVITE_NODE, CREATE_ACCOUNT_NODE].contains(&command.node.as_str());
            let condition = if is_known { Condition::Forbidden } else { Condition::ItemNotFound };
            return Err(condition.into());
        }
        command.session.get_or_insert_with(|| context.random_id());
        let has_canceled_form = command.form.as_ref().is_some_and(|form| form.kind == FormKind::Cancel);
        if command.action == Some(Action::Cancel) || has_canceled_form {
            return Ok(Some(command.answer(command::Status::Canceled, None).to_element()));
        }
        let own = Terms { creator: Some(context.account.jid.clone()), ..Terms::default() };
        let terms = if command.node.as_str() == INVITE_NODE {
            let allows_account = self.config.accounts == Accounts::Users || self.may_create_accounts(context);
            Terms { adds_contact: true, allows_account, ..own }
        } else if let Some(form) = &command.form {
            read_account_form(form, own)?
        } else {
            return Ok(Some(command.answer(command::Status::Executing, Some(account_form())).to_element()));
        };
        let creation = call_service(context, Create { terms, not_after: None }).await?;
        let Creation(outcome) = creation.ok_or(Condition::InternalServerError)?;
        let issued = outcome.map_err(|notice| context.refusal(Condition::PolicyViolation, notice))?;
        Ok(Some(command.answer(command::Status::Completed, Some(result_form(issued))).to_element()))
    }
}

#[async_trait]
impl DiscoNodes for Invitations {
    async fn node(&self, context: &mut Context<'_>, request: &IqRequest<'_>, query: &Element) -> IqAnswer {
        let node = if request.scope == Scope::Server { query.attribute("node") } else { None };
        let commands = self.available_commands(context);
        if node == Some(ns::COMMANDS) && query.namespace() == ns::DISCO_ITEMS {
            let item = |(node, name): (&str, &str)| Item {
                jid: context.account.jid.to_domain().into(),
                node: Some(node.into()),
                name: Some(name.into()),
            };
            return Ok(Some(
                Items { node: Some(ns::COMMANDS.into()), items: commands.into_iter().map(item).collect() }.to_element(),
            ));
        }
        let command = commands
            .into_iter()
            .find(|(command_node, _)| Some(*command_node) == node && query.namespace() == ns::DISCO_INFO);
        Ok(command.map(|(node, name)| {
            let identities = vec![Identity::new("automation", "command-node").with_name(name)];
            let features = vec![ns::COMMANDS.into(), ns::DATA_FORMS.into()];
            Info { node: Some(node.into()), identities, features, forms: Vec::new() }.to_element()
        }))
    }
}

/// XEP-0379 §3.4: approves a subscription request that has a valid token. A request with an invalid token goes to the
/// user as usual.
#[async_trait]
impl Hook<InboundSubscription> for Invitations {
    fn applies(&self, InboundSubscription { stanza }: &InboundSubscription) -> bool {
        stanza.kind == StanzaType::Presence(PresenceType::Subscribe) && stanza.payload.is_some()
    }

    async fn on(&self, context: &mut Context<'_>, InboundSubscription { stanza }: &mut InboundSubscription) -> Flow {
        let preauth = stanza.to_element().ok().and_then(|mut presence| presence.take_child(ns::PREAUTH, "preauth"));
        let (Some(preauth), Some(contact)) = (preauth, stanza.sender_bare_jid()) else { return Flow::Continue };
        let accept = Accept { id: invitation_id(&preauth), creator: context.account.jid.clone(), by: contact.clone() };
        let outcome = match call_service(context, accept).await {
            Ok(Some(_)) => subscribe_mutually(context, &contact, None).await,
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        outcome.map_or_else(Flow::Reject, |()| Flow::Continue)
    }
}

fn invalid_token() -> StanzaError {
    StanzaError::new(Condition::ItemNotFound)
        .with_text("The invitation is invalid, used, expired, or for another user name.")
}

#[async_trait]
impl RegistrationHandler for Invitations {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let payload = request.payload()?;
        // XEP-0445: the client first sends the token alone, which only checks it.
        if payload.is(ns::PREAUTH, "preauth") {
            call_service(context, Check { id: invitation_id(&payload) }).await?.ok_or_else(invalid_token)?;
            return Ok(None);
        }
        let (Some(preauth), Some(username)) =
            (payload.child(ns::PREAUTH, "preauth"), context.account.jid.local().map(str::to_owned))
        else {
            // A request without a token is an ordinary registration request.
            if request.is_set() && !self.is_registration_open && context.account.jid.local().is_some() {
                return Err(StanzaError::new(Condition::NotAllowed).with_text("Registration needs an invitation."));
            }
            return self.new_account_handler.answer(context, request).await;
        };
        // The claim reserves the invitation for this user name, and is released if the registration fails.
        let claim = Claim { id: invitation_id(preauth), username: username.clone() };
        let invitation = call_service(context, claim).await?.ok_or_else(invalid_token)?;
        let naming = if invitation.terms.assigns_name { Naming::ByAdministrator } else { Naming::ByUser };
        if let Err(error) = self.new_account_handler.register(context, request, naming).await {
            call_service(context, Release { id: invitation.id, username }).await?;
            return Err(error);
        }
        context.count_event("invitations", "registered", 1);
        // The invitation is used up and removed when its creator's account receives the new user's subscription
        // request.
        match invitation.terms.contact() {
            Some(creator) => subscribe_mutually(context, creator, Some(preauth)).await.map(|()| None),
            None => call_service(context, Revoke { id: invitation.id }).await.map(|_| None),
        }
    }

    fn takes_invitations(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::roster::Subscription;
    use vesta_engine::testing::{Actor, World};

    use super::*;
    use crate::transcript::{assert_iq_response, online_users, text_between, to_xml, world};

    fn invite(actor: &Actor<'_>, pattern: &str) -> String {
        let payload = format!("<command xmlns='{}' node='{INVITE_NODE}' action='execute'/>", ns::COMMANDS);
        assert_iq_response(actor, "set", "example.com", &payload, pattern)
    }

    fn preauth_xml(answer: &str) -> String {
        format!("<preauth xmlns='{}' token='{}'/>", ns::PREAUTH, &text_between(answer, "preauth=", '<')[..32])
    }

    fn is_subscribed(world: &World, account: &str, contact: &str) -> bool {
        world.store().roster_items(&world.ensure_account(account)).iter().any(|item| {
            item.contact.as_str() == contact && matches!(item.subscription, Subscription::To | Subscription::Both)
        })
    }

    #[test]
    fn token_approves_one_subscription_before_it_expires() {
        let world = world("invitations.open_max = 2");
        let [juliet, romeo, paris] = online_users(&world, ["juliet", "romeo", "paris"]);
        let [first, second] =
            [(); 2].map(|()| preauth_xml(&invite(&juliet, "xmpp:juliet@example.com?roster;preauth= !ibr")));
        invite(&juliet, "policy-violation");
        let subscribe = |actor: &Actor<'_>, preauth| {
            actor.sends(&format!("<presence type='subscribe' to='juliet@example.com'>{preauth}</presence>"))
        };
        subscribe(&romeo, &first);
        subscribe(&paris, &first);
        world.advance(8 * 86_400_000);
        subscribe(&paris, &second);
        assert!(
            is_subscribed(&world, "romeo@example.com", "juliet@example.com")
                && !is_subscribed(&world, "paris@example.com", "juliet@example.com")
        );
    }

    #[test]
    fn token_registers_one_account_as_a_contact() {
        let world = world("invitations.accounts = 'users'");
        let [juliet] = online_users(&world, ["juliet"]);
        let preauth = preauth_xml(&invite(&juliet, ";ibr=y"));
        let register = |name: &str, preauth: &str| {
            let query = format!(
                "<query xmlns='jabber:iq:register'><username>{name}</username><password>long enough</password>{preauth}</query>"
            );
            to_xml(&world.register(
                &format!("{name}@example.com"),
                "example.com",
                &format!("<iq type='set' id='r'>{query}</iq>"),
            ))
        };
        for (name, preauth, expected) in [
            ("romeo", "", "not-allowed"),
            ("juliet", &preauth, "conflict"),
            ("romeo", &preauth, "result"),
            ("paris", &preauth, "item-not-found"),
        ] {
            let answer = register(name, preauth);
            assert!(answer.contains(expected), "{answer}");
        }
        let _romeo = world.connect_available("romeo@example.com/pc");
        assert!(
            is_subscribed(&world, "romeo@example.com", "juliet@example.com")
                && is_subscribed(&world, "juliet@example.com", "romeo@example.com")
        );
    }
}
