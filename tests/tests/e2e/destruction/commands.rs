//! The commands that destroy messages, for every role and token scope, in the token's own domain and in another.
//!
//! The console, `vesta ctl`, gRPC, XEP-0133 and Openfire's API run these same commands.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use vesta_tests::deployment::DOMAIN;

use super::{Policy, Site, retract};
use crate::administration::ApiClient;

const TEXT: &str = "evidence";
const ROLES: [&str; 4] = ["viewer", "user-manager", "operator", "administrator"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// The status is 403, and the message stays.
    Forbidden,
    /// The status is 409, and the message stays.
    Conflict,
    /// The command succeeds, and an audited search still finds the text.
    Hidden,
    /// The command succeeds, and the text is gone or will expire.
    Destroyed,
}

/// Which tokens of a back end may run a command.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BackEnds {
    None,
    WithDeleteScope,
    All,
}

/// Where a command destroys the message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Chat,
    Room,
    /// The kept archive of a room that has ended.
    EndedRoom,
    /// A room, once its retention has passed.
    Retention,
}

struct Entrance {
    command: &'static str,
    /// The route and the body, in which the names of a `Fixture`'s values stand for them.
    route: &'static str,
    body: Value,
    target: Target,
    role: &'static str,
    back_ends: BackEnds,
    /// The outcome for a permitted caller under `Policy::Keep`.
    if_kept: Outcome,
}

fn entrances() -> Vec<Entrance> {
    use Outcome::{Conflict, Destroyed, Hidden};
    let in_chat = |command, route, body| Entrance {
        command,
        route,
        body,
        target: Target::Chat,
        role: "administrator",
        back_ends: BackEnds::WithDeleteScope,
        if_kept: Hidden,
    };
    let in_room = |command, route, body| Entrance { target: Target::Room, ..in_chat(command, route, body) };
    let for_operators = |entrance| Entrance { role: "operator", back_ends: BackEnds::None, ..entrance };
    let retention = |command, route, body| Entrance {
        target: Target::Retention,
        role: "operator",
        if_kept: Destroyed,
        ..in_room(command, route, body)
    };
    let in_ended_room = |entrance| Entrance { target: Target::EndedRoom, if_kept: Conflict, ..entrance };
    let none = || Value::Null;
    let remove_message =
        || for_operators(in_room("room.remove-message", "DELETE /rooms/ROOM/history/POST_ENTRY", none()));
    let clear_history = || for_operators(in_room("room.clear-history", "DELETE /rooms/ROOM/history", none()));
    let older_form =
        "<apply-to xmlns='urn:xmpp:fasten:0' id='CHAT_ID'><retract xmlns='urn:xmpp:message-retract:0'/></apply-to>";
    let send_as = |payload: &str| {
        in_chat("message.send-as", "POST /users/ANN/messages", json!({ "to": "BEN", "payload": payload }))
    };
    vec![
        send_as(&retract("CHAT_ID")),
        send_as(older_form),
        in_chat(
            "message.edit",
            "PUT /users/BEN/conversations/ANN/messages/CHAT_ID",
            json!({ "payload": retract("CHAT_ID") }),
        ),
        in_chat("message.delete", "DELETE /users/BEN/conversations/ANN/messages/CHAT_ID", none()),
        Entrance {
            back_ends: BackEnds::None,
            ..in_chat("archive.remove-message", "DELETE /users/BEN/messages/CHAT_ENTRY?reason=test", none())
        },
        Entrance {
            if_kept: Conflict,
            ..in_chat("user.delete-conversation", "DELETE /users/BEN/conversations/ANN", none())
        },
        Entrance {
            role: "user-manager",
            back_ends: BackEnds::All,
            if_kept: Conflict,
            ..in_chat("user.remove", "DELETE /users/BEN", none())
        },
        Entrance {
            back_ends: BackEnds::None,
            if_kept: Destroyed,
            ..in_chat("user.erase", "DELETE /users/ANN/personal-data", none())
        },
        in_room("room.send", "POST /rooms/ROOM/messages", json!({ "from": "ANN", "payload": retract("POST_ID") })),
        in_room("room.edit-message", "PUT /rooms/ROOM/messages/POST_ID", json!({ "payload": retract("POST_ID") })),
        in_room("room.delete-message", "DELETE /rooms/ROOM/messages/POST_ID", none()),
        remove_message(),
        in_ended_room(remove_message()),
        Entrance { if_kept: Conflict, ..clear_history() },
        in_ended_room(clear_history()),
        Entrance { role: "operator", back_ends: BackEnds::All, ..in_room("room.close", "DELETE /rooms/ROOM", none()) },
        retention("room.update", "PATCH /rooms/ROOM", json!({ "retention_days": 1 })),
        retention("room.put-group", "PUT /rooms/ROOM", json!({ "members": ["ANN"], "retention_days": 1 })),
        for_operators(retention(
            "room.configure",
            "PATCH /rooms/ROOM/settings",
            json!({ "settings": ["x-muc#roomconfig_retention_days=1"] }),
        )),
    ]
}

