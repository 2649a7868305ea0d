//! The SQL of the audit log. Each statement that writes does a bounded amount of work.

use std::ops::Range;
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use super::SqlStore;
use super::query::escape_like;
use crate::database::{BulkStatement, ColumnType, Database, Row, Value};
use crate::fault::DatabaseFault;
pub use crate::statements::audit::Entry;
use crate::statements::audit::{APPEND_ON_POSTGRES, APPEND_ON_SQLITE, append_values};

/// The number of entries about an account that one statement reads.
const BATCH_SIZE: u64 = 500;
/// The number of entries that one statement searches.
const WINDOW_ENTRIES: u64 = 10_000;
/// A period that ends after this time, in the year 2109, counts as open.
const OPEN_END: u64 = 1 << 42;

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
        if !self.domain.is_empty() {
            Index::Domain
        } else if !"done".starts_with(self.outcome) {
            Index::Outcome
        } else if self.command.chars().count() >= 3 {
            Index::Topic
        } else if self.time.start > 0 || self.time.end < OPEN_END {
            Index::Time
        } else {
            Index::Id
        }
    }
}

/// The statements that read one [`Index`]. A [`Filter`] takes the parameters 1 to 65.
struct Selects {
    count: String,
    /// Newest first, and oldest first. Each examines `$68` entries from the id `$66` and the time `$69`, and returns at
    /// most `$67` rows: the matches, and then the last entry.
    pages: [String; 2],
}

/// For SQLite and for PostgreSQL.
static SELECTS: LazyLock<[[Selects; 5]; 2]> = LazyLock::new(|| {
    let indexes = [Index::Id, Index::Domain, Index::Outcome, Index::Topic, Index::Time];
    [false, true].map(|is_postgres| indexes.map(|index| Selects::new(index, is_postgres)))
});

impl Selects {
    fn new(index: Index, is_postgres: bool) -> Self {
        let (key, time) = match index {
            Index::Id => ("$1 = ''", "at + 0"),
            Index::Domain => ("domain = $1", "at + 0"),
            Index::Outcome => ("$1 = '' AND outcome <> 'done' AND substr(outcome, 1, 1) = substr($3, 1, 1)", "at + 0"),
            Index::Topic => ("$1 = '' AND substr(command, 1, 3) = substr($2, 1, 3)", "at + 0"),
            Index::Time => ("$1 = ''", "at"),
        };
        let entries = format!(
            "FROM audit_log WHERE substr(command, 1, length($2)) = $2 AND substr(outcome, 1, length($3)) = $3 \
             AND {time} >= $4 AND {time} < $5"
        );
        let terms = Vec::from_iter((0..SEARCH_TERMS_MAX).map(|term| term_condition(6 + 5 * term))).join(" AND ");
        let pages = [("<", ">", "DESC"), (">", "<", "ASC")].map(|(from, to, order)| {
            let range = match index {
                // With `domain = $1`, PostgreSQL may walk the primary key past other domains. SQLite cannot seek to a
                // row value with an id.
Index::Domain if is_postgres => format!("(domain, id) {from}= ($1, $66) AND domain {to}= $1 ORDER BY domain {order},"),
                Index::Id | Index::Domain => format!("{key} AND id {from}= $66 ORDER BY"),
_ => format!("{key} AND (at + 0 {from} $69 OR id + 0 {from}= $66) ORDER BY {time} {order},"),
            };
            format!(
                "SELECT * FROM (SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place \
                 FROM (SELECT id, at, actor, via, command, input, outcome, subjects {entries} AND {range} id {order} LIMIT $68) e) w \
                 WHERE place = $68 OR {terms} LIMIT $67"
            )
        });
        Self { count: format!("SELECT COUNT(*) AS count {entries} AND {key} AND {terms}"), pages }
    }
}

