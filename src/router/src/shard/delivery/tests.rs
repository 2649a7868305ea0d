//! Tests of delivery to a shard's sessions.

use futures_util::FutureExt;
use tokio::sync::mpsc;
use vesta_engine::message_store::StoredId;
use vesta_wire::ManagerName;
use vesta_wire::attach::ToManager;
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::{Flags, Jid, MessageType, PresenceType, StanzaType};

use super::*;

const SESSION_KEY: SessionKey = SessionKey { number: 1, epoch: 1 };
const OTHER_KEY: SessionKey = SessionKey { number: 2, epoch: 1 };

const WINDOW: usize = 2_000;

/// Sources without a store.
struct UnstoredSources;

impl SourceInfo for UnstoredSources {
    fn replays_messages(&self, _: &str) -> bool {
        false
    }

    fn all_routers_catch_up(&self) -> bool {
        true
    }
}

fn new_delivery(term: u64) -> ShardDelivery {
    ShardDelivery::new(ShardId(0), Term(term), Arc::default(), SendWindow(WINDOW), Arc::new(UnstoredSources))
}

/// A shard whose only session is bound over a link with room for `capacity` frames.
fn bound_session(capacity: usize) -> (ShardDelivery, Arc<ManagerHandle>, mpsc::Receiver<ToManager>) {
    let delivery = new_delivery(1);
    let (link, receiver) = link(capacity);
    delivery.on_bound(SESSION_KEY, link.clone());
    (delivery, link, receiver)
}

fn link(capacity: usize) -> (Arc<ManagerHandle>, mpsc::Receiver<ToManager>) {
    let (sender, receiver) = mpsc::channel(capacity);
    let name = ManagerName { name: "cm-1".into(), incarnation: 1 };
    (Arc::new(ManagerHandle::new(name, sender, true)), receiver)
}

pub(super) fn message(id: &str) -> Arc<Envelope> {
    Arc::new(Envelope { id: Some(id.into()), ..Envelope::new(StanzaType::Message(MessageType::Chat)) })
}

pub(super) fn stored(id: &str, stored_id: u64, flags: Flags) -> Arc<Envelope> {
    Arc::new(Envelope { logged: stored_id, flags, ..Envelope::clone(&message(id)) })
}

/// The progress of a manager that has the stanzas up to `sequence`, and these stored messages.
fn received(sequence: u64, floor: u64, stored_ids: &[u64]) -> SessionProgress {
    let received_messages = ReceivedMessages::new(floor, stored_ids.iter().copied());
    SessionProgress { outbound_received_up_to: Sequence(sequence), received_messages, ..SessionProgress::default() }
}

/// The sequence number and id of the next stanza that the link's writer sends for the session.
fn next_delivery(delivery: &ShardDelivery, link: &Arc<ManagerHandle>) -> Option<(u64, String)> {
    let (sender, mut receiver) = mpsc::channel(1);
    let permit = sender.try_reserve().expect("a new link has capacity");
    delivery.send_next(SESSION_KEY.number, link, permit)?.mark_done();
    take_deliveries(&mut receiver).pop().map(|(_, sequence, id)| (sequence, id))
}

fn remaining_ids(delivery: &ShardDelivery, link: &Arc<ManagerHandle>) -> Vec<String> {
    std::iter::from_fn(|| next_delivery(delivery, link)).map(|(_, id)| id).collect()
}

pub(super) fn envelopes(stanzas: Vec<UnconfirmedStanza>) -> Vec<Arc<Envelope>> {
    stanzas.into_iter().map(|it| it.stanza).collect()
}

fn take_deliveries(receiver: &mut mpsc::Receiver<ToManager>) -> Vec<(u64, u64, String)> {
    let mut all = Vec::new();
    while let Ok(frame) = receiver.try_recv() {
        let ToManager::Deliver { targets, stanza, .. } = frame else { continue };
        for target in targets {
            all.push((target.session_number, target.sequence.0, stanza.id.as_deref().unwrap_or_default().to_owned()));
        }
    }
    all
}

#[test]
fn two_sessions_on_one_manager_share_a_frame() {
    let (delivery, link, mut receiver) = bound_session(8);
    delivery.on_bound(OTHER_KEY, link);
    delivery.deliver(&[SESSION_KEY, OTHER_KEY], &message("a"), &AckGuard::none());
    let Ok(ToManager::Deliver { targets, .. }) = receiver.try_recv() else { panic!("no frame was delivered") };
    assert_eq!(targets.len(), 2);
    assert!(receiver.try_recv().is_err());
}

