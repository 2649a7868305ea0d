//! Compiles the built-in rules, and applies them to stanzas.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use regex::{Regex, RegexBuilder};
use vesta_engine::extension::{Decision, body_of, format_optional_jid};
use vesta_notice::{Notice, notice};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, MessageType, StanzaError, StanzaType, ns};

use crate::config::{Action, Rule, entry_error};
use crate::edits::EditedText;
use crate::rewrite::{TextChange, reject, reject_too_large, rewrite_texts};
use crate::selector::Selector;
use crate::visible::{normalized, original_ranges, visible_texts};
use crate::{PluginHub, metrics};

/// The memory limit for one compiled pattern.
const PATTERN_BYTES_MAX: usize = 4 << 20;
/// The maximum number of characters that a notification quotes from a message.
const QUOTED_CHARS_MAX: usize = 500;

/// The ascending, disjoint ranges where the pattern matches the text, either as written or after normalization.
fn match_ranges(pattern: &Regex, text: &str) -> Vec<Range<usize>> {
    let mut ranges: Vec<_> = pattern.find_iter(text).map(|found| found.range()).collect();
    if let Cow::Owned(normalized) = normalized(text) {
        ranges.extend(original_ranges(text, pattern.find_iter(&normalized).map(|found| found.range())));
        ranges.sort_by_key(|range| range.start);
        // Merge each range that overlaps its predecessor into that one.
        ranges.dedup_by(|next, kept| {
            let overlaps = next.start < kept.end;
            if overlaps {
                kept.end = kept.end.max(next.end);
            }
            overlaps
        });
    }
    ranges
}

/// A rule with its pattern, its selector and its addresses parsed.
#[derive(Debug)]
pub(crate) struct CompiledRule {
    pub(crate) rule: Rule,
    pub(crate) selector: Selector,
    pattern: Option<Regex>,
    notify_jids: Vec<BareJid>,
}

/// Compiles a rule's pattern, which ignores letter case.
fn compile_pattern(pattern: &str) -> Result<Regex, Notice> {
    RegexBuilder::new(pattern).case_insensitive(true).size_limit(PATTERN_BYTES_MAX).build().map_err(|error| {
        // The earlier lines of the error only repeat the pattern.
        let cause = error.to_string().lines().last().unwrap_or_default().to_owned();
        notice!("rule-pattern-invalid", "the pattern is invalid: {cause}", cause).at("pattern")
    })
}

/// Parses the accounts in a rule's `notify` list.
fn parse_notify_jids(accounts: &[String]) -> Result<Vec<BareJid>, Notice> {
    let no_account = |value: &str| notice!("setting-not-account", "{value:?} is not an account", value);
    let mut jids = Vec::new();
    for account in accounts {
        jids.push(BareJid::parse(account.trim()).map_err(|_| no_account(account).at("notify"))?);
    }
    Ok(jids)
}

/// Replaces each match of `pattern` in the stanza's visible texts. Rejects the stanza if that makes it exceed `limit`.
fn mask_matches(stanza: &Envelope, pattern: &Regex, replacement: &str, limit: usize) -> Decision {
    // This becomes `None` once the masked texts exceed the limit.
    let mut bytes_left = Some(limit);
    let masked = rewrite_texts(stanza, |_, original| {
        let ranges = match_ranges(pattern, original);
        if ranges.is_empty() {
            return TextChange::Keep;
        }
        let Some(left) = bytes_left else { return TextChange::Keep };
        let Some(edited) = EditedText::from_replacements(original, &ranges, replacement, left) else {
            bytes_left = None;
            return TextChange::Keep;
        };
        bytes_left = Some(left - edited.text.len());
        TextChange::Replace(edited)
    });
    match masked {
        Ok(masked) if bytes_left.is_some() && masked.content_size() <= limit => Decision::Pass(masked.into()),
        Ok(_) => reject_too_large(stanza, limit),
        Err(reason) => reject(stanza, &StanzaError::new(Condition::PolicyViolation).with_text(reason)),
    }
}

impl CompiledRule {
    pub(crate) fn new(rule: &Rule) -> Result<Self, Notice> {
        Self::compile(rule).map_err(|reason| entry_error("rule", &rule.name, reason))
    }

    fn compile(rule: &Rule) -> Result<Self, Notice> {
        let default_kinds = [if rule.action == Action::AutoAccept { "subscribe" } else { "message" }.to_owned()];
        let kinds = if rule.kinds.is_empty() { &default_kinds[..] } else { &rule.kinds };
        let pattern = rule.pattern.as_deref().map(compile_pattern).transpose()?;
        if rule.action == Action::Mask && pattern.as_ref().is_none_or(|it| it.is_match("")) {
            let error = notice!("rule-pattern-missing", "mask needs a pattern that does not match empty text");
            return Err(error.at("pattern"));
        }
        if rule.action == Action::AutoAccept && kinds != default_kinds {
            return Err(notice!("rule-kind-invalid", "auto-accept applies only to the kind subscribe").at("kinds"));
        }
        let selector = Selector::new(kinds, &rule.senders, &rule.recipients)?;
        let notify_jids = parse_notify_jids(&rule.notify)?;
        Ok(Self { rule: rule.clone(), selector, pattern, notify_jids })
    }

    /// The first text that the pattern matches, or `None` if it matches none. A rule without a pattern returns the
    /// first body.
    pub(crate) fn matched_text(&self, stanza: &Envelope) -> Option<String> {
        let Some(pattern) = &self.pattern else { return Some(body_of(stanza).unwrap_or_default()) };
        match stanza.to_element() {
            Ok(element) => visible_texts(&element)
                .into_iter()
                .find(|text| pattern.is_match(text) || pattern.is_match(&normalized(text))),
            // A stanza that cannot be read counts as a match, so that it cannot evade the rule.
            Err(_) => matches!(self.rule.action, Action::Reject | Action::Drop | Action::Mask).then(String::new),
        }
    }

