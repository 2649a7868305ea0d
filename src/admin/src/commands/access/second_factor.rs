//! Commands that set up and remove the second factor of a console login.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_storage::administration::access::SECOND_FACTOR_KEY;
use vesta_wire::levels;
use vesta_xmpp::BareJid;

use crate::command_registry::Role::{Administrator, Viewer};
use crate::command_registry::{Call, Caller, Registry, TakeoverPermit};
use crate::commands::common::require_account;
use crate::error::{ErrorKind, Result};
use crate::services::access::second_factor::{SecondFactor, new_recovery_codes};
use crate::support::crypto::random_bytes;
use crate::types::{Account, Done, OneAccount};

/// The number of random bytes in a `setup`, the value that identifies a new key.
const SETUP_BYTES: usize = 16;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Second factor. Shows whether the console asks this account for a code.";
    registry
        .define("totp.show", "GET /users/{account}/totp", Viewer, text, show)
        .describe_group("Protect console logins with a second factor");
    let text = "Prepare second factor. Shows a new key for your authenticator app, and changes nothing.";
    registry.define("totp.prepare", "GET /users/{account}/totp/new-key", Viewer, text, prepare);
    let text = "Set up second factor. Shows your recovery codes once. Your other console sessions end.";
    registry.define("totp.enable", "PUT /users/{account}/totp", Viewer, text, enable);
    let text = "New recovery codes. Your earlier ones stop working.";
    registry.define("totp.renew", "POST /users/{account}/totp/recovery-codes", Viewer, text, renew);
    registry.define(
        "totp.disable",
        "POST /users/{account}/totp/removal",
        Viewer,
        "Turn off your second factor",
        disable,
    );
    let text = "Reset second factor. Lets another administrator who has lost it log in with the password alone.";
    registry.define("totp.reset", "DELETE /users/{account}/totp", Administrator, text, reset);
}

#[derive(Serialize, JsonSchema)]
struct Status {
    enabled: bool,
    /// The number of unused recovery codes.
    recovery_codes: usize,
}

async fn show(call: Call, OneAccount { account }: OneAccount) -> Result<Status> {
    require_account(&call, &account).await?;
    let factor = call.second_factor(&account).await?;
    Ok(Status { enabled: factor.is_some(), recovery_codes: factor.map_or(0, |it| it.recovery_codes.len()) })
}

/// The account's factor. Fails unless the caller is the account's own console session, or `vesta ctl`.
async fn own_factor(call: &Call, account: &Account) -> Result<Option<SecondFactor>> {
    let is_own = call.caller.account.as_ref() == Some(account) && call.caller.session.is_some();
    let is_ctl = call.caller.front_end == Caller::ctl().front_end;
    if !is_own && !is_ctl {
        return Err(failure!(Forbidden, "totp-not-own", "only {account} can do this, in the console", account));
    }
    require_account(call, account).await?;
    call.second_factor(account).await
}

/// Builds the factor that `setup` identifies, without storing it. Fails if the account already has a factor.
async fn new_factor(call: &Call, account: &Account, setup: &str) -> Result<SecondFactor> {
    call.require_feature_level(levels::SECOND_FACTOR_AND_TIMED_LOCKS)?;
    match own_factor(call, account).await? {
        Some(_) => Err(failure!(Conflict, "totp-exists", "{account} already has a second factor", account)),
        None => Ok(SecondFactor::new(account, setup)),
    }
}

async fn existing_factor(call: &Call, account: &Account) -> Result<SecondFactor> {
    own_factor(call, account)
        .await?
        .ok_or_else(|| failure!(Conflict, "totp-missing", "{account} has no second factor", account))
}

#[derive(Deserialize, JsonSchema)]
struct Preparation {
    /// Your account, as user@domain.
    account: Account,
    /// The `setup` of an earlier call, to show its key again.
    setup: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct NewKey {
    /// The key, in Base32.
    key: String,
    /// The key as an `otpauth:` URI, for a QR code.
    uri: String,
    /// Identifies the key in `totp enable`.
    setup: String,
}

async fn prepare(call: Call, Preparation { account, setup }: Preparation) -> Result<NewKey> {
    let setup = setup.unwrap_or(hex::encode(&random_bytes()?[..SETUP_BYTES]));
    let factor = new_factor(&call, &account, &setup).await?;
    let generator = call.code_generator(&account, &factor).await?;
    let uri = generator.to_url().map_err(|error| ErrorKind::Unavailable.because(error.to_string()))?;
    Ok(NewKey { key: generator.secret().to_base32(), uri, setup })
}

#[derive(Deserialize, JsonSchema)]
struct Proof {
    /// Your account, as user@domain.
    account: Account,
    /// The code from your authenticator app, or a recovery code.
    #[schemars(extend("x-private" = true))]
    code: String,
}

#[derive(Deserialize, JsonSchema)]
struct Confirmation {
    #[serde(flatten)]
    proof: Proof,
    /// The `setup` that `totp prepare` has shown.
    #[schemars(extend("x-private" = true))]
    setup: String,
}

#[derive(Serialize, JsonSchema)]
struct RecoveryCodes {
    /// Each replaces the app's code once.
    recovery_codes: Vec<String>,
}

async fn enable(
    call: Call,
    Confirmation { proof: Proof { account, code }, setup }: Confirmation,
) -> Result<RecoveryCodes> {
    let factor = new_factor(&call, &account, &setup).await?;
    let recovery_codes = new_recovery_codes()?;
    call.use_code(&account, factor, &code, Some(&recovery_codes)).await?;
    call.store.delete_other_sessions(&account, call.caller.session.as_deref().unwrap_or_default()).await?;
    Ok(RecoveryCodes { recovery_codes })
}

async fn renew(call: Call, Proof { account, code }: Proof) -> Result<RecoveryCodes> {
    let factor = existing_factor(&call, &account).await?;
    let recovery_codes = new_recovery_codes()?;
    call.use_code(&account, factor, &code, Some(&recovery_codes)).await?;
    Ok(RecoveryCodes { recovery_codes })
}

async fn disable(call: Call, Proof { account, code }: Proof) -> Result<Done> {
    let factor = existing_factor(&call, &account).await?;
    let no_new_recovery_codes = None;
    call.use_code(&account, factor, &code, no_new_recovery_codes).await?;
    remove(&call, &call.permit_takeover(&call.caller, &account).await?).await
}

async fn reset(call: Call, OneAccount { account }: OneAccount) -> Result<Done> {
    require_account(&call, &account).await?;
    if call.caller.account.as_ref() == Some(&account) {
        return Err(invalid!("totp-own-reset", "you need a code to turn off your own second factor"));
    }
    remove(&call, &call.permit_takeover(&call.caller, &account).await?).await
}

async fn remove(call: &Call, account: &TakeoverPermit) -> Result<Done> {
    let account: &BareJid = account;
    call.store.put_value_unfenced(account, SECOND_FACTOR_KEY, None).await?;
    done!("totp-removed", "{account} now logs in without a second factor.", account)
}
