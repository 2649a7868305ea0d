//! The column orders that Openfire's tables have had, for dumps that name no columns. An upgrade appends columns that a
//! fresh installation has in the middle, so only the values can tell the orders apart.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

/// Each line has a table's name and one order of its columns, up to schema 40 and the Monitoring plug-in's schema 10.
/// The columns before each `|` are the order of an older version. A suffix such as `:int` gives a column's [`Shape`],
/// and `ROOM` stands for [`ROOM_COLUMNS`].
const ORDERS: &str = "\
ofuser username:user storedkey:key serverkey:key salt iterations:int? plainpassword encryptedpassword:hex name email creationdate:int modificationdate:int
ofuser username:user plainpassword encryptedpassword:hex name email creationdate:int modificationdate:int | storedkey:key serverkey:key salt iterations:int?
ofuser username:user plainpassword name email creationdate:int modificationdate:int encryptedpassword:hex | storedkey:key serverkey:key salt iterations:int?
ofuserscram username mechanism storedkey:key serverkey:key salt iterations:int
ofuserflag username name starttime:int? endtime:int?
ofuserprop username name propvalue
ofproperty name propvalue | encrypted:int? | iv
ofversion name version:int
ofprivate username name namespace privatedata:xml
ofroster rosterid:int username jid sub:int ask:int recv:int nick | stanza:xml
ofrostergroups rosterid:int rank:int groupname
ofgroup groupname description
ofgroupprop groupname name propvalue
ofgroupuser groupname username administrator:flag
ofvcard username vcard:xml
ofoffline username messageid:int creationdate:int messagesize:int stanza:xml
ofpresence username offlinepresence:xml offlinedate:int
ofprivacylist username name isdefault:flag list:xml
ofextcomponentconf subdomain wildcard:flag secret permission:word
ofextcomponentconf subdomain secret permission:word wildcard:int?
ofremoteserverconf xmppdomain remoteport:int? permission
ofsaslauthorized username principal
ofmucservice serviceid:int subdomain description ishidden:flag
ofmucserviceprop serviceid:int name propvalue
ofmucroom serviceid:int ROOM retireondeletion:flag preservehistondel:flag subject rolestobroadcast:int usereservednick:flag \
    canchangenick:flag canregister:flag allowpm:int? fmucenabled:int? fmucoutboundnode fmucoutboundmode fmucinboundnodes
ofmucroom serviceid:int ROOM subject rolestobroadcast:int usereservednick:flag canchangenick:flag canregister:flag | allowpm:int? | \
    fmucenabled:int? fmucoutboundnode fmucoutboundmode fmucinboundnodes | preservehistondel:flag | retireondeletion:flag
ofmucroom ROOM subject rolestobroadcast:int usereservednick:flag canchangenick:flag canregister:flag serviceid:int | allowpm:int? | \
    fmucenabled:int? fmucoutboundnode fmucoutboundmode fmucinboundnodes | preservehistondel:flag | retireondeletion:flag
ofmucroomprop roomid:int name propvalue
ofmucroomretiree serviceid:int name alternatejid reason retiredat
ofmucaffiliation roomid:int jid affiliation:int
ofmucmember roomid:int jid nickname firstname lastname url email faqentry
ofmucconversationlog roomid:int messageid:int sender nickname logtime:int subject body stanza:xml
ofmucconversationlog roomid:int sender:word nickname logtime:int subject body | stanza:xml messageid:int?
ofpubsubaffiliation serviceid nodeid jid:word affiliation
ofpubsubitem serviceid nodeid id jid creationdate:int payload
ofpubsubnode serviceid nodeid leaf:flag creationdate:int modificationdate:int parent deliverpayloads:flag maxpayloadsize:int? \
    persistitems maxitems notifyconfigchanges notifydelete notifyretract presencebased senditemsubscribe:flag publishermodel \
    subscriptionenabled:flag configsubscription:flag accessmodel payloadtype bodyxslt dataformxslt creator description language name \
    replypolicy associationpolicy maxleafnodes:int?
ofpubsubnodejids serviceid nodeid jid associationtype
ofpubsubnodegroups serviceid nodeid rostergroup
ofpubsubsubscription serviceid nodeid id jid owner state deliver:flag digest:flag digest_frequency expire includebody showvalues \
    subscriptiontype subscriptiondepth:int keyword
ofpubsubdefaultconf serviceid leaf:flag deliverpayloads maxpayloadsize persistitems maxitems notifyconfigchanges notifydelete \
    notifyretract presencebased senditemsubscribe publishermodel subscriptionenabled:flag accessmodel language replypolicy \
    associationpolicy maxleafnodes:int
