//! Tests pubsub, push, calls, groups and invitations in real deployments, with their `vesta ctl` commands.

use std::collections::BTreeSet;

use tokio::process::Command;
use vesta_client::xmpp::{Element, ns};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, PASSWORD, SingleServer, free_address};
use vesta_tests::player::TestClient;
use vesta_tests::postgres;
use vesta_tests::process::system_program;

use crate::fixtures::{new_user, start_program, start_server, to_xml, wait_for_listener, wait_until};

const PUBSUB_SERVICE: &str = "pubsub.vesta.example";

async fn log_in(access: &Endpoints, name: &str, manager: usize) -> TestClient {
    TestClient::new_online(name, access.client_config(&format!("{name}@{DOMAIN}/pc"), manager)).await
}

/// Waits for a stanza that contains all of these words.
async fn expect_stanza(player: &mut TestClient, words: &str) -> Element {
    player.wait_for(words, |it| words.split(' ').all(|word| to_xml(it).contains(word))).await
}

async fn send_pubsub_iq(player: &mut TestClient, kind: &str, request: &str) -> Element {
    player
        .send_iq(
            &format!("type='{kind}' to='{PUBSUB_SERVICE}'"),
            &format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB),
        )
        .await
}

fn publish_xml(node: usize, id: usize) -> String {
    format!("<publish node='n{node}'><item id='{id}'><entry xmlns='urn:example'/></item></publish>")
}

