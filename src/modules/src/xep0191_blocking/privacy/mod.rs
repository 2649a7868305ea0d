//! XEP-0016: Privacy Lists (version 1.7), which share their data with the block list (XEP-0191 §5).
//!
//! The block list is the blocked addresses of the default list. An account that has only a block list stores nothing
//! here.
//!
//! | file | subject |
//! |---|---|
//! | `rule` | one rule and its XML |
//! | `lists` | an account's lists, their stored form, and their relation to the block list |
//! | `filter` | applying the lists to stanzas |
//! | `requests` | the clients' requests |

pub(super) mod filter;
mod lists;
pub(super) mod requests;
mod rule;
#[cfg(test)]
mod tests;

use vesta_engine::Slot;
use vesta_engine::module::{Spec, Status};

pub use self::lists::PrivacyLists;
pub use self::rule::{Rule, Target};

/// The namespace of XEP-0016.
pub const NAMESPACE: &str = "jabber:iq:privacy";
/// Set once a session has used privacy lists. The value is the name of its active list, or empty.
const ACTIVE_LIST_SLOT: Slot = Slot(16);

pub(super) const SPEC: Spec = Spec {
    number: 16,
    title: "Privacy Lists",
    version: "1.7",
    status: Status::Partial,
    since: "0.1.3",
    note: "deviation: an active list keeps the account's blocks, and an invisible session can still join rooms",
};