    pub(crate) fn matches(&self, stanza: &Envelope, hub: &PluginHub) -> bool {
        self.selector.matches(stanza, hub) && self.matched_text(stanza).is_some()
    }

    /// Counts a match, and notifies the accounts in the rule's `notify` list.
    pub(crate) fn record_match(&self, stanza: &Envelope, to: &str, matched: &str, hub: &PluginHub) {
        metrics::count_rule_match(&self.rule.name);
        for account in &self.notify_jids {
            let quoted: String = matched.chars().take(QUOTED_CHARS_MAX).collect();
            let from = format_optional_jid(&stanza.from);
            let text = format!("The rule {} has matched a stanza from {from} to {to}: {quoted:?}", self.rule.name);
            let mut message = Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
            message.append(&Element::new(ns::CLIENT, "body").with_text(text));
            hub.send(message.with_to(account.clone()));
        }
    }

    /// Rejects, drops or masks a stanza that matches. Other actions leave it as it is. `limit` is the largest size of
    /// the result.
    pub(crate) fn apply(&self, stanza: Arc<Envelope>, limit: usize) -> Decision {
        let text = self.rule.text.as_deref();
        match (self.rule.action, &self.pattern) {
            (Action::Reject, _) => {
                let reason = text.unwrap_or("This stanza is blocked by a server rule.");
                reject(&stanza, &StanzaError::new(Condition::PolicyViolation).with_text(reason))
            }
            (Action::Drop, _) => Decision::Stop(None),
            (Action::Mask, Some(pattern)) => mask_matches(&stanza, pattern, text.unwrap_or("***"), limit),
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
        let rule = CompiledRule::new(&rule).unwrap();
        let stanza = Envelope::read_standalone(xml.as_bytes()).unwrap();
        assert!(rule.matches(&stanza, &PluginHub::default()));
        let Decision::Pass(masked) = rule.apply(stanza.into(), 1_000) else { panic!("stopped") };
        let content = String::from_utf8_lossy(&masked.content).replace('"', "'");
        assert_eq!(content, "<body>$0&lt;</body><body xml:lang='de'>$0&lt;!</body><x xmlns='urn:x'/>");
        assert_eq!(masked.id.as_deref(), Some("1"));
    }

    /// Applies the manual's rule for masking card numbers. Returns the new content if the rule matches.
    fn apply_mask_rule(children: &str) -> Option<String> {
        let pattern = Some(r"\d([ -]*\d){15}".into());
        let text = Some("[card]".into());
        let rule = CompiledRule::new(&Rule { action: Action::Mask, pattern, text, ..Rule::default() }).unwrap();
        let stanza =
            Envelope::read_standalone(format!("<message xmlns='jabber:client'>{children}</message>").as_bytes())
                .unwrap();
        rule.matched_text(&stanza)?;
        let Decision::Pass(masked) = rule.apply(stanza.into(), 1_000) else { panic!("stopped") };
        Some(String::from_utf8_lossy(&masked.content).into())
    }

    #[test]
    fn card_number_is_masked_in_every_visible_text_and_with_any_separator() {
        let places = [
            "<body>é N!</body>",
            "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='a@b'><reason>N</reason></invite></x>",
            "<x xmlns='jabber:x:conference' jid='a@b' reason='N'/>",
            "<body>_N_</body>",
            "<x xmlns='jabber:x:data' type='form'><field type='fixed'><value>N</value></field></x>",
            "<x xmlns='http://jabber.org/protocol/rosterx'><item jid='a@b' name='N'/></x>",
            "<rtt xmlns='urn:xmpp:rtt:0'><t>N</t></rtt>",
            "<file xmlns='urn:xmpp:jingle:apps:file-transfer:5'><desc>N</desc></file>",
            "<title xmlns='https://ogp.me/ns#'>N</title>",
            "<forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client'><body>N</body></message></forwarded>",
        ];
        for separator in [" ", "\u{a0}", "\u{2009}", "\u{200b} ", "\u{2011}", "  ", "\u{3164}", "\u{2800}", "\u{61c}"] {
            let number = ["4111", "１１１１", "1111", "1111"].join(separator);
            for place in places {
                assert_eq!(
                    apply_mask_rule(&place.replace('N', &number)),
                    Some(place.replace('N', "[card]")),
                    "{separator:?}"
                );
            }
        }
        for html in [
            "card<br/>4111 1111<br/>1111 1111",
            "<p>41<br/>11 1111 1111 1111</p>",
            "<img alt='4111111111111111'/>",
            "4111 1111 <a href='http://x'>1111</a> 1111",
        ] {
            let html = format!(
                "<html xmlns='http://jabber.org/protocol/xhtml-im'><body xmlns='http://www.w3.org/1999/xhtml'>{html}</body></html>"
            );
            assert_eq!(
                apply_mask_rule(&format!("<body>Hi</body>{html}")).as_deref(),
                Some("<body>Hi</body>"),
                "{html}"
            );
        }
        assert_eq!(apply_mask_rule("<thread>4111111111111111</thread>"), None);
    }

    #[test]
    fn masking_adjusts_the_fallback_range_of_a_quotation() {
        let reply = |number: &str, end| {
            format!(
                "<fallback xmlns='urn:xmpp:fallback:0'><body start='0' end='{end}'/></fallback><body>&gt; {number}&#10;Do not</body>"
            )
        };
        assert_eq!(apply_mask_rule(&reply("4111 1111 1111 1111", 22)), Some(reply("[card]", 9)));
    }
}
