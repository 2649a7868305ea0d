//! Chance, at the rim of the process: drawn here and handed to whatever needs it.

/// Eight random bytes.
pub(crate) fn number() -> u64 {
    u64::from_be_bytes(bytes())
}

/// Random bytes of the operating system's generator.
pub(crate) fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    fill(&mut bytes);
    bytes
}

/// Lower-case hexadecimal, for tokens.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A random number between 0 and 1.
pub(crate) fn fraction() -> f64 {
    (number() >> 11) as f64 / (1u64 << 53) as f64
}

/// Fills `bytes` from the operating system's generator.
pub(crate) fn fill(bytes: &mut [u8]) {
    #[cfg(feature = "testing")]
    if let Some(byte) = REPEATED.get() {
        return bytes.fill_with(byte);
    }
    aws_lc_rs::rand::fill(bytes).expect("the process has a source of randomness");
}

#[cfg(feature = "testing")]
thread_local! {
    static REPEATED: std::cell::Cell<Option<fn() -> u8>> = const { std::cell::Cell::new(None) };
}

/// From now on connection managers on this thread have their chance from `byte`, also for secrets: a simulation has to be repeatable.
#[cfg(feature = "testing")]
pub fn repeat(byte: fn() -> u8) {
    REPEATED.set(Some(byte));
}
