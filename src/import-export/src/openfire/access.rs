//! Keeps an import from giving access that Openfire did not give.

use vesta_engine::Store;
use vesta_xmpp::BareJid;

use super::providers::{Provider, Providers, Subject};
use super::tables::Row;
use super::{Context, Import, RowError, RowResult};
use crate::{Error, Result, xml};

/// The tables in which a lost row can lift a restriction, and what such a row may hold.
const RESTRICTING_TABLES: [(&str, &str); 6] = [
    ("ofproperty", "a restriction"),
    ("ofmucserviceprop", "a restriction"),
    ("ofremoteserverconf", "a blocked server"),
    ("ofuserflag", "a lockout"),
    ("ofmucaffiliation", "a ban"),
    ("ofpubsubaffiliation", "a ban"),
];

/// Stops the import, before it writes any data, if a restriction is unreadable and could apply to anybody.
pub(super) fn check_restrictions_are_readable(import: &mut Import<'_>) -> Result<()> {
    for (table, content) in RESTRICTING_TABLES {
        import.tables.scan(table, &[], &mut |row| {
            let Err(place) = row else { return Ok(()) };
            Err(Error::Input(format!(
                "{place}: this row of {table} cannot be read, and may be {content}; repair or delete it"
            )))
        })?;
    }
    Ok(())
}

/// A column's address without its resource. A resource that only Openfire accepts must not make a ban unreadable.
pub(super) fn bare_jid(row: &Row<'_>, column: &str) -> RowResult<BareJid> {
    let without_resource = row.text(column).split('/').next().unwrap_or_default();
    Ok(xml::parse_jid(without_resource)?.to_bare())
}

impl Context<'_> {
    /// Why `jid` must not get a right that it had in Openfire. `None` if the address still belongs to the same person.
    pub(super) fn grant_refusal(&mut self, jid: &BareJid) -> Result<Option<&'static str>> {
        let is_local_account = jid.domain() == self.domain && jid.local().is_some();
        if !is_local_account {
            return Ok(None);
        }
        match self.ensure_importing(jid) {
            Ok(()) => return Ok(None),
            Err(RowError::Import(error)) => return Err(error),
            Err(RowError::Row(_)) => {}
        }
        // This import does not write the account, so the name is either free or belongs to an existing account.
        if !self.importer.is_known(jid) {
            return Ok(Some("not an account here"));
        }
        if self.is_directory_account(jid)? {
            let reason = "the existing account is from LDAP, but Openfire's was local or locked out; grant this again if it is due";
            return Ok(self.without_ldap_login.contains(jid).then_some(reason));
        }
        Ok(Some("the existing account of this name may be another person's; grant this again if it is not"))
    }

    /// Skips the current row unless `jid` may keep its rights.
    pub(super) fn check_grantee(&mut self, jid: &BareJid) -> RowResult {
        match self.grant_refusal(jid)? {
            Some(reason) => Err(reason.into()),
            None => Ok(()),
        }
    }

    /// Whether both servers have the account from LDAP, as they do if Vesta synchronized before the import.
    fn is_directory_account(&self, jid: &BareJid) -> Result<bool> {
        let providers = Providers::of(self, Subject::Auth);
        if !providers.includes(Provider::Ldap) {
            return Ok(false);
        }
        let Some(store) = self.importer.store.as_ref() else {
            return Ok(false);
        };
        let access = self.importer.runtime.block_on(store.access(jid))?;
        Ok(access.is_some_and(|it| it.owning_provider() == Some("ldap")))
    }
}
