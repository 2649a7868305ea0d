//! The types for renaming an account. One transaction moves the account to its new address and records the rename as
//! *pending*. Idempotent steps then replace the old address in the data of other accounts and service entities.

use std::collections::BTreeMap;

use bytes::Bytes;
use vesta_xmpp::{BareJid, Element, Envelope, Jid};

use super::identity::NAMESPACE;

/// An account's old and new address, which have the same domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rename {
    /// The address before the rename.
    pub old: BareJid,
    /// The address after the rename.
    pub new: BareJid,
}

/// A rename whose account has moved, while other data may still have its old address. The old name stays taken
/// meanwhile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingRename {
    /// The two addresses.
    pub rename: Rename,
    /// Whether the account cannot log in yet, because bans and blocks may still have its old address.
    pub blocks_login: bool,
}

/// All stored values of an account or service entity, by key.
pub type StoredValues = BTreeMap<String, Bytes>;

/// Replaces a renamed account's address in the values of the given account or service entity. It must be idempotent.
pub type Rewriter = fn(&Rename, &BareJid, &mut StoredValues);

/// The requests of a rename to shard leaders. Each is idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RenameStep {
    /// To the old address: closes its sessions. Answers `<busy/>` until they have ended and their unacked messages are
    /// stored.
    Drain,
    /// To the old address: moves the account in one transaction, unless the new name is taken.
    Move,
    /// To the new address: loads the moved account, and revokes its derived credentials.
    Adopt,
    /// To any account or service entity: replaces the old address in its roster and values. If the request has the
    /// attribute `holder`, the recipient instead updates the stored data of that address, whose domain is not served
    /// and which therefore has no shard leader.
    Update,
    /// To the new address: replaces its subscriptions with contacts on other servers.
    Resubscribe,
    /// To any account or service entity: drops cached data that was rewritten in the database.
    Reload,
}

impl RenameStep {
    const ALL: [Self; 6] = [Self::Drain, Self::Move, Self::Adopt, Self::Update, Self::Resubscribe, Self::Reload];

    fn name(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::Move => "move",
            Self::Adopt => "adopt",
            Self::Update => "update",
            Self::Resubscribe => "resubscribe",
            Self::Reload => "reload",
        }
    }
}

impl Rename {
    /// The new form of the old bare JID or of one of its full JIDs. `None` for any other address.
    pub fn apply(&self, address: &str) -> Option<Jid> {
        let suffix = address.strip_prefix(self.old.as_str())?;
        let is_old_account = suffix.is_empty() || suffix.starts_with('/');
        if !is_old_account {
            return None;
        }
        Jid::from_prepared(&[self.new.as_str(), suffix].concat()).ok()
    }

    /// A stored stanza with the new address as its sender or recipient. `None` if it has the old address as neither.
    pub fn apply_to_stanza(&self, stored: &[u8]) -> Option<Bytes> {
        let mut stanza = Envelope::read_standalone(stored).ok()?;
        let new_from = stanza.from.as_ref().and_then(|from| self.apply(from.as_str()));
        let new_to = stanza.to.as_ref().and_then(|to| self.apply(to.as_str()));
        if new_from.is_none() && new_to.is_none() {
            return None;
        }
        if new_from.is_some() {
            stanza.from = new_from;
        }
        if new_to.is_some() {
            stanza.to = new_to;
        }
        let mut bytes = Vec::new();
        stanza.write_standalone(&mut bytes);
        Some(bytes.into())
    }

    /// The administrative request for one step.
    pub fn request(&self, step: RenameStep) -> Element {
        let request = Element::new(NAMESPACE, "rename").with("step", step.name());
        request.with("old", self.old.as_str()).with("new", self.new.as_str())
    }

    /// The inverse of `request`. `None` unless the request names a step and two different accounts of one domain.
    pub(crate) fn parse_request(request: &Element) -> Option<(Self, RenameStep)> {
        let step_name = request.attribute("step")?;
        let step = RenameStep::ALL.into_iter().find(|step| step.name() == step_name)?;
        let old = BareJid::parse(request.attribute("old")?).ok()?;
        let new = BareJid::parse(request.attribute("new")?).ok()?;
        let are_accounts = old.local().is_some() && new.local().is_some();
        let is_valid = are_accounts && old != new && old.domain() == new.domain();
        is_valid.then_some((Self { old, new }, step))
    }
}
