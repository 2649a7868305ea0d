//! Tests routing while the message store is slow: which stanzas wait for a pending write, and who finally receives the
//! messages.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::{Envelope, Flags};

use crate::api::hooks::{Context, Flow, Hook, Hooks, InboundMessage, Order, OutboundMessage, UndeliverableMessage};
use crate::api::module::{Module, Spec};
use crate::data::message_store::StoredId;
use crate::data::writes::PENDING_WRITES_PER_SENDER_MAX;
use crate::testing::{Actor, World};

/// Archives messages with a body unless they have the `no-permanent-store` hint. Allows offline storage unless they
/// have `no-store`.
struct StorageModule;

impl Module for StorageModule {
    fn name(&self) -> &'static str {
        "keeper"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.outbound_message(Order::Records, self.clone());
        hooks.inbound_message(Order::Records, self.clone());
        hooks.undeliverable_message(Order::Records, self);
    }
}

fn is_archived(stanza: &Envelope) -> bool {
    !stanza.kind.is_error() && stanza.flags.has(Flags::BODY) && !stanza.flags.has(Flags::NO_PERMANENT_STORE)
}

#[async_trait]
impl Hook<OutboundMessage> for StorageModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        event.archived = is_archived(&event.stanza);
        Flow::Continue
    }
}

#[async_trait]
impl Hook<InboundMessage> for StorageModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        event.archived = is_archived(&event.stanza);
        Flow::Continue
    }
}

#[async_trait]
impl Hook<UndeliverableMessage> for StorageModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut UndeliverableMessage) -> Flow {
        event.waits = !event.stanza.flags.has(Flags::NO_STORE);
        Flow::Continue
    }
}

const ROMEO_FULL_JID: &str = "romeo@example.net/orchard";
const ROMEO_SECOND_JID: &str = "romeo@example.net/field";
const JULIET_FULL_JID: &str = "juliet@example.com/balcony";
const JULIET: &str = "juliet@example.com";
const COMPOSING: &str = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";

fn world() -> World {
    World::new(vec![Arc::new(StorageModule)])
}

fn send_chat(actor: &Actor<'_>, to: &str, content: &str) {
    actor.sends(&format!("<message type='chat' to='{to}'>{content}</message>"));
}

fn expect_chat(actor: &Actor<'_>, from: &str, content: &str) {
    actor.receives(&format!("<message type='chat' from='{from}'>{content}</message>"));
}

/// Like [`expect_chat`], but also expects the archive id.
fn expect_archived_chat(actor: &Actor<'_>, from: &str, content: &str) {
    let owner = actor.session().expect("the session is bound").jid.to_bare();
    expect_chat(actor, from, &format!("{content}<stanza-id xmlns='urn:xmpp:sid:0' by='{owner}' id='*'/>"));
}

fn expect_error(actor: &Actor<'_>, from: &str, content: &str, condition: &str) {
    actor.receives(&format!(
        "<message type='error' from='{from}'>{content}<error type='wait'>\
         <{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
    ));
}

fn archived_and_offline_flags(world: &World, account: &str) -> Vec<(bool, bool)> {
    let account = world.ensure_account(account);
    world.store().stored_messages(&account).iter().map(|entry| (entry.archived, entry.waiting)).collect()
}

