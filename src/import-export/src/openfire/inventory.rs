//! Lists the columns that the import knows, and reports each value and table that does not carry over. It reports
//! names, never values.

use super::Import;
use super::tables::Row;
use crate::ItemKind;
use crate::{Report, is_among, xml};

/// What the import does with a column.
#[derive(Clone, Copy)]
enum Usage {
    /// The row's handler reports any problem, or the value follows from other columns.
    Handled,
    /// Characters that XML forbids are replaced.
    Text,
    /// A number or time. Any other value is replaced by a default.
    Number,
    /// A number from 0 to this maximum. Any other value is replaced by the most restrictive one.
    Choice(i64),
    /// A value is lost unless it is one of these, which have no effect.
    Dropped(&'static [&'static str]),
    /// The import does not know the column, so any value is lost.
    Unknown,
}
use Usage::{Choice, Dropped, Handled, Number, Text, Unknown};

const FLAG: Usage = Choice(1);
/// A dropped column whose only harmless value is zero, which Openfire pads to 15 digits in a date.
const DROPPED: Usage = Dropped(&["0", "000000000000000"]);

/// Each entry has a table, a usage, and the columns with that usage, separated by spaces.
#[rustfmt::skip]
const COLUMNS: &[(&str, Usage, &str)] = &[
    ("ofuser",               Handled,   "username storedkey serverkey salt iterations plainpassword encryptedpassword"),
    ("ofuser",               Text,      "name email"),
    ("ofuser",               Number,    "creationdate"),
    ("ofuser",               DROPPED,   "modificationdate"),
    ("ofuserscram",          Handled,   "username mechanism storedkey serverkey salt iterations"),
    ("ofuserprop",           Text,      "username name propvalue"),
    ("ofuserflag",           Handled,   "username name"),
    ("ofuserflag",           Number,    "starttime endtime"),
    ("ofoffline",            Handled,   "username messageid creationdate messagesize stanza"),
    ("ofpresence",           Handled,   "username offlinedate"),
    ("ofpresence",           DROPPED,   "offlinepresence"),
    ("ofroster",             Handled,   "rosterid username jid sub ask recv stanza"),
    ("ofroster",             Text,      "nick"),
    ("ofrostergroups",       Number,    "rosterid rank"),
    ("ofrostergroups",       Text,      "groupname"),
    ("ofvcard",              Handled,   "username vcard"),
    ("ofprivate",            Handled,   "username name namespace privatedata"),
    ("ofprivacylist",        Handled,   "username name isdefault list"),
    ("ofgroup",              Text,      "groupname description"),
    ("ofgroupprop",          Text,      "groupname name propvalue"),
    ("ofgroupuser",          Handled,   "groupname username"),
    ("ofgroupuser",          FLAG,      "administrator"),
    ("ofmucservice",         Handled,   "serviceid subdomain ishidden description"),
    ("ofmucroom",            Handled,   "serviceid roomid name lockeddate fmucenabled retireondeletion"),
    ("ofmucroom",            Text,      "naturalname description roompassword subject"),
    ("ofmucroom",            Number,    "creationdate maxusers"),
    ("ofmucroom",            FLAG,      "canchangesubject publicroom moderated membersonly caninvite candiscoverjid logenabled"),
    ("ofmucroom",            FLAG,      "usereservednick canchangenick canregister"),
    ("ofmucroom",            Choice(3), "allowpm"),
    ("ofmucroom",            Choice(7), "rolestobroadcast"),
    ("ofmucroom",            DROPPED,   "modificationdate emptydate preservehistondel fmucoutboundnode fmucoutboundmode fmucinboundnodes"),
    ("ofmucroomretiree",     Handled,   "serviceid name"),
    ("ofmucroomretiree",     DROPPED,   "alternatejid reason retiredat"),
    ("ofmucaffiliation",     Handled,   "roomid jid affiliation"),
    ("ofmucmember",          Handled,   "roomid jid"),
    ("ofmucmember",          Text,      "nickname"),
    ("ofmucmember",          DROPPED,   "firstname lastname url email faqentry"),
    ("ofmucconversationlog", Handled,   "roomid messageid sender nickname logtime stanza"),
    ("ofmucconversationlog", Text,      "subject body"),
    ("ofmessagearchive",     Handled,   "messageid conversationid fromjid fromjidresource tojid tojidresource sentdate stanza ispmforjid"),
    ("ofmessagearchive",     Text,      "body"),
    ("ofpubsubnode",         Handled,   "serviceid nodeid leaf creationdate parent creator accessmodel publishermodel replypolicy maxitems"),
    ("ofpubsubnode",         Text,      "name description payloadtype bodyxslt dataformxslt language"),
    ("ofpubsubnode",         Number,    "maxpayloadsize"),
    ("ofpubsubnode",         FLAG,      "deliverpayloads persistitems notifyconfigchanges notifydelete notifyretract presencebased"),
    ("ofpubsubnode",         FLAG,      "senditemsubscribe subscriptionenabled"),
    ("ofpubsubnode",         Dropped(&["0", "-1", "all"]), "modificationdate configsubscription associationpolicy maxleafnodes"),
    ("ofpubsubnodegroups",   Text,      "serviceid nodeid rostergroup"),
    ("ofpubsubaffiliation",  Handled,   "serviceid nodeid jid affiliation"),
    ("ofpubsubitem",         Handled,   "serviceid nodeid jid creationdate payload"),
    ("ofpubsubitem",         Text,      "id"),
    ("ofpubsubsubscription", Handled,   "serviceid nodeid id jid owner state expire digest_frequency subscriptiontype subscriptiondepth"),
    ("ofpubsubsubscription", Dropped(&["1"]), "deliver"),
    ("ofpubsubsubscription", DROPPED,   "digest includebody showvalues keyword"),
    ("ofbookmark",           Handled,   "bookmarkid bookmarktype"),
    ("ofbookmark",           Text,      "bookmarkname bookmarkvalue"),
    ("ofbookmark",           FLAG,      "isglobal"),
    ("ofbookmarkperm",       Handled,   "bookmarkid bookmarktype name"),
    ("ofbookmarkprop",       Handled,   "bookmarkid name propvalue"),
];

