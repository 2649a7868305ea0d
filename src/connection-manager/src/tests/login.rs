//! Tests of stream negotiation (RFC 6120 §4–7, XEP-0368) and stream closing.

use std::time::Duration;

use vesta_wire::attach::{EndReason, InboundEvent, ToManager, ToRouter};
use vesta_xmpp::sasl::{CredentialAnswer, SaslCondition};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{StanzaError, StreamError};

use super::client::{PLAIN_AUTH_XML, PlaintextClient, STARTTLS, bind_request_xml, handshake, tls_config};
use super::resumption::reconnect;
use super::router::{chat_message, leader, session_id};
use super::sessions::connect_second_router;
use super::{Client, Fixture, HOSTS, run};
use crate::config::{LimitsConfig, Rate};

async fn bind_after_success(client: &mut Client) {
    client.expect("<success").await;
    client.open_stream(HOSTS[0]).await;
    client.send(&bind_request_xml("balcony")).await;
    client.expect("<jid>juliet@capulet.example/balcony</jid>").await;
    client.expect("</iq>").await;
}

/// F21: a login that cannot be admitted in time costs neither a TLS handshake nor a request to a router.
#[test]
fn f21_login_that_cannot_be_admitted_in_time_is_told_to_retry_later() {
    run(async {
        let one_login = |limits: &mut LimitsConfig| limits.login_rate = Rate { per_second: 0.001, burst: 1.0 };
        let world = Fixture::start_with_limits(one_login);
        let mut first = world.open_plaintext_stream().await;
        first.send(STARTTLS).await;
        first.expect("<proceed ").await;
        let mut second = world.open_plaintext_stream().await;
        second.send(STARTTLS).await;
        let all = second.read_to_end().await;
        assert!(all.starts_with("<stream:error><resource-constraint ") && !all.contains("<proceed"), "{all}");
        assert_eq!(Client::connect_tcp(world.direct_tls_address()).await.read_to_end().await, "");

        let world = Fixture::start_with(|config| {
            config.require_tls = false;
            config.limits.login_rate = Rate { per_second: 0.001, burst: 0.0 };
        });
        let mut juliet = Client::connect_tcp(world.starttls_address()).await;
        juliet.open_stream(HOSTS[0]).await;
        juliet.send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='SCRAM-SHA-1'>biwsbj1qdWxpZXQscj1hYmM=</auth>").await;
        juliet.expect("<failure xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><temporary-auth-failure").await;
    });
}

#[test]
fn rfc6120_starttls_login_works_from_stream_open_to_close() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut plaintext = PlaintextClient::connect(world.starttls_address()).await;
        let features = plaintext.open_stream(HOSTS[0]).await;
        assert!(features.contains("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'"), "{features}");
        assert!(!features.contains("mechanism"), "no mechanism over plaintext (T7): {features}");
        plaintext.send(STARTTLS).await;
        plaintext.expect("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>").await;
        let mut config = tls_config(&world);
        config.alpn_protocols.clear();
        let mut juliet =
            Client::from_io(handshake(plaintext.into_inner(), config, HOSTS[0]).await.expect("a handshake"));

        let features = juliet.open_stream(HOSTS[0]).await;
        assert!(features.contains("<mechanism>SCRAM-SHA-256-PLUS</mechanism>"), "{features}");
        assert!(!features.contains("starttls"), "{features}");
        juliet.send(PLAIN_AUTH_XML).await;
        tokio::join!(bind_after_success(&mut juliet), router.answer_login(7));

        juliet.send("<presence/></stream:stream>").await;
        let (first, presence) = router.expect_stanza(7).await;
        assert_eq!(first, 1);
        assert_eq!(presence.from.as_ref().map(|jid| jid.as_str()), Some("juliet@capulet.example/balcony"));
        assert!(matches!(router.expect_inbound(7).await, (2, InboundEvent::Ended(EndReason::Closed))));
        assert_eq!(juliet.read_to_end().await, "</stream:stream>");
    });
}

