//! Transcript tests of rosters and subscriptions (RFC 6121 §2 and §3).

use vesta_xmpp::BareJid;

use crate::data::roster::{RosterItem, Subscription};
use crate::data::settings::Settings;
use crate::testing::{Actor, World};

const ROMEO: &str = "romeo@example.net";
const JULIET: &str = "juliet@example.com";
const ROSTER_GET: &str = "<iq type='get' id='get'><query xmlns='jabber:iq:roster'/></iq>";

fn iq_result(id: &str) -> String {
    format!("<iq type='result' id='{id}'/>")
}

fn roster_set(item: &str) -> String {
    format!("<iq type='set' id='set'><query xmlns='jabber:iq:roster'>{item}</query></iq>")
}

fn roster_push(item: &str) -> String {
    format!("<iq type='set' id='*' from='*'><query xmlns='jabber:iq:roster' ver='*'>{item}</query></iq>")
}

fn roster_result(items: &str) -> String {
    format!("<iq type='result' id='get'><query xmlns='jabber:iq:roster'>{items}</query></iq>")
}

fn set_error(item: &str, kind: &str, condition: &str) -> String {
    format!(
        "<iq type='error' id='set'><query xmlns='jabber:iq:roster'>{item}</query><error type='{kind}'>\
         <{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>"
    )
}

/// Romeo and Juliet, online and without subscriptions.
fn connect_romeo_and_juliet(world: &World) -> (Actor<'_>, Actor<'_>) {
    let romeo = world.connect_available("romeo@example.net/orchard");
    let juliet = world.connect_available("juliet@example.com/balcony");
    world.forget_received();
    (romeo, juliet)
}

fn stored_roster(world: &World, account: &str) -> Vec<RosterItem> {
    world.store().roster_items(&BareJid::parse(account).expect("a JID"))
}

/// RFC 6121 §2.2, §2.3, §2.4: an item is added and changed; interested resources get pushes, others do not.
#[test]
fn a_roster_set_is_stored_answered_and_pushed_to_interested_resources() {
    let world = World::new(Vec::new());
    let orchard = world.connect_available("romeo@example.net/orchard");
    let field = world.connect("romeo@example.net/field");
    let not_interested = world.connect("romeo@example.net/cell");
    field.sends(ROSTER_GET);
    field.receives(&roster_result(""));

    orchard.sends(&roster_set("<item jid='juliet@example.com' name='Juliet'><group>Friends</group></item>"));
    let item = "<item jid='juliet@example.com' name='Juliet' subscription='none'><group>Friends</group></item>";
    orchard.receives(&roster_push(item));
    orchard.receives(&iq_result("set"));
    field.receives(&roster_push(item));
    not_interested.receives_nothing();

    field.sends(&roster_set("<item jid='juliet@example.com'><group>Verona</group><group>Love</group></item>"));
    let item = "<item jid='juliet@example.com' subscription='none'><group>Verona</group><group>Love</group></item>";
    orchard.receives(&roster_push(item));
    field.receives(&roster_push(item));
    field.receives(&iq_result("set"));
    field.sends("<iq type='result' id='some push'/>");
    not_interested.sends(ROSTER_GET);
    not_interested.receives(&roster_result(item));
    world.nobody_receives_anything();
}

/// Server-controlled attributes in a client's roster set are ignored (threat T30, RFC 6121 §2.1.2.5, §2.1.2.2).
#[test]
fn a_client_can_not_set_subscription_ask_or_approved() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends(&roster_set("<item jid='juliet@example.com' subscription='both' ask='subscribe' approved='true'/>"));
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none'/>"));
    romeo.receives(&iq_result("set"));
    world.befriend(ROMEO, JULIET);
    romeo.sends(&roster_set("<item jid='juliet@example.com' subscription='none' name='J'/>"));
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='both' name='J'/>"));
    romeo.receives(&iq_result("set"));
    world.nobody_receives_anything();
}

/// RFC 6121 §2.3.3: each kind of invalid roster set gets its own stanza error.
#[test]
fn invalid_roster_set_is_refused() {
    let long = "x".repeat(1024);
    let cases = [
        ("".to_owned(), "modify", "bad-request"),
        ("<item jid='a@b'/><item jid='c@d'/>".to_owned(), "modify", "bad-request"),
        ("<item/>".to_owned(), "modify", "bad-request"),
        ("<item jid='@'/>".to_owned(), "modify", "jid-malformed"),
        ("<item jid='a@b'><group>G</group><group>G</group></item>".to_owned(), "modify", "bad-request"),
        ("<item jid='a@b'><group/></item>".to_owned(), "modify", "not-acceptable"),
        (format!("<item jid='a@b'><group>{long}</group></item>"), "modify", "not-acceptable"),
        (format!("<item jid='a@b' name='{long}'/>"), "modify", "not-acceptable"),
        ("<item jid='romeo@example.net'/>".to_owned(), "cancel", "not-allowed"),
        ("<item jid='a@b' subscription='remove'/>".to_owned(), "cancel", "item-not-found"),
    ];
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    for (item, kind, condition) in cases {
        romeo.sends(&roster_set(&item));
        romeo.receives(&set_error(&item, kind, condition));
    }
    assert_eq!(stored_roster(&world, ROMEO), []);
    world.nobody_receives_anything();
}