#[test]
fn stanzas_blocked_by_a_full_link_are_sent_later_in_order() {
    let (delivery, link, mut receiver) = bound_session(1);
    for id in ["a", "b", "c"] {
        delivery.deliver(&[SESSION_KEY], &message(id), &AckGuard::none());
    }
    assert_eq!(take_deliveries(&mut receiver), [(1, 1, "a".into())]);
    assert_eq!(remaining_ids(&delivery, &link), ["b", "c"]);
    delivery.deliver(&[SESSION_KEY], &message("d"), &AckGuard::none());
    assert_eq!(take_deliveries(&mut receiver), [(1, 4, "d".into())]);
}

#[test]
fn inherited_session_gets_its_stanzas_once_its_manager_announces_it() {
    let delivery = new_delivery(2);
    let (link, _receiver) = link(8);
    delivery.deliver(&[SESSION_KEY], &message("a"), &AckGuard::none());
    assert_eq!(delivery.register_frame(1, Epoch(1), Sequence(1), None), None);
    let progress = SessionProgress {
        outbound_received_up_to: Sequence(9),
        outbound_delivered_up_to: Sequence(9),
        inbound_accepted_up_to: Sequence(4),
        ..SessionProgress::default()
    };
    let announcement = delivery.on_session_announced(SESSION_KEY, link.clone(), progress);
    assert_eq!(announcement.map(|it| it.accepted_up_to), Some(Sequence(4)));
    assert_eq!(next_delivery(&delivery, &link), Some((10, "a".into())));
    assert_eq!(delivery.register_frame(1, Epoch(1), Sequence(5), None), Some(FrameArrival::Next));
}

#[test]
fn old_epoch_is_ignored_and_its_stanzas_go_to_the_new_epoch() {
    let delivery = new_delivery(1);
    let (link, mut receiver) = link(8);
    delivery.on_bound(SessionKey { number: 1, epoch: 2 }, link);
    assert_eq!(delivery.register_frame(1, Epoch(1), Sequence(1), None), None);
    delivery.confirm_up_to(1, Epoch(1), Sequence(1));
    delivery.deliver(&[SESSION_KEY], &message("a"), &AckGuard::none());
    assert_eq!(take_deliveries(&mut receiver), [(1, 1, "a".into())]);
}

/// P6: of two concurrent resumptions, the earlier one may still be pending briefly after the later one has won. It must
/// not fence the new epoch.
#[test]
fn pending_resumption_of_stale_epoch_does_not_fence_the_new_epoch() {
    let (delivery, link, _receiver) = bound_session(8);
    assert!(delivery.fence_old_stream(SESSION_KEY).is_some());
    assert_eq!(delivery.register_frame(1, Epoch(1), Sequence(1), None), None, "the old stream is fenced");
    delivery.attach_resumed(SessionKey { epoch: 2, ..SESSION_KEY }, link, 2, Sequence(0), || ());
    assert!(delivery.fence_old_stream(SESSION_KEY).is_none());
    assert_eq!(delivery.register_frame(1, Epoch(2), Sequence(1), None), Some(FrameArrival::Next));
}

/// P1: the client can send a stanza before the thread that has answered its resumption runs again.
#[test]
fn stanza_that_directly_follows_a_resumption_is_registered() {
    let (delivery, link, _receiver) = bound_session(8);
    assert!(delivery.fence_old_stream(SESSION_KEY).is_some());
    let arrival = std::thread::scope(|scope| {
        let mut client = None;
        delivery.attach_resumed(SessionKey { epoch: 2, ..SESSION_KEY }, link, 1, Sequence(0), || {
            client = Some(scope.spawn(|| delivery.register_frame(1, Epoch(2), Sequence(1), None)));
            std::thread::sleep(std::time::Duration::from_millis(20));
        });
        client.expect("the resumption is answered").join().expect("the client's thread ends")
    });
    assert_eq!(arrival, Some(FrameArrival::Next));
}

