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

/// Declares requests whose payload already has an encoding, mostly the one that clients use.
macro_rules! payload_requests {
    ($($kind:ident $name:ident { $($field:ident: $type:ty),* } -> $response:ty = $payload:expr;)*) => {$(
        pub(crate) struct $name { $(pub(crate) $field: $type),* }

        impl ShardRequest for $name {
            type Response = $response;

            fn to_iq(&self) -> (bool, Element) {
                $(let $field = self.$field.clone();)*
                (stringify!($kind) == "set", $payload)
            }
        }
    )*};
}

/// The namespace of [`ListDirectedPresence`], which an account answers.
pub(super) const DIRECTED_PRESENCE_NAMESPACE: &str = "urn:vesta:rooms:directed-presence";

payload_requests! {
    get ListDirectedPresence {} -> RealAddresses = Element::new(DIRECTED_PRESENCE_NAMESPACE, "list");
    get GetConfiguration {} -> ConfigurationForm = owner::Query::Configure(None).to_element();
    set Configure { form: Form } -> () = owner::Query::Configure(Some(form)).to_element();
    set Close { destroy: owner::Destroy } -> () = owner::Query::Destroy(destroy).to_element();
    get ListItems { filter: Item } -> ItemList = ItemList { items: vec![filter] }.encode();
    set ChangeItems { items: Vec<Item>, invites: bool } -> () =
        ItemList { items }.encode().with_optional("invite", (!invites).then_some("false"));
    set SetGroupAffiliation { grant: GroupAffiliation } -> () = grant.encode();
    set Subscribe { account: BareJid, nick: Option<String>, nodes: Nodes } -> Subscribed =
        protocol::element("subscribe", Some(&account), nick.as_deref(), nodes);
    set Unsubscribe { account: BareJid } -> () = protocol::element("unsubscribe", Some(&account), None, Nodes::default());
}

/// Reads [`ChangeItems::invites`]: whether a members-only room invites its new members.
pub(super) fn invites_new_members(payload: &Element) -> bool {
    payload.attribute("invite") != Some("false")
}

/// Declares each [`Place`] with an expression that writes the value, and one that reads it.
macro_rules! places {
    ($($place:ident($element:ident, $value:ident: $type:ty) { $write:expr, $read:expr $(,)? })*) => {$(
        struct $place;

        impl Place<$type> for $place {
            fn write(self, $value: &$type, $element: Element) -> Element { $write }
            fn read(self, $element: &Element) -> Option<$type> { $read }
        }
    )*};
}

places! {
    DataForm(it, form: Option<Form>) {
        it.with_children(form.iter().map(Form::to_element)),
        it.child(ns::DATA_FORMS, "x").map(Form::parse).transpose().ok(),
    }
    AdminItems(it, items: Vec<Item>) {
        it.with_children(items.iter().map(|item| item.to_element(ns::MUC_ADMIN))),
        Some(admin::Query::parse(it).ok()?.items),
    }
    AffiliationName(it, affiliation: Affiliation) {
        it.with("affiliation", affiliation.name()),
        Affiliation::from_name(it.attribute("affiliation")?),
    }
    NameAndIds(it, author: Author) {
        it.with("jid", &author.name).with("ids", Vec::from_iter(author.ids.iter().map(AccountId::as_str)).join(" ")),
        Some(Author {
            name: it.attribute("jid").unwrap_or_default().into(),
            // An earlier release sends only the name.
            ids: it.attribute("ids").or(it.attribute("jid"))?.split_whitespace().map(AccountId::new).collect(),
        }),
    }
}
