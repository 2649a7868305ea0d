//! Tests of session resumption (XEP-0198 §5) at the connection manager.

use std::sync::Arc;

use vesta_wire::attach::{
    AnnounceOutcome, BoundSession, EndReason, InboundEvent, ResumedSession, ResumptionDigest, ToManager, ToRouter,
};
use vesta_wire::high_water::ReceivedMessages;
use vesta_wire::{Epoch, Sequence, Term};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::Refusal;
use vesta_xmpp::{Envelope, FullJid};

use super::client::Client;
use super::router::{Router, chat_message, leader, session_id};
use super::{Fixture, HOSTS, run};

const SM_ENABLE_XML: &str = "<enable xmlns='urn:xmpp:sm:3' resume='true'/>";

fn resume_xml(previous: &str, handled: u32) -> String {
    format!("<resume xmlns='urn:xmpp:sm:3' previd='{previous}' h='{handled}'/>")
}

fn resumed_xml(previous: &str, handled: u32) -> String {
    format!("<resumed xmlns='urn:xmpp:sm:3' previd='{previous}' h='{handled}'/>")
}

/// Returns Juliet's resumable stream, its resumption id, and the digest of the id's secret as sent to the router. The
/// router has accepted one frame.
pub(super) async fn resumable_client(world: &Fixture, router: &mut Router) -> (Client, String, ResumptionDigest) {
    let mut juliet = world.connect_juliet(router).await;
    juliet.send(SM_ENABLE_XML).await;
    let (1, InboundEvent::Resumable(resumable)) = router.expect_inbound(7).await else {
        panic!("expected a Resumable event")
    };
    router.send_accepted(7, 1).await;
    juliet.expect("<enabled xmlns='urn:xmpp:sm:3' resume='true' id='").await;
    let id = juliet.expect("'").await.trim_end_matches('\'').to_owned();
    juliet.expect(" max='300'/>").await;
    (juliet, id, resumable.secret_digest)
}

/// Opens a new authenticated connection for Juliet.
pub(super) async fn reconnect(world: &Fixture, router: &mut Router) -> Client {
    let mut juliet = Client::connect_direct_tls(world, HOSTS[0]).await;
    tokio::join!(juliet.authenticate(), router.answer_auth_request());
    juliet
}

/// Resumes the session on its second stream (epoch 2), with the given numbers of accepted and delivered frames.
async fn grant_resume(router: &Router, request: vesta_wire::attach::RequestId, accepted: u64, delivered: u64) {
    let jid = FullJid::parse("juliet@capulet.example/balcony").expect("a full JID");
    let resumed = ResumedSession {
        bound_session: BoundSession { session: session_id(7), epoch: Epoch(2), jid, term: Term(1) },
        resumption_timeout_seconds: 300,
        last_accepted: Sequence(accepted),
        received_before_enable: Sequence(1),
        last_delivered: Sequence(delivered),
        sent_before_enable: Sequence(0),
        received_messages: ReceivedMessages::default(),
        high_water_marks: Default::default(),
    };
    router.send(ToManager::Resumed { request, result: Ok(resumed) }).await;
}

async fn expect_detached(router: &mut Router) {
    let frame = router.next_frame().await;
    assert!(matches!(frame, ToRouter::Detached { session: id, epoch: Epoch(1) } if id == session_id(7)), "{frame:?}");
}

/// Both sides start counting at the same stanza, and the client is offered resumption only after the router knows of
/// it.
#[test]
fn sm_enabled_waits_for_router_confirmation_and_precedes_later_stanzas() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        router.deliver(7, 1, 1, chat_message("before")).await;
        juliet.expect("before</body></message>").await;
        assert_eq!(router.expect_delivered(7).await, 1);
        juliet.send(SM_ENABLE_XML).await;
        let (1, InboundEvent::Resumable(resumable)) = router.expect_inbound(7).await else {
            panic!("expected a Resumable event")
        };
        assert_eq!((resumable.timeout_seconds, resumable.sent_before_enable), (300, Sequence(1)));
        router.deliver(7, 1, 2, chat_message("after")).await;
        router.send_accepted(7, 1).await;
        let output = juliet.expect("after</body></message>").await;
        assert!(output.starts_with("<enabled xmlns='urn:xmpp:sm:3' resume='true' id='"), "{output}");
    });
}