#[test]
fn message_waits_until_durable_without_blocking_unstored_stanzas() {
    let world = world();
    world.befriend("romeo@example.net", JULIET);
    let orchard = world.connect_available(ROMEO_FULL_JID);
    let field = world.connect_available(ROMEO_SECOND_JID);
    let juliet = world.connect_available(JULIET_FULL_JID);
    world.forget_received();
    world.pause_store_writes();
    send_chat(&orchard, JULIET, "<body>Hi</body>");
    juliet.receives_nothing();

    send_chat(&field, JULIET, COMPOSING);
    expect_chat(&juliet, ROMEO_SECOND_JID, COMPOSING);
    juliet.sends("<presence><show>away</show></presence>");
    for actor in [&juliet, &orchard, &field] {
        actor.receives(&format!("<presence from='{JULIET_FULL_JID}'><show>away</show></presence>"));
    }
    juliet.sends("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    assert!(juliet.take_received().is_some_and(|answer| answer.id.as_deref() == Some("r")));
    field.sends(&format!("<iq type='get' id='v' to='{JULIET_FULL_JID}'><query xmlns='jabber:iq:version'/></iq>"));
    juliet
        .receives(&format!("<iq type='get' id='v' from='{ROMEO_SECOND_JID}'><query xmlns='jabber:iq:version'/></iq>"));
    world.nobody_receives_anything();

    world.resume_store_writes();
    expect_archived_chat(&juliet, ROMEO_FULL_JID, "<body>Hi</body>");
    world.nobody_receives_anything();
}

/// Stanzas from one sender keep their order (guarantee P3).
#[test]
fn stanzas_from_one_full_jid_are_not_reordered() {
    let world = world();
    world.befriend("romeo@example.net", JULIET);
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let juliet = world.connect_available(JULIET_FULL_JID);
    world.forget_received();
    world.pause_store_writes();
    send_chat(&romeo, JULIET, "<body>1</body>");
    send_chat(&romeo, JULIET_FULL_JID, COMPOSING);
    romeo.sends(&format!("<iq type='get' id='v' to='{JULIET_FULL_JID}'><query xmlns='jabber:iq:version'/></iq>"));
    romeo.sends(&format!("<presence to='{JULIET_FULL_JID}'><show>dnd</show></presence>"));
    send_chat(&romeo, JULIET, "<body>2</body>");
    send_chat(&romeo, JULIET, COMPOSING);
    juliet.receives_nothing();
    world.resume_store_writes();
    expect_archived_chat(&juliet, ROMEO_FULL_JID, "<body>1</body>");
    expect_chat(&juliet, ROMEO_FULL_JID, COMPOSING);
    juliet.receives(&format!("<iq type='get' id='v' from='{ROMEO_FULL_JID}'><query xmlns='jabber:iq:version'/></iq>"));
    juliet.receives(&format!("<presence from='{ROMEO_FULL_JID}'><show>dnd</show></presence>"));
    expect_archived_chat(&juliet, ROMEO_FULL_JID, "<body>2</body>");
    expect_chat(&juliet, ROMEO_FULL_JID, COMPOSING);
    world.nobody_receives_anything();
    // The queue behind the pending writes is now empty.
    world.pause_store_writes();
    send_chat(&romeo, JULIET, COMPOSING);
    expect_chat(&juliet, ROMEO_FULL_JID, COMPOSING);
}

#[test]
fn recipient_resources_are_chosen_once_message_is_durable() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let balcony = world.connect_available(JULIET_FULL_JID);
    world.pause_store_writes();
    send_chat(&romeo, JULIET_FULL_JID, "<body>archived</body>");
    send_chat(&romeo, JULIET_FULL_JID, "<body>not archived</body><no-permanent-store xmlns='urn:xmpp:hints'/>");
    romeo.sends(&format!("<message to='{JULIET_FULL_JID}'><body>accepted</body></message>"));
    balcony.disconnects();
    let chamber = world.connect_available("juliet@example.com/chamber");
    world.resume_store_writes();
    expect_archived_chat(&chamber, ROMEO_FULL_JID, "<body>archived</body>");
    expect_chat(&chamber, ROMEO_FULL_JID, "<body>not archived</body><no-permanent-store xmlns='urn:xmpp:hints'/>");
    chamber.receives(&format!(
        "<message from='{ROMEO_FULL_JID}' to='{JULIET_FULL_JID}'><body>accepted</body>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='juliet@example.com' id='*'/></message>"
    ));
    world.nobody_receives_anything();
    assert_eq!(archived_and_offline_flags(&world, JULIET), [(true, false), (true, false)]);
}

#[test]
fn message_is_stored_offline_if_recipient_leaves_during_write() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let juliet = world.connect_available(JULIET_FULL_JID);
    world.pause_store_writes();
    send_chat(&romeo, JULIET, "<body>archived</body>");
    send_chat(&romeo, JULIET, "<body>not archived</body><no-permanent-store xmlns='urn:xmpp:hints'/>");
    send_chat(&romeo, JULIET, "<active xmlns='urn:x'/><no-store xmlns='urn:xmpp:hints'/>");
    juliet.disconnects();
    world.resume_store_writes();
    assert_eq!(archived_and_offline_flags(&world, JULIET), [(true, true), (false, true)]);
    romeo.receives(
        "<message type='error' from='juliet@example.com'><active xmlns='urn:x'/><no-store xmlns='urn:xmpp:hints'/>\
         <error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
    );
    world.nobody_receives_anything();
}

