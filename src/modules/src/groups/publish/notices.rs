//! Works out whose roster and presence a change of a group affects.
//!
//! Users fall into a few classes, by whether they were and are members and viewers. All users of a class get the same
//! notice, so the work does not depend on the number of pairs.
//!
//! A *viewer* is a user whose roster shows the group. Sets of users are `Audience`s: an optional whole domain, and
//! `exceptions`, which are left out if they are at that domain and included otherwise.

use std::collections::BTreeSet;

use bytes::Bytes;
use vesta_engine::roster::Audience;
use vesta_xmpp::Jid;

use crate::groups::index::GroupIndex;
use crate::groups::stored::{Header, LoadedGroup, Sharing, members_of_any};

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
        // The accounts that are left out of a domain cannot be split over several parts. So if the exceptions do not
        // fit into one part, those accounts are dropped from them, and some viewers get the same presence again.
        let fits_one_part = viewers.exceptions.len() <= ADDRESSES_MAX;
        let exceptions = viewers.exceptions.iter().filter(|it| fits_one_part || !viewers.covers(it));
        let exceptions = Vec::from_iter(exceptions.map(Jid::as_str));
        let contacts = Vec::from_iter(contacts.iter().map(Jid::as_str));
        let mut parts = Vec::new();
        loop {
            let number = parts.len();
            let domain = if number == 0 { viewers.domain.as_deref().unwrap_or_default() } else { "" };
            let contacts = line_of_part(&contacts, number);
            let exceptions = line_of_part(&exceptions, number);
            let part = format!("{domain}\n{contacts}\n{exceptions}");
            if part.trim().is_empty() {
                return parts;
            }
            parts.push(Bytes::from(part));
        }
    }

    /// Decodes one part. `None` if it is malformed.
    pub(crate) fn decode(body: &[u8]) -> Option<Self> {
        let lines = Vec::from_iter(str::from_utf8(body).ok()?.split('\n'));
        let [domain, contacts, exceptions] = lines.try_into().ok()?;
        let parse =
            |list: &str| list.split_terminator(' ').map(|it| Jid::from_prepared(it).ok()).collect::<Option<_>>();
        let domain = (!domain.is_empty()).then(|| domain.to_owned());
        Some(Self { contacts: parse(contacts)?, viewers: Audience { domain, exceptions: parse(exceptions)? } })
    }
}

/// The addresses of a list that belong into the part `number`, separated by spaces.
fn line_of_part(addresses: &[&str], number: usize) -> String {
    addresses.chunks(ADDRESSES_MAX).nth(number).unwrap_or_default().join(" ")
}

/// The other groups that a group's change concerns.
pub(super) struct Related {
    /// Those that it was or is shared with.
    viewers: Vec<LoadedGroup>,
    /// Those that are shared with it.
    shown: Vec<LoadedGroup>,
}

impl Related {
    /// Queries the index. `None` if it lacks an entry.
    pub(super) fn find(index: &mut GroupIndex, before: &Header, after: &Header) -> Option<Self> {
        let shown = index.shown_to(&before.name)?;
        let is_other = |name: &&String| **name != before.name;
        let viewers = before.sharing.viewer_groups().chain(after.sharing.viewer_groups()).filter(is_other);
        // Both queries run before either can fail, so that one read supplies everything that they lack.
        let viewers = index.groups(BTreeSet::from_iter(viewers));
        let shown = index.groups(shown.iter().filter(is_other));
        Some(Self { viewers: viewers?, shown: shown? })
    }

    /// Everybody who sees this version of the group.
    fn audience(&self, host: &str, group: &LoadedGroup) -> Audience {
        let mut audience = match &group.header.sharing {
            Sharing::Nobody => return Audience::default(),
            Sharing::Everybody => Audience::of_domain(host),
            Sharing::Members => Audience::default(),
            Sharing::Groups(names) => {
                members_of_any(host, self.viewers.iter().filter(|it| names.contains(&it.header.name)))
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
    let old_members = before.to_audience(host);
    let new_members = after.to_audience(host);
    let old_viewers = related.audience(host, before);
    let new_viewers = related.audience(host, after);
    let is_relabelled = before.roster.name != after.roster.name;
    // Everybody who sees the group learns the members' new names.
    let mut notices = vec![(new_viewers.clone(), Notice { contacts: renamed.clone(), ..Notice::default() })];
    // The outer loop divides the users by whether they saw the group and see it now. The inner loop divides each of
    // these classes by whether its users were members and are members now.
    for (saw, sees) in [(true, true), (true, false), (false, true)] {
        let class = old_viewers.combine(&new_viewers, |old, new| (old, new) == (saw, sees));
        // The members who appear in or vanish from this class's rosters, or who stay under a new label.
        let contacts = old_members.combine(&new_members, |was_member, is_member| {
            let was_shown = was_member && saw;
            let is_shown = is_member && sees;
            was_shown != is_shown || (is_shown && is_relabelled)
        });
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
