//! A shared bookmark, its validation and its XML encoding.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::shard_request::Encoded;
use vesta_notice::Notice;
use vesta_xmpp::{BareJid, Element, Jid};

use crate::entity::attribute_or_empty;
use crate::groups::requests::{NAMESPACE, member_list, members_of};
use crate::groups::stored::check_name;

const URL_BYTES_MAX: usize = 2_048;
/// A web client would run these URLs as code.
const SCRIPT_SCHEMES: [&str; 3] = ["javascript", "vbscript", "data"];

/// The place that a bookmark leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// A room, on any server.
    Room(BareJid),
    /// A URL.
    Url(String),
}

impl Target {
    /// Parses a URL if the text starts with a scheme, and otherwise a room's address.
    ///
    /// # Errors
    /// The text is neither.
    pub fn parse(text: &str) -> Result<Self, Notice> {
        let Some(scheme) = url_scheme(text) else {
            let room = BareJid::parse(text).ok().filter(|room| room.local().is_some());
            return room.map(Self::Room).ok_or_else(|| {
                let rule = "a room, such as lobby@rooms.example.com, or a URL with its scheme";
                notice!("bookmark-target-invalid", "the target must be {rule}")
            });
        };
        let bad_url = |rule| Err(notice!("bookmark-url-invalid", "a bookmark's URL must {rule}"));
        if SCRIPT_SCHEMES.iter().any(|it| it.eq_ignore_ascii_case(scheme)) {
            return bad_url("not hold a script or data");
        }
        if text.len() > URL_BYTES_MAX || text.contains(char::is_control) {
            return bad_url("be at most 2048 bytes, without control characters");
        }
        Ok(Self::Url(text.to_owned()))
    }

    /// The room's address, or the URL.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Room(room) => room.as_str(),
            Self::Url(url) => url,
        }
    }
}

/// The scheme of a URL (RFC 3986 §3.1). `None` if the text does not start with one, or has nothing after it.
fn url_scheme(text: &str) -> Option<&str> {
    let (scheme, rest) = text.split_once(':')?;
    let is_scheme = scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.chars().all(|it| it.is_ascii_alphanumeric() || "+-.".contains(it));
    if is_scheme && !rest.is_empty() { Some(scheme) } else { None }
}

/// The nickname that a room's bookmark suggests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Nickname {
    /// The client chooses.
    None,
    /// The full name in the user's vCard.
    FullName,
    /// The local part of the user's address.
    Username,
}

const NICKNAME_VALUES: [(Nickname, &str); 2] = [(Nickname::FullName, "full-name"), (Nickname::Username, "username")];

/// A bookmark and its recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Bookmark {
    /// Identifies the bookmark within its host.
    pub name: String,
    /// The name in clients, if it differs.
    pub label: Option<String>,
    /// The room or URL.
    pub target: Target,
    /// Whether clients join the room by themselves.
    pub autojoin: bool,
    /// The nickname in the room.
    pub nickname: Nickname,
    /// Whether the URL is a news feed.
    pub is_feed: bool,
    /// Whether all accounts of the host get the bookmark.
    pub is_for_everybody: bool,
    /// The groups whose members get the bookmark.
    pub groups: BTreeSet<String>,
    /// The single accounts that get the bookmark.
    pub accounts: BTreeSet<Jid>,
}

impl Bookmark {
    /// Creates a bookmark without options or recipients.
    pub fn new(name: String, target: Target) -> Self {
        Self {
            name,
            label: Default::default(),
            target,
            autojoin: Default::default(),
            nickname: Nickname::None,
            is_feed: Default::default(),
            is_for_everybody: Default::default(),
            groups: Default::default(),
            accounts: Default::default(),
        }
    }

    pub(crate) fn display_name(&self) -> &str {
        self.label.as_ref().unwrap_or(&self.name)
    }

    /// Whether a client would see no difference between the two.
    pub(crate) fn looks_like(&self, other: &Self) -> bool {
        self.display_name() == other.display_name()
            && self.target == other.target
            && self.autojoin == other.autojoin
            && self.nickname == other.nickname
            && self.is_feed == other.is_feed
    }

    /// Validates the names and the target, and checks that the options suit the kind of target.
    pub(crate) fn check(&self) -> Result<(), Notice> {
        let rule = "1 to 255 bytes, without control characters or outer spaces";
        let bad_name = || notice!("bookmark-name-invalid", "a bookmark's name and label must be {rule}");
        check_name(&self.name).map_err(|_| bad_name().at("name"))?;
        check_name(self.display_name()).map_err(|_| bad_name().at("label"))?;
        match Target::parse(self.target.as_str())? {
            Target::Room(_) if self.is_feed => {
                Err(notice!("bookmark-needs-url", "only a URL can be an RSS feed").at("rss"))
            }
            Target::Url(_) if self.autojoin || self.nickname != Nickname::None => {
                Err(notice!("bookmark-needs-room", "autojoin and nickname apply only to a room").at("target"))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn to_element_without_accounts(&self) -> Element {
        let nickname = NICKNAME_VALUES.iter().find(|(nickname, _)| *nickname == self.nickname).map(|(_, text)| *text);
        Element::new(NAMESPACE, "bookmark")
            .with("name", &self.name)
            .with("address", self.target.as_str())
            .with_optional("label", self.label.as_ref())
            .with_optional("autojoin", self.autojoin.then_some("true"))
            .with_optional("nickname", nickname)
            .with_optional("rss", self.is_feed.then_some("true"))
            .with_optional("everybody", self.is_for_everybody.then_some("true"))
            .with_children(self.groups.iter().map(|name| Element::new(NAMESPACE, "group").with("name", name)))
    }
}

impl Encoded for Bookmark {
    fn encode(&self) -> Element {
        self.to_element_without_accounts().with_child(member_list("accounts", &self.accounts))
    }

    fn decode(element: &Element) -> Option<Self> {
        let has = |name| element.attribute(name).is_some();
        let nickname = NICKNAME_VALUES.iter().find(|(_, text)| Some(*text) == element.attribute("nickname"));
        let groups = element.children().filter(|it| it.name() == "group");
        let accounts = match element.child(NAMESPACE, "accounts") {
            Some(list) => members_of(list).ok()?,
            None => BTreeSet::new(),
        };
        Some(Self {
            name: element.attribute("name")?.to_owned(),
            label: element.attribute("label").map(str::to_owned),
            target: Target::parse(element.attribute("address")?).ok()?,
            autojoin: has("autojoin"),
            nickname: nickname.map_or(Nickname::None, |(nickname, _)| *nickname),
            is_feed: has("rss"),
            is_for_everybody: has("everybody"),
            groups: groups.map(|it| attribute_or_empty(it, "name")).collect(),
            accounts,
        })
    }
}
