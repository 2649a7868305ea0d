//! The core protocol logic: accounts, rosters, presence and routing. Each folder uses only those below it in the table.
//!
//! | folder | subject |
//! |---|---|
//! | `accounts` | accounts, logins and administrators' requests |
//! | `dispatch` | takes a stanza to the logic for its kind |
//! | `roster` | §2, §3: rosters and subscriptions |
//! | `presence` | §4: broadcasts and probes |
//! | `routing` | §8: who gets a stanza, and whether it is stored |
//!
//! The methods of [`Context`](crate::hooks::Context) that need this logic are defined here, beside it.

pub(crate) mod accounts;
pub(crate) mod dispatch;
pub(crate) mod presence;
pub(crate) mod roster;
pub(crate) mod routing;
