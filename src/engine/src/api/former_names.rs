//! Keeps a renamed account's archive ids. An id is derived from the owner's address, so each message keeps using the
//! address that the account had when the message was stored.

use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::{BareJid, Envelope, ns};

use super::context::Context;
use crate::data::archive_ids::ArchiveIds;
use crate::data::message_store::{StoredId, StoredMessage};
use crate::data::store::{Change, StoreError};

/// The value has a line per former address, oldest first: the id of its last stored message, a space, and the address.
const FORMER_NAMES_KEY: &str = "former-names";

/// Each former address with the id of the last message that was stored under it, oldest first.
struct FormerNames(Vec<(StoredId, BareJid)>);

impl Context<'_> {
    /// Loads the account's former addresses. Call it in each event that uses the archive ids of an account's earlier
    /// messages.
    pub async fn load_former_names(&mut self) -> Result<(), StoreError> {
        if self.former_names().is_empty()
            && let Some(value) = self.read_value(FORMER_NAMES_KEY).await?
        {
            let parse = |line: &str| {
                let (last, name) = line.split_once(' ')?;
                Some((StoredId(last.parse().ok()?), BareJid::from_prepared(name).ok()?))
            };
            let names = String::from_utf8_lossy(&value).lines().map(parse).collect::<Option<_>>();
            let names = names.ok_or_else(|| StoreError::Broken("the list of former names is corrupt".into()))?;
            self.account.cache_sized(FormerNames(names), value.len());
        }
        Ok(())
    }

    fn former_names(&self) -> &[(StoredId, BareJid)] {
        self.account.cached::<FormerNames>().map_or(&[], |names| &names.0)
    }

    /// The address under which the message `id` was stored. `None` if that is the current address.
    fn former_name_at(&self, id: StoredId) -> Option<&BareJid> {
        self.former_names().iter().find(|(last, _)| id <= *last).map(|(_, name)| name)
    }

    /// The change that adds the account's current address to its former ones. `None` if no message was stored under
    /// that address.
    pub(crate) async fn former_name_change(&mut self) -> Result<Option<Change>, StoreError> {
        self.load_former_names().await?;
        let last = self.ports.yield_if_fenced(self.store().log_state(self.fence(), &self.account.jid, 1).await)?.last;
        let has_message_under_current_name = last != StoredId(0) && self.former_name_at(last).is_none();
        if !has_message_under_current_name {
            return Ok(None);
        }
        let names = self.former_names().iter().cloned().chain([(last, self.account.jid.clone())]);
        let lines = Vec::from_iter(names.map(|(last, name)| format!("{} {name}", last.0)));
        Ok(Some(Change::DataPut { key: FORMER_NAMES_KEY.into(), value: lines.join("\n").into() }))
    }

    /// The id by which clients know one of the account's messages.
    pub fn format_archive_id(&self, ids: ArchiveIds, id: StoredId) -> String {
        ids.format(self.former_name_at(id).unwrap_or(&self.account.jid), id)
    }

    /// The inverse of [`Context::format_archive_id`].
    pub fn parse_archive_id(&self, ids: ArchiveIds, text: &str) -> Option<StoredId> {
        let former = self.former_names().iter().map(|(_, name)| name);
        std::iter::once(&self.account.jid).chain(former).find_map(|name| ids.parse(name, text))
    }

    /// [`StoredMessage::parse_with_size_limit`] for one of the account's messages.
    pub fn parse_stored_message(&self, ids: ArchiveIds, message: &StoredMessage) -> Option<Envelope> {
        let owner = &self.account.jid;
        let former_name = if message.archived { self.former_name_at(message.id) } else { None };
        let Some(name) = former_name else {
            return message.parse_with_size_limit(owner, ids, self.limits());
        };
        let without_id = StoredMessage { id: message.id, archived: false, stanza: message.stanza.clone() };
        let mut stanza = without_id.parse_with_size_limit(owner, ids, self.limits())?;
        // A sender may have forged an id in the name of an address that was not yet the account's.
        stanza.remove_children(|namespace, name| (namespace, name) == (ns::STANZA_ID, "stanza-id")).ok()?;
        stanza.append(&StanzaId { id: ids.format(name, message.id), by: owner.clone().into() }.to_element());
        stanza.set_stored_id(message.id.0);
        Some(stanza)
    }
}
