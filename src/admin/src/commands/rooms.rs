//! Rooms, managed with the requests of XEP-0045.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::muc::owner::{Destroy, Query};
use vesta_xmpp::payload::muc::{Affiliation, Item, Role, admin};
use vesta_xmpp::{Element, ns};

use super::forms::{self, Setting};
use crate::access::Role::{Operator, Viewer};
use crate::error::{ErrorKind, Result, invalid, missing, optional};
use crate::registry::{Call, Registry};
use crate::types::{Address, Domain, Done, Page, Paging, Prose, Room, Time, done};

const PREFIX: &str = "muc#roomconfig_";

pub(super) fn register(registry: &mut Registry) {
    registry.add("room.list", "GET /rooms", Viewer, "Rooms", list);
    registry.add("room.create", "POST /rooms", Operator, "Create room. The room is persistent.", create);
    registry.add("room.show", "GET /rooms/{room}/settings", Viewer, "Settings", show);
    registry.add("room.configure", "PATCH /rooms/{room}/settings", Operator, "Configure room", configure);
    registry.add("room.set", "PUT /rooms/{room}/settings/{name}", Operator, "Change", set);
    registry.add("room.subject", "GET /rooms/{room}/subject", Viewer, "Subject", subject);
    registry.add("room.set-subject", "PUT /rooms/{room}/subject", Operator, "Set subject", set_subject);
    registry.add("room.occupants", "GET /rooms/{room}/occupants", Viewer, "Occupants", occupants);
    registry.add(
        "room.kick",
        "DELETE /rooms/{room}/occupants/{nick}",
        Operator,
        "Kick. The occupant can join again.",
        kick,
    );
    registry.add("room.affiliations", "GET /rooms/{room}/affiliations", Viewer, "Affiliations", affiliations);
    registry.add("room.affiliation", "PUT /rooms/{room}/affiliations/{member}", Operator, "Set affiliation", affiliate);
    registry.add("room.close", "DELETE /rooms/{room}", Operator, "Destroy room. Its archive is deleted too.", close);
}

