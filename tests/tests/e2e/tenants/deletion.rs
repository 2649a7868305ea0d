//! Tests that a deleted or removed domain leaves nothing to the next owner of its name (threat T63).

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, Options, SingleServer};
use vesta_tests::postgres;
use vesta_tests::process::Process;

use super::database::Database;
use super::site::{self, ANN, OUTSIDE_ROOM, OUTSIDER, PUBSUB, ROOM, Site, TENANT, add_tenant, online, refusal};
use crate::administration::ApiClient;
use crate::fixtures::{ctl_json, restart, run_ctl, to_xml, wait_for_text, wait_until};

/// The tables that may name a deleted domain, and why.
const REMAINING: [(&str, &str); 4] = [
    ("account_ids", "a removed account's id keeps its messages in other domains from passing to the name's next owner"),
    ("admin_counters", "leases of periodic work, which expire"),
    ("audit_log", "the operator's record; the entries no longer belong to the domain"),
    ("audit_mentions", "an index of the audit log"),
];

/// The tables with a column `domain` that the test does not fill, and why.
const UNFILLED: [(&str, &str); 5] = [
    ("archive_cutoffs", "the retention job writes it once a minute"),
    ("bridge_reports", "a bridge is in the configuration file, and its domain is not the host's"),
    ("directory_state", "needs an LDAP server; `remove_host` deletes it with the roles"),
    ("inbox_domains", "is derived from the account's inbox"),
    ("sso_roles", "needs an OpenID provider; `remove_host` deletes it with the roles"),
];

fn sqlite(server: &SingleServer) -> Database {
    Database::Sqlite(server.endpoints.admin_data_directory.join("vesta.db"))
}

fn count_files(directory: &Path) -> usize {
    let entries = std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    entries.map(|path| if path.is_dir() { count_files(&path) } else { 1 }).sum()
}

/// Stores data in each of the tenant's services and tables, and grants rights to the tenant elsewhere.
async fn fill(site: &Site) {
    for command in [
        format!("group create {TENANT} staff --shared-with everybody"),
        format!("group add {TENANT} staff {ANN}"),
        format!("bookmark create {TENANT} den {ROOM} --everybody"),
        format!("invite create {TENANT}"),
        format!("property set {TENANT} plan large"),
        format!("room set-defaults {TENANT} rooms --language en"),
        format!("message send-as {ANN} {ANN} --body own-secret --idempotency-key first"),
        format!("role grant {OUTSIDER} viewer --domain {TENANT}"),
        format!("analytics refresh {TENANT}"),
        format!("user list {TENANT} --search ann"),
        "cluster run-job muc".to_owned(),
        format!("pubsub create pubsub.{DOMAIN} partners"),
        format!("pubsub affiliation pubsub.{DOMAIN} partners {TENANT} member"),
        format!("setting set modules.strangers.allowed_domains {TENANT}"),
        format!("setting set modules.block_lists.sources {PUBSUB}/bans"),
        format!("rule add welcome allow --senders group:staff@{TENANT} --notify {ANN}"),
        format!("setting set modules.muc.creators later@{TENANT},{OUTSIDER} --domain {DOMAIN}"),
        format!("setting set modules.access_lists.allowed {TENANT},{DOMAIN} --domain {DOMAIN}"),
        // One room service is dropped from the settings, and so is not served when the domain is deleted.
        format!("room add-service {TENANT} old"),
        format!("room create attic@old.{TENANT} --owner {ANN}"),
        format!("setting reset modules.muc.additional_services --domain {TENANT}"),
    ] {
        site.ctl(&command).await;
    }
}

async fn assert_only_listed_tables_name_the_tenant(database: &Database) {
    let mut tables = database.tables_containing(TENANT).await;
    tables.retain(|table| REMAINING.iter().all(|(listed, _reason)| listed != table));
    assert_eq!(tables, BTreeSet::new());
    assert_eq!(database.tables_containing("-secret").await, BTreeSet::new());
}

/// Adds the domain again, and checks what its new administrator and its new Ann find.
async fn assert_next_owner_inherits_nothing(site: &Site, router: &Process, old_api: &ApiClient) {
    add_tenant(&site.endpoints).await;
    let mut ann = online(&site.endpoints, ANN).await;
    assert!(site::read_node(&mut ann).await.contains("item-not-found"));
    assert!(!site.can_download_file().await);
    assert_eq!(old_api.request("GET /users", Value::Null).await.0, 401);
    for list in ["room list", "group list", "bookmark list", "invite list", "property list"] {
        assert_eq!(ctl_json(&site.endpoints, &format!("{list} {TENANT}")).await["items"], json!([]), "{list}");
    }
    assert!(!site.ctl(&format!("room affiliations {OUTSIDE_ROOM}")).await.contains(TENANT));
    let api = ApiClient::new(router, &site.endpoints, &format!("administrator --domain {TENANT}")).await;
    let audit = api.get("/audit").await.to_string();
    assert!(audit.contains("user.add") && !audit.contains("room.create"), "{audit}");
    // The new room has neither the old one's history nor its occupants.
    let own_presence = to_xml(&site::join(&mut ann, ROOM, "cat").await);
    assert!(own_presence.contains("code='201'"), "{own_presence}");
}

