//! The server's side of authentication, in the SASL of RFC 6120 §6 and in SASL2 (XEP-0388). The two differ only in
//! their elements, until the client is authenticated. SASL2's later steps are in `inline`.
//!
//! The *driver* is the caller that owns the socket. It verifies the credentials that this module reads, and answers
//! with a `Verdict`.

use super::failures::FailureCause;
use super::inline::{InlineRequests, PendingSuccess};
use super::policy::AuthMethod;
use super::{Action, Output, Receiving, State, not_authorized, send};
use crate::negotiation::header::{random_token, sasl_element, sasl2_element};
use crate::sasl::fast::HashedToken;
use crate::sasl::login::{Attempt, Credential, Grant, TokenProof, Verdict};
use crate::sasl::server::{Context, Exchange, Step, account_jid};
use crate::sasl::{CredentialAnswer, CredentialQuery, SaslCondition, SaslFailure, bearer, decode_base64, gssapi};
use crate::scan::Item;
use crate::stream_error::StreamCondition;
use crate::{BareJid, Element, Secret, StreamError, ns};

/// An authentication attempt in progress.
#[derive(Debug)]
pub(super) struct Login {
    host: BareJid,
    kind: LoginKind,
    /// The inline requests of a SASL2 login. `None` for the SASL of RFC 6120.
    inline_requests: Option<InlineRequests>,
    /// The account that is being verified.
    pub(super) account: Option<BareJid>,
}

impl Login {
    fn is_sasl2(&self) -> bool {
        self.inline_requests.is_some()
    }
}

/// The state of the mechanism in use.
#[derive(Debug)]
enum LoginKind {
    Password(Box<Exchange>),
    Bearer,
    /// The client has been sent an error challenge, and its response ends the exchange (RFC 7628 §3.2.3).
    BearerRefused(SaslCondition),
    Gssapi {
        has_started: bool,
    },
    External,
    /// A guest, with the random account that the server has generated.
    Anonymous(BareJid),
    Token(HashedToken),
}

/// Decodes the base64 data of a SASL element. White space is ignored, because some encoders wrap lines or end with a
/// line feed.
pub(super) fn sasl_data(element: &Element) -> Result<Option<Vec<u8>>, SaslCondition> {
    let mut text = element.text();
    text.retain(|character| !character.is_ascii_whitespace());
    if text.is_empty() {
        return Ok(None);
    }
    decode_base64(&text).map(Some)
}

/// Decodes the initial response in `<auth/>` or `<authenticate/>`. `None` if the client has sent none.
fn initial_response(element: &Element, is_sasl2: bool) -> Result<Option<Vec<u8>>, SaslCondition> {
    if !is_sasl2 {
        return sasl_data(element);
    }
    let Some(response) = element.child(ns::SASL2, "initial-response") else { return Ok(None) };
    // In SASL2, an empty element is an empty message.
    Ok(Some(sasl_data(response)?.unwrap_or_default()))
}

impl Receiving {
    /// The mechanisms offered on this connection, except those of FAST.
    pub(super) fn offered_methods(&self) -> Vec<AuthMethod> {
        let is_plaintext = self.channel_bindings.is_none();
        if is_plaintext && (self.offer.require_tls || self.policy().restricts_tls()) {
            return Vec::new();
        }
        let has_certificate = self.certificate_accounts().next().is_some();
        let mut methods = self.policy().offered_methods(self.channel_bindings.as_ref(), has_certificate);
        methods.retain(|method| match method {
            AuthMethod::Password(crate::sasl::Mechanism::Scram { hash, .. }) => !self.unusable_hashes.contains(hash),
            _ => true,
        });
        methods
    }

    pub(super) fn offers_sasl2(&self) -> bool {
        self.policy().sasl2 && self.allows_sasl2 && self.channel_bindings.is_some()
    }

    pub(super) fn token_mechanisms(&self) -> Vec<HashedToken> {
        let Some(bindings) = &self.channel_bindings else { return Vec::new() };
        self.policy().token_mechanisms(bindings).collect()
    }

    /// The accounts of this host that the client's certificate names.
    fn certificate_accounts(&self) -> impl Iterator<Item = &BareJid> {
        let host = self.host.as_ref().map(|host| host.as_str());
        self.tls_properties
            .certified
            .iter()
            .filter(move |account| Some(account.domain()) == host && account.local().is_some())
    }

