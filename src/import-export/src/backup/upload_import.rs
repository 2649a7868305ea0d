//! Copies the uploads of a single process to a cluster's storage.

use std::path::Path;

use vesta_engine::Timestamp;

use super::disk::Owner;
use super::uploads::listed_uploads;
use super::{Access, FileStorage, Result};
use crate::Report;

const KIND: &str = "uploaded files";

/// A copy of uploads from one storage to another.
pub struct UploadImport<'a> {
    /// The single process's storage.
    pub from: &'a FileStorage,
    /// The cluster's storage, if one is configured.
    pub to: Option<&'a FileStorage>,
    /// Reports, but copies nothing.
    pub dry_run: bool,
}

impl UploadImport<'_> {
    /// Copies the files, and reports the missing ones that `snapshot` lists. The directory of `snapshot` serves as
    /// scratch space.
    pub async fn run(&self, snapshot: &Path, now: Timestamp, report: &mut Report) -> Result<()> {
        let Self { from, to, dry_run } = *self;
        if to.is_some_and(|to| to.is_same_as(from)) {
            return Ok(());
        }
        from.check_links(Access::Read)?;
        if let Some(to) = to {
            to.check_links(Access::Write)?;
        }
        let mut present = Vec::new();
        for upload in listed_uploads(snapshot, now).await? {
            if from.holds(&upload).await? {
                present.push(upload);
                continue;
            }
            // An upload that the source lacks is no loss if the cluster's storage has it already.
            if !to.unwrap_or(from).holds(&upload).await? {
                let reason = format!("missing or truncated in {from}; copy them to the cluster's storage");
                report.record_skipped(KIND, upload.object, reason);
            }
        }
        for name in from.names(&present) {
            let name = name?;
            let Some(to) = to else {
                let reason = "[files] names no storage; copy this directory's content to the cluster's";
                report.record_skipped(KIND, from, reason);
                continue;
            };
            if dry_run {
                report.record_imported(KIND, 1);
                continue;
            }
            let is_imported = transfer(&name, from, to, &snapshot.with_file_name("upload")).await?;
            if is_imported {
                report.record_imported(KIND, 1);
            }
        }
        Ok(())
    }
}

/// Copies one file by way of the local file `scratch`. Returns `false` if it has been deleted meanwhile.
async fn transfer(name: &str, from: &FileStorage, to: &FileStorage, scratch: &Path) -> Result<bool> {
    let exists = from.get(name, scratch).await?;
    if exists {
        to.put(name, scratch, Owner::of(to.directory().as_slice())).await?;
    }
    Ok(exists)
}
