//! Transcript tests of presence (RFC 6121 §4).

use crate::data::roster::{RosterItem, Subscription};
use crate::testing::World;
use vesta_xmpp::BareJid;

const ROMEO: &str = "romeo@example.net";
const JULIET: &str = "juliet@example.com";

fn world_with_mutual_subscription() -> World {
    let world = World::new(Vec::new());
    world.befriend(ROMEO, JULIET);
    world
}

/// RFC 6121 §4.2.2, §4.3.2: initial presence is broadcast, and the contacts answer the server's probes.
#[test]
fn initial_presence_is_broadcast_and_contacts_presence_is_received() {
    let world = world_with_mutual_subscription();
    let balcony = world.connect_available("juliet@example.com/balcony");
    balcony.sends("<presence><show>away</show></presence>");
    let chamber = world.connect_available("juliet@example.com/chamber");
    world.forget_received();

    let romeo = world.connect("romeo@example.net/orchard");
    romeo.sends("<presence><show>dnd</show></presence>");
    for juliet in [balcony, chamber] {
        juliet
            .receives("<presence from='romeo@example.net/orchard' to='juliet@example.com'><show>dnd</show></presence>");
    }
    romeo.receives("<presence from='romeo@example.net/orchard'><show>dnd</show></presence>");
    romeo.receives(
        "<presence from='juliet@example.com/balcony' to='romeo@example.net/orchard'><show>away</show></presence>",
    );
    romeo.receives("<presence from='juliet@example.com/chamber' to='romeo@example.net/orchard'/>");
    world.nobody_receives_anything();
}

/// RFC 6121 §4.2.2: the account's own resources see each other. §4.4: an update does not resend their presence.
#[test]
fn resources_of_one_account_see_each_other() {
    let world = World::new(Vec::new());
    let orchard = world.connect("romeo@example.net/orchard");
    orchard.sends("<presence/>");
    orchard.receives("<presence from='romeo@example.net/orchard'/>");
    let field = world.connect("romeo@example.net/field");
    field.sends("<presence><priority>-1</priority></presence>");
    orchard.receives("<presence from='romeo@example.net/field'><priority>-1</priority></presence>");
    field.receives("<presence from='romeo@example.net/field'><priority>-1</priority></presence>");
    field.receives("<presence from='romeo@example.net/orchard'/>");
    field.sends("<presence><show>xa</show></presence>");
    for resource in [orchard, field] {
        resource.receives("<presence from='romeo@example.net/field'><show>xa</show></presence>");
    }
    world.nobody_receives_anything();
}

/// RFC 6121 §4.5.2: contacts get unavailable presence both when the client sends it and when its connection is lost.
#[test]
fn unavailable_presence_is_broadcast_when_explicit_or_on_connection_loss() {
    for is_connection_lost in [false, true] {
        let world = world_with_mutual_subscription();
        let juliet = world.connect_available("juliet@example.com/balcony");
        let field = world.connect_available("romeo@example.net/field");
        let orchard = world.connect_available("romeo@example.net/orchard");
        world.forget_received();
        if is_connection_lost {
            orchard.disconnects();
        } else {
            orchard.sends("<presence type='unavailable'/>");
            orchard.receives("<presence type='unavailable' from='romeo@example.net/orchard'/>");
        }
        juliet.receives("<presence type='unavailable' from='romeo@example.net/orchard' to='juliet@example.com'/>");
        field.receives("<presence type='unavailable' from='romeo@example.net/orchard'/>");
        world.nobody_receives_anything();
        if !is_connection_lost {
            orchard.disconnects();
            world.nobody_receives_anything();
        }
    }
}

#[test]
fn the_status_of_an_unavailable_presence_reaches_the_contacts() {
    let world = world_with_mutual_subscription();
    let juliet = world.connect_available("juliet@example.com/balcony");
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.forget_received();
    romeo.sends("<presence type='unavailable'><status>banished</status></presence>");
    juliet
        .receives("<presence type='unavailable' from='romeo@example.net/orchard'><status>banished</status></presence>");
}

