//! The former names of released methods, kept as deprecated aliases.

use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;
use vesta_engine::rename::Rename;
use vesta_xmpp::BareJid;

use crate::database::durability::Durability;
use crate::store::SqlStore;

impl SqlStore {
    /// The former name of [`Self::accounts_with_roster_contact`].
    #[deprecated(note = "renamed to `accounts_with_roster_contact`")]
    pub async fn roster_holders(&self, contact: &BareJid) -> Result<Vec<String>, StoreError> {
        self.accounts_with_roster_contact(contact).await
    }

    /// The former name of [`Self::is_used_by_other_processes`].
    #[deprecated(note = "renamed to `is_used_by_other_processes`")]
    pub async fn has_other_users(&self) -> Result<bool, StoreError> {
        self.is_used_by_other_processes().await
    }

    /// The message id up to which the messages that name `address` are older than the tenure of the account `name`, or
    /// 0 if `address` has no removed owners.
    #[deprecated(note = "use `erased_tenure` or `Database::tenure_change`, which also know the marked messages")]
    pub async fn end_of_predecessors(&self, address: &BareJid, name: &BareJid) -> Result<StoredId, StoreError> {
        if address == name {
            return Ok(self.erased_tenure(name).await?.last_earlier_id());
        }
        let change = self.read_tenure_change(&Rename { old: address.clone(), new: name.clone() }).await?;
        Ok(if change.has_predecessor { change.old.last_earlier_id() } else { StoredId(0) })
    }

    /// The former name of [`Self::check_durability`].
    #[deprecated(note = "renamed to `check_durability`")]
    pub async fn durability_note(&self) -> Result<Durability, StoreError> {
        self.check_durability().await
    }

    /// The former name of [`Self::delete_deployment_secret`].
    #[deprecated(note = "renamed to `delete_deployment_secret`")]
    pub async fn forget_deployment_secret(&self, name: &str) -> Result<(), StoreError> {
        self.delete_deployment_secret(name).await
    }

    /// The former name of [`Self::delete_deployment_secret_if_equal`].
    #[deprecated(note = "renamed to `delete_deployment_secret_if_equal`")]
    pub async fn forget_deployment_secret_if(&self, name: &str, value: &[u8]) -> Result<(), StoreError> {
        self.delete_deployment_secret_if_equal(name, value).await
    }

    /// The former name of [`SqlStore::queued_writes`].
    #[deprecated(note = "renamed to `queued_writes`")]
    pub fn waiting_writes(&self) -> usize {
        self.queued_writes()
    }
}
