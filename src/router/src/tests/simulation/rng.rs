//! Seeded, deterministic randomness for the simulation.

use std::ops::Range;
use std::time::Duration;

/// A SplitMix64 generator, which is small and random enough for the simulation's choices.
#[derive(Clone, Debug)]
pub(super) struct Rng(u64);

impl Rng {
    /// Creates a generator. The same seed gives the same sequence, and each `stream_id` gives a separate sequence.
    pub(super) fn new(seed: u64, stream_id: u64) -> Self {
        let mut rng = Self(seed ^ stream_id.wrapping_mul(0xd1b5_4a32_d192_ed03));
        rng.next_u64();
        rng
    }

    fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A random number in `0..bound`.
    pub(super) fn next_below(&mut self, bound: usize) -> usize {
        (self.next_u64() % bound as u64) as usize
    }

    /// Returns true with probability 1/`times`.
    pub(super) fn chance_one_in(&mut self, times: usize) -> bool {
        self.next_below(times) == 0
    }

    /// A random duration within a range of milliseconds.
    pub(super) fn duration_from_ms(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(range.start + self.next_u64() % (range.end - range.start))
    }
    /// A random frame delay: usually zero, but occasionally long.
    pub(super) fn frame_delay(&mut self) -> Duration {
        if self.chance_one_in(60) { self.duration_from_ms(1..1_000) } else { Duration::ZERO }
    }
}
