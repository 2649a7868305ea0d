//! Lists spam reports for administrators, and erases the reports about an account.

use std::collections::BTreeSet;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::DomainKind;
use vesta_management::coded::Result;
use vesta_management::list::{Page, Paging};
use vesta_management::personal_data::{AccountData, Erasure};
use vesta_management::types::Domain;
use vesta_management::{CommandContext, Declarations, Role};
use vesta_xmpp::{BareJid, Element};

use super::REPORTS_KEY;
use super::requests::{self, Erase, List};
use super::sorted::{REPORTERS, ReportField};
use crate::catalog::UPDATE_INTERVAL;
use crate::erasure::{erase_from_values, refers_to};

pub(crate) fn declare_commands(it: &mut Declarations) {
    it.define("report.list", "GET /domains/{domain}/reports", Role::UserManager, "Reports of abuse", list_reports);
    it.define_account_data(ReportsAboutAccount);
    it.define_due_job("spam_reports", UPDATE_INTERVAL, stale_catalogs, update_catalog);
}

async fn stale_catalogs(call: CommandContext) -> Result<BTreeSet<String>> {
    Ok(call.database().domains_with_stale_entries(REPORTERS.key).await?)
}

async fn update_catalog(call: CommandContext, host: BareJid) -> Result<()> {
    Ok(REPORTERS.update(call.database(), &host).await?)
}

struct ReportsAboutAccount;

#[async_trait]
impl AccountData for ReportsAboutAccount {
    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        erase_from_values(call, erasure, DomainKind::Host, REPORTS_KEY, erase_request).await?;
        // The catalog of reporters still has the erased reports' text, so it is updated now.
        let engine = call.engine();
        for host in Vec::from_iter(engine.routes().domains(DomainKind::Host).filter_map(|it| BareJid::parse(it).ok())) {
            REPORTERS.update(call.database(), &host).await?;
        }
        Ok(())
    }
}

/// Builds the request that erases the reports about `account` from one reporter's stored `reports`. `None` if there are
/// none.
fn erase_request(reports: &Element, account: &BareJid) -> Option<Erase> {
    let is_reported = reports.children().any(|report| refers_to(report, "jid", account));
    is_reported.then(|| Erase { account: account.clone() })
}

#[derive(Deserialize, JsonSchema)]
struct ListReports {
    /// The domain whose users made the reports.
    domain: Domain,
    /// The `next` value of the previous page.
    cursor: Option<String>,
    /// The field to sort by. Default: the reporter.
    sort: Option<ReportField>,
    /// Reverses the order.
    #[serde(default)]
    descending: bool,
    /// Words to look for in the first 200 characters of a report's addresses, reason and text.
    search: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Report {
    #[schemars(extend("format" = "date-time"))]
    time: String,
    reported: String,
    reason: String,
    #[schemars(extend("format" = "account"))]
    by: String,
    text: String,
    /// The archive ids of the reported messages.
    #[schemars(extend("x-column" = false))]
    messages: String,
}

async fn list_reports(
    call: CommandContext,
    ListReports { domain, cursor, sort, descending, search }: ListReports,
) -> Result<Page<Report>> {
    call.require_host(domain.as_str())?;
    let row = |it| {
        let requests::Report { time, reported, reason, by, text, messages } = it;
        Report { time, reported: reported.to_string(), reason, by, text, messages }
    };
    // The store lists reports only by reporter. Any other order, and a search, need the catalog of `sorted`.
    let needs_catalog = sort.is_some() || descending || search.is_some();
    if needs_catalog {
        let mut paging = Paging::default();
        paging.cursor = cursor;
        let skipped = paging.position()? as usize;
        let limit = skipped + paging.fetch_limit() as usize;
        let query = sort.unwrap_or(ReportField::By).query(descending, &search.unwrap_or_default(), limit);
        let reports = query.read(call.database(), &domain).await?;
        let page = paging.page_at_position(reports.into_iter().skip(skipped).map(row).collect(), 0)?;
        return Ok(Page { total: None, ..page });
    }
    let page = call.request(&domain, List { after: cursor }).await?;
    Ok(Page { items: page.reports.into_iter().map(row).collect(), next: page.last, total: None })
}
