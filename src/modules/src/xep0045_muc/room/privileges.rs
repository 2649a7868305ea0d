//! The privilege tables of XEP-0045 §5, each row with its section.
//!
//! A *role* holds an occupant's privileges for one visit. An *affiliation* is a user's persistent standing with the room.

use vesta_xmpp::StanzaError;
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::stanza_error::Condition;

use Affiliation::{Admin, Member, Owner};
use Role::{Moderator, Participant, Visitor};

/// A privilege that depends on the role (§5.1.1, table 3). [`super::config::RoomConfig`] documents the settings that widen or narrow these
/// privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Act {
    /// Send a groupchat message.
    Speak,
    /// Change the subject in a room that restricts this to moderators.
    ChangeSubject,
    /// Grant and revoke voice, and kick occupants.
    Moderate,
    /// See real JIDs in a semi-anonymous room.
    SeeAddresses,
}

#[rustfmt::skip]
const BY_ROLE: &[(Act, Role, &str)] = &[
    // privilege         lowest role        XEP-0045 sections
    (Act::Speak,         Participant,       "5.1.1, 7.4"),
    (Act::ChangeSubject, Moderator,         "5.1.1, 8.1"),
    (Act::Moderate,      Moderator,         "5.1.1, 8.2, 8.3, 8.4"),
    (Act::SeeAddresses,  Moderator,         "3, 4.2: semi-anonymous"),
];

/// Whether `role` has `privilege`.
pub(crate) fn may(role: Role, act: Act) -> bool {
    BY_ROLE.iter().any(|(allowed, least, _)| *allowed == act && role >= *least)
}

/// A user's initial role on joining (§5.1.2, table 4).
pub(crate) fn role_on_entering(affiliation: Affiliation, is_moderated: bool) -> Role {
    match affiliation {
        Owner | Admin => Moderator,
        Member => Participant,
        Affiliation::None if is_moderated => Visitor,
        Affiliation::None => Participant,
        Affiliation::Outcast => Role::None,
    }
}

/// A requested role change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoleChange {
    /// The requester's affiliation and role.
    pub(crate) by: (Affiliation, Role),
    /// The target's affiliation and role.
    pub(crate) of: (Affiliation, Role),
    /// The requested role.
    pub(crate) to: Role,
}

impl RoleChange {
    /// Checks that the change is allowed (§5.1.2, §8.2 to §8.4, §9.6, §9.7).
    ///
    /// # Errors
    /// `forbidden` if the requester may not make this kind of role change, `not-allowed` if the requester's rank is too low for this
    /// target.
    pub(crate) fn check(self) -> Result<(), StanzaError> {
        let (by, role) = self.by;
        let (of, now) = self.of;
        if !may(role, Act::Moderate) {
            return Err(Condition::Forbidden.into());
        }
        // §8.2, §8.4, §9.7: a user with a lower affiliation cannot demote the target. Administrators and owners can be kicked, but are
        // demoted only through their affiliation.
        let loses = self.to < now;
        if loses && (of > by || (of >= Admin && self.to != Role::None)) {
            return Err(Condition::NotAllowed.into());
        }
        // §5.1.3, §9.6, §9.7: only administrators and owners may grant or revoke the moderator role, or kick a moderator.
        if (self.to == Moderator || now == Moderator) && by < Admin {
            return Err(if self.to == Role::None { Condition::NotAllowed } else { Condition::Forbidden }.into());
        }
        Ok(())
    }
}

/// A requested affiliation change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AffiliationChange {
    /// The requester's affiliation.
    pub(crate) by: Affiliation,
    /// The target's affiliation.
    pub(crate) of: Affiliation,
    /// The requested affiliation.
    pub(crate) to: Affiliation,
}

impl AffiliationChange {
    /// Checks that the change is allowed (§5.2.2, §9, §10).
    ///
    /// # Errors
    /// `forbidden` if the requester may not grant this affiliation, `not-allowed` if the requester's affiliation is too low for this
    /// target.
    pub(crate) fn check(self) -> Result<(), StanzaError> {
        // §10.3 to §10.8: only owners may grant or revoke the owner and admin affiliations.
        let least = if self.to >= Admin { Owner } else { Admin };
        if self.by < least {
            return Err(Condition::Forbidden.into());
        }
        if self.of >= Admin && self.by < Owner {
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
            let acts = [Act::Speak, Act::ChangeSubject, Act::Moderate, Act::SeeAddresses];
            acts.into_iter().filter(|act| may(role, *act)).count()
        };
        assert_eq!([Role::None, Visitor, Participant, Moderator].map(allowed), [0, 0, 1, 4]);
    }

    /// Affiliation and role.
    type Standing = (Affiliation, Role);

    #[rustfmt::skip]
    const ROLES: &[(Standing, Standing, Role, Option<Condition>)] = &[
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
        for (by, of, to, fails) in ROLES {
            let outcome = RoleChange { by: *by, of: *of, to: *to }.check().map_err(|error| error.condition);
            assert_eq!(outcome.err(), *fails, "{by:?} makes {of:?} {to:?}");
        }
    }

    /// §5.2.2: every cell of the table. Rows are the current affiliation, columns the new one.
    #[test]
    fn affiliation_changes_require_sufficient_privileges() {
        let check = |by, of, to| AffiliationChange { by, of, to }.check().map_err(|error| error.condition).err();
        for of in Affiliation::ALL {
            for to in Affiliation::ALL {
                assert_eq!(check(Owner, of, to), None);
                assert_eq!(check(Member, of, to), Some(Forbidden));
                let by_admin = match (of, to) {
                    (_, Admin | Owner) => Some(Forbidden),
                    (Admin | Owner, _) => Some(NotAllowed),
                    _ => None,
                };
                assert_eq!(check(Admin, of, to), by_admin, "{of:?} to {to:?}");
            }
        }
    }
}
