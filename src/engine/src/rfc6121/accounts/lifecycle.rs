//! Creates and removes accounts and changes their passwords, for both administrators and modules.
//!
//! A password is stored only as SCRAM verifiers (T17), one per hash function. Replacing it ends the access that it
//! granted (T20).
//!
//! A removal has two steps. `remove` deletes the account and records the removal as *pending*. `finish_removal` then
//! revokes what others have granted to the account, which frees its name.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_notice::notice;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Envelope, PresenceType, Secret, StanzaType, StreamError};

use super::revocation::RevocationCause;
use super::services::notify_services;
use super::{grants, revocation};
use crate::api::groups;
use crate::api::hooks::{AccountCreated, AccountError, AccountRemoved, Context, Flow, Hook, Timer};
use crate::api::suspension::SUSPENDED_TEXT;
use crate::data::access::{INTERNAL_PROVIDER, KERBEROS_PROVIDER, SELF_REGISTERED_KEY};
use crate::data::account_id::AccountId;
use crate::data::audience::Audience;
use crate::data::extension::EventKind;
use crate::data::passwords;
use crate::data::passwords::SCRAM_HASHES;
use crate::data::ports::Ports;
use crate::data::roster::RosterItem;
use crate::data::secrets::{hmac, run_blocking};
use crate::data::store::{AccessChange, Change, Credentials};
use crate::data::subscription_state::State;
use crate::rfc6121::presence::send_to_viewers;
use crate::rfc6121::roster::subscribing;
use crate::rfc6121::routing::filter;

/// The values for `Account::reset`, which drops the account's cache and records whether the account exists.
pub(super) const KNOWN_TO_EXIST: Option<bool> = Some(true);
pub(super) const KNOWN_MISSING: Option<bool> = Some(false);
pub(super) const EXISTENCE_UNKNOWN: Option<bool> = None;

/// The salt length in bytes, also for the decoy salts of unknown accounts.
pub(crate) const SALT_BYTES: usize = 16;

pub(crate) async fn create(context: &mut Context<'_>, password: &Secret) -> Result<(), AccountError> {
    let credentials = derive_credentials(context, password).await?;
    create_with_credentials(context, &credentials).await
}

/// Fails unless a user may choose this name. A name that has privileges in the configuration counts as taken.
async fn check_name_is_open(context: &mut Context<'_>) -> Result<(), AccountError> {
    if context.is_privileged() || is_name_retired(context).await? { Err(AccountError::Exists) } else { Ok(()) }
}

/// Creates a self-registered account.
async fn register(context: &mut Context<'_>, credentials: &Credentials) -> Result<(), AccountError> {
    create_with_credentials(context, credentials).await?;
    Ok(context.write(vec![Change::DataPut { key: SELF_REGISTERED_KEY.into(), value: Default::default() }]).await?)
}

/// Creates the account of an external provider's user.
pub(crate) async fn create_without_password(context: &mut Context<'_>) -> Result<(), AccountError> {
    create_with_credentials(context, &Credentials { verifiers: BTreeMap::new() }).await
}

async fn create_with_credentials(context: &mut Context<'_>, credentials: &Credentials) -> Result<(), AccountError> {
    if context.account.jid.local().is_none() {
        return Err(AccountError::Exists); // the address of the server itself
    }
    let ports = context.ports;
    // Finish any pending removal of an earlier account of this name, so that the new account inherits nothing.
    let is_released = release_name(context).await?;
    if !is_released {
        return Err(AccountError::Exists);
    }
    // A write that fails may still have committed, so the account's existence is unknown until the store confirms it.
    context.account.reset(EXISTENCE_UNKNOWN);
    let store = ports.store();
    let name = &context.account.jid;
    // A guest's name is never used again, so a guest needs no id other than its name.
    let created = if context.is_guest(name) || !ports.supports_account_ids() {
        store.create_account(ports.fence(), name, credentials, ports.now()).await
    } else {
        let id = AccountId::from_number(digest128(&[ports.random_id().as_bytes()]));
        store.create_account_with_id(ports.fence(), name, id, credentials, ports.now()).await
    };
    let created = ports.yield_if_fenced(created);
    context.login_cache.invalidate(&context.account.jid);
    let created = created?;
    // The account exists in both cases: `created` is `false` only if it existed before.
    context.account.reset(KNOWN_TO_EXIST);
    if !created {
        return Err(AccountError::Exists);
    }
    // Any session belongs to an earlier account of this name that the database has lost.
    end_other_sessions(context, account_removed_error).await;
    CreationCheck::schedule(context);
    context.emit(EventKind::AccountCreated, || vec![("account", context.account.jid.to_string())]);
    let hooks = context.hooks;
    hooks.account_created.run(context, &mut AccountCreated).await;
    Ok(())
}

