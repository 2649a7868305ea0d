//! Packs consecutive frames into one if they carry one stanza to several recipients, as presence does, or several
//! stanzas to one recipient, as the answers to a login's probes do. The shared part is sent once.

use crate::convert::WireEnvelope;
use crate::proto::to_manager::Deliver;
use crate::proto::to_manager::deliver::Target;
use crate::proto::to_owner::Stanza;

/// Omits `stanza` if it is a copy of `first`, and keeps its address in `to`.
fn omit_copy(first: &Option<WireEnvelope>, stanza: &mut Option<WireEnvelope>, to: &mut Option<String>) -> bool {
    let copy = stanza.take_if(|it| first.as_ref().is_some_and(|first| it.is_copy_of(first)));
    copy.map(|it| *to = it.to().map(|to| to.as_str().into())).is_some()
}

impl Deliver {
    /// Moves `next` into this frame's run if it continues that.
    pub(super) fn pack(&mut self, next: &mut Self) -> Option<&Self> {
        let offset = self.run.len() as u64 + 1;
        if next.receipt != self.receipt + offset {
            return None;
        }
        if (next.shard, next.term) == (self.shard, self.term) && next.targets == self.target_at(offset).as_slice() {
            next.shard = Default::default();
            next.term = Default::default();
            next.targets = Default::default();
        } else if !omit_copy(&self.stanza, &mut next.stanza, &mut next.to) {
            return None;
        }
        self.run.push(Self { receipt: 0, ..std::mem::take(next) });
        self.run.last()
    }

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

    fn target_at(&self, offset: u64) -> Option<Target> {
        self.targets.first().map(|it| Target { sequence: it.sequence.wrapping_add(offset), ..*it })
    }
}

impl Stanza {
    /// Moves `next` into this frame's run if it continues that.
    pub(super) fn pack(&mut self, next: &mut Self) -> Option<&Self> {
        if !omit_copy(&self.stanza, &mut next.stanza, &mut next.to) {
            if (next.shard, &next.recipients) != (self.shard, &self.recipients) || next.recipients.len() > 1 {
                return None;
            }
            next.shard = Default::default();
            next.recipients = Default::default();
        }
        self.run.push(std::mem::take(next));
        self.run.last()
    }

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
