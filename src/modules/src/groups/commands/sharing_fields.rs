//! A group's sharing as fields of a command.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::coded::Result;

use crate::groups::stored::Sharing;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
    /// Whose rosters show the group. "groups" means its members and those of the viewer groups. A new group is shared
    /// with its members.
    pub(super) shared_with: Option<SharedWith>,
    /// The other groups whose members see it.
    pub(super) viewer_groups: Option<Vec<String>>,
}

impl SharingFields {
    /// The new sharing. `hidden` is the deprecated field that stands for sharing with nobody. Only an explicit request
    /// reveals a group that is shared with nobody.
    pub(super) fn apply_to(self, current: &Sharing, hidden: Option<bool>) -> Result<Sharing> {
        let old_mode = SharedWith::of(current);
        let old_viewers = BTreeSet::from_iter(current.viewer_groups().cloned());
        let viewers = match self.viewer_groups {
            Some(names) => BTreeSet::from_iter(names),
            None => old_viewers.clone(),
        };
        let has_new_viewers = viewers != old_viewers && !viewers.is_empty();
        let mode = match (self.shared_with, hidden) {
            (Some(mode), Some(is_hidden)) if is_hidden != (mode == SharedWith::Nobody) => {
                return Err(invalid!(
                    "group-sharing-ambiguous",
                    "hidden and shared_with contradict each other; give only shared_with"
                )
                .at("hidden"));
            }
            (Some(mode), _) => mode,
            (None, Some(true)) => SharedWith::Nobody,
            (None, Some(false)) if old_mode == SharedWith::Nobody => SharedWith::Members,
            // Naming viewer groups is enough to extend the sharing from the members to those groups.
            (None, _) if has_new_viewers && old_mode == SharedWith::Members => SharedWith::Groups,
            (None, _) => old_mode,
        };
        if mode == SharedWith::Groups && viewers.is_empty() {
            let error = invalid!("group-viewers-required", "sharing with groups needs at least one viewer group");
            return Err(error.at("viewer_groups"));
        }
        if mode != SharedWith::Groups && has_new_viewers {
            let error = invalid!(
                "group-viewers-unused",
                "viewer groups apply only if the group is shared with \"groups\", which also shows its members to each other"
            );
            return Err(error.at("viewer_groups"));
        }
        match mode {
            SharedWith::Groups => Ok(Sharing::Groups(viewers)),
            SharedWith::Nobody => Ok(Sharing::Nobody),
            SharedWith::Members => Ok(Sharing::Members),
            SharedWith::Everybody => Ok(Sharing::Everybody),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_request_does_not_reveal_a_hidden_group() {
        let apply = |shared_with, viewer_groups, hidden| {
            SharingFields { shared_with, viewer_groups }.apply_to(&Sharing::Nobody, hidden)
        };
        assert!(apply(Some(SharedWith::Nobody), None, Some(false)).is_err());
        assert!(apply(Some(SharedWith::Everybody), None, Some(true)).is_err());
        assert!(apply(None, Some(vec!["Doctors".into()]), None).is_err());
        assert_eq!(apply(None, None, None), Ok(Sharing::Nobody));
        assert_eq!(apply(None, None, Some(false)), Ok(Sharing::Members));
    }
}
