//! Tracks which of a session's inbound frames have arrived and which are done.
//!
//! Frames arrive in order and without gaps, but finish in any order. A frame is *accepted* once it and all earlier ones
//! are finished, and their changes to the session are committed. The manager is told the last accepted frame, and keeps
//! the later ones to retransmit them if this router is lost.

use std::collections::VecDeque;

use vesta_wire::Sequence;
use vesta_wire::attach::InboundEvent;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameArrival {
    /// The frame is new. The caller processes it, then calls [`Inbox::finish`].
    Next,
    /// Like `Next`, but an earlier leader may have processed part of the frame.
    NextMaybeProcessed,
    /// The frame has arrived before.
    Duplicate,
    /// Earlier frames are missing. The manager will retransmit this frame after them.
    Gap,
}

/// The sequence numbers of a session's inbound frames. An idle inbox owns no heap memory.
#[derive(Debug, Default)]
pub struct Inbox {
    received_up_to: u64,
    /// The highest sequence number up to which all frames are finished.
    finished_up_to: u64,
    /// The last frame that may have been sent to an earlier leader.
    last_inherited_sequence: u64,
    /// Finished frames after `finished_up_to`, sorted. Bounded by the connection manager's limit on unacked frames.
    finished_out_of_order: Vec<u64>,
    /// The frames whose change to the session is not committed yet. The first of them, and all later frames, are not
    /// accepted even if they are finished.
    uncommitted: Vec<u64>,
    /// Copies of all unaccepted frames, for the next leader in a leadership transfer. Empty in a single process.
    frames: VecDeque<InboundEvent>,
}

impl Inbox {
    /// Creates an inbox that continues from an earlier leader, which was sent the frames up to `sent` and accepted
    /// those up to `accepted`.
    pub fn for_inherited_session(accepted: Sequence, sent: Sequence) -> Self {
        Self {
            received_up_to: accepted.0,
            finished_up_to: accepted.0,
            last_inherited_sequence: sent.0,
            ..Self::default()
        }
    }

    /// Classifies an arriving frame, and records it as received if it is the next one.
    pub fn register(&mut self, sequence: Sequence) -> FrameArrival {
        if sequence.0 <= self.received_up_to {
            return FrameArrival::Duplicate;
        }
        if sequence.0 - self.received_up_to > 1 {
            return FrameArrival::Gap;
        }
        self.received_up_to = sequence.0;
        if sequence.0 <= self.last_inherited_sequence { FrameArrival::NextMaybeProcessed } else { FrameArrival::Next }
    }

    /// Like [`Inbox::register`], and keeps a new frame until it is accepted.
    pub fn register_and_keep(&mut self, sequence: Sequence, frame: &InboundEvent) -> FrameArrival {
        let arrival = self.register(sequence);
        if matches!(arrival, FrameArrival::Next | FrameArrival::NextMaybeProcessed) {
            self.frames.push_back(frame.clone());
        }
        arrival
    }

    /// Marks a frame as done. Returns the highest sequence number up to which all frames are done, if that number has
    /// risen.
    pub fn finish(&mut self, sequence: Sequence) -> Option<Sequence> {
        let finished_up_to = self.advance_finished_prefix(sequence)?;
        self.drop_accepted_frames();
        Some(finished_up_to)
    }

    /// Keeps a frame unaccepted until [`Inbox::mark_committed`].
    pub fn await_commit(&mut self, sequence: Sequence) {
        self.uncommitted.push(sequence.0);
    }

    /// Records that a frame's change is committed. Returns the last accepted frame if that has advanced.
    pub fn mark_committed(&mut self, sequence: Sequence) -> Option<Sequence> {
        let before = self.accepted_up_to();
        let index = self.uncommitted.iter().position(|it| *it == sequence.0)?;
        self.uncommitted.swap_remove(index);
        self.drop_accepted_frames();
        let after = self.accepted_up_to();
        if after > before { Some(after) } else { None }
    }

    /// The number of frames in the finished prefix that are not accepted.
    pub fn uncommitted_count(&self) -> u32 {
        (self.finished_up_to - self.accepted_up_to().0) as u32
    }

    /// Whether this leader has handled every frame that an earlier one may have processed.
    pub fn has_all_retransmissions(&self) -> bool {
        self.finished_up_to >= self.last_inherited_sequence
    }

    /// Notes that a retransmitted frame is being handled. It may finish much later.
    pub fn mark_replayed(&mut self, sequence: Sequence) {
        if sequence.0 >= self.last_inherited_sequence {
            // That was the last retransmission, so no further frame counts as inherited.
            self.last_inherited_sequence = 0;
        }
    }

