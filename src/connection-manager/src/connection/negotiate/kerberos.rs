//! Passes a stream's GSSAPI messages to the Kerberos library, on blocking threads.

use std::time::Duration;

use tokio::sync::Semaphore;
use vesta_common::logins::LoginOutcome;
use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::SaslCondition;
use vesta_xmpp::sasl::gssapi::{Message, Step};
use vesta_xmpp::sasl::login::Verdict;

use super::{AbortReason, Negotiation};
use crate::kerberos::{Progress, Refusal};

/// Limits the threads that are inside the library. A call keeps its permit after a timeout, until it returns.
static LIBRARY_CALLS: Semaphore = Semaphore::const_new(4);
/// Limit on one call, including its wait for a permit.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Limit on a logged reason, which can quote the client's input.
const REASON_BYTES_MAX: usize = 1_000;

impl Negotiation {
    /// Passes one of the client's messages to the library, and returns the next step of the exchange. A first message
    /// discards any unfinished exchange.
    pub(super) async fn answer_gssapi(&mut self, message: Message) -> Result<Step, AbortReason> {
        let host = self.state_machine.host().cloned().ok_or(AbortReason::ConnectionLost)?;
        // The provider may have been removed since the stream's features were sent.
        let Some(acceptor) = self.shared.kerberos_acceptors.load().get(host.as_str()).cloned() else {
            return Ok(Step::Failure(SaslCondition::InvalidMechanism));
        };
        let previous = self.login.kerberos_exchange.take();
        let exchange = if message.is_first { None } else { previous };
        let progress = run_blocking(move || match exchange {
            Some(exchange) => exchange.respond(message.token.expose()),
            None => acceptor.start(message.token.expose()),
        });
        Ok(match progress.await {
            Ok(Progress::Challenge(exchange, token)) => {
                self.login.kerberos_exchange = Some(exchange);
                Step::Challenge(token)
            }
            Ok(Progress::Authenticated(account)) => Step::Authenticated(account),
            Err(refusal) => self.refuse_gssapi(host, refusal).await,
        })
    }

    /// Logs, delays and counts a failure. An invalid ticket names no account, and counts only in the metrics.
    async fn refuse_gssapi(&mut self, host: BareJid, refusal: Refusal) -> Step {
        let Refusal { condition, account, reason } = refusal;
        let reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
        tracing::warn!(domain = %host, address = %self.admission_guard.address, reason, "Kerberos login failed");
        let account = account.unwrap_or(host);
        let verdict = Verdict::Denied(condition);
        self.delay_after_failures(&account).await;
        self.record_verdict(&account, &verdict, LoginOutcome::Refused);
        self.count_verdict(&account, &verdict).await;
        Step::Failure(condition)
    }
}

/// Runs a call into the library on a blocking thread, within `LIBRARY_CALLS` and `CALL_TIMEOUT`.
async fn run_blocking(call: impl FnOnce() -> Result<Progress, Refusal> + Send + 'static) -> Result<Progress, Refusal> {
    let result = async {
        let permit = LIBRARY_CALLS.acquire().await.map_err(Refusal::unavailable)?;
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            call()
        });
        task.await.map_err(Refusal::unavailable)?
    };
    let timed_out = |_| Refusal::unavailable("the Kerberos library timed out; check the load and the disks");
    tokio::time::timeout(CALL_TIMEOUT, result).await.map_err(timed_out)?
}
