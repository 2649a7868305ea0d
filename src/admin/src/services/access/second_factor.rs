//! An administrator's second factor: time-based codes (RFC 6238), and recovery codes. Each code works once.
//!
//! The key is derived from a deployment secret, so a copy of the database gives no codes if its secrets are encrypted.

use aws_lc_rs::hmac;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use totp_rs::{Builder, Totp};
use vesta_engine::{Store, StoreError};
use vesta_storage::administration::access::SECOND_FACTOR_KEY;
use vesta_xmpp::BareJid;

use crate::error::{Error, ErrorKind, Result};
use crate::state::Admin;
use crate::support::crypto::{digest, random_bytes};
use crate::types::now;

/// The length of the key that an authenticator app gets: 160 bits, as RFC 4226 recommends.
const KEY_BYTES: usize = 20;
const RECOVERY_CODE_COUNT: usize = 10;
/// Wrong codes per account and window, from any address. Only somebody who knows the password can use them up.
const FAILURES_MAX: u64 = 10;
const FAILURE_WINDOW_SECONDS: u64 = 900;

#[derive(Serialize, Deserialize)]
pub(crate) struct SecondFactor {
    /// The input of the key derivation.
    seed: String,
    /// The time step of the last accepted code.
    last_step: u64,
    /// The digests of the unused recovery codes.
    pub(crate) recovery_codes: Vec<String>,
    /// The value that was read. `None` during the set-up.
    #[serde(skip)]
    stored: Option<Bytes>,
}

impl SecondFactor {
    /// The seed has the account's name, so that another account's set-up cannot show the same key.
    pub(crate) fn new(account: &BareJid, salt: &str) -> Self {
        Self { seed: digest(format!("{account} {salt}")), last_step: 0, recovery_codes: Vec::new(), stored: None }
    }
}

/// Keeps only letters and digits, in lower case, because people type codes with spaces, hyphens or capitals.
fn normalize(code: &str) -> String {
    String::from_iter(code.matches(char::is_alphanumeric)).to_lowercase()
}

/// New recovery codes. Each has 80 random bits, written as four groups of five hex digits.
pub(crate) fn new_recovery_codes() -> Result<Vec<String>> {
    let grouped = |digits: String| [0, 5, 10, 15].map(|at| &digits[at..at + 5]).join("-");
    (0..RECOVERY_CODE_COUNT).map(|_| Ok(grouped(hex::encode(random_bytes()?)))).collect()
}

fn wrong_code() -> Error {
    invalid!("totp-wrong", "the code is wrong or was already used").at("code")
}

impl Admin {
    pub(crate) async fn second_factor(&self, account: &BareJid) -> Result<Option<SecondFactor>> {
        let Some(stored) = self.store.data(account, SECOND_FACTOR_KEY).await? else { return Ok(None) };
        let corrupt = |error| StoreError::Broken(format!("the second factor of {account} is corrupt: {error}"));
        let factor = serde_json::from_slice(&stored).map_err(corrupt)?;
        Ok(Some(SecondFactor { stored: Some(stored), ..factor }))
    }

    pub(crate) async fn code_generator(&self, account: &BareJid, factor: &SecondFactor) -> Result<Totp> {
        let secret = self.store.deployment_secret("second-factor", random_bytes()?).await?;
        let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.expose()), factor.seed.as_bytes());
        // In an app's label, a colon ends the issuer.
        let builder = Builder::new().with_issuer(Some("Vesta")).with_account_name(account.as_str().replace(':', "-"));
        let generator =
            builder.with_secret(totp_rs::Secret::new(key.as_ref()[..KEY_BYTES].into())).with_skew(1).build();
        generator.map_err(|error| ErrorKind::Unavailable.because(error.to_string()))
    }

    /// Checks a code, and stores the factor with that code used up. If `recovery_codes` is given, those
    /// codes replace the earlier ones.
    pub(crate) async fn use_code(
        &self,
        account: &BareJid,
        mut factor: SecondFactor,
        code: &str,
        recovery_codes: Option<&[String]>,
    ) -> Result<()> {
        let code = normalize(code);
        // Recovery codes cannot be guessed, so they work while an attacker keeps the account throttled.
        if let Some(index) = factor.recovery_codes.iter().position(|it| *it == digest(&code)) {
            factor.recovery_codes.remove(index);
        } else {
            factor.last_step = self.check_time_based_code(account, &factor, &code).await?;
        }
        if let Some(codes) = recovery_codes {
            factor.recovery_codes = codes.iter().map(|it| digest(normalize(it))).collect();
        }
        let value = serde_json::json!(factor).to_string();
        // The swap fails if a concurrent request has changed the factor since it was read.
        let is_first_use = self.store.swap_second_factor(account, factor.stored.as_deref(), value.as_bytes()).await?;
        if is_first_use { Ok(()) } else { Err(wrong_code()) }
    }

    /// Checks a code from the authenticator app under the throttle, and returns the code's time step.
    async fn check_time_based_code(&self, account: &BareJid, factor: &SecondFactor, code: &str) -> Result<u64> {
        // The attempt counts as a failure until the code has proved correct.
        let counter = format!("second factor {}", factor.seed);
        let failures = self.increment_counter(&counter, FAILURE_WINDOW_SECONDS).await?;
        if failures > FAILURES_MAX {
            return Err(failure!(
                Throttled,
                "totp-throttled",
                "too many wrong codes; wait 15 minutes, or use a recovery code"
            ));
        }
        let step = self.code_generator(account, factor).await?.check(code, now() / 1000);
        // A code's time step must be later than the last one, so that no code works twice.
        let step = step.filter(|step| *step > factor.last_step).ok_or_else(wrong_code)?;
        self.store.decrement_counter(&counter).await?;
        Ok(step)
    }

    /// Checks a login's code, if the account has a second factor. `None` means that the front end cannot ask for one.
    pub(super) async fn check_second_factor(&self, account: &BareJid, code: Option<&str>) -> Result<()> {
        let Some(factor) = self.second_factor(account).await? else { return Ok(()) };
        match code.map(str::trim) {
            None => {
                Err(failure!(Unauthenticated, "totp-needs-token", "the account has a second factor; use an API token"))
            }
            Some("") => Err(failure!(
                Unauthenticated,
                "totp-required",
                "also enter the code from your authenticator app, or a recovery code"
            )),
            Some(code) => self.use_code(account, factor, code, None).await.map_err(|error| match error.kind {
                ErrorKind::Invalid => ErrorKind::Unauthenticated.because(error.notice),
                _ => error,
            }),
        }
    }
}
