//! The store's index of each account's one-to-one conversations, which lets the inbox read only those that it needs.
//!
//! The store derives the index from the values under [`KEY_PREFIX`]. Each is a list of hexadecimal numbers with spaces between them:
//!
//! | place, from 0 | meaning |
//! |---|---|
//! | 0 | 1 if the conversation is accepted, 0 if the peer is a stranger |
//! | 2 | the message counter at the last read message |
//! | 4 | the message counter |
//! | 7 | how many numbers from place 10 on are counters of retracted messages, which are not unread |
//! | fourth from the end | the id of the last message |

use std::ops::RangeInclusive;

/// The start of a conversation's key.
pub const KEY_PREFIX: &str = "inbox:chat:";
/// The start of all of an inbox's keys. An account can have thousands, so they are not in its cached list of keys.
pub const UNLISTED_KEY_PREFIX: &str = "inbox:";

/// Sums over conversations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The number of conversations.
    pub chats: u64,
    /// The number of accepted conversations.
    pub accepted: u64,
    /// The number of conversations with unread messages.
    pub unread_chats: u64,
    /// The number of unread messages.
    pub unread: u64,
}

/// Some of an account's conversations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The range of their last messages' ids.
    pub last_ids: RangeInclusive<u64>,
    /// Whether they must have unread messages.
    pub is_unread_only: bool,
}

/// The conversations that a limited read returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Those whose last messages are the oldest.
    Oldest,
    /// Those whose last messages are the newest.
    Newest,
}

/// A conversation in the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexedChat {
    /// The id of its last message, or 0 if its value is corrupt.
    pub last_id: u64,
    /// Its key, which begins with [`KEY_PREFIX`].
    pub key: String,
    /// Its stored value.
    pub value: bytes::Bytes,
}
