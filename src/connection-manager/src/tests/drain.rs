//! Tests of a connection manager leaving the cluster (F19).

use std::time::Duration;

use tokio::net::TcpStream;
use vesta_wire::Epoch;
use vesta_wire::attach::{EndReason, InboundEvent, ToManager, ToRouter};
use vesta_xmpp::stream_error::StreamCondition;

use super::client::{Client, PLAIN_AUTH_XML};
use super::resumption::resumable_client;
use super::router::session_id;
use super::{Fixture, HOSTS, run};
use crate::manager::drain::DrainTiming;

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn drain_closes_all_streams_with_system_shutdown_and_finishes_early() {
    run(async {
        let (world, mut router, mut juliet) = Fixture::with_juliet().await;
        let mut unauthenticated = Client::connect_tcp(world.starttls_address()).await;
        unauthenticated.open_stream(HOSTS[0]).await;
        let address = world.starttls_address();
        let drain = world.manager.drain(DrainTiming { timeout: MINUTE, accept_grace_period: Duration::ZERO });
        let clients = async {
            for client in [&mut juliet, &mut unauthenticated] {
                let all = client.read_to_end().await;
                assert!(all.contains("<system-shutdown ") && all.ends_with("</stream:stream>"), "{all}");
            }
            assert!(matches!(router.expect_inbound(7).await, (1, InboundEvent::Ended(EndReason::Draining))));
            router.send_accepted(7, 1).await;
        };
        tokio::join!(drain, clients);
        assert!(TcpStream::connect(address).await.is_err());
    });
}

/// XEP-0198 §5: the client's closing tag does not end the session when it only answers the manager's.
#[test]
fn drain_keeps_a_resumable_session_detached_until_it_resumes_elsewhere() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let (mut juliet, ..) = resumable_client(&world, &mut router).await;
        let drain = world.manager.drain(DrainTiming { timeout: MINUTE, accept_grace_period: Duration::ZERO });
        let resume_elsewhere = async {
            juliet.expect("<system-shutdown ").await;
            juliet.expect("</stream:stream>").await;
            juliet.send("</stream:stream>").await;
            assert!(matches!(router.next_frame().await, ToRouter::Detached { session: id, .. } if id == session_id(7)));
            let error = StreamCondition::Conflict.into();
            router.send(ToManager::Close { session: session_id(7), epoch: Epoch(1), error }).await;
        };
        tokio::join!(drain, resume_elsewhere);
        assert!(router.received_only_pings(), "the session must not be reported as ended");
    });
}

#[test]
fn drain_accepts_new_clients_while_load_balancers_catch_up() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let is_ready = world.manager.readiness_check();
        assert!(is_ready());
        let address = world.starttls_address();
        let drain = world.manager.drain(DrainTiming { timeout: Duration::from_secs(4), accept_grace_period: MINUTE });
        let client = async {
            while is_ready() {
                tokio::task::yield_now().await;
            }
            let mut late = Client::connect_tcp(address).await;
            late.open_stream(HOSTS[0]).await;
            late.send("</stream:stream>").await;
            late.read_to_end().await;
        };
        tokio::join!(drain, client);
        assert!(router.received_only_pings());
    });
}

/// The manager disconnects its clients when it reaches no router, because other managers may still reach one.
#[test]
fn clients_are_disconnected_when_their_shard_leader_is_unreachable() {
    run(async {
        let world = Fixture::start_with(|config| {
            config.leader_timeout = Duration::ZERO;
            // Make the request timeout so long that it cannot be the reason why the test passes.
            config.request_timeout = 60 * MINUTE;
        });
        let mut router = world.connect_router().await;
        let is_ready = world.manager.readiness_check();
        let (mut juliet, ..) = resumable_client(&world, &mut router).await;
        assert!(is_ready());
        drop(router);
        juliet.expect("<system-shutdown ").await;
        juliet.expect("</stream:stream>").await;
        juliet.send("</stream:stream>").await;
        assert!(!is_ready());
        let mut reconnected = world.open_tls_stream().await;
        reconnected.send(PLAIN_AUTH_XML).await;
        reconnected.expect("<temporary-auth-failure").await;

        let mut router = world.dialer.accept("verona").await;
        router.send_welcome(1, &["verona"]).await;
        let ToRouter::Announce { session: id, .. } = router.next_frame().await else { panic!("the session is kept") };
        assert_eq!(id, session_id(7));
        assert!(is_ready());
    });
}