/// The other commands that delete something, or take a payload or a retention, by the reason why they have no row.
const WITHOUT_ROW: [(&str, &[&str]); 5] = [
    (
        "It deletes no archived message.",
        &[
            "ban.lift",
            "bookmark.delete",
            "certificate.remove",
            "cluster.decommission",
            "cluster.drain",
            "domain.resume",
            "domain.unisolate",
            "group.delete",
            "group.remove",
            "group.undelegate",
            "invite.revoke",
            "logo.remove",
            "plugin.remove",
            "property.remove",
            "pubsub.delete",
            "pubsub.purge",
            "push.remove-device",
            "registration.reject",
            "role.revoke",
            "room.kick",
            "room.remove-member",
            "room.unsubscribe",
            "rule.remove",
            "session.close",
            "setting.reset",
            "token.revoke",
            "totp.reset",
            "user.delete-file",
            "user.remove-contact",
            "user.remove-node",
            "user.revoke",
            "user.unlock",
            "webhook.remove",
        ],
    ),
    ("It refuses while accounts or rooms exist.", &["domain.remove", "room.remove-service"]),
    ("It sets the retention of new rooms, which have no messages.", &["room.create", "room.set-defaults"]),
    ("It calls `room.configure`.", &["room.set"]),
    ("It erases a whole domain. Only an administrator of all domains may run it.", &["domain.delete"]),
];

/// A token, and what it stands for.
struct Caller {
    grant: String,
    api: ApiClient,
    /// `None` for a back end.
    role: Option<&'static str>,
    has_delete_scope: bool,
    is_foreign: bool,
}

impl Caller {
    fn expected_outcome(&self, entrance: &Entrance, policy: Policy) -> Outcome {
        let rank = |role| ROLES.iter().position(|it| *it == role);
        let is_permitted = match (self.role, entrance.back_ends) {
            (Some(role), _) => rank(role) >= rank(entrance.role),
            (None, BackEnds::None) => false,
            (None, BackEnds::WithDeleteScope) => self.has_delete_scope,
            (None, BackEnds::All) => true,
        };
        if self.is_foreign || !is_permitted {
            Outcome::Forbidden
        } else if policy == Policy::Delete {
            Outcome::Destroyed
        } else if entrance.target == Target::Retention && self.role.is_none() {
            Outcome::Conflict
        } else {
            entrance.if_kept
        }
    }
}

/// The scopes that the API's commands name.
fn scopes(document: &Value) -> BTreeSet<&str> {
    operations(document).filter_map(|(_, operation)| operation["x-back-end-scope"].as_str()).collect()
}

/// Each operation of an OpenAPI document, with its method.
fn operations(document: &Value) -> impl Iterator<Item = (&String, &Value)> {
    document["paths"].as_object().expect("paths").values().flat_map(|it| it.as_object().expect("operations"))
}

