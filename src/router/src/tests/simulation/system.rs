//! The chance that the operating system gives. Hash maps, tokio and openraft seed themselves with it, so that a run can only be repeated if
//! it can: in this test binary `getrandom` is ours. (It is so on Linux; elsewhere runs go well or not, but differ.)
#![allow(unsafe_code, reason = "there is no other way to have a say in how libraries seed themselves")]

use std::cell::Cell;
use std::ffi::c_uint;
use std::fs::File;
use std::io::Read;

use super::chance::Chance;

thread_local! {
    static REPEATED: Cell<Option<Chance>> = const { Cell::new(None) };
}

/// From now on this thread gets the same chance for the same seed. It should be a new one: what has its seed already keeps it.
pub(super) fn repeat(chance: Chance) {
    REPEATED.set(Some(chance));
    vesta_connection_manager::repeat_chance(|| crate::clock::random::<1>()[0]);
}

#[unsafe(no_mangle)]
extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: c_uint) -> isize {
    if length == 0 {
        return 0;
    }
    // SAFETY: whoever calls getrandom(2) hands over a buffer of that length.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer, length) };
    let is_filled = match REPEATED.take() {
        Some(mut chance) => {
            bytes.fill_with(|| chance.of(256) as u8);
            REPEATED.set(Some(chance));
            true
        }
        None => File::open("/dev/urandom").and_then(|mut urandom| urandom.read_exact(bytes)).is_ok(),
    };
    if is_filled { length as isize } else { -1 }
}
