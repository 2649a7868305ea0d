//! Tests of messages held by a detached session, whose client may never receive them. Another device gets them, and no device gets them
//! twice.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::module::Module;
use vesta_modules::{xep0160_offline, xep0280_carbons};
use vesta_wire::SessionId;
use vesta_wire::attach::Digest;
use vesta_xmpp::{BareJid, Envelope, StanzaType};

use super::manager::{Manager, chat};
use super::resumption::DIGEST;
use super::world::{NAMES, World, shard};

/// Sets up Juliet with offline messages but no archive. Her phone has lost its connection before receiving the messages `ids`.
async fn with_a_phone_that_is_away(ids: &[&str]) -> (Manager, BareJid, SessionId, SessionId) {
    let offline = xep0160_offline::OfflineMessages::new(&xep0160_offline::Config::default());
    let world = World::with_modules(vec![Arc::new(offline)]).await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let juliet = world.account_at(NAMES[0]).await;
    let romeo = world.account_at(NAMES[1]).await;
    let sending = manager.bind_as(&romeo, Some("orchard")).await;
    let phone = manager.online(&juliet, "phone").await;
    manager.counts(phone, DIGEST).await;
    for id in ids {
        manager.says(sending, &chat(&juliet, id));
    }
    assert_eq!(manager.next_ids(phone, ids.len()).await, ids);
    (manager, juliet, sending, phone)
}

fn is_message(stanza: &Envelope) -> bool {
    matches!(stanza.kind, StanzaType::Message(_))
}

/// P1: messages that only a detached session holds may never be read there. The next device gets them, in order.
#[tokio::test(start_paused = true)]
async fn messages_held_only_by_a_detached_session_also_go_to_the_next_device() {
    let (mut manager, juliet, sending, phone) = with_a_phone_that_is_away(&["1"]).await;
    manager.loses_connection(phone);
    manager.says(sending, &chat(&juliet, "2"));
    manager.all_accepted(sending).await;
    let laptop = manager.bind_as(&juliet, Some("laptop")).await;
    manager.says(laptop, "<presence/>");
    manager.says(sending, &chat(&juliet, "3"));
    for id in ["1", "2", "3"] {
        assert_eq!(manager.until(laptop, is_message).await.id.as_deref(), Some(id));
    }
    // The phone's resumption timeout expires. The laptop already has every message.
    manager.take_frames_for(Duration::from_secs(400)).await;
    manager.nothing_more_but_presence(laptop).await;
}

/// P1: the phone was already gone when the laptop logged in, but the server had not noticed.
#[tokio::test(start_paused = true)]
async fn messages_held_only_by_an_expired_session_go_to_newer_sessions() {
    let (mut manager, juliet, _, phone) = with_a_phone_that_is_away(&["1"]).await;
    let laptop = manager.online(&juliet, "laptop").await;
    manager.loses_connection(phone);
    // Longer than the resumption timeout.
    tokio::time::sleep(Duration::from_secs(400)).await;
    assert_eq!(manager.until(laptop, is_message).await.id.as_deref(), Some("1"));
    manager.nothing_more_but_presence(laptop).await;
}

/// Juliet's phone and tablet both use stream management. A message for them reaches their managers, but not the clients.
async fn with_two_devices() -> (Manager, BareJid, [SessionId; 2]) {
    let (mut manager, juliet, sending, phone) = with_a_phone_that_is_away(&[]).await;
    let tablet = manager.online(&juliet, "tablet").await;
    manager.counts(tablet, Digest([8; 32])).await;
    manager.says(sending, &chat(&juliet, "1"));
    for device in [phone, tablet] {
        manager.until(device, is_message).await;
    }
    (manager, juliet, [phone, tablet])
}

