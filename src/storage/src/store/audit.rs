//! The SQL of the audit log: lists and searches its entries, appends and expires them, and rewrites those about an
//! erased account. The column `subjects` lists the accounts that an entry mentions.
//!
//! A search reads one index, and examines a *window* of at most `WINDOW_ENTRIES` entries per statement. Each statement
//! that writes does a bounded amount of work.

use std::ops::Range;
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use super::SqlStore;
use super::query::escape_like;
use crate::database::{BulkStatement, ColumnType, Database, Row, Value, bind_by_name};
use crate::fault::DatabaseFault;
pub use crate::statements::audit::Entry;
use crate::statements::audit::append_statement;

/// The number of entries about an account that one statement reads.
const BATCH_SIZE: u64 = 500;
/// The number of entries that one statement searches.
const WINDOW_ENTRIES: u64 = 10_000;
/// A period that ends after this time in milliseconds, in the year 2109, counts as open.
const OPEN_END: u64 = 1 << 42;

/// Sets `subjects` where it is missing. On PostgreSQL, `$1` is the array of the input column `entry`.
static RECORD_SUBJECTS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::per_dialect(
        &[("entry", ColumnType::Integer), ("found", ColumnType::Text)],
        "UPDATE audit_log SET subjects = COALESCE(subjects, (SELECT found FROM rows WHERE entry = id)) WHERE id = ANY ($1)",
        "UPDATE audit_log SET subjects = COALESCE(subjects, (SELECT found FROM rows WHERE entry = id)) WHERE id IN (SELECT entry FROM rows)",
    )
});

/// An audit log entry as [`SqlStore::audit_page`] returns it.
#[derive(Clone, Debug)]
pub struct ListedEntry {
    /// The entry's id. Later entries have higher ids.
    pub id: u64,
    /// The entry's time, in milliseconds since the Unix epoch.
    pub recorded_at: u64,
    /// As [`Entry::actor`].
    pub actor: String,
    /// The interface through which the command was run.
    pub interface: String,
    /// As [`Entry::command`].
    pub command: String,
    /// As [`Entry::input`].
    pub input: String,
    /// As [`Entry::outcome`].
    pub outcome: String,
    /// As [`Entry::mentioned_accounts`].
    pub mentioned_accounts: Option<String>,
}

/// The most terms in a [`Filter`].
pub const SEARCH_TERMS_MAX: usize = 12;

/// One part of a search.
#[derive(Debug)]
pub struct SearchTerm<'a> {
    /// Alternatives, one of which must be in the actor, the command or the input. The first four count. SQLite ignores
    /// the case of ASCII letters only.
    pub texts: Vec<String>,
    /// The commands whose entries match even without those texts.
    pub commands: Vec<&'a str>,
}

/// The conditions that listed entries meet. An empty text matches every entry.
#[derive(Debug)]
pub struct Filter<'a> {
    /// As [`Entry::domain`].
    pub domain: &'a str,
    /// The terms that must all match.
    pub terms: [Option<SearchTerm<'a>>; SEARCH_TERMS_MAX],
    /// The start of the command's name.
    pub command: &'a str,
    /// The start of the outcome.
    pub outcome: &'a str,
    /// The entry's time, in milliseconds since the Unix epoch.
    pub time: Range<u64>,
}

/// The index that a list reads. The first two are in the order of the ids, and the others in the order of time.
#[derive(Clone, Copy)]
enum Index {
    Id,
    Domain,
    Outcome,
    /// The first three letters of the command's name.
    Topic,
    Time,
}

impl Filter<'_> {
    fn index(&self) -> Index {
        const TOPIC_CHARS: usize = 3;
        // The index of outcomes omits the entries that are `done`.
        let excludes_done = !"done".starts_with(self.outcome);
        if !self.domain.is_empty() {
            Index::Domain
        } else if excludes_done {
            Index::Outcome
        } else if self.command.chars().count() >= TOPIC_CHARS {
            Index::Topic
        } else if self.time.start > 0 || self.time.end < OPEN_END {
            Index::Time
        } else {
            Index::Id
        }
    }
}

/// The most texts of a [`SearchTerm`] that count.
const TEXTS_PER_TERM: usize = 4;

/// The names of one search term's parameters.
struct TermParameters {
    commands: String,
    patterns: [String; TEXTS_PER_TERM],
}

static TERM_PARAMETERS: LazyLock<[TermParameters; SEARCH_TERMS_MAX]> = LazyLock::new(|| {
    std::array::from_fn(|term| TermParameters {
        commands: format!("commands_{term}"),
        patterns: std::array::from_fn(|text| format!("pattern_{term}_{text}")),
    })
});

