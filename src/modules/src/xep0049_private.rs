//! XEP-0049: Private XML Storage (version 1.2).
//!
//! Stores one element per namespace and name for an account, readable only by that account. All of an account's
//! elements are stored together under one key, so the quota is exact. The quota also keeps that stored value small.
//!
//! No handler is registered for requests to another account's storage. The engine answers them with
//! `service-unavailable`, which reveals nothing about the account (§2.3 allows this as well as `forbidden`).

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::Change;
use vesta_xmpp::payload::private::PrivateXmlQuery;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "contacts", section: "profiles", rank: 4 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 49,
    title: "Private XML Storage",
    version: "1.2",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// The key of an account's elements in the store.
pub(crate) const STORAGE_KEY: &str = "private";

/// Key `private`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Most bytes stored per account. A write beyond that is refused with `policy-violation`.
    pub bytes_max: usize,
    /// Most elements stored per account. A write beyond that is refused with `policy-violation`.
    pub elements_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, bytes_max: 64 * 1024, elements_max: 100 }
    }
}

/// The private XML storage module.
pub struct PrivateStorage {
    config: Config,
    provider: Option<Arc<dyn ElementProvider>>,
}

/// Another module that provides the content of one private element, such as bookmarks.
#[async_trait]
pub(crate) trait ElementProvider: Send + Sync {
    /// Whether `element` has the name of the element that this module provides.
    fn handles_element(&self, element: &Element) -> bool;

