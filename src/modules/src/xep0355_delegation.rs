//! XEP-0355: Namespace Delegation (version 0.5), in admin mode.
//!
//! Requests in a delegated namespace to the host or to one of its accounts go to the component. The wrapper IQ's id
//! encodes the request and is signed, so any router can forward the response, and a component can answer only the
//! requests that it received.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use async_trait::async_trait;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use vesta_engine::DeliveryClass;
use vesta_engine::hooks::{Context, Hooks, Interceptor};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::sasl::{Hash, encode_base64, scram};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, Secret, StanzaError, StanzaType, ns};

use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0114_components::{Component, inner_stanza, wrap_forwarded};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "integrations", section: "components", rank: 2 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 355,
    title: "Namespace Delegation",
    version: "0.5",
    status: Status::Partial,
    since: "0.1.1",
    note: "missing: the component's own features in service discovery (nesting). Optional and missing: client mode, and filters by attribute",
};

const NAMESPACE: &str = "urn:xmpp:delegation:2";
const ID_PREFIX: &str = "delegated:";

/// The namespace delegation module.
pub struct Delegation {
    components: Vec<Component>,
    signing_key: OnceLock<Secret>,
}

pub(crate) fn advertisement(component: &Component) -> Option<Element> {
    let delegated = component.delegations.iter().map(|it| Element::new(NAMESPACE, "delegated").with("namespace", it));
    (!component.delegations.is_empty()).then(|| Element::new(NAMESPACE, "delegation").with_children(delegated))
}

/// Leaks each namespace once, because service discovery needs static strings. The configuration bounds their number.
fn intern(namespace: &str) -> &'static str {
    static INTERNED_NAMESPACES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut known = INTERNED_NAMESPACES.lock().unwrap_or_else(PoisonError::into_inner);
    let interned = known.get(namespace).copied().unwrap_or_else(|| namespace.to_owned().leak());
    known.insert(interned);
    interned
}

impl Module for Delegation {
    fn name(&self) -> &'static str {
        "delegation"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        for namespace in self.components.iter().flat_map(|it| &it.delegations) {
            hooks.server.feature(NAMESPACE).feature(intern(namespace));
            hooks.account.feature(intern(namespace));
        }
        if self.components.iter().any(|it| !it.delegations.is_empty()) {
            hooks.interceptors.push(self);
        }
    }
}

impl Delegation {
    pub(crate) fn new(components: Vec<Component>) -> Self {
        Self { components, signing_key: OnceLock::new() }
    }

    /// The component that a request is delegated to. `None` for a request to a full JID, which its client answers, and
    /// for the component's own request, which the server answers.
    fn delegate_for(&self, request: &Envelope) -> Option<&Jid> {
        let namespace = &request.payload.as_ref()?.namespace;
        let from = request.from.as_ref()?;
        let component = self.components.iter().find(|it| it.delegations.iter().any(|it| **it == **namespace))?;
        let is_for_session = request.to.as_ref().is_some_and(Jid::is_full);
        let is_from_component = from.domain() == component.address.domain();
        if is_for_session || is_from_component { None } else { Some(&component.address) }
    }

    /// Signs the encoded fields of a request for one component. The key is loaded on first use.
    async fn sign(&self, context: &Context<'_>, component: &Jid, fields: &str) -> Result<String, StanzaError> {
        let key = match self.signing_key.get() {
            Some(key) => key,
            None => {
                let key = context.deployment_secret("delegation").await?;
                self.signing_key.get_or_init(|| key)
            }
        };
        Ok(encode_base64(&scram::server_signature(Hash::Sha256, key, format!("{component} {fields}").as_bytes())))
    }