async fn callers(site: &Site) -> Vec<Caller> {
    let document = site.api.get("/openapi.json").await;
    let mut grants = Vec::from_iter(ROLES.map(|role| (role.to_owned(), Some(role))));
    grants.push(("back-end".into(), None));
    grants.extend(scopes(&document).iter().map(|scope| (format!("back-end --scopes {scope}"), None)));
    let mut callers = Vec::new();
    for (grant, role) in grants {
        for domain in [DOMAIN, "other.example"] {
            let has_delete_scope = grant.ends_with("delete");
            let grant = format!("{grant} --domain {domain}");
            let api = ApiClient::new(&site.server.process, &site.server.endpoints, &grant).await;
            callers.push(Caller { grant, api, role, has_delete_scope, is_foreign: domain != DOMAIN });
        }
    }
    callers
}

/// A message from Ann to Ben, and one from Ann in a room.
struct Fixture {
    ben: String,
    room: String,
    /// The placeholders of routes and bodies, with their values.
    values: Vec<(&'static str, String)>,
}

impl Fixture {
    async fn create(site: &Site, number: usize, target: Target) -> Self {
        let [ann, ben] = ["ann", "ben"].map(|name| format!("{name}{number}@{DOMAIN}"));
        let room = format!("room{number}@rooms.{DOMAIN}");
        site.add_account(&ann).await;
        let id_of = |value: &Value| value["id"].as_str().expect("an id").to_owned();
        let mut values = vec![("ANN", ann.clone()), ("BEN", ben.clone()), ("ROOM", room.clone())];
        if target == Target::Chat {
            site.add_account(&ben).await;
            let message = json!({ "to": ben, "body": TEXT });
            let sent = site.api.request_ok(&format!("POST /users/{ann}/messages"), message).await;
            values.push(("CHAT_ID", id_of(&sent)));
            values.push(("CHAT_ENTRY", id_of(&site.search(&ben).await[0])));
        } else {
            site.api.request_ok(&format!("PUT /rooms/{room}"), json!({ "members": [ann] })).await;
            let message = json!({ "from": ann, "body": TEXT });
            let sent = site.api.request_ok(&format!("POST /rooms/{room}/messages"), message).await;
            values.push(("POST_ID", id_of(&sent)));
            values.push(("POST_ENTRY", id_of(&site.search(&room).await[0])));
        }
        if target == Target::EndedRoom {
            site.api.request_ok(&format!("PATCH /rooms/{room}"), json!({ "persistent": false })).await;
        }
        Self { ben, room, values }
    }

