//! XEP-0114: Jabber Component Protocol (version 1.6). Connection managers hold the streams. This module lists a host's
//! components in service discovery.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{DiscoItem, Hooks};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::{Element, Envelope, Jid, MessageType, StanzaType};

pub use crate::compat::greeting;
use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0356_privilege::Privileges;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "integrations", section: "components", rank: 1 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 114,
    title: "Jabber Component Protocol",
    version: "1.6",
    status: Status::Complete,
    since: "0.1.1",
    note: "with optional TLS, and several instances per component",
};

/// Key `components`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Lists the host's external components in service discovery.
    pub enabled: bool,
    /// The host's components, from `[[components.external]]`.
    #[serde(skip)]
    pub external: Vec<Component>,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, external: Vec::new() }
    }
}

/// An external component, with the privileges and delegations that its host grants it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Component {
    /// The component's domain.
    pub address: Jid,
    /// The component's privileges (XEP-0356).
    pub privileges: Privileges,
    /// The namespaces whose requests are delegated to the component (XEP-0355).
    pub delegations: Vec<String>,
}

/// Builds the messages from `host` that announce a component's privileges and delegations. `None` if `domain` is not
/// one of this host's components.
pub fn permission_announcements(config: &crate::Config, host: &str, domain: &str) -> Option<Vec<Envelope>> {
    let component = config.components.external.iter().find(|it| it.address.as_str() == domain)?;
    let host = Jid::parse(host).ok()?;
    let message = |grant: Element| {
        let mut message = Envelope::new(StanzaType::Message(MessageType::Normal));
        message.append(&grant);
        message.with_from(host.clone()).with_to(component.address.clone())
    };
    let privileges = if config.privilege.enabled { component.privileges.advertisement() } else { None };
    let delegations =
        if config.delegation.enabled { crate::xep0355_delegation::advertisement(component) } else { None };
    let grants = [privileges, delegations];
    Some(grants.into_iter().flatten().map(message).collect())
}

/// The module for external components.
pub struct Components(pub Vec<Component>);

impl Module for Components {
    fn name(&self) -> &'static str {
        "components"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        for component in &self.0 {
            hooks.server.item(DiscoItem { jid: component.address.clone(), node: None, name: None });
        }
    }
}

/// Wraps a stanza in `<forwarded/>`, inside an element with this namespace and name.
pub(crate) fn wrap_forwarded(namespace: &str, name: &str, stanza: &Envelope) -> Option<Element> {
    let forwarded = Element::new(vesta_xmpp::ns::FORWARD, "forwarded").with_child(stanza.to_element().ok()?);
    Some(Element::new(namespace, name).with_child(forwarded))
}

/// Parses the first stanza among the children of `parent`. Components may use the client or the component namespace.
pub(crate) fn inner_stanza(parent: &Element) -> Option<Envelope> {
    use vesta_xmpp::ns::{CLIENT, COMPONENT};
    let stanza = parent.children().find(|child| [CLIENT, COMPONENT].contains(&child.namespace()))?;
    Envelope::read_standalone(&stanza.to_bytes("")).ok()
}
