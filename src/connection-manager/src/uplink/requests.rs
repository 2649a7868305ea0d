//! Requests to the leader of an account's shard. A request is retried when the leader changes or its link is lost,
//! until it is answered or times out.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use vesta_common::backoff::Backoff;
use vesta_requests::{Encoded, ShardRequest};
use vesta_telemetry::Trace;
use vesta_wire::attach::{RequestId, StreamDetails, ToManager, ToRouter};
use vesta_wire::peers::{PeerCall, PeerReply};
use vesta_wire::{StreamId, levels};
use vesta_xmpp::sasl::SaslCondition;
use vesta_xmpp::sasl::login::{Attempt, Credential, Verdict};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_management::{Counters, Refusal};
use vesta_xmpp::{BareJid, Envelope, IqType, Jid, StanzaError, ns};

use super::session::link::Reply;
use super::{BoundSessionHandle, Uplink, resumption};
use crate::random::jitter;

/// The first pause before a retry, unless a leader update arrives earlier.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
/// The longest pause before a retry.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// How long a login waits for a leader that has been unreachable for a long time. It is not zero, because clients would
/// retry even faster when no other connection manager can serve them either.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(2);
/// The capacity of the queue of requests to open a stream to another server.
const DIAL_REQUESTS_MAX: usize = 4096;

impl Uplink {
    /// Asks the leader of the account's shard to verify a login attempt. Returns the verdict and, on success, the
    /// account's credential generation (its revocation counter). If no router answers in time, the verdict is
    /// `temporary-auth-failure` (RFC 6120 §6.5.11). `is_internal` means that the host uses only stored passwords, and
    /// `is_kerberos` that this manager has verified a Kerberos ticket.
    ///
    /// If the leader answers that the credential belongs to another account, the attempt is repeated once with that
    /// account.
    pub(crate) async fn verify_credentials(
        &self,
        mut attempt: Box<Attempt>,
        is_internal: bool,
        is_kerberos: bool,
        trace: Trace,
    ) -> (Verdict, Option<u64>) {
        match self.verify_credentials_once(&attempt, is_internal, is_kerberos, trace).await {
            (Verdict::Redirect(account), _) => {
                attempt.account = account;
                self.verify_credentials_once(&attempt, is_internal, is_kerberos, trace).await
            }
            verdict => verdict,
        }
    }

    /// Like `verify_credentials`, but follows no redirect.
    async fn verify_credentials_once(
        &self,
        attempt: &Attempt,
        is_internal: bool,
        is_kerberos: bool,
        trace: Trace,
    ) -> (Verdict, Option<u64>) {
        let account = &attempt.account;
        let unavailable = (Verdict::Denied(SaslCondition::TemporaryAuthFailure), None);
        let timeout = if self.is_shard_unreachable(account) { LEADERLESS_TIMEOUT } else { self.request_timeout };
        // The older `Ask` frame carries only a question about a stored password. It is used if the attempt needs
        // nothing more, or if a router knows no `Login` frame.
        let needs_only_question = attempt.agent.is_none() && attempt.upgrades.is_empty();
        let reply = if let Credential::Question(question) = &attempt.credential
            && is_internal
            && (needs_only_question || !self.supports_login_frames())
        {
            let frame = |request| ToRouter::Ask { request, question: question.clone(), trace };
            self.request_within(timeout, account, frame).await
        } else {
            if is_kerberos && !self.all_routers_support(levels::KERBEROS) {
                tracing::warn!(%account, "Kerberos login failed, because a router is too old; upgrade all routers");
                return unavailable;
            }
            if !self.supports_login_frames() {
                return unavailable;
            }
            let frame = |request| ToRouter::Login { request, attempt: Box::new(attempt.clone()), is_kerberos, trace };
            self.request_within(timeout, account, frame).await
        };
        match reply.map(|reply| reply.frame) {
            Some(ToManager::Answered { answer, credential_generation, .. }) => {
                (Verdict::from_answer(account, answer), credential_generation)
            }
            Some(ToManager::Verdict { verdict, credential_generation, .. }) => (*verdict, credential_generation),
            _ => unavailable,
        }
    }