    /// Handles `<auth/>` or `<authenticate/>`.
    pub(super) fn authenticate(&mut self, element: &Element, random: &mut dyn FnMut(&mut [u8])) -> Vec<Output> {
        let is_sasl2 = element.namespace() == ns::SASL2;
        let Some(host) = self.host.clone() else { return not_authorized() };
        let offered = self.offered_methods();
        let tokens = if is_sasl2 { self.token_mechanisms() } else { Vec::new() };
        let requested_method = element.attribute("mechanism").and_then(AuthMethod::from_name);
        self.mechanism = requested_method.map_or("unknown", AuthMethod::name);
        let is_offered = |method: &AuthMethod| {
            offered.contains(method) || matches!(method, AuthMethod::Token(token) if tokens.contains(token))
        };
        let Some(method) = requested_method.filter(is_offered) else {
            // On a plaintext connection, a known mechanism that is not offered is refused for the lack of TLS.
            if requested_method.is_some() && self.channel_bindings.is_none() {
                return self.fail_authentication(is_sasl2, SaslCondition::EncryptionRequired.into());
            }
            return self.refuse_mechanism(is_sasl2, element.attribute("mechanism").unwrap_or_default());
        };

        let Some(kind) = self.start_mechanism(method, &host, &offered, random) else { return not_authorized() };
        let inline_requests = is_sasl2.then(|| InlineRequests::parse(element, &tokens));
        let login = Box::new(Login { host, kind, inline_requests, account: None });
        match initial_response(element, is_sasl2) {
            Ok(message) => self.on_sasl_message(login, message.as_deref()),
            Err(condition) => self.fail_authentication(is_sasl2, condition.into()),
        }
    }

    /// Creates the initial state of `method`. `None` if no address can be formed for a guest.
    fn start_mechanism(
        &self,
        method: AuthMethod,
        host: &BareJid,
        offered: &[AuthMethod],
        random: &mut dyn FnMut(&mut [u8]),
    ) -> Option<LoginKind> {
        let kind = match method {
            AuthMethod::Password(mechanism) => {
                LoginKind::Password(Box::new(self.new_exchange(mechanism, host, offered, random)))
            }
            AuthMethod::Bearer => LoginKind::Bearer,
            AuthMethod::Gssapi => LoginKind::Gssapi { has_started: false },
            AuthMethod::External => LoginKind::External,
            AuthMethod::Token(mechanism) => LoginKind::Token(mechanism),
            AuthMethod::Anonymous => {
                let mut name = [0; 16];
                random(&mut name);
                LoginKind::Anonymous(account_jid(&hex::encode(name), host.domain()).ok()?)
            }
        };
        Some(kind)
    }

    /// Answers with `invalid-mechanism`, and keeps the start of the requested name for the log.
    fn refuse_mechanism(&mut self, is_sasl2: bool, name: &str) -> Vec<Output> {
        /// The longest name to log. RFC 4422 §3.1 limits valid names to 20 characters.
        const NAME_BYTES_MAX: usize = 32;
        let outputs = self.fail_authentication(is_sasl2, SaslCondition::InvalidMechanism.into());
        let name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
        self.failures.remember(FailureCause::Request, format!("SASL error invalid-mechanism ({name} is not offered)"));
        outputs
    }

    /// Starts PLAIN or SCRAM. The exchange gets all offered `methods`, for its downgrade protection (XEP-0474).
    fn new_exchange(
        &self,
        mechanism: crate::sasl::Mechanism,
        host: &BareJid,
        methods: &[AuthMethod],
        random: &mut dyn FnMut(&mut [u8]),
    ) -> Exchange {
        let mut offered = Vec::new();
        let mut others = Vec::new();
        for method in methods {
            match method {
                AuthMethod::Password(mechanism) => offered.push(*mechanism),
                other => others.push(other.name()),
            }
        }
        let context = Context {
            host: host.clone(),
            bindings: self.channel_bindings.clone().unwrap_or_default(),
            offered,
            nonce: random_token(random),
        };
        Exchange::new(mechanism, context).with_other_mechanisms(others)
    }

