//! A room's subscribers (MUC/Sub). The rules for occupants apply to a subscriber as to an occupant without sessions.
//!
//! | file | subject |
//! |---|---|
//! | `events` | which subscribers receive which event |
//! | `changes` | how affiliations, roles and renames change or end subscriptions |
//! | `requests` | subscribing, unsubscribing and listing |

mod changes;
mod events;
mod requests;
