//! Updates the search index of a distributed archive. Its rows are colocated with their messages.

use std::sync::LazyLock;

use vesta_engine::store::Change;
use vesta_xmpp::BareJid;

use crate::database::{Connection, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::insert::ShardInsert;
use crate::statements::citus::location::Locations;
use crate::writes::operation::Operation;
use crate::writes::search_index::{domain_key, indexed_words};

static INSERT: LazyLock<ShardInsert> = LazyLock::new(|| {
    ShardInsert::new(
        "search_entries (owner, id, domain_key, words)",
        "(?, ?, ?, array_to_tsvector(string_to_array(?, ' ')))",
    )
});

/// Adds a transaction's archived messages to the index, and removes replaced ones even if the index is switched off.
pub(super) async fn update(
    connection: &mut Connection,
    writes: &[(&BareJid, &Operation)],
    locations: &Locations,
    has_search_index: bool,
) -> Result<(), DatabaseFault> {
    let (mut added, mut replaced) = (Vec::new(), Vec::new());
    for (account, operation) in writes {
        let (Operation::Change(changes), Some(location)) = (operation, locations.get(account)) else { continue };
        let owner = Value::Integer(location.owner);
        for change in changes {
            match change {
                Change::Log(entry) if has_search_index && entry.archived => {
                    let key = [owner, Value::from_u64(entry.id.0), Value::Integer(domain_key(account.domain()))];
                    added.extend(indexed_words(&entry.stanza).map(|words| (location, key, words)));
                }
                Change::LogReplace { id, stanza } if indexed_words(stanza).is_none() => {
                    replaced.push([owner, Value::from_u64(id.0)])
                }
                _ => {}
            }
        }
    }
    let mut rows = Vec::with_capacity(added.len());
    for (location, [owner, id, domain], words) in &added {
        rows.push((*location, [*owner, *id, *domain, Value::Text(words)]));
    }
    INSERT.execute(connection, rows).await?;
    for key in replaced {
        connection.execute("DELETE FROM search_entries WHERE owner = $1 AND id = $2", &key).await?;
    }
    Ok(())
}
