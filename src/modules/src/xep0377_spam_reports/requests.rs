//! The administrative requests about reports, and their XML encoding.

use vesta_engine::shard_request::{Children, Text};
use vesta_xmpp::{BareJid, Jid};

pub(super) const ADMIN_NAMESPACE: &str = "urn:vesta:reports";

vesta_engine::shard_requests! {
    pub(super) enum Request in ADMIN_NAMESPACE;
    /// Asks a host for the reports of the next accounts.
    get List = "list" { after: Option<String> = "after" } -> ReportList;
    /// Makes a reporter delete its reports about an account.
    set Erase = "erase" { account: BareJid = "jid" } -> ();
}

vesta_engine::encoded! {
    pub(super) in ADMIN_NAMESPACE;
    /// A page that ends with the reporter `last`, or the stored reports of one reporter.
    ReportList = "list" { last: Option<String> = "last", reports: Vec<Report> = Children }
    #[derive(Clone)]
    Report = "report" {
        reported: Jid = "jid", by: String = "by", time: String = "at", reason: String = "reason",
        messages: String = "messages", text: String = Text,
    }
}
