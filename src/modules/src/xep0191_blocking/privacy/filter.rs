//! Filters an account's stanzas by its privacy lists (XEP-0016 §2.2). A session uses the list that it has chosen as its
//! *active* list, or else the account's *default* list. In a list, the first matching rule decides. The default list's
//! blocks (XEP-0191) hold whichever list is active.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use vesta_engine::hooks::{Context, Direction, FilterDecision, FilterScope, Rules};
use vesta_engine::host::RouteTable;
use vesta_engine::{DomainKind, Session};
use vesta_xmpp::payload::roster::{Item, Subscription};
use vesta_xmpp::{Envelope, IqType, Jid, PresenceType, StanzaType};

use super::{ACTIVE_LIST_SLOT, PrivacyLists, Rule, Target};
use crate::xep0163_pep::is_personal_event;
use crate::xep0191_blocking::{Traffic, decide, traffic_of};

/// The name of a session's active list. `None` if the session uses the default list.
pub(super) fn active_list(session: &Session) -> Option<&str> {
    str::from_utf8(session.slots.get(ACTIVE_LIST_SLOT)?).ok().filter(|it| !it.is_empty())
}

/// A list, indexed by address.
#[derive(Debug, Default)]
struct IndexedList {
    by_address: BTreeMap<Jid, Vec<Rule>>,
    /// The rules that name no address: those for a group, a subscription state or everyone.
    others: Vec<Rule>,
}

impl IndexedList {
    fn new<'a>(rules: impl IntoIterator<Item = &'a Rule>) -> Self {
        let mut list = Self::default();
        for rule in rules {
            let rules = match rule.address() {
                Some(address) => list.by_address.entry(address.clone()).or_default(),
                None => &mut list.others,
            };
            rules.push(rule.clone());
        }
        list
    }
}

/// Indexes a session's active list. `None` if the default list applies to the session.
fn list_of_session(lists: &PrivacyLists, session: &Session) -> Option<IndexedList> {
    let name = active_list(session)?;
    if lists.default.as_deref() == Some(name) {
        return None;
    }
    Some(IndexedList::new(lists.by_name.get(name)?))
}

/// The lists that an account and its sessions use.
#[derive(Debug)]
pub(crate) struct PrivacyRules {
    default: IndexedList,
    by_resource: BTreeMap<String, IndexedList>,
    routes: Arc<RouteTable>,
}

impl PrivacyRules {
    pub(crate) fn new(context: &Context<'_>, lists: &PrivacyLists) -> Self {
        // The context's own session comes first, so that the account's current sessions override it: it may have
        // ended, or may lack a change that this event has made.
        let sessions = context.session.cloned().into_iter().chain(context.sessions());
        let sessions = BTreeMap::from_iter(sessions.map(|it| (it.jid.resource().to_owned(), it)));
        let mut by_resource = BTreeMap::new();
        for (resource, session) in sessions {
            if let Some(list) = list_of_session(lists, &session) {
                by_resource.insert(resource, list);
            }
        }
        if !context.knows_sessions() {
            // Any list may be active, so each stands in for a session. Only its rules for single addresses count,
            // because a stored list that denies everybody says nothing about one sender.
            for (name, rules) in &lists.by_name {
                by_resource.insert(name.clone(), IndexedList::new(rules.iter().filter(|it| it.address().is_some())));
            }
        }
        Self { default: IndexedList::new(lists.default_rules()), by_resource, routes: context.routes.clone() }
    }

    fn lists(&self) -> impl Iterator<Item = &IndexedList> {
        self.by_resource.values().chain([&self.default])
    }

    /// Whether the lists deny a stanza, for the session in `scope` or else for the account.
    fn denies(&self, scope: Option<FilterScope<'_>>, direction: Direction, peer: &Jid, stanza: &Envelope) -> bool {
        let traffic = traffic_of(direction, stanza);
        let denying_rule = |list, traffic| self.first_match(list, scope, traffic, peer, stanza).filter(|it| !it.allows);

        if direction == Direction::Outbound && is_personal_event(stanza) {
            // An event belongs to no session. It is kept from those whom any list hides the user's presence from,
            // except by a rule that makes the user invisible to everyone.
            let hides_presence = |list| denying_rule(list, traffic).is_some_and(|it| it.target != Target::Everyone);
            return self.lists().any(hides_presence) || denying_rule(&self.default, Traffic::Other).is_some();
        }
        let by_default = denying_rule(&self.default, traffic);
        let Some(active) = scope.and_then(|it| self.by_resource.get(it.resource?)) else { return by_default.is_some() };
        let is_blocked = by_default.is_some_and(|rule| rule.blocked_address().is_some());
        is_blocked || denying_rule(active, traffic).is_some()
    }