    /// Whether all linked routers understand `Login` frames. `false` during a rolling upgrade from release 0.1.0.
    pub(crate) fn supports_login_frames(&self) -> bool {
        self.all_routers_support(levels::LOGIN)
    }

    fn all_routers_support(&self, version: u32) -> bool {
        self.routes.read().links().iter().all(|link| link.version >= version)
    }

    /// Binds a resource (RFC 6120 §7). The session lives from the router's answer until the handle is dropped.
    ///
    /// # Errors
    /// The router's error, or `resource-constraint` if no router answers in time.
    pub(crate) async fn bind(
        &self,
        account: BareJid,
        resource: Option<String>,
        stream: StreamId,
        details: StreamDetails,
        trace: Trace,
    ) -> Result<BoundSessionHandle, StanzaError> {
        let reply = self
            .request(&account, |request| ToRouter::Bind {
                request,
                account: account.clone(),
                resource: resource.clone(),
                stream,
                details: details.clone(),
                trace,
            })
            .await;
        match reply {
            Some(Reply { bound_session: Some(handle), .. }) => {
                handle.session().set_stream_id(stream);
                Ok(handle)
            }
            Some(Reply { frame: ToManager::Bound { result: Err(error), .. }, .. }) => Err(error),
            _ => Err(unavailable_error()),
        }
    }

    /// Resumes the session with the id `previous` (XEP-0198 §5). `handled` is the number of stanzas that the client
    /// received in it. Returns the session, and the number of stanzas that the server has handled from the client.
    ///
    /// # Errors
    /// The router's error, or `resource-constraint` if no router answers in time.
    pub(crate) async fn resume(
        &self,
        account: BareJid,
        previous: &str,
        handled: u32,
        stream: StreamId,
        details: StreamDetails,
    ) -> Result<(BoundSessionHandle, u32), Refusal> {
        let record_refusal = |condition, reason| {
            self.metrics.record_resumption_refused(&account, reason);
            Refusal::Failed { condition, handled: None }
        };
        let (session_number, secret_digest) =
            resumption::parse_id(previous).ok_or_else(|| record_refusal(Condition::ItemNotFound, "malformed_id"))?;
        let frame = |request| ToRouter::Resume {
            request,
            account: account.clone(),
            session_number,
            secret_digest,
            handled_count: handled,
            stream,
            login_description: details.login_description.clone(),
            credential_generation: details.credential_generation,
        };
        match self.request(&account, frame).await {
            Some(Reply { bound_session: Some(handle), frame: ToManager::Resumed { result: Ok(resumed), .. } }) => {
                handle.session().set_stream_id(stream);
                let counters = Counters::new(resumed.received_before_enable.0, resumed.sent_before_enable.0);
                Ok((handle, counters.handled(resumed.last_accepted.0)))
            }
            Some(Reply { frame: ToManager::Resumed { result: Err(refusal), .. }, .. }) => Err(refusal),
            _ => Err(record_refusal(Condition::ResourceConstraint, "no_router")),
        }
    }

    /// Forwards an in-band registration before authentication (XEP-0077), and returns the IQ's answer. `account` is the
    /// account that the request names, or else the virtual host.
    pub(crate) async fn register(&self, account: BareJid, stanza: Envelope) -> Option<Envelope> {
        let stanza = Arc::new(stanza);
        let frame = |request| ToRouter::Register { request, account: account.clone(), stanza: stanza.clone() };
        let reply = self.request(&account, frame).await;
        match reply.map(|reply| reply.frame) {
            Some(ToManager::Registered { stanza, .. }) => Some(Arc::unwrap_or_clone(stanza)),
            _ => stanza.error(&unavailable_error()),
        }
    }

    /// Sends this manager's own request to the service address `local@subdomain.host`, and returns the response's
    /// payload.
    ///
    /// # Errors
    /// The service's error, or `resource-constraint` if no router answers in time.
    pub(crate) async fn call_service<R: ShardRequest>(
        &self,
        (local, subdomain, host): (Option<&str>, &str, &str),
        request: R,
    ) -> Result<R::Response, StanzaError> {
        let entity = Jid::from_parts(local, &format!("{subdomain}.{host}"), None);
        let entity = entity.ok().and_then(|jid| jid.as_bare()).ok_or(Condition::JidMalformed)?;
        self.call_entity(entity, request).await
    }

