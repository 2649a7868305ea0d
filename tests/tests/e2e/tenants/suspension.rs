//! Tests that a suspended domain does nothing, and has lost nothing when it is resumed.

use serde_json::Value;
use vesta_tests::deployment::{Cluster, SingleServer};
use vesta_tests::player::TestClient;
use vesta_tests::process::Process;
use vesta_xmpp::ns;

use super::site::{self, ANN, OUTSIDER, ROOM, Site, TENANT, is_error, online, send_chat, try_login, wait_for_id};
use crate::administration::ApiClient;
use crate::fixtures::{ctl_json, open_tls_stream, restart, run_ctl, to_xml, wait_for_text};

/// The tenant's domain, and the services that it announces.
async fn addresses_of_tenant(client: &mut TestClient) -> Vec<String> {
    let query = format!("<query xmlns='{}'/>", ns::DISCO_ITEMS);
    let answer = client.send_iq(&format!("type='get' to='{TENANT}'"), &query).await;
    let items = answer.child(ns::DISCO_ITEMS, "query").expect("items").children();
    let mut addresses = Vec::from_iter(items.filter_map(|item| item.attribute("jid")).map(str::to_owned));
    assert!(addresses.len() >= 4, "{addresses:?}");
    addresses.push(TENANT.into());
    addresses
}

async fn assert_stanzas_are_refused(outsider: &mut TestClient, addresses: &[String]) {
    for address in addresses.iter().map(String::as_str).chain([ANN, ROOM]) {
        let query = format!("<query xmlns='{}'/>", ns::DISCO_INFO);
        let answer = to_xml(&outsider.send_iq(&format!("type='get' to='{address}'"), &query).await);
        assert!(answer.contains("The domain is suspended."), "{address}: {answer}");
    }
    for (kind, to) in [("chat", ANN), ("groupchat", ROOM)] {
        send_chat(outsider, kind, to, kind).await;
        assert!(is_error(&wait_for_id(outsider, kind).await), "{to}");
    }
    assert!(is_error(&site::join(outsider, ROOM, "other").await));
}

/// Asserts that every route of the REST API refuses the token.
async fn assert_token_is_refused(api: &ApiClient, description: &Value) {
    for (path, methods) in description["paths"].as_object().expect("paths") {
        for method in methods.as_object().expect("methods").keys() {
            let route = format!("{} {}", method.to_uppercase(), path.replace(['{', '}'], ""));
            assert_eq!(api.request(&route, Value::Null).await.1["code"], "domain-is-suspended", "{route}");
        }
    }
}

async fn assert_suspension_stops_and_keeps_everything(mut site: Site, router: &Process) {
    let endpoints = &site.endpoints.clone();
    let api = async |grant: &str| ApiClient::new(router, endpoints, grant).await;
    let operator = api("administrator").await;
    let tenant = api(&format!("administrator --domain {TENANT}")).await;
    let back_end = api("back-end").await;
    let show_ann = format!("GET /users/{ANN}");
    let addresses = addresses_of_tenant(&mut site.outsider).await;
    let invitation = site.ctl(&format!("invite create --web {TENANT}")).await;
    let invitation = invitation.split_whitespace().find(|it| it.starts_with("https:")).expect("a link");
    let reset_link = ctl_json(endpoints, &format!("user reset-link {ANN}")).await;
    let pages = [invitation, reset_link["link"].as_str().expect("a link")];
    let suspension = format!("/domains/{TENANT}/suspension");
    assert_eq!(tenant.request(&format!("PUT {suspension}"), Value::Null).await.0, 403);

    operator.request_ok(&format!("PUT {suspension}"), Value::Null).await;
    let stream_error = site.ann.wait_for("the stream error", |it| it.name() == "error").await;
    assert!(to_xml(&stream_error).contains("The domain is suspended."), "{}", to_xml(&stream_error));
    let is_departure =
        |it: &vesta_xmpp::Element| it.attribute("from") == Some(&format!("{ROOM}/ann")) && it.name() == "presence";
    site.outsider.wait_for("Ann to leave the room", is_departure).await;
    let error = try_login(endpoints, ANN).await.expect_err("a refusal");
    assert!(format!("{error:?}").contains("AccountDisabled"), "{error:?}");
    assert_stanzas_are_refused(&mut site.outsider, &addresses).await;
    assert!(!site.can_download_file().await);
    for page in pages {
        assert_ne!(site.page_status(page).await, 200, "{page}");
    }
    assert_token_is_refused(&tenant, &operator.get("/openapi.json").await).await;
    assert_eq!(back_end.request(&show_ann, Value::Null).await.1["code"], "domain-is-suspended");
    // The operator still administers the domain, and other domains work.
    operator.request_ok(&show_ann, Value::Null).await;
    assert_eq!(operator.get(&format!("/users/{ANN}/login-diagnosis")).await["items"][0]["cause"], "domain-suspended");
    assert_eq!(operator.get(&format!("/domains/{TENANT}")).await["state"], "suspended");
    back_end.request_ok(&format!("GET /users/{OUTSIDER}"), Value::Null).await;

    site.ctl(&format!("domain resume {TENANT}")).await;
    let mut ann = online(endpoints, ANN).await;
    site::join(&mut ann, ROOM, "ann").await;
    wait_for_text(&mut ann, "room-secret").await;
    assert!(site::read_node(&mut ann).await.contains("node-secret"));
    assert!(site.can_download_file().await);
    assert!(site.ctl(&format!("user roster {ANN}")).await.contains("both"));
    for page in pages {
        assert_eq!(site.page_status(page).await, 200, "{page}");
    }
    tenant.request_ok(&show_ann, Value::Null).await;
    back_end.request_ok(&show_ann, Value::Null).await;
}

