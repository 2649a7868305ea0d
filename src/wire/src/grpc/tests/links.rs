//! Tests the guarantees of links: ordering, bounded buffering, and a close that both sides see.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use vesta_telemetry::Trace;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::TaskTracker;
use vesta_xmpp::{Envelope, MessageType, StanzaType};

use super::routers::{TestCa, TestRouter, dialer};
use crate::attach::{InboundEvent, RequestId, RouterInfo, ToManager, ToRouter};
use crate::forward::{FromOwner, ToOwner};
use crate::grpc::Services;
use crate::grpc::batch::BATCH_FRAMES_MAX;
use crate::link::{AttachDialer, ForwardDialer, ManagerLink, QUEUED_FRAMES_MAX, RouterLink};
use crate::tls::{Role, Security};
use crate::{Epoch, NodeId, Sequence, SessionId, ShardId};

fn inbound_frame(sequence: u64, bytes: usize) -> ToRouter {
    let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
    stanza.content = vec![b'x'; bytes].into();
    ToRouter::Inbound {
        session: SessionId { shard: ShardId(0), number: 1 },
        epoch: Epoch(1),
        sequence: Sequence(sequence),
        event: InboundEvent::Stanza(Arc::new(stanza), Trace::NONE),
    }
}

fn sequence_of(frame: &ToRouter) -> u64 {
    match frame {
        ToRouter::Inbound { sequence, .. } => sequence.0,
        other => panic!("expected an inbound frame, got {other:?}"),
    }
}

async fn open_link(security: Security) -> (TestRouter, ManagerLink, RouterLink) {
    let mut router = TestRouter::start("sr-1", security.clone(), Services::default()).await;
    let manager = dialer(security).attach(&router.info).await.expect("a link");
    let accepted = router.next_manager_link().await;
    (router, manager, accepted)
}

#[tokio::test]
async fn frames_flow_both_ways_over_mutual_tls_and_the_peer_is_identified() {
    let cluster = TestCa::new();
    let security = cluster.node_security(Role::SessionRouter, "sr-1");
    let mut router = TestRouter::start("sr-1", security, Services::default()).await;
    let managers = dialer(cluster.node_security(Role::ConnectionManager, "cm-7"));
    let mut manager = managers.attach(&router.info).await.expect("a link");
    let (mut accepted, peer) = router.manager_links.recv().await.expect("a link");
    assert_eq!(peer.as_deref(), Some("cm-7"));
    for number in 1..=1000 {
        manager.sender.send(inbound_frame(number, 100)).await.expect("the link is up");
        assert_eq!(sequence_of(&accepted.receiver.recv().await.expect("a frame")), number);
    }
    accepted.sender.send(ToManager::Pong).await.expect("the link is up");
    assert!(matches!(manager.receiver.recv().await, Some(ToManager::Pong)));
}

#[tokio::test]
async fn routers_forward_over_mutual_tls() {
    let cluster = TestCa::new();
    let security = cluster.node_security(Role::SessionRouter, "sr-1");
    let mut router = TestRouter::start("sr-1", security, Services::default()).await;
    let routers = dialer(cluster.node_security(Role::SessionRouter, "sr-2"));
    let mut link = routers.forward(&router.info).await.expect("a link");
    let (mut owner, peer) = router.forward_links.recv().await.expect("a link");
    assert_eq!(peer.as_deref(), Some("sr-2"));
    link.sender.send(ToOwner::Hello { node: NodeId(2), version: 1, layout: 0 }).await.expect("the link is up");
    assert!(matches!(owner.receiver.recv().await, Some(ToOwner::Hello { node: NodeId(2), version: 1, layout: 0 })));
    owner.sender.send(FromOwner::Done { request_numbers: 5..=6 }).await.expect("the link is up");
    assert!(
        matches!(link.receiver.recv().await, Some(FromOwner::Done { request_numbers: numbers }) if numbers == (5..=6))
    );
}

#[tokio::test]
async fn large_frames_arrive_in_order() {
    let (_router, manager, mut accepted) = open_link(Security::PlainText).await;
    let tasks = TaskTracker::new();
    tasks.spawn(async move {
        for number in 1..=100 {
            manager.sender.send(inbound_frame(number, 256 * 1024)).await.expect("the link is up");
        }
        manager
    });
    for number in 1..=100 {
        assert_eq!(sequence_of(&accepted.receiver.recv().await.expect("a frame")), number);
    }
}

#[tokio::test]
async fn receiver_that_stops_reading_applies_backpressure_to_the_sender() {
    let (_router, manager, mut accepted) = open_link(Security::PlainText).await;
    let total = 5 * QUEUED_FRAMES_MAX;
    // The most frames in flight: both ends' full channels, plus the batches buffered in the send queue and the gRPC
    // stream.
    let bound = 2 * QUEUED_FRAMES_MAX + 4 * BATCH_FRAMES_MAX;
    let sent = Arc::new(AtomicUsize::new(0));
    let tasks = TaskTracker::new();
    let counter = sent.clone();
    let sending = tasks.spawn(async move {
        for number in 0..total {
            manager.sender.send(inbound_frame(number as u64, 10)).await.expect("the link is up");
            counter.fetch_add(1, Ordering::SeqCst);
        }
        manager
    });
    while accepted.receiver.len() < QUEUED_FRAMES_MAX || sent.load(Ordering::SeqCst) < 2 * QUEUED_FRAMES_MAX {
        tokio::task::yield_now().await;
    }
    for number in 0..total {
        assert!(sent.load(Ordering::SeqCst) - number <= bound);
        assert_eq!(sequence_of(&accepted.receiver.recv().await.expect("a frame")), number as u64);
    }
    sending.await.expect("all were sent");
}