/// The tables that `settings` reads.
const SETTINGS_TABLES: &str = "ofproperty ofmucserviceprop ofremoteserverconf ofextcomponentconf";
/// Id counters, schema versions, and the embedded database's storage for long values.
const INTERNAL_TABLES: &str = "ofid ofversion blocks lobs lob_ids parts";

/// The report's reasons for tables that are not read.
#[rustfmt::skip]
const UNREAD_TABLES: &[(&str, &str)] = &[
    ("ofpfrules",           "the Packet Filter plug-in's rules no longer restrict anybody; write them as Vesta's filter rules before users log in"),
    ("ofgatewayrestrictions", "these restrictions on gateways no longer apply; set them in your bridges"),
    ("ofsaslauthorized",    "these principals can no longer log in as other users"),
    ("ofpubsubdefaultconf", "new nodes start with Vesta's default options and access model; existing nodes keep theirs"),
    ("ofpubsubnodejids",    "the nodes' contact and reply addresses are not imported"),
    ("ofpushnotiservice",   "clients have to enable push notifications again, which most do when they log in"),
    ("ofsecurityauditlog ofconversation ofconparticipant ofrrds userstatus userstatushistory",
                            "logs and statistics are not imported; keep a copy of Openfire's database if you need them"),
];
const UNKNOWN_TABLE: &str =
    "the import does not know this table; if a plug-in used it to restrict something, that no longer applies";

pub(super) fn is_data_table(table: &str) -> bool {
    COLUMNS.iter().any(|(name, ..)| *name == table)
}

/// A column's value as a number from 0 to `max`. Openfire reads NULL as 0. `None` for any other value.
pub(super) fn choice(row: &Row<'_>, column: &str, max: i64) -> Option<i64> {
    match row.text(column).trim() {
        "" | "f" | "false" | "FALSE" => Some(0),
        _ if row.flag(column) => Some(1),
        _ => row.number(column).filter(|number| (0..=max).contains(number)),
    }
}

/// Checks the imported rows of one table.
pub(super) struct ColumnCheck<'a> {
    table: &'a str,
    /// The columns that identify a row in the report.
    key: &'a [&'a str],
    /// The columns of the previous row. In a dump, each statement can have others.
    columns: Vec<String>,
    /// The usage of each of `columns`.
    usages: Vec<Usage>,
}

impl<'a> ColumnCheck<'a> {
    pub(super) fn new(table: &'a str, key: &'a [&'a str]) -> Self {
        Self { table, key, columns: Vec::new(), usages: Vec::new() }
    }

    fn usage(&self, column: &str) -> Usage {
        match COLUMNS.iter().find(|(table, _, columns)| *table == self.table && is_among(column, columns)) {
            Some((_, usage, _)) => *usage,
            None if is_data_table(self.table) => Unknown,
            None => Handled,
        }
    }

    /// Reports each value of an imported row that is changed or left out.
    pub(super) fn report_losses(&mut self, row: &Row<'_>, report: &mut Report) {
        if self.columns != row.columns {
            self.columns = row.columns.to_vec();
            self.usages = row.columns.iter().map(|column| self.usage(column)).collect();
        }
        for (column, usage) in self.columns.iter().zip(&self.usages) {
            let Some(reason) = usage.loss(row, column) else { continue };
            let mut subject = format!("{}.{column}", self.table);
            let is_whole_column_lost = matches!(usage, Dropped(_) | Unknown);
            if !is_whole_column_lost {
                subject.extend(self.key.iter().flat_map(|key| [" ", row.text(key)]));
            }
            report.record_changed("values", subject, reason);
        }
    }
}

impl Usage {
    /// Why the import changes or drops the value of this column, if it does. An empty value loses nothing.
    fn loss(self, row: &Row<'_>, column: &str) -> Option<&'static str> {
        if let Handled = self {
            return None;
        }
        let value = row.text(column).trim_matches(' ');
        if value.is_empty() {
            return None;
        }
        match self {
            Text if xml::sanitize(value) != value => Some("characters that XML forbids are replaced by U+FFFD"),
            Number if value.parse::<u64>().is_err() => Some("not a valid number or time, so a default replaces it"),
            Choice(max) if choice(row, column, max).is_none() => {
                Some("unknown, so the most restrictive value replaces it")
            }
            Dropped(defaults) if !defaults.contains(&value) => {
                Some("left out, because this column does not carry over")
            }
            Unknown => Some("left out, because the import does not know this column"),
            _ => None,
        }
    }
}

/// Reports each table that has rows, and that the import does not read.
pub(super) fn report_unread_tables(import: &mut Import<'_>) {
    for table in import.tables.table_names() {
        if is_data_table(&table) || is_among(&table, SETTINGS_TABLES) || is_among(&table, INTERNAL_TABLES) {
            continue;
        }
        let subject = match import.tables.count(&table) {
            Ok(0) => continue,
            Ok(1) => format!("{table} (1 row)"),
            Ok(count) => format!("{table} ({count} rows)"),
            Err(error) => format!("{table} ({error})"),
        };
        let known = UNREAD_TABLES.iter().find(|(tables, _)| is_among(&table, tables));
        let reason = known.map_or(UNKNOWN_TABLE, |(_, reason)| *reason);
        import.context.importer.report.record_skipped(ItemKind::Tables, subject, reason);
    }
}
