//! Tests the encryption of stored secrets against the database's contents.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use serde_json::json;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, SingleServer, free_address};
use vesta_tests::postgres::{create_database, execute_sql};
use vesta_tests::process::{run_program, run_vesta};

use super::{ApiClient, server_options};
use crate::fixtures::{new_user, restart, start_server, wait_until};
use crate::login::fast::{TOKEN_REQUEST, authenticate_with_password, authenticate_with_token, issued_token};

const SECRET: &str = "hush-hush-hush-hush-hush-hush-hush";
const ENCRYPTED: &str = "vesta-encrypted:1:";
const LOST: &str = "cannot decrypt the stored secrets";
const SET_JWT_KEY: &str = "PUT /settings/authentication.jwt.secret";
const SELECT_SECRETS: &str = "SELECT value FROM runtime_settings \
    UNION ALL SELECT value FROM deployment_secrets WHERE name = 'fast-tokens' \
    UNION ALL SELECT value FROM account_data WHERE account = 'acme@shared-state.vesta.example'";

fn data_file(server: &SingleServer, name: &str) -> PathBuf {
    server.endpoints.admin_data_directory.join(name)
}

async fn sqlite(server: &SingleServer, sql: &str) -> String {
    const SCRIPT: &str = "import sqlite3, sys\n\
        with sqlite3.connect(sys.argv[1]) as database: print(database.execute(sys.argv[2]).fetchall())";
    run_program("python3", &["-c", SCRIPT, data_file(server, "vesta.db").to_str().expect("a plain path"), sql]).await
}

fn database_contains(server: &SingleServer, text: &str) -> bool {
    let read = |name: &str| std::fs::read(data_file(server, name)).expect("a file");
    String::from_utf8_lossy(&[read("vesta.db"), read("vesta.db-wal")].concat()).contains(text)
}

async fn ctl(access: &Endpoints, command: &str) -> String {
    access.run_ctl(&Vec::from_iter(command.split(' ')), "").await.expect_success()
}

async fn reports_loss(access: &Endpoints) -> bool {
    ctl(access, "cluster problems").await.contains("secrets-lost")
}

async fn new_token(access: &Endpoints) -> String {
    issued_token(&authenticate_with_password(access, TOKEN_REQUEST).await.1)
}

async fn accepts(access: &Endpoints, token: &str) -> bool {
    authenticate_with_token(access, "phone", token, "", "").await.1.name() == "success"
}

/// Stores four secrets, and returns a FAST token.
async fn store_secrets(api: &ApiClient, access: &Endpoints) -> String {
    api.request_ok(SET_JWT_KEY, json!({ "value": SECRET })).await;
    let url = format!("https://crm.example/?token={SECRET}");
    api.request_ok("POST /webhooks", json!({ "name": "crm", "url": url, "secret": SECRET, "events": ["report"] }))
        .await;
    access.add_user(&format!("ann@{DOMAIN}")).await;
    new_token(access).await
}

async fn start() -> (SingleServer, ApiClient) {
    // A fixed port, so that the client survives restarts.
    let server = start_server(&format!("console.http = '{}'", free_address(None))).await;
    let api = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
    (server, api)
}

