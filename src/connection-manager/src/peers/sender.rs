//! The outbound direction of a peer stream: writes batches of stanzas from the peer's queue at the router, and tracks
//! which batches the peer has acknowledged.
//!
//! The stream polls the router for each batch, and needs a *lease* on the queue, which is the router's permission to
//! send from it. Batch numbers restart with each lease.

use std::collections::{HashSet, VecDeque};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use vesta_wire::peers::{PeerReply, QueuePoll};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Envelope, StanzaType, stream_management};

use super::session::{MESSAGE_IDS_NAMESPACE, NegotiatedStream};

/// No further batch is fetched while this many bytes are unacknowledged. They may be repeated if the stream breaks.
const UNACKED_BYTES_MAX: usize = 256 << 10;
/// The lowest reading speed that a peer may have, in bytes per second. It extends the ack timeout for a large batch.
const RATE_MIN: usize = 1_000;
/// The most ids in one generation of [`WrittenIds`] (P7).
const IDS_PER_GENERATION_MAX: usize = 32_768;

/// The ids of the stanzas that were written recently. A new shard leader resends every stanza for which it has seen no
/// ack, and these ids identify the duplicates. The ids are kept in two generations, and starting a new generation drops
/// the older one.
#[derive(Default)]
struct WrittenIds {
    current: HashSet<u64>,
    previous: HashSet<u64>,
}

impl WrittenIds {
    /// Returns whether the id is new.
    fn insert(&mut self, id: u128) -> bool {
        if self.current.len() >= IDS_PER_GENERATION_MAX {
            self.start_generation();
        }
        let short_id = id as u64;
        if self.previous.contains(&short_id) {
            return false;
        }
        self.current.insert(short_id)
    }

    fn start_generation(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }
}

struct UnackedBatch {
    number: u64,
    /// The value of `stanzas_sent` after the batch was written.
    stanzas_sent: u64,
    bytes: usize,
}

/// Serializes a stanza. If it is a message, its `id` is announced first, so that the peer can deduplicate it.
fn write_stanza(stanza: &Envelope, id: Option<u128>, out: &mut Vec<u8>) {
    if let Some(id) = id
        && matches!(stanza.kind, StanzaType::Message(_))
    {
        write!(out, "<id xmlns='{MESSAGE_IDS_NAMESPACE}' value='{id:x}'/>").expect("writing to a vector cannot fail");
    }
    stanza.write(out, None);
}

/// Tracks the batches that a stream has written, until the peer acknowledges them.
pub(super) struct Sender {
    /// The next poll of the peer's queue at the router. It reports which batches were received and acknowledged.
    pub(super) poll_request: QueuePoll,
    /// Stanzas that were written since stream management began, and those that the peer has acknowledged.
    stanzas_sent: u64,
    stanzas_acknowledged: u64,
    unacked_batches: VecDeque<UnackedBatch>,
    written_ids: WrittenIds,
}

impl Sender {
    pub(super) fn new(poll_request: QueuePoll) -> Self {
        Self {
            poll_request,
            stanzas_sent: 0,
            stanzas_acknowledged: 0,
            unacked_batches: VecDeque::new(),
            written_ids: WrittenIds::default(),
        }
    }

    pub(super) fn unacked_count(&self) -> u64 {
        self.stanzas_sent - self.stanzas_acknowledged
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.unacked_batches.iter().map(|batch| batch.bytes).sum::<usize>() < UNACKED_BYTES_MAX
    }

    /// How long the slowest tolerated peer needs to read the oldest unacknowledged batch.
    pub(super) fn time_to_next_ack(&self) -> Duration {
        let bytes = self.unacked_batches.iter().map(|batch| batch.bytes).find(|bytes| *bytes > 0).unwrap_or(0);
        Duration::from_secs((bytes / RATE_MIN) as u64)
    }

    /// Forgets the ids that were written before the previous call, unless the peer has yet to acknowledge stanzas.
    pub(super) fn forget_old_ids(&mut self) {
        if self.unacked_count() == 0 {
            self.written_ids.start_generation();
        }
    }