    /// Handles the client's element after a challenge.
    pub(super) fn on_sasl_response(&mut self, login: Box<Login>, item: &Item) -> Vec<Output> {
        let is_sasl2 = login.is_sasl2();
        let namespace = if is_sasl2 { ns::SASL2 } else { ns::SASL };
        match item {
            Item::Element(element) if element.is(namespace, "response") => match sasl_data(element) {
                Ok(message) => self.on_sasl_message(login, Some(&message.unwrap_or_default())),
                Err(condition) => self.fail_authentication(is_sasl2, condition.into()),
            },
            Item::Element(element) if element.is(namespace, "abort") => {
                self.fail_authentication(is_sasl2, SaslCondition::Aborted.into())
            }
            _ => not_authorized(),
        }
    }

    /// Passes the client's decoded message to the login's mechanism. `None` is a missing initial response.
    fn on_sasl_message(&mut self, mut login: Box<Login>, message: Option<&[u8]>) -> Vec<Output> {
        let attempt = match (&mut login.kind, message) {
            (LoginKind::Password(exchange), message) => {
                let step = exchange.respond(message);
                if let Some(account) = exchange.named_account() {
                    self.failures.named_account = Some(account.clone());
                }
                if exchange.has_refused_binding() {
                    self.failures.current_cause = FailureCause::ChannelBinding;
                }
                return self.apply_exchange_step(login, step, None);
            }
            (LoginKind::Anonymous(account), _) => Ok(Attempt::new(account.clone(), Credential::Anonymous)),
            // The client has sent no initial response, so an empty challenge asks for it.
            (_, None) => return self.send_challenge(login, &[]),
            (LoginKind::Gssapi { has_started }, Some(token)) => {
                let is_first = !*has_started;
                *has_started = true;
                // There is no output, because the driver fetches the message with `take_gssapi_message`.
                let message = gssapi::Message { is_first, token: Secret::new(token) };
                self.state = State::AwaitingGssapiStep(login, Some(message));
                return Vec::new();
            }
            (LoginKind::BearerRefused(condition), _) => Err(*condition),
            (LoginKind::Bearer, Some(message)) => match bearer::Request::parse(message) {
                // An empty token asks for the error challenge, which tells the client how to get one (RFC 7628 §4.3).
                Ok(request) if request.token.expose().is_empty() => {
                    return self.refuse_bearer(login, SaslCondition::NotAuthorized);
                }
                Ok(request) => bearer_attempt(&login.host, request),
                Err(condition) => Err(condition),
            },
            (LoginKind::External, Some(authzid)) => self.certificate_attempt(&login.host, authzid),
            (&mut LoginKind::Token(mechanism), Some(message)) => self.token_attempt(&login, mechanism, message),
        };
        match attempt {
            Ok(attempt) => self.request_verification(login, attempt),
            Err(condition) => self.fail_authentication(login.is_sasl2(), condition.into()),
        }
    }

    /// The client's message for the Kerberos library, if one is waiting. A driver that offers GSSAPI calls this after
    /// each [`Receiving::step`], and answers with [`Input::Gssapi`](super::Input::Gssapi).
    pub fn take_gssapi_message(&mut self) -> Option<gssapi::Message> {
        match &mut self.state {
            State::AwaitingGssapiStep(_, message) => message.take(),
            _ => None,
        }
    }

    pub(super) fn on_gssapi_step(&mut self, login: Box<Login>, step: gssapi::Step) -> Vec<Output> {
        match step {
            gssapi::Step::Challenge(token) => self.send_challenge(login, &token),
            // `Credential::Certificate` also stands for a Kerberos ticket, because this node has verified either one.
            gssapi::Step::Authenticated(account) => {
                self.request_verification(login, Attempt::new(account, Credential::Certificate))
            }
            gssapi::Step::Failure(condition) => {
                self.failures.record_denial(condition);
                self.fail_authentication(login.is_sasl2(), condition.into())
            }
        }
    }

    /// Builds the login attempt for SASL EXTERNAL. A certificate with several addresses needs an authorization identity
    /// (XEP-0178 §2).
    fn certificate_attempt(&self, host: &BareJid, authzid: &[u8]) -> Result<Attempt, SaslCondition> {
        let wanted =
            if authzid.is_empty() { None } else { Some(parse_account_name(host, &String::from_utf8_lossy(authzid))?) };
        let mut matching =
            self.certificate_accounts().filter(|account| wanted.as_ref().is_none_or(|wanted| wanted == *account));
        match (matching.next(), matching.next()) {
            (Some(account), None) => Ok(Attempt::new(account.clone(), Credential::Certificate)),
            _ => Err(SaslCondition::InvalidAuthzid),
        }
    }