#[test]
fn unconfirmed_stanzas_are_returned_when_the_session_ends() {
    let (delivery, _link, _receiver) = bound_session(8);
    delivery.deliver(&[SESSION_KEY], &message("a"), &AckGuard::none());
    delivery.deliver(&[SESSION_KEY], &message("b"), &AckGuard::none());
    delivery.confirm_up_to(1, Epoch(1), Sequence(1));
    assert_eq!(envelopes(delivery.remove_session(SESSION_KEY, &[]).undelivered), [message("b")]);
}

/// P1: the manager may no longer accept an in-flight stanza, so its ack guard stays with the undelivered stanza.
#[test]
fn in_flight_stanza_keeps_its_ack_guard_when_the_session_ends() {
    let (delivery, _link, _receiver) = bound_session(8);
    let mut awaited = AckGuard::none();
    awaited.join(&AckGuard::none());
    delivery.deliver(&[SESSION_KEY], &message("nobody waits"), &AckGuard::none());
    delivery.deliver(&[SESSION_KEY], &message("not stored"), &awaited);
    delivery.deliver(&[SESSION_KEY], &stored("a", 10, Flags::default()), &awaited);
    let undelivered = delivery.remove_session(SESSION_KEY, &[]).undelivered;
    assert_eq!(undelivered.iter().map(|it| it.guard.is_awaited()).collect::<Vec<_>>(), [false, true, true]);
}

/// P1: after the old link is lost, only a message that is not stored keeps its ack guard held.
#[test]
fn losing_the_old_link_after_a_resumption_does_not_hold_a_stored_message_again() {
    for (stored_id, is_held) in [(7, false), (0, true)] {
        let delivery = new_delivery(1);
        let (old, _old_frames) = link(8);
        let (new, _new_frames) = link(8);
        delivery.on_bound(SESSION_KEY, old.clone());
        let stanza = stored("a", stored_id, Flags::default());
        let mut guard = AckGuard::none();
        guard.join(&AckGuard::none());
        delivery.deliver(&[SESSION_KEY], &stanza, &guard);
        let resumed = SessionKey { epoch: 2, ..SESSION_KEY };
        delivery.attach_resumed(resumed, new.clone(), 1, Sequence(0), || ());
        while next_delivery(&delivery, &new).is_some() {}

        assert!(delivery.on_link_lost(&old, &old.mark_closed()));
        let is_awaited = delivery
            .update_mailbox_in_epoch(SESSION_KEY.number, Epoch(2), |mailbox| mailbox.outbox.last_guard().is_some());
        assert_eq!(is_awaited, Some(is_held));
    }
}

#[test]
fn stanzas_for_a_session_that_left_its_manager_stay_in_the_outbox() {
    let (delivery, _link, mut receiver) = bound_session(8);
    let mut awaited = AckGuard::none();
    awaited.join(&AckGuard::none());
    delivery.deliver(&[SESSION_KEY], &stored("in flight", 10, Flags::default()), &awaited);
    delivery.on_stream_ended(SESSION_KEY);
    delivery.deliver(&[SESSION_KEY], &stored("late", 20, Flags::default()), &awaited);
    assert_eq!(take_deliveries(&mut receiver), [(1, 1, "in flight".into())]);
    assert_eq!(delivery.stored_ids_awaiting_ack(SESSION_KEY), [StoredId(10), StoredId(20)]);
}

