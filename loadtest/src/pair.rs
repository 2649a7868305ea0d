//! A pair of connections, one of which sends numbered, timestamped messages to the other. The pair runs in a closed
//! loop (as many messages in flight as the window allows) or an open loop (on a schedule, regardless of responses).

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::timeout;
use vesta_client::Stream;

use crate::error::Error;
use crate::order::SequenceTracker;
use crate::probe::{Probe, ProbeReader, ProbeWriter};
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::schedule::PairSchedule;
use crate::stream_management::{self, AckCounter};
use crate::tally::Tally;

/// How long to wait without receiving anything before the messages in flight count as lost.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for messages after the measurement window. Later ones count as lost, and those not sent by then as
/// unsent.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of scheduled messages per write. If more are due, the pair first reads its input and yields to
/// other pairs, so that the generator does not keep an overloaded server from responding.
const BATCH_MESSAGES_MAX: u64 = 8;

/// The name under which reports list the latency from sending a message to its ack.
pub const ACK_LATENCY_NAME: &str = "acknowledged";

/// Decides when a pair may send its next message.
#[derive(Clone, Copy, Debug)]
pub enum Pacing {
    /// Closed loop: send when fewer than this many messages are in flight.
    Window(u64),
    /// Open loop: send each message at its scheduled time.
    Schedule(PairSchedule),
}

/// Two connections, one of which sends numbered, timestamped messages to the other.
pub struct Pair {
    sender: Stream,
    incoming: ReceivingEnd,
    writer: ProbeWriter,
    pacing: Pacing,
    /// Notified when the schedule's clock advances or the run ends.
    wakeup: Arc<Notify>,
    recorder: Arc<Recorder>,
    sent_count: u64,
    /// The number of messages that bounced with an error.
    bounced_count: u64,
    bounce_reader: ProbeReader,
    /// Set if the sender uses stream management.
    acks: Option<SenderAcks>,
}

/// The state of a sender that requests an ack from the server after each write.
#[derive(Default)]
struct SenderAcks {
    counter: AckCounter,
    /// The scheduled send times of the unacked messages.
    send_times_us: VecDeque<u64>,
}

/// The receiving end of a pair.
struct ReceivingEnd {
    stream: Stream,
    reader: ProbeReader,
    sequence_tracker: SequenceTracker,
    /// The number of distinct messages received.
    received_count: u64,
    /// The scheduled send times of the messages in the last chunk read.
    send_times_us: Vec<u64>,
    /// Set if the receiver uses stream management.
    ack_counter: Option<AckCounter>,
    recorder: Arc<Recorder>,
    progress: Arc<Progress>,
}

/// The state that all pairs of a process share.
#[derive(Clone, Debug)]
pub struct SharedState {
    /// Records the number and the latencies of the received messages.
    pub recorder: Arc<Recorder>,
    /// Counts the received messages for the progress display.
    pub progress: Arc<Progress>,
}

impl Pair {
    /// Pairs `sender` and `receiver`. `wake` is notified when a scheduled message may be due, and when the run ends.
    pub fn new(
        sender: Stream,
        receiver: Stream,
        writer: ProbeWriter,
        pacing: Pacing,
        wake: Arc<Notify>,
        shared: &SharedState,
    ) -> Self {
        let SharedState { recorder, progress } = shared.clone();
        let incoming = ReceivingEnd {
            stream: receiver,
            reader: ProbeReader::for_messages(),
            sequence_tracker: SequenceTracker::default(),
            received_count: 0,
            send_times_us: Vec::new(),
            ack_counter: None,
            recorder: recorder.clone(),
            progress,
        };
        Self {
            sender,
            incoming,
            writer,
            pacing,
            wakeup: wake,
            recorder,
            sent_count: 0,
            bounced_count: 0,
            bounce_reader: ProbeReader::for_messages(),
            acks: None,
        }
    }

    /// Makes the pair use acks (XEP-0198). Both streams must have stream management enabled and must not have received
    /// any stanza yet. The sender requests acks and measures their latency, and the receiver answers ack requests.
    pub fn with_acks(mut self) -> Self {
        self.acks = Some(SenderAcks::default());
        self.incoming.ack_counter = Some(AckCounter::default());
        self
    }

