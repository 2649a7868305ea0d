//! Reproducible random numbers from SplitMix64, whose output depends only on the seed.

/// A sequence of random numbers.
#[derive(Clone, Debug)]
pub struct Random {
    state: u64,
}

impl Random {
    /// Creates a generator. Each `stream` number gives an independent sequence for the same `seed`.
    pub fn new(seed: u64, stream: u64) -> Self {
        let mut random = Self { state: seed };
        random.state = random.next() ^ stream.wrapping_mul(0xd1b5_4a32_d192_ed03);
        random
    }

    /// A uniform number that is at least 0 and less than 1.
    pub fn next_fraction(&mut self) -> f64 {
        // Use the top 53 bits, which is the precision of an `f64`.
        (self.next() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// A uniform integer less than `bound`, which must not be 0.
    pub fn next_below(&mut self, bound: usize) -> usize {
        (self.next_fraction() * bound as f64) as usize
    }

    /// An exponentially distributed number with mean 1: the interval between events of a Poisson process.
    pub fn next_exponential(&mut self) -> f64 {
        -(1.0 - self.next_fraction()).ln()
    }

    /// One step of SplitMix64, with the constants of its reference implementation.
    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_sequence_is_determined_by_seed_and_stream_number() {
        let stream = |seed, stream| {
            let mut random = Random::new(seed, stream);
            std::iter::repeat_with(move || random.next()).take(4).collect::<Vec<_>>()
        };
        assert_eq!(stream(1, 2), stream(1, 2));
        assert_ne!(stream(1, 2), stream(2, 2));
        assert_ne!(stream(1, 2), stream(1, 3));
    }

    #[test]
    fn numbers_are_spread_evenly() {
        let mut random = Random::new(1, 1);
        let mut counts = [0; 10];
        (0..10_000).for_each(|_| counts[random.next_below(10)] += 1);
        assert!(counts.iter().all(|count| (900..1_100).contains(count)), "{counts:?}");
        let mean = (0..10_000).map(|_| random.next_exponential()).sum::<f64>() / 10_000.0;
        assert!((0.95..1.05).contains(&mean), "{mean}");
    }
}