#[test]
fn sm_enabled_honours_a_shorter_timeout_and_includes_the_location() {
    run(async {
        let world = Fixture::start_with(|config| config.resumption.location = Some("verona.example:5222".into()));
        let mut router = world.connect_router().await;
        let mut juliet = world.connect_juliet(&mut router).await;
        juliet.send("<enable xmlns='urn:xmpp:sm:3' resume='1' max='60'/>").await;
        let (1, InboundEvent::Resumable(resumable)) = router.expect_inbound(7).await else {
            panic!("expected a Resumable event")
        };
        assert_eq!(resumable.timeout_seconds, 60);
        router.send_accepted(7, 1).await;
        juliet.expect(" max='60' location='verona.example:5222'/>").await;
    });
}

#[test]
fn acks_are_enabled_even_when_resumption_is_disabled() {
    run(async {
        let world = Fixture::start_with(|config| config.resumption.timeout = std::time::Duration::ZERO);
        let mut router = world.connect_router().await;
        let mut juliet = world.connect_juliet(&mut router).await;
        juliet.send(SM_ENABLE_XML).await;
        juliet.expect("<enabled xmlns='urn:xmpp:sm:3'/>").await;
        assert!(router.received_only_pings());
    });
}

/// P4: stanzas that arrive while the client is disconnected are not lost.
#[test]
fn session_resumes_on_a_new_connection_without_losing_stanzas() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let (mut juliet, id, digest) = resumable_client(&world, &mut router).await;
        juliet.send("<message id='1'/>").await;
        router.expect_stanza(7).await;
        router.send_accepted(7, 2).await;
        router.deliver(7, 1, 1, chat_message("one")).await;
        juliet.expect("one</body></message>").await;
        drop(juliet);
        expect_detached(&mut router).await;
        router.deliver(7, 1, 2, chat_message("two")).await;

        let mut juliet = reconnect(&world, &mut router).await;
        juliet.send(&resume_xml(&id, 1)).await;
        let ToRouter::Resume { request, account, session_number, secret_digest, handled_count, .. } =
            router.next_frame().await
        else {
            panic!("expected a Resume request")
        };
        assert_eq!(
            (account.as_str(), session_number, secret_digest, handled_count),
            ("juliet@capulet.example", 7, digest, 1)
        );
        grant_resume(&router, request, 2, 1).await;
        router.deliver_in_epoch(2, 7, 1, 2, chat_message("two")).await;
        let output = juliet.expect("two</body></message>").await;
        assert!(output.starts_with(&resumed_xml(&id, 1)), "{output}");

        juliet.send("<message id='2'/><r xmlns='urn:xmpp:sm:3'/>").await;
        let ToRouter::Inbound { epoch: Epoch(2), sequence: Sequence(3), .. } = router.next_frame().await else {
            panic!("expected the next sequence number in the new epoch")
        };
        juliet.expect("<a xmlns='urn:xmpp:sm:3' h='1'/>").await;
        juliet.send("<a xmlns='urn:xmpp:sm:3' h='2'/>").await;
        assert_eq!(router.expect_delivered(7).await, 2);
    });
}

/// A new shard leader lacks the stanzas that the client has not acknowledged, so the manager sends it copies (guarantee
/// P1).
#[test]
fn unacked_stanzas_are_restored_to_a_new_leader() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let (mut juliet, ..) = resumable_client(&world, &mut router).await;
        for (sequence, body) in [(1, "one"), (2, "two"), (3, "three")] {
            let mut stanza = Envelope::clone(&chat_message(body));
            // Give the messages decreasing message store ids, so that they arrive out of id order.
            stanza.set_stored_id(100 - sequence);
            router.deliver(7, 1, sequence, Arc::new(stanza)).await;
            juliet.expect(&format!("{body}</body></message>")).await;
        }
        juliet.send("<a xmlns='urn:xmpp:sm:3' h='1'/>").await;
        assert_eq!(router.expect_delivered(7).await, 1);
        drop(juliet);
        expect_detached(&mut router).await;
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        let ToRouter::Announce { last_received, last_delivered, last_accepted, received_messages, .. } =
            router.next_frame().await
        else {
            panic!("expected an Announce frame")
        };
        assert_eq!((last_received, last_delivered, last_accepted), (Sequence(3), Sequence(1), Sequence(1)));
        assert_eq!(received_messages, ReceivedMessages::new(0, [97, 98, 99]));
        let outcome = AnnounceOutcome::Continues { term: Term(2), last_accepted, needs_restore: true };
        router.send(ToManager::Announced { session: session_id(7), epoch: Epoch(1), outcome }).await;
        assert_eq!(router.expect_delivered(7).await, 1);
        let ToRouter::Restore { last_sequence: last, stanzas, .. } = router.next_frame().await else {
            panic!("expected a Restore frame")
        };
        let contents: Vec<_> = stanzas.iter().map(|stanza| stanza.content.clone()).collect();
        assert_eq!(
            (last, contents),
            (Sequence(3), vec![chat_message("two").content.clone(), chat_message("three").content.clone()])
        );
        expect_detached(&mut router).await;
    });
}

