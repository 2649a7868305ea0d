//! The table of routes.

use Body::{Affiliates, Empty, Of, Xml};
use axum::response::Response;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

use super::call::{Call, PublicCall};
use super::entities::*;
use super::failure::Outcome;
use super::{
    affiliations, cluster, groups, invitations, memberships, openapi, properties, rooms, rosters, security_log,
    services, sessions, users, userservice, vcards,
};

pub(super) struct Route {
    pub(super) method: &'static str,
    /// The path below the base path, and after `?` the names of the query parameters.
    target: &'static str,
    pub(super) request: Body,
    /// The HTTP status of a success.
    pub(super) status: u16,
    pub(super) response: Body,
    pub(super) handler: Handler,
}

pub(super) enum Body {
    Empty,
    Of(&'static Entity),
    /// The one of [`AFFILIATION_LISTS`] that the path names.
    Affiliates,
    /// An XML document, which the handler sees as a string.
    Xml,
}

pub(super) enum Handler {
    Public(fn(PublicCall) -> BoxFuture<'static, Response>),
    /// The caller must be allowed to run the named command, even if the request turns out to change nothing.
    Authenticated(&'static str, fn(Call) -> BoxFuture<'static, Outcome<Value>>),
}

/// Defines a route. A public one is `METHOD TARGET, RESPONSE, HANDLER`. An authenticated one is `METHOD TARGET, REQUEST
/// => STATUS RESPONSE, COMMAND, HANDLER`.
macro_rules! route {
    ($method:ident $target:literal, $response:expr, $handler:path) => {
        route!(@ $method, $target, Empty, 200, $response, Handler::Public(|call| Box::pin($handler(call))))
    };
    ($method:ident $target:literal, $request:expr => $status:literal $response:expr, $command:literal, $handler:path) => {
        route!(@ $method, $target, $request, $status, $response, Handler::Authenticated($command, |call| {
            Box::pin(async move { $handler(&call).await.map(|output| json!(output)) })
        }))
    };
    (@ $method:ident, $target:expr, $request:expr, $status:expr, $response:expr, $handler:expr) => {
        Route { method: stringify!($method), target: $target, request: $request, status: $status, response: $response, handler: $handler }
    };
}

#[rustfmt::skip]
pub(super) static ROUTES: [Route; 71] = [
    route!(GET "users?search&propertyKey&propertyValue", Empty => 200 Of(&USERS), "user.list", users::list),
    route!(POST "users", Of(&USER) => 201 Empty, "user.add", users::create),
    route!(GET "users/{username}", Empty => 200 Of(&USER), "user.show", users::show),
    route!(PUT "users/{username}", Of(&USER) => 200 Empty, "user.update", users::update),
    route!(DELETE "users/{username}", Empty => 200 Empty, "user.remove", users::delete),
    route!(POST "lockouts/{username}", Empty => 201 Empty, "user.lock", users::lock),
    route!(DELETE "lockouts/{username}", Empty => 200 Empty, "user.unlock", users::unlock),

    route!(GET "users/{username}/roster", Empty => 200 Of(&ROSTER), "user.roster", rosters::list),
    route!(POST "users/{username}/roster", Of(&ROSTER_ITEM) => 201 Empty, "user.set-contact", rosters::add),
    route!(PUT "users/{username}/roster/{rosterJid}", Of(&ROSTER_ITEM) => 200 Empty, "user.set-contact", rosters::update),
    route!(DELETE "users/{username}/roster/{rosterJid}", Empty => 200 Empty, "user.remove-contact", rosters::delete),

    route!(GET "users/{username}/vcard", Empty => 200 Xml, "user.vcard", vcards::show),
    route!(PUT "users/{username}/vcard", Xml => 200 Empty, "user.set-vcard", vcards::replace),
    route!(DELETE "users/{username}/vcard", Empty => 200 Empty, "user.set-vcard", vcards::delete),

    route!(GET "users/{username}/groups", Empty => 200 Of(&GROUP_NAMES), "user.groups", memberships::list),
    route!(POST "users/{username}/groups", Of(&GROUP_NAMES) => 201 Empty, "group.add", memberships::add),
    route!(DELETE "users/{username}/groups", Of(&GROUP_NAMES) => 200 Empty, "group.remove", memberships::remove),
    route!(POST "users/{username}/groups/{groupName}", Empty => 201 Empty, "group.add", memberships::add),
    route!(DELETE "users/{username}/groups/{groupName}", Empty => 200 Empty, "group.remove", memberships::remove),

    route!(GET "groups", Empty => 200 Of(&GROUPS), "group.list", groups::list),
    route!(POST "groups", Of(&GROUP) => 201 Empty, "group.create", groups::create),
    route!(GET "groups/{groupName}", Empty => 200 Of(&GROUP), "group.get", groups::show),
    route!(PUT "groups/{groupName}", Of(&GROUP) => 200 Empty, "group.update", groups::update),
    route!(DELETE "groups/{groupName}", Empty => 200 Empty, "group.delete", groups::delete),

    route!(GET "chatservices", Empty => 200 Of(&SERVICES), "setting.list", services::list),
    route!(POST "chatservices", Of(&SERVICE) => 201 Empty, "setting.set", services::create),

    route!(GET "chatrooms?type&search&expandGroups", Empty => 200 Of(&ROOMS), "room.list", rooms::list),
    route!(POST "chatrooms?sendInvitations", Of(&ROOM) => 201 Empty, "room.create", rooms::create),
    route!(POST "chatrooms/bulk?sendInvitations", Of(&ROOMS) => 200 Of(&RESULTS), "room.create", rooms::create_many),
    route!(GET "chatrooms/{roomName}?expandGroups", Empty => 200 Of(&ROOM), "room.get", rooms::show),
    route!(PUT "chatrooms/{roomName}?sendInvitations", Of(&ROOM) => 200 Empty, "room.update", rooms::update),
    route!(DELETE "chatrooms/{roomName}", Empty => 200 Empty, "room.close", rooms::delete),
    route!(GET "chatrooms/{roomName}/participants", Empty => 200 Of(&PARTICIPANTS), "room.occupants", rooms::participants),
    route!(GET "chatrooms/{roomName}/occupants", Empty => 200 Of(&OCCUPANTS), "room.occupants", rooms::occupants),
    route!(GET "chatrooms/{roomName}/chathistory", Empty => 200 Of(&HISTORY), "room.history", rooms::history),
    route!(POST "chatrooms/{roomName}/invite", Of(&INVITATIONS) => 200 Empty, "room.invite", invitations::invite),
    route!(POST "chatrooms/{roomName}/invite/{jid}", Of(&INVITATION) => 200 Empty, "room.invite", invitations::invite),

    route!(GET "chatrooms/{roomName}/{affiliation}", Empty => 200 Affiliates, "room.affiliations", affiliations::list),
    route!(PUT "chatrooms/{roomName}/{affiliation}?sendInvitations", Affiliates => 201 Empty, "room.affiliation", affiliations::replace),
    route!(POST "chatrooms/{roomName}/{affiliation}?sendInvitations", Affiliates => 201 Empty, "room.affiliation", affiliations::add),
    route!(POST "chatrooms/{roomName}/{affiliation}/{jid}?sendInvitations", Empty => 201 Empty, "room.affiliation", affiliations::add),
    route!(DELETE "chatrooms/{roomName}/{affiliation}/{jid}", Empty => 200 Empty, "room.affiliation", affiliations::remove),
    route!(POST "chatrooms/{roomName}/{affiliation}/group/{groupname}?sendInvitations", Empty => 201 Empty, "room.affiliation", affiliations::add),
    route!(DELETE "chatrooms/{roomName}/{affiliation}/group/{groupname}", Empty => 200 Empty, "room.affiliation", affiliations::remove),

    route!(GET "sessions", Empty => 200 Of(&SESSIONS), "session.list", sessions::list),
    route!(GET "sessions/{username}", Empty => 200 Of(&SESSIONS), "session.list", sessions::list_of_user),
    route!(DELETE "sessions/{username}", Empty => 200 Empty, "session.close", sessions::close),
    route!(GET "system/statistics/sessions", Empty => 200 Of(&SESSION_COUNT), "session.count", sessions::count),
    route!(POST "messages/users", Of(&MESSAGE) => 201 Empty, "message.broadcast", sessions::broadcast),
    route!(GET "archive/messages/unread/{jid}", Empty => 200 Of(&UNREAD_COUNT), "user.show", sessions::count_unread),

    route!(GET "system/properties", Empty => 200 Of(&PROPERTIES), "property.list", properties::list),
    route!(POST "system/properties", Of(&PROPERTY) => 201 Empty, "property.set", properties::set),
    route!(GET "system/properties/{propertyKey}", Empty => 200 Of(&PROPERTY), "property.list", properties::show),
    route!(PUT "system/properties/{propertyKey}", Of(&PROPERTY) => 200 Empty, "property.set", properties::update),
    route!(DELETE "system/properties/{propertyKey}", Empty => 200 Empty, "property.remove", properties::delete),

    route!(GET "logs/security?username&offset&limit&startTime&endTime", Empty => 200 Of(&LOGS), "audit.list", security_log::list),
    route!(GET "clustering/status", Empty => 200 Of(&CLUSTERING), "cluster.routers", cluster::status),
    route!(GET "clustering/nodes", Empty => 200 Of(&NODES), "cluster.routers", cluster::list_nodes),
    route!(GET "clustering/nodes/{nodeId}", Empty => 200 Of(&NODE), "cluster.routers", cluster::show_node),

    route!(GET "system/liveness", Empty, cluster::liveness),
    route!(GET "system/liveness/deadlock", Empty, cluster::liveness),
    route!(GET "system/liveness/properties", Empty, cluster::liveness),
    route!(GET "system/readiness", Empty, cluster::router_readiness),
    route!(GET "system/readiness/server", Empty, cluster::router_readiness),
    route!(GET "system/readiness/cluster", Empty, cluster::router_readiness),
    route!(GET "system/readiness/plugins", Empty, cluster::plugin_readiness),
    route!(GET "system/readiness/connections?connectionType&encrypted", Empty, cluster::connection_readiness),

    route!(GET "userservice?type&secret&username&password&name&email&groups&item_jid&subscription", Xml, userservice::handle),
    route!(POST "userservice?type&secret&username&password&name&email&groups&item_jid&subscription", Xml, userservice::handle),
    route!(GET "openapi.json", Empty, openapi::as_json),
    route!(GET "openapi.yaml", Empty, openapi::as_yaml),
];

/// The name of the parameter, if a segment of a route's path is one.
pub(super) fn parameter_name(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}

impl Route {
    pub(super) fn path(&self) -> &'static str {
        self.target.split('?').next().unwrap_or_default()
    }

