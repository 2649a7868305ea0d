//! Versioning of the affiliation list (XEP-0463): a joining user who knows an older version receives only the changes.
//!
//! A version is the sum of the hashes of all affiliations. The same list therefore has the same version wherever and
//! whenever it is loaded, and the version need not be stored. Changes are recorded only since the room was loaded. A
//! client with an older version gets the whole list.

use std::collections::{BTreeMap, VecDeque};

use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Affiliation, AffiliationVersions, Item};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Jid, MessageType, StanzaType};

use super::Room;

/// How many changes are remembered.
const RETAINED_CHANGES_MAX: usize = 256;
/// The maximum length of a versioned list, which must fit into one message.
const SENT_AFFILIATIONS_MAX: usize = 1_000;

/// The current version of the affiliation list, and its recent changes.
#[derive(Debug, Default)]
pub(super) struct AffiliationsVersion {
    current: u128,
    /// Oldest first.
    changes: VecDeque<RecordedChange>,
}

/// One change of the affiliation list.
#[derive(Debug)]
struct RecordedChange {
    /// The list's version before the change.
    previous_version: u128,
    person: BareJid,
    transition: Transition,
}

/// A user's affiliation at two points in time.
#[derive(Clone, Copy, Debug)]
struct Transition {
    from: Affiliation,
    to: Affiliation,
}

impl AffiliationsVersion {
    /// Records an affiliation change, and returns the versions before and after it.
    pub(super) fn record_change(
        &mut self,
        person: &BareJid,
        from: Affiliation,
        to: Affiliation,
    ) -> AffiliationVersions {
        let before = self.current;
        self.current = before.wrapping_sub(affiliation_hash(person, from)).wrapping_add(affiliation_hash(person, to));
        if self.changes.len() == RETAINED_CHANGES_MAX {
            self.changes.pop_front();
        }
        self.changes.push_back(RecordedChange {
            previous_version: before,
            person: person.clone(),
            transition: Transition { from, to },
        });
        AffiliationVersions { since: Some(format_version(before)), until: Some(format_version(self.current)) }
    }

    /// Each user whose affiliation has changed since `version`, with the affiliation then and now. `None` if the
    /// version is unknown.
    fn changes_since(&self, version: &str) -> Option<BTreeMap<BareJid, Transition>> {
        let first = self.changes.iter().rposition(|change| format_version(change.previous_version) == version)?;
        let mut changed = BTreeMap::new();
        for change in self.changes.iter().skip(first) {
            let overall = changed.entry(change.person.clone()).or_insert(change.transition);
            overall.to = change.transition.to;
        }
        Some(changed)
    }
}

/// An affiliation's contribution to the list's version, which is the sum of these hashes. Users without an affiliation
/// are not in the list.
fn affiliation_hash(person: &BareJid, affiliation: Affiliation) -> u128 {
    match affiliation {
        Affiliation::None => 0,
        _ => digest128(&[person.as_str().as_bytes(), affiliation.name().as_bytes()]),
    }
}

fn format_version(version: u128) -> String {
    format!("{version:032x}")
}

impl Room {
    /// Computes the version of a newly loaded affiliation list.
    pub(super) fn compute_affiliations_version(&mut self) {
        // A list with this many group members is too long to be versioned. If the groups shrink, this function is
        // called again.
        if self.groups.membership_count() > SENT_AFFILIATIONS_MAX {
            self.affiliations_version = AffiliationsVersion::default();
            return;
        }
        let hashes = self.listed_affiliations(&[]).into_iter().map(|(person, it)| affiliation_hash(&person, it));
        self.affiliations_version =
            AffiliationsVersion { current: hashes.fold(0, u128::wrapping_add), changes: VecDeque::new() };
    }

    /// The current version, or `None` if the list is too long to be versioned.
    pub(super) fn current_version(&self) -> Option<AffiliationVersions> {
        let until = Some(format_version(self.affiliations_version.current));
        (self.affiliates.len().saturating_add(self.groups.membership_count()) <= SENT_AFFILIATIONS_MAX)
            .then_some(AffiliationVersions { since: None, until })
    }

    /// The list update for a joining session that knows an older version or none. `None` if there is nothing to send.
    pub(super) fn affiliations_since(&self, session: &Jid, known: &AffiliationVersions) -> Option<Envelope> {
        let AffiliationVersions { until, .. } = self.current_version()?;
        if known.since == until {
            return None;
        }
        if self.check_list_access(session, Affiliation::Member).is_err() {
            // The refusal has the form of an error reply, so it is built from a request that the session never sent.
            let request = Envelope::new(StanzaType::Message(MessageType::Normal)).with_from(session.clone());
            let refusal = request.with_to(self.jid.clone()).error(&Condition::Forbidden.into())?;
            return Some(Envelope { to: None, ..refusal });
        }
        let changed = known.since.as_deref().and_then(|since| self.affiliations_version.changes_since(since));
        // Without `since`, the update holds the whole list.
        let since = if changed.is_some() { known.since.clone() } else { None };
        let changed = changed.unwrap_or_else(|| self.whole_list_as_changes());
        let user = User {
            versions: Some(AffiliationVersions { since, until }),
            items: self.visible_changes(session, changed),
            ..User::default()
        };
        Some(self.message_from_room(MessageType::Normal, &user))
    }

    /// The changes that lead from an empty affiliation list to the current one.
    fn whole_list_as_changes(&self) -> BTreeMap<BareJid, Transition> {
        let listed = self.listed_affiliations(&[]).into_iter();
        listed.map(|(person, to)| (person, Transition { from: Affiliation::None, to })).collect()
    }

    /// The items that report `changes` to `reader`.
    ///
    /// XEP-0463 §5.2: a user who moved from a list that the reader may read to one that it may not is reported as
    /// `none`. Users who were in no readable list are omitted (T35).
    fn visible_changes(&self, reader: &Jid, changes: BTreeMap<BareJid, Transition>) -> Vec<Item> {
        let may_read = |affiliation: Affiliation| {
            affiliation != Affiliation::None && self.check_list_access(reader, affiliation).is_ok()
        };
        let mut items = Vec::new();
        for (person, Transition { from, to }) in changes {
            let affiliation = if may_read(to) {
                to
            } else if may_read(from) {
                Affiliation::None
            } else {
                continue;
            };
            items.push(Item { affiliation: Some(affiliation), jid: Some(person.into()), ..Item::default() });
        }
        items
    }
}