    /// Sends and receives until the measurement window has ended and no message is in flight, or until receiving times
    /// out.
    ///
    /// # Errors
    /// A connection broke.
    pub async fn run(mut self) -> Result<Tally, Error> {
        loop {
            self.answer_ack_requests().await?;
            let has_backlog = self.send_due_messages().await?;
            let ended_us = self.recorder.ended_us();
            let is_idle = !has_backlog && self.in_flight() == 0 && self.unacked_count() == 0;
            if let Some(ended_us) = ended_us
                && (is_idle || self.is_drain_timed_out(ended_us))
            {
                break;
            }
            match timeout(IDLE_TIMEOUT, self.wait_for_activity(has_backlog)).await {
                Ok(result) => result?,
                // A schedule may have long idle gaps, and lost messages do not stop an open loop.
                Err(_) if ended_us.is_none() && matches!(self.pacing, Pacing::Schedule(_)) => {}
                Err(_) => break,
            }
        }
        Ok(self.tally())
    }

    fn in_flight(&self) -> u64 {
        self.sent_count.saturating_sub(self.incoming.received_count + self.bounced_count)
    }

    fn unacked_count(&self) -> u64 {
        self.acks.as_ref().map_or(0, |it| it.send_times_us.len() as u64)
    }

    fn is_drain_timed_out(&self, ended_us: u64) -> bool {
        self.recorder.now_us() > ended_us + DRAIN_TIMEOUT.as_micros() as u64
    }

    /// How many messages should have been sent by now. In the open loop, messages scheduled within the measurement
    /// window are sent even after it ends.
    fn due_count(&self) -> u64 {
        let now_us = self.recorder.now_us();
        match (self.pacing, self.recorder.ended_us()) {
            (Pacing::Window(_), Some(_)) => self.sent_count,
            (Pacing::Window(window), None) => self.sent_count + window.saturating_sub(self.in_flight()),
            (Pacing::Schedule(schedule), Some(ended_us)) => schedule.due_count(now_us.min(ended_us)),
            (Pacing::Schedule(schedule), None) => schedule.due_count(now_us),
        }
    }

    /// Sends some or all of the due messages. Returns whether more are due.
    async fn send_due_messages(&mut self) -> Result<bool, Error> {
        let now_us = self.recorder.now_us();
        let due = self.due_count();
        let batch = match self.pacing {
            Pacing::Window(_) => self.sent_count..due,
            Pacing::Schedule(_) => self.sent_count..due.min(self.sent_count + BATCH_MESSAGES_MAX),
        };
        if batch.is_empty() {
            return Ok(false);
        }
        let mut out = Vec::new();
        for sequence_number in batch.clone() {
            let sent_us = match self.pacing {
                Pacing::Window(_) => now_us,
                Pacing::Schedule(schedule) => schedule.scheduled_us(sequence_number),
            };
            self.writer.write(&mut out, Probe { sequence_number, sent_us });
            if let Some(acks) = &mut self.acks {
                acks.send_times_us.push_back(sent_us);
            }
        }
        if self.acks.is_some() {
            out.extend_from_slice(stream_management::ACK_REQUEST);
        }
        self.sent_count = batch.end;
        self.send(&out).await?;
        Ok(batch.end < due)
    }

    /// Writes `bytes`, and keeps receiving while the write blocks, because the server may be waiting for this side to
    /// read.
    async fn send(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Self { sender, incoming, .. } = self;
        let mut sending = pin!(sender.send_raw(bytes));
        loop {
            tokio::select! {
                biased;
                sent = &mut sending => return Ok(sent?),
                result = incoming.receive() => result?,
            }
        }
    }

    /// Waits for input or a wake-up. If more messages are due, it only yields.
    async fn wait_for_activity(&mut self, has_backlog: bool) -> Result<(), Error> {
        let bytes = tokio::select! {
            biased;
            result = self.incoming.receive() => return result,
            bytes = self.sender.read_raw() => bytes?,
            () = self.wakeup.notified() => return Ok(()),
            () = yield_now(), if has_backlog => return Ok(()),
        };
        if bytes.is_empty() {
            return Err(vesta_client::Error::Closed.into());
        }
        self.bounce_reader.scan(&bytes, |_| self.bounced_count += 1);
        match &mut self.acks {
            Some(acks) => acks.record_acks(&bytes, &self.recorder),
            None => Ok(()),
        }
    }