/// A timer that checks whether a new account still exists, and ends its sessions if the database has lost it. The
/// cluster's own detection of database rollbacks misses one that loses only the most recent writes.
struct CreationCheck;

impl CreationCheck {
    /// How long after the creation the check runs. A later rollback loses enough writes for the cluster to detect it.
    const DELAY: Duration = Duration::from_secs(3);

    fn schedule(context: &mut Context<'_>) {
        if let Err(error) = context.call_after(Self::DELAY, Arc::new(Self)) {
            tracing::warn!(account = %context.account.jid, %error, "cannot schedule the check of a new account");
        }
    }
}

#[async_trait]
impl Hook<Timer> for CreationCheck {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        // A query would block the account's events until the database is back, so the check is repeated later.
        if context.store().is_away() {
            Self::schedule(context);
            return Flow::Continue;
        }
        let Ok(access) = context.reload_access().await else {
            // The database has not answered, so the check is repeated later.
            Self::schedule(context);
            return Flow::Continue;
        };
        // If the account is gone although this leader has not removed it, the database has lost it.
        let is_lost = access.is_none() && !context.account.is_known_missing();
        if is_lost {
            context.account.reset(KNOWN_MISSING);
            context.invalidate_access();
            end_other_sessions(context, account_removed_error).await;
        }
        Flow::Continue
    }
}

pub(crate) async fn set_password(context: &mut Context<'_>, password: &Secret) -> Result<(), AccountError> {
    let access = context.reload_access().await?.ok_or(AccountError::NotFound)?;
    match access.owning_provider().filter(|owner| *owner != INTERNAL_PROVIDER) {
        // Refuse a local password: with one, the user would keep their access after the provider has removed them.
        Some(owner) => Err(AccountError::Password(context.explain(notice!("password-managed-by-provider", "the provider {owner} manages this account's password; an administrator can change that with `user set-provider`", owner)))),
        None => {
            let credentials = Some(derive_credentials(context, password).await?);
            revocation::increment_credential_generation(
                context,
                RevocationCause::Password,
                AccessChange { credentials, ..AccessChange::default() },
            )
            .await
        }
    }
}

/// Removes the account, notifies its contacts and the modules, and ends its sessions. `finish_removal` later revokes
/// what others have granted to the account.
pub(crate) async fn remove(context: &mut Context<'_>) -> Result<(), AccountError> {
    let ports = context.ports;
    // Read the roster before the removal, but notify the contacts only once the removal has succeeded.
    let contacts: Vec<_> = context.account.roster(ports).await?.items().cloned().collect();
    let mut viewers = Audience::default();
    if context.session_count() > 0 {
        viewers = groups::get_or_load(context).await?.audience(&context.account.jid);
        filter::load(context).await?;
    }
    // The resets below drop the filter rules, which must still apply to the account's last presence.
    let rules = context.account.filter_rules.take();
    // A write that fails may still have committed, so the account's existence is unknown until the store confirms it.
    context.account.reset(EXISTENCE_UNKNOWN);
    let removed = ports.yield_if_fenced(ports.store().begin_removal(ports.fence(), &context.account.jid).await);
    context.login_cache.invalidate(&context.account.jid);
    if !removed? {
        return Err(AccountError::NotFound);
    }
    context.account.reset(KNOWN_MISSING);
    for item in &contacts {
        subscribing::cancel_subscriptions(context, item);
    }
    context.account.filter_rules = rules;
    send_unavailable_to_viewers(context, viewers, &contacts).await;
    context.account.filter_rules = None;
    let hooks = context.hooks;
    hooks.account_removed.run(context, &mut AccountRemoved).await;
    // Services and name guards now revoke the account's affiliations and rights. The removal stays marked as pending
    // even if they succeed, because a stanza from the account may still be in flight to a room.
    let services_outcome = notify_services(context).await;
    let guards_outcome = notify_name_guards(context).await;
    if let Err(error) = services_outcome.and(guards_outcome) {
        tracing::warn!(account = %context.account.jid, %error, "could not revoke a removed account's affiliations; will retry");
    }
    end_other_sessions(context, account_removed_error).await;
    context.close_error = Some(account_removed_error());
    Ok(())
}

