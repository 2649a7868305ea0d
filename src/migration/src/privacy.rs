//! Converts between privacy lists (XEP-0016) and block lists.
//!
//! In a privacy list the first matching rule decides, and in a block list the most specific address. The import therefore evaluates the
//! rules for each address that they can tell apart, and stores the results that differ from those for the broader address.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::roster::Subscription;
use vesta_engine::shard_request::Scalar;
use vesta_modules::xep0191_blocking::{BlockList, Traffic};
use vesta_xmpp::{BareJid, Element, Jid};

use crate::xml::{self, SkipReason};
use crate::{Importer, Result};

pub(crate) const NS_PRIVACY: &str = "jabber:iq:privacy";
const KIND: &str = "privacy lists";

/// The parts of a roster item that rules refer to.
#[derive(Default)]
pub(crate) struct Contact {
    pub(crate) subscription: Subscription,
    pub(crate) groups: Vec<String>,
}

pub(crate) type Contacts = BTreeMap<BareJid, Contact>;

#[derive(PartialEq)]
enum Target {
    Everyone,
    Address(Jid),
    Group(String),
    Subscription(Subscription),
}

struct Rule {
    order: i64,
    target: Target,
    allows: bool,
    /// Empty for all traffic.
    traffic: Vec<Traffic>,
}

pub(crate) fn parse_subscription(name: &str) -> Result<Subscription, SkipReason> {
    let known = if name.is_empty() { Some(Subscription::None) } else { Subscription::from_text(Some(name)) };
    known.ok_or_else(|| format!("unknown subscription {name:?}"))
}

impl Rule {
    /// Also returns whether the whole rule was understood. If not, the rule is read in the way that allows least.
    fn parse(item: &Element) -> Result<(Self, bool), SkipReason> {
        let value = item.attribute("value").unwrap_or_default();
        let target = match item.attribute("type") {
            _ if item.name() != "item" => return Err("unknown element".into()),
            None if value.is_empty() => Target::Everyone,
            Some("jid") => Target::Address(xml::parse_jid(value)?),
            Some("group") => Target::Group(value.into()),
            Some("subscription") => Target::Subscription(parse_subscription(value)?),
            _ => return Err("the rule's type is missing or unknown".into()),
        };
        let allows = item.attribute("action") == Some("allow");
        let traffic: Option<Vec<_>> = item.children().map(|kind| Traffic::from_name(kind.name())).collect();
        if allows && traffic.is_none() {
            return Err("the rule allows an unknown kind of stanza".into());
        }
        let order = item.attribute("order").and_then(|it| it.trim().parse().ok());
        let is_understood =
            order.is_some() && traffic.is_some() && (allows || item.attribute("action") == Some("deny"));
        let order = order.unwrap_or(if allows { i64::MAX } else { i64::MIN });
        Ok((Self { order, target, allows, traffic: traffic.unwrap_or_default() }, is_understood))
    }

    fn address(&self) -> Option<&Jid> {
        if let Target::Address(jid) = &self.target { Some(jid) } else { None }
    }

    /// `peer` is `None` for an address that no rule names.
    fn matches(&self, peer: Option<&Jid>, contact: &Contact) -> bool {
        match &self.target {
            Target::Everyone => true,
            Target::Address(jid) => {
                peer.is_some_and(|it| [it.as_str(), it.bare_str(), it.domain()].contains(&jid.as_str()))
            }
            Target::Group(name) => contact.groups.contains(name),
            Target::Subscription(state) => contact.subscription == *state,
        }
    }
}

fn traffic_where(predicate: impl Fn(Traffic) -> bool) -> BTreeSet<Traffic> {
    Traffic::ALL.into_iter().filter(|kind| predicate(*kind)).collect()
}

/// The traffic that the sorted rules allow with a peer (§2.2).
fn evaluate(rules: &[Rule], peer: Option<&Jid>, contact: &Contact) -> BTreeSet<Traffic> {
    let matching = Vec::from_iter(rules.iter().filter(|rule| rule.matches(peer, contact)));
    traffic_where(|kind| {
        let first = matching.iter().find(|rule| rule.traffic.is_empty() || rule.traffic.contains(&kind));
        first.is_none_or(|rule| rule.allows)
    })
}

/// Sorts an address after the broader ones that match it.
fn specificity(address: &str) -> impl Ord + use<> {
    (address != BlockList::EVERYONE, address.contains('/'), address.contains('@'))
}

