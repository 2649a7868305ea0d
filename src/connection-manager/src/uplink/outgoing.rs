//! The output queue of one client. Each stanza is serialized once, on arrival.

use std::num::NonZeroU32;

use vesta_wire::Sequence;

/// The size limits of a client's output queue ([`OutgoingQueue`]).
#[derive(Clone, Copy, Debug)]
pub(super) struct OutgoingLimits {
    pub(super) bytes_max: usize,
    pub(super) stanzas_max: usize,
}

/// The output for one write of the connection.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The serialized XML to write.
    pub(crate) bytes: Vec<u8>,
    /// The sequence number of the router's last frame in the batch. The connection reports it once the batch is
    /// written.
    pub(crate) last_sequence: Sequence,
}

/// A client's queued output. It owns no buffer while empty. Every session has one, so the counters are 32-bit:
/// [`OutgoingLimits`] keeps the queue far below 4 GiB.
#[derive(Debug, Default)]
pub(super) struct OutgoingQueue {
    queued_xml: Vec<u8>,
    queued_stanzas: u32,
    /// A position reserved for `<enabled/>` (XEP-0198), which waits for the router's confirmation and must precede
    /// later stanzas. Only the bytes before it may be sent. See [`OutgoingQueue::set_barrier`].
    barrier: Option<Barrier>,
    /// Bytes that the connection has taken but not yet written.
    in_flight_bytes: u32,
    in_flight_stanzas: u32,
}

/// An offset into the queued XML. The offset is stored plus one, so that an `Option<Barrier>` takes only four bytes.
#[derive(Clone, Copy, Debug)]
struct Barrier(NonZeroU32);

impl Barrier {
    fn at(offset: usize) -> Self {
        Self(NonZeroU32::MIN.saturating_add(offset as u32))
    }

    fn offset(self) -> usize {
        self.0.get() as usize - 1
    }
}

impl OutgoingQueue {
    /// Whether another stanza may be queued. Below the limit, a stanza of any size is accepted.
    pub(super) fn has_capacity(&self, limits: OutgoingLimits) -> bool {
        self.byte_count() < limits.bytes_max && self.stanza_count() < limits.stanzas_max
    }

    /// Appends a stanza that `write` writes.
    pub(super) fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut self.queued_xml);
        self.queued_stanzas += 1;
    }

    /// Reserves the position at the end of the queue. Later output stays buffered until
    /// [`OutgoingQueue::release_barrier`].
    pub(super) fn set_barrier(&mut self) {
        self.barrier.get_or_insert(Barrier::at(self.queued_xml.len()));
    }

    /// Writes at the reserved position and releases the output after it.
    pub(super) fn release_barrier(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let after_barrier = match self.barrier.take() {
            Some(barrier) => self.queued_xml.split_off(barrier.offset()),
            None => Vec::new(),
        };
        write(&mut self.queued_xml);
        self.queued_xml.extend_from_slice(&after_barrier);
    }

    /// Takes all output that is ready to be sent.
    pub(super) fn take(&mut self) -> Option<Vec<u8>> {
        let after_barrier = match self.barrier {
            Some(barrier) => {
                // The output before the barrier is taken, so the barrier moves to the start of the queue.
                self.barrier = Some(Barrier::at(0));
                self.queued_xml.split_off(barrier.offset())
            }
            None => Vec::new(),
        };
        let bytes = std::mem::replace(&mut self.queued_xml, after_barrier);
        if bytes.is_empty() {
            return None;
        }
        self.in_flight_bytes = bytes.len() as u32;
        self.in_flight_stanzas = std::mem::take(&mut self.queued_stanzas);
        Some(bytes)
    }

    /// Notes that the taken output has been written.
    pub(super) fn mark_written(&mut self) {
        self.in_flight_bytes = 0;
        self.in_flight_stanzas = 0;
    }

    /// The number of stanzas that are queued or being written.
    pub(super) fn stanza_count(&self) -> usize {
        (self.queued_stanzas + self.in_flight_stanzas) as usize
    }

    /// The number of bytes that are queued or being written.
    pub(super) fn byte_count(&self) -> usize {
        self.queued_xml.len() + self.in_flight_bytes as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_queue_position_blocks_later_output_until_filled() {
        let mut outgoing = OutgoingQueue::default();
        outgoing.push(|out| out.push(b'a'));
        outgoing.set_barrier();
        outgoing.push(|out| out.push(b'c'));
        assert_eq!(outgoing.take().as_deref(), Some(&b"a"[..]));
        outgoing.mark_written();
        outgoing.push(|out| out.push(b'd'));
        assert_eq!((outgoing.take(), outgoing.byte_count()), (None, 2));
        outgoing.release_barrier(|out| out.push(b'b'));
        assert_eq!(outgoing.take().as_deref(), Some(&b"bcd"[..]));
    }

    #[test]
    fn in_flight_output_counts_toward_the_limits_until_written() {
        let limits = OutgoingLimits { bytes_max: 4, stanzas_max: 2 };
        let mut outgoing = OutgoingQueue::default();
        outgoing.push(|out| out.extend_from_slice(b"ab"));
        assert!(outgoing.has_capacity(limits));
        assert_eq!(outgoing.take().as_deref(), Some(&b"ab"[..]));
        outgoing.push(|out| out.push(b'c'));
        assert!(!outgoing.has_capacity(limits), "two stanzas");
        outgoing.mark_written();
        assert!(outgoing.has_capacity(limits));
        outgoing.push(|out| out.extend_from_slice(b"def"));
        assert!(!outgoing.has_capacity(limits), "four bytes");
    }
}
