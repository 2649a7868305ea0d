//! Finds a host's newest reports, through a catalog of the reporters in the order of their last reports.

use vesta_engine::catalog::{CatalogEntry, CatalogQuery, StaleValue};
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use super::REPORTS_KEY;
use super::requests::{Report, ReportList};
use crate::catalog::{Catalog, SEPARATOR, successor};
use crate::entity::decode_stored;

pub(super) const REPORTERS: Catalog = Catalog { key: REPORTS_KEY, describe };

fn describe(stored: &StaleValue) -> CatalogEntry {
    let reports = decode_stored::<ReportList>(&stored.value).map(|it| it.reports).unwrap_or_else(|error| {
        tracing::warn!(account = %stored.owner, %error, "stored reports are corrupt; the list of the newest omits them");
        Vec::new()
    });
    let last = reports.into_iter().map(|it| it.time + SEPARATOR).max();
    CatalogEntry { name: stored.owner.to_string(), sort_keys: vec![last], ..CatalogEntry::default() }
}

/// The last `limit` reports, newest first. They are among those of the last `limit` reporters.
pub(super) async fn read(store: &dyn Store, host: &BareJid, limit: usize) -> Result<Vec<Report>, StoreError> {
    let query = CatalogQuery { descending: true, limit, ..CatalogQuery::default() };
    let rows = REPORTERS.read(store, host, &query, &|_| true).await?;
    let reporters = Vec::from_iter(rows.iter().filter_map(|row| BareJid::from_prepared(&row.name).ok()));
    let values = store.data_in_range(&reporters, REPORTS_KEY..&successor(REPORTS_KEY)).await?;
    let mut reports = Vec::new();
    for value in values.values().filter_map(|it| it.get(REPORTS_KEY)) {
        reports.extend(decode_stored::<ReportList>(value)?.reports);
    }
    reports.sort_by(|one, other| (&other.time, &other.by).cmp(&(&one.time, &one.by)));
    reports.truncate(limit);
    Ok(reports)
}
