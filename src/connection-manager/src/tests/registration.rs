//! Tests of the limits on in-band registration.

use std::sync::Arc;
use std::time::Duration;

use vesta_wire::attach::{ToManager, ToRouter};
use vesta_xmpp::stanza_error::Condition;

use super::{Fixture, Router, run};
use crate::metrics::LimitLabel;

fn registration_iq(name: &str) -> String {
    format!(
        "<iq type='set' id='r'><query xmlns='jabber:iq:register'><username>{name}</username><password>p</password></query></iq>"
    )
}

/// Answers one registration request as the router. The username `taken` is refused with `conflict`.
async fn answer_registration(router: &mut Router) {
    let ToRouter::Register { request, account, stanza } = router.next_frame().await else { panic!("no registration") };
    let answer = match account.local() {
        Some("taken") => stanza.error(&Condition::Conflict.into()).expect("a request"),
        _ => stanza.result(None),
    };
    router.send(ToManager::Registered { request, stanza: Arc::new(answer) }).await;
}

#[test]
fn registrations_are_limited_per_address_and_failed_ones_do_not_count() {
    run(async {
        let world = Fixture::start_with(|config| {
            config.offers_registration = true;
            config.limits.registrations_per_hour = 2;
            config.limits.limit_loopback_registrations = true;
        });
        let mut router = world.connect_router().await;
        for (name, outcome) in [("a", "type='result'"), ("taken", "<conflict "), ("b", "type='result'")] {
            let mut client = world.open_tls_stream().await;
            client.send(&registration_iq(name)).await;
            tokio::join!(answer_registration(&mut router), client.expect(outcome));
        }
        let mut client = world.open_tls_stream().await;
        client.send(&registration_iq("c")).await;
        let refusal = client.expect("</iq>").await;
        assert!(refusal.contains("type='wait'") && refusal.contains("<resource-constraint "), "{refusal}");
        assert!(router.received_only_pings());
        assert_eq!(world.limit_hits(LimitLabel::Registrations), 1);
    });
}

#[test]
fn login_timeout_does_not_end_a_stream_whose_user_fills_in_the_form() {
    run(async {
        let world = Fixture::start_with(|config| {
            config.offers_registration = true;
            config.limits.authentication_timeout = Duration::from_secs(2);
        });
        let mut router = world.connect_router().await;
        let mut client = world.open_tls_stream().await;
        client.send("<iq type='get' id='f'><query xmlns='jabber:iq:register'/></iq>").await;
        tokio::join!(answer_registration(&mut router), client.expect("type='result'"));

        let without_form = world.open_tls_stream().await.read_to_end().await;
        assert!(without_form.contains("<connection-timeout "), "{without_form}");
        client.send(&registration_iq("slow")).await;
        tokio::join!(answer_registration(&mut router), client.expect("id='r'"));
    });
}
