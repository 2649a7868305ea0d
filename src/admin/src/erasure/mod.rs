//! Erases an account: removes it, and deletes its traces everywhere else. Every step is idempotent, so a second run completes an
//! erasure that was interrupted. `docs/operators/personal-data.md` lists what stays.
//!
//! | file | subject |
//! |---|---|
//! | `files` | its uploads |
//! | `messages` | its messages in rooms and in other accounts |
//! | `modules` | rosters, and the modules' data in other accounts and entities |
//! | `records` | the administration layer's tables |

mod files;
mod messages;
mod modules;
mod records;

use vesta_engine::Store;
use vesta_engine::log::LogId;
use vesta_modules::stored;
use vesta_wire::administration::AccountAction;
use vesta_xmpp::BareJid;

use crate::error::{Result, optional};
use crate::{Admin, audit};

/// Messages of removed accounts that one statement deletes.
const PRUNE_STEP: u32 = 2_000;

/// What an erasure leaves alone.
#[derive(Clone, Copy)]
pub(crate) struct Options<'a> {
    /// Other accounts, rooms and nodes keep the account's messages and items.
    pub(crate) keep_conversations: bool,
    pub(crate) audit_reach: audit::pseudonyms::Reach<'a>,
}

/// What an erasure has deleted, and what it had to leave.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) existed: bool,
    pub(crate) files: usize,
    /// Files that are left to the connection managers' sweep.
    pub(crate) files_left: usize,
    pub(crate) roster_entries: usize,
    pub(crate) messages: u64,
    /// Requests that a disabled module or an older router has refused.
    pub(crate) refused: u64,
    pub(crate) audit_entries_left: u64,
    /// Whether the deleted rows are gone from SQLite's files too.
    pub(crate) is_purged: bool,
}

pub(crate) async fn erase(admin: &Admin, account: &BareJid, options: Options<'_>) -> Result<Report> {
    let uploads = stored::uploads(&*admin.store, account).await?.len();
    let mut report = Report { existed: admin.store.account_exists(account).await?, ..Report::default() };
    if report.existed {
        admin.act(account, AccountAction::Remove).await?;
    }
    // An older router does not know the request, and completes the removal later.
    report.refused += u64::from(optional(admin.finish_removal(account).await)?.is_none());
    // Without a time, this takes only the logs of removed accounts.
    while admin.store.log_prune("", LogId(0), PRUNE_STEP).await? > 0 {}
    report.files = files::erase(admin, account).await;
    report.files_left = uploads.saturating_sub(report.files);
    report.roster_entries = modules::erase_from_rosters(admin, account).await?;
    report.refused += modules::erase_values(admin, account).await?;
    if !options.keep_conversations {
        report.refused += modules::erase_items(admin, account).await?;
        report.messages = messages::erase(admin, account).await?;
    }
    records::erase(admin, account).await?;
    report.audit_entries_left = audit::pseudonyms::apply(admin, account, options.audit_reach).await?;
    report.is_purged = admin.store.purge_deleted().await?;
    Ok(report)
}
