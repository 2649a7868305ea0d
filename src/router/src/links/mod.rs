//! Links from and to this router.
//!
//! | file | subject |
//! |---|---|
//! | [`attach`], [`managers`] | links from connection managers, and the frames queued for them |
//! | [`forward`], [`lane`], [`parcel`] | stanzas to other routers, their order and their timeouts |
//! | [`owner`] | stanzas from other routers |

pub mod attach;
pub mod forward;
pub mod lane;
pub mod managers;
pub mod owner;
pub mod parcel;
