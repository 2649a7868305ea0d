//! Places one order and follows it until its certificate is stored (RFC 8555 §7.4). Each step can be repeated after a
//! transient error.

use std::time::Duration;

use instant_acme::{
    AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType, Identifier, NewOrder, Order,
    OrderStatus,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use vesta_common::backoff::Backoff;
use x509_parser::time::ASN1Time;

use super::account::AccountSource;
use super::certificate::Certificate;
use super::error::Error;
use super::keys::{CHAIN_KEY_SEPARATOR, challenge_key};
use super::schedule::Failure;
use super::server::Server;
use crate::config::acme::AcmeConfig;
use crate::state::shared_state::SharedState;
use crate::tls::names::server_name;

const ORDER_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(250);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(8);
/// A longer pause between polls could outlast the order, and lose its certificate.
const POLL_RETRY_AFTER_MAX: Duration = Duration::from_secs(120);
const TRANSIENT_ERRORS_MAX: u32 = 20;

/// The state of one attempt to obtain a certificate.
struct Attempt<'a> {
    name: &'a str,
    config: &'a AcmeConfig,
    state: SharedState<'a>,
    server: &'a Server,
    /// The shared-state keys of the published challenge responses.
    challenge_keys: Vec<String>,
    /// The challenges that the CA has been asked to validate.
    answered_urls: Vec<String>,
}

/// Orders and stores a certificate for `name`. `replaces` identifies the certificate that is being renewed.
pub(super) async fn order_certificate(
    name: &str,
    replaces: Option<CertificateIdentifier<'static>>,
    config: &AcmeConfig,
    state: SharedState<'_>,
) -> Result<Certificate, Failure> {
    let failure = |error: Error| Failure { cause: error.to_notice(), is_outage: error.is_outage(), retry_after: None };
    let server = Server::new(config).map_err(failure)?;
    let mut attempt =
        Attempt { name, config, state, server: &server, challenge_keys: Vec::new(), answered_urls: Vec::new() };
    let outcome = tokio::time::timeout(ORDER_TIMEOUT, Box::pin(attempt.run(replaces))).await;
    attempt.remove_challenge_responses().await;
    outcome.unwrap_or(Err(Error::TimedOut)).map_err(|error| Failure {
        // An outage does not count against the rate limit. But once a challenge response is published, the CA may have
        // begun to validate, and may count the failure against the name.
        is_outage: error.is_outage() && attempt.challenge_keys.is_empty(),
        retry_after: server.retry_after(),
        ..failure(error)
    })
}