#[track_caller]
fn assert_result(answer: &Element) {
    assert_eq!(answer.attribute("type"), Some("result"), "{}", to_xml(answer));
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn acknowledged_items_and_subscriptions_survive_the_kill_of_a_leader() {
    /// Enough pubsub nodes that every router leads the shard of at least one.
    const PUBSUB_NODE_COUNT: usize = 16;
    const ITEM_COUNT: usize = 30 * PUBSUB_NODE_COUNT;
    let mut cluster = Cluster::start().await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 0).await;
    let mut romeo = new_user(&cluster.endpoints, "romeo", 1).await;
    for node in 0..PUBSUB_NODE_COUNT {
        assert_result(&send_pubsub_iq(&mut juliet, "set", &format!("<create node='n{node}'/>")).await);
        assert_result(
            &send_pubsub_iq(&mut romeo, "set", &format!("<subscribe node='n{node}' jid='romeo@{DOMAIN}'/>")).await,
        );
    }
    let request = |id| {
        format!(
            "<iq type='set' to='{PUBSUB_SERVICE}' id='{id}'><pubsub xmlns='{}'>{}</pubsub></iq>",
            ns::PUBSUB,
            publish_xml(id % PUBSUB_NODE_COUNT, id)
        )
    };
    juliet.send(&(0..ITEM_COUNT).map(request).collect::<String>()).await;
    let mut acknowledged = BTreeSet::new();
    while acknowledged.len() < ITEM_COUNT {
        let answer = juliet.wait_for("a response", |it| it.name() == "iq").await;
        assert_result(&answer);
        if acknowledged.insert(answer.attribute("id").unwrap().to_owned()) && acknowledged.len() == ITEM_COUNT / 4 {
            cluster.routers[1].process.kill().await;
        }
    }
    let mut stored = Vec::new();
    for node in 0..PUBSUB_NODE_COUNT {
        let answer = send_pubsub_iq(&mut juliet, "get", &format!("<items node='n{node}'/>")).await;
        let items = answer.children().flat_map(Element::children).flat_map(Element::children);
        stored.extend(items.filter_map(|item| item.attribute("id").map(str::to_owned)));
        assert_result(&send_pubsub_iq(&mut juliet, "set", &publish_xml(node, ITEM_COUNT)).await);
        expect_stanza(&mut romeo, &format!("node='n{node}' id='{ITEM_COUNT}'")).await;
    }
    stored.sort();
    assert_eq!(stored, Vec::from_iter(acknowledged));
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn detached_session_is_notified_of_a_room_message_and_a_call() {
    let cluster = Cluster::start().await;
    let access = &cluster.endpoints;
    let mut juliet = new_user(access, "juliet", 0).await;
    let mut romeo = new_user(access, "romeo", 1).await;
    let mut app = new_user(access, "app", 1).await;
    assert_result(
        &juliet
            .send_iq("type='set'", &format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='phone'/>", app.address()))
            .await,
    );
    for player in [&mut romeo, &mut juliet] {
        player
            .send(&format!("<presence to='ball@rooms.{DOMAIN}/{}'><x xmlns='{}'/></presence>", player.name, ns::MUC))
            .await;
        expect_stanza(player, "<subject").await;
        let open = format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'/></query>", ns::MUC_OWNER);
        player.send_iq(&format!("type='set' to='ball@rooms.{DOMAIN}'"), &open).await;
    }
    juliet.send(&format!("<enable xmlns='{}' resume='true'/>", ns::STREAM_MANAGEMENT)).await;
    expect_stanza(&mut juliet, "<enabled").await;
    juliet.drop_connection();
    romeo.send(&format!("<message type='groupchat' to='ball@rooms.{DOMAIN}'><body>Dance</body></message>")).await;
    expect_stanza(&mut app, "node='phone' <notification").await;
    let mut desktop =
        TestClient::new_online("desktop", access.client_config(&format!("juliet@{DOMAIN}/desktop"), 1)).await;
    romeo
        .send(&format!(
            "<message type='chat' to='juliet@{DOMAIN}'><propose xmlns='urn:xmpp:jingle-message:0' id='call'/></message>"
        ))
        .await;
    expect_stanza(&mut desktop, "<propose").await;
    expect_stanza(&mut app, "node='phone' <notification").await;
}

#[tokio::test]
#[ignore = "needs coturn: tests/run --ci"]
async fn coturn_accepts_the_credentials_and_refuses_others() {
    let directory = tempfile::tempdir().unwrap();
    let turn = free_address(None);
    let host = turn.ip().to_string();
    let port = turn.port().to_string();
    let path = |name| directory.path().join(name).display().to_string();
    std::fs::write(path("secret"), "shared secret\r\n").unwrap();
    let arguments = [
        "-n",
        "--no-cli",
        "--no-tls",
        "--no-dtls",
        "--allow-loopback-peers",
        "--use-auth-secret",
        "--static-auth-secret=shared secret",
    ];
    let listen_arguments = [
        "-r",
        DOMAIN,
        "-L",
        &host,
        "-E",
        &host,
        "-p",
        &port,
        "-l",
        "stdout",
        "--pidfile",
        &path("pid"),
        "-b",
        &path("db"),
    ];
    let _coturn = start_program(
        "coturn",
        &system_program("turnserver"),
        &[&arguments[..], &listen_arguments].concat(),
        &directory.path().join("log"),
    );
    wait_for_listener("coturn", turn).await;
    let config =
        format!("modules.external_services = {{ services = ['turn:{turn}'], secret_file = '{}' }}", path("secret"));
    let single = start_server(&config).await;
    let answer = new_user(&single.endpoints, "juliet", 0)
        .await
        .send_iq(&format!("type='get' to='{DOMAIN}'"), "<services xmlns='urn:xmpp:extdisco:2'/>")
        .await;
    let service = answer.children().flat_map(Element::children).next().unwrap();
    let [username, password, port, host] =
        ["username", "password", "port", "host"].map(|name| service.attribute(name).unwrap());
    for (password, is_accepted) in [(password, true), ("wrong", false)] {
        let mut client = Command::new("turnutils_uclient");
        let output = client
            .args(["-y", "-c", "-n", "2", "-u", username, "-w", password, "-p", port, host])
            .kill_on_drop(true)
            .output()
            .await
            .unwrap();
        assert_eq!(output.status.success(), is_accepted, "{output:?}");
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn group_of_5000_takes_effect_on_all_nodes_without_roster_rows() {
    let database = postgres::create_database().await;
    let cluster = Cluster::start_on_database(&Options::default(), &database).await;
    let access = &cluster.endpoints;
    let mut juliet = new_user(access, "juliet", 0).await;
    let mut romeo = new_user(access, "romeo", 1).await;
    let copies = format!(
        "INSERT INTO accounts SELECT (jsonb_populate_record(a, jsonb_build_object('account', 'u' || n || '@{DOMAIN}'))).* FROM accounts a, generate_series(1, 4998) n WHERE account = 'juliet@{DOMAIN}'"
    );
    postgres::execute_sql(&database, &copies).await;
    let group = async |verb, rest: &[&str], input: &str| {
        access.run_ctl_with_retry(&[&["group", verb, DOMAIN, "All <staff>"], rest].concat(), input).await
    };
    group("create", &[], "").await;
    let file: String = (1..=4_998).map(|number| format!("u{number}\r\n")).collect();
    assert!(group("add", &["juliet", "--file", "-"], &format!("\u{feff}# Staff\r\n{file}")).await.contains("4999"));
    group("add", &["romeo"], "").await;
    expect_stanza(&mut juliet, "<presence from='romeo@").await;
    expect_stanza(&mut romeo, "<presence from='juliet@").await;
    let roster = romeo.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
    assert_eq!(roster.children().flat_map(Element::children).count(), 4_999);
    assert_eq!(postgres::execute_sql(&database, "SELECT count(*) FROM roster_items").await, "0");
    romeo.close_stream().await;
    expect_stanza(&mut juliet, "unavailable from='romeo@").await;
    let mut romeo = log_in(access, "romeo", 0).await;
    expect_stanza(&mut juliet, "<presence from='romeo@").await;
    romeo.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
    group("remove", &["juliet"], "").await;
    expect_stanza(&mut romeo, "'remove' juliet@").await;
    expect_stanza(&mut juliet, "unavailable from='romeo@").await;
    assert_eq!(access.run_ctl_with_retry(&["group", "list", DOMAIN], "").await, "All <staff>\n");
    group("delete", &[], "").await;
    assert!(access.run_ctl(&["group", "show", DOMAIN, "All <staff>"], "").await.stderr.contains("there is no group"));
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn public_group_and_its_room_follow_changes_on_all_routers_and_after_a_failover() {
    const ROOM: &str = "desk@rooms.vesta.example";
    let mut cluster = Cluster::start().await;
    let access = cluster.endpoints.clone();
    let ctl = async |line: String| access.run_ctl_with_retry(&Vec::from_iter(line.split(' ')), "").await;
    let mut juliet = new_user(&access, "juliet", 0).await;
    let mut viewers = Vec::new();
    for number in 0..8 {
        let mut viewer = new_user(&access, &format!("viewer{number}"), number % 2).await;
        viewer.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
        viewers.push(viewer);
    }
    ctl(format!("group create {DOMAIN} Desk --shared-with everybody")).await;
    ctl(format!("room create {ROOM} --owner viewer0@{DOMAIN} membersonly=1")).await;
    ctl(format!("room group-affiliation {ROOM} Desk member")).await;
    for router in [1, 2] {
        ctl(format!("group add {DOMAIN} Desk juliet")).await;
        juliet.send(&format!("<presence to='{ROOM}/juliet'><x xmlns='{}'/></presence>", ns::MUC)).await;
        expect_stanza(&mut juliet, "'member' '110'").await;
        for viewer in &mut viewers {
            expect_stanza(viewer, "'set' juliet@ 'to'").await;
        }
        cluster.routers[router].process.kill().await;
        wait_until("a failover", async || cluster.others_lead_all_shards(router).await).await;
        juliet.send(&format!("<presence><status>round{router}</status></presence>")).await;
        for viewer in &mut viewers {
            expect_stanza(viewer, &format!("from='juliet@ round{router}")).await;
        }
        ctl(format!("group remove {DOMAIN} Desk juliet")).await;
        expect_stanza(&mut juliet, "unavailable '321'").await;
        for viewer in &mut viewers {
            expect_stanza(viewer, "'remove' juliet@").await;
        }
        cluster.routers[router].restart();
        cluster.wait_for_stable_placement().await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn invitation_registers_one_account() {
    let cluster =
        Cluster::start_with(&Options::with_overrides("modules.invitations.accounts = 'administrators'")).await;
    let access = &cluster.endpoints;
    let link = access.run_ctl_with_retry(&["invite", "create", DOMAIN], "").await;
    let preauth = format!(
        "<preauth xmlns='{}' token='{}'/>",
        ns::PREAUTH,
        link.trim().split_once("?register;preauth=").unwrap().1
    );
    for (name, expected) in [("romeo", Some("result")), ("paris", Some("error"))] {
        let mut player = TestClient::new(name, access.client_config(&format!("{name}@{DOMAIN}"), 0));
        player.connect().await;
        player.start_tls().await;
        player.open_stream().await;
        expect_stanza(&mut player, "urn:xmpp:ibr-token:0").await;
        let query = format!(
            "<query xmlns='jabber:iq:register'><username>{name}</username><password>{PASSWORD}</password></query>"
        );
        for request in [&preauth, &query] {
            assert_eq!(player.send_iq("type='set'", request).await.attribute("type"), expected, "{request}");
        }
    }
    log_in(access, "romeo", 1).await;
    access.run_ctl_with_retry(&["invite", "create", &format!("paris@{DOMAIN}")], "").await;
    let list = access.run_ctl_with_retry(&["invite", "list", DOMAIN], "").await;
    assert!(list.lines().count() == 1 && list.contains("paris"), "{list}");
    access.run_ctl_with_retry(&["invite", "revoke", DOMAIN, list.split('\t').next().unwrap()], "").await;
    assert_eq!(access.run_ctl_with_retry(&["invite", "list", DOMAIN], "").await, "");
}

#[tokio::test]
async fn administrator_manages_pubsub_nodes_and_reads_reports() {
    let single = SingleServer::start().await;
    let access = &single.endpoints;
    let mut juliet = new_user(access, "juliet", 0).await;
    let node =
        async |verb, rest: &[&str]| access.run_ctl(&[&["pubsub", verb, PUBSUB_SERVICE, "n1"], rest].concat(), "").await;
    assert!(node("create", &["titel=News"]).await.stderr.contains("no setting \"titel\""));
    node("create", &["title=News", "access_model=whitelist"]).await.expect_success();
    node("affiliation", &[&format!("juliet@{DOMAIN}"), "publisher"]).await.expect_success();
    node("configure", &["max_items=max"]).await.expect_success();
    assert_result(&send_pubsub_iq(&mut juliet, "set", &publish_xml(1, 1)).await);
    let shown = node("show", &[]).await.expect_success();
    assert!(shown.contains("max_items=max") && shown.contains("publisher\tjuliet@"), "{shown}");
    assert_eq!(access.run_ctl_with_retry(&["pubsub", "list", PUBSUB_SERVICE], "").await, "n1\tNews\n");
    node("purge", &[]).await.expect_success();
    assert!(!to_xml(&send_pubsub_iq(&mut juliet, "get", "<items node='n1'/>").await).contains("<entry"));
    node("delete", &[]).await.expect_success();
    assert!(node("show", &[]).await.stderr.contains("there is no node"));

    let report =
        "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>two\nlines</text></report>";
    assert_result(
        &juliet
            .send_iq(
                "type='set'",
                &format!("<block xmlns='urn:xmpp:blocking'><item jid='spam.example'>{report}</item></block>"),
            )
            .await,
    );
    let reports = access.run_ctl_with_retry(&["report", "list", DOMAIN], "").await;
    assert!(reports.contains("\tspam.example\tspam\tjuliet@") && reports.ends_with("two\\nlines\n"), "{reports}");
}
