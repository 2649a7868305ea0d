//! The checks, conversions and types that several subjects share.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::DomainKind;
use vesta_storage::administration::users::StoredUser;
use vesta_xmpp::{BareJid, Element};

use crate::command_registry::Call;
use crate::error::{Error, ErrorKind, Notice, Result, no_account};
use crate::types::{Account, Domain};

pub(super) fn attribute_or_empty(element: &Element, name: &str) -> String {
    element.attribute(name).unwrap_or_default().to_owned()
}

/// Converts an optional domain to its database form, in which `None` is the empty string.
pub(super) fn domain_or_empty(domain: &Option<Domain>) -> &str {
    domain.as_ref().map_or("", |domain| domain.as_str())
}

/// Fails for the address of a service, or of one of its entities, such as a room.
pub(super) fn refuse_service_address(call: &Call, address: &BareJid) -> Result<()> {
    if call.router.engine().routes().kind(address.domain()) == Some(DomainKind::Service) {
        return Err(no_account(address));
    }
    Ok(())
}

/// Returns the stored account, or fails if there is none. The host check excludes service entities, such as rooms,
/// which are stored in the same table as accounts.
pub(super) async fn require_account(call: &Call, account: &Account) -> Result<StoredUser> {
    let stored = call.store.user(account).await?;
    let is_hosted = call.require_host(account.domain()).is_ok();
    match stored {
        Some(stored) if is_hosted => Ok(stored),
        _ => Err(no_account(account).at("account")),
    }
}

/// Attributes the errors whose code begins with `subject` to the input field `field`. A shard does not know a command's
/// fields, so its errors name none.
pub(super) fn attribute_to(field: &str, subject: &str) -> impl Fn(Error) -> Error {
    move |error| if error.code().starts_with(subject) { error.at(field) } else { error }
}

/// Refuses a caller whose role is limited to one domain. Identity settings decide where secrets are sent and who gets a
/// role (threat T47).
pub(super) fn require_all_domains(call: &Call) -> Result<()> {
    let refusal = notice!(
        "identity-needs-all-domains",
        "only an administrator of all domains can change or test how users log in"
    );
    if call.caller.grant.domain.is_some() { Err(ErrorKind::Forbidden.because(refusal)) } else { Ok(()) }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Step {
    step: usize,
    /// `done`, or `failed`.
    outcome: &'static str,
    description: Notice,
}

impl Step {
    /// Describes one step of a test, from its number and its outcome.
    pub(super) fn new((step, outcome): (usize, std::result::Result<impl Into<Notice>, impl Into<Notice>>)) -> Self {
        match outcome {
            Ok(text) => Self { step, outcome: "done", description: text.into() },
            Err(cause) => Self { step, outcome: "failed", description: cause.into() },
        }
    }
}
