//! Filters: per-account rules that see every stanza between the account and anyone else.
//!
//! A filter works in two steps, so that the check itself never waits. The engine loads an account's [`Rules`] once and caches them.
//! It then applies them to messages, presence and IQs in both directions, before any other hook, and also to presence broadcasts,
//! offline messages and fan-out. Stanzas within the account, and between it and its own server, are not filtered.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::{BareJid, Envelope, Jid};

use super::hooks::Context;
use crate::data::session::Session;
use crate::data::store::StoreError;

/// Which way a stanza goes, seen from the account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// To the account.
    Inbound,
    /// From the account.
    Outbound,
}

/// A filter's decision on a stanza.
#[derive(Debug)]
pub enum FilterDecision {
    /// The stanza is allowed.
    Pass,
    /// The stanza is dropped silently.
    Drop,
    /// The stanza is dropped, and its sender gets this error. The error is not sent for stanzas that the server made or stored.
    Refuse(Box<Envelope>),
}

/// One account's filter rules, such as its block list.
pub trait Rules: Debug + Send + Sync {
    /// Decides on a stanza from or to `peer`. A broadcast has no `to`.
    fn check(&self, direction: Direction, peer: &Jid, stanza: &Envelope) -> FilterDecision;

    /// The local accounts that the rules may treat differently from the rest of their domain. With `None`, a broadcast to a whole domain
    /// has to read and check each of its accounts.
    fn named_accounts(&self) -> Option<Vec<Jid>> {
        None
    }

    /// The domains, bare JIDs and full JIDs whose stanzas the rules may stop. With `None`, an inbox has to read and check each of its
    /// conversations.
    fn filtered_addresses(&self) -> Option<Vec<&str>> {
        None
    }

    /// The approximate memory use, which counts against `storage.cache_size` while the account is offline. Must be cheap to call.
    fn size_bytes(&self) -> usize {
        1024
    }
}

/// Loads accounts' rules. After a change, the module calls [`Context::reload_filters`].
#[async_trait]
pub trait Filter: Send + Sync {
    /// Loads the rules of the context's account. Return `None` if it has none, so that its stanzas skip the check.
    async fn load(&self, context: &mut Context<'_>) -> Result<Option<Arc<dyn Rules>>, StoreError>;
}

/// Decides with whom a whole virtual host and its services exchange stanzas.
pub trait AddressPolicy: Send + Sync {
    /// Whether `host` admits the address.
    fn admits(&self, host: &str, address: &Jid) -> bool;
}

/// The rules of all filters for one account.
#[derive(Clone, Debug, Default)]
pub(crate) struct RuleSet(pub(crate) Box<[Arc<dyn Rules>]>);

impl RuleSet {
    pub(crate) fn evaluate(&self, account: &BareJid, direction: Direction, stanza: &Envelope) -> FilterDecision {
        let peer = if direction == Direction::Inbound { &stanza.from } else { &stanza.to };
        let is_foreign = |peer: &&Jid| peer.bare_str() != account.as_str() && peer.as_str() != account.domain();
        let mut decisions =
            self.0.iter().filter_map(|rules| Some(rules.check(direction, peer.as_ref().filter(is_foreign)?, stanza)));
        decisions.find(|decision| !matches!(decision, FilterDecision::Pass)).unwrap_or(FilterDecision::Pass)
    }

    pub(crate) fn named_accounts(&self) -> Option<Vec<Jid>> {
        self.0.iter().map(|rules| rules.named_accounts()).collect::<Option<Vec<_>>>().map(|lists| lists.concat())
    }

    pub(crate) fn allows(&self, account: &BareJid, direction: Direction, stanza: &Envelope) -> bool {
        matches!(self.evaluate(account, direction, stanza), FilterDecision::Pass)
    }
}

impl Context<'_> {
    /// The [filtered addresses](Rules::filtered_addresses) of all of the account's loaded rules.
    pub fn filtered_addresses(&self) -> Option<Vec<&str>> {
        let rules = self.account.filter_rules.iter().flat_map(|rules| &rules.0);
        rules.map(|rules| rules.filtered_addresses()).collect::<Option<Vec<_>>>().map(|lists| lists.concat())
    }
}

/// Observes the messages of the accounts that it selects. It adds no overhead for other accounts.
#[async_trait]
pub trait Watcher: Send + Sync {
    /// Whether to watch the context's account. Called when the account's filter rules are loaded.
    async fn watches(&self, context: &mut Context<'_>) -> Result<bool, StoreError>;

    /// Called after a message has been delivered or stored offline. Not called for broadcasts to an active session. Called for each
    /// [feed message](crate::feed) with visible content from another author, whether or not the account has sessions.
    async fn message(&self, context: &mut Context<'_>, stanza: &Envelope);

    /// Called when an active client has left an ack request unanswered (XEP-0198). Its session counts as inactive until it answers.
    async fn client_unresponsive(&self, _context: &mut Context<'_>, _session: &Session) {}
}
