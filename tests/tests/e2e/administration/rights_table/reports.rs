//! A rule's reports quote the chats of every domain. Only an administrator of all domains can read them.

use serde_json::json;
use vesta_tests::deployment::DOMAIN;

use super::commands::Usage;
use super::settings::Listing;
use super::{Site, assert_no_wrong_cells};
use crate::administration::{ApiClient, OTHER_DOMAIN};
use crate::fixtures::{new_user, wait_for_text, wait_until};

const GUARD: &str = "guard@vesta.example";

/// The paths that show the guard's messages to a caller who may read them, by command.
fn paths_of(command: &str) -> Vec<String> {
    let searches = |path: &str, selections: &[&str]| {
        selections.iter().map(|selection| format!("{path}?domain={DOMAIN}&reason=test&{selection}")).collect()
    };
    let account = format!("account={GUARD}");
    match command {
        "archive.search" => searches("/archive", &[&account, "text=poison"]),
        "archive.conversations" => searches("/archive/conversations", &[&account, "text=poison", ""]),
        "archive.transcript" => searches("/archive/transcript", &[&account]),
        "inbox.list" => vec![format!("/users/{GUARD}/inbox")],
        "message.list" => vec![format!("/users/{GUARD}/conversations/{DOMAIN}/messages")],
        // These show no text, or only in a ZIP archive. The table of accounts has their refusals.
        "user.conversations" | "user.files" | "user.export" => Vec::new(),
        _ => panic!("add the paths of {command}"),
    }
}

async fn shows_report(api: &ApiClient, path: &str) -> bool {
    let (_, output) = api.request(&format!("GET {path}"), serde_json::Value::Null).await;
    output.to_string().contains("poison")
}

#[tokio::test]
async fn only_an_administrator_of_all_domains_reads_a_rules_reports() {
    let site =
        Site::start("storage.search_index = true\nmodules.inbox.enabled = true\nmodules.back_end.enabled = true").await;
    let mut guard = new_user(&site.server.endpoints, "guard", 0).await;
    Listing::RuleReports.store(&site, &[GUARD.into()]).await;
    let [ann, ben] = ["ann", "ben"].map(|name| format!("{name}@{OTHER_DOMAIN}"));
    site.add_user(&ann).await;
    site.add_user(&ben).await;
    site.root.request_ok(&format!("POST /users/{ann}/messages"), json!({ "to": ben, "body": "poison" })).await;
    wait_for_text(&mut guard, "poison").await;

    let callers = site.callers().await;
    let mut wrong = Vec::new();
    for command in site.commands().iter().filter(|command| command.usage() == Some(Usage::ReadContent)) {
        for path in paths_of(&command.name) {
            wait_until(&path, async || shows_report(&site.root, &path).await).await;
            for caller in &callers {
                if shows_report(&caller.api, &path).await != caller.covers("administrator", None) {
                    wrong.push(format!("{path}, {caller}"));
                }
            }
        }
    }
    assert_no_wrong_cells(&wrong);
}

#[tokio::test]
async fn domains_administrator_still_searches_its_other_accounts() {
    let site = Site::start("storage.search_index = true\nmodules.back_end.enabled = true").await;
    let [ann, ben] = ["ann", "ben"].map(|name| format!("{name}@{DOMAIN}"));
    for account in [GUARD, &ann, &ben] {
        site.add_user(account).await;
    }
    Listing::RuleReports.store(&site, &[GUARD.into()]).await;
    site.root.request_ok(&format!("POST /users/{ann}/messages"), json!({ "to": ben, "body": "poison" })).await;
    let search = format!("/archive?domain={DOMAIN}&reason=test&text=poison");
    wait_until("the report", async || site.root.get_field_values(&search, "archive").await.len() == 3).await;

    let grant = format!("administrator --domain {DOMAIN}");
    let tenant = ApiClient::new(&site.server.process, &site.server.endpoints, &grant).await;
    let first = tenant.get(&format!("{search}&limit=1")).await;
    let second = tenant.get(&format!("{search}&limit=1&cursor={}", first["next"].as_str().unwrap())).await;
    let mut archives = [&first, &second].map(|page| page["items"][0]["archive"].as_str().unwrap());
    archives.sort();
    assert_eq!(archives, [&ann, &ben]);
    assert!(second["next"].is_null(), "{second}");
}
