//! Tests of sessions on their router links: flow control windows, leader changes, duplicates and slow readers.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use vesta_wire::attach::{
    AnnounceOutcome, DeliveryTarget, EndReason, InboundEvent, Leader, OLDEST_SUPPORTED_VERSION, RouterInfo, ToManager,
    ToRouter,
};
use vesta_wire::high_water::BroadcastEntry;
use vesta_wire::{Epoch, NodeId, Sequence, Term};
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::{DedupKey, Envelope, Jid, MessageType, StanzaType};

use super::client::{PlaintextClient, handshake, tls_config};
use super::router::{Router, SHARD, chat_message, delivery, leader, session_id, welcome};
use super::{Client, Fixture, HOSTS, run};
use crate::config::Rate;
use crate::metrics::LimitLabel;
use crate::uplink::window::WINDOW_STANZAS_MAX;

/// Announces a second router, `padua`, to the manager and accepts its link. `verona` still leads.
pub(super) async fn connect_second_router(world: &Fixture, verona: &Router) -> Router {
    let info = RouterInfo { node: NodeId(2), name: "padua".into(), address: "padua".into() };
    verona.send(welcome(vesta_wire::attach::PROTOCOL_VERSION, 1, vec![info], vec![])).await;
    let mut padua = world.dialer.accept("padua").await;
    padua.send_welcome(2, &["verona", "padua"]).await;
    padua
}

/// Expects the `Announce` frame for session 7, and returns its `last_received` and `last_accepted` sequence numbers.
async fn expect_announcement(router: &mut Router) -> (u64, u64) {
    match router.next_frame().await {
        ToRouter::Announce {
            session: id, epoch: Epoch(1), last_received: received, last_accepted: accepted, ..
        } if id == session_id(7) => (received.0, accepted.0),
        other => panic!("no announcement: {other:?}"),
    }
}

async fn answer_announcement(router: &Router, outcome: AnnounceOutcome) {
    router.send(ToManager::Announced { session: session_id(7), epoch: Epoch(1), outcome }).await;
}

fn session_continues_reply(term: u64, accepted: u64) -> AnnounceOutcome {
    AnnounceOutcome::Continues { term: Term(term), last_accepted: Sequence(accepted), needs_restore: false }
}

/// The manager must close the link, because an unsupported version may give frames a different meaning.
#[test]
fn link_to_a_router_with_an_unsupported_old_version_is_closed() {
    run(async {
        let world = Fixture::start();
        let mut old = world.dialer.accept("verona").await;
        assert!(matches!(old.next_frame().await, ToRouter::Hello { .. }));
        old.send(welcome(OLDEST_SUPPORTED_VERSION - 1, 1, vec![], vec![])).await;
        // The manager dials again, because the router may have been upgraded.
        world.dialer.accept("verona").await.send_welcome(1, &["verona"]).await;
    });
}

#[test]
fn frames_are_written_in_order_and_acked_after_the_write() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        for (sequence, body) in [(1, "one"), (2, "two"), (3, "three")] {
            router.deliver(7, 1, sequence, chat_message(body)).await;
        }
        let mut delivered = 0;
        while delivered < 3 {
            let next = router.expect_delivered(7).await;
            assert!(next > delivered, "acknowledgements only grow");
            delivered = next;
        }
        let all = juliet.expect("<body>three</body></message>").await;
        let one = "<message from='romeo@montague.example' to='juliet@capulet.example/balcony' type='chat'><body>one</body></message>";
        assert!(all.starts_with(one), "{all}");
        assert!(all.contains("<body>two</body>"), "{all}");
    });
}

#[test]
fn duplicate_frame_is_dropped_and_acked_again() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        router.deliver(7, 1, 1, chat_message("once")).await;
        assert_eq!(router.expect_delivered(7).await, 1);
        router.deliver(7, 1, 1, chat_message("once")).await;
        assert_eq!(router.expect_delivered(7).await, 1);
        router.deliver(7, 1, 2, chat_message("then")).await;
        assert_eq!(router.expect_delivered(7).await, 2);
        let all = juliet.expect("then</body></message>").await;
        assert_eq!(all.matches("once").count(), 1, "{all}");
    });
}

