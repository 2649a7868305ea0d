//! Works off the items that a job has found due. The leader of each item's shard does the work, so a job sends several
//! requests at once, and is as fast as those leaders.

use futures_util::{StreamExt, stream};
use vesta_management::coded::Result;

/// A request uses one database connection at a time, and logins need the others.
const CONCURRENT_ITEMS_MAX: usize = 8;

/// Runs the futures, a few at a time, and returns their results in order. An item that fails does not hold up the
/// others, so the first error is returned at the end.
pub(crate) async fn run_all<T>(work: Vec<impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    let outcomes: Vec<_> = stream::iter(work).buffered(CONCURRENT_ITEMS_MAX).collect().await;
    outcomes.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn failed_item_does_not_hold_up_the_others() {
        let done = Cell::new(0);
        let item = async |number| {
            done.set(done.get() + 1);
            if number == 0 { Err(vesta_management::coded::no_domain("example.com")) } else { Ok(()) }
        };
        assert!(run_all(Vec::from_iter((0..100).map(&item))).now_or_never().unwrap().is_err());
        assert_eq!(done.get(), 100);
    }
}
