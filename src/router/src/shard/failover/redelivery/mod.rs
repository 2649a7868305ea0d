//! Stanzas that only the leader holds, because no connection manager has taken them, and how they survive the leader's loss (P1).
//!
//! | file | stanzas | how they survive |
//! |---|---|---|
//! | `archived` | messages in the message store | their ids are replicated, and the next leader reads them from the store |
//! | `unarchived` | other messages | the stanzas themselves are replicated |
//! | `reordered` | messages left on a leader that was cut off | their senders get an error |

mod archived;
mod reordered;
mod unarchived;

pub(super) use unarchived::UnackedSessions;
