//! A rule of a privacy list (XEP-0016 §2.1).

use std::collections::BTreeSet;

use vesta_xmpp::payload::roster::Subscription;
use vesta_xmpp::{Element, Jid};

use super::NAMESPACE;
use crate::xep0191_blocking::Traffic;

const SUBSCRIPTIONS: [(&str, Subscription); 4] = [
    ("none", Subscription::None),
    ("to", Subscription::To),
    ("from", Subscription::From),
    ("both", Subscription::Both),
];

/// The addresses that a rule applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// All.
    Everyone,
    /// A domain, a bare JID or a full JID.
    Address(Jid),
    /// The contacts in a personal or shared roster group.
    Group(String),
    /// The contacts with this subscription. Strangers have `none`.
    Subscription(Subscription),
}

/// A rule. In a list, the first one that matches decides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The position, which is unique in the list.
    pub order: u32,
    /// The addresses that it applies to.
    pub target: Target,
    /// Whether matching stanzas pass.
    pub allows: bool,
    /// Empty for all traffic.
    pub traffic: Vec<Traffic>,
}

impl Target {
    /// Reads an `<item/>`'s type and value.
    ///
    /// # Errors
    /// The reason for which they are invalid.
    pub fn parse(item: &Element) -> Result<Self, String> {
        if item.name() != "item" {
            return Err("a list may contain only items".into());
        }
        match (item.attribute("type"), item.attribute("value").unwrap_or_default()) {
            (None, "") => Ok(Self::Everyone),
            (Some("jid"), value) => Jid::parse(value).map(Self::Address).map_err(|it| format!("invalid address: {it}")),
            (Some("group"), name) if !name.is_empty() => Ok(Self::Group(name.into())),
            (Some("subscription"), name) => {
                let known = SUBSCRIPTIONS.into_iter().find(|(known, _)| *known == name);
                known
                    .map(|(_, state)| Self::Subscription(state))
                    .ok_or_else(|| format!("unknown subscription {name:?}"))
            }
            _ => Err("the rule's type or value is missing or unknown".into()),
        }
    }

    pub(super) fn type_and_value(&self) -> Option<(&'static str, &str)> {
        match self {
            Self::Everyone => None,
            Self::Address(jid) => Some(("jid", jid.as_str())),
            Self::Group(name) => Some(("group", name)),
            Self::Subscription(state) => {
                SUBSCRIPTIONS.iter().find(|(_, known)| known == state).map(|(name, _)| ("subscription", *name))
            }
        }
    }
}

impl Rule {
    pub(super) fn parse(item: &Element) -> Result<Self, String> {
        let target = Target::parse(item)?;
        let order = item.attribute("order").and_then(|it| it.parse().ok()).ok_or("the order must be a whole number")?;
        let allows = match item.attribute("action") {
            Some("allow") => true,
            Some("deny") => false,
            _ => return Err("the action must be allow or deny".into()),
        };
        let mut traffic = BTreeSet::new();
        for child in item.children() {
            match Traffic::from_name(child.name()) {
                // XEP-0016 has no element for the remaining traffic.
                None | Some(Traffic::Other) => return Err("unknown kind of stanza".into()),
                Some(kind) => traffic.insert(kind),
            };
        }
        Ok(Self { order, target, allows, traffic: traffic.into_iter().collect() })
    }

    pub(super) fn to_element(&self) -> Element {
        let (kind, value) = self.target.type_and_value().unzip();
        Element::new(NAMESPACE, "item")
            .with_optional("type", kind)
            .with_optional("value", value)
            .with("action", if self.allows { "allow" } else { "deny" })
            .with("order", self.order.to_string())
            .with_children(self.traffic.iter().map(|it| Element::new(NAMESPACE, it.name())))
    }

    pub(super) fn covers(&self, kind: Traffic) -> bool {
        self.traffic.is_empty() || self.traffic.contains(&kind)
    }

    pub(super) fn address(&self) -> Option<&Jid> {
        if let Target::Address(jid) = &self.target { Some(jid) } else { None }
    }

    /// The address, if the rule belongs in the block list. Denying messages and outgoing presence is enough for that,
    /// because it is how the client Spark blocks a contact.
    pub(super) fn blocked_address(&self) -> Option<&str> {
        let blocks = !self.allows && self.covers(Traffic::Message) && self.covers(Traffic::PresenceOut);
        if blocks { self.address().map(Jid::as_str) } else { None }
    }
}
