//! Locks imported accounts. An input can have several reasons to lock one account, and the longest lock holds.

use std::collections::BTreeMap;

use vesta_engine::Timestamp;
use vesta_engine::store::Change;
use vesta_storage::administration::access::{LOCK_END_KEY, lock_end_value};
use vesta_storage::import::Row;
use vesta_xmpp::BareJid;

use crate::{Importer, Result};

/// How long a lock lasts. A longer lock compares as greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LockEnd {
    At(Timestamp),
    Never,
}

/// The longest lock of each account that the import has locked.
pub(crate) type LockEnds = BTreeMap<BareJid, LockEnd>;

impl Importer {
    /// Locks an account. The lock has no end until the import finishes, because a longer one may follow.
    pub(crate) fn lock(&mut self, account: &BareJid, end: LockEnd) -> Result<()> {
        let longest = self.lock_ends.entry(account.clone()).or_insert(end);
        *longest = end.max(*longest);
        self.add_row(account, Row::Locked)
    }

    /// Adds the ends of the locks that have one.
    pub(crate) fn add_lock_ends(&mut self) -> Result<()> {
        for (account, end) in std::mem::take(&mut self.lock_ends) {
            if let LockEnd::At(time) = end {
                let change = Change::DataPut { key: LOCK_END_KEY.into(), value: lock_end_value(time.0).into() };
                self.add_changes(&account, [change])?;
            }
        }
        Ok(())
    }
}
