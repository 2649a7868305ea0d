//! Runs futures with bounded concurrency.

use std::future::Future;

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::error::Error;
use crate::progress::Progress;

/// Runs one future per item, at most `concurrency` at a time, and counts the completed ones. The results are unordered.
/// The first error aborts the rest.
pub async fn for_each_concurrently<I, T, F>(
    items: I,
    concurrency: usize,
    progress: &Progress,
    operation: impl FnMut(I::Item) -> F,
) -> Result<Vec<T>, Error>
where
    I: IntoIterator,
    F: Future<Output = Result<T, Error>>,
{
    let running = stream::iter(items.into_iter().map(operation)).buffer_unordered(concurrency.max(1));
    running.inspect_ok(|_| progress.add_completed(1)).try_collect().await
}
