//! Remembers the newest messages that were bounced or dropped. The database has no trace of them, and a rule's pattern
//! cannot be tried again without the text.
//!
//! The records are in this router's memory, and hold no text of the message.

use std::collections::VecDeque;

use hashlink::LruCache;
use parking_lot::Mutex;
use vesta_common::text::truncated;
use vesta_engine::Timestamp;
use vesta_engine::outcome::MessageOutcome;
use vesta_xmpp::{BareJid, Envelope, Jid};

/// Each sender has its own records, so that one sender's flood does not displace the others'.
const SENDERS_MAX: usize = 2_000;
/// A further record displaces its sender's oldest.
pub const RECORDS_PER_SENDER_MAX: usize = 10;
const RETENTION_MS: u64 = 24 * 3_600_000;
/// A longer id or error text is cut.
const TEXT_BYTES_MAX: usize = 200;
const LOG_LINES_PER_SECOND_MAX: u32 = 20;

/// A message that was bounced or dropped.
#[derive(Clone, Debug)]
pub struct UndeliveredMessage {
    /// When that happened.
    pub time: Timestamp,
    /// The sender.
    pub from: BareJid,
    /// The recipient.
    pub to: BareJid,
    /// The message's `id`.
    pub id: Option<String>,
    /// The error or the cause.
    pub outcome: MessageOutcome,
}

/// A router's newest undelivered messages.
#[derive(Debug)]
pub struct UndeliveredMessages {
    by_sender: Mutex<LruCache<BareJid, VecDeque<UndeliveredMessage>>>,
    log_limit: Mutex<LogLimit>,
}

impl Default for UndeliveredMessages {
    fn default() -> Self {
        Self { by_sender: Mutex::new(LruCache::new(SENDERS_MAX)), log_limit: Mutex::default() }
    }
}

impl UndeliveredMessages {
    /// Remembers and logs a message.
    pub(crate) fn record(&self, message: &Envelope, outcome: &MessageOutcome, time: Timestamp) {
        let Some(from) = message.sender_bare_jid() else { return };
        // A message without `to` is for its sender's own account.
        let to = message.to.as_ref().map_or_else(|| from.clone(), Jid::to_bare);
        let id = message.id.as_deref().map(|id| truncated(id, TEXT_BYTES_MAX).to_owned());
        let mut outcome = outcome.clone();
        if let MessageOutcome::Bounced { error, .. } = &mut outcome {
            error.text = error.text.as_deref().map(|text| truncated(text, TEXT_BYTES_MAX).into());
        }
        let record =
            UndeliveredMessage { time, from: from.clone(), to: to.clone(), id: id.clone(), outcome: outcome.clone() };
        let is_flood = self.remember(record);
        let admitted_line = self.log_limit.lock().admit(time, is_flood);
        if let Some(suppressed) = admitted_line {
            let suppressed = (suppressed > 0).then_some(suppressed);
            tracing::info!(%from, %to, id, %outcome, suppressed, "a message was not delivered");
        }
    }

    /// Adds a record. Returns whether it displaces one of the last second, which means that its sender floods.
    fn remember(&self, record: UndeliveredMessage) -> bool {
        let mut by_sender = self.by_sender.lock();
        let mut records = by_sender.remove(&record.from).unwrap_or_default();
        let displaced = if records.len() == RECORDS_PER_SENDER_MAX { records.pop_front() } else { None };
        let is_flood = displaced.is_some_and(|it| record.time.0 < it.time.0 + 1000);
        let sender = record.from.clone();
        records.push_back(record);
        by_sender.insert(sender, records);
        is_flood
    }

    /// The records of the last day that `is_wanted` selects.
    pub fn find(&self, now: Timestamp, is_wanted: impl Fn(&UndeliveredMessage) -> bool) -> Vec<UndeliveredMessage> {
        let by_sender = self.by_sender.lock();
        let records = by_sender.iter().flat_map(|(_, records)| records);
        records.filter(|it| now.0 < it.time.0 + RETENTION_MS && is_wanted(it)).cloned().collect()
    }

    /// Removes the records from and to an account.
    pub fn forget(&self, account: &BareJid) {
        let mut by_sender = self.by_sender.lock();
        by_sender.remove(account);
        for (_, records) in by_sender.iter_mut() {
            records.retain(|it| it.to != *account);
        }
    }
}

/// Limits the log lines, because any sender can cause one.
#[derive(Debug, Default)]
struct LogLimit {
    second: u64,
    logged: u32,
    suppressed: u64,
}

impl LogLimit {
    /// Decides whether a line is logged now. If so, returns how many were left out since the previous one. The
    /// lines of a flood are left out, so that they do not use up the other senders' allowance.
    fn admit(&mut self, now: Timestamp, is_flood: bool) -> Option<u64> {
        let second = now.0 / 1000;
        if second != self.second {
            self.second = second;
            self.logged = 0;
        }
        if is_flood || self.logged == LOG_LINES_PER_SECOND_MAX {
            self.suppressed += 1;
            return None;
        }
        self.logged += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::outcome::Cause;

    use super::*;

    fn record(messages: &UndeliveredMessages, from: &str, id: usize) {
        let xml = format!("<message xmlns='jabber:client' from='{from}/pc' to='bob@example.com' id='{id}'/>");
        let message = Envelope::read_standalone(xml.as_bytes()).unwrap();
        messages.record(&message, &MessageOutcome::Dropped(Cause::NoSuchAccount), Timestamp(0));
    }

    #[test]
    fn records_are_bounded_and_a_flood_displaces_only_its_senders_own() {
        let messages = UndeliveredMessages::default();
        record(&messages, "ann@example.com", 0);
        (0..SENDERS_MAX * 2).for_each(|id| record(&messages, "flood@example.com", id));
        assert_eq!(messages.find(Timestamp(0), |it| it.from.as_str() == "ann@example.com").len(), 1);
        assert_eq!(messages.log_limit.lock().logged as usize, 1 + RECORDS_PER_SENDER_MAX);
        assert_eq!(messages.find(Timestamp(0), |_| true).len(), 1 + RECORDS_PER_SENDER_MAX);
        (0..SENDERS_MAX * 2).for_each(|number| record(&messages, &format!("{number}@example.com"), 0));
        assert_eq!(messages.find(Timestamp(0), |_| true).len(), SENDERS_MAX);
        assert!(messages.find(Timestamp(RETENTION_MS), |_| true).is_empty());
        messages.forget(&BareJid::parse("bob@example.com").unwrap());
        assert!(messages.find(Timestamp(0), |_| true).is_empty());
    }

    #[test]
    fn next_line_counts_the_suppressed_ones() {
        let mut limit = LogLimit::default();
        let logged = (0..LOG_LINES_PER_SECOND_MAX + 5).filter_map(|_| limit.admit(Timestamp(1_000), false)).count();
        assert_eq!(logged, LOG_LINES_PER_SECOND_MAX as usize);
        assert_eq!([limit.admit(Timestamp(2_000), false), limit.admit(Timestamp(2_000), false)], [Some(5), Some(0)]);
    }
}
