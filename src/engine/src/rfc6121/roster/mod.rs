//! RFC 6121 §2–3: changes to rosters and subscriptions.
//!
//! | file | subject |
//! |---|---|
//! | `requests` | a client reads, changes and removes items (§2.1–2.6) |
//! | `saving` | one item is changed: stored first, then pushed (§2.1.6) |
//! | `subscribing` | subscription stanzas in both directions (§3) |
//! | `group_changes` | pushes and presence after a change of the account's groups |

mod group_changes;
mod requests;
pub(crate) mod saving;
pub(crate) mod subscribing;
#[cfg(test)]
mod tests;

pub(crate) use requests::register;
