//! Tests that the server knows who wrote a message, and that a deletion reaches all its copies.

mod accounts;
mod copies;
mod model;
mod senders;
mod site;
