//! Keeps an imported account from getting the messages and items of a removed account of the same name.
//!
//! Such an account's [tenure](vesta_engine::tenure) starts with the import. The imported messages and items that name
//! it are older, and so get the tenure's mark.

use std::collections::HashMap;

use vesta_engine::store::Change;
use vesta_engine::tenure::Tenure;
use vesta_engine::{StoreError, Timestamp};
use vesta_modules::stored::mark_item;
use vesta_storage::SqlStore;
use vesta_xmpp::BareJid;

/// The names that have a removed owner, each with the tenure of its current or next owner.
#[derive(Default)]
pub(crate) struct InheritedNames(HashMap<BareJid, Tenure>);

impl InheritedNames {
    /// Reads the names for an import that starts at `now`. This writes to the database, so a dry run must not call it.
    pub(crate) async fn load(store: &SqlStore, now: Timestamp) -> Result<Self, StoreError> {
        store.start_successions(now).await?;
        let mut tenures = HashMap::new();
        let mut after = String::new();
        loop {
            let page = store.inherited_names_after(&after).await?;
            let Some((last, _)) = page.last() else { return Ok(Self(tenures)) };
            after = last.to_string();
            tenures.extend(page);
        }
    }

    /// The tenure of an account whose name has a removed owner.
    pub(crate) fn tenure(&self, name: &str) -> Option<Tenure> {
        self.0.get(name).copied()
    }

    /// Marks a message whose peer has such a name, or an item whose publisher has.
    pub(crate) fn mark(&self, change: &mut Change) {
        if self.0.is_empty() {
            return;
        }
        match change {
            Change::Log(entry) => {
                if let Some(tenure) = self.tenure(entry.peer.bare_str())
                    && let Some(marked) = tenure.mark_message(&entry.stanza)
                {
                    entry.stanza = marked.into();
                }
            }
            Change::ItemPut { value, .. } => {
                if let Some(marked) = mark_item(value, |publisher| self.tenure(publisher)) {
                    *value = marked;
                }
            }
            _ => {}
        }
    }
}
