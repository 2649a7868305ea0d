//! In-band registration before authentication (XEP-0077), with invitations (XEP-0445).

use std::time::Duration;

use tokio::time::Instant;
use vesta_xmpp::payload::register::Register;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::{AbortReason, Negotiation, overload_error};
use crate::admission::login_queue::{LoginStep, Overloaded};

/// The time that a stream gets in addition to the login timeout once it has been sent a registration form, which a
/// person fills in.
pub(super) const FORM_TIME: Duration = Duration::from_secs(15 * 60);

/// A stream's progress towards a registration.
#[derive(Debug, Default)]
pub(super) struct Registration {
    /// The accepted `<preauth/>`. Routers keep no state for the stream, so this element is added to the registration
    /// request.
    invitation: Option<Box<Element>>,
    /// Whether the deadline has been extended by `FORM_TIME`.
    has_form: bool,
}

impl Negotiation {
    /// Passes a registration IQ to a router and returns the answer. The IQ asks for the form, presents an invitation,
    /// or creates the account.
    pub(super) async fn register(&mut self, mut stanza: Envelope) -> Result<Envelope, AbortReason> {
        self.flush().await?;
        // The state machine has checked that any `to` names the stream's host.
        let host = self.state_machine.host().cloned().ok_or(AbortReason::ConnectionLost)?;
        let account = requested_account(&host, &stanza).unwrap_or(host);
        self.admit_login(LoginStep::Authenticate).await.map_err(|Overloaded| AbortReason::Failed(overload_error()))?;
        let preauth = stanza.payload_element().ok().flatten().filter(|payload| payload.is(ns::PREAUTH, "preauth"));
        let creates_account = stanza.kind == StanzaType::Iq(IqType::Set) && preauth.is_none();
        let asks_for_form = stanza.kind == StanzaType::Iq(IqType::Get) && preauth.is_none();
        if creates_account {
            self.attach_invitation(&mut stanza);
            let is_within_quota = self.admission_guard.try_take_registration_quota(Instant::now());
            if !is_within_quota {
                return stanza.error(&quota_error()).ok_or(AbortReason::ConnectionLost);
            }
        }
        let registered =
            self.shared.login_queue.run(LoginStep::Authenticate, self.shared.uplink.register(account, stanza)).await;
        let answer = registered
            .map_err(|Overloaded| AbortReason::Failed(overload_error()))?
            .ok_or(AbortReason::ConnectionLost)?;
        if answer.kind.is_error() {
            if creates_account {
                self.admission_guard.refund_registration_quota(Instant::now());
            }
            return Ok(answer);
        }
        // A person needs time to fill in the form. A client with an invitation gets that time too, because it may show
        // a form of its own without asking for one.
        if asks_for_form || preauth.is_some() {
            self.allow_time_for_form();
        }
        if let Some(preauth) = preauth {
            self.registration.invitation = Some(Box::new(preauth));
        }
        Ok(answer)
    }

    /// Adds the invitation that the client has presented earlier, if any, to the payload of a registration request.
    fn attach_invitation(&self, stanza: &mut Envelope) {
        if let Some(invitation) = &self.registration.invitation
            && let Ok(Some(query)) = stanza.payload_element()
        {
            stanza.content = query.with_child(Element::clone(invitation)).to_bytes(ns::CLIENT);
        }
    }

    /// Extends the deadline only once, so that further requests cannot keep the connection open (T10).
    fn allow_time_for_form(&mut self) {
        if !self.registration.has_form {
            self.registration.has_form = true;
            self.extend_deadline(FORM_TIME);
        }
    }
}

fn quota_error() -> StanzaError {
    let text = "Too many accounts were registered from your address. Try again later.";
    StanzaError::new(Condition::ResourceConstraint).with_text(text)
}

/// The account that a registration request names. The request goes to that account's shard.
fn requested_account(host: &BareJid, stanza: &Envelope) -> Option<BareJid> {
    let payload = stanza.payload_element().ok()??;
    let username = Register::parse(&payload).ok()?.username.filter(|username| !username.is_empty())?;
    Jid::from_parts(Some(&username), host.domain(), None).ok()?.as_bare()
}
