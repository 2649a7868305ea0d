//! Stream negotiation for the receiving entity, which is the server.
//!
//! ```text
//! header → features(starttls) → TLS → header → features(mechanisms) → SASL → header → features(bind) → bound
//! ```
//!
//! Direct TLS skips the first step. With SASL2 (XEP-0388), one exchange authenticates and binds or resumes. Any element
//! out of this order ends the stream with `not-authorized` (RFC 6120 §4.9.3.12). No stanza is processed before a
//! resource is bound, except for in-band registration if it is offered.

mod authentication;
mod failures;
mod features;
mod inline;
mod policy;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use self::authentication::Login;
use self::failures::Failures;
pub use self::failures::{FailureCause, LoginFailure};
use self::inline::PendingSuccess;
#[allow(deprecated)]
pub use self::policy::Channel;
pub use self::policy::{LoginPolicy, TlsProperties};
use super::header::{Header, random_token, version_is_supported};
use crate::jid::{prepare_domain, prepare_resource};
use crate::payload::bind;
use crate::sasl::login::{Attempt, Verdict};
use crate::sasl::server::account_jid;
use crate::sasl::{ChannelBindings, CredentialAnswer, CredentialQuery, gssapi};
use crate::scan::{Item, StreamHeader};
use crate::stanza_error::Condition;
use crate::stream_error::StreamCondition;
use crate::stream_management::{self, Command, Refusal};
use crate::{BareJid, Element, Envelope, FullJid, IqType, Jid, StanzaError, StanzaType, StreamError, ns};

/// The namespace of XEP-0078.
const OBSOLETE_LOGIN: &str = "jabber:iq:auth";

/// An input to the state machine.
#[derive(Debug)]
pub enum Event {
    /// The scanner yielded an item.
    Item(Item),
    /// The TLS handshake requested by [`Action::StartTls`] has completed, or the connection uses direct TLS.
    TlsEstablished(ChannelBindings),
    /// The answer to [`Action::Ask`]. With [`Receiving::step`], use [`Input::Verdict`].
    Answered(CredentialAnswer),
    /// The outcome of [`Action::Bind`].
    Bound(Result<FullJid, StanzaError>),
    /// The outcome of [`Action::Resume`].
    Resumed(Result<Resumed, Refusal>),
    /// The outcome of [`Action::Register`]: a stanza to send.
    Registered(Envelope),
    /// The driver must end the stream because of a scanner error, an exceeded limit, a timeout or a shutdown. Yields
    /// [`Action::Fail`], preceded by our header if none has been sent. Yields nothing between [`Action::StartTls`] and
    /// the end of the handshake, when there is no stream to carry the error (RFC 6120 §5.4.3.2). Always close the
    /// connection afterwards.
    Failed(StreamError),
}

/// A resumed stream (XEP-0198 §5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumed {
    /// The stream's bound address.
    pub jid: FullJid,
    /// How many of the client's stanzas were handled.
    pub handled: u32,
}

/// An action for the driver, the caller that owns the socket, to perform. Actions must be performed in order.
#[derive(Debug)]
pub enum Action {
    /// Write these bytes.
    Send(Bytes),
    /// Flush the output, check that no input is pending (T6), perform the TLS handshake as server, create a new
    /// scanner, and report [`Event::TlsEstablished`].
    StartTls,
    /// Create a new scanner for the restarted stream. Keep the input that follows the current item.
    Restart,
    /// [`Receiving::step`] yields [`Output::Verify`] in place of this.
    ///
    /// Look up the salt or check the credentials that the [`CredentialQuery`] names, then report
    /// [`Event::Answered`]. Do not pass in items meanwhile.
    Ask(CredentialQuery),
    /// Bind a resource, then report [`Event::Bound`]. Do not pass in items meanwhile.
    Bind {
        /// The authenticated account.
        account: BareJid,
        /// The requested resource, prepared. `None` lets the server choose.
        resource: Option<String>,
    },
    /// Resume an earlier stream, then report [`Event::Resumed`]. Do not pass in items meanwhile.
    Resume {
        /// The authenticated account.
        account: BareJid,
        /// The earlier stream's resumption id, as given by the client.
        previous: String,
        /// How many stanzas the client claims to have received on the earlier stream.
        handled: u32,
    },
    /// Answer this XEP-0077 IQ, sent before authentication, then report [`Event::Registered`].
    Register(Envelope),
    /// The stream is established, and negotiation is complete. An earlier action has sent the result of binding or
    /// resuming.
    Established(FullJid),
    /// Send this error and the stream's end tag, then close the connection. Our stream header has already been sent.
    Fail(StreamError),
    /// The peer ended its stream: send the end tag and close.
    Close,
}