ofmessagearchive messageid:int? conversationid:int fromjid:word fromjidresource tojid:word tojidresource sentdate:int stanza:xml body | ispmforjid | roomid:int?
ofmessagearchive conversationid:int fromjid:word fromjidresource tojid:word tojidresource sentdate:int body | messageid:int? stanza:xml | ispmforjid | roomid:int?
ofmessagearchive conversationid:int fromjid:word tojid:word sentdate:int body | fromjidresource tojidresource | messageid:int? stanza:xml | ispmforjid | roomid:int?
ofconversation conversationid:int roomid:int? room isexternal:flag startdate:int lastactivity:int messagecount:int
ofconversation conversationid:int room isexternal:flag startdate:int lastactivity:int messagecount:int | roomid:int?
ofbookmark bookmarkid:int bookmarktype bookmarkname bookmarkvalue isglobal:flag
ofbookmarkperm bookmarkid:int bookmarktype:int name
ofbookmarkprop bookmarkid:int name propvalue
lobs block_addr block_count block_offset lob_id
lob_ids lob_id lob_length lob_usage_count lob_type";

const ROOM_COLUMNS: &str = "roomid:int creationdate:int modificationdate:int name naturalname description lockeddate:int \
    emptydate:int? canchangesubject:flag maxusers:int publicroom:flag moderated:flag membersonly:flag caninvite:flag roompassword \
    candiscoverjid:flag logenabled:flag";

/// Whether a value can be in a column. NULL is empty text.
type Shape = fn(&str) -> bool;

fn is_integer(value: &str) -> bool {
    value.trim().parse::<i64>().is_ok()
}

fn shape(suffix: &str) -> Shape {
    match suffix {
        "int" => is_integer,
        "int?" => |value| value.trim().is_empty() || is_integer(value),
        "flag" => |value| matches!(value, "0" | "1"),
        "user" => |value| !value.is_empty() && !value.contains([' ', '@']),
        "word" => |value| !value.is_empty() && !is_integer(value),
        "key" => |value| value.is_empty() || value.len() >= 28 && value.ends_with('='),
        "hex" => |value| value.len().is_multiple_of(16) && value.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "xml" => |value| value.is_empty() || value.trim_start().starts_with('<'),
        _ => |_| true,
    }
}

/// One order of a table's columns, with the shape of each.
#[derive(Clone, Default)]
pub(super) struct Layout {
    pub columns: Vec<String>,
    shapes: Vec<Shape>,
}

static LAYOUTS: LazyLock<HashMap<&str, Vec<Layout>>> = LazyLock::new(|| {
    let mut tables = HashMap::<_, Vec<_>>::new();
    for (table, order) in ORDERS.lines().filter_map(|line| line.split_once(' ')) {
        let mut layout = Layout::default();
        for added in order.replace("ROOM", ROOM_COLUMNS).split('|') {
            for column in added.split_whitespace() {
                let (name, suffix) = column.split_once(':').unwrap_or((column, ""));
                layout.columns.push(name.into());
                layout.shapes.push(shape(suffix));
            }
            tables.entry(table).or_default().push(layout.clone());
        }
    }
    tables
});

/// All layouts that a table has had. Empty for an unknown table.
pub(super) fn of(table: &str) -> &'static [Layout] {
    LAYOUTS.get(table).map_or(&[], Vec::as_slice)
}

pub(super) fn is_known(table: &str) -> bool {
    LAYOUTS.contains_key(table)
}

/// Whether the column's shape accepts a number, but no text.
pub(super) fn is_numeric(table: &str, column: &str) -> bool {
    let mut columns = of(table).iter().flat_map(|layout| layout.columns.iter().zip(&layout.shapes));
    columns.find(|(name, _)| *name == column).is_some_and(|(_, fits)| fits("1") && !fits("text"))
}

/// The number of a table's rows, by the indices of the layouts that they fit.
#[derive(Default)]
pub(super) struct Evidence {
    row_counts: BTreeMap<Vec<usize>, u64>,
}

impl Layout {
    fn fits(&self, values: &[&str]) -> bool {
        self.shapes.len() == values.len() && self.shapes.iter().zip(values).all(|(fits, value)| fits(value))
    }
}

impl Evidence {
    /// Counts one row.
    pub fn add(&mut self, table: &str, values: &[&str]) {
        let fitting = of(table).iter().enumerate().filter(|(_, layout)| layout.fits(values));
        let indices = Vec::from_iter(fitting.map(|(index, _)| index));
        *self.row_counts.entry(indices).or_default() += 1;
    }

    /// The only layout that no row speaks against. A minority of rows may fit no layout, because real tables have
    /// damaged rows.
    pub fn layout(&self, table: &str) -> Option<&'static Layout> {
        let rows: u64 = self.row_counts.values().sum();
        let rows_without_layout = self.row_counts.get(&Vec::new()).copied().unwrap_or(0);
        let is_possible =
            |index: &usize| self.row_counts.keys().all(|fitting| fitting.is_empty() || fitting.contains(index));
        match Vec::from_iter((0..of(table).len()).filter(is_possible))[..] {
            [index] if rows_without_layout * 2 < rows => of(table).get(index),
            _ => None,
        }
    }
}
