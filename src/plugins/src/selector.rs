//! Selects the stanzas that a rule or plug-in applies to by their kind and addresses, without parsing their content.

use vesta_engine::is_within;
use vesta_notice::{Notice, notice};
use vesta_xmpp::{BareJid, Envelope, Jid, MessageType, PresenceType, StanzaType};

use crate::PluginHub;

type KindPredicate = fn(StanzaType) -> bool;

const STANZA_KINDS: [(&str, KindPredicate); 6] = [
    ("message", |it| matches!(it, StanzaType::Message(_))),
    ("chat", |it| matches!(it, StanzaType::Message(MessageType::Chat | MessageType::Normal))),
    ("groupchat", |it| it == StanzaType::Message(MessageType::Groupchat)),
    ("presence", |it| matches!(it, StanzaType::Presence(_))),
    ("subscribe", |it| it == StanzaType::Presence(PresenceType::Subscribe)),
    ("iq", |it| matches!(it, StanzaType::Iq(_))),
];

/// An entry of a `senders` or `recipients` list.
#[derive(Debug)]
enum AddressPattern {
    Account(BareJid),
    Domain(BareJid),
    Subdomains(BareJid),
    Group(String),
}

impl AddressPattern {
    fn parse(text: &str) -> Option<Self> {
        let jid = |text: &str| BareJid::parse(text).ok();
        if let Some(group) = text.strip_prefix("group:") {
            let (name, domain) = group.rsplit_once('@')?;
            return Some(Self::Group(format!("{name}@{}", jid(domain)?)));
        }
        if let Some(domain) = text.strip_prefix("*.") {
            return jid(domain).map(Self::Subdomains);
        }
        // `*@example.com` means the same as `example.com`.
        let address = jid(text.trim_start_matches("*@"))?;
        Some(if address.is_domain() { Self::Domain(address) } else { Self::Account(address) })
    }

    fn matches(&self, jid: &Jid, hub: &PluginHub) -> bool {
        match self {
            Self::Account(account) => jid.bare_str() == account.as_str(),
            Self::Domain(domain) => jid.domain() == domain.as_str(),
            Self::Subdomains(domain) => is_within(jid.domain(), domain.as_str()),
            Self::Group(group) => hub.is_member(group, jid),
        }
    }
}

/// The predicate for a name in [`STANZA_KINDS`].
fn parse_kind(name: &str) -> Result<KindPredicate, Notice> {
    for (known, predicate) in STANZA_KINDS {
        if known.eq_ignore_ascii_case(name.trim()) {
            return Ok(predicate);
        }
    }
    let names = STANZA_KINDS.map(|(known, _)| known).join(", ");
    let error = notice!("stanza-kind-unknown", "{name:?} is not a kind of stanza; the kinds are {names}", name, names);
    Err(error.at("kinds"))
}

fn parse_patterns(field: &str, list: &[String]) -> Result<Vec<AddressPattern>, Notice> {
    let forms = "a bare JID, a domain, *.DOMAIN or group:NAME@DOMAIN";
    let error = |text: &str| notice!("address-pattern-invalid", "{text:?} is not {forms}", text).at(field);
    list.iter().map(|it| AddressPattern::parse(it.trim()).ok_or_else(|| error(it.trim()))).collect()
}

/// Whether one of the patterns matches `jid`. An empty list matches everything, even a missing address.
fn matches_any(patterns: &[AddressPattern], jid: Option<&Jid>, hub: &PluginHub) -> bool {
    patterns.is_empty() || jid.is_some_and(|jid| patterns.iter().any(|pattern| pattern.matches(jid, hub)))
}

#[derive(Debug)]
pub(crate) struct Selector {
    kinds: Vec<KindPredicate>,
    senders: Vec<AddressPattern>,
    recipients: Vec<AddressPattern>,
}

impl Selector {
    pub(crate) fn new(kinds: &[String], senders: &[String], recipients: &[String]) -> Result<Self, Notice> {
        Ok(Self {
            kinds: kinds.iter().map(|name| parse_kind(name)).collect::<Result<_, _>>()?,
            senders: parse_patterns("senders", senders)?,
            recipients: parse_patterns("recipients", recipients)?,
        })
    }

    /// The groups that the patterns name, as `NAME@DOMAIN`.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &str> {
        self.senders
            .iter()
            .chain(&self.recipients)
            .filter_map(|it| if let AddressPattern::Group(name) = it { Some(name.as_str()) } else { None })
    }

    /// Whether the stanza's kind, sender and recipient match. A stanza without `to` matches only if there are no
    /// recipient patterns.
    pub(crate) fn matches(&self, stanza: &Envelope, hub: &PluginHub) -> bool {
        self.matches_with_recipient(stanza, stanza.to.as_ref(), hub)
    }

    /// Whether the stanza's kind and sender match, ignoring the recipient.
    pub(crate) fn matches_sender(&self, stanza: &Envelope, hub: &PluginHub) -> bool {
        self.kinds.iter().any(|test| test(stanza.kind)) && matches_any(&self.senders, stanza.from.as_ref(), hub)
    }

    /// Whether the stanza matches with `recipient` in place of its `to` address.
    pub(crate) fn matches_with_recipient(&self, stanza: &Envelope, recipient: Option<&Jid>, hub: &PluginHub) -> bool {
        self.matches_sender(stanza, hub) && matches_any(&self.recipients, recipient, hub)
    }
}