impl TermParameters {
    /// The SQL condition that an entry matches this term. The parameter for the commands is a list with a space around
    /// each name, so `replace` changes it only if it contains the entry's command.
    fn condition(&self) -> String {
        let commands = &self.commands;
        let mut condition =
            format!("(${commands} = '' OR replace(${commands}, ' ' || command || ' ', '') <> ${commands}");
        for pattern in &self.patterns {
            condition += &format!(
                " OR ${pattern} <> '' AND lower(actor || ' ' || command || ' ' || input) LIKE lower(${pattern}) ESCAPE '!'"
            );
        }
        condition + ")"
    }

    /// The text of each parameter. All are empty without a term, which matches every entry.
    fn texts(&'static self, term: Option<&SearchTerm<'_>>) -> Vec<(&'static str, String)> {
        let commands = term.map(|term| format!(" {} ", term.commands.join(" ")));
        let mut texts = vec![(self.commands.as_str(), commands.unwrap_or_default())];
        for (index, name) in self.patterns.iter().enumerate() {
            let text = term.and_then(|term| term.texts.get(index));
            texts.push((name, text.map(|text| format!("%{}%", escape_like(text))).unwrap_or_default()));
        }
        texts
    }
}

/// The statements that read one [`Index`] for a [`Filter`].
struct Selects {
    count: String,
    newest_first: String,
    oldest_first: String,
}

/// The statements by dialect (SQLite, then PostgreSQL) and by [`Index`].
static SELECTS: LazyLock<[[Selects; 5]; 2]> = LazyLock::new(|| {
    let indexes = [Index::Id, Index::Domain, Index::Outcome, Index::Topic, Index::Time];
    [false, true].map(|is_postgres| indexes.map(|index| Selects::new(index, is_postgres)))
});

/// The SQL operators and the sort order for one direction of a list.
struct Direction {
    /// Compares a later entry of the list with an earlier one.
    onward: &'static str,
    backward: &'static str,
    order: &'static str,
}

const NEWEST_FIRST: Direction = Direction { onward: "<", backward: ">", order: "DESC" };
const OLDEST_FIRST: Direction = Direction { onward: ">", backward: "<", order: "ASC" };

impl Selects {
    fn new(index: Index, is_postgres: bool) -> Self {
        let clauses = Clauses::new(index, is_postgres);
        Self {
            count: clauses.count(),
            newest_first: clauses.page(NEWEST_FIRST),
            oldest_first: clauses.page(OLDEST_FIRST),
        }
    }
}

/// The parts that the statements on one index share.
struct Clauses {
    index: Index,
    is_postgres: bool,
    /// The condition that selects the index.
    key: &'static str,
    /// The expression for an entry's time.
    time: &'static str,
    /// `FROM` and `WHERE`, with the filters on the command, the outcome and the time.
    entries: String,
    /// The condition that all search terms match.
    terms: String,
}

impl Clauses {
    fn new(index: Index, is_postgres: bool) -> Self {
        let key = match index {
            Index::Id | Index::Time => "$domain = ''",
            Index::Domain => "domain = $domain",
            Index::Outcome => "$domain = '' AND outcome <> 'done' AND substr(outcome, 1, 1) = substr($outcome, 1, 1)",
            Index::Topic => "$domain = '' AND substr(command, 1, 3) = substr($command, 1, 3)",
        };
        // Adding 0 keeps the planner from using the index of the time.
        let time = if matches!(index, Index::Time) { "at" } else { "at + 0" };
        let entries = format!(
            "FROM audit_log WHERE substr(command, 1, length($command)) = $command \
             AND substr(outcome, 1, length($outcome)) = $outcome AND {time} >= $since AND {time} < $until"
        );
        let terms = Vec::from_iter(TERM_PARAMETERS.iter().map(TermParameters::condition)).join(" AND ");
        Self { index, is_postgres, key, time, entries, terms }
    }

    fn count(&self) -> String {
        let Self { key, entries, terms, .. } = self;
        format!("SELECT COUNT(*) AS count {entries} AND {key} AND {terms}")
    }

