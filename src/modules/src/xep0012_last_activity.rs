//! XEP-0012: Last Activity (version 2.0).
//!
//! The server reports the uptime of the answering router's process (§5). An account reports how long ago its last
//! available resource went offline, with that resource's final status text (§3). It answers its owner and the entities
//! that may see its presence.
//!
//! Deviation: §3 requires `forbidden` for all other requesters. They get `service-unavailable` instead, as from an
//! account that does not exist (threats T14 and T31).

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Timestamp;
use vesta_engine::hooks::{
    Context, Flow, Hook, Hooks, IqAnswer, IqHandler, IqRequest, Order, Scope, SessionUnavailable,
};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::Change;
use vesta_xmpp::payload::last_activity;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, StanzaError, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "contacts", section: "profiles", rank: 3 }]);

/// This module's entry in the table of supported XEPs.
pub const SPEC: Spec = Spec {
    number: 12,
    title: "Last Activity",
    version: "2.0",
    status: Status::Partial,
    since: "0.1.0",
    note: "deviation: strangers get `service-unavailable` instead of `forbidden`, so that they cannot tell whether the account exists",
};

/// The key of an account's last activity in the store.
pub(crate) const STORAGE_KEY: &str = "last_activity";

/// Key `last_activity`. The module costs a small write whenever the last available resource of an account goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Longest status text kept from a user's last presence, in bytes. Longer texts are truncated.
    pub status_bytes_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, status_bytes_max: 1024 }
    }
}

/// The module that answers last activity and uptime queries.
pub struct LastActivity {
    status_bytes_max: usize,
    started_at: Timestamp,
}

/// The stored record of an account: when its last available resource went offline, and its status text.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ActivityRecord {
    last_active_at: Timestamp,
    status: Option<String>,
}

impl LastActivity {
    /// Creates the module for a process that started at `started_at`.
    pub fn new(config: &Config, started_at: Timestamp) -> Self {
        Self { status_bytes_max: config.status_bytes_max, started_at }
    }
}

impl Module for LastActivity {
    fn name(&self) -> &'static str {
        "last_activity"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(ns::LAST_ACTIVITY);
        hooks.account.feature(ns::LAST_ACTIVITY);
        for scope in [Scope::Server, Scope::OwnAccount, Scope::OtherAccount] {
            hooks.iq_get(ns::LAST_ACTIVITY, "query", scope, self.clone());
        }
        hooks.session_unavailable(Order::Records, self);
    }
}

#[async_trait]
impl IqHandler for LastActivity {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let last = match request.scope {
            Scope::Server => {
                ActivityRecord { last_active_at: self.started_at, status: None }.into_response(context.now())
            }
            Scope::OwnAccount => account_last_activity(context, request.from).await?,
            Scope::OtherAccount if context.presence_is_visible_to(request.from).await? => {
                account_last_activity(context, request.from).await?
            }
            Scope::OtherAccount => return Err(Condition::ServiceUnavailable.into()),
        };
        Ok(Some(last.to_element()))
    }
}

#[async_trait]
impl Hook<SessionUnavailable> for LastActivity {
    async fn on(&self, context: &mut Context<'_>, event: &mut SessionUnavailable) -> Flow {
        // Only the last available resource is recorded. It also goes offline when its account is removed, and then
        // nothing is recorded.
        if is_available(context) || context.account_exists().await == Ok(false) {
            return Flow::Continue;
        }
        // The time of the logout would reveal that an invisible user was online.
        if was_invisible(context, &event.stanza).await {
            return Flow::Continue;
        }
        let status = status_of(&event.stanza).map(|status| truncate(status, self.status_bytes_max));
        let record = ActivityRecord { last_active_at: context.now(), status };
        let change = Change::DataPut { key: STORAGE_KEY.into(), value: record.to_bytes() };
        if let Err(error) = context.write(vec![change]).await {
            tracing::warn!(account = %context.account.jid, %error, "cannot record the last activity; check the database");
        }
        Flow::Continue
    }
}

