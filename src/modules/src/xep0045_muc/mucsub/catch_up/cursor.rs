//! Delivers one room's stored messages to one session, a page at a time.
//!
//! The *backlog* is the messages after the session's cursor. At a login, it is cut to the newest `backlog_max`
//! messages. A *period* is the range of messages that an ended subscription covered. The account's periods are
//! delivered first, and then the messages of its current subscription.

use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery};
use vesta_engine::{Session, StoreError};
use vesta_xmpp::{BareJid, Envelope};

use super::super::ended::retained;
use super::super::room_store::{SubscribedRoom, WrappedMessage};
use crate::xep0045_muc::messages::ARCHIVE_QUERY;
use crate::xep0045_muc::subscription::period::Period;
use crate::xep0045_muc::subscription::{MODULE_NAME, wrap};

const PAGE_MESSAGES: u32 = 64;

/// A session's place in a room's message store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor {
    /// The session needs no message up to this id.
    pub(super) id: StoredId,
    /// Whether the current backlog has been cut to the limit.
    pub(super) is_backlog_bounded: bool,
    /// Whether the account may have an ended subscription, with a notice or messages that are not in the room's store.
    pub(super) may_have_ended_subscription: bool,
}

impl Cursor {
    pub(super) fn new(id: StoredId, may_have_ended_subscription: bool) -> Self {
        Self { id, may_have_ended_subscription, is_backlog_bounded: false }
    }

    /// The cursor of a session that has fallen behind. Unlike a login's backlog, its messages are not limited.
    pub(super) fn continuing(id: StoredId) -> Self {
        Self { id, may_have_ended_subscription: true, is_backlog_bounded: true }
    }

    /// Delivers the next messages below `before` while the session has capacity. Returns whether none is left.
    pub(super) async fn deliver_page(
        &mut self,
        context: &Context<'_>,
        session: &Session,
        room: &BareJid,
        before: Option<StoredId>,
        backlog_max: u32,
    ) -> Result<bool, StoreError> {
        let query = StoredQuery { after: Some(self.id), before, limit: PAGE_MESSAGES, ..ARCHIVE_QUERY };
        let page = context.store().log_page(room, &query).await?;
        if page.is_empty() && !self.may_have_ended_subscription {
            return Ok(true);
        }
        // The subscription is read after the page, so that a removed subscriber gets no message from after the removal.
        let current = SubscribedRoom::load(context, room).await?;
        for period in Period::load(context, room, &context.account.jid).await? {
            self.may_have_ended_subscription = true;
            let is_period_done = self.deliver_period(context, session, room, &period, before, backlog_max).await?;
            if !is_period_done {
                return Ok(false);
            }
        }
        if page.is_empty() {
            return Ok(true);
        }
        let Some(mut subscribed) = current else { return Ok(true) };
        self.bound_backlog(context, &mut subscribed, page.len(), before, backlog_max).await?;
        let is_last_page = page.len() < PAGE_MESSAGES as usize;
        let is_page_delivered = self.deliver(context, session, &subscribed, &page).await?;
        Ok(is_page_delivered && is_last_page)
    }

    /// Like [`Cursor::deliver_page`], for an ended subscription: delivers its next messages and, after the last of
    /// them, the notice of its end. Returns whether none is left.
    async fn deliver_period(
        &mut self,
        context: &Context<'_>,
        session: &Session,
        jid: &BareJid,
        period: &Period,
        before: Option<StoredId>,
        backlog_max: u32,
    ) -> Result<bool, StoreError> {
        let before = before.unwrap_or(StoredId(u64::MAX));
        // `end` is exclusive, whereas `period.until` is the last id that the subscription covers.
        let end = before.min(StoredId(period.until.0 + 1));
        let has_unread_ids = self.id.0 + 1 < end.0;
        if has_unread_ids
            && let Some(mut room) = SubscribedRoom::from_periods(context, jid, std::slice::from_ref(period))
        {
            let query = StoredQuery { after: Some(self.id), before: Some(end), limit: PAGE_MESSAGES, ..ARCHIVE_QUERY };
            let mut page = context.store().log_page(jid, &query).await?;
            let is_last_page = page.len() < PAGE_MESSAGES as usize;
            if page.is_empty() {
                // The room may have been destroyed, and then keeps the messages outside its archive.
                page = retained::read(context, jid, period, self.id, end, backlog_max).await?;
            } else {
                self.bound_backlog(context, &mut room, page.len(), Some(end), backlog_max).await?;
            }
            let is_page_delivered = self.deliver(context, session, &room, &page).await?;
            if !is_page_delivered || !is_last_page {
                return Ok(false);
            }
            // The cursor moves to the last id before `end`. The messages after it form a new backlog with its own
            // limit.
            self.id = StoredId(end.0 - 1);
            self.is_backlog_bounded = false;
        }
        self.deliver_end_notice(context, session, jid, period, before);
        Ok(true)
    }

