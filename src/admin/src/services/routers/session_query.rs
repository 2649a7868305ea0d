//! Filters, counts and sorts the sessions of the shards that this router leads.
//!
//! Shards index their sessions by domain and JID. Any other order or condition reads all sessions that the domain, the
//! account and the prefix select: an index for it would make every replica parse each presence change.

use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Session;
use vesta_management::list::matches_words;
use vesta_router::views::SessionView;
use vesta_wire::ShardId;

use super::session_row::{self, Presence, Row, Security, Transport};
use crate::services::statistics::client_name;
use crate::state::Admin;
use crate::types::{Account, Domain, matches};

#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Filter {
    /// Only this domain's sessions.
    pub(crate) domain: Option<Domain>,
    /// Only this account's sessions.
    pub(crate) account: Option<Account>,
    /// Only sessions whose address starts with this text.
    pub(crate) search: Option<String>,
    /// Only sessions that are away, or only those that are not.
    pub(crate) away: Option<bool>,
    /// Searches in any part of the address, the user's full name, the IP address and the client's name.
    #[serde(default)]
    pub(crate) anywhere: bool,
    /// Only sessions with this presence.
    pub(crate) presence: Option<Presence>,
    /// Only sessions over this transport.
    pub(crate) transport: Option<Transport>,
    /// Only sessions with this encryption. `external` leaves it to HTTPS or a proxy.
    pub(crate) security: Option<Security>,
    /// Only sessions whose client's name contains this text.
    pub(crate) client: Option<String>,
    /// Only this connection manager's sessions.
    pub(crate) manager: Option<String>,
}

impl Filter {
    /// Whether the filter has only conditions that routers before protocol version 7 know. They ignore the others.
    pub(crate) fn is_basic(&self) -> bool {
        matches!(self, Self { presence: None, transport: None, security: None, client: None, manager: None, .. })
            && self.search_anywhere().is_none()
    }

    fn search_anywhere(&self) -> Option<&str> {
        self.search.as_deref().filter(|search| self.anywhere && !search.trim().is_empty())
    }

    /// The text that a session's JID must start with.
    fn prefix(&self) -> String {
        let prefix = if self.anywhere { None } else { self.search.as_deref() };
        let prefix = prefix.unwrap_or_default().trim();
        // Only the resource is case-sensitive.
        match prefix.split_once('/') {
            Some((bare, resource)) => format!("{}/{resource}", bare.to_lowercase()),
            None => prefix.to_lowercase(),
        }
    }

    /// Whether the filter has no condition other than the domain.
    fn selects_whole_domains(&self) -> bool {
        self.is_basic() && self.account.is_none() && self.away.is_none() && self.prefix().is_empty()
    }

    /// Checks the conditions that are cheap, because they need no presence stanza.
    fn matches_connection(&self, view: &SessionView<'_>) -> bool {
        self.domain.as_ref().is_none_or(|domain| domain.as_str() == view.session.jid.domain())
            && self.manager.as_ref().is_none_or(|manager| manager == view.manager)
            && self.transport.is_none_or(|it| Some(it) == session_row::transport(view.session))
            && self.security.is_none_or(|it| Some(it) == session_row::security(view.session))
    }

    /// Checks the conditions that may have to parse the session's presence stanza.
    fn matches_presence(&self, view: &SessionView<'_>, names: &BTreeMap<String, String>) -> bool {
        let session = view.session;
        let is_away = || matches!(session_row::presence_text(session, "show").as_deref(), Some("away" | "xa"));
        self.away.is_none_or(|away| away == is_away())
            && self.presence.is_none_or(|it| it == session_row::presence(view))
            && self.client.as_deref().is_none_or(|client| matches(Some(client), &client_name(session)))
            && self.matches_search(session, names)
    }

    /// Checks the search in all fields, if there is one. `names` maps accounts to their users' full names.
    fn matches_search(&self, session: &Session, names: &BTreeMap<String, String>) -> bool {
        let search = self.search_anywhere();
        matches(search, session.jid.as_str())
            || names.get(session.jid.bare_str()).is_some_and(|name| matches_words(search, name))
            || matches(search, session_row::ip_address(session).unwrap_or_default())
            || matches(search, &client_name(session))
    }

