//! Tests of stream management acks (XEP-0198).

use std::time::Duration;

use vesta_wire::attach::{EndReason, InboundEvent, ToRouter};

use super::client::Client;
use super::router::{Router, chat_message};
use super::{Fixture, run};

const SM_ENABLE_XML: &str = "<enable xmlns='urn:xmpp:sm:3'/>";
const ACK_REQUEST: &str = "<r xmlns='urn:xmpp:sm:3'/>";

fn ack_xml(handled: u32) -> String {
    format!("<a xmlns='urn:xmpp:sm:3' h='{handled}'/>")
}

/// Logs Juliet in and enables stream management on her stream.
async fn client_with_acks(world: &Fixture, router: &mut Router) -> Client {
    let mut juliet = world.connect_juliet(router).await;
    juliet.send(SM_ENABLE_XML).await;
    juliet.expect("<enabled xmlns='urn:xmpp:sm:3'/>").await;
    juliet
}

/// The ack count covers the stanzas that the router has accepted, not those that were merely read (guarantee P1).
#[test]
fn ack_counts_only_router_accepted_stanzas_and_is_sent_unrequested() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        juliet.send(&format!("<presence/>{SM_ENABLE_XML}<message id='1'/><message id='2'/>{ACK_REQUEST}")).await;
        juliet.expect("<enabled xmlns='urn:xmpp:sm:3'/>").await;
        juliet.expect(&ack_xml(0)).await;
        for _ in 0..3 {
            router.expect_stanza(7).await;
        }
        router.send_accepted(7, 2).await;
        juliet.expect(&ack_xml(1)).await;
        router.send_accepted(7, 3).await;
        juliet.expect(&ack_xml(2)).await;
    });
}

#[test]
fn stanza_counts_as_delivered_once_the_client_acks_it() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = client_with_acks(&world, &mut router).await;
        router.deliver(7, 1, 1, chat_message("one")).await;
        juliet.expect("one</body></message>").await;
        juliet.expect(ACK_REQUEST).await;
        router.deliver(7, 1, 2, chat_message("two")).await;
        juliet.expect("two</body></message>").await;
        assert!(router.received_only_pings(), "a stanza counts as delivered only once it is acked");
        juliet.send(&ack_xml(1)).await;
        assert_eq!(router.expect_delivered(7).await, 1);
        juliet.expect(ACK_REQUEST).await;
        juliet.send(&ack_xml(2)).await;
        assert_eq!(router.expect_delivered(7).await, 2);
    });
}

#[test]
fn excessive_ack_closes_the_stream_with_handled_count_too_high() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = client_with_acks(&world, &mut router).await;
        juliet.send(&ack_xml(1)).await;
        let all = juliet.read_to_end().await;
        assert!(all.contains("<undefined-condition "), "{all}");
        assert!(all.contains("<handled-count-too-high xmlns='urn:xmpp:sm:3' h='1' send-count='0'/>"), "{all}");
        assert!(matches!(router.expect_inbound(7).await, (1, InboundEvent::Ended(EndReason::Failed))));
    });
}

#[test]
fn unexpected_stream_management_command_fails_and_the_stream_stays_open() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        let failed =
            "<failed xmlns='urn:xmpp:sm:3'><unexpected-request xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>";
        for command in [ACK_REQUEST, &ack_xml(0), "<resume xmlns='urn:xmpp:sm:3' previd='x' h='0'/>"] {
            juliet.send(command).await;
            juliet.expect(failed).await;
        }
        juliet.send(&format!("{SM_ENABLE_XML}{SM_ENABLE_XML}<presence/>")).await;
        juliet.expect("<enabled xmlns='urn:xmpp:sm:3'/>").await;
        juliet.expect(failed).await;
        router.expect_stanza(7).await;
    });
}

#[test]
fn client_that_closes_its_stream_gets_a_final_ack() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = client_with_acks(&world, &mut router).await;
        juliet.send("<message id='1'/></stream:stream>").await;
        assert_eq!(juliet.read_to_end().await, format!("{}</stream:stream>", ack_xml(0)));
    });
}

#[test]
fn unanswered_ack_request_is_reported_and_then_ends_the_stream() {
    run(async {
        let world = Fixture::start_with(|config| {
            config.liveness.ack_timeout = Duration::from_secs(3);
            config.liveness.sweep_interval = Duration::from_millis(50);
        });
        let mut router = world.connect_router().await;
        let mut juliet = client_with_acks(&world, &mut router).await;
        router.deliver(7, 1, 1, chat_message("one")).await;
        while !matches!(router.next_frame().await, ToRouter::State { is_unresponsive: true, .. }) {}
        juliet.send(&ack_xml(1)).await;
        while !matches!(router.next_frame().await, ToRouter::State { is_unresponsive: false, .. }) {}
        router.deliver(7, 1, 2, chat_message("two")).await;
        assert!(juliet.read_to_end().await.contains("<connection-timeout "));
    });
}
