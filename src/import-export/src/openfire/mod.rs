//! Imports an Openfire installation's data and settings.
//!
//! - `database`, `tables`, `live`, `dump`: rows by table and column name, from a database server or a file
//! - `properties`, `secrets`: Openfire's properties; encrypted passwords and properties
//! - `group_tables`: Openfire's groups, including those that a directory provides
//! - `providers`, `access`: the tables that Openfire used, and the addresses that keep their rights
//! - `accounts`, `passwords`, `administrators`, `profiles`, `rosters`, `privacy_lists`: the users
//! - `groups`, `bookmarks`, `pubsub`, `node_access`, `rooms`, `room_config`, `affiliations`, `archive`: the other data
//! - `scratch`: temporary files
//! - `renaming`: the rename map, applied to rows and properties
//! - `inventory`: the values, columns and tables that do not carry over
//! - `settings`: the matching configuration, and the restrictions that are stored

mod access;
mod accounts;
mod administrators;
mod affiliations;
mod archive;
mod bookmarks;
mod database;
mod dump;
mod group_tables;
mod groups;
mod inventory;
mod live;
mod node_access;
mod passwords;
mod privacy_lists;
mod profiles;
mod properties;
mod providers;
mod pubsub;
mod renaming;
mod room_config;
mod rooms;
mod rosters;
mod scratch;
mod secrets;
mod settings;
mod tables;

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use vesta_xmpp::BareJid;

use self::properties::Properties;
use self::providers::{Provider, Providers, Subject};
use self::secrets::SecurityConfig;
pub use self::settings::{Configuration, CurrentSetting, Installation, SettingSource};
use self::tables::{Row, Tables};
use crate::ItemKind;
use crate::{Error, Importer, Notice, Result};

/// The tables whose rows count towards the progress display.
const LARGE_TABLES: [&str; 10] = [
    "ofuser",
    "ofroster",
    "ofrostergroups",
    "ofvcard",
    "ofoffline",
    "ofpresence",
    "ofpubsubnode",
    "ofpubsubitem",
    "ofmucconversationlog",
    "ofmessagearchive",
];

/// The location of Openfire's data.
pub struct Source {
    /// A PostgreSQL or MySQL URL; Openfire's directory, or its embedded database's; a `.script` file or SQL dump; or a
    /// directory with an SQL or CSV file for each table. `PATH#NAME` selects one of several databases in a dump.
    pub location: String,
    /// `conf/security.xml`. Default: the one near an embedded database.
    pub security_xml_path: Option<PathBuf>,
    /// The domain, if the database does not name it.
    pub domain: Option<String>,
}

/// Why a row was not imported.
enum RowError {
    /// The row is skipped.
    Row(Notice),
    /// The import stops.
    Import(Error),
}

impl<T: Into<Notice>> From<T> for RowError {
    fn from(reason: T) -> Self {
        Self::Row(reason.into())
    }
}

impl From<Error> for RowError {
    fn from(error: Error) -> Self {
        Self::Import(error)
    }
}

type RowResult<T = ()> = Result<T, RowError>;

/// The state that row handlers share.
struct Context<'a> {
    importer: &'a mut Importer,
    domain: String,
    properties: Properties,
    /// The accounts' full names.
    full_names: HashMap<BareJid, String>,
    /// The digests of the photos in the accounts' vCards.
    photo_digests: HashMap<BareJid, u128>,
    /// The users who were locked out, and the skipped ones whose logins LDAP did not check.
    without_ldap_login: HashSet<BareJid>,
}

struct Import<'a> {
    tables: Box<dyn Tables>,
    context: Context<'a>,
}

/// Imports an installation, and returns the configuration that matches it.
pub fn import(importer: &mut Importer, source: &Source, installation: &dyn Installation) -> Result<Configuration> {
    let (mut tables, default_security) = database::open(importer, &source.location)?;
    let security_xml = source.security_xml_path.as_deref().or(default_security.as_deref());
    let security = SecurityConfig::read(security_xml)?;
    let counted_tables = LARGE_TABLES.iter().chain(&archive::MESSAGE_TABLES);
    let work = counted_tables.map(|table| tables.count(table)).sum::<Result<u64>>()?;
    importer.progress.begin(work);
    let context = Context {
        importer,
        domain: Default::default(),
        properties: Default::default(),
        full_names: Default::default(),
        photo_digests: Default::default(),
        without_ldap_login: Default::default(),
    };
    let mut import = Import { tables, context };
    access::check_restrictions_are_readable(&mut import)?;
    properties::load(&mut import, &security, security_xml, source.location.as_ref())?;
    import.context.domain = read_domain(source, &import.context)?;
    let mut import = renaming::apply(import)?;
    import.context.importer.ensure_host(&import.context.domain);
    let plan = settings::begin(&mut import, installation)?;
    accounts::import(&mut import, &security)?;
    let mut groups = groups::import(&mut import)?;
    privacy_lists::import(&mut import)?;
    bookmarks::import(&mut import, &groups)?;
    pubsub::import(&mut import)?;
    let mut rooms = rooms::import(&mut import)?;
    affiliations::import(&mut import, &mut rooms.rooms, &mut groups)?;
    archive::import(&mut import, &mut rooms)?;
    import.context.importer.report_stale_references();
    for room in rooms.rooms.values_mut() {
        room.save(import.context.importer)?;
    }
    let configuration = settings::finish(plan, &mut import, &rooms.services, &groups)?;
    inventory::report_unread_tables(&mut import);
    Ok(configuration)
}

