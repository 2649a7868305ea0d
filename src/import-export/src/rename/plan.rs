//! Finds the addresses that a rename map affects, and refuses a map that would give one party's data or rights to
//! another.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt::{self, Display};
use std::rc::Rc;

use vesta_engine::Store;
use vesta_engine::store::Change;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::digest128;

use super::map::{Entry, RenameMap, fold, fold_domain};
use crate::ItemKind;
use crate::{Error, Importer, Notice, Result};

const KIND: ItemKind = ItemKind::Renames;
/// A renamed account or room has a hash of its old address under this key. A later import can thus tell it from a
/// namesake.
const ORIGIN_KEY: &str = "imported-from";

/// An address in the input, which the address rules may refuse.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Address {
    name: String,
    domain: String,
}

impl Address {
    fn new(name: &str, domain: &str) -> Self {
        Self { name: fold(name), domain: fold_domain(domain) }
    }

    fn digest(&self) -> String {
        format!("{:032x}", digest128(&[self.to_string().as_bytes()]))
    }
}

impl Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}@{}", self.name, self.domain)
    }
}

/// The findings of the first pass.
#[derive(Default)]
pub(crate) struct Survey {
    map: RenameMap,
    new_names: HashSet<String>,
    /// The domains at which the input has accounts or rooms.
    own_domains: BTreeSet<String>,
    /// The input's addresses that have an old or a new name of the map.
    mentions: BTreeSet<Address>,
    /// The lines of the entries whose old or new name is in data that cannot be rewritten.
    blocked_lines: BTreeSet<usize>,
}

impl Survey {
    /// Records an address that has an old or a new name of the map. Returns its new name, if the map has one.
    fn visit(&mut self, address: Address) -> Option<String> {
        let entries = &self.map.entries;
        let new_name = entries.get(&address.to_string()).or(entries.get(&address.name)).map(|it| it.new_name.clone());
        if new_name.is_some() || self.new_names.contains(&address.name) {
            self.mentions.insert(address);
        }
        new_name
    }

    /// The map's entry for an address. An entry without a domain applies at the input's own domains. An entry with a
    /// domain also applies at their subdomains. No entry applies at another server.
    fn entry_for(&self, address: &Address) -> Option<&Entry> {
        let is_own = self.own_domains.contains(&address.domain);
        let is_service = address.domain.split_once('.').is_some_and(|(_, parent)| self.own_domains.contains(parent));
        let by_address = if is_own || is_service { self.map.entries.get(&address.to_string()) } else { None };
        let by_name = if is_own { self.map.entries.get(&address.name) } else { None };
        by_address.or(by_name)
    }
}

/// The checked renames, in both directions.
#[derive(Default)]
pub(crate) struct Plan {
    new_by_old: BTreeMap<Address, Address>,
    old_by_new: BTreeMap<Address, Address>,
}

/// Looks up new names. Both passes over the input use the same calls, so the first sees every address that the second
/// can change.
#[derive(Clone, Default)]
pub(crate) enum Renames {
    /// The import has no rename map.
    #[default]
    None,
    /// The first pass, which records every lookup.
    Surveying(Rc<RefCell<Survey>>),
    /// The second pass, which applies the checked renames.
    Planned(Rc<Plan>),
}

impl Renames {
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    /// The new name of one of the input's own accounts or rooms.
    pub(crate) fn name(&self, name: &str, domain: &str) -> Option<String> {
        if let Self::Surveying(survey) = self {
            survey.borrow_mut().own_domains.insert(fold_domain(domain));
        }
        self.referenced_name(name, domain)
    }

    /// The address that one of the input's own accounts or rooms gets, whether or not it is renamed.
    pub(crate) fn new_address(&self, name: &str, domain: &str) -> Result<BareJid, Notice> {
        super::address(self.name(name, domain).as_deref().unwrap_or(name), domain)
    }

    /// The new name in an address that may be another server's.
    pub(super) fn referenced_name(&self, name: &str, domain: &str) -> Option<String> {
        match self {
            Self::None => None,
            Self::Surveying(survey) => survey.borrow_mut().visit(Address::new(name, domain)),
            Self::Planned(plan) => plan.new_by_old.get(&Address::new(name, domain)).map(|new| new.name.clone()),
        }
    }

    /// Refuses the entries whose names occur in an address in `text`, which cannot be rewritten.
    pub(super) fn forbid_names_in(&self, text: &str) {
        let Self::Surveying(survey) = self else { return };
        let survey = &mut *survey.borrow_mut();
        for (old, entry) in &survey.map.entries {
            if mentions_address(text, old) || mentions_address(text, &entry.new_name) {
                survey.blocked_lines.insert(entry.line);
            }
        }
    }

    /// Whether an address at this domain is renamed.
    pub(crate) fn affects(&self, domain: &str) -> bool {
        matches!(self, Self::Planned(plan) if plan.new_by_old.keys().any(|old| old.domain == domain))
    }

    /// The old address of an account or room that is renamed to `jid`.
    fn origin(&self, jid: &BareJid) -> Option<&Address> {
        let Self::Planned(plan) = self else { return None };
        plan.old_by_new.get(&Address::new(jid.local()?, jid.domain()))
    }

