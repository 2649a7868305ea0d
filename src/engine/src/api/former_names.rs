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

/// The id that the store reports as the last one of an account that has never stored a message.
const NO_MESSAGE: StoredId = StoredId(0);

/// An address that the account had before a rename.
struct FormerName {
    /// The id of the last message that was stored under the address.
    last_id: StoredId,
    address: BareJid,
}

impl FormerName {
    /// Parses one line of the stored value. `None` if the line is corrupt.
    fn parse(line: &str) -> Option<Self> {
        let (last_id, address) = line.split_once(' ')?;
        let last_id = StoredId(last_id.parse().ok()?);
        let address = BareJid::from_prepared(address).ok()?;
        Some(Self { last_id, address })
    }

    /// The inverse of `parse`.
    fn to_line(&self) -> String {
        let name = &self.address;
        format!("{} {name}", self.last_id.0)
    }
}

/// The account's cached former addresses, oldest first.
struct FormerNames(Vec<FormerName>);

impl Context<'_> {
    /// Loads the account's former addresses. Call it in each event that uses the archive ids of an account's earlier
    /// messages.
    pub async fn load_former_names(&mut self) -> Result<(), StoreError> {
        let is_cached = !self.former_names().is_empty();
        if is_cached {
            return Ok(());
        }
        let Some(value) = self.read_value(FORMER_NAMES_KEY).await? else { return Ok(()) };
        let names = String::from_utf8_lossy(&value).lines().map(FormerName::parse).collect::<Option<Vec<_>>>();
        let names = names.ok_or_else(|| StoreError::Broken("the list of former names is corrupt".into()))?;
        self.account.cache_sized(FormerNames(names), value.len());
        Ok(())
    }

    /// The cached former addresses, oldest first. Empty if there are none, or if they are not loaded.
    fn former_names(&self) -> &[FormerName] {
        match self.account.cached::<FormerNames>() {
            Some(FormerNames(names)) => names,
            None => &[],
        }
    }

    /// The address under which the message `id` was stored. `None` if that is the current address.
    fn former_name_at(&self, id: StoredId) -> Option<&BareJid> {
        self.former_names().iter().find(|name| id <= name.last_id).map(|name| &name.address)
    }

    /// The change that adds the account's current address to its former ones. `None` if no message was stored under
    /// that address.
    pub(crate) async fn former_name_change(&mut self) -> Result<Option<Change>, StoreError> {
        self.load_former_names().await?;
        // Only the last id is needed from the message store's state, so one recent entry is enough.
        let recent_entries = 1;
        let state = self.store().log_state(self.fence(), &self.account.jid, recent_entries).await;
        let last_id = self.ports.yield_if_fenced(state)?.last;
        let has_message_under_current_name = last_id != NO_MESSAGE && self.former_name_at(last_id).is_none();
        if !has_message_under_current_name {
            return Ok(None);
        }
        let current_name = FormerName { last_id, address: self.account.jid.clone() };
        let mut lines: Vec<String> = self.former_names().iter().map(FormerName::to_line).collect();
        lines.push(current_name.to_line());
        Ok(Some(Change::DataPut { key: FORMER_NAMES_KEY.into(), value: lines.join("\n").into() }))
    }

    /// The id by which clients know one of the account's messages.
    pub fn format_archive_id(&self, ids: ArchiveIds, id: StoredId) -> String {
        ids.format(self.former_name_at(id).unwrap_or(&self.account.jid), id)
    }

    /// The inverse of [`Context::format_archive_id`].
    pub fn parse_archive_id(&self, ids: ArchiveIds, text: &str) -> Option<StoredId> {
        let former = self.former_names().iter().map(|name| &name.address);
        std::iter::once(&self.account.jid).chain(former).find_map(|name| ids.parse(name, text))
    }

    /// [`StoredMessage::parse_with_size_limit`] for one of the account's messages.
    pub fn parse_stored_message(&self, ids: ArchiveIds, message: &StoredMessage) -> Option<Envelope> {
        let owner = &self.account.jid;
        let former_name = if message.archived { self.former_name_at(message.id) } else { None };
        let Some(name) = former_name else {
            return message.parse_with_size_limit(owner, ids, self.limits());
        };
        // Parsing an archived message adds an archive id that is derived from the current address. To avoid that, parse
        // the message as if it were not archived, and add the id for the former address below.
        let without_id = StoredMessage { id: message.id, archived: false, stanza: message.stanza.clone() };
        let mut stanza = without_id.parse_with_size_limit(owner, ids, self.limits())?;
        // A sender may have forged an id in the name of an address that was not yet the account's.
        stanza.remove_children(|namespace, name| (namespace, name) == (ns::STANZA_ID, "stanza-id")).ok()?;
        stanza.append(&StanzaId { id: ids.format(name, message.id), by: owner.clone().into() }.to_element());
        stanza.set_stored_id(message.id.0);
        Some(stanza)
    }
}
