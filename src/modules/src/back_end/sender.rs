//! Checks in the sender's account that it may send a message.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::Context;
use vesta_engine::submission::to_text;
use vesta_management::CommandContext;
use vesta_management::coded::{Error, ErrorKind, Result, no_account};
use vesta_management::request::{Request, Respond};
use vesta_xmpp::{BareJid, Envelope};

use super::bounce::{Refuser, explain};

#[derive(Serialize, Deserialize)]
pub(super) struct CheckSender {
    message: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Checked {
    message: String,
    is_archived: bool,
}

impl Request for CheckSender {
    const NAME: &'static str = "urn:vesta:back-end:check-sender";
    type Response = Option<Checked>;
}

/// Returns the message as the modules have changed it, and whether the sender archives it. `None` if a module has
/// handled it.
pub(super) async fn check(
    call: &CommandContext,
    sender: &BareJid,
    message: &Envelope,
) -> Result<Option<(Envelope, bool)>> {
    let request = CheckSender { message: to_text(message) };
    let response = call.send_json(sender, request).await.map_err(|error| match error.kind {
        // The message has been validated already. So `Invalid` means that the sender's router does not know the
        // request, because it has not enabled the module yet.
        ErrorKind::Invalid => ErrorKind::Unavailable.because(error.notice),
        _ => error,
    })?;
    let Some(checked) = response else { return Ok(None) };
    Ok(Some((parse(&checked.message)?, checked.is_archived)))
}

fn parse(message: &str) -> Result<Envelope> {
    Envelope::read_standalone(message.as_bytes()).map_err(|cause| invalid!("message-malformed", "{cause}", cause))
}

pub(super) struct SenderChecks;

#[async_trait]
impl Respond<CheckSender, Error> for SenderChecks {
    async fn respond(&self, context: &mut Context<'_>, request: CheckSender) -> Result<Option<Checked>> {
        let sender = &context.account.jid;
        let message = parse(&request.message)?;
        let access = context.store().access(sender).await?.ok_or_else(|| no_account(sender))?;
        let is_locked_or_disabled = access.check_credential(None).is_err();
        if is_locked_or_disabled {
            return Err(failure!(Forbidden, "sender-locked", "the account {sender} is locked or disabled", sender));
        }
        let checked = context
            .check_outbound(message.clone())
            .await
            .map_err(|error| explain(Refuser::Sender, &message, &error))?;
        Ok(checked.map(|it| Checked { message: to_text(&it.stanza), is_archived: it.archived }))
    }
}