    pub(super) fn query_parameters(&self) -> impl Iterator<Item = &'static str> {
        // Every route for rooms also takes `servicename`, which the table leaves out.
        let implied = self.target.starts_with("chatrooms").then_some("servicename");
        let listed = self.target.split(['?', '&']).skip(1);
        listed.chain(implied)
    }

    /// The path's parameters, if the segments match it.
    pub(super) fn match_path(&self, segments: &[String]) -> Option<Vec<(&'static str, String)>> {
        let mut patterns = self.path().split('/');
        let mut parameters = Vec::new();
        for segment in segments {
            let pattern = patterns.next()?;
            match parameter_name(pattern) {
                // This parameter matches only the name of a list, such as `owners`.
                Some("affiliation") if Affiliates.entity(segment).is_none() => return None,
                Some(name) if !segment.is_empty() => parameters.push((name, segment.clone())),
                _ if pattern == segment => {}
                _ => return None,
            }
        }
        patterns.next().is_none().then_some(parameters)
    }
}

impl Body {
    /// The body's shape, if it has one. `affiliation` is the path parameter that chooses among the lists of affiliates.
    pub(super) fn entity(&self, affiliation: &str) -> Option<&'static Entity> {
        match self {
            Of(entity) => Some(*entity),
            Affiliates => AFFILIATION_LISTS.iter().find(|Entity(name, _)| *name == affiliation),
            Empty | Xml => None,
        }
    }
}
