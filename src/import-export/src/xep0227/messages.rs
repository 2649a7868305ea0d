//! Imports the children of `<offline-messages/>` and `<archive/>`.

use vesta_engine::Timestamp;
use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::store::Change;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element, ns};

use super::import::Import;
use super::reader::Reader;
use super::timestamps::{self, Reading};
use super::unknown::Shape;
use crate::importer::{MessageCategory, message_entry};
use crate::xml::{self, SkipReason};
use crate::{Importer, Result};

/// XEP-0091.
const NS_LEGACY_DELAY: &str = "jabber:x:delay";
const FORWARDED: Shape =
    Shape::new("forwarded", "", &[Shape::opaque("delay"), Shape::opaque("x"), Shape::opaque("message")]);
const RESULT: Shape = Shape::new("result", "id queryid", &[FORWARDED]);

/// An owner's messages of one category. They may be spread over several elements and files.
pub(super) struct MessageList {
    owner: BareJid,
    category: MessageCategory,
    count: u64,
    /// The time for a message that has none: the previous message's, or at first the file's.
    default_time: Timestamp,
}

fn is_delay(element: &Element) -> bool {
    element.is(ns::DELAY, "delay") || element.is(NS_LEGACY_DELAY, "x")
}

fn is_standard_delay(element: &Element) -> bool {
    element.is(ns::DELAY, "delay") && element.attribute("stamp").and_then(DateTime::parse).is_some()
}

impl MessageList {
    pub(super) fn new(owner: &BareJid, category: MessageCategory, file_time: Timestamp) -> Self {
        Self { owner: owner.clone(), category, count: 0, default_time: file_time }
    }

    fn kind(&self) -> &'static str {
        match self.category {
            MessageCategory::Archive => "archived messages",
            MessageCategory::Offline => "offline messages",
            MessageCategory::RoomHistory => "room messages",
        }
    }

    fn subject(&self) -> String {
        format!("{} number {}", self.owner, self.count)
    }

    /// Imports the messages in `list`, which was just entered.
    pub(super) fn import(&mut self, import: &mut Import<'_>, reader: &mut Reader, list: &Element) -> Result<()> {
        import.check_shape(&self.owner, list, &Shape::container("archive", ""));
        while reader.enter_child()?.is_some() {
            self.count += 1;
            match reader.read_element()?.and_then(|element| self.parse(import, element)) {
                Ok(entry) => {
                    import.importer.report.record_imported(self.kind(), 1);
                    import.importer.add_changes(&self.owner, [Change::Log(entry)])?;
                }
                Err(reason) => import.importer.report.record_skipped(self.kind(), self.subject(), reason),
            }
            import.importer.progress.advance(reader.take_progress());
        }
        Ok(())
    }

    /// Converts a child of the list: a `<message/>` of the offline messages, or a `<result/>` of an archive.
    fn parse(&mut self, import: &mut Import<'_>, mut element: Element) -> Result<MessageEntry, SkipReason> {
        if element.name() == "include" {
            return Err("XEP-0227 allows no <xi:include/> here; include the whole list in <user/>".into());
        }
        if self.category == MessageCategory::Offline {
            let time = self.time_in(import.importer, &element);
            // Clients could not read the other delays. The server adds its own on delivery.
            element.retain_children(|child| !is_delay(child) || is_standard_delay(child));
            let is_own =
                |it: &&Element| it.is(ns::STANZA_ID, "stanza-id") && it.attribute("by") == Some(self.owner.as_str());
            let old_id = element.children().find(is_own).and_then(|it| it.attribute("id"));
            return self.entry(import.importer, &element, old_id, time);
        }
        let forwarded = element.child(ns::FORWARD, "forwarded").ok_or("no <forwarded/>")?;
        let message = forwarded.children().find(|it| it.name() == "message").ok_or("no <message/>")?;
        import.check_shape(&self.owner, &element, &RESULT);
        let time = self.time_in(import.importer, forwarded);
        self.entry(import.importer, message, element.attribute("id"), time)
    }

    /// The time in the most reliable of `parent`'s delays. Among equals that is the last, which the exporting server
    /// has added.
    fn time_in(&self, importer: &Importer, parent: &Element) -> Reading {
        let delays = parent.children().filter(|child| is_delay(child));
        let best = delays
            .filter_map(|delay| Some((delay.name(), timestamps::parse(delay.attribute("stamp")?)?)))
            .filter(|(_, time)| importer.message_id(self.category, time.at, self.count).is_ok())
            // A time that needs no assumption ranks first, and then XEP-0203's `<delay/>` above the legacy `<x/>`.
            .max_by_key(|(name, time)| (time.assumption.is_none(), *name == "delay"));
        if let Some((_, time)) = best {
            return time;
        }
        Reading {
            at: Timestamp(self.default_time.0.min(importer.options.now.0)),
            assumption: Some(
                "its time is missing, unreadable, before 1970 or in the future; it has the previous message's time, or the file's".into(),
            ),
        }
    }

    /// Builds the entry for the message store. `old_id` is the message's id in the export.
    fn entry(
        &mut self,
        importer: &mut Importer,
        message: &Element,
        old_id: Option<&str>,
        time: Reading,
    ) -> Result<MessageEntry, SkipReason> {
        let new_id = importer.message_id(self.category, time.at, self.count)?;
        // Keep ids that Vesta itself exported. An offline message and its archived copy then become one entry again.
        // Such an id is recognized by the arrival time that it encodes.
        let own_id = old_id
            .and_then(|id| u64::from_str_radix(id, 16).ok())
            .map(StoredId)
            .filter(|id| id.arrival_time() == time.at && time.at.0 > 0);
        let mut stanza = xml::to_client_stanza(message)?;
        if self.category == MessageCategory::Offline {
            stanza.to.get_or_insert_with(|| self.owner.clone().into());
        }
        let peer = if self.category == MessageCategory::RoomHistory { stanza.from.clone() } else { None };
        let entry = message_entry(&self.owner, own_id.unwrap_or(new_id), stanza, peer, self.category)?;
        self.default_time = time.at;
        if let Some(reason) = time.assumption {
            importer.report.record_changed(self.kind(), self.subject(), reason);
        }
        // Vesta's export gives an offline message an id only if the message is also archived.
        Ok(MessageEntry { archived: entry.archived || own_id.is_some(), ..entry })
    }
}