    /// Builds the login attempt for a FAST token. The message is the user name, a zero byte and the proof.
    fn token_attempt(&self, login: &Login, mechanism: HashedToken, message: &[u8]) -> Result<Attempt, SaslCondition> {
        let malformed = SaslCondition::MalformedRequest;
        let requests = login.inline_requests.as_ref().ok_or(malformed)?;
        // A token belongs to one client installation, so the client must identify itself.
        if requests.user_agent.is_none() {
            return Err(malformed);
        }
        let separator = message.iter().position(|byte| *byte == 0).ok_or(malformed)?;
        let name = std::str::from_utf8(&message[..separator]).map_err(|_| malformed)?;
        let bindings = self.channel_bindings.as_ref().ok_or(malformed)?;
        let proof = TokenProof {
            mechanism,
            binding: mechanism.binding(bindings).ok_or(malformed)?.to_vec(),
            proof: Secret::new(&message[separator + 1..]),
            count: requests.token_count,
            invalidate: requests.invalidates_token,
        };
        let account = parse_account_name(&login.host, name).map_err(|_| SaslCondition::NotAuthorized)?;
        Ok(Attempt::new(account, Credential::Token(proof)))
    }

    /// Asks the driver to verify `attempt`. The last attempt of a SASL2 login also carries the inline requests.
    fn request_verification(&mut self, mut login: Box<Login>, mut attempt: Attempt) -> Vec<Output> {
        let is_last_step = !matches!(attempt.credential, Credential::Question(CredentialQuery::Salt { .. }));
        if let Some(requests) = login.inline_requests.as_ref()
            && is_last_step
        {
            attempt.agent = requests.user_agent.clone();
            attempt.token_request = requests.token_request;
            if matches!(login.kind, LoginKind::Password(_)) {
                attempt.upgrades = requests.upgrade_hashes.clone();
            }
        }
        login.account = Some(attempt.account.clone());
        if attempt.account.local().is_some() {
            self.failures.named_account = Some(attempt.account.clone());
        }
        self.state = State::Verifying(login);
        vec![Output::Verify(Box::new(attempt))]
    }

    /// Continues the login with the driver's answer to [`Output::Verify`].
    pub(super) fn on_verdict(&mut self, mut login: Box<Login>, verdict: Verdict) -> Vec<Output> {
        let is_sasl2 = login.is_sasl2();
        match &verdict {
            Verdict::Denied(condition) => self.failures.record_denial(*condition),
            Verdict::Redirect(_) => self.failures.record_denial(SaslCondition::TemporaryAuthFailure),
            Verdict::Salt { .. } | Verdict::Granted(_) => {}
        }
        match (&mut login.kind, verdict) {
            (LoginKind::Password(exchange), Verdict::Salt { salt, iterations }) => {
                let step = exchange.handle_answer(CredentialAnswer::Salt { salt, iterations });
                self.apply_exchange_step(login, step, None)
            }
            (LoginKind::Password(exchange), Verdict::Granted(grant)) => {
                let step =
                    exchange.handle_answer(CredentialAnswer::Accepted { server_signature: grant.signature.clone() });
                self.apply_exchange_step(login, step, Some(grant))
            }
            (_, Verdict::Granted(grant)) => {
                let data = grant.signature.clone();
                self.complete_authentication(*login, grant, data)
            }
            // OAUTHBEARER reports a bad token in a challenge. A temporary failure is not the token's fault.
            (LoginKind::Bearer, Verdict::Denied(condition)) if condition != SaslCondition::TemporaryAuthFailure => {
                self.refuse_bearer(login, condition)
            }
            // Another user's token, sent as a password, is a wrong password.
            (LoginKind::Password(_), Verdict::Denied(SaslCondition::InvalidAuthzid)) => {
                self.fail_authentication(is_sasl2, SaslCondition::NotAuthorized.into())
            }
            (_, Verdict::Denied(condition)) => self.fail_authentication(is_sasl2, condition.into()),
            // Neither is expected here: only SCRAM asks for a salt, and the driver follows redirects itself.
            (_, Verdict::Salt { .. } | Verdict::Redirect(_)) => {
                self.fail_authentication(is_sasl2, SaslCondition::TemporaryAuthFailure.into())
            }
        }
    }

