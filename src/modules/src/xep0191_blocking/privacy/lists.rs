//! An account's privacy lists and their stored form.
//!
//! The rules are split over several stored values, each a `<query/>`. The rules about one account have a key that ends
//! in its address, so the engine moves them when that account is renamed, and deletes the allowing ones when it is
//! removed. All other rules share one value. If the block list alone expresses the same rules, only the block list is
//! stored.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::store::Change;
use vesta_xmpp::{Element, Jid};

use super::{NAMESPACE, Rule, Target};
use crate::entity::{attribute_or_empty, hash_name, parse_stored_xml};
use crate::xep0191_blocking::list::changes_between;
use crate::xep0191_blocking::{BlockList, Traffic};

/// The key of the lists' names and of the rules that name no account. The other keys begin with it.
const STORAGE_KEY: &str = "privacy-lists";
pub(super) const DENY_PREFIX: &str = "privacy-lists:deny";
const ALLOW_PREFIX: &str = "privacy-lists:allow";
/// The name of the default list that blocking creates.
pub(super) const BLOCK_LIST_NAME: &str = "blocked";
/// The length of the digest in the key of the rules about one account.
const KEY_DIGEST_DIGITS: usize = 4;

/// An account's privacy lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrivacyLists {
    /// The name of the list for sessions without an active list, and for the account while it is offline.
    pub default: Option<String>,
    /// Each list's rules in their order.
    pub by_name: BTreeMap<String, Vec<Rule>>,
}

pub(super) fn named(element: &str, name: &str) -> Element {
    Element::new(NAMESPACE, element).with("name", name)
}

/// Makes the rules' orders strictly increasing, by raising each order that does not exceed the previous one. If that
/// could overflow, numbers all rules from 0 instead.
fn make_orders_unique(rules: &mut [Rule]) {
    let mut next = 0;
    let may_overflow = rules.iter().any(|it| it.order.checked_add(rules.len() as u32).is_none());
    for rule in rules {
        rule.order = if may_overflow { next } else { rule.order.max(next) };
        next = rule.order + 1;
    }
}

/// A sort key that is highest for a full JID, and lowest for the item that matches everyone.
fn specificity(address: &str) -> (bool, bool, bool) {
    let is_specific = address != BlockList::EVERYONE;
    let has_resource = address.contains('/');
    let has_localpart = address.contains('@');
    (is_specific, has_resource, has_localpart)
}

/// Appends the rules that treat `jid` as the block list does. Their orders are assigned later.
fn push_rules_for_address(rules: &mut Vec<Rule>, list: &BlockList, jid: Jid) {
    // No rule can name `Traffic::Other`, so the general rule must have the action for that kind.
    let allows = list.allows(jid.as_str(), Traffic::Other);
    let traffic = Vec::from_iter(Traffic::ALL.into_iter().filter(|kind| list.allows(jid.as_str(), *kind) != allows));
    let target = if jid.as_str() == BlockList::EVERYONE { Target::Everyone } else { Target::Address(jid) };
    // The kinds of traffic that are treated differently get a rule ahead of the general one.
    if !traffic.is_empty() {
        rules.push(Rule { order: 0, target: target.clone(), allows: !allows, traffic });
    }
    rules.push(Rule { order: 0, target, allows, traffic: Vec::new() });
}

/// Returns the key under which a rule is stored.
///
/// If the rule names an account, the key holds that account, and the localpart is removed from the rule's address.
/// `add_stored` restores it from the key.
fn move_account_into_key(rule: &mut Rule) -> String {
    let prefix = if rule.allows { ALLOW_PREFIX } else { DENY_PREFIX };
    if let Target::Address(jid) = &mut rule.target
        && jid.local().is_some()
        && let Ok(without_name) = Jid::from_parts(None, jid.domain(), jid.resource())
    {
        // The digest keeps a rename from overwriting the rules that the new name already has.
        let account = jid.bare_str();
        let key = format!("{prefix}:{}:{account}", &hash_name(account)[..KEY_DIGEST_DIGITS]);
        *jid = without_name;
        return key;
    }
    STORAGE_KEY.to_owned()
}

impl From<&BlockList> for PrivacyLists {
    fn from(list: &BlockList) -> Self {
        let mut addresses = Vec::from_iter(list.addresses());
        let mut rules = Vec::new();
        // The first matching rule decides, so the most specific addresses come first.
        addresses.sort_by_key(|address| Reverse(specificity(address)));
        for jid in addresses.into_iter().flat_map(Jid::from_prepared) {
            push_rules_for_address(&mut rules, list, jid);
        }
        let mut lists = Self::default();
        lists.prepend_to_default(rules);
        lists
    }
}

impl PrivacyLists {
    /// Adds a list whose rules are sorted, but may repeat an order.
    pub fn insert(&mut self, name: String, mut rules: Vec<Rule>) {
        if !rules.is_sorted_by(|one, next| one.order < next.order) {
            make_orders_unique(&mut rules);
        }
        self.by_name.insert(name, rules);
    }

    pub(super) fn default_rules(&self) -> &[Rule] {
        self.default.as_ref().and_then(|name| self.by_name.get(name)).map_or(&[], Vec::as_slice)
    }

    /// Puts rules at the start of the default list. If there is no default list, creates one under an unused name.
    fn prepend_to_default(&mut self, mut rules: Vec<Rule>) {
        if rules.is_empty() {
            return;
        }
        rules.extend_from_slice(self.default_rules());
        let mut unused = BLOCK_LIST_NAME.to_owned();
        while self.by_name.contains_key(&unused) {
            unused.push('+');
        }
        let name = self.default.get_or_insert(unused).clone();
        self.insert(name, rules);
    }

