//! Merges the rooms' own logs with the Monitoring plug-in's archive, message by message.
//!
//! Sorting by text, room and time brings the two copies of a message together. Each logged message then cancels at most
//! one of the plug-in's, so a text that was sent twice stays twice.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::{BareJid, Element, ns};

use super::sorter::Sorter;
use super::timeline::{Entry, List, Position, Timeline};
use super::{ARCHIVE_KIND, Content, ROOM_KIND, with_optional_resource};
use crate::importer::Importer;
use crate::openfire::RowResult;
use crate::openfire::rooms::{Room, without_real_address};
use crate::{Report, Result};

/// How far apart two copies' times may be, unless a stanza id proves that they are one message.
const TOLERANCE_MS: u64 = 10_000;
/// A series of equal texts ends after a longer pause than this.
const SERIES_GAP_MS: u64 = 3_600_000;
/// The most messages that are compared with each other at once.
const SERIES_MAX: usize = 512;
/// Makes `Merger::flush` emit the whole series.
const KEEP_NONE: usize = 0;
/// Reactions and replies, which name a message by the id that Openfire gave it.
const REFERENCE_NAMESPACES: [&str; 2] = ["urn:xmpp:reactions:0", "urn:xmpp:reply:0"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Origin {
    Log,
    Monitoring,
}

/// A row of either table.
pub(super) struct RoomMessage<'a> {
    pub(super) origin: Origin,
    pub(super) position: Position,
    /// The real address.
    pub(super) sender: Option<BareJid>,
    pub(super) nick: Option<&'a str>,
    pub(super) content: Content,
}

/// A hash that stands for a text in comparisons.
type Digest = u64;

fn digest(text: &str) -> Digest {
    digest128(&[text.as_bytes()]) as u64
}

/// One table's copy of a message. The order of the fields is the sort order.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Record {
    body: Digest,
    entry: Entry,
    origin: Origin,
    is_rebuilt: bool,
    sender: Option<Digest>,
    /// The room's id for the message (XEP-0359).
    stanza_id: Option<Digest>,
    origin_id: Option<Digest>,
    /// The stanza's attribute `id`.
    client_id: Option<Digest>,
}

/// An author's request to retract a message (XEP-0424).
#[derive(PartialEq, Eq, Hash)]
struct Retraction {
    room: Digest,
    author: Digest,
    target: Digest,
}

/// Collects the room messages of both tables, until `merge_into` merges them.
#[derive(Default)]
pub(super) struct History {
    records: Sorter<Record>,
    retractions: HashSet<Retraction>,
}

fn id_of(element: &Element) -> Option<Digest> {
    element.attribute("id").map(digest)
}

fn retracted_id(message: &Element) -> Option<Digest> {
    vesta_engine::retraction::target(message).map(digest)
}

impl History {
    /// Converts a message to the form in which the room archives it, and keeps it with the ids that identify its copy.
    pub(super) fn push(&mut self, room: &Room, message: RoomMessage<'_>, importer: &mut Importer) -> RowResult {
        let sender = message.sender.as_ref().map(|it| (it, importer.id_of(it)));
        let report = &mut importer.report;
        let jid = &room.stored.jid;
        let stanza = without_real_address(message.content.stanza)?;
        let element = stanza.to_element().map_err(|error| format!("invalid XML: {error}"))?;
        let from = room.occupant_of(&stanza).unwrap_or_else(|| with_optional_resource(jid, message.nick));
        if message.nick.is_some() && !from.is_full() {
            let reason = "the sender's nickname is invalid, so the message comes from the room";
            report.record_changed(ROOM_KIND, jid, reason);
        }
        if element.children().any(|child| REFERENCE_NAMESPACES.contains(&child.namespace())) {
            let reason = "a reaction or reply has lost its link, because messages get new ids";
            report.record_changed(ROOM_KIND, jid, reason);
        }
        let stanza = room.stored.to_archived_message(stanza, from, sender).ok_or("invalid XML")?;
        let is_room_id = |it: &&Element| it.is(ns::STANZA_ID, "stanza-id") && it.attribute("by") == Some(jid.as_str());
        let body = element.children().find(|child| child.name() == "body").map(Element::text).unwrap_or_default();
        let record = Record {
            // A stanza and the column `body` can differ in their line ends and padding.
            body: digest(body.replace('\r', "").trim()),
            entry: Entry::new(message.position, List::Room, jid, stanza)?,
            origin: message.origin,
            is_rebuilt: message.content.is_rebuilt,
            sender: message.sender.map(|sender| digest(sender.as_str())),
            stanza_id: element.children().find(is_room_id).and_then(id_of),
            origin_id: element.child(ns::STANZA_ID, "origin-id").and_then(id_of),
            client_id: id_of(&element),
        };
        if let Some(retraction) = record.retraction_of(retracted_id(&element)) {
            self.retractions.insert(retraction);
        }
        let bytes = record.entry.heap_bytes();
        Ok(self.records.push(record, bytes)?)
    }

