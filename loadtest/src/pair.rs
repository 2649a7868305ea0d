//! A pair of connections, one of which sends probes to the other. It runs in a closed loop (as many in flight as the window allows) or an
//! open loop (on a schedule, regardless of responses).

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::timeout;
use vesta_client::Stream;

use crate::error::Error;
use crate::management::{self, Counter};
use crate::order::Order;
use crate::probe::{Probe, Reader, Writer};
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::schedule::Turn;
use crate::tally::Tally;

/// How long to wait without receiving anything before the messages in flight count as lost.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// How long to wait for messages after the measurement window. Later ones count as lost, and those not sent by then as unsent.
const DRAIN_MAX: Duration = Duration::from_secs(60);
/// The maximum number of scheduled messages per write. If more are due, the pair first reads its input and yields to other pairs, so that
/// the generator does not keep an overloaded server from responding.
const BATCH_MAX: u64 = 8;

/// The name of the latency from sending a message to its ack.
pub const ACKNOWLEDGED: &str = "acknowledged";

/// Decides when a pair may send its next message.
#[derive(Clone, Copy, Debug)]
pub enum Pace {
    /// Closed loop: send when fewer than this many messages are in flight.
    Window(u64),
    /// Open loop: send each message at its scheduled time.
    Schedule(Turn),
}

/// Two connections, one of which sends probes to the other.
pub struct Pair {
    sender: Stream,
    incoming: Incoming,
    writer: Writer,
    pace: Pace,
    /// Notified when the schedule's clock advances or the run ends.
    wake: Arc<Notify>,
    recorder: Arc<Recorder>,
    sent: u64,
    /// The number of messages that bounced with an error.
    refused: u64,
    returned: Reader,
    /// Set if the sender uses stream management.
    acknowledging: Option<Acknowledging>,
}

/// The state of a sender that requests an ack from the server after each write.
#[derive(Default)]
struct Acknowledging {
    counter: Counter,
    /// The scheduled send times of the unacked messages.
    sent_us: VecDeque<u64>,
}

/// The receiving end of a pair.
struct Incoming {
    stream: Stream,
    reader: Reader,
    order: Order,
    /// The number of distinct messages received.
    came: u64,
    /// The scheduled send times of the messages in the last chunk read.
    sent_us: Vec<u64>,
    /// Set if the receiver uses stream management.
    counter: Option<Counter>,
    recorder: Arc<Recorder>,
    progress: Arc<Progress>,
}

/// The state that all pairs of a process share.
#[derive(Clone, Debug)]
pub struct Shared {
    /// Records the pairs' events and latencies.
    pub recorder: Arc<Recorder>,
    /// Counts the received messages for the progress display.
    pub progress: Arc<Progress>,
}

impl Pair {
    /// Pairs `sender` and `receiver`. `wake` is notified when a scheduled message may be due, and when the run ends.
    pub fn new(
        sender: Stream,
        receiver: Stream,
        writer: Writer,
        pace: Pace,
        wake: Arc<Notify>,
        shared: &Shared,
    ) -> Self {
        let Shared { recorder, progress } = shared.clone();
        let (reader, order) = (Reader::messages(), Order::default());
        let (came, sent_us, counter) = (0, Vec::new(), None);
        let incoming =
            Incoming { stream: receiver, reader, order, came, sent_us, counter, recorder: recorder.clone(), progress };
        let (sent, refused, returned, acknowledging) = (0, 0, Reader::messages(), None);
        Self { sender, incoming, writer, pace, wake, recorder, sent, refused, returned, acknowledging }
    }

    /// Makes the pair use acks (XEP-0198). Both streams must be managed and must not have received any stanza yet. The sender requests
    /// acks and measures their latency, and the receiver answers ack requests.
    pub fn acknowledging(mut self) -> Self {
        self.acknowledging = Some(Acknowledging::default());
        self.incoming.counter = Some(Counter::default());
        self
    }

    /// Sends and receives until the measurement window has ended and no message is in flight, or until receiving times out.
    ///
    /// # Errors
    /// A connection broke.
    pub async fn run(mut self) -> Result<Tally, Error> {
        loop {
            self.answer().await?;
            let is_behind = self.send_due().await?;
            let ended_us = self.recorder.ended_us();
            let is_quiet = !is_behind && self.under_way() == 0 && self.unacknowledged() == 0;
            let is_done = |ended_us| is_quiet || self.is_too_late(ended_us);
            if ended_us.is_some_and(is_done) {
                break;
            }
            match timeout(SILENCE_MAX, self.something(is_behind)).await {
                Ok(happened) => happened?,
                // A schedule may have long idle gaps, and lost messages do not stop an open loop.
                Err(_) if ended_us.is_none() && matches!(self.pace, Pace::Schedule(_)) => {}
                Err(_) => break,
            }
        }
        Ok(self.tally())
    }

    fn under_way(&self) -> u64 {
        self.sent.saturating_sub(self.incoming.came + self.refused)
    }

    fn unacknowledged(&self) -> u64 {
        self.acknowledging.as_ref().map_or(0, |it| it.sent_us.len() as u64)
    }

    fn is_too_late(&self, ended_us: u64) -> bool {
        self.recorder.now_us() > ended_us + DRAIN_MAX.as_micros() as u64
    }

    /// How many messages should have been sent by now. In the open loop, messages scheduled within the measurement window are sent even
    /// after it ends.
    fn due(&self) -> u64 {
        let now_us = self.recorder.now_us();
        match (self.pace, self.recorder.ended_us()) {
            (Pace::Window(_), Some(_)) => self.sent,
            (Pace::Window(window), None) => self.sent + window.saturating_sub(self.under_way()),
            (Pace::Schedule(turn), ended_us) => turn.due(now_us.min(ended_us.unwrap_or(now_us))),
        }
    }