/// The bodies of the messages that a session has received.
fn take_bodies(actor: &Actor<'_>) -> Vec<String> {
    let body = |stanza: Envelope| Some(stanza.to_element().ok()?.child(vesta_xmpp::ns::CLIENT, "body")?.text());
    std::iter::from_fn(|| actor.take_received()).filter_map(body).collect()
}

/// RFC 6121 §8.5.3.1: messages to a full JID arrive once (P2) and in order (P3), even before initial presence.
#[test]
fn a_resource_without_presence_gets_messages_to_its_full_jid_once_and_in_order() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let lost = world.connect_available(JULIET_FULL_JID);
    send_chat(&romeo, JULIET_FULL_JID, "<body>comes back</body>");
    world.pause_store_writes();
    send_chat(&romeo, JULIET_FULL_JID, "<body>under way</body>");
    lost.loses_connection();
    let connected = world.connect(JULIET_FULL_JID);
    world.resume_store_writes();
    send_chat(&romeo, JULIET_FULL_JID, "<body>is behind</body>");
    assert_eq!(take_bodies(&connected), ["comes back", "under way", "is behind"]);
    assert_eq!(archived_and_offline_flags(&world, JULIET), [(true, false); 3]);
}

/// RFC 6121 §8.5.2.2.1: a headline is never stored offline, even if offline messages are pending.
#[test]
fn headline_reaches_connected_resource_despite_pending_offline_messages() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    world.ensure_account(JULIET);
    send_chat(&romeo, JULIET_FULL_JID, "<body>waits</body>");
    let juliet = world.connect(JULIET_FULL_JID);
    romeo.sends(&format!("<message type='headline' to='{JULIET_FULL_JID}'><subject>News</subject></message>"));
    juliet.receives(&format!("<message type='headline' from='{ROMEO_FULL_JID}'><subject>News</subject></message>"));
    world.nobody_receives_anything();
}

/// Returning an undelivered message to offline storage takes time. A message that arrives meanwhile must not be
/// delivered first.
#[test]
fn message_returning_to_offline_storage_stays_ahead_of_newer_ones() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let lost = world.connect_available(JULIET_FULL_JID);
    send_chat(&romeo, JULIET_FULL_JID, "<body>comes back</body>");
    world.pause_store_writes();
    lost.loses_connection();
    let connected = world.connect(JULIET_FULL_JID);
    send_chat(&romeo, JULIET_FULL_JID, "<body>is behind</body>");
    world.resume_store_writes();
    assert_eq!(take_bodies(&connected), ["comes back", "is behind"]);
    assert_eq!(archived_and_offline_flags(&world, JULIET), [(true, false); 2]);
}

#[test]
fn offline_flush_includes_messages_that_are_not_yet_durable() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    world.ensure_account(JULIET);
    world.pause_store_writes();
    send_chat(&romeo, JULIET, "<body>archived</body>");
    send_chat(&romeo, JULIET, "<body>not archived</body><no-permanent-store xmlns='urn:xmpp:hints'/>");
    let juliet = world.connect(JULIET_FULL_JID);
    juliet.sends("<presence/>");
    juliet.receives(&format!("<presence from='{JULIET_FULL_JID}'/>"));
    let delay = "<delay xmlns='urn:xmpp:delay' from='example.com' stamp='*'>Offline Storage</delay>";
    let id = format!("<stanza-id xmlns='urn:xmpp:sid:0' by='{JULIET}' id='*'/>");
    expect_chat(&juliet, ROMEO_FULL_JID, &format!("<body>archived</body>{id}{delay}"));
    expect_chat(
        &juliet,
        ROMEO_FULL_JID,
        &format!("<body>not archived</body><no-permanent-store xmlns='urn:xmpp:hints'/>{delay}"),
    );
    world.resume_store_writes();
    world.nobody_receives_anything();
    assert_eq!(archived_and_offline_flags(&world, JULIET), [(true, false)]);
}

