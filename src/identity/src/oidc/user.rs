//! Maps verified claims to an account, a profile and a role.

use serde_json::Value;
use vesta_engine::login::Identity;
use vesta_xmpp::BareJid;

use super::claims::shared_id;
use super::{Config, Failure, PROVIDER_NAME, refusal_error};
use crate::token::claims::{RequiredClaims, claim, claim_strings, has_value, profile, user_name};
use crate::{account_from_username, sanitize_vcard_field};

/// An authenticated user.
#[derive(Clone, Debug)]
pub struct User {
    /// The account and its profile.
    pub identity: Identity,
    /// The highest role that the user's groups have. An error says why the groups are unknown, and counts as no role.
    pub role: Result<Option<&'static str>, String>,
    pub(super) groups: Vec<String>,
    pub(super) has_group_overage: bool,
}

/// Everything that the provider has said about a user.
pub(super) struct UserClaims<'a> {
    pub(super) config: &'a Config,
    pub(super) claims: Value,
    /// Why the UserInfo endpoint has added no claims, if it was asked.
    pub(super) userinfo_problem: Option<String>,
}

impl UserClaims<'_> {
    fn lacks(&self, name: &str) -> bool {
        claim(&self.claims, name).is_null()
    }

    /// Whether the login depends on a missing claim.
    pub(super) fn is_incomplete(&self, needs_role: bool) -> bool {
        let config = self.config;
        let needs_groups = (needs_role && config.has_roles()) || !config.allowed_groups.is_empty();
        self.lacks(&config.username_claim)
            || (config.username_claim == "email" && self.lacks("email_verified"))
            || (needs_groups && self.lacks(&config.groups_claim) && !self.has_group_overage())
            || RequiredClaims(&config.required_claims).pairs().any(|(name, _)| self.lacks(name))
    }

    fn describe_missing(&self, name: &str) -> String {
        let userinfo = self.userinfo_problem.as_ref().map(|problem| format!(", and {problem}")).unwrap_or_default();
        format!("the token lacks the claim {name:?}{userinfo}")
    }

    /// Whether a reference replaces the groups (OpenID Connect Core §5.6.2). Entra ID does so above 200 groups.
    fn has_group_overage(&self) -> bool {
        let name = &self.config.groups_claim;
        !self.claims["_claim_names"][name].is_null()
            || (name == "groups" && has_value(&self.claims["hasgroups"], "true"))
    }

    /// The user's groups, or why they are unknown. Providers omit the claim for a user without groups.
    fn groups(&self) -> Result<Vec<String>, String> {
        let name = &self.config.groups_claim;
        if self.has_group_overage() {
            return Err("the user has too many groups, so the provider has replaced them by a reference \
                (group overage); send only the groups assigned to the application, or use app roles with groups_claim = \"roles\"".into());
        }
        match claim(&self.claims, name) {
            Value::Null if self.userinfo_problem.is_some() => Err(format!(
                "{}; assign the user a group, and put the groups into the token",
                self.describe_missing(name)
            )),
            // Zitadel maps each role to its organizations.
            Value::Object(roles) if name.starts_with("urn:zitadel:") => Ok(roles.keys().cloned().collect()),
            Value::Object(_) => Err(format!("the claim {name:?} is an object; set groups_claim to a list in it")),
            groups => Ok(claim_strings(groups).map(str::to_owned).collect()),
        }
    }

    fn check_required_claims(&self) -> Result<(), Failure> {
        RequiredClaims(&self.config.required_claims)
            .check(&self.claims, |name| self.describe_missing(name))
            .map_err(Failure::Refused)
    }

    /// The account at `host` that `username_claim` names. An email address counts only if it is verified.
    fn account(&self, host: &str) -> Result<BareJid, Failure> {
        let key = &self.config.username_claim;
        let name = claim(&self.claims, key).as_str().ok_or_else(|| {
            refusal_error(format!("{}; check username_claim and the scopes", self.describe_missing(key)))
        })?;
        if key == "email" && !has_value(&self.claims["email_verified"], "true") {
            return Err(refusal_error(
                "the provider has not verified the email address; verify it there, or choose another username_claim",
            ));
        }
        let domain = self.config.username_domain.as_deref().filter(|it| !it.is_empty()).unwrap_or(host);
        user_name(key, name, domain).and_then(|it| account_from_username(it, host)).ok_or_else(|| {
            refusal_error(format!("{name:?} is not a user name at {domain}; check username_claim and username_domain"))
        })
    }

    fn identity(&self, host: &str) -> Result<Identity, Failure> {
        let subject = self.claims["sub"].as_str().map(sanitize_vcard_field).filter(|it| !it.is_empty());
        let subject = subject.ok_or_else(|| {
            refusal_error(
                "the token names no subject; add the claim \"sub\", in Keycloak with the client scope \"basic\"",
            )
        })?;
        let profile = profile(&self.claims);
        let identity = Identity { subject, profile, ..Identity::new(PROVIDER_NAME, self.account(host)?) };
        let id = shared_id(self.config, &self.claims).map(|id| sanitize_vcard_field(&id));
        Ok(identity.with_shared_id(id.as_deref()))
    }

    /// The highest role that one of the groups has. Unknown groups are an error only if roles are configured.
    fn highest_role(&self, groups: &Result<Vec<String>, String>) -> Result<Option<&'static str>, String> {
        match groups {
            Ok(own) => {
                let roles = self.config.roles.groups_by_role();
                let highest = roles.into_iter().find(|(_, configured)| is_member(own, configured));
                Ok(highest.map(|(role, _)| role))
            }
            Err(cause) if self.config.has_roles() => Err(cause.clone()),
            Err(_) => Ok(None),
        }
    }

    /// The user, if the settings admit them.
    pub(super) fn to_user(&self, host: &str) -> Result<User, Failure> {
        self.check_required_claims()?;
        let config = self.config;
        let identity = self.identity(host)?;
        let groups = self.groups();
        if !config.allowed_groups.is_empty() {
            let groups = groups.clone().map_err(Failure::Refused)?;
            if !is_member(&groups, &config.allowed_groups) {
                return Err(refusal_error(format!(
                    "{} is in none of allowed_groups: the claim {:?} has {groups:?}; check the user's groups, and that the provider sends them",
                    identity.account, config.groups_claim
                )));
            }
        }
        let role = self.highest_role(&groups);
        Ok(User { identity, role, groups: groups.unwrap_or_default(), has_group_overage: self.has_group_overage() })
    }
}

/// Keycloak names groups by their paths. `admins` matches `/admins`, but not `/guests/admins`.
fn is_member(own: &[String], configured: &[String]) -> bool {
    own.iter().any(|own| configured.iter().any(|group| own == group || own.strip_prefix('/') == Some(group.as_str())))
}
