//! What happens when a node's Raft data cannot be used.

use std::sync::Arc;

use vesta_wire::raft::GroupId;

/// What happens when the disk fails or a replica finds its own data unsound: called with the reason. It should end the process
/// ([`abort`]); if it returns, the replica is dead, its proposals are undecided, and other replicas may call it too.
pub type FailureHandler = Arc<dyn Fn(&str) + Send + Sync>;

/// Ends the process after a log line. After a failed fsync the kernel may have dropped what it could not write, so nothing that
/// this process believes to be on the disk can be trusted (D7); a restart reads what really is there.
pub fn abort() -> FailureHandler {
    Arc::new(|reason| {
        tracing::error!(reason, "the Raft data is damaged or unwritable; exiting. Check the disk");
        std::process::abort();
    })
}

/// The host's data can't be used, or a replica can't be started.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process uses the directory.
    #[error("{directory} is in use by another process")]
    InUse {
        /// The directory.
        directory: String,
    },
    /// The file system refuses.
    #[error("{directory} can't be used: {reason}")]
    Io {
        /// The directory.
        directory: String,
        /// The system's words.
        reason: String,
    },
    /// What is stored is not what was written. Such a node must neither vote nor lead: its directory is to be moved away, and
    /// the node admitted again as a new member.
    #[error(
        "the Raft log in {directory} is damaged ({reason}); it must not be used any more: move the directory away and \
         start with an empty one, so that the node joins as a new member"
    )]
    Damaged {
        /// The directory.
        directory: String,
        /// What was found.
        reason: String,
    },
    /// Written by a release that this one does not know.
    #[error("the Raft log in {directory} was written by another release: {reason}")]
    OtherRelease {
        /// The directory.
        directory: String,
        /// What was found.
        reason: String,
    },
    /// The node has a replica of this group already.
    #[error("the node has a replica of group {} already", .0.0)]
    AlreadyOpen(GroupId),
    /// The replica can't start.
    #[error("the replica of group {} can't start: {reason}", .group.0)]
    Start {
        /// The group.
        group: GroupId,
        /// Why.
        reason: String,
    },
}
