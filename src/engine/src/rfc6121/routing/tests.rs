//! Transcript tests of stanza routing (RFC 6121 §8).

use crate::testing::{Actor, World};

/// The expected outcome in a row of the delivery table in RFC 6121 §8.5.4.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    /// Delivered to the matching resource alone.
    DeliverToOne,
    /// Delivered to all resources of non-negative priority.
    DeliverToAll,
    /// `service-unavailable`.
    Error,
    /// No delivery and no error.
    DropSilently,
}
use Outcome::{DeliverToAll, DeliverToOne, DropSilently, Error};

/// The recipient's resources in a row of §8.5.4. In rows where the full JID matches, it addresses `balcony`.
#[derive(Clone, Copy, Debug)]
enum RecipientSetup {
    DoesNotExist,
    HasNoResources,
    HasNegativePriority,
    HasOneResource,
    HasTwoResources,
}
use RecipientSetup::{DoesNotExist, HasNegativePriority, HasNoResources, HasOneResource, HasTwoResources};

const BARE_JID: &str = "juliet@example.com";
const MATCHING_JID: &str = "juliet@example.com/balcony";
const UNMATCHED_JID: &str = "juliet@example.com/chamber";

/// RFC 6121 §8.5.4, row by row. Without offline storage, "offline" means `service-unavailable`. Where the RFC leaves a
/// choice, headlines are dropped silently, and the bare JID means all resources of non-negative priority.
#[rustfmt::skip]
const DELIVERY_TABLE: &[(RecipientSetup, &str, [Outcome; 4])] = &[
    //                                    normal   chat     groupchat  headline
    (DoesNotExist,        BARE_JID,      [Error,   Error,   Error,     DropSilently]),
    (DoesNotExist,        UNMATCHED_JID, [Error,   Error,   Error,     DropSilently]),
    (HasNoResources,      BARE_JID,      [Error,   Error,   Error,     DropSilently]),
    (HasNoResources,      UNMATCHED_JID, [Error,   Error,   Error,     DropSilently]),
    (HasNegativePriority, BARE_JID,      [Error,   Error,   Error,     DropSilently]),
    (HasNegativePriority, MATCHING_JID,  [DeliverToOne, DeliverToOne, DeliverToOne,   DeliverToOne]),
    (HasNegativePriority, UNMATCHED_JID, [Error,   Error,   Error,     DropSilently]),
    (HasOneResource,      BARE_JID,      [DeliverToAll,     DeliverToAll,     Error,     DeliverToAll]),
    (HasOneResource,      MATCHING_JID,  [DeliverToOne, DeliverToOne, DeliverToOne,   DeliverToOne]),
    (HasOneResource,      UNMATCHED_JID, [Error,   DeliverToAll,     Error,     DropSilently]),
    (HasTwoResources,     BARE_JID,      [DeliverToAll,     DeliverToAll,     Error,     DeliverToAll]),
    (HasTwoResources,     MATCHING_JID,  [DeliverToOne, DeliverToOne, DeliverToOne,   DeliverToOne]),
    (HasTwoResources,     UNMATCHED_JID, [Error,   DeliverToAll,     Error,     DropSilently]),
];

#[test]
fn message_delivery_matches_rfc6121_section_8_5_4_table() {
    for (juliet, to, outcomes) in DELIVERY_TABLE {
        for (kind, outcome) in ["normal", "chat", "groupchat", "headline"].into_iter().zip(outcomes) {
            println!("{juliet:?}, {kind} to {to}: {outcome:?}");
            check_delivery(*juliet, to, kind, *outcome);
        }
    }
}

