//! The steps of `vesta ctl ldap test`.

use std::collections::BTreeSet;

use vesta_xmpp::{BareJid, Secret};

use super::result_codes::describe_error;
use super::{DirectoryListing, Ldap, Preset, User};
use crate::{DiagnosticSteps, describe_profile};

const NO_PASSWORD_CHANGES: &str = "no user has a date of the last password change, so sessions and tokens may outlast a new password; \
     in OpenLDAP, add the ppolicy overlay, which records the date from the next change on";

impl Ldap {
    /// Tests the connection to each server and its users and groups, and optionally one user's login.
    pub async fn run_diagnostics(&self, account: Option<&BareJid>, password: Option<&Secret>) -> DiagnosticSteps {
        let mut steps = DiagnosticSteps::default();
        let mut is_readable = false;
        for server in 0..self.config.urls.len() {
            let outcome = self.diagnose_server(server, &mut steps).await;
            is_readable |= outcome.is_some();
        }
        if let Some(account) = account
            && is_readable
        {
            self.diagnose_user(account, password, &mut steps).await;
        }
        steps
    }

    /// Connects to one server, binds, and reads its listing. Returns `None` at the first of these steps that fails.
    async fn diagnose_server(&self, server: usize, steps: &mut DiagnosticSteps) -> Option<()> {
        let url = &self.config.urls[server];
        let has_tls = url.starts_with("ldaps") || self.config.starttls;
        let security = if has_tls { "with TLS and a valid certificate" } else { "without TLS" };
        let mut connection =
            steps.record(self.pool.connect(server).await, |_| format!("connected to {url} {security}"))?;
        let name = if self.config.bind_dn.is_empty() { "an anonymous user" } else { self.config.bind_dn.as_str() };
        steps.record(self.pool.bind_service_account(&mut connection).await, |()| format!("bound as {name}"))?;
        let required_accounts = &[];
        let listing = self.read_listing(connection.ldap.clone(), required_accounts).await;
        let listing = listing.map_err(|error| format!("{url}: {}", describe_error(&error)));
        let listing = steps.record(listing, describe_listing)?;
        self.diagnose_listing(&listing, steps);
        Some(())
    }

    /// Reports the listing's notes and problems, and the size of each group that the configuration names.
    fn diagnose_listing(&self, listing: &DirectoryListing, steps: &mut DiagnosticSteps) {
        for note in &listing.notes {
            steps.add_info(note.clone());
        }
        for problem in &listing.problems {
            steps.add_failure(problem.clone());
        }
        match listing.users.len() {
            0 => steps.add_failure("found no user; check preset, base_dn, user_filter and username_attribute".into()),
            1 if self.config.preset == Preset::Lldap => {
                steps.add_info("LLDAP shows other users only to a service account in lldap_strict_readonly".into());
            }
            _ => {}
        }
        if !listing.users.is_empty() && listing.users.values().all(|user| user.identity.password_stamp.is_empty()) {
            steps.add_info(NO_PASSWORD_CHANGES.into());
        }
        for name in BTreeSet::from_iter(self.config.role_groups().chain(self.config.named_groups())) {
            steps.record(listing.members(name), |members| format!("the group {name:?} has {} members", members.len()));
        }
    }

    /// Looks a user up, and checks their password if one is given. Returns `None` if a step fails or is left out.
    async fn diagnose_user(
        &self,
        account: &BareJid,
        password: Option<&Secret>,
        steps: &mut DiagnosticSteps,
    ) -> Option<()> {
        let found = self.find_enabled_user(account).await;
        let (user, server) = steps.record(found, |(user, _)| format!("{account} is {}", user.dn))?;
        steps.add_info(describe_profile(&user.identity.profile));
        let password = String::from_utf8_lossy(password?.expose());
        let checked = match self.bind(server, &user.dn, &password).await {
            Ok(true) => Ok(()),
            Ok(false) => Err("the directory has refused the password".into()),
            Err(cause) => Err(cause),
        };
        steps.record(checked, |()| "the password is correct".into())
    }

    /// The account's only entry, and the index of the server that has found it. Fails if that entry is disabled.
    async fn find_enabled_user(&self, account: &BareJid) -> Result<(User, usize), String> {
        let (users, server) = self.find_users(account).await?;
        match <[User; 1]>::try_from(users) {
            Ok([user]) if user.is_disabled => Err(format!("{} is disabled", user.dn)),
            Ok([user]) => Ok((user, server)),
            Err(users) => Err(format!("{} entries match {}", users.len(), self.filter_for(account))),
        }
    }
}

fn describe_listing(listing: &DirectoryListing) -> String {
    format!(
        "read {} users and {} groups, and skipped {} entries that are disabled or have no usable name",
        listing.users.len(),
        listing.group_names().len(),
        listing.skipped_entry_count
    )
}
