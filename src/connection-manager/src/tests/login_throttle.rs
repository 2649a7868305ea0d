//! Tests of a new session's input while its requests wait for the login budget.

use std::ops::Range;

use vesta_wire::attach::{InboundEvent, ToRouter};
use vesta_xmpp::ns;

use super::router::chat_message;
use super::{Fixture, run, run_with_workers};

/// Tests send at most three, because a session's window holds further joins back until the router acknowledges one.
fn room_joins(ids: Range<u32>) -> String {
    let join = |id| format!("<presence id='{id}' to='r{id}@rooms.example.com/j'><x xmlns='{}'/></presence>", ns::MUC);
    ids.map(join).collect()
}

/// The login budget admits one initial presence or room join at a time, and the router acknowledges none of them (F21).
#[test]
fn throttled_login_presences_keep_their_order_and_survive_a_stall() {
    run(async {
        let world = Fixture::start_with_limits(|limits| limits.login_stanza_budget_per_thread = 0);
        let mut router = world.connect_router().await;
        let mut client = world.bound_client(&mut router, 1, "balcony").await;
        let joins = room_joins(2..5);
        client.send(&format!("<presence id='1'/>{joins}<message id='5' to='romeo@example.com'/>")).await;
        for number in 1..=5 {
            let (sequence, stanza) = router.expect_stanza(1).await;
            assert_eq!((sequence, stanza.id.as_deref()), (number, Some(&*number.to_string())));
        }
    });
}

#[test]
fn stanzas_queued_behind_throttled_presence_survive_a_disconnect() {
    run(async {
        let world = Fixture::start_with_limits(|limits| limits.login_stanza_budget_per_thread = 0);
        let mut router = world.connect_router().await;
        let mut client = world.bound_client(&mut router, 1, "balcony").await;
        let joins = room_joins(0..3);
        client.send(&format!("{joins}<message id='last' to='romeo@example.com'/></stream:stream>")).await;
        drop(client);
        let mut delivered = 0;
        loop {
            match router.next_frame().await {
                ToRouter::Inbound { event: InboundEvent::Stanza(stanza, _), .. }
                    if stanza.id.as_deref() == Some("last") =>
                {
                    break;
                }
                ToRouter::Inbound { event: InboundEvent::Ended(reason), .. } => {
                    panic!("the message was dropped: {reason:?}")
                }
                // Writing to the closed socket soon fails.
                _ => {
                    delivered += 1;
                    router.deliver(1, 1, delivered, chat_message("hello")).await;
                }
            }
        }
    });
}

/// Throttled sessions alternate, so the other session's joins would arrive in between if the first session still
/// waited.
#[test]
fn user_message_or_stream_end_stops_the_wait() {
    for urgent in ["<message to='romeo@example.com'><body>Hello</body></message>", "</stream:stream>"] {
        // A second worker would read the other session whenever the first one is preempted.
        run_with_workers(1, async {
            let fixture = Fixture::start_with_limits(|limits| limits.login_stanza_budget_per_thread = 0);
            let mut router = fixture.connect_router().await;
            let mut client = fixture.bound_client(&mut router, 1, "balcony").await;
            let mut other = fixture.bound_client(&mut router, 2, "garden").await;
            client.send(&(room_joins(1..4) + urgent)).await;
            for sequence in 1..=4 {
                assert_eq!(router.expect_inbound(1).await.0, sequence);
                if sequence == 1 {
                    other.send(&room_joins(1..4)).await;
                }
            }
        });
    }
}
