//! XEP-0227: Portable Import/Export Format (version 1.1).
//!
//! The format covers accounts only. Vesta adds these elements in the namespace [`NS_VESTA`], where ejabberd and Prosody ignore them:
//!
//! | element | in | content |
//! |---|---|---|
//! | `<account/>` | `<user/>` | the time of creation, the lock, the role, the properties, and a locked account's credentials |
//! | `<value/>` | `<user/>`, `<entity/>` | a module's value, as stored |
//! | `<alternative/>` | `<scram-credentials/>` | the keys of another form of the password |
//! | `<services/>` | `<server-data/>` | a host's rooms, groups and pubsub nodes, each an `<entity/>` |
//! | `<item/>` | `<entity/>` | an item of a collection, as stored |

mod access;
mod credentials;
mod encoding;
mod export;
mod import;
mod includes;
mod messages;
mod nodes;
mod openfire_plugin;
mod reader;
mod services;
mod timestamps;
mod unknown;
mod user;

pub(crate) use credentials::parse_verifier;
pub use export::{Dialect, Exporter};
pub use import::{import, import_with_domain};
pub use reader::check_complete;
pub(crate) use reader::read_document;

const NS_PIE: &str = "urn:xmpp:pie:0";
const NS_PIE_MAM: &str = "urn:xmpp:pie:0#mam";
/// The namespace of Vesta's additions.
pub const NS_VESTA: &str = "urn:vesta:pie:0";
