//! Manages the process's limit on open files. Every client connection uses one file descriptor.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The number of file descriptors reserved for health checks, links, the database and logs.
const RESERVED_FILE_DESCRIPTORS: u64 = 256;
/// Linux's default ceiling, for a process whose hard limit is "unlimited".
const DEFAULT_HARD_LIMIT: u64 = 1 << 20;

/// Raises the soft limit to the hard limit.
pub fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(DEFAULT_HARD_LIMIT);
    if current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })
    {
        tracing::warn!(%error, limit = current, "cannot raise the limit on open files; raise it in the service's settings");
    }
}

/// The number of client connections that fit within the limit on open files.
pub fn connections_max() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(limit - RESERVED_FILE_DESCRIPTORS.min(limit / 2)).unwrap_or(usize::MAX)
}
