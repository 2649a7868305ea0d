//! Transcripts of privacy lists.

use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;

use crate::groups::Sharing;
use crate::groups::tests::{add_members, create_group};
use crate::transcript::{
    assert_iq_response, assert_receives, online_users, send_chat, send_iq, take_received_xml, world,
};

const JULIET: &str = "juliet@example.com";
const INVISIBLE: &str = "<item action='deny' order='1'><presence-out/></item>";
const SPARK_BLOCK: &str = "<item type='jid' value='Tybalt@example.com' action='deny' order='2'><message/><presence-out/></item>\
    <item action='allow' order='999999'/>";

fn query(content: &str) -> String {
    format!("<query xmlns='jabber:iq:privacy'>{content}</query>")
}

fn blocking(verb: &str, name: &str) -> String {
    format!("<{verb} xmlns='urn:xmpp:blocking'><item jid='{name}@example.com'/></{verb}>")
}

/// Stores a list, and makes it the `active` or `default` one, which is also its name.
fn choose(world: &World, actor: &Actor<'_>, kind: &str, items: &str) {
    send_iq(actor, "set", "", &query(&format!("<list name='{kind}'>{items}</list>")));
    world.forget_received();
    send_iq(actor, "set", "", &query(&format!("<{kind} name='{kind}'/>")));
    assert!(take_received_xml(actor).last().is_some_and(|it| it.contains("result")));
}

#[test]
fn invisible_session_gets_presence_and_messages_and_keeps_its_blocks() {
    let world = world("");
    world.befriend(JULIET, "romeo@example.com");
    let [romeo, tybalt] = online_users(&world, ["romeo", "tybalt"]);
    let juliet = world.connect("juliet@example.com/pc");
    send_iq(&juliet, "set", "", &blocking("block", "tybalt"));
    choose(&world, &juliet, "active", INVISIBLE);
    world.forget_caches();
    juliet.sends("<presence/>");
    send_chat(&romeo, JULIET);
    send_chat(&tybalt, JULIET);
    assert_receives(&juliet, &["<presence juliet", "<presence romeo", "romeo words"]);
    assert_iq_response(&romeo, "get", JULIET, "<query xmlns='jabber:iq:last'/>", "item-not-found");
    assert_iq_response(&romeo, "get", JULIET, &format!("<query xmlns='{}'/>", ns::DISCO_ITEMS), "result !<item");
    juliet.sends(&format!("<presence to='ball@rooms.example.com/j'><x xmlns='{}'/></presence>", ns::MUC));
    assert_receives(&juliet, &["ball@rooms code='110'", "<subject"]);
    world.forget_caches();
    juliet.disconnects();
    assert_receives(&romeo, &[]);
    assert_iq_response(&romeo, "get", JULIET, "<query xmlns='jabber:iq:last'/>", "item-not-found");
    world.connect("juliet@example.com/pc").sends("<presence/>");
    assert_receives(&romeo, &["juliet@example.com/pc !unavailable"]);
}

#[test]
fn active_list_applies_only_to_its_session_and_to_its_carbons() {
    let world = world("");
    let [spark, tybalt] = online_users(&world, ["juliet", "tybalt"]);
    let phone = world.connect_available("juliet@example.com/phone");
    send_iq(&spark, "set", "", "<enable xmlns='urn:xmpp:carbons:2'/>");
    choose(&world, &spark, "active", SPARK_BLOCK);
    for to in [JULIET, "juliet@example.com/phone", "juliet@example.com/pc"] {
        send_chat(&tybalt, to);
    }
    assert_receives(&phone, &["words", "words"]);
    assert_receives(&spark, &[]);
    assert_receives(&tybalt, &["service-unavailable"]);
    assert_iq_response(&phone, "set", "", &query("<list name='active'/>"), "conflict");
    phone.disconnects();
    send_chat(&tybalt, JULIET);
    assert_receives(&tybalt, &["service-unavailable"]);
}

#[test]
fn default_list_and_block_list_follow_each_other() {
    let world = world("");
    let [spark] = online_users(&world, ["juliet"]);
    let phone = world.connect_available("juliet@example.com/phone");
    send_iq(&phone, "get", "", "<blocklist xmlns='urn:xmpp:blocking'/>");
    choose(&world, &spark, "default", SPARK_BLOCK);
    assert_receives(&phone, &["<block tybalt@"]);
    send_iq(&phone, "set", "", &blocking("block", "paris"));
    send_iq(&phone, "set", "", &blocking("unblock", "tybalt"));
    assert_receives(&spark, &["'set' name='default'"; 2]);
    world.forget_caches();
    assert_iq_response(&spark, "get", "", &query("<list name='default'/>"), "paris@example.com 999999 !tybalt");
    assert_iq_response(&spark, "set", "", &query("<default/>"), "conflict");
}

#[test]
fn rules_follow_the_roster_and_shared_groups_of_an_offline_account() {
    let world = world("");
    world.befriend(JULIET, "romeo@example.com");
    let [juliet, romeo, nurse] = online_users(&world, ["juliet", "romeo", "nurse"]);
    create_group(&world, "Staff", Sharing::Members, &["juliet"]);
    choose(&world, &juliet, "default", "<item type='subscription' value='none' action='deny' order='1'/>");
    juliet.disconnects();
    world.forget_caches();
    world.forget_received();
    send_chat(&nurse, JULIET);
    assert_receives(&nurse, &["service-unavailable"]);
    add_members(&world, "Staff", &["nurse"]);
    world.forget_received();
    send_chat(&romeo, JULIET);
    send_chat(&nurse, JULIET);
    world.nobody_receives_anything();
}

#[test]
fn invalid_request_is_refused_and_stores_nothing() {
    let world = world("blocking.items_max = 1");
    let [juliet] = online_users(&world, ["juliet"]);
    for (content, condition) in [
        (format!("<list name='a'>{INVISIBLE}{INVISIBLE}</list>"), "bad-request"),
        (format!("<list name='a'>{SPARK_BLOCK}</list>"), "policy-violation"),
        ("<list name='a'><item action='deny' order='-1'/></list>".into(), "bad-request"),
        ("<active/><default/>".into(), "bad-request"),
        ("<active name='a'/>".into(), "item-not-found"),
    ] {
        assert_iq_response(&juliet, "set", "", &query(&content), condition);
    }
    assert_iq_response(&juliet, "get", "", &query(""), "result !<list");
}
