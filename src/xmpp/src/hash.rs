//! Hash maps with a fast hash function, for the stanza path. Routing a message takes about thirty lookups, and the
//! standard library's hash function would account for a quarter of all instructions.
//!
//! Each map has a random seed, so collisions cannot be precomputed. The function does not resist an attacker who can
//! observe the map closely. Tables keyed by unauthenticated input (addresses, login attempts) therefore keep the
//! standard function.

use std::hash::BuildHasher;
use std::sync::LazyLock;

#[cfg(feature = "sasl")]
use aws_lc_rs::digest::{Context, SHA256};
use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;

/// A hasher builder with its own seed. Like the standard one, it takes the seed from the system's random generator.
/// foldhash would use the time and memory addresses, which are easier to guess and which a simulation cannot reproduce.
#[derive(Clone, Debug)]
pub struct RandomState(u64);

impl Default for RandomState {
    fn default() -> Self {
        Self(random())
    }
}

impl BuildHasher for RandomState {
    type Hasher = FoldHasher<'static>;

    #[inline]
    fn build_hasher(&self) -> Self::Hasher {
        static SHARED_SEED: LazyLock<SharedSeed> = LazyLock::new(|| SharedSeed::from_u64(random()));
        FoldHasher::with_seed(self.0, &SHARED_SEED)
    }
}

/// A random number, derived from the keys that the standard library takes from the system's generator.
fn random() -> u64 {
    std::hash::RandomState::new().hash_one(())
}

/// [`std::collections::HashMap`] with [`RandomState`].
pub type HashMap<K, V> = std::collections::HashMap<K, V, RandomState>;
/// [`std::collections::HashSet`] with [`RandomState`].
pub type HashSet<T> = std::collections::HashSet<T, RandomState>;

/// The first 128 bits of the SHA-256 of `parts`, each prefixed with its length. The result is a short identifier that
/// an attacker cannot reproduce with other input, and that is the same on every machine and in every run.
#[cfg(feature = "sasl")]
pub fn digest128(parts: &[&[u8]]) -> u128 {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    let digest = context.finish();
    let mut first_bytes = [0; 16];
    first_bytes.copy_from_slice(&digest.as_ref()[..16]);
    u128::from_be_bytes(first_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_depends_on_part_boundaries() {
        assert_eq!(digest128(&[b"ab", b"c"]), digest128(&[b"ab", b"c"]));
        assert_ne!(digest128(&[b"ab", b"c"]), digest128(&[b"a", b"bc"]));
        assert_ne!(digest128(&[b"ab"]), digest128(&[b"ab", b""]));
    }
}
