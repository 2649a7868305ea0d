//! XEP-0077: In-Band Registration (version 2.4).
//!
//! Creates an account before authentication (§3.1). An authenticated user can change the password (§3.3) or remove the
//! account (§3.2), but only their own (T51). Only the password change is enabled by default, because spammers find an
//! open server within days. The connection manager rate-limits registrations per address. Forms and redirection
//! (§4, §5) are not implemented.

mod approval;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, RegistrationHandler, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::payload::register::Register;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Secret, StanzaError, jid, ns};

pub use self::approval::awaits_approval;
use crate::destruction::{Act, Guard, has_archived_messages};
use crate::manifest::{ConsolePage, Manifest, SettingsPlace};
use crate::refusal::Refusal;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[
    SettingsPlace { prefix: "", topic: "registration", section: "sign-up", rank: 1 },
    SettingsPlace { prefix: "password_change", topic: "registration", section: "passwords", rank: 1 },
])
.with_events(&["queued"])
.with_declarations(approval::declare)
.with_pages(&[ConsolePage {
    name: "registrations",
    section: "users",
    rank: 12,
    command: "registration.list",
    detail_pages: &[],
}]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 77,
    title: "In-Band Registration",
    version: "2.4",
    status: Status::Partial,
    since: "0.1.0",
    note: "only password changes are on by default. Missing: legacy error codes. Optional and missing: data forms and redirection",
};

/// Key `registration`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Lets clients remove and create accounts, if `account_deletion` and `new_accounts` allow that.
    pub enabled: bool,
    /// Lets users change their own password, whatever `enabled` says.
    pub password_change: bool,
    /// Lets anyone create an account, if `enabled` is set.
    pub new_accounts: bool,
    /// Makes new accounts wait for an administrator's approval, unless they have an invitation.
    pub approval: bool,
    /// Lets users delete their own account: on the account page, and in a client if `enabled` is set.
    pub account_deletion: bool,
    /// Text shown in the registration form.
    pub instructions: String,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: false,
            password_change: true,
            new_accounts: true,
            approval: false,
            account_deletion: true,
            instructions: "Choose a username and a password.".into(),
        }
    }
}

/// The in-band registration module.
pub struct Registration {
    config: Config,
}

/// Handles the requests of authenticated users.
struct OwnAccountHandler(Config);

/// Who decides that a registration gets its name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming {
    /// The user chooses it.
    ByUser,
    /// The user chooses it, and an administrator must approve it.
    AfterApproval,
    /// An administrator has put it into an invitation, so a setting may list it.
    ByAdministrator,
}

/// Handles requests before authentication.
pub(crate) struct NewAccountHandler(pub(crate) Config);

impl Registration {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self { config: config.clone() }
    }
}

impl Module for Registration {
    fn name(&self) -> &'static str {
        "registration"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(ns::REGISTER);
        approval::register(hooks);
        for scope in [Scope::Server, Scope::OwnAccount] {
            hooks.iq_get(ns::REGISTER, "query", scope, Arc::new(OwnAccountHandler(self.config.clone())));
            hooks.iq_set(ns::REGISTER, "query", scope, Arc::new(OwnAccountHandler(self.config.clone())));
        }
        if self.config.enabled && self.config.new_accounts {
            hooks.registration(Arc::new(NewAccountHandler(self.config.clone())));
        }
    }
}

#[async_trait]
impl RegistrationHandler for NewAccountHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let Self(config) = self;
        let needs_approval = config.approval && config.enabled && config.new_accounts;
        let naming = if needs_approval { Naming::AfterApproval } else { Naming::ByUser };
        self.register(context, request, naming).await
    }
}

