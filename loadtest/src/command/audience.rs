//! Simulates an audience: clients that all receive the same numbered messages, such as a room's occupants or a node's
//! subscribers.
//!
//! The clients that send (speakers) do so round-robin. On receiving message n, a speaker sends message n + window if
//! that one is its own.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;
use vesta_client::Stream;
use vesta_xmpp::Envelope;
use vesta_xmpp::scan::Item;

use crate::error::Error;
use crate::order::SequenceTracker;
use crate::probe::{Probe, ProbeReader, ProbeWriter};
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::tally::Tally;

/// After this long without data, outstanding messages count as lost, and a request has timed out.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Adds the participants' lost and duplicate messages to `tally`, and counts those participants who received the
/// messages in a different order than the first participant.
pub(super) fn tally_audience(audience: &[Participant], tally: &mut Tally) {
    for participant in audience {
        participant.add_to_tally(tally);
        let is_disordered = participant.arrival_order_hash.finish() != audience[0].arrival_order_hash.finish();
        tally.add("disordered", u64::from(is_disordered));
    }
}

/// Waits for the expected stanza. Fails on an error stanza.
pub(super) async fn wait_for_stanza(
    stream: &mut Stream,
    expected: &'static str,
    is_expected: fn(&Envelope) -> bool,
) -> Result<(), Error> {
    loop {
        let item = timeout(READ_TIMEOUT, stream.next()).await.map_err(|_| Error::TimedOut(expected))??;
        match &item {
            Item::Stanza(stanza) if stanza.kind.is_error() => return Err(Error::unexpected(expected, &item)),
            Item::Stanza(stanza) if is_expected(stanza) => return Ok(()),
            Item::Close => return Err(vesta_client::Error::Closed.into()),
            _ => {}
        }
    }
}

/// Sends `messages` more messages to each audience (a room's occupants or a node's subscribers), and waits until every
/// participant has received them.
pub(super) async fn exchange_messages(
    participants: Vec<Participant>,
    messages: u64,
    stage: &str,
    progress: &Arc<Progress>,
) -> Result<Vec<Participant>, Error> {
    progress.begin_stage(stage, participants.len() as u64 * messages);
    let mut tasks = JoinSet::new();
    for (number, participant) in participants.into_iter().enumerate() {
        let progress = progress.clone();
        tasks.spawn(async move {
            let participant = participant.run(messages, &progress).await?;
            Ok::<_, Error>((number, participant))
        });
    }
    let mut finished = Vec::with_capacity(tasks.len());
    while let Some(ended) = tasks.join_next().await {
        finished.push(ended.map_err(Error::from_join_error)??);
    }
    // Restore the original order, in which the participants of one audience are adjacent.
    finished.sort_by_key(|(number, _)| *number);
    Ok(finished.into_iter().map(|(_, participant)| participant).collect())
}

/// A client that receives every message, and sends its share of them if it is a speaker.
pub(super) struct Participant {
    /// The participant's index in the audience.
    index: u64,
    /// The number of participants that send messages. They have the lowest indexes.
    speaker_count: u64,
    /// The number of messages in flight, across all speakers.
    send_window: u64,
    /// The number of messages scheduled so far, across all speakers.
    scheduled_count: u64,
    /// The number of messages received or no longer expected.
    received_count: u64,
    /// Tracks the message order of each speaker, keyed by the speaker's index.
    sequence_trackers: HashMap<u64, SequenceTracker>,
    /// A hash of all message numbers in order of arrival.
    arrival_order_hash: DefaultHasher,
    writer: ProbeWriter,
    reader: ProbeReader,
    recorder: Arc<Recorder>,
    stream: Stream,
}

impl Participant {
    pub(super) fn new(
        stream: Stream,
        (index, speakers): (usize, usize),
        send_window: u64,
        writer: ProbeWriter,
        recorder: Arc<Recorder>,
    ) -> Self {
        let index = index as u64;
        let speaker_count = speakers as u64;
        let reader = ProbeReader::for_messages();
        Self {
            index,
            speaker_count,
            send_window,
            scheduled_count: 0,
            received_count: 0,
            sequence_trackers: HashMap::new(),
            arrival_order_hash: DefaultHasher::new(),
            writer,
            reader,
            recorder,
            stream,
        }
    }

    /// Takes part in the next `messages` messages, until all have arrived or a read times out.
    async fn run(mut self, messages: u64, progress: &Progress) -> Result<Self, Error> {
        let first = self.scheduled_count;
        self.scheduled_count += messages;
        let first_window_end = self.scheduled_count.min(first + self.send_window);
        let mut due: Vec<u64> = (first..first_window_end).collect();
        while self.received_count < self.scheduled_count {
            self.send_due_messages(&due).await?;
            let Ok(bytes) = timeout(READ_TIMEOUT, self.stream.read_raw()).await else {
                self.received_count = self.scheduled_count;
                break;
            };
            let new_numbers = self.handle_input(&bytes?)?;
            progress.add_completed(new_numbers.len() as u64);
            due = new_numbers.into_iter().map(|number| number + self.send_window).collect();
        }
        Ok(self)
    }

    /// Sends the messages in `due` that belong to this participant.
    async fn send_due_messages(&mut self, due: &[u64]) -> Result<(), Error> {
        let mut out = Vec::new();
        for &number in due {
            let is_scheduled = number < self.scheduled_count;
            if is_scheduled && number % self.speaker_count == self.index {
                self.writer.write(&mut out, Probe { sequence_number: number, sent_us: self.recorder.now_us() });
            }
        }
        if !out.is_empty() {
            self.stream.send_raw(&out).await?;
        }
        Ok(())
    }

    /// Counts the messages in the received bytes. Returns the numbers of the new ones.
    fn handle_input(&mut self, bytes: &[u8]) -> Result<Vec<u64>, Error> {
        if bytes.is_empty() {
            return Err(vesta_client::Error::Closed.into());
        }
        let mut numbers = Vec::new();
        let mut sent_us = Vec::new();
        let speaker_count = self.speaker_count;
        let sequence_trackers = &mut self.sequence_trackers;
        let arrival_hash = &mut self.arrival_order_hash;
        self.reader.scan(bytes, |probe| {
            let speaker = probe.sequence_number % speaker_count;
            let number_for_speaker = probe.sequence_number / speaker_count;
            probe.sequence_number.hash(arrival_hash);
            let is_new = sequence_trackers.entry(speaker).or_default().record(number_for_speaker);
            if is_new {
                numbers.push(probe.sequence_number);
                sent_us.push(probe.sent_us);
            }
        });
        self.received_count += numbers.len() as u64;
        self.recorder.record(self.recorder.now_us(), sent_us);
        Ok(numbers)
    }

    /// Adds the lost, duplicate and reordered messages of each speaker to `tally`.
    fn add_to_tally(&self, tally: &mut Tally) {
        let empty = SequenceTracker::default();
        for speaker in 0..self.speaker_count.min(self.scheduled_count) {
            let order = self.sequence_trackers.get(&speaker).unwrap_or(&empty);
            // The speaker sent message number `speaker`, and then one in every `speaker_count`.
            let sent = (self.scheduled_count - speaker).div_ceil(self.speaker_count);
            tally.add("lost", order.lost_count(sent));
            tally.add("doubled", order.duplicate_count);
            tally.add("overtaken", order.reordered_count);
        }
    }
}