    /// Sends some or all of the due messages. Returns whether more are due.
    async fn send_due(&mut self) -> Result<bool, Error> {
        let (now_us, due) = (self.recorder.now_us(), self.due());
        let batch = match self.pace {
            Pace::Window(_) => self.sent..due,
            Pace::Schedule(_) => self.sent..due.min(self.sent + BATCH_MAX),
        };
        if batch.is_empty() {
            return Ok(false);
        }
        let mut out = Vec::new();
        for number in batch.clone() {
            let sent_us = match self.pace {
                Pace::Window(_) => now_us,
                Pace::Schedule(turn) => turn.meant_us(number),
            };
            self.writer.write(&mut out, Probe { number, sent_us });
            if let Some(acknowledging) = &mut self.acknowledging {
                acknowledging.sent_us.push_back(sent_us);
            }
        }
        if self.acknowledging.is_some() {
            out.extend_from_slice(management::REQUEST);
        }
        self.sent = batch.end;
        self.send(&out).await?;
        Ok(batch.end < due)
    }

    /// Writes `bytes`, and keeps receiving while the write blocks, because the server may be waiting for this side to read.
    async fn send(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Self { sender, incoming, .. } = self;
        let mut sending = pin!(sender.send_raw(bytes));
        loop {
            tokio::select! {
                biased;
                sent = &mut sending => return Ok(sent?),
                came = incoming.receive() => came?,
            }
        }
    }

    /// Waits for input or a wake-up. If more messages are due, it only yields.
    async fn something(&mut self, is_behind: bool) -> Result<(), Error> {
        let bytes = tokio::select! {
            biased;
            came = self.incoming.receive() => return came,
            bytes = self.sender.read_raw() => bytes?,
            () = self.wake.notified() => return Ok(()),
            () = yield_now(), if is_behind => return Ok(()),
        };
        if bytes.is_empty() {
            return Err(vesta_client::Error::Closed.into());
        }
        self.returned.take(&bytes, |_| self.refused += 1);
        match &mut self.acknowledging {
            Some(acknowledging) => acknowledging.take(&bytes, &self.recorder),
            None => Ok(()),
        }
    }

    /// Answers the server's pending ack requests.
    async fn answer(&mut self) -> Result<(), Error> {
        if let Some(answer) = self.incoming.counter.as_mut().and_then(Counter::answer) {
            self.incoming.stream.send_raw(&answer).await?;
        }
        if let Some(answer) = self.acknowledging.as_mut().and_then(|it| it.counter.answer()) {
            self.sender.send_raw(&answer).await?;
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let Order { overtaken, doubled, .. } = self.incoming.order;
        let lost = self.incoming.order.lost(self.sent).saturating_sub(self.refused);
        let mut tally = Tally::default();
        tally.add("lost", lost);
        tally.add("doubled", doubled);
        tally.add("overtaken", overtaken);
        tally.add("refused", self.refused);
        tally.add("unsent", self.due().saturating_sub(self.sent));
        tally.add("unacknowledged", self.unacknowledged());
        tally
    }
}

impl Acknowledging {
    fn take(&mut self, bytes: &[u8], recorder: &Recorder) -> Result<(), Error> {
        let news = self.counter.take(bytes) as usize;
        if news > self.sent_us.len() {
            let got = format!("{news} more, of {} under way", self.sent_us.len());
            return Err(Error::Unexpected { expected: "an acknowledgement of what was sent", got });
        }
        recorder.take_named(ACKNOWLEDGED, recorder.now_us(), self.sent_us.drain(..news));
        Ok(())
    }
}

impl Incoming {
    /// Reads and processes the next chunk. Cancel-safe.
    async fn receive(&mut self) -> Result<(), Error> {
        let bytes = self.stream.read_raw().await?;
        if bytes.is_empty() {
            return Err(vesta_client::Error::Closed.into());
        }
        let Self { reader, order, sent_us, counter, .. } = self;
        if let Some(counter) = counter {
            counter.take(&bytes);
        }
        sent_us.clear();
        reader.take(&bytes, |probe| {
            if order.take(probe.number) {
                sent_us.push(probe.sent_us);
            }
        });
        self.came += self.sent_us.len() as u64;
        self.recorder.take(self.recorder.now_us(), self.sent_us.iter().copied());
        self.progress.add(self.sent_us.len() as u64);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(times_us: &[u64]) -> Acknowledging {
        Acknowledging { sent_us: times_us.iter().copied().collect(), ..Acknowledging::default() }
    }

    #[test]
    fn cumulative_ack_records_a_latency_for_each_message() {
        let (mut acknowledging, recorder) = (sent(&[0, 0, 0]), Recorder::default());
        recorder.begin();
        let begun_us = recorder.now_us();
        acknowledging.sent_us.iter_mut().for_each(|sent_us| *sent_us = begun_us);
        acknowledging.take(b"<a xmlns='urn:xmpp:sm:3' h='2'/>", &recorder).expect("two of three");
        acknowledging.take(b"<a xmlns='urn:xmpp:sm:3' h='2'/>", &recorder).expect("nothing new");
        assert_eq!(acknowledging.sent_us.len(), 1);
        assert_eq!(recorder.tally().named[ACKNOWLEDGED].count(), 2);
    }

    #[test]
    fn ack_for_more_than_was_sent_is_an_error() {
        let taken = sent(&[1]).take(b"<a xmlns='urn:xmpp:sm:3' h='2'/>", &Recorder::default());
        assert!(matches!(taken, Err(Error::Unexpected { .. })));
    }
}
