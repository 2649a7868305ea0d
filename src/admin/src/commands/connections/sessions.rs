//! Commands that list and close sessions, and send messages to users.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::people::{Named, with_names};
use vesta_modules::xep0092_version::AskClients;
use vesta_wire::levels;
use vesta_xmpp::{BareJid, Jid};

use crate::command_registry::Role::{Operator, UserManager, Viewer};
use crate::command_registry::{Call, Registry};
use crate::commands::common::{refuse_service_address, require_account};
use crate::commands::configuration::domains;
use crate::error::Result;
use crate::services::routers::requests::Request;
use crate::services::routers::session_query::{Count, Filter, SortOrder, SortedRow};
use crate::services::routers::session_row::Row;
use crate::types::{Account, Address, Domain, Done, Page, Paging, Prose};

/// How many times a command looks for the clients' answers to a version query.
const SOFTWARE_POLLS_FOR_LIST: u32 = 2;
const SOFTWARE_POLLS_FOR_SESSION: u32 = 4;

pub(crate) fn register(registry: &mut Registry) {
    registry.define("session.list", "GET /sessions", Viewer, "Sessions", list);
    registry.define("session.count", "GET /session-count", Viewer, "Count sessions", count_sessions);
    registry.define(
        "session.show",
        "GET /sessions/{session}",
        Viewer,
        "Session. Shows one session's details.",
        show_session,
    );
    registry
        .define(
            "session.close",
            "DELETE /sessions/{session}",
            UserManager,
            "Close. The client is disconnected, and may log in again.",
            close,
        )
        .allow_without_database();
    registry
        .define(
            "message.send",
            "POST /messages",
            UserManager,
            "Send message. It comes from the user's domain, and waits if the user is offline.",
            send_message,
        )
        .describe_group("Send messages and announcements to users");
    registry.define(
        "message.broadcast",
        "POST /broadcasts",
        Operator,
        "Broadcast. Sends a message to everyone who is online.",
        broadcast,
    );
    registry.define(
        "message.motd",
        "PUT /domains/{domain}/motd",
        Operator,
        "Message of the day. Each user gets it once, when they next come online.",
        set_motd,
    );
    registry.define(
        "message.welcome",
        "PUT /domains/{domain}/welcome",
        Operator,
        "Welcome message. Users get it when they first come online.",
        set_welcome_message,
    );
}

#[derive(Deserialize, JsonSchema)]
struct ListSessions {
    #[serde(flatten)]
    filter: Filter,
    #[serde(flatten)]
    order: SortOrder,
    #[serde(flatten)]
    paging: Paging,
    /// Asks the page's clients for their name and version, which the JSON output has in `software`.
    #[serde(default)]
    ask_clients: bool,
}

/// Refuses a query that routers of an earlier release would answer wrongly, because they ignore the newer filters and
/// the order.
fn check_supported(call: &Call, filter: &Filter, order: SortOrder) -> Result<()> {
    if call.router.feature_level() >= levels::SESSION_QUERIES || (filter.is_basic() && order == SortOrder::default()) {
        return Ok(());
    }
    Err(failure!(
        Conflict,
        "session-query-needs-upgrade",
        "this search, filter or order works once all routers are upgraded"
    ))
}

/// Merges one page of sessions from each router into a single page.
async fn list(
    call: Call,
    ListSessions { filter, order, paging, ask_clients }: ListSessions,
) -> Result<Page<Named<Row>>> {
    check_supported(&call, &filter, order)?;
    let from = paging.start_key().into();
    let limit = paging.fetch_limit() as usize;
    let pages =
        call.query_all_routers::<Vec<SortedRow>>(Request::Sessions { filter: filter.clone(), order, from, limit });
    let (pages, count) = tokio::try_join!(pages, count_in_cluster(&call, filter))?;
    let mut rows = Vec::from_iter(pages.into_iter().flatten());
    rows.sort_by_cached_key(SortedRow::cursor);
    if order.descending {
        rows.reverse();
    }
    let Page { items, next, .. } = paging.build_page(rows, SortedRow::cursor);
    let mut rows = Vec::from_iter(items.into_iter().map(|it| it.row));
    if ask_clients {
        add_software(&call, &mut rows, SOFTWARE_POLLS_FOR_LIST).await?;
    }
    Ok(Page { items: with_names(&call.to_module_call(), rows).await, next, total: Some(count.sessions) })
}

pub(crate) async fn count_in_cluster(call: &Call, filter: Filter) -> Result<Count> {
    let counts = call.query_all_routers::<Count>(Request::CountSessions(filter)).await?;
    Ok(Count { sessions: counts.iter().map(|it| it.sessions).sum(), users: counts.iter().map(|it| it.users).sum() })
}

async fn count_sessions(call: Call, filter: Filter) -> Result<Count> {
    check_supported(&call, &filter, SortOrder::default())?;
    count_in_cluster(&call, filter).await
}

#[derive(Deserialize, JsonSchema)]
struct OneSession {
    /// The session, as user@domain/resource. `session close` also takes user@domain, for all of the account's sessions.
    session: Address,
}

