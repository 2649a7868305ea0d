//! The async runtime of a command.

use super::Failure;

/// Builds a runtime with `threads` worker threads, or one per core if `threads` is 0.
pub(crate) fn build_runtime(threads: u16) -> Result<tokio::runtime::Runtime, Failure> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if threads > 0 {
        builder.worker_threads(threads.into());
    }
    builder.enable_all().build().map_err(|reason| Failure::Io { what: "cannot start the async runtime".into(), reason })
}
