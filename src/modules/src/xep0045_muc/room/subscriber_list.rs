//! The list of a room's subscribers, and their nicks and roles. A subscriber (MUC/Sub) takes part without joining, and
//! chooses *nodes*: the kinds of events that it gets. The room's rules see a subscriber as an occupant without
//! sessions.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::OnceLock;

use vesta_engine::feed;
use vesta_xmpp::payload::muc::Role;
use vesta_xmpp::{BareJid, Jid};

use super::privileges::initial_role;
use super::{Occupant, Room, RoomConfig};
use crate::xep0045_muc::subscription::{Config, Node, Subscription};

/// The approximate memory that a subscriber takes, besides the address and the nick.
const SUBSCRIBER_OVERHEAD_BYTES: usize = 320;

/// A part of a node's subscribers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    Everyone,
    /// Those who may see real JIDs.
    WithRealJids,
    WithoutRealJids,
}

/// The number of variants of `Audience`.
const AUDIENCE_COUNT: usize = 3;

/// The recipients by node and audience.
type RecipientLists = [[OnceLock<feed::Subscribers>; AUDIENCE_COUNT]; Node::ALL.len()];

/// A room's subscriptions. While the module is disabled they are kept and can end, but give no rights and get no
/// events.
#[derive(Debug, Default)]
pub(crate) struct Subscribers {
    pub(crate) settings: Config,
    /// Whether affiliations may have changed outside the room since the subscriptions were last checked.
    pub(crate) needs_review: bool,
    pub(super) by_account: BTreeMap<BareJid, Subscription>,
    pub(super) accounts_by_nick: BTreeMap<String, BareJid>,
    /// A cache of each event's recipients. Every change clears it and the next event rebuilds it,
    /// so that a message costs no work per subscriber.
    pub(super) recipients: OnceLock<Box<RecipientLists>>,
    size_bytes: usize,
}

/// The approximate memory use of one subscription. The nick counts twice, because `accounts_by_nick` has a copy.
fn size_of_entry(account: &BareJid, subscription: &Subscription) -> usize {
    SUBSCRIBER_OVERHEAD_BYTES + account.as_str().len() + 2 * subscription.nick.len()
}

impl Subscribers {
    pub(super) fn new(settings: Config) -> Self {
        Self { settings, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_account.is_empty()
    }

    /// The subscription of a user's account.
    pub(crate) fn get(&self, user: &Jid) -> Option<&Subscription> {
        self.by_account.get(user.bare_str())
    }

    pub(super) fn accounts(&self) -> impl Iterator<Item = &BareJid> {
        self.by_account.keys()
    }

    pub(super) fn account_by_nick(&self, nick: &str) -> Option<&BareJid> {
        self.accounts_by_nick.get(nick)
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Adds or replaces a subscription, and clears the cached recipients.
    pub(super) fn insert(&mut self, account: BareJid, subscription: Subscription) {
        self.remove(&account);
        self.size_bytes += size_of_entry(&account, &subscription);
        self.accounts_by_nick.insert(subscription.nick.clone(), account.clone());
        self.by_account.insert(account, subscription);
    }

    /// Removes and returns a subscription. Clears the cached recipients even if the account has none.
    pub(super) fn remove(&mut self, account: &BareJid) -> Option<Subscription> {
        self.recipients.take();
        let subscription = self.by_account.remove(account)?;
        self.accounts_by_nick.remove(&subscription.nick);
        self.size_bytes -= size_of_entry(account, &subscription);
        Some(subscription)
    }
}

impl Subscription {
    /// The role whose privileges the subscriber has.
    pub(crate) fn role(&self, config: &RoomConfig) -> Role {
        self.assigned_role.unwrap_or_else(|| initial_role(self.affiliation, config))
    }
}

impl Room {
    /// The occupant as whom a user acts: the session's own if it has joined, or else the account's subscription.
    pub(crate) fn participant(&self, user: &Jid) -> Option<Cow<'_, Occupant>> {
        self.occupant(user).map(Cow::Borrowed).or_else(|| self.subscriber(user).map(Cow::Owned))
    }

    /// The occupant with this nick, or else the subscriber.
    pub(crate) fn participant_by_nick(&self, nick: &str) -> Option<Cow<'_, Occupant>> {
        let subscriber = || self.subscriber(self.subscribers.account_by_nick(nick)?).map(Cow::Owned);
        self.occupant_by_nick(nick).map(Cow::Borrowed).or_else(subscriber)
    }

    /// A subscriber as an occupant without sessions.
    pub(super) fn subscriber(&self, user: &Jid) -> Option<Occupant> {
        if !self.subscribers.settings.enabled {
            return None;
        }
        let subscription = self.subscribers.get(user)?;
        Some(Occupant {
            address: self.jid.with_resource(&subscription.nick).ok()?,
            jid: user.to_bare(),
            role: subscription.role(&self.config),
            group_affiliation: self.groups.affiliation(user),
            is_service_administrator: self.is_administrator(user),
            id: subscription.occupant_id.clone(),
            account_id: subscription.account_id_or(&user.to_bare()),
            is_presence_broadcast: false,
            sessions: Vec::new(),
        })
    }
}
