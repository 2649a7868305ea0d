//! Tests the operator's interfaces to running servers: health checks, metrics and `vesta ctl`.

use std::path::Path;

use tokio::net::unix::pipe;
use vesta_tests::deployment::{Cluster, DOMAIN, SingleServer};
use vesta_tests::http;
use vesta_tests::player::TestClient;
use vesta_tests::process::{Output, run_vesta};
use vesta_xmpp::ns;

use crate::fixtures::{account_jid, assert_stops_cleanly, start_server, wait_until};

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn every_role_serves_health_and_metrics_endpoints() {
    let cluster = Cluster::start().await;
    let single = SingleServer::start().await;
    let nodes =
        cluster.nodes().map(|node| (node.name.as_str(), node.http_address)).chain([("single", single.http_address)]);
    for (name, at) in nodes {
        assert_eq!(http::get(at, "/healthz").await, Some((200, "ok\n".into())), "{name}");
        let (status, ready) = http::get(at, "/readyz").await.expect("an answer");
        assert!(status == 200 && ready.ends_with("ready\n"), "{name}: {ready}");
        let (status, metrics) = http::get(at, "/metrics").await.expect("an answer");
        assert!(status == 200 && metrics.ends_with("# EOF\n"), "{name}: {metrics}");
        let documented = metrics.lines().filter(|line| line.starts_with("# HELP")).count();
        assert!(documented > 5, "{name} shows {documented} metrics");
        assert_eq!(http::get(at, "/nothing").await.map(|(status, _)| status), Some(404), "{name}");
    }
}

/// A hung log collector or a stalled log disk must not block the server.
#[tokio::test]
async fn blocked_log_output_does_not_stall_the_server() {
    let mut single = start_server("telemetry.log = 'debug'").await;
    single.process.kill().await;
    let log = single.directory().join("log");
    std::fs::remove_file(&log).expect("the item exists");
    assert!(std::process::Command::new("mkfifo").arg(&log).status().expect("mkfifo runs").success());
    let pipe = pipe::OpenOptions::new().read_write(true).open_sender(&log).expect("a pipe");
    single.restart().await;
    // Remove the FIFO, because reading it to its end would block forever.
    std::fs::remove_file(&log).expect("the item exists");
    pipe.writable().await.expect("the pipe is writable");
    while pipe.try_write(b"\n").is_ok() {}

    single.endpoints.add_user(&account_jid("romeo")).await;
    let mut romeo = TestClient::new_online("romeo", single.endpoints.client_config(&account_jid("romeo"), 0)).await;
    romeo.ping().await;
    romeo.close_stream().await;
    assert_stops_cleanly(&mut single.process).await;
}

#[tokio::test]
async fn accounts_and_sessions_are_administered_by_ctl() {
    let single = SingleServer::start().await;
    let ctl = &single.endpoints;
    let romeo = account_jid("romeo");
    ctl.add_user(&romeo).await;
    ctl.add_user(&account_jid("juliet")).await;
    let again = ctl.run_ctl(&["user", "add", &romeo], "secret\n").await;
    assert_ne!(again.code, Some(0), "{again:?}");
    assert!(again.stderr.contains("exists"), "{again:?}");
    let list = ctl.run_ctl(&["user", "list", DOMAIN], "").await.expect_success();
    assert_eq!(list, format!("{}\n{romeo}\n", account_jid("juliet")));

    let mut player = TestClient::new_online("romeo", ctl.client_config(&format!("{romeo}/orchard"), 0)).await;
    let sessions = ctl.run_ctl(&["session", "list"], "").await.expect_success();
    assert!(sessions.starts_with(player.address()) && sessions.contains("priority 0"), "{sessions}");
    ctl.run_ctl(&["session", "close", player.address()], "").await.expect_success();
    player.receive_until_closed().await;
    assert_eq!(ctl.run_ctl(&["session", "list"], "").await.expect_success(), "");

    for (arguments, input, code) in [
        (&["user", "add", "no account"][..], "secret\n", 64),
        (&["user", "add", "somebody@vesta.example"], "\n", 64),
        (&["user", "passwd", "nobody@vesta.example"], "secret\n", 1),
        (&["user", "add", "somebody@elsewhere.example"], "secret\n", 1),
    ] {
        let refused = ctl.run_ctl(arguments, input).await;
        assert_eq!(refused.code, Some(code), "{refused:?}");
        assert!(refused.stderr.starts_with("vesta: "), "{refused:?}");
    }
    ctl.run_ctl(&["user", "remove", &romeo], "").await.expect_success();
    assert_eq!(
        ctl.run_ctl(&["user", "list", DOMAIN], "").await.expect_success(),
        format!("{}\n", account_jid("juliet"))
    );
}

