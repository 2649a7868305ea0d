//! Makes the operating system's randomness reproducible by overriding `getrandom` in this test binary. Hash maps, tokio
//! and openraft seed themselves from it, so a run cannot be repeated otherwise. This works on Linux. Elsewhere runs
//! still pass or fail, but are not reproducible.
#![allow(unsafe_code, reason = "overriding getrandom is the only way to control how libraries seed themselves")]

use std::cell::Cell;
use std::ffi::c_uint;
use std::fs::File;
use std::io::Read;

use super::rng::Rng;

thread_local! {
    static SEEDED_RNG: Cell<Option<Rng>> = const { Cell::new(None) };
}

/// Makes this thread draw all randomness from `rng`. Call it on a new thread, because generators that are already
/// seeded keep their seed.
pub(super) fn seed_thread(rng: Rng) {
    SEEDED_RNG.set(Some(rng));
    vesta_connection_manager::set_random_source(|| crate::clock::random_bytes::<1>()[0]);
}

#[unsafe(no_mangle)]
extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: c_uint) -> isize {
    if length == 0 {
        return 0;
    }
    // SAFETY: the caller of getrandom(2) passes a buffer of that length.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer, length) };
    let is_filled = match SEEDED_RNG.take() {
        Some(mut rng) => {
            bytes.fill_with(|| rng.next_below(256) as u8);
            SEEDED_RNG.set(Some(rng));
            true
        }
        None => File::open("/dev/urandom").and_then(|mut urandom| urandom.read_exact(bytes)).is_ok(),
    };
    if is_filled { length as isize } else { -1 }
}
