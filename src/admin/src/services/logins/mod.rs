//! The login history, and the diagnosis of why a user cannot log in.
//!
//! | file | subject |
//! |---|---|
//! | `obstacles` | the states of an account that prevent logins |
//! | `history` | stores, reads and expires the attempts |
//! | `diagnosis` | derives findings from an account's state and history |

pub(crate) mod diagnosis;
pub(crate) mod history;
mod obstacles;
