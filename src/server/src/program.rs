//! The name of this program in the commands that it suggests.

/// `vesta`, or the command that runs it from a checkout if `cargo run` has started this process.
pub(crate) fn program() -> &'static str {
    match std::env::var_os("CARGO_PKG_NAME").is_some_and(|package| package == env!("CARGO_PKG_NAME")) {
        true if cfg!(debug_assertions) => "cargo run --",
        true => "cargo run --release --",
        false => "vesta",
    }
}