/// A message that could not be stored is not delivered, and the client's retry is not treated as a duplicate.
#[test]
fn failed_store_write_bounces_message_and_allows_retry() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let juliet = world.connect_available(JULIET_FULL_JID);
    send_chat(&romeo, JULIET, "<body>0</body>");
    world.forget_received();
    let message = "<body>Hi</body><origin-id xmlns='urn:xmpp:sid:0' id='o'/>";
    world.pause_store_writes();
    send_chat(&romeo, JULIET, message);
    send_chat(&romeo, JULIET, message);
    world.store().set_unavailable(true);
    world.resume_store_writes();
    for _ in 0..2 {
        expect_error(&romeo, JULIET, message, "resource-constraint");
    }
    world.nobody_receives_anything();
    world.store().set_unavailable(false);
    send_chat(&romeo, JULIET, message);
    expect_archived_chat(&juliet, ROMEO_FULL_JID, message);
    world.nobody_receives_anything();
}

/// A session's unacked messages precede all new ones, so the engine must wait for an unavailable store (guarantee P3).
#[test]
fn store_is_queried_for_unacked_messages_even_while_unavailable() {
    let world = world();
    let juliet = world.connect_available(JULIET_FULL_JID);
    world.store().set_unavailable(true);
    world.store().take_calls();
    assert!(juliet.resend_stored(&[StoredId(7)]).is_err());
    assert_eq!(world.store().take_calls(), ["data_keys"]);
}

#[test]
fn failed_copy_of_the_sender_is_stored_later_and_is_no_error() {
    const REMOTE_JID: &str = "tybalt@montague.example/square";
    let world = world();
    world.add_remote_domain("montague.example");
    let romeo = world.connect_available(ROMEO_FULL_JID);
    world.pause_store_writes();
    world.remote_sends(&format!(
        "<message type='chat' from='{REMOTE_JID}' to='{ROMEO_FULL_JID}'><body>1</body></message>"
    ));
    world.store().set_full(true);
    send_chat(&romeo, REMOTE_JID, "<body>2</body>");
    world.remote_receives(&format!(
        "<message type='chat' from='{ROMEO_FULL_JID}' to='{REMOTE_JID}'><body>2</body></message>"
    ));
    world.advance(1_000);
    world.nobody_receives_anything();
    world.store().set_full(false);
    world.resume_store_writes();
    world.advance(1_000);
    assert_eq!(archived_and_offline_flags(&world, "romeo@example.net"), [(true, false); 2]);
}

#[test]
fn new_leader_that_cannot_load_the_senders_store_routes_and_stores_each_copy_once() {
    for is_first_copy_stored in [false, true] {
        let world = world();
        world.add_remote_domain("montague.example");
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let message = |body| format!("<message type='chat' to='tybalt@montague.example'><body>{body}</body></message>");
        world.store().set_unavailable(!is_first_copy_stored);
        romeo.sends(&message(1));
        world.store().set_unavailable(false);
        world.forget_received();

        world.forget_caches();
        // The account's other data is not on the failed worker.
        send_chat(&romeo, "tybalt@montague.example", COMPOSING);
        world.forget_received();
        world.store().set_unavailable(true);
        romeo.sends_earlier_again(1, &message(1));
        romeo.sends(&message(2));
        assert!(world.take_sent_to_remote().is_some() && world.take_sent_to_remote().is_some());
        world.advance(1_000);
        world.nobody_receives_anything();
        world.store().set_unavailable(false);
        world.advance(10_000);
        assert_eq!(archived_and_offline_flags(&world, "romeo@example.net"), [(true, false); 2]);
    }
}

#[test]
fn bounced_message_whose_commit_succeeded_is_deleted() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    world.ensure_account(JULIET);
    world.pause_store_writes();
    send_chat(&romeo, JULIET, "<body>Hi</body>");
    world.store().lose_responses();
    world.resume_store_writes();
    expect_error(&romeo, JULIET, "<body>Hi</body>", "resource-constraint");
    assert_eq!(archived_and_offline_flags(&world, JULIET), [(true, true)]);
    world.advance(1_000);
    assert_eq!(archived_and_offline_flags(&world, JULIET), []);
}

