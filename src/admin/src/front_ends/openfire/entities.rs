//! The shapes of the request and response bodies of Openfire's REST API.
//!
//! The API offers each body as JSON and as XML, with different names and nesting. An [`Entity`] describes both forms.
//! For example, the field `("groups", List("group", &Text))` is `"groups": ["a"]` in JSON, and
//! `<groups><group>a</group></groups>` in XML.

use self::Type::{Attribute, Date, Flag, List, Number, Object, Repeated, Text};

/// An object: the name of its element in XML, and its fields by their names in JSON.
pub(super) struct Entity(pub(super) &'static str, pub(super) &'static [(&'static str, Type)]);

/// The type of a field, and how XML represents it.
pub(super) enum Type {
    Text,
    /// Text that is an attribute in XML.
    Attribute,
    Flag,
    Number,
    /// Milliseconds since 1970 in JSON, and `xs:dateTime` in XML.
    Date,
    Object(&'static Entity),
    /// A list whose items, with this name in XML, are inside an element with the field's name.
    List(&'static str, &'static Type),
    /// A list whose items, with this name in XML, are children of the object's own element.
    Repeated(&'static str, &'static Type),
}

pub(super) const ERROR: Entity = Entity("error", &[("exception", Text), ("message", Text), ("resource", Text)]);

pub(super) const PROPERTY: Entity = Entity("property", &[("key", Attribute), ("value", Attribute)]);
pub(super) const PROPERTIES: Entity = Entity("properties", &[("property", Repeated("property", &Object(&PROPERTY)))]);

pub(super) const USER: Entity = Entity(
    "user",
    &[
        ("username", Text),
        ("name", Text),
        ("email", Text),
        ("password", Text),
        ("properties", List("property", &Object(&PROPERTY))),
    ],
);
pub(super) const USERS: Entity = Entity("users", &[("users", Repeated("user", &Object(&USER)))]);

pub(super) const ROSTER_ITEM: Entity = Entity(
    "rosterItem",
    &[("jid", Text), ("nickname", Text), ("subscriptionType", Number), ("groups", List("group", &Text))],
);
pub(super) const ROSTER: Entity = Entity("roster", &[("rosterItem", Repeated("rosterItem", &Object(&ROSTER_ITEM)))]);

pub(super) const GROUP: Entity = Entity(
    "group",
    &[
        ("name", Text),
        ("description", Text),
        ("admins", List("admin", &Text)),
        ("members", List("member", &Text)),
        ("shared", Flag),
    ],
);
pub(super) const GROUPS: Entity = Entity("groups", &[("groups", Repeated("group", &Object(&GROUP)))]);
pub(super) const GROUP_NAMES: Entity = Entity("groups", &[("groupnames", Repeated("groupname", &Text))]);

pub(super) const ROOM: Entity = Entity(
    "chatRoom",
    &[
        ("roomName", Text),
        ("naturalName", Text),
        ("description", Text),
        ("password", Text),
        ("subject", Text),
        ("creationDate", Date),
        ("modificationDate", Date),
        ("maxUsers", Number),
        ("persistent", Flag),
        ("publicRoom", Flag),
        ("registrationEnabled", Flag),
        ("canAnyoneDiscoverJID", Flag),
        ("canOccupantsChangeSubject", Flag),
        ("canOccupantsInvite", Flag),
        ("canChangeNickname", Flag),
        ("logEnabled", Flag),
        ("loginRestrictedToNickname", Flag),
        ("membersOnly", Flag),
        ("moderated", Flag),
        ("broadcastPresenceRoles", List("broadcastPresenceRole", &Text)),
        ("owners", List("owner", &Text)),
        ("admins", List("admin", &Text)),
        ("members", List("member", &Text)),
        ("outcasts", List("outcast", &Text)),
        ("ownerGroups", List("ownerGroup", &Text)),
        ("adminGroups", List("adminGroup", &Text)),
        ("memberGroups", List("memberGroup", &Text)),
        ("outcastGroups", List("outcastGroup", &Text)),
        ("allowPM", Text),
    ],
);
pub(super) const ROOMS: Entity = Entity("chatRooms", &[("chatRooms", Repeated("chatRoom", &Object(&ROOM)))]);

const RESULT: Entity = Entity("result", &[("roomName", Text), ("resultType", Text), ("message", Text)]);
const RESULT_LIST: Type = List("result", &Object(&RESULT));
pub(super) const RESULTS: Entity =
    Entity("results", &[("success", RESULT_LIST), ("failure", RESULT_LIST), ("other", RESULT_LIST)]);

/// One entity for each value of the path parameter `affiliation`.
pub(super) const AFFILIATION_LISTS: &[Entity] = &[
    Entity("owners", &[("owners", Repeated("owner", &Text))]),
    Entity("admins", &[("admins", Repeated("admin", &Text))]),
    Entity("members", &[("members", Repeated("member", &Text))]),
    Entity("outcasts", &[("outcasts", Repeated("outcast", &Text))]),
];

const PARTICIPANT: Entity = Entity("participant", &[("affiliation", Text), ("jid", Text), ("role", Text)]);
pub(super) const PARTICIPANTS: Entity =
    Entity("participants", &[("participants", Repeated("participant", &Object(&PARTICIPANT)))]);
const OCCUPANT: Entity =
    Entity("occupant", &[("affiliation", Text), ("jid", Text), ("role", Text), ("userAddress", Text)]);
pub(super) const OCCUPANTS: Entity = Entity("occupants", &[("occupants", Repeated("occupant", &Object(&OCCUPANT)))]);

const ROOM_MESSAGE: Entity = Entity(
    "message",
    &[("to", Text), ("from", Text), ("type", Text), ("body", Text), ("delay_stamp", Text), ("delay_from", Text)],
);
pub(super) const HISTORY: Entity = Entity("messages", &[("message", Repeated("message", &Object(&ROOM_MESSAGE)))]);

pub(super) const INVITATION: Entity = Entity("mucInvitation", &[("reason", Text)]);
pub(super) const INVITATIONS: Entity =
    Entity("mucInvitations", &[("reason", Text), ("jidsToInvite", List("jid", &Text))]);

pub(super) const SERVICE: Entity =
    Entity("chatService", &[("serviceName", Text), ("description", Text), ("hidden", Flag)]);
pub(super) const SERVICES: Entity =
    Entity("chatServices", &[("chatService", Repeated("chatService", &Object(&SERVICE)))]);

const SESSION: Entity = Entity(
    "session",
    &[
        ("sessionId", Text),
        ("username", Text),
        ("resource", Text),
        ("node", Text),
        ("sessionStatus", Text),
        ("presenceStatus", Text),
        ("presenceMessage", Text),
        ("priority", Number),
        ("hostAddress", Text),
        ("hostName", Text),
        ("creationDate", Date),
        ("lastActionDate", Date),
        ("secure", Flag),
    ],
);
pub(super) const SESSIONS: Entity = Entity("sessions", &[("sessions", Repeated("session", &Object(&SESSION)))]);
pub(super) const SESSION_COUNT: Entity = Entity("sessions", &[("clusterSessions", Number), ("localSessions", Number)]);
pub(super) const MESSAGE: Entity = Entity("message", &[("body", Text)]);
pub(super) const UNREAD_COUNT: Entity = Entity("archive", &[("jid", Text), ("count", Number)]);

pub(super) const CLUSTERING: Entity = Entity("clustering", &[("status", Text)]);
pub(super) const NODE: Entity =
    Entity("clusterNode", &[("hostName", Text), ("joinedTime", Date), ("nodeID", Text), ("seniorMember", Flag)]);
pub(super) const NODES: Entity = Entity("clusterNodes", &[("clusterNodes", Repeated("clusterNode", &Object(&NODE)))]);

const LOG: Entity = Entity(
    "log",
    &[
        ("details", Text),
        ("logId", Number),
        ("node", Text),
        ("summary", Text),
        ("timestamp", Number),
        ("username", Text),
    ],
);
pub(super) const LOGS: Entity = Entity("logs", &[("logs", Repeated("log", &Object(&LOG)))]);
