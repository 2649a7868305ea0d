//! The output queue of one client. Each stanza is serialized once, on arrival.

use std::num::NonZeroU32;

use vesta_wire::Sequence;

/// The size limits of a client's output queue ([`Outgoing`]).
#[derive(Clone, Copy, Debug)]
pub(super) struct OutgoingLimits {
    pub(super) bytes: usize,
    pub(super) stanzas: usize,
}

/// The output for one write of the connection.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The serialized XML to write.
    pub(crate) bytes: Vec<u8>,
    /// The last frame in the batch. The connection reports it once the batch is written.
    pub(crate) last: Sequence,
}

/// A client's queued output. It owns no buffer while empty. Every session has one, so the counters are 32-bit: [`OutgoingLimits`] keeps
/// the queue far below 4 GiB.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    queued: Vec<u8>,
    queued_stanzas: u32,
    /// The offset, plus one, of a position reserved for a later element. Only the bytes before it may be sent. See
    /// [`Outgoing::set_barrier`].
    barrier: Option<NonZeroU32>,
    /// Bytes that the connection has taken but not yet written.
    writing_bytes: u32,
    writing_stanzas: u32,
}

impl Outgoing {
    /// Whether another stanza may be queued. Below the limit, a stanza of any size is accepted.
    pub(super) fn has_capacity(&self, limits: OutgoingLimits) -> bool {
        self.bytes() < limits.bytes && self.stanzas() < limits.stanzas
    }

    /// Appends a stanza that `write` writes.
    pub(super) fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut self.queued);
        self.queued_stanzas += 1;
    }

    /// Reserves the position at the end of the queue. Later output stays buffered until [`Outgoing::release_barrier`].
    pub(super) fn set_barrier(&mut self) {
        self.barrier.get_or_insert(NonZeroU32::MIN.saturating_add(self.queued.len() as u32));
    }

    /// Writes at the reserved position and releases the output after it.
    pub(super) fn release_barrier(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let after_barrier = self.barrier.take().map(|at| self.queued.split_off(at.get() as usize - 1));
        write(&mut self.queued);
        self.queued.extend_from_slice(&after_barrier.unwrap_or_default());
    }

    /// Takes all output that is ready to be sent.
    pub(super) fn take(&mut self) -> Option<Vec<u8>> {
        let after_barrier = match &mut self.barrier {
            Some(at) => self.queued.split_off(std::mem::replace(at, NonZeroU32::MIN).get() as usize - 1),
            None => Vec::new(),
        };
        let bytes = std::mem::replace(&mut self.queued, after_barrier);
        if bytes.is_empty() {
            return None;
        }
        self.writing_bytes = bytes.len() as u32;
        self.writing_stanzas = std::mem::take(&mut self.queued_stanzas);
        Some(bytes)
    }

    /// Notes that the taken output has been written.
    pub(super) fn mark_written(&mut self) {
        self.writing_bytes = 0;
        self.writing_stanzas = 0;
    }

    /// The number of stanzas that are queued or being written.
    pub(super) fn stanzas(&self) -> usize {
        (self.queued_stanzas + self.writing_stanzas) as usize
    }

    /// The number of bytes that are queued or being written.
    pub(super) fn bytes(&self) -> usize {
        self.queued.len() + self.writing_bytes as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_queue_position_blocks_later_output_until_filled() {
        let mut outgoing = Outgoing::default();
        outgoing.push(|out| out.push(b'a'));
        outgoing.set_barrier();
        outgoing.push(|out| out.push(b'c'));
        assert_eq!(outgoing.take().as_deref(), Some(&b"a"[..]));
        outgoing.mark_written();
        outgoing.push(|out| out.push(b'd'));
        assert_eq!((outgoing.take(), outgoing.bytes()), (None, 2));
        outgoing.release_barrier(|out| out.push(b'b'));
        assert_eq!(outgoing.take().as_deref(), Some(&b"bcd"[..]));
    }

    #[test]
    fn in_flight_output_counts_toward_the_limits_until_written() {
        let limits = OutgoingLimits { bytes: 4, stanzas: 2 };
        let mut outgoing = Outgoing::default();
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
