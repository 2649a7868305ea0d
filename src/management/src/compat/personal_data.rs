//! The released trait for personal data, whose errors have no code. [`Declarations::personal_data`] is a public list of
//! it, so [`AccountData`] is adapted in both directions.

use async_trait::async_trait;
use vesta_engine::rename::Rename;
use vesta_xmpp::{BareJid, Element};

use crate::personal_data::{AccountData, Erasure, Export};
use crate::{CommandContext, Database, Declarations, Result, coded};

/// [`AccountData`] with plain errors.
#[deprecated(note = "implement `AccountData`, and add it with `Declarations::define_account_data`")]
#[async_trait]
pub trait PersonalData: Send + Sync {
    /// See [`AccountData::export`].
    async fn export(&self, _database: &dyn Database, _account: &BareJid, _export: &mut Export) -> Result<()> {
        Ok(())
    }

    /// See [`AccountData::prepare_erasure`].
    async fn prepare_erasure(&self, _call: &CommandContext, _erasure: &mut Erasure) -> Result<()> {
        Ok(())
    }

    /// See [`AccountData::erase`].
    async fn erase(&self, _call: &CommandContext, _erasure: &mut Erasure) -> Result<()> {
        Ok(())
    }

    /// See [`AccountData::rename`].
    async fn rename(&self, _call: &CommandContext, _rename: &Rename) -> Result<()> {
        Ok(())
    }

    /// See [`AccountData::rename_in_relayed_message`].
    async fn rename_in_relayed_message(
        &self,
        _call: &CommandContext,
        _stanza: &[u8],
        _rename: &Rename,
    ) -> Result<Option<Vec<u8>>> {
        Ok(None)
    }

    /// See [`AccountData::has_relayed_message`].
    async fn has_relayed_message(
        &self,
        _call: &CommandContext,
        _message: &Element,
        _account: &BareJid,
    ) -> Result<bool> {
        Ok(false)
    }
}

/// Adapts an `AccountData` to `PersonalData`, by dropping the codes of its errors.
struct WithPlainErrors<T>(T);

#[async_trait]
impl<T: AccountData> PersonalData for WithPlainErrors<T> {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        Ok(self.0.export(database, account, export).await?)
    }

    async fn prepare_erasure(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        Ok(self.0.prepare_erasure(call, erasure).await?)
    }

    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        Ok(self.0.erase(call, erasure).await?)
    }

    async fn rename(&self, call: &CommandContext, rename: &Rename) -> Result<()> {
        Ok(self.0.rename(call, rename).await?)
    }

    async fn rename_in_relayed_message(
        &self,
        call: &CommandContext,
        stanza: &[u8],
        rename: &Rename,
    ) -> Result<Option<Vec<u8>>> {
        Ok(self.0.rename_in_relayed_message(call, stanza, rename).await?)
    }

    async fn has_relayed_message(&self, call: &CommandContext, message: &Element, account: &BareJid) -> Result<bool> {
        Ok(self.0.has_relayed_message(call, message, account).await?)
    }
}

#[async_trait]
impl AccountData for Box<dyn PersonalData> {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> coded::Result<()> {
        Ok(self.as_ref().export(database, account, export).await?)
    }

    async fn prepare_erasure(&self, call: &CommandContext, erasure: &mut Erasure) -> coded::Result<()> {
        Ok(self.as_ref().prepare_erasure(call, erasure).await?)
    }

    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> coded::Result<()> {
        Ok(self.as_ref().erase(call, erasure).await?)
    }

    async fn rename(&self, call: &CommandContext, rename: &Rename) -> coded::Result<()> {
        Ok(self.as_ref().rename(call, rename).await?)
    }

    async fn rename_in_relayed_message(
        &self,
        call: &CommandContext,
        stanza: &[u8],
        rename: &Rename,
    ) -> coded::Result<Option<Vec<u8>>> {
        Ok(self.as_ref().rename_in_relayed_message(call, stanza, rename).await?)
    }

    async fn has_relayed_message(
        &self,
        call: &CommandContext,
        message: &Element,
        account: &BareJid,
    ) -> coded::Result<bool> {
        Ok(self.as_ref().has_relayed_message(call, message, account).await?)
    }
}

impl Declarations {
    pub(crate) fn push_account_data(&mut self, data: impl AccountData + 'static) {
        self.personal_data.push(Box::new(WithPlainErrors(data)));
    }

    pub(crate) fn adapted_personal_data(&self) -> impl Iterator<Item = &dyn AccountData> {
        self.personal_data.iter().map(|data| data as &dyn AccountData)
    }
}

impl Erasure {
    /// [`Self::record`] with a plain error.
    #[deprecated(note = "use `record`")]
    pub fn record_outcome<T>(&mut self, to: &BareJid, outcome: Result<T>) -> Result<()> {
        Ok(self.record(to, outcome.map_err(Into::into))?)
    }
}