    /// A page examines `$window` entries from `$start_id` and `$start_time`. It returns at most `$limit` rows: the
    /// matches, and then the last entry.
    fn page(&self, direction: Direction) -> String {
        let Self { key, time, entries, terms, .. } = self;
        let Direction { onward, backward, order } = direction;
        // The condition for the page's start, and `ORDER BY` without its last term, the id.
        let range = match self.index {
            // With `domain = $domain`, PostgreSQL may walk the primary key past other domains. SQLite cannot seek to a
            // row value with an id.
            Index::Domain if self.is_postgres => format!(
                "(domain, id) {onward}= ($domain, $start_id) AND domain {backward}= $domain ORDER BY domain {order},"
            ),
            Index::Id | Index::Domain => format!("{key} AND id {onward}= $start_id ORDER BY"),
            _ => format!(
                "{key} AND (at + 0 {onward} $start_time OR id + 0 {onward}= $start_id) ORDER BY {time} {order},"
            ),
        };
        format!(
            "SELECT * FROM (SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place \
             FROM (SELECT id, at, actor, via, command, input, outcome, subjects {entries} \
             AND {range} id {order} LIMIT $window) e) w \
             WHERE place = $window OR {terms} LIMIT $limit"
        )
    }
}

fn read_listed_entry(row: &Row) -> Result<ListedEntry, StoreError> {
    Ok(ListedEntry {
        id: row.number("id")?,
        recorded_at: row.number("at")?,
        actor: row.text("actor")?,
        interface: row.text("via")?,
        command: row.text("command")?,
        input: row.text("input")?,
        outcome: row.text("outcome")?,
        mentioned_accounts: row.get("subjects")?,
    })
}

/// Reads an entry and its id.
fn read_entry(row: &Row) -> Result<(u64, Entry), DatabaseFault> {
    let entry = Entry {
        actor: row.get("actor")?,
        command: row.get("command")?,
        domain: row.get("domain")?,
        input: row.get("input")?,
        outcome: row.get("outcome")?,
        mentioned_accounts: row.get("subjects")?,
    };
    Ok((row.get_u64("id")?, entry))
}

/// How often an append is tried. It fails if a concurrent one has chosen the same id.
const APPEND_ATTEMPTS_MAX: u32 = 4;