    /// The default list's blocked addresses.
    pub fn block_list(&self) -> BlockList {
        let items = self.default_rules().iter().filter_map(Rule::blocked_address).map(str::to_owned).collect();
        BlockList { items, ..BlockList::default() }
    }

    pub(crate) fn block(&mut self, addresses: &BTreeSet<String>) {
        self.remove_blocks(addresses);
        let rule = |jid| Rule { order: 0, target: Target::Address(jid), allows: false, traffic: Vec::new() };
        self.prepend_to_default(addresses.iter().flat_map(|it| Jid::from_prepared(it)).map(rule).collect());
    }

    /// Unblocks these addresses, or all if none is given. A list that becomes empty is removed.
    pub(crate) fn unblock(&mut self, addresses: &BTreeSet<String>) {
        self.remove_blocks(addresses);
        if self.default_rules().is_empty()
            && let Some(name) = self.default.take()
        {
            self.by_name.remove(&name);
        }
    }

    /// Removes the default list's blocks of these addresses, or all its blocks if none is given.
    fn remove_blocks(&mut self, addresses: &BTreeSet<String>) {
        let Some(rules) = self.default.as_ref().and_then(|name| self.by_name.get_mut(name)) else { return };
        rules.retain(|rule| !rule.blocked_address().is_some_and(|it| addresses.is_empty() || addresses.contains(it)));
    }

    /// A `<query/>` with the default list's name and all lists.
    pub fn to_element(&self) -> Element {
        let list = |(name, rules): (&String, &Vec<Rule>)| {
            named("list", name).with_children(rules.iter().map(Rule::to_element))
        };
        let default = self.default.as_ref().map(|name| named("default", name));
        Element::new(NAMESPACE, "query").with_children(default).with_children(self.by_name.iter().map(list))
    }

    /// Takes the privacy lists and the block list out of an account's stored values.
    ///
    /// # Errors
    /// A value is corrupt.
    pub fn take_from(values: &mut Vec<(String, Bytes)>) -> Result<Self, StoreError> {
        let mut lists = Self::default();
        let mut block_list = BlockList::default();
        // `read_stored` returns whether it has consumed the value.
        values.retain(|(key, value)| !block_list.read_stored(key, value));
        for (key, value) in values.extract_if(.., |(key, _)| key.split(':').next() == Some(STORAGE_KEY)) {
            // The key of the rules about one account is `privacy-lists:ACTION:DIGEST:ACCOUNT`.
            let account = key.splitn(4, ':').nth(3);
            let added = lists.add_stored(account, &parse_stored_xml(&value)?);
            added.map_err(|cause| StoreError::Broken(format!("a privacy list is corrupt: {cause}")))?;
        }
        for rules in lists.by_name.values_mut() {
            rules.sort_by_key(|rule| rule.order);
        }
        Ok(if lists.by_name.is_empty() { Self::from(&block_list) } else { lists })
    }

    /// Adds the lists and rules in one stored value. `account` is the account in the value's key, if it has one, and
    /// replaces the bare JID of each rule's address.
    fn add_stored(&mut self, account: Option<&str>, query: &Element) -> Result<(), String> {
        for list in query.children() {
            let name = attribute_or_empty(list, "name");
            if list.name() == "default" {
                self.default = Some(name.clone());
            }
            let rules = self.by_name.entry(name).or_default();
            for item in list.children() {
                let mut rule = Rule::parse(item)?;
                if let (Some(account), Target::Address(jid)) = (account, &mut rule.target) {
                    let resource = &jid.as_str()[jid.bare_str().len()..];
                    *jid = Jid::from_prepared(&[account, resource].concat()).map_err(|it| it.to_string())?;
                }
                rules.push(rule);
            }
        }
        Ok(())
    }

    /// The values to store beside the block list. There are none if the block list alone expresses the same rules.
    fn stored_values(&self) -> BTreeMap<String, Bytes> {
        if *self == Self::from(&self.block_list()) {
            return BTreeMap::new();
        }
        let by_name = self.by_name.keys().map(|name| (name.clone(), Vec::new())).collect();
        let mut parts = BTreeMap::from([(STORAGE_KEY.to_owned(), Self { default: self.default.clone(), by_name })]);
        let all_rules =
            self.by_name.iter().flat_map(|(name, rules)| rules.iter().map(move |rule| (name, rule.clone())));
        for (name, mut rule) in all_rules {
            if let Target::Group(group) = &rule.target {
                // An empty value under this key records that the account's lists name the group.
                parts.entry(crate::groups::privacy_reference_key(group)).or_default();
            }
            let key = move_account_into_key(&mut rule);
            parts.entry(key).or_default().by_name.entry(name.clone()).or_default().push(rule);
        }
        parts.into_iter().map(|(key, part)| (key, part.to_element().to_bytes(""))).collect()
    }

    /// The changes that store the lists and their block list in place of the account's current ones.
    pub fn changes_from(&self, stored: Vec<(String, Bytes)>, block_list: &BlockList) -> Vec<Change> {
        let mut changes = changes_between(stored.into_iter().collect(), self.stored_values());
        changes.extend(self.block_list().changes_from(block_list));
        changes
    }

    pub(super) async fn read_values(context: &Context<'_>) -> Result<Vec<(String, Bytes)>, StoreError> {
        context.store().data_with_prefix(&context.account.jid, STORAGE_KEY).await
    }

    /// `None` if the account has at most a block list.
    pub(crate) async fn load(context: &mut Context<'_>) -> Result<Option<Arc<Self>>, StoreError> {
        if context.account.cached::<Arc<Self>>().is_none() && context.read_value(STORAGE_KEY).await?.is_some() {
            let lists = Self::take_from(&mut Self::read_values(context).await?)?;
            context.account.cache(Arc::new(lists));
        }
        Ok(context.account.cached().cloned())
    }
}
