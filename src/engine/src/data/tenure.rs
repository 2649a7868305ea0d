//! Decides which owner of a name is meant by stored data that has only the name.
//!
//! Data belongs to the account that had the name when the data was stored. A rename or an import also writes the name
//! into older data, whose time may fall into the tenure of an earlier owner. It therefore *marks* that data with the
//! start of the new tenure. A sender cannot forge the mark, because it has to equal a millisecond that is still in the
//! future.

use bytes::Bytes;
use vesta_xmpp::{Element, Envelope, ns};

use super::audit;
use super::message_store::StoredId;
use super::time::Timestamp;

/// The name of the mark: a child of a stored message in [`audit::NAMESPACE`], or an attribute of a pubsub item.
pub const MARK_NAME: &str = "tenure";

/// The period in which an account has a name, by its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenure(pub Timestamp);

impl Tenure {
    /// Covers all data with the name.
    pub const UNLIMITED: Self = Self(Timestamp(0));

    /// Whether the name in a stored message means this tenure's account.
    pub fn covers_message(self, id: StoredId, stanza: &[u8]) -> bool {
        id.arrival_time() >= self.0 || memchr::memmem::find(stanza, &self.message_mark()).is_some()
    }

    /// The highest message id from before this tenure, or 0 if there is none.
    pub fn last_earlier_id(self) -> StoredId {
        let StoredId(first_id) = StoredId::first_at_or_after(self.0);
        StoredId(first_id.saturating_sub(1))
    }

    /// The text that a marked message contains.
    pub fn message_mark(self) -> Bytes {
        self.mark_element().to_bytes(ns::CLIENT)
    }

    /// A stored message with this tenure's mark in place of any other. `None` if the message is malformed.
    pub fn mark_message(self, stanza: &[u8]) -> Option<Vec<u8>> {
        let mut message = Envelope::read_standalone(stanza).ok()?;
        message.remove_children(|namespace, name| (namespace, name) == (audit::NAMESPACE, MARK_NAME)).ok()?;
        message.append(&self.mark_element());
        let mut marked = Vec::new();
        message.write_standalone(&mut marked);
        Some(marked)
    }

    fn mark_element(self) -> Element {
        let Self(Timestamp(start)) = self;
        Element::new(audit::NAMESPACE, MARK_NAME).with("since", start.to_string())
    }
}

/// A renamed account's tenures of its old and its new name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TenureChange {
    /// The tenure of the old name.
    pub old: Tenure,
    /// The tenure of the new name.
    pub new: Tenure,
    /// Whether the old name is known to have had an earlier owner.
    pub has_predecessor: bool,
}

impl TenureChange {
    /// What a rename does with data that has the old name. `is_covered` says that the old tenure covers the data.
    pub fn treatment(self, is_covered: bool) -> Treatment {
        if is_covered {
            Treatment::MoveAndMark
        } else if self.has_predecessor {
            Treatment::Keep
        } else {
            Treatment::Move
        }
    }

    /// The new form of a stored message, or `None` if the message is an earlier owner's. `readdressed` is `stanza` with
    /// the new name.
    pub fn move_message(self, id: StoredId, stanza: &[u8], readdressed: Vec<u8>) -> Option<Vec<u8>> {
        match self.treatment(self.old.covers_message(id, stanza)) {
            Treatment::MoveAndMark => Some(self.new.mark_message(&readdressed).unwrap_or(readdressed)),
            Treatment::Move => Some(readdressed),
            Treatment::Keep => None,
        }
    }
}

/// What a rename does with data that has the old name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// The data is the account's. It gets the new name and the mark.
    MoveAndMark,
    /// The data is older than the account, and no earlier owner is known. An import has usually brought it. It gets the
    /// new name, but the account gains no rights over it.
    Move,
    /// The data is an earlier owner's, and keeps the old name.
    Keep,
}
