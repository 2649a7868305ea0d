//! The steps of a login that need a router: verification, and binding or resumption.

use bytes::Bytes;
use rustls::{NamedGroup, ProtocolVersion};
use tokio::time::sleep;
use vesta_telemetry::{Sampling, Span, Trace};
use vesta_wire::attach::StreamDetails;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::negotiation::receiving::{Event, Input, Resumed, TlsProperties};
use vesta_xmpp::sasl::login::{Attempt, Credential, Verdict};
use vesta_xmpp::sasl::{CredentialQuery, Hash, SaslCondition, gssapi};
use vesta_xmpp::scan::Item;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::{Command, Refusal};
use vesta_xmpp::{BareJid, Element, FullJid, StanzaError, StreamError, ns};

use super::history::outcome_if_rejected;
use super::{AbortReason, Negotiation, overload_error};
use crate::admission::login_budget::SessionRequest;
use crate::admission::login_queue::{LoginStep, Overloaded};
use crate::connection::transport::{Encryption, Transport};
use crate::metrics::ResultLabel;

/// A login, from the client's first SASL element to its session.
#[derive(Debug, Default)]
pub(super) struct Login {
    trace: Trace,
    /// Why the last authentication failed.
    denial_condition: Option<SaslCondition>,
    is_resumed: bool,
    /// How long the client has waited for the server in the finished steps.
    pub(super) server_time: std::time::Duration,
    pub(super) step_started_at: Option<tokio::time::Instant>,
    /// The account's credential generation (a counter that rises when its logins are revoked) at the time of
    /// authentication. The router checks it before it grants a session.
    credential_generation: Option<u64>,
    /// The GSSAPI exchange that waits for the client's next message.
    pub(super) kerberos_exchange: Option<Box<crate::kerberos::Exchange>>,
}

impl Negotiation {
    /// Passes the TLS connection's properties to the state machine, with the accounts that the client certificate
    /// authenticates.
    pub(super) fn set_tls_properties(&mut self, certificate_accounts: Vec<BareJid>) {
        let tls = self.transport.as_ref().and_then(Transport::tls);
        let mut channel = TlsProperties::default();
        let group = tls.and_then(|tls| tls.negotiated_key_exchange_group()).map(|group| group.name());
        channel.is_tls13 = tls.is_some_and(|tls| tls.protocol_version() == Some(ProtocolVersion::TLSv1_3));
        channel.is_post_quantum = matches!(group, Some(NamedGroup::X25519MLKEM768 | NamedGroup::secp256r1MLKEM768));
        channel.certified = certificate_accounts;
        self.state_machine.set_tls_properties(channel);
    }

    fn stream_details(&self, inline_feature_slots: Vec<u16>) -> StreamDetails {
        StreamDetails {
            login_description: self.describe_login(),
            inline_feature_slots,
            credential_generation: self.login.credential_generation,
        }
    }

    /// Builds [`StreamDetails::login_description`]: the SASL mechanism, TLS version, key exchange group, device, IP
    /// address and transport, separated by spaces.
    fn describe_login(&self) -> Bytes {
        let tls = self.transport.as_ref().and_then(Transport::tls);
        let version = match tls {
            Some(tls) if tls.protocol_version() == Some(ProtocolVersion::TLSv1_3) => "1.3",
            Some(_) => "1.2",
            None => "",
        };
        let group = tls.and_then(|tls| tls.negotiated_key_exchange_group()?.name().as_str()).unwrap_or_default();
        let address = self.admission_guard.address.to_string();
        let transport = match (self.encryption, &self.transport) {
            (Encryption::Starttls, _) => "tcp",
            (Encryption::Direct, _) => "direct-tls",
            (Encryption::External, Some(Transport::WebSocket(_))) => "websocket",
            (Encryption::External, _) => "bosh",
        };
        let device = self.state_machine.device().unwrap_or_default();
        [self.state_machine.mechanism(), version, group, device, &address, transport].join(" ").into()
    }

