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
    let chunks: Vec<_> =
        sorted.chunk_by(|a, b| a.citus_shard == b.citus_shard).flat_map(|it| it.chunks(OWNERS_PER_STATEMENT)).collect();
    for chunk in chunks {
        let values: Vec<_> =
            chunk.iter().cycle().take(OWNERS_PER_STATEMENT).map(|it| Value::Integer(it.owner)).collect();
        let read = reader.fetch_from_workers(&Profile::DEFAULT, &SELECT_BY_OWNERS, &values);
        for row in layout.workers.get(chunk[0].worker).admit(read).await? {
            found.insert(row.get::<i64>("owner")?);
        }
    }
    let has_messages = |account: &&BareJid| locations.get(account).is_some_and(|it| found.contains(&it.owner));
    Ok(accounts.iter().filter(has_messages).cloned().collect())
}

async fn find_locally(reader: &Reader, accounts: &[BareJid]) -> Result<Vec<BareJid>, StoreError> {
    let mut found = Vec::new();
    for accounts in accounts.chunks(BATCH_SIZES[BATCH_SIZES.len() - 1]) {
        let size_index = BATCH_SIZES.iter().position(|size| *size >= accounts.len()).unwrap_or(BATCH_SIZES.len() - 1);
        let last = &accounts[accounts.len() - 1];
        let padded = accounts.iter().chain(std::iter::repeat(last)).take(BATCH_SIZES[size_index]);
        let values: Vec<_> = padded.map(|account| Value::Text(account.as_str())).collect();
        let rows = reader.fetch_rows(&STATEMENTS[size_index], &values).await?;
        let owners = rows.iter().map(|row| row.get::<String>("account")).collect::<Result<Vec<_>, _>>()?;
        found.extend(accounts.iter().filter(|account| owners.iter().any(|it| it == account.as_str())).cloned());
    }
    Ok(found)
}
