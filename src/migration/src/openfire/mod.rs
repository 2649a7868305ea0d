//! Imports an Openfire installation's data and settings.
//!
//! | file | subject |
//! |---|---|
//! | `tables`, `live`, `dump` | rows by table and column name, from a database server or a file |
//! | `secrets` | encrypted passwords and properties |
//! | `group_tables` | Openfire's groups, including those that a directory provides |
//! | `accounts`, `groups`, `bookmarks`, `pubsub`, `rooms`, `affiliations`, `archive` | the data |
//! | `settings` | the matching configuration |

mod accounts;
mod affiliations;
mod archive;
mod bookmarks;
mod dump;
mod group_tables;
mod groups;
mod live;
mod pubsub;
mod rooms;
mod secrets;
mod settings;
mod tables;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use vesta_xmpp::{BareJid, Jid};

use self::secrets::SecurityConfig;
pub use self::settings::Configuration;
use self::tables::{Row, Tables};
use crate::xml::SkipReason;
use crate::{Error, Importer, Result};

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
    /// A PostgreSQL or MySQL URL; Openfire's directory, or its embedded database's; or a `.script` file or SQL dump.
    pub location: String,
    /// `conf/security.xml`. Default: the one near an embedded database.
    pub security_xml_path: Option<PathBuf>,
    /// The domain, if the database does not name it.
    pub domain: Option<String>,
}

/// Why a row was not imported.
enum RowError {
    /// The row is skipped.
    Row(SkipReason),
    /// The import stops.
    Import(Error),
}

impl From<SkipReason> for RowError {
    fn from(reason: SkipReason) -> Self {
        Self::Row(reason)
    }
}

impl From<&str> for RowError {
    fn from(reason: &str) -> Self {
        Self::Row(reason.into())
    }
}

impl From<Error> for RowError {
    fn from(error: Error) -> Self {
        Self::Import(error)
    }
}

type RowResult<T = ()> = std::result::Result<T, RowError>;

/// The state that row handlers share.
struct Context<'a> {
    importer: &'a mut Importer,
    domain: String,
    /// Openfire's settings from the table `ofProperty`, decrypted.
    properties: HashMap<String, String>,
    /// The accounts' full names.
    full_names: HashMap<BareJid, String>,
    /// The accounts whose vCards have a photo.
    accounts_with_photo: HashSet<BareJid>,
}

struct Import<'a> {
    tables: Box<dyn Tables>,
    context: Context<'a>,
}

/// Imports an installation, and returns the configuration that matches it.
pub fn import(importer: &mut Importer, source: &Source) -> Result<Configuration> {
    let (mut tables, default_security): (Box<dyn Tables>, _) = match source.location.contains("://") {
        true => (Box::new(live::LiveDatabase::connect(importer.runtime.clone(), &source.location)?), None),
        false => {
            dump::Dump::open(Path::new(&source.location)).map(|(dump, security)| (Box::new(dump) as _, security))?
        }
    };
    if !tables.has_table("ofuser") {
        return Err(Error::Input("this is not Openfire's database: it has no table ofUser".into()));
    }
    let security = SecurityConfig::read(source.security_xml_path.as_deref().or(default_security.as_deref()))?;
    importer.progress.begin(LARGE_TABLES.iter().map(|table| tables.count(table)).sum::<Result<_>>()?);
    let mut import = Import {
        tables,
        context: Context {
            importer,
            domain: String::new(),
            properties: HashMap::new(),
            full_names: HashMap::new(),
            accounts_with_photo: HashSet::new(),
        },
    };
    import.for_each_row("ofproperty", "properties", &["name"], |context, row| {
        let value = if row.flag("encrypted") {
            security.decrypt_property(row.text("propvalue"), row.get("iv"))?
        } else {
            row.text("propvalue").into()
        };
        context.properties.insert(row.text("name").into(), value);
        Ok(())
    })?;
    let domain = source.domain.as_deref().or(import.context.property("xmpp.domain"));
    let domain = domain.ok_or_else(|| {
        Error::Input("the database has no property xmpp.domain; name the domain with --domain".into())
    })?;
    import.context.domain =
        vesta_xmpp::jid::prepare_domain(domain).map_err(|error| Error::Input(format!("{domain}: {error}")))?.into();
    import.context.importer.ensure_host(&import.context.domain);
    accounts::import(&mut import, &security)?;
    let mut groups = groups::import(&mut import)?;
    bookmarks::import(&mut import, &groups)?;
    pubsub::import(&mut import)?;
    let mut rooms = rooms::import(&mut import)?;
    affiliations::import(&mut import, &rooms.rooms, &mut groups)?;
    archive::import(&mut import, &mut rooms)?;
    settings::build_configuration(&mut import, &rooms.services, &groups)
}

impl Import<'_> {
    /// Calls `each` for every row of a table, if the table exists. A bad row is reported under `kind`, identified by its `key` columns.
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
        let (context, weight) = (&mut self.context, LARGE_TABLES.contains(&table).into());
        self.tables.scan(table, order, &mut |row| {
            context.importer.progress.advance(weight);
            let (subject, reason) = match row.map(|row| (each(context, row), row)) {
                Ok((Ok(()), _)) => return Ok(()),
                Ok((Err(RowError::Import(error)), _)) => return Err(error),
                Ok((Err(RowError::Row(reason)), row)) => {
                    (Vec::from_iter(key.iter().map(|column| row.text(column))).join(" "), reason)
                }
                Err(place) => (place, "the row cannot be read".into()),
            };
            context.importer.report.record_skipped(kind, subject, reason);
            Ok(())
        })
    }
}

impl Context<'_> {
    fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    fn account_jid(&self, name: &str) -> RowResult<BareJid> {
        Ok(Jid::from_parts(Some(name), &self.domain, None)
            .map_err(|error| format!("invalid address: {error}"))?
            .to_bare())
    }

    /// Whether Openfire keeps its users in a directory or another database, and not in `ofUser`.
    fn has_external_users(&self) -> bool {
        self.property("provider.user.className").is_some_and(|class| !class.ends_with("DefaultUserProvider"))
    }

    /// The account that a row belongs to. Fails unless this import is writing that account.
    fn row_account(&mut self, row: &Row<'_>) -> RowResult<BareJid> {
        let account = self.account_jid(row.text("username"))?;
        self.ensure_importing(&account).map(|()| account)
    }

    fn ensure_importing(&mut self, account: &BareJid) -> RowResult {
        if self.importer.is_importing(account) {
            return Ok(());
        }
        let may_be_new = self.has_external_users()
            && account.domain() == self.domain
            && account.local().is_some()
            && !self.importer.was_skipped(account);
        let now = self.importer.options.now;
        match may_be_new && self.importer.create_account_or_entity("accounts", account, account.as_str(), now)? {
            true => Ok(()),
            false => Err("their account is not imported".into()),
        }
    }
}