    /// Calls `visit` for the matching sessions from the cursor `from` on, and possibly for earlier ones. `visit`
    /// returns whether it needs sessions that are later in `order`.
    ///
    /// Slow conditions and orders run on copies, so that they hold neither a shard's lock nor the thread for long.
    async fn for_each_match(
        &self,
        admin: &Admin,
        order: SortOrder,
        from: &str,
        mut visit: impl FnMut(&SessionView<'_>) -> bool,
    ) {
        let prefix = self.prefix();
        let needs_presence = self.away.is_some() || self.presence.is_some() || self.client.is_some();
        let is_slow = !order.is_by_jid() || self.search_anywhere().is_some() || needs_presence;
        let mut copies = Vec::new();
        // Returns whether to go on. Sessions come in JID order, so the first one without the prefix ends the scan.
        let mut select = |view: SessionView<'_>| {
            let has_prefix = view.session.jid.as_str().starts_with(&prefix);
            if has_prefix && self.matches_connection(&view) {
                if !is_slow {
                    return visit(&view);
                }
                copies.push(SessionCopy::new(&view));
            }
            has_prefix
        };
        if self.account.is_some() {
            admin.router.visit_sessions(self.account.as_deref(), |view| _ = select(view));
        } else {
            let domain = self.domain.as_ref().map(|it| it.as_str());
            let start = order.first_jid(&prefix, from);
            admin.router.visit_sessions_from(domain, &start, order.descending, select);
        }
        self.visit_matching_copies(admin, copies, visit).await;
    }

    /// Checks the slow conditions, and visits every copy that meets them, whatever `visit` returns.
    async fn visit_matching_copies(
        &self,
        admin: &Admin,
        copies: Vec<SessionCopy>,
        mut visit: impl FnMut(&SessionView<'_>) -> bool,
    ) {
        let mut names = BTreeMap::new();
        if self.search_anywhere().is_some() {
            let accounts = copies.iter().map(|it| it.session.jid.bare_str()).collect();
            names = crate::services::user_index::names(admin, accounts).await;
        }
        for copy in copies {
            if self.matches_presence(&copy.view(), &names) {
                visit(&copy.view());
            }
            tokio::task::coop::consume_budget().await;
        }
    }
}

/// An owned [`SessionView`].
struct SessionCopy {
    session: Arc<Session>,
    manager: String,
    shard: ShardId,
    is_resumable: bool,
    is_detached: bool,
}

impl SessionCopy {
    fn new(&SessionView { session, manager, shard, is_resumable, is_detached }: &SessionView<'_>) -> Self {
        Self { session: session.clone(), manager: manager.into(), shard, is_resumable, is_detached }
    }

