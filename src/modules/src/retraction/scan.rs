//! Reads a conversation in batches, as far as a retraction or an edit reaches.

use vesta_engine::message_store::{StoredMessage, StoredQuery};
use vesta_engine::tenure::Tenure;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

/// A scan stops after this many messages or bytes.
const REACH_MESSAGES: usize = 10_000;
const REACH_BYTES: usize = 16 << 20;

/// Pages through the results of a query, up to a limit on messages and bytes: its reach.
pub(crate) struct Scan {
    /// The query for the next batch. `None` once all messages are read.
    pub(crate) rest: Option<StoredQuery>,
    /// The messages that this does not cover are skipped.
    tenure: Tenure,
    messages_left: usize,
    bytes_left: usize,
}

impl Scan {
    pub(crate) fn new(query: StoredQuery) -> Self {
        Self { rest: Some(query), tenure: Tenure::UNLIMITED, messages_left: REACH_MESSAGES, bytes_left: REACH_BYTES }
    }

    /// The same scan without the messages of the peer's earlier owners. `tenure` is that of its current one.
    pub(crate) fn within(self, tenure: Tenure) -> Self {
        Self { tenure, ..self }
    }

    /// The same scan with twice the reach.
    pub(crate) fn doubled(self) -> Self {
        Self { messages_left: 2 * self.messages_left, bytes_left: 2 * self.bytes_left, ..self }
    }

    /// The next batch, in id order. `None` once all messages are read or the reach is used up.
    pub(crate) async fn next(
        &mut self,
        store: &dyn Store,
        owner: &BareJid,
    ) -> Result<Option<Vec<StoredMessage>>, StoreError> {
        let is_at_end_of_reach = self.messages_left == 0 || self.bytes_left == 0;
        if is_at_end_of_reach {
            return Ok(None);
        }
        let Some(query) = self.rest.take() else { return Ok(None) };
        let mut batch = store.log_page(owner, &query).await?;
        self.messages_left = self.messages_left.saturating_sub(batch.len());
        self.bytes_left = self.bytes_left.saturating_sub(batch.iter().map(|it| it.stanza.len()).sum());
        let is_last_batch = batch.len() < query.limit as usize;
        self.rest = if is_last_batch {
            None
        } else if query.backwards {
            Some(StoredQuery { before: batch.first().map(|it| it.id), ..query })
        } else {
            Some(StoredQuery { after: batch.last().map(|it| it.id), ..query })
        };
        batch.retain(|it| self.tenure.covers_message(it.id, &it.stanza));
        Ok(Some(batch))
    }
}