/// P1: an offline message stays in the message store until the manager of one of its recipient sessions has received
/// it.
#[test]
fn message_is_unconfirmed_while_all_recipients_are_lagging_or_disconnected() {
    let delivery = new_delivery(1);
    let [(small_link, _narrow), (large_link, _wide)] = [1, 8].map(link);
    delivery.on_bound(SESSION_KEY, small_link.clone());
    delivery.on_bound(OTHER_KEY, large_link.clone());
    let one_for_both = [vec![SESSION_KEY, OTHER_KEY]];
    let one_for_each = [vec![SESSION_KEY], vec![OTHER_KEY]];
    // `None` means that the result is still pending.
    let are_received = |recipients: &[Vec<SessionKey>]| {
        delivery.confirm_all_received(&[SESSION_KEY, OTHER_KEY], recipients).now_or_never()
    };
    delivery.deliver(&[SESSION_KEY, OTHER_KEY], &message("a"), &AckGuard::none());
    assert_eq!(are_received(&one_for_both), None);
    large_link.handle_receipt(1, &[]);
    assert_eq!(are_received(&one_for_both), Some(true));
    assert_eq!(are_received(&one_for_each), None);
    small_link.handle_receipt(1, &[]);
    assert_eq!(are_received(&one_for_each), Some(true));
    delivery.deliver(&[SESSION_KEY], &message("b"), &AckGuard::none());
    assert_eq!(are_received(&one_for_each), Some(false), "the link was full");
    assert_eq!(are_received(&one_for_both), Some(true));
    assert!(next_delivery(&delivery, &small_link).is_some());
    small_link.handle_receipt(2, &[]);
    assert_eq!(are_received(&one_for_each), Some(true));
    delivery.on_stream_ended(OTHER_KEY);
    assert_eq!(are_received(&one_for_each), Some(false), "the unconfirmed message exists only on the leader");
    delivery.confirm_up_to(OTHER_KEY.number, Epoch(1), Sequence(1));
    assert_eq!(are_received(&one_for_each), Some(true), "its client got the message before it left");
    delivery.on_detached(OTHER_KEY);
    assert_eq!(are_received(&one_for_each), Some(true), "a detached session is not waited for");
    // The client is about to resume on another stream, and closes this one.
    assert!(delivery.fence_old_stream(SESSION_KEY).is_some());
    delivery.on_stream_ended(SESSION_KEY);
    assert_eq!(are_received(&one_for_each), Some(false), "no connected session has the message");
}

#[test]
fn rebind_over_a_new_link_retransmits_all_stanzas() {
    let (delivery, first, _receiver) = bound_session(8);
    delivery.deliver(&[SESSION_KEY], &message("a"), &AckGuard::none());
    first.mark_closed();
    delivery.on_link_lost(&first, &[]);
    let (second, mut receiver) = link(8);
    delivery.on_bound(SESSION_KEY, second.clone());
    assert_eq!(next_delivery(&delivery, &second), Some((1, "a".into())));
    assert!(next_delivery(&delivery, &second).is_none());
    delivery.deliver(&[SESSION_KEY], &message("b"), &AckGuard::none());
    assert_eq!(take_deliveries(&mut receiver), [(1, 2, "b".into())]);
    assert_eq!(delivery.register_frame(1, Epoch(1), Sequence(1), None), Some(FrameArrival::Next));
}

#[test]
fn session_bound_over_a_lost_link_counts_as_unannounced() {
    let delivery = new_delivery(1);
    let (link, _receiver) = link(8);
    link.mark_closed();
    delivery.on_link_lost(&link, &[]);
    delivery.on_bound(SESSION_KEY, link);
    assert!(!delivery.has_manager_link(SESSION_KEY));
}

#[test]
fn a_full_outbox_ends_its_session_once_and_loses_nothing() {
    let delivery = new_delivery(1);
    delivery.deliver(&[SESSION_KEY], &message("first"), &AckGuard::none());
    let more = super::outbox::OUTBOX_STANZAS_MAX + 9;
    let overflowing: usize = (0..more)
        .filter_map(|_| delivery.deliver(&[SESSION_KEY], &message("more"), &AckGuard::none()))
        .map(|follow_up| follow_up.overflowing_sessions.len())
        .sum();
    assert_eq!(overflowing, 1);
    assert_eq!(delivery.remove_session(SESSION_KEY, &[]).undelivered.len(), more + 1);
}

/// P1: even the stanza that overflows the outbox must not count as held by other sessions.
#[test]
fn stanzas_in_a_full_outbox_do_not_count_as_held_by_other_sessions() {
    let delivery = new_delivery(1);
    for _ in 0..=super::outbox::OUTBOX_STANZAS_MAX {
        delivery.deliver(&[SESSION_KEY], &message("a"), &AckGuard::none());
    }
    assert!(delivery.remove_session(SESSION_KEY, &[]).undelivered.iter().all(|it| it.other_recipient_count == 0));
}

