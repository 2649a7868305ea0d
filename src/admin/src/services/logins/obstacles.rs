//! Finds the states of an account that prevent logins. Clients are not told these causes (threat T14), so the router
//! infers them.

use vesta_common::logins::LoginOutcome;
use vesta_engine::login::{AccountAccess, INTERNAL_PROVIDER, Policy};

/// The causes for which the account's logins fail now.
pub(super) fn obstacles(access: &AccountAccess, policy: &Policy) -> Vec<LoginOutcome> {
    let owner = access.owning_provider();
    let needs_password = policy.providers.iter().all(|it| it.name() == INTERNAL_PROVIDER) && !access.is_external();
    let checks = [
        (access.is_locked, LoginOutcome::Locked),
        (access.is_disabled(), LoginOutcome::Disabled),
        (owner.is_some_and(|owner| !policy.has(owner)), LoginOutcome::ProviderRemoved),
        (needs_password && !access.has_password, LoginOutcome::NoPassword),
    ];
    checks.into_iter().filter_map(|(applies, cause)| applies.then_some(cause)).collect()
}

/// Replaces the refusal that a client has seen with its cause.
pub(super) fn cause_of(seen: LoginOutcome, access: &AccountAccess, policy: &Policy) -> LoginOutcome {
    use LoginOutcome::{Disabled, Refused, TokenRejected, WrongPassword};
    match seen {
        WrongPassword | TokenRejected | Disabled | Refused => {
            obstacles(access, policy).first().copied().unwrap_or(seen)
        }
        _ => seen,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_state_explains_a_rejected_password() {
        let cause = |access: &AccountAccess| cause_of(LoginOutcome::WrongPassword, access, &Policy::default());
        let mut access = AccountAccess::default();
        assert_eq!(cause(&access), LoginOutcome::NoPassword);
        access.has_password = true;
        assert_eq!(cause(&access), LoginOutcome::WrongPassword);
        access.provider_links.push(("identity:ldap".into(), Default::default()));
        assert!(obstacles(&access, &Policy::default()).contains(&LoginOutcome::ProviderRemoved));
        access.is_locked = true;
        assert_eq!(cause(&access), LoginOutcome::Locked);
    }
}
