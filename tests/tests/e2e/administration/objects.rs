//! Tests that API objects round-trip, that lists can be searched and sorted, and that every front end runs the same
//! command.

use reqwest::StatusCode;
use serde_json::{Value, json};
use vesta_tests::deployment::{Cluster, DOMAIN, SingleServer};
use vesta_tests::process::run_vesta;

use super::{ApiClient, server_options, start_with_api};

/// Returns `object` with only the keys that `fields` also has.
fn select_fields(object: &Value, fields: &Value) -> Value {
    fields.as_object().expect("an object").keys().map(|name| (name.clone(), object[name].clone())).collect()
}

#[tokio::test]
async fn objects_round_trip_and_patch_changes_only_the_given_fields() {
    let (_single, api) = start_with_api("").await;
    let romeo = format!("romeo@{DOMAIN}");
    let room = format!("garden@rooms.{DOMAIN}");
    let groups = format!("/domains/{DOMAIN}/groups");
    let nodes = format!("/domains/{DOMAIN}/nodes");
    let new_room = json!({
        "room": room, "owner": [romeo], "title": "Garden", "subject": "Roses", "members_only": true, "archived": true,
        "logging_notice": false, "occupants_max": 30, "presence_of": ["moderator"],
    });
    for (create, path, fields, change) in [
        (
            "POST /users".into(),
            format!("/users/{romeo}"),
            json!({ "account": romeo, "name": "Romeo", "email": "r@verona.example" }),
            json!({ "name": "Montague" }),
        ),
        (
            format!("PUT /roles/{romeo}"),
            format!("/roles/{romeo}"),
            json!({ "role": "viewer", "domain": DOMAIN }),
            json!({ "role": "operator" }),
        ),
        (
            format!("POST {groups}"),
            format!("{groups}/Sales"),
            json!({ "name": "Sales", "label": "Our sales" }),
            json!({ "hidden": true, "shared_with": "nobody" }),
        ),
        ("POST /rooms".into(), format!("/rooms/{room}"), new_room, json!({ "title": "", "public": false })),
        (
            format!("POST /domains/{DOMAIN}/bookmarks"),
            format!("/domains/{DOMAIN}/bookmarks/Garden"),
            json!({ "name": "Garden", "target": room, "autojoin": true, "groups": ["Sales"], "accounts": [romeo] }),
            json!({ "nickname": "full-name", "groups": [] }),
        ),
        (
            format!("POST {nodes}"),
            format!("{nodes}/news"),
            json!({ "node": "news", "title": "News", "max_items": "7" }),
            json!({ "access_model": "whitelist" }),
        ),
        (
            "POST /rules".into(),
            "/rules/quiet".into(),
            json!({ "name": "quiet", "action": "drop", "pattern": "!!!", "text": "", "enabled": false }),
            json!({ "action": "reject" }),
        ),
        (
            "POST /webhooks".into(),
            "/webhooks/crm".into(),
            json!({ "name": "crm", "url": "https://crm.example/", "events": ["report"] }),
            json!({ "include_body": true }),
        ),
    ] {
        let mut input = fields.clone();
        if path.starts_with("/users") {
            input["password"] = "wherefore art thou".into();
        }
        assert_eq!(select_fields(&api.request_ok(&create, input).await, &fields), fields, "{create}");
        let mut object = api.get(&path).await;
        assert_eq!(select_fields(&object, &fields), fields, "{path}");

        api.request_ok(&format!("PATCH {path}"), object.clone()).await;
        assert_eq!(api.get(&path).await, object, "{path}");

        let answer = api.request_ok(&format!("PATCH {path}"), change.clone()).await;
        api.request_ok(&format!("PATCH {path}"), answer.clone()).await;
        object.as_object_mut().expect("an object").extend(change.as_object().cloned().expect("an object"));
        assert_eq!((select_fields(&answer, &object), api.get(&path).await), (object.clone(), object), "{path}");

        assert_eq!(api.request(&format!("PATCH {path}"), json!({ "titel": "x" })).await.0, StatusCode::BAD_REQUEST);
        assert_eq!(api.request(&format!("GET {path}x"), Value::Null).await.0, StatusCode::NOT_FOUND, "{path}");
    }
    assert_eq!(api.request_ok(&format!("PATCH /roles/{romeo}"), json!({ "domain": "" })).await["domain"], Value::Null);
    assert_eq!(api.request("PATCH /rules/quiet", json!({ "name": "loud" })).await.0, StatusCode::BAD_REQUEST);
    assert_eq!(api.request_ok("POST /domains", json!({ "name": "new.example" })).await["source"], "database");
    let added = json!({ "name": "new.example", "source": "database", "state": "active", "isolated": false });
    assert_eq!(api.get("/domains/new.example").await, added);
}