/// P1, P2: the next device also gets a message that two detached sessions hold, since neither may ever resume.
#[tokio::test(start_paused = true)]
async fn message_held_by_two_detached_sessions_reaches_the_next_device_once() {
    let (mut manager, juliet, devices) = with_two_devices().await;
    devices.into_iter().for_each(|device| manager.loses_connection(device));
    manager.take_frames_for(Duration::from_secs(1)).await;
    let laptop = manager.bind_as(&juliet, Some("laptop")).await;
    manager.says(laptop, "<presence/>");
    manager.until(laptop, is_message).await;
    // The resumption timeout of both sessions expires.
    manager.take_frames_for(Duration::from_secs(400)).await;
    manager.nothing_more_but_presence(laptop).await;
}

/// P1, P2: the next device also gets the message if it is already online when the two connections are lost.
#[tokio::test(start_paused = true)]
async fn message_held_by_two_expired_sessions_reaches_a_newer_session_once() {
    let (mut manager, juliet, devices) = with_two_devices().await;
    let laptop = manager.online(&juliet, "laptop").await;
    devices.into_iter().for_each(|device| manager.loses_connection(device));
    // Longer than the resumption timeout.
    manager.take_frames_for(Duration::from_secs(400)).await;
    manager.until(laptop, is_message).await;
    manager.nothing_more_but_presence(laptop).await;
}

/// P1, P2: the same holds for a message to a vanished resource, which went to all other sessions (RFC 6121 §8.5.3.2.1).
#[tokio::test(start_paused = true)]
async fn message_to_a_vanished_resource_reaches_each_other_device_once() {
    let (mut manager, juliet, sending, phone) = with_a_phone_that_is_away(&[]).await;
    let tablet = manager.online(&juliet, "tablet").await;
    manager.counts(tablet, Digest([8; 32])).await;
    let gone = juliet.with_resource("gone").expect("a JID");
    manager.says(sending, &chat(&juliet, "1").replace(juliet.as_str(), gone.as_str()));
    for device in [phone, tablet] {
        manager.until(device, is_message).await;
    }
    manager.loses_connection(phone);
    // Longer than the resumption timeout.
    manager.take_frames_for(Duration::from_secs(400)).await;
    manager.nothing_more_but_presence(tablet).await;
    // The tablet has not acked the message either, and no other session exists.
    manager.leaves(tablet);
    manager.all_accepted(tablet).await;
    let laptop = manager.bind_as(&juliet, Some("laptop")).await;
    manager.says(laptop, "<presence/>");
    assert_eq!(manager.until(laptop, is_message).await.id.as_deref(), Some("1"));
}

/// P2: the second device leaves before reading the message. The first session still holds it.
#[tokio::test(start_paused = true)]
async fn message_shared_with_another_device_reaches_the_resumed_session_once() {
    let (mut manager, juliet, _, phone) = with_a_phone_that_is_away(&["1"]).await;
    manager.loses_connection(phone);
    manager.take_frames_for(Duration::from_secs(1)).await;
    let laptop = manager.bind_as(&juliet, Some("laptop")).await;
    manager.counts(laptop, Digest([8; 32])).await;
    manager.says(laptop, "<presence/>");
    manager.until(laptop, is_message).await;
    manager.leaves(laptop);
    manager.all_accepted(laptop).await;
    let (phone, _) = manager.resumes(&juliet, phone.number, DIGEST, 0).await.expect("the session is there");
    manager.until(phone, is_message).await;
    manager.nothing_more_but_presence(phone).await;
}