#[tokio::test]
async fn suspension_stops_a_domain_and_loses_nothing() {
    let files = tempfile::tempdir().unwrap();
    let mut server = SingleServer::start_with(&site::options(files.path())).await;
    let site = Site::build(server.endpoints.clone(), &mut server.process).await;
    Box::pin(assert_suspension_stops_and_keeps_everything(site, &server.process)).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn suspension_stops_a_domain_at_all_routers() {
    let files = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with(&site::options(files.path())).await;
    let site = Site::build(cluster.endpoints.clone(), &mut cluster.managers[0].process).await;
    Box::pin(assert_suspension_stops_and_keeps_everything(site, &cluster.routers[1].process)).await;
}

#[tokio::test]
async fn unacknowledged_message_of_a_detached_session_outlasts_a_suspension_and_a_restart() {
    let mut server = SingleServer::start().await;
    let endpoints = &server.endpoints.clone();
    site::add_tenant(endpoints).await;
    endpoints.add_user(OUTSIDER).await;
    let mut outsider = online(endpoints, OUTSIDER).await;
    let mut ann = online(endpoints, ANN).await;
    ann.send(&format!("<enable xmlns='{}' resume='true'/>", ns::STREAM_MANAGEMENT)).await;
    ann.wait_for("stream management", |it| it.name() == "enabled").await;
    send_chat(&mut outsider, "chat", ANN, "in-flight").await;
    wait_for_text(&mut ann, "in-flight").await;
    ann.drop_connection();

    run_ctl(endpoints, &format!("domain suspend {TENANT}")).await;
    assert!(!run_ctl(endpoints, "session list").await.contains(ANN));
    drop(outsider);
    restart(&mut server).await;
    assert!(try_login(endpoints, ANN).await.is_err());
    run_ctl(endpoints, &format!("domain resume {TENANT}")).await;
    let mut ann = TestClient::new_logged_in(ANN, endpoints.client_config(ANN, 0)).await;
    ann.send("<presence/>").await;
    wait_for_text(&mut ann, "in-flight").await;
}

#[tokio::test]
async fn suspended_domain_takes_no_registration() {
    let server = SingleServer::start().await;
    let endpoints = &server.endpoints;
    site::add_tenant(endpoints).await;
    run_ctl(endpoints, &format!("setting set modules.registration.enabled true --domain {TENANT}")).await;
    run_ctl(endpoints, &format!("domain suspend {TENANT}")).await;
    let request =
        format!("<query xmlns='{}'><username>eve</username><password>a long one</password></query>", ns::REGISTER);
    // The connection manager offers registration once it has the setting.
    crate::fixtures::wait_until("the router's refusal", async || {
        let (mut client, features) = open_tls_stream(endpoints.client_config(ANN, 0)).await;
        to_xml(&features).contains("iq-register")
            && to_xml(&client.send_iq("type='set'", &request).await).contains("suspended")
    })
    .await;
    assert!(!run_ctl(endpoints, &format!("user list {TENANT}")).await.contains("eve"));
}
