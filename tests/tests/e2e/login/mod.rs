//! Tests the login methods against real LDAP directories, identity providers and clients.

mod account_page;
mod active_directory;
pub(crate) mod fast;
mod history;
mod kdc;
mod kerberos;
mod ldap;
mod ldap_products;
mod ldap_synchronization;
pub mod oidc;
mod ownership;
mod policy;
mod probe;
mod refusals;
mod revocation;
pub mod slapd;

use vesta_client::login::UserAgent;
use vesta_client::xmpp::negotiation::initiating::Failure;
use vesta_client::xmpp::sasl::Mechanism;
use vesta_client::xmpp::{Element, ns};
use vesta_client::{Config, Error, Stream};
use vesta_tests::deployment::{DOMAIN, Endpoints};
use vesta_tests::player::TestClient;

use crate::fixtures::to_xml;

/// A client configuration that allows every SASL mechanism, including PLAIN.
pub fn user_config(access: &Endpoints, name: &str, password: &str) -> Config {
    Config {
        password: password.into(),
        mechanisms: Mechanism::ALL.to_vec(),
        ..access.client_config(&format!("{name}@{DOMAIN}"), 0)
    }
}

pub fn user_agent(id: &str) -> UserAgent {
    UserAgent { id: id.into(), software: "Tester".into(), device: "Phone".into() }
}

/// Tries to log in. Returns the SASL mechanism on success, or the error condition on failure.
pub async fn login_outcome(config: &Config) -> String {
    match Box::pin(Stream::connect(config)).await {
        Ok((stream, _)) => stream.mechanism().into(),
        Err(Error::Negotiation(Failure::Authentication(failure))) => failure.condition.name().into(),
        Err(error) => error.to_string(),
    }
}

pub fn offered_mechanisms(features: &Element) -> Vec<String> {
    features.child(ns::SASL, "mechanisms").into_iter().flat_map(Element::children).map(Element::text).collect()
}

pub async fn assert_closed_with(player: &mut TestClient, reason: &str) {
    let last = player.receive_until_closed().await.pop().map(|error| to_xml(&error)).unwrap_or_default();
    assert!(last.contains("not-authorized") && last.contains(reason), "{last}");
}
