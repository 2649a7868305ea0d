//! Packs consecutive frames into one if they carry one stanza to several recipients, as presence does, or several
//! stanzas to one recipient, as the answers to a login's probes do. The shared part is sent once.

use crate::convert::WireEnvelope;
use crate::proto::to_manager::Deliver;
use crate::proto::to_manager::deliver::Target;
use crate::proto::to_owner::Stanza;

/// Omits `stanza` if it is a copy of `first`, and keeps its address in `to`. Returns whether it did.
fn omit_copy(first: &Option<WireEnvelope>, stanza: &mut Option<WireEnvelope>, to: &mut Option<String>) -> bool {
    let Some(copy) = stanza.take_if(|it| first.as_ref().is_some_and(|first| it.is_copy_of(first))) else {
        return false;
    };
    *to = copy.to().map(|address| address.as_str().into());
    true
}

impl Deliver {
    /// Moves `next` into this frame's run if both share their stanza or their recipient. Returns the packed frame.
    pub(super) fn pack(&mut self, next: &mut Self) -> Option<&Self> {
        let offset = self.run.len() as u64 + 1;
        // The receipt numbers of a run are consecutive, so only the first is sent.
        if next.receipt != self.receipt + offset {
            return None;
        }
        let has_same_recipient =
            (next.shard, next.term) == (self.shard, self.term) && next.targets == self.target_at(offset).as_slice();
        if has_same_recipient {
            next.shard = Default::default();
            next.term = Default::default();
            next.targets = Default::default();
        } else if !omit_copy(&self.stanza, &mut next.stanza, &mut next.to) {
            return None;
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
                next.stanza = self.stanza.as_ref().map(|it| it.copy_to(next.to.take()));
            }
        }
        run
    }

    /// This frame's first recipient, with the sequence number of the frame that comes `offset` places later.
    fn target_at(&self, offset: u64) -> Option<Target> {
        self.targets.first().map(|it| Target { sequence: it.sequence.wrapping_add(offset), ..*it })
    }
}

impl Stanza {
    /// Moves `next` into this frame's run if both share their stanza or their recipient. Returns the packed frame.
    pub(super) fn pack(&mut self, next: &mut Self) -> Option<&Self> {
        if !omit_copy(&self.stanza, &mut next.stanza, &mut next.to) {
            let has_same_recipient =
                (next.shard, &next.recipients) == (self.shard, &self.recipients) && next.recipients.len() <= 1;
            if !has_same_recipient {
                return None;
            }
            next.shard = Default::default();
            next.recipients = Default::default();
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
                next.stanza = self.stanza.as_ref().map(|it| it.copy_to(next.to.take()));
            }
        }
        run
    }
}