/// An input to [`Receiving::step`].
#[derive(Debug)]
#[non_exhaustive]
pub enum Input {
    /// An event of the stream or its transport.
    Event(Event),
    /// The answer to [`Output::Verify`].
    Verdict(Verdict),
    /// The outcome of [`Output::Bind`]: the bound JID, and the responses to the requests inside the Bind 2 `<bind/>`.
    Bound(Result<(FullJid, Vec<Element>), StanzaError>),
    /// The answer to the message from [`Receiving::take_gssapi_message`].
    Gssapi(gssapi::Step),
}

/// A request from [`Receiving::step`] to the driver.
#[derive(Debug)]
pub enum Output {
    /// An action on the stream or its transport.
    Action(Action),
    /// Verify a login, then report [`Input::Verdict`].
    Verify(Box<Attempt>),
    /// Bind a resource and enable features (XEP-0386), then report [`Input::Bound`].
    Bind {
        /// The authenticated account.
        account: BareJid,
        /// The resource, prepared.
        resource: String,
        /// The requests to enable features, which the client sent inside `<bind/>`.
        requests: Vec<Element>,
    },
}

impl From<Action> for Output {
    fn from(action: Action) -> Self {
        Output::Action(action)
    }
}

/// The hosts, features and limits that the server offers.
#[derive(Clone, Debug)]
pub struct Offer {
    /// The virtual hosts served.
    pub hosts: Vec<String>,
    /// Whether STARTTLS is offered on a plaintext connection.
    pub starttls: bool,
    /// Whether SASL is offered only over TLS. Turn it off only for development.
    pub require_tls: bool,
    /// Whether in-band registration is offered (XEP-0077).
    pub registration: bool,
    /// XEP-0478: the maximum stanza size in bytes, before and after authentication.
    pub stanza_bytes: (usize, usize),
    /// XEP-0478: the idle timeout of an authenticated stream, in seconds. Not advertised if `None`.
    pub idle_seconds: Option<u32>,
    /// Rejected credentials after which the stream is closed (RFC 6120 §6.4.5: at least two). Other failures have a
    /// limit of their own.
    pub attempts_max: u32,
    /// The modules' stream features, as serialized XML. They are advertised after authentication.
    pub features: Bytes,
}

/// The features and login policy that one virtual host adds to the listener's [`Offer`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct HostOffer {
    /// Features advertised after authentication, as XML. They follow [`Offer::features`].
    pub features: Bytes,
    /// Whether an account can be registered with an invitation (XEP-0445). Needs [`Offer::registration`].
    pub invitations: bool,
    /// The host's rules for logins.
    pub login: LoginPolicy,
}

/// The server's state machine for stream negotiation.
#[derive(Debug)]
pub struct Receiving {
    offer: Arc<Offer>,
    /// The virtual hosts' additions to `offer`, by domain.
    host_offers: Option<Arc<BTreeMap<String, HostOffer>>>,
    /// The virtual host of the first header. Every later header must name the same host (T22).
    host: Option<BareJid>,
    /// The channel bindings. `None` on a plaintext connection.
    channel_bindings: Option<ChannelBindings>,
    tls_properties: TlsProperties,
    allows_sasl2: bool,
    /// The hash functions whose SCRAM mechanisms are left out of the offer.
    unusable_hashes: Vec<crate::sasl::Hash>,
    /// The name of the last SASL mechanism that the client has tried.
    mechanism: &'static str,
    /// The public id of the authenticated client's installation.
    device: Option<String>,
    /// The random end of a Bind 2 resource, used if `device` is `None`.
    resource_suffix: String,
    failures: Failures,
    state: State,
}

