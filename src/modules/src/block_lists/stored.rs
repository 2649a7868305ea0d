//! A list's address, entries and status. The store keeps values only for accounts and service entities. So a host's
//! lists are stored as the values of a placeholder entity, whose domain `block-lists.invalid` is never served.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::{Change, Credentials};
use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::Hash;

use crate::entity::{decode_stored, hash_name};

const SHA256_BYTES: usize = 32;

/// The first half of an address's SHA-256.
pub(super) type Entry = [u8; 16];
pub(super) type Entries = BTreeSet<Entry>;

pub(super) fn entry_of(address: &str) -> Entry {
    let digest = Hash::Sha256.compute_digest(address.as_bytes());
    std::array::from_fn(|index| digest[index])
}

/// Reads an item's id, which is a hash or, in some lists, the address itself.
pub(super) fn parse_entry(id: &str) -> Option<Entry> {
    match hex::decode(id.trim()) {
        Ok(hash) if hash.len() == SHA256_BYTES => hash.first_chunk().copied(),
        _ => BareJid::parse(id.trim()).ok().map(|it| entry_of(it.as_str())),
    }
}

/// A list's address, as `xmppbl.org/muc_bans_sha256`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Source {
    pub(super) service: BareJid,
    pub(super) node: String,
}

impl TryFrom<String> for Source {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if let Some((service, node)) = text.trim().split_once('/')
            && !node.is_empty()
            && !node.contains(char::is_control)
            && let Ok(service) = BareJid::parse(service)
        {
            return Ok(Self { service, node: node.into() });
        }
        Err(format!("{text:?} is not a list: write it as \"xmppbl.org/muc_bans_sha256\""))
    }
}

impl From<Source> for String {
    fn from(source: Source) -> Self {
        source.name()
    }
}

vesta_engine::encoded! {
    pub(super) in "urn:vesta:block-lists";
    /// `version` changes with the entries. `problem` is that of the last finished attempt. `retry_at` is the time of
    /// the next one.
    #[derive(Default, Serialize, Deserialize)]
    Status = "status" {
        version: String = "version", count: u64 = "count", attempted_at: u64 = "attempted", fetched_at: u64 = "fetched",
        problem: Option<String> = "problem", retry_at: Option<u64> = "retry",
    }
}

/// The address of the entity whose values are the lists of the context's host.
fn entity(context: &Context<'_>) -> BareJid {
    entity_of_host(&context.host.domain)
}

fn entity_of_host(host: &str) -> BareJid {
    BareJid::parse(&format!("{}@block-lists.invalid", hash_name(host))).expect("a hash is a valid localpart")
}

impl Source {
    /// The domain of the list's service.
    pub fn domain(&self) -> &str {
        self.service.domain()
    }

    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.service, self.node)
    }

    /// A key or request id that is specific to this list.
    pub(super) fn key(&self, purpose: &str) -> String {
        format!("{purpose}:{}", hash_name(&self.name()))
    }

    pub(super) async fn status(&self, context: &Context<'_>) -> Result<Status, StoreError> {
        let stored = context.store().data(&entity(context), &self.key("status")).await?;
        match stored {
            Some(value) => decode_stored(&value),
            None => Ok(Status::default()),
        }
    }

    pub(super) async fn entries(&self, context: &Context<'_>) -> Result<Entries, StoreError> {
        let stored = context.store().data(&entity(context), &self.key("entries")).await?.unwrap_or_default();
        // The value is the concatenation of the entries.
        let (entries, _remainder) = stored.as_chunks();
        Ok(entries.iter().copied().collect())
    }

    /// Stores the status, and the entries if they are given. Only the host's own shard may do that.
    pub(super) async fn save(
        &self,
        context: &Context<'_>,
        mut status: Status,
        entries: Option<Entries>,
    ) -> Result<(), StoreError> {
        let store = context.store();
        let entity = entity(context);
        let mut changes = Vec::new();
        // A list has a version once its entries have been stored. Until then, the entity may not exist.
        if status.version.is_empty() {
            store
                .create_account(context.fence(), &entity, &Credentials { verifiers: Default::default() }, context.now())
                .await?;
        }
        if let Some(entries) = entries {
            status.version = context.random_id();
            status.count = entries.len() as u64;
            changes.push(Change::DataPut { key: self.key("entries"), value: entries.into_iter().flatten().collect() });
        }
        changes.push(Change::DataPut { key: self.key("status"), value: status.encode().to_bytes("") });
        store.write(context.fence(), &entity, changes).await
    }
}

#[cfg(test)]
impl Source {
    /// Stores the list with one entry, as if `host` had fetched it.
    pub(crate) fn put_in_world(&self, world: &vesta_engine::testing::World, host: &str, address: &str) {
        use futures_util::FutureExt;
        use vesta_engine::{Fence, Store};

        let entity = world.ensure_account(entity_of_host(host).as_str());
        let status = Status { version: "1".into(), count: 1, ..Status::default() };
        let changes = vec![
            Change::DataPut { key: self.key("entries"), value: entry_of(address).to_vec().into() },
            Change::DataPut { key: self.key("status"), value: status.encode().to_bytes("") },
        ];
        let fence = Fence { shard: 0, generation: 1, term: 1 };
        assert_eq!(world.store().write(fence, &entity, changes).now_or_never(), Some(Ok(())));
    }
}
