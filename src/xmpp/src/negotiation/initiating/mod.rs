//! Stream negotiation for the initiating entity, which is the client.
//!
//! ```text
//! header → features → STARTTLS → header → features → SASL → header → features → bind → established
//!                                                                             ↘    ↑ refused
//!                                                                               resume → resumed
//! ```

mod authentication;

use bytes::Bytes;

use self::authentication::Login;
pub use self::authentication::{Options, SavedToken};
use super::header::{Header, random_token, version_is_supported};
use crate::jid::prepare_domain;
use crate::payload::bind;
use crate::sasl::client::ClientError;
use crate::sasl::scram::SaltedPassword;
use crate::sasl::{ChannelBindings, Mechanism, SaslFailure};
use crate::scan::{Item, StreamHeader};
use crate::stream_management::{Command, Failed, ServerElement};
use crate::{BareJid, Element, Envelope, FullJid, IqType, Secret, StanzaError, StanzaType, StreamError, ns};

/// The account, credentials and security requirements of a login.
#[derive(Clone, Debug)]
pub struct Config {
    /// The account: localpart and domain.
    pub account: BareJid,
    /// The account's password, as the user typed it.
    pub password: Secret,
    /// The resource to ask for; `None` leaves it to the server.
    pub resource: Option<String>,
    /// Whether TLS is required (T7). Turn it off only for development.
    pub require_tls: bool,
    /// The allowed mechanisms. The strongest one that the server offers is used. A client that remembers its previous
    /// mechanism can pin it here (XEP-0474 §7). PLAIN is only ever used over TLS.
    pub mechanisms: Vec<Mechanism>,
}

impl Config {
    /// Creates the usual configuration: TLS required, any mechanism except PLAIN, and a resource chosen by the server.
    pub fn new(account: BareJid, password: Secret) -> Self {
        let mechanisms = Mechanism::ALL_SCRAM.to_vec();
        Self { account, password, resource: None, require_tls: true, mechanisms }
    }
}

/// An input to the state machine.
#[derive(Debug)]
pub enum Event {
    /// The plaintext connection is established.
    Connected,
    /// The TLS handshake requested by [`Action::StartTls`] has completed, and the certificate is valid for the domain.
    /// With direct TLS, this is the first event and replaces [`Event::Connected`].
    TlsEstablished(ChannelBindings),
    /// The scanner yielded an item.
    Item(Item),
}

/// An action for the driver, the caller that owns the socket, to perform. Actions must be performed in order.
#[derive(Debug)]
pub enum Action {
    /// Write these bytes.
    Send(Bytes),
    /// Check that no input is pending (T6), perform the TLS handshake as client, create a new scanner, and report
    /// [`Event::TlsEstablished`].
    StartTls,
    /// Create a new scanner for the restarted stream. Keep the input that follows the current item.
    Restart,
    /// The stream is established, and negotiation is complete.
    Established {
        /// The address that the server has bound.
        jid: FullJid,
        /// The features of the authenticated stream.
        features: Element,
    },
    /// The earlier stream was resumed (XEP-0198 §5) with its bound address, and negotiation is complete.
    Resumed {
        /// How many of our stanzas on the earlier stream the server has handled.
        handled: u32,
        /// The features of the authenticated stream. There are none after SASL2.
        features: Element,
    },
    /// Resumption failed. A resource is bound instead, and [`Action::Established`] will follow.
    NotResumed(Failed),
    /// Negotiation has failed. Send the stream's end tag if anything was sent, and close the connection.
    Fail(Failure),
}

/// An earlier stream to resume (XEP-0198 §5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumption {
    /// The stream's resumption id.
    pub previous: String,
    /// How many stanzas we received on the stream.
    pub handled: u32,
}

