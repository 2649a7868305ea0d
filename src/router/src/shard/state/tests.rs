//! Tests of a shard's replicated state.

use vesta_engine::SessionChange;

use super::*;

fn bind(state: &mut ShardState, jid: &str, stream: u64) -> Outcome {
    state.apply(Command::Bind {
        sessions_max: None,
        login_data: Default::default(),
        jid: FullJid::parse(jid).expect("a full JID"),
        manager: ManagerName { name: "cm-1".into(), incarnation: 7 },
        stream: StreamId(stream),
        bound_at: Timestamp(1),
        session_number_floor: 0,
    })
}

fn bound_session_key(outcome: &Outcome) -> SessionKey {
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
    let Outcome::Bound { replaced_session: Some(replaced), .. } = &second else { panic!("{second:?}") };
    assert_eq!(*replaced, bound_session_key(&first));
    assert_ne!(bound_session_key(&first), bound_session_key(&second));
    assert_eq!(state.len(), 1);
    assert!(state.departed_session(bound_session_key(&first)).is_some_and(|departed| departed.was_replaced));
}

#[test]
fn jid_index_follows_binds_replacements_ends_and_snapshots() {
    let mut state = ShardState::default();
    let jids = ["c@x.org/1", "a@x.org/2", "a@x.org/1", "b@y.org/1", "c@x.org/1", "b@x.org/1", "a@z.org/1"];
    for (jid, stream) in jids.into_iter().zip(1..) {
        bind(&mut state, jid, stream);
    }
    for number in [6, 7, 7] {
        state.apply(Command::End { key: SessionKey { number, epoch: 1 } });
    }
    for state in [ShardState::decode(&state.encode()).expect("a snapshot"), state] {
        let counts = state.jid_index().domains(None).map(|it| (it.session_count(), it.account_count));
        assert_eq!(Vec::from_iter(counts), [(3, 2), (1, 1)]);
        for (is_descending, expected) in [(false, [2, 5]), (true, [2, 3])] {
            let domains = state.jid_index().domains(Some("x.org"));
            assert_eq!(Vec::from_iter(domains.flat_map(|it| it.numbers_from("a@x.org/2", is_descending))), expected);
        }
    }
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
        secret_digest: ResumptionDigest([7; 32]),
        timeout_seconds: 300,
        inbound_sequence_base: 1,
        outbound_sequence_base: 0,
        detached_at: None,
        pending_redelivery_ids: Vec::new(),
        unacked_messages: Vec::new(),
        last_resume_checkpoint: Default::default(),
        checkpoint: Vec::new(),
    }
}

fn resume(state: &mut ShardState, key: SessionKey, manager_name: &str, stream: u64) -> Outcome {
    state.apply(Command::Resume {
        login_data: Default::default(),
        key,
        manager: manager(manager_name),
        stream: StreamId(stream),
        pending_redelivery_ids: vec![StoredId(8)],
        checkpoint: Bytes::new(),
    })
}

#[test]
fn detached_session_stays_bound_and_resumes_in_the_next_epoch() {
    let mut state = ShardState::default();
    let session = bound_session_key(&bind(&mut state, "juliet@example.com/balcony", 1));
    state.apply(Command::MakeResumable { key: session, resumption: resumption() });
    state.apply(Command::Detach { key: session, detached_at: Timestamp(5) });
    state.apply(Command::Detach { key: session, detached_at: Timestamp(9) });
    let detached =
        state.record(session).and_then(ReplicatedSession::resumption_if_detached).and_then(|it| it.detached_at);
    assert_eq!(detached, Some(Timestamp(5)), "a repeated Detach keeps the first time");

    let next = SessionKey { epoch: 2, ..session };
    assert_eq!(resume(&mut state, session, "cm-2", 4), Outcome::Resumed { session: next });
    assert!(state.record(next).is_some_and(|record| record.resumption_if_detached().is_none()));
    assert_eq!(state.session_counts_by_manager().collect::<Vec<_>>(), [(&manager("cm-2"), 1)]);
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Unknown, "the old epoch cannot end the session");
}

#[test]
fn pending_redeliveries_are_kept_until_the_session_receives_them() {
    let mut state = ShardState::default();
    let session = bound_session_key(&bind(&mut state, "juliet@example.com/balcony", 1));
    state.apply(Command::MakeResumable { key: session, resumption: resumption() });
    let pending_entries = |state: &ShardState, key| {
        state.record(key).and_then(|it| Some(it.resumption.as_ref()?.pending_redelivery_ids.clone()))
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
    let session = bound_session_key(&bind(&mut state, "juliet@example.com/balcony", 1));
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
        bound_session_key(&bind(&mut state, &format!("juliet@example.com/{n}"), n));
    }
    assert_eq!(bind(&mut state, "juliet@example.com/one-more", 999), Outcome::TooManySessions);
    bound_session_key(&bind(&mut state, "juliet@example.com/0", 1000));
}

#[test]
fn ended_session_is_kept_as_departed_until_removed() {
    let mut state = ShardState::default();
    let session = bound_session_key(&bind(&mut state, "juliet@example.com/balcony", 1));
    assert_eq!(state.apply(Command::Change { key: session, change: SessionChange::Interested }), Outcome::Changed);
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Ended);
    assert!(state.is_empty());
    assert_eq!(state.session_counts_by_manager().count(), 0);
    assert_eq!(state.session_numbers_by_account.len(), 0);
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Ended, "End is idempotent");
    let departed = state.departed_session(session).expect("kept");
    assert!(departed.record.session.interested && !departed.was_replaced);
    let account = departed.record.session.jid.to_bare();
    let numbers = |state: &ShardState| -> Vec<_> {
        state.departed_by_account(&account).map(|departed| departed.record.session.key.number).collect()
    };
    assert_eq!(numbers(&state), [session.number]);
    assert_eq!(state.apply(Command::ForgetDeparted { keys: vec![session] }), Outcome::Changed);
    assert!(numbers(&state).is_empty());
    assert_eq!(state.apply(Command::End { key: session }), Outcome::Unknown);
    assert_eq!(state.all_departed_sessions().count(), 0);
}