impl NewAccountHandler {
    /// §3.1: answers a `get` with the required fields. For a `set`, creates the account, or queues the registration for
    /// an administrator's approval.
    pub(crate) async fn register(
        &self,
        context: &mut Context<'_>,
        request: &IqRequest<'_>,
        naming: Naming,
    ) -> IqAnswer {
        let Self(config) = self;
        if !request.is_set() {
            let note = if naming == Naming::AfterApproval {
                " Without an invitation, you can log in once an administrator has approved your account."
            } else {
                ""
            };
            let instructions = Some([&config.instructions, note].concat());
            return Ok(Some(Register { instructions, ..empty_fields() }.to_element()));
        }
        let submitted = Register::parse(&request.payload()?)?;
        if submitted.remove {
            // Only an authenticated user can remove an account.
            return Err(Condition::NotAuthorized.into());
        }
        // §3.1: a missing required field is `not-acceptable`.
        let Some(password) = non_empty(submitted.password) else { return Err(Condition::NotAcceptable.into()) };
        if submitted.username.is_none() || context.account.jid.local().is_none() {
            return Err(Condition::NotAcceptable.into());
        }
        match naming {
            Naming::ByUser => context.create_account(&password).await?,
            Naming::AfterApproval => return approval::enqueue(context, &password).await.map(|()| None),
            Naming::ByAdministrator => {
                let credentials = context.prepare_registration(&password).await?;
                context.complete_registration(&credentials).await?;
            }
        }
        tracing::info!(account = %context.account.jid, "account registered");
        Ok(None)
    }
}

#[async_trait]
impl IqHandler for OwnAccountHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        if !is_from_own_session(context, request) {
            return Err(Condition::NotAllowed.into());
        }
        if !request.is_set() {
            let username = context.account.jid.local().map(Into::into);
            return Ok(Some(Register { registered: true, username, ..empty_fields() }.to_element()));
        }
        let submitted = Register::parse(&request.payload()?)?;
        let Self(config) = self;
        if submitted.remove {
            let allows_removal = config.enabled && config.account_deletion;
            if allows_removal && may_remove_itself(context).await? {
                return remove_own_account(context).await;
            }
        } else if config.password_change {
            return change_password(context, submitted).await;
        }
        Err(StanzaError::new(Condition::NotAllowed)
            .with_text("On this server, only an administrator can make this change."))
    }
}

/// Whether the request comes from one of the account's sessions and is addressed to the account's own host (T51).
fn is_from_own_session(context: &Context<'_>, request: &IqRequest<'_>) -> bool {
    let account = &context.account.jid;
    context.session.is_some()
        && request.from.bare_str() == account.as_str()
        && request.stanza.to.as_ref().is_none_or(|to| to.domain() == account.domain())
}

/// Whether the user may remove the account. One with a privilege or a role may not, because that user may be the last
/// administrator. Nor may a provider's user, whose next login would create the account again, outside the groups that
/// restrict it. Nor may a member of a group that a filter rule restricts.
async fn may_remove_itself(context: &Context<'_>) -> Result<bool, StanzaError> {
    let access = context.store().access(&context.account.jid).await?.unwrap_or_default();
    let has_rights = context.is_privileged() || access.has_role;
    // Certificates and Kerberos create accounts without owning them.
    let has_only_providers = !access.has_password && !access.provider_links.is_empty();
    let is_from_provider = access.is_external() || has_only_providers;
    let is_restricted = match context.hooks.rights_lookup() {
        Some(lookup) => lookup.is_restricted_by_group(&context.account.jid).await?,
        None => false,
    };
    Ok(!has_rights && !is_from_provider && !is_restricted)
}

async fn remove_own_account(context: &mut Context<'_>) -> IqAnswer {
    context.wait_for_writes().await?;
    let has_messages = has_archived_messages(context.store(), &context.account.jid).await?;
    let permit = Guard::for_user(context).may_destroy(Act::RemoveAccount { has_messages }).map_err(Refusal::from)?;
    permit.remove_own_account(context).await?;
    tracing::info!(account = %context.account.jid, "account removed by its owner");
    Ok(None)
}

