//! The requests that commands and other shards send to a room or its service, and their XML.

use vesta_engine::account_id::AccountId;
use vesta_engine::admin_requests::NAMESPACE;
use vesta_engine::shard_request::{Children, Each, Encoded, Place, ShardRequest, Text};
use vesta_engine::{encoded, shard_requests};
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::muc::{Affiliation, Item, admin, owner};
use vesta_xmpp::{BareJid, Element, Jid, ns};

use super::subscription::{self, Nodes, protocol};
use crate::entity::Flag;

shard_requests! {
    pub(crate) enum RoomRequest in NAMESPACE;
    /// Applies a form to a service's defaults. A request without a form removes them.
    set SetDefaults = "room-defaults" { form: Option<Form> = DataForm } -> DefaultsSaved;
    get CountOccupants = "occupant-count" {} -> OccupantCount;
    /// Resolves occupant JIDs to real JIDs, and leaves other addresses unchanged.
    get Resolve = "real-addresses" { targets: Vec<Jid> = Each("item", "jid") } -> RealAddresses;
    get GetSubject = "subject" {} -> Option<Subject>;
    set SetSubject = "subject" { text: String = Text } -> ();
    get GetHistory = "join-history" {} -> History;
    /// Drops the history, except for the messages that were archived after the id `newest`.
    set ClearHistory = "clear-history" { newest: u64 = Text } -> ();
    set RemoveMessage = "remove-message" { id: String = Text, reason: Option<String> = "reason" } -> ();
    /// Invites users in the room's own name.
    set Invite = "invite" {
        users: Vec<BareJid> = Each("user", Text), reason: Option<String> = "reason", with_password: bool = Flag("with-password"),
    } -> Banned;
    /// Asks whether the room belongs in the inbox of a user who has no subscription.
    set CheckInbox = "inbox-access" { account: BareJid = "jid", is_bookmarked: bool = "bookmarked" } -> Option<InInbox>;
    /// Ends a subscription if its account blocks the moderator who has made it.
    set ReviewConsent = "review-consent" { account: BareJid = "jid" } -> ();
}

shard_requests! {
    pub(crate) enum RemovalRequest in "urn:vesta:rooms:account-removed";
    /// Revokes a removed account's affiliation, subscription, reserved nickname and hats.
    set Forget = "forget" { account: BareJid = "jid" } -> ();
    /// Drops an account's messages from the in-memory history, and any subject that it set. `subject` is its last one
    /// in the archive.
    set Erase = "erase" { author: Author = NameAndIds, subject: Vec<Element> = Children } -> ();
}

shard_requests! {
    pub(crate) enum EndedRequest in "urn:vesta:rooms:ended-subscriptions";
    /// Deletes an account's messages from those that a destroyed room keeps.
    set EraseRetained = "erase" { author: Author = NameAndIds } -> ();
    /// Deletes the ended subscriptions that have expired.
    set Prune = "prune" {} -> ();
    /// Deletes the kept archive of a temporary room.
    set RemoveArchive = "remove-archive" {} -> ();
}

encoded! {
    pub(crate) in NAMESPACE;
    DefaultsSaved = "room-defaults" {}
    OccupantCount = "occupant-count" { count: u64 = Text }
    RealAddresses = "real-addresses" { addresses: Vec<Jid> = Each("item", "jid") }
    Subject = "subject" { text: String = Text }
    History = "join-history" { items: Vec<HistoryItem> = Children }
    HistoryItem = "item" {
        id: Option<String> = "id", time: Option<u64> = "time", author: Option<String> = "author", from: Option<String> = "from",
        body: String = Text,
    }
    Banned = "banned" { users: Vec<BareJid> = Each("user", Text) }
    InInbox = "inbox-access" {}
}
encoded! { pub(crate) in ns::MUC_OWNER; ConfigurationForm = "query" { form: Option<Form> = DataForm } }
encoded! { pub(crate) in ns::MUC_ADMIN; ItemList = "query" { items: Vec<Item> = AdminItems } }
encoded! { pub(crate) in subscription::NAMESPACE; Subscribed = "subscribe" { nick: String = "nick" } }
encoded! {
    pub in "urn:vesta:rooms:groups";
    /// The affiliation that a room gives to the members of a group of its virtual host. `None` removes the group from
    /// the room.
    #[derive(Clone, Debug, PartialEq, Eq)]
    GroupAffiliation = "group" { group: String = "name", affiliation: Affiliation = AffiliationName }
}

/// An account whose messages are erased.
#[derive(Clone)]
pub(crate) struct Author {
    pub(crate) name: String,
    pub(crate) ids: Vec<AccountId>,
}

// The requests below implement `ShardRequest` themselves, because their payload already has an encoding, mostly the one
// that clients use.

/// The two values of the flag with which `ShardRequest::to_iq` says whether the IQ is a `set`.
const IQ_GET: bool = false;
const IQ_SET: bool = true;

/// The namespace of [`ListDirectedPresence`], which an account answers.
pub(super) const DIRECTED_PRESENCE_NAMESPACE: &str = "urn:vesta:rooms:directed-presence";

/// Asks an account for the addresses to which it has sent directed presence.
pub(crate) struct ListDirectedPresence {}

