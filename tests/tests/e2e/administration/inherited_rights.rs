//! Tests that rights do not pass to a lesser role, to a name's next owner, or beyond a token's end.

use serde_json::{Value, json};
use vesta_tests::deployment::{DOMAIN, PASSWORD, SingleServer};

use super::{ApiClient, console_url, http_client, server_options};
use crate::fixtures::{ctl_json, restart, run_ctl};
use crate::tenants::console::Console;
use crate::web::listener_address;

const ANN: &str = "ann@vesta.example";

/// Starts a server with the account [`ANN`]. Returns it with an administrator's client and one of `role`.
async fn start(settings: &str, role: &str) -> (SingleServer, ApiClient, ApiClient) {
    let server = SingleServer::start_with(&server_options(settings)).await;
    server.endpoints.add_user(ANN).await;
    let root = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
    let lesser = ApiClient::new(&server.process, &server.endpoints, &format!("{role} --domain {DOMAIN}")).await;
    (server, root, lesser)
}

#[tokio::test]
async fn back_end_cannot_change_a_recovery_email() {
    let (_server, root, back_end) = start("", "back-end").await;
    for (api, email) in [(&root, "ann@mail.example"), (&back_end, "app@mail.example")] {
        api.request_ok(&format!("PUT /users/{ANN}/profile"), json!({ "email": email })).await;
        assert_eq!(root.get(&format!("/users/{ANN}/recovery-email")).await["email"], "ann@mail.example");
    }
}

#[tokio::test]
async fn invitation_ends_with_its_api_token() {
    let (server, root, manager) =
        start("modules.invitations.accounts = 'administrators'", "user-manager --lifetime 1h").await;
    let invitation = manager.request_ok("POST /invitations", json!({ "invited": DOMAIN })).await;
    let tokens = root.get("/tokens").await;
    let list = format!("/domains/{DOMAIN}/invitations");
    let token = tokens["items"].as_array().unwrap().iter().find(|it| it["role"] == "user-manager").unwrap();
    assert_eq!(invitation["expires"].as_str().unwrap()[..19], token["expires"].as_str().unwrap()[..19]);
    assert_eq!(root.get_field_values(&list, "id").await.len(), 1);
    run_ctl(&server.endpoints, &format!("token revoke {}", token["id"].as_str().unwrap())).await;
    assert!(root.get_field_values(&list, "id").await.is_empty());
}

/// Replaces `administration.admins` in the configuration file, and restarts the server.
async fn restart_with_admins(server: &mut SingleServer, admins: &[&str]) {
    let path = server.directory().join("vesta.toml");
    let mut file: toml::Table = std::fs::read_to_string(&path).expect("a file").parse().expect("TOML");
    file["administration"]["admins"] = admins.to_vec().into();
    std::fs::write(path, file.to_string()).expect("a writable file");
    restart(server).await;
}

/// The parameter `token` of the first link in the text that has one.
fn token_in(text: &str) -> &str {
    let (_, rest) = text.split_once("token=").unwrap_or_else(|| panic!("no link in {text}"));
    rest.split(|it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it)).next().expect("a token")
}

async fn opens(url: String) -> bool {
    http_client().get(url).send().await.expect("a response").status() == 200
}

#[tokio::test]
async fn links_end_when_their_issuer_leaves_the_list_of_administrators() {
    let settings = format!(
        "administration.admins = ['{ANN}']
        modules.invitations.accounts = 'administrators'
        web.http = ['127.0.0.1:0']
        web.public_url = 'https://chat.vesta.example'"
    );
    let mut server = SingleServer::start_with(&server_options(&settings)).await;
    let ben = format!("ben@{DOMAIN}");
    server.endpoints.add_user(ANN).await;
    server.endpoints.add_user(&ben).await;
    let console = Console::log_in(console_url(&server.process), ANN).await.unwrap();
    let invitation = console.submit("invite.create", &[("invited", DOMAIN)]).await.text().await.unwrap();
    let reset_link = console.submit("user.reset-link", &[("account", &ben)]).await.text().await.unwrap();
    let pages = [
        format!("invite?domain={DOMAIN}&token={}", token_in(&invitation)),
        format!("reset?token={}", token_in(&reset_link)),
    ];

    for (admins, is_valid) in [([ANN], true), (["cat@vesta.example"], false)] {
        restart_with_admins(&mut server, &admins).await;
        let address = listener_address(&mut server.process, "http").await;
        for page in &pages {
            assert_eq!(opens(format!("http://{address}/account/{page}")).await, is_valid, "{page}");
        }
        let root = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
        for query in ["", "?sort=expires"] {
            let listed = root.get_field_values(&format!("/domains/{DOMAIN}/invitations{query}"), "id").await;
            assert_eq!(listed.len(), usize::from(is_valid), "{query}");
        }
    }
}

