//! Reads accounts' password verifiers, batching concurrent reads into one statement. In a login storm, the round trip to the database is
//! most of a read's cost. On SQLite, where a round trip is two thread switches, round trips took 20 of the 50 CPU seconds for 100,000
//! logins.

use std::collections::HashMap;
use std::sync::LazyLock;

use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use vesta_engine::StoreError;
use vesta_engine::login::Generation;
use vesta_engine::store::Verifier;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::{BareJid, Secret};

use crate::database::{Row, Value};
use crate::fault::Fault;
use crate::operation::hash_name;
use crate::reader::Reader;

/// The maximum number of queued reads. Further ones fail as `Unavailable` (P7).
const QUEUED_READS_MAX: usize = 8_192;
/// The supported batch sizes, in accounts per statement. Unused parameters repeat the last account, so that few statements are prepared.
const BATCH_SIZES: [usize; 3] = [1, 8, 32];

static STATEMENTS: LazyLock<[String; 3]> = LazyLock::new(|| BATCH_SIZES.map(statement));

/// Builds the query for this many accounts. It skips accounts that an external provider has taken over, whose verifiers release 0.1.1 did
/// not delete: see [`Access::owner`](vesta_engine::login::Access::owner).
fn statement(accounts: usize) -> String {
    let placeholders: Vec<_> = (2..=accounts + 1).map(|number| format!("${number}")).collect();
    format!(
        "SELECT c.account, salt, iterations, stored_key, server_key, alternative_keys, \
         (SELECT generation FROM accounts a WHERE a.account = c.account) AS generation FROM credentials c \
         WHERE hash = $1 AND c.account IN ({}) \
         AND NOT EXISTS (SELECT 1 FROM account_locks l WHERE l.account = c.account) \
         AND COALESCE((SELECT MIN(d.key) FROM account_data d WHERE d.account = c.account \
             AND d.key IN ('identity:internal', 'identity:ldap', 'identity:oidc', 'identity:plugin')), \
             'identity:internal') = 'identity:internal'",
        placeholders.join(", ")
    )
}

/// A queued read.
struct ReadRequest {
    account: BareJid,
    hash: Hash,
    reply: oneshot::Sender<ReadResult>,
}

type ReadResult = Result<Option<(Verifier, Generation)>, StoreError>;

/// The handle for submitting verifier reads.
pub(crate) struct Verifiers(mpsc::Sender<ReadRequest>);

/// The task that runs the reads, one statement at a time, while the next batch accumulates.
pub(crate) struct BatchReader {
    reader: Reader,
    requests: mpsc::Receiver<ReadRequest>,
    stop: CancellationToken,
}

impl Verifiers {
    /// Creates the handle and the task that serves it through [`BatchReader::run`].
    pub(crate) fn new(reader: Reader, stop: CancellationToken) -> (Self, BatchReader) {
        let (sender, requests) = mpsc::channel(QUEUED_READS_MAX);
        (Self(sender), BatchReader { reader, requests, stop })
    }

    pub(crate) fn level(&self) -> vesta_telemetry::QueueLevel {
        vesta_telemetry::QueueLevel::of(QUEUED_READS_MAX - self.0.capacity(), QUEUED_READS_MAX)
    }

    /// The verifier of an account for a hash function, if it has one.
    pub(crate) async fn get(&self, account: &BareJid, hash: Hash) -> ReadResult {
        let (reply, answer) = oneshot::channel();
        self.0.try_send(ReadRequest { account: account.clone(), hash, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                crate::metrics::LOGIN_READS.record_overflow();
                StoreError::Unavailable("too many reads are waiting".into())
            }
            mpsc::error::TrySendError::Closed(_) => StoreError::Unavailable("the store is closed".into()),
        })?;
        answer.await.unwrap_or_else(|_| {
            Err(StoreError::Unavailable("the store was closed before the operation completed".into()))
        })
    }
}

