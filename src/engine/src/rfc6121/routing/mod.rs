//! Routes stanzas to an account by RFC 6121 §8. `message` takes a message through these stages:
//!
//! | stage | files | does |
//! |---|---|---|
//! | filter | `size`, `contact`, `filter` | checks the size, and whether the sender may reach the recipient |
//! | decide | `decide`, `rules`, `placement` | selects the sessions by RFC 6121 §8.5, and whether to store |
//! | store | `store`, `offline`, `keys` | deduplicates, and writes to the archive or offline storage |
//! | deliver | `deliver`, `withdrawn` | fills the sessions' outboxes, and finds their deleted messages |
//! | copy | `copy` | lets modules copy it to other sessions |
//!
//! The other files:
//!
//! | file | does |
//! |---|---|
//! | `iq` | answers requests to the server and to accounts |
//! | `entity` | stores and orders the messages of a service's entities, such as rooms |
//! | `feed` | sends an entity's feed to its subscribers |
//! | `submitted` | runs the sender's stages for a message that a command has submitted |
//! | `repair` | corrects the message store after writes have failed |

pub(crate) mod contact;
pub(crate) mod copy;
pub(crate) mod decide;
pub(crate) mod deliver;
pub(crate) mod entity;
pub(crate) mod feed;
pub(crate) mod filter;
pub(crate) mod iq;
mod keys;
pub(crate) mod message;
pub(crate) mod offline;
mod placement;
pub(crate) mod repair;
pub(crate) mod rules;
pub(crate) mod size;
pub(crate) mod store;
#[cfg(test)]
mod store_tests;
pub(crate) mod submitted;
#[cfg(test)]
mod tests;
pub(crate) mod withdrawn;

pub(crate) use decide::{Destination, destination};
pub(crate) use deliver::{bounce, deliver};
pub(crate) use iq::register;
