//! Why an ACME request has failed, and the remedy.

use instant_acme::Problem;
use vesta_notice::{Notice, notice};
use vesta_xmpp::StanzaError;

const CAUSE_CHARACTERS_MAX: usize = 1500;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("cannot reach the ACME server: {0}")]
    Unreachable(String),
    #[error("{}{}", describe(.0), remedy(.0))]
    Problem(Problem),
    #[error("cannot use the database: {0}")]
    SharedState(#[from] StanzaError),
    #[error("invalid ACME data: {0}")]
    Json(#[from] serde_json::Error),
    #[error("cannot create a signing request: {0}")]
    SigningRequest(#[from] rcgen::Error),
    #[error("the order timed out")]
    TimedOut,
    #[error("the CA requires external account binding; set acme.eab_key_id and acme.eab_key_file")]
    BindingRequired,
    #[error("{0}")]
    Other(String),
}

impl From<instant_acme::Error> for Error {
    fn from(error: instant_acme::Error) -> Self {
        match error {
            instant_acme::Error::Api(problem) => Self::Problem(problem),
            instant_acme::Error::Other(error) => {
                // `Server` passes its own errors through `instant_acme` in this variant.
                match error.downcast::<Self>() {
                    Ok(own_error) => *own_error,
                    Err(other_error) => Self::Other(other_error.to_string()),
                }
            }
            error => Self::Other(error.to_string()),
        }
    }
}

impl Error {
    /// The error as one line of bounded length.
    pub(super) fn to_notice(&self) -> Notice {
        let line =
            |text: &str| String::from_iter(text.replace(char::is_control, " ").chars().take(CAUSE_CHARACTERS_MAX));
        let english = line(&self.to_string());
        match self {
            Self::Unreachable(cause) => notice!("acme-unreachable", "{english}", cause = line(cause)),
            Self::Problem(problem) if self.is("connection") || self.is("incorrectResponse") => {
                notice!("acme-challenge-failed", "{english}", cause = line(&describe(problem)))
            }
            Self::TimedOut => notice!("acme-timed-out", "{english}"),
            Self::BindingRequired => notice!("acme-binding-required", "{english}"),
            _ => english.into(),
        }
    }

    /// Whether the server has answered with this error type of RFC 8555 §6.7.
    pub(super) fn is(&self, kind: &str) -> bool {
        matches!(self, Self::Problem(problem) if kind_of(problem) == kind)
    }

    /// Whether the ACME server or the database is unavailable. Such a failure is not caused by the domain name in the
    /// order.
    pub(super) fn is_outage(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::SharedState(_)) || self.is("serverInternal")
    }

    /// Whether the CA has forgotten or deactivated the ACME account.
    pub(super) fn is_account_gone(&self) -> bool {
        self.is("accountDoesNotExist") || (self.is("unauthorized") && self.to_string().contains("deactivated"))
    }
}

/// The error type of a problem without its URN prefix, such as `badNonce`.
fn kind_of(problem: &Problem) -> &str {
    problem.r#type.as_deref().unwrap_or_default().trim_start_matches("urn:ietf:params:acme:error:")
}

/// Advice for the operator, to be appended to the description. It is empty if there is none.
fn remedy(problem: &Problem) -> &'static str {
    match kind_of(problem) {
        "connection" | "incorrectResponse" => "; port 80 of this name must reach acme.http or web.http",
        "dns" => "; this name needs an A or AAAA record",
        "caa" => "; allow this CA in the domain's CAA records",
        "externalAccountRequired" => "; set acme.eab_key_id and acme.eab_key_file",
        "invalidContact" | "unsupportedContact" => "; correct acme.email",
        "invalidProfile" => "; correct acme.profile",
        _ => "",
    }
}

/// The details of a problem and of its subproblems, followed by the error type.
fn describe(problem: &Problem) -> String {
    let subproblem_details = problem.subproblems.iter().filter_map(|it| it.detail.as_deref());
    let details: Vec<&str> = problem.detail.as_deref().into_iter().chain(subproblem_details).collect();
    format!("{} ({})", details.join(": "), kind_of(problem))
}