async fn check_list_routes(api: &ApiClient) {
    let owner = format!("anna@{DOMAIN}");
    for name in ["hannah", "anna", "joann_a", "bob"] {
        api.request_ok(
            "POST /users",
            json!({ "account": format!("{name}@{DOMAIN}"), "password": "wherefore art thou" }),
        )
        .await;
        api.request_ok("POST /rooms", json!({ "room": format!("{name}@rooms.{DOMAIN}"), "owner": [owner] })).await;
        api.request_ok(&format!("POST /domains/{DOMAIN}/groups"), json!({ "name": name })).await;
        api.request_ok(&format!("POST /domains/{DOMAIN}/nodes"), json!({ "node": name })).await;
        // The lists must merge the catalogs' entries with newer rooms and nodes.
        if name == "joann_a" {
            api.request_ok("POST /cluster/jobs/muc/run", json!({})).await;
            api.request_ok("POST /cluster/jobs/pubsub/run", json!({})).await;
        }
    }
    let names = async |path: String, field: &str| {
        Vec::from_iter(
            api.get_field_values(&path, field)
                .await
                .iter()
                .map(|it| it.split('@').next().unwrap_or_default().to_owned()),
        )
    };
    for (path, field) in [
        (format!("/users?domain={DOMAIN}"), "account"),
        (format!("/rooms?domain={DOMAIN}"), "room"),
        (format!("/domains/{DOMAIN}/groups?limit=50"), "name"),
        (format!("/domains/{DOMAIN}/nodes?limit=50"), "node"),
    ] {
        assert_eq!(names(format!("{path}&search=ANN"), field).await, ["anna", "hannah", "joann_a"], "{path}");
        assert_eq!(names(format!("{path}&search=n_"), field).await, ["joann_a"], "{path}");
        assert_eq!(names(format!("{path}&search=example"), field).await, [""; 0], "{path}");
        assert_eq!(api.get(&format!("{path}&limit=1")).await["total"], 4, "{path}");
        let sorted = format!("{path}&sort={field}&descending=true&limit=3");
        assert_eq!(names(sorted.clone(), field).await, ["joann_a", "hannah", "bob"], "{path}");
        let next = api.get(&sorted).await["next"].take();
        assert_eq!(
            names(format!("{sorted}&cursor={}", next.as_str().expect("a cursor")), field).await,
            ["anna"],
            "{path}"
        );
        assert_eq!(api.request(&format!("GET {path}&sort=size"), Value::Null).await.0, StatusCode::BAD_REQUEST);
    }
    api.request_ok(&format!("PATCH /users/hannah@{DOMAIN}"), json!({ "locked": true })).await;
    assert_eq!(
        names(format!("/users?domain={DOMAIN}&sort=status&descending=true&limit=1"), "account").await,
        ["hannah"]
    );
    assert_eq!(api.get(&format!("/users?domain={DOMAIN}&locked=true")).await["total"], 1);
}