async fn change_password(context: &mut Context<'_>, submitted: Register) -> IqAnswer {
    let (Some(username), Some(password)) = (submitted.username, non_empty(submitted.password)) else {
        return Err(Condition::BadRequest.into());
    };
    let username = jid::prepare_local(&username).map_err(|_| StanzaError::new(Condition::NotAcceptable))?;
    if context.account.jid.local() != Some(&*username) {
        return Err(Condition::Forbidden.into());
    }
    context.set_password(&password).await?;
    tracing::info!(account = %context.account.jid, "password changed by its owner");
    Ok(None)
}

/// The required registration fields, without values.
fn empty_fields() -> Register {
    Register { username: Some(String::new()), password: Some("".into()), ..Register::default() }
}

fn non_empty(password: Option<Secret>) -> Option<Secret> {
    password.filter(|password| !password.expose().is_empty())
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::World;
    use vesta_xmpp::stream_error::StreamCondition;
    use vesta_xmpp::{Envelope, IqType, StanzaType};

    use super::*;
    use crate::transcript::iq_error;

    fn world(new_accounts: bool) -> World {
        World::new(vec![Arc::new(Registration::new(&Config { enabled: true, new_accounts, ..Config::default() }))])
    }

    fn query(fields: &str) -> String {
        format!("<query xmlns='jabber:iq:register'>{fields}</query>")
    }

    fn set_iq(fields: &str) -> String {
        format!("<iq type='set' id='reg2' to='example.com'>{}</iq>", query(fields))
    }

    fn to_xml(stanza: &Envelope) -> String {
        let mut out = Vec::new();
        stanza.write(&mut out, None);
        String::from_utf8(out).expect("UTF-8")
    }

    /// §3.1: the client requests the fields and submits them. Afterwards the name is taken.
    #[test]
    fn account_is_registered_before_authentication() {
        let world = world(true);
        let fields_request = format!("<iq type='get' id='reg1' to='example.com'>{}</iq>", query(""));
        let answer = to_xml(&world.register("example.com", "example.com", &fields_request));
        assert!(answer.contains("<username/><password/></query>"), "{answer}");

        let bill = set_iq("<username>bill</username><password>Calliope</password>");
        let created = world.register("bill@example.com", "example.com", &bill);
        assert_eq!(created.kind, StanzaType::Iq(IqType::Result));
        let again = world.register("bill@example.com", "example.com", &bill);
        assert!(to_xml(&again).contains("<conflict "), "{}", to_xml(&again));
    }

    /// §3.1: a missing required field is `not-acceptable`.
    #[test]
    fn a_registration_without_name_or_password_is_refused() {
        let world = world(true);
        for (account, fields, condition) in [
            ("bill@example.com", "<username>bill</username>", "<not-acceptable "),
            ("bill@example.com", "<username>bill</username><password/>", "<not-acceptable "),
            ("example.com", "<password>Calliope</password>", "<not-acceptable "),
            ("bill@example.com", "<remove/>", "<not-authorized "),
        ] {
            let answer = to_xml(&world.register(account, "example.com", &set_iq(fields)));
            assert!(answer.contains(condition), "{fields}: {answer}");
        }
    }

    #[test]
    fn account_creation_can_be_disabled_separately() {
        assert!(world(true).engine().offers_registration("example.com"));
        assert!(!world(false).engine().offers_registration("example.com"));
        let modules = crate::enabled_modules(&crate::Config::default(), vesta_engine::Timestamp(0));
        assert!(!World::new(modules).engine().offers_registration("example.com"));
    }

    /// §3.1: a registered user gets `<registered/>`.
    #[test]
    fn authenticated_query_returns_registered() {
        let world = world(true);
        let juliet = world.connect_available("juliet@example.com/balcony");
        juliet.sends(&format!("<iq type='get' id='reg1' to='example.com'>{}</iq>", query("")));
        let fields = query("<registered/><username>juliet</username><password/>");
        juliet.receives(&format!("<iq type='result' id='reg1' from='example.com'>{fields}</iq>"));
    }

    /// §3.3, T20: the password changes, and the other sessions end.
    #[test]
    fn a_new_password_ends_the_other_sessions() {
        let world = world(true);
        let juliet = world.connect_available("juliet@example.com/balcony");
        let phone = world.connect_available("juliet@example.com/phone");
        world.forget_received();
        juliet.sends(&set_iq("<username>Juliet</username><password>nurse</password>"));
        assert!(phone.closed_with().is_some() && juliet.closed_with().is_none());
        let answers = std::iter::from_fn(|| juliet.take_received());
        assert!(answers.into_iter().any(|it| it.kind == StanzaType::Iq(IqType::Result)));
    }

    /// T51: a user cannot change another account's password, whether or not that account exists.
    #[test]
    fn another_accounts_password_cannot_be_changed() {
        let world = world(true);
        let juliet = world.connect_available("juliet@example.com/balcony");
        world.ensure_account("romeo@example.com");
        for name in ["romeo", "nobody"] {
            let fields = format!("<username>{name}</username><password>x</password>");
            juliet.sends(&set_iq(&fields));
            juliet.receives(&iq_error("id='reg2' from='example.com'", &query(&fields), "auth", "forbidden"));
        }
        let fields = "<password>x</password>";
        juliet.sends(&set_iq(fields));
        juliet.receives(&iq_error("id='reg2' from='example.com'", &query(fields), "modify", "bad-request"));
    }

    /// T51: a user of another host cannot register, change or remove an account.
    #[test]
    fn users_of_other_hosts_are_refused() {
        let world = world(true);
        let romeo = world.connect_available("romeo@example.net/orchard");
        romeo.sends(&set_iq("<remove/>"));
        romeo.receives(&iq_error("id='reg2' from='example.com'", &query("<remove/>"), "cancel", "not-allowed"));
        assert!(romeo.session().is_some());
    }

    /// §3.2: removing the account also closes its sessions.
    #[test]
    fn an_account_is_removed_by_its_owner() {
        let world = world(true);
        let juliet = world.connect_available("juliet@example.com/balcony");
        // §3.2: `<remove/>` must be the only child. A client that sends more may have meant something else.
        juliet.sends(&set_iq("<remove/><username>juliet</username>"));
        assert!(juliet.closed_with().is_none());
        juliet.sends(&set_iq("<remove/>"));
        assert_eq!(juliet.closed_with(), Some(StreamCondition::NotAuthorized));
        let bill = set_iq("<username>juliet</username><password>Calliope</password>");
        let created = world.register("juliet@example.com", "example.com", &bill);
        assert_eq!(created.kind, StanzaType::Iq(IqType::Result), "the name is free again");
    }

    #[test]
    fn removal_needs_account_deletion_and_an_account_without_rights() {
        use crate::transcript::{assert_iq_response, online_users, world};
        for config in ["registration.account_deletion = false", "muc.administrators = ['bill@example.com']"] {
            let world = world(&format!("registration.enabled = true\n{config}"));
            let [bill] = online_users(&world, ["bill"]);
            assert_iq_response(&bill, "set", "example.com", &query("<remove/>"), "not-allowed");
        }
    }

    #[test]
    fn by_default_a_user_can_change_the_password_but_not_remove_the_account() {
        use crate::transcript::{assert_iq_response, online_users, world};
        let change = query("<username>bill</username><password>Calliope</password>");
        for (config, outcome) in [("", "'result'"), ("registration.password_change = false", "'error'")] {
            let world = world(config);
            let [bill] = online_users(&world, ["bill"]);
            assert_iq_response(&bill, "set", "example.com", &query("<remove/>"), "'error'");
            assert_iq_response(&bill, "set", "example.com", &change, outcome);
        }
    }
}