#[derive(Debug)]
enum State {
    /// Waits for the peer's header; no header of ours has been sent on this stream.
    AwaitingHeader { account: Option<BareJid> },
    /// Waits for STARTTLS, SASL or registration.
    Unauthenticated,
    /// Waits for the end of the TLS handshake.
    TlsHandshake,
    /// Waits for the client's next SASL message.
    AwaitingSaslResponse(Box<Login>),
    /// Waits for the driver to take a GSSAPI message and to answer it.
    AwaitingGssapiStep(Box<Login>, Option<gssapi::Message>),
    /// Waits for the driver to verify the credentials.
    Verifying(Box<Login>),
    /// Waits for a step between SASL2's authentication and its `<success/>`.
    ProcessingInlineRequests(Box<PendingSuccess>),
    /// Waits for the driver to answer a registration request.
    Registering,
    /// Waits for the request to bind a resource.
    Authenticated { account: BareJid },
    /// Waits for a resource to be bound for this IQ.
    Binding { account: BareJid, request: Envelope },
    /// Waits for an earlier stream to be resumed.
    Resuming { account: BareJid, previous_id: String },
    /// The stream is established, has failed or is closed.
    Finished,
}

impl Receiving {
    /// Creates the state machine for a new plaintext connection. With direct TLS, pass [`Event::TlsEstablished`] first.
    pub fn new(offer: Arc<Offer>) -> Self {
        Self {
            offer,
            host_offers: None,
            host: None,
            channel_bindings: None,
            tls_properties: TlsProperties::default(),
            allows_sasl2: true,
            unusable_hashes: Vec::new(),
            mechanism: "",
            device: None,
            resource_suffix: String::new(),
            failures: Failures::default(),
            state: State::AwaitingHeader { account: None },
        }
    }

    /// Sets the virtual hosts' offers, keyed by domain.
    #[must_use]
    pub fn with_host_offers(self, offers: Arc<BTreeMap<String, HostOffer>>) -> Self {
        Self { host_offers: Some(offers), ..self }
    }

    fn host_offer(&self) -> Option<&HostOffer> {
        self.host_offers.as_ref()?.get(self.host.as_ref()?.as_str())
    }

    fn accepts_invitations(&self) -> bool {
        self.host_offer().is_some_and(|offer| offer.invitations)
    }

    /// The virtual host that the client has addressed.
    pub fn host(&self) -> Option<&BareJid> {
        self.host.as_ref()
    }

    /// The login policy of the virtual host that the client has addressed.
    pub fn policy(&self) -> &LoginPolicy {
        self.host_offer().map_or(&policy::DEFAULT_POLICY, |offer| &offer.login)
    }

    /// The account that a stream header names in `from`, if the mechanisms offered on that stream depend on the
    /// account's verifiers.
    pub fn claimed_account(&self, header: &StreamHeader) -> Option<BareJid> {
        let offers_sasl = matches!(self.state, State::AwaitingHeader { account: None });
        let is_secure = self.channel_bindings.is_some() || !self.offer.require_tls;
        if !offers_sasl || !is_secure {
            return None;
        }
        let from = header.from.as_ref()?;
        let account = Jid::parse(from).ok().filter(|jid| jid.local().is_some())?.to_bare();
        let policy = &self.host_offers.as_ref()?.get(account.domain())?.login;
        if policy.scram && policy.partial_verifiers { Some(account) } else { None }
    }

    /// Leaves the SCRAM mechanisms of these hash functions out of the offer. Call it before the stream header is
    /// handled.
    pub fn exclude_scram_hashes(&mut self, unusable: Vec<crate::sasl::Hash>) {
        self.unusable_hashes = unusable;
    }

    /// Keeps SASL2 from being offered on this connection.
    pub fn disable_sasl2(&mut self) {
        self.allows_sasl2 = false;
    }

    /// Describes the TLS connection. Call it before [`Event::TlsEstablished`].
    pub fn set_tls_properties(&mut self, channel: TlsProperties) {
        self.tls_properties = channel;
    }

