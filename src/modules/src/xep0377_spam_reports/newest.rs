//! Finds a host's newest reports, through a catalog of the reporters in the order of their last reports.

use vesta_engine::catalog::{CatalogEntry, CatalogQuery, StaleValue};
use vesta_engine::{Store, StoreError};
use vesta_management::list::{fold, search_words};
use vesta_xmpp::BareJid;

use super::REPORTS_KEY;
use super::requests::{Report, ReportList};
use crate::catalog::{Catalog, SEPARATOR, successor};
use crate::entity::decode_stored;

pub(super) const REPORTERS: Catalog = Catalog { key: REPORTS_KEY, describe };

/// Each searchable character of a report gets an index entry.
const SEARCHED_CHARS_MAX: usize = 200;

fn searched_text(Report { by, reported, reason, text, .. }: &Report) -> String {
    fold(&format!("{reported} {by} {reason} {text}")).chars().take(SEARCHED_CHARS_MAX).collect()
}

fn describe(stored: &StaleValue) -> CatalogEntry {
    let reports = decode_stored::<ReportList>(&stored.value).map(|it| it.reports).unwrap_or_else(|error| {
        tracing::warn!(account = %stored.owner, %error, "stored reports are corrupt; the list of the newest omits them");
        Vec::new()
    });
    let summary = Vec::from_iter(reports.iter().map(searched_text)).join(SEPARATOR);
    let last = reports.into_iter().map(|it| it.time + SEPARATOR).max();
    CatalogEntry { name: stored.owner.to_string(), sort_keys: vec![last], search_text: summary.clone(), summary }
}

/// The last `limit` reports, newest first. They are among those of the last `limit` reporters. That does not hold for the matches of a
/// search, so those stay in the order of their reporters.
pub(super) async fn read(
    store: &dyn Store,
    host: &BareJid,
    search: &str,
    limit: usize,
) -> Result<Vec<Report>, StoreError> {
    let words = search_words(&fold(search)).map(str::to_owned).collect();
    let query = CatalogQuery { descending: true, limit, words, ..CatalogQuery::default() };
    let matches = |text: &str| query.words.iter().all(|word| text.contains(word));
    let rows = REPORTERS.read(store, host, &query, &|row| row.summary.split(SEPARATOR).any(matches)).await?;
    let reporters = Vec::from_iter(rows.iter().filter_map(|row| BareJid::from_prepared(&row.name).ok()));
    let values = store.data_in_range(&reporters, REPORTS_KEY..&successor(REPORTS_KEY)).await?;
    let mut reports = Vec::new();
    for value in reporters.iter().filter_map(|it| values.get(it)?.get(REPORTS_KEY)) {
        let newest_first = decode_stored::<ReportList>(value)?.reports.into_iter().rev();
        reports.extend(newest_first.filter(|it| matches(&searched_text(it))));
    }
    if query.words.is_empty() {
        reports.sort_by(|one, other| (&other.time, &other.by).cmp(&(&one.time, &one.by)));
    }
    reports.truncate(limit);
    Ok(reports)
}