#[test]
fn sequence_gap_triggers_an_announcement_and_retransmission() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        router.deliver(7, 1, 2, chat_message("two")).await;
        router.deliver(7, 1, 3, chat_message("three")).await;
        assert_eq!(expect_announcement(&mut router).await, (0, 0));
        answer_announcement(&router, session_continues_reply(1, 0)).await;
        for (sequence, body) in [(1, "one"), (2, "two"), (3, "three")] {
            router.deliver(7, 1, sequence, chat_message(body)).await;
        }
        let all = juliet.expect("three</body></message>").await;
        let positions: Vec<_> = ["one", "two", "three"].map(|body| all.find(body).expect("each")).to_vec();
        assert!(positions.is_sorted() && all.matches("two").count() == 1, "{all}");
    });
}

/// The manager also reports the messages received by clients without XEP-0198. Otherwise, retransmitted room messages
/// would be wrongly treated as received.
#[test]
fn p2_new_leader_is_told_which_messages_the_session_received() {
    run(async {
        let (_world, mut router, _juliet) = Fixture::with_juliet().await;
        let witch = Jid::parse("coven@rooms.capulet.example/witch").expect("a JID");
        let room_message =
            Envelope { logged: 9, ..Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_from(witch) };
        let dedup_key = DedupKey { sender: 3, sequence: 4, origin: 0 };
        router.deliver(7, 1, 1, Arc::new(room_message.clone())).await;
        let unstored = Envelope { postmark: dedup_key, ..Envelope::clone(&chat_message("not stored")) };
        router.deliver(7, 1, 2, Arc::new(unstored)).await;
        router.send(ToManager::Leaders(vec![Leader { shard: SHARD, term: Term(4), node: Some(NodeId(1)) }])).await;
        loop {
            if let ToRouter::Announce { received_messages, high_water_marks, term: Term(4), .. } =
                router.next_frame().await
            {
                assert_eq!(high_water_marks.0, BroadcastEntry::from_envelope(&room_message).as_slice());
                return assert!(received_messages.unstored_dedup_keys().contains(dedup_key));
            }
        }
    });
}

#[test]
fn p6_frames_of_an_older_term_or_another_epoch_are_refused() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        router.deliver(7, 4, 1, chat_message("of term 4")).await;
        // The manager must announce the session to the newer term's leader, which then continues from the announced
        // position.
        loop {
            if let ToRouter::Announce { last_received: received, term, .. } = router.next_frame().await {
                assert_eq!((received, term), (Sequence(0), Term(4)));
                break;
            }
        }
        answer_announcement(&router, session_continues_reply(4, 0)).await;
        router.deliver(7, 4, 1, chat_message("of term 4")).await;
        let old = DeliveryTarget { session_number: 7, epoch: Epoch(1), sequence: Sequence(2) };
        let stanza = chat_message("of term 3");
        router.send(delivery(3, vec![old], stanza, 8)).await;
        let target = DeliveryTarget { session_number: 7, epoch: Epoch(9), sequence: Sequence(2) };
        let stanza = chat_message("of epoch 9");
        router.send(delivery(4, vec![target], stanza, 9)).await;
        router.deliver(7, 4, 2, chat_message("of term 4 again")).await;
        let all = juliet.expect("of term 4 again").await;
        assert!(!all.contains("of term 3") && !all.contains("of epoch 9"), "{all}");
        // The manager reports the frame from the older term as refused, so that the next leader delivers its stanza.
        assert_eq!(read_receipts(&mut router, 9).await, (9, vec![8]));
    });
}