/// Whether a privacy list hides this presence from strangers and from every subscriber. If the roster cannot be read,
/// the presence counts as hidden.
async fn was_invisible(context: &mut Context<'_>, presence: &Envelope) -> bool {
    // This made-up address is in no roster, so it stands for any stranger.
    let is_visible_to_strangers =
        vesta_xmpp::Jid::from_prepared("stranger.invalid").is_ok_and(|it| context.may_send(presence, &it));
    if is_visible_to_strangers {
        return false;
    }
    let subscribers = context.contacts().await.map(|it| it.subscribers()).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot load the roster, so the last activity is not recorded; check the database");
        Vec::new()
    });
    !subscribers.iter().any(|it| context.may_send(presence, it))
}

/// The account's last activity: 0 seconds while a resource is available (§3).
async fn account_last_activity(
    context: &Context<'_>,
    requester: &vesta_xmpp::Jid,
) -> Result<last_activity::LastActivity, StanzaError> {
    if !context.sessions_visible_to(requester).is_empty() {
        return Ok(last_activity::LastActivity { seconds: 0, status: None });
    }
    let stored = context.store().data(&context.account.jid, STORAGE_KEY).await?;
    let record = stored.and_then(|bytes| ActivityRecord::from_bytes(&bytes)).ok_or(Condition::ItemNotFound)?;
    Ok(record.into_response(context.now()))
}

/// When the account's last available resource went offline.
pub(crate) async fn last_seen(context: &Context<'_>) -> Result<Option<Timestamp>, vesta_engine::StoreError> {
    let stored = context.store().data(&context.account.jid, STORAGE_KEY).await?;
    Ok(stored.and_then(|bytes| ActivityRecord::from_bytes(&bytes)).map(|it| it.last_active_at))
}

fn is_available(context: &Context<'_>) -> bool {
    context.sessions().iter().any(|session| session.available.is_some())
}

fn status_of(presence: &Envelope) -> Option<String> {
    if presence.content.is_empty() {
        return None;
    }
    let status = presence.to_element().ok()?.child(ns::CLIENT, "status")?.text();
    Some(status).filter(|status| !status.is_empty())
}

