//! Handles incoming messages, including those that carry carbons, receipts or archive results.

use tokio::time::Instant;
use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::payload::carbon::Carbon;
use vesta_xmpp::{Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::{ECHOED_ID_BYTES_MAX, Session};
use crate::event::Event;
use crate::extension::lock;
use crate::{Error, stanza};

impl Session<'_> {
    /// Reports a message, or the carbon, receipt or archive result that it carries.
    pub(super) fn on_message(&mut self, message: Envelope) -> Result<(), Error> {
        let is_error = message.kind == StanzaType::Message(MessageType::Error);
        // A message without a relevant extension element is reported unchanged. So is an error, whose children only
        // echo the sent message.
        let element = if !is_error && may_have_session_payload(&message) { message.to_element().ok() } else { None };
        let Some(element) = element else {
            self.emit(Event::Message(message));
            return Ok(());
        };
        if let Some(result) = element.child(ns::ARCHIVE, "result") {
            self.on_archive_result(&message, result);
            return Ok(());
        }
        if let Some(copy) = element.children().find(|child| child.namespace() == ns::CARBONS && is_carbon(child)) {
            self.on_carbon(&message, copy);
            return Ok(());
        }
        self.on_ordinary_message(message, &element)
    }

    /// Collects an archive result if it matches an outstanding query and comes from that query's recipient.
    fn on_archive_result(&mut self, message: &Envelope, result: &Element) {
        let from = message.from.as_ref();
        let is_collected = match ArchiveResult::parse(result) {
            Ok(result) => self.collect_archive_result(from, result),
            Err(_) => false,
        };
        if !is_collected {
            self.record_forged_message("dropping an unsolicited archive result", message);
        }
    }

    /// Gives the result to a room's catch-up, or else to a caller's query. Returns whether one of them has taken it.
    fn collect_archive_result(&mut self, from: Option<&Jid>, result: ArchiveResult) -> bool {
        let unclaimed = lock(&self.connection.registry.rooms).collect_archive_result(from, result, Instant::now());
        let Some(result) = unclaimed else { return true };
        self.connection.pending_requests.collect_archive_result(from, result, &self.own_jid)
    }

    /// Handles a carbon. XEP-0280 §11: one from anyone but the client's own account is ignored, so conversations cannot
    /// be forged (threat T24).
    fn on_carbon(&mut self, message: &Envelope, copy: &Element) {
        let is_own = message.from.as_ref().is_none_or(|from| from.as_str() == self.own_jid.bare_str());
        match Carbon::parse(copy) {
            Ok(Carbon { direction, forwarded }) if is_own => {
                let stamp = forwarded.delay.map(|delay| delay.stamp);
                self.emit(Event::Carbon { direction, message: forwarded.stanza, stamp });
            }
            _ => self.record_forged_message("dropping a forged or invalid carbon", message),
        }
    }

    fn record_forged_message(&mut self, reason: &str, message: &Envelope) {
        tracing::debug!(from = ?message.from, "{reason}");
        self.connection.forged_stanza_count.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    }

    /// Handles an ordinary message, which may request or carry a receipt (XEP-0184).
    fn on_ordinary_message(&mut self, message: Envelope, element: &Element) -> Result<(), Error> {
        let delivered = delivery_event(&message, element);
        let wants_receipt = self.connection.config.answer_receipts
            && element.child(ns::RECEIPTS, "request").is_some()
            && message.id.as_ref().is_some_and(|id| id.len() <= ECHOED_ID_BYTES_MAX)
            && matches!(message.kind, StanzaType::Message(MessageType::Normal | MessageType::Chat));
        let answer = if wants_receipt { stanza::receipt(&message) } else { None };
        let is_receipt_alone = delivered.is_some() && !message.flags.has(Flags::BODY);
        if let Some(event) = delivered {
            self.emit(event);
        }
        if !is_receipt_alone {
            self.emit(Event::Message(message));
        }
        if let Some(answer) = answer {
            self.send(answer)?;
        }
        Ok(())
    }
}

/// The event for the receipt that a message carries, if it carries one. `element` is the parsed message.
fn delivery_event(message: &Envelope, element: &Element) -> Option<Event> {
    let id = element.child(ns::RECEIPTS, "received")?.attribute("id")?;
    Some(Event::Delivered { id: id.to_owned(), from: message.from.clone()? })
}

/// Whether any element is named like an archive result, a carbon or a receipt. Most messages have none, so they need no
/// parsing. `<private/>` (XEP-0280 §9) does not count, because it appears in messages that are not carbons.
fn may_have_session_payload(message: &Envelope) -> bool {
    message.content.split(|&byte| byte == b'<').any(|tag| {
        let name = tag.split(|byte| byte.is_ascii_whitespace() || b"/>".contains(byte)).next().unwrap_or_default();
        let name_without_prefix = name.rsplit(|&byte| byte == b':').next();
        matches!(name_without_prefix, Some(b"result" | b"received" | b"sent" | b"request"))
    })
}

fn is_carbon(child: &Element) -> bool {
    matches!(child.name(), "received" | "sent")
}