/// Why negotiation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The server offers no TLS, but [`Config::require_tls`] is set.
    #[error("the server offers no TLS")]
    TlsNotOffered,
    /// The server offered TLS and then refused.
    #[error("the server refused to start TLS")]
    TlsRefused,
    /// None of the offered mechanisms is allowed. Contains their names.
    #[error("the server offers no mechanism that can be used here, only: {0}")]
    NoMechanism(String),
    /// The password is empty or contains a forbidden character.
    #[error("the password is empty or holds a character that is not allowed")]
    Password,
    /// The server refused the credentials.
    #[error(transparent)]
    Authentication(#[from] SaslFailure),
    /// The server's challenge is malformed, or its parameters are weaker than a legitimate server's.
    #[error(transparent)]
    Challenge(ClientError),
    /// The server could not prove that it knows the account's credentials, so it is not the server that it claims to
    /// be.
    #[error("the server's authentication proof is missing or invalid")]
    ServerNotAuthentic,
    /// The server refused to bind a resource.
    #[error("no resource was bound: {0}")]
    Bind(StanzaError),
    /// The server ended the stream with an error.
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// The server ended the stream.
    #[error("the server closed the stream")]
    Closed,
    /// The server violated RFC 6120.
    #[error("the server violated the protocol: {0}")]
    Protocol(&'static str),
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::NotAuthentic => Failure::ServerNotAuthentic,
            error => Failure::Challenge(error),
        }
    }
}

/// The client's state machine for stream negotiation.
#[derive(Debug)]
pub struct Initiating {
    config: Config,
    /// The stream to resume instead of binding a new session. Cleared once resumption has been attempted.
    resumption: Option<Resumption>,
    /// The salted password, derived during this login or an earlier one.
    salted_password: Option<SaltedPassword>,
    /// The channel bindings. `None` on a plaintext connection.
    channel_bindings: Option<ChannelBindings>,
    options: Options,
    /// The name of the last SASL mechanism that was tried. Empty before the first attempt.
    mechanism: &'static str,
    /// A FAST login that was pipelined with the stream header, before the server's features arrived.
    pipelined_login: Option<Box<Login>>,
    /// The server's features, kept to choose another mechanism if `pipelined_login` is refused.
    unauthenticated_features: Option<Element>,
    state: State,
}

#[derive(Debug)]
enum State {
    /// Waits for the connection.
    Start,
    /// Waits for the server's header.
    AwaitingHeader(Phase),
    /// Waits for the stream's features.
    AwaitingFeatures(Phase),
    /// Waits for `<proceed/>` to start TLS.
    AwaitingProceed,
    /// Waits for the end of the TLS handshake.
    TlsHandshake,
    /// Waits for the server's next SASL message.
    Authenticating(Box<Login>),
    /// Waits for the features that follow Bind 2.
    Bound(FullJid),
    /// Waits for the response to `<resume/>`.
    Resuming { features: Element },
    /// Waits for a resource to be bound by the IQ with this id.
    Binding { id: String, features: Element },
    /// Negotiation has succeeded or failed.
    Finished,
}

/// Whether a stream was opened before or after authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Unauthenticated,
    Authenticated,
}

impl Initiating {
    /// Creates a state machine that waits for [`Event::Connected`] or [`Event::TlsEstablished`].
    pub fn new(config: Config) -> Self {
        Self {
            config,
            resumption: None,
            salted_password: None,
            channel_bindings: None,
            options: Options::default(),
            mechanism: "",
            pipelined_login: None,
            unauthenticated_features: None,
            state: State::Start,
        }
    }

    /// Sets the login options other than the password.
    #[must_use]
    pub fn with_options(self, options: Options) -> Self {
        Self { options, ..self }
    }

    /// The FAST token for the next login: a newly issued one, else the configured one. `None` if the server refused the
    /// configured one.
    pub fn token(&self) -> Option<&SavedToken> {
        self.options.token.as_ref()
    }