/// P1: a message for a vanished resource went to all other sessions (RFC 6121 §8.5.3.2.1). Each session that ends
/// leaves the responsibility to the remaining ones.
#[test]
fn last_session_holding_a_rerouted_message_is_responsible_for_it() {
    let delivery = new_delivery(1);
    let vanished_resource = Jid::parse("juliet@example.com/gone").expect("a JID");
    let stanza = Arc::new(Envelope::clone(&message("a")).with_to(vanished_resource));
    delivery.deliver(&[SESSION_KEY, OTHER_KEY], &stanza, &AckGuard::none());
    for (key, remaining, others) in [(SESSION_KEY, vec![OTHER_KEY], 1), (OTHER_KEY, Vec::new(), 0)] {
        let undelivered = delivery.remove_session(key, &remaining).undelivered;
        assert_eq!(undelivered.iter().map(|it| it.other_recipient_count).collect::<Vec<_>>(), [others]);
    }
}

#[test]
fn close_stops_delivery_and_returns_unsent_stanzas() {
    let (delivery, _link, mut receiver) = bound_session(1);
    delivery.deliver(&[SESSION_KEY], &message("sent"), &AckGuard::none());
    delivery.deliver(&[SESSION_KEY], &message("not sent"), &AckGuard::none());
    let OrphanedStanzas { key, stanzas, .. } = delivery.close(|_| false).0.pop().expect("a stanza is unsent");
    assert_eq!((key, envelopes(stanzas)), (SESSION_KEY, vec![message("not sent")]));
    assert!(delivery.deliver(&[SESSION_KEY], &message("late"), &AckGuard::none()).is_none());
    delivery.finish_frame(1, Epoch(1), Sequence(1));
    assert_eq!(take_deliveries(&mut receiver), [(1, 1, "sent".into())]);
}

fn presence(show: &str) -> Arc<Envelope> {
    Arc::new(Envelope { id: Some(show.into()), ..Envelope::new(StanzaType::Presence(PresenceType::Available)) })
}

/// XEP-0352: sequence numbers have no gaps, and only stanzas in the CSI buffer can be reordered.
#[test]
fn csi_buffer_is_flushed_before_the_next_urgent_stanza() {
    let (delivery, link, mut receiver) = bound_session(8);
    assert!(!delivery.set_client_state(1, Epoch(1), ClientState::Inactive, false));
    delivery.deliver(&[SESSION_KEY], &presence("away"), &AckGuard::none());
    delivery.deliver(&[SESSION_KEY], &presence("xa"), &AckGuard::none());
    assert_eq!(take_deliveries(&mut receiver), []);
    delivery.deliver(&[SESSION_KEY], &message("a"), &AckGuard::none());
    for expected in [Some((1, "xa".into())), Some((2, "a".into())), None] {
        assert_eq!(next_delivery(&delivery, &link), expected);
    }
    delivery.deliver(&[SESSION_KEY], &presence("dnd"), &AckGuard::none());
    assert!(!delivery.set_client_state(1, Epoch(1), ClientState::Active, false));
    assert!(next_delivery(&delivery, &link).is_some());
    assert!(next_delivery(&delivery, &link).is_none());
    delivery.deliver(&[SESSION_KEY], &presence("chat"), &AckGuard::none());
    assert_eq!(take_deliveries(&mut receiver), [(1, 4, "chat".into())]);
}

#[test]
fn new_leader_assumes_an_already_inactive_client_missed_presence() {
    let delivery = new_delivery(1);
    let (link, _receiver) = link(8);
    delivery.on_session_announced(SESSION_KEY, link, SessionProgress::default());
    assert!(!delivery.set_client_state(1, Epoch(1), ClientState::Inactive, true));
    assert!(delivery.set_client_state(1, Epoch(1), ClientState::Active, false));
    assert!(!delivery.set_client_state(1, Epoch(1), ClientState::Active, false));
}

#[test]
fn repeated_session_announcements_do_not_grow_the_lagging_list() {
    let delivery = new_delivery(1);
    let (link, _receiver) = link(8);
    delivery.deliver(&[SESSION_KEY], &message("a"), &AckGuard::none());
    for _ in 0..3 {
        delivery.on_session_announced(SESSION_KEY, link.clone(), SessionProgress::default());
    }
    assert_eq!(link.lagging_session_count(), 1);
}