impl SqlStore {
    fn audit_selects(&self, filter: &Filter<'_>) -> &'static Selects {
        let is_postgres = matches!(*self.database, Database::Postgres(_));
        &SELECTS[usize::from(is_postgres)][filter.index() as usize]
    }

    /// Runs one of the [`Selects`] with the filter's parameters. `time` replaces the filter's period.
    async fn query_audit_log(
        &self,
        sql: &'static str,
        filter: &Filter<'_>,
        time: &Range<u64>,
        page_values: &[(&'static str, Value<'_>)],
    ) -> Result<Vec<Row>, StoreError> {
        let mut term_texts = Vec::new();
        for (parameters, term) in TERM_PARAMETERS.iter().zip(&filter.terms) {
            term_texts.extend(parameters.texts(term.as_ref()));
        }
        let mut values = vec![
            ("domain", filter.domain.into()),
            ("command", filter.command.into()),
            ("outcome", filter.outcome.into()),
            ("since", time.start.into()),
            ("until", time.end.into()),
        ];
        values.extend(term_texts.iter().map(|(name, text)| (*name, Value::Text(text))));
        values.extend(page_values);
        let statement = bind_by_name(sql, &values)?;
        self.query(statement.sql, &statement.values).await
    }

    /// The number of matching entries. It reads them all.
    pub async fn count_audit_entries(&self, filter: &Filter<'_>) -> Result<u64, StoreError> {
        let rows = self.query_audit_log(&self.audit_selects(filter).count, filter, &filter.time, &[]).await?;
        rows.first().map_or(Ok(0), |row| row.number("count"))
    }

    /// The matching entries, beginning at the id `start`. A search that stops before the limit and the end of the log
    /// also returns the `start` at which it continues.
    pub async fn audit_page(
        &self,
        filter: &Filter<'_>,
        start: u64,
        is_oldest_first: bool,
        limit: u64,
    ) -> Result<(Vec<ListedEntry>, Option<u64>), StoreError> {
        let selects = self.audit_selects(filter);
        let sql = if is_oldest_first { &selects.oldest_first } else { &selects.newest_first };
        let mut time = filter.time.clone();
        let mut page_values =
            vec![("start_id", start.into()), ("limit", limit.into()), ("window", WINDOW_ENTRIES.into())];
        let is_ordered_by_time = !matches!(filter.index(), Index::Id | Index::Domain);
        if is_ordered_by_time {
            let first = self.query("SELECT at FROM audit_log WHERE id = $1", &[start.into()]).await?.pop();
            let start_time = first.map(|row| row.number("at")).transpose()?;
            match start_time {
                Some(at) if is_oldest_first => time.start = time.start.max(at),
                Some(at) => time.end = time.end.min(at + 1),
                None => {}
            }
            // On the first page, or if the entry has expired, the id alone decides.
            let start_time = start_time.unwrap_or(if is_oldest_first { u64::MAX } else { 0 });
            page_values.push(("start_time", start_time.into()));
        }
        let mut rows = self.query_audit_log(sql, filter, &time, &page_values).await?;
        let last_place = rows.last().map(|row| row.number("place")).transpose()?;
        // The window's last entry is returned whether it matches or not. The search continues with it.
        let window_end = if last_place == Some(WINDOW_ENTRIES) { rows.pop() } else { None };
        let next = window_end.map(|row| row.number("id")).transpose()?;
        let entries = rows.iter().map(read_listed_entry).collect::<Result<_, _>>()?;
        Ok((entries, next))
    }

    /// Appends an entry and returns its id. It is not retried while the database is unavailable.
    pub async fn append_audit_entry(&self, at: u64, via: &str, entry: &Entry) -> Result<u64, StoreError> {
        let is_postgres = matches!(*self.database, Database::Postgres(_));
        let mut attempts = 1;
        let row = loop {
            let statement = append_statement(is_postgres, at, via, entry)?;
            match self.reader.ready_database()?.fetch_optional_row(statement.sql, &statement.values).await {
                // A duplicate id is reported as `Broken`. The next attempt draws another id.
                Err(DatabaseFault::Broken(_)) if attempts < APPEND_ATTEMPTS_MAX => attempts += 1,
                outcome => break outcome?,
            }
        };
        row.ok_or_else(|| StoreError::Broken("the database returned no id for the audit entry".into()))?.number("id")
    }

    /// Sets an audit entry's `outcome` and `new_subjects`. `subjects` lists the accounts that the entry mentioned when
    /// it was appended. If erasing an account has changed that list since, it stays, and the outcome is `if_erased`.
    pub async fn set_audit_outcome(
        &self,
        id: u64,
        subjects: &str,
        new_subjects: &str,
        outcome: &str,
        if_erased: &str,
    ) -> Result<(), StoreError> {
        let sql = "UPDATE audit_log SET outcome = CASE WHEN subjects = $subjects THEN $outcome ELSE $if_erased END, \
                   subjects = CASE WHEN subjects = $subjects THEN $new_subjects ELSE subjects END WHERE id = $id";
        let values = [
            ("id", Value::from_u64(id)),
            ("subjects", Value::Text(subjects)),
            ("outcome", Value::Text(outcome)),
            ("if_erased", Value::Text(if_erased)),
            ("new_subjects", Value::Text(new_subjects)),
        ];
        let statement = bind_by_name(sql, &values)?;
        self.query(statement.sql, &statement.values).await?;
        self.changed.notify_one();
        Ok(())
    }

    /// One batch of the entries after the id `after` that mention `account`, and the `after` of the next batch if there
    /// is one. `None` selects the entries that have no list of mentioned accounts.
    pub async fn audit_entries_about(
        &self,
        account: Option<&BareJid>,
        after: u64,
    ) -> Result<(Vec<(u64, Entry)>, Option<u64>), StoreError> {
        let sql = self.for_dialect(
            "SELECT id, actor, command, domain, input, outcome, subjects FROM audit_log WHERE id = ANY (ARRAY \
             (SELECT id FROM audit_mentions WHERE address = substr($1, 1, 200) AND id > $2 ORDER BY id LIMIT $3)) ORDER BY id",
            "SELECT id, actor, command, domain, input, outcome, subjects FROM audit_log WHERE rowid IN \
             (SELECT id FROM audit_mentions WHERE address = substr($1, 1, 200) AND id > $2 ORDER BY id LIMIT $3) ORDER BY id",
        );
        let quoted = serde_json::json!(account.map_or("", |it| it.as_str())).to_string();
        let rows =
            self.reader.fetch_rows(sql, &[quoted.trim_matches('"').into(), after.into(), BATCH_SIZE.into()]).await?;
        let entries = rows.iter().map(read_entry).collect::<Result<Vec<_>, _>>()?;
        // Only a full batch can have a successor.
        let next = entries.get(BATCH_SIZE as usize - 1).map(|(id, _)| *id);
        Ok((entries, next))
    }

    /// One batch of all entries after the id `after`. Empty at the end of the log.
    pub async fn audit_entries_after(&self, after: u64) -> Result<Vec<(u64, Entry)>, StoreError> {
        let sql = "SELECT id, actor, command, domain, input, outcome, subjects FROM audit_log WHERE id > $1 ORDER BY id LIMIT $2";
        let rows = self.reader.fetch_rows(sql, &[after.into(), BATCH_SIZE.into()]).await?;
        Ok(rows.iter().map(read_entry).collect::<Result<_, _>>()?)
    }

    /// Sets [`Entry::mentioned_accounts`] of the entries with these ids, unless they have it.
    pub async fn record_audit_subjects(&self, subjects: &[(u64, String)]) -> Result<(), StoreError> {
        for batch in subjects.chunks(BulkStatement::ATOMIC_ROWS_MAX) {
            let values = Vec::from_iter(batch.iter().flat_map(|(id, list)| [Value::from_u64(*id), Value::Text(list)]));
            self.reader.fetch_bulk_rows(&RECORD_SUBJECTS, &values).await?;
        }
        Ok(())
    }

    /// Rewrites an entry unless it has changed since it was read as `old`. Returns whether it did.
    pub async fn replace_audit_entry(&self, id: u64, old: &Entry, new: &Entry) -> Result<bool, StoreError> {
        let sql = "UPDATE audit_log SET actor = $actor, input = $input, outcome = $outcome, subjects = $subjects \
                   WHERE id = $id AND actor = $old_actor AND input = $old_input AND outcome = $old_outcome RETURNING id";
        let values = [
            ("id", Value::from_u64(id)),
            ("actor", Value::Text(&new.actor)),
            ("input", Value::Text(&new.input)),
            ("outcome", Value::Text(&new.outcome)),
            ("subjects", Value::OptionalText(new.mentioned_accounts.as_deref())),
            ("old_actor", Value::Text(&old.actor)),
            ("old_input", Value::Text(&old.input)),
            ("old_outcome", Value::Text(&old.outcome)),
        ];
        let statement = bind_by_name(sql, &values)?;
        Ok(self.reader.fetch_optional_row(statement.sql, &statement.values).await?.is_some())
    }

    /// Replaces a text in the input of the commands whose names start with `prefix`. It scans the log.
    pub async fn replace_in_audit_inputs(&self, prefix: &str, old: &str, new: &str) -> Result<(), StoreError> {
        let sql = "UPDATE audit_log SET input = replace(input, $2, $3) WHERE substr(command, 1, length($1)) = $1";
        self.reader.fetch_rows(sql, &[prefix, old, new].map(Value::Text)).await.map(drop)
    }

    /// Deletes at most `limit` entries from before a time, oldest first. Returns how many it deleted.
    pub async fn expire_audit_entries(&self, before: u64, limit: u64) -> Result<u64, StoreError> {
        let sql = "DELETE FROM audit_log WHERE id IN (SELECT id FROM audit_log WHERE at < $1 ORDER BY at LIMIT $2) RETURNING id";
        let values = [Value::from_u64(before), Value::from_u64(limit)];
        let deleted = self.reader.fetch_rows(sql, &values).await?.len() as u64;
        if deleted < limit {
            // Also forget the unfinished account erasures that were last tried before the cutoff: the audit entries
            // that they could not rewrite have now expired.
            let sql = "DELETE FROM pending_erasures WHERE account IN (SELECT account FROM pending_erasures WHERE tried_at < $1 LIMIT $2)";
            self.reader.fetch_rows(sql, &values).await?;
        }
        Ok(deleted)
    }

    /// Records that the erasure of an account's data has begun. Returns the account's pseudonym: that of an incomplete
    /// earlier attempt, or else `new_pseudonym`.
    pub async fn begin_erasure(&self, account: &BareJid, new_pseudonym: &str, now: u64) -> Result<String, StoreError> {
        let sql = "INSERT INTO pending_erasures (account, pseudonym, tried_at) VALUES ($1, $2, $3) \
                   ON CONFLICT (account) DO UPDATE SET tried_at = excluded.tried_at RETURNING pseudonym";
        let values = [Value::Jid(account), Value::Text(new_pseudonym), Value::from_u64(now)];
        let row = self.reader.fetch_optional_row(sql, &values).await?;
        row.ok_or_else(|| StoreError::Broken("the database returned no pseudonym for the erasure".into()))?
            .text("pseudonym")
    }

    /// Completes an erasure by deleting its pending record, which is the only link between the account and its
    /// pseudonym.
    pub async fn finish_erasure(&self, account: &BareJid) -> Result<(), StoreError> {
        let sql = "DELETE FROM pending_erasures WHERE account = $1";
        self.reader.fetch_rows(sql, &[Value::Jid(account)]).await.map(drop)
    }
}