/// The sender's own entry is stored concurrently with routing. Its failure is no error for the sender.
#[test]
fn message_is_routed_while_senders_copy_is_being_stored() {
    let world = world();
    world.add_remote_domain("montague.example");
    let romeo = world.connect_available(ROMEO_FULL_JID);
    world.pause_store_writes();
    send_chat(&romeo, "tybalt@montague.example", "<body>Hi</body>");
    world.remote_receives(&format!(
        "<message type='chat' from='{ROMEO_FULL_JID}' to='tybalt@montague.example'><body>Hi</body></message>"
    ));
    world.store().set_unavailable(true);
    world.resume_store_writes();
    world.nobody_receives_anything();
}

/// A retransmission is not delivered twice, for each kind of stanza that can be in flight (guarantee P2).
#[test]
fn retransmission_of_in_flight_stanza_is_deduplicated() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let juliet = world.connect_available(JULIET_FULL_JID);
    world.pause_store_writes();
    let message = |content: &str| format!("<message type='chat' to='{JULIET_FULL_JID}'>{content}</message>");
    for content in ["<body>Hi</body>", COMPOSING] {
        romeo.sends(&message(content));
        romeo.sends_again(&message(content));
    }
    let iq = format!("<iq type='get' id='v' to='{JULIET_FULL_JID}'><query xmlns='jabber:iq:version'/></iq>");
    romeo.sends(&iq);
    romeo.sends_again(&iq);
    world.resume_store_writes();
    expect_archived_chat(&juliet, ROMEO_FULL_JID, "<body>Hi</body>");
    expect_chat(&juliet, ROMEO_FULL_JID, COMPOSING);
    juliet.receives(&format!("<iq type='get' id='v' from='{ROMEO_FULL_JID}'><query xmlns='jabber:iq:version'/></iq>"));
    world.nobody_receives_anything();
    assert_eq!(archived_and_offline_flags(&world, JULIET).len(), 1);
    assert_eq!(archived_and_offline_flags(&world, "romeo@example.net").len(), 1);
}

/// A message that is not stored is deduplicated in memory by its origin id.
#[test]
fn unstored_message_is_deduplicated_by_origin_id() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    let juliet = world.connect_available(JULIET_FULL_JID);
    let message = format!("{COMPOSING}<origin-id xmlns='urn:xmpp:sid:0' id='o'/>");
    send_chat(&romeo, JULIET, &message);
    expect_chat(&juliet, ROMEO_FULL_JID, &message);
    world.store().take_calls();
    send_chat(&world.connect_available(ROMEO_SECOND_JID), JULIET, &message);
    juliet.receives_nothing();
}

/// A router retransmits an offline message that was already stored. If the offline count included it twice, the count
/// would stay above zero, and every later message would query the store.
#[test]
fn store_is_not_queried_again_after_offline_flush() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    world.ensure_account(JULIET);
    send_chat(&romeo, JULIET, "<body>Hi</body>");
    world.forget_caches();
    romeo.sends_again(&format!("<message type='chat' to='{JULIET}'><body>Hi</body></message>"));
    assert_eq!(archived_and_offline_flags(&world, JULIET), [(true, true)]);
    let juliet = world.connect_available(JULIET_FULL_JID);
    world.store().take_calls();
    send_chat(&romeo, JULIET, COMPOSING);
    expect_chat(&juliet, ROMEO_FULL_JID, COMPOSING);
    assert!(!world.store().take_calls().contains(&"log_page"));
}