/// P4: senders retransmit the messages that earlier leaders stored, in any order, and the session may be announced
/// again in between.
#[test]
fn older_stored_message_is_delivered_after_a_newer_one() {
    let delivery = new_delivery(2);
    let (link, mut receiver) = link(8);
    let announce =
        |sequence, ids: &[u64]| delivery.on_session_announced(SESSION_KEY, link.clone(), received(sequence, 0, ids));
    announce(4, &[10]);
    delivery.deliver(&[SESSION_KEY], &stored("newer", 30, Flags::MAYBE_DELIVERED), &AckGuard::none());
    announce(5, &[10, 30]);
    for (id, stored_id) in [("newer", 30), ("older", 20), ("older", 20), ("already received", 10)] {
        delivery.deliver(&[SESSION_KEY], &stored(id, stored_id, Flags::MAYBE_DELIVERED), &AckGuard::none());
    }
    assert_eq!(take_deliveries(&mut receiver), [(1, 5, "newer".into()), (1, 6, "older".into())]);
}

/// An older stored message is also delivered if yet another leader took over before it arrived (P4).
#[test]
fn older_stored_message_is_delivered_after_two_leader_changes() {
    let delivery = new_delivery(3);
    let (link, mut receiver) = link(8);
    delivery.on_session_announced(SESSION_KEY, link.clone(), received(2, 0, &[10, 30]));
    for (id, stored_id) in [("newer", 30), ("older", 20), ("already received", 10)] {
        delivery.deliver(&[SESSION_KEY], &stored(id, stored_id, Flags::MAYBE_DELIVERED), &AckGuard::none());
    }
    assert_eq!(take_deliveries(&mut receiver), [(1, 3, "older".into())]);
}

/// P2: an earlier leader flushed the offline messages, and failed before the message store recorded that.
#[test]
fn offline_message_is_not_flushed_again_to_a_session_that_has_it() {
    let flush_offline = |delivery: &ShardDelivery| {
        for (id, stored_id) in [("old offline", 10), ("already received", 20), ("new offline", 30)] {
            delivery.deliver(&[SESSION_KEY], &stored(id, stored_id, Flags::DELAY), &AckGuard::none());
        }
    };
    let progress = received(2, 15, &[20, 40]);
    let expected: [(u64, u64, String); 2] = [(1, 3, "old offline".into()), (1, 4, "new offline".into())];
    let (first, mut receiver) = link(8);
    let delivery = new_delivery(2);
    delivery.on_session_announced(SESSION_KEY, first, progress.clone());
    flush_offline(&delivery);
    flush_offline(&delivery);
    assert_eq!(take_deliveries(&mut receiver), expected);
    // The message is not repeated either if the flush happens before the manager has announced the session's progress.
    let (second, _receiver) = link(8);
    let delivery = new_delivery(2);
    flush_offline(&delivery);
    delivery.on_session_announced(SESSION_KEY, second.clone(), progress);
    for (_, sequence, id) in expected {
        assert_eq!(next_delivery(&delivery, &second), Some((sequence, id)));
    }
    assert!(next_delivery(&delivery, &second).is_none());
}

/// XEP-0280 §7: the session received carbons while it declined messages. An offline message is flushed to it only if
/// the carbon might not arrive.
#[test]
fn offline_message_is_not_flushed_to_a_session_that_has_its_carbon() {
    let (delivery, _link, mut receiver) = bound_session(8);
    let send =
        |id, stored_id, flags| delivery.deliver(&[SESSION_KEY], &stored(id, stored_id, flags), &AckGuard::none());
    send("first copy", 10, Flags::SESSION_COPY);
    send("second copy", 20, Flags::SESSION_COPY);
    delivery.confirm_up_to(1, Epoch(1), Sequence(1));
    for (id, stored_id) in [("first", 10), ("second", 20), ("third", 30)] {
        send(id, stored_id, Flags::DELAY);
    }
    let received_ids: Vec<_> = take_deliveries(&mut receiver).into_iter().map(|(.., id)| id).collect();
    assert_eq!(received_ids, ["first copy", "second copy", "second", "third"]);
}

