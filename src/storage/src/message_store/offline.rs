//! Finds which of many accounts have offline messages.

use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::Value;
use crate::reader::Reader;

/// The supported batch sizes, in accounts per statement. Unused parameters repeat the last account, so that few statements are prepared.
const BATCH_SIZES: [usize; 2] = [1, 64];

static STATEMENTS: LazyLock<[String; 2]> = LazyLock::new(|| BATCH_SIZES.map(build_statement));

/// Builds a statement that looks up each account's first offline message separately, to avoid scanning the far more numerous ones of other
/// accounts.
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
    let mut found = Vec::new();
    for accounts in accounts.chunks(BATCH_SIZES[BATCH_SIZES.len() - 1]) {
        let size = BATCH_SIZES.iter().position(|size| *size >= accounts.len()).unwrap_or(BATCH_SIZES.len() - 1);
        let last = &accounts[accounts.len() - 1];
        let padded = accounts.iter().chain(std::iter::repeat(last)).take(BATCH_SIZES[size]);
        let values: Vec<_> = padded.map(|account| Value::Text(account.as_str())).collect();
        let rows = reader.fetch_rows(&STATEMENTS[size], &values).await?;
        let owners = rows.iter().map(|row| row.get::<String>("account")).collect::<Result<Vec<_>, _>>()?;
        found.extend(accounts.iter().filter(|account| owners.iter().any(|it| it == account.as_str())).cloned());
    }
    Ok(found)
}

/// The statement for each batch size, for the query plan tests.
#[cfg(test)]
pub(super) fn statements() -> impl Iterator<Item = &'static str> {
    STATEMENTS.iter().map(String::as_str)
}
