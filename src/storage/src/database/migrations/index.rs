//! Builds an index while its table is being written.

use sqlx::Row;
use tracing::info;

use super::editor::{Attempts, SchemaEditor};
use super::lock::fetch;
use super::steps::{Index, isolated};
use crate::fault::DatabaseFault;

/// The state of an index before a build step.
enum State {
    Valid,
    /// Left by an interrupted build. Writes maintain it, but no query uses it.
    Invalid,
    Missing,
    MissingOnEmptyTable,
}

/// Builds the index unless it exists, and continues an interrupted build.
pub(super) async fn build(editor: &mut SchemaEditor, index: &Index) -> Result<(), DatabaseFault> {
    let select_partitioned = format!("SELECT FROM pg_partitioned_table WHERE partrelid = '{}'::regclass", index.table);
    if fetch(&mut editor.connection, &select_partitioned).await?.is_empty() {
        build_on_table(editor, index).await
    } else {
        build_on_partitions(editor, index).await
    }
}

/// Builds the index on each partition in turn.
///
/// PostgreSQL cannot index a partitioned table concurrently. The parent's index becomes valid once each partition's is
/// attached to it.
async fn build_on_partitions(editor: &mut SchemaEditor, index: &Index) -> Result<(), DatabaseFault> {
    let Index { name, table, definition } = index;
    let purpose = format!("building the index {name}");
    editor
        .transaction(&purpose, &isolated(&format!("CREATE INDEX IF NOT EXISTS {name} ON ONLY {table} {definition}")))
        .await?;
    let select_unindexed = format!(
        "SELECT inhrelid::regclass::text AS partition, '{name}_' || inhrelid AS name FROM pg_inherits \
         WHERE inhparent = '{table}'::regclass AND inhrelid NOT IN \
         (SELECT indrelid FROM pg_index JOIN pg_inherits ON inhrelid = indexrelid WHERE inhparent = '{name}'::regclass) LIMIT 1"
    );
    while let Some(row) = fetch(&mut editor.connection, &select_unindexed).await?.pop() {
        let partition_index =
            Index { name: row.try_get("name")?, table: row.try_get("partition")?, definition: definition.clone() };
        build_on_table(editor, &partition_index).await?;
        let attach = format!("ALTER INDEX {name} ATTACH PARTITION {}", partition_index.name);
        editor.transaction(&purpose, &isolated(&attach)).await?;
    }
    Ok(())
}

/// Builds the index of one table or partition. Each round inspects the index and takes one step, until the index is
/// valid.
async fn build_on_table(editor: &mut SchemaEditor, index: &Index) -> Result<(), DatabaseFault> {
    let Index { name, table, definition } = index;
    let purpose = format!("building the index {name}");
    let mut attempts = Attempts::new(&purpose);
    loop {
        let statement = match inspect(editor, &purpose, index).await? {
            State::Valid => return Ok(()),
            // A concurrent build would wait for every older transaction in the database.
            State::MissingOnEmptyTable => {
                let statement = isolated(&format!("CREATE INDEX {name} ON {table} {definition}"));
                return editor.transaction(&purpose, &statement).await.map(drop);
            }
            State::Missing => {
                info!(index = name, table, "building an index concurrently");
                format!("CREATE INDEX CONCURRENTLY {name} ON {table} {definition}")
            }
            State::Invalid => {
                info!(index = name, "dropping the invalid index of an interrupted build");
                format!("DROP INDEX CONCURRENTLY {name}")
            }
        };
        editor.attempt(&mut attempts, &statement).await?;
    }
}

/// Reads the index's state.
///
/// The backend of a killed migrator may still be building the index. The table lock waits for that build, and blocks no
/// reads or writes.
async fn inspect(editor: &mut SchemaEditor, purpose: &str, index: &Index) -> Result<State, DatabaseFault> {
    let Index { name, table, .. } = index;
    let sql = format!(
        "LOCK TABLE {table} IN SHARE UPDATE EXCLUSIVE MODE; \
         SELECT (SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('{name}') AND indrelid = '{table}'::regclass) \
         AS is_valid, EXISTS (SELECT 1 FROM {table} LIMIT 1) AS has_rows"
    );
    let row = editor.transaction(purpose, &sql).await?.pop().ok_or(sqlx::Error::RowNotFound)?;
    Ok(match row.try_get::<Option<bool>, _>("is_valid")? {
        Some(true) => State::Valid,
        Some(false) => State::Invalid,
        None if row.try_get::<bool, _>("has_rows")? => State::Missing,
        None => State::MissingOnEmptyTable,
    })
}
