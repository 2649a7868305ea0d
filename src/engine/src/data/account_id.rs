//! An account's permanent id, which a rename keeps and no later account of the same name gets.

use vesta_xmpp::postmark::Postmark;
use vesta_xmpp::{BareJid, Envelope};

use super::tenure::Tenure;
use super::time::Timestamp;

/// 32 random hexadecimal digits. An account from before release 0.1.3, a guest and a remote user have their bare JID as
/// their id instead, so their occupant ids are those that clients already know.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccountId(Box<str>);

impl AccountId {
    /// Reads a stored id.
    pub fn new(text: &str) -> Self {
        Self(text.into())
    }

    /// The id for a random number.
    pub fn from_number(number: u128) -> Self {
        Self(format!("{number:032x}").into())
    }

    /// The id of an address that has no stored one.
    pub fn from_name(name: &BareJid) -> Self {
        Self::new(name.as_str())
    }

    /// The stored form.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The account or service entity that has a name now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameOwner {
    /// Its permanent id.
    pub id: AccountId,
    /// The time since which the owner has had the name: that of its creation or its last rename. It is 0 for an
    /// imported account whose name has had no earlier owner, because the account is older than its database row.
    pub since: Timestamp,
}

impl NameOwner {
    /// The period in which the owner has had the name, which decides what stored data is the owner's.
    pub fn tenure(&self) -> Tenure {
        Tenure(self.since)
    }
}

/// The account that has or had an id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdOwner {
    /// Its current or last name.
    pub name: BareJid,
    /// Whether the account has been removed.
    pub is_removed: bool,
}

/// The sender's id in a presence to a service, so that joining a room needs no query. No client can set or see it.
/// The default means that the id is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SenderStamp([u64; 2]);

impl SenderStamp {
    /// Stands for an id that is the sender's bare JID. Any other stamp holds the high and the low half of a 128-bit id.
    const OWN_NAME: Self = Self([0, 1]);

    /// The stamp for an account with this id.
    pub(crate) fn new(account: &BareJid, id: &AccountId) -> Self {
        if let Ok(number) = u128::from_str_radix(id.as_str(), 16)
            && AccountId::from_number(number) == *id
        {
            let high = (number >> 64) as u64;
            let low = number as u64;
            return Self([high, low]);
        }
        if id.as_str() == account.as_str() {
            return Self::OWN_NAME;
        }
        // The id is neither a number nor the current name, so it does not fit into a stamp.
        Self::default()
    }

    /// Attaches the stamp to a presence.
    pub(crate) fn apply(self, presence: &mut Envelope) {
        Postmark::SenderAccount(self.0).attach_to(presence);
    }

    /// The id in the stamp of a presence from `account`. `None` if the presence has no stamp.
    pub(crate) fn read(presence: &Envelope, account: &BareJid) -> Option<AccountId> {
        let Postmark::SenderAccount([high, low]) = Postmark::of(presence) else { return None };
        if Self([high, low]) == Self::OWN_NAME {
            return Some(AccountId::from_name(account));
        }
        Some(AccountId::from_number((u128::from(high) << 64) | u128::from(low)))
    }
}
