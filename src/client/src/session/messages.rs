//! Handles incoming messages, including those that carry carbons, receipts or archive results.

use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::payload::carbon::Carbon;
use vesta_xmpp::{Element, Envelope, Flags, MessageType, StanzaType, ns};

use super::Session;
use crate::event::Event;
use crate::{Error, stanza};

impl Session<'_> {
    /// Reports a message, or the carbon, receipt or archive result that it carries.
    pub(super) fn message(&mut self, message: Envelope) -> Result<(), Error> {
        if let Some(told) = self.connection.rooms.message(&message) {
            self.tell_of_rooms(told);
            return Ok(());
        }
        let is_error = message.kind == StanzaType::Message(MessageType::Error);
        // A message without a relevant extension element is reported unchanged. So is an error, whose children only echo the sent message.
        let element = (!is_error && may_concern_the_session(&message)).then(|| message.to_element().ok()).flatten();
        let Some(element) = element else {
            self.tell(Event::Message(message));
            return Ok(());
        };
        if let Some(result) = element.child(ns::ARCHIVE, "result") {
            self.archived(&message, result);
            return Ok(());
        }
        if let Some(copy) = element.children().find(|child| child.namespace() == ns::CARBONS && is_copy(child)) {
            self.carbon(&message, copy);
            return Ok(());
        }
        self.plain(message, &element)
    }

    /// Collects an archive result if it matches an outstanding query and comes from that query's recipient.
    fn archived(&mut self, message: &Envelope, result: &Element) {
        let from = message.from.as_ref();
        let taken = ArchiveResult::parse(result).is_ok_and(|result| {
            self.connection.rooms.collects(from, &result) || self.connection.pending.collect(from, result, &self.own)
        });
        if !taken {
            self.forged("dropping an unsolicited archive result", message);
        }
    }

    /// Handles a carbon. XEP-0280 §11: one from anyone but the client's own account is ignored, so conversations cannot be forged (threat
    /// T24).
    fn carbon(&mut self, message: &Envelope, copy: &Element) {
        let is_own = message.from.as_ref().is_none_or(|from| from.as_str() == self.own.bare_str());
        match Carbon::parse(copy) {
            Ok(Carbon { direction, forwarded }) if is_own => {
                let stamp = forwarded.delay.map(|delay| delay.stamp);
                self.tell(Event::Carbon { direction, message: forwarded.stanza, stamp });
            }
            _ => self.forged("dropping a forged or invalid carbon", message),
        }
    }

    fn forged(&mut self, what: &str, message: &Envelope) {
        tracing::debug!(from = ?message.from, "{what}");
        self.connection.forged.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    }

    /// Handles an ordinary message, which may request or carry a receipt (XEP-0184).
    fn plain(&mut self, message: Envelope, element: &Element) -> Result<(), Error> {
        let receipt = element.child(ns::RECEIPTS, "received").and_then(|it| it.attribute("id"));
        let receipt = receipt.zip(message.from.clone());
        let wants_receipt = self.connection.config.answer_receipts
            && element.child(ns::RECEIPTS, "request").is_some()
            && matches!(message.kind, StanzaType::Message(MessageType::Normal | MessageType::Chat));
        let answer = wants_receipt.then(|| stanza::receipt(&message)).flatten();
        let is_receipt_alone = receipt.is_some() && !message.flags.has(Flags::BODY);
        if let Some((id, from)) = receipt {
            self.tell(Event::Delivered { id: id.to_owned(), from });
        }
        if !is_receipt_alone {
            self.tell(Event::Message(message));
        }
        answer.map_or(Ok(()), |answer| self.send(answer))
    }
}

/// Whether any element is named like an archive result, a carbon or a receipt. Most messages have none, so they need no parsing.
/// `<private/>` (§9) does not count, because it appears in messages that are not carbons.
fn may_concern_the_session(message: &Envelope) -> bool {
    message.content.split(|&byte| byte == b'<').any(|tag| {
        let name = tag.split(|byte| byte.is_ascii_whitespace() || b"/>".contains(byte)).next().unwrap_or_default();
        matches!(name.rsplit(|&byte| byte == b':').next(), Some(b"result" | b"received" | b"sent" | b"request"))
    })
}

fn is_copy(child: &Element) -> bool {
    matches!(child.name(), "received" | "sent")
}