async fn assert_deletion_is_complete(mut site: Site, router: &Process, database: Database, files: &Path) {
    let old_api = ApiClient::new(router, &site.endpoints, &format!("administrator --domain {TENANT}")).await;
    let api = ApiClient::new(router, &site.endpoints, "administrator").await;
    fill(&site).await;
    // A deletion is an administrator's erasure, so this policy does not hold it up.
    site.ctl(&format!("setting set modules.archive.retracted_messages keep --domain {TENANT}")).await;
    // The outsider's new role has ended its session.
    site.outsider = online(&site.endpoints, OUTSIDER).await;
    site::join(&mut site.outsider, ROOM, "cat2").await;
    let mut unfilled = &database.tables_with_column("domain").await - &database.tables_containing(TENANT).await;
    unfilled.retain(|table| UNFILLED.iter().all(|(listed, _reason)| listed != table));
    assert_eq!(unfilled, BTreeSet::new(), "store a row of the tenant in these tables");
    assert_eq!(count_files(files), 1);

    let route = format!("DELETE /domains/{TENANT}/data");
    assert_eq!(old_api.request(&route, Value::Null).await.0, 403);
    api.request_ok(&route, Value::Null).await;
    wait_until("the deletion", async || !site.ctl("domain list").await.contains(TENANT)).await;
    site.ann.receive_until_closed().await;
    wait_for_text(&mut site.outsider, "The domain has been deleted.").await;
    assert_eq!(count_files(files), 0);
    assert_only_listed_tables_name_the_tenant(&database).await;
    assert_eq!(api.request(&route, Value::Null).await.1["code"], "domain-not-found");
    assert!(site.ctl("room list vesta.example").await.contains(OUTSIDE_ROOM));
    assert_next_owner_inherits_nothing(&site, router, &old_api).await;
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn deleted_domain_leaves_nothing_on_sqlite() {
    let files = tempfile::tempdir().unwrap();
    let mut server = SingleServer::start_with(&site::options(files.path())).await;
    let site = Site::build(server.endpoints.clone(), &mut server.process).await;
    Box::pin(assert_deletion_is_complete(site, &server.process, sqlite(&server), files.path())).await;
}

/// Runs the complete deletion in a cluster on the database at `url`.
pub async fn assert_cluster_deletes_a_domain(url: String) {
    let files = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start_on_database(&site::options(files.path()), &url).await;
    let site = Site::build(cluster.endpoints.clone(), &mut cluster.managers[0].process).await;
    let router = &cluster.routers[1].process;
    Box::pin(assert_deletion_is_complete(site, router, Database::Postgres(url), files.path())).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn deleted_domain_leaves_nothing_in_a_cluster() {
    assert_cluster_deletes_a_domain(postgres::create_database().await).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn deletion_waits_for_the_managers_if_routers_cannot_reach_the_files() {
    let files = tempfile::tempdir().unwrap();
    let mut options = site::options(files.path());
    options.overrides = "files.sweep_interval = '2 s'".into();
    let missing = format!("files.directory = '{}'", files.path().join("missing").display());
    options.node_overrides.extend((0..3).map(|number| (format!("router-{number}"), missing.clone())));
    let mut cluster = Cluster::start_with(&options).await;
    let site = Site::build(cluster.endpoints.clone(), &mut cluster.managers[0].process).await;

    site.ctl(&format!("domain delete {TENANT}")).await;
    wait_until("the deletion", async || !site.ctl("domain list").await.contains(TENANT)).await;
    assert_eq!(count_files(files.path()), 0);
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn removed_domain_leaves_no_nodes_groups_or_files() {
    let files = tempfile::tempdir().unwrap();
    let mut server = SingleServer::start_with(&site::options(files.path())).await;
    let site = Site::build(server.endpoints.clone(), &mut server.process).await;
    let old_api = ApiClient::new(&server.process, &site.endpoints, &format!("administrator --domain {TENANT}")).await;
    fill(&site).await;
    site.ctl(&format!("pubsub create {PUBSUB} notices")).await;
    site.ctl(&format!("room close {ROOM}")).await;
    site.ctl(&format!("user remove {ANN}")).await;
    let remove = format!("domain remove {TENANT}");
    assert!(refusal(&site.endpoints, &remove).await.contains("attic@old."));
    site.ctl(&format!("room add-service {TENANT} old")).await;
    site.ctl(&format!("room close attic@old.{TENANT}")).await;
    // The nodes go although their service is not served.
    site.ctl(&format!("setting set modules.pubsub.enabled false --domain {TENANT}")).await;

    site.ctl(&remove).await;
    assert_eq!(count_files(files.path()), 0);
    assert!(!sqlite(&server).tables_containing(TENANT).await.contains("accounts"));
    assert_next_owner_inherits_nothing(&site, &server.process, &old_api).await;
    assert_eq!(site.ctl(&format!("pubsub list {PUBSUB}")).await, "");
}

/// Takes the hosts with these domains out of the configuration file, and restarts the server.
async fn remove_from_file(server: &mut SingleServer, domains: &[&str]) {
    let path = server.directory().join("vesta.toml");
    let mut file: toml::Table = std::fs::read_to_string(&path).expect("a file").parse().expect("TOML");
    let hosts = file["hosts"].as_array_mut().expect("hosts");
    hosts.retain(|host| !domains.contains(&host["domain"].as_str().expect("a domain")));
    std::fs::write(path, file.to_string()).expect("a writable file");
    restart(server).await;
}

#[tokio::test]
async fn data_of_a_former_host_of_the_file_is_deleted_or_kept() {
    let below = format!("eu.{TENANT}");
    let empty = "empty.example";
    let hosts = [TENANT.to_owned(), below.clone(), empty.to_owned()];
    let mut server = SingleServer::start_with(&Options::with_hosts(hosts)).await;
    let endpoints = &server.endpoints.clone();
    endpoints.add_user(ANN).await;
    endpoints.add_user(&format!("ben@{below}")).await;
    run_ctl(endpoints, &format!("pubsub create {PUBSUB} news")).await;
    run_ctl(endpoints, &format!("pubsub create pubsub.{below} news")).await;
    run_ctl(endpoints, &format!("pubsub create pubsub.{empty} news")).await;
    assert!(refusal(endpoints, &format!("domain delete {TENANT}")).await.contains("configuration file"));
    for name in [PUBSUB, "unknown.example", "invalid"] {
        assert!(refusal(endpoints, &format!("domain delete {name}")).await.contains("there is no domain"), "{name}");
    }
    remove_from_file(&mut server, &[TENANT, &below, empty]).await;

    assert!(refusal(endpoints, &format!("domain add {empty}")).await.contains("has stored data"));
    run_ctl(endpoints, &format!("domain add {empty} --keep-data")).await;
    assert!(run_ctl(endpoints, &format!("pubsub list pubsub.{empty}")).await.contains("news"));
    run_ctl(endpoints, &format!("domain delete {TENANT}")).await;
    run_ctl(endpoints, &format!("domain add {TENANT}")).await;
    assert_eq!(run_ctl(endpoints, &format!("user list {TENANT}")).await, "");
    assert_eq!(run_ctl(endpoints, &format!("pubsub list {PUBSUB}")).await, "");
    // The host below the deleted one has kept its data, which comes along with its accounts.
    run_ctl(endpoints, &format!("domain add {below}")).await;
    assert!(run_ctl(endpoints, &format!("user list {below}")).await.contains("ben@"));
    assert!(run_ctl(endpoints, &format!("pubsub list pubsub.{below}")).await.contains("news"));
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn interrupted_deletion_keeps_the_domain_closed_and_continues_after_a_restart() {
    let files = tempfile::tempdir().unwrap();
    let mut server = SingleServer::start_with(&site::options(files.path())).await;
    let endpoints = &server.endpoints.clone();
    add_tenant(endpoints).await;
    // More than one batch.
    let users = String::from_iter((0..120).map(|number| format!("user{number},a long password\n")));
    endpoints.run_ctl_with_retry(&["user", "import", TENANT, "-"], &format!("username,password\n{users}")).await;
    // A link to itself makes the listing of the tenant's files fail.
    let folder = files.path().join(TENANT);
    std::fs::create_dir(&folder).unwrap();
    std::os::unix::fs::symlink(&folder, folder.join("loop")).unwrap();

    let error = refusal(endpoints, &format!("domain delete {TENANT}")).await;
    assert!(error.contains("cannot delete the files") && error.contains("is retried"), "{error}");
    restart(&mut server).await;
    assert_eq!(ctl_json(endpoints, &format!("domain get {TENANT}")).await["state"], "deleting");
    assert!(site::try_login(endpoints, ANN).await.is_err());
    for command in [
        format!("domain resume {TENANT}"),
        format!("group create {TENANT} late"),
        format!("domain add {TENANT}"),
        format!("domain add rooms.{TENANT}"),
    ] {
        assert!(refusal(endpoints, &command).await.contains("is being deleted"), "{command}");
    }

    std::fs::remove_file(folder.join("loop")).unwrap();
    run_ctl(endpoints, "cluster run-job domain-deletion").await;
    wait_until("the deletion", async || !run_ctl(endpoints, "domain list").await.contains(TENANT)).await;
    assert_only_listed_tables_name_the_tenant(&sqlite(&server)).await;
}
