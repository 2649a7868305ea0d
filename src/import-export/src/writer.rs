//! The thread that writes an import's batches, while the next batch is read.

use std::collections::HashSet;
use std::sync::mpsc::Receiver;

use tokio::runtime::Handle;
use vesta_engine::StoreError;
use vesta_storage::import::{Row, WriteError, Writer};
use vesta_xmpp::BareJid;

use crate::Report;
use crate::duplicates::COUNTED_ROWS;

pub(crate) type Batch = Vec<(BareJid, Row)>;

pub(crate) struct BatchWriter {
    pub(crate) runtime: Handle,
    pub(crate) writer: Writer,
    /// The rows that the database has refused.
    pub(crate) report: Report,
    /// The accounts that could not be created. Their rows must not go to another account of that name.
    pub(crate) rejected_accounts: HashSet<BareJid>,
}

impl BatchWriter {
    pub(crate) fn run(mut self, batches: Receiver<Batch>) -> Result<Self, StoreError> {
        for mut batch in batches {
            self.write(&mut batch)?;
        }
        Ok(self)
    }

    /// Writes a batch. If the database rejects it, bisects the batch to find and skip the bad rows.
    fn write(&mut self, batch: &mut Batch) -> Result<(), StoreError> {
        if !self.rejected_accounts.is_empty() {
            batch.retain(|(account, _)| !self.rejected_accounts.contains(account));
        }
        let reason = match self.runtime.block_on(self.writer.write(batch)) {
            Ok(()) => return Ok(()),
            Err(WriteError::Store(error)) => return Err(error),
            Err(WriteError::Rejected(reason)) => reason,
        };
        match &batch[..] {
            // An empty batch has no row that could be at fault.
            [] => return Err(StoreError::Broken(reason)),
            [(account, row)] => {
                self.report.record_skipped(COUNTED_ROWS, account, reason);
                if matches!(row, Row::Account { .. }) {
                    self.rejected_accounts.insert(account.clone());
                }
            }
            _ => {
                let mut second = batch.split_off(batch.len() / 2);
                self.write(batch)?;
                self.write(&mut second)?;
            }
        }
        Ok(())
    }
}
