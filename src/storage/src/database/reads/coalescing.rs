//! Combines concurrent reads of one kind into one statement. When many clients log in, the round trip to the database
//! is most of a read's cost.
//!
//! Each kind of read has at most one SQL statement in flight, and the next batch accumulates meanwhile. So a lone read
//! never waits, and a login storm takes only one connection per kind.

use std::sync::LazyLock;

use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_engine::StoreError;
use vesta_telemetry::QueueLevel;
use vesta_xmpp::BareJid;

use super::reader::Reader;
use crate::database::{BulkStatement, ColumnType, Row, Value};
use crate::metrics::METRICS;

/// The maximum number of queued reads of one kind. Further callers wait (P7).
const QUEUED_READS_MAX: usize = 8_192;
/// The maximum number of reads per statement.
const READS_PER_BATCH_MAX: usize = 32;

/// Builds an SQL statement that reads `columns` for each request in a batch. The requests form the table `rows`, whose
/// columns `account` and `argument` are the parameters of [`BatchedRead::fetch_rows`]. `joins` follows `FROM rows`.
/// Outer joins make SQLite and PostgreSQL start from the requests, whatever their planner statistics say.
pub(crate) fn batched_read_statement(columns: &str, joins: &str) -> BulkStatement {
    let request = [("request", ColumnType::Integer), ("account", ColumnType::Text), ("argument", ColumnType::Text)];
    BulkStatement::new(
        &request,
        &format!("SELECT rows.request, {columns} FROM rows {joins} WHERE rows.request IS NOT NULL"),
    )
}

struct Request {
    account: BareJid,
    argument: String,
    reply: oneshot::Sender<Result<Vec<Row>, StoreError>>,
}

/// The queue for one kind of read.
pub(crate) struct BatchedRead(mpsc::Sender<Request>);

impl BatchedRead {
    /// Starts the task that runs a [`batched_read_statement`] until `stop` is cancelled. Reads that are still queued
    /// then fail.
    pub(crate) fn start(
        statement: &'static LazyLock<BulkStatement>,
        reader: Reader,
        tasks: &TaskTracker,
        stop: CancellationToken,
    ) -> Self {
        let (sender, requests) = mpsc::channel(QUEUED_READS_MAX);
        tasks.spawn(stop.run_until_cancelled_owned(serve_reads(statement, reader, requests)));
        Self(sender)
    }

    /// Queues a read for one account, and returns its result rows. The caller decodes them, so an unreadable row does
    /// not fail the rest of the batch.
    pub(crate) async fn fetch_rows(&self, account: &BareJid, argument: &str) -> Result<Vec<Row>, StoreError> {
        let closed = || StoreError::Unavailable("the store is closed".into());
        let (reply, answer) = oneshot::channel();
        self.0
            .send(Request { account: account.clone(), argument: argument.into(), reply })
            .await
            .map_err(|_| closed())?;
        answer.await.map_err(|_| closed())?
    }

    pub(crate) fn is_full(&self) -> bool {
        self.0.capacity() == 0
    }

    pub(crate) fn queue_level(&self) -> QueueLevel {
        QueueLevel::new(QUEUED_READS_MAX - self.0.capacity(), QUEUED_READS_MAX)
    }
}

/// Takes batches of requests from the queue, and answers each batch with one statement.
async fn serve_reads(statement: &'static BulkStatement, reader: Reader, mut requests: mpsc::Receiver<Request>) {
    let mut batch = Vec::new();
    while requests.recv_many(&mut batch, READS_PER_BATCH_MAX).await > 0 {
        METRICS.batched_reads.inc_by(batch.len() as u64);
        let mut found = read_batch(statement, &reader, &batch).await;
        for (number, request) in batch.drain(..).enumerate() {
            let rows = match &mut found {
                Ok(found) => Ok(std::mem::take(&mut found[number])),
                Err(error) => Err(error.clone()),
            };
            // The caller may have stopped waiting.
            let _ = request.reply.send(rows);
        }
    }
}

/// Returns the rows of each request, in the order of the batch.
async fn read_batch(
    statement: &'static BulkStatement,
    reader: &Reader,
    batch: &[Request],
) -> Result<Vec<Vec<Row>>, StoreError> {
    let mut values = Vec::new();
    for (number, request) in batch.iter().enumerate() {
        // PostgreSQL refuses text with a NUL character, which would fail the whole batch. No stored key contains one.
        if !request.argument.contains('\0') {
            values.extend([
                Value::Integer(number as i64),
                Value::Jid(&request.account),
                Value::Text(&request.argument),
            ]);
        }
    }
    let mut found: Vec<Vec<Row>> = batch.iter().map(|_| Vec::new()).collect();
    for row in reader.fetch_bulk_rows(statement, &values).await? {
        let number = row.get_u64("request")? as usize;
        let Some(rows) = found.get_mut(number) else {
            return Err(StoreError::Broken("a row belongs to no request of its batch".into()));
        };
        rows.push(row);
    }
    Ok(found)
}