/// P1: an earlier leader sent the session two carbons, and its client acked one. The session that had the originals has
/// ended, so they are redelivered.
#[test]
fn message_is_redelivered_to_a_session_whose_carbon_is_unacked() {
    let delivery = new_delivery(2);
    let (link, mut receiver) = link(8);
    let progress = received(2, 0, &[10, 20]);
    delivery.on_session_announced(SESSION_KEY, link, progress);
    assert!(!delivery.has_capacity(SESSION_KEY), "the unacked stanzas are not restored yet");
    let copies = [10, 20].map(|stored_id| stored("copy", stored_id, Flags::SESSION_COPY));
    delivery.restore_outbox(SESSION_KEY.number, Epoch(1), Sequence(2), copies.into());
    assert!(delivery.has_capacity(SESSION_KEY));
    delivery.confirm_up_to(SESSION_KEY.number, Epoch(1), Sequence(1));
    let arrivals = [
        ("first", 10, Flags::MAYBE_DELIVERED),
        ("second", 20, Flags::MAYBE_DELIVERED),
        ("copy", 20, Flags::MAYBE_DELIVERED | Flags::SESSION_COPY),
    ];
    for (id, stored_id, flags) in arrivals {
        delivery.deliver(&[SESSION_KEY], &stored(id, stored_id, flags), &AckGuard::none());
    }
    assert_eq!(take_deliveries(&mut receiver), [(1, 3, "second".into())]);
}

/// P1: both devices received the message, and only one of them remains.
#[test]
fn session_skipped_as_a_duplicate_becomes_responsible_for_the_message() {
    let (delivery, link, _receiver) = bound_session(8);
    delivery.on_bound(OTHER_KEY, link);
    delivery.deliver(&[SESSION_KEY, OTHER_KEY], &stored("a", 10, Flags::default()), &AckGuard::none());
    delivery.deliver(&[SESSION_KEY], &stored("a", 10, Flags::MAYBE_DELIVERED), &AckGuard::none());
    let undelivered = delivery.remove_session(SESSION_KEY, &[]).undelivered;
    assert_eq!(
        undelivered.iter().map(|it| it.other_recipient_count).collect::<Vec<_>>(),
        [0],
        "one copy, with no other holder"
    );
}

/// P3: the session that was bound first became available later than the other.
#[test]
fn messages_of_detached_sessions_are_shared_in_order() {
    let delivery = new_delivery(1);
    let juliet = Jid::parse("juliet@example.com").expect("a JID");
    let all = ["1", "2", "3"].map(|id| Arc::new(Envelope::clone(&message(id)).with_to(juliet.clone())));
    let recipients: [&[SessionKey]; 3] = [&[OTHER_KEY], &[SESSION_KEY, OTHER_KEY], &[SESSION_KEY, OTHER_KEY]];
    for (stanza, targets) in all.iter().zip(recipients) {
        delivery.deliver(targets, stanza, &AckGuard::none());
    }
    assert_eq!(delivery.copy_messages_for_other_session(&[SESSION_KEY, OTHER_KEY]), all);
    assert!(
        delivery.copy_messages_for_other_session(&[SESSION_KEY, OTHER_KEY]).is_empty(),
        "the messages have another holder now"
    );
}

/// P2, P3: a chat state stays in an inactive client's CSI buffer, so that client gets it after newer stanzas.
#[test]
fn differently_ordered_queues_of_detached_sessions_merge_without_duplicates() {
    let [first, second, alone] = ["1", "2", "3"].map(message);
    let mut shared = vec![first.clone(), second.clone()];
    merge_messages(&mut shared, vec![second.clone(), alone.clone(), first.clone()]);
    assert_eq!(shared, [first, second, alone]);
}

/// A room's groupchat message with the archive id `stored_id`.
fn groupchat(id: &str, stored_id: u64, flags: Flags) -> Arc<Envelope> {
    let room = Jid::parse("coven@rooms.example.com").expect("a JID");
    let stanza = Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_from(room);
    Arc::new(Envelope { id: Some(id.into()), logged: stored_id, flags, ..stanza })
}

/// The progress of a manager whose newest message from the room is this one.
fn received_from_room(id: &str, stored_id: u64) -> SessionProgress {
    let newest = BroadcastEntry::from_envelope(&groupchat(id, stored_id, Flags::default()));
    let high_water_marks = HighWaterMarks(newest.into_iter().collect());
    SessionProgress { outbound_received_up_to: Sequence(4), high_water_marks, ..SessionProgress::default() }
}

