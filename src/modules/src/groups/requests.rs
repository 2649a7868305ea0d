//! The administrative requests to a group and to routers, and their XML encoding.

use std::collections::BTreeSet;

use vesta_engine::shard_request::{Encoded, ShardRequest};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, StanzaError};

use super::stored::{Header, Sharing};
use crate::entity::{Flag, hash_name, jid_attribute};

/// The namespace of these requests, and of the `list` request to the service.
pub(crate) const NAMESPACE: &str = "urn:vesta:groups";
/// The namespace in which Spark asks for its shared groups.
pub(super) const SHARED_GROUPS_NAMESPACE: &str = "http://www.jivesoftware.org/protocol/sharedgroup";

/// A request to one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Create {
        name: String,
    },
    /// Requests the member list.
    Show,
    Add(BTreeSet<Jid>),
    Remove(BTreeSet<Jid>),
    /// Sets how the group appears in rosters. `label` is the name shown there, if it differs from the group's name.
    Configure {
        label: Option<String>,
        sharing: Sharing,
    },
    /// Gives a member's place, with its name in rosters, to another address.
    Replace {
        old: Jid,
        new: Jid,
    },
    /// Sets a member's name in rosters.
    SetName {
        member: Jid,
        name: String,
    },
    /// Publishes the last change again, if that was interrupted.
    Publish,
    /// Sets whether user managers may change the members even if the group carries rights.
    Delegate(bool),
    /// Marks the group as containing every account, if it has room for this many. `None` removes the mark.
    IncludeAll(Option<usize>),
    /// Turns a hidden group of all accounts into a rule, or deletes some of the members that a rule still stores.
    Settle,
    /// Makes a rule accept stored members, if a shared group has room for this many.
    PrepareSharing(usize),
    /// Ends a rule that is about to be shared or to end, if it stores this many members.
    EndRule(usize),
    /// Fails unless the group has room for this many members.
    CheckSize(usize),
    /// Records which group this one replaces, or that the rename is complete.
    RenameFrom(Option<String>),
    Delete,
}

impl ShardRequest for Request {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        let verb = |name| Element::new(NAMESPACE, name);
        let payload = match self {
            Self::Create { name } => verb("create").with("name", name),
            Self::Show => verb("show"),
            Self::Add(members) => member_list("add", members),
            Self::Remove(members) => member_list("remove", members),
            Self::Configure { label, sharing } => {
                sharing.add_to(verb("configure").with_optional("label", label.as_ref()))
            }
            Self::Replace { old, new } => verb("replace").with("old", old.as_str()).with("new", new.as_str()),
            Self::SetName { member, name } => verb("set-name").with("jid", member.as_str()).with("name", name),
            Self::Publish => verb("publish"),
            Self::Delegate(true) => verb("delegate"),
            Self::Delegate(false) => verb("end-delegation"),
            Self::IncludeAll(count) => verb("include-all").with_optional("count", count.map(|it| it.to_string())),
            // A router before protocol version 11 takes this for `Publish`, which does no harm.
            Self::Settle => verb("publish").with("settle", "true"),
            Self::PrepareSharing(count) => verb("prepare-sharing").with("count", count.to_string()),
            Self::EndRule(count) => verb("end-rule").with("count", count.to_string()),
            Self::CheckSize(count) => verb("check-size").with("count", count.to_string()),
            Self::RenameFrom(name) => verb("rename-from").with_optional("name", name.as_ref()),
            Self::Delete => verb("delete"),
        };
        let is_set = true;
        (is_set, payload)
    }
}

impl Request {
    /// The users that the request names.
    pub(super) fn users(&self) -> BTreeSet<Jid> {
        match self {
            Self::Add(users) | Self::Remove(users) => users.clone(),
            Self::Replace { old, new } => [old.clone(), new.clone()].into(),
            Self::SetName { member, .. } => [member.clone()].into(),
            _ => BTreeSet::new(),
        }
    }

    pub(super) fn parse(element: &Element) -> Result<Self, StanzaError> {
        let text = |name| element.attribute(name).map(str::to_owned);
        let count = text("count").and_then(|it| it.parse().ok());
        Ok(match element.name() {
            "create" => Request::Create { name: text("name").unwrap_or_default() },
            "show" => Request::Show,
            "add" => Request::Add(members_of(element)?),
            "remove" => Request::Remove(members_of(element)?),
            "configure" => Request::Configure { label: text("label"), sharing: Sharing::parse(element) },
            "replace" => Request::Replace { old: jid_attribute(element, "old")?, new: jid_attribute(element, "new")? },
            "set-name" => {
                Request::SetName { member: jid_attribute(element, "jid")?, name: text("name").unwrap_or_default() }
            }
            "publish" if text("settle").is_some() => Request::Settle,
            "publish" => Request::Publish,
            "delegate" => Request::Delegate(true),
            "end-delegation" => Request::Delegate(false),
            "include-all" => Request::IncludeAll(count),
            "prepare-sharing" => Request::PrepareSharing(count.ok_or(Condition::BadRequest)?),
            "end-rule" => Request::EndRule(count.ok_or(Condition::BadRequest)?),
            "check-size" => Request::CheckSize(count.unwrap_or(0)),
            "rename-from" => Request::RenameFrom(text("name")),
            "delete" => Request::Delete,
            _ => return Err(Condition::BadRequest.into()),
        })
    }
}

vesta_engine::shard_requests! {
    pub(crate) enum RouterRequest in NAMESPACE;
    /// Makes a router or a room reload a group. A room's response is empty.
    #[derive(Clone)]
    set GroupChanged = "changed" { name: String = "name", is_deleted: bool = Flag("deleted") } -> LedShards;
    /// Makes a router reload the bookmarks.
    #[derive(Clone)]
    set BookmarksChanged = "bookmarks-changed" {} -> LedShards;
}

vesta_engine::shard_requests! {
    pub(crate) enum ReferenceRequest in NAMESPACE;
    /// Makes a room, the bookmarks or an account's privacy lists refer to a group by its new name.
    set GroupRenamed = "renamed" { old: String = "old", new: String = "new" } -> ();
}

/// An account with a value under this key has privacy rules for a roster group of this name, and is sent
/// [`GroupRenamed`].
pub(crate) fn privacy_reference_key(roster_name: &str) -> String {
    format!("privacy-lists:group:{}", hash_name(roster_name))
}

/// The shards of the responding router, which need not be told any more.
pub(crate) struct LedShards(pub(super) Vec<u32>);

impl Encoded for LedShards {
    fn encode(&self) -> Element {
        Element::new(NAMESPACE, "shards").with_text(Vec::from_iter(self.0.iter().map(u32::to_string)).join(" "))
    }

    fn decode(element: &Element) -> Option<Self> {
        Some(Self(element.text().split(' ').flat_map(str::parse).collect()))
    }
}

/// The response to any request to the service itself.
pub(super) fn group_list(headers: &[Header]) -> Element {
    Element::new(NAMESPACE, "list").with_children(headers.iter().map(|it| it.to_element(NAMESPACE)))
}

/// An element `name` with one `<member/>` for each address.
pub(super) fn member_list<'a>(name: &str, members: impl IntoIterator<Item = &'a Jid>) -> Element {
    Element::new(NAMESPACE, name)
        .with_children(members.into_iter().map(|it| Element::new(NAMESPACE, "member").with("jid", it.as_str())))
}

/// Parses the result of `member_list` into bare JIDs.
pub(super) fn members_of(list: &Element) -> Result<BTreeSet<Jid>, StanzaError> {
    list.children().map(|member| Ok(jid_attribute(member, "jid")?.to_bare().into())).collect()
}
