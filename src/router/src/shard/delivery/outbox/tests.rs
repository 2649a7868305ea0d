//! Tests of a session's outbox.

use super::super::tests::{envelopes, message, stored};
use super::*;

fn outbox_with(ids: &[&str]) -> Outbox {
    let mut outbox = Outbox::for_new_session();
    for id in ids {
        outbox.push(message(id), 0).expect("the outbox has capacity");
    }
    outbox
}

fn send_all(outbox: &mut Outbox) -> Vec<(u64, String)> {
    std::iter::from_fn(|| outbox.next_unsent())
        .map(|(sequence, stanza)| (sequence.0, stanza.id.as_deref().unwrap_or_default().to_owned()))
        .collect()
}

#[test]
fn stanzas_are_numbered_from_one_and_forgotten_when_confirmed() {
    let mut outbox = outbox_with(&["a", "b", "c"]);
    assert_eq!(send_all(&mut outbox), [(1, "a".into()), (2, "b".into()), (3, "c".into())]);
    outbox.confirm_up_to(Sequence(2));
    outbox.confirm_up_to(Sequence(1));
    assert_eq!(envelopes(outbox.into_unconfirmed()), [message("c")]);
}

#[test]
fn unreceived_stanzas_are_retransmitted_with_their_sequence_numbers() {
    let mut outbox = outbox_with(&["a", "b", "c"]);
    send_all(&mut outbox);
    outbox.resynchronise(Sequence(1), Sequence(1));
    assert_eq!(send_all(&mut outbox), [(2, "b".into()), (3, "c".into())]);
}

#[test]
fn stanzas_acked_only_by_the_manager_are_kept_but_not_retransmitted() {
    let mut outbox = outbox_with(&["a", "b", "c"]);
    send_all(&mut outbox);
    outbox.resynchronise(Sequence(2), Sequence(1));
    assert_eq!(send_all(&mut outbox), [(3, "c".into())]);
    assert_eq!(envelopes(outbox.into_unconfirmed()), [message("b"), message("c")]);
}

#[test]
fn new_leader_continues_from_the_managers_last_sequence_number() {
    let mut outbox = Outbox::for_inherited_session();
    outbox.push(message("a"), 0).expect("the outbox has capacity");
    assert!(!outbox.has_unsent());
    outbox.resynchronise(Sequence(41), Sequence(40));
    assert_eq!(send_all(&mut outbox), [(42, "a".into())]);
}

#[test]
fn managers_unacked_queue_is_restored_in_chunks_newest_first() {
    let mut outbox = Outbox::for_inherited_session();
    outbox.push(message("e"), 0).expect("the outbox has capacity");
    outbox.resynchronise(Sequence(14), Sequence(10));
    assert!(outbox.is_incomplete());
    assert_eq!(outbox.last_sent_and_confirmed(), None, "progress is unknown while unacked stanzas are missing");
    outbox.restore(Sequence(14), vec![message("c"), message("d")]);
    assert!(outbox.is_incomplete());
    outbox.restore(Sequence(13), vec![message("not joined")]);
    outbox.restore(Sequence(12), vec![message("a"), message("b")]);
    assert!(!outbox.is_incomplete());
    assert_eq!(outbox.last_sent_and_confirmed(), Some((Sequence(14), Sequence(10))));
    assert_eq!(send_all(&mut outbox), [(15, "e".into())]);
    outbox.confirm_up_to(Sequence(12));
    outbox.resynchronise(Sequence(12), Sequence(12));
    assert_eq!(send_all(&mut outbox), [(13, "c".into()), (14, "d".into()), (15, "e".into())]);
}

/// It is unknown which other sessions received a restored stanza, and avoiding its loss (P1) matters more than avoiding
/// a duplicate (P2).
#[test]
fn restored_stanza_is_assumed_to_have_no_other_recipients() {
    let mut outbox = Outbox::for_inherited_session();
    outbox.resynchronise(Sequence(1), Sequence(0));
    outbox.restore(Sequence(1), vec![message("a")]);
    assert_eq!(outbox.into_unconfirmed().iter().map(|it| it.other_recipient_count).collect::<Vec<_>>(), [0]);
}

#[test]
fn stanza_refused_by_a_full_link_keeps_its_sequence_number() {
    let mut outbox = outbox_with(&["a"]);
    assert!(outbox.next_unsent().is_some());
    outbox.undo_send();
    assert_eq!(send_all(&mut outbox), [(1, "a".into())]);
}

#[test]
fn ack_for_an_unsent_stanza_is_ignored() {
    let mut outbox = outbox_with(&["a"]);
    outbox.confirm_up_to(Sequence(9));
    assert_eq!(send_all(&mut outbox), [(1, "a".into())]);
}

/// The position that a client reports on resumption is newer than its last ack.
#[test]
fn stored_messages_count_as_received_up_to_the_clients_position() {
    let mut outbox = Outbox::for_new_session();
    for stored_id in [10, 20, 30] {
        outbox.push(stored("a", stored_id, Flags::default()), 0).expect("the outbox has capacity");
    }
    send_all(&mut outbox);
    assert_eq!(outbox.delivered_messages(Sequence(2)), ReceivedMessages::new(0, [10, 20]));
    outbox.confirm_up_to(Sequence(1));
    assert_eq!(outbox.delivered_messages(Sequence(1)), ReceivedMessages::new(0, [10]));
}

#[test]
fn full_outbox_returns_an_error_and_keeps_its_stanzas() {
    let mut outbox = outbox_with(&["a"; OUTBOX_STANZAS_MAX]);
    assert_eq!(outbox.push(message("b"), 0), Err(OutboxFull));
    for _ in 0..OUTBOX_STANZAS_MAX / 5 {
        outbox.push_over_limit(message("c"), 0).expect("the hard limit is not reached yet");
    }
    assert_eq!(outbox.push_over_limit(message("d"), 0), Err(OutboxFull));
    assert_eq!(outbox.into_unconfirmed().len(), OUTBOX_STANZAS_MAX * 6 / 5);
}

#[test]
fn into_unreceived_returns_only_unsent_stanzas() {
    let mut outbox = outbox_with(&["a", "b"]);
    outbox.next_unsent();
    assert_eq!(envelopes(outbox.into_unreceived()), [message("b")]);
}
