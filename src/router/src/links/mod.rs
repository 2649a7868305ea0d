//! The tasks that serve this router's links to connection managers and other routers.
//!
//! | file | subject |
//! |---|---|
//! | [`attach`] | links from connection managers |
//! | [`forward`] | stanzas to other routers |
//! | [`owner`] | stanzas from other routers |

pub mod attach;
pub mod forward;
pub mod owner;