    /// Returns the provided element of the context's account.
    async fn get(&self, context: &mut Context<'_>) -> Result<Element, StanzaError>;

    /// Returns a client's element without the parts that `get` adds and that must not be stored.
    async fn part_to_store(&self, context: &mut Context<'_>, submitted: &Element) -> Result<Element, StanzaError>;

    /// Saves `part`, which `part_to_store` has returned for `submitted`.
    async fn set(&self, context: &mut Context<'_>, submitted: &Element, part: Element) -> Result<(), StanzaError>;
}

impl PrivateStorage {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self { config: config.clone(), provider: None }
    }

    pub(crate) fn with_provider(self, provider: Option<Arc<dyn ElementProvider>>) -> Self {
        Self { provider, ..self }
    }

    /// The module that provides a private element, such as bookmarks, if the query names that element.
    fn provider_for(&self, private: &PrivateXmlQuery) -> Option<&Arc<dyn ElementProvider>> {
        self.provider
            .as_ref()
            .filter(|provider| private.elements.iter().any(|element| provider.handles_element(element)))
    }

    /// Answers with the requested elements. An element that is not stored is returned empty.
    async fn get(&self, context: &mut Context<'_>, requested: PrivateXmlQuery) -> IqAnswer {
        if requested.elements.len() > self.config.elements_max {
            let text = format!("A request may contain at most {} elements.", self.config.elements_max);
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        // §2.3: one namespace at a time.
        let mixes_namespaces = requested.elements.windows(2).any(|pair| pair[0].namespace() != pair[1].namespace());
        if mixes_namespaces {
            return Err(Condition::BadRequest.into());
        }
        let mut stored = load_private_xml(context).await?;
        if let Some(provider) = self.provider_for(&requested) {
            // The provider's element goes first, so that the search below prefers it to the stored copy.
            stored.elements.insert(0, provider.get(context).await?);
        }
        let mut elements: Vec<Element> = Vec::new();
        for requested in requested.elements {
            // Return each element once, or a short request could produce a huge answer.
            if !elements.iter().any(|element| has_same_name(element, &requested)) {
                let found = stored.elements.iter().find(|element| has_same_name(element, &requested)).cloned();
                elements.push(found.unwrap_or_else(|| requested.without_content()));
            }
        }
        Ok(Some(PrivateXmlQuery { elements }.to_element()))
    }

    /// Stores the submitted elements in place of those with the same names. If one of them belongs to a provider, the
    /// provider saves it too, but only after the quota has been checked.
    async fn set(&self, context: &mut Context<'_>, mut submitted: PrivateXmlQuery) -> IqAnswer {
        if submitted.elements.len() > self.config.elements_max {
            return Err(too_large_error());
        }
        let mut stored = load_private_xml(context).await?;
        let provider = self.provider_for(&submitted);
        let mut provided = None;
        if let Some(provider) = provider
            && let Some(element) = submitted.elements.iter_mut().rfind(|element| provider.handles_element(element))
        {
            let part = provider.part_to_store(context, element).await?;
            // The private storage gets only that part, while the provider also needs the element as it was submitted.
            let as_submitted = std::mem::replace(element, part.clone());
            provided = Some((provider, as_submitted, part));
        }
        replace_elements(&mut stored, submitted.elements);
        // An element that another module provides is stored here too, so that it counts towards the quota and survives
        // if that module is disabled.
        let change = self.to_store_change(&stored)?;
        if let Some((provider, as_submitted, part)) = provided {
            provider.set(context, &as_submitted, part).await?;
        }
        context.write(vec![change]).await?;
        Ok(None)
    }

    /// The store change that writes `stored`. Fails if `stored` exceeds the quota.
    fn to_store_change(&self, stored: &PrivateXmlQuery) -> Result<Change, StanzaError> {
        if stored.elements.is_empty() {
            return Ok(Change::DataRemove { key: STORAGE_KEY.into() });
        }
        let value = stored.to_element().to_bytes(ns::CLIENT);
        if stored.elements.len() > self.config.elements_max || value.len() > self.config.bytes_max {
            return Err(too_large_error());
        }
        Ok(Change::DataPut { key: STORAGE_KEY.into(), value })
    }
}

/// Puts each of `elements` in the place of the stored element with the same name.
fn replace_elements(stored: &mut PrivateXmlQuery, elements: Vec<Element>) {
    for element in elements {
        stored.elements.retain(|other| !has_same_name(other, &element));
        // An empty element reads the same as a missing one, so it is not stored.
        let is_empty = element.nodes().is_empty() && element.attributes().next().is_none();
        if !is_empty {
            stored.elements.push(element);
        }
    }
}

fn too_large_error() -> StanzaError {
    StanzaError::new(Condition::PolicyViolation).with_text("The private storage would be too large.")
}

impl Module for PrivateStorage {
    fn name(&self) -> &'static str {
        "private"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(ns::PRIVATE);
        hooks.account.feature(ns::PRIVATE);
        hooks.iq_get(ns::PRIVATE, "query", Scope::OwnAccount, self.clone());
        hooks.iq_set(ns::PRIVATE, "query", Scope::OwnAccount, self);
    }
}

#[async_trait]
impl IqHandler for PrivateStorage {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let private = PrivateXmlQuery::parse(&request.payload()?)?;
        if private.elements.iter().any(|element| is_reserved(element.namespace())) {
            return Err(Condition::NotAcceptable.into());
        }
        if request.is_set() { self.set(context, private).await } else { self.get(context, private).await }
    }
}

async fn load_private_xml(context: &Context<'_>) -> Result<PrivateXmlQuery, StanzaError> {
    let Some(bytes) = context.store().data(&context.account.jid, STORAGE_KEY).await? else {
        return Ok(PrivateXmlQuery::default());
    };
    let parsed = Element::parse(&bytes).ok().and_then(|element| PrivateXmlQuery::parse(&element).ok());
    parsed.ok_or_else(|| {
        tracing::error!(account = %context.account.jid, "stored private XML is corrupt; the client has to store it again");
        Condition::InternalServerError.into()
    })
}

fn has_same_name(one: &Element, other: &Element) -> bool {
    one.is(other.namespace(), other.name())
}

/// §2.3: whether a namespace is reserved. The empty namespace counts too, because each element must have one.
fn is_reserved(namespace: &str) -> bool {
    namespace.is_empty()
        || namespace.starts_with("jabber:")
        || namespace.starts_with("http://jabber.org/")
        || namespace == ns::VCARD
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::{Actor, World};

    use super::*;
    use crate::transcript::iq_error;

    const QUERY: &str = "<query xmlns='jabber:iq:private'><exodus xmlns='exodus:prefs'/></query>";
    const PREFS: &str = "<query xmlns='jabber:iq:private'>\
         <exodus xmlns='exodus:prefs'><defaultnick>Hamlet</defaultnick></exodus></query>";

    fn world(config: Config) -> World {
        World::new(vec![Arc::new(PrivateStorage::new(&config))])
    }

    fn assert_stores(actor: &Actor<'_>, payload: &str) {
        actor.sends(&format!("<iq type='set' id='s' to='hamlet@example.com'>{payload}</iq>"));
        actor.receives("<iq type='result' id='s' from='hamlet@example.com'/>");
    }

    fn assert_query_returns(actor: &Actor<'_>, requested: &str, expected: &str) {
        actor.sends(&format!("<iq type='get' id='g' to='hamlet@example.com'>{requested}</iq>"));
        actor.receives(&format!("<iq type='result' id='g' from='hamlet@example.com'>{expected}</iq>"));
    }

    fn assert_refused(actor: &Actor<'_>, kind: &str, payload: &str, error: &str, condition: &str) {
        actor.sends(&format!("<iq type='{kind}' id='r' to='hamlet@example.com'>{payload}</iq>"));
        actor.receives(&iq_error("id='r' from='hamlet@example.com'", payload, error, condition));
    }

    /// §2.3: every resource can read an element that one resource has stored. An element that was never stored is
    /// returned empty.
    #[test]
    fn stored_element_is_readable_by_all_resources_of_the_account() {
        let world = world(Config::default());
        let denmark = world.connect_available("hamlet@example.com/denmark");
        assert_query_returns(&denmark, QUERY, QUERY);
        assert_stores(&denmark, PREFS);
        let england = world.connect("hamlet@example.com/england");
        assert_query_returns(&england, QUERY, PREFS);
        let other = "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>";
        assert_query_returns(&england, other, other);
    }

    #[test]
    fn storing_replaces_the_same_named_element_and_an_empty_element_deletes_it() {
        let world = world(Config::default());
        let hamlet = world.connect_available("hamlet@example.com/denmark");
        assert_stores(&hamlet, PREFS);
        let other = "<query xmlns='jabber:iq:private'><exodus xmlns='exodus:prefs'><a/></exodus></query>";
        assert_stores(&hamlet, other);
        assert_query_returns(&hamlet, QUERY, other);
        assert_stores(&hamlet, QUERY);
        assert_query_returns(&hamlet, QUERY, QUERY);
    }

    /// §2.3: a user cannot read or write another account's storage, or learn whether the account exists.
    #[test]
    fn another_accounts_private_storage_is_inaccessible() {
        let world = world(Config::default());
        assert_stores(&world.connect_available("hamlet@example.com/denmark"), PREFS);
        let macbeth = world.connect_available("macbeth@example.com/scotland");
        for to in ["hamlet@example.com", "nobody@example.com"] {
            for (kind, payload) in [("get", QUERY), ("set", PREFS)] {
                macbeth.sends(&format!("<iq type='{kind}' id='x' to='{to}'>{payload}</iq>"));
                macbeth.receives(&iq_error(&format!("id='x' from='{to}'"), payload, "cancel", "service-unavailable"));
            }
        }
    }

    /// §2.3: no element, a reserved namespace, or two namespaces in one request.
    #[test]
    fn invalid_private_storage_requests_are_rejected() {
        let world = world(Config::default());
        let hamlet = world.connect_available("hamlet@example.com/denmark");
        assert_refused(&hamlet, "get", "<query xmlns='jabber:iq:private'/>", "modify", "bad-request");
        for reserved in ["vcard-temp", "jabber:iq:roster", "http://jabber.org/protocol/muc", ""] {
            let payload = format!("<query xmlns='jabber:iq:private'><x xmlns='{reserved}'><y/></x></query>");
            assert_refused(&hamlet, "set", &payload, "modify", "not-acceptable");
        }
        let two = "<query xmlns='jabber:iq:private'><a xmlns='a:a'/><b xmlns='b:b'/></query>";
        assert_refused(&hamlet, "get", two, "modify", "bad-request");
    }

    #[test]
    fn element_requested_repeatedly_is_returned_once() {
        let world = world(Config::default());
        let hamlet = world.connect_available("hamlet@example.com/denmark");
        let requested = |count| {
            format!("<query xmlns='jabber:iq:private'>{}</query>", "<exodus xmlns='exodus:prefs'/>".repeat(count))
        };
        assert_stores(&hamlet, PREFS);
        assert_query_returns(&hamlet, &requested(100), PREFS);
        assert_refused(&hamlet, "get", &requested(101), "modify", "policy-violation");
    }

    /// T33: a request that exceeds the quota changes nothing.
    #[test]
    fn write_that_exceeds_the_quota_is_rejected() {
        let too_long = format!(
            "<query xmlns='jabber:iq:private'><exodus xmlns='exodus:prefs'>{}</exodus></query>",
            "x".repeat(300)
        );
        let too_many = "<query xmlns='jabber:iq:private'><b xmlns='b:b'><c/></b></query>";
        let world = world(Config { bytes_max: 300, elements_max: 1, ..Config::default() });
        let hamlet = world.connect_available("hamlet@example.com/denmark");
        assert_stores(&hamlet, PREFS);
        assert_refused(&hamlet, "set", &too_long, "modify", "policy-violation");
        assert_refused(&hamlet, "set", too_many, "modify", "policy-violation");
        assert_query_returns(&hamlet, QUERY, PREFS);
    }

    #[test]
    fn unavailable_store_returns_a_wait_error() {
        let world = world(Config::default());
        let hamlet = world.connect_available("hamlet@example.com/denmark");
        world.store().set_unavailable(true);
        assert_refused(&hamlet, "set", PREFS, "wait", "resource-constraint");
        world.store().set_unavailable(false);
        assert_stores(&hamlet, PREFS);
    }
}
