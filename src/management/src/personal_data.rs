//! The export and erasure of a module's data about an account.
//!
//! An account's own values are deleted with it. A module declares [`AccountData`] for data that it keeps in other
//! accounts and service entities (such as rooms), for files, and for values that the export must contain.

use std::collections::BTreeSet;

use async_trait::async_trait;
use futures_channel::mpsc;
use futures_util::{SinkExt, Stream, StreamExt, stream};
use vesta_engine::message_store::StoredMessage;
use vesta_engine::rename::Rename;
use vesta_engine::tenure::Tenure;
use vesta_xmpp::{BareJid, Element};

use crate::coded::{ErrorKind, Result, none_if_not_found};
#[allow(deprecated)]
pub use crate::compat::PersonalData;
use crate::{CommandContext, Database, Declarations};

/// Exports, erases and renames a module's data about an account. The methods also run while the module is disabled.
#[async_trait]
pub trait AccountData: Send + Sync {
    /// Adds the data to an export. This must work without a running server.
    async fn export(&self, _database: &dyn Database, _account: &BareJid, _export: &mut Export) -> Result<()> {
        Ok(())
    }

    /// Runs before the account is removed.
    async fn prepare_erasure(&self, _call: &CommandContext, _erasure: &mut Erasure) -> Result<()> {
        Ok(())
    }

    /// Deletes the data, after the account was removed. It must be idempotent, because a second run completes an
    /// interrupted one.
    async fn erase(&self, _call: &CommandContext, _erasure: &mut Erasure) -> Result<()> {
        Ok(())
    }

    /// Attributes to a renamed account the data that no [rewriter](vesta_engine::hooks::Hooks::add_rename_rewriter)
    /// reaches, such as its messages in rooms. The account may be online already. It must be idempotent, because a
    /// second run completes an interrupted one.
    async fn rename(&self, _call: &CommandContext, _rename: &Rename) -> Result<()> {
        Ok(())
    }

    /// Returns the new bytes of a message in another account's archive, if the module relayed it on behalf of the
    /// renamed account.
    async fn rename_in_relayed_message(
        &self,
        _call: &CommandContext,
        _stanza: &[u8],
        _rename: &Rename,
    ) -> Result<Option<Vec<u8>>> {
        Ok(None)
    }

    /// Whether the module relayed this message, which is in another account's archive, on behalf of the erased account.
    ///
    /// An erasure or rename finds such a message if the account's JID is the whole value of an attribute or element in
    /// it.
    async fn has_relayed_message(
        &self,
        _call: &CommandContext,
        _message: &Element,
        _account: &BareJid,
    ) -> Result<bool> {
        Ok(false)
    }
}

/// A part of an export.
#[derive(Debug)]
pub enum ExportPart {
    /// The account belongs to a group, room or node.
    Membership {
        /// The kind of thing that the account belongs to, such as `group`.
        kind: &'static str,
        /// The address of the group, room or node.
        entity: String,
        /// The stored details of the membership.
        details: Option<Element>,
    },
    /// The account's message in another archive.
    Message {
        /// The archive's owner.
        archive_owner: BareJid,
        /// The message.
        message: StoredMessage,
    },
    /// A file in the file storage.
    File {
        /// The path segments of the file's name in the object store.
        object_path: Vec<String>,
        /// The name that the user gave the file, without path separators.
        name: String,
    },
    /// Anything else, in the module's namespace.
    Element(Element),
}

/// The sink to which modules add the parts of an export.
pub struct Export(mpsc::Sender<ExportPart>);

impl Export {
    /// Adds a part to the export. Waits while the export's buffer is full.
    pub async fn add(&mut self, part: ExportPart) -> crate::Result<()> {
        self.0.send(part).await.map_err(|_| ErrorKind::Unavailable.with_detail("the export was cancelled"))
    }

    /// Adds a membership for each group, room or node that has a stored value under `key`. The membership's details are
    /// the value under the key `details`, or else the value under `key`.
    pub async fn add_memberships(
        &mut self,
        database: &dyn Database,
        kind: &'static str,
        key: &str,
        details: &str,
    ) -> crate::Result<()> {
        for (entity, value) in database.owners_with_value(key, details).await? {
            self.add(ExportPart::Membership { kind, entity, details: Element::parse(&value).ok() }).await?;
        }
        Ok(())
    }
}

impl Declarations {
    /// Adds a module's data about accounts. Export and erasure run in the order of these calls.
    pub fn define_account_data(&mut self, data: impl AccountData + 'static) {
        self.push_account_data(data);
    }

    /// What all modules have added.
    pub fn account_data(&self) -> Vec<&dyn AccountData> {
        self.adapted_personal_data().collect()
    }

    /// Streams the export parts of all modules for one account.
    pub fn export<'a>(
        &'a self,
        database: &'a dyn Database,
        account: &'a BareJid,
    ) -> impl Stream<Item = crate::Result<ExportPart>> + 'a {
        let (sender, parts) = mpsc::channel(16);
        let run = async move {
            let mut export = Export(sender);
            for module in self.account_data() {
                module.export(database, account, &mut export).await?;
            }
            Ok(())
        };
        // Polling this second stream runs the modules, which fill the channel. It yields an item only if one of them
        // fails.
        let failure = stream::once(run).filter_map(async |outcome: crate::Result<()>| outcome.err().map(Err));
        stream::select(parts.map(Ok), failure)
    }
}

/// An erasure in progress.
#[derive(Debug)]
#[non_exhaustive]
pub struct Erasure {
    /// The erased account.
    pub account: BareJid,
    /// Data with the account's name that this does not cover is an earlier owner's, and stays. It is set when the
    /// account has been removed.
    pub tenure: Tenure,
    /// Whether other accounts, rooms and nodes keep the erased account's messages and items.
    pub keep_conversations: bool,
    /// The paths of the account's files that the router has found in the file storage before the account's removal.
    pub found_files: Vec<Vec<String>>,
    /// The number of deleted files.
    pub deleted_file_count: usize,
    /// The number of files left for the connection managers' periodic cleanup.
    pub remaining_file_count: usize,
    /// The number of deleted messages.
    pub deleted_message_count: u64,
    /// The number of requests that a disabled module or an older router has refused.
    pub refused_request_count: u64,
    /// The hosts that keep their copies of the account's messages, because they keep all messages and the caller's role
    /// does not cover them.
    pub keeping_hosts: BTreeSet<String>,
}

impl Erasure {
    /// Starts an erasure with all counts at zero.
    pub fn new(account: BareJid, keep_conversations: bool) -> Self {
        Self {
            account,
            tenure: Tenure::UNLIMITED,
            keep_conversations,
            found_files: Vec::new(),
            deleted_file_count: 0,
            remaining_file_count: 0,
            deleted_message_count: 0,
            refused_request_count: 0,
            keeping_hosts: BTreeSet::new(),
        }
    }

    /// Records the outcome of a request that deletes data. A refusal does not stop the erasure, because it may be
    /// permanent: a disabled module refuses every request.
    pub fn record<T>(&mut self, to: &BareJid, outcome: Result<T>) -> Result<()> {
        match none_if_not_found(outcome) {
            Err(error) if error.kind == ErrorKind::Unavailable => return Err(error),
            Err(error) => {
                tracing::warn!(%to, %error, "cannot delete an erased account's data; enable the module or finish the upgrade");
                self.refused_request_count += 1;
            }
            Ok(_) => {}
        }
        Ok(())
    }
}
