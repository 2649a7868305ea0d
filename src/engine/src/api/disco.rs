//! The service discovery data (XEP-0030) that modules register. The XEP-0030 module answers queries from it.

use std::collections::BTreeSet;

use async_trait::async_trait;
use vesta_xmpp::{Element, Jid, StanzaError};

use super::hooks::{Context, IqAnswer, IqRequest};

/// An identity (XEP-0030 §3.1).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    /// The category, such as `server`.
    pub category: &'static str,
    /// The type within the category, such as `im`.
    pub kind: &'static str,
    /// A human-readable name.
    pub name: Option<String>,
}

/// An item (XEP-0030 §4.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoItem {
    /// The address.
    pub jid: Jid,
    /// The node at that address.
    pub node: Option<String>,
    /// A human-readable name.
    pub name: Option<String>,
}

/// The identities, features, items and forms that one kind of entity (the server, or each account) advertises.
#[derive(Clone, Debug, Default)]
pub struct Disco {
    identities: Vec<Identity>,
    features: BTreeSet<String>,
    items: Vec<DiscoItem>,
    forms: Vec<Element>,
}

impl Disco {
    /// Adds an identity.
    pub fn identity(&mut self, category: &'static str, kind: &'static str, name: Option<&str>) -> &mut Self {
        self.identities.push(Identity { category, kind, name: name.map(str::to_owned) });
        self
    }

    /// Replaces the identities of a category.
    pub fn replace_identity(&mut self, category: &'static str, kind: &'static str) {
        self.identities.retain(|identity| identity.category != category);
        self.identity(category, kind, None);
    }

    /// Adds a feature. Idempotent.
    pub fn feature(&mut self, feature: &str) -> &mut Self {
        self.features.insert(feature.into());
        self
    }

    /// Adds an item.
    pub fn item(&mut self, item: DiscoItem) -> &mut Self {
        self.items.push(item);
        self
    }

    /// Adds an extended form (XEP-0128): `<x xmlns='jabber:x:data' type='result'/>`.
    pub fn form(&mut self, form: Element) -> &mut Self {
        self.forms.push(form);
        self
    }

    /// The identities.
    pub fn identities(&self) -> &[Identity] {
        &self.identities
    }

    /// The features, in order.
    pub fn features(&self) -> impl Iterator<Item = &str> {
        self.features.iter().map(String::as_str)
    }

    /// The items.
    pub fn items(&self) -> &[DiscoItem] {
        &self.items
    }

    /// The extended forms.
    pub fn forms(&self) -> &[Element] {
        &self.forms
    }
}

/// Answers discovery requests that depend on the node or on the requester. Asked for the server and for accounts,
/// including missing ones.
#[async_trait]
pub trait DiscoNodes: Send + Sync {
    /// Answers a disco#info or disco#items `query` that names a node. `Ok(None)`: it is not this module's node.
    async fn node(&self, context: &mut Context<'_>, request: &IqRequest<'_>, query: &Element) -> IqAnswer;

    /// The items to add to a disco#items response for a query without a node.
    async fn items(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> Result<Vec<DiscoItem>, StanzaError> {
        Ok(Vec::new())
    }
}
