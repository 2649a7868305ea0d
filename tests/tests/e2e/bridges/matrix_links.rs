//! Tests that Matrix links fail and recover alone, follow room upgrades, and obey the homeserver's restrictions.

use serde_json::json;
use vesta_tests::deployment::{DOMAIN, free_address};

use super::synapse::{BRIDGE_USER, Synapse, registration};
use super::{
    ROOM, groupchat_text, start_bridge, start_server_as_in_manual, start_server_with_bridge_config, wait_for_row,
    wait_until_connected, world_writable_directory,
};
use crate::federation::user::to_xml;
use crate::fixtures::{run_ctl, write_file};
use crate::plugins::online_users;

#[tokio::test]
#[ignore = "needs Synapse: tests/run --full bridges"]
async fn manual_works_with_stock_synapse_and_the_link_follows_an_upgrade() {
    let directory = world_writable_directory();
    let address = free_address(None);
    let token = format!(
        "{:?}\nlisten = '{}'",
        write_file(directory.path(), "token", "sixteen bytes or more\n"),
        free_address(None)
    );
    let replacements =
        [("127.0.0.1:8008", &*address.to_string()), ("example.org", "matrix.test"), ("\"matrix-token\"", &token)];
    let single = start_server_as_in_manual("matrix", &replacements).await;
    let registration = registration(single.directory().join("vesta.toml").to_str().unwrap()).await;
    let synapse = Synapse::configure(address, &registration, json!({})).await;
    let _process = synapse.start().await;
    let mut juliet = synapse.register("juliet").await;
    juliet.create_room("garden", "public_chat").await;
    wait_until_connected(&single.endpoints).await;
    let [mut romeo] = online_users(&single.endpoints, ["romeo"]).await;
    romeo.join_room(ROOM, "Romeo").await;
    romeo.send(groupchat_text("old room"));
    let puppet = juliet.wait_for_event(&["old room"]).await["sender"].take();

    juliet.upgrade_room("12").await;
    romeo.send(groupchat_text("new room"));
    juliet.send_text("moved").await;
    romeo.expect_stanza(&[">moved<"]).await;
    juliet.wait_for_event(&["new room"]).await;

    juliet.change_membership("ban", puppet.as_str().unwrap()).await;
    romeo.send(groupchat_text("banished"));
    romeo.expect_stanza(&["was not relayed", "banned"]).await;
    wait_for_row(&single.endpoints, "links", &[("status", "connected"), ("last_error", "banned")]).await;
    juliet.send("send/m.poll.start", json!({ "m.text": [] })).await;
    juliet.wait_for_event(&["m.notice", "@juliet:matrix.test: Your message was not relayed"]).await;
    assert!(!romeo.unmatched_stanzas.iter().any(|it| to_xml(it).contains(">moved<")));
}

#[tokio::test]
#[ignore = "needs Synapse: tests/run --full bridges"]
async fn link_survives_an_unreachable_neighbor_locked_profiles_rate_limits_and_an_offline_upgrade() {
    // Synapse does not federate with loopback addresses, so it answers this socket's alias with HTTP 502.
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free_address(None);
    let listen = free_address(None);
    let unreachable = socket.local_addr().unwrap();
    let keys = format!(
        "url = 'http://{address}'\nserver_name = 'matrix.test'\ntoken = 'sixteen bytes or more'\nlisten = '{listen}'\n\
         links = [{{ room = 'far@rooms.{DOMAIN}', matrix = '#far:{unreachable}' }}, {{ room = '{ROOM}', matrix = '#garden:matrix.test' }}]"
    );
    let (single, file) = start_server_with_bridge_config("matrix", &keys).await;
    let access = &single.endpoints;
    run_ctl(access, &format!("room create far@rooms.{DOMAIN} --owner prince@{DOMAIN}")).await;
    let registration = registration(&file).await.replace("\"rate_limited\": false", "\"rate_limited\": true");
    let settings = json!({ "enable_set_displayname": false, "federation_domain_whitelist": [unreachable] });
    let synapse = Synapse::configure(address, &registration, settings).await;
    let _process = synapse.start().await;
    let mut juliet = synapse.register("juliet").await;
    juliet.create_room("garden", "private_chat").await;
    juliet.change_membership("invite", BRIDGE_USER).await;
    let [mut romeo] = online_users(access, ["romeo"]).await;
    romeo.join_room(ROOM, "Romeo").await;
    let mut bridge = start_bridge("matrix", &file);
    romeo.expect_stanza(&[&format!("from='{ROOM}/matrix'")]).await;
    (1..=12).for_each(|number| romeo.send(groupchat_text(&format!("verse {number}"))));
    juliet.wait_for_event(&["verse 12"]).await;
    juliet.wait_for_event(&["\"displayname\":\"Romeo\""]).await;
    wait_for_row(access, "links", &[("status", "connected"), ("sent", "12"), ("last_error", "limits the rate")]).await;
    wait_for_row(access, "links", &[("remote", "#far"), ("description", "cannot join: HTTP 502")]).await;

    bridge.kill().await;
    juliet.send_text("before the upgrade").await;
    juliet.upgrade_room("12").await;
    juliet.send_text("after the upgrade").await;
    bridge = start_bridge("matrix", &file);
    wait_for_row(access, "links", &[("description", "Invite @_xmpp_bridge")]).await;
    romeo.send(groupchat_text("too early"));
    romeo.expect_stanza(&["was not relayed", "Invite"]).await;
    juliet.change_membership("invite", BRIDGE_USER).await;
    romeo.expect_stanza(&[">before the upgrade<"]).await;
    romeo.expect_stanza(&[">after the upgrade<"]).await;
    romeo.send(groupchat_text("followed"));
    juliet.wait_for_event(&["followed"]).await;

    juliet.change_membership("kick", BRIDGE_USER).await;
    wait_for_row(access, "links", &[("description", "Invite @_xmpp_bridge"), ("sent", "1")]).await;
    juliet.send_text("in private").await;
    wait_for_row(access, "drops", &[("reason", "link_down"), ("dropped", "2")]).await;

    // The bridge now listens elsewhere than its registration says.
    bridge.kill().await;
    let config = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, config.replace(&listen.to_string(), &free_address(None).to_string())).unwrap();
    let _bridge = start_bridge("matrix", &file);
    wait_for_row(access, "list", &[("description", "the homeserver cannot call the bridge")]).await;
}
