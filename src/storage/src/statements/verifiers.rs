//! Reads accounts' password verifiers, in [batches](BatchedRead).

use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_engine::login::CredentialGeneration;
use vesta_engine::store::Verifier;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::{BareJid, Secret};

use crate::database::reads::{BatchedRead, batched_read_statement};
use crate::database::{BulkStatement, Row};
use crate::fault::DatabaseFault;

/// Selects an account's SCRAM verifier for the hash function in `rows.argument`. Skips locked accounts, and those whose
/// unfinished rename blocks logins. Also skips accounts that an external identity provider has taken over, whose
/// verifiers release 0.1.1 did not delete: see
/// [`AccountAccess::owning_provider`](vesta_engine::login::AccountAccess::owning_provider). The account's `identity:`
/// keys are read as one index range: `|| ''` prevents a lookup per key.
pub(crate) static SELECT_VERIFIER: LazyLock<BulkStatement> = LazyLock::new(|| {
    batched_read_statement(
        "salt, iterations, stored_key, server_key, alternative_keys, \
         (SELECT generation FROM accounts a WHERE a.account = rows.account) AS generation",
        "LEFT JOIN credentials c ON c.account = rows.account AND c.hash = rows.argument \
         AND (SELECT 1 FROM account_locks l WHERE l.account = rows.account) IS NULL \
         AND (SELECT 1 FROM pending_renames n WHERE n.account = rows.account AND n.blocks_login) IS NULL \
         AND COALESCE((SELECT d.key FROM account_data d WHERE d.account = rows.account \
             AND d.key BETWEEN 'identity:internal' AND 'identity:plugin' \
             AND d.key || '' IN ('identity:internal', 'identity:ldap', 'identity:oidc', 'identity:plugin') \
             ORDER BY d.key LIMIT 1), 'identity:internal') = 'identity:internal'",
    )
});

/// The verifier of an account for a hash function, if it has one. Fails if the queue is full, because anybody can
/// attempt logins (P7).
pub(crate) async fn load(
    queue: &BatchedRead,
    account: &BareJid,
    hash: Hash,
) -> Result<Option<(Verifier, CredentialGeneration)>, StoreError> {
    if queue.is_full() {
        crate::metrics::LOGIN_READ_QUEUE.record_overflow();
        return Err(StoreError::Unavailable("too many reads are waiting".into()));
    }
    let Some(row) = queue.fetch_rows(account, hash_name(hash)).await?.pop() else { return Ok(None) };
    // Without a verifier, the outer join yields a row of NULLs.
    if row.get::<Option<i64>>("iterations")?.is_none() {
        return Ok(None);
    }
    let verifier = read_verifier(&row, hash)?;
    let generation = CredentialGeneration(row.get_u64("generation")?);
    Ok(Some((verifier, generation)))
}

pub(crate) fn read_verifier(row: &Row, hash: Hash) -> Result<Verifier, DatabaseFault> {
    let iterations = row.get_u64("iterations")?;
    Ok(Verifier {
        salt: row.get("salt")?,
        iterations: u32::try_from(iterations)
            .map_err(|_| DatabaseFault::Broken(format!("a verifier has {iterations} iterations")))?,
        stored_key: Secret::new(row.get::<Vec<u8>>("stored_key")?),
        server_key: Secret::new(row.get::<Vec<u8>>("server_key")?),
        alternatives: decode_keys(&row.get::<Option<Vec<u8>>>("alternative_keys")?.unwrap_or_default(), hash)?,
    })
}

/// Encodes the column `alternative_keys`: the SCRAM StoredKey and ServerKey of each pair in `alternatives`,
/// concatenated. `None` if there are none.
pub(crate) fn encode_keys(alternatives: &[Keys]) -> Option<Vec<u8>> {
    if alternatives.is_empty() {
        return None;
    }
    let mut bytes = Vec::new();
    for keys in alternatives {
        bytes.extend_from_slice(keys.stored_key.expose());
        bytes.extend_from_slice(keys.server_key.expose());
    }
    Some(bytes)
}

fn decode_keys(bytes: &[u8], hash: Hash) -> Result<Vec<Keys>, DatabaseFault> {
    let pairs = bytes.chunks_exact(2 * hash.output_len());
    if !pairs.remainder().is_empty() {
        return Err(DatabaseFault::Broken(format!("the column alternative_keys holds {} bytes", bytes.len())));
    }
    let mut keys = Vec::new();
    for pair in pairs {
        let (stored, server) = pair.split_at(hash.output_len());
        keys.push(Keys { stored_key: Secret::new(stored), server_key: Secret::new(server) });
    }
    Ok(keys)
}

/// A hash function's name in the database.
pub(crate) fn hash_name(hash: Hash) -> &'static str {
    match hash {
        Hash::Sha1 => "SHA-1",
        Hash::Sha256 => "SHA-256",
        Hash::Sha512 => "SHA-512",
    }
}
