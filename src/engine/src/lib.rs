//! The decisions of a server: RFC 6121 routing, presence and rosters, the hooks that XEP modules take part in, and the ports
//! through which all of it reaches the world.
//!
//! Nothing here opens a socket, asks a clock or draws a random number. The [`Engine`] is handed an event of one account
//! and that account's cached state, and acts through [`ports::Ports`]. Events of one account come one after the other;
//! accounts are independent of each other.
//!
//! | module | subject |
//! |---|---|
//! | [`engine`] | the events of an account, from a client (outbound) and for it (inbound) |
//! | `routing` | RFC 6121 §8: who gets a message, an IQ, a presence |
//! | `presence` | RFC 6121 §4: broadcast, directed presence, probes |
//! | [`roster`] | RFC 6121 §2, §3 and appendix A: rosters and subscriptions |
//! | `accounts`, [`login`], `logins` | creating and removing accounts; providers, devices and tokens; the cache between SCRAM's two steps |
//! | [`grants`] | revokes what others have granted to a removed account |
//! | [`host`], `delivery_class` | the route table; the guarantees that a sender can choose from |
//! | [`ports`] | what the engine asks of the world: sessions, delivery, routing, time, chance |
//! | [`store`], [`log`] | durable data, as ports; the messages of an account |
//! | [`writes`], [`recent`] | pending writes to the message store; deduplication |
//! | [`session`] | a bound session as the cluster knows it |
//! | [`hooks`], [`module`], `timers` | the module API |
//! | [`extension`] | the ports of plug-ins, webhooks and rules |
//! | [`service`] | addresses that belong to no account: rooms |
//! | `testing` (feature) | a world of accounts in memory, and transcripts |

pub mod account;
mod accounts;
pub mod admin_requests;
pub mod archive_ids;
mod delivery_class;
pub mod engine;
mod errors;
pub mod extension;
pub mod grants;
pub mod hooks;
pub mod host;
pub mod log;
pub mod login;
mod logins;
pub mod module;
mod passwords;
pub mod ports;
mod presence;
pub mod recent;
pub mod roster;
mod routing;
pub mod service;
pub mod session;
pub mod store;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod timers;
pub mod writes;

pub use account::Account;
pub use delivery_class::DeliveryClass;
pub use engine::{Engine, Settings};
pub use host::{DomainFilter, DomainKind, Host, RouteTable, is_within};
pub use login::verify_password;
pub use ports::Ports;
pub use session::{Session, SessionChange, SessionKey, Slot};
pub use store::{Fence, Store, StoreError};
pub use writes::Logged;

/// Milliseconds since 1970-01-01T00:00:00Z.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Timestamp(pub u64);
