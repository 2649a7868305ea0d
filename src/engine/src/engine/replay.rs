//! Reads the stored messages of a service entity, such as a room, page by page for a recipient that has missed some.
//! This runs on the recipient's shard. The service's `Replay` filters the messages, and the recipient's own filters
//! apply afterwards.

use std::sync::Arc;

use vesta_xmpp::BareJid;

use super::Engine;
use crate::api::account::Account;
use crate::data::feed::set_direct_previous_id;
use crate::data::message_store::{StoredId, StoredQuery, View};
use crate::data::ports::Ports;
use crate::data::replay::{IdRange, Page, Replay};
use crate::data::session::Session;
use crate::data::store::StoreError;
use crate::rfc6121::routing::filter;

const PAGE_MESSAGES: u32 = 100;

impl Engine {
    fn replay(&self, domain: &str) -> Option<Replay> {
        self.deployment.services.get(domain)?.service.replay()
    }

    /// Whether [`Engine::read_page`] can read the messages of this domain's entities.
    pub fn replays_messages(&self, domain: &str) -> bool {
        self.replay(domain).is_some()
    }

    /// Reads the first messages in `range`, and stamps them with their arrival time (XEP-0203).
    ///
    /// # Errors
    /// The store failed.
    pub async fn read_page(&self, entity: &BareJid, range: IdRange, ports: &dyn Ports) -> Result<Page, StoreError> {
        let mut page = Page { range, messages: Vec::new() };
        // The service has been removed.
        let Some(replay) = self.replay(entity.domain()) else { return Ok(page) };
        let ids = ports.load_archive_ids().await?;
        let query = StoredQuery {
            after: Some(range.after),
            // The range includes `up_to`, but `before` is exclusive.
            before: Some(StoredId(range.up_to.0 + 1)),
            ..StoredQuery::oldest(View::Archived, PAGE_MESSAGES)
        };
        let entries = ports.store().log_page(entity, &query).await?;
        // A full page may not reach the end of the range, so it covers only the ids up to its last entry.
        if let Some(last) = entries.get(PAGE_MESSAGES as usize - 1) {
            page.range.up_to = last.id;
        }
        let mut previous = range.after;
        for entry in &entries {
            let Some(stored) = entry.parse_with_size_limit(entity, ids, self.limits()) else {
                tracing::error!(%entity, id = %entry.id, "skipping a corrupt archived message; check the database");
                continue;
            };
            let Some(mut message) = (replay.filter)(stored) else { continue };
            message.to = None;
            let delay_reason = None;
            entry.add_delay_stamp(&mut message, entity, delay_reason);
            set_direct_previous_id(&mut message, previous);
            previous = entry.id;
            page.messages.push(Arc::new(message));
        }
        ports.count(replay.module, "caught_up", page.messages.len() as u64);
        Ok(page)
    }

    /// Removes the messages that the account's filters keep from a session.
    ///
    /// # Errors
    /// The filters cannot be loaded.
    pub async fn filter_page(
        &self,
        account: &mut Account,
        session: &Session,
        page: &mut Page,
        ports: &dyn Ports,
    ) -> Result<(), StoreError> {
        let Some(mut context) = self.deployment.context(account, None, ports) else { return Ok(()) };
        if !context.account.has_current_rules(context.hooks.filter_count()) {
            filter::load(&mut context).await?;
        }
        page.messages.retain(|message| context.may_receive(message) && context.session_may_receive(session, message));
        Ok(())
    }
}