/// RFC 6121 §2.6: a client that has the current version gets an empty result.
#[test]
fn roster_version_increases_with_each_visible_change() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    let get = |version: &str| {
        romeo.sends(&format!("<iq type='get' id='get'><query xmlns='jabber:iq:roster' ver='{version}'/></iq>"));
    };
    get("");
    romeo.receives("<iq type='result' id='get'><query xmlns='jabber:iq:roster' ver='0'/></iq>");
    romeo.sends(&roster_set("<item jid='juliet@example.com'/>"));
    let item = "<item jid='juliet@example.com' subscription='none'/>";
    let push = romeo.take_received().and_then(|push| push.payload_element().ok()?).expect("a push");
    let version = push.attribute("ver").expect("a version");
    romeo.receives(&iq_result("set"));
    get("0");
    romeo.receives(&roster_result(item).replace("roster'>", &format!("roster' ver='{version}'>")));
    get(version);
    romeo.receives(&iq_result("get"));

    // A pending inbound request is not visible in Romeo's roster, so the version does not change.
    world.connect_available("nurse@example.com/hall").sends("<presence type='subscribe' to='romeo@example.net'/>");
    romeo.receives("<presence type='subscribe' from='nurse@example.com' to='romeo@example.net'/>");
    get(version);
    romeo.receives(&iq_result("get"));
    romeo.receives_nothing();
}

/// RFC 6121 §3.1, §3.1.5, §3.1.6: Romeo requests a subscription. Juliet approves it and requests one in return.
#[test]
fn subscription_is_requested_and_approved() {
    let world = World::new(Vec::new());
    let (romeo, juliet) = connect_romeo_and_juliet(&world);

    romeo.sends("<presence type='subscribe' to='juliet@example.com/balcony' id='s'><status>O</status></presence>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none' ask='subscribe'/>"));
    juliet.receives("<presence type='subscribe' from='romeo@example.net' to='juliet@example.com' id='s'><status>O</status></presence>");
    world.nobody_receives_anything();

    juliet.sends("<presence type='subscribed' to='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='from'/>"));
    romeo.receives("<presence type='subscribed' from='juliet@example.com' to='romeo@example.net'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='to'/>"));
    romeo.receives("<presence from='juliet@example.com/balcony' to='romeo@example.net'/>");
    world.nobody_receives_anything();

    juliet.sends("<presence type='subscribe' to='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='from' ask='subscribe'/>"));
    romeo.receives("<presence type='subscribe' from='juliet@example.com'/>");
    romeo.sends("<presence type='subscribed' to='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='both'/>"));
    juliet.receives("<presence type='subscribed' from='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='both'/>"));
    juliet.receives("<presence from='romeo@example.net/orchard'/>");
    world.nobody_receives_anything();
}

/// RFC 6121 §3.1.3: a pending request is hidden from the roster, and redelivered at each login until it is answered. A
/// denial removes it (§3.2).
#[test]
fn pending_subscription_request_is_redelivered_at_each_login_until_denied() {
    let world = World::new(Vec::new());
    world.ensure_account(JULIET);
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends("<presence type='subscribe' to='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none' ask='subscribe'/>"));
    romeo.sends("<presence type='subscribe' to='juliet@example.com'/>");

    let request = "<presence type='subscribe' from='romeo@example.net' to='juliet@example.com'/>";
    for _ in 0..2 {
        world.forget_caches();
        let juliet = world.connect("juliet@example.com/balcony");
        juliet.sends(ROSTER_GET);
        juliet.receives(&roster_result(""));
        juliet.sends("<presence/>");
        juliet.receives("<presence from='juliet@example.com/balcony'/>");
        juliet.receives(request);
        juliet.sends("<presence><show>away</show></presence>");
        juliet.receives("<presence from='juliet@example.com/balcony'><show>away</show></presence>");
        juliet.disconnects();
    }
    let juliet = world.connect_available("juliet@example.com/balcony");
    juliet.sends("<presence type='unsubscribed' to='romeo@example.net'/>");
    romeo.receives("<presence type='unsubscribed' from='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none'/>"));
    assert_eq!(stored_roster(&world, JULIET), []);
    world.nobody_receives_anything();
}

