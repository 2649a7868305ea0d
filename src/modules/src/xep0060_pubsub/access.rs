//! The access rules for nodes (§4.1, §4.5), as tables. The first row that matches decides.

/// A node's access model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AccessModel {
    Open,
    Presence,
    Roster,
    Authorize,
    Whitelist,
}

/// A user's standing with a node (§4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Affiliation {
    Owner,
    Publisher,
    PublishOnly,
    Member,
    #[default]
    None,
    Outcast,
}

impl Affiliation {
    pub(super) const ALL: [Self; 6] =
        [Self::Owner, Self::Publisher, Self::PublishOnly, Self::Member, Self::None, Self::Outcast];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Owner => "owner",
            Self::Publisher => "publisher",
            Self::PublishOnly => "publish-only",
            Self::Member => "member",
            Self::None => "none",
            Self::Outcast => "outcast",
        }
    }

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }
}

/// Whether a user may subscribe to a node and retrieve its items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Granted,
    /// A subscription waits for an owner's approval, and items cannot be retrieved.
    NeedsApproval,
    NeedsPresenceSubscription,
    NeedsRosterGroup,
    /// The node has a whitelist, and the user is not on it.
    Closed,
    /// The user's affiliation rules out reading.
    Forbidden,
}

use Affiliation::{Member, Outcast, Owner, PublishOnly, Publisher};

/// A rule: the affiliations, models and condition that it matches, and its outcome. `None` matches anything.
type AccessRule<Models, Outcome> = (&'static [Affiliation], Models, Option<bool>, Outcome);

const ALL_ACCESS_MODELS: &[AccessModel] =
    &[AccessModel::Open, AccessModel::Presence, AccessModel::Roster, AccessModel::Authorize, AccessModel::Whitelist];

/// The rules for subscribing and retrieving items. `qualifies` means that the requester meets the access model's
/// condition: it sees an owner's presence, is in an allowed roster group, or has an approved subscription.
#[rustfmt::skip]
const READ_RULES: &[AccessRule<&[AccessModel], Access>] = &[
    // affiliation                   access model         qualifies
    (&[Outcast, PublishOnly],        ALL_ACCESS_MODELS,           None,        Access::Forbidden),
    (&[Owner, Publisher, Member],    ALL_ACCESS_MODELS,           None,        Access::Granted),
    (&[Affiliation::None],           &[AccessModel::Open],      None,        Access::Granted),
    (&[Affiliation::None],           &[AccessModel::Whitelist], None,        Access::Closed),
    (&[Affiliation::None],           ALL_ACCESS_MODELS,           Some(true),  Access::Granted),
    (&[Affiliation::None],           &[AccessModel::Presence],  Some(false), Access::NeedsPresenceSubscription),
    (&[Affiliation::None],           &[AccessModel::Roster],    Some(false), Access::NeedsRosterGroup),
    (&[Affiliation::None],           &[AccessModel::Authorize], Some(false), Access::NeedsApproval),
];

/// Looks up a user's access in `READ_RULES`, which also explains `qualifies`.
pub(super) fn read_access(affiliation: Affiliation, model: AccessModel, qualifies: bool) -> Access {
    let row = READ_RULES.iter().find(|(affiliations, models, required, _)| {
        affiliations.contains(&affiliation) && models.contains(&model) && required.is_none_or(|it| it == qualifies)
    });
    row.map_or(Access::Forbidden, |(.., access)| *access)
}

/// A user's permission to change a node's items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WriteAccess {
    Nothing,
    /// May publish, and replace or retract their own items.
    OwnItems,
    /// May also replace, retract and purge other publishers' items.
    AllItems,
}

/// The rules for publishing. A user who matches no row may not change any item.
#[rustfmt::skip]
const WRITE_RULES: &[AccessRule<Option<&str>, WriteAccess>] = &[
    // affiliation                   publish model        subscribed
    (&[Owner, Publisher],            None,                None,       WriteAccess::AllItems),
    (&[PublishOnly],                 None,                None,       WriteAccess::OwnItems),
    (&[Member, Affiliation::None],   Some("open"),        None,       WriteAccess::OwnItems),
    (&[Member, Affiliation::None],   Some("subscribers"), Some(true), WriteAccess::OwnItems),
];

/// Looks up a user's permission in `WRITE_RULES`. `model` is the node's option `publish_model`.
pub(super) fn write_access(affiliation: Affiliation, model: &str, is_subscribed: bool) -> WriteAccess {
    let row = WRITE_RULES.iter().find(|(affiliations, required, subscribed, _)| {
        affiliations.contains(&affiliation)
            && required.is_none_or(|it| it == model)
            && subscribed.is_none_or(|it| it == is_subscribed)
    });
    row.map_or(WriteAccess::Nothing, |(.., access)| *access)
}
