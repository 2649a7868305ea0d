//! Tests every writer of locks: a lock without an end never ends with an earlier timed lock.

use serde_json::json;
use vesta_client::xmpp::sasl::encode_base64;
use vesta_tests::deployment::{DOMAIN, PASSWORD, SingleServer};
use vesta_tests::process::run_vesta;

use super::{ApiClient, start_with_api};
use crate::fixtures::{ctl_json, write_file};

/// The year 2100, in milliseconds since 1970.
const END_MS: u64 = 4_102_444_800_000;

async fn add_user_with_timed_lock(api: &ApiClient, account: &str) {
    api.request_ok("POST /users", json!({ "account": account, "password": PASSWORD })).await;
    api.request_ok(&format!("PUT /users/{account}/lock"), json!({ "duration": "1d" })).await;
}

/// Whether the account's lock has an end. The account must be locked.
async fn has_end(server: &SingleServer, account: &str) -> bool {
    let user = ctl_json(&server.endpoints, &format!("user show {account}")).await;
    assert_eq!(user["locked"], true, "{account}");
    user["locked_until"].is_string()
}

#[tokio::test]
async fn a_commands_lock_replaces_a_timed_one() {
    let (server, api) = start_with_api("").await;
    let file = encode_base64(b"username,locked\nimported,yes\n");
    for (name, route, input) in [
        ("locked", "PUT /users/ACCOUNT/lock".into(), json!({})),
        ("updated", "PATCH /users/ACCOUNT".into(), json!({ "locked": true })),
        ("imported", format!("POST /domains/{DOMAIN}/user-import"), json!({ "file": file, "overwrite": true })),
    ] {
        let account = format!("{name}@{DOMAIN}");
        add_user_with_timed_lock(&api, &account).await;
        api.request_ok(&route.replace("ACCOUNT", &account), input).await;
        assert!(!has_end(&server, &account).await, "{route}");
    }
}

#[tokio::test]
async fn writing_an_account_back_keeps_its_timed_lock() {
    let (_server, api) = start_with_api("").await;
    add_user_with_timed_lock(&api, &format!("ann@{DOMAIN}")).await;
    let path = format!("/users/ann@{DOMAIN}");
    let user = api.get(&path).await;
    for input in [user.clone(), json!({ "name": "Ann" })] {
        assert_eq!(api.request_ok(&format!("PATCH {path}"), input).await["locked_until"], user["locked_until"]);
    }
}

/// An export in which each user has a timed lock of Vesta's. Two of them have another lock too.
fn export() -> String {
    let lock = format!(
        "<account xmlns='urn:vesta:pie:0' locked='true'/><value xmlns='urn:vesta:pie:0' key='lock-until'>{END_MS:020}</value>"
    );
    format!(
        "<server-data xmlns='urn:xmpp:pie:0'>\
        <host jid='{DOMAIN}'><user name='timed'>{lock}</user><user name='disabled' disabled='true'>{lock}</user></host>\
        <host jid='closed.example'><user name='ann'>{lock}</user><vhost enabled='false'/></host></server-data>"
    )
}

/// A dump of Openfire with one user, who has a lockout for each of `ends`.
fn openfire_dump(name: &str, ends: &[&str], lockout_provider: &str) -> String {
    let lockouts =
        ends.iter().map(|end| format!("INSERT INTO ofUserFlag VALUES ('{name}', 'lockout', NULL, {end});\n"));
    format!(
        "CREATE TABLE ofProperty (name text, propValue text);
        CREATE TABLE ofUser (username text, plainPassword text);
        CREATE TABLE ofUserFlag (username text, name text, startTime text, endTime text);
        INSERT INTO ofProperty VALUES ('xmpp.domain', '{DOMAIN}');
        INSERT INTO ofProperty VALUES ('provider.lockout.className', '{lockout_provider}');
        INSERT INTO ofUser VALUES ('{name}', 'secret');
        {}",
        String::from_iter(lockouts)
    )
}

#[tokio::test]
async fn an_imports_longest_lock_holds() {
    let (mut server, api) = start_with_api("").await;
    add_user_with_timed_lock(&api, &format!("overwritten@{DOMAIN}")).await;
    server.process.kill().await;
    let end = format!("'{END_MS:015}'");
    let own_table = "org.jivesoftware.openfire.lockout.DefaultLockOutProvider";
    let imports = [
        ("csv", format!("account,locked\noverwritten@{DOMAIN},yes\n")),
        ("xep0227", export()),
        ("openfire", openfire_dump("lockout", &[&end], own_table)),
        ("openfire", openfire_dump("timed-first", &[&end, "NULL"], own_table)),
        ("openfire", openfire_dump("timed-last", &["NULL", &end], own_table)),
        ("openfire", openfire_dump("unknown-lockouts", &[&end], "org.example.Lockouts")),
    ];
    let data = server.endpoints.admin_data_directory.to_str().unwrap();
    for (number, (format, content)) in imports.iter().enumerate() {
        let file = write_file(server.directory(), &format!("import{number}"), content);
        run_vesta(&["import", format, &file, "--data", data, "--overwrite"], "").await.expect_success();
    }
    server.restart().await;
    for name in ["overwritten", "disabled", "timed-first", "timed-last", "unknown-lockouts"] {
        assert!(!has_end(&server, &format!("{name}@{DOMAIN}")).await, "{name}");
    }
    assert!(!has_end(&server, "ann@closed.example").await);
    for name in ["timed", "lockout"] {
        assert!(has_end(&server, &format!("{name}@{DOMAIN}")).await, "{name}");
    }
}

#[test]
fn these_tests_know_every_writer_of_locks() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let mut writers = crate::tidy::tracked_files(&root);
    writers.retain(|file| file.ends_with(".rs") && !file.contains("tests"));
    writers.retain(|file| {
        let code = std::fs::read_to_string(root.join(file)).unwrap_or_default();
        [".set_locked(", "Row::Locked)", "Imported::Locked"].iter().any(|call| code.contains(call))
    });
    assert_eq!(writers, ["admin/src/services/access/locks.rs", "import-export/src/locks.rs"]);
}
