//! The outbound direction of a peer stream: writes batches of stanzas from the peer's queue at the router, and tracks which batches the
//! peer has acknowledged.

use std::collections::VecDeque;
use std::io::Write;
use std::sync::Arc;

use vesta_wire::peers::{PeerReply, QueuePoll};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Envelope, management};

use super::session::{MESSAGE_IDS_NAMESPACE, NegotiatedStream};

/// No further batch is fetched while this many stanzas are unacknowledged.
const UNACKED_STANZAS_MAX: u64 = 1_024;

pub(super) struct Sender {
    pub(super) poll_request: QueuePoll,
    /// Stanzas that were written since stream management began, and those that the peer has acknowledged.
    stanzas_sent: u64,
    stanzas_acknowledged: u64,
    /// Each unacknowledged batch's number, with the value of `stanzas_sent` after it was written.
    unacked_batches: VecDeque<(u64, u64)>,
    /// The queue position of the last stored message written to the peer. It detects duplicates: a new shard leader resends a message whose
    /// ack has not reached the database.
    last_written_position: u64,
}

impl Sender {
    pub(super) fn new(poll_request: QueuePoll) -> Self {
        Self {
            poll_request,
            stanzas_sent: 0,
            stanzas_acknowledged: 0,
            unacked_batches: VecDeque::new(),
            last_written_position: 0,
        }
    }

    pub(super) fn unacked_count(&self) -> u64 {
        self.stanzas_sent - self.stanzas_acknowledged
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.unacked_count() < UNACKED_STANZAS_MAX
    }

    /// Writes a batch of stanzas. Returns those that exceed the peer's stanza size limit.
    pub(super) fn write(
        &mut self,
        reply: PeerReply,
        negotiated: &NegotiatedStream,
        has_stream_management: bool,
        out: &mut Vec<u8>,
    ) -> Vec<Arc<Envelope>> {
        if reply.lease != self.poll_request.lease {
            (self.poll_request.lease, self.poll_request.last_acked_batch) = (reply.lease, 0);
            self.unacked_batches.clear();
        }
        self.poll_request.last_received_batch = reply.batch_number;
        let (mut too_large, is_empty) = (Vec::new(), reply.stanzas.is_empty());
        for queued in reply.stanzas {
            // Skip messages that were already written. Components are exempt: one instance takes over the older messages of an instance
            // that disconnects.
            if !negotiated.is_component() && (1..=self.last_written_position).contains(&queued.position) {
                continue;
            }
            self.last_written_position = self.last_written_position.max(queued.position);
            let start = out.len();
            if let Some(id) = queued.id.filter(|_| negotiated.has_message_ids) {
                write!(out, "<id xmlns='{MESSAGE_IDS_NAMESPACE}' value='{id:x}'/>")
                    .expect("writing to a vector cannot fail");
            }
            queued.stanza.write(out, None);
            if negotiated.peer_stanza_bytes_max.is_some_and(|limit| out.len() - start > limit) {
                out.truncate(start);
                too_large.push(queued.stanza);
            } else {
                self.stanzas_sent += 1;
            }
        }
        if !is_empty {
            self.unacked_batches.push_back((reply.batch_number, self.stanzas_sent));
            if has_stream_management {
                management::write_request(out);
            }
        }
        self.acknowledge_up_to(self.stanzas_acknowledged);
        too_large
    }

    /// Marks all written stanzas as acknowledged. Without stream management, a stanza counts as delivered once the socket has it.
    pub(super) fn mark_flushed(&mut self) {
        self.acknowledge_up_to(self.stanzas_sent);
    }

    /// Resets the counts when stream management begins. Stanzas that were written earlier do not count.
    pub(super) fn start_sm_counting(&mut self) {
        self.mark_flushed();
        (self.stanzas_sent, self.stanzas_acknowledged) = (0, 0);
    }

    /// Applies the peer's `<a/>`. Fails if it acknowledges more stanzas than were sent.
    pub(super) fn acknowledge(&mut self, handled: u32) -> Result<(), StreamCondition> {
        let count = self.stanzas_acknowledged + u64::from(handled.wrapping_sub(self.stanzas_acknowledged as u32));
        if count > self.stanzas_sent {
            return Err(StreamCondition::UndefinedCondition);
        }
        self.acknowledge_up_to(count);
        Ok(())
    }

    fn acknowledge_up_to(&mut self, count: u64) {
        self.stanzas_acknowledged = count;
        while let Some((batch, _)) = self.unacked_batches.pop_front_if(|(_, sent)| *sent <= count) {
            self.poll_request.last_acked_batch = batch;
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
        let (mut sender, mut out) = (Sender::new(QueuePoll::default()), Vec::new());
        let negotiated = NegotiatedStream::new(BareJid::parse("a.example@b.example").unwrap(), "certificate");
        let queued = |position| QueuedStanza {
            id: None,
            position,
            stanza: Envelope::new(StanzaType::Message(MessageType::Chat)).into(),
        };
        for (lease, positions) in [(7, &[1, 2][..]), (9, &[1, 2, 3])] {
            let stanzas = positions.iter().copied().map(queued).collect();
            sender.write(
                PeerReply { lease, batch_number: 1, stanzas, authentication_key: String::new() },
                &negotiated,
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
