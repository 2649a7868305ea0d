//! The address `push.DOMAIN`: discovery, and the dispatch of requests. The service stores nothing.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{AccountError, Context, DiscoItem, Hooks, IqAnswer};
use vesta_engine::push::{FEEDBACK_NAMESPACE, Platform};
use vesta_engine::service::Service;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::ad_hoc::{self, COMMAND_SIGNAL, DeviceCommand, Executor};
use super::app_server::{AppServer, TAKEOVER_SIGNAL};
use super::{NAMESPACE, commands};
use crate::entity::hash_name;
use crate::refusal::respond;

const NAME: &str = "Push notifications";
const APPS_FORM_TYPE: &str = "urn:vesta:push:apps:0";

pub(super) fn register(hooks: &mut Hooks, server: Arc<AppServer>) {
    hooks.server.item(DiscoItem { jid: server.address.clone().into(), node: None, name: Some(NAME.into()) });
    hooks.signal(COMMAND_SIGNAL, Arc::new(Executor(server.clone())));
    hooks.signal(TAKEOVER_SIGNAL, server.clone());
    hooks.admin(FEEDBACK_NAMESPACE, server.clone());
    hooks.service(server.address.to_string(), server);
}

#[async_trait]
impl Service for AppServer {
    fn locate(&self, stanza: &Envelope) -> Option<String> {
        Some(hash_name(stanza.from.as_ref()?.bare_str()))
    }

    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        if !stanza.kind.may_be_answered() || matches!(stanza.kind, StanzaType::Presence(_)) {
            return;
        }
        // A command has no response here, because `dispatch` forwards it to the sender's account.
        let response = self.dispatch(context, &stanza).transpose();
        if let Some(outcome) = response {
            respond(context, &stanza, outcome.map(Some).map_err(Into::into));
        }
    }

    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let payload = request.payload_element().ok().flatten().ok_or(Condition::BadRequest)?;
        commands::answer(self, context, &payload).await
    }

    /// An account's devices are its own values, which are deleted with it.
    async fn account_removed(&self, _: &Context<'_>, _: &str) -> Result<(), AccountError> {
        Ok(())
    }
}

impl AppServer {
    /// Returns the response's payload, or `None` if the sender's account will respond.
    fn dispatch(&self, context: &Context<'_>, stanza: &Envelope) -> Result<Option<Element>, StanzaError> {
        let is_to_service = stanza.to.as_ref().is_some_and(Jid::is_domain);
        let payload = if is_to_service { stanza.payload_element().ok().flatten() } else { None };
        let (StanzaType::Iq(kind), Some(from), Some(payload)) = (stanza.kind, &stanza.from, payload) else {
            return Err(Condition::ServiceUnavailable.into());
        };
        let forbidden = |text| Err(StanzaError::new(Condition::Forbidden).with_text(text));
        let is_own_user = from.domain() == context.host.domain && from.local().is_some();
        match (kind, payload.namespace()) {
            (IqType::Get, ns::DISCO_INFO) => Ok(Some(self.disco_info(payload.attribute("node"))?.to_element())),
            (IqType::Get, ns::DISCO_ITEMS) => Ok(Some(self.disco_items(payload.attribute("node"))?.to_element())),
            _ if !is_own_user => forbidden("This app server serves only its own domain's users."),
            (IqType::Set, ns::COMMANDS) => ad_hoc::forward(context, stanza, from, payload).map(|()| None),
            (_, ns::PUBSUB | ns::PUBSUB_OWNER) => {
                forbidden("Only the server creates nodes and publishes notifications here.")
            }
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }

    fn disco_info(&self, node: Option<&str>) -> Result<Info, StanzaError> {
        let (identity, features): (_, &[&str]) = match node {
            None => (
                Identity::new("pubsub", "push").with_name(NAME),
                &[ns::DISCO_INFO, ns::DISCO_ITEMS, ns::COMMANDS, NAMESPACE],
            ),
            Some(ns::COMMANDS) => (Identity::new("automation", "command-list"), &[ns::DISCO_ITEMS]),
            Some(node) => {
                let title = DeviceCommand::find(self, node)?.title();
                (Identity::new("automation", "command-node").with_name(&title), &[ns::COMMANDS, ns::DATA_FORMS])
            }
        };
        Ok(Info {
            node: node.map(str::to_owned),
            identities: vec![identity],
            features: features.iter().map(|it| (*it).to_owned()).collect(),
            forms: Vec::from_iter(node.is_none().then(|| self.apps_form())),
        })
    }

    /// Lists each platform's apps, and the VAPID public keys.
    fn apps_form(&self) -> Form {
        let mut form = Form::of_type(FormKind::Result, APPS_FORM_TYPE);
        let lists = Platform::ALL
            .map(|it| Field { kind: Some(FieldKind::ListMulti), ..Field::new(it.name(), self.app_names(it)) });
        form.fields.extend(lists.into_iter().filter(|it| !it.values.is_empty()));
        let keys =
            Vec::from_iter(self.gateway.apps().into_iter().filter_map(|app| Some((app.name, app.vapid_public_key?))));
        if let Some((_, first_key)) = keys.first() {
            form.fields.push(Field::new("vapid-public-key", [first_key]));
        }
        form.fields.extend(keys.iter().map(|(app, key)| Field::new(&format!("vapid-public-key#{app}"), [key])));
        form
    }

    fn disco_items(&self, node: Option<&str>) -> Result<Items, StanzaError> {
        let item = |it: DeviceCommand| Item {
            jid: self.address.clone().into(),
            node: Some(it.node()),
            name: Some(it.title()),
        };
        let items = match node {
            None => Vec::new(),
            Some(ns::COMMANDS) => DeviceCommand::all(self).map(item).collect(),
            Some(node) => {
                // A command has no items, but an unknown node is an error.
                DeviceCommand::find(self, node)?;
                Vec::new()
            }
        };
        Ok(Items { node: node.map(str::to_owned), items })
    }
}
