//! A domain that keeps all messages also keeps its copies of those from another domain's users.

use serde_json::{Value, json};
use vesta_tests::deployment::{DOMAIN, PASSWORD};

use super::Site;
use crate::administration::ApiClient;
use crate::federation::user::User;
use crate::fixtures::{account_jid, run_ctl, wait_until};
use crate::web::account::Browser;

const TEXT: &str = "evidence";
/// The domain that keeps all messages. The authors are users of `DOMAIN`.
const KEEPER: &str = "keeper.example";
const BEN: &str = "ben@keeper.example";
const ROOM: &str = "den@rooms.keeper.example";

async fn start() -> (Site, Browser) {
    let settings = "console.http = '127.0.0.1:0'\nmodules.back_end.enabled = true\nmodules.registration.enabled = true";
    let (server, browser) = Browser::with_server(settings).await;
    let site = Site::of(server).await;
    let endpoints = &site.server.endpoints;
    run_ctl(endpoints, &format!("domain add {KEEPER}")).await;
    run_ctl(endpoints, &format!("setting set modules.archive.retracted_messages keep --domain {KEEPER}")).await;
    site.add_account(BEN).await;
    run_ctl(endpoints, &format!("room create {ROOM} --owner {BEN}")).await;
    (site, browser)
}

/// Creates an account that writes to Ben and in the room.
async fn add_author(site: &Site, account: &str) {
    site.add_account(account).await;
    let direct = json!({ "to": BEN, "body": TEXT });
    site.api.request_ok(&format!("POST /users/{account}/messages"), direct).await;
    let mut user = User::new_online(site.server.endpoints.client_config(account, 0)).await;
    user.join_room(ROOM, &account.replace('@', "-")).await;
    user.send(format!("<message to='{ROOM}' type='groupchat' id='by-{account}'><body>{TEXT}</body></message>"));
    user.expect_stanza(&["groupchat", &format!("by-{account}")]).await;
}

/// The numbers of copies in Ben's archive and in the room's.
async fn count_copies(site: &Site) -> [usize; 2] {
    let mut counts = [0; 2];
    for (count, owner) in counts.iter_mut().zip([format!("account={BEN}"), format!("room={ROOM}")]) {
        let page = site.api.get(&format!("/archive?domain={KEEPER}&reason=test&{owner}")).await;
        *count = page["items"].as_array().expect("a list").iter().filter(|it| it["body"] == TEXT).count();
    }
    counts
}

#[tokio::test]
async fn only_an_administrator_who_covers_the_keeping_domain_erases_its_copies() {
    let (site, mut browser) = start().await;
    let [erased, removed, departed] = ["erased", "removed", "departed"].map(account_jid);
    for account in [&erased, &removed, &departed] {
        add_author(&site, account).await;
    }
    let client = async |role: &str| {
        ApiClient::new(&site.server.process, &site.server.endpoints, &format!("{role} --domain {DOMAIN}")).await
    };

    let erase = format!("DELETE /users/{erased}/personal-data");
    let answer = client("administrator").await.request_ok(&erase, Value::Null).await;
    assert_eq!(count_copies(&site).await, [3, 3], "after a limited administrator's erasure");
    assert!(answer.to_string().contains(KEEPER), "{answer}");

    let back_end = client("back-end --scopes delete").await;
    assert_eq!(back_end.request(&format!("DELETE /users/{removed}/personal-data"), Value::Null).await.0, 403);
    back_end.request_ok(&format!("DELETE /users/{removed}"), Value::Null).await;
    assert_eq!(count_copies(&site).await, [3, 3], "after a back end's removal");

    browser.post("login", &format!("account={departed}&password={PASSWORD}")).await;
    browser.submit("data", "delete&understood=on").await;
    assert_eq!(site.api.request(&format!("GET /users/{departed}"), Value::Null).await.0, 404);
    assert_eq!(count_copies(&site).await, [3, 3], "after a removal on the account page");

    site.api.request_ok(&erase, Value::Null).await;
    assert_eq!(count_copies(&site).await, [2, 2], "after an unlimited administrator's erasure");
}

#[tokio::test]
async fn deletion_of_the_authors_domain_leaves_the_kept_copies() {
    let (site, _) = start().await;
    let endpoints = &site.server.endpoints;
    let ann = "ann@tenant.example";
    run_ctl(endpoints, "domain add tenant.example").await;
    site.add_account(ann).await;
    run_ctl(endpoints, &format!("room affiliation {ROOM} {ann} member")).await;
    site.api.request_ok(&format!("POST /users/{ann}/messages"), json!({ "to": BEN, "body": TEXT })).await;
    site.api.request_ok(&format!("POST /rooms/{ROOM}/messages"), json!({ "from": ann, "body": TEXT })).await;
    run_ctl(endpoints, "domain delete tenant.example --yes").await;
    wait_until("the deletion", async || !run_ctl(endpoints, "domain list").await.contains("tenant.example")).await;
    assert_eq!(count_copies(&site).await, [1, 1]);
}
