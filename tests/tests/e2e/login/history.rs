//! Tests the login history and the diagnosis of failed logins.

use serde_json::Value;
use vesta_client::Stream;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, PASSWORD, SingleServer};
use vesta_tests::pki::Ca;
use vesta_tests::poll_until;

use super::fast::{authenticate, authenticate_with_password};
use super::ldap::{ldap_options, ldap_user_config};
use super::slapd::{Slapd, person_ldif};
use super::{login_outcome, user_config};
use crate::administration::console_url;
use crate::fixtures::{ctl_json, start_server};

const ANN_JID: &str = "ann@vesta.example";

async fn history(access: &Endpoints, account: &str) -> Vec<Value> {
    ctl_json(access, &format!("user logins {account}")).await["items"].as_array().expect("a list").clone()
}

/// Waits until Ann's newest entry has this result, and returns it.
async fn wait_for_result(access: &Endpoints, result: &str) -> Value {
    poll_until(result, async || history(access, ANN_JID).await.into_iter().next().filter(|it| it["result"] == result))
        .await
}

async fn main_cause(access: &Endpoints) -> Value {
    ctl_json(access, &format!("user diagnose {ANN_JID}")).await["items"][0]["cause"].take()
}

/// Fails to log in to the console from `127.0.1.HOST`.
async fn fail_at_console(console: &str, host: u8) {
    let client = reqwest::Client::builder().no_proxy().local_address(std::net::IpAddr::from([127, 0, 1, host])).build();
    let request = client.expect("a client").post(format!("{console}/login")).body("account=ann&password=wrong");
    request.header("content-type", "application/x-www-form-urlencoded").send().await.expect("a response");
}

async fn check_results(access: &Endpoints) {
    login_outcome(&user_config(access, "ann", "before the account exists")).await;
    access.add_user(ANN_JID).await;
    assert_eq!(main_cause(access).await, "no-attempt");

    login_outcome(&user_config(access, "ann", "wrong")).await;
    assert_eq!(wait_for_result(access, "wrong-password").await["address"], "127.0.0.1");
    assert_eq!(main_cause(access).await, "wrong-password");

    ctl_json(access, &format!("user lock {ANN_JID}")).await;
    assert_eq!(login_outcome(&user_config(access, "ann", PASSWORD)).await, "not-authorized");
    wait_for_result(access, "locked").await;
    assert_eq!(main_cause(access).await, "locked");
    ctl_json(access, &format!("user unlock {ANN_JID}")).await;
    assert_eq!(main_cause(access).await, "changed-since");

    drop(authenticate_with_password(access, "").await);
    assert_eq!(wait_for_result(access, "incomplete").await["method"], "PLAIN");
    let proof = [b"ann\0".as_slice(), &[1; 32]].concat();
    authenticate(access, "phone", "HT-SHA-256-NONE", &proof, "<fast xmlns='urn:xmpp:fast:0'/>").await;
    wait_for_result(access, "token-rejected").await;

    let mechanism = login_outcome(&user_config(access, "ann", PASSWORD)).await;
    assert_eq!(wait_for_result(access, "success").await["method"], mechanism);
    assert_eq!(main_cause(access).await, "working");
}

async fn check_bound_and_lifecycle(access: &Endpoints, console: &str) {
    for host in (1..=26).chain([26; 10]) {
        fail_at_console(console, host).await;
    }
    assert_eq!(wait_for_result(access, "throttled").await["address"], "127.0.1.26");
    let entries =
        poll_until("the bound", async || Some(history(access, ANN_JID).await).filter(|it| it.len() == 26)).await;
    let repeated = entries.iter().filter(|it| it["address"] == "127.0.1.26");
    assert_eq!(repeated.filter_map(|it| it["attempts"].as_u64()).sum::<u64>(), 11);
    assert_eq!(entries[25]["result"], "success");

    let renamed = format!("anne@{DOMAIN}");
    ctl_json(access, &format!("user rename {ANN_JID} anne")).await;
    assert_eq!(history(access, &renamed).await, entries);
    ctl_json(access, &format!("user erase {renamed}")).await;
    access.add_user(&renamed).await;
    assert!(history(access, &renamed).await.is_empty());
}

/// Successes are buffered for two seconds, which is longer than these renames take.
#[tokio::test]
async fn buffered_attempts_follow_accounts_that_swap_their_names() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let ben_jid = format!("ben@{DOMAIN}");
    access.add_user(ANN_JID).await;
    access.add_user(&ben_jid).await;
    login_outcome(&user_config(access, "ann", PASSWORD)).await;
    for (old, new) in [("ann", "spare"), ("ben", "ann"), ("spare", "ben")] {
        ctl_json(access, &format!("user rename {old}@{DOMAIN} {new}")).await;
    }
    let entry = poll_until("the login", async || history(access, &ben_jid).await.pop()).await;
    assert_eq!(entry["result"], "success");
    assert!(history(access, ANN_JID).await.is_empty());
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn login_history_is_bounded_and_follows_its_account_in_a_cluster() {
    let cluster = Cluster::start_with(&Options::with_overrides("console.http = '127.0.0.1:0'")).await;
    Box::pin(check_results(&cluster.endpoints)).await;
    check_bound_and_lifecycle(&cluster.endpoints, &console_url(&cluster.routers[1].process)).await;
}

#[tokio::test]
async fn login_history_is_bounded_and_follows_its_account_on_sqlite() {
    let server = start_server("console.http = '127.0.0.1:0'").await;
    Box::pin(check_results(&server.endpoints)).await;
    check_bound_and_lifecycle(&server.endpoints, &console_url(&server.process)).await;
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn directory_users_failures_are_diagnosed() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &person_ldif("ann")).await;
    let server = SingleServer::start_with(&ldap_options(&ca, &[format!("ldap://{}", slapd.ldap_address)], "")).await;
    let access = &server.endpoints;
    let mut streams = Vec::new();
    while let Ok(stream) = Box::pin(Stream::connect(&ldap_user_config(access, "ann"))).await {
        streams.push(stream);
        assert!(streams.len() <= 64);
    }
    wait_for_result(access, "session-limit").await;

    login_outcome(&user_config(access, "ann", "wrong")).await;
    wait_for_result(access, "wrong-password").await;
    assert_eq!(main_cause(access).await, "wrong-provider-password");

    drop(slapd);
    login_outcome(&ldap_user_config(access, "ann")).await;
    wait_for_result(access, "unavailable").await;
    assert_eq!(main_cause(access).await, "directory-unreachable");
}