/// RFC 6121 §3.2, §3.3: both ways to end a subscription.
#[test]
fn subscription_ends_by_unsubscribed_or_unsubscribe() {
    let world = World::new(Vec::new());
    world.befriend(ROMEO, JULIET);
    let (romeo, juliet) = connect_romeo_and_juliet(&world);

    juliet.sends("<presence type='unsubscribed' to='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='to'/>"));
    romeo.receives("<presence type='unsubscribed' from='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='from'/>"));
    romeo.receives("<presence type='unavailable' from='juliet@example.com/balcony'/>");
    world.nobody_receives_anything();

    juliet.sends("<presence type='unsubscribe' to='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='none'/>"));
    romeo.receives("<presence type='unsubscribe' from='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none'/>"));
    juliet.receives("<presence type='unavailable' from='romeo@example.net/orchard'/>");
    world.nobody_receives_anything();
}

/// RFC 6121 §2.5.2: removing a contact cancels the subscriptions in both directions.
#[test]
fn removing_an_item_ends_both_subscriptions() {
    let world = World::new(Vec::new());
    world.befriend(ROMEO, JULIET);
    let (romeo, juliet) = connect_romeo_and_juliet(&world);
    romeo.sends(&roster_set("<item jid='juliet@example.com' subscription='remove'/>"));
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='remove'/>"));
    romeo.receives(&iq_result("set"));
    juliet.receives("<presence type='unsubscribe' from='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='to'/>"));
    juliet.receives("<presence type='unsubscribed' from='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='none'/>"));
    juliet.receives("<presence type='unavailable' from='romeo@example.net/orchard'/>");
    romeo.receives("<presence type='unavailable' from='juliet@example.com/balcony'/>");
    assert_eq!(stored_roster(&world, ROMEO), []);
    world.nobody_receives_anything();
}

/// RFC 6121 §3.1.3: the server approves a request from an existing subscriber immediately.
#[test]
fn request_from_existing_subscriber_is_approved_automatically() {
    let world = World::new(Vec::new());
    let contact = BareJid::parse(ROMEO).expect("a JID");
    let item = RosterItem { subscription: Subscription::From, listed: true, ..RosterItem::new(contact) };
    world.put_roster_item(JULIET, item);
    let (romeo, _) = connect_romeo_and_juliet(&world);
    romeo.sends("<presence type='subscribe' to='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none' ask='subscribe'/>"));
    romeo.receives("<presence type='subscribed' from='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='to'/>"));
    world.nobody_receives_anything();
}

/// RFC 6121 §3.4: Juliet pre-approves Romeo, and then revokes the approval.
#[test]
fn subscription_can_be_pre_approved_and_revoked() {
    let world = World::new(Vec::new());
    let (romeo, juliet) = connect_romeo_and_juliet(&world);
    juliet.sends("<presence type='subscribed' to='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='none' approved='true'/>"));
    world.nobody_receives_anything();
    juliet.sends("<presence type='unsubscribed' to='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='none'/>"));
    world.nobody_receives_anything();
    juliet.sends("<presence type='subscribed' to='romeo@example.net'/>");
    world.forget_received();

    romeo.sends("<presence type='subscribe' to='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none' ask='subscribe'/>"));
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='from' approved='true'/>"));
    romeo.receives("<presence type='subscribed' from='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='to'/>"));
    romeo.receives("<presence from='juliet@example.com/balcony'/>");
    world.nobody_receives_anything();
}

/// Unsolicited approvals change nothing (threat T30, RFC 6121 §A.3).
#[test]
fn unsolicited_subscription_approval_is_ignored() {
    let world = World::new(Vec::new());
    world.add_remote_domain("capulet.example");
    let romeo = world.connect_available("romeo@example.net/orchard");
    for kind in ["subscribed", "unsubscribed", "unsubscribe"] {
        world.remote_sends(&format!("<presence type='{kind}' from='paris@capulet.example' to='romeo@example.net'/>"));
    }
    assert_eq!(stored_roster(&world, ROMEO), []);
    romeo.receives_nothing();
    world.nobody_receives_anything();
}

/// A user cannot write to another user's roster, and a forged push carries the forger's address (threat T23).
#[test]
fn user_cannot_modify_another_users_roster() {
    let world = World::new(Vec::new());
    let (romeo, juliet) = connect_romeo_and_juliet(&world);
    let query = "<query xmlns='jabber:iq:roster'><item jid='paris@example.com' subscription='both'/></query>";
    for to in ["juliet@example.com", "nobody@example.com"] {
        romeo.sends(&format!("<iq type='set' to='{to}' id='set'>{query}</iq>"));
        romeo.receives(&format!(
            "<iq type='error' from='{to}' id='set'>{query}<error type='auth'>\
             <forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>"
        ));
    }
    romeo.sends(&format!("<iq type='set' to='juliet@example.com/balcony' id='set'>{query}</iq>"));
    juliet.receives(&format!("<iq type='set' from='romeo@example.net/orchard' id='set'>{query}</iq>"));
    assert_eq!(stored_roster(&world, JULIET), []);
    world.nobody_receives_anything();
}

