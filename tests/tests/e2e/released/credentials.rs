//! Writes and verifies the data that release 70077d00 added: encrypted secrets, second factors, scoped tokens, timed
//! locks and groups of all accounts.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value;
use vesta_tests::deployment::Endpoints;
use vesta_tests::transcript::PlaceholderValues;

use crate::fixtures::{ctl_json, run_ctl};
use crate::login::login_outcome;

pub const SETTINGS: &str = "modules.back_end.enabled = true";

pub async fn write_data(access: &Endpoints, host: &str, ids: &mut PlaceholderValues) {
    for name in ["apothecary", "balthasar", "escalus"] {
        access.add_user(&format!("{name}@{host}")).await;
    }
    for command in [
        "user lock apothecary@HOST --duration 3650d",
        "group create HOST Verona --all-accounts --shared-with nobody",
        "token create app back-end --domain HOST --scopes read --lifetime 3650d",
        "webhook add watch https://watch.invalid/reports --events report",
    ] {
        run_ctl(access, &command.replace("HOST", host)).await;
    }
    ids.0.insert("recovery_code".into(), enable_second_factor(access, &format!("escalus@{host}")).await);
    ids.0.insert("derived_key".into(), derived_key(access, host).await);
}

pub async fn verify_data(access: &Endpoints, host: &str, ids: &PlaceholderValues) {
    assert_eq!(derived_key(access, host).await, ids.0["derived_key"]);
    assert!(!run_ctl(access, "cluster problems").await.contains("secrets-lost"));
    assert!(run_ctl(access, "webhook get watch").await.contains("watch.invalid"));
    run_ctl(access, &format!("totp disable escalus@{host} {}", ids.0["recovery_code"])).await;

    let tokens = ctl_json(access, "token list").await.to_string();
    assert!(tokens.contains(r#""scopes":["read"]"#), "{tokens}");

    let apothecary = access.client_config(&format!("apothecary@{host}"), 0);
    assert_eq!(login_outcome(&apothecary).await, "not-authorized");
    let account = ctl_json(access, &format!("user show apothecary@{host}")).await;
    assert!(account["locked_until"].is_string(), "{account}");

    access.add_user(&format!("newcomer@{host}")).await;
    let members = run_ctl(access, &format!("group show {host} Verona")).await;
    assert!(members.contains("balthasar@") && members.contains("newcomer@"), "{members}");
}

/// A second factor's key for a fixed input. The server derives it from an encrypted secret.
async fn derived_key(access: &Endpoints, host: &str) -> String {
    text(&ctl_json(access, &format!("totp prepare balthasar@{host} --setup fixed")).await["key"])
}

/// Returns a recovery code.
#[allow(clippy::disallowed_methods, reason = "a time-based code needs the wall clock")]
async fn enable_second_factor(access: &Endpoints, account: &str) -> String {
    let prepared = ctl_json(access, &format!("totp prepare {account}")).await;
    let generator = totp_rs::Totp::from_url(text(&prepared["uri"])).expect("an otpauth URI");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970");
    let code = generator.generate(now.as_secs());
    let setup = text(&prepared["setup"]);
    let enabled = ctl_json(access, &format!("totp enable {account} {code} {setup}")).await;
    text(&enabled["recovery_codes"][0])
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}