#[test]
fn stream_to_an_unserved_domain_gets_host_unknown() {
    run(async {
        let world = Fixture::start();
        let mut client = Client::connect_tcp(world.starttls_address()).await;
        client.send(&super::client::stream_header_xml("verona.example")).await;
        assert!(client.read_to_end().await.contains("<host-unknown "));
    });
}

/// RFC 6120 §6.4.5: a client that tries several mechanisms gets five attempts.
#[test]
fn failed_authentication_allows_four_retries_and_is_counted() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut client = world.open_tls_stream().await;
        for _ in 0..4 {
            client.send(PLAIN_AUTH_XML).await;
            let ToRouter::Ask { request, .. } = router.next_frame().await else { panic!("expected an Ask frame") };
            let answer = CredentialAnswer::Denied(SaslCondition::NotAuthorized);
            router.send(ToManager::Answered { request, answer, credential_generation: None }).await;
            client.expect("<not-authorized/>").await;
            client.expect("</failure>").await;
        }
        let labels = crate::metrics::ResultLabelSet { result: crate::metrics::ResultLabel::Failure };
        assert_eq!(world.metrics.authentications.get_or_create(&labels).get(), 4);
        client.send(PLAIN_AUTH_XML).await;
        tokio::join!(bind_after_success(&mut client), router.answer_login(7));
    });
}

#[test]
fn auth_request_to_a_former_leader_is_retried_at_the_new_leader() {
    run(async {
        let (world, mut old) = Fixture::with_router().await;
        let mut client = world.open_tls_stream().await;
        client.send(PLAIN_AUTH_XML).await;
        let ToRouter::Ask { request, .. } = old.next_frame().await else { panic!("expected an Ask frame") };
        old.send(ToManager::NotLeader { request, leader: leader(2, 2) }).await;
        let mut new = connect_second_router(&world, &old).await;
        tokio::join!(bind_after_success(&mut client), new.answer_login(7));
    });
}

#[test]
fn router_timeout_gives_temporary_auth_failure() {
    run(async {
        let world = Fixture::start_with(|config| config.request_timeout = Duration::from_millis(50));
        let mut client = world.open_tls_stream().await;
        client.send(PLAIN_AUTH_XML).await;
        client.expect("<temporary-auth-failure/>").await;
    });
}

#[test]
fn refused_bind_gets_an_error_and_can_be_retried() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut client = reconnect(&world, &mut router).await;
        client.send(&bind_request_xml("balcony")).await;
        let ToRouter::Bind { request, .. } = router.next_frame().await else { panic!("no bind") };
        let result = Err(StanzaError::new(Condition::Conflict));
        router.send(ToManager::Bound { request, result }).await;
        client.expect("<conflict ").await;
        client.expect("</iq>").await;
        client.send(&bind_request_xml("orchard")).await;
        router.answer_bind_request(8).await;
        client.expect("<jid>juliet@capulet.example/orchard</jid>").await;
    });
}

#[test]
fn disconnect_during_bind_ends_the_session_immediately() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut client = reconnect(&world, &mut router).await;
        client.send(&bind_request_xml("balcony")).await;
        client.send("</stream:stream>").await;
        drop(client);
        router.answer_bind_request(7).await;
        assert!(matches!(router.expect_inbound(7).await, (1, InboundEvent::Ended(_))));
    });
}

#[test]
fn close_from_the_router_reaches_the_client_after_queued_stanzas() {
    run(async {
        let (_world, router, mut juliet) = Fixture::with_juliet().await;
        router.deliver(7, 1, 1, chat_message("Wherefore")).await;
        let error = StreamError::new(vesta_xmpp::stream_error::StreamCondition::Conflict);
        router.send(ToManager::Close { session: session_id(7), epoch: vesta_wire::Epoch(1), error }).await;
        let all = juliet.read_to_end().await;
        assert!(all.find("Wherefore").expect("the message") < all.find("<conflict ").expect("the error"), "{all}");
        assert!(all.ends_with("</stream:error></stream:stream>"), "{all}");
    });
}