#[tokio::test]
async fn lists_support_totals_sorting_and_search_on_sqlite() {
    let single = SingleServer::start_with(&server_options("")).await;
    check_list_routes(&ApiClient::new(&single.process, &single.endpoints, "administrator").await).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn lists_support_totals_sorting_and_search_on_postgres() {
    let cluster = Cluster::start_with(&server_options("")).await;
    check_list_routes(&ApiClient::new(&cluster.routers[0].process, &cluster.endpoints, "administrator").await).await;
}

#[tokio::test]
async fn ctl_runs_the_same_command_with_and_without_json() {
    let single = SingleServer::start_with(&server_options("modules.invitations.accounts = 'administrators'")).await;
    let access = &single.endpoints;
    let data = single.endpoints.admin_data_directory.to_str().expect("a path");
    let ctl = async |line: &str| access.run_ctl_with_retry(&Vec::from_iter(line.split(' ')), "").await;
    let api = ApiClient::new(&single.process, access, "administrator").await;
    for (name, json) in [("plain", ""), ("json", "--json ")] {
        for (command, line) in [
            ("group.create", format!("group create {DOMAIN} {name}")),
            ("room.create", format!("room create {name}@rooms.{DOMAIN} --owner romeo@{DOMAIN}")),
            ("room.configure", format!("room configure {name}@rooms.{DOMAIN} roomname=Garden")),
            ("pubsub.create", format!("pubsub create pubsub.{DOMAIN} {name}")),
            ("invite.create", format!("invite create {DOMAIN}")),
        ] {
            ctl(&format!("{json}{line}")).await;
            assert_eq!(api.get_field_values("/audit?limit=1", "command").await, [command]);
        }
    }
    for domain in [DOMAIN.into(), format!("rooms.{DOMAIN}")] {
        assert_eq!(
            ctl(&format!("room list {domain}")).await,
            format!("json@rooms.{DOMAIN}\tGarden\nplain@rooms.{DOMAIN}\tGarden\n")
        );
    }

    let room = format!("secret@rooms.{DOMAIN}");
    let owner = format!("romeo@{DOMAIN}");
    let refused =
        run_vesta(&["ctl", "--data", data, "room", "create", &room, "--owner", &owner, "membersOnly=1"], "").await;
    assert!(refused.stderr.contains("there is no setting \"membersOnly\""), "{}", refused.stderr);
    let misspelt = json!({ "room": room, "owner": [owner], "settings": ["membersOnly=1"] });
    assert_eq!(api.request("POST /rooms", misspelt).await.0, StatusCode::BAD_REQUEST);
    assert_eq!(api.request(&format!("GET /rooms/{room}"), Value::Null).await.0, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_refused_request_changes_no_room_and_reveals_no_password() {
    let (single, api) = start_with_api("").await;
    let room = format!("garden@rooms.{DOMAIN}");
    let owner = [format!("romeo@{DOMAIN}")];
    let long = "x".repeat(20_000);
    let is_refused = async |route: &str, body| api.request(route, body).await.0.is_client_error();
    for (name, value) in [("subject", json!(long)), ("persistent", json!(false))] {
        assert!(is_refused("POST /rooms", json!({ "room": room, "owner": owner, name: value })).await);
    }
    let new = json!({ "room": room, "owner": owner, "title": "Orchard", "settings": ["roomname=Garden"], "password": "nightingale" });
    assert_eq!(api.request_ok("POST /rooms", new).await["title"], "Garden");
    let path = format!("/rooms/{room}");
    let before = api.get(&format!("/rooms/{room}")).await;
    for change in [json!({ "title": "New", "subject": long }), json!({ "title": long, "subject": "New" })] {
        assert!(is_refused(&format!("PATCH {path}"), change).await);
    }
    for line in ["roomsecret nightingale", "ROOMSECRET=nightingale"] {
        assert!(is_refused(&format!("PATCH {path}/settings"), json!({ "settings": [line] })).await);
    }
    assert_eq!(api.get(&path).await, before);
    assert!(is_refused(&format!("GET {path}/settings?with_password=true"), Value::Null).await);
    assert!(!api.get("/audit").await.to_string().contains("nightingale"));
    assert!(single.endpoints.run_ctl_with_retry(&["room", "show", &room], "").await.contains("roomsecret=nightingale"));
}
