//! Stores a link's [`Record`]s in the account data of the bridge's Matrix user, so that the bridge needs no disk.
//!
//! The records fill numbered chunks, which overwrite each other in a ring of slots. That bounds the homeserver's data.

use std::time::Duration;

use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::api::{ApiError, ignore_errcode};
use super::relations::Record;
use super::{Service, digest};
use crate::link::LinkId;
use crate::status::now_ms;
use crate::xmpp::XmppHandle;

/// With `CHUNK_BYTES`, enough for about 10,000 messages.
const SLOT_COUNT: u64 = 200;
const CHUNK_BYTES: usize = 16_000;
/// Only an id that a sender has made very long exceeds this, and such a record is not stored.
const RECORD_BYTES_MAX: usize = 4_000;
const SAVE_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default, Serialize, Deserialize)]
struct Chunk {
    number: u64,
    /// When the last record was added, in milliseconds since 1970.
    #[serde(default)]
    changed_ms: Option<u64>,
    /// They are parsed one by one, so that a later release can add types.
    records: Vec<Value>,
}

impl Chunk {
    fn is_full(&self) -> bool {
        self.records.iter().map(|record| record.to_string().len()).sum::<usize>() >= CHUNK_BYTES
    }
}

pub(super) struct Journal<'a> {
    service: &'a Service,
    link: LinkId,
    newest: Chunk,
}

/// The account data's type. It depends on the XMPP room, because a Matrix room's id changes with each upgrade.
fn slot_name(service: &Service, link: LinkId, number: u64) -> String {
    format!("vesta.bridge.relations.{}.{}", digest(&[service.rooms[link].as_str()]), number % SLOT_COUNT)
}

impl<'a> Journal<'a> {
    /// Applies the stored records to the link's relations.
    pub(super) async fn load(service: &'a Service, link: LinkId) -> Result<Self, ApiError> {
        let user = service.user_id("bridge");
        let mut chunks = Vec::<Chunk>::new();
        for slot in 0..SLOT_COUNT {
            let stored = service.api.get(&["user", &user, "account_data", &slot_name(service, link, slot)]).await;
            let Some(stored) = ignore_errcode("M_NOT_FOUND", stored)? else { break };
            match serde_json::from_value(stored) {
                Ok(chunk) => chunks.push(chunk),
                Err(error) => tracing::warn!(%error, slot, "skipping unreadable relations of bridged messages"),
            }
        }
        chunks.sort_by_key(|chunk| chunk.number);
        let mut relations = service.relations[link].lock();
        for record in chunks.iter().flat_map(|chunk| &chunk.records).filter_map(|it| Record::deserialize(it).ok()) {
            relations.apply(record);
        }
        Ok(Self { service, link, newest: chunks.pop().unwrap_or_default() })
    }

    /// When the link has last relayed a message, in milliseconds since 1970.
    pub(super) fn last_record_ms(&self) -> Option<u64> {
        self.newest.changed_ms
    }

    /// Stores new records until it is dropped.
    pub(super) async fn keep_saving(mut self, xmpp: &XmppHandle) {
        loop {
            tokio::time::sleep(SAVE_INTERVAL).await;
            while self.take_records(xmpp) {
                while let Err(error) = self.save().await {
                    let error = format!("cannot store the ids of bridged messages: {}", String::from(error));
                    xmpp.status.record_error(Some(self.link), &error);
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }

    /// Moves the records that are ready into the newest chunk. Returns whether there were any.
    fn take_records(&mut self, xmpp: &XmppHandle) -> bool {
        let mut has_changed = false;
        while let Some(record) = self.take_record(xmpp) {
            let Some(record) = serde_json::to_value(record).ok().filter(|it| it.to_string().len() <= RECORD_BYTES_MAX)
            else {
                continue;
            };
            if !has_changed && self.newest.is_full() {
                self.newest = Chunk { number: self.newest.number.wrapping_add(1), ..Chunk::default() };
            }
            self.newest.records.push(record);
            self.newest.changed_ms = Some(now_ms());
            has_changed = true;
            if self.newest.is_full() {
                break;
            }
        }
        has_changed
    }

    /// The oldest unsaved record, once the XMPP server has confirmed its stanza.
    fn take_record(&self, xmpp: &XmppHandle) -> Option<Record> {
        let relations = &self.service.relations[self.link];
        let (mut record, _) =
            relations.lock().unsaved.pop_front_if(|(_, ticket)| ticket.is_none_or(|it| xmpp.is_finished(it)))?;
        if let Record::FromMatrix { event, stanza_id, .. } = &mut record {
            *stanza_id = xmpp.stanza_id_of(event);
        }
        Some(record)
    }

    async fn save(&self) -> Result<(), ApiError> {
        let user = self.service.user_id("bridge");
        let slot = slot_name(self.service, self.link, self.newest.number);
        self.service.api.call(Method::PUT, &["user", &user, "account_data", &slot], None, &self.newest).await.map(drop)
    }
}
