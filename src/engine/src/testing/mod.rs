//! An in-memory test environment, the [`World`], for transcript tests, which state who sends what, who receives what,
//! and who receives nothing.
//!
//! ```
//! use vesta_engine::testing::World;
//!
//! let world = World::new(Vec::new());
//! let romeo = world.connect_available("romeo@example.net/orchard");
//! let juliet = world.connect_available("juliet@example.com/balcony");
//! romeo.sends("<message to='juliet@example.com' type='chat'><body>My lady!</body></message>");
//! juliet.receives("<message from='romeo@example.net/orchard' type='chat'><body>My lady!</body></message>");
//! world.nobody_receives_anything();
//! ```
//!
//! Everything runs synchronously and in order. When `sends` returns, all effects of the stanza have happened, on every
//! account. Time moves only with [`World::advance`], and there is no randomness and no threading.

mod compat;
mod memory;
mod transcript;
mod world;
mod world_ports;

pub use memory::{Bug, MemoryStore};
pub use world::{Actor, World};