    /// The name of the last mechanism that was tried.
    pub fn mechanism(&self) -> &'static str {
        self.mechanism
    }

    /// Tries to resume an earlier stream before binding a resource.
    #[must_use]
    pub fn with_resumption(mut self, resumption: Option<Resumption>) -> Self {
        self.resumption = resumption;
        self
    }

    /// Reuses the salted password from an earlier login with the same password ([`Initiating::salted_password`]).
    #[must_use]
    pub fn with_salted_password(mut self, salted: Option<SaltedPassword>) -> Self {
        self.salted_password = salted;
        self
    }

    /// The salted password, for reuse in later logins. Available after successful authentication.
    pub fn salted_password(&self) -> Option<&SaltedPassword> {
        self.salted_password.as_ref()
    }

    /// Handles one event. `random` fills a slice with unpredictable bytes. The first SCRAM login spends milliseconds of
    /// CPU time on PBKDF2.
    pub fn handle(&mut self, event: Event, random: &mut dyn FnMut(&mut [u8])) -> Vec<Action> {
        let state = std::mem::replace(&mut self.state, State::Finished);
        if matches!(state, State::Finished) {
            return Vec::new();
        }
        match self.step(state, event, random) {
            Ok((state, actions)) => {
                self.state = state;
                actions
            }
            Err(failure) => vec![Action::Fail(failure)],
        }
    }

    fn step(&mut self, state: State, event: Event, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        match (state, event) {
            (State::Start, Event::Connected) => self.send_header(Phase::Unauthenticated),
            (State::Start | State::TlsHandshake, Event::TlsEstablished(bindings)) => self.on_tls_established(bindings),
            (state, Event::Item(item)) => self.on_item(state, item, random),
            _ => Err(Failure::Protocol("an event out of order")),
        }
    }

    /// Opens a stream over TLS. With a saved FAST token, the login follows the header at once, to save a round trip.
    fn on_tls_established(&mut self, bindings: ChannelBindings) -> StepResult {
        self.channel_bindings = Some(bindings);
        let (state, mut actions) = self.send_header(Phase::Unauthenticated)?;
        if let Some((login, element)) = self.build_token_login() {
            self.mechanism = self.options.token.as_ref().map_or("", |saved| saved.mechanism.name());
            self.pipelined_login = Some(login);
            actions.push(send_action(element));
        }
        Ok((state, actions))
    }

    /// Passes the server's next item to the handler of the current state.
    fn on_item(&mut self, state: State, item: Item, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        match (state, item) {
            (_, Item::Close) => Err(Failure::Closed),
            (_, Item::Element(element)) if element.is(ns::STREAM, "error") => {
                Err(StreamError::from_element(&element).into())
            }
            (State::AwaitingHeader(phase), Item::Open(header)) => {
                self.check_header(&header)?;
                Ok((State::AwaitingFeatures(phase), Vec::new()))
            }
            (State::AwaitingFeatures(phase), Item::Element(features)) if features.is(ns::STREAM, "features") => {
                match phase {
                    Phase::Unauthenticated => self.start_tls_or_authenticate(&features, random),
                    Phase::Authenticated => self.resume_or_bind(features, random),
                }
            }
            (State::AwaitingProceed, Item::Element(element)) if element.is(ns::TLS, "proceed") => {
                Ok((State::TlsHandshake, vec![Action::StartTls]))
            }
            (State::AwaitingProceed, Item::Element(element)) if element.is(ns::TLS, "failure") => {
                Err(Failure::TlsRefused)
            }
            (State::Authenticating(login), Item::Element(element)) => self.continue_login(login, &element, random),
            (State::Bound(jid), Item::Element(features)) if features.is(ns::STREAM, "features") => {
                Ok((State::Finished, vec![Action::Established { jid, features }]))
            }
            (State::Resuming { features }, Item::Element(element)) => {
                self.on_resume_response(features, &element, random)
            }
            (State::Binding { id, features }, Item::Stanza(stanza)) if stanza.id.as_deref() == Some(&*id) => {
                on_bind_response(&stanza, features)
            }
            _ => Err(Failure::Protocol("an element out of order")),
        }
    }

    /// Sends a stream header. It names the account only over TLS (RFC 6120 §4.7.1).
    fn send_header(&self, phase: Phase) -> StepResult {
        let has_tls = self.channel_bindings.is_some();
        let names_account = has_tls && self.config.account.local().is_some() && !self.options.anonymous;
        let from = if names_account { Some(self.config.account.as_str()) } else { None };
        let mut out = Vec::with_capacity(256);
        Header { from, to: Some(self.config.account.domain()), id: None }.write(&mut out);
        Ok((State::AwaitingHeader(phase), vec![Action::Send(out.into())]))
    }

    fn check_header(&self, header: &StreamHeader) -> Result<(), Failure> {
        if header.content_namespace != ns::CLIENT {
            return Err(Failure::Protocol("the stream has the wrong content namespace"));
        }
        if !version_is_supported(header.version.as_deref()) {
            return Err(Failure::Protocol("the stream's version is older than 1.0"));
        }
        match header.from.as_deref().map(prepare_domain) {
            Some(Ok(domain)) if *domain != *self.config.account.domain() => {
                Err(Failure::Protocol("the stream is from a different domain"))
            }
            Some(Err(_)) => Err(Failure::Protocol("the stream's domain is malformed")),
            Some(Ok(_)) | None => Ok(()),
        }
    }

    /// Starts TLS whenever it is offered. Continues without TLS only if the configuration allows that (T7).
    fn start_tls_or_authenticate(&mut self, features: &Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        if let Some(login) = self.pipelined_login.take() {
            if features.child(ns::SASL2, "authentication").is_none() {
                // The server no longer offers SASL2, so it will end this stream. Drop the token, so that the next
                // stream logs in without it.
                self.options.token = None;
                return Err(Failure::Closed);
            }
            self.unauthenticated_features = Some(features.clone());
            return Ok((State::Authenticating(login), Vec::new()));
        }
        let has_tls = self.channel_bindings.is_some();
        if has_tls {
            return self.authenticate(features, random);
        }
        if features.child(ns::TLS, "starttls").is_some() {
            return Ok((State::AwaitingProceed, vec![send_action(Element::new(ns::TLS, "starttls"))]));
        }
        if self.config.require_tls {
            return Err(Failure::TlsNotOffered);
        }
        self.authenticate(features, random)
    }

    /// Resumes the earlier stream if there is one and the server supports that. Otherwise binds a resource.
    fn resume_or_bind(&mut self, features: Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        let offers_resumption = features.child(ns::STREAM_MANAGEMENT, "sm").is_some();
        match self.resumption.take() {
            Some(Resumption { previous, handled }) if offers_resumption => {
                let resume = Command::Resume { previous, handled }.to_element();
                Ok((State::Resuming { features }, vec![send_action(resume)]))
            }
            // The server does not offer stream management, which counts as a refusal.
            Some(_) => self.bind_after_refusal(Failed { condition: None, handled: None }, features, random),
            None => self.bind(features, random),
        }
    }

    /// Handles the response to `<resume/>`. After a refusal, a resource can be bound on the same stream (XEP-0198 §5).
    fn on_resume_response(
        &self,
        features: Element,
        element: &Element,
        random: &mut dyn FnMut(&mut [u8]),
    ) -> StepResult {
        match ServerElement::read(element) {
            Ok(Some(ServerElement::Resumed { handled })) => {
                Ok((State::Finished, vec![Action::Resumed { handled, features }]))
            }
            Ok(Some(ServerElement::Failed(failed))) => self.bind_after_refusal(failed, features, random),
            _ => Err(Failure::Protocol("the resumption response is malformed")),
        }
    }

    /// Reports that the earlier stream was not resumed, and binds a resource instead.
    fn bind_after_refusal(&self, refusal: Failed, features: Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        let (state, mut actions) = self.bind(features, random)?;
        actions.insert(0, Action::NotResumed(refusal));
        Ok((state, actions))
    }

    /// Sends the request to bind a resource (RFC 6120 §7).
    fn bind(&self, features: Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        if features.child(ns::BIND, "bind").is_none() {
            return Err(Failure::Protocol("the server does not offer to bind a resource"));
        }
        let id = random_token(random);
        let request = bind::Request { resource: self.config.resource.clone() };
        let mut out = Vec::with_capacity(256);
        Envelope::iq(IqType::Set, &id, Some(&request.to_element())).write(&mut out, None);
        Ok((State::Binding { id, features }, vec![Action::Send(out.into())]))
    }
}

/// The next state and the actions for the driver, or the failure that ends negotiation.
type StepResult = Result<(State, Vec<Action>), Failure>;

/// Handles the IQ that answers the request to bind a resource.
fn on_bind_response(answer: &Envelope, features: Element) -> StepResult {
    let malformed = |_| Failure::Protocol("the resource binding response is malformed");
    let iq = answer.to_element().map_err(|_| Failure::Protocol("the resource binding response is not valid XML"))?;
    match answer.kind {
        StanzaType::Iq(IqType::Result) => {
            let bind = iq.child(ns::BIND, "bind").ok_or(Failure::Protocol("no resource was bound"))?;
            let jid = bind::BindResult::parse(bind).map_err(malformed)?.jid;
            Ok((State::Finished, vec![Action::Established { jid, features }]))
        }
        StanzaType::Iq(IqType::Error) => {
            let error = iq.child(ns::CLIENT, "error").map(StanzaError::from_element);
            Err(error.map_or(Failure::Protocol("an error without a condition"), Failure::Bind))
        }
        _ => Err(Failure::Protocol("an element out of order")),
    }
}

fn send_action(element: Element) -> Action {
    Action::Send(element.to_bytes(ns::CLIENT))
}