    fn fill_in(&self, template: &str) -> String {
        self.values.iter().fold(template.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    async fn is_intact(&self, site: &Site, target: Target) -> bool {
        match target {
            Target::Chat => site.has_text(&self.ben, TEXT).await,
            Target::Room | Target::EndedRoom => site.has_text(&self.room, TEXT).await,
            Target::Retention => site.api.get(&format!("/rooms/{}", self.room)).await["retention_days"] == 0,
        }
    }

    /// Runs a command. The error describes an outcome that no cell expects.
    async fn run(&self, site: &Site, caller: &Caller, entrance: &Entrance) -> Result<Outcome, String> {
        let body = serde_json::from_str(&self.fill_in(&entrance.body.to_string())).expect("JSON");
        let (status, answer) = caller.api.request(&self.fill_in(entrance.route), body).await;
        let is_intact = self.is_intact(site, entrance.target).await;
        match (status.as_u16(), is_intact) {
            (403, true) => Ok(Outcome::Forbidden),
            (409, true) => Ok(Outcome::Conflict),
            (200, true) => Ok(Outcome::Hidden),
            (200, false) => Ok(Outcome::Destroyed),
            _ => Err(format!("{status} {}, intact: {is_intact}", answer["code"])),
        }
    }
}

async fn check_all_cells(policy: Policy) {
    // An ended room needs a kept archive under either policy.
    let site = Site::start(&policy.settings().replace("temporary_rooms = 'delete'", "temporary_rooms = 'keep'")).await;
    let callers = callers(&site).await;
    let mut fixture_count = 0;
    let mut mismatches = Vec::new();
    for entrance in entrances() {
        let mut unchanged = None;
        for caller in &callers {
            fixture_count += 1;
            let fixture = match unchanged.take() {
                Some(fixture) => fixture,
                None => Fixture::create(&site, fixture_count, entrance.target).await,
            };
            let outcome = fixture.run(&site, caller, &entrance).await;
            if matches!(outcome, Ok(Outcome::Forbidden | Outcome::Conflict)) {
                unchanged = Some(fixture);
            }
            let expected = caller.expected_outcome(&entrance, policy);
            if outcome != Ok(expected) {
                mismatches.push(format!("{} by {}: {outcome:?}, not {expected:?}", entrance.route, caller.grant));
            }
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn only_permitted_callers_destroy_messages() {
    check_all_cells(Policy::Delete).await;
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn only_retention_and_erasure_destroy_kept_messages() {
    check_all_cells(Policy::Keep).await;
}

#[tokio::test]
async fn payload_that_only_clients_take_for_a_retraction_needs_the_scope_too() {
    let site = Site::start("").await;
    let fixture = Fixture::create(&site, 1, Target::Room).await;
    let api = ApiClient::new(&site.server.process, &site.server.endpoints, "back-end").await;
    for payload in [
        "<retract xmlns='urn&#58;xmpp:message-retract:1' id='a'/>",
        "<retracted xmlns='urn:xmpp:message-retract:1' id='a'/>",
        "<apply-to xmlns='urn:xmpp:fasten:0' id='a'><moderated xmlns='urn:xmpp:message-moderate:0'/></apply-to>",
    ] {
        let route = fixture.fill_in("POST /rooms/ROOM/messages");
        let (_, problem) = api.request(&route, json!({ "payload": payload })).await;
        assert_eq!([&problem["code"], &problem["field"]], ["token-scope-missing", "payload"], "{payload}");
    }
}

#[tokio::test]
async fn every_command_that_could_destroy_a_message_has_a_row() {
    let site = Site::start("").await;
    let document = site.api.get("/openapi.json").await;
    let mut known = BTreeSet::from_iter(entrances().iter().map(|it| it.command));
    known.extend(WITHOUT_ROW.iter().flat_map(|(_, commands)| *commands));
    let mut unknown = Vec::new();
    for (method, operation) in operations(&document) {
        let input = operation["requestBody"].to_string();
        let could_destroy = method == "delete" || input.contains("\"payload\"") || input.contains("\"retention_days\"");
        let command = operation["operationId"].as_str().expect("a name");
        if could_destroy && !known.contains(command) {
            unknown.push(command);
        }
    }
    assert!(unknown.is_empty(), "add these to `entrances` or `WITHOUT_ROW`: {unknown:?}");
}

#[tokio::test]
async fn commands_for_accounts_refuse_the_address_of_an_entity() {
    let site = Site::start("").await;
    let fixture = Fixture::create(&site, 1, Target::Room).await;
    let endpoints = &site.server.endpoints;

    for address in [fixture.room.clone(), format!("news@pubsub.{DOMAIN}")] {
        for command in ["user remove X", "user erase X", "user lock X", "user rename X other", "session close X"] {
            let command = command.replace('X', &address);
            let output = endpoints.run_ctl(&Vec::from_iter(command.split(' ')), "").await;
            assert_ne!(output.code, Some(0), "{command}");
            assert!(
                output.stderr.contains("account") && !output.stderr.contains("domain"),
                "{command}: {}",
                output.stderr
            );
        }
    }
    for address in [DOMAIN.to_owned(), format!("rooms.{DOMAIN}")] {
        for route in [format!("DELETE /users/{address}"), format!("DELETE /users/{address}/personal-data")] {
            assert!(site.api.request(&route, Value::Null).await.0.is_client_error(), "{route}");
        }
    }
    assert!(fixture.is_intact(&site, Target::Room).await);
}
