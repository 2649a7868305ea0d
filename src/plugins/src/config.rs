//! The `[plugins]` configuration table. The admin console adds entries with the same structure.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_common::address::IpRange;
use vesta_common::quantity::Period;
use vesta_common::secret::Hidden;
use vesta_engine::extension::{EventKind, MessageEventKind};
use vesta_notice::{Notice, notice};

use crate::rules::CompiledRule;
use crate::selector::Selector;

/// The maximum number of entries in each list: plug-ins, webhooks and rules.
const ENTRIES_PER_LIST_MAX: usize = 200;

/// Plug-ins, webhooks and rules.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Loopback and private address ranges that webhooks may be sent to, such as `["10.0.0.0/8"]`.
    pub private_ranges: Vec<IpRange>,
    /// PEM file with the CAs of plug-ins and webhook receivers. Default: the system's.
    pub ca_file: Option<PathBuf>,
    /// Plug-ins in other processes. They filter in the order of their names, after the rules.
    pub grpc: Vec<Plugin>,
    /// Receivers of events.
    pub webhooks: Vec<Webhook>,
    /// Built-in rules. They apply in the order of their names.
    pub rules: Vec<Rule>,
}

/// What happens to a selected stanza if the plug-in fails or is too slow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OnFailure {
    /// The stanza passes unchanged.
    #[default]
    Open,
    /// The stanza's sender gets an error.
    Closed,
}

/// One plug-in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Plugin {
    /// Its name, of lower-case letters, digits, `-` and `_`.
    pub name: String,
    /// Whether it is in use.
    pub enabled: bool,
    /// Its address, such as `http://127.0.0.1:50051`. `https` uses TLS.
    pub url: String,
    /// A bearer token for each call.
    pub secret: Option<Hidden>,
    /// File that contains the token, instead of `secret`.
    pub secret_file: Option<PathBuf>,
    /// How long one call may take, at most 10 s. Default: 1 s.
    pub timeout: Period,
    /// `open` (default) lets a stanza pass if the call fails, and `closed` rejects it.
    pub on_failure: OnFailure,
    /// The stanzas that it filters: `message`, `chat`, `groupchat`, `presence`, `subscribe` or `iq`. Default: none.
    pub kinds: Vec<String>,
    /// Only stanzas from these bare JIDs or domains. `*.example.com` includes subdomains.
    pub senders: Vec<String>,
    /// Only stanzas to these bare JIDs or domains.
    pub recipients: Vec<String>,
    /// The namespaces of the IQ requests that it answers.
    pub namespaces: Vec<String>,
    /// Whether it checks passwords, at hosts with the provider `plugin`.
    pub authenticates: bool,
    /// The events that it receives: `account.created`, `login`, `message.offline`, `room.created` or `report`.
    pub events: Vec<String>,
}

impl Default for Plugin {
    fn default() -> Self {
        Self {
            name: Default::default(),
            enabled: true,
            url: Default::default(),
            secret: Default::default(),
            secret_file: Default::default(),
            timeout: Period::from_secs(1),
            on_failure: Default::default(),
            kinds: Default::default(),
            senders: Default::default(),
            recipients: Default::default(),
            namespaces: Default::default(),
            authenticates: false,
            events: Default::default(),
        }
    }
}

/// One receiver of events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Webhook {
    /// Its name, of lower-case letters, digits, `-` and `_`.
    pub name: String,
    /// Whether it is in use.
    pub enabled: bool,
    /// Where events are posted.
    pub url: String,
    /// The key of the signatures.
    pub secret: Option<Hidden>,
    /// File that contains the key, instead of `secret`.
    pub secret_file: Option<PathBuf>,
    /// By default `account.created`, `login`, `message.offline`, `room.created` and `report`. Further ones are
    /// `message.direct`, `message.room`, `message.read`, `room.affiliation`, `room.subscription`, `user.offline` and
    /// `user.resumed`.
    pub events: Vec<String>,
    /// Whether events include the text of messages and reports.
    pub include_body: bool,
}

impl Default for Webhook {
    fn default() -> Self {
        Self {
            name: Default::default(),
            enabled: true,
            url: Default::default(),
            secret: Default::default(),
            secret_file: Default::default(),
            events: Default::default(),
            include_body: false,
        }
    }
}

impl Webhook {
    /// Whether this webhook receives messages of this kind. It must name them.
    pub fn subscribes_to_messages(&self, kind: MessageEventKind) -> bool {
        self.enabled && self.events.iter().any(|it| it == kind.name())
    }

    /// Whether this webhook receives events of this kind.
    pub fn subscribes_to(&self, kind: EventKind) -> bool {
        self.enabled && (self.events.is_empty() || self.events.iter().any(|it| it == kind.name()))
    }
}

/// What a rule does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// The sender gets an error.
    #[default]
    Reject,
    /// The stanza is dropped silently.
    Drop,
    /// Each match of the pattern is replaced.
    Mask,
    /// The stanza passes, and is reported.
    Report,
    /// A subscription request is approved for the recipient.
    AutoAccept,
    /// The stanza passes, and later rules do not apply.
    Allow,
}

