//! Tests gRPC plug-ins written in Python.

use vesta_tests::deployment::{Cluster, DOMAIN, Options, PASSWORD, Single, free_address};
use vesta_tests::player::Player;
use vesta_tests::{run, until};

use super::{ctl, online, start_python};
use crate::federation::user::{User, xml};
use crate::fixtures::address;
use crate::login::{ctl_json, login_outcome, user_config};

/// Sends `word` repeatedly until the recipient receives it as `expected`.
async fn send_until_received_as(from: &User, to: &mut User, word: &str, expected: &str) {
    until(expected, async || {
        from.send(format!("<message to='{}' type='chat' id='probe'><body>{word}</body></message>", to.full_jid));
        xml(&to.expect(&["id='probe'"]).await).contains(&format!("<body>{expected}</body>")).then_some(())
    })
    .await;
}

#[test]
fn the_word_filter_is_added_disabled_and_removed_on_all_routers() {
    run(async {
        let (cluster, listen) = (Cluster::start().await, free_address(None).to_string());
        let _filter = start_python(
            "docs/developers/word_filter.py",
            &[&listen, "plague"],
            &cluster.directory().join("filter.log"),
        )
        .await;
        let (access, [mut romeo, senders @ ..]) =
            (&cluster.access, online(&cluster.access, ["romeo", "a", "b", "c", "d", "e", "f"]).await);
        for (command, expected) in [
            (format!("add words http://{listen} --kinds message --timeout 10s"), "a ***!"),
            ("disable words".into(), "a Plague!"),
            ("enable words".into(), "a ***!"),
            ("remove words".into(), "a Plague!"),
        ] {
            ctl(access, &format!("plugin {command}")).await;
            for sender in &senders {
                send_until_received_as(sender, &mut romeo, "a Plague!", expected).await;
            }
            if command.starts_with("enable") {
                let listed = &ctl_json(access, "plugin list").await["items"][0];
                assert!(listed["status"] == "working" && listed["calls"].as_u64() >= Some(12), "{listed}");
                (0..200).for_each(|number| senders[0].chat(&romeo.bare_jid, &format!("n{number}")));
                for number in 0..200 {
                    assert_eq!(romeo.expect(&["<body>n"]).await.attribute("id"), Some(&*format!("n{number}")));
                }
            }
        }
    });
}

#[test]
fn events_are_queued_until_the_plug_in_connects() {
    run(async {
        let (single, listen) = (Single::start().await, free_address(None).to_string());
        ctl(&single.access, &format!("plugin add probe http://{listen} --events login")).await;
        let [mut early] = online(&single.access, ["early"]).await;
        let _probe = start_python("tests/plugins/probe.py", &[&listen], &single.directory().join("probe.log")).await;
        early.expect(&[">saw login<"]).await;
    });
}

#[test]
fn a_plug_in_filters_answers_authenticates_and_sends() {
    run(async {
        let (directory, listen) = (tempfile::tempdir().unwrap(), free_address(None).to_string());
        let mut probe = start_python("tests/plugins/probe.py", &[&listen], &directory.path().join("probe.log")).await;
        let single =
            Single::start_with(&Options::with_overrides("authentication.providers = ['plugin', 'internal']")).await;
        let (access, juliet_address) = (&single.access, address("juliet"));
        let fields = format!(
            "probe http://{listen} --kinds chat --recipients {juliet_address} --namespaces urn:example:oracle --events login --authenticates"
        );
        let arguments = format!("plugin add {fields} --timeout 10s --secret");
        access.ctl_with_retry(&Vec::from_iter(arguments.split(' ')), "hush\n").await;
        let mut users = Vec::new();
        for name in ["romeo", "juliet", "nurse"] {
            access.add_user(&address(name)).await;
            users.push(User::online(user_config(access, name, PASSWORD)).await);
        }
        let [romeo, juliet, nurse] = &mut users[..] else { unreachable!() };
        nurse.expect(&[&format!("from='{DOMAIN}'"), ">saw login<"]).await;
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

        ["slow", "drop", "reject", "rewrite", "garbage"].iter().for_each(|body| romeo.chat(&juliet.bare_jid, body));
        romeo.chat(&nurse.bare_jid, "unselected");
        nurse.expect(&[">unselected<"]).await;
        nurse.chat(&juliet.bare_jid, "overtaking");
        for expected in [">overtaking<", ">slow<", ">rewritten</body><x xmlns='urn:x'/>", ">garbage<"] {
            let message = loop {
                match xml(&juliet.expect(&["<message"]).await) {
                    message if message.contains(">saw login<") => {}
                    message => break message,
                }
            };
            assert!(message.contains(expected) && !message.contains("a@b"), "{message}");
        }
        romeo.expect(&["id='reject'", "<forbidden", "No &lt;way"]).await;

        // The plug-in's recipient filter also matches private messages that a room forwards to Juliet.
        let room = format!("ball@rooms.{DOMAIN}");
        ctl(access, &format!("room create {room} --owner {juliet_address}")).await;
        for (user, nick) in [(&mut *juliet, "J"), (&mut *romeo, "R")] {
            user.send(format!("<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
            user.expect(&["<subject"]).await;
        }
        romeo.chat(&format!("{room}/J"), "whom");
        juliet.expect(&[&format!("<body>{}</body>", juliet.bare_jid)]).await;

        // A stanza that is still at the plug-in is delivered even if its sender closes the stream.
        let mut short_session = Player::logged_in("brief", user_config(access, "nurse", PASSWORD)).await;
        short_session
            .send(&format!(
                "<message to='{juliet_address}' type='chat' id='last'><body>slow</body></message></stream:stream>"
            ))
            .await;
        juliet.expect(&["id='last'"]).await;

        ctl(access, &format!("plugin set {fields} --timeout 1s --on-failure closed")).await;
        ["slow", "quick"].iter().for_each(|body| romeo.chat(&juliet.bare_jid, body));
        romeo.expect(&["id='slow'", "type='wait'", "<internal-server-error"]).await;
        juliet.expect(&[">quick<"]).await;
        probe.kill().await;
        romeo.chat(&juliet.bare_jid, "closed");
        romeo.expect(&["id='closed'", "<internal-server-error"]).await;
        assert_eq!(ctl_json(access, "plugin list").await["items"][0]["status"], "failing");
        assert_eq!(login_outcome(&user_config(access, "guest", "sesame")).await, "temporary-auth-failure");
        ctl(access, &format!("plugin set {fields}")).await;
        send_until_received_as(romeo, juliet, "reject", "reject").await;
        assert!(!ctl(access, "audit list").await.contains("hush"));
    });
}
