//! Tests gRPC plug-ins written in Python.

use vesta_tests::deployment::{Cluster, DOMAIN, PASSWORD, SingleServer, free_address};
use vesta_tests::player::TestClient;

use super::{online_users, start_python};
use crate::federation::user::{User, to_xml};
use crate::fixtures::{account_jid, ctl_json, run_ctl, start_server, wait_until};
use crate::login::{login_outcome, user_config};

/// Sends `word` repeatedly until the recipient receives it as `expected`.
async fn send_until_received_as(from: &User, to: &mut User, word: &str, expected: &str) {
    wait_until(expected, async || {
        from.send(format!("<message to='{}' type='chat' id='probe'><body>{word}</body></message>", to.full_jid));
        to_xml(&to.expect_stanza(&["id='probe'"]).await).contains(&format!("<body>{expected}</body>"))
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, grpcio: tests/run --ci"]
async fn the_word_filter_is_added_disabled_and_removed_on_all_routers() {
    let cluster = Cluster::start().await;
    let listen = free_address(None).to_string();
    let _filter =
        start_python("docs/developers/word_filter.py", &[&listen, "plague"], &cluster.directory().join("filter.log"))
            .await;
    let access = &cluster.endpoints;
    let [mut romeo, senders @ ..] = online_users(&cluster.endpoints, ["romeo", "a", "b", "c", "d", "e", "f"]).await;
    for (command, expected) in [
        (format!("add words http://{listen} --kinds message --timeout 10s"), "a ***!"),
        ("disable words".into(), "a Plague!"),
        ("enable words".into(), "a ***!"),
        ("remove words".into(), "a Plague!"),
    ] {
        run_ctl(access, &format!("plugin {command}")).await;
        for sender in &senders {
            send_until_received_as(sender, &mut romeo, "a Plague!", expected).await;
        }
        if command.starts_with("enable") {
            let listed = &ctl_json(access, "plugin list").await["items"][0];
            assert!(listed["status"] == "working" && listed["calls"].as_u64() >= Some(12), "{listed}");
            (0..200).for_each(|number| senders[0].send_chat(&romeo.bare_jid, &format!("n{number}")));
            for number in 0..200 {
                assert_eq!(romeo.expect_stanza(&["<body>n"]).await.attribute("id"), Some(&*format!("n{number}")));
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs grpcio: tests/run --ci"]
async fn events_are_queued_until_the_plug_in_connects() {
    let single = SingleServer::start().await;
    let listen = free_address(None).to_string();
    run_ctl(&single.endpoints, &format!("plugin add probe http://{listen} --events login")).await;
    let [mut early] = online_users(&single.endpoints, ["early"]).await;
    let _probe =
        start_python("tests/support/clients/plugins/probe.py", &[&listen], &single.directory().join("probe.log")).await;
    early.expect_stanza(&[">saw login<"]).await;
}

#[tokio::test]
#[ignore = "needs grpcio: tests/run --ci"]
async fn plugin_can_filter_stanzas_answer_requests_authenticate_and_send() {
    let directory = tempfile::tempdir().unwrap();
    let listen = free_address(None).to_string();
    let mut probe =
        start_python("tests/support/clients/plugins/probe.py", &[&listen], &directory.path().join("probe.log")).await;
    let single = start_server("authentication.providers = ['plugin', 'internal']").await;
    let access = &single.endpoints;
    let juliet_address = account_jid("juliet");
    let fields = format!(
        "probe http://{listen} --kinds chat --recipients {juliet_address} --namespaces urn:example:oracle --events login --authenticates"
    );
    let arguments = format!("plugin add {fields} --timeout 10s --secret");
    access.run_ctl_with_retry(&Vec::from_iter(arguments.split(' ')), "hush\n").await;
    let mut users = Vec::new();
    for name in ["romeo", "juliet", "nurse"] {
        access.add_user(&account_jid(name)).await;
        users.push(User::new_online(user_config(access, name, PASSWORD)).await);
    }
    let [romeo, juliet, nurse] = &mut users[..] else { unreachable!() };
    nurse.expect_stanza(&[&format!("from='{DOMAIN}'"), ">saw login<"]).await;
    assert_eq!(login_outcome(&user_config(access, "guest", "sesame")).await, "PLAIN");
    assert_eq!(login_outcome(&user_config(access, "guest", "barley")).await, "not-authorized");

    assert!(
        romeo
            .send_iq("type='get'", "<query xmlns='urn:example:oracle'/>")
            .await
            .contains(&format!(">{}<", romeo.full_jid))
    );
    assert!(
        romeo
            .send_iq(&format!("type='set' to='{DOMAIN}'"), "<query xmlns='urn:example:oracle'/>")
            .await
            .contains("<not-allowed")
    );
    let features = romeo
        .send_iq(&format!("type='get' to='{DOMAIN}'"), "<query xmlns='http://jabber.org/protocol/disco#info'/>")
        .await;
    assert!(features.contains("urn:example:oracle"));

    ["slow", "drop", "reject", "rewrite", "garbage"].iter().for_each(|body| romeo.send_chat(&juliet.bare_jid, body));
    romeo.send_chat(&nurse.bare_jid, "unselected");
    nurse.expect_stanza(&[">unselected<"]).await;
    nurse.send_chat(&juliet.bare_jid, "overtaking");
    for expected in [">overtaking<", ">slow<", ">rewritten</body><x xmlns='urn:x'/>", ">garbage<"] {
        let message = loop {
            match to_xml(&juliet.expect_stanza(&["<message"]).await) {
                message if message.contains(">saw login<") => {}
                message => break message,
            }
        };
        assert!(message.contains(expected) && !message.contains("a@b"), "{message}");
    }
    romeo.expect_stanza(&["id='reject'", "<forbidden", "No &lt;way"]).await;

    // The plug-in's recipient filter also matches private messages that a room forwards to Juliet.
    let room = format!("ball@rooms.{DOMAIN}");
    run_ctl(access, &format!("room create {room} --owner {juliet_address}")).await;
    for (user, nick) in [(&mut *juliet, "J"), (&mut *romeo, "R")] {
        user.send(format!("<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
        user.expect_stanza(&["<subject"]).await;
    }
    romeo.send_chat(&format!("{room}/J"), "whom");
    juliet.expect_stanza(&[&format!("<body>{}</body>", juliet.bare_jid)]).await;

    // A stanza that is still at the plug-in is delivered even if its sender closes the stream.
    let mut short_session = TestClient::new_logged_in("brief", user_config(access, "nurse", PASSWORD)).await;
    short_session
        .send(&format!(
            "<message to='{juliet_address}' type='chat' id='last'><body>slow</body></message></stream:stream>"
        ))
        .await;
    juliet.expect_stanza(&["id='last'"]).await;

    run_ctl(access, &format!("plugin set {fields} --timeout 1s --on-failure closed")).await;
    ["slow", "quick"].iter().for_each(|body| romeo.send_chat(&juliet.bare_jid, body));
    romeo.expect_stanza(&["id='slow'", "type='wait'", "<internal-server-error"]).await;
    juliet.expect_stanza(&[">quick<"]).await;
    probe.kill().await;
    romeo.send_chat(&juliet.bare_jid, "closed");
    romeo.expect_stanza(&["id='closed'", "<internal-server-error"]).await;
    assert_eq!(ctl_json(access, "plugin list").await["items"][0]["status"], "failing");
    assert_eq!(login_outcome(&user_config(access, "guest", "sesame")).await, "temporary-auth-failure");
    run_ctl(access, &format!("plugin set {fields}")).await;
    send_until_received_as(romeo, juliet, "reject", "reject").await;
    assert!(!run_ctl(access, "audit list").await.contains("hush"));
}