    /// The first rule of a list that matches this kind of traffic with `peer`.
    fn first_match<'list>(
        &self,
        list: &'list IndexedList,
        scope: Option<FilterScope<'_>>,
        traffic: Traffic,
        peer: &Jid,
        stanza: &Envelope,
    ) -> Option<&'list Rule> {
        let contact = LazyCell::new(|| scope.map_or_else(|| Item::new(peer.clone()), |it| it.contact(peer)));

        // Some traffic is denied only by a rule that names the peer's address: presence to and from a local service,
        // a local service's IQ responses, and presence to an external full JID without a subscription, such as an
        // occupant JID in a remote room.
        let is_exempt = || match (self.routes.kind(peer.domain()), traffic) {
            (Some(DomainKind::Service), Traffic::PresenceIn | Traffic::PresenceOut) => true,
            (Some(DomainKind::Service), _) => matches!(stanza.kind, StanzaType::Iq(IqType::Result | IqType::Error)),
            (Some(DomainKind::Remote | DomainKind::Component), Traffic::PresenceOut) => {
                peer.is_full() && contact.subscription == Subscription::None
            }
            _ => false,
        };
        let matches = |rule: &&Rule| {
            rule.covers(traffic)
                && match &rule.target {
                    Target::Everyone | Target::Address(_) => true,
                    Target::Group(name) => contact.groups.contains(name),
                    Target::Subscription(state) => contact.subscription == *state,
                }
        };
        // The candidates are the first matching rule for each form of the address, and the first of the other rules.
        let named =
            [peer.as_str(), peer.bare_str(), peer.domain()].map(|it| list.by_address.get(it)?.iter().find(matches));
        let other = list.others.iter().find(matches).filter(|it| it.allows || !is_exempt());
        named.into_iter().flatten().chain(other).min_by_key(|rule| rule.order)
    }
}

impl Rules for PrivacyRules {
    fn check(&self, direction: Direction, peer: &Jid, stanza: &Envelope) -> FilterDecision {
        decide(direction, peer, stanza, |jid| self.denies(None, direction, jid, stanza))
    }

    fn check_in(&self, scope: FilterScope<'_>, direction: Direction, peer: &Jid, stanza: &Envelope) -> FilterDecision {
        match decide(direction, peer, stanza, |jid| self.denies(Some(scope), direction, jid, stanza)) {
            // Spark sends this to each blocked contact, and would take an error for the contact's presence.
            FilterDecision::Refuse(_) if stanza.kind == StanzaType::Presence(PresenceType::Unavailable) => {
                FilterDecision::Drop
            }
            decision => decision,
        }
    }

    fn uses_roster(&self) -> bool {
        // Rules for a group or a subscription state read the roster. So does the exemption in `first_match`, which any
        // denying rule without an address can reach.
        self.lists().flat_map(|it| &it.others).any(|it| !it.allows || it.target != Target::Everyone)
    }

    fn resources(&self) -> Vec<&str> {
        self.by_resource.keys().map(String::as_str).collect()
    }

    fn named_accounts(&self) -> Option<Vec<Jid>> {
        Some(self.lists().flat_map(|it| it.by_address.keys()).filter(|it| !it.is_full()).cloned().collect())
    }

    fn filtered_addresses(&self) -> Option<Vec<&str>> {
        let IndexedList { by_address, others } = &self.default;
        // A rule that denies messages without naming an address may apply to anybody.
        let denies_only_named_addresses = others.iter().all(|rule| rule.allows || !rule.covers(Traffic::Message));
        if denies_only_named_addresses { Some(by_address.keys().map(Jid::as_str).collect()) } else { None }
    }

    fn size_bytes(&self) -> usize {
        const ENTRY_BYTES: usize = 256;
        self.lists().map(|it| ENTRY_BYTES * (1 + it.by_address.len() + it.others.len())).sum()
    }
}
