//! Imports privacy lists (XEP-0016).

use vesta_modules::xep0191_blocking::privacy::{PrivacyLists, Rule, Target};
use vesta_modules::xep0191_blocking::{BlockList, Traffic};
use vesta_xmpp::{BareJid, Element};

use crate::xml::{self, SkipReason};
use crate::{Importer, Result};

pub(crate) use vesta_modules::xep0191_blocking::privacy::NAMESPACE as NS_PRIVACY;

const KIND: &str = "privacy lists";

/// A rule of a privacy list in the input.
struct ParsedRule {
    /// The rule's position in its list. It may be outside the range of `Rule::order`.
    order: i64,
    rule: Rule,
    /// Whether the order, the action and the kinds of stanza were all valid.
    is_understood: bool,
}

/// Parses a rule. If a part of it is invalid, the rule is read in the way that allows least.
fn parse_rule(item: &Element) -> Result<ParsedRule, SkipReason> {
    let target = match (item.name(), item.attribute("type"), item.attribute("value")) {
        ("item", Some("jid"), Some(value)) => Target::Address(xml::parse_jid(value)?),
        _ => Target::parse(item)?,
    };
    let allows = item.attribute("action") == Some("allow");
    let traffic: Option<Vec<_>> =
        item.children().map(|it| Traffic::from_name(it.name()).filter(|it| *it != Traffic::Other)).collect();
    if allows && traffic.is_none() {
        return Err("the rule allows an unknown kind of stanza".into());
    }
    let order = item.attribute("order").and_then(|it| it.trim().parse().ok());
    let is_understood = order.is_some() && traffic.is_some() && (allows || item.attribute("action") == Some("deny"));
    // Without a valid order, a rule that allows comes last, and a rule that denies comes first.
    let order = order.unwrap_or(if allows { i64::MAX } else { i64::MIN });
    let rule = Rule { order: u32::try_from(order).unwrap_or(0), target, allows, traffic: traffic.unwrap_or_default() };
    Ok(ParsedRule { order, rule, is_understood })
}

/// Imports an account's `<list/>` elements. A `<default/>` among them names the default list.
pub(crate) fn import(importer: &mut Importer, account: &BareJid, elements: &[Element]) -> Result<()> {
    let mut lists = PrivacyLists::default();
    let report = &mut importer.report;
    for list in elements.iter().filter(|it| it.name() == "list") {
        let name = list.attribute("name").unwrap_or_default();
        let mut rules = Vec::new();
        if name.is_empty() || lists.by_name.contains_key(name) {
            report.record_skipped(KIND, format_args!("{account} {name:?}"), "the list's name is missing or repeated");
            continue;
        }
        for item in list.children() {
            let subject = format!("{account} {name:?} {}", item.attribute("value").unwrap_or(item.name()));
            match parse_rule(item) {
                Ok(ParsedRule { order, rule, is_understood }) => {
                    if !is_understood {
                        let reason =
                            "a rule with an invalid order, action or kind of stanza is read in its strictest sense";
                        report.record_changed(KIND, subject, reason);
                    }
                    rules.push((order, rule));
                }
                Err(reason) => report.record_skipped("privacy rules", subject, reason),
            }
        }
        rules.sort_by_key(|(order, _)| *order);
        lists.insert(name.into(), rules.into_iter().map(|(_, rule)| rule).collect());
    }
    match elements.iter().find(|it| it.name() == "default").and_then(|it| it.attribute("name")) {
        Some(name) if lists.by_name.contains_key(name) => lists.default = Some(name.into()),
        None | Some("") => {}
        Some(name) => {
            report.record_skipped(KIND, format_args!("{account} {name:?}"), "the default list is not in the input")
        }
    }
    if lists.by_name.is_empty() {
        return Ok(());
    }
    report.record_imported(KIND, lists.by_name.len());
    report.record_imported("blocked addresses", lists.block_list().items().len());
    importer.add_changes(account, lists.changes_from(Vec::new(), &BlockList::default()))
}