/// Offline messages are flushed as fast as the client takes them. The router does not poll for a detached session, which gets the rest
/// when it resumes.
#[tokio::test(start_paused = true)]
async fn offline_flush_continues_when_a_detached_session_resumes() {
    let offline = xep0160_offline::OfflineMessages::new(&xep0160_offline::Config::default());
    let world = World::with_modules(vec![Arc::new(offline)]).await;
    let mut first = Manager::attach(&world, "cm-1").await;
    let mut second = Manager::attach(&world, "cm-2").await;
    let (juliet, romeo) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
    let sending = second.bind_as(&romeo, None).await;
    // More than one flush batch.
    let ids: Vec<_> = (0..40).map(|number| number.to_string()).collect();
    ids.iter().for_each(|id| second.says(sending, &chat(&juliet, id)));
    second.all_accepted(sending).await;
    let phone = first.bind_as(&juliet, Some("phone")).await;
    first.counts(phone, DIGEST).await;
    // Until the first batch is confirmed, the session gets no more.
    first.withhold_receipts();
    first.says(phone, "<presence/>");
    first.until(phone, is_message).await;
    first.loses_connection(phone);
    first.take_frames_for(Duration::from_secs(1)).await;
    first.give_receipts();
    first.take_frames_for(Duration::from_secs(1)).await;
    let leader = world.router(NAMES[0]).leading(phone.shard).expect("it leads");
    assert!(leader.is_flush_deferred(&juliet), "the flush is deferred, not polled");

    let (phone, _) = second.resumes(&juliet, phone.number, DIGEST, 0).await.expect("the session is there");
    for id in &ids {
        assert_eq!(second.until(phone, is_message).await.id.as_deref(), Some(id.as_str()));
    }
    second.nothing_more_but_presence(phone).await;
}

fn archive() -> Arc<dyn Module> {
    Arc::new(vesta_modules::xep0313_archive::Archive::new(&Default::default()))
}

/// Kills the leader of an account's shard, and waits until the new leader has learned of all sessions.
async fn gets_another_leader(world: &World, manager: &mut Manager, account: &BareJid) {
    world.kill(NAMES[1]);
    manager.leader_but(shard(account), NAMES[1]).await;
    manager.take_frames_for(Duration::from_secs(1)).await;
}

/// Juliet's phone is detached with `messages` messages that her desktop was also sent. The new leader does not know that the desktop has
/// them.
async fn with_a_desktop_that_has_the_same(messages: usize) -> (Manager, SessionId) {
    let offline = xep0160_offline::OfflineMessages::new(&Default::default());
    let world = World::with_modules(vec![Arc::new(offline), archive()]).await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let (sender, recipient) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
    let sending = manager.bind_as(&sender, None).await;
    let phone = manager.online(&recipient, "phone").await;
    manager.counts(phone, DIGEST).await;
    let desktop = manager.online(&recipient, "desktop").await;
    (1..=messages).for_each(|number| manager.says(sending, &chat(&recipient, &number.to_string())));
    let last = messages.to_string();
    manager.until(desktop, |stanza| stanza.id.as_deref() == Some(&*last)).await;
    manager.loses_connection(phone);
    manager.take_frames_for(Duration::from_secs(1)).await;
    gets_another_leader(&world, &mut manager, &recipient).await;
    (manager, desktop)
}

/// P2: a presence update does not trigger redelivery.
#[tokio::test(start_paused = true)]
async fn presence_update_does_not_redeliver_messages_of_a_detached_session() {
    let (mut manager, desktop) = with_a_desktop_that_has_the_same(1).await;
    manager.says(desktop, "<presence><show>away</show></presence>");
    manager.nothing_more_but_presence(desktop).await;
}

/// P2: nothing is redelivered when the other device takes messages again after declining them for a while, however many messages there are.
#[tokio::test(start_paused = true)]
async fn raising_priority_does_not_redeliver_messages_of_a_detached_session() {
    let (mut manager, desktop) = with_a_desktop_that_has_the_same(101).await;
    manager.says(desktop, "<presence><priority>-1</priority></presence>");
    manager.says(desktop, "<presence/>");
    manager.nothing_more_but_presence(desktop).await;
}

/// Juliet's phone has lost its connection while holding an offline message that is not archived. Her desktop has declined messages so far.
struct Waited {
    world: World,
    manager: Manager,
    sending: SessionId,
    juliet: BareJid,
    desktop: SessionId,
}