    /// The last mechanism that the client has tried. Empty before the first attempt.
    pub fn mechanism(&self) -> &'static str {
        self.mechanism
    }

    /// The last refused step of the login. A successful authentication clears it.
    pub fn last_failure(&self) -> Option<&LoginFailure> {
        self.failures.last.as_ref()
    }

    /// The account that the client has named last, in a stream header or in SASL. The client need not own it, and it
    /// need not exist.
    pub fn named_account(&self) -> Option<&BareJid> {
        self.failures.named_account.as_ref()
    }

    /// The [public id](crate::sasl::login::UserAgent::public_id) of the authenticated client, if it has one.
    pub fn device(&self) -> Option<&str> {
        self.device.as_deref()
    }

    /// Handles one input. `random` fills a slice with unpredictable bytes (stream ids, nonces).
    pub fn step(&mut self, input: Input, random: &mut dyn FnMut(&mut [u8])) -> Vec<Output> {
        match (std::mem::replace(&mut self.state, State::Finished), input) {
            (state, Input::Event(event)) => self.on_event(state, event, random),
            (State::AwaitingGssapiStep(login, _), Input::Gssapi(step)) => self.on_gssapi_step(login, step),
            (State::Verifying(login), Input::Verdict(verdict)) => self.on_verdict(login, verdict),
            (State::ProcessingInlineRequests(inline), Input::Verdict(verdict)) => {
                self.on_upgrade_verdict(inline, &verdict)
            }
            (State::ProcessingInlineRequests(inline), Input::Bound(outcome)) => {
                self.on_inline_bind_result(inline, outcome)
            }
            _ => fail_stream(StreamCondition::InternalServerError),
        }
    }

    /// Passes an event to the handler of `state`. A handler that sets no new state leaves the negotiation finished.
    fn on_event(&mut self, state: State, event: Event, random: &mut dyn FnMut(&mut [u8])) -> Vec<Output> {
        match (state, event) {
            (State::Finished | State::TlsHandshake, Event::Failed(_)) | (State::Finished, _) => Vec::new(),
            (State::AwaitingHeader { .. }, Event::Failed(error)) => self.fail_before_header(error, random),
            (_, Event::Failed(error)) => fail_stream(error),
            (_, Event::Item(Item::Close)) => vec![Action::Close.into()],
            // RFC 6120 §4.9.1.1: a stream error is not answered with another one.
            (_, Event::Item(Item::Element(error))) if error.is(ns::STREAM, "error") => vec![Action::Close.into()],
            (State::AwaitingHeader { account }, Event::Item(Item::Open(header))) => {
                self.on_stream_header(&header, account, random)
            }
            (State::Unauthenticated, Event::Item(item)) => self.on_unauthenticated_item(item, random),
            (State::AwaitingSaslResponse(login), Event::Item(item)) => self.on_sasl_response(login, &item),
            (State::ProcessingInlineRequests(inline), Event::Item(item)) => self.continue_task(inline, &item),
            (State::Authenticated { account }, Event::Item(item)) => self.on_bind_or_resume(account, item),
            (State::TlsHandshake, Event::TlsEstablished(bindings)) => self.on_tls_established(bindings),
            (State::AwaitingHeader { account: None }, Event::TlsEstablished(bindings)) => {
                self.on_tls_established(bindings)
            }
            (State::Verifying(login), Event::Answered(answer)) if let Some(account) = login.account.clone() => {
                self.on_verdict(login, Verdict::from_answer(&account, answer))
            }
            (State::Registering, Event::Registered(answer)) => {
                self.state = State::Unauthenticated;
                vec![send_stanza(&answer)]
            }
            (State::Binding { account, request }, Event::Bound(outcome)) => {
                self.on_bind_result(account, &request, outcome)
            }
            (State::Resuming { account, previous_id }, Event::Resumed(outcome)) => {
                self.on_resume_result(account, &previous_id, outcome)
            }
            (State::ProcessingInlineRequests(inline), Event::Resumed(outcome)) => {
                self.on_inline_resume_result(inline, outcome)
            }
            // The driver reported an event that this state does not expect.
            _ => fail_stream(StreamCondition::InternalServerError),
        }
    }

    /// Starts a new stream over TLS. Only the host is kept from the plaintext stream (T6, T22).
    fn on_tls_established(&mut self, bindings: ChannelBindings) -> Vec<Output> {
        self.channel_bindings = Some(bindings);
        self.state = State::AwaitingHeader { account: None };
        Vec::new()
    }

    /// Answers the client's header with our header, followed by the features or by an error (RFC 6120 §4.9.1.2).
    fn on_stream_header(
        &mut self,
        header: &StreamHeader,
        account: Option<BareJid>,
        random: &mut dyn FnMut(&mut [u8]),
    ) -> Vec<Output> {
        // `from` is only a hint (RFC 6120 §4.7.1), even after authentication. sendxmpp always sends `localhost`.
        let peer = header.from.as_deref().and_then(|from| Jid::parse(from).ok());
        if self.failures.named_account.is_none() {
            self.failures.named_account = peer.as_ref().filter(|peer| peer.local().is_some()).map(Jid::to_bare);
        }
        let host = match self.check_header(header) {
            Ok(host) => host,
            Err(error) => return self.fail_before_header(error, random),
        };
        let mut out = Vec::with_capacity(1024);
        let stream_id = random_token(random);
        Header { from: Some(host.as_str()), to: peer.as_ref().map(Jid::as_str), id: Some(&stream_id) }.write(&mut out);
        self.host = Some(host);
        if let Some(bindings) = &self.channel_bindings
            && let Some(reason) = self.policy().refusal_reason(&self.tls_properties, bindings)
        {
            let error = StreamError::new(StreamCondition::PolicyViolation).with_text(reason);
            return vec![send(out), Action::Fail(error).into()];
        }
        self.withhold_unusable_bindings();
        self.send_features(out, account)
    }

    /// Sends our header, which `out` holds, and the stream's features. `account` is `None` before authentication.
    fn send_features(&mut self, mut out: Vec<u8>, account: Option<BareJid>) -> Vec<Output> {
        self.state = match account {
            Some(account) => {
                let is_bound = false;
                let is_managed = false;
                self.write_authenticated_features(&mut out, is_bound, is_managed);
                State::Authenticated { account }
            }
            None => {
                self.write_unauthenticated_features(&mut out);
                State::Unauthenticated
            }
        };
        vec![send(out)]
    }

    /// Stops offering channel binding if the connection lacks `tls-exporter`, as on TLS 1.2, unless the host requires
    /// it. A client that sees a `-PLUS` mechanism may assume the TLS version's default binding type (RFC 5802 §6.1),
    /// and gloox 1.0 does. For TLS 1.2 that is `tls-unique`, which is not implemented.
    fn withhold_unusable_bindings(&mut self) {
        if !self.policy().require_channel_binding
            && let Some(bindings) = &mut self.channel_bindings
            && bindings.tls_exporter.is_none()
        {
            *bindings = ChannelBindings::default();
        }
    }

    /// Validates a header (RFC 6120 §4.7) and returns the virtual host that it addresses.
    fn check_header(&self, header: &StreamHeader) -> Result<BareJid, StreamError> {
        if header.content_namespace != ns::CLIENT {
            return Err(StreamCondition::InvalidNamespace.into());
        }
        let host = self.virtual_host(header.to.as_deref()).ok_or(StreamCondition::HostUnknown)?;
        if !version_is_supported(header.version.as_deref()) {
            return Err(StreamCondition::UnsupportedVersion.into());
        }
        if self.host.as_ref().is_some_and(|first| *first != host) {
            return Err(StreamError::new(StreamCondition::PolicyViolation)
                .with_text("A restarted stream must address the same domain."));
        }
        let is_tls_unavailable = self.channel_bindings.is_none() && !self.offer.starttls;
        if is_tls_unavailable && self.offer.require_tls {
            return Err(StreamError::new(StreamCondition::PolicyViolation).with_text("TLS is required"));
        }
        Ok(host)
    }

    fn virtual_host(&self, to: Option<&str>) -> Option<BareJid> {
        let domain = prepare_domain(to?).ok()?;
        let host = self.offer.hosts.iter().find(|host| **host == *domain)?;
        BareJid::parse(host).ok()
    }

    /// Ends a stream for which we have sent no header. A header must precede the error (RFC 6120 §4.9.1.2).
    fn fail_before_header(&self, error: StreamError, random: &mut dyn FnMut(&mut [u8])) -> Vec<Output> {
        let host = self.host.as_ref().map(|host| host.as_str()).or(self.offer.hosts.first().map(String::as_str));
        let mut out = Vec::with_capacity(256);
        Header { from: host, to: None, id: Some(&random_token(random)) }.write(&mut out);
        vec![send(out), Action::Fail(error).into()]
    }

    /// Handles the elements allowed before authentication (RFC 6120 §5 and §6, XEP-0077).
    fn on_unauthenticated_item(&mut self, item: Item, random: &mut dyn FnMut(&mut [u8])) -> Vec<Output> {
        match item {
            Item::Element(element) if element.is(ns::TLS, "starttls") => self.start_tls(),
            Item::Element(element) if element.is(ns::SASL, "auth") => self.authenticate(&element, random),
            Item::Element(element) if element.is(ns::SASL2, "authenticate") && self.offers_sasl2() => {
                self.generate_resource_suffix(random);
                self.authenticate(&element, random)
            }
            // XEP-0198 §3: a premature request gets `<failed/>`, not a stream error.
            Item::Element(element) if element.namespace() == ns::STREAM_MANAGEMENT => {
                self.state = State::Unauthenticated;
                vec![stream_management_failure(Condition::UnexpectedRequest, None)]
            }
            Item::Stanza(stanza) if self.is_registration(&stanza) => {
                self.state = State::Registering;
                vec![Action::Register(stanza).into()]
            }
            Item::Stanza(stanza) if is_harmless_request(&stanza) => {
                self.state = State::Unauthenticated;
                self.remember_obsolete_login(&stanza);
                // The request can hold a password, so the error does not repeat it.
                let request = Envelope { id: stanza.id, to: stanza.to, ..Envelope::new(stanza.kind) };
                request.error(&Condition::ServiceUnavailable.into()).iter().map(send_stanza).collect()
            }
            _ => not_authorized(),
        }
    }

    /// Notes a login attempt with XEP-0078 for the log, so that the operator can see why the client fails.
    fn remember_obsolete_login(&mut self, stanza: &Envelope) {
        let Ok(Some(query)) = stanza.payload_element() else { return };
        if !query.is(OBSOLETE_LOGIN, "query") {
            return;
        }
        if let (Some(name), Some(host)) = (query.child(OBSOLETE_LOGIN, "username"), &self.host) {
            self.failures.named_account = account_jid(&name.text(), host.domain()).ok();
        }
        self.failures.remember(FailureCause::Request, "the obsolete login of XEP-0078 is not supported".into());
    }

    fn start_tls(&mut self) -> Vec<Output> {
        if self.channel_bindings.is_some() || !self.offer.starttls {
            // RFC 6120 §5.4.2.2
            return vec![send(Element::new(ns::TLS, "failure").to_bytes(ns::CLIENT)), Action::Close.into()];
        }
        self.state = State::TlsHandshake;
        vec![send(Element::new(ns::TLS, "proceed").to_bytes(ns::CLIENT)), Action::StartTls.into()]
    }

    /// Whether a stanza before authentication is a registration request (XEP-0077, XEP-0445) that this stream accepts.
    fn is_registration(&self, stanza: &Envelope) -> bool {
        let Some(payload) = &stanza.payload else { return false };
        let is_addressed_to_host = match &stanza.to {
            Some(to) => self.host.as_ref().is_some_and(|host| *to == **host),
            None => true,
        };
        let is_request = matches!(stanza.kind, StanzaType::Iq(IqType::Get | IqType::Set));
        let presents_invitation = payload.is(ns::PREAUTH, "preauth") && self.accepts_invitations();
        let has_registration_payload = payload.is(ns::REGISTER, "query") || presents_invitation;
        is_addressed_to_host && is_request && has_registration_payload && self.offers_registration()
    }

    /// Accepts only a request to bind (RFC 6120 §7) or to resume a stream (XEP-0198 §5).
    fn on_bind_or_resume(&mut self, account: BareJid, item: Item) -> Vec<Output> {
        let mut request = match item {
            Item::Stanza(request) => request,
            Item::Element(element) if element.namespace() == ns::STREAM_MANAGEMENT => {
                return self.on_stream_management(account, &element);
            }
            _ => return not_authorized(),
        };
        let is_bind_request = request.payload.as_ref().is_some_and(|payload| payload.is(ns::BIND, "bind"));
        if request.kind != StanzaType::Iq(IqType::Set) || !is_bind_request {
            return not_authorized();
        }
        // The response has no addresses, because the client has none yet.
        request.from = None;
        request.to = None;
        match requested_resource(&request) {
            Ok(resource) => {
                self.state = State::Binding { account: account.clone(), request };
                vec![Action::Bind { account, resource }.into()]
            }
            Err(error) => self.refuse_bind(account, &request, &error, FailureCause::Request),
        }
    }

    fn on_stream_management(&mut self, account: BareJid, element: &Element) -> Vec<Output> {
        match Command::read(element) {
            Ok(Some(Command::Resume { previous, handled })) => {
                self.state = State::Resuming { account: account.clone(), previous_id: previous.clone() };
                vec![Action::Resume { account, previous, handled }.into()]
            }
            Ok(_) => self.fail_resumption(account, Condition::UnexpectedRequest, None),
            // Without a valid stream id and count, the stream cannot be resumed.
            Err(_) => self.fail_resumption(account, Condition::BadRequest, None),
        }
    }

    fn on_resume_result(&mut self, account: BareJid, previous: &str, outcome: Result<Resumed, Refusal>) -> Vec<Output> {
        match outcome {
            Ok(Resumed { jid, handled }) => {
                let mut out = Vec::new();
                stream_management::write_resumed(&mut out, previous, handled);
                vec![send(out), Action::Established(jid).into()]
            }
            Err(Refusal::Failed { condition, handled }) => self.fail_resumption(account, condition, handled),
            // The client has acked more stanzas than were sent, which is a stream error in XEP-0198.
            Err(Refusal::TooMany(error)) => fail_stream(error),
        }
    }

    /// Refuses the resumption. The client may then bind a resource (XEP-0198 §5).
    fn fail_resumption(&mut self, account: BareJid, condition: Condition, handled: Option<u32>) -> Vec<Output> {
        self.state = State::Authenticated { account };
        vec![stream_management_failure(condition, handled)]
    }

    /// Answers the bind request. After an error, the client may retry (RFC 6120 §7.7.2).
    fn on_bind_result(
        &mut self,
        account: BareJid,
        request: &Envelope,
        outcome: Result<FullJid, StanzaError>,
    ) -> Vec<Output> {
        match outcome {
            Ok(jid) => {
                let answer = request.result(Some(&bind::BindResult { jid: jid.clone() }.to_element()));
                vec![send_stanza(&answer), Action::Established(jid).into()]
            }
            Err(error) => self.refuse_bind(account, request, &error, FailureCause::Verdict),
        }
    }

    fn refuse_bind(
        &mut self,
        account: BareJid,
        request: &Envelope,
        error: &StanzaError,
        cause: FailureCause,
    ) -> Vec<Output> {
        self.failures.remember(cause, format!("cannot bind a resource: {error}"));
        self.state = State::Authenticated { account };
        request.error(error).iter().map(send_stanza).collect()
    }
}

