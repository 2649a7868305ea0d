//! Tests that the commands show a hidden group of all accounts, which stores no members, like one that lists them.

use serde_json::Value;
use vesta_tests::deployment::{DOMAIN, Endpoints};

use crate::fixtures::{account_jid, add_users, ctl_json, run_ctl, start_server};

async fn members(access: &Endpoints, group: &str) -> Vec<String> {
    let page = ctl_json(access, &format!("group show {DOMAIN} {group}")).await;
    let accounts = page["items"].as_array().expect("a list").iter().map(|it| it["account"].as_str().expect("a JID"));
    accounts.map(|account| account.replace(&format!("@{DOMAIN}"), "")).collect()
}

async fn details(access: &Endpoints, group: &str) -> Value {
    ctl_json(access, &format!("group get {DOMAIN} {group}")).await
}

#[tokio::test]
async fn rule_is_listed_searched_and_counted_like_stored_members() {
    let server = start_server("").await;
    let access = &server.endpoints;
    add_users(access, &["ann", "bob"]).await;
    run_ctl(access, &format!("group create {DOMAIN} Rule --all-accounts --shared-with nobody")).await;
    run_ctl(access, &format!("group create {DOMAIN} List --all-accounts")).await;
    add_users(access, &["eve", "ida"]).await;
    run_ctl(access, &format!("user rename {} rob", account_jid("bob"))).await;
    run_ctl(access, &format!("user erase {}", account_jid("ida"))).await;

    assert_eq!(members(access, "Rule").await, ["ann", "eve", "rob"]);
    for options in ["--limit 2", "--cursor b", "--search ev", "--sort account --descending", "--sort name --limit 1"] {
        let show = async |group| ctl_json(access, &format!("group show {DOMAIN} {group} {options}")).await;
        assert_eq!(show("Rule").await, show("List").await, "{options}");
    }
    assert_eq!(details(access, "Rule").await["member_count"], 3);
    let groups = ctl_json(access, &format!("group list {DOMAIN}")).await;
    assert_eq!([&groups["items"][0]["member_count"], &groups["items"][1]["member_count"]], [3, 3]);
    assert!(run_ctl(access, &format!("user groups {}", account_jid("eve"))).await.contains("Rule"));
}

#[tokio::test]
async fn rule_keeps_its_members_when_it_is_renamed_shared_or_ended() {
    let server = start_server("").await;
    let access = &server.endpoints;
    add_users(access, &["ann"]).await;
    for group in ["Old", "Shared", "Ended"] {
        run_ctl(access, &format!("group create {DOMAIN} {group} --all-accounts --shared-with nobody")).await;
    }
    run_ctl(access, &format!("group rename {DOMAIN} Old New")).await;
    run_ctl(access, &format!("group update {DOMAIN} Shared --shared-with members")).await;
    run_ctl(access, &format!("group rename {DOMAIN} Shared Seen")).await;
    run_ctl(access, &format!("group update {DOMAIN} Ended --all-accounts=false")).await;
    add_users(access, &["bob"]).await;

    for group in ["New", "Seen"] {
        assert_eq!(members(access, group).await, ["ann", "bob"]);
        assert_eq!(details(access, group).await["all_accounts"], true);
    }
    assert_eq!(members(access, "Ended").await, ["ann"]);
    assert_eq!(details(access, "Ended").await["all_accounts"], false);
    run_ctl(access, &format!("group remove {DOMAIN} Ended ann")).await;
}
