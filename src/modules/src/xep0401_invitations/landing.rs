//! The data of an invitation's landing page, and registration from that page.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, IqRequest, RegistrationHandler, Scope};
use vesta_management::CommandContext;
use vesta_management::coded::{Error, ErrorKind, Result, none_if_not_found};
use vesta_management::request::{Request, Respond};
use vesta_xmpp::payload::register::Register;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, ns};

use super::Invitations;
use super::requests::Show;
use super::tokens::invitation_uri;
use crate::entity::hash_name;

/// An invitation that can still be used.
#[derive(Serialize)]
pub struct OpenInvitation {
    /// The `xmpp:` URI for clients.
    pub uri: String,
    /// The user who becomes the recipient's contact.
    pub contact: Option<String>,
    /// Whether the recipient can register an account.
    pub can_register: bool,
    /// The user name, if the invitation fixes it.
    pub user_name: Option<String>,
    /// The time of expiry (XEP-0082).
    pub expires: String,
}

/// Looks up an invitation without using it.
pub async fn find(call: &CommandContext, host: &str, token: &str) -> Result<Option<OpenInvitation>> {
    let Ok(service) = call.require_host(host).and_then(|()| call.service_of("invitations", host)) else {
        return Ok(None);
    };
    let found = none_if_not_found(call.request(&service, Show { id: hash_name(token) }).await)?;
    let found = found.map(|it| OpenInvitation {
        uri: invitation_uri(&it.terms, host, token),
        contact: it.terms.contact().map(ToString::to_string),
        can_register: it.terms.allows_account && call.engine().accepts_invitations(host),
        user_name: it.terms.username,
        expires: it.expires,
    });
    Ok(found.filter(|it| it.can_register || it.contact.is_some()))
}

/// Creates the account to which it is sent, exactly as a client's registration does (XEP-0445).
///
/// It fails with `Conflict` if the name is taken, `NotFound` if the invitation is unusable, and `Invalid` if the
/// password is.
#[derive(Serialize, Deserialize)]
pub struct RegisterInvited {
    /// The invitation's token.
    pub token: String,
    /// The new account's password.
    pub password: String,
}

impl Request for RegisterInvited {
    const NAME: &'static str = "urn:vesta:invitations:register";
    type Response = ();
}

#[async_trait]
impl Respond<RegisterInvited, Error> for Invitations {
    async fn respond(&self, context: &mut Context<'_>, request: RegisterInvited) -> Result<()> {
        // The request is turned into the IQ that a client would send, so that the same checks apply.
        let username = context.account.jid.local().map(Into::into);
        let query = Register { username, password: Some(request.password.as_str().into()), ..Register::default() };
        let query = query.to_element().with_child(Element::new(ns::PREAUTH, "preauth").with("token", request.token));
        let stanza = Envelope::iq(IqType::Set, "landing-page", Some(&query));
        let host: Jid = context.account.jid.to_domain().into();
        let request = IqRequest { stanza: &stanza, from: &host, scope: Scope::Server };
        RegistrationHandler::answer(self, context, &request).await.map(drop).map_err(|error| {
            let kind = match error.condition {
                Condition::Conflict => ErrorKind::Conflict,
                Condition::ItemNotFound => ErrorKind::NotFound,
                Condition::NotAcceptable | Condition::BadRequest => ErrorKind::Invalid,
                _ => ErrorKind::Unavailable,
            };
            kind.because(context.notice_of(error.text.unwrap_or_else(|| error.condition.name().into())))
        })
    }
}
