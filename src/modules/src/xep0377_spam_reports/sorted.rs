//! Sorts and searches a host's spam reports. Each reporter's reports are one stored value, so the database's *catalog*,
//! a sorted index of such values, has one entry for each reporter and not for each report.
//!
//! The catalog has two orders for each field: by a reporter's highest value, and by the lowest. So, in either
//! direction, the first N reports all belong to the first N reporters. A query reads those reporters' reports, and
//! sorts them in memory.

use schemars::JsonSchema;
use serde::Deserialize;
use vesta_engine::catalog::{CatalogEntry, CatalogQuery, ORDERS_MAX, StaleValue};
use vesta_engine::{Store, StoreError};
use vesta_management::list::{fold, search_words};
use vesta_xmpp::BareJid;

use super::REPORTS_KEY;
use super::requests::{Report, ReportList};
use crate::catalog::{Catalog, SEPARATOR, successor, text_key};
use crate::entity::decode_stored;

pub(super) const REPORTERS: Catalog = Catalog { key: REPORTS_KEY, describe };

/// How many characters of a report are searchable. Each of them costs an index entry.
const SEARCHED_CHARS_MAX: usize = 200;

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum ReportField {
    Time,
    Reported,
    Reason,
    By,
    Text,
}

impl ReportField {
    const ALL: [Self; ORDERS_MAX / 2] = [Self::Time, Self::Reported, Self::Reason, Self::By, Self::Text];

    fn sort_key(self, report: &Report) -> String {
        text_key(match self {
            Self::Time => &report.time,
            Self::Reported => report.reported.as_str(),
            Self::Reason => &report.reason,
            Self::By => &report.by,
            Self::Text => &report.text,
        })
    }

    /// The query for the first `limit` reports in this field's order that contain all words of `search`.
    pub(super) fn query(self, descending: bool, search: &str, limit: usize) -> ReportQuery {
        // Each field has two adjacent orders: by the reporter's highest value, and then by the lowest.
        let order = 2 * self as usize + usize::from(!descending);
        let words = search_words(&fold(search)).map(str::to_owned).collect();
        ReportQuery {
            field: self,
            reporters: CatalogQuery { order, descending, limit, words, ..CatalogQuery::default() },
        }
    }
}

fn searched_text(Report { by, reported, reason, text, .. }: &Report) -> String {
    fold(&format!("{reported} {by} {reason} {text}")).chars().take(SEARCHED_CHARS_MAX).collect()
}

/// Builds a reporter's catalog entry: the searchable text, and each field's highest and lowest value.
fn describe(stored: &StaleValue) -> CatalogEntry {
    let reports = decode_stored::<ReportList>(&stored.value).map(|it| it.reports).unwrap_or_else(|error| {
        tracing::warn!(account = %stored.owner, %error, "stored reports are corrupt; sorted lists omit them");
        Vec::new()
    });
    let summary = Vec::from_iter(reports.iter().map(searched_text)).join(SEPARATOR);
    let keys = |field: ReportField| reports.iter().map(move |it| field.sort_key(it));
    let sort_keys = ReportField::ALL.into_iter().flat_map(|it| [keys(it).max(), keys(it).min()]).collect();
    CatalogEntry { name: stored.owner.to_string(), sort_keys, search_text: summary.clone(), summary }
}

/// Selects the first matching reports in an order.
pub(super) struct ReportQuery {
    field: ReportField,
    reporters: CatalogQuery,
}

impl ReportQuery {
    /// Reads the reports.
    ///
    /// The report that gives a reporter its place in the catalog may not match the search. The first N reporters may
    /// then lack some of the first N matches, so this doubles the number of reporters until the result is certain.
    pub(super) async fn read(mut self, store: &dyn Store, host: &BareJid) -> Result<Vec<Report>, StoreError> {
        let CatalogQuery { descending, limit, words, .. } = self.reporters.clone();
        let matches = |text: &str| words.iter().all(|word| text.contains(word));
        loop {
            let rows =
                REPORTERS.read(store, host, &self.reporters, &|row| row.summary.split(SEPARATOR).any(matches)).await?;
            let reporters = Vec::from_iter(rows.iter().filter_map(|row| BareJid::from_prepared(&row.name).ok()));
            let mut found = Vec::new();
            for (reporter, values) in store.data_in_range(&reporters, REPORTS_KEY..&successor(REPORTS_KEY)).await? {
                let Some(value) = values.get(REPORTS_KEY) else { continue };
                let reports =
                    decode_stored::<ReportList>(value)?.reports.into_iter().filter(|it| matches(&searched_text(it)));
                found.extend(reports.map(|it| (self.field.sort_key(&it) + reporter.as_str(), it)));
            }
            found.sort_by(|(one, _), (other, _)| one.cmp(other));
            if descending {
                found.reverse();
            }
            // If the page of reporters is full, unread reporters may have reports beyond the last row's position. So
            // only the reports up to that position are certain.
            let last_row = rows.get(self.reporters.limit - 1);
            if let Some(last_row) = last_row {
                let end = &last_row.position;
                found.retain(|(position, _)| if descending { position >= end } else { position <= end });
            }
            let has_read_all_reporters = last_row.is_none();
            if has_read_all_reporters || found.len() >= limit {
                return Ok(found.into_iter().take(limit).map(|(_, report)| report).collect());
            }
            self.reporters.limit *= 2;
        }
    }
}
