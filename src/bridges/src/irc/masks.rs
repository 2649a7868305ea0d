//! Remembers the ids that each *mask* (`user@host`) has had, so that a room's ban can follow an IRC user who returns
//! under another nickname. It does no I/O.

use crate::recent::BoundedMap;

const IDS_PER_MASK_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Masks {
    /// The oldest id is the first.
    ids_by_mask: BoundedMap<String, Vec<String>>,
}

impl Masks {
    /// The ids that a mask has had.
    pub(super) fn ids(&self, mask: &str) -> &[String] {
        self.ids_by_mask.get(mask).map_or(&[], Vec::as_slice)
    }

    /// Records that the member with this id has shown a mask.
    pub(super) fn record(&mut self, mask: &str, id: &str) {
        let mut ids = self.ids(mask).to_vec();
        ids.retain(|known| known != id);
        if ids.len() == IDS_PER_MASK_MAX {
            ids.remove(0);
        }
        ids.push(id.into());
        self.ids_by_mask.insert(mask.into(), ids);
    }
}