    pub(super) fn merge_into(self, timeline: &mut Timeline, report: &mut Report) -> Result<()> {
        let mut merger = Merger { series: Vec::new(), retractions: self.retractions, timeline, report };
        self.records.for_each(&mut |record| merger.push(record))?;
        merger.flush(KEEP_NONE)
    }
}

/// Whether two values are equal. `None` if either is unknown.
fn agree(one: Option<Digest>, other: Option<Digest>) -> Option<bool> {
    Some(one? == other?)
}

impl Record {
    /// The request by which this record's sender would retract the message `target`. `None` if either is unknown.
    fn retraction_of(&self, target: Option<Digest>) -> Option<Retraction> {
        Some(Retraction { target: target?, author: self.sender?, room: digest(&self.entry.owner) })
    }

    fn distance_ms(&self, other: &Self) -> u64 {
        self.entry.position.time_ms.abs_diff(other.entry.position.time_ms)
    }

    /// Whether this record belongs to the same series as `previous`: the same text in the same room, soon after it.
    fn continues(&self, previous: &Self) -> bool {
        self.body == previous.body
            && self.entry.owner == previous.entry.owner
            && self.distance_ms(previous) <= SERIES_GAP_MS
    }

    /// Whether two records of one series can be the same message.
    fn matches(&self, other: &Self) -> bool {
        if let Some(has_same_stanza_id) = agree(self.stanza_id, other.stanza_id) {
            return has_same_stanza_id;
        }
        // Without both real addresses, the occupants' addresses are compared.
        let has_same_sender = agree(self.sender, other.sender).unwrap_or_else(|| self.entry.peer == other.entry.peer);
        let has_other_client_id = agree(self.client_id, other.client_id) == Some(false);
        self.distance_ms(other) <= TOLERANCE_MS && has_same_sender && !has_other_client_id
    }
}

/// Takes the sorted records, and emits each message once.
struct Merger<'a> {
    /// Records of one room with the same text, oldest first.
    series: Vec<Record>,
    retractions: HashSet<Retraction>,
    timeline: &'a mut Timeline,
    report: &'a mut Report,
}

impl Merger<'_> {
    fn push(&mut self, record: Record) -> Result<()> {
        if self.series.last().is_some_and(|last| !record.continues(last)) {
            self.flush(KEEP_NONE)?;
        } else if self.series.len() >= SERIES_MAX {
            self.flush(SERIES_MAX / 2)?;
        }
        self.series.push(record);
        Ok(())
    }

    /// Pairs each logged record of the series with the plug-in's closest match, and emits the messages. The newest
    /// `kept` unpaired records stay in the series, because their copies may still follow.
    fn flush(&mut self, kept: usize) -> Result<()> {
        let (logged, mut monitored): (Vec<_>, Vec<_>) = self.series.drain(..).partition(|it| it.origin == Origin::Log);
        let mut unpaired = Vec::new();
        for record in logged {
            let candidates = monitored.iter().enumerate().filter(|(_, other)| record.matches(other));
            match candidates.min_by_key(|(_, other)| record.distance_ms(other)) {
                Some((index, _)) => self.emit_pair(record, monitored.remove(index))?,
                None => unpaired.push(record),
            }
        }
        unpaired.append(&mut monitored);
        unpaired.sort();
        self.series = unpaired.split_off(unpaired.len().saturating_sub(kept));
        unpaired.into_iter().try_for_each(|record| self.emit(record))
    }

    /// Emits the more complete copy, at the log's position.
    fn emit_pair(&mut self, logged: Record, mut monitored: Record) -> Result<()> {
        self.report.record_skipped(ARCHIVE_KIND, &logged.entry.owner, "the room's own log has the same message");
        monitored.entry.position = logged.entry.position;
        self.emit(if logged.is_rebuilt && !monitored.is_rebuilt { monitored } else { logged })
    }

    /// Adds a message to the timeline, unless its author has retracted it. Openfire keeps a retracted message, and
    /// clients hide it by its id. With a new id, it would be visible again.
    fn emit(&mut self, record: Record) -> Result<()> {
        let is_retracted = |id| record.retraction_of(id).is_some_and(|it| self.retractions.contains(&it));
        if is_retracted(record.stanza_id) || is_retracted(record.origin_id) {
            self.report.record_skipped(ROOM_KIND, &record.entry.owner, "their authors retracted them");
            return Ok(());
        }
        self.report.record_imported(ROOM_KIND, 1);
        self.timeline.push(record.entry)
    }
}
