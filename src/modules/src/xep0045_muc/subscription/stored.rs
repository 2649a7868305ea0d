//! A subscription is one value in the room's data. Its key ends in the subscriber's JID, which makes it a
//! [grant](vesta_engine::grants): the store finds it by account, and it follows the account's removal and rename.

use bytes::Bytes;
use vesta_engine::account_id::AccountId;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::{BareJid, Element};

use super::{NAMESPACE, Node, Nodes};

/// The prefix of the keys of a room's subscriptions.
pub const KEY_PREFIX: &str = "subscriber:";
/// The most subscriptions that are read for one account, whatever the configured limit.
pub(crate) const LISTED_MAX: u32 = 100_000;

/// The key of an account's subscription.
pub fn subscription_key(account: &BareJid) -> String {
    [KEY_PREFIX, account.as_str()].concat()
}

/// An account's subscription to a room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The nick under which the subscriber speaks.
    pub nick: String,
    /// The events that the subscriber receives.
    pub nodes: Nodes,
    /// The room's messages with a greater id were sent after the account subscribed to messages.
    pub since: StoredId,
    /// When the subscription began.
    pub subscribed_at: Timestamp,
    /// The occupant id on the subscriber's messages (XEP-0421).
    pub occupant_id: String,
    /// `None` if an earlier release has stored the subscription. The id is then the account's name.
    pub(crate) account_id: Option<AccountId>,
    /// The moderator who has subscribed the account, until the account subscribes by itself.
    pub(crate) added_by: Option<AccountId>,
    /// The affiliation when the room last checked it, by which a new leader finds the changes that it has missed.
    pub(crate) affiliation: Affiliation,
    /// The role that a moderator has given the subscriber, in place of the affiliation's.
    pub(crate) assigned_role: Option<Role>,
    /// The account's address before a rename, while the room's groups may still list that one.
    pub(crate) former_address: Option<BareJid>,
}

impl Subscription {
    /// Parses a stored value. Returns `None` if it is malformed.
    pub fn parse(value: &[u8]) -> Option<Self> {
        let stored = Element::parse(value).ok().filter(|it| it.is(NAMESPACE, "subscription"))?;
        Some(Self {
            nick: stored.attribute("nick")?.to_owned(),
            nodes: stored.attribute("events")?.split(' ').filter_map(Node::parse).collect(),
            since: StoredId(stored.attribute("since")?.parse().ok()?),
            subscribed_at: Timestamp(stored.attribute("time")?.parse().ok()?),
            occupant_id: stored.attribute("occupant-id")?.to_owned(),
            account_id: stored.attribute("account-id").map(AccountId::new),
            added_by: stored.attribute("added-by").map(AccountId::new),
            affiliation: Affiliation::from_name(stored.attribute("affiliation")?)?,
            assigned_role: stored.attribute("role").and_then(Role::from_name),
            former_address: stored.attribute("formerly").and_then(|jid| BareJid::from_prepared(jid).ok()),
        })
    }

    /// The subscriber's account id, or the id that follows from `name` if none is stored.
    pub(crate) fn account_id_or(&self, name: &BareJid) -> AccountId {
        self.account_id.clone().unwrap_or_else(|| AccountId::from_name(name))
    }

    /// Parses a key and a value of a room's data. Returns `None` unless they are a subscription.
    pub(crate) fn parse_entry(key: &str, value: &[u8]) -> Option<(BareJid, Self)> {
        let account = BareJid::from_prepared(key.strip_prefix(KEY_PREFIX)?).ok()?;
        Some((account, Self::parse(value)?))
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        Element::new(NAMESPACE, "subscription")
            .with("nick", &self.nick)
            .with("events", Vec::from_iter(self.nodes.iter().map(Node::name)).join(" "))
            .with("since", self.since.0.to_string())
            .with("time", self.subscribed_at.0.to_string())
            .with("occupant-id", &self.occupant_id)
            .with_optional("added-by", self.added_by.as_ref().map(AccountId::as_str))
            .with_optional("account-id", self.account_id.as_ref().map(AccountId::as_str))
            .with("affiliation", self.affiliation.name())
            .with_optional("role", self.assigned_role.map(Role::name))
            .with_optional("formerly", self.former_address.as_ref().map(|jid| jid.as_str()))
            .to_bytes("")
    }
}

/// Whether a room's subscriptions give any rights. Code that reads a room's store for a subscriber must check this,
/// because the room's host may have the module disabled although the subscriber's host has it enabled.
pub(crate) fn is_in_force(context: &Context<'_>, room: &BareJid) -> bool {
    context.has_module_at(room.domain(), super::MODULE_NAME)
}

/// An account's subscriptions at all room services of this deployment, sorted by room.
///
/// # Errors
/// The store failed.
pub async fn subscriptions_of(
    store: &dyn Store,
    account: &BareJid,
) -> Result<Vec<(BareJid, Subscription)>, StoreError> {
    let values = store.values_granted_to(account, KEY_PREFIX, LISTED_MAX).await?;
    Ok(values.into_iter().filter_map(|(room, value)| Some((room, Subscription::parse(&value)?))).collect())
}
