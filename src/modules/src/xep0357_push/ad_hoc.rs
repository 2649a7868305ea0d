//! The ad-hoc commands (XEP-0050) that register and unregister a device, with the names and fields of Conversations'
//! push proxy.
//!
//! The service forwards each command to its sender's account, which holds the devices and responds.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, IqAnswer, Signal};
use vesta_engine::push::Platform;
use vesta_xmpp::payload::command::{Action, Command, Status};
use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, StanzaError};

use super::app_server::{AppServer, INSTALLATION_FIELDS, TOKEN_FIELDS, bad_request, field};
use super::registration::{Registration, Target, check_request_size};
use super::stored;
use crate::refusal::respond;

pub(super) const COMMAND_SIGNAL: &str = "push-command";

/// One of the commands.
#[derive(Clone, Copy)]
pub(super) struct DeviceCommand {
    is_register: bool,
    platform: Platform,
}

impl DeviceCommand {
    /// The commands for the platforms that have an app.
    pub(super) fn all(server: &AppServer) -> impl Iterator<Item = Self> {
        let platforms = Platform::ALL.into_iter().filter(|it| !server.app_names(*it).is_empty());
        platforms.flat_map(|platform| [true, false].map(|is_register| Self { is_register, platform }))
    }

    pub(super) fn find(server: &AppServer, node: &str) -> Result<Self, StanzaError> {
        Self::all(server).find(|it| it.node() == node).ok_or_else(|| {
            let nodes = Vec::from_iter(Self::all(server).map(Self::node)).join(", ");
            StanzaError::new(Condition::ItemNotFound).with_text(format!("This service's commands are: {nodes}."))
        })
    }

    pub(super) fn node(self) -> String {
        format!("{}-push-{}", if self.is_register { "register" } else { "unregister" }, self.platform.name())
    }

    pub(super) fn title(self) -> String {
        format!("{} a device ({})", if self.is_register { "Register" } else { "Unregister" }, self.platform.name())
    }

    fn input_form(self, server: &AppServer) -> Form {
        // The last argument says whether the field is required.
        let text = |name, label: &str, required| Field {
            kind: Some(FieldKind::TextSingle),
            label: Some(label.into()),
            required,
            ..Field::new(name, None::<String>)
        };
        let mut fields = match (self.is_register, self.platform) {
            (true, Platform::WebPush) => vec![
                text("endpoint", "Endpoint", true),
                text("p256dh", "Public key", true),
                text("auth", "Authentication secret", true),
            ],
            (true, _) => vec![text("token", "Device token", true)],
            (false, _) => vec![text("token", "Device token or endpoint", false), text("node", "Node", false)],
        };
        let options =
            Vec::from_iter(server.app_names(self.platform).into_iter().map(|value| FieldOption { label: None, value }));
        let app = text("app", "App", self.is_register && options.len() > 1);
        fields.extend([
            text("device-id", "Installation id", false),
            Field { kind: Some(FieldKind::ListSingle), options, ..app },
        ]);
        Form { title: Some(self.title()), fields, ..Form::new(FormKind::Form) }
    }
}

/// Forwards a command from the service to its sender's account.
pub(super) fn forward(
    context: &Context<'_>,
    request: &Envelope,
    from: &Jid,
    command: Element,
) -> Result<(), StanzaError> {
    check_request_size(request)?;
    let resource = from
        .resource()
        .ok_or_else(|| StanzaError::new(Condition::Forbidden).with_text("Only a client can register a device."))?;
    let body = Element::new("", "request").with_optional("id", request.id.as_deref()).with_child(command);
    context.signal(COMMAND_SIGNAL, resource, body.to_bytes(""), &[from.to_bare().into()]);
    Ok(())
}

/// Executes forwarded commands.
pub(super) struct Executor(pub(super) Arc<AppServer>);

#[async_trait]
impl Hook<Signal> for Executor {
    fn applies(&self, signal: &Signal) -> bool {
        signal.from.domain() == self.0.address.domain()
    }

    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        // If the session has ended meanwhile, its access may have been revoked, and nobody awaits the response.
        let session = context.sessions().into_iter().find(|it| it.jid.resource() == &*signal.topic);
        let (Some(session), Ok(body)) = (session, Element::parse(&signal.body)) else { return Flow::Continue };
        let outcome = self.execute(context, &session.jid, &body).await;
        let request = Envelope::iq(IqType::Set, body.attribute("id").unwrap_or_default(), None);
        respond(
            context,
            &request.with_from(session.jid.clone()).with_to(self.0.address.clone()),
            outcome.map_err(Into::into),
        );
        Flow::Continue
    }
}

impl Executor {
    async fn execute(&self, context: &mut Context<'_>, from: &Jid, body: &Element) -> IqAnswer {
        let request = Command::parse(body.children().next().ok_or(Condition::BadRequest)?)?;
        let command = DeviceCommand::find(&self.0, &request.node)?;
        let (status, form) = match &request.form {
            _ if request.action == Some(Action::Cancel) => (Status::Canceled, None),
            Some(form) if form.kind == FormKind::Cancel => (Status::Canceled, None),
            None => (Status::Executing, Some(command.input_form(&self.0))),
            Some(form) if field(form, &["muc", "channel"]).is_some() => {
                return Err(bad_request("A room needs no registration of its own. Join it or subscribe to it."));
            }
            Some(form) if command.is_register => {
                (Status::Completed, Some(self.register(context, from, command.platform, form).await?))
            }
            Some(form) => {
                unregister(context, command.platform, form).await?;
                (Status::Completed, None)
            }
        };
        Ok(Some(request.answer(status, form).to_element()))
    }

    async fn register(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        platform: Platform,
        form: &Form,
    ) -> Result<Form, StanzaError> {
        let target = Target { service: self.0.address.clone().into(), node: None };
        let requested = Registration::new(context, target, from).await?;
        let mut native = self.0.read_device(context, platform, form).await?;
        native.secret = Some(context.random_id());
        let saved = self.0.save_device(context, Registration { native: Some(native), ..requested }).await?;
        Ok(Form::new(FormKind::Result)
            .with(Field { kind: Some(FieldKind::JidSingle), ..Field::new("jid", [self.0.address.as_str()]) })
            .with(Field::new("node", saved.target.node))
            .with(Field::new("secret", saved.native.and_then(|native| native.secret))))
    }
}

/// Removes the devices that match all of the form's fields.
async fn unregister(context: &mut Context<'_>, platform: Platform, form: &Form) -> Result<(), StanzaError> {
    let [token, installation, node, app] =
        [TOKEN_FIELDS, INSTALLATION_FIELDS, &["node"], &["app"]].map(|names| field(form, names));
    if token.or(installation).or(node).is_none() {
        return Err(bad_request("One of the fields token, device-id and node is required."));
    }
    let is_selected = |it: &Registration| {
        it.native.as_ref().is_some_and(|native| {
            native.address.platform == platform
                // An APNs token is hexadecimal, in either case.
                && token.is_none_or(|token| token.eq_ignore_ascii_case(&native.address.token))
                && (installation.is_none() || installation == native.installation.as_deref())
                && (node.is_none() || node == it.target.node.as_deref())
                && app.is_none_or(|app| app == native.address.app)
        })
    };
    match stored::remove(context, is_selected).await? {
        0 => Err(StanzaError::new(Condition::ItemNotFound).with_text("This account has no such device.")),
        _ => Ok(()),
    }
}
