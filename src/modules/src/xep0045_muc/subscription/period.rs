//! The stored form of an account's ended subscriptions to one room. The key ends in the account's JID, so the value is
//! a *grant*: the store finds it by account, and it ends with the account.
//!
//! A subscription can end while its subscriber is offline. The room then keeps the *period* that the subscription
//! covered, so that the subscriber can still get the messages of that time.

use std::sync::Arc;

use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::{BareJid, Element, Envelope};

use super::stored::LISTED_MAX;
use super::{NAMESPACE, Node, Nodes};

pub(crate) const KEY_PREFIX: &str = "former-subscriber:";
/// How long a period is kept after its end, unless the room's retention is shorter.
const KEPT_DAYS: u32 = 30;
const DAY_MS: u64 = 86_400_000;

/// An ended subscription.
#[derive(Debug)]
pub(crate) struct Period {
    /// The subscription covers the messages after `since`, up to and including `until`.
    pub(crate) since: StoredId,
    pub(crate) until: StoredId,
    pub(crate) nodes: Nodes,
    pub(crate) subscribed_at: Timestamp,
    pub(crate) ended_at: Timestamp,
    /// The retention of the room's messages. `None` if they are kept forever.
    pub(crate) retention_days: Option<u32>,
    /// The event that tells the subscriber why the subscription has ended.
    pub(crate) notice: Option<(Node, Arc<Envelope>)>,
}

/// The key of an account's periods in a room's data.
pub(crate) fn key(account: &BareJid) -> String {
    [KEY_PREFIX, account.as_str()].concat()
}

/// The change that stores an account's periods, or removes the value if there are none.
pub(crate) fn save(key: String, periods: &[Period]) -> Change {
    let value = Element::new(NAMESPACE, "periods").with_children(periods.iter().map(Period::to_element)).to_bytes("");
    if periods.is_empty() { Change::DataRemove { key } } else { Change::DataPut { key, value } }
}

impl Period {
    /// The id of the period's last event. A notice has no stored id, so it gets one that follows the last message.
    pub(crate) fn last_id(&self) -> StoredId {
        if self.notice.is_some() { StoredId::next(self.until, self.ended_at) } else { self.until }
    }

    /// The time after which the period is no longer kept.
    pub(crate) fn expiry(&self) -> Timestamp {
        let days = self.retention_days.unwrap_or(KEPT_DAYS).min(KEPT_DAYS);
        Timestamp(self.ended_at.0 + u64::from(days) * DAY_MS)
    }

    /// An account's periods in one room, oldest first.
    pub(crate) async fn load(
        context: &Context<'_>,
        room: &BareJid,
        account: &BareJid,
    ) -> Result<Vec<Self>, StoreError> {
        let Some(value) = context.store().data(room, &key(account)).await? else { return Ok(Vec::new()) };
        Ok(Self::parse_all(&value))
    }

    /// The periods of the context's account in all rooms.
    pub(crate) async fn load_all(context: &Context<'_>) -> Result<Vec<(BareJid, Vec<Self>)>, StoreError> {
        let values = context.store().values_granted_to(&context.account.jid, KEY_PREFIX, LISTED_MAX).await?;
        Ok(values.into_iter().map(|(room, value)| (room, Self::parse_all(&value))).collect())
    }

    /// Parses a stored value. Malformed periods are skipped.
    pub(crate) fn parse_all(value: &[u8]) -> Vec<Self> {
        let Ok(stored) = Element::parse(value) else { return Vec::new() };
        stored.children().filter_map(Self::parse).collect()
    }

    fn parse(stored: &Element) -> Option<Self> {
        let number = |name| stored.attribute(name)?.parse().ok();
        // The element's text is the serialized stanza of the notice.
        let notice = Envelope::read_standalone(stored.text().as_bytes()).ok().map(Arc::new);
        Some(Self {
            since: StoredId(number("since")?),
            until: StoredId(number("until")?),
            nodes: stored.attribute("events")?.split(' ').filter_map(Node::parse).collect(),
            subscribed_at: Timestamp(number("start")?),
            ended_at: Timestamp(number("end")?),
            retention_days: stored.attribute("days").and_then(|it| it.parse().ok()),
            notice: stored.attribute("node").and_then(Node::parse).zip(notice),
        })
    }

    fn to_element(&self) -> Element {
        let mut notice = Vec::new();
        if let Some((_, stanza)) = &self.notice {
            stanza.write_standalone(&mut notice);
        }
        Element::new(NAMESPACE, "period")
            .with("since", self.since.0.to_string())
            .with("until", self.until.0.to_string())
            .with("events", Vec::from_iter(self.nodes.iter().map(Node::name)).join(" "))
            .with("start", self.subscribed_at.0.to_string())
            .with("end", self.ended_at.0.to_string())
            .with_optional("days", self.retention_days.map(|it| it.to_string()))
            .with_optional("node", self.notice.as_ref().map(|(node, _)| node.name()))
            .with_text(String::from_utf8_lossy(&notice).into_owned())
    }
}
