//! Finds Openfire's administrators, and gives them their role.

use std::collections::BTreeSet;

use vesta_storage::import::Row as Imported;
use vesta_xmpp::BareJid;

use super::providers::{Provider, Providers, Subject, built_in_class, split_list};
use super::{Context, Import, RowError};
use crate::Result;

const KIND: &str = "administrators";
const REMEDY: &str = "name the administrators with `vesta ctl role grant`";

/// The accounts that administer Openfire.
pub(super) enum Administrators {
    Listed(BTreeSet<BareJid>),
    /// Nobody is listed, so Openfire accepts the user `admin` if there is one.
    BuiltIn(BareJid),
    /// The list is outside the database.
    Unknown,
}

impl Administrators {
    pub(super) fn read(import: &mut Import<'_>) -> Result<Self> {
        let context = &import.context;
        match context.property("provider.admin.className").map(built_in_class) {
            None | Some("DefaultAdminProvider") => Ok(Self::from_properties(&mut import.context)),
            Some("GroupBasedAdminProvider") if Providers::of(context, Subject::Group).includes(Provider::Database) => {
                Self::from_group(import)
            }
            Some(_) => Ok(Self::Unknown),
        }
    }

    /// Reads the list in `admin.authorizedJIDs`. Without that property, the administrator is `admin`, unless the older
    /// property `admin.authorizedUsernames` leaves that name out.
    fn from_properties(context: &mut Context<'_>) -> Self {
        // Openfire reads this key only from openfire.xml, and moves its names to admin.authorizedJIDs when it starts.
        let usernames =
            context.property("admin.authorizedUsernames").or(context.property("adminConsole.authorizedUsernames"));
        let excludes_admin = usernames.is_some_and(|names| !split_list(names).contains("admin"));
        if let Some(names) = usernames.map(str::to_owned) {
            let reason = format!("Openfire goes by admin.authorizedJIDs, not admin.authorizedUsernames; {REMEDY}");
            context.importer.report.record_skipped(KIND, names, reason);
        }
        let Some(list) = context.property("admin.authorizedJIDs").map(str::to_owned) else {
            if excludes_admin {
                return Self::Unknown;
            }
            let admin = context.importer.renames.new_address("admin", &context.domain);
            return admin.map_or(Self::Unknown, Self::BuiltIn);
        };
        Self::from_list(context, &list)
    }

    /// Reads a list of addresses, and reports those that are not local accounts.
    fn from_list(context: &mut Context<'_>, list: &str) -> Self {
        let mut accounts = BTreeSet::new();
        for entry in list.split([',', ' ', '\t', '\r', '\n']).filter(|entry| !entry.is_empty()) {
            match context.local_account(entry) {
                Some(account) => {
                    accounts.insert(account);
                }
                None => {
                    context.importer.report.record_skipped(KIND, entry, "not the address of an account at this domain")
                }
            }
        }
        Self::Listed(accounts)
    }

    /// Reads the members of the group that `GroupBasedAdminProvider` uses.
    fn from_group(import: &mut Import<'_>) -> Result<Self> {
        let context = &import.context;
        let group =
            context.property("provider.group.groupBasedAdminProvider.groupName").unwrap_or("openfire-administrators");
        let mut accounts = BTreeSet::new();
        // Openfire does not count the group's own administrators.
        import.tables.preview("ofgroupuser", |row| {
            if row.text("groupname") == group && !row.flag("administrator") {
                let name = row.text("username");
                if let Some(account) = context.local_account(name).or_else(|| context.account_jid(name).ok()) {
                    accounts.insert(account);
                }
            }
        })?;
        if accounts.is_empty() {
            return Ok(Self::Unknown);
        }
        let subject = format!("the group {group}");
        let reason = "its members have the role, which no longer follows the group";
        import.context.importer.report.record_changed(KIND, subject, reason);
        Ok(Self::Listed(accounts))
    }

    /// `None` if the administrators are unknown.
    pub(super) fn contains(&self, account: &BareJid) -> Option<bool> {
        match self {
            Self::Listed(accounts) => Some(accounts.contains(account)),
            Self::BuiltIn(admin) => Some(admin == account),
            Self::Unknown => None,
        }
    }

    /// Gives each administrator the role, or reports why nobody gets it. `local_logins` are the accounts whose
    /// passwords Openfire checked in its own database.
    pub(super) fn grant_roles(&self, context: &mut Context<'_>, local_logins: &BTreeSet<BareJid>) -> Result<()> {
        let (subject, cause) = match self {
            Self::Listed(accounts) => return accounts.iter().try_for_each(|account| grant_role(context, account)),
            Self::BuiltIn(admin) if local_logins.contains(admin) => return grant_role(context, admin),
            Self::BuiltIn(_) => {
                ("admin", "Openfire lists no administrator, and no login of its built-in one is imported")
            }
            Self::Unknown => ("all", "the list of administrators is not in Openfire's database"),
        };
        context.importer.report.record_skipped(KIND, subject, format!("{cause}; {REMEDY}"));
        Ok(())
    }
}

impl Context<'_> {
    /// The account that an address names. `None` unless the address is at Openfire's domain.
    fn local_account(&self, address: &str) -> Option<BareJid> {
        let (name, domain) = address.split_once('@')?;
        let is_local = vesta_xmpp::jid::prepare_domain(domain).is_ok_and(|domain| domain == self.domain);
        if is_local { self.account_jid(name).ok() } else { None }
    }
}

fn grant_role(context: &mut Context<'_>, account: &BareJid) -> Result<()> {
    match context.ensure_importing(account) {
        Ok(()) => {
            context.importer.report.record_imported(KIND, 1);
            let all_hosts = String::new();
            context.importer.add_row(account, Imported::Role("administrator".into(), all_hosts))?;
        }
        Err(RowError::Row(reason)) => context.importer.report.record_skipped(KIND, account, reason),
        Err(RowError::Import(error)) => return Err(error),
    }
    Ok(())
}
