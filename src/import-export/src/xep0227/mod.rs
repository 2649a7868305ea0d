//! XEP-0227: Portable Import/Export Format (version 1.1).
//!
//! The format covers accounts only. Vesta adds these elements in the namespace [`NS_VESTA`], where ejabberd and Prosody
//! ignore them:
//!
//! | element | in | content |
//! |---|---|---|
//! | `<account/>` | `<user/>` | creation time, lock, role, properties, and a locked account's credentials |
//! | `<value/>` | `<user/>`, `<entity/>` | a module's value, as stored |
//! | `<alternative/>` | `<scram-credentials/>` | the keys of another form of the password |
//! | `<services/>` | `<server-data/>` | a host's rooms, groups and pubsub nodes, each an `<entity/>` |
//! | `<item/>` | `<entity/>` | an item of a collection, as stored |

#[cfg(feature = "importers")]
mod access;
mod credentials;
#[cfg(feature = "importers")]
mod encoding;
mod export;
#[cfg(feature = "importers")]
mod import;
#[cfg(feature = "importers")]
mod includes;
#[cfg(feature = "importers")]
mod messages;
mod node_export;
#[cfg(feature = "importers")]
mod nodes;
#[cfg(feature = "importers")]
mod openfire_plugin;
#[cfg(feature = "importers")]
mod reader;
#[cfg(feature = "importers")]
mod services;
#[cfg(feature = "importers")]
mod timestamps;
#[cfg(feature = "importers")]
mod unknown;
#[cfg(feature = "importers")]
mod user;

pub(crate) use credentials::parse_verifier;
pub(crate) use export::write_line;
pub use export::{Dialect, Exporter};
#[cfg(feature = "importers")]
pub use import::{import, import_with_domain};
#[cfg(feature = "importers")]
pub use reader::check_complete;
#[cfg(feature = "importers")]
pub(crate) use reader::read_document;

const NS_PIE: &str = "urn:xmpp:pie:0";
const NS_PIE_MAM: &str = "urn:xmpp:pie:0#mam";
/// The namespace of Vesta's additions.
pub const NS_VESTA: &str = "urn:vesta:pie:0";