#[test]
fn request_is_retransmitted_if_its_answer_was_refused() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        router.term = Term(2);
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        let mut juliet = world.connect_juliet(&mut router).await;
        juliet.send("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>").await;
        assert_eq!(router.expect_inbound(7).await.0, 1);
        router.deliver(7, 1, 1, chat_message("the former leader's answer")).await;
        router.send_accepted(7, 1).await;
        router.send(ToManager::Leaders(vec![leader(3, 1)])).await;
        loop {
            if let ToRouter::Announce { last_accepted, term: Term(3), .. } = router.next_frame().await {
                break assert_eq!(last_accepted, Sequence(0));
            }
        }
        answer_announcement(&router, session_continues_reply(3, 0)).await;
        assert_eq!(router.expect_inbound(7).await.0, 1);
    });
}

/// Reads receipts until `up_to`. Returns the last receipt number and the numbers of the refused frames.
async fn read_receipts(router: &mut Router, up_to: u64) -> (u64, Vec<u64>) {
    let mut last = 0;
    let mut refused = Vec::new();
    while last < up_to {
        if let ToRouter::Taken { last_receipt, refused_receipts: more } = router.next_frame().await {
            last = last_receipt;
            refused.extend(more);
        }
    }
    (last, refused)
}

/// The manager refuses a stanza for a session that has just ended. The router then holds the only copy until it learns
/// that the session has ended (guarantee P1).
#[test]
fn frame_addressed_only_to_ended_sessions_is_refused() {
    run(async {
        let (world, mut router, mut juliet) = Fixture::with_juliet().await;
        let mut nurse = world.bound_client(&mut router, 8, "chamber").await;
        juliet.send("</stream:stream>").await;
        juliet.read_to_end().await;
        assert!(matches!(router.expect_inbound(7).await, (1, InboundEvent::Ended(EndReason::Closed))));
        let frames: [(u64, &[u64]); 2] = [(1, &[7]), (2, &[7, 8])];
        for (receipt_number, sessions) in frames {
            let target =
                |session: &u64| DeliveryTarget { session_number: *session, epoch: Epoch(1), sequence: Sequence(1) };
            let targets = sessions.iter().map(target).collect();
            let stanza = chat_message("late");
            router.send(delivery(1, targets, stanza, receipt_number)).await;
        }
        nurse.expect("late</body></message>").await;
        assert_eq!(read_receipts(&mut router, 2).await, (2, vec![1]));
    });
}

#[test]
fn socket_reads_pause_at_256_unaccepted_stanzas() {
    run(async {
        let (world, mut router, mut juliet) = Fixture::with_juliet().await;
        let all: String = (1..=WINDOW_STANZAS_MAX + 44).map(|n| format!("<message id='{n}'/>")).collect();
        juliet.send(&all).await;
        for n in 1..=WINDOW_STANZAS_MAX as u64 {
            assert_eq!(router.expect_stanza(7).await.0, n);
        }
        // The ack for this frame shows that the manager's loop has run again without reading from the client.
        router.deliver(7, 1, 1, chat_message("meanwhile")).await;
        assert_eq!(router.expect_delivered(7).await, 1);
        assert!(router.received_only_pings());
        assert!(world.limit_hits(LimitLabel::Window) > 0);
        // Once the router accepts one stanza, the flow-control window has room for one more.
        router.send_accepted(7, 1).await;
        assert_eq!(router.expect_stanza(7).await.0, WINDOW_STANZAS_MAX as u64 + 1);
        router.send_accepted(7, WINDOW_STANZAS_MAX as u64).await;
        for n in WINDOW_STANZAS_MAX as u64 + 2..=WINDOW_STANZAS_MAX as u64 + 44 {
            let (sequence, stanza) = router.expect_stanza(7).await;
            assert_eq!(sequence, n);
            assert_eq!(stanza.id.as_deref(), Some(&*n.to_string()));
        }
    });
}

