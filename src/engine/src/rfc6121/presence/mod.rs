//! Distributes the presence of an account's sessions (RFC 6121 §4).
//!
//! | file | subject |
//! |---|---|
//! | `broadcast` | presence without `to`: to the contacts and the account's other resources (§4.2, §4.4, §4.5) |
//! | `filtered` | presence after a change of the account's filters |
//! | `policy_change` | presence after a change of the host's address policies |
//! | `pending` | the subscription requests that come with initial presence |
//! | `probe` | presence probes (§4.3) |
//! | `priority` | `<priority/>` (§4.7.2.3) |

pub(crate) mod broadcast;
mod filtered;
pub(crate) mod pending;
pub(crate) mod policy_change;
mod priority;
mod probe;
#[cfg(test)]
mod tests;

pub(crate) use broadcast::send_to_viewers;
pub(crate) use broadcast::{resend_presence, send_presence_to, send_unavailable_to, session_ended};
pub(crate) use probe::answer as probe;