#[derive(Deserialize, JsonSchema)]
struct List {
    /// The domain, or that of its room service.
    domain: Domain,
    /// The beginning of the room's address.
    search: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Row {
    #[schemars(extend("format" = "room"))]
    room: String,
    title: String,
    public: bool,
    members_only: bool,
    persistent: bool,
    created: Time,
}

async fn list(call: Call, List { domain, search, paging }: List) -> Result<Page<Row>> {
    call.service("muc", domain.as_str())?;
    let ((from, to), mut rows, mut rooms) = (paging.range(search.as_deref()), Vec::new(), Vec::new());
    for service in call.room_services(domain.as_str())? {
        rows.extend(call.store.values_at(service.as_str(), "room", from.as_str()..to.as_str(), paging.fetch()).await?);
    }
    for row in rows {
        let form = Element::parse(&row.value).ok().and_then(|room| Form::parse(room.child(ns::DATA_FORMS, "x")?).ok());
        let value = |name| form.as_ref().and_then(|form| form.value(&format!("{PREFIX}{name}"))).unwrap_or_default();
        let [public, members_only, persistent] =
            ["publicroom", "membersonly", "persistentroom"].map(|name| matches!(value(name), "1" | "true"));
        let (room, created) = (row.account, Time(row.created_at));
        rooms.push(Row { room, title: value("roomname").into(), public, members_only, persistent, created });
    }
    Ok(paging.select(rooms, |row| row.room.clone()))
}

async fn ask(call: &Call, room: &Room, is_set: bool, request: Element) -> Result<Element> {
    call.check_room(room)?;
    optional(call.ask(room, is_set, request).await)?.ok_or_else(|| missing(format!("room {room}")))
}

async fn configuration(call: &Call, room: &Room) -> Result<Form> {
    match Query::parse(&ask(call, room, false, Query::Configure(None).to_element()).await?)? {
        Query::Configure(Some(form)) => Ok(form),
        _ => Err(missing(format!("configuration of {room}"))),
    }
}

#[derive(Deserialize, JsonSchema)]
struct OneRoom {
    /// The room, as name@rooms.domain.
    room: Room,
}

async fn show(call: Call, OneRoom { room }: OneRoom) -> Result<Page<Setting>> {
    Ok(forms::settings(&configuration(&call, &room).await?, PREFIX))
}

#[derive(Deserialize, JsonSchema)]
struct NewRoom {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The owners' addresses.
    owner: Vec<Address>,
    /// The room's title.
    title: Option<String>,
    /// Further settings, each as NAME=VALUE, such as membersonly=1.
    #[serde(default)]
    settings: Vec<String>,
}

async fn create(call: Call, NewRoom { room, owner, title, mut settings }: NewRoom) -> Result<Done> {
    if owner.is_empty() {
        return Err(invalid("a room needs an owner"));
    }
    if optional(configuration(&call, &room).await)?.is_some() {
        return Err(ErrorKind::Conflict.because(format!("{room} exists already")));
    }
    settings.retain(|setting| !setting.starts_with("persistentroom="));
    settings.extend(owner.iter().map(|owner| format!("roomowners={}", owner.bare_str())));
    settings.extend(title.map(|title| format!("roomname={title}")).into_iter().chain(["persistentroom=1".into()]));
    let form = forms::submit(ns::MUC_CONFIGURATION_FORM, PREFIX, &settings)?;
    ask(&call, &room, true, Query::Configure(Some(form)).to_element()).await?;
    done(format!("Created {room}."))
}

#[derive(Deserialize, JsonSchema)]
struct Settings {
    /// The room, as name@rooms.domain.
    room: Room,
    /// Each as NAME=VALUE, such as membersonly=1.
    settings: Vec<String>,
}

async fn configure(call: Call, Settings { room, settings }: Settings) -> Result<Done> {
    let form = forms::submit(ns::MUC_CONFIGURATION_FORM, PREFIX, &settings)?;
    forms::check_names(&form, &configuration(&call, &room).await?)?;
    ask(&call, &room, true, Query::Configure(Some(form)).to_element()).await?;
    done(format!("Configured {room}."))
}

#[derive(Deserialize, JsonSchema)]
struct OneSetting {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The setting's name.
    name: String,
    /// The new value. Several values are on separate lines.
    value: Option<Prose>,
}

async fn set(call: Call, OneSetting { room, name, value }: OneSetting) -> Result<Done> {
    configure(call, Settings { room, settings: forms::lines(&name, value.as_ref().map(|it| it.as_str())) }).await
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Subject {
    /// The text that occupants see when they join.
    subject: Option<String>,
}

async fn subject(call: Call, OneRoom { room }: OneRoom) -> Result<Subject> {
    let answer = ask(&call, &room, false, Element::new(admin_requests::NAMESPACE, "subject")).await?;
    Ok(Subject { subject: Some(answer.text()).filter(|text| !text.is_empty()) })
}

#[derive(Deserialize, JsonSchema)]
struct NewSubject {
    /// The room, as name@rooms.domain.
    room: Room,
    #[serde(flatten)]
    new: Subject,
}

async fn set_subject(call: Call, NewSubject { room, new }: NewSubject) -> Result<Done> {
    configuration(&call, &room).await?;
    ask(
        &call,
        &room,
        true,
        Element::new(admin_requests::NAMESPACE, "subject").with_text(new.subject.unwrap_or_default()),
    )
    .await?;
    done(format!("Set the subject of {room}."))
}

#[derive(Deserialize, JsonSchema)]
struct People {
    /// The room, as name@rooms.domain.
    room: Room,
    #[serde(flatten)]
    paging: Paging,
}

async fn people(call: &Call, room: &Room, lists: impl IntoIterator<Item = Item>) -> Result<Vec<Item>> {
    let mut items = Vec::new();
    for wanted in lists {
        let answer = ask(call, room, false, admin::Query { items: vec![wanted] }.to_element()).await?;
        items.extend(admin::Query::parse(&answer)?.items);
    }
    Ok(items)
}

#[derive(Serialize, JsonSchema)]
struct Occupant {
    nick: String,
    address: Option<Address>,
    role: &'static str,
    affiliation: &'static str,
}

async fn occupants(call: Call, People { room, paging }: People) -> Result<Page<Occupant>> {
    let lists =
        [Role::Moderator, Role::Participant, Role::Visitor].map(|role| Item { role: Some(role), ..Item::default() });
    let occupants = people(&call, &room, lists).await?.into_iter().map(|item| Occupant {
        nick: item.nick.unwrap_or_default(),
        address: item.jid.map(Address),
        role: item.role.map_or("none", Role::name),
        affiliation: item.affiliation.map_or("none", Affiliation::name),
    });
    Ok(paging.select(occupants, |it| it.nick.clone()))
}

#[derive(Serialize, JsonSchema)]
struct Affiliate {
    member: String,
    affiliation: &'static str,
    nick: Option<String>,
}

async fn affiliations(call: Call, People { room, paging }: People) -> Result<Page<Affiliate>> {
    let lists = [Affiliation::Owner, Affiliation::Admin, Affiliation::Member, Affiliation::Outcast];
    let lists = lists.map(|affiliation| Item { affiliation: Some(affiliation), ..Item::default() });
    let affiliates = people(&call, &room, lists).await?.into_iter().map(|item| Affiliate {
        member: item.jid.map(|jid| jid.to_string()).unwrap_or_default(),
        affiliation: item.affiliation.map_or("none", Affiliation::name),
        nick: item.nick,
    });
    Ok(paging.select(affiliates, |it| it.member.clone()))
}

#[derive(Deserialize, JsonSchema)]
struct NewAffiliation {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The user's address.
    member: Address,
    /// `outcast` bans the user.
    #[schemars(extend("enum" = ["member", "admin", "owner", "outcast", "none"]))]
    affiliation: String,
    /// The reason that the affected users see.
    reason: Option<String>,
}

async fn affiliate(call: Call, NewAffiliation { room, member, affiliation, reason }: NewAffiliation) -> Result<Done> {
    let to = Affiliation::from_name(&affiliation)
        .ok_or_else(|| invalid(format!("{affiliation:?} is not an affiliation")))?;
    let item = Item { affiliation: Some(to), jid: Some(member.to_bare().into()), reason, ..Item::default() };
    ask(&call, &room, true, admin::Query { items: vec![item] }.to_element()).await?;
    done(format!("The affiliation of {member} is now {affiliation}."))
}

#[derive(Deserialize, JsonSchema)]
struct Kick {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The occupant's nickname.
    nick: String,
    /// The reason that the occupants see.
    reason: Option<String>,
}

async fn kick(call: Call, Kick { room, nick, reason }: Kick) -> Result<Done> {
    configuration(&call, &room).await?;
    let item = Item { role: Some(Role::None), nick: Some(nick.clone()), reason, ..Item::default() };
    let kicked = optional(ask(&call, &room, true, admin::Query { items: vec![item] }.to_element()).await)?;
    kicked.ok_or_else(|| missing(format!("occupant {nick:?}")))?;
    done(format!("Kicked {nick:?}."))
}

#[derive(Deserialize, JsonSchema)]
struct Close {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The reason that the occupants see.
    reason: Option<String>,
    /// A room to point them to.
    alternate: Option<Room>,
}

async fn close(call: Call, Close { room, reason, alternate }: Close) -> Result<Done> {
    let destroy = Destroy { alternate: alternate.map(|room| room.0.into()), reason, password: None };
    ask(&call, &room, true, Query::Destroy(destroy).to_element()).await?;
    done(format!("Destroyed {room}."))
}