/// Sends a removed account's unavailable presence to the viewers of its groups. This cannot wait until its sessions
/// end, because by then the account is in no group.
async fn send_unavailable_to_viewers(context: &Context<'_>, mut viewers: Audience, contacts: &[RosterItem]) {
    // Subscribers are left out, because they were told when their subscriptions were cancelled.
    for item in contacts {
        if State::from_item(item).is_contact_subscribed() {
            let is_included = false;
            viewers.set(&item.contact, is_included);
        }
    }
    if viewers.is_empty() {
        return;
    }
    for session in context.sessions().iter().filter(|it| it.available.is_some()) {
        let unavailable = Envelope::new(StanzaType::Presence(PresenceType::Unavailable)).with_from(session.jid.clone());
        send_to_viewers(context, &unavailable, viewers.clone()).await;
    }
}

/// Completes the account's removal, if one is pending. The router that began it may have died at any step.
pub(crate) async fn finish_removal(context: &mut Context<'_>) -> Result<(), AccountError> {
    release_name(context).await?;
    Ok(())
}

/// Revokes what others have granted to a removed account's name, and marks the removal as finished. The old name of a
/// renamed account also counts as removed. Returns `false`, and does nothing, while that rename is moving the grants.
async fn release_name(context: &mut Context<'_>) -> Result<bool, AccountError> {
    let ports = context.ports;
    if !ports.store().is_removal_pending(&context.account.jid).await? {
        return Ok(true);
    }
    if ports.store().pending_rename(&context.account.jid).await?.is_some() {
        return Ok(false);
    }
    // A router that runs an older release may have created a new account with this name. That account keeps its
    // sessions and grants, and only the services are told of the removal.
    let is_name_unused = !context.account.exists(ports).await?;
    if is_name_unused {
        end_other_sessions(context, account_removed_error).await;
    }
    notify_services(context).await?;
    if is_name_unused {
        grants::revoke_all(context).await?;
        notify_name_guards(context).await?;
    }
    ports.yield_if_fenced(ports.store().finish_removal(ports.fence(), &context.account.jid).await)?;
    Ok(true)
}

