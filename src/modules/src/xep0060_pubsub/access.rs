//! The access rules for nodes (§4.1, §4.5), as tables. The first row that matches decides.

/// A node's access model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Model {
    Open,
    Presence,
    Roster,
    Authorize,
    Whitelist,
}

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

/// Whether someone may subscribe and retrieve items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Granted,
    /// A subscription waits for an owner's approval, and items cannot be retrieved.
    NeedsApproval,
    NeedsPresence,
    NeedsGroup,
    Closed,
    Forbidden,
}

use Affiliation::{Member, Outcast, Owner, PublishOnly, Publisher};

/// A rule: the affiliations, models and condition that it matches, and its outcome. `None` matches anything.
type Row<Models, Outcome> = (&'static [Affiliation], Models, Option<bool>, Outcome);

const ANY_MODEL: &[Model] = &[Model::Open, Model::Presence, Model::Roster, Model::Authorize, Model::Whitelist];

/// The rules for subscribing and retrieving items. `qualifies` means that the requester meets the access model's condition: it sees an
/// owner's presence, is in an allowed roster group, or has an approved subscription.
#[rustfmt::skip]
const READING: &[Row<&[Model], Access>] = &[
    // affiliation                   access model         qualifies
    (&[Outcast, PublishOnly],        ANY_MODEL,           None,        Access::Forbidden),
    (&[Owner, Publisher, Member],    ANY_MODEL,           None,        Access::Granted),
    (&[Affiliation::None],           &[Model::Open],      None,        Access::Granted),
    (&[Affiliation::None],           &[Model::Whitelist], None,        Access::Closed),
    (&[Affiliation::None],           ANY_MODEL,           Some(true),  Access::Granted),
    (&[Affiliation::None],           &[Model::Presence],  Some(false), Access::NeedsPresence),
    (&[Affiliation::None],           &[Model::Roster],    Some(false), Access::NeedsGroup),
    (&[Affiliation::None],           &[Model::Authorize], Some(false), Access::NeedsApproval),
];

pub(super) fn reading(affiliation: Affiliation, model: Model, qualifies: bool) -> Access {
    let row = READING.iter().find(|(affiliations, models, its, _)| {
        affiliations.contains(&affiliation) && models.contains(&model) && its.is_none_or(|it| it == qualifies)
    });
    row.map_or(Access::Forbidden, |row| row.3)
}

/// A user's permission to change a node's items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Writing {
    Nothing,
    /// May publish, and replace or retract their own items.
    OwnItems,
    /// May also replace, retract and purge other publishers' items.
    AllItems,
}

#[rustfmt::skip]
const WRITING: &[Row<Option<&str>, Writing>] = &[
    // affiliation                   publish model        subscribed
    (&[Owner, Publisher],            None,                None,       Writing::AllItems),
    (&[PublishOnly],                 None,                None,       Writing::OwnItems),
    (&[Member, Affiliation::None],   Some("open"),        None,       Writing::OwnItems),
    (&[Member, Affiliation::None],   Some("subscribers"), Some(true), Writing::OwnItems),
];

pub(super) fn writing(affiliation: Affiliation, model: &str, is_subscribed: bool) -> Writing {
    let row = WRITING.iter().find(|(affiliations, its, subscribed, _)| {
        affiliations.contains(&affiliation)
            && its.is_none_or(|it| it == model)
            && subscribed.is_none_or(|it| it == is_subscribed)
    });
    row.map_or(Writing::Nothing, |row| row.3)
}
