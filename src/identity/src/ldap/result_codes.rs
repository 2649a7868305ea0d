//! Tells a refused request from a failed server, by the result codes of RFC 4511 §4.1.9.

use ldap3::LdapError;

const PROTOCOL_ERROR: u32 = 2;
const TIME_LIMIT_EXCEEDED: u32 = 3;
pub(super) const SIZE_LIMIT_EXCEEDED: u32 = 4;
const AUTH_METHOD_NOT_SUPPORTED: u32 = 7;
const STRONGER_AUTH_REQUIRED: u32 = 8;
const REFERRAL: u32 = 10;
pub(super) const ADMIN_LIMIT_EXCEEDED: u32 = 11;
const CONFIDENTIALITY_REQUIRED: u32 = 13;
const NO_SUCH_OBJECT: u32 = 32;
const BUSY: u32 = 51;
const UNAVAILABLE: u32 = 52;

/// Whether other requests to this server would fail too. Any other error concerns one request, and must not affect
/// other users.
pub(super) fn is_server_failure(error: &LdapError) -> bool {
    match error {
        LdapError::LdapResult { result } => matches!(
            result.rc,
            AUTH_METHOD_NOT_SUPPORTED | STRONGER_AUTH_REQUIRED | CONFIDENTIALITY_REQUIRED | BUSY | UNAVAILABLE
        ),
        LdapError::FilterParsing => false,
        _ => true,
    }
}

/// Whether a bind's result refuses this user: a problem with an attribute (16 to 21), the name (32 to 36), the
/// credentials (48 to 50), a policy (53) or the naming rules (64).
pub(super) fn is_user_refused(code: u32) -> bool {
    matches!(code, 16..=21 | 32..=36 | 48..=50 | 53 | 64)
}

/// Whether the server has ended a search early.
pub(super) fn is_limit(code: u32) -> bool {
    matches!(code, TIME_LIMIT_EXCEEDED | SIZE_LIMIT_EXCEEDED | ADMIN_LIMIT_EXCEEDED)
}

/// An error's cause and remedy, for an operator.
pub(super) fn describe_error(error: &LdapError) -> String {
    match error {
        LdapError::Timeout { .. } => "no answer in time".into(),
        LdapError::LdapResult { result } => match result.rc {
            NO_SUCH_OBJECT => "there is no entry with that base DN".into(),
            REFERRAL => format!("the server refers to {:?}; check base_dn, or put that server into urls", result.refs),
            STRONGER_AUTH_REQUIRED | CONFIDENTIALITY_REQUIRED => {
                format!("the server requires TLS; use an ldaps:// URL or starttls = true ({result})")
            }
            PROTOCOL_ERROR => format!("the server does not support the request ({result})"),
            _ => result.to_string(),
        },
        error => vesta_common::http::format_error_chain(error),
    }
}
