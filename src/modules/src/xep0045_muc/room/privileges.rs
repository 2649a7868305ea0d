//! The privilege tables of XEP-0045 §5, each row with its section.
//!
//! A *role* holds an occupant's privileges for one visit. An *affiliation* is a user's persistent standing with the
//! room.

use vesta_xmpp::StanzaError;
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::stanza_error::Condition;

use super::config::RoomConfig;
use Affiliation::{Admin, Member, Owner};
use Role::{Moderator, Participant, Visitor};

/// A privilege that depends on the role (§5.1.1, table 3). [`RoomConfig`] documents the settings that widen or narrow
/// these privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Privilege {
    /// Send a groupchat message.
    Speak,
    /// Change the subject in a room that restricts this to moderators.
    ChangeSubject,
    /// Grant and revoke voice, and kick occupants.
    Moderate,
    /// See real JIDs in a semi-anonymous room.
    SeeRealJids,
}

#[rustfmt::skip]
const ROLE_PRIVILEGES: &[(Privilege, Role, &str)] = &[
    // privilege         lowest role        XEP-0045 sections
    (Privilege::Speak,         Participant,       "5.1.1, 7.4"),
    (Privilege::ChangeSubject, Moderator,         "5.1.1, 8.1"),
    (Privilege::Moderate,      Moderator,         "5.1.1, 8.2, 8.3, 8.4"),
    (Privilege::SeeRealJids,  Moderator,         "3, 4.2: semi-anonymous"),
];

/// Whether `role` has `privilege`.
pub(crate) fn has_privilege(role: Role, privilege: Privilege) -> bool {
    ROLE_PRIVILEGES.iter().any(|(allowed, required, _)| *allowed == privilege && role >= *required)
}

/// A user's initial role on joining (§5.1.2, table 4).
pub(crate) fn initial_role(affiliation: Affiliation, config: &RoomConfig) -> Role {
    match affiliation {
        Owner | Admin => Moderator,
        Member if config.is_for_announcements => Visitor,
        Member => Participant,
        Affiliation::None if config.restricts_voice() => Visitor,
        Affiliation::None => Participant,
        Affiliation::Outcast => Role::None,
    }
}

/// A requested role change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoleChange {
    /// The requester's affiliation and role.
    pub(crate) requester: (Affiliation, Role),
    /// The target's affiliation and role.
    pub(crate) target: (Affiliation, Role),
    /// The requested role.
    pub(crate) new_role: Role,
}

impl RoleChange {
    /// Checks that the change is allowed (§5.1.2, §8.2 to §8.4, §9.6, §9.7).
    ///
    /// # Errors
    /// `forbidden` if the requester may not make this kind of role change, `not-allowed` if the requester's rank is too
    /// low for this target.
    pub(crate) fn authorize(self) -> Result<(), StanzaError> {
        let (requester, role) = self.requester;
        let (target, current_role) = self.target;
        if !has_privilege(role, Privilege::Moderate) {
            return Err(Condition::Forbidden.into());
        }
        // §8.2, §8.4, §9.7: a user with a lower affiliation cannot demote the target. Administrators and owners can be
        // kicked, but are demoted only through their affiliation.
        let is_demotion = self.new_role < current_role;
        let is_kick = self.new_role == Role::None;
        let is_target_protected = target > requester || (target >= Admin && !is_kick);
        if is_demotion && is_target_protected {
            return Err(Condition::NotAllowed.into());
        }
        // §5.1.3, §9.6, §9.7: only administrators and owners may grant or revoke the moderator role, or kick a
        // moderator.
        if (self.new_role == Moderator || current_role == Moderator) && requester < Admin {
            return Err(if is_kick { Condition::NotAllowed } else { Condition::Forbidden }.into());
        }
        Ok(())
    }
}

/// A requested affiliation change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AffiliationChange {
    /// The requester's affiliation.
    pub(crate) requester: Affiliation,
    /// The target's affiliation.
    pub(crate) target: Affiliation,
    /// The requested affiliation.
    pub(crate) new_affiliation: Affiliation,
}