/// One rule. A stanza must meet all its conditions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rule {
    /// Its name, of lower-case letters, digits, `-` and `_`.
    pub name: String,
    /// Whether it is in use.
    pub enabled: bool,
    /// `reject` (default), `drop`, `mask`, `report`, `auto-accept` or `allow`.
    pub action: Action,
    /// `message`, `chat`, `groupchat`, `presence`, `subscribe` or `iq`. Default: `message`, or `subscribe` for
    /// `auto-accept`.
    pub kinds: Vec<String>,
    /// Bare JIDs, domains, `*.example.com`, or `group:NAME@DOMAIN`. Default: everyone.
    pub senders: Vec<String>,
    /// The same for the recipient.
    pub recipients: Vec<String>,
    /// A regular expression, searched in any letter case in all text that a user can see.
    pub pattern: Option<String>,
    /// The error's text for `reject`, or the replacement for `mask`.
    pub text: Option<String>,
    /// Accounts that get a message for each match.
    pub notify: Vec<String>,
}

impl Default for Rule {
    fn default() -> Self {
        Self {
            name: Default::default(),
            enabled: true,
            action: Default::default(),
            kinds: Default::default(),
            senders: Default::default(),
            recipients: Default::default(),
            pattern: Default::default(),
            text: Default::default(),
            notify: Default::default(),
        }
    }
}

/// Names the plug-in, webhook or rule that has a problem.
pub fn entry_error(kind: &str, name: &str, rest: Notice) -> Notice {
    let error = if rest.code().is_some() { rest } else { notice!("extension-invalid", "{rest}", rest) };
    error.reworded(|reason| format!("the {kind} {name}: {reason}"))
}

/// Checks that the names in one list are valid, distinct and not too many.
fn check_names<'a>(kind: &str, names: impl Iterator<Item = &'a String>) -> Result<(), Notice> {
    let mut seen = BTreeSet::new();
    for name in names {
        let is_name_byte = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || b"-_".contains(&it);
        if !(1..=64).contains(&name.len()) || !name.bytes().all(is_name_byte) {
            let rule = "1 to 64 lower-case letters, digits, - and _";
            return Err(notice!("extension-name-invalid", "a {kind} name must be {rule}, not {name:?}").at("name"));
        }
        if !seen.insert(name) {
            return Err(notice!("extension-exists", "duplicate {kind} name {name}", kind, name).at("name"));
        }
    }
    if seen.len() > ENTRIES_PER_LIST_MAX {
        return Err(notice!("extension-limit", "there can be at most {count} {kind}s", count = ENTRIES_PER_LIST_MAX));
    }
    Ok(())
}

/// Checks the URL and the event names of a plug-in or webhook. `message_kinds` are the message events that it may name
/// in addition to the general events.
fn check_endpoint(url: &str, events: &[String], message_kinds: &[MessageEventKind]) -> Result<url::Url, Notice> {
    let mut names = EventKind::ALL.map(EventKind::name).to_vec();
    names.extend(message_kinds.iter().map(|kind| kind.name()));
    if let Some(name) = events.iter().find(|it| !names.contains(&it.as_str())) {
        let names = names.join(", ");
        let error = notice!("event-unknown", "{name:?} is not an event; the events are {names}", name, names);
        return Err(error.at("events"));
    }
    let is_usable = |it: &url::Url| ["http", "https"].contains(&it.scheme()) && it.password().is_none();
    let rule = "the URL must begin with http:// or https://, and must not contain a password";
    url::Url::parse(url).ok().filter(is_usable).ok_or_else(|| notice!("extension-url-invalid", "{rule}").at("url"))
}

impl Plugin {
    fn validate(&self) -> Result<(), Notice> {
        check_endpoint(&self.url, &self.events, &[])?;
        let selector = Selector::new(&self.kinds, &self.senders, &self.recipients)?;
        if selector.groups().next().is_some() {
            return Err(notice!("plugin-selects-group", "only rules can select by group"));
        }
        if !(Duration::from_millis(1)..=Duration::from_secs(10)).contains(&self.timeout.0) {
            return Err(notice!("plugin-timeout-invalid", "the timeout must be 1 ms to 10 s").at("timeout"));
        }
        Ok(())
    }
}

impl Config {
    /// Checks all entries, and sorts them by name.
    ///
    /// # Errors
    /// Returns the first problem, with the name of its entry.
    pub fn validate(&mut self) -> Result<(), Notice> {
        check_names("plug-in", self.grpc.iter().map(|it| &it.name))?;
        check_names("webhook", self.webhooks.iter().map(|it| &it.name))?;
        check_names("rule", self.rules.iter().map(|it| &it.name))?;
        for plugin in &self.grpc {
            plugin.validate().map_err(|reason| entry_error("plug-in", &plugin.name, reason))?;
        }
        for webhook in &self.webhooks {
            check_endpoint(&webhook.url, &webhook.events, MessageEventKind::ALL)
                .map_err(|reason| entry_error("webhook", &webhook.name, reason))?;
        }
        for rule in &self.rules {
            CompiledRule::new(rule)?;
        }
        self.grpc.sort_by(|a, b| a.name.cmp(&b.name));
        self.webhooks.sort_by(|a, b| a.name.cmp(&b.name));
        self.rules.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(())
    }

    /// The groups that enabled rules name, as `NAME@DOMAIN`.
    pub fn referenced_groups(&self) -> BTreeSet<String> {
        let enabled = self.rules.iter().filter(|rule| rule.enabled);
        let selectors = enabled.filter_map(|rule| Selector::new(&[], &rule.senders, &rule.recipients).ok());
        selectors.flat_map(|selector| Vec::from_iter(selector.groups().map(str::to_owned))).collect()
    }
}
