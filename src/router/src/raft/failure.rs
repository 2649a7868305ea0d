//! The errors and the failure handler for Raft data that cannot be used.

use std::sync::Arc;

use vesta_wire::raft::GroupId;

/// Called with the reason when the disk fails or a replica finds its own data corrupt. The handler should end the
/// process ([`aborting_handler`]). If the handler returns, the replica is dead, the outcome of its proposals is
/// unknown, and other replicas may call the handler too.
pub type FailureHandler = Arc<dyn Fn(&str) + Send + Sync>;

/// Logs the reason and aborts the process. After a failed fsync the kernel may have dropped the unwritten pages, so
/// this process can't trust its view of the disk (D7). A restart reads the actual content.
pub fn aborting_handler() -> FailureHandler {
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
        /// The Raft data directory.
        directory: String,
    },
    /// A file system operation failed.
    #[error("{directory} can't be used: {reason}")]
    Io {
        /// The Raft data directory.
        directory: String,
        /// The operating system's error message.
        reason: String,
    },
    /// The stored data is corrupt. The node must neither vote nor lead. The operator must move its directory away and
    /// admit the node again as a new member.
    #[error(
        "the Raft log in {directory} is damaged ({reason}); it must not be used any more: move the directory away and \
         start with an empty one, so that the node joins as a new member"
    )]
    Damaged {
        /// The Raft data directory.
        directory: String,
        /// A description of the damage.
        reason: String,
    },
    /// The data was written by another release, in a format that this one cannot read.
    #[error("the Raft log in {directory} was written by another release: {reason}")]
    IncompatibleFormat {
        /// The Raft data directory.
        directory: String,
        /// A description of the unknown format.
        reason: String,
    },
    /// The node has a replica of this group already.
    #[error("the node has a replica of group {} already", .0.0)]
    AlreadyOpen(GroupId),
    /// The replica can't start.
    #[error("the replica of group {} can't start: {reason}", .group.0)]
    Start {
        /// The id of the replica's group.
        group: GroupId,
        /// The cause, as text for the operator.
        reason: String,
    },
}