    /// Answers the server's pending ack requests.
    async fn answer_ack_requests(&mut self) -> Result<(), Error> {
        if let Some(answer) = self.incoming.ack_counter.as_mut().and_then(AckCounter::take_pending_ack) {
            self.incoming.stream.send_raw(&answer).await?;
        }
        if let Some(answer) = self.acks.as_mut().and_then(|it| it.counter.take_pending_ack()) {
            self.sender.send_raw(&answer).await?;
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let SequenceTracker { reordered_count, duplicate_count, .. } = self.incoming.sequence_tracker;
        let lost = self.incoming.sequence_tracker.lost_count(self.sent_count).saturating_sub(self.bounced_count);
        let mut tally = Tally::default();
        tally.add("lost", lost);
        tally.add("doubled", duplicate_count);
        tally.add("overtaken", reordered_count);
        tally.add("refused", self.bounced_count);
        tally.add("unsent", self.due_count().saturating_sub(self.sent_count));
        tally.add("unacknowledged", self.unacked_count());
        tally
    }
}

impl SenderAcks {
    /// Records the latency of each message that the acks in `bytes` cover.
    fn record_acks(&mut self, bytes: &[u8], recorder: &Recorder) -> Result<(), Error> {
        let newly_acked = self.counter.scan(bytes) as usize;
        if newly_acked > self.send_times_us.len() {
            let got = format!("an ack for {newly_acked} more, with {} in flight", self.send_times_us.len());
            return Err(Error::Unexpected { expected: "an ack that covers only sent messages", got });
        }
        recorder.record_named(ACK_LATENCY_NAME, recorder.now_us(), self.send_times_us.drain(..newly_acked));
        Ok(())
    }
}

impl ReceivingEnd {
    /// Reads and processes the next chunk. Cancel-safe.
    async fn receive(&mut self) -> Result<(), Error> {
        let bytes = self.stream.read_raw().await?;
        if bytes.is_empty() {
            return Err(vesta_client::Error::Closed.into());
        }
        let Self { reader, sequence_tracker, send_times_us, ack_counter, .. } = self;
        if let Some(ack_counter) = ack_counter {
            ack_counter.scan(&bytes);
        }
        send_times_us.clear();
        reader.scan(&bytes, |probe| {
            if sequence_tracker.record(probe.sequence_number) {
                send_times_us.push(probe.sent_us);
            }
        });
        self.received_count += self.send_times_us.len() as u64;
        self.recorder.record(self.recorder.now_us(), self.send_times_us.iter().copied());
        self.progress.add_completed(self.send_times_us.len() as u64);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acks_pending(times_us: &[u64]) -> SenderAcks {
        SenderAcks { send_times_us: times_us.iter().copied().collect(), ..SenderAcks::default() }
    }

    #[test]
    fn cumulative_ack_records_a_latency_for_each_message() {
        let mut acks = acks_pending(&[0, 0, 0]);
        let recorder = Recorder::default();
        recorder.start_measurement();
        let begun_us = recorder.now_us();
        acks.send_times_us.iter_mut().for_each(|sent_us| *sent_us = begun_us);
        acks.record_acks(b"<a xmlns='urn:xmpp:sm:3' h='2'/>", &recorder).expect("two of three");
        acks.record_acks(b"<a xmlns='urn:xmpp:sm:3' h='2'/>", &recorder).expect("nothing new");
        assert_eq!(acks.send_times_us.len(), 1);
        assert_eq!(recorder.take_tally().named[ACK_LATENCY_NAME].count(), 2);
    }

    #[test]
    fn ack_for_more_than_was_sent_is_an_error() {
        let result = acks_pending(&[1]).record_acks(b"<a xmlns='urn:xmpp:sm:3' h='2'/>", &Recorder::default());
        assert!(matches!(result, Err(Error::Unexpected { .. })));
    }
}
