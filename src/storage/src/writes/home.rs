//! Which node of a Citus cluster stores a change.

use vesta_engine::inbox_index::{KEY_PREFIX, READER_KEY_PREFIX, TIMELINE_KEY};
use vesta_engine::store::Change;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Home {
    Coordinator,
    Worker,
    /// A reader's position in a room. The coordinator's row lists the room for that reader, and the worker's has the
    /// current value.
    Both,
}

impl Home {
    pub(crate) fn of_key(key: &str) -> Self {
        if key.starts_with(KEY_PREFIX) || key == TIMELINE_KEY {
            Self::Worker
        } else if key.starts_with(READER_KEY_PREFIX) {
            Self::Both
        } else {
            Self::Coordinator
        }
    }

    /// The node that stores a change. Until claims are allowed, the inbox's values stay on the coordinator, because
    /// routers of an earlier release may read them there.
    pub(super) fn of(change: &Change, allows_claims: bool) -> Self {
        match change {
            Change::Log(_) | Change::LogReplace { .. } | Change::LogWait(_) | Change::LogSettle { .. } => Self::Worker,
            Change::DataPut { key, .. } | Change::DataRemove { key } if allows_claims => Self::of_key(key),
            _ => Self::Coordinator,
        }
    }
}
