//! Clients who all receive the same numbered messages: a room's occupants, or a node's subscribers.
//!
//! The speakers send in rotation. On receiving message n, a speaker sends message n + window if that one is its own.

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
use crate::order::Order;
use crate::probe::{Probe, Reader, Writer};
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::tally::Tally;

/// After this long without data, outstanding messages count as lost, and a request has timed out.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Adds one audience's losses, duplicates and differences in order.
pub(super) fn count(audience: &[Participant], tally: &mut Tally) {
    for participant in audience {
        participant.add_to(tally);
        tally.add("disordered", u64::from(participant.heard.finish() != audience[0].heard.finish()));
    }
}

/// Waits for the expected stanza. Fails on an error stanza.
pub(super) async fn answer(
    stream: &mut Stream,
    expected: &'static str,
    is_it: fn(&Envelope) -> bool,
) -> Result<(), Error> {
    loop {
        let item = timeout(SILENCE_MAX, stream.next()).await.map_err(|_| Error::TimedOut(expected))??;
        match &item {
            Item::Stanza(stanza) if stanza.kind.is_error() => return Err(Error::unexpected(expected, &item)),
            Item::Stanza(stanza) if is_it(stanza) => return Ok(()),
            Item::Close => return Err(vesta_client::Error::Closed.into()),
            _ => {}
        }
    }
}

/// Sends this many more messages to each audience, and waits until everyone has them.
pub(super) async fn talk(
    participants: Vec<Participant>,
    messages: u64,
    stage: &str,
    progress: &Arc<Progress>,
) -> Result<Vec<Participant>, Error> {
    progress.begin(stage, participants.len() as u64 * messages);
    let mut tasks = JoinSet::new();
    for (number, participant) in participants.into_iter().enumerate() {
        let progress = progress.clone();
        tasks.spawn(async move { Ok::<_, Error>((number, participant.run(messages, &progress).await?)) });
    }
    let mut participants = Vec::with_capacity(tasks.len());
    while let Some(ended) = tasks.join_next().await {
        participants.push(ended.map_err(Error::task)??);
    }
    participants.sort_by_key(|(number, _)| *number);
    Ok(participants.into_iter().map(|(_, participant)| participant).collect())
}

/// A client that receives every message, and sends its share of them if it is a speaker.
pub(super) struct Participant {
    /// Its index in the audience.
    place: u64,
    /// The number of speakers. They have the lowest indexes.
    of: u64,
    window: u64,
    /// The number of messages scheduled so far, across all speakers.
    said: u64,
    /// The number of messages received or no longer expected.
    came: u64,
    /// Tracks the message order of each speaker, by position.
    orders: HashMap<u64, Order>,
    /// A hash of all message numbers in order of arrival.
    heard: DefaultHasher,
    writer: Writer,
    reader: Reader,
    recorder: Arc<Recorder>,
    stream: Stream,
}

impl Participant {
    pub(super) fn new(
        stream: Stream,
        (place, speakers): (usize, usize),
        window: u64,
        writer: Writer,
        recorder: Arc<Recorder>,
    ) -> Self {
        let (place, of, reader) = (place as u64, speakers as u64, Reader::messages());
        Self {
            place,
            of,
            window,
            said: 0,
            came: 0,
            orders: HashMap::new(),
            heard: DefaultHasher::new(),
            writer,
            reader,
            recorder,
            stream,
        }
    }

    async fn run(mut self, messages: u64, progress: &Progress) -> Result<Self, Error> {
        let first = self.said;
        self.said += messages;
        let mut due: Vec<u64> = (first..self.said.min(first + self.window)).collect();
        while self.came < self.said {
            self.say(&due).await?;
            let Ok(bytes) = timeout(SILENCE_MAX, self.stream.read_raw()).await else {
                self.came = self.said;
                break;
            };
            let heard = self.take(&bytes?)?;
            progress.add(heard.len() as u64);
            due = heard.into_iter().map(|number| number + self.window).collect();
        }
        Ok(self)
    }

    /// Sends the messages in `due` that belong to this participant.
    async fn say(&mut self, due: &[u64]) -> Result<(), Error> {
        let mut out = Vec::new();
        for number in due.iter().filter(|number| **number < self.said && *number % self.of == self.place) {
            self.writer.write(&mut out, Probe { number: *number, sent_us: self.recorder.now_us() });
        }
        if !out.is_empty() {
            self.stream.send_raw(&out).await?;
        }
        Ok(())
    }

    /// Counts the messages in the received bytes. Returns the numbers of the new ones.
    fn take(&mut self, bytes: &[u8]) -> Result<Vec<u64>, Error> {
        if bytes.is_empty() {
            return Err(vesta_client::Error::Closed.into());
        }
        let (mut numbers, mut sent_us) = (Vec::new(), Vec::new());
        let (of, orders, heard) = (self.of, &mut self.orders, &mut self.heard);
        self.reader.take(bytes, |probe| {
            let order = orders.entry(probe.number % of).or_default();
            probe.number.hash(heard);
            if order.take(probe.number / of) {
                numbers.push(probe.number);
                sent_us.push(probe.sent_us);
            }
        });
        self.came += numbers.len() as u64;
        self.recorder.take(self.recorder.now_us(), sent_us);
        Ok(numbers)
    }

    fn add_to(&self, tally: &mut Tally) {
        let silent = Order::default();
        for place in 0..self.of.min(self.said) {
            let order = self.orders.get(&place).unwrap_or(&silent);
            let said = (self.said + self.of - 1 - place) / self.of;
            tally.add("lost", order.lost(said));
            tally.add("doubled", order.doubled);
            tally.add("overtaken", order.overtaken);
        }
    }
}