/// Whether the name still has a former owner's grants, so that only an administrator may give it to a new account.
/// First completes any pending removal of that owner.
pub(super) async fn is_name_retired(context: &mut Context<'_>) -> Result<bool, AccountError> {
    finish_removal(context).await?;
    for guard in &context.hooks.name_guards {
        if guard.is_retired(&context.account.jid).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a setting grants or sends something to the name, so that a user must not choose it for a new account.
pub(super) async fn is_name_listed(context: &mut Context<'_>) -> Result<bool, AccountError> {
    // A pending removal takes the name out of the run-time settings.
    finish_removal(context).await?;
    for guard in &context.hooks.name_guards {
        if guard.is_listed(&context.account.jid).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reports the removal to the name guards, which keep the next owner of a name from inheriting the rights that settings
/// grant to that name.
async fn notify_name_guards(context: &Context<'_>) -> Result<(), AccountError> {
    for guard in &context.hooks.name_guards {
        guard.release(&context.account.jid).await?;
    }
    Ok(())
}

fn account_removed_error() -> StreamError {
    StreamError::new(StreamCondition::NotAuthorized).with_text("The account has been removed.")
}

/// Ends the account's session with `resource`, or all its sessions. Returns `false` if no session has that resource.
pub(crate) async fn close_sessions(context: &Context<'_>, resource: Option<&str>) -> bool {
    let sessions = context.sessions();
    let targets = sessions.iter().filter(|session| resource.is_none_or(|resource| session.jid.resource() == resource));
    let reason = if context.is_suspended() { SUSPENDED_TEXT } else { "An administrator closed this session." };
    let mut found = resource.is_none();
    for session in targets {
        found = true;
        let error = StreamError::new(StreamCondition::UndefinedCondition).with_text(reason);
        context.ports.close(&context.account.jid, session.key, error).await;
    }
    found
}

/// Ends all sessions of the account except the one that caused the current event.
pub(crate) async fn end_other_sessions(context: &Context<'_>, error: impl Fn() -> StreamError) {
    let own = context.session.map(|session| session.key);
    for session in context.sessions().iter().filter(|session| Some(session.key) != own) {
        context.ports.close(&context.account.jid, session.key, error()).await;
    }
}

/// Derives the verifiers of a password that is not yet normalized.
pub(crate) async fn derive_credentials(context: &Context<'_>, password: &Secret) -> Result<Credentials, AccountError> {
    let policy = context.login_policy();
    let refuse = |reason| AccountError::Password(context.explain(reason));
    if !policy.has(INTERNAL_PROVIDER) {
        return Err(refuse(notice!(
            "password-not-stored",
            "this domain stores no passwords, because \"internal\" is not among its providers"
        )));
    }
    if policy.is_app_token(password) {
        return Err(refuse(notice!("password-is-token", "it is a login token (JWT)")));
    }
    let forms = passwords::password_forms(password).map_err(refuse)?;
    policy.passwords.check(password).map_err(refuse)?;
    let iterations = context.settings.scram_iterations;
    let salts = SCRAM_HASHES.map(|_| random_salt(context.ports));
    Ok(run_blocking(context.ports, move || forms.derive_credentials(salts, iterations)).await?)
}

/// A random salt: 128 random bits, hashed so that its bytes are uniformly distributed.
pub(crate) fn random_salt(ports: &dyn Ports) -> Vec<u8> {
    let mut salt = hmac(&Secret::from(ports.random_id().as_str()), b"salt");
    salt.truncate(SALT_BYTES);
    salt
}

impl Context<'_> {
    /// Creates the account for a user who has chosen its name. A name that a setting lists counts as taken. `password`
    /// is not yet normalized.
    ///
    /// # Errors
    /// See [`AccountError`].
    pub async fn create_account(&mut self, password: &Secret) -> Result<(), AccountError> {
        if is_name_listed(self).await? {
            return Err(AccountError::Exists);
        }
        let credentials = self.prepare_registration(password).await?;
        register(self, &credentials).await
    }

    /// Checks a name and password like [`Context::create_account`], but only derives the verifiers. The account may
    /// exist, and a setting may list its name.
    ///
    /// # Errors
    /// See [`AccountError`].
    pub async fn prepare_registration(&mut self, password: &Secret) -> Result<Credentials, AccountError> {
        check_name_is_open(self).await?;
        derive_credentials(self, password).await
    }

    /// Creates the account with the result of [`Context::prepare_registration`], after an administrator has approved
    /// its name.
    ///
    /// # Errors
    /// See [`AccountError`].
    pub async fn complete_registration(&mut self, credentials: &Credentials) -> Result<(), AccountError> {
        check_name_is_open(self).await?;
        register(self, credentials).await
    }

    /// Replaces the account's password and ends all its sessions except the one that caused the current event (T20).
    /// `password` is not yet normalized.
    ///
    /// # Errors
    /// See [`AccountError`].
    pub async fn set_password(&mut self, password: &Secret) -> Result<(), AccountError> {
        // With a password of their own, Kerberos users would keep their access after the KDC has removed them.
        let access = self.reload_access().await?.ok_or(AccountError::NotFound)?;
        let uses_only_kerberos =
            !access.has_password && !access.is_external() && access.provider_link(KERBEROS_PROVIDER).is_some();
        if uses_only_kerberos {
            let reason = "this account uses Kerberos, and only an administrator can give it a password";
            return Err(AccountError::Password(reason.into()));
        }
        set_password(self, password).await
    }

    /// Removes the account and its data, cancels its subscriptions and ends its sessions. The requesting session ends
    /// after it gets its response.
    ///
    /// # Errors
    /// See [`AccountError`].
    pub async fn remove_account(&mut self) -> Result<(), AccountError> {
        remove(self).await
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::stream_error::StreamCondition;
    use vesta_xmpp::{BareJid, Secret};

    use crate::engine::{AdminCommand, AdminError};
    use crate::testing::World;

    const JULIET: &str = "juliet@example.com";
    const JULIET_FULL_JID: &str = "juliet@example.com/balcony";

    fn create(password: &str) -> AdminCommand {
        AdminCommand::Create { password: Secret::from(password) }
    }

    fn set_password(password: &str) -> AdminCommand {
        AdminCommand::SetPassword { password: Secret::from(password) }
    }

    #[test]
    fn creating_an_existing_account_fails() {
        let world = World::new(Vec::new());
        assert_eq!(world.administer(JULIET, create("secret")), Ok(()));
        assert_eq!(world.administer(JULIET, create("other")), Err(AdminError::Exists));
        assert_eq!(world.administer("example.com", create("secret")), Err(AdminError::Exists));
        let elsewhere = world.administer("juliet@nowhere.example", create("secret"));
        assert_eq!(elsewhere, Err(AdminError::UnknownHost("nowhere.example".into())));
        assert!(matches!(world.administer("nurse@example.com", create("")), Err(AdminError::Password(_))));
    }

    /// Threat T20: access must not outlive the old password.
    #[test]
    fn a_new_password_ends_all_sessions() {
        let world = World::new(Vec::new());
        let juliet = world.connect_available(JULIET_FULL_JID);
        assert_eq!(world.administer(JULIET, set_password("new")), Ok(()));
        assert_eq!(juliet.closed_with(), Some(StreamCondition::NotAuthorized));
        let unknown = world.administer("nobody@example.com", set_password("new"));
        assert_eq!(unknown, Err(AdminError::NotFound("account")));
    }

    /// Threat T20: access must end with the account. The contacts are notified as in RFC 6121 §2.5.2 and §3.
    #[test]
    fn removing_an_account_closes_its_sessions_and_cancels_its_subscriptions() {
        let world = World::new(Vec::new());
        world.befriend(JULIET, "romeo@example.net");
        let juliet = world.connect_available(JULIET_FULL_JID);
        let romeo = world.connect_available("romeo@example.net/orchard");
        assert_eq!(world.administer(JULIET, AdminCommand::Remove), Ok(()));
        assert_eq!(juliet.closed_with(), Some(StreamCondition::NotAuthorized));
        let push = |subscription: &str| {
            format!(
                "<iq type='set' id='*' from='romeo@example.net'><query xmlns='jabber:iq:roster' ver='*'>\
                 <item jid='juliet@example.com' subscription='{subscription}'/></query></iq>"
            )
        };
        romeo.receives("<presence type='unsubscribe' from='juliet@example.com'/>");
        romeo.receives(&push("to"));
        romeo.receives("<presence type='unsubscribed' from='juliet@example.com'/>");
        romeo.receives(&push("none"));
        romeo.receives("<presence type='unavailable' from='juliet@example.com/balcony'/>");
        world.nobody_receives_anything();
        assert_eq!(world.administer(JULIET, AdminCommand::Remove), Err(AdminError::NotFound("account")));
        assert_eq!(world.store().roster_items(&BareJid::parse(JULIET).expect("a JID")), []);
    }

    /// Simulates a router that dies right after the database has committed the removal.
    #[test]
    fn finishing_an_interrupted_removal_ends_the_old_sessions() {
        for command in [AdminCommand::FinishRemoval, create("new owner")] {
            let world = World::new(Vec::new());
            let juliet = world.connect_available(JULIET_FULL_JID);
            world.interrupt_removal(JULIET);
            assert_eq!(world.administer(JULIET, command), Ok(()));
            assert_eq!(juliet.closed_with(), Some(StreamCondition::NotAuthorized));
            assert!(!world.is_removal_pending(JULIET));
        }
    }

    #[test]
    fn admin_can_close_one_session_or_all_sessions() {
        let world = World::new(Vec::new());
        let balcony = world.connect_available(JULIET_FULL_JID);
        let chamber = world.connect_available("juliet@example.com/chamber");
        let close = |resource: Option<&str>| AdminCommand::CloseSessions { resource: resource.map(str::to_owned) };
        assert_eq!(world.administer(JULIET, close(Some("attic"))), Err(AdminError::NotFound("session")));
        assert_eq!(world.administer(JULIET, close(Some("balcony"))), Ok(()));
        assert!(balcony.session().is_none() && chamber.session().is_some());
        assert_eq!(world.administer(JULIET, close(None)), Ok(()));
        assert!(chamber.session().is_none());
    }
}
