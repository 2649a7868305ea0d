//! XEP-0356: Privileged Entity (version 0.4.1). A component acts for the accounts of its host, within its configured
//! privileges (T57).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::DeliveryClass;
use vesta_engine::hooks::{
    Context, Flow, Hook, Hooks, Interceptor, IqResponse, Order, SessionAvailable, SessionUnavailable, Signal,
};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0114_components::{Component, inner_stanza, wrap_forwarded};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "integrations", section: "components", rank: 3 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 356,
    title: "Privileged Entity",
    version: "0.4.1",
    status: Status::Partial,
    since: "0.1.1",
    note: "roster, message and IQ privileges, and the presence of the host's users. Missing: presence from before the component connected. Optional and missing: the presence of their contacts",
};

const NAMESPACE: &str = "urn:xmpp:privilege:2";
/// The signal that carries a privileged message from the host's shard to the shard of the account that it is sent from.
const PRIVILEGED_MESSAGE_SIGNAL: &str = "privileged";
const IQ_RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The IQ types that a privilege covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// Neither.
    #[default]
    None,
    /// Reading.
    Get,
    /// Changing.
    Set,
    /// Both.
    Both,
}

impl Access {
    fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Get => "get",
            Self::Set => "set",
            Self::Both => "both",
        }
    }

    fn allows_iq_type(self, kind: IqType) -> bool {
        matches!((self, kind), (Access::Get | Access::Both, IqType::Get) | (Access::Set | Access::Both, IqType::Set))
    }
}

/// What a component may do for its host's accounts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Privileges {
    /// Access to rosters. Reading includes pushes.
    pub roster: Access,
    /// Sending messages from accounts and from the host.
    pub message: bool,
    /// Receiving the accounts' presence.
    pub presence: bool,
    /// Sending IQs from accounts, by namespace.
    pub iq: BTreeMap<String, Access>,
    /// Uploading files in its own name to the host's upload service. Each of its addresses has an account's quota.
    pub upload: bool,
}

impl Privileges {
    pub(crate) fn advertisement(&self) -> Option<Element> {
        let permission = |access| Element::new(NAMESPACE, "perm").with("access", access);
        let namespace = |(name, access): (&String, &Access)| {
            Element::new(NAMESPACE, "namespace").with("ns", name).with("type", access.name())
        };
        let permissions = [
            (self.roster != Access::None).then(|| permission("roster").with("type", self.roster.name())),
            self.message.then(|| permission("message").with("type", "outgoing")),
            self.presence.then(|| permission("presence").with("type", "managed_entity")),
            (!self.iq.is_empty()).then(|| permission("iq").with_children(self.iq.iter().map(namespace))),
        ];
        let privilege = Element::new(NAMESPACE, "privilege").with_children(permissions.into_iter().flatten());
        (!privilege.nodes().is_empty()).then_some(privilege)
    }
}

/// The privileged entity module.
pub struct PrivilegedEntities(pub Vec<Component>);

impl Module for PrivilegedEntities {
    fn name(&self) -> &'static str {
        "privilege"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.roster_observers.extend(self.components_with(|it| it.roster.allows_iq_type(IqType::Get)));
        if !self.components_with(|it| it.presence).is_empty() {
            hooks.session_available(Order::Copies, self.clone());
            hooks.session_unavailable(Order::Copies, self.clone());
        }
        if !self.0.is_empty() {
            hooks.signal(PRIVILEGED_MESSAGE_SIGNAL, self.clone());
            hooks.interceptors.push(self);
        }
    }
}

fn forbidden(text: &str) -> StanzaError {
    StanzaError::new(Condition::Forbidden).with_text(text)
}

impl PrivilegedEntities {
    fn components_with(&self, predicate: impl Fn(&Privileges) -> bool) -> Vec<Jid> {
        self.0.iter().filter(|it| predicate(&it.privileges)).map(|it| it.address.clone()).collect()
    }

    fn sender_privileges(&self, stanza: &Envelope) -> Option<&Privileges> {
        let from = stanza.from.as_ref()?;
        self.0.iter().find(|it| it.address.domain() == from.domain()).map(|it| &it.privileges)
    }
}

