//! Finds which of many accounts have offline messages.

use std::collections::HashSet;
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::reads::Reader;
use crate::database::{ArchiveLayout, Profile, Value};
use crate::statements::citus::location::Locations;

/// The supported batch sizes, in accounts per statement. Unused parameters repeat the last account, so that few
/// statements are prepared.
const BATCH_SIZES: [usize; 2] = [1, 64];

static STATEMENTS: LazyLock<[String; 2]> = LazyLock::new(|| BATCH_SIZES.map(build_statement));

/// The number of owners per statement on a distributed archive.
const OWNERS_PER_STATEMENT: usize = 16;

/// Citus finds the shard of a list only if its values have the column's type.
static SELECT_BY_OWNERS: LazyLock<String> = LazyLock::new(|| {
    let owners: Vec<_> = (1..=OWNERS_PER_STATEMENT).map(|number| format!("CAST(${number} AS INTEGER)")).collect();
    format!(
        "SELECT DISTINCT CAST(owner AS BIGINT) AS owner FROM log_entries WHERE waiting AND owner IN ({})",
        owners.join(", ")
    )
});

/// Builds a statement that looks up each account's first offline message separately, to avoid scanning the far more
/// numerous ones of other accounts.
fn build_statement(accounts: usize) -> String {
    let placeholders: Vec<_> = (1..=accounts).map(|number| format!("${number}")).collect();
    format!(
        "SELECT l.account FROM logs l WHERE l.account IN ({}) AND \
         (SELECT e.id FROM log_entries e WHERE e.owner = l.number AND e.waiting ORDER BY e.id LIMIT 1) IS NOT NULL",
        placeholders.join(", ")
    )
}

/// The subset of `accounts` that have offline messages.
pub(crate) async fn accounts_with_messages(reader: &Reader, accounts: &[BareJid]) -> Result<Vec<BareJid>, StoreError> {
    reader.by_layout(find_locally(reader, accounts), |layout| find_on_workers(reader, layout, accounts)).await
}

/// Asks each Citus shard about its accounts. A failing worker is not waited for, so that the caller can go on with
/// other accounts.
async fn find_on_workers(
    reader: &Reader,
    layout: &ArchiveLayout,
    accounts: &[BareJid],
) -> Result<Vec<BareJid>, StoreError> {
    let locations = reader.locate(&Locations::parameters(&Vec::from_iter(accounts))).await?;
    let mut sorted: Vec<_> = locations.iter().collect();
    sorted.sort_unstable_by_key(|it| it.citus_shard);
    let mut found = HashSet::new();
    let mut chunks = Vec::new();
    for same_shard in sorted.chunk_by(|a, b| a.citus_shard == b.citus_shard) {
        chunks.extend(same_shard.chunks(OWNERS_PER_STATEMENT));
    }
    for chunk in chunks {
        // A short chunk repeats its owners to fill the parameters.
        let padded = chunk.iter().cycle().take(OWNERS_PER_STATEMENT);
        let values: Vec<_> = padded.map(|it| Value::Integer(it.owner)).collect();
        let read = reader.fetch_from_workers(&Profile::DEFAULT, &SELECT_BY_OWNERS, &values);
        let worker = layout.workers.get(chunk[0].worker);
        for row in worker.admit(read).await? {
            found.insert(row.get::<i64>("owner")?);
        }
    }
    let has_messages = |account: &&BareJid| locations.get(account).is_some_and(|it| found.contains(&it.owner));
    Ok(accounts.iter().filter(has_messages).cloned().collect())
}

/// Asks an archive that is not distributed, with the smallest statement that fits each batch.
async fn find_locally(reader: &Reader, accounts: &[BareJid]) -> Result<Vec<BareJid>, StoreError> {
    const LARGEST: usize = BATCH_SIZES.len() - 1;
    let mut found = Vec::new();
    for batch in accounts.chunks(BATCH_SIZES[LARGEST]) {
        let size_index = BATCH_SIZES.iter().position(|size| *size >= batch.len()).unwrap_or(LARGEST);
        let mut values: Vec<_> = batch.iter().map(|account| Value::Text(account.as_str())).collect();
        let padding = values[values.len() - 1];
        values.resize(BATCH_SIZES[size_index], padding);
        let mut with_messages = HashSet::new();
        for row in reader.fetch_rows(&STATEMENTS[size_index], &values).await? {
            with_messages.insert(row.get::<String>("account")?);
        }
        found.extend(batch.iter().filter(|account| with_messages.contains(account.as_str())).cloned());
    }
    Ok(found)
}