#[test]
fn p3_new_leader_gets_unaccepted_stanzas_in_order_and_exactly_once() {
    run(async {
        let (world, mut verona) = Fixture::with_router().await;
        let mut padua = connect_second_router(&world, &verona).await;
        let mut juliet = world.connect_juliet(&mut verona).await;
        for n in 1..=4 {
            juliet.send(&format!("<message id='{n}'/>")).await;
            assert_eq!(verona.expect_stanza(7).await.0, n);
        }
        verona.deliver(7, 1, 1, chat_message("before")).await;
        assert_eq!(verona.expect_delivered(7).await, 1);
        verona.send_accepted(7, 1).await;

        padua.send(ToManager::Leaders(vec![leader(2, 2)])).await;
        // `accepted` is 1 only if the manager read the old leader's ack before the leader change. The new leader's
        // reply gives the current number.
        let (received, accepted) = expect_announcement(&mut padua).await;
        assert!(received == 1 && accepted <= 1);
        juliet.send("<message id='5'/>").await;
        answer_announcement(&padua, session_continues_reply(2, 2)).await;
        let mut inbound = Vec::new();
        while inbound.len() < 3 {
            match padua.next_frame().await {
                ToRouter::Inbound { sequence, event: InboundEvent::Stanza(stanza, _), .. } => {
                    inbound.push((sequence.0, stanza.id.as_deref().map(str::to_owned)));
                }
                ToRouter::Delivered { sequence: Sequence(1), .. } => {}
                other => panic!("{other:?}"),
            }
        }
        let expected: Vec<_> = (3..=5).map(|n| (n, Some(n.to_string()))).collect();
        assert_eq!(inbound, expected);
        padua.deliver(7, 2, 2, chat_message("after")).await;
        juliet.expect("<body>after</body>").await;
        assert!(verona.received_only_pings());
    });
}

#[test]
fn lost_router_link_reconnects_and_its_sessions_continue() {
    run(async {
        let (world, mut router, mut juliet) = Fixture::with_juliet().await;
        juliet.send("<message id='1'/>").await;
        assert_eq!(router.expect_stanza(7).await.0, 1);
        drop(router);
        juliet.send("<message id='2'/>").await;
        let mut router = world.dialer.accept("verona").await;
        router.send_welcome(1, &["verona"]).await;
        assert_eq!(expect_announcement(&mut router).await, (0, 0));
        answer_announcement(&router, session_continues_reply(1, 0)).await;
        for n in 1..=2 {
            assert_eq!(router.expect_stanza(7).await.0, n);
        }
    });
}

#[test]
fn session_stays_open_and_queues_stanzas_while_its_shard_has_no_leader() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        let election = Leader { shard: SHARD, term: Term(2), node: None };
        router.send(ToManager::Leaders(vec![election])).await;
        // Delivery of this message shows that the manager has processed the leader change.
        router.deliver(7, 2, 1, chat_message("election")).await;
        juliet.expect("election</body></message>").await;
        juliet.send("<message id='1'/>").await;
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        assert_eq!(expect_announcement(&mut router).await.1, 0);
        answer_announcement(&router, session_continues_reply(2, 0)).await;
        loop {
            match router.next_frame().await {
                ToRouter::Inbound { sequence: Sequence(1), .. } => break,
                ToRouter::Delivered { .. } => {}
                other => panic!("{other:?}"),
            }
        }
    });
}

#[test]
fn announcement_is_retried_after_a_not_leader_reply() {
    run(async {
        let (_world, mut router, _juliet) = Fixture::with_juliet().await;
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        let not_yet = AnnounceOutcome::NotLeader(Leader { shard: SHARD, term: Term(2), node: None });
        expect_announcement(&mut router).await;
        answer_announcement(&router, not_yet).await;
        expect_announcement(&mut router).await;
        answer_announcement(&router, not_yet).await;
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        expect_announcement(&mut router).await;
        answer_announcement(&router, session_continues_reply(2, 0)).await;
    });
}

/// The same router leads again in a new term, and the bind response from its earlier term arrives late.
#[test]
fn a_session_that_was_bound_in_an_earlier_term_is_announced() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = Client::connect_direct_tls(&world, HOSTS[0]).await;
        let serve = async {
            router.answer_auth_request().await;
            router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
            router.answer_bind_request(7).await;
            assert_eq!(expect_announcement(&mut router).await, (0, 0));
            answer_announcement(&router, session_continues_reply(2, 0)).await;
        };
        tokio::join!(juliet.log_in("balcony"), serve);
        juliet.send("<message id='1'/>").await;
        assert_eq!(router.expect_stanza(7).await.0, 1);
    });
}

