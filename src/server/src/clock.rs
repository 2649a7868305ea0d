//! Reads the wall clock. No other file in this crate does.

use vesta_engine::Timestamp;

/// The current wall-clock time.
#[allow(clippy::disallowed_methods, reason = "this is the crate's only access to the wall clock")]
pub fn now() -> Timestamp {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    Timestamp(since.as_millis() as u64)
}
