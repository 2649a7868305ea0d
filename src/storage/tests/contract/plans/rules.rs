//! Decides whether the cost of a plan grows with a table.

use super::exceptions::{SMALL_TABLES, TAIL_INDEXES};

/// Columns in which most rows can have the same value.
const UNSELECTIVE_COLUMNS: [&str; 3] = ["domain", "key", "metric"];

/// One room can own most of an archive, so the owner alone is too little for these conditions. Each needs its index, or
/// a given id.
const ARCHIVE_INDEXES: [(&str, &str); 4] = [
    (" AND peer_hash = ", "log_entries_by_peer"),
    (" AND e.peer_hash = ", "log_entries_by_peer"),
    (" AND waiting", "log_entries_waiting"),
    (" AND e.waiting", "log_entries_waiting"),
];

/// How a plan restricts a column of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    Equal,
    Between,
    Open,
}

/// A step of a plan that reads a table.
#[derive(Debug, Default)]
pub struct Access {
    pub table: String,
    /// Empty for a sequential scan.
    pub index: String,
    /// In the order of the index.
    pub columns: Vec<(String, Bound)>,
    /// Whether a `LIMIT` ends the step after a bounded number of rows.
    pub stops_early: bool,
    /// Whether all its rows are collected and sorted.
    pub is_sorted: bool,
}

impl Access {
    fn is_selective(&self) -> bool {
        let is_unselective =
            |(name, bound): &&(String, Bound)| *bound == Bound::Equal && UNSELECTIVE_COLUMNS.contains(&name.as_str());
        self.columns.iter().find(|column| !is_unselective(column)).is_some_and(|(_, bound)| *bound != Bound::Open)
    }

    fn is_by_id(&self) -> bool {
        self.columns.iter().take_while(|(_, bound)| *bound == Bound::Equal).any(|(name, _)| name == "id")
    }

    fn is_of_archive(&self) -> bool {
        ["log_entries", "search_entries"].contains(&self.table.as_str())
    }
}

/// The faults of a plan, each with its table.
pub fn faults<'a>(sql: &str, accesses: &'a [Access]) -> Vec<(&'a str, String)> {
    let mut faults = Vec::new();
    for access in accesses.iter().filter(|it| !SMALL_TABLES.iter().any(|(table, _rows)| *table == it.table)) {
        let Access { table, index, columns, .. } = access;
        let reads_tail = TAIL_INDEXES.iter().any(|(name, condition)| name == index && sql.contains(condition));
        if !access.is_selective() && !access.stops_early && !reads_tail {
            faults.push((table.as_str(), format!("scans {table}: {index} {columns:?}")));
        } else if access.is_of_archive() && access.is_sorted && !access.is_by_id() {
            faults.push((table.as_str(), format!("sorts an archive: {index} {columns:?}")));
        }
    }
    let messages = Vec::from_iter(accesses.iter().filter(|it| it.table == "log_entries" && !it.is_by_id()));
    for (condition, index) in ARCHIVE_INDEXES {
        if sql.contains(condition) && !messages.is_empty() && messages.iter().all(|it| it.index != index) {
            faults.push(("log_entries", format!("does not use {index}")));
        }
    }
    let has_id = [" AND id = ", " AND e.id = ", " AND t.id = "].iter().any(|condition| sql.contains(condition));
    if has_id && !messages.is_empty() && !accesses.iter().any(Access::is_by_id) {
        faults.push(("log_entries", "scans an archive for one id".to_owned()));
    }
    faults
}