/// A change that cannot be stored has no effect, and nobody is notified of it.
#[test]
fn roster_is_unchanged_while_store_is_unavailable() {
    let world = World::new(Vec::new());
    world.befriend(ROMEO, JULIET);
    let (romeo, juliet) = connect_romeo_and_juliet(&world);
    let before = stored_roster(&world, ROMEO);
    world.store().set_unavailable(true);
    romeo.sends(&roster_set("<item jid='juliet@example.com' subscription='remove'/>"));
    romeo.receives(&set_error("<item jid='juliet@example.com' subscription='remove'/>", "wait", "resource-constraint"));
    romeo.sends("<presence type='unsubscribe' to='juliet@example.com' id='p'/>");
    romeo.receives(
        "<presence type='error' from='juliet@example.com' id='p'><error type='wait'>\
         <resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>",
    );
    juliet.receives_nothing();
    world.store().set_unavailable(false);
    assert_eq!(stored_roster(&world, ROMEO), before);
    romeo.sends("<presence/>");
    juliet.receives("<presence from='romeo@example.net/orchard'/>");
}

/// Rosters and pending requests are bounded (threats T33, T34).
#[test]
fn roster_items_and_pending_requests_are_limited() {
    let settings = Settings { roster_items_max: 2, ..Settings::default() };
    let world = World::with_settings(settings, Vec::new());
    world.add_remote_domain("capulet.example");
    let romeo = world.connect_available("romeo@example.net/orchard");
    for contact in ["a@example.com", "b@example.com"] {
        romeo.sends(&roster_set(&format!("<item jid='{contact}'/>")));
    }
    world.forget_received();
    romeo.sends(&roster_set("<item jid='c@example.com'/>"));
    romeo.receives(&set_error("<item jid='c@example.com'/>", "modify", "policy-violation"));
    romeo.sends("<presence type='subscribe' to='d@example.com' id='p'/>");
    romeo.receives(
        "<presence type='error' from='d@example.com' id='p'><error type='modify'>\
         <policy-violation xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>",
    );
    for stranger in 0..5 {
        let from = format!("stranger{stranger}@capulet.example");
        world.remote_sends(&format!("<presence type='subscribe' from='{from}' to='romeo@example.net'/>"));
    }
    romeo.receives("<presence type='subscribe' from='stranger0@capulet.example'/>");
    romeo.receives("<presence type='subscribe' from='stranger1@capulet.example'/>");
    world.nobody_receives_anything();
    assert_eq!(stored_roster(&world, ROMEO).len(), 4);
}

/// Simulates losing the leader after it stored a stanza's changes but before it notified anyone. The stanza is
/// retransmitted to the next leader.
fn send_across_leader_failure(world: &World, actor: &Actor<'_>, xml: &str) {
    actor.sends(xml);
    world.forget_received();
    world.forget_caches();
    actor.sends_again(xml);
}

#[test]
fn new_leader_announces_subscription_change_stored_by_failed_leader() {
    let world = World::new(Vec::new());
    let (romeo, juliet) = connect_romeo_and_juliet(&world);
    send_across_leader_failure(&world, &romeo, "<presence type='subscribe' to='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none' ask='subscribe'/>"));
    juliet.receives("<presence type='subscribe' from='romeo@example.net'/>");

    send_across_leader_failure(&world, &juliet, "<presence type='subscribed' to='romeo@example.net'/>");
    juliet.receives(&roster_push("<item jid='romeo@example.net' subscription='from'/>"));
    romeo.receives("<presence type='subscribed' from='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='to'/>"));
    romeo.receives("<presence from='juliet@example.com/balcony'/>");

    let removed = "<item jid='romeo@example.net' subscription='remove'/>";
    send_across_leader_failure(&world, &juliet, &roster_set(removed));
    juliet.receives(&roster_push(removed));
    juliet.receives(&iq_result("set"));
}

/// A contact who was never subscribed must not learn the user's resources (threat T31).
#[test]
fn retransmitted_subscription_denial_reveals_no_resource() {
    let world = World::new(Vec::new());
    let (romeo, juliet) = connect_romeo_and_juliet(&world);
    romeo.sends("<presence type='subscribe' to='juliet@example.com'/>");
    send_across_leader_failure(&world, &juliet, "<presence type='unsubscribed' to='romeo@example.net'/>");
    romeo.receives("<presence type='unsubscribed' from='juliet@example.com'/>");
    romeo.receives(&roster_push("<item jid='juliet@example.com' subscription='none'/>"));
    romeo.receives("<presence type='unavailable' from='juliet@example.com'/>");
    world.nobody_receives_anything();
}
