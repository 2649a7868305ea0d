//! Random numbers and ids. The I/O layer generates them and passes them to the code that needs them.

/// Fills `bytes` from the operating system's generator.
pub(crate) fn fill(bytes: &mut [u8]) {
    aws_lc_rs::rand::fill(bytes).expect("the process has a source of randomness");
}

/// Generates a random 64-bit number.
pub(crate) fn next_u64() -> u64 {
    let mut bytes = [0; 8];
    fill(&mut bytes);
    u64::from_be_bytes(bytes)
}

/// Generates a stanza id of 128 unpredictable bits in hexadecimal, so that a third party cannot forge an IQ response
/// (threat T23).
pub(crate) fn id() -> String {
    format!("{:016x}{:016x}", next_u64(), next_u64())
}