/// The domain that the operator has named, or else Openfire's own.
fn read_domain(source: &Source, context: &Context<'_>) -> Result<String> {
    let domain = source.domain.as_deref().or(context.property("xmpp.domain"));
    let domain = domain.ok_or_else(|| {
        Error::Input("the database has no property xmpp.domain; name the domain with --domain".into())
    })?;
    let prepared =
        vesta_xmpp::jid::prepare_domain(domain).map_err(|error| Error::Input(format!("{domain}: {error}")))?;
    Ok(prepared.into())
}

impl Import<'_> {
    /// Calls `each` for every row of a table, if the table exists. A bad row is reported under `kind`, identified by
    /// its `key` columns.
    fn for_each_row(
        &mut self,
        table: &str,
        kind: &'static str,
        key: &[&str],
        each: impl FnMut(&mut Context<'_>, &Row<'_>) -> RowResult,
    ) -> Result<()> {
        self.for_each_row_ordered(table, &[], kind, key, each)
    }

    /// Like [`Import::for_each_row`], but rows with equal values in the `order` columns are adjacent.
    fn for_each_row_ordered(
        &mut self,
        table: &str,
        order: &[&str],
        kind: &'static str,
        key: &[&str],
        mut each: impl FnMut(&mut Context<'_>, &Row<'_>) -> RowResult,
    ) -> Result<()> {
        let context = &mut self.context;
        let work_per_row = u64::from(LARGE_TABLES.contains(&table));
        let mut columns = inventory::ColumnCheck::new(table, key);
        self.tables.scan(table, order, &mut |row| {
            context.importer.progress.advance(work_per_row);
            let row = match row {
                Ok(row) => row,
                Err(place) => {
                    context.importer.report.record_skipped(kind, place, "the row cannot be read");
                    return Ok(());
                }
            };
            match each(context, row) {
                Ok(()) => columns.report_losses(row, &mut context.importer.report),
                Err(RowError::Row(reason)) => {
                    let subject = Vec::from_iter(key.iter().map(|column| row.text(column))).join(" ");
                    context.importer.report.record_skipped(kind, subject, reason);
                }
                Err(RowError::Import(error)) => return Err(error),
            }
            Ok(())
        })
    }
}

impl Context<'_> {
    fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name)
    }

    fn is_enabled(&self, name: &str, default: bool) -> bool {
        self.properties.is_enabled(name, default)
    }

    fn account_jid(&self, name: &str) -> RowResult<BareJid> {
        Ok(crate::rename::address(name, &self.domain)?)
    }

    /// Whether Openfire keeps its users in a directory or another database, and not in `ofUser`.
    fn has_external_users(&self) -> bool {
        let providers = Providers::of(self, Subject::User);
        providers.includes(Provider::Ldap) || providers.includes(Provider::Other)
    }

    /// The name that an account or room has in Openfire's properties, before any rename.
    fn original_name(&self, jid: &BareJid) -> String {
        self.importer.renames.old_name(jid).or(jid.local()).unwrap_or_default().to_owned()
    }

    /// The account that a row belongs to. Fails unless this import is writing that account.
    fn row_account(&mut self, row: &Row<'_>) -> RowResult<BareJid> {
        let account = self.account_jid(row.text("username"))?;
        self.ensure_importing(&account)?;
        Ok(account)
    }

    /// Skips the current row unless this import is writing the account. Users from an external provider need not be in
    /// `ofUser`, so their accounts are created here, when a row first names them.
    fn ensure_importing(&mut self, account: &BareJid) -> RowResult {
        if self.importer.is_importing(account) {
            return Ok(());
        }
        let may_be_new = self.has_external_users()
            && account.domain() == self.domain
            && account.local().is_some()
            && !self.importer.was_skipped(account);
        if may_be_new {
            let now = self.importer.options.now;
            let is_created =
                self.importer.create_account_or_entity(ItemKind::Accounts, account, account.as_str(), now)?;
            if is_created {
                return Ok(());
            }
        }
        Err("their account is not imported".into())
    }
}
