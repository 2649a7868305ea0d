//! The types that commands' inputs and outputs are made of, and the clock.

use std::time::{SystemTime, UNIX_EPOCH};

pub use vesta_management::list::{Listing, Page, Paging, matches};
pub use vesta_management::types::*;

/// The current time, in milliseconds since 1970.
#[allow(clippy::disallowed_methods, reason = "administration is outside the deterministic core")]
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}
