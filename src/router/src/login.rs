//! Serves [`ToRouter::Login`](vesta_wire::attach::ToRouter::Login).

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::Slot;
use vesta_engine::login::{Generation, Verification};
use vesta_telemetry::{Span, Trace, Value};
use vesta_wire::attach::{LOGIN_VERSION, RequestId, ToManager};
use vesta_xmpp::sasl::SaslCondition;
use vesta_xmpp::sasl::login::{Attempt, Verdict};

use crate::links::managers::ManagerHandle;
use crate::metrics::queues;
use crate::router::Router;
use crate::shard::leader::{ShardLeader, ShardPorts, Work, contain, run_inline};

pub(crate) const UNAVAILABLE: Verdict = Verdict::Denied(SaslCondition::TemporaryAuthFailure);

impl Router {
    /// Verifies an attempt, and then queues its second step. Providers limit their own concurrency.
    pub(crate) fn log_in(
        self: &Arc<Self>,
        leader: Arc<ShardLeader>,
        manager: Arc<ManagerHandle>,
        request: RequestId,
        attempt: Box<Attempt>,
        trace: Trace,
    ) {
        let Ok(permit) = self.asked.clone().try_acquire_owned() else {
            queues::AUTHENTICATION.overflowed();
            return self.send_verdict(&manager, request, UNAVAILABLE, None);
        };
        let (router, span) = (self.clone(), Span::child_of(trace));
        let work = Box::pin(async move {
            let verification = contain("a login", router.engine().verify(*attempt, &ShardPorts::new(&leader))).await;
            let verification = verification.unwrap_or(Verification::Decided(UNAVAILABLE));
            let error = if let Verification::Decided(Verdict::Denied(condition)) = &verification {
                Some(condition.name())
            } else {
                None
            };
            span.end("authenticate", error, &[("xmpp.sasl.step", Value::Text("login"))]);
            match verification {
                Verification::Decided(verdict) => router.send_verdict(&manager, request, verdict, None),
                Verification::Pending(verified) => {
                    leader.submit_or_refuse(&verified.account().clone(), Work::Admit { manager, request, verified })
                }
            }
            drop(permit);
        });
        if let Some(rest) = run_inline(work) {
            self.spawn(rest);
        }
    }

    pub(crate) fn send_verdict(
        &self,
        manager: &ManagerHandle,
        request: RequestId,
        verdict: Verdict,
        generation: Option<Generation>,
    ) {
        self.metrics.authentication(match &verdict {
            Verdict::Salt { .. } => "salt",
            Verdict::Granted(_) => "accepted",
            Verdict::Denied(condition) => condition.name(),
            Verdict::Redirect(_) => "redirected",
        });
        manager.send(ToManager::Verdict { request, verdict: Box::new(verdict), generation: generation.map(|it| it.0) });
    }

    /// A session's login slot, or nothing while a router cannot replicate it.
    pub(crate) fn replicable(&self, login: Bytes) -> Bytes {
        if self.feature_level() >= LOGIN_VERSION && login.len() <= Slot::BYTES_MAX { login } else { Bytes::new() }
    }
}