    /// Delivers the notice that a subscription has ended, if it has one whose id is between the cursor and `before`.
    fn deliver_end_notice(
        &mut self,
        context: &Context<'_>,
        session: &Session,
        jid: &BareJid,
        period: &Period,
        before: StoredId,
    ) {
        let Some((node, notice)) = &period.notice else { return };
        let notice_id = period.last_id();
        let is_due = self.id < notice_id && notice_id < before;
        if !is_due {
            return;
        }
        self.id = notice_id;
        let inner = Envelope { logged: notice_id.0, ..Envelope::clone(notice) };
        if context.may_receive(&inner) {
            context.deliver_missed(session, jid, &inner, wrap(jid, *node, &context.random_id(), &inner));
        }
    }

    /// Skips the messages that precede the subscription, have expired, or exceed the limit. The next page has `count`
    /// messages.
    async fn bound_backlog(
        &mut self,
        context: &Context<'_>,
        room: &mut SubscribedRoom,
        count: usize,
        before: Option<StoredId>,
        backlog_max: u32,
    ) -> Result<(), StoreError> {
        room.skip_expired(context).await?;
        self.id = self.id.max(room.since);
        let may_exceed_limit = count >= PAGE_MESSAGES as usize || count > backlog_max as usize;
        if !self.is_backlog_bounded && may_exceed_limit {
            self.skip_to_newest(context, &room.jid, before, backlog_max).await?;
            self.is_backlog_bounded = true;
        }
        Ok(())
    }

    /// Delivers the page's messages after the cursor. Returns `false` if the session has no capacity for all.
    async fn deliver(
        &mut self,
        context: &Context<'_>,
        session: &Session,
        room: &SubscribedRoom,
        page: &[StoredMessage],
    ) -> Result<bool, StoreError> {
        let ids = context.load_archive_ids().await?;
        let first_unread = page.partition_point(|it| it.id <= self.id);
        for message in &page[first_unread..] {
            if !context.has_capacity(session.key) {
                return Ok(false);
            }
            if let Some(WrappedMessage { inner, wrapper }) = room.wrap(context, ids, message) {
                context.deliver_missed(session, &room.jid, &inner, wrapper);
                context.count_event(MODULE_NAME, "caught_up", 1);
            }
            self.id = message.id;
        }
        Ok(true)
    }

    /// Skips all but the newest `count` messages. Reads backwards, so that the cost does not grow with the backlog.
    async fn skip_to_newest(
        &mut self,
        context: &Context<'_>,
        room: &BareJid,
        mut before: Option<StoredId>,
        count: u32,
    ) -> Result<(), StoreError> {
        // One more message is read, because the cursor must rest on the newest message that is skipped.
        let mut remaining = count.saturating_add(1);
        while remaining > 0 {
            let limit = remaining.min(PAGE_MESSAGES);
            let query = StoredQuery { after: Some(self.id), before, limit, backwards: true, ..ARCHIVE_QUERY };
            let page = context.store().log_page(room, &query).await?;
            if page.len() < limit as usize {
                // The backlog has at most `count` messages, so none is skipped.
                return Ok(());
            }
            before = page.first().map(|it| it.id);
            remaining -= limit;
        }
        self.id = before.unwrap_or(self.id);
        context.count_event(MODULE_NAME, "catch_up_truncated", 1);
        Ok(())
    }
}