fn check_delivery(juliet: RecipientSetup, to: &str, kind: &str, outcome: Outcome) {
    let world = World::new(Vec::new());
    let (balcony, others) = connect(&world, juliet);
    let romeo = world.connect_available("romeo@example.net/orchard");
    let romeos_other = world.connect_available("romeo@example.net/field");
    world.forget_received();

    let kind = if kind == "normal" { String::new() } else { format!(" type='{kind}'") };
    romeo.sends(&format!("<message{kind} to='{to}' id='m'/>"));

    let delivered = format!("<message{kind} from='romeo@example.net/orchard' to='{to}' id='m'/>");
    match outcome {
        DeliverToOne => balcony.expect("a row with a match").receives(&delivered),
        DeliverToAll => balcony.iter().chain(&others).for_each(|resource| resource.receives(&delivered)),
        Error => romeo.receives(&format!(
            "<message type='error' from='{to}' to='romeo@example.net/orchard' id='m'><error type='cancel'>\
             <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
        )),
        DropSilently => {}
    }
    romeos_other.receives_nothing();
    world.nobody_receives_anything();
}

fn connect(world: &World, juliet: RecipientSetup) -> (Option<Actor<'_>>, Vec<Actor<'_>>) {
    let available = |resource: &str, priority: i8| {
        let actor = world.connect(&format!("{BARE_JID}/{resource}"));
        actor.sends(&format!("<presence><priority>{priority}</priority></presence>"));
        actor
    };
    match juliet {
        DoesNotExist => (None, Vec::new()),
        HasNoResources => {
            world.ensure_account(BARE_JID);
            (None, Vec::new())
        }
        HasNegativePriority => (Some(available("balcony", -1)), Vec::new()),
        HasOneResource => {
            // Stanzas for the bare JID reach neither a resource of negative priority nor one that is only connected.
            available("cellar", -5);
            world.connect("juliet@example.com/attic");
            (Some(available("balcony", 0)), Vec::new())
        }
        HasTwoResources => (Some(available("balcony", 1)), vec![available("garden", 10)]),
    }
}

#[test]
fn message_between_online_users_does_not_query_store() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    let juliet = world.connect_available("juliet@example.com/balcony");
    world.store().take_calls();
    romeo.sends("<message to='juliet@example.com' type='chat'><body>Call me but love</body></message>");
    juliet.receives("<message from='romeo@example.net/orchard' type='chat'><body>Call me but love</body></message>");
    romeo.sends("<message to='juliet@example.com/balcony' type='chat'/>");
    juliet.receives("<message from='romeo@example.net/orchard' type='chat'/>");
    assert_eq!(world.store().take_calls(), Vec::<&str>::new());
}

/// RFC 6120 §10.3.1: a message without `to` goes to the sender's bare JID.
#[test]
fn a_message_without_to_is_for_the_senders_own_account() {
    let world = World::new(Vec::new());
    let orchard = world.connect_available("romeo@example.net/orchard");
    let field = world.connect_available("romeo@example.net/field");
    world.forget_received();
    orchard.sends("<message type='chat' id='note'/>");
    for resource in [orchard, field] {
        resource.receives("<message type='chat' from='romeo@example.net/orchard' to='romeo@example.net' id='note'/>");
    }
    world.nobody_receives_anything();
}

/// An error stanza never causes another error (RFC 6120 §8.3.1; RFC 6121 §8.5.2.1.1, §8.5.3.2.1).
#[test]
fn errors_are_delivered_or_dropped_but_never_answered() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    let juliet = world.connect_available("juliet@example.com/balcony");
    for to in [BARE_JID, UNMATCHED_JID, "nobody@example.com", "example.com", "romeo@nowhere.example"] {
        romeo.sends(&format!("<message type='error' to='{to}'/>"));
        romeo.sends(&format!("<iq type='error' to='{to}' id='e'/>"));
        romeo.sends(&format!("<iq type='result' to='{to}' id='r'/>"));
        romeo.sends(&format!("<presence type='error' to='{to}'/>"));
    }
    juliet.receives("<presence type='error' from='romeo@example.net/orchard'/>");
    romeo.sends(&format!("<message type='error' to='{MATCHING_JID}'/>"));
    juliet.receives("<message type='error' from='romeo@example.net/orchard'/>");
    world.nobody_receives_anything();
}

