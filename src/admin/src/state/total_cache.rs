//! Caches the totals of long lists. Counting scans every row, which would otherwise dominate the time of each page.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A smaller total is always exact.
const CACHED_TOTAL_MIN: u64 = 50_000;
const LIFETIME: Duration = Duration::from_secs(60);
const ENTRIES_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct TotalCache(Mutex<VecDeque<Entry>>);

struct Entry {
    filter: String,
    total: u64,
    counted_at: Instant,
}

impl TotalCache {
    /// The number of rows that match `filter`. Runs `count` unless the number is cached.
    pub(crate) async fn get_or_count<E>(
        &self,
        filter: impl Debug,
        count: impl Future<Output = Result<u64, E>>,
    ) -> Result<u64, E> {
        let filter = format!("{filter:?}");
        if let Some(entry) = self.0.lock().iter().find(|it| it.filter == filter && it.counted_at.elapsed() < LIFETIME) {
            return Ok(entry.total);
        }
        let total = count.await?;
        if total >= CACHED_TOTAL_MIN {
            let mut entries = self.0.lock();
            entries.push_front(Entry { filter, total, counted_at: Instant::now() });
            entries.truncate(ENTRIES_MAX);
        }
        Ok(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_large_totals_are_reused_until_they_expire() {
        let cache = TotalCache::default();
        let total =
            async |filter: &str, rows: u64| cache.get_or_count(filter, async { Ok::<_, ()>(rows) }).await.unwrap();
        assert_eq!([total("a", 1).await, total("a", 60_000).await], [1, 60_000]);
        assert_eq!([total("a", 60_001).await, total("b", 2).await], [60_000, 2]);
        tokio::time::advance(LIFETIME).await;
        assert_eq!(total("a", 60_001).await, 60_001);
    }
}