#[tokio::test]
async fn frames_sent_before_closing_arrive_before_end_of_stream() {
    let (_router, manager, mut accepted) = open_link(Security::PlainText).await;
    for number in 0..2000 {
        manager.sender.send(inbound_frame(number, 10)).await.expect("the link is up");
    }
    drop(manager);
    for number in 0..2000 {
        assert_eq!(sequence_of(&accepted.receiver.recv().await.expect("a frame")), number);
    }
    assert!(accepted.receiver.recv().await.is_none());
    accepted.sender.closed().await;
}

#[tokio::test]
async fn manager_sees_link_close_when_router_drops_it() {
    let (_router, mut manager, accepted) = open_link(Security::PlainText).await;
    accepted.sender.send(ToManager::Pong).await.expect("the link is up");
    drop(accepted);
    assert!(matches!(manager.receiver.recv().await, Some(ToManager::Pong)));
    assert!(manager.receiver.recv().await.is_none());
    manager.sender.closed().await;
}

#[tokio::test]
async fn router_shutdown_closes_links_and_ends_its_tasks() {
    let (router, mut manager, mut accepted) = open_link(Security::PlainText).await;
    router.stop.cancel();
    assert!(manager.receiver.recv().await.is_none());
    assert!(accepted.receiver.recv().await.is_none());
    router.tasks.wait().await;
}

#[tokio::test]
async fn unresponsive_router_link_is_detected() {
    let mut router = TestRouter::start("sr-1", Security::PlainText, Services::default()).await;
    let (proxy, frozen) = freezable_proxy(router.info.address.to_string()).await;
    let mut manager = dialer(Security::PlainText).attach(&proxy).await.expect("a link");
    let mut accepted = router.next_manager_link().await;
    manager.sender.send(ToRouter::Ping).await.expect("the link is up");
    assert!(matches!(accepted.receiver.recv().await, Some(ToRouter::Ping)));
    frozen.cancel();
    assert!(manager.receiver.recv().await.is_none());
    assert!(accepted.receiver.recv().await.is_none());
}

/// A TCP proxy to `address`. Once the token is cancelled, it keeps its connections open but forwards nothing.
async fn freezable_proxy(address: String) -> (RouterInfo, tokio_util::sync::CancellationToken) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let info = RouterInfo {
        node: NodeId(1),
        name: "sr-1".into(),
        address: listener.local_addr().expect("an address").to_string().into(),
    };
    let frozen = tokio_util::sync::CancellationToken::new();
    let tasks = TaskTracker::new();
    let token = frozen.clone();
    tasks.spawn(async move {
        let (mut client, _) = listener.accept().await.expect("a connection");
        let mut upstream = TcpStream::connect(address).await.expect("the router");
        token.run_until_cancelled(tokio::io::copy_bidirectional(&mut client, &mut upstream)).await;
        // Keep both connections open until the test ends.
        std::future::pending::<()>().await;
    });
    (info, frozen)
}

#[tokio::test]
async fn malformed_http2_closes_only_its_own_connection() {
    let (mut router, mut manager, mut accepted) = open_link(Security::PlainText).await;
    let preface: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let settings: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    let garbage: [&[&[u8]]; 5] = [
        &[b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"],
        &[&[0xff; 256]],
        // A frame longer than SETTINGS_MAX_FRAME_SIZE.
        &[preface, settings, &[0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1]],
        // DATA on a stream that was never opened.
        &[preface, settings, &[0, 0, 4, 0, 0, 0, 0, 0, 9, 1, 2, 3, 4]],
        // HEADERS whose block is not valid HPACK.
        &[preface, settings, &[0, 0, 4, 1, 5, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff]],
    ];
    for parts in garbage {
        let mut stream = TcpStream::connect(&*router.info.address).await.expect("a connection");
        for part in parts {
            // The server may have closed already.
            let _ = stream.write_all(part).await;
        }
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
    }
    assert!(router.manager_links.try_recv().is_err());
    manager.sender.send(ToRouter::Ping).await.expect("the link is up");
    assert!(matches!(accepted.receiver.recv().await, Some(ToRouter::Ping)));
    let request = RequestId(1);
    let leader = crate::attach::Leader { shard: ShardId(0), term: crate::Term(1), node: None };
    accepted.sender.send(ToManager::NotLeader { request, leader }).await.expect("the link is up");
    assert!(matches!(manager.receiver.recv().await, Some(ToManager::NotLeader { .. })));
}