    /// Like [`Uplink::call_service`], but for any bare JID.
    pub(crate) async fn call_entity<R: ShardRequest>(
        &self,
        entity: BareJid,
        request: R,
    ) -> Result<R::Response, StanzaError> {
        let (_is_set, payload) = request.to_iq();
        // The `Register` frame also carries these requests, because it takes an IQ to a shard without a session.
        let response = self.register(entity, Envelope::iq(IqType::Set, "call", Some(&payload))).await;
        let response = response.and_then(|it| it.to_element().ok()).ok_or(Condition::InternalServerError)?;
        if let Some(error) = response.child(ns::CLIENT, "error") {
            return Err(StanzaError::from_element(error));
        }
        // A response without a payload stands for `()`.
        let empty_payload = ().encode();
        let response_payload = response.children().next().unwrap_or(&empty_payload);
        Encoded::decode(response_payload).ok_or(Condition::InternalServerError.into())
    }

    /// Sends a request to the router that holds the outgoing queue for a server or component. The argument of `call`
    /// says whether an earlier attempt may have arrived. Returns `None` on timeout, or if a linked router is too old
    /// for such requests.
    pub(crate) async fn call_peer_queue(
        &self,
        queue: &BareJid,
        timeout: Duration,
        call: impl Fn(bool) -> PeerCall,
    ) -> Option<PeerReply> {
        if !self.all_routers_support(levels::PEER_CALLS) {
            return None;
        }
        let has_sent = AtomicBool::new(false);
        let frame = |request| {
            let is_repeated = has_sent.swap(true, Ordering::Relaxed);
            ToRouter::PeerCall { request, queue_jid: queue.clone(), call: Box::new(call(is_repeated)) }
        };
        match self.request_within(timeout, queue, frame).await?.frame {
            ToManager::PeerReply { reply, .. } => Some(*reply),
            _ => None,
        }
    }

    /// Returns the routers' requests to open a stream for a peer's queue. Only the receiver from the first call gets
    /// requests.
    pub(crate) fn dial_requests(&self) -> tokio::sync::mpsc::Receiver<BareJid> {
        let (sender, receiver) = tokio::sync::mpsc::channel(DIAL_REQUESTS_MAX);
        self.dial_request_sender.get_or_init(|| sender);
        receiver
    }

    /// Calls `request_within` with the configured timeout.
    async fn request(&self, account: &BareJid, frame: impl Fn(RequestId) -> ToRouter) -> Option<Reply> {
        self.request_within(self.request_timeout, account, frame).await
    }

    /// Sends a request to the leader of the account's shard, and retries until it is answered. `frame` builds the frame
    /// for each attempt. Returns `None` after `time_limit`.
    async fn request_within(
        &self,
        time_limit: Duration,
        account: &BareJid,
        frame: impl Fn(RequestId) -> ToRouter,
    ) -> Option<Reply> {
        let attempts = async {
            let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
            loop {
                let mut changes = self.route_changes.subscribe();
                let link = self.link_of_account(account);
                if let Some(link) = link
                    && let Some(reply) = link.request(&frame).await
                {
                    return reply;
                }
                // Wait for a leader update or for the retry delay, whichever comes first.
                let _ = tokio::time::timeout(jitter(backoff.next_delay()), changes.changed()).await;
            }
        };
        tokio::time::timeout(time_limit, Box::pin(attempts)).await.ok()
    }

    /// Whether the account's shard has been without a linked leader for too long, and still has none.
    fn is_shard_unreachable(&self, account: &BareJid) -> bool {
        let routes = self.routes.read();
        let Some(shard) = routes.shard_of(account.as_str()) else { return false };
        routes.leader_link(shard).is_none() && self.unreachable_shards.read().contains(&shard)
    }

    /// The link to the leader of the account's shard, if that leader is known and linked.
    fn link_of_account(&self, account: &BareJid) -> Option<Arc<super::session::link::RouterLink>> {
        let routes = self.routes.read();
        routes.leader_link(routes.shard_of(account.as_str())?).cloned()
    }
}

fn unavailable_error() -> StanzaError {
    StanzaError::new(Condition::ResourceConstraint).with_text("The server is temporarily unavailable. Try again later.")
}