impl AffiliationChange {
    /// Checks that the change is allowed (§5.2.2, §9, §10).
    ///
    /// # Errors
    /// `forbidden` if the requester may not grant this affiliation, `not-allowed` if the requester's affiliation is too
    /// low for this target.
    pub(crate) fn authorize(self) -> Result<(), StanzaError> {
        // §10.3 to §10.8: only owners may grant or revoke the owner and admin affiliations.
        let required = if self.new_affiliation >= Admin { Owner } else { Admin };
        if self.requester < required {
            return Err(Condition::Forbidden.into());
        }
        if self.target >= Admin && self.requester < Owner {
            return Err(Condition::NotAllowed.into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use Condition::{Forbidden, NotAllowed};

    use super::*;

    /// §5.1.1: each role has all privileges of the roles below it.
    #[test]
    fn role_privileges_match_the_xep_table() {
        let allowed = |role| {
            let privileges = [Privilege::Speak, Privilege::ChangeSubject, Privilege::Moderate, Privilege::SeeRealJids];
            privileges.into_iter().filter(|privilege| has_privilege(role, *privilege)).count()
        };
        assert_eq!([Role::None, Visitor, Participant, Moderator].map(allowed), [0, 0, 1, 4]);
    }

    /// Affiliation and role.
    type Rank = (Affiliation, Role);

    #[rustfmt::skip]
    const ROLE_CHANGE_CASES: &[(Rank, Rank, Role, Option<Condition>)] = &[
        // requester                          target                                 to           fails with
        ((Affiliation::None, Moderator),      (Affiliation::None, Participant),     Role::None,  None),
        ((Affiliation::None, Moderator),      (Affiliation::None, Visitor),         Participant, None),
        ((Affiliation::None, Moderator),      (Affiliation::None, Participant),     Visitor,     None),
        ((Affiliation::None, Moderator),      (Affiliation::None, Participant),     Moderator,   Some(Forbidden)),
        ((Affiliation::None, Moderator),      (Member, Participant),                Role::None,  Some(NotAllowed)),
        ((Affiliation::None, Moderator),      (Owner, Moderator),                   Role::None,  Some(NotAllowed)),
        ((Affiliation::None, Moderator),      (Owner, Moderator),                   Visitor,     Some(NotAllowed)),
        ((Affiliation::None, Moderator),      (Affiliation::None, Moderator),       Participant, Some(Forbidden)),
        ((Affiliation::None, Moderator),      (Affiliation::None, Moderator),       Role::None,  Some(NotAllowed)),
        ((Member, Participant),               (Affiliation::None, Participant),     Role::None,  Some(Forbidden)),
        ((Admin, Moderator),                  (Member, Participant),                Moderator,   None),
        ((Admin, Moderator),                  (Member, Moderator),                  Participant, None),
        ((Admin, Moderator),                  (Admin, Moderator),                   Participant, Some(NotAllowed)),
        ((Admin, Moderator),                  (Owner, Moderator),                   Role::None,  Some(NotAllowed)),
        ((Owner, Moderator),                  (Admin, Moderator),                   Visitor,     Some(NotAllowed)),
        ((Owner, Moderator),                  (Admin, Moderator),                   Role::None,  None),
        ((Owner, Visitor),                    (Affiliation::None, Participant),     Role::None,  Some(Forbidden)),
    ];

    #[test]
    fn role_changes_require_sufficient_privileges() {
        for (requester, target, to, expected_error) in ROLE_CHANGE_CASES {
            let outcome = RoleChange { requester: *requester, target: *target, new_role: *to }
                .authorize()
                .map_err(|error| error.condition);
            assert_eq!(outcome.err(), *expected_error, "{requester:?} makes {target:?} {to:?}");
        }
    }

    /// §5.2.2: every cell of the table. Rows are the current affiliation, columns the new one.
    #[test]
    fn affiliation_changes_require_sufficient_privileges() {
        let check = |requester, target, to| {
            AffiliationChange { requester, target, new_affiliation: to }
                .authorize()
                .map_err(|error| error.condition)
                .err()
        };
        for target in Affiliation::ALL {
            for to in Affiliation::ALL {
                assert_eq!(check(Owner, target, to), None);
                assert_eq!(check(Member, target, to), Some(Forbidden));
                let by_admin = match (target, to) {
                    (_, Admin | Owner) => Some(Forbidden),
                    (Admin | Owner, _) => Some(NotAllowed),
                    _ => None,
                };
                assert_eq!(check(Admin, target, to), by_admin, "{target:?} to {to:?}");
            }
        }
    }
}
