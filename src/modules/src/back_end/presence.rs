//! The command that reads the presence of many users.

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Activity, Context};
use vesta_management::coded::{Error, Result};
use vesta_management::command::{BackEndScope, Effect};
use vesta_management::list::Page;
use vesta_management::request::{Request, Respond};
use vesta_management::types::{Account, Domain, Time};
use vesta_management::{CommandContext, Declarations, Role};
use vesta_xmpp::ns;

use super::commands::enabled_host;
use crate::xep0012_last_activity::last_seen;

const USERS_MAX: usize = 1_000;
const CONCURRENT_REQUESTS: usize = 32;
const STATUS_CHARS_MAX: usize = 500;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Presence. Shows which of up to 1000 users are online, in the order of the request.";
    it.define("user.presence", "POST /presence", Role::Viewer, text, list).allow_scope(BackEndScope::Read).effect =
        Effect::Read;
}

#[derive(Deserialize, JsonSchema)]
struct Users {
    /// The accounts, each as user@domain.
    users: Vec<Account>,
    /// The domain that all of them must have.
    domain: Option<Domain>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct Presence {
    account: String,
    /// Whether a device is connected.
    online: bool,
    /// `online`, `chat`, `away`, `xa` or `dnd`. Without a connection `offline`, or `detached` while a session awaits
    /// resumption.
    presence: String,
    status_text: Option<String>,
    /// When an offline user's presence ended.
    last_seen: Option<Time>,
}

async fn list(call: CommandContext, Users { users, domain }: Users) -> Result<Page<Presence>> {
    if users.len() > USERS_MAX {
        return Err(invalid!("users-too-many", "one call takes at most {count} users", count = USERS_MAX).at("users"));
    }
    for account in &users {
        if let Some(domain) = &domain
            && domain.as_str() != account.domain()
        {
            return Err(
                failure!(Forbidden, "user-foreign", "{account} is not a user of {domain}", account, domain).at("users")
            );
        }
        call.require_host(account.domain())?;
        enabled_host(&call, account)?;
    }
    let requests = Vec::from_iter(users.iter().map(|account| call.send_json(account, GetPresence)));
    let presences = stream::iter(requests).buffered(CONCURRENT_REQUESTS).try_collect::<Vec<_>>().await?;
    Ok(Page::from_iter(presences))
}

#[derive(Serialize, Deserialize)]
pub(super) struct GetPresence;

impl Request for GetPresence {
    const NAME: &'static str = "urn:vesta:back-end:presence";
    type Response = Presence;
}

pub(super) struct PresenceReader;

#[async_trait]
impl Respond<GetPresence, Error> for PresenceReader {
    async fn respond(&self, context: &mut Context<'_>, _: GetPresence) -> Result<Presence> {
        let sessions = context.sessions();
        let connected = sessions.iter().filter(|it| context.activity(it) != Activity::Detached);
        // The session with the highest priority, and then the newest presence, represents the account.
        let best = connected.max_by_key(|session| session.available.as_ref().map(|it| (it.priority, it.since)));
        let stanza = best.and_then(|it| it.available.as_ref()?.stanza.to_element().ok());
        let child_text = |name| {
            let child = stanza.as_ref()?.child(ns::CLIENT, name)?;
            Some(child.text().chars().take(STATUS_CHARS_MAX).collect::<String>())
        };
        let (presence, last_seen) = match best {
            Some(_) => {
                let show = child_text("show");
                let known_show = ["chat", "away", "xa", "dnd"].into_iter().find(|it| show.as_deref() == Some(*it));
                (known_show.unwrap_or("online"), None)
            }
            None if sessions.is_empty() => ("offline", last_seen(context).await?.map(|it| Time(it.0))),
            None => ("detached", None),
        };
        Ok(Presence {
            account: context.account.jid.to_string(),
            online: best.is_some(),
            presence: presence.into(),
            status_text: child_text("status"),
            last_seen,
        })
    }
}