#[tokio::test]
async fn new_installation_stores_neither_secrets_nor_its_key_in_the_database() {
    let (server, api) = start().await;
    store_secrets(&api, &server.endpoints).await;
    let issued = rcgen::generate_simple_self_signed(vec!["new.example".to_owned()]).unwrap();
    api.request_ok("POST /domains", json!({ "name": "new.example" })).await;
    let upload = json!({ "certificate": issued.cert.pem(), "private_key": issued.signing_key.serialize_pem() });
    api.request_ok("PUT /certificates/new.example", upload).await;

    let key_file = data_file(&server, "secrets.key");
    assert_eq!(key_file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(sqlite(&server, SELECT_SECRETS).await.matches(ENCRYPTED).count(), 5);
    for text in [SECRET, "PRIVATE KEY", std::fs::read_to_string(key_file).unwrap().trim()] {
        assert!(!database_contains(&server, text), "{text}");
    }
}

#[tokio::test]
async fn existing_installation_is_encrypted_only_by_the_command() {
    let (mut server, api) = start().await;
    server.process.terminate().await;
    std::fs::remove_file(data_file(&server, "secrets.key")).unwrap();
    sqlite(&server, "DELETE FROM deployment_secrets WHERE name = 'data-key'").await;
    let row = format!("'acme@shared-state.{DOMAIN}', 'value', CAST('<value>{SECRET}</value>' AS BLOB)");
    sqlite(&server, &format!("INSERT INTO account_data (account, key, value) VALUES ({row})")).await;
    server.restart().await;
    let token = store_secrets(&api, &server.endpoints).await;
    assert!(!sqlite(&server, SELECT_SECRETS).await.contains(ENCRYPTED));

    ctl(&server.endpoints, "secrets encrypt").await;
    let stored = sqlite(&server, SELECT_SECRETS).await;
    assert_eq!(stored.matches(ENCRYPTED).count(), 5);
    assert!(!database_contains(&server, SECRET));
    ctl(&server.endpoints, "secrets encrypt").await;
    assert_eq!(sqlite(&server, SELECT_SECRETS).await, stored);
    restart(&mut server).await;
    assert!(accepts(&server.endpoints, &token).await);
}

#[tokio::test]
async fn wrong_key_changes_no_secret_and_the_right_key_repairs_it() {
    let (mut server, api) = start().await;
    let token = store_secrets(&api, &server.endpoints).await;
    let key_file = data_file(&server, "secrets.key");
    let key = std::fs::read(&key_file).unwrap();
    let stored = sqlite(&server, SELECT_SECRETS).await;
    std::fs::write(&key_file, "x".repeat(64)).unwrap();
    restart(&mut server).await;
    server.process.wait_for_log(LOST).await;
    assert!(reports_loss(&server.endpoints).await);
    assert!(!accepts(&server.endpoints, &token).await);
    new_user(&server.endpoints, "ben", 0).await;
    assert!(api.request(SET_JWT_KEY, json!({ "value": SECRET })).await.1.to_string().contains(LOST));
    assert_eq!(api.request("POST /secrets/encryption", json!({})).await.0, 409);
    assert_eq!(sqlite(&server, SELECT_SECRETS).await, stored);

    std::fs::write(&key_file, key).unwrap();
    restart(&mut server).await;
    assert!(accepts(&server.endpoints, &token).await && !reports_loss(&server.endpoints).await);
}

#[tokio::test]
async fn lost_key_is_repaired_by_a_reset_and_new_secrets() {
    let (mut server, api) = start().await;
    store_secrets(&api, &server.endpoints).await;
    std::fs::remove_file(data_file(&server, "secrets.key")).unwrap();
    restart(&mut server).await;
    new_token(&server.endpoints).await;
    assert!(!data_file(&server, "secrets.key").exists());

    ctl(&server.endpoints, "secrets reset").await;
    restart(&mut server).await;
    assert!(api.get("/cluster/problems").await.to_string().contains("authentication.jwt.secret"));
    let refusal = api.request("PATCH /webhooks/crm", json!({ "include_body": true })).await.1;
    assert!(refusal.to_string().contains("enter it again"), "{refusal}");
    api.request_ok(SET_JWT_KEY, json!({ "value": SECRET })).await;
    ctl(&server.endpoints, "webhook remove crm").await;
    new_token(&server.endpoints).await;
    assert!(!reports_loss(&server.endpoints).await);
    assert_eq!(sqlite(&server, SELECT_SECRETS).await.matches(ENCRYPTED).count(), 2);
}

#[tokio::test]
async fn backup_restores_into_installations_with_other_keys() {
    let (server, api) = start().await;
    let token = store_secrets(&api, &server.endpoints).await;
    let data = |server: &SingleServer| server.endpoints.admin_data_directory.display().to_string();
    let [backup, own_key] = ["backup", "own.key"].map(|name| server.directory().join(name).display().to_string());
    run_vesta(&["backup", &backup, "--data", &data(&server)], "").await.expect_success();
    for overrides in [String::new(), format!("storage.secrets_key_file = '{own_key}'")] {
        let mut target = SingleServer::start_with(&server_options(&overrides)).await;
        target.process.terminate().await;
        run_vesta(&["restore", &backup, "--overwrite", "--data", &data(&target)], "").await.expect_success();
        target.restart().await;
        assert!(accepts(&target.endpoints, &token).await, "{overrides}");
        assert_eq!(sqlite(&target, SELECT_SECRETS).await, sqlite(&server, SELECT_SECRETS).await);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn routers_of_a_new_cluster_share_one_key() {
    let database = create_database().await;
    let cluster = Cluster::start_on_database(&server_options(""), &database).await;
    wait_until("encryption to be on", async || {
        execute_sql(&database, "SELECT name FROM deployment_secrets").await.contains("data-key")
    })
    .await;
    for router in &cluster.routers {
        let api = ApiClient::new(&router.process, &cluster.endpoints, "administrator").await;
        assert!(!api.get("/cluster/problems").await.to_string().contains(LOST));
        api.request_ok(SET_JWT_KEY, json!({ "value": SECRET })).await;
        let stored = execute_sql(&database, "SELECT value FROM runtime_settings").await;
        assert!(stored.contains(ENCRYPTED) && !stored.contains(SECRET), "{stored}");
    }
}

#[tokio::test]
async fn audit_log_hides_a_webhooks_path_and_a_backup_needs_the_key() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let data = &server.endpoints.admin_data_directory;
    for url in ["https://hooks.invalid/hush", "http://127.0.0.1:1/hush"] {
        access.run_ctl(&["webhook", "add", "app", url], "").await;
    }
    let log = access.run_ctl_with_retry(&["--json", "audit", "list"], "").await;
    assert!(log.contains("hooks.invalid") && !log.contains("hush"), "{log}");
    std::fs::remove_file(data.join("secrets.key")).unwrap();
    let backup = server.directory().join("backup");
    let output =
        run_vesta(&["backup", backup.to_str().unwrap(), "--keep", "1", "--data", data.to_str().unwrap()], "").await;
    assert!(output.code != Some(0) && output.stderr.contains("secrets.key"), "{output:?}");
}