    /// Acts on the next step of a PLAIN or SCRAM exchange.
    fn apply_exchange_step(&mut self, login: Box<Login>, step: Step, grant: Option<Grant>) -> Vec<Output> {
        match step {
            Step::Challenge(challenge) => self.send_challenge(login, &challenge),
            // A client without OAUTHBEARER can send its token as the password of PLAIN.
            Step::Ask(CredentialQuery::Password { account, password })
                if self.policy().plain_tokens && bearer::is_jwt(&password) =>
            {
                self.request_verification(login, Attempt::new(account, Credential::Bearer(password)))
            }
            Step::Ask(question) => {
                let attempt = Attempt::new(question.account().clone(), Credential::Question(question));
                self.request_verification(login, attempt)
            }
            Step::Success { account, data } => {
                let grant = grant.unwrap_or_else(|| Grant::new(account, Vec::new()));
                self.complete_authentication(*login, grant, data)
            }
            Step::Failure(failure) => self.fail_authentication(login.is_sasl2(), failure),
        }
    }

    fn send_challenge(&mut self, login: Box<Login>, data: &[u8]) -> Vec<Output> {
        let challenge = match login.inline_requests {
            Some(_) => sasl2_element("challenge", data).to_bytes(ns::CLIENT),
            None => sasl_element("challenge", data),
        };
        self.state = State::AwaitingSaslResponse(login);
        vec![send(challenge)]
    }

    /// Sends OAUTHBEARER's error challenge. The login fails with `condition` once the client responds.
    fn refuse_bearer(&mut self, mut login: Box<Login>, condition: SaslCondition) -> Vec<Output> {
        login.kind = LoginKind::BearerRefused(condition);
        let error = self.policy().bearer.clone().unwrap_or_default();
        self.send_challenge(login, error.as_bytes())
    }

    /// Sends `<success/>` with the mechanism's additional `data`. A SASL2 login first runs its inline requests.
    fn complete_authentication(&mut self, login: Login, grant: Grant, data: Vec<u8>) -> Vec<Output> {
        self.failures.last = None;
        self.failures.named_account = Some(grant.account.clone());
        let Some(requests) = login.inline_requests else {
            self.state = State::AwaitingHeader { account: Some(grant.account) };
            return vec![send(sasl_element("success", &data)), Action::Restart.into()];
        };
        self.device = requests.user_agent.as_ref().map(|agent| agent.public_id(&grant.account));
        self.start_next_task(Box::new(PendingSuccess::new(requests, grant, data)))
    }

    /// Reports a failed authentication. After too many, the stream ends (RFC 6120 §6.4.5).
    pub(super) fn fail_authentication(&mut self, is_sasl2: bool, failure: SaslFailure) -> Vec<Output> {
        let mut out = Vec::new();
        if is_sasl2 {
            let text = failure.text.as_ref().map(|text| Element::new(ns::SASL2, "text").with_text(text));
            let condition = Element::new(ns::SASL, failure.condition.name());
            Element::new(ns::SASL2, "failure").with_child(condition).with_children(text).write(&mut out, ns::CLIENT);
        } else {
            failure.write(&mut out);
        }
        self.device = None;
        self.failures.record_failure(failure);
        if self.failures.is_limit_reached(self.offer.attempts_max) {
            let error = StreamError::new(StreamCondition::PolicyViolation).with_text("Too many failed login attempts.");
            return vec![send(out), Action::Fail(error).into()];
        }
        self.state = State::Unauthenticated;
        vec![send(out)]
    }
}

/// The account of `host` that a user name or a bare JID names.
fn parse_account_name(host: &BareJid, name: &str) -> Result<BareJid, SaslCondition> {
    let account = if name.contains('@') { BareJid::parse(name) } else { account_jid(name, host.domain()) };
    account.ok().filter(|account| account.domain() == host.domain()).ok_or(SaslCondition::InvalidAuthzid)
}

/// Builds the login attempt for OAUTHBEARER. If the client names no account, the attempt names only the host.
fn bearer_attempt(host: &BareJid, request: bearer::Request) -> Result<Attempt, SaslCondition> {
    let account = match &request.authzid {
        Some(name) => parse_account_name(host, name)?,
        None => host.clone(),
    };
    Ok(Attempt::new(account, Credential::Bearer(request.token)))
}