/// Truncates `text` to at most `bytes_max` bytes, at a character boundary.
fn truncate(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

impl ActivityRecord {
    /// The response to a query at time `now`.
    fn into_response(self, now: Timestamp) -> last_activity::LastActivity {
        last_activity::LastActivity { seconds: now.0.saturating_sub(self.last_active_at.0) / 1000, status: self.status }
    }

    /// Encodes the record as `milliseconds` or `milliseconds status`.
    fn to_bytes(&self) -> Bytes {
        match &self.status {
            Some(status) => format!("{} {status}", self.last_active_at.0).into(),
            None => self.last_active_at.0.to_string().into(),
        }
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(bytes).ok()?;
        let (last_active_at, status) = match text.split_once(' ') {
            Some((last_active_at, status)) => (last_active_at, Some(status.to_owned())),
            None => (text, None),
        };
        Some(Self { last_active_at: Timestamp(last_active_at.parse().ok()?), status })
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::engine::AdminCommand;
    use vesta_engine::testing::World;

    use super::*;
    use crate::transcript::iq_error;

    const QUERY: &str = "<query xmlns='jabber:iq:last'/>";

    fn world() -> World {
        World::new(vec![Arc::new(LastActivity::new(&Config::default(), Timestamp(0)))])
    }

    fn query_iq(to: &str) -> String {
        format!("<iq type='get' id='last1' to='{to}'>{QUERY}</iq>")
    }

    fn result_iq(from: &str, query: &str) -> String {
        format!("<iq type='result' id='last1' from='{from}'>{query}</iq>")
    }

    /// XEP-0012 §5: the server reports its uptime.
    #[test]
    fn server_reports_its_uptime() {
        let world = world();
        let romeo = world.connect_available("romeo@example.net/orchard");
        world.advance(123_456_000);
        romeo.sends(&query_iq("example.com"));
        romeo.receives(&result_iq("example.com", "<query xmlns='jabber:iq:last' seconds='123456'/>"));
    }

    /// XEP-0012 §3: a contact gets the time since the account was last online, and its last status text.
    #[test]
    fn contact_gets_time_since_last_logout_and_status_text() {
        let world = world();
        world.befriend("romeo@example.net", "juliet@example.com");
        let romeo = world.connect_available("romeo@example.net/orchard");
        let juliet = world.connect_available("juliet@example.com/balcony");
        let phone = world.connect_available("juliet@example.com/phone");

        juliet.sends("<presence type='unavailable'><status>Heading Home</status></presence>");
        world.forget_received();
        romeo.sends(&query_iq("juliet@example.com"));
        romeo.receives(&result_iq("juliet@example.com", "<query xmlns='jabber:iq:last' seconds='0'/>"));

        phone.sends("<presence type='unavailable'><status>Good night</status></presence>");
        world.forget_received();
        world.advance(903_999);
        romeo.sends(&query_iq("juliet@example.com"));
        romeo.receives(&result_iq(
            "juliet@example.com",
            "<query xmlns='jabber:iq:last' seconds='903'>Good night</query>",
        ));
    }

    /// XEP-0012 §3: a lost connection counts as a logout without status text.
    #[test]
    fn a_lost_session_counts_as_a_logout() {
        let world = world();
        let juliet = world.connect_available("juliet@example.com/balcony");
        juliet.disconnects();
        world.advance(60_000);
        let juliet = world.connect("juliet@example.com/balcony");
        juliet.sends(&query_iq("juliet@example.com"));
        juliet.receives(&result_iq("juliet@example.com", "<query xmlns='jabber:iq:last' seconds='60'/>"));
    }

    /// A removed account's sessions end after the removal, so there is no account to record anything for.
    #[test]
    fn nothing_is_recorded_for_a_removed_account() {
        let world = world();
        let _juliet = world.connect_available("juliet@example.com/balcony");
        world.store().take_calls();
        assert_eq!(world.administer("juliet@example.com", AdminCommand::Remove), Ok(()));
        assert!(!world.store().take_calls().contains(&"write"));
    }

    /// Threat T31: a requester who may not see the presence cannot distinguish an existing account from a missing one.
    #[test]
    fn last_activity_does_not_reveal_account_existence_to_strangers() {
        let world = world();
        let romeo = world.connect_available("romeo@example.net/orchard");
        world.connect_available("juliet@example.com/balcony").disconnects();
        for to in ["juliet@example.com", "nobody@example.com"] {
            romeo.sends(&query_iq(to));
            romeo.receives(&iq_error(&format!("id='last1' from='{to}'"), QUERY, "cancel", "service-unavailable"));
        }
    }

    #[test]
    fn account_that_was_never_online_has_no_last_activity() {
        let world = world();
        let juliet = world.connect("juliet@example.com/balcony");
        juliet.sends(&query_iq("juliet@example.com"));
        juliet.receives(&iq_error("id='last1' from='juliet@example.com'", QUERY, "cancel", "item-not-found"));
    }

    #[test]
    fn status_is_truncated_at_a_character_boundary() {
        assert_eq!(truncate("añb".into(), 2), "a");
        assert_eq!(truncate("añb".into(), 3), "añ");
        assert_eq!(truncate("a".into(), 1024), "a");
    }

    #[test]
    fn record_round_trips_through_bytes() {
        for status in [None, Some("Heading Home, 3 o'clock".to_owned())] {
            let record = ActivityRecord { last_active_at: Timestamp(1_166_549_999_500), status };
            assert_eq!(ActivityRecord::from_bytes(&record.to_bytes()), Some(record));
        }
        assert_eq!(ActivityRecord::from_bytes(b"yesterday"), None);
    }
}