/// Whether a stanza before authentication is refused without ending the stream. Clients ping while their user fills in
/// a form, and ask for registration or for the obsolete login of XEP-0078 without looking at the features.
fn is_harmless_request(stanza: &Envelope) -> bool {
    const NAMESPACES: [&str; 3] = [ns::PING, ns::REGISTER, OBSOLETE_LOGIN];
    matches!(stanza.kind, StanzaType::Iq(IqType::Get | IqType::Set))
        && stanza.payload.as_ref().is_some_and(|payload| NAMESPACES.contains(&&*payload.namespace))
}

/// Extracts and prepares the resource that a bind request asks for (RFC 6120 §7.7.1).
fn requested_resource(request: &Envelope) -> Result<Option<String>, StanzaError> {
    let bad_request = || StanzaError::new(Condition::BadRequest);
    let payload = request.payload_element().ok().flatten().ok_or_else(bad_request)?;
    let bind = bind::Request::parse(&payload).map_err(|_| bad_request())?;
    let Some(resource) = bind.resource else { return Ok(None) };
    let prepared = prepare_resource(&resource).map_err(|error| bad_request().with_text(error.to_string()))?;
    Ok(Some(prepared.into_owned()))
}

fn not_authorized() -> Vec<Output> {
    fail_stream(StreamCondition::NotAuthorized)
}

fn fail_stream(error: impl Into<StreamError>) -> Vec<Output> {
    vec![Action::Fail(error.into()).into()]
}

fn stream_management_failure(condition: Condition, handled: Option<u32>) -> Output {
    let mut out = Vec::new();
    stream_management::write_failed(&mut out, condition, handled);
    send(out)
}

fn send(bytes: impl Into<Bytes>) -> Output {
    Action::Send(bytes.into()).into()
}

fn send_stanza(stanza: &Envelope) -> Output {
    let mut out = Vec::with_capacity(256);
    stanza.write(&mut out, None);
    send(out)
}