/// An account's queue of pending writes is bounded (guarantee P7).
#[test]
fn in_flight_store_writes_are_limited() {
    let world = world();
    let juliet = world.connect_available(JULIET_FULL_JID);
    world.pause_store_writes();
    let senders: Vec<_> =
        (0..4).map(|number| world.connect_available(&format!("sender@example.net/{number}"))).collect();
    for number in 0..PENDING_WRITES_PER_SENDER_MAX {
        send_chat(&senders[number % senders.len()], JULIET, "<body>Hi</body>");
    }
    send_chat(&world.connect_available(ROMEO_FULL_JID), JULIET, "<body>Another account has its own share</body>");
    world.nobody_receives_anything();
    send_chat(&senders[0], JULIET, "<body>one too many</body>");
    expect_error(&senders[0], JULIET, "<body>one too many</body>", "resource-constraint");
    send_chat(&senders[0], JULIET, COMPOSING);
    world.resume_store_writes();
    for number in 0..PENDING_WRITES_PER_SENDER_MAX {
        expect_archived_chat(&juliet, &format!("sender@example.net/{}", number % senders.len()), "<body>Hi</body>");
    }
    expect_archived_chat(&juliet, ROMEO_FULL_JID, "<body>Another account has its own share</body>");
    expect_chat(&juliet, "sender@example.net/0", COMPOSING);
    world.nobody_receives_anything();
}

/// A shard's next leader continues with greater ids, regardless of its clock.
#[test]
fn message_ids_increase_across_leader_changes() {
    let world = world();
    let romeo = world.connect_available(ROMEO_FULL_JID);
    world.ensure_account(JULIET);
    world.advance(10_000);
    for number in 0..4 {
        send_chat(&romeo, JULIET, &format!("<body>{number}</body>"));
        world.forget_caches();
    }
    let entries = world.store().stored_messages(&world.ensure_account(JULIET));
    assert_eq!(entries.len(), 4);
    assert!(entries.windows(2).all(|pair| pair[0].id < pair[1].id));
}

/// XEP-0359: clients reuse origin ids, so only a true retransmission may be dropped.
#[test]
fn a_reused_origin_id_drops_only_an_identical_message() {
    let id = "<origin-id xmlns='urn:xmpp:sid:0' id='1'/>";
    for hint in ["", "<no-store xmlns='urn:xmpp:hints'/>"] {
        let world = world();
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let juliet = world.connect_available(JULIET_FULL_JID);
        let nurse = world.connect_available("nurse@example.com/a");
        let send = |to: &str, content: &str| send_chat(&romeo, to, &format!("{content}{hint}{id}"));
        send(JULIET, "<body>one</body>");
        send(JULIET, "<body>two</body>");
        send(JULIET, "<body>two</body><thread>t</thread>");
        send(JULIET_FULL_JID, "<body>one</body>");
        send("nurse@example.com", "<body>one</body>");
        assert_eq!(take_bodies(&juliet), ["one", "two", "two", "one"]);
        assert_eq!(take_bodies(&nurse), ["one"]);

        send(JULIET, "<body>one</body>");
        send(JULIET, "<body>two</body><delay xmlns='urn:xmpp:delay' stamp='2002-09-10T23:08:25Z'/>");
        world.nobody_receives_anything();
        if hint.is_empty() {
            assert_eq!(
                (
                    archived_and_offline_flags(&world, JULIET).len(),
                    archived_and_offline_flags(&world, "romeo@example.net").len()
                ),
                (4, 5)
            );
        }
    }
}

#[test]
fn bounced_message_is_not_stored_behind_later_ones_when_it_is_retransmitted() {
    for is_sent_copy_stored in [false, true] {
        let world = world();
        world.ensure_account(JULIET);
        let romeo = world.connect_available(ROMEO_FULL_JID);
        send_chat(&romeo, JULIET, "<body>1</body>");
        let second = format!("<message type='chat' to='{JULIET}'><body>2</body></message>");
        world.pause_store_writes();
        romeo.sends(&second);
        if is_sent_copy_stored {
            world.complete_next_write();
        }
        world.store().set_unavailable(true);
        world.resume_store_writes();
        world.store().set_unavailable(false);
        expect_error(&romeo, JULIET, "<body>2</body>", "resource-constraint");
        send_chat(&romeo, JULIET, "<body>3</body>");
        world.forget_received();

        world.forget_caches();
        romeo.sends_earlier_again(1, &second);
        assert_eq!(archived_and_offline_flags(&world, JULIET).len(), 2);
        assert_eq!(archived_and_offline_flags(&world, "romeo@example.net").len(), 2 + usize::from(is_sent_copy_stored));
        expect_error(&romeo, JULIET, "<body>2</body>", "resource-constraint");
    }
}
