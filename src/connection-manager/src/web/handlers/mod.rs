//! The handlers of HTTP requests.
//!
//! | file | subject |
//! |---|---|
//! | `websocket`, `bosh` | XMPP streams: RFC 7395; XEP-0124 and XEP-0206 |
//! | `host_meta` | their discovery: XEP-0156 and XEP-0487 |
//! | `files` | XEP-0363: upload, download and deletion |
//! | `module_routes` | the routes of the routers' modules |
//! | `account_pages` | the account pages, which the routers render |
//! | `chat` | the chat page |

pub(super) mod account_pages;
pub(super) mod bosh;
pub(super) mod chat;
pub(super) mod files;
pub(super) mod host_meta;
pub(super) mod module_routes;
pub(super) mod websocket;
