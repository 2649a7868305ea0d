//! The built-in rules.

use std::sync::Arc;

use regex::{Regex, RegexBuilder};
use vesta_engine::extension::{Decision, address, body_of};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, MessageType, StanzaError, StanzaType, ns};

use crate::config::{Action, Rule};
use crate::rewrite::{all_text, is_prose, reject, too_large, with_texts};
use crate::selector::Selector;
use crate::{Hub, metrics};

/// The most memory of one compiled pattern.
const PATTERN_BYTES_MAX: usize = 4 << 20;
/// How much of a message a notification quotes.
const QUOTED_CHARS_MAX: usize = 500;

/// Replaces each match, and subtracts the result's length from `bytes_left`. It stops, and both become `None`, when that is used up.
fn mask(pattern: &Regex, text: &str, replacement: &str, bytes_left: &mut Option<usize>) -> Option<String> {
    let mut masked = String::new();
    for (at, between) in pattern.split(text).enumerate() {
        let replacement = if at == 0 { "" } else { replacement };
        *bytes_left = (*bytes_left)?.checked_sub(replacement.len() + between.len());
        (*bytes_left)?;
        masked.extend([replacement, between]);
    }
    Some(masked)
}

#[derive(Debug)]
pub(crate) struct CompiledRule {
    pub(crate) rule: Rule,
    pub(crate) selector: Selector,
    pattern: Option<Regex>,
    notify: Vec<BareJid>,
}

impl CompiledRule {
    pub(crate) fn new(rule: &Rule) -> Result<Self, String> {
        Self::compile(rule).map_err(|reason| format!("the rule {}: {reason}", rule.name))
    }

    fn compile(rule: &Rule) -> Result<Self, String> {
        let default_kinds = [if rule.action == Action::AutoAccept { "subscribe" } else { "message" }.to_owned()];
        let kinds = if rule.kinds.is_empty() { &default_kinds[..] } else { &rule.kinds };
        let pattern = rule
            .pattern
            .as_ref()
            .map(|it| RegexBuilder::new(it).case_insensitive(true).size_limit(PATTERN_BYTES_MAX).build());
        let pattern = pattern.transpose().map_err(|error| {
            format!("the pattern is invalid: {}", error.to_string().lines().last().unwrap_or_default())
        })?;
        match rule.action {
            Action::Mask if pattern.as_ref().is_none_or(|it| it.is_match("")) => {
                return Err("mask needs a pattern that does not match empty text".into());
            }
            Action::AutoAccept if kinds != default_kinds => {
                return Err("auto-accept applies only to the kind subscribe".into());
            }
            _ => {}
        }
        let notify =
            rule.notify.iter().map(|it| BareJid::parse(it.trim()).map_err(|_| format!("{it:?} is not an account")));
        let (selector, notify) =
            (Selector::new(kinds, &rule.senders, &rule.recipients)?, notify.collect::<Result<_, _>>()?);
        Ok(Self { rule: rule.clone(), selector, pattern, notify })
    }

    pub(crate) fn matches(&self, stanza: &Envelope, hub: &Hub) -> bool {
        // A stanza that cannot be read counts as a match, so that it cannot evade the rule.
        let is_found = |pattern: &Regex| match stanza.to_element() {
            Ok(element) => element.children().filter(|it| is_prose(it)).any(|it| pattern.is_match(&all_text(it))),
            Err(_) => matches!(self.rule.action, Action::Reject | Action::Drop | Action::Mask),
        };
        self.selector.matches(stanza, hub) && self.pattern.as_ref().is_none_or(is_found)
    }

    /// Counts a match, and tells whom the rule names.
    pub(crate) fn record(&self, stanza: &Envelope, hub: &Hub) {
        metrics::rule_matched(&self.rule.name);
        for account in &self.notify {
            let quoted: String = body_of(stanza).unwrap_or_default().chars().take(QUOTED_CHARS_MAX).collect();
            let (from, to) = (address(&stanza.from), address(&stanza.to));
            let text = format!("The rule {} has matched a stanza from {from} to {to}: {quoted:?}", self.rule.name);
            let mut message = Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
            message.append(&Element::new(ns::CLIENT, "body").with_text(text));
            hub.send(message.with_to(account.clone()));
        }
    }

    /// Rejects, drops or masks a stanza that matches. Other actions leave it as it is. `limit` is the largest size of the result.
    pub(crate) fn apply(&self, stanza: Arc<Envelope>, limit: usize) -> Decision {
        let (text, refusal) = (self.rule.text.as_deref(), StanzaError::new(Condition::PolicyViolation));
        match (self.rule.action, &self.pattern) {
            (Action::Reject, _) => {
                reject(&stanza, &refusal.with_text(text.unwrap_or("A rule of this server forbids that.")))
            }
            (Action::Drop, _) => Decision::Stop(None),
            (Action::Mask, Some(pattern)) => {
                let mut bytes_left = Some(limit);
                let masked =
                    with_texts(&stanza, |it| mask(pattern, &all_text(it), text.unwrap_or("***"), &mut bytes_left));
                match masked {
                    Ok(masked) if bytes_left.is_some() && masked.size() <= limit => Decision::Pass(masked.into()),
                    Ok(_) => too_large(&stanza, limit),
                    Err(reason) => reject(&stanza, &refusal.with_text(reason)),
                }
            }
            _ => Decision::Pass(stanza),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mask_covers_every_body_and_removes_xhtml() {
        let rule = Rule {
            action: Action::Mask,
            pattern: Some("pl[a@]gue".into()),
            text: Some("$0<".into()),
            ..Rule::default()
        };
        let xml = "<message xmlns='jabber:client' id='1' to='a@b'><body>PLAGUE</body><body xml:lang='de'>&#112;lague!</body>\
                   <html xmlns='http://jabber.org/protocol/xhtml-im'>plague</html><x xmlns='urn:x'/></message>";
        let (rule, stanza) = (CompiledRule::new(&rule).unwrap(), Envelope::read_alone(xml.as_bytes()).unwrap());
        assert!(rule.matches(&stanza, &Hub::default()));
        let Decision::Pass(masked) = rule.apply(stanza.into(), 1_000) else { panic!("stopped") };
        let content = String::from_utf8_lossy(&masked.content).replace('"', "'");
        assert_eq!(content, "<body>$0&lt;</body><body xml:lang='de'>$0&lt;!</body><x xmlns='urn:x'/>");
        assert_eq!(masked.id.as_deref(), Some("1"));
    }
}