/// P2: a room's new leader has already retransmitted the newest messages when the old leader's originals arrive, which
/// are not flagged as retransmissions.
#[test]
fn late_messages_from_old_room_leader_are_deduplicated() {
    let (delivery, _link, mut receiver) = bound_session(8);
    let none = Flags::default();
    let arrivals = [
        ("join", 10, Flags::SESSION_COPY),
        ("a", 11, Flags::MAYBE_DELIVERED),
        ("b", 12, none),
        ("a", 11, none),
        ("b", 12, none),
    ];
    // A user who rejoins gets the subject again, even if the room was recreated and its ids are lower.
    let rejoins = [("again", 12, Flags::SESSION_COPY), ("recreated", 1, Flags::SESSION_COPY), ("c", 2, none)];
    for (id, stored_id, flags) in arrivals.into_iter().chain(rejoins) {
        delivery.deliver(&[SESSION_KEY], &groupchat(id, stored_id, flags), &AckGuard::none());
    }
    let received_ids: Vec<_> = take_deliveries(&mut receiver).into_iter().map(|(.., id)| id).collect();
    assert_eq!(received_ids, ["join", "a", "b", "again", "recreated", "c"]);
}

/// P2: the room's messages are also deduplicated if the session's shard has a new leader too, to which the manager has
/// not yet announced the session.
#[test]
fn room_messages_are_deduplicated_before_the_session_is_announced() {
    let delivery = new_delivery(2);
    let (link, _receiver) = link(8);
    let none = Flags::default();
    for (id, stored_id, flags) in
        [("a", 11, none), ("b", 12, none), ("a", 11, Flags::MAYBE_DELIVERED), ("b", 12, Flags::MAYBE_DELIVERED)]
    {
        delivery.deliver(&[SESSION_KEY], &groupchat(id, stored_id, flags), &AckGuard::none());
    }
    delivery.on_session_announced(SESSION_KEY, link.clone(), received_from_room("a", 11));
    assert_eq!(remaining_ids(&delivery, &link), ["b"]);
}

/// A client waits for the subject that ends its join, so a retransmitted one is never dropped as a duplicate.
#[test]
fn retransmitted_room_subject_is_delivered_on_join() {
    let (delivery, _link, mut receiver) = bound_session(8);
    let flags = Flags::JOIN_RESPONSE | Flags::SESSION_COPY | Flags::MAYBE_DELIVERED;
    delivery.deliver(&[SESSION_KEY], &groupchat("subject", 10, flags), &AckGuard::none());
    assert_eq!(take_deliveries(&mut receiver), [(1, 1, "subject".into())]);
}

/// P3: a room's retransmitted message does not follow a newer one, even before the manager has announced the session.
#[test]
fn out_of_order_room_message_is_dropped_before_the_session_is_announced() {
    let delivery = new_delivery(2);
    let (link, _receiver) = link(8);
    for (id, stored_id) in [("newer", 12), ("older", 11)] {
        delivery.deliver(&[SESSION_KEY], &groupchat(id, stored_id, Flags::MAYBE_DELIVERED), &AckGuard::none());
    }
    delivery.on_session_announced(SESSION_KEY, link.clone(), received_from_room("last", 10));
    assert_eq!(remaining_ids(&delivery, &link), ["newer"]);
}

#[test]
fn flood_protection_applies_only_to_slow_readers_and_their_dominant_sender() {
    let (delivery, _link, _receiver) = bound_session(OUTBOX_STANZAS_MAX);
    let from = |sender| Arc::new(Envelope::clone(&message("a")).with_from(Jid::parse(sender).expect("a JID")));
    delivery.deliver(&[SESSION_KEY], &from("nurse@example.com/hall"), &AckGuard::none());
    let send_from_tybalt = |count| {
        for _ in 0..count {
            delivery.deliver(&[SESSION_KEY], &from("tybalt@example.com/street"), &AckGuard::none());
        }
    };
    let floods = || ["tybalt@example.com", "nurse@example.com"].map(|party| delivery.is_flooded_by(SESSION_KEY, party));
    send_from_tybalt(WINDOW);
    assert_eq!((delivery.has_slow_readers(), floods()), (true, [false, false]));
    send_from_tybalt(2 * WINDOW);
    assert_eq!((delivery.has_slow_readers(), floods()), (true, [true, false]));
    delivery.confirm_up_to(SESSION_KEY.number, Epoch(SESSION_KEY.epoch), Sequence(OUTBOX_STANZAS_MAX as u64 / 2));
    assert_eq!((delivery.has_slow_readers(), floods()), (false, [false, false]));
}
