//! The SQL for locks that expire and for second factors. Both are account values that the shard's leader never reads.

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::store::SqlStore;

/// The key of a [`lock_end_value`].
pub const LOCK_END_KEY: &str = "lock-until";
/// The key of an account's second factor. It depends on a deployment secret, so exports leave it out.
pub const SECOND_FACTOR_KEY: &str = "second-factor";

/// The stored form of a lock's end, in milliseconds since 1970. It sorts by time.
pub fn lock_end_value(time: u64) -> Vec<u8> {
    format!("{time:020}").into_bytes()
}

impl SqlStore {
    /// Deletes the locks that have ended, and returns their accounts.
    pub async fn delete_expired_locks(&self, now: u64) -> Result<Vec<String>, StoreError> {
        let bound = lock_end_value(now);
        let parameters = [LOCK_END_KEY.into(), bound.as_slice().into()];
        let mut unlocked = Vec::new();
        for row in self.query("SELECT account FROM account_data WHERE key = $1 AND value <= $2", &parameters).await? {
            let account = row.text("account")?;
            let parameters = [LOCK_END_KEY.into(), bound.as_slice().into(), account.as_str().into()];
            let sql = "DELETE FROM account_locks WHERE account = $3 \
                       AND EXISTS (SELECT 1 FROM account_data WHERE account = $3 AND key = $1 AND value <= $2) RETURNING account";
            let was_locked = !self.query(sql, &parameters).await?.is_empty();
            self.query("DELETE FROM account_data WHERE account = $3 AND key = $1 AND value <= $2", &parameters).await?;
            if was_locked {
                unlocked.push(account);
            }
        }
        Ok(unlocked)
    }

    /// Stores an account's second factor. Returns `false` if it has one that is not `old`.
    pub async fn swap_second_factor(
        &self,
        account: &BareJid,
        old: Option<&[u8]>,
        new: &[u8],
    ) -> Result<bool, StoreError> {
        let mut parameters = vec![account.as_str().into(), SECOND_FACTOR_KEY.into(), new.into()];
        let sql = match old {
            Some(old) => {
                parameters.push(old.into());
                "UPDATE account_data SET value = $3 WHERE account = $1 AND key = $2 AND value = $4 RETURNING key"
            }
            None => {
                "INSERT INTO account_data (account, key, value) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING RETURNING key"
            }
        };
        Ok(!self.query(sql, &parameters).await?.is_empty())
    }

    /// Ends an account's console sessions, except the one with the hash `kept`.
    pub async fn delete_other_sessions(&self, account: &BareJid, kept: &str) -> Result<(), StoreError> {
        let sql = "DELETE FROM admin_tokens WHERE account = $1 AND kind = 'session' AND hash <> $2";
        self.query(sql, &[account.as_str().into(), kept.into()]).await.map(drop)
    }
}