/// The condition for a [`SearchTerm`]. Its four patterns follow the parameter with its commands.
fn term_condition(commands: usize) -> String {
    let texts = String::from_iter((commands + 1..commands + 5).map(|it| {
        format!(" OR ${it} <> '' AND lower(actor || ' ' || command || ' ' || input) LIKE lower(${it}) ESCAPE '!'")
    }));
    format!("(${commands} = '' OR replace(${commands}, ' ' || command || ' ', '') <> ${commands}{texts})")
}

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
        &SELECTS[usize::from(matches!(*self.database, Database::Postgres(_)))][filter.index() as usize]
    }

    async fn query_audit_log(
        &self,
        sql: &'static str,
        filter: &Filter<'_>,
        time: &Range<u64>,
        more: &[u64],
    ) -> Result<Vec<Row>, StoreError> {
        let pattern = |text: &String| format!("%{}%", escape_like(text));
        let texts = |term: &SearchTerm| -> [String; 5] {
            let mut texts =
                std::iter::once(format!(" {} ", term.commands.join(" "))).chain(term.texts.iter().map(pattern));
            std::array::from_fn(|_| texts.next().unwrap_or_default())
        };
        let terms = Vec::from_iter(filter.terms.iter().flat_map(|term| term.as_ref().map(texts).unwrap_or_default()));
        let mut params = Vec::from([filter.domain, filter.command, filter.outcome].map(Value::from));
        params.extend([time.start, time.end].map(Value::from));
        params.extend(terms.iter().map(|text| Value::from(text.as_str())));
        params.extend(more.iter().copied().map(Value::from));
        self.query(sql, &params).await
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
        let sql = &self.audit_selects(filter).pages[usize::from(is_oldest_first)];
        let mut time = filter.time.clone();
        let mut more = vec![start, limit, WINDOW_ENTRIES];
        if !matches!(filter.index(), Index::Id | Index::Domain) {
            let first = self.query("SELECT at FROM audit_log WHERE id = $1", &[start.into()]).await?.pop();
            let start_time = first.map(|row| row.number("at")).transpose()?;
            match start_time {
                Some(at) if is_oldest_first => time.start = time.start.max(at),
                Some(at) => time.end = time.end.min(at + 1),
                None => {}
            }
            // On the first page, or if the entry has expired, the id alone decides.
            more.push(start_time.unwrap_or(if is_oldest_first { u64::MAX } else { 0 }));
        }
        let entry = |row: &Row| {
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
        };
        let mut rows = self.query_audit_log(sql, filter, &time, &more).await?;
        let last_place = rows.last().map(|row| row.number("place")).transpose()?;
        let next = rows.pop_if(|_| last_place == Some(WINDOW_ENTRIES)).map(|row| row.number("id")).transpose()?;
        Ok((rows.iter().map(entry).collect::<Result<_, StoreError>>()?, next))
    }

    /// Appends an entry and returns its id. It is not retried while the database is unavailable.
    pub async fn append_audit_entry(&self, at: u64, via: &str, entry: &Entry) -> Result<u64, StoreError> {
        let sql = self.for_dialect(APPEND_ON_POSTGRES, APPEND_ON_SQLITE);
        let mut attempts = 1;
        let row = loop {
            match self.reader.ready_database()?.fetch_optional_row(sql, &append_values(at, via, entry)?).await {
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
        let sql = "UPDATE audit_log SET outcome = CASE WHEN subjects = $2 THEN $3 ELSE $4 END, \
                   subjects = CASE WHEN subjects = $2 THEN $5 ELSE subjects END WHERE id = $1";
        let values = [
            Value::from_u64(id),
            Value::Text(subjects),
            Value::Text(outcome),
            Value::Text(if_erased),
            Value::Text(new_subjects),
        ];
        self.query(sql, &values).await?;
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
        let next = entries.get(BATCH_SIZE as usize - 1).map(|(id, _)| *id);
        Ok((entries, next))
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
        let sql = "UPDATE audit_log SET actor = $2, input = $3, outcome = $4, subjects = $5 \
                   WHERE id = $1 AND actor = $6 AND input = $7 AND outcome = $8 RETURNING id";
        let values = [
            Value::from_u64(id),
            Value::Text(&new.actor),
            Value::Text(&new.input),
            Value::Text(&new.outcome),
            Value::OptionalText(new.mentioned_accounts.as_deref()),
            Value::Text(&old.actor),
            Value::Text(&old.input),
            Value::Text(&old.outcome),
        ];
        Ok(self.reader.fetch_optional_row(sql, &values).await?.is_some())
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
