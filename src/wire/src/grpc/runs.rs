//! Packs consecutive frames into one, so that a part that they share is sent once.
//!
//! The later frames are nested in the first one, and are called its *run*. Each frame of a run shares one of two things
//! with the first frame, and omits it:
//!
//! - the stanza, as when a presence goes to several recipients. The frame keeps only the stanza's `to` address.
//! - the recipient, as when the answers to a login's presence probes go to one session. The frame keeps its stanza.
//!
//! The receiver therefore knows from a missing stanza which of the two it must restore.

use crate::convert::WireEnvelope;
use crate::proto::to_manager::Deliver;
use crate::proto::to_manager::deliver::Target;
use crate::proto::to_owner::Stanza;

/// Omits `stanza` if it is a copy of `first`, and keeps its address in `to`. Returns whether it has omitted the stanza.
fn omit_copy(first: &Option<WireEnvelope>, stanza: &mut Option<WireEnvelope>, to: &mut Option<String>) -> bool {
    let Some(first) = first else { return false };
    let Some(copy) = stanza.take_if(|stanza| stanza.is_copy_of(first)) else { return false };
    *to = copy.to().map(|address| address.as_str().into());
    true
}

/// Rebuilds a stanza that [`omit_copy`] has omitted, from the first frame's stanza and the kept address.
fn restore_copy(first: &Option<WireEnvelope>, to: &mut Option<String>) -> Option<WireEnvelope> {
    let first = first.as_ref()?;
    Some(first.copy_to(to.take()))
}

impl Deliver {
    /// Moves `next` into this frame's run if both share their stanza or their recipient. Returns the packed frame.
    pub(super) fn pack(&mut self, next: &mut Self) -> Option<&Self> {
        // How many places `next` comes after this frame.
        let offset = self.run.len() as u64 + 1;
        // The receipt numbers of a run are consecutive, so only the first is sent.
        if next.receipt != self.receipt + offset {
            return None;
        }
        let has_same_leader = next.shard == self.shard && next.term == self.term;
        let has_same_recipient = has_same_leader && next.targets == self.target_at(offset).as_slice();
        if has_same_recipient {
            // Protobuf does not encode fields that have their default values.
            next.shard = 0;
            next.term = 0;
            next.targets.clear();
        } else {
            let has_same_stanza = omit_copy(&self.stanza, &mut next.stanza, &mut next.to);
            if !has_same_stanza {
                return None;
            }
        }
        self.run.push(Self { receipt: 0, ..std::mem::take(next) });
        self.run.last()
    }

    /// Takes the frames out of this frame's run, and restores what `pack` has omitted: the recipient if a frame has a
    /// stanza, and otherwise the stanza.
    pub(super) fn unpack(&mut self) -> Vec<Self> {
        let mut run = std::mem::take(&mut self.run);
        for (next, offset) in run.iter_mut().zip(1..) {
            next.receipt = self.receipt.wrapping_add(offset);
            if next.stanza.is_some() {
                next.shard = self.shard;
                next.term = self.term;
                next.targets = Vec::from_iter(self.target_at(offset));
            } else {
                next.stanza = restore_copy(&self.stanza, &mut next.to);
            }
        }
        run
    }

    /// This frame's first recipient, with the sequence number of the frame that comes `offset` places later.
    fn target_at(&self, offset: u64) -> Option<Target> {
        let first = self.targets.first()?;
        Some(Target { sequence: first.sequence.wrapping_add(offset), ..*first })
    }
}

impl Stanza {
    /// Moves `next` into this frame's run if both share their stanza or their recipient. Returns the packed frame.
    pub(super) fn pack(&mut self, next: &mut Self) -> Option<&Self> {
        let has_same_stanza = omit_copy(&self.stanza, &mut next.stanza, &mut next.to);
        if !has_same_stanza {
            let has_same_recipients = next.shard == self.shard && next.recipients == self.recipients;
            // `unpack` restores at most one recipient.
            if !has_same_recipients || next.recipients.len() > 1 {
                return None;
            }
            next.shard = 0;
            next.recipients.clear();
        }
        self.run.push(std::mem::take(next));
        self.run.last()
    }

    /// Takes the frames out of this frame's run, and restores what `pack` has omitted: the recipient if a frame has a
    /// stanza, and otherwise the stanza.
    pub(super) fn unpack(&mut self) -> Vec<Self> {
        let mut run = std::mem::take(&mut self.run);
        for next in &mut run {
            if next.stanza.is_some() {
                next.shard = self.shard;
                next.recipients = Vec::from_iter(self.recipients.first().cloned());
            } else {
                next.stanza = restore_copy(&self.stanza, &mut next.to);
            }
        }
        run
    }
}
