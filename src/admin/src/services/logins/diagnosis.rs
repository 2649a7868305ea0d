//! Derives the reasons why a user cannot log in from the account's state and its login history. It does no I/O.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use vesta_common::logins::LoginOutcome;
use vesta_engine::login::{AccountAccess, Outcome, Policy};

use super::history::Login;
use super::obstacles::obstacles;
use crate::command_registry::text_of;
use crate::support::pages::Language;
use crate::types::{DAY_MS, Time};

/// How long a throttled or delayed attempt suggests that the next one will be, too.
const THROTTLE_MS: u64 = 300_000;

/// The facts about one account from which the findings are derived.
pub(crate) struct Evidence<'a> {
    pub(crate) access: &'a AccountAccess,
    pub(crate) policy: &'a Policy,
    /// The current answer of the directory that owns the account.
    pub(crate) directory_answer: Option<Outcome>,
    /// Newest first. `None` if the history is turned off.
    pub(crate) history: Option<&'a [Login]>,
    /// The newest entry whose address is banned.
    pub(crate) banned: Option<&'a Login>,
    /// The current time, in milliseconds since 1970.
    pub(crate) now: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Severity {
    Blocking,
    Warning,
    Info,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Cause {
    DomainSuspended,
    Locked,
    Disabled,
    ProviderRemoved,
    NoPassword,
    DirectoryUnreachable,
    Banned,
    Throttled,
    Delayed,
    WrongPassword,
    WrongProviderPassword,
    NeedsSingleSignOn,
    NeedsAppToken,
    TokenExpired,
    TokenRejected,
    UnsupportedMechanism,
    SessionLimit,
    NoRole,
    /// The code of the second factor was missing or wrong.
    WrongCode,
    Unavailable,
    Incomplete,
    ChannelBinding,
    InvalidRequest,
    Refused,
    ChangedSince,
    Working,
    NoAttempt,
    HistoryOff,
}

impl Cause {
    /// Explains the outcome of a login. What a wrong password means depends on the provider that owns the account.
    fn of(outcome: LoginOutcome, access: &AccountAccess) -> Self {
        let is_sso_user = match access.owning_provider() {
            Some(owner) => owner == vesta_identity::oidc::PROVIDER_NAME,
            None => !access.has_password && access.provider_link("kerberos").is_some(),
        };
        let is_app_user = access.owning_provider() == Some(vesta_identity::jwt::PROVIDER_NAME);
        match outcome {
            LoginOutcome::WrongPassword if is_app_user => Self::NeedsAppToken,
            LoginOutcome::WrongPassword if is_sso_user => Self::NeedsSingleSignOn,
            LoginOutcome::WrongPassword if access.is_external() => Self::WrongProviderPassword,
            LoginOutcome::WrongPassword => Self::WrongPassword,
            LoginOutcome::Locked => Self::Locked,
            LoginOutcome::Disabled => Self::Disabled,
            LoginOutcome::NoPassword => Self::NoPassword,
            LoginOutcome::ProviderRemoved => Self::ProviderRemoved,
            LoginOutcome::TokenExpired => Self::TokenExpired,
            LoginOutcome::TokenRejected => Self::TokenRejected,
            LoginOutcome::UnsupportedMechanism => Self::UnsupportedMechanism,
            LoginOutcome::SessionLimit => Self::SessionLimit,
            LoginOutcome::Throttled => Self::Throttled,
            LoginOutcome::WrongCode => Self::WrongCode,
            LoginOutcome::NoRole => Self::NoRole,
            LoginOutcome::Unavailable => Self::Unavailable,
            LoginOutcome::Incomplete => Self::Incomplete,
            LoginOutcome::ChannelBinding => Self::ChannelBinding,
            LoginOutcome::InvalidRequest => Self::InvalidRequest,
            _ => Self::Refused,
        }
    }
}

/// A statement about an account's logins. `time`, `address` and `method` describe the attempt that it is based on.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Finding {
    severity: Severity,
    cause: Cause,
    time: Option<Time>,
    address: Option<String>,
    method: Option<String>,
    explanation: String,
    remedy: String,
}

impl Finding {
    pub(crate) fn domain_suspended() -> Self {
        Self::new(Severity::Blocking, Cause::DomainSuspended, None)
    }

    fn new(severity: Severity, cause: Cause, login: Option<&Login>) -> Self {
        let id = format!("login-finding-{}", text_of(&json!(cause)));
        let explanation = Language::ENGLISH.text(&id, &Default::default());
        let remedy = Language::ENGLISH.text(&(id + ".remedy"), &Default::default());
        let address = login.map(|it| it.address.clone());
        let method = login.map(|it| it.method.clone());
        Self { severity, cause, time: login.map(|it| it.time.clone()), address, method, explanation, remedy }
    }
}

