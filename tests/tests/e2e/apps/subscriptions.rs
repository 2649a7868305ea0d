//! Tests that room subscriptions (MUC/Sub) survive a crash, and follow their account.

use vesta_tests::deployment::{Endpoints, SingleServer};
use vesta_tests::player::TestClient;
use vesta_tests::process::{run_program, run_vesta};

use crate::fixtures::{account_jid, add_users, run_ctl, start_server, to_xml};

const ROOM: &str = "garden@rooms.vesta.example";

async fn start() -> SingleServer {
    let server = start_server("modules.mucsub.enabled = true").await;
    add_users(&server.endpoints, &["ann", "ben"]).await;
    server
}

async fn log_in(access: &Endpoints, name: &str) -> TestClient {
    TestClient::new_online(name, access.client_config(&account_jid(name), 0)).await
}

async fn assert_refused(access: &Endpoints, command: &str, cause: &str) {
    let output = access.run_ctl(&Vec::from_iter(command.split(' ')), "").await;
    assert!(output.stderr.contains(cause), "{command}: {}{}", output.stdout, output.stderr);
}

#[tokio::test]
async fn subscriptions_keep_a_temporary_room_across_a_crash() {
    let mut server = start().await;
    let request =
        "<subscribe xmlns='urn:xmpp:mucsub:0' nick='Ann'><event node='urn:xmpp:mucsub:nodes:messages'/></subscribe>";
    log_in(&server.endpoints, "ann").await.send_iq(&format!("type='set' to='{ROOM}'"), request).await;
    run_ctl(&server.endpoints, &format!("room subscribe {ROOM} ben@vesta.example")).await;
    server.process.kill().await;
    server.restart().await;

    let access = &server.endpoints;
    assert!(run_ctl(access, "room list vesta.example").await.contains(ROOM));
    let mut ann = log_in(access, "ann").await;
    let mut ben = log_in(access, "ben").await;
    ben.send(&format!("<message type='groupchat' to='{ROOM}'><body>still here</body></message>")).await;
    let event = ann.wait_for("the message", |it| to_xml(it).contains("still here")).await;
    assert_eq!((event.attribute("from"), event.attribute("type")), (Some(ROOM), None));
    assert!(to_xml(&event).contains(&format!("{ROOM}/ben")));

    ben.send(&format!("<message type='chat' to='{ROOM}/Ann'><body>in private</body></message>")).await;
    ann.wait_for("the private message", |it| to_xml(it).contains("in private")).await;
    let mut archived = async || to_xml(&ann.send_iq("type='get'", "<metadata xmlns='urn:xmpp:mam:2'/>").await);
    assert!(archived().await.contains("<start"));
    run_ctl(access, "user erase ben@vesta.example").await;
    assert!(!archived().await.contains("<start"), "the private message is erased");
    let subscribers = run_ctl(access, &format!("room subscribers {ROOM}")).await;
    assert!(subscribers.contains("ann@") && !subscribers.contains("ben"), "{subscribers}");
}

#[tokio::test]
#[ignore = "slow; needs Python: tests/run --full extended"]
async fn slow_subscription_through_a_group_follows_a_rename_and_is_exported() {
    let server = start().await;
    let access = &server.endpoints;
    run_ctl(access, "group create vesta.example Staff").await;
    run_ctl(access, "group add vesta.example Staff ben").await;
    // A rename goes through the addresses in order, so it reaches one room before the group and one after it.
    let rooms = ["0@rooms.vesta.example", "zz@rooms.vesta.example"];
    for room in rooms {
        run_ctl(access, &format!("room create {room} --owner ann@vesta.example membersonly=1")).await;
        let subscribe = format!("room subscribe {room} ben@vesta.example --nick B --events messages");
        assert_refused(access, &subscribe, "Only members").await;
        run_ctl(access, &format!("room group-affiliation {room} Staff member")).await;
        run_ctl(access, &subscribe).await;
    }
    run_ctl(access, "user rename ben@vesta.example bob").await;
    for room in rooms {
        let subscribers = run_ctl(access, &format!("room subscribers {room}")).await;
        assert!(subscribers.contains("bob@") && !subscribers.contains("ben@"), "{room}: {subscribers}");
    }

    let paths = ["data", "vesta.toml", "bob.zip"].map(|name| server.directory().join(name));
    let [data, config, file] = paths.each_ref().map(|path| path.to_str().unwrap());
    run_vesta(&["export", "--data", data, "--config", config, "--account", "bob@vesta.example", file], "")
        .await
        .expect_success();
    let unzip = "import sys, zipfile; print(zipfile.ZipFile(sys.argv[1]).read('elsewhere.xml'))";
    assert_eq!(run_program("python3", &["-c", unzip, file]).await.matches("room-subscription").count(), 2);

    run_ctl(access, "group remove vesta.example Staff bob").await;
    assert!(!run_ctl(access, "user subscriptions bob@vesta.example").await.contains("@rooms"));
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn slow_subscription_commands_name_the_cause_of_a_refusal() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let subscribe = format!("room subscribe {ROOM} ann@vesta.example");
    let is_subscribed = async || run_ctl(access, "user subscriptions ann@vesta.example").await.contains(ROOM);
    access.add_user(&account_jid("ann")).await;
    run_ctl(access, &format!("room create {ROOM} --owner ann@vesta.example")).await;
    assert_refused(access, &subscribe, "modules.mucsub.enabled").await;
    run_ctl(access, "setting set modules.mucsub.enabled true").await;
    assert_refused(access, &format!("{subscribe} --events all"), "is not an event").await;
    assert_refused(access, &subscribe.replace("ann@", "nobody@"), "nobody@").await;
    assert_refused(access, &subscribe.replace("garden@", "missing@"), "missing@").await;
    run_ctl(access, &format!("room configure {ROOM} allow_subscription=0")).await;
    assert_refused(access, &subscribe, "does not allow").await;
    assert!(!is_subscribed().await);
    run_ctl(access, &format!("room update {ROOM} --subscriptions")).await;
    run_ctl(access, &subscribe).await;

    run_ctl(access, "setting set modules.mucsub.enabled false").await;
    assert!(is_subscribed().await);
    run_ctl(access, &format!("room unsubscribe {ROOM} ann@vesta.example")).await;
    assert!(!is_subscribed().await);
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn slow_rules_against_joins_and_invitations_stop_subscriptions() {
    let settings = format!(
        "modules.mucsub.enabled = true\nplugins.rules = [\
         {{ name = 'out', action = 'reject', kinds = ['presence'], senders = ['ben@vesta.example'], recipients = ['{ROOM}'] }},\
         {{ name = 'silent', action = 'reject', senders = ['ann@vesta.example'] }}]"
    );
    let server = start_server(&settings).await;
    let access = &server.endpoints;
    add_users(access, &["ann", "ben", "cat"]).await;
    for (name, attributes, expected) in [
        ("ben", "nick='B'", "policy-violation"),
        ("ann", "nick='A'", "'result'"),
        ("ben", "nick='B'", "policy-violation"),
        ("ann", "nick='C' jid='cat@vesta.example'", "Send an invitation"),
    ] {
        let request = format!("<subscribe xmlns='urn:xmpp:mucsub:0' {attributes}/>");
        let response = log_in(access, name).await.send_iq(&format!("type='set' to='{ROOM}'"), &request).await;
        assert!(to_xml(&response).contains(expected), "{}", to_xml(&response));
    }
    run_ctl(access, &format!("room subscribe {ROOM} ben@vesta.example")).await;
}
