//! The web listener, which serves all HTTP requests from clients.
//!
//! | file | subject |
//! |---|---|
//! | `server` | connections: admission, TLS, HTTP/1.1 and 2, timeouts |
//! | `tasks` | relayed requests and the upkeep of files |
//! | `routes`, `handlers` | maps paths to handlers; one handler per route |
//! | `state`, `caller`, `error` | the handlers' shared state; the client's address and origin; error responses |
//! | `bosh`, `file_store`, `bytestreams` | BOSH sessions; the store for uploaded files; the SOCKS5 proxy |

mod bosh;
mod bytestreams;
mod caller;
mod error;
mod file_store;
mod handlers;
mod routes;
mod server;
pub(crate) mod state;
mod tasks;

pub use crate::config::web::{ChatConfig, FilesConfig, S3Config, Storage, WebConfig};
pub use handlers::chat::is_installed as is_chat_installed;
