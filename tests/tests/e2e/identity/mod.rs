//! Tests that the server knows who wrote a message, and that a deletion reaches all its copies.

mod accounts;
mod contact;
mod copies;
mod model;
mod senders;
pub(crate) mod site;