#[test]
fn session_closed_by_client_or_router_is_not_resumable() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let (mut juliet, ..) = resumable_client(&world, &mut router).await;
        juliet.send("</stream:stream>").await;
        juliet.expect("</stream:stream>").await;
        assert!(matches!(router.expect_inbound(7).await, (2, InboundEvent::Ended(EndReason::Closed))));
        router.send_accepted(7, 2).await;

        let (juliet, ..) = resumable_client(&world, &mut router).await;
        drop(juliet);
        expect_detached(&mut router).await;
        let error = StreamCondition::Reset.into();
        router.send(ToManager::Close { session: session_id(7), epoch: Epoch(1), error }).await;
        router.send(ToManager::Leaders(vec![leader(2, 1)])).await;
        router.term = Term(2);
        let juliet = world.bound_client(&mut router, 8, "balcony").await;
        assert!(router.received_only_pings(), "a session that is gone is not announced");
        drop(juliet);
    });
}

/// XEP-0198 §5: forged, expired and foreign ids are refused, and the client may then bind a resource.
#[test]
fn invalid_resumption_id_is_refused_and_the_client_can_still_bind() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = reconnect(&world, &mut router).await;
        juliet.send(&resume_xml("malformed id", 0)).await;
        let not_found = "><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>";
        juliet.expect(&format!("<failed xmlns='urn:xmpp:sm:3'{not_found}")).await;
        juliet.send(&resume_xml("7-00000000000000000000000000000000", 0)).await;
        let ToRouter::Resume { request, .. } = router.next_frame().await else { panic!("the router was not asked") };
        let result = Err(Refusal::Failed { condition: Condition::ItemNotFound, handled: Some(5) });
        router.send(ToManager::Resumed { request, result }).await;
        juliet.expect(&format!("<failed xmlns='urn:xmpp:sm:3' h='5'{not_found}")).await;
        juliet.send(&super::client::bind_request_xml("balcony")).await;
        router.answer_bind_request(7).await;
        juliet.expect("</iq>").await;
    });
}

/// XEP-0198 §5: `<failed/>` makes a client abandon its session, so a transient failure closes the stream to allow a
/// retry.
#[test]
fn transient_resume_failure_closes_the_stream_but_keeps_the_session() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = reconnect(&world, &mut router).await;
        juliet.send(&resume_xml("7-00000000000000000000000000000000", 0)).await;
        let ToRouter::Resume { request, .. } = router.next_frame().await else { panic!("the router was not asked") };
        let result = Err(Refusal::Failed { condition: Condition::ResourceConstraint, handled: None });
        router.send(ToManager::Resumed { request, result }).await;
        juliet.expect("<stream:error><resource-constraint ").await;
    });
}

/// The client may have resumed on another stream meanwhile, and a late resumption would take the session from that
/// stream.
#[test]
fn pending_resume_is_abandoned_when_the_client_disconnects() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let (juliet, id, _) = resumable_client(&world, &mut router).await;
        drop(juliet);
        expect_detached(&mut router).await;
        let mut aborted = reconnect(&world, &mut router).await;
        aborted.send(&resume_xml(&id, 0)).await;
        let ToRouter::Resume { request, .. } = router.next_frame().await else { panic!("expected a Resume request") };
        drop(aborted);
        let mut retrying = reconnect(&world, &mut router).await;
        // The manager would retry the request if its client were still waiting.
        router.send(ToManager::NotLeader { request, leader: leader(1, 1) }).await;
        retrying.send(&resume_xml(&id, 1)).await;
        let ToRouter::Resume { request, handled_count: 1, .. } = router.next_frame().await else {
            panic!("expected a Resume with h=1")
        };
        grant_resume(&router, request, 1, 0).await;
        retrying.expect(&resumed_xml(&id, 0)).await;
        let mut registry = prometheus_client::registry::Registry::default();
        let mut text = String::new();
        crate::metrics::register(&world.metrics, &mut registry);
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("the metrics are encoded");
        assert!(text.contains("login_duration_seconds_count{outcome=\"abandoned\"} 1"), "its wait counts as delay");
    });
}