/// RFC 6121 §4.6: a non-contact receives directed presence, and later the unavailable presence.
#[test]
fn directed_presence_recipient_later_gets_unavailable_presence() {
    for is_connection_lost in [false, true] {
        let world = World::new(Vec::new());
        let juliet = world.connect_available("juliet@example.com/balcony");
        let nurse = world.connect_available("nurse@example.com/hall");
        let romeo = world.connect_available("romeo@example.net/orchard");
        romeo.sends("<presence to='juliet@example.com/balcony'/>");
        romeo.sends("<presence to='nurse@example.com'/>");
        juliet.receives("<presence from='romeo@example.net/orchard' to='juliet@example.com/balcony'/>");
        nurse.receives("<presence from='romeo@example.net/orchard' to='nurse@example.com'/>");
        romeo.sends("<presence to='nurse@example.com' type='unavailable'/>");
        nurse.receives("<presence from='romeo@example.net/orchard' type='unavailable'/>");
        if is_connection_lost {
            romeo.disconnects();
        } else {
            romeo.sends("<presence type='unavailable'/>");
            romeo.receives("<presence from='romeo@example.net/orchard' type='unavailable'/>");
        }
        juliet.receives("<presence from='romeo@example.net/orchard' type='unavailable'/>");
        world.nobody_receives_anything();
    }
}

/// RFC 6121 §4.6: a contact that got both directed and broadcast presence gets only one unavailable presence.
#[test]
fn contact_with_directed_presence_gets_unavailable_only_once() {
    let world = world_with_mutual_subscription();
    let juliet = world.connect_available("juliet@example.com/balcony");
    let romeo = world.connect("romeo@example.net/orchard");
    romeo.sends("<presence to='juliet@example.com'><status>first to you</status></presence>");
    juliet.receives("<presence from='romeo@example.net/orchard'><status>first to you</status></presence>");
    romeo.sends("<presence/>");
    juliet.receives("<presence from='romeo@example.net/orchard'/>");
    romeo.disconnects();
    juliet.receives("<presence type='unavailable' from='romeo@example.net/orchard'/>");
    world.nobody_receives_anything();
}

#[test]
fn error_reply_removes_directed_presence_recipient() {
    let world = World::new(Vec::new());
    world.add_remote_domain("rooms.example");
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends("<presence to='ball@rooms.example/Romeo'/>");
    assert_eq!(romeo.session().expect("bound").directed.len(), 1);
    world.remote_sends("<presence type='error' from='ball@rooms.example/Romeo' to='romeo@example.net/orchard'/>");
    romeo.receives("<presence type='error' from='ball@rooms.example/Romeo'/>");
    assert!(romeo.session().expect("bound").directed.is_empty());
}

/// RFC 6121 §4.3.2, threat T31: probes an account in each subscription state.
#[test]
fn probes_are_answered_for_subscribers_only() {
    for subscription in [Subscription::None, Subscription::To, Subscription::From, Subscription::Both] {
        let world = World::new(Vec::new());
        let contact = BareJid::parse(ROMEO).expect("a JID");
        world.put_roster_item(JULIET, RosterItem { subscription, listed: true, ..RosterItem::new(contact) });
        let romeo = world.connect("romeo@example.net/orchard");
        let allowed = matches!(subscription, Subscription::From | Subscription::Both);
        let probe = |to: &str| romeo.sends(&format!("<presence type='probe' to='{to}'/>"));
        probe(JULIET);
        if allowed {
            romeo.receives("<presence type='unavailable' from='juliet@example.com' to='romeo@example.net/orchard'/>");
        }
        // The `unsubscribed` refusal does not change a roster without a subscription, and is not delivered.
        romeo.receives_nothing();

        let juliet = world.connect_available("juliet@example.com/balcony");
        juliet.sends("<presence><show>chat</show></presence>");
        world.forget_received();
        probe(JULIET);
        probe("juliet@example.com/balcony");
        probe("juliet@example.com/chamber");
        if allowed {
            for _ in 0..2 {
                romeo.receives("<presence from='juliet@example.com/balcony'><show>chat</show></presence>");
            }
            romeo.receives("<presence type='unavailable' from='juliet@example.com/chamber'/>");
        }
        world.nobody_receives_anything();
    }
}

/// RFC 6121 §3.1.2.
#[test]
fn unanswered_request_to_another_server_is_repeated_when_the_user_comes_online() {
    let world = World::new(Vec::new());
    world.add_remote_domain("capulet.example");
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends("<presence type='subscribe' to='nurse@capulet.example'/>");
    romeo.sends("<presence type='unavailable'/>");
    world.forget_received();

    romeo.sends("<presence/>");
    world.remote_receives(&format!("<presence type='subscribe' from='{ROMEO}' to='nurse@capulet.example'/>"));
    world.connect("romeo@example.net/garden").sends("<presence/>");
    assert!(world.take_sent_to_remote().is_none());
}

#[test]
fn unauthorized_remote_probe_is_answered_with_unsubscribed() {
    let world = World::new(Vec::new());
    world.add_remote_domain("capulet.example");
    world.connect_available("romeo@example.net/orchard");
    for account in [ROMEO, "unknown@example.net"] {
        world.remote_sends(&format!("<presence type='probe' from='nurse@capulet.example/hall' to='{account}'/>"));
        world.remote_receives(&format!("<presence type='unsubscribed' from='{account}' to='nurse@capulet.example'/>"));
    }
    world.nobody_receives_anything();
}