/// RFC 6121 §8.5.3.1, §8.5.3.2.3: an IQ to a full JID is delivered if that resource is connected, and bounced
/// otherwise.
#[test]
fn an_iq_to_a_full_jid_reaches_the_resource_and_its_answer_comes_back() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    let juliet = world.connect(MATCHING_JID); // An IQ reaches a resource that has sent no presence.
    romeo.sends("<iq type='get' to='juliet@example.com/balcony' id='1'><query xmlns='jabber:iq:version'/></iq>");
    juliet.receives("<iq type='get' from='romeo@example.net/orchard' id='1'><query xmlns='jabber:iq:version'/></iq>");
    juliet.sends("<iq type='result' to='romeo@example.net/orchard' id='1'/>");
    romeo.receives("<iq type='result' from='juliet@example.com/balcony' id='1'/>");
    romeo.sends("<iq type='get' to='juliet@example.com/chamber' id='2'><query xmlns='jabber:iq:version'/></iq>");
    romeo.receives(&unavailable_iq("juliet@example.com/chamber", "2"));
    world.nobody_receives_anything();
}

fn unavailable_iq(from: &str, id: &str) -> String {
    format!(
        "<iq type='error' from='{from}' to='romeo@example.net/orchard' id='{id}'><query xmlns='jabber:iq:version'/>\
         <error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>"
    )
}

/// RFC 6121 §8.4, §8.5.2.1.3: an IQ without a handler gets `service-unavailable`.
#[test]
fn unhandled_iq_to_server_or_account_gets_an_error() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    let juliet = world.connect_available(MATCHING_JID);
    for to in ["example.net", "example.com", "example.net/resource", BARE_JID, "romeo@example.net"] {
        romeo.sends(&format!("<iq type='get' to='{to}' id='1'><query xmlns='jabber:iq:version'/></iq>"));
        romeo.receives(&unavailable_iq(to, "1"));
    }
    juliet.receives_nothing();
    romeo.sends("<iq type='get' id='2'><query xmlns='jabber:iq:version'/></iq>");
    romeo.receives(
        "<iq type='error' id='2'><query xmlns='jabber:iq:version'/><error type='cancel'>\
         <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>",
    );
}

/// RFC 6120 §10.4: a stanza to a domain without a route is bounced.
#[test]
fn unknown_domain_returns_remote_server_not_found() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends("<message to='juliet@nowhere.example' id='m'/>");
    romeo.receives(
        "<message type='error' from='juliet@nowhere.example' id='m'><error type='cancel'>\
         <remote-server-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
    );
    romeo.sends("<presence type='subscribe' to='juliet@nowhere.example' id='p'/>");
    romeo.receives(
        "<presence type='error' from='juliet@nowhere.example' id='p'><error type='cancel'>\
         <remote-server-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>",
    );
    world.nobody_receives_anything();
}

#[test]
fn stanzas_travel_to_and_from_other_servers() {
    let world = World::new(Vec::new());
    world.add_remote_domain("capulet.example");
    let romeo = world.connect_available("romeo@example.net/orchard");
    romeo.sends("<message to='nurse@capulet.example/hall' id='1'/>");
    world.remote_receives("<message from='romeo@example.net/orchard' to='nurse@capulet.example/hall' id='1'/>");
    world.remote_sends("<message from='nurse@capulet.example/hall' to='romeo@example.net' type='chat' id='2'/>");
    romeo.receives("<message from='nurse@capulet.example/hall' type='chat' id='2'/>");
    world.remote_sends("<message from='nurse@capulet.example/hall' to='paris@example.net' type='chat' id='3'/>");
    world.remote_receives(
        "<message type='error' from='paris@example.net' to='nurse@capulet.example/hall' id='3'><error type='cancel'>\
         <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
    );
    world.nobody_receives_anything();
}

