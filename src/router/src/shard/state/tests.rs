//! Tests of a shard's replicated state.

use vesta_engine::SessionChange;

use super::*;

fn bind(state: &mut ShardState, jid: &str, stream: u64) -> Outcome {
    state.apply(Command::Bind {
        login: Default::default(),
        jid: FullJid::parse(jid).expect("a full JID"),
        manager: ManagerName { name: "cm-1".into(), incarnation: 7 },
        stream: StreamId(stream),
        at: Timestamp(1),
        min_session: 0,
    })
}

fn key(outcome: &Outcome) -> SessionKey {
    match outcome {
        Outcome::Bound { session, .. } => *session,
        other => panic!("not bound: {other:?}"),
    }
}

#[test]
fn the_newest_stream_takes_a_resource_over() {
    let mut state = ShardState::default();
    let first = bind(&mut state, "juliet@example.com/balcony", 1);
    let second = bind(&mut state, "juliet@example.com/balcony", 2);
    let Outcome::Bound { replaced: Some(replaced), .. } = &second else { panic!("{second:?}") };
    assert_eq!(*replaced, key(&first));
    assert_ne!(key(&first), key(&second));
    assert_eq!(state.len(), 1);
    assert!(state.departed(key(&first)).is_some_and(|departed| departed.replaced));
}

#[test]
fn repeated_bind_gets_the_same_session() {
    let mut state = ShardState::default();
    let first = bind(&mut state, "juliet@example.com/balcony", 1);
    assert_eq!(bind(&mut state, "juliet@example.com/balcony", 1), first);
    assert_eq!(bind(&mut state, "juliet@example.com/another-random-one", 1), first);
    assert_eq!(state.len(), 1);
}

fn manager(name: &str) -> ManagerName {
    ManagerName { name: name.into(), incarnation: 7 }
}

fn resumption() -> Resumption {
    Resumption {
        digest: Digest([7; 32]),
        seconds: 300,
        received_before: 1,
        sent_before: 0,
        detached_at: None,
        pending_entries: Vec::new(),
        unacked: Vec::new(),
        resumed_from: Default::default(),
        checkpoint: Vec::new(),
    }
}

fn resume(state: &mut ShardState, key: SessionKey, manager_name: &str, stream: u64) -> Outcome {
    state.apply(Command::Resume {
        login: Default::default(),
        key,
        manager: manager(manager_name),
        stream: StreamId(stream),
        pending_entries: vec![StoredId(8)],
        checkpoint: Bytes::new(),
    })
}

#[test]
fn detached_session_stays_bound_and_resumes_in_the_next_epoch() {
    let mut state = ShardState::default();
    let session = key(&bind(&mut state, "juliet@example.com/balcony", 1));
    state.apply(Command::MakeResumable { key: session, resumption: resumption() });
    state.apply(Command::Detach { key: session, at: Timestamp(5) });
    state.apply(Command::Detach { key: session, at: Timestamp(9) });
    let detached = state.record(session).and_then(Record::detached).and_then(|it| it.detached_at);
    assert_eq!(detached, Some(Timestamp(5)), "a repeated Detach keeps the first time");

    let next = SessionKey { epoch: 2, ..session };
    assert_eq!(resume(&mut state, session, "cm-2", 4), Outcome::Resumed { session: next });
    assert!(state.record(next).is_some_and(|record| record.detached().is_none()));
    assert_eq!(state.managers().collect::<Vec<_>>(), [(&manager("cm-2"), 1)]);
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Unknown, "the old epoch cannot end the session");
}

#[test]
fn pending_entries_are_kept_until_the_session_receives_them() {
    let mut state = ShardState::default();
    let session = key(&bind(&mut state, "juliet@example.com/balcony", 1));
    state.apply(Command::MakeResumable { key: session, resumption: resumption() });
    let pending_entries = |state: &ShardState, key| {
        state.record(key).and_then(|it| Some(it.resumption.as_ref()?.pending_entries.clone()))
    };
    let track_redelivery = |key, to_add: &[u64], to_remove: &[u64]| Command::TrackRedeliveries {
        redeliveries: vec![Redelivery {
            key,
            to_add: to_add.iter().copied().map(StoredId).collect(),
            to_remove: to_remove.iter().copied().map(StoredId).collect(),
        }],
    };
    state.apply(track_redelivery(session, &[7, 5], &[]));
    state.apply(track_redelivery(session, &[5, 6], &[7]));
    assert_eq!(pending_entries(&state, session), Some(vec![StoredId(5), StoredId(6)]));
    let next = SessionKey { epoch: 2, ..session };
    assert_eq!(resume(&mut state, session, "cm-2", 4), Outcome::Resumed { session: next });
    assert_eq!(pending_entries(&state, next), Some(vec![StoredId(8)]), "its new manager may not have it yet");
    state.apply(track_redelivery(next, &[], &[8]));
    assert_eq!(pending_entries(&state, next), Some(Vec::new()));
}

#[test]
fn concurrent_resumptions_have_one_winner_and_retries_are_idempotent() {
    let mut state = ShardState::default();
    let session = key(&bind(&mut state, "juliet@example.com/balcony", 1));
    assert_eq!(resume(&mut state, session, "cm-2", 4), Outcome::Unknown, "the session is not resumable yet");
    state.apply(Command::MakeResumable { key: session, resumption: resumption() });
    let next = SessionKey { epoch: 2, ..session };
    assert_eq!(resume(&mut state, session, "cm-2", 4), Outcome::Resumed { session: next });
    assert_eq!(resume(&mut state, session, "cm-2", 4), Outcome::Resumed { session: next });
    assert_eq!(resume(&mut state, session, "cm-1", 9), Outcome::Unknown, "the epoch is stale");
    assert_eq!(resume(&mut state, next, "cm-1", 9), Outcome::Resumed { session: SessionKey { epoch: 3, ..session } });
    assert_eq!(state.len(), 1);
}

#[test]
fn an_account_has_a_bounded_number_of_sessions() {
    let mut state = ShardState::default();
    for n in 0..SESSIONS_PER_ACCOUNT_MAX as u64 {
        key(&bind(&mut state, &format!("juliet@example.com/{n}"), n));
    }
    assert_eq!(bind(&mut state, "juliet@example.com/one-more", 999), Outcome::TooManySessions);
    key(&bind(&mut state, "juliet@example.com/0", 1000));
}

#[test]
fn ended_session_is_kept_as_departed_until_removed() {
    let mut state = ShardState::default();
    let session = key(&bind(&mut state, "juliet@example.com/balcony", 1));
    assert_eq!(state.apply(Command::Change { key: session, change: SessionChange::Interested }), Outcome::Changed);
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Ended);
    assert!(state.is_empty());
    assert_eq!(state.managers().count(), 0);
    assert_eq!(state.accounts.len(), 0);
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Ended, "End is idempotent");
    let departed = state.departed(session).expect("kept");
    assert!(departed.record.session.interested && !departed.replaced);
    let account = departed.record.session.jid.to_bare();
    let numbers = |state: &ShardState| -> Vec<_> {
        state.departed_by_account(&account).map(|departed| departed.record.session.key.number).collect()
    };
    assert_eq!(numbers(&state), [session.number]);
    assert_eq!(state.apply(Command::ForgetDeparted { keys: vec![session] }), Outcome::Changed);
    assert!(numbers(&state).is_empty());
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Unknown);
    assert_eq!(state.all_departed().count(), 0);
}