#[derive(Serialize, JsonSchema)]
#[schemars(transform = print_software)]
struct Details {
    #[serde(flatten)]
    row: Row,
}

/// Makes `vesta ctl` print the field `software`, which a list of sessions omits.
fn print_software(schema: &mut schemars::Schema) {
    if let Some(column) = schema.pointer_mut("/properties/software/x-column") {
        *column = true.into();
    }
}

async fn show_session(call: Call, OneSession { session }: OneSession) -> Result<Details> {
    let found = find_session(&call, session.as_str()).await?;
    let mut row = found.ok_or_else(|| not_found!("session-not-found", "there is no session {session}", session))?;
    add_software(&call, std::slice::from_mut(&mut row), SOFTWARE_POLLS_FOR_SESSION).await?;
    Ok(Details { row })
}

fn account_of(session: &str) -> Option<BareJid> {
    Jid::from_prepared(session).ok().map(|it| it.to_bare())
}

async fn find_session(call: &Call, session: &str) -> Result<Option<Row>> {
    let filter = Filter { account: account_of(session).map(Account), ..Filter::default() };
    // In the default order, a page that begins at the session's address has that session first, if it exists.
    let request = Request::Sessions { filter, order: SortOrder::default(), from: session.into(), limit: 1 };
    Ok(call.query_all_routers::<Vec<Row>>(request).await?.into_iter().flatten().find(|row| row.session == session))
}

/// Fills in the rows' `software`. It asks the clients for their name and version (XEP-0092). An answer is stored with
/// its session, so this then reads the sessions again up to `polls` times, with growing pauses.
async fn add_software(call: &Call, rows: &mut [Row], polls: u32) -> Result<()> {
    const FIRST_PAUSE: Duration = Duration::from_millis(80);
    let asked = ask_for_software(call, rows).await;
    for poll in 0..polls {
        let waiting = Vec::from_iter(rows.iter_mut().filter(|it| it.software.is_none() && asked.contains(&it.session)));
        if !waiting.is_empty() {
            tokio::time::sleep(FIRST_PAUSE * 2u32.pow(poll)).await;
        }
        for row in waiting {
            row.software = find_session(call, &row.session).await?.and_then(|it| it.software);
        }
    }
    Ok(())
}

/// Sends a version query to the clients of each account that has a row without software. Returns the sessions that were
/// asked.
async fn ask_for_software(call: &Call, rows: &[Row]) -> BTreeSet<String> {
    let accounts =
        BTreeSet::from_iter(rows.iter().filter(|it| it.software.is_none()).filter_map(|it| account_of(&it.session)));
    let module_call = call.to_module_call();
    let requests = Vec::from_iter(accounts.iter().map(|it| module_call.send_json(it, AskClients)));
    let mut asked = BTreeSet::new();
    for answer in join_all(requests).await {
        match answer {
            Ok(sessions) => asked.extend(sessions),
            // The module may be disabled, or the account's router may not be upgraded yet.
            Err(error) => tracing::debug!(%error, "cannot ask for a client's version"),
        }
    }
    asked
}

async fn close(call: Call, OneSession { session }: OneSession) -> Result<Done> {
    refuse_service_address(&call, &session.to_bare())?;
    call.close_sessions(&session.to_bare(), session.resource()).await?;
    done!("session-closed", "Closed {session}.", session)
}

#[derive(Deserialize, JsonSchema)]
struct Message {
    /// The account, or one of its sessions.
    to: Address,
    /// The text of the message.
    body: Prose,
}

async fn send_message(call: Call, Message { to, body }: Message) -> Result<Done> {
    require_account(&call, &Account(to.to_bare())).await.map_err(|error| error.at("to"))?;
    call.announce(to.domain(), &body, &[to.to_string()]).await?;
    done!("message-sent", "Sent the message to {to}.", to)
}

#[derive(Deserialize, JsonSchema)]
struct Broadcast {
    /// The text of the message.
    body: Prose,
    /// Only to this domain's users.
    domain: Option<Domain>,
}

async fn broadcast(call: Call, Broadcast { body, domain }: Broadcast) -> Result<Done> {
    if let Some(domain) = &domain {
        call.require_host(domain.as_str())?;
    }
    let counts = call
        .query_all_routers::<usize>(Request::Broadcast { domain: domain.map(|it| it.to_string()), body: body.0 })
        .await?;
    done!("broadcast-sent", "Sent the message to {count} sessions.", count = counts.iter().sum::<usize>())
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
    match body {
        Some(_) => done!("announcement-saved", "Saved the message."),
        None => done!("announcement-removed", "Removed the message."),
    }
}

async fn set_motd(call: Call, announcement: Announcement) -> Result<Done> {
    save_announcement(&call, "modules.announcements.motd", announcement).await
}

async fn set_welcome_message(call: Call, announcement: Announcement) -> Result<Done> {
    save_announcement(&call, "modules.announcements.welcome", announcement).await
}