impl Attempt<'_> {
    /// Places the order, and polls it until the certificate is stored or an error ends the attempt.
    async fn run(&mut self, replaces: Option<CertificateIdentifier<'static>>) -> Result<Certificate, Error> {
        let mut order = Box::pin(self.place_order(replaces)).await?;
        let key = KeyPair::generate()?;
        let mut backoff = Backoff::new(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
        let mut errors = 0;
        loop {
            match Box::pin(self.advance(&mut order, &key)).await {
                Ok(Some(certificate)) => return Ok(certificate),
                Ok(None) => {}
                Err(error) => {
                    errors += 1;
                    let is_transient =
                        error.is("badNonce") || (error.is_outage() && order.state().status != OrderStatus::Invalid);
                    if !is_transient || errors > TRANSIENT_ERRORS_MAX || self.is_retry_after_too_long() {
                        return Err(error);
                    }
                }
            }
            let pause = self.server.retry_after().unwrap_or(backoff.next_delay());
            tokio::time::sleep(pause.clamp(POLL_INTERVAL_MIN, POLL_RETRY_AFTER_MAX)).await;
        }
    }

    /// Removes the published challenge responses from the shared state, by storing empty values.
    async fn remove_challenge_responses(&self) {
        let name = self.name;
        for key in &self.challenge_keys {
            if let Err(error) = self.state.put(key, "").await {
                tracing::warn!(name, %error, "cannot remove the response to an ACME challenge");
            }
        }
    }

    /// Whether the CA has asked for a longer pause than an order can afford.
    fn is_retry_after_too_long(&self) -> bool {
        self.server.retry_after() > Some(POLL_RETRY_AFTER_MAX)
    }

    /// Whether `error` is a rate limit, or an outage for which the CA has named a time to retry.
    fn is_told_to_wait(&self, error: &Error) -> bool {
        error.is("rateLimited") || (self.server.retry_after().is_some() && error.is_outage())
    }

    fn identifier(&self) -> Identifier {
        match self.subject().parse() {
            Ok(address) => Identifier::Ip(address),
            Err(_) => Identifier::Dns(self.subject()),
        }
    }

    /// The name in ASCII, or an IP address without brackets.
    fn subject(&self) -> String {
        server_name(self.name).trim_matches(['[', ']']).to_owned()
    }

    /// Creates the order. It is repeated after a bad nonce, with a new account if the CA has dropped the old one, and
    /// without `replaces` if the CA refuses that.
    async fn place_order(&self, mut replaces: Option<CertificateIdentifier<'static>>) -> Result<Order, Error> {
        let identifiers = [self.identifier()];
        let mut accounts =
            AccountSource { config: self.config, state: self.state, server: self.server, rejected_key: None };
        for _ in 0..TRANSIENT_ERRORS_MAX {
            let account = match accounts.get().await {
                Err(error) if error.is("badNonce") => continue,
                account => account?,
            };
            let mut request = NewOrder::new(&identifiers);
            if let Some(id) = replaces.clone() {
                request = request.replaces(id);
            }
            if let Some(profile) = &self.config.profile {
                if !account.profiles().any(|offered| offered.name == profile) {
                    return Err(Error::Other(format!("the CA has no profile {profile}; correct acme.profile")));
                }
                request = request.profile(profile);
            }
            let error = match account.new_order(&request).await {
                Ok(order) => return Ok(order),
                Err(error) => Error::from(error),
            };
            if error.is("badNonce") {
                continue;
            }
            if error.is_account_gone() && accounts.rejected_key.is_none() {
                tracing::warn!(%error, "the CA no longer accepts the ACME account; registering another");
                accounts.rejected_key = Some(account.key_thumbprint().into());
                continue;
            }
            // CAs refuse `replaces` with various errors: unsupported, already replaced, another account's, or unknown.
            let may_have_refused_replaces = replaces.is_some() && !matches!(error, Error::Unreachable(_));
            if self.is_told_to_wait(&error) || !may_have_refused_replaces {
                return Err(error);
            }
            tracing::debug!(name = self.name, %error, "ordering again without naming the previous certificate");
            replaces = None;
        }
        Err(Error::Unreachable("it rejects every nonce".into()))
    }

    /// Takes the next step. Returns the certificate once it is stored.
    async fn advance(&mut self, order: &mut Order, key: &KeyPair) -> Result<Option<Certificate>, Error> {
        match order.refresh().await?.status {
            OrderStatus::Pending => self.answer_challenges(order).await?,
            OrderStatus::Ready => {
                let mut parameters = CertificateParams::new([self.subject()])?;
                // This removes `rcgen`'s default common name, which is not among the order's identifiers.
                parameters.distinguished_name = DistinguishedName::new();
                let request = parameters.serialize_request(key)?;
                order.finalize_csr(request.der()).await?;
            }
            OrderStatus::Processing => {}
            OrderStatus::Valid => {
                let chain = order.certificate().await?.unwrap_or_default();
                let certificate = self.store(&chain, key).await?;
                return Ok(Some(certificate));
            }
            OrderStatus::Invalid => return Err(find_cause(order).await?),
        }
        Ok(None)
    }

    /// Answers the HTTP-01 challenges of the pending authorizations. The CA may have reused valid ones.
    async fn answer_challenges(&mut self, order: &mut Order) -> Result<(), Error> {
        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            if authorization.status != AuthorizationStatus::Pending {
                continue;
            }
            let mut challenge = authorization
                .challenge(ChallengeType::Http01)
                .ok_or_else(|| Error::Other("the CA does not offer the HTTP-01 challenge for this name".into()))?;
            let key = challenge_key(&challenge.token);
            if !self.challenge_keys.contains(&key) {
                self.state.put(&key, challenge.key_authorization().as_str()).await?;
                self.challenge_keys.push(key);
            }
            // Some CAs show a challenge as pending during its validation.
            if challenge.status == ChallengeStatus::Pending && !self.answered_urls.contains(&challenge.url) {
                challenge.set_ready().await?;
                self.answered_urls.push(challenge.url.clone());
            }
        }
        Ok(())
    }

    /// Checks the chain that the CA has issued, and writes it to the shared state together with its private key.
    async fn store(&self, chain: &str, key: &KeyPair) -> Result<Certificate, Error> {
        let certificate =
            Certificate::parse(chain).ok_or_else(|| Error::Other("the CA has sent no certificate".into()))?;
        if certificate.validity.end <= ASN1Time::now().timestamp() {
            return Err(Error::Other("the new certificate has expired already; check this machine's clock".into()));
        }
        // A CA may answer with an earlier order, which another key has finalized.
        if certificate.public_key != key.public_key_raw() {
            return Err(Error::Other("the CA has sent a certificate for another key".into()));
        }
        let value = format!("{chain}{CHAIN_KEY_SEPARATOR}{}", key.serialize_pem());
        self.state.put(&self.config.shared_state_key("certificate", self.name), &value).await?;
        Ok(certificate)
    }
}

/// Finds out why an order is invalid. `Ok` holds that cause, and `Err` means that the CA could not be asked. A
/// challenge's error is preferred, because it is more specific than the order's.
async fn find_cause(order: &mut Order) -> Result<Error, Error> {
    let mut problem = order.state().error.clone();
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await.transpose()? {
        problem = authorization.challenges.iter().find_map(|it| it.error.clone()).or(problem);
    }
    Ok(problem.map_or_else(|| Error::Other("the validation failed".into()), Error::Problem))
}