#[test]
fn announcement_reply_from_an_earlier_term_is_ignored() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        for n in 1..=2 {
            juliet.send(&format!("<message id='{n}'/>")).await;
            assert_eq!(router.expect_stanza(7).await.0, n);
        }
        for term in 2..=3 {
            router.send(ToManager::Leaders(vec![leader(term, 1)])).await;
            assert_eq!(expect_announcement(&mut router).await, (0, 0));
        }
        // The first of the two leaders has accepted a frame that the second does not know.
        answer_announcement(&router, session_continues_reply(2, 1)).await;
        answer_announcement(&router, session_continues_reply(3, 0)).await;
        for n in 1..=2 {
            assert_eq!(router.expect_stanza(7).await.0, n);
        }
    });
}

#[test]
fn session_unknown_to_its_shard_is_closed_with_a_reset_error() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        expect_announcement(&mut router).await;
        answer_announcement(&router, AnnounceOutcome::Unknown).await;
        assert!(juliet.read_to_end().await.contains("<reset "));
        assert!(router.received_only_pings(), "the end of an unknown session is not reported");
    });
}

#[test]
fn unaccepted_session_end_is_retransmitted_to_the_next_leader() {
    run(async {
        let (world, mut router, mut juliet) = Fixture::with_juliet().await;
        juliet.send("</stream:stream>").await;
        juliet.read_to_end().await;
        assert!(matches!(router.expect_inbound(7).await, (1, InboundEvent::Ended(EndReason::Closed))));
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        expect_announcement(&mut router).await;
        answer_announcement(&router, session_continues_reply(2, 0)).await;
        assert!(matches!(router.expect_inbound(7).await, (1, InboundEvent::Ended(EndReason::Closed))));
        router.send_accepted(7, 1).await;
        router.send(ToManager::Leaders(vec![leader(3, 1)])).await;
        // The session is not announced again: the next frame is a new client's login request.
        let mut nurse = Client::connect_direct_tls(&world, HOSTS[0]).await;
        tokio::join!(nurse.log_in("chamber"), router.answer_login(8));
    });
}

#[test]
fn frame_for_an_unknown_session_reports_the_session_as_lost() {
    run(async {
        let (_world, mut router) = Fixture::with_router().await;
        router.deliver(99, 1, 1, chat_message("nobody")).await;
        assert!(matches!(router.expect_inbound(99).await, (1, InboundEvent::Ended(EndReason::Lost))));
    });
}

/// T61: a client that does not read blocks no other client, and its stream is closed when its output buffer is full.
#[test]
fn t61_slow_reader_is_disconnected_without_blocking_other_clients() {
    run(async {
        let world = Fixture::start_with_limits(|limits| {
            limits.outgoing_bytes_max = 256 * 1024;
            limits.close_timeout = Duration::from_millis(200);
        });
        let mut router = world.connect_router().await;
        let slow = world.bound_client(&mut router, 7, "slow").await;
        let mut quick = world.bound_client(&mut router, 8, "quick").await;
        let large = "a".repeat(60_000);
        let mut sequence = 0;
        while world.limit_hits(LimitLabel::Outgoing) == 0 {
            sequence += 1;
            router.deliver(7, 1, sequence, chat_message(&large)).await;
            router.deliver(8, 1, sequence, chat_message("small")).await;
            quick.expect("<body>small</body></message>").await;
        }
        loop {
            if let ToRouter::Inbound { session: id, event: InboundEvent::Ended(EndReason::Lost), .. } =
                router.next_frame().await
            {
                assert_eq!(id, session_id(7));
                break;
            }
        }
        drop(slow);
        router.deliver(8, 1, sequence + 1, chat_message("still here")).await;
        quick.expect("still here").await;
    });
}

