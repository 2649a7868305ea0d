//! The addresses to which password reset links go.

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::{Value, read_account_jid};
use crate::store::SqlStore;

/// An account's recovery address.
#[derive(Clone, Debug)]
pub struct RecoveryEmail {
    /// The address.
    pub email: String,
    /// Whether the user has proved that they receive its email. Otherwise an administrator has entered it, or it
    /// was copied from the user's profile.
    pub is_confirmed: bool,
}

impl SqlStore {
    /// An account's recovery address.
    pub async fn recovery_email(&self, account: &BareJid) -> Result<Option<RecoveryEmail>, StoreError> {
        let sql = "SELECT email, source FROM recovery_emails WHERE account = $1";
        let Some(row) = self.query(sql, &[account.as_str().into()]).await?.pop() else { return Ok(None) };
        Ok(Some(RecoveryEmail { email: row.text("email")?, is_confirmed: row.text("source")? == "user" }))
    }

    /// Replaces or removes an account's recovery address.
    pub async fn set_recovery_email(&self, account: &BareJid, new: Option<&RecoveryEmail>) -> Result<(), StoreError> {
        let Some(RecoveryEmail { email, is_confirmed }) = new else {
            let sql = "DELETE FROM recovery_emails WHERE account = $1";
            return self.query(sql, &[account.as_str().into()]).await.map(drop);
        };
        let sql = "INSERT INTO recovery_emails (account, email, source) SELECT account, $2, $3 FROM accounts WHERE account = $1 \
                   ON CONFLICT (account) DO UPDATE SET email = excluded.email, source = excluded.source";
        let source = if *is_confirmed { "user" } else { "administrator" };
        self.query(sql, &[account.as_str().into(), email.as_str().into(), source.into()]).await.map(drop)
    }

    /// Uses the profile's email address for recovery, unless the user or an administrator has set one. An invalid
    /// address removes the one taken from the profile.
    pub(super) async fn set_default_recovery_email(&self, account: &BareJid, email: &str) -> Result<(), StoreError> {
        /// RFC 5321 §4.5.3.1.3, without the angle brackets.
        const EMAIL_BYTES_MAX: usize = 254;
        if !email.contains('@') || email.len() > EMAIL_BYTES_MAX {
            let sql = "DELETE FROM recovery_emails WHERE account = $1 AND source = 'profile'";
            return self.query(sql, &[account.as_str().into()]).await.map(drop);
        }
        let sql = "INSERT INTO recovery_emails AS r (account, email, source) SELECT account, $2, 'profile' FROM accounts \
                   WHERE account = $1 ON CONFLICT (account) DO UPDATE SET email = excluded.email WHERE r.source = 'profile'";
        self.query(sql, &[account.as_str().into(), email.into()]).await.map(drop)
    }

    /// Copies the profile's email address to one batch of a domain's accounts that have no recovery address. Returns
    /// those accounts, which all sort after `after`.
    pub async fn adopt_profile_emails(&self, domain: &str, after: &str) -> Result<Vec<String>, StoreError> {
        // The range means `domain = $1 AND account > $2`, written as bounds of the index on `(domain, account)`.
        let sql = "INSERT INTO recovery_emails (account, email, source) SELECT account, trim(email), 'profile' FROM user_index i \
                   WHERE (domain, account) > ($1, $2) AND domain <= $1 AND email LIKE '%@%' \
                   AND NOT EXISTS (SELECT 1 FROM recovery_emails r WHERE r.account = i.account) \
                   ORDER BY domain, account LIMIT 1000 ON CONFLICT DO NOTHING RETURNING account";
        self.query(sql, &[domain.into(), after.into()]).await?.iter().map(|row| row.text("account")).collect()
    }

    /// The first accounts that have this recovery address. The case of ASCII letters is ignored.
    pub async fn accounts_with_recovery_email(&self, email: &str, limit: u64) -> Result<Vec<BareJid>, StoreError> {
        let sql = "SELECT account FROM recovery_emails WHERE lower(email) = $1 ORDER BY account LIMIT $2";
        let email = email.to_ascii_lowercase();
        let values = [Value::Text(&email), Value::from_u64(limit)];
        let rows = self.query(sql, &values).await?;
        Ok(rows.iter().map(read_account_jid).collect::<Result<_, _>>()?)
    }
}
