//! Deletes a removed account's uploaded files from the file storage at once, whoever has removed the account. The
//! connection managers' sweep deletes the files that this misses.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::hooks::{AccountRemoved, Context, Flow, Hook, Hooks, Order};
use vesta_engine::module::{Module, Spec};
use vesta_modules::xep0363_upload::delete_bytes_of;

use crate::state::Admin;

/// How long a removal waits for the file storage.
const TIME_LIMIT: Duration = Duration::from_secs(3);

/// The module through which the engine reports removed accounts. One instance serves all hosts, and is kept when the
/// engine is replaced.
#[derive(Default)]
pub struct RemovedFiles(OnceLock<Weak<Admin>>);

impl RemovedFiles {
    /// Connects the module to the administration layer, which has the file storage.
    pub fn connect(&self, admin: &Arc<Admin>) {
        self.0.get_or_init(|| Arc::downgrade(admin));
    }
}

impl Module for RemovedFiles {
    fn name(&self) -> &'static str {
        "removed_files"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account_removed(Order::Changes, self);
    }
}

/// This hook runs before the upload service deletes the files' records.
#[async_trait]
impl Hook<AccountRemoved> for RemovedFiles {
    async fn on(&self, context: &mut Context<'_>, _: &mut AccountRemoved) -> Flow {
        let admin = self.0.get().and_then(Weak::upgrade);
        let Some(admin) = admin.filter(|admin| admin.files.is_ok()) else { return Flow::Continue };
        let account = &context.account.jid;
        let call = admin.unrestricted_module_call();
        match tokio::time::timeout(TIME_LIMIT, delete_bytes_of(&call, account)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%account, %error, "cannot finish deleting a removed account's files; the next sweep deletes them")
            }
            Err(_) => {
                tracing::debug!(%account, "the file storage is slow; the next sweep deletes a removed account's other files")
            }
        }
        Flow::Continue
    }
}
