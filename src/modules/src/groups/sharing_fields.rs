//! A group's sharing as fields of a command.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::error::{Result, invalid_input};

use super::stored::Sharing;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum SharedWith {
    Nobody,
    Members,
    Groups,
    Everybody,
}

impl SharedWith {
    pub(super) fn of(sharing: &Sharing) -> Self {
        match sharing {
            Sharing::Nobody => Self::Nobody,
            Sharing::Members => Self::Members,
            Sharing::Groups(_) => Self::Groups,
            Sharing::Everybody => Self::Everybody,
        }
    }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct SharingFields {
    /// Whose rosters show the group. `groups` means its members and those of the viewer groups. A new group is shared with its members.
    pub(super) shared_with: Option<SharedWith>,
    /// The other groups whose members see it.
    viewer_groups: Option<Vec<String>>,
}

impl SharingFields {
    /// The new sharing. Only fields that differ from `current` count, so that a caller can read a group, change one and write all back.
    pub(super) fn apply_to(self, current: &Sharing, hidden: Option<bool>) -> Result<Sharing> {
        let (old_mode, old_viewers) = (SharedWith::of(current), BTreeSet::from_iter(current.viewer_groups().cloned()));
        let hidden = hidden.filter(|is_hidden| *is_hidden != (old_mode == SharedWith::Nobody));
        let viewers = self.viewer_groups.map_or_else(|| old_viewers.clone(), BTreeSet::from_iter);
        let has_new_viewers = viewers != old_viewers && !viewers.is_empty();
        let mode = match (self.shared_with.filter(|mode| *mode != old_mode), hidden) {
            (Some(mode), Some(true)) if mode != SharedWith::Nobody => {
                return Err(invalid_input("a hidden group is shared with nobody"));
            }
            (Some(mode), _) => mode,
            (None, Some(true)) => SharedWith::Nobody,
            (None, _) if has_new_viewers && self.shared_with.is_none() => SharedWith::Groups,
            (None, Some(false)) => SharedWith::Members,
            (None, None) => old_mode,
        };
        match mode {
            SharedWith::Groups if viewers.is_empty() => {
                Err(invalid_input("sharing with groups needs at least one viewer group"))
            }
            SharedWith::Groups => Ok(Sharing::Groups(viewers)),
            _ if has_new_viewers => {
                Err(invalid_input("viewer groups apply only if the group is shared with \"groups\""))
            }
            SharedWith::Nobody => Ok(Sharing::Nobody),
            SharedWith::Members => Ok(Sharing::Members),
            SharedWith::Everybody => Ok(Sharing::Everybody),
        }
    }
}