impl ShardRequest for ListDirectedPresence {
    type Response = RealAddresses;

    fn to_iq(&self) -> (bool, Element) {
        (IQ_GET, Element::new(DIRECTED_PRESENCE_NAMESPACE, "list"))
    }
}

/// Asks for a room's configuration form.
pub(crate) struct GetConfiguration {}

impl ShardRequest for GetConfiguration {
    type Response = ConfigurationForm;

    fn to_iq(&self) -> (bool, Element) {
        (IQ_GET, owner::Query::Configure(None).to_element())
    }
}

/// Submits a room's configuration form.
pub(crate) struct Configure {
    pub(crate) form: Form,
}

impl ShardRequest for Configure {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        (IQ_SET, owner::Query::Configure(Some(self.form.clone())).to_element())
    }
}

/// Destroys a room.
pub(crate) struct Close {
    pub(crate) destroy: owner::Destroy,
}

impl ShardRequest for Close {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        (IQ_SET, owner::Query::Destroy(self.destroy.clone()).to_element())
    }
}

/// Lists the users who have the affiliation or the role that `filter` names.
pub(crate) struct ListItems {
    pub(crate) filter: Item,
}

impl ShardRequest for ListItems {
    type Response = ItemList;

    fn to_iq(&self) -> (bool, Element) {
        let query = ItemList { items: vec![self.filter.clone()] };
        (IQ_GET, query.encode())
    }
}

/// Changes affiliations or roles.
pub(crate) struct ChangeItems {
    pub(crate) items: Vec<Item>,
    /// Whether a members-only room invites its new members.
    pub(crate) invites: bool,
}

impl ShardRequest for ChangeItems {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        let query = ItemList { items: self.items.clone() };
        let invite = if self.invites { None } else { Some("false") };
        (IQ_SET, query.encode().with_optional("invite", invite))
    }
}

/// Sets the affiliation that a room gives to the members of a group.
pub(crate) struct SetGroupAffiliation {
    pub(crate) grant: GroupAffiliation,
}

impl ShardRequest for SetGroupAffiliation {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        (IQ_SET, self.grant.encode())
    }
}

/// Subscribes an account to a room (MUC/Sub).
pub(crate) struct Subscribe {
    pub(crate) account: BareJid,
    pub(crate) nick: Option<String>,
    pub(crate) nodes: Nodes,
}

impl ShardRequest for Subscribe {
    type Response = Subscribed;

    fn to_iq(&self) -> (bool, Element) {
        (IQ_SET, protocol::element("subscribe", Some(&self.account), self.nick.as_deref(), self.nodes))
    }
}

/// Ends an account's subscription to a room.
pub(crate) struct Unsubscribe {
    pub(crate) account: BareJid,
}

impl ShardRequest for Unsubscribe {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        (IQ_SET, protocol::element("unsubscribe", Some(&self.account), None, Nodes::default()))
    }
}

/// Reads [`ChangeItems::invites`]: whether a members-only room invites its new members.
pub(super) fn invites_new_members(payload: &Element) -> bool {
    payload.attribute("invite") != Some("false")
}

/// Encodes an optional data form as a child element.
struct DataForm;

impl Place<Option<Form>> for DataForm {
    fn write(self, form: &Option<Form>, element: Element) -> Element {
        element.with_children(form.as_ref().map(Form::to_element))
    }

    /// Returns `Some(None)` if the element has no form, and `None` if its form is invalid.
    fn read(self, element: &Element) -> Option<Option<Form>> {
        element.child(ns::DATA_FORMS, "x").map(Form::parse).transpose().ok()
    }
}

/// Encodes items as the `<item/>` children of a `muc#admin` query.
struct AdminItems;

impl Place<Vec<Item>> for AdminItems {
    fn write(self, items: &Vec<Item>, element: Element) -> Element {
        element.with_children(items.iter().map(|item| item.to_element(ns::MUC_ADMIN)))
    }

    fn read(self, element: &Element) -> Option<Vec<Item>> {
        let query = admin::Query::parse(element).ok()?;
        Some(query.items)
    }
}

/// Encodes an affiliation by its name, in the attribute `affiliation`.
struct AffiliationName;

impl Place<Affiliation> for AffiliationName {
    fn write(self, affiliation: &Affiliation, element: Element) -> Element {
        element.with("affiliation", affiliation.name())
    }

    fn read(self, element: &Element) -> Option<Affiliation> {
        Affiliation::from_name(element.attribute("affiliation")?)
    }
}

/// Encodes an author in two attributes: the name in `jid`, and the ids, separated by spaces, in `ids`.
struct NameAndIds;

impl Place<Author> for NameAndIds {
    fn write(self, author: &Author, element: Element) -> Element {
        let ids = Vec::from_iter(author.ids.iter().map(AccountId::as_str));
        element.with("jid", &author.name).with("ids", ids.join(" "))
    }

    fn read(self, element: &Element) -> Option<Author> {
        let name = element.attribute("jid");
        // An earlier release sends only the name, which then serves as the id.
        let ids = element.attribute("ids").or(name)?;
        Some(Author {
            name: name.unwrap_or_default().into(),
            ids: ids.split_whitespace().map(AccountId::new).collect(),
        })
    }
}