impl Waited {
    async fn with(module: Arc<dyn Module>) -> Self {
        let offline = xep0160_offline::OfflineMessages::new(&Default::default());
        let world = World::with_modules(vec![Arc::new(offline), module]).await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let (romeo, juliet) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
        let sending = manager.bind_as(&romeo, None).await;
        let desktop = manager.bind_as(&juliet, Some("desktop")).await;
        manager.counts(desktop, DIGEST).await;
        manager.says(desktop, "<iq type='set' id='copies'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
        manager.says(desktop, "<presence><priority>-1</priority></presence>");
        manager.all_accepted(desktop).await;
        let hint = "<no-permanent-store xmlns='urn:xmpp:hints'/></message>";
        manager.says(sending, &chat(&juliet, "waited").replace("</message>", hint));
        manager.all_accepted(sending).await;
        let phone = manager.bind_as(&juliet, Some("phone")).await;
        manager.counts(phone, DIGEST).await;
        manager.says(phone, "<presence/>");
        manager.until(phone, has_waited).await;
        manager.take_frames_for(Duration::from_secs(1)).await;
        manager.loses_connection(phone);
        manager.take_frames_for(Duration::from_secs(1)).await;
        Self { world, manager, sending, juliet, desktop }
    }
}

fn has_waited(stanza: &Envelope) -> bool {
    stanza.id.as_deref() == Some("waited")
}

/// P1: the desktop's manager has a carbon that its client never receives. A new leader must not count that as delivery of the message.
#[tokio::test(start_paused = true)]
async fn message_with_only_an_unacked_carbon_returns_to_offline_storage() {
    let mut it = Waited::with(Arc::new(xep0280_carbons::Carbons)).await;
    gets_another_leader(&it.world, &mut it.manager, &it.juliet).await;
    it.manager.says(it.desktop, "<presence/>");
    // Longer than the phone's resumption timeout.
    it.manager.take_frames_for(Duration::from_secs(400)).await;
    it.manager.leaves(it.desktop);
    it.manager.all_accepted(it.desktop).await;
    let laptop = it.manager.bind_as(&it.juliet, Some("laptop")).await;
    it.manager.says(laptop, "<presence/>");
    it.manager.until(laptop, has_waited).await;
}

/// P1, F11: a new leader cannot query the store for more offline messages. It still delivers the messages that only the phone holds.
#[tokio::test(start_paused = true)]
async fn messages_of_a_detached_session_are_shared_while_the_store_is_unavailable() {
    let mut it = Waited::with(archive()).await;
    gets_another_leader(&it.world, &mut it.manager, &it.juliet).await;
    // The roster is read with the first presence.
    it.manager.says(it.desktop, "<presence><priority>-1</priority></presence>");
    it.manager.all_accepted(it.desktop).await;
    it.world.store.set_unavailable(true);
    it.manager.says(it.desktop, "<presence/>");
    // The message must arrive before the phone's resumption timeout expires.
    it.manager.take_frames_for(Duration::from_secs(60)).await;
    assert!(it.manager.take_inbox(it.desktop).iter().any(has_waited));
}

/// P1: a new leader must not count the message as delivered just because the desktop has received much newer ones addressed only to it.
#[tokio::test(start_paused = true)]
async fn undelivered_message_reaches_a_session_that_received_many_newer_ones() {
    let mut it = Waited::with(archive()).await;
    let desktop = it.manager.jid(it.desktop).to_string();
    for number in 1..=40 {
        let message = chat(&it.juliet, &number.to_string()).replace(it.juliet.as_str(), &desktop);
        it.manager.says(it.sending, &message);
    }
    it.manager.until(it.desktop, |stanza| stanza.id.as_deref() == Some("40")).await;
    gets_another_leader(&it.world, &mut it.manager, &it.juliet).await;
    it.manager.says(it.desktop, "<presence/>");
    it.manager.until(it.desktop, has_waited).await;
}