fn to_block_list(rules: &[Rule], account: &BareJid, contacts: &Contacts) -> BlockList {
    let stranger = Contact::default();
    let mut list = BlockList::default();
    let for_strangers = evaluate(rules, None, &stranger);
    if for_strangers.len() < Traffic::ALL.len() {
        list.insert(BlockList::EVERYONE, for_strangers);
    }
    let denied = BTreeSet::from_iter(rules.iter().filter(|rule| !rule.allows).filter_map(Rule::address));
    let mut peers = Vec::from_iter(rules.iter().filter_map(Rule::address).cloned());
    peers.extend(contacts.keys().cloned().map(Jid::from));
    peers.sort_by_key(|peer| specificity(peer.as_str()));
    for peer in &peers {
        let mut allowed = evaluate(rules, Some(peer), contacts.get(&peer.to_bare()).unwrap_or(&stranger));
        if peer.as_str() == peer.domain() {
            // An entry for a domain that is a contact, such as a gateway, also applies to the strangers there.
            allowed = &allowed & &evaluate(rules, Some(peer), &stranger);
        }
        let is_blocked_by_name = allowed.is_empty() && denied.contains(peer);
        if is_blocked_by_name || allowed != traffic_where(|kind| list.allows(peer.as_str(), kind)) {
            list.insert(peer.as_str(), allowed);
        }
    }
    // Shared groups update their members' rosters from this internal domain.
    let groups = format!("{}.{}", vesta_modules::groups::SUBDOMAIN, account.domain());
    if !list.allows(&groups, Traffic::Iq) {
        list.insert(&groups, Traffic::ALL.into());
    }
    list
}

/// Whether a `<list/>` has rules that depend on the roster.
pub(crate) fn needs_contacts(list: &Element) -> bool {
    list.children().any(|item| matches!(item.attribute("type"), Some("group" | "subscription")))
}

/// Imports the default privacy list as the block list, and reports any other list.
pub(crate) fn import(
    importer: &mut Importer,
    account: &BareJid,
    list: &Element,
    is_default: bool,
    contacts: &Contacts,
) -> Result<()> {
    let subject = format!("{account} {:?}", list.attribute("name").unwrap_or_default());
    let report = &mut importer.report;
    if !is_default {
        report.record_skipped(KIND, subject, "only the default list becomes the block list");
        return Ok(());
    }
    let mut rules = Vec::new();
    for item in list.children() {
        let subject = format!("{subject} {}", item.attribute("value").unwrap_or(item.name()));
        match Rule::parse(item) {
            Ok((rule, true)) => rules.push(rule),
            Ok((rule, false)) => {
                let reason = "a rule with an invalid order, action or kind of stanza is read in its strictest sense";
                report.record_changed(KIND, subject, reason);
                rules.push(rule);
            }
            Err(reason) => report.record_skipped("privacy rules", subject, reason),
        }
    }
    rules.sort_by_key(|rule| rule.order);
    let blocked = to_block_list(&rules, account, contacts);
    differences(list, &rules, &blocked).for_each(|reason| report.record_changed(KIND, &subject, reason));
    report.record_imported("blocked addresses", blocked.items().len());
    importer.add_changes(account, blocked.changes_from(&BlockList::default()))
}

/// The ways in which a user can notice the conversion.
fn differences(list: &Element, rules: &[Rule], blocked: &BlockList) -> impl Iterator<Item = &'static str> {
    let is_partial = |item: &String| Traffic::ALL.into_iter().any(|kind| blocked.allows(item, kind));
    let addresses = BTreeSet::from_iter(blocked.addresses());
    let differences = [
        (
            addresses.len() > blocked.items().len(),
            "allowed addresses are exceptions to the block list, which clients do not show; the user can still block them",
        ),
        (
            blocked.items().iter().any(is_partial),
            "clients show an address as blocked although only some kinds of stanza are; blocking it again blocks all",
        ),
        (
            blocked.items().contains(BlockList::EVERYONE),
            "the rule for all other addresses is the block list's item everyone-else.invalid, which also covers rooms and the upload service; the user can unblock that, or single addresses",
        ),
        (
            needs_contacts(list),
            "rules for groups and subscriptions apply to the imported contacts, and do not follow later changes of the roster",
        ),
        (
            rules.iter().filter_map(Rule::address).any(|jid| !addresses.contains(jid.as_str())),
            "rules without effect are dropped",
        ),
    ];
    differences.into_iter().filter_map(|(applies, reason)| applies.then_some(reason))
}

/// The block list as the default privacy list (XEP-0191 §5).
pub(crate) fn export(list: &BlockList) -> Element {
    let mut addresses = Vec::from_iter(list.addresses());
    addresses.sort_by_key(|address| Reverse(specificity(address)));
    let items = addresses.into_iter().flat_map(|address| items_for(list, address));
    let items = items.enumerate().map(|(order, item)| item.with("order", order.to_string()));
    let named = |element| Element::new(NS_PRIVACY, element).with("name", "blocked");
    Element::new(NS_PRIVACY, "query").with_child(named("default")).with_child(named("list").with_children(items))
}

/// An address's rules: one for the kinds of stanza that differ from the rest, if any do, and one for the rest.
fn items_for(list: &BlockList, address: &str) -> Vec<Element> {
    let item = |allows: bool| {
        let value = Some(address).filter(|it| *it != BlockList::EVERYONE);
        Element::new(NS_PRIVACY, "item")
            .with_optional("type", value.and(Some("jid")))
            .with_optional("value", value)
            .with("action", if allows { "allow" } else { "deny" })
    };
    let allows_rest = list.allows(address, Traffic::Other);
    let differing = traffic_where(|kind| list.allows(address, kind) != allows_rest);
    if differing.is_empty() {
        return vec![item(allows_rest)];
    }
    let kinds = differing.iter().map(|kind| Element::new(NS_PRIVACY, kind.name()));
    vec![item(!allows_rest).with_children(kinds), item(allows_rest)]
}