    /// Writes a batch of stanzas. Returns those that exceed `stanza_bytes_max`.
    pub(super) fn write(
        &mut self,
        reply: PeerReply,
        negotiated: &NegotiatedStream,
        stanza_bytes_max: usize,
        has_stream_management: bool,
        out: &mut Vec<u8>,
    ) -> Vec<Arc<Envelope>> {
        if reply.lease != self.poll_request.lease {
            self.start_lease(reply.lease);
        }
        self.poll_request.last_received_batch = reply.batch_number;
        if reply.stanzas.is_empty() {
            return Vec::new();
        }
        let batch_start = out.len();
        let mut too_large = Vec::new();
        for queued in reply.stanzas {
            let is_new = match queued.id {
                Some(id) => self.written_ids.insert(id),
                None => true,
            };
            if !is_new {
                continue;
            }
            let start = out.len();
            let announced_id = if negotiated.has_message_ids { queued.id } else { None };
            write_stanza(&queued.stanza, announced_id, out);
            if out.len() - start > stanza_bytes_max {
                out.truncate(start);
                too_large.push(queued.stanza);
            } else {
                self.stanzas_sent += 1;
            }
        }
        let bytes = out.len() - batch_start;
        self.unacked_batches.push_back(UnackedBatch {
            number: reply.batch_number,
            stanzas_sent: self.stanzas_sent,
            bytes,
        });
        if has_stream_management {
            stream_management::write_request(out);
        }
        // A batch of which nothing was written needs no ack, so it may be complete already.
        self.acknowledge_up_to(self.stanzas_acknowledged);
        too_large
    }

    /// Adopts a new lease on the peer's queue, under which the router numbers its batches anew.
    fn start_lease(&mut self, lease: u64) {
        self.poll_request.lease = lease;
        self.poll_request.last_acked_batch = 0;
        // The unacknowledged batches still occupy the stream, but their numbers have lost their meaning.
        for batch in &mut self.unacked_batches {
            batch.number = 0;
        }
    }

    /// Marks all written stanzas as acknowledged. Without stream management, a stanza counts as delivered once the
    /// socket has it.
    pub(super) fn mark_flushed(&mut self) {
        self.acknowledge_up_to(self.stanzas_sent);
    }

    /// Resets the counts when stream management begins. Stanzas that were written earlier do not count.
    pub(super) fn start_sm_counting(&mut self) {
        self.mark_flushed();
        self.stanzas_sent = 0;
        self.stanzas_acknowledged = 0;
    }

    /// Applies the peer's `<a/>`. Fails if it acknowledges more stanzas than were sent.
    pub(super) fn acknowledge(&mut self, handled: u32) -> Result<(), StreamCondition> {
        // The peer's count wraps at 2^32.
        let count = self.stanzas_acknowledged + u64::from(handled.wrapping_sub(self.stanzas_acknowledged as u32));
        if count > self.stanzas_sent {
            return Err(StreamCondition::UndefinedCondition);
        }
        self.acknowledge_up_to(count);
        Ok(())
    }

    fn acknowledge_up_to(&mut self, count: u64) {
        self.stanzas_acknowledged = count;
        while let Some(batch) = self.unacked_batches.pop_front_if(|batch| batch.stanzas_sent <= count) {
            self.poll_request.last_acked_batch = batch.number;
        }
    }
}

#[cfg(test)]
mod tests {
    use vesta_wire::peers::QueuedStanza;
    use vesta_xmpp::{BareJid, MessageType, StanzaType};

    use super::*;

    #[test]
    fn retransmitted_stanza_is_written_once_and_acked_with_the_original() {
        let mut sender = Sender::new(QueuePoll::default());
        let mut out = Vec::new();
        let negotiated = NegotiatedStream::new(BareJid::parse("a.example@b.example").unwrap(), "certificate");
        let queued = |position| QueuedStanza {
            id: Some(u128::from(position)),
            position,
            stanza: Envelope::new(StanzaType::Message(MessageType::Chat)).into(),
        };
        for (lease, positions) in [(7, &[1, 2][..]), (9, &[1, 2, 3])] {
            let stanzas = positions.iter().copied().map(queued).collect();
            sender.write(
                PeerReply { lease, batch_number: 1, stanzas, authentication_key: String::new() },
                &negotiated,
                usize::MAX,
                true,
                &mut out,
            );
        }
        assert_eq!(String::from_utf8(out).unwrap().matches("<message").count(), 3);
        sender.acknowledge(2).unwrap();
        assert_eq!(sender.poll_request.last_acked_batch, 0);
        sender.acknowledge(3).unwrap();
        assert_eq!((sender.poll_request.lease, sender.poll_request.last_acked_batch), (9, 1));
        assert!(sender.acknowledge(4).is_err());
    }
}
