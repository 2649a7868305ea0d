//! Divides the message stores that are due among the routers, without an index for each shard.
//!
//! Each router reads the same *window* of the most overdue stores, and takes those of its own [`PruningPart`]. The
//! window has about a page for each router. A router without a store of its own in it helps with the following shards'
//! stores. So a slow router, one of an earlier release, or a shard without a leader holds up nobody. Two routers may
//! then prune the same store, which is harmless.

use vesta_engine::store::PruningPart;

/// The stores that one step handles.
const PAGE_SIZE: usize = 256;
/// Bounds the window of a router that leads very few shards.
const WINDOW_PAGES_MAX: usize = 64;

/// The number of due stores to read.
pub(super) fn window_size(part: &PruningPart) -> u64 {
    let pages = part.shard_count as usize / part.shards.len().max(1);
    (PAGE_SIZE * pages.clamp(1, WINDOW_PAGES_MAX)) as u64
}

/// Chooses the stores of a window that the next step handles.
pub(super) fn choose_page<T>(part: &PruningPart, mut window: Vec<T>, number_of: impl Fn(&T) -> u64) -> Vec<T> {
    let shard_count = u64::from(part.shard_count.max(1));
    let shard_of = |store: &T| (number_of(store) % shard_count) as u32;
    let is_own = |store: &T| part.shards.contains(&shard_of(store));
    if window.iter().any(is_own) {
        window.retain(is_own);
    } else {
        // Each helper begins after its own first shard, so that helpers seldom meet.
        let first = part.shards.first().copied().unwrap_or_default();
        window.sort_by_key(|store| shard_of(store).wrapping_sub(first));
    }
    window.truncate(PAGE_SIZE);
    window
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn router_takes_its_own_stores_and_then_helps() {
        let part = PruningPart { shards: vec![1], shard_count: 4 };
        assert_eq!(window_size(&part), 4 * PAGE_SIZE as u64);
        assert_eq!(choose_page(&part, vec![9, 4, 5, 6], |it| *it), [9, 5]);
        assert_eq!(choose_page(&part, vec![4, 7, 6], |it| *it), [6, 7, 4]);
    }
}
