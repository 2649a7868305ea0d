//! The command that says what has become of the messages from one address to another. It shows no text of a message.
//!
//! | file | subject |
//! |---|---|
//! | `evidence` | finds the messages in the archives, the queues and the routers' memory |
//! | `messages` | combines those finds into one row per message |
//! | `findings` | what would stop a message now |
//! | `wording` | explains a refusal |

mod evidence;
mod findings;
mod messages;
mod wording;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_xmpp::{BareJid, Jid};

use self::evidence::Search;
use self::findings::Finding;
use self::messages::{Message, Observation, Source};
use crate::command_registry::Role::Operator;
use crate::command_registry::{Call, Effect, Registry};
use crate::error::Result;
use crate::services::delivery_check::UnackedMessage;
use crate::types::{Address, Time, now};

pub(super) fn register(registry: &mut Registry) {
    let text = "Message diagnosis. Says what has become of the messages from one address to another, and what would \
                stop one now. Give both addresses, or a message's id.";
    registry.define("message.diagnose", "GET /message-diagnosis", Operator, text, diagnose).effect =
        Effect::AuditedRead;
}

// No field has the name of a scope field, so the role must be for all domains. The result has both parties' data.
#[derive(Deserialize, JsonSchema)]
struct Question {
    /// The sender's address.
    #[schemars(extend("x-user-name" = true))]
    sender: Option<Address>,
    /// The recipient's address, or a room's.
    #[schemars(extend("x-user-name" = true))]
    recipient: Option<Address>,
    /// About when the message was sent. The search covers one hour before and after. Default: the newest messages.
    time: Option<Time>,
    /// The message's `id` or origin id.
    id: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Diagnosis {
    sender: String,
    recipient: String,
    /// The messages that were found, newest first.
    #[schemars(extend("x-table" = ["time", "id", "state", "sender_archive", "recipient_archive", "explanation"]))]
    messages: Vec<Message>,
    /// What applies between the two addresses now, most severe first.
    #[schemars(extend("x-table" = ["severity", "cause", "explanation"]))]
    findings: Vec<Finding>,
}

async fn diagnose(call: Call, Question { sender, recipient, time, id }: Question) -> Result<Diagnosis> {
    let id = id.map(|id| id.trim().to_owned()).filter(|id| !id.is_empty());
    let mut search = Search::new(&call, id, time.map(|time| time.0));
    let sender = complete_address(&call, sender).await?;
    let recipient = complete_address(&call, recipient).await?;
    let (sender, recipient) = match (sender, recipient) {
        (Some(sender), Some(recipient)) => (sender, recipient),
        (sender, recipient) => find_parties(&mut search, sender.as_ref(), recipient.as_ref()).await?,
    };
    let (mut findings, unacked) = findings::between(&call, &sender, &recipient).await?;
    let mut observations = search.observe(&sender, &recipient).await?;
    for UnackedMessage { time, id } in unacked {
        // A message without a time may be of any period.
        let source = Source::Session { has_time: time.is_some() };
        let time = time.unwrap_or(search.center.min(now()));
        if search.includes(time, id.as_deref()) {
            observations.push(Observation { time, id, source });
        }
    }
    if search.has_forgotten_refusals {
        findings.push(Finding::forgotten_refusals());
    }
    if !search.is_complete {
        findings.push(Finding::incomplete_search());
    }
    if search.silent_routers > 0 {
        findings.push(Finding::silent_routers(search.silent_routers));
    }
    findings.extend(search.mistyped_recipients.iter().map(|address| Finding::mistyped_recipient(address)));
    let archives = evidence::archives_of(&call, &sender, &recipient);
    let (messages, has_more) = messages::combine(observations, archives, search.center);
    if has_more {
        findings.push(Finding::more_messages());
    }
    if messages.is_empty() {
        findings.push(Finding::no_message());
    }
    findings.sort_by_key(|finding| finding.severity);
    Ok(Diagnosis { sender: sender.to_string(), recipient: recipient.to_string(), messages, findings })
}

/// Reads a name without `@` as a user of the first domain, unless it is more likely a domain.
async fn complete_address(call: &Call, address: Option<Address>) -> Result<Option<Jid>> {
    let Some(Address(address)) = address else { return Ok(None) };
    if address.is_domain()
        && call.host_of(address.domain()).is_none()
        && let Ok(account) = BareJid::parse(&format!("{address}@{}", call.config.default_domain))
        && (!address.domain().contains('.') || call.store.account_exists(&account).await?)
    {
        return Ok(Some(account.into()));
    }
    Ok(Some(address))
}

/// Finds the sender and the recipient of the message with the search's id.
async fn find_parties(search: &mut Search<'_>, sender: Option<&Jid>, recipient: Option<&Jid>) -> Result<(Jid, Jid)> {
    if !search.has_id() {
        let field = if sender.is_none() { "sender" } else { "recipient" };
        return Err(invalid!("diagnosis-incomplete", "give the sender and the recipient, or a message's id").at(field));
    }
    search.find_parties(sender, recipient).await?.ok_or_else(|| {
        not_found!(
            "diagnosis-id-not-found",
            "none of the messages that were searched has this id; add the sender, or the exact time"
        )
    })
}