impl Evidence<'_> {
    /// At least one finding and at most one per cause, the most severe first.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let history = self.history.unwrap_or_default();
        let mut findings = Vec::<Finding>::new();
        let mut add = |severity, cause, login: Option<&Login>| {
            if findings.iter().all(|it| it.cause != cause) {
                findings.push(Finding::new(severity, cause, login));
            }
        };
        // An obstacle is a state of the account that refuses every login, such as a lock.
        for obstacle in obstacles(self.access, self.policy) {
            let blocked_login = history.first().filter(|it| it.result == obstacle);
            add(Severity::Blocking, Cause::of(obstacle, self.access), blocked_login);
        }
        match self.directory_answer {
            Some(Outcome::Unavailable) => add(Severity::Blocking, Cause::DirectoryUnreachable, None),
            Some(Outcome::Rejected | Outcome::Unknown) => add(Severity::Blocking, Cause::Disabled, None),
            _ => {}
        }
        if self.banned.is_some() {
            add(Severity::Warning, Cause::Banned, self.banned);
        }
        for (index, login) in history.iter().enumerate() {
            let later_logins = &history[..index];
            if self.is_unresolved_failure(login, later_logins) {
                add(Severity::Warning, Cause::of(login.result, self.access), Some(login));
                if login.delayed && self.age_of(login) < THROTTLE_MS {
                    add(Severity::Warning, Cause::Delayed, Some(login));
                }
            }
        }
        // The findings above were added in the order of their severity.
        let worst = findings.first().map(|it| it.severity);
        if let Some(summary) = self.summary(worst) {
            findings.push(summary);
        }
        findings
    }

    /// The informational finding that ends the list. There is one if the last login worked despite warnings, or if
    /// there is no other finding.
    fn summary(&self, worst: Option<Severity>) -> Option<Finding> {
        let last = self.history.and_then(<[Login]>::first);
        let has_last_succeeded = last.is_some_and(|login| login.result == LoginOutcome::Success);
        let has_only_warnings = matches!(worst, None | Some(Severity::Warning));
        let cause = if has_last_succeeded && has_only_warnings && self.banned.is_none() {
            Cause::Working
        } else if worst.is_some() {
            return None;
        } else if last.is_some() {
            // The last attempt failed, but its cause no longer applies.
            Cause::ChangedSince
        } else if self.history.is_some() {
            Cause::NoAttempt
        } else {
            Cause::HistoryOff
        };
        Some(Finding::new(Severity::Info, cause, last))
    }

    /// Whether the same attempt would probably fail again. The account's current obstacles are reported separately.
    fn is_unresolved_failure(&self, login: &Login, later: &[Login]) -> bool {
        use LoginOutcome::*;
        // A success elsewhere may come from another device, so it resolves only a failure that has not recurred for a
        // day.
        let resolves = |success: &Login| {
            let is_same_client = success.address == login.address && success.front_end() == login.front_end();
            is_same_client || self.age_of(login) > DAY_MS
        };
        if later.iter().any(|it| it.result == Success && resolves(it)) {
            return false;
        }
        match login.result {
            Success | Locked | Disabled | NoPassword | ProviderRemoved => false,
            Throttled => self.age_of(login) < THROTTLE_MS,
            NoRole if self.access.has_role => false,
            // After a new password or another revocation of logins, an earlier failure says nothing about the next
            // attempt.
            _ => login.generation == self.access.generation.0,
        }
    }

    fn age_of(&self, login: &Login) -> u64 {
        self.now.saturating_sub(login.time.0)
    }
}

#[cfg(test)]
mod tests {
    use LoginOutcome::{Locked, Success, Throttled, WrongPassword};

    use super::*;

    fn login(result: LoginOutcome, address: &str, method: &str) -> Login {
        let address = address.into();
        let method = method.into();
        Login { time: Time(0), result, address, method, attempts: 1, delayed: false, generation: 0 }
    }

    fn causes(history: &[Login], now: u64) -> Vec<Cause> {
        let mut access = AccountAccess::default();
        let policy = &Policy::default();
        let history = Some(history);
        access.has_password = true;
        let evidence = Evidence { access: &access, policy, directory_answer: None, history, banned: None, now };
        evidence.findings().iter().map(|it| it.cause).collect()
    }

    #[test]
    fn success_elsewhere_does_not_hide_a_recent_failure() {
        let after = |address, method| [login(Success, address, method), login(WrongPassword, "192.0.2.1", "PLAIN")];
        assert_eq!(causes(&after("192.0.2.1", "SCRAM-SHA-1"), 0), [Cause::Working]);
        for history in [after("192.0.2.2", "PLAIN"), after("192.0.2.1", "console")] {
            assert_eq!(causes(&history, 0), [Cause::WrongPassword, Cause::Working]);
            assert_eq!(causes(&history, 2 * DAY_MS), [Cause::Working]);
        }
    }

    #[test]
    fn past_lock_or_throttle_is_no_problem() {
        assert_eq!(causes(&[login(Throttled, "192.0.2.1", "console")], 0), [Cause::Throttled]);
        for result in [Locked, Throttled] {
            assert_eq!(causes(&[login(result, "192.0.2.1", "console")], THROTTLE_MS), [Cause::ChangedSince]);
        }
    }
}