#[test]
fn client_over_its_stanza_rate_is_throttled_without_an_error() {
    run(async {
        let world = Fixture::start_with_limits(|limits| limits.stanza_rate = Rate { per_second: 200.0, burst: 5.0 });
        let mut router = world.connect_router().await;
        let mut juliet = world.connect_juliet(&mut router).await;
        juliet.send(&"<presence/>".repeat(30)).await;
        for n in 1..=30 {
            assert_eq!(router.expect_stanza(7).await.0, n);
        }
        // Input is charged to the rate limit after it is forwarded. The next read shows that the charge was made.
        juliet.send("<presence/>").await;
        assert_eq!(router.expect_stanza(7).await.0, 31);
        assert!(world.limit_hits(LimitLabel::Rate) > 0);
    });
}

#[test]
fn idle_client_gets_a_whitespace_keepalive_and_then_times_out() {
    run(async {
        let world = Fixture::start_with(|config| {
            config.liveness.ping_after_idle = Duration::from_secs(1);
            config.liveness.idle_timeout = Some(Duration::from_secs(3));
            config.liveness.sweep_interval = Duration::from_millis(50);
        });
        let mut router = world.connect_router().await;
        let mut juliet = world.connect_juliet(&mut router).await;
        let all = juliet.read_to_end().await;
        assert!(all.starts_with(' '), "{all}");
        assert!(all.contains("<connection-timeout "), "{all}");
        assert!(matches!(router.expect_inbound(7).await, (1, InboundEvent::Ended(EndReason::Lost))));
    });
}

/// Bytes pipelined after the bind request belong to the newly bound session.
#[test]
fn data_pipelined_after_bind_is_not_lost() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = Client::connect_direct_tls(&world, HOSTS[0]).await;
        let client = async {
            juliet.authenticate().await;
            juliet.send(&format!("{}<presence/><message id='m'/>", super::client::bind_request_xml("balcony"))).await;
        };
        tokio::join!(client, router.answer_login(7));
        assert_eq!(router.expect_stanza(7).await.0, 1);
        assert_eq!(router.expect_stanza(7).await.1.id.as_deref(), Some("m"));
    });
}

#[test]
fn plaintext_connection_works_when_tls_is_not_required() {
    run(async {
        let world = Fixture::start_with(|config| config.require_tls = false);
        let mut router = world.connect_router().await;
        let mut plaintext = PlaintextClient::connect(world.starttls_address()).await;
        let features = plaintext.open_stream(HOSTS[0]).await;
        assert!(features.contains("<mechanism>SCRAM-SHA-256</mechanism>"), "{features}");
        assert!(!features.contains("-PLUS"), "no channel binding over plaintext: {features}");
        let stream = TcpStream::connect(world.direct_tls_address()).await.expect("a connection");
        let mut secure = Client::from_io(handshake(stream, tls_config(&world), HOSTS[0]).await.expect("a handshake"));
        tokio::join!(secure.log_in("balcony"), router.answer_login(7));
    });
}

/// XEP-0352: the router is told of each change of client state, and again whenever the session is announced to a shard
/// leader.
#[test]
fn csi_state_is_sent_to_the_leader_on_change_and_after_each_announcement() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        juliet.send("<inactive xmlns='urn:xmpp:csi:0'/>").await;
        assert_eq!(expect_client_state(&mut router).await, (ClientState::Inactive, false));
        juliet.send("<inactive xmlns='urn:xmpp:csi:0'/>").await;
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        let ToRouter::Announce { .. } = router.next_frame().await else { panic!("expected an Announce frame") };
        answer_announcement(&router, session_continues_reply(2, 0)).await;
        assert_eq!(expect_client_state(&mut router).await, (ClientState::Inactive, true));
        juliet.send("<active xmlns='urn:xmpp:csi:0'/>").await;
        assert_eq!(expect_client_state(&mut router).await, (ClientState::Active, false));
        juliet.send("<asleep xmlns='urn:xmpp:csi:0'/>").await;
        juliet.expect("<unsupported-stanza-type ").await;
    });
}

async fn expect_client_state(router: &mut Router) -> (ClientState, bool) {
    match router.next_frame().await {
        ToRouter::State { state, is_repeated, .. } => (state, is_repeated),
        other => panic!("no state: {other:?}"),
    }
}
