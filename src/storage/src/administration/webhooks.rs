//! The SQL of the webhook delivery queue. Any router may deliver any row, after claiming it. A status is `pending`, `delivered` or
//! `failed`, and times are milliseconds since 1970.

use vesta_engine::StoreError;

use crate::SqlStore;
use crate::sql::Record;

/// A queued or finished delivery of an event to a webhook.
#[derive(Clone, Debug)]
pub struct StoredDelivery {
    /// The delivery's id. Later deliveries have greater ids.
    pub id: String,
    /// The event's kind.
    pub event: String,
    /// `pending`, `delivered` or `failed`.
    pub status: String,
    /// The number of delivery attempts so far.
    pub attempts: u64,
    /// When the event happened.
    pub created_at: u64,
    /// When the next attempt is due.
    pub next_attempt_at: u64,
    /// The response or error of the last attempt.
    pub response: String,
}

/// A webhook delivery that this router has claimed and must attempt.
#[derive(Clone, Debug)]
pub struct ClaimedDelivery {
    /// The delivery's id.
    pub id: String,
    /// The request's body.
    pub body: String,
    /// The number of this attempt.
    pub attempts: u64,
}

impl SqlStore {
    /// How many of a webhook's deliveries have this status.
    pub async fn count_deliveries(&self, webhook: &str, status: &str) -> Result<u64, StoreError> {
        let sql = "SELECT COUNT(*) AS count FROM webhook_deliveries WHERE webhook = $1 AND status = $2";
        self.query(sql, &[webhook.into(), status.into()]).await?.first().map_or(Ok(0), |row| row.number("count"))
    }

    /// Adds a pending delivery, unless its id exists.
    pub async fn queue_delivery(
        &self,
        webhook: &str,
        id: &str,
        event: &str,
        body: &str,
        time: u64,
    ) -> Result<(), StoreError> {
        let sql = "INSERT INTO webhook_deliveries (webhook, id, event, body, status, attempts, created_at, due_at, response) \
                   VALUES ($1, $2, $3, $4, 'pending', 0, $5, $5, '') ON CONFLICT DO NOTHING";
        self.query(sql, &[webhook.into(), id.into(), event.into(), body.into(), time.into()]).await.map(drop)
    }

    /// Claims up to 16 due deliveries. No other router can claim them before `until`.
    pub async fn claim_deliveries(
        &self,
        webhook: &str,
        now: u64,
        until: u64,
    ) -> Result<Vec<ClaimedDelivery>, StoreError> {
        // The outer `due_at <= $2` is re-evaluated after a concurrent claim commits, so two routers never claim the same row.
        let sql = "UPDATE webhook_deliveries SET due_at = $3, attempts = attempts + 1 WHERE webhook = $1 AND due_at <= $2 AND id IN \
                 (SELECT id FROM webhook_deliveries WHERE webhook = $1 AND status = 'pending' AND due_at <= $2 ORDER BY due_at LIMIT 16) \
                 RETURNING id, body, attempts";
        let claimed = |row: &Record| {
            Ok(ClaimedDelivery { id: row.text("id")?, body: row.text("body")?, attempts: row.number("attempts")? })
        };
        self.query(sql, &[webhook.into(), now.into(), until.into()]).await?.iter().map(claimed).collect()
    }

    /// Records an attempt's outcome, the body to keep, and when the next attempt is `due`.
    pub async fn finish_delivery_attempt(
        &self,
        webhook: &str,
        id: &str,
        status: &str,
        body: &str,
        response: &str,
        due: u64,
    ) -> Result<(), StoreError> {
        let sql = "UPDATE webhook_deliveries SET status = $3, body = $4, response = $5, due_at = $6 WHERE webhook = $1 AND id = $2";
        self.query(sql, &[webhook.into(), id.into(), status.into(), body.into(), response.into(), due.into()])
            .await
            .map(drop)
    }

    /// Deletes the finished deliveries, except the newest `keep_count`.
    pub async fn prune_deliveries(&self, webhook: &str, keep_count: u64) -> Result<(), StoreError> {
        let sql = "DELETE FROM webhook_deliveries WHERE webhook = $1 AND status <> 'pending' AND id <= \
                 (SELECT id FROM webhook_deliveries WHERE webhook = $1 AND status <> 'pending' ORDER BY id DESC LIMIT 1 OFFSET $2)";
        self.query(sql, &[webhook.into(), keep_count.into()]).await.map(drop)
    }

    /// The deliveries up to the id `last`, newest first.
    pub async fn deliveries(&self, webhook: &str, last: &str, limit: u64) -> Result<Vec<StoredDelivery>, StoreError> {
        let sql = "SELECT id, event, status, attempts, created_at, due_at, response FROM webhook_deliveries \
               WHERE webhook = $1 AND id <= $2 ORDER BY id DESC LIMIT $3";
        let delivery = |row: &Record| {
            Ok(StoredDelivery {
                id: row.text("id")?,
                event: row.text("event")?,
                status: row.text("status")?,
                attempts: row.number("attempts")?,
                created_at: row.number("created_at")?,
                next_attempt_at: row.number("due_at")?,
                response: row.text("response")?,
            })
        };
        self.query(sql, &[webhook.into(), last.into(), limit.into()]).await?.iter().map(delivery).collect()
    }

    /// Schedules all of a webhook's undelivered events for an immediate retry, and returns their number.
    pub async fn retry_deliveries(&self, webhook: &str, now: u64) -> Result<usize, StoreError> {
        let sql = "UPDATE webhook_deliveries SET status = 'pending', due_at = $2 WHERE webhook = $1 AND status <> 'delivered' RETURNING id";
        Ok(self.query(sql, &[webhook.into(), now.into()]).await?.len())
    }

    /// Deletes all of a webhook's deliveries.
    pub async fn delete_deliveries(&self, webhook: &str) -> Result<(), StoreError> {
        self.query("DELETE FROM webhook_deliveries WHERE webhook = $1", &[webhook.into()]).await.map(drop)
    }
}
