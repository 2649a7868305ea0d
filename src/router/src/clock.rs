//! This crate's only source of time and randomness. The crate's own tests get both from sources that a simulation can
//! reproduce.

use std::time::{Duration, Instant};

use vesta_engine::Timestamp;

/// The wall clock. It provides timestamps, aligns Raft's ticks and ends hibernation. Leases and ordering never depend
/// on it.
pub fn now() -> Timestamp {
    Timestamp(source::since_unix_epoch().as_millis() as u64)
}

/// The monotonic clock, for deadlines. It is Tokio's clock, which tests can advance.
pub fn monotonic_now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// Random bytes from the operating system's generator (T16).
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    source::fill_random(&mut bytes);
    bytes
}

/// A random duration between `shortest` and `longest`.
pub fn random_duration(shortest: Duration, longest: Duration) -> Duration {
    let fraction = f64::from(u32::from_le_bytes(random_bytes())) / f64::from(u32::MAX);
    shortest + longest.saturating_sub(shortest).mul_f64(fraction)
}

/// A random identifier of 128 bit, as 26 letters and digits.
pub fn random_id() -> String {
    const BASE32_ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
    let number = u128::from_be_bytes(random_bytes());
    // Each character encodes 5 bits of the number.
    let letters: [u8; 26] = std::array::from_fn(|at| BASE32_ALPHABET[(number >> (at * 5)) as usize & 31]);
    str::from_utf8(&letters).expect("the alphabet is ASCII").to_owned()
}

#[cfg(test)]
pub(crate) use source::shift_wall_clock;

/// The operating system's wall clock and random generator.
#[cfg(not(test))]
mod source {
    use std::cell::RefCell;
    use std::time::{Duration, SystemTime, UNIX_EPOCH};

    use aws_lc_rs::rand;

    #[allow(clippy::disallowed_methods, reason = "this is where time comes in")]
    pub(super) fn since_unix_epoch() -> Duration {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    /// How many random bytes are fetched at once. A call to the generator has the overhead of generating several
    /// hundred bytes, and a phone's login needs 150 ids.
    const RANDOM_BLOCK_BYTES: usize = 512;

    thread_local! {
        static UNUSED_RANDOM_BYTES: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    }

    pub(super) fn fill_random(bytes: &mut [u8]) {
        UNUSED_RANDOM_BYTES.with_borrow_mut(|unused| {
            if unused.len() < bytes.len() {
                unused.resize(RANDOM_BLOCK_BYTES.max(bytes.len()), 0);
                // aws-lc's generator seeds itself from the kernel and aborts rather than fail.
                rand::fill(unused).expect("the operating system gives random bytes");
            }
            // Swapped instead of copied, so that no secret stays in the buffer.
            let remaining = unused.len() - bytes.len();
            bytes.swap_with_slice(&mut unused[remaining..]);
            unused.truncate(remaining);
        });
    }
}

/// The reproducible wall clock and random generator for tests.
#[cfg(test)]
mod source {
    use std::hash::{BuildHasher, RandomState};
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::{Duration, Instant};

    /// The simulated wall clock's initial time, in seconds since 1970: a day in the year 2027.
    static START_SECONDS: AtomicU64 = AtomicU64::new(1_800_000_000);

    /// The simulated wall clock, which advances with the timers.
    pub(super) fn since_unix_epoch() -> Duration {
        static STARTED_AT: LazyLock<Instant> = LazyLock::new(crate::clock::monotonic_now);
        Duration::from_secs(START_SECONDS.load(Ordering::Relaxed))
            + crate::clock::monotonic_now().saturating_duration_since(*STARTED_AT)
    }

    /// Moves the wall clock forward, or backward if `seconds` is negative.
    pub(crate) fn shift_wall_clock(seconds: i64) {
        // Only one thread at a time moves the clock, so the update need not be atomic.
        START_SECONDS.store(START_SECONDS.load(Ordering::Relaxed).saturating_add_signed(seconds), Ordering::Relaxed);
    }

    pub(super) fn fill_random(bytes: &mut [u8]) {
        bytes.fill_with(|| RandomState::new().hash_one(()) as u8);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn random_ids_have_fixed_length_and_differ() {
        let one = super::random_id();
        let other = super::random_id();
        assert_eq!(one.len(), 26);
        assert_ne!(one, other);
    }
}
