//! The connection manager's source of randomness. All random values are drawn here and passed to the code that needs
//! them.

/// A random 64-bit number.
pub(crate) fn next_u64() -> u64 {
    u64::from_be_bytes(bytes())
}

/// Random bytes from the operating system's generator.
pub(crate) fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    fill(&mut bytes);
    bytes
}

/// Encodes bytes as lower-case hexadecimal, for random tokens and ids.
pub(crate) fn encode_hex(bytes: &[u8]) -> String {
    hex::encode(bytes)
}

/// A random number between 0 and 1.
pub(crate) fn next_fraction() -> f64 {
    // An `f64` has 53 significant bits.
    (next_u64() >> 11) as f64 / (1u64 << 53) as f64
}

/// A random duration between half and all of `delay`, so that tasks which have failed together do not retry together.
pub(crate) fn jitter(delay: std::time::Duration) -> std::time::Duration {
    delay.mul_f64(0.5 + next_fraction() / 2.0)
}

/// Fills `bytes` from the operating system's generator.
pub(crate) fn fill(bytes: &mut [u8]) {
    #[cfg(feature = "testing")]
    if let Some(byte) = SEEDED_SOURCE.get() {
        return bytes.fill_with(byte);
    }
    aws_lc_rs::rand::fill(bytes).expect("the process has a source of randomness");
}

#[cfg(feature = "testing")]
thread_local! {
    static SEEDED_SOURCE: std::cell::Cell<Option<fn() -> u8>> = const { std::cell::Cell::new(None) };
}

/// Makes connection managers on this thread draw all randomness, including secrets, from the function `byte`, so that a
/// simulation is reproducible.
#[cfg(feature = "testing")]
pub fn set_source(byte: fn() -> u8) {
    SEEDED_SOURCE.set(Some(byte));
}
