//! Commands that set up, test and synchronize an LDAP directory. The form's fields are keys of `[authentication.ldap]`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use vesta_identity::ldap::{self, Ldap, Preset};

use super::providers::{Switch, configure_provider, misconfigured, numbered_steps, show_provider};
use crate::command_registry::Role::{Administrator, Operator, Viewer};
use crate::command_registry::{Call, Effect, Registry};
use crate::commands::common::{Step, require_all_domains};
use crate::error::Result;
use crate::services::access::parse_login_name;
use crate::services::directory::{self, Report};
use crate::types::{Domain, Done, OneDomain, Page, Password};

pub(crate) fn register(registry: &mut Registry) {
    registry
        .define(
            "ldap.show",
            "GET /domains/{domain}/ldap",
            Administrator,
            "Directory. Shows the domain's LDAP settings.",
            |call, domain| show_provider::<LdapForm>(call, domain, ldap::PROVIDER_NAME),
        )
        .describe_group("Set up, test and synchronize a directory");
    let text = "Edit directory. Omitted fields keep their values.";
    registry.define("ldap.configure", "PATCH /domains/{domain}/ldap", Administrator, text, configure_ldap);
    let text = "Test directory. Connects with the saved settings, and reports each step.";
    registry.define("ldap.test", "POST /domains/{domain}/ldap/tests", Administrator, text, test_ldap);
    let text = "Last synchronization";
    registry.define("ldap.status", "GET /domains/{domain}/ldap/synchronization", Viewer, text, show_sync_status);
    let text = "Synchronize now";
    registry.define("ldap.sync", "POST /domains/{domain}/ldap/synchronization", Operator, text, synchronize);
    let text = "Confirm removal. Applies the mass removal that the last synchronization has reported.";
    registry
        .define("ldap.confirm", "POST /domains/{domain}/ldap/confirmations", Administrator, text, confirm_removal)
        .effect = Effect::Destructive;
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct LdapForm {
    /// Whether users log in with the directory. It is asked before the other providers.
    logins: Option<Switch>,
    /// The servers, such as ldaps://dc1.example.com.
    urls: Option<Vec<String>>,
    /// StartTLS for ldap:// servers.
    starttls: Option<Switch>,
    /// The service account, such as cn=vesta,dc=example,dc=com.
    bind_dn: Option<String>,
    /// Where users are searched, such as dc=example,dc=com.
    base_dn: Option<String>,
    /// The LDAP filter for users. For Active Directory: (&(objectCategory=person)(objectClass=user)).
    user_filter: Option<String>,
    /// The attribute with the user name: uid, sAMAccountName or userPrincipalName.
    username_attribute: Option<String>,
    /// The groups to show in rosters, or * for all.
    shared_groups: Option<Vec<String>>,
    /// Groups to synchronize without showing them in rosters.
    unshared_groups: Option<Vec<String>>,
    /// Groups whose users become room members, each as ROOM=GROUP.
    room_members: Option<Vec<String>>,
    /// The groups whose members are administrators.
    administrators: Option<Vec<String>>,
    /// How often the directory is read, such as 5min.
    sync_interval: Option<String>,
    /// The product, which sets the filters and attributes that you have not set.
    #[schemars(extend("x-column" = false))]
    preset: Option<Preset>,
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = crate::types::mark_fields_unchanged_if_omitted)]
struct LdapChange {
    /// The domain that uses this directory.
    domain: Domain,
    #[serde(flatten)]
    form: LdapForm,
    /// The service account's password.
    bind_password: Option<Password>,
}

async fn configure_ldap(call: Call, LdapChange { domain, form, bind_password }: LdapChange) -> Result<Done> {
    configure_provider(&call, domain, ldap::PROVIDER_NAME, json!(form), ("bind_password", bind_password)).await
}

#[derive(Deserialize, JsonSchema)]
struct LdapTest {
    /// The domain whose directory is tested.
    domain: Domain,
    /// A user name to look up.
    user: Option<String>,
    /// That user's password.
    password: Option<Password>,
}

async fn test_ldap(call: Call, LdapTest { domain, user, password }: LdapTest) -> Result<Page<Step>> {
    require_all_domains(&call)?;
    let parse = |user: String| {
        parse_login_name(&user, domain.as_str())
            .map_err(|cause| invalid!("ldap-user-invalid", "{user:?} is not a user name: {cause}", user, cause))
    };
    let account = user.map(|user| parse(user.trim().into())).transpose().map_err(|error| error.at("user"))?;
    let ldap = Ldap::new(&call.identity_settings(domain.as_str())?.ldap, domain.as_str()).map_err(misconfigured)?;
    Ok(numbered_steps(ldap.run_diagnostics(account.as_ref(), password.as_deref()).await))
}

async fn show_sync_status(call: Call, OneDomain { domain }: OneDomain) -> Result<Report> {
    call.require_host(domain.as_str())?;
    Ok(directory::cached_state(&call, domain.as_str()).await?.report.clone())
}

fn require_directory(call: &Call, domain: &Domain) -> Result<()> {
    if call.hosts_with_provider(ldap::PROVIDER_NAME).contains(&domain.to_string()) {
        Ok(())
    } else {
        Err(failure!(Conflict, "ldap-disabled", "\"ldap\" is not among the providers of {domain}", domain))
    }
}

async fn synchronize(call: Call, OneDomain { domain }: OneDomain) -> Result<Report> {
    require_directory(&call, &domain)?;
    let no_confirmed_removal = None;
    directory::synchronize(&call.admin, domain.as_str(), no_confirmed_removal).await
}

#[derive(Deserialize, JsonSchema)]
struct Confirmation {
    /// The domain whose directory has lost the entries.
    domain: Domain,
    /// The removal's id from `ldap status`. Default: the removal that waits now.
    id: Option<String>,
}

async fn confirm_removal(call: Call, Confirmation { domain, id }: Confirmation) -> Result<Report> {
    require_directory(&call, &domain)?;
    // The removal may revoke roles that apply to all domains.
    if call.role_scope(domain.as_str()).is_none() {
        require_all_domains(&call)?;
    }
    let pending = directory::load_state(&call, domain.as_str()).await?.report.pending_removal;
    let pending =
        pending.ok_or_else(|| failure!(Conflict, "ldap-nothing-pending", "no removal waits for confirmation"))?;
    let confirmed_id = id.unwrap_or(pending.id);
    let report = directory::synchronize(&call.admin, domain.as_str(), Some(&confirmed_id)).await?;
    if report.pending_removal.is_some() {
        let remedy = "the directory has changed or is unavailable; review the removal again";
        return Err(failure!(Conflict, "ldap-removal-changed", "{remedy}"));
    }
    Ok(report)
}