#[tokio::test]
async fn rooms_are_administered_by_ctl() {
    let single = SingleServer::start().await;
    let ctl = &single.endpoints;
    let romeo = account_jid("romeo");
    let juliet = account_jid("juliet");
    ctl.add_user(&romeo).await;
    let service = format!("rooms.{DOMAIN}");
    let room = format!("balcony@rooms.{DOMAIN}");
    assert_eq!(ctl.run_ctl(&["room", "list", &service], "").await.expect_success(), "");
    let create = ["room", "create", &room, "--owner", &juliet, "roomname=The balcony", "membersonly=1"];
    ctl.run_ctl(&create, "").await.expect_success();
    assert_eq!(ctl.run_ctl(&["room", "list", &service], "").await.expect_success(), format!("{room}\tThe balcony\n"));
    let again = ctl.run_ctl(&create, "").await;
    assert!(again.code != Some(0) && again.stderr.contains("already exists"), "{again:?}");

    let mut player = TestClient::new_online("romeo", ctl.client_config(&format!("{romeo}/orchard"), 0)).await;
    let join_presence = format!("<presence to='{room}/romeo'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    player.send(&join_presence).await;
    let refused = player.wait_for("the refusal", |it| it.attribute("type") == Some("error")).await;
    assert!(
        refused
            .child(ns::CLIENT, "error")
            .is_some_and(|it| it.child(ns::STANZA_ERRORS, "registration-required").is_some())
    );
    ctl.run_ctl(&["room", "affiliation", &room, &romeo, "member"], "").await.expect_success();
    player.send(&join_presence).await;
    player.wait_for("the subject", |it| it.child(ns::CLIENT, "subject").is_some()).await;

    let shown = ctl.run_ctl(&["room", "show", &room], "").await.expect_success();
    for line in [
        "membersonly=1".to_owned(),
        "roomname=The balcony".into(),
        format!("  participant\tromeo\t{romeo}/orchard"),
        format!("  owner\t{juliet}\t"),
        format!("  member\t{romeo}\t"),
    ] {
        assert!(shown.lines().any(|it| it == line), "{line:?} is not in\n{shown}");
    }
    ctl.run_ctl(&["room", "configure", &room, "roomname=The garden"], "").await.expect_success();
    player.wait_for("the configuration change notice", |it| it.child(ns::MUC_USER, "x").is_some()).await;
    ctl.run_ctl(&["room", "kick", &room, "romeo", "--reason", "It is day"], "").await.expect_success();
    let kicked = player.wait_for("the kick", |it| it.attribute("type") == Some("unavailable")).await;
    assert!(format!("{kicked:?}").contains("It is day"), "{kicked:?}");
    player.send(&join_presence).await;
    player.wait_for("the subject", |it| it.child(ns::CLIENT, "subject").is_some()).await;

    ctl.run_ctl(&["room", "close", &room, "--reason", "Banished"], "").await.expect_success();
    let closed = player.wait_for("the end", |it| it.attribute("type") == Some("unavailable")).await;
    assert!(format!("{closed:?}").contains("Banished"), "{closed:?}");
    assert_eq!(ctl.run_ctl(&["room", "list", &service], "").await.expect_success(), "");
    let missing = ctl.run_ctl(&["room", "show", &room], "").await;
    assert!(missing.code == Some(1) && missing.stderr.starts_with("vesta: "), "{missing:?}");
}

/// Runs `vesta ctl` over the network, with a client certificate.
async fn remote_ctl(cluster: &Cluster, name: &str, router: usize, arguments: &[&str]) -> Output {
    let text = |path: &Path| path.to_str().expect("a plain path").to_owned();
    let ca = text(&cluster.certificates.ca_certificate_path());
    let certificate = text(&cluster.certificates.certificate_path(name));
    let key = text(&cluster.certificates.key_path(name));
    let at = cluster.routers[router].internal_address.expect("routers listen").to_string();
    let options = ["ctl", "--address", &at, "--authority", &ca, "--certificate", &certificate, "--key", &key];
    run_vesta(&[&options, arguments].concat(), "secret\n").await
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn t58_a_cluster_is_administered_over_mutual_tls_by_administrators_alone() {
    let cluster = Cluster::start().await;
    cluster.certificates.issue("administrator", "operator").await;
    remote_ctl(&cluster, "operator", 1, &["user", "add", &account_jid("romeo")]).await.expect_success();
    // Another router gives the same answer.
    let list = remote_ctl(&cluster, "operator", 2, &["user", "list", DOMAIN]).await.expect_success();
    assert_eq!(list, format!("{}\n", account_jid("romeo")));
    let status = remote_ctl(&cluster, "operator", 0, &["cluster", "status"]).await.expect_success();
    for name in ["router-0", "router-1", "router-2", "manager-0", "manager-1", "meta", "shard 0", "database answers"] {
        assert!(status.contains(name), "no {name} in {status}");
    }
    remote_ctl(&cluster, "operator", 1, &["cluster", "size", "3"]).await.expect_success();
    wait_until("another router to know how large the cluster may be", async || {
        let status = remote_ctl(&cluster, "operator", 2, &["cluster", "status"]).await.expect_success();
        status.contains("3 routers of at most 3")
    })
    .await;
    for (size, code) in [("0", 1), ("many", 64)] {
        let refused = remote_ctl(&cluster, "operator", 0, &["cluster", "size", size]).await;
        assert_eq!(refused.code, Some(code), "{refused:?}");
    }
    // A connection manager faces the Internet, so its certificate does not authorize administration.
    for arguments in [&["user", "list", DOMAIN][..], &["user", "add", "tybalt@vesta.example"], &["cluster", "status"]] {
        let refused = remote_ctl(&cluster, "manager-0", 1, arguments).await;
        assert_ne!(refused.code, Some(0), "{refused:?}");
    }
    let list = remote_ctl(&cluster, "operator", 0, &["user", "list", DOMAIN]).await.expect_success();
    assert_eq!(list, format!("{}\n", account_jid("romeo")));
}