    fn view(&self) -> SessionView<'_> {
        let Self { shard, is_resumable, is_detached, .. } = *self;
        SessionView { session: &self.session, manager: &self.manager, shard, is_resumable, is_detached }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum SortField {
    Session,
    Presence,
    Client,
    IpAddress,
    Transport,
    Security,
    Manager,
    Since,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct SortOrder {
    /// The field to sort by.
    sort: Option<SortField>,
    /// Reverses the order.
    #[serde(default)]
    pub(crate) descending: bool,
}

impl SortOrder {
    fn is_by_jid(self) -> bool {
        matches!(self.sort, None | Some(SortField::Session))
    }

    /// Where to begin reading the JIDs with `prefix`, for the page at the cursor `from`.
    fn first_jid(self, prefix: &str, from: &str) -> String {
        // In any other order, the cursor is not a JID, so all JIDs with the prefix must be read.
        let from = if self.is_by_jid() { from } else { "" };
        let end = format!("{prefix}{}", char::MAX);
        if !self.descending {
            from.max(prefix).into()
        } else if from.is_empty() {
            end
        } else {
            end.min(from.into())
        }
    }

    /// A unique text that sorts like the field. `None` if that is the JID.
    fn key(self, view: &SessionView<'_>) -> Option<String> {
        let session = view.session;
        let value = match self.sort? {
            SortField::Session => return None,
            SortField::Presence => (session_row::presence(view) as u8).to_string(),
            SortField::Client => client_name(session).to_lowercase(),
            SortField::IpAddress => match session_row::ip_address(session).and_then(|it| it.parse().ok()) {
                Some(IpAddr::V4(address)) => format!("4{:08x}", address.to_bits()),
                Some(IpAddr::V6(address)) => format!("6{:032x}", address.to_bits()),
                None => String::new(),
            },
            SortField::Transport => format!("{:?}", session_row::transport(session)),
            SortField::Security => format!("{:?}", session_row::security(session)),
            SortField::Manager => view.manager.into(),
            SortField::Since => format!("{:016x}", session.bound_at.0),
        };
        // The value may be empty, and command input is trimmed. The `_` keeps the cursor from beginning with a space.
        Some(format!("_{value} {}", session.jid))
    }
}

/// A row with its position, by which the routers' pages are merged.
#[derive(Serialize, Deserialize)]
pub(crate) struct SortedRow {
    key: Option<String>,
    #[serde(flatten)]
    pub(crate) row: Row,
}

impl SortedRow {
    pub(crate) fn cursor(&self) -> String {
        self.key.as_ref().unwrap_or(&self.row.session).clone()
    }
}

/// Returns this router's first `limit` matching sessions, starting at the cursor `from`.
pub(crate) async fn local_session_page(
    admin: &Admin,
    filter: &Filter,
    order: SortOrder,
    from: &str,
    limit: usize,
) -> Vec<SortedRow> {
    let mut page = BTreeMap::<String, SessionCopy>::new();
    let precedes = |a: &str, b: &str| if order.descending { a > b } else { a < b };
    let visit = |view: &SessionView<'_>| {
        let key = order.key(view);
        let key = key.as_deref().unwrap_or(view.session.jid.as_str());
        if !from.is_empty() && precedes(key, from) {
            return true;
        }
        if page.len() >= limit {
            // The page is full, so this session gets in only by displacing the one that sorts last.
            let last = if order.descending { page.first_entry() } else { page.last_entry() };
            let Some(displaced) = last.filter(|last| precedes(key, last.key())) else { return false };
            displaced.remove();
        }
        page.insert(key.into(), SessionCopy::new(view));
        true
    };
    filter.for_each_match(admin, order, from, visit).await;
    page.into_iter().map(|(key, copy)| SortedRow { key: Some(key), row: Row::new(&copy.view()) }).collect()
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Count {
    pub(crate) sessions: u64,
    /// Accounts with at least one of them.
    pub(crate) users: u64,
}

pub(crate) async fn local_session_count(admin: &Admin, filter: &Filter) -> Count {
    if filter.selects_whole_domains() {
        let (sessions, users) = admin.router.session_and_account_counts(filter.domain.as_ref().map(|it| it.as_str()));
        return Count { sessions, users };
    }
    let mut sessions = 0;
    let mut users = HashSet::new();
    let visit = |view: &SessionView<'_>| {
        sessions += 1;
        users.insert(view.session.jid.to_bare());
        true
    };
    let no_cursor = "";
    filter.for_each_match(admin, SortOrder::default(), no_cursor, visit).await;
    Count { sessions, users: users.len() as u64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_begins_at_the_later_of_prefix_and_cursor() {
        let starts =
            |sort, descending| ["", "a", "bob", "c"].map(|from| SortOrder { sort, descending }.first_jid("b", from));
        assert_eq!(starts(None, false), ["b", "b", "bob", "c"]);
        assert_eq!(starts(None, true), ["b\u{10ffff}", "a", "bob", "b\u{10ffff}"]);
        assert_eq!(starts(Some(SortField::Since), false), ["b"; 4]);
    }
}