#[tokio::test]
async fn setup_link_does_not_work_again_when_the_list_of_administrators_is_emptied() {
    let mut server = SingleServer::start_with(&server_options("administration.admins = []")).await;
    let output = ctl_json(&server.endpoints, "console setup").await.to_string();
    let page = format!("/setup?token={}", token_in(&output));
    assert!(opens(console_url(&server.process) + &page).await);
    for admins in [&[ANN][..], &[]] {
        restart_with_admins(&mut server, admins).await;
        assert!(!opens(console_url(&server.process) + &page).await, "{admins:?}");
    }
}

#[tokio::test]
async fn lesser_role_cannot_undo_a_lock() {
    let (_server, root, manager) = start("", "user-manager").await;
    let [lock, unlock] = ["PUT", "DELETE"].map(|method| format!("{method} /users/{ANN}/lock"));
    for (api, route) in [(&manager, &lock), (&manager, &unlock), (&root, &lock), (&manager, &lock)] {
        api.request_ok(route, json!({})).await;
    }
    for (route, body) in [
        (unlock.clone(), Value::Null),
        (format!("PATCH /users/{ANN}"), json!({ "locked": false })),
        (format!("POST /users/{ANN}/rename"), json!({ "new_name": "anna" })),
        (format!("DELETE /users/{ANN}"), Value::Null),
    ] {
        assert_eq!(manager.request(&route, body).await.0, 403, "{route}");
    }
    root.request_ok(&unlock, Value::Null).await;
}

#[tokio::test]
async fn user_manager_changes_a_group_with_rights_only_while_it_is_delegated() {
    let (server, root, manager) = start("modules.muc.creator_groups = ['creators']", "user-manager").await;
    let groups = format!("/domains/{DOMAIN}/groups");
    let room = format!("board@rooms.{DOMAIN}");
    for (api, name, expected) in
        [(&manager, "board", 200), (&manager, "muted", 200), (&manager, "creators", 403), (&root, "creators", 200)]
    {
        assert_eq!(api.request(&format!("POST {groups}"), json!({ "name": name })).await.0, expected, "{name}");
    }
    let members = json!({ "accounts": [ANN] });
    manager.request_ok(&format!("POST {groups}/board/members"), members.clone()).await;
    root.request_ok("POST /rooms", json!({ "room": room, "owner": [ANN] })).await;
    root.request_ok(&format!("PUT /rooms/{room}/groups/board"), json!({ "affiliation": "member" })).await;
    run_ctl(&server.endpoints, &format!("rule add quiet reject --senders group:muted@{DOMAIN}")).await;
    for name in ["board", "muted", "creators"] {
        for (expected, next) in [(403, "PUT"), (200, "DELETE"), (403, "DELETE")] {
            for method in ["POST", "DELETE"] {
                let route = format!("{method} {groups}/{name}/members");
                assert_eq!(manager.request(&route, members.clone()).await.0, expected, "{route}");
            }
            assert_eq!(manager.request(&format!("DELETE {groups}/{name}"), Value::Null).await.0, 403);
            root.request_ok(&format!("{next} {groups}/{name}/delegation"), json!({})).await;
        }
    }
}

#[tokio::test]
async fn run_time_settings_follow_a_rename_and_drop_a_removed_account() {
    let (server, root, manager) = start("", "user-manager").await;
    let access = &server.endpoints;
    run_ctl(access, &format!("rule add trusted allow --senders {ANN} --notify {ANN}")).await;
    run_ctl(access, &format!("setting set modules.muc.creators {ANN}")).await;
    manager.request_ok(&format!("POST /users/{ANN}/rename"), json!({ "new_name": "anna" })).await;
    let rule = root.get("/rules/trusted").await;
    let anna = "anna@vesta.example";
    assert_eq!([&rule["senders"], &rule["notify"]], [&json!([anna]); 2]);
    assert!(run_ctl(access, "--json setting list").await.contains(anna));

    assert_eq!(manager.request(&format!("PUT /users/{anna}/password"), json!({ "password": PASSWORD })).await.0, 403);
    root.request_ok(&format!("DELETE /users/{anna}"), Value::Null).await;
    let rule = root.get("/rules/trusted").await;
    assert_eq!([&rule["enabled"], &rule["notify"]], [&json!(false), &json!([])]);
    for account in [ANN, anna] {
        assert!(!run_ctl(access, "--json setting list").await.contains(account));
        manager.request_ok("POST /users", json!({ "account": account, "password": PASSWORD })).await;
    }
}

#[tokio::test]
async fn only_an_administrator_reassigns_a_name_that_the_file_lists() {
    let (_server, root, back_end) = start(&format!("modules.muc.creators = ['{ANN}']"), "back-end").await;
    back_end.request_ok(&format!("DELETE /users/{ANN}"), Value::Null).await;
    let user = json!({ "account": ANN, "password": PASSWORD });
    assert_eq!(back_end.request("POST /users", user.clone()).await.0, 403);
    root.request_ok("POST /users", user).await;
}