/// Sends the message that a component has wrapped in a message to the host, on behalf of the host or one of its
/// accounts.
fn send_message(context: &Context<'_>, privileges: &Privileges, wrapper: &Element) -> Result<(), StanzaError> {
    let inner = wrapper.child(ns::FORWARD, "forwarded").and_then(inner_stanza);
    let mut message = inner.filter(|it| matches!(it.kind, StanzaType::Message(_))).ok_or(Condition::BadRequest)?;
    let may_send_as = |from: &Jid| privileges.message && from.domain() == context.host.domain && !from.is_full();
    let Some(from) = message.from.clone().filter(may_send_as) else {
        return Err(forbidden("This needs the message privilege, and a bare address of this host as the sender."));
    };
    // The host sends its own message here. An account's message is passed to that account's shard, which sends it like
    // one of the user's own.
    if from.is_domain() {
        let to = message.to.take().ok_or(Condition::BadRequest)?;
        context.send(DeliveryClass::Durable, message, &[to]);
    } else {
        let mut bytes = Vec::new();
        message.write_standalone(&mut bytes);
        let topic = "";
        context.signal(PRIVILEGED_MESSAGE_SIGNAL, topic, bytes.into(), &[from]);
    }
    Ok(())
}

/// The IQ that a component wants to send on behalf of an account.
struct PrivilegedIq {
    /// The component's privilege for the payload's namespace.
    access: Access,
    to: Jid,
    payload: Element,
    /// The id of the wrapped IQ. `None` for a roster request, which is not wrapped.
    inner_id: Option<Box<str>>,
}

impl PrivilegedIq {
    /// Reads a component's `request` to `account`, whose child is `payload`.
    fn parse(privileges: &Privileges, request: &Envelope, account: Jid, payload: Element) -> Result<Self, StanzaError> {
        if payload.namespace() == ns::ROSTER {
            return Ok(Self { access: privileges.roster, to: account, payload, inner_id: None });
        }
        let is_consistent =
            |inner: &Envelope| inner.kind == request.kind && inner.from.as_ref().is_none_or(|from| *from == account);
        let Some(inner) = inner_stanza(&payload).filter(is_consistent) else {
            return Err(forbidden("The inner IQ must have the outer one's type, and the account as its sender."));
        };
        let payload = inner.payload_element().ok().flatten().ok_or(Condition::BadRequest)?;
        let access = privileges.iq.get(payload.namespace()).copied().unwrap_or_default();
        Ok(Self { access, to: inner.to.unwrap_or(account), payload, inner_id: Some(inner.id.unwrap_or_default()) })
    }
}

/// Carries out a component's request on behalf of the account. A roster set is applied and answered here. Any other
/// request is sent on, and [`ResponseForwarder`] returns its response to the component.
async fn send_request(
    context: &mut Context<'_>,
    privileges: &Privileges,
    request: &Envelope,
    payload: Element,
) -> Result<(), StanzaError> {
    let StanzaType::Iq(kind) = request.kind else { return Ok(()) };
    let account = Jid::from(context.account.jid.clone());
    let PrivilegedIq { access, to, payload, inner_id } = PrivilegedIq::parse(privileges, request, account, payload)?;
    if !access.allows_iq_type(kind) {
        return Err(forbidden("The component does not have this privilege."));
    }
    if !context.account_exists().await? {
        return Err(Condition::ItemNotFound.into());
    }
    let is_roster_set = kind == IqType::Set && inner_id.is_none();
    if is_roster_set && let Some(component) = &request.from {
        context.apply_gateway_roster_set(component.domain(), request, &payload).await?;
        context.respond(request.result(None));
        return Ok(());
    }
    context.request(
        kind,
        to,
        &payload,
        IQ_RESPONSE_TIMEOUT,
        Arc::new(ResponseForwarder { request: request.clone(), inner_id }),
    )
}