    fn drop_accepted_frames(&mut self) {
        let unaccepted_count = self.received_up_to.saturating_sub(self.accepted_up_to().0) as usize;
        if unaccepted_count == 0 {
            // New collections, so that an idle inbox owns no heap memory.
            self.frames = VecDeque::new();
            self.uncommitted = Vec::new();
        } else {
            let accepted_count = self.frames.len().saturating_sub(unaccepted_count);
            self.frames.drain(..accepted_count);
        }
    }

    /// Records a frame as finished, and extends the finished prefix as far as there is no gap. Returns the prefix's new
    /// end, or `None` if the prefix has not grown.
    fn advance_finished_prefix(&mut self, sequence: Sequence) -> Option<Sequence> {
        if sequence.0 <= self.finished_up_to {
            return None;
        }
        // Fast path: the frames finish in order.
        if sequence.0 == self.finished_up_to + 1 && self.finished_out_of_order.is_empty() {
            self.finished_up_to = sequence.0;
            return Some(sequence);
        }
        if let Err(at) = self.finished_out_of_order.binary_search(&sequence.0) {
            self.finished_out_of_order.insert(at, sequence.0);
        }
        // Count the finished frames that continue the prefix without a gap.
        let prefix_length = self
            .finished_out_of_order
            .iter()
            .zip(self.finished_up_to + 1..)
            .take_while(|(done, next)| **done == *next)
            .count();
        if prefix_length == 0 {
            return None;
        }
        self.finished_out_of_order.drain(..prefix_length);
        self.finished_up_to += prefix_length as u64;
        if self.finished_out_of_order.is_empty() {
            self.finished_out_of_order = Vec::new();
        }
        Some(Sequence(self.finished_up_to))
    }

    /// Whether every received frame is accepted, that is, finished and committed.
    pub fn are_all_frames_finished(&self) -> bool {
        self.accepted_up_to().0 == self.received_up_to
    }

    /// The end of the finished prefix, or the frame before the first uncommitted one if that is earlier.
    pub fn accepted_up_to(&self) -> Sequence {
        match self.uncommitted.iter().min() {
            Some(first_uncommitted) => Sequence(self.finished_up_to.min(first_uncommitted - 1)),
            None => Sequence(self.finished_up_to),
        }
    }

    pub fn received_up_to(&self) -> Sequence {
        Sequence(self.received_up_to)
    }

    /// The last frame that this or an earlier leader may have processed.
    pub fn last_seen_sequence(&self) -> Sequence {
        Sequence(self.received_up_to.max(self.last_inherited_sequence))
    }

    /// The inbound frames that are not yet acked to the connection manager. They are kept for a leadership transfer.
    pub fn unfinished_frames(&self) -> impl Iterator<Item = &InboundEvent> {
        self.frames.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_and_out_of_order_frames_are_detected() {
        let mut inbox = Inbox::default();
        assert_eq!(inbox.register(Sequence(1)), FrameArrival::Next);
        assert_eq!(inbox.register(Sequence(1)), FrameArrival::Duplicate);
        assert_eq!(inbox.register(Sequence(3)), FrameArrival::Gap);
        assert_eq!(inbox.register(Sequence(2)), FrameArrival::Next);
        assert_eq!(inbox.register(Sequence(3)), FrameArrival::Next);
    }

    #[test]
    fn unfinished_frame_delays_the_ack_of_later_frames() {
        let mut inbox = Inbox::default();
        for sequence in 1..=3 {
            inbox.register(Sequence(sequence));
        }
        assert_eq!(inbox.finish(Sequence(2)), None);
        assert_eq!(inbox.finish(Sequence(3)), None);
        assert_eq!(inbox.finish(Sequence(1)), Some(Sequence(3)));
        assert_eq!(inbox.finish(Sequence(1)), None);
    }

    #[test]
    fn frames_are_kept_until_they_are_accepted() {
        let mut inbox = Inbox::default();
        for sequence in [1, 2, 2, 3, 5] {
            inbox.register_and_keep(Sequence(sequence), &InboundEvent::Rejected(None));
        }
        let kept = [2, 1, 3].map(|sequence| {
            inbox.finish(Sequence(sequence));
            inbox.unfinished_frames().count()
        });
        assert_eq!(kept, [3, 1, 0]);
    }

    #[test]
    fn new_leader_resumes_after_the_last_accepted_frame() {
        let mut inbox = Inbox::for_inherited_session(Sequence(7), Sequence(8));
        assert_eq!(inbox.register(Sequence(7)), FrameArrival::Duplicate);
        assert_eq!(inbox.register(Sequence(8)), FrameArrival::NextMaybeProcessed);
        assert_eq!(inbox.register(Sequence(9)), FrameArrival::Next);
        assert_eq!(inbox.finish(Sequence(8)), Some(Sequence(8)));
    }
}
