//! Stops the router when a replica cannot decode a Raft entry.

/// Exits, because skipping an undecodable entry would make this replica diverge.
pub(crate) fn exit_on_unreadable_state(error: &dyn std::fmt::Display) -> ! {
    tracing::error!(%error, "cannot decode a Raft entry from a newer version; exiting. Upgrade this router");
    std::process::exit(70);
}