    /// The name that a renamed account has in the input, in lower case.
    pub(crate) fn old_name(&self, jid: &BareJid) -> Option<&str> {
        self.origin(jid).map(|old| old.name.as_str())
    }

    /// The change that marks an account or room as renamed.
    pub(crate) fn origin_change(&self, jid: &BareJid) -> Option<Change> {
        self.origin(jid).map(|old| Change::DataPut { key: ORIGIN_KEY.into(), value: old.digest().into() })
    }
}

/// Whether `text` has an address that begins with `name`, which is a localpart or a whole address.
fn mentions_address(text: &str, name: &str) -> bool {
    let start = if name.contains('@') { name.to_owned() } else { format!("{name}@") };
    // After a letter, the match is only the end of a longer name.
    text.match_indices(&start).any(|(at, _)| !text[..at].ends_with(char::is_alphabetic))
}

fn refusal(line: usize, reason: impl Display) -> Error {
    Error::Input(format!("line {line} of the rename map: {reason}"))
}

impl Importer {
    /// Checks and reports the renames, and sets `self.renames`. If there is a map, `read_input` must look up every
    /// address of the input.
    pub(crate) fn plan_renames(&mut self, read_input: impl FnOnce(&Renames) -> Result<()>) -> Result<()> {
        let Some(map) = self.rename_map.take() else { return Ok(()) };
        let new_names = map.entries.values().map(|it| it.new_name.clone()).collect();
        let survey = Rc::new(RefCell::new(Survey { map, new_names, ..Survey::default() }));
        read_input(&Renames::Surveying(survey.clone()))?;
        let survey = survey.take();
        let plan = self.check_renames(&survey)?;
        self.report_renames(&survey, &plan);
        self.renames = Renames::Planned(Rc::new(plan));
        Ok(())
    }

    /// Reports that the accounts, rooms and groups which the import has skipped still refer to the old names.
    pub(crate) fn report_stale_references(&mut self) {
        let Renames::Planned(plan) = &self.renames else { return };
        let mut addresses = plan.old_by_new.keys().filter_map(|new| super::address(&new.name, &new.domain).ok());
        if self.has_skipped_existing() && addresses.any(|jid| self.is_importing(&jid)) {
            let reason = "their bans, block lists, contacts, members and messages do not get the new names; \
                          add those again, or import with --overwrite";
            self.report.record_skipped(KIND, "the accounts, rooms and groups that were already there", reason);
        }
    }

    /// Builds the plan. Fails at the first rename whose new address is taken, or whose name cannot be rewritten.
    fn check_renames(&self, survey: &Survey) -> Result<Plan> {
        let mut plan = Plan::default();
        for old in &survey.mentions {
            let Some(entry) = survey.entry_for(old) else { continue };
            let new = Address { name: entry.new_name.clone(), domain: old.domain.clone() };
            let conflict = if let Some(other) = plan.old_by_new.insert(new.clone(), old.clone()) {
                format!("{other} gets that name too; choose another name")
            } else if survey.mentions.contains(&new) && survey.entry_for(&new).is_none() {
                "the input already has or refers to that address; choose another name".into()
            } else if self.is_taken_by_other(old, &new)? {
                "that address exists here already; choose another name, or remove it first".into()
            } else if survey.blocked_lines.contains(&entry.line) {
                "Vesta's own export has one of the names in its rooms, groups or nodes; use `vesta ctl user rename` after the import".into()
            } else {
                plan.new_by_old.insert(old.clone(), new);
                continue;
            };
            return Err(refusal(entry.line, format_args!("{old} cannot become {new}: {conflict}")));
        }
        Ok(plan)
    }

    /// Whether `new` exists in Vesta, and does not come from an earlier import that renamed `old`.
    fn is_taken_by_other(&self, old: &Address, new: &Address) -> Result<bool> {
        let (Some(store), Ok(jid)) = (&self.store, super::address(&new.name, &new.domain)) else { return Ok(false) };
        if old == new || !self.is_known(&jid) {
            return Ok(false);
        }
        let origin = self.runtime.block_on(store.data(&jid, ORIGIN_KEY))?;
        Ok(origin.as_deref() != Some(old.digest().as_bytes()))
    }

    /// Reports each rename, and each entry of the map that applies to no address.
    fn report_renames(&mut self, survey: &Survey, plan: &Plan) {
        for (old, new) in &plan.new_by_old {
            let has_copy = super::address(&old.name, &old.domain).is_ok_and(|jid| self.is_known(&jid));
            let reason = if has_copy && !plan.old_by_new.contains_key(old) {
                "renamed by the rename map; the old address exists here too, and keeps its data"
            } else {
                "renamed by the rename map"
            };
            self.report.record_changed(KIND, format_args!("{old} is now {new}"), reason);
        }
        let used: HashSet<_> =
            plan.new_by_old.keys().filter_map(|old| survey.entry_for(old)).map(|it| it.line).collect();
        for (old, entry) in survey.map.entries.iter().filter(|(_, entry)| !used.contains(&entry.line)) {
            let reason = "unused entry of the rename map: the input has no account or room of this name";
            self.report.record_skipped(KIND, format_args!("line {}: {old}", entry.line), reason);
        }
    }
}