/// Removes the copy of the request from an error. slixmpp does not check the type of a forwarded response, so Slidge
/// would take the `<item/>` that it has asked for as an existing bookmark.
fn without_echoed_request(response: &Envelope) -> Envelope {
    let mut response = response.clone();
    if response.kind.is_error()
        && let Some(error) = response.to_element().ok().and_then(|mut it| it.take_child(ns::CLIENT, "error"))
    {
        response.content = error.to_bytes(ns::CLIENT);
        response.payload = None;
    }
    response
}

/// Returns the response to a privileged IQ to the component that has requested it.
struct ResponseForwarder {
    request: Envelope,
    /// The id of the inner IQ, if the component has sent a wrapped IQ.
    inner_id: Option<Box<str>>,
}

#[async_trait]
impl Hook<IqResponse> for ResponseForwarder {
    async fn on(&self, context: &mut Context<'_>, event: &mut IqResponse) -> Flow {
        let response = match (event.stanza.as_deref().map(without_echoed_request), &self.inner_id) {
            (None, _) => self.request.error(&Condition::RemoteServerTimeout.into()),
            (Some(response), None) => {
                Some(Envelope { id: self.request.id.clone(), to: self.request.from.clone(), ..response })
            }
            (Some(response), Some(id)) => {
                let wrapper = wrap_forwarded(NAMESPACE, "privilege", &Envelope { id: Some(id.clone()), ..response });
                Some(self.request.result(wrapper.as_ref()))
            }
        };
        if let Some(response) = response {
            context.respond(response);
        }
        Flow::Continue
    }
}

#[async_trait]
impl Interceptor for PrivilegedEntities {
    fn applies(&self, context: &Context<'_>, stanza: &Envelope) -> bool {
        let is_for_host = context.account.jid.local().is_none();
        let is_privileged = match (stanza.kind, &stanza.payload) {
            (StanzaType::Message(_), _) => is_for_host && !stanza.kind.is_error(),
            (StanzaType::Iq(IqType::Get | IqType::Set), Some(payload)) => {
                !is_for_host && [NAMESPACE, ns::ROSTER].contains(&&*payload.namespace)
            }
            _ => false,
        };
        is_privileged && stanza.to.as_ref().is_some_and(|to| !to.is_full()) && self.sender_privileges(stanza).is_some()
    }

    async fn take(&self, context: &mut Context<'_>, stanza: &Envelope) -> bool {
        let (Some(privileges), Ok(element)) = (self.sender_privileges(stanza), stanza.to_element()) else {
            return false;
        };
        let outcome = match (stanza.kind, element.child(NAMESPACE, "privilege"), element.children().next()) {
            (StanzaType::Message(_), Some(wrapper), _) => send_message(context, privileges, wrapper),
            (StanzaType::Iq(_), _, Some(payload)) => send_request(context, privileges, stanza, payload.clone()).await,
            _ => return false,
        };
        if let Err(error) = outcome
            && let Some(response) = stanza.error(&error)
        {
            context.respond(response);
        }
        true
    }
}

#[async_trait]
impl Hook<Signal> for PrivilegedEntities {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        match (Envelope::read_standalone(&signal.body), context.account_exists().await) {
            // Only the host may send this signal, because its shard has checked the component's privilege.
            (Ok(message), Ok(true)) if signal.from.as_str() == context.host.domain => {
                context.send_as_owner(message).await
            }
            (_, exists) => {
                tracing::warn!(account = %context.account.jid, ?exists, "dropped a privileged component's message; check the account")
            }
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<SessionAvailable> for PrivilegedEntities {
    async fn on(&self, context: &mut Context<'_>, event: &mut SessionAvailable) -> Flow {
        if let Some(available) = &event.session.available {
            context.send(
                DeliveryClass::BestEffort,
                Envelope::clone(&available.stanza),
                &self.components_with(|it| it.presence),
            );
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<SessionUnavailable> for PrivilegedEntities {
    async fn on(&self, context: &mut Context<'_>, event: &mut SessionUnavailable) -> Flow {
        context.send(
            DeliveryClass::BestEffort,
            Envelope::clone(&event.stanza),
            &self.components_with(|it| it.presence),
        );
        Flow::Continue
    }
}
