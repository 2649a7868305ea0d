//! Works out whose roster and presence a change of a group affects.
//!
//! Users fall into a few classes, by whether they were and are members and viewers. All users of a class get the same
//! notice, so the work does not depend on the number of pairs.

use std::collections::BTreeSet;

use bytes::Bytes;
use vesta_engine::roster::Audience;
use vesta_xmpp::Jid;

use crate::groups::index::GroupIndex;
use crate::groups::stored::{Header, LoadedGroup, Sharing};

/// The most addresses in each list of a notice, so that it fits a frame between routers.
const ADDRESSES_MAX: usize = 2_000;

/// What a change means for an account.
#[derive(Debug, Default)]
pub(crate) struct Notice {
    /// The members whose roster items may have changed.
    pub(crate) contacts: BTreeSet<Jid>,
    /// The users who may have begun or ceased to see the account.
    pub(crate) viewers: Audience,
}

impl Notice {
    /// Encodes the notice in parts. Each has three lines: the viewers' domain, the contacts, and the viewers'
    /// exceptions.
    pub(crate) fn encode(&self) -> Vec<Bytes> {
        let Self { contacts, viewers } = self;
        // The accounts that are left out of a domain cannot be split. Without them, some viewers get the same presence
        // again.
        let exceptions =
            viewers.exceptions.iter().filter(|it| viewers.exceptions.len() <= ADDRESSES_MAX || !viewers.covers(it));
        let lists = [Vec::from_iter(contacts.iter().map(Jid::as_str)), exceptions.map(Jid::as_str).collect()];
        let part = |number| {
            let [contacts, exceptions] =
                lists.each_ref().map(|it| it.chunks(ADDRESSES_MAX).nth(number).unwrap_or_default().join(" "));
            let domain = if number == 0 { viewers.domain.as_deref().unwrap_or_default() } else { "" };
            format!("{domain}\n{contacts}\n{exceptions}")
        };
        (0..).map(part).take_while(|part| !part.trim().is_empty()).map(Bytes::from).collect()
    }

    pub(crate) fn decode(body: &[u8]) -> Option<Self> {
        let [domain, contacts, exceptions] = Vec::from_iter(str::from_utf8(body).ok()?.split('\n')).try_into().ok()?;
        let parse =
            |list: &str| list.split_terminator(' ').map(|it| Jid::from_prepared(it).ok()).collect::<Option<_>>();
        let domain = (!domain.is_empty()).then(|| domain.to_owned());
        Some(Self { contacts: parse(contacts)?, viewers: Audience { domain, exceptions: parse(exceptions)? } })
    }
}

/// The other groups that a group's change concerns.
pub(super) struct Related {
    /// Those that it was or is shared with.
    viewers: Vec<LoadedGroup>,
    /// Those that are shared with it.
    shown: Vec<LoadedGroup>,
}

impl Related {
    pub(super) fn find(index: &mut GroupIndex, before: &Header, after: &Header) -> Option<Self> {
        let shown = index.shown_to(&before.name)?;
        let is_other = |name: &&String| **name != before.name;
        let viewers = before.sharing.viewer_groups().chain(after.sharing.viewer_groups()).filter(is_other);
        let (viewers, shown) =
            index.groups(BTreeSet::from_iter(viewers)).zip(index.groups(shown.iter().filter(is_other)))?;
        Some(Self { viewers, shown })
    }

    /// Everybody who sees this version of the group.
    fn audience(&self, host: &str, group: &LoadedGroup) -> Audience {
        let mut audience = match &group.header.sharing {
            Sharing::Nobody => return Audience::default(),
            Sharing::Everybody => Audience::of_domain(host),
            Sharing::Members => Audience::default(),
            Sharing::Groups(names) => {
                let viewers = self.viewers.iter().filter(|it| names.contains(&it.header.name));
                viewers.flat_map(LoadedGroup::members).cloned().collect()
            }
        };
        audience.extend(group.members());
        audience
    }
}

/// The notices for a change from `before` to `after`, each with its recipients.
pub(super) fn plan(
    host: &str,
    related: &Related,
    before: &LoadedGroup,
    after: &LoadedGroup,
    renamed: &BTreeSet<Jid>,
) -> Vec<(Audience, Notice)> {
    let [old_members, new_members] = [before, after].map(|group| Audience::from_iter(group.members().iter().cloned()));
    let [old_viewers, new_viewers] = [before, after].map(|group| related.audience(host, group));
    let is_relabelled = before.roster.name != after.roster.name;
    let mut notices = vec![(new_viewers.clone(), Notice { contacts: renamed.clone(), ..Notice::default() })];
    for (saw, sees) in [(true, true), (true, false), (false, true)] {
        let class = old_viewers.combine(&new_viewers, |old, new| (old, new) == (saw, sees));
        // The members who appear in or vanish from this class's rosters, or who stay under a new label.
        let contacts = old_members
            .combine(&new_members, |old, new| (old && saw) != (new && sees) || (new && sees && is_relabelled));
        for (was_member, is_member) in [(true, true), (true, false), (false, true), (false, false)] {
            let to = class.combine(&old_members, |in_class, old| in_class && old == was_member);
            let to = to.combine(&new_members, |in_class, new| in_class && new == is_member);
            if !to.is_empty() {
                // The users who begin or cease to see these recipients.
                let viewers = old_viewers.combine(&new_viewers, |old, new| (old && was_member) != (new && is_member));
                // An audience without a domain consists of exactly its exceptions.
                notices.push((to, Notice { contacts: contacts.exceptions.clone(), viewers }));
            }
        }
    }
    // Those who have joined or left also gain or lose the groups that are shared with this one.
    let moved = old_members.combine(&new_members, |old, new| old != new);
    if !moved.is_empty() {
        let shown = Audience::from_iter(related.shown.iter().flat_map(LoadedGroup::members).cloned());
        notices.push((moved.clone(), Notice { contacts: shown.exceptions.clone(), ..Notice::default() }));
        notices.push((shown, Notice { viewers: moved, ..Notice::default() }));
    }
    notices
}