#[test]
fn repeated_probe_without_a_subscription_clears_stale_presence_and_reveals_nothing() {
    let world = World::new(Vec::new());
    let juliet = world.connect_available("juliet@example.com/balcony");
    let romeo = world.connect_available("romeo@example.net/orchard");
    for account in [JULIET, "unknown@example.com"] {
        romeo.sends_again(&format!("<presence type='probe' to='{account}'/>"));
        romeo.receives(&format!("<presence type='unavailable' from='{account}'/>"));
    }

    juliet.sends(&format!("<presence to='{ROMEO}'/>"));
    world.forget_received();
    romeo.sends_again(&format!("<presence type='probe' to='{JULIET}'/>"));
    world.nobody_receives_anything();
}

/// RFC 6121 §4.7.2.3: a priority must be an integer from -128 to 127.
#[test]
fn invalid_priority_gets_bad_request_and_changes_nothing() {
    let world = world_with_mutual_subscription();
    let juliet = world.connect_available("juliet@example.com/balcony");
    let romeo = world.connect("romeo@example.net/orchard");
    romeo.sends("<presence id='p'><priority>128</priority></presence>");
    romeo.receives(
        "<presence type='error' id='p'><priority>128</priority><error type='modify'>\
         <bad-request xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>",
    );
    juliet.receives_nothing();
    assert!(romeo.session().expect("bound").available.is_none());
}

#[test]
fn presence_that_cannot_be_replicated_is_refused_and_not_broadcast() {
    let busy = "<presence type='error' id='p'><error type='wait'>\
                <resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>";
    let world = world_with_mutual_subscription();
    let romeo = world.connect("romeo@example.net/orchard");
    world.connect_available("juliet@example.com/balcony");
    world.set_commits_failing(true);
    romeo.sends("<presence id='p'/>");
    romeo.receives(busy);
    romeo.sends("<presence id='p' to='nurse@example.com'/>");
    romeo.receives(&busy.replace("type='error'", "type='error' from='nurse@example.com'"));
    world.set_commits_failing(false);

    world.forget_caches();
    world.store().set_unavailable(true);
    romeo.sends("<presence id='p'/>");
    romeo.receives(busy);
    world.nobody_receives_anything();
    world.store().set_unavailable(false);
    romeo.sends("<presence id='p'/>");
    romeo.receives("<presence from='romeo@example.net/orchard' id='p'/>");
}

/// RFC 6121 §8.5.2.1.2: a negative priority does not exclude a resource from presence.
#[test]
fn presence_to_the_bare_jid_reaches_every_available_resource() {
    let world = World::new(Vec::new());
    let balcony = world.connect("juliet@example.com/balcony");
    balcony.sends("<presence><priority>-1</priority></presence>");
    let merely_connected = world.connect("juliet@example.com/attic");
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends("<presence to='juliet@example.com'/>");
    balcony.receives("<presence from='romeo@example.net/orchard'/>");
    merely_connected.receives_nothing();
    romeo.sends("<presence to='juliet@example.com/attic'/>");
    merely_connected.receives("<presence from='romeo@example.net/orchard'/>");
    world.nobody_receives_anything();
}

/// Unavailable presence is broadcast even while the store is unavailable and the cached roster needs reloading.
#[test]
fn unavailable_presence_is_broadcast_during_a_store_outage() {
    let world = world_with_mutual_subscription();
    let juliet = world.connect_available("juliet@example.com/balcony");
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.forget_received();
    world.store().set_unavailable(true);
    romeo.sends("<presence type='unsubscribe' to='juliet@example.com'/>");
    romeo.disconnects();
    juliet.receives("<presence type='unavailable' from='romeo@example.net/orchard'/>");
    world.nobody_receives_anything();
}

/// Presence size is limited, because every router of the shard and every room keeps a copy (guarantee P7).
#[test]
fn a_presence_that_is_too_large_is_refused() {
    let world = world_with_mutual_subscription();
    let romeo = world.connect_available("romeo@example.net/orchard");
    let juliet = world.connect_available("juliet@example.com/balcony");
    world.forget_received();
    for to in ["", " to='juliet@example.com'"] {
        romeo.sends(&format!("<presence{to}><status>{}</status></presence>", "x".repeat(20_000)));
        assert!(romeo.take_received().is_some_and(|answer| answer.kind.is_error()));
    }
    juliet.receives_nothing();
}
