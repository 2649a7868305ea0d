//! Checks leadership (P6): a shard has at most one leader at a time, and only one in each term.

use std::collections::BTreeMap;

use vesta_wire::{ShardId, Term};

use super::runs::Breach;
use crate::tests::world::{SHARDS, World};

/// The observed leader of each shard in each term.
#[derive(Default)]
pub(super) struct Leaders {
    seen: BTreeMap<(ShardId, Term), &'static str>,
    pub(super) breaches: Vec<Breach>,
}

impl Leaders {
    /// Samples every shard's leaders and records violations.
    pub(super) fn look(&mut self, world: &World) {
        for shard in (0..SHARDS).map(ShardId) {
            let acting = world.acting(shard);
            if acting.len() > 1 {
                self.breaches.push(Breach::new("OneLeader", format!("{shard} is led at the same time by {acting:?}")));
            }
            for (name, term) in acting {
                let first = *self.seen.entry((shard, term)).or_insert(name);
                if first != name {
                    let what = format!("{shard} is led in {term:?} by {first} and by {name}");
                    self.breaches.push(Breach::new("OneLeader", what));
                }
            }
        }
    }
}