    /// Wraps a request and sends it to the component. The wrapper's id is `delegated:SIGNATURE:FROM:TO:ID`, where the
    /// last three fields are the request's, percent-encoded.
    async fn forward(&self, context: &Context<'_>, request: &Envelope, component: &Jid) -> Result<(), StanzaError> {
        let from = request.from.as_ref().map_or("", Jid::as_str);
        let to = request.to.as_ref().map_or("", Jid::as_str);
        let fields = [from, to, request.id.as_deref().unwrap_or_default()];
        let fields = fields.map(|field| utf8_percent_encode(field, NON_ALPHANUMERIC).to_string()).join(":");
        let id = format!("{ID_PREFIX}{}:{fields}", self.sign(context, component, &fields).await?);
        let wrapper = wrap_forwarded(NAMESPACE, "delegation", request).ok_or(Condition::BadRequest)?;
        let wrapper = Envelope::iq(IqType::Set, &id, Some(&wrapper)).with_from(context.account.jid.to_domain());
        context.send(DeliveryClass::BestEffort, wrapper, std::slice::from_ref(component));
        Ok(())
    }

    /// Rebuilds the addresses and the id of the original request from a wrapper's id. `None` if the id is malformed or
    /// its signature is invalid.
    async fn verified_request(&self, context: &Context<'_>, wrapper: &Envelope) -> Option<Envelope> {
        let (signature, fields) = wrapper.id.as_deref()?.strip_prefix(ID_PREFIX)?.split_once(':')?;
        let expected = self.sign(context, wrapper.from.as_ref()?, fields).await.ok()?;
        let mut fields = fields.split(':').map(|field| percent_decode_str(field).decode_utf8_lossy());
        let from = Jid::parse(&fields.next()?).ok()?;
        let to = Jid::parse(&fields.next()?).ok();
        let id = fields.next()?;
        if !Secret::from(expected.as_str()).matches(signature.as_bytes()) {
            return None;
        }
        Some(Envelope { to, ..Envelope::iq(IqType::Get, &id, None).with_from(from) })
    }

    /// Extracts the response for the requester from a component's wrapper IQ. If the wrapper holds no matching answer,
    /// the response is `service-unavailable`. `None` if the wrapper's id is not one that this server has signed.
    async fn unwrap_response(&self, context: &Context<'_>, wrapper: &Envelope) -> Option<Envelope> {
        let request = self.verified_request(context, wrapper).await?;
        let payload = wrapper.payload_element().ok().flatten().filter(|it| it.is(NAMESPACE, "delegation"));
        let inner = payload.and_then(|it| inner_stanza(it.child(ns::FORWARD, "forwarded")?));
        let is_answer = |inner: &Envelope| {
            let is_response = matches!(inner.kind, StanzaType::Iq(IqType::Result | IqType::Error));
            !wrapper.kind.is_error() && is_response && inner.id == request.id && inner.to == request.from
        };
        match inner.filter(is_answer) {
            Some(answer) => Some(Envelope { from: request.to, ..answer }),
            None => request.error(&Condition::ServiceUnavailable.into()),
        }
    }
}

#[async_trait]
impl Interceptor for Delegation {
    fn applies(&self, context: &Context<'_>, stanza: &Envelope) -> bool {
        match stanza.kind {
            StanzaType::Iq(IqType::Get | IqType::Set) => self.delegate_for(stanza).is_some(),
            // A component addresses its response to the host, with the id of the wrapper.
            StanzaType::Iq(_) => {
                context.account.jid.local().is_none() && stanza.id.as_ref().is_some_and(|id| id.starts_with(ID_PREFIX))
            }
            _ => false,
        }
    }

    async fn take(&self, context: &mut Context<'_>, stanza: &Envelope) -> bool {
        let response = match self.delegate_for(stanza) {
            Some(component) if stanza.kind.may_be_answered() => {
                match self.forward(context, stanza, component).await {
                    // The requester gets its response when the component answers.
                    Ok(()) => None,
                    Err(error) => stanza.error(&error),
                }
            }
            _ => self.unwrap_response(context, stanza).await,
        };
        if let Some(response) = response {
            context.respond(response);
        }
        true
    }
}