#[test]
fn unacked_message_of_lost_session_is_rerouted_or_bounced() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    let balcony = world.connect_available(MATCHING_JID);
    let chamber = world.connect_available(UNMATCHED_JID);
    world.forget_received();
    romeo.sends("<message to='juliet@example.com/balcony' type='chat' id='1'/>");
    romeo.sends("<message to='juliet@example.com/balcony' id='2'/>");
    balcony.loses_connection();
    chamber.receives("<presence type='unavailable' from='juliet@example.com/balcony'/>");
    chamber.receives("<message from='romeo@example.net/orchard' to='juliet@example.com/balcony' type='chat' id='1'/>");
    chamber.receives("<message from='romeo@example.net/orchard' to='juliet@example.com/balcony' id='2'/>");
    world.nobody_receives_anything();

    romeo.sends("<message to='juliet@example.com' type='chat' id='3'/>");
    romeo.sends("<iq type='get' to='juliet@example.com/chamber' id='4'><query xmlns='jabber:iq:version'/></iq>");
    chamber.loses_connection();
    romeo.receives(
        "<message type='error' from='juliet@example.com' id='3' to='romeo@example.net/orchard'><error type='cancel'>\
         <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
    );
    romeo.receives(&unavailable_iq(UNMATCHED_JID, "4"));
    world.nobody_receives_anything();
}

/// RFC 6121 §8.5.3.2.1: a message to a disconnected resource goes to all other resources, so it is not rerouted when
/// one of them ends.
#[test]
fn message_to_offline_resource_reaches_each_other_resource_once() {
    let world = World::new(Vec::new());
    let romeo = world.connect_available("romeo@example.net/orchard");
    let balcony = world.connect_available(MATCHING_JID);
    let garden = world.connect_available("juliet@example.com/garden");
    world.forget_received();
    romeo.sends(&format!("<message to='{UNMATCHED_JID}' type='chat' id='1'/>"));
    garden.receives(&format!("<message from='romeo@example.net/orchard' to='{UNMATCHED_JID}' type='chat' id='1'/>"));
    balcony.loses_connection();
    garden.receives(&format!("<presence type='unavailable' from='{MATCHING_JID}'/>"));
    world.nobody_receives_anything();
}

/// An unauthorized sender cannot distinguish an offline account from a nonexistent one (threats T14, T31).
#[test]
fn offline_and_nonexistent_accounts_are_indistinguishable() {
    let stanzas = [
        "<message to='TO' type='chat' id='1'/>",
        "<message to='TO' id='1'/>",
        "<message to='TO' type='headline' id='1'/>",
        "<message to='TO' type='groupchat' id='1'/>",
        "<message to='TO/hall' type='chat' id='1'/>",
        "<iq to='TO' type='get' id='1'><query xmlns='jabber:iq:version'/></iq>",
        "<iq to='TO' type='get' id='1'><query xmlns='jabber:iq:roster'/></iq>",
        "<iq to='TO' type='set' id='1'><query xmlns='jabber:iq:roster'><item jid='a@b'/></query></iq>",
        "<iq to='TO/hall' type='get' id='1'><query xmlns='jabber:iq:version'/></iq>",
        "<presence to='TO'/>",
        "<presence to='TO/hall'/>",
        "<presence to='TO' type='probe'/>",
        "<presence to='TO/hall' type='probe'/>",
        "<presence to='TO' type='subscribe'/>",
        "<presence to='TO' type='subscribed'/>",
        "<presence to='TO' type='unsubscribe'/>",
        "<presence to='TO' type='unsubscribed'/>",
    ];
    let transcript = |to: &str| -> Vec<String> {
        let world = World::new(Vec::new());
        world.ensure_account("absent@example.com");
        let romeo = world.connect_available("romeo@example.net/orchard");
        let mut responses = Vec::new();
        for stanza in stanzas {
            romeo.sends(&stanza.replace("TO", to));
            while let Some(answer) = romeo.take_received() {
                let mut out = Vec::new();
                answer.write(&mut out, None);
                let text = String::from_utf8(out).expect("UTF-8").replace(to, "TO");
                responses.push(format!("{stanza} → {text}"));
            }
        }
        responses
    };
    assert_eq!(transcript("absent@example.com"), transcript("unknwn@example.com"));
}
