//! Handles SASL steps and login attempts, which run concurrently with their account's other work, such as its stanzas.

use std::sync::Arc;

use vesta_engine::login::Verification;
use vesta_telemetry::{AttributeValue, QueueLevel, Span, Trace};
use vesta_wire::attach::{RequestId, ToManager};
use vesta_xmpp::sasl::login::{Attempt, Verdict};
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery, SaslCondition};

use crate::metrics::queues;
use crate::router::{Router, SASL_PENDING_MAX};
use crate::routing::TEMPORARY_AUTH_FAILURE;
use crate::routing::managers::ManagerHandle;
use crate::shard::leader::{AccountEvent, ShardLeader, ShardPorts, catch_panic, run_inline};

/// The label under which the metrics count an answer.
fn outcome_label(answer: &CredentialAnswer) -> &'static str {
    match answer {
        CredentialAnswer::Salt { .. } => "salt",
        CredentialAnswer::Accepted { .. } => "accepted",
        CredentialAnswer::Denied(condition) => condition.name(),
    }
}

/// The name of the condition with which a login was denied, if it was.
fn denial_of(verification: &Verification) -> Option<&'static str> {
    match verification {
        Verification::Decided(Verdict::Denied(condition)) => Some(condition.name()),
        _ => None,
    }
}

impl Router {
    /// Answers a SASL step. Runs concurrently with the account's other work, such as its stanzas, because key
    /// derivation takes milliseconds.
    pub fn authenticate(
        self: &Arc<Self>,
        leader: Arc<ShardLeader>,
        manager: Arc<ManagerHandle>,
        request: RequestId,
        question: CredentialQuery,
        trace: Trace,
    ) {
        let Ok(permit) = self.sasl_pending_permits.clone().try_acquire_owned() else {
            self.metrics.count_authentication("overloaded");
            queues::AUTHENTICATION_QUEUE.record_overflow();
            let answer = CredentialAnswer::Denied(SaslCondition::TemporaryAuthFailure);
            return manager.send(ToManager::Answered { request, answer, credential_generation: None });
        };
        let router = self.clone();
        let span = Span::child_of(trace);
        let step = question.name();
        let work = Box::pin(async move {
            // The semaphore is never closed.
            let _running_permit = router.sasl_running_permits.acquire().await;
            let ports = ShardPorts::new(&leader);
            let answer = catch_panic("a step of SASL", router.engine().authenticate_stream(question, &ports)).await;
            let (answer, generation) =
                answer.unwrap_or((CredentialAnswer::Denied(SaslCondition::TemporaryAuthFailure), None));
            router.metrics.count_authentication(outcome_label(&answer));
            let error = if let CredentialAnswer::Denied(condition) = &answer { Some(condition.name()) } else { None };
            span.end("authenticate", error, &[("xmpp.sasl.step", AttributeValue::Text(step))]);
            manager.send(ToManager::Answered { request, answer, credential_generation: generation.map(|it| it.0) });
            drop(permit);
        });
        // The work starts on this task, and gets a task of its own only if it has to wait.
        if let Some(rest) = run_inline(work) {
            self.spawn(rest);
        }
    }

    /// The fill level of the queue of SASL steps, counting those that wait and those in progress.
    pub fn authentication_queue_level(&self) -> QueueLevel {
        QueueLevel::new(SASL_PENDING_MAX - self.sasl_pending_permits.available_permits(), SASL_PENDING_MAX)
    }

    /// Verifies a login attempt, then queues the admission step on the account's queue. Identity providers limit their
    /// own concurrency.
    pub(crate) fn log_in(
        self: &Arc<Self>,
        leader: Arc<ShardLeader>,
        manager: Arc<ManagerHandle>,
        request: RequestId,
        attempt: Box<Attempt>,
        is_kerberos: bool,
        trace: Trace,
    ) {
        let Ok(permit) = self.sasl_pending_permits.clone().try_acquire_owned() else {
            queues::AUTHENTICATION_QUEUE.record_overflow();
            return self.send_login_verdict(&manager, request, TEMPORARY_AUTH_FAILURE, None);
        };
        let router = self.clone();
        let span = Span::child_of(trace);
        let work = Box::pin(async move {
            let verify = async {
                let engine = router.engine();
                let ports = ShardPorts::new(&leader);
                if is_kerberos { engine.verify_kerberos(*attempt).await } else { engine.verify(*attempt, &ports).await }
            };
            let verification = catch_panic("a login", verify).await;
            let verification = verification.unwrap_or(Verification::Decided(TEMPORARY_AUTH_FAILURE));
            let error = denial_of(&verification);
            span.end("authenticate", error, &[("xmpp.sasl.step", AttributeValue::Text("login"))]);
            match verification {
                Verification::Decided(verdict) => router.send_login_verdict(&manager, request, verdict, None),
                Verification::Pending(verified_login) => {
                    let account = verified_login.account().clone();
                    leader.submit_or_refuse(&account, AccountEvent::AdmitLogin { manager, request, verified_login });
                }
            }
            drop(permit);
        });
        // The work starts on this task, and gets a task of its own only if it has to wait.
        if let Some(rest) = run_inline(work) {
            self.spawn(rest);
        }
    }
}
