//! A wrapper for bytes that must not be printed or compared in variable time (threats T15, T60).

use std::fmt;

/// A password, key or token. `Debug` hides it, and there is no `==`: compare with [`Secret::matches`].
#[derive(Clone, Default)]
pub struct Secret(Vec<u8>);

impl Secret {
    /// Wraps `bytes`.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(bytes.into())
    }

    /// The raw bytes. The caller is responsible for not leaking them.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// Compares in constant time. The duration depends only on the lengths.
    pub fn matches(&self, other: &[u8]) -> bool {
        subtle::ConstantTimeEq::ct_eq(&self.0[..], other).into()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret(…)")
    }
}

impl Drop for Secret {
    fn drop(&mut self) {
        self.0.fill(0);
        // Prevents the compiler from eliminating the zeroing as a dead store.
        std::hint::black_box(&self.0);
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.as_bytes().to_vec())
    }
}
