//! Commands that list and close sessions, and send messages to users.

use std::collections::{BTreeMap, HashSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Session;
use vesta_engine::login::SessionLogin;
use vesta_router::views::SessionView;
use vesta_wire::administration::AccountAction;
use vesta_xmpp::{Element, ns};

use super::{domains, users};
use crate::Admin;
use crate::access::Role::{Operator, UserManager, Viewer};
use crate::error::{Result, not_found_error};
use crate::peers::Request;
use crate::registry::{Call, Registry};
use crate::types::{Account, Address, Domain, Done, Page, Paging, Prose, Time, done_response};

pub(super) fn register(registry: &mut Registry) {
    registry.add("session.list", "GET /sessions", Viewer, "Sessions", list);
    registry.add("session.count", "GET /session-count", Viewer, "Count sessions", count_sessions);
    registry.add(
        "session.show",
        "GET /sessions/{session}",
        Viewer,
        "Session. Shows one session's details.",
        show_session,
    );
    registry.add(
        "session.close",
        "DELETE /sessions/{session}",
        UserManager,
        "Close. The client is disconnected, and may log in again.",
        close,
    );
    registry.add(
        "message.send",
        "POST /messages",
        UserManager,
        "Send message. It comes from the user's domain, and waits if the user is offline.",
        send_message,
    );
    registry.add(
        "message.broadcast",
        "POST /broadcasts",
        Operator,
        "Broadcast. Sends a message to everyone who is online.",
        broadcast,
    );
    registry.add(
        "message.motd",
        "PUT /domains/{domain}/motd",
        Operator,
        "Message of the day. Each user gets it once, when they next come online.",
        set_motd,
    );
    registry.add(
        "message.welcome",
        "PUT /domains/{domain}/welcome",
        Operator,
        "Welcome message. Users get it when they first come online.",
        set_welcome_message,
    );
}

#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Filter {
    /// Only this domain's sessions.
    pub(super) domain: Option<Domain>,
    /// Only this account's sessions.
    pub(super) account: Option<Account>,
    /// Only sessions whose address starts with this text.
    pub(super) search: Option<String>,
    /// Only sessions that are away, or only those that are not.
    pub(super) away: Option<bool>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Row {
    #[schemars(extend("format" = "session"))]
    session: String,
    /// `online`, `chat`, `away`, `xa`, `dnd`, `unavailable`, or `detached` while it awaits resumption.
    presence: String,
    status_text: String,
    client: String,
    manager: String,
    since: Time,
    /// The SASL mechanism of its current stream.
    mechanism: String,
    /// Empty without TLS, over BOSH, and behind a proxy that terminates TLS.
    key_exchange: String,
    tls_version: String,
    priority: Option<i8>,
    shard: u32,
    resumable: bool,
    /// The client's IP address.
    #[schemars(extend("x-column" = false))]
    ip_address: Option<String>,
    /// When it sent its current presence.
    #[schemars(extend("x-column" = false))]
    presence_since: Option<Time>,
}

/// The client's address, which follows the four fields of [`SessionLogin`]. A connection manager of an earlier release sends none.
fn ip_address(session: &Session) -> Option<String> {
    let login = std::str::from_utf8(session.slots.get(vesta_engine::Slot::LOGIN)?).ok()?;
    login.split(' ').nth(4).map(str::to_owned)
}

fn presence_text(session: &Session, name: &str) -> Option<String> {
    session.available.as_ref()?.stanza.to_element().ok()?.child(ns::CLIENT, name).map(Element::text)
}

impl Filter {
    fn for_each_match(&self, admin: &Admin, mut visit: impl FnMut(SessionView<'_>)) {
        let prefix = self.search.as_deref().unwrap_or_default().trim();
        let prefix = prefix
            .split_once('/')
            .map_or_else(|| prefix.to_lowercase(), |(bare, resource)| format!("{}/{resource}", bare.to_lowercase()));
        admin.router.visit_sessions(self.account.as_deref(), |view| {
            let (jid, is_away) =
                (&view.session.jid, || matches!(presence_text(view.session, "show").as_deref(), Some("away" | "xa")));
            if jid.as_str().starts_with(&prefix)
                && self.domain.as_ref().is_none_or(|domain| domain.as_str() == jid.domain())
                && self.away.is_none_or(|away| away == is_away())
            {
                visit(view);
            }
        });
    }
}

/// Returns this router's first `limit` matching sessions in JID order, starting at the JID `from`.
pub(crate) fn local_session_page(admin: &Admin, filter: &Filter, from: &str, limit: usize) -> Vec<Row> {
    let mut page = BTreeMap::new();
    filter.for_each_match(admin, |SessionView { session, manager, shard, is_resumable, is_detached }| {
        let jid = session.jid.as_str();
        if jid >= from
            && (page.len() < limit || page.last_key_value().is_some_and(|(last, _): (&String, _)| jid < last.as_str()))
        {
            page.insert(jid.to_owned(), (session.clone(), manager.to_owned(), shard.0, is_resumable, is_detached));
            if page.len() > limit {
                page.pop_last();
            }
        }
    });
    let row = |(jid, (session, manager, shard, resumable, is_detached)): (String, (Session, _, _, _, bool))| Row {
        session: jid,
        presence: match session.available {
            _ if is_detached => "detached".into(),
            None => "unavailable".into(),
            Some(_) => presence_text(&session, "show")
                .filter(|show| ["chat", "away", "xa", "dnd"].contains(&show.as_str()))
                .unwrap_or_else(|| "online".into()),
        },
        status_text: presence_text(&session, "status").unwrap_or_default().chars().take(500).collect(),
        client: crate::statistics::client_name(&session),
        manager,
        since: Time(session.bound_at.0),
        mechanism: SessionLogin::from_session(&session).mechanism.into(),
        key_exchange: SessionLogin::from_session(&session).key_exchange.into(),
        tls_version: SessionLogin::from_session(&session).tls.into(),
        priority: session.priority(),
        ip_address: ip_address(&session),
        presence_since: session.available.as_ref().map(|presence| Time(presence.since.0)),
        shard,
        resumable,
    };
    page.into_iter().map(row).collect()
}

#[derive(Deserialize, JsonSchema)]
struct ListSessions {
    #[serde(flatten)]
    filter: Filter,
    #[serde(flatten)]
    paging: Paging,
}

async fn list(call: Call, ListSessions { filter, paging }: ListSessions) -> Result<Page<Row>> {
    let request = Request::Sessions { filter, from: paging.start_key().into(), limit: paging.fetch_limit() as usize };
    Ok(paging.sort_and_page(call.query_all_routers::<Vec<Row>>(request).await?.into_iter().flatten(), |row| {
        row.session.clone()
    }))
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Count {
    pub(super) sessions: u64,
    /// Accounts with at least one of them.
    users: u64,
}

pub(crate) fn local_session_count(admin: &Admin, filter: &Filter) -> Count {
    let (mut sessions, mut users) = (0, HashSet::new());
    filter.for_each_match(admin, |view| {
        sessions += 1;
        users.insert(view.session.jid.to_bare());
    });
    Count { sessions, users: users.len() as u64 }
}

pub(super) async fn count_in_cluster(call: &Call, filter: Filter) -> Result<Count> {
    let counts = call.query_all_routers::<Count>(Request::CountSessions(filter)).await?;
    Ok(Count { sessions: counts.iter().map(|it| it.sessions).sum(), users: counts.iter().map(|it| it.users).sum() })
}

async fn count_sessions(call: Call, filter: Filter) -> Result<Count> {
    count_in_cluster(&call, filter).await
}

#[derive(Deserialize, JsonSchema)]
struct OneSession {
    /// The session, as user@domain/resource. `session close` also takes user@domain, for all of the account's sessions.
    session: Address,
}

async fn show_session(call: Call, OneSession { session }: OneSession) -> Result<Row> {
    let filter = Filter { account: Some(Account(session.to_bare())), ..Filter::default() };
    let rows =
        call.query_all_routers::<Vec<Row>>(Request::Sessions { filter, from: session.to_string(), limit: 1 }).await?;
    rows.into_iter()
        .flatten()
        .find(|row| row.session == session.as_str())
        .ok_or_else(|| not_found_error(format!("session {session}")))
}

async fn close(call: Call, OneSession { session }: OneSession) -> Result<Done> {
    call.run_account_action(
        &session.to_bare(),
        AccountAction::CloseSessions { resource: session.resource().map(str::to_owned) },
    )
    .await?;
    done_response(format!("Closed {session}."))
}

#[derive(Deserialize, JsonSchema)]
struct Message {
    /// The account, or one of its sessions.
    to: Address,
    /// The text of the message.
    body: Prose,
}

async fn send_message(call: Call, Message { to, body }: Message) -> Result<Done> {
    users::require_account(&call, &Account(to.to_bare())).await?;
    call.send_message(to.domain(), &body, &[to.to_string()]).await?;
    done_response(format!("Sent the message to {to}."))
}

#[derive(Deserialize, JsonSchema)]
struct Broadcast {
    /// The text of the message.
    body: Prose,
    /// Only to this domain's users.
    domain: Option<Domain>,
}

pub(crate) async fn broadcast_locally(admin: &Admin, domain: Option<String>, body: &str) -> Result<usize> {
    let mut by_host = BTreeMap::<String, Vec<String>>::new();
    admin.router.visit_sessions(None, |SessionView { session, .. }| {
        if session.available.is_some() && domain.as_ref().is_none_or(|domain| domain == session.jid.domain()) {
            by_host.entry(session.jid.domain().into()).or_default().push(session.jid.to_string());
        }
    });
    for (host, sessions) in &by_host {
        for batch in sessions.chunks(2_000) {
            admin.send_message(host, body, batch).await?;
        }
    }
    Ok(by_host.values().map(Vec::len).sum())
}

async fn broadcast(call: Call, Broadcast { body, domain }: Broadcast) -> Result<Done> {
    domain.iter().try_for_each(|domain| call.check_host(domain.as_str()))?;
    let counts = call
        .query_all_routers::<usize>(Request::Broadcast { domain: domain.map(|it| it.to_string()), body: body.0 })
        .await?;
    done_response(format!("Sent the message to {} sessions.", counts.iter().sum::<usize>()))
}

#[derive(Deserialize, JsonSchema)]
struct Announcement {
    /// The domain that the announcement is for.
    domain: Domain,
    /// The text. Without one, the message is removed.
    body: Option<Prose>,
}

async fn save_announcement(call: &Call, key: &str, Announcement { domain, body }: Announcement) -> Result<Done> {
    domains::change_setting(call, &Some(domain), key, body.as_ref().map(|body| body.as_str())).await?;
    done_response(if body.is_some() { "Saved the message." } else { "Removed the message." })
}

async fn set_motd(call: Call, announcement: Announcement) -> Result<Done> {
    save_announcement(&call, "modules.announcements.motd", announcement).await
}

async fn set_welcome_message(call: Call, announcement: Announcement) -> Result<Done> {
    save_announcement(&call, "modules.announcements.welcome", announcement).await
}