    /// The hash functions for which an imported account has no SCRAM verifier. It asks a router for the salt of each.
    /// Empty if the routers give no definite answer.
    pub(super) async fn missing_verifiers(&self, account: BareJid) -> Vec<Hash> {
        let mut missing = Vec::new();
        for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
            let question = Credential::Question(CredentialQuery::Salt { account: account.clone(), hash });
            let attempt = Box::new(Attempt::new(account.clone(), question));
            let is_internal = true;
            let is_kerberos = false;
            let verdict = self.shared.uplink.verify_credentials(attempt, is_internal, is_kerberos, self.login.trace);
            match self.shared.admit_authentication(verdict).await {
                Ok((Verdict::Denied(SaslCondition::InvalidMechanism), _)) => missing.push(hash),
                Ok((Verdict::Salt { .. }, _)) => {}
                _ => return Vec::new(),
            }
        }
        missing
    }

    /// Has a router check one SASL step, and records the verdict. An overload becomes a temporary failure.
    pub(super) async fn verify_credentials(&mut self, attempt: Box<Attempt>) -> Result<Verdict, AbortReason> {
        self.flush().await?;
        let account = attempt.account.clone();
        let is_upgrade = matches!(attempt.credential, Credential::Upgrade { .. });
        let if_rejected = outcome_if_rejected(&attempt.credential);
        let asks_only_for_salt = matches!(attempt.credential, Credential::Question(CredentialQuery::Salt { .. }));
        if !asks_only_for_salt {
            // Delay before the request, so that right and wrong passwords wait equally long (T11).
            self.delay_after_failures(&account).await;
        }
        // The account is known only now, so check whether an administrator has asked to trace it.
        if self.login.trace.sampling != Sampling::OnDemand {
            self.login.trace = self.login.trace.sample_if_traced(account.as_str());
        }
        let verdict = match self.admit_login(LoginStep::Authenticate).await {
            Ok(()) => {
                // `is_internal` lets the uplink send the older `Ask` frame instead of `Login`. `Ask` cannot make the
                // router add missing SCRAM verifiers after a PLAIN login, so it is permitted only if all accounts have
                // all their verifiers.
                let is_internal = self.state_machine.policy().scram && !self.state_machine.policy().partial_verifiers;
                let is_kerberos = self.state_machine.mechanism() == gssapi::NAME;
                let verdict =
                    self.shared.uplink.verify_credentials(attempt, is_internal, is_kerberos, self.login.trace);
                self.shared.admit_authentication(verdict).await
            }
            Err(overloaded) => Err(overloaded),
        };
        let (verdict, generation) = verdict.unwrap_or((Verdict::Denied(SaslCondition::TemporaryAuthFailure), None));
        // A SASL upgrade task does not authenticate, so keep the credential generation of the original login.
        if !is_upgrade {
            self.record_verdict(&account, &verdict, if_rejected);
            self.login.credential_generation = generation;
        }
        self.count_verdict(&account, &verdict).await;
        Ok(verdict)
    }

    /// Sleeps for as long as the address's earlier failed logins require. `account` is only a domain if the client has
    /// not named a user.
    pub(super) async fn delay_after_failures(&mut self, account: &BareJid) {
        let delay = match account.local() {
            Some(_) => self.admission_guard.login_delay(account).await,
            None => self.admission_guard.unnamed_login_delay(account).await,
        };
        if !delay.is_zero() {
            self.pending_attempt.was_delayed = true;
            sleep(delay).await;
        }
    }

    /// Counts a verdict in the metrics and in the address's reputation.
    pub(super) async fn count_verdict(&mut self, account: &BareJid, verdict: &Verdict) {
        self.login.denial_condition = if let Verdict::Denied(condition) = verdict { Some(*condition) } else { None };
        let result = match verdict {
            // No password was checked, so this counts as neither success nor failure.
            Verdict::Salt { .. } | Verdict::Denied(SaslCondition::InvalidMechanism) => return,
            Verdict::Granted(grant) => {
                self.is_authenticated = true;
                self.admission_guard.record_login_success(&grant.account).await;
                ResultLabel::Success
            }
            Verdict::Denied(SaslCondition::TemporaryAuthFailure) | Verdict::Redirect(_) => ResultLabel::Unavailable,
            Verdict::Denied(_) => {
                // An invalid Kerberos ticket, which names no user, does not count towards a ban. A ticket cannot be
                // guessed, and a stale keytab on the server would get all users behind one address banned.
                let is_invalid_ticket = account.local().is_none() && self.state_machine.mechanism() == gssapi::NAME;
                // Nor does a disabled account, whose credential was correct or not checked. The clients of a suspended
                // domain keep reconnecting, and would get their address banned for all domains.
                let is_disabled = matches!(verdict, Verdict::Denied(SaslCondition::AccountDisabled));
                if !is_invalid_ticket && !is_disabled {
                    self.admission_guard.record_login_failure(account).await;
                }
                ResultLabel::Failure
            }
        };
        self.shared.metrics.record_authentication(result);
    }

    /// Asks a router for a new session. The inner error refuses only this bind, whereas the outer one ends the stream.
    /// `flags` are the session flags that Bind 2 features set.
    pub(super) async fn bind(
        &mut self,
        account: BareJid,
        resource: Option<String>,
        flags: Vec<u16>,
    ) -> Result<Result<FullJid, StanzaError>, AbortReason> {
        self.flush().await?;
        let shared = &self.shared;
        let stream_id = self.stream_id;
        let details = self.stream_details(flags);
        let trace = self.login.trace;
        let bound = shared.uplink.bind(account, resource, stream_id, details, trace);
        let bound = self.abort_on_disconnect(shared.admit_session(SessionRequest::Bind, bound)).await?;
        let bound = bound.map_err(|Overloaded| AbortReason::Failed(overload_error()))?;
        if let Err(error) = &bound {
            self.record_bind_error(error);
        }
        match bound {
            // The router no longer accepts the login itself, so another bind on this stream would fail too.
            Err(error) if error.condition == Condition::NotAuthorized => {
                let reason = error.text.unwrap_or_default();
                Err(AbortReason::Failed(StreamError::new(StreamCondition::NotAuthorized).with_text(reason)))
            }
            Err(error) => Ok(Err(error)),
            Ok(handle) => {
                let jid = handle.session().jid.clone();
                self.bound_session = Some(handle);
                Ok(Ok(jid))
            }
        }
    }

    /// Binds a resource and enables the features that the client has asked for (XEP-0386). Unknown requests are
    /// ignored.
    pub(super) async fn bind_inline(
        &mut self,
        account: BareJid,
        resource: String,
        requests: &[Element],
    ) -> Result<Input, AbortReason> {
        let flags = self.requested_feature_flags(requests);
        let jid = match self.bind(account, Some(resource), flags).await? {
            Ok(jid) => jid,
            Err(error) => return Ok(Input::Bound(Err(error))),
        };
        let session = self.bound_session.as_ref().ok_or(AbortReason::ConnectionLost)?.session();
        let mut responses = Vec::new();
        let management_command = requests.iter().find_map(|request| Command::read(request).ok().flatten());
        if let Some(Command::Enable { resume, max }) = management_command {
            let enabling = session.enable_inline(resume, max, &self.shared.resumption);
            responses.push(self.abort_on_disconnect(enabling).await?);
        }
        let client_state =
            requests.iter().filter(|request| request.namespace() == ns::CLIENT_STATE).find_map(ClientState::read);
        if let Some(state) = client_state {
            session.set_client_state(state);
        }
        Ok(Input::Bound(Ok((jid, responses))))
    }

    /// The session flags of the offered Bind 2 features that `requests` enable, sorted and without duplicates.
    fn requested_feature_flags(&self, requests: &[Element]) -> Vec<u16> {
        let mut flags = Vec::new();
        for request in requests {
            let enables_offered_feature = request.name() == "enable"
                && self.state_machine.policy().bind_features.iter().any(|name| name == request.namespace());
            if enables_offered_feature
                && let Some(flag) = self.shared.bind2_feature_flags.load().get(request.namespace())
            {
                flags.push(*flag);
            }
        }
        flags.sort_unstable();
        flags.dedup();
        flags
    }

    /// Asks a router to resume the session with the id `previous` (XEP-0198 §5). `handled` is the number of stanzas
    /// that the client has received. An overload ends the stream, and any other refusal is part of the returned event.
    pub(super) async fn resume(
        &mut self,
        account: BareJid,
        previous: &str,
        handled: u32,
    ) -> Result<Event, AbortReason> {
        self.flush().await?;
        let span = Span::child_of(self.login.trace);
        let resumed = self.shared.uplink.resume(
            account.clone(),
            previous,
            handled,
            self.stream_id,
            self.stream_details(Vec::new()),
        );
        let resumed = self.abort_on_disconnect(self.shared.admit_session(SessionRequest::Resume, resumed)).await?;
        self.login.is_resumed = matches!(resumed, Ok(Ok(_)));
        span.end("resume", (!self.login.is_resumed).then_some("refused"), &[]);
        // Report overload as a stream error, because `<failed/>` would make the client abandon its session.
        let resumed = match resumed {
            Err(Overloaded) => {
                self.shared.metrics.record_resumption_refused(&account, "overloaded");
                return Err(AbortReason::Failed(overload_error()));
            }
            Ok(Err(Refusal::Failed { condition: Condition::ResourceConstraint, .. })) => {
                let text = "This session cannot be resumed at the moment. Try again soon.";
                return Err(AbortReason::Failed(StreamError::new(StreamCondition::ResourceConstraint).with_text(text)));
            }
            Ok(resumed) => resumed,
        };
        match resumed {
            Ok((handle, handled)) => {
                let jid = handle.session().jid.clone();
                self.bound_session = Some(handle);
                Ok(Event::Resumed(Ok(Resumed { jid, handled })))
            }
            Err(refusal) => Ok(Event::Resumed(Err(refusal))),
        }
    }

    /// Awaits a request for a session, but gives up if the client disconnects first. That client may since have logged
    /// in on another stream, and finishing this request would replace its new session.
    async fn abort_on_disconnect<T>(&self, session: impl Future<Output = T>) -> Result<T, AbortReason> {
        let transport = self.transport.as_ref().ok_or(AbortReason::ConnectionLost)?;
        tokio::select! {
            biased;
            session = session => Ok(session),
            () = transport.closed() => Err(AbortReason::ConnectionLost),
        }
    }

    /// Begins the login's trace at the first SASL element.
    pub(super) fn trace_login(&mut self, event: &Event) {
        let is_first = |element: &Element| element.is(ns::SASL, "auth") || element.is(ns::SASL2, "authenticate");
        if !self.login.trace.is_some() && matches!(event, Event::Item(Item::Element(element)) if is_first(element)) {
            self.login.trace = Trace::begin();
        }
    }

    /// Records the login's outcome in the metrics. A stream that has sent no SASL element has no trace, and is not
    /// counted.
    pub(super) fn trace_outcome(&self, outcome: &Result<(), AbortReason>) {
        let Login { trace, denial_condition, is_resumed, .. } = self.login;
        let outcome = match (outcome, denial_condition) {
            (Ok(()), _) if is_resumed => "resumed",
            (Ok(()), _) => "bound",
            (Err(_), Some(condition)) => condition.name(),
            (Err(AbortReason::Failed(error)), None) => error.condition.name(),
            (Err(_), None) => "abandoned",
        };
        if trace.is_some() {
            self.shared.metrics.record_login(trace, self.state_machine.mechanism(), outcome);
            if matches!(outcome, "abandoned" | "connection-timeout") {
                let last_step = self.login.step_started_at.map(|it| it.elapsed()).unwrap_or_default();
                self.shared.metrics.record_abandoned_login(self.login.server_time + last_step);
            }
        }
    }
}
