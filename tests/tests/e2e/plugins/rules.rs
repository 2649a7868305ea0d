//! Tests the built-in stanza filter rules of `vesta ctl rule`.

use vesta_client::component::Component;
use vesta_client::stanza;
use vesta_tests::deployment::{DOMAIN, SingleServer, free_address};
use vesta_xmpp::Jid;

use super::online_users;
use crate::federation::components::{COMPONENT_DOMAIN, server_options};
use crate::federation::user::to_xml;
use crate::fixtures::{run_ctl, wait_until};

#[tokio::test]
async fn rule_actions_reject_mask_report_and_accept_are_applied() {
    let listen = free_address(None);
    let single = SingleServer::start_with(&server_options(listen, "")).await;
    let access = &single.endpoints;
    let [mut romeo, mut juliet, mut tybalt, mut prince] =
        online_users(access, ["romeo", "juliet", "tybalt", "prince"]).await;
    for command in [
        format!("group create {DOMAIN} capulets"),
        format!("group add {DOMAIN} capulets tybalt"),
        format!("rule add 1-prince allow --senders {}", prince.bare_jid),
        "rule add 2-oaths mask --pattern pl[a4]gue --kinds message --kinds presence".into(),
        format!("rule add 3-poison report --pattern poison --notify {}", prince.bare_jid),
        format!(
            "rule add 4-feud reject --senders group:capulets@{DOMAIN} --recipients {} --text Peace!",
            romeo.bare_jid
        ),
        format!("rule add 5-friends auto-accept --senders {DOMAIN} --recipients {}", juliet.bare_jid),
    ] {
        run_ctl(access, &command).await;
    }
    for (arguments, cause) in [
        ("x mask", "needs a pattern"),
        ("x drop --pattern (", "unclosed group"),
        ("x drop --kinds mail", "not a kind"),
        ("x drop --senders group:capulet@vesta.example", "group capulet@"),
        ("X! drop", "lower-case"),
    ] {
        let errors =
            access.run_ctl(&Vec::from_iter(["rule", "add"].into_iter().chain(arguments.split(' '))), "").await.stderr;
        assert!(errors.contains(cause), "{errors}");
    }

    romeo.send(format!("<message to='{}' type='chat'><body>A PL4GUE and poison</body></message>", juliet.bare_jid));
    juliet.expect_stanza(&[">A *** and poison<"]).await;
    prince.expect_stanza(&["The rule 3-poison", &romeo.full_jid, "and poison"]).await;
    prince.send_chat(&juliet.bare_jid, "plague");
    juliet.expect_stanza(&[">plague<"]).await;
    juliet.send("<presence><status>plague</status></presence>");
    juliet.expect_stanza(&["<status>***<"]).await;

    wait_until("the group to be read", async || {
        tybalt.send_chat(&romeo.bare_jid, "villain");
        tybalt.send_iq(&format!("type='get' to='{}'", romeo.bare_jid), "<ping xmlns='urn:xmpp:ping'/>").await;
        tybalt.unmatched_stanzas.iter().any(|it| to_xml(it).contains("Peace!"))
    })
    .await;
    tybalt.send_chat(&juliet.bare_jid, "cousin");
    juliet.expect_stanza(&[">cousin<"]).await;

    romeo.send(format!("<presence type='subscribe' to='{}'/>", juliet.bare_jid));
    romeo.expect_stanza(&["type='subscribed'"]).await;
    romeo.expect_stanza(&["<presence", &format!("from='{}'", juliet.full_jid)]).await;

    let component = Component::new(COMPONENT_DOMAIN, "secret", "127.0.0.1", listen.port()).unwrap();
    component.link().send(stanza::chat(Jid::parse(&juliet.bare_jid).unwrap(), "foreign plague")).await.unwrap();
    tokio::select! {
        ended = component.run() => panic!("{ended:?}"),
        _ = juliet.expect_stanza(&[">foreign ***<"]) => {}
    }
}

#[tokio::test]
async fn rule_between_two_users_also_applies_through_a_room() {
    let single = SingleServer::start().await;
    let [mut romeo, mut tybalt] = online_users(&single.endpoints, ["romeo", "tybalt"]).await;
    let room = format!("street@rooms.{DOMAIN}");
    run_ctl(&single.endpoints, &format!("room create {room} --owner {}", romeo.bare_jid)).await;
    run_ctl(
        &single.endpoints,
        &format!("rule add feud reject --senders {} --recipients {} --text Peace!", tybalt.bare_jid, romeo.bare_jid),
    )
    .await;
    for (user, nick) in [(&mut romeo, "R"), (&mut tybalt, "T")] {
        user.send(format!("<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
        user.expect_stanza(&["<subject"]).await;
    }
    tybalt.send_chat(&format!("{room}/R"), "villain");
    tybalt.expect_stanza(&["Peace!", "villain"]).await;
    let invitation = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{}'/></x>", romeo.bare_jid);
    tybalt.send(format!("<message to='{room}'>{invitation}</message>"));
    tybalt.expect_stanza(&["Peace!", "<invite"]).await;
    romeo.send_chat(&format!("{room}/T"), "cousin");
    tybalt.expect_stanza(&["cousin"]).await;

    run_ctl(&single.endpoints, &format!("rule add exile reject --senders {} --text Banished!", romeo.bare_jid)).await;
    run_ctl(&single.endpoints, &format!("rule add cousins allow --recipients {}", tybalt.bare_jid)).await;
    romeo.send_chat(&format!("{room}/R"), "alone");
    romeo.expect_stanza(&["Banished!"]).await;
    romeo.send_chat(&format!("{room}/T"), "farewell");
    tybalt.expect_stanza(&["farewell"]).await;
}