impl BatchReader {
    /// Serves reads until it is stopped. Reads that are still queued then fail.
    pub(crate) async fn run(mut self) {
        let stop = self.stop.clone();
        let _ = stop.run_until_cancelled(self.serve()).await;
    }

    async fn serve(&mut self) {
        let mut batch = Vec::new();
        while self.requests.recv_many(&mut batch, BATCH_SIZES[BATCH_SIZES.len() - 1]).await > 0 {
            // Batch by hash function, which is nearly always the same for all reads.
            while let Some(hash) = batch.first().map(|first| first.hash) {
                let same_hash: Vec<_> = batch.extract_if(.., |it| it.hash == hash).collect();
                serve_batch(&self.reader, hash, same_hash).await;
            }
        }
    }
}

async fn serve_batch(reader: &Reader, hash: Hash, batch: Vec<ReadRequest>) {
    let found = query_verifiers(reader, hash, &batch).await;
    for ReadRequest { account, reply, .. } in batch {
        let answer = match &found {
            Ok(found) => found.get(account.as_str()).cloned().transpose(),
            Err(error) => Err(error.clone()),
        };
        // The caller may have stopped waiting.
        let _ = reply.send(answer);
    }
}

/// The verifiers found, by account. An unreadable row fails only its own account.
type VerifiersByAccount = HashMap<String, Result<(Verifier, Generation), StoreError>>;

async fn query_verifiers(reader: &Reader, hash: Hash, batch: &[ReadRequest]) -> Result<VerifiersByAccount, StoreError> {
    let Some(last) = batch.last() else { return Ok(HashMap::new()) };
    let size = BATCH_SIZES.iter().position(|size| *size >= batch.len()).unwrap_or(BATCH_SIZES.len() - 1);
    let accounts = batch.iter().chain(std::iter::repeat(last)).take(BATCH_SIZES[size]);
    let accounts = accounts.map(|request| Value::Text(request.account.as_str()));
    let values: Vec<_> = std::iter::once(Value::Text(hash_name(hash))).chain(accounts).collect();
    let mut found = VerifiersByAccount::new();
    for row in reader.rows(&STATEMENTS[size], &values).await? {
        let generation = Generation(row.number("generation")?);
        let verifier = read_verifier(&row, hash).map_err(StoreError::from);
        found.insert(row.get("account")?, verifier.map(|verifier| (verifier, generation)));
    }
    Ok(found)
}

fn read_verifier(row: &Row, hash: Hash) -> Result<Verifier, Fault> {
    let iterations = row.number("iterations")?;
    Ok(Verifier {
        salt: row.get("salt")?,
        iterations: u32::try_from(iterations)
            .map_err(|_| Fault::Broken(format!("a verifier has {iterations} iterations")))?,
        stored_key: Secret::new(row.get::<Vec<u8>>("stored_key")?),
        server_key: Secret::new(row.get::<Vec<u8>>("server_key")?),
        alternatives: decode_keys(&row.get::<Option<Vec<u8>>>("alternative_keys")?.unwrap_or_default(), hash)?,
    })
}

/// Encodes the column `alternative_keys`: StoredKey and ServerKey of each alternative, concatenated. `None` without alternatives.
pub(crate) fn encode_keys(alternatives: &[Keys]) -> Option<Vec<u8>> {
    let keys = alternatives.iter().flat_map(|keys| [keys.stored_key.expose(), keys.server_key.expose()]);
    (!alternatives.is_empty()).then(|| keys.flatten().copied().collect())
}

fn decode_keys(bytes: &[u8], hash: Hash) -> Result<Vec<Keys>, Fault> {
    let pairs = bytes.chunks_exact(2 * hash.output_len());
    if !pairs.remainder().is_empty() {
        return Err(Fault::Broken(format!("the column alternative_keys holds {} bytes", bytes.len())));
    }
    let keys =
        |(stored, server): (&[u8], &[u8])| Keys { stored_key: Secret::new(stored), server_key: Secret::new(server) };
    Ok(pairs.map(|pair| keys(pair.split_at(hash.output_len()))).collect())
}
