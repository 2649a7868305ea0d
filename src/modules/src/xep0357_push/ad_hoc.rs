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

    /// The command with this node. The error lists the valid nodes.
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

    /// The form that asks a client for the command's arguments.
    fn input_form(self, server: &AppServer) -> Form {
        let optional = |name, label: &str| Field {
            kind: Some(FieldKind::TextSingle),
            label: Some(label.into()),
            required: false,
            ..Field::new(name, None::<String>)
        };
        let required = |name, label: &str| Field { required: true, ..optional(name, label) };
        let mut fields = if !self.is_register {
            vec![optional("token", "Device token or endpoint"), optional("node", "Node")]
        } else if self.platform == Platform::WebPush {
            vec![
                required("endpoint", "Endpoint"),
                required("p256dh", "Public key"),
                required("auth", "Authentication secret"),
            ]
        } else {
            vec![required("token", "Device token")]
        };
        let options =
            Vec::from_iter(server.app_names(self.platform).into_iter().map(|value| FieldOption { label: None, value }));
        let must_choose_app = self.is_register && options.len() > 1;
        fields.extend([
            optional("device-id", "Installation id"),
            Field { kind: Some(FieldKind::ListSingle), options, required: must_choose_app, ..optional("app", "App") },
        ]);
        Form { title: Some(self.title()), fields, ..Form::new(FormKind::Form) }
    }
}

/// Forwards a command from the service to its sender's account, as a signal whose topic is the sender's resource.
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
        // The signal carries only the id of the client's IQ, so the IQ is rebuilt in order to respond to it.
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
    /// Executes the command in a signal's body. A request without a form gets the input form.
    async fn execute(&self, context: &mut Context<'_>, from: &Jid, body: &Element) -> IqAnswer {
        let request = Command::parse(body.children().next().ok_or(Condition::BadRequest)?)?;
        let command = DeviceCommand::find(&self.0, &request.node)?;
        if request.action == Some(Action::Cancel) {
            return Ok(Some(request.answer(Status::Canceled, None).to_element()));
        }
        let (status, form) = match &request.form {
            Some(form) if form.kind == FormKind::Cancel => (Status::Canceled, None),
            None => (Status::Executing, Some(command.input_form(&self.0))),
            // With these fields, a client asks for a separate registration for one room.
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

    /// Saves the device in a form, and returns the address, node and secret with which the client enables it.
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
    let token = field(form, TOKEN_FIELDS);
    let installation = field(form, INSTALLATION_FIELDS);
    let node = field(form, &["node"]);
    let app = field(form, &["app"]);
    if token.or(installation).or(node).is_none() {
        return Err(bad_request("One of the fields token, device-id and node is required."));
    }
    let is_selected = |registration: &Registration| {
        let Some(native) = &registration.native else { return false };
        native.address.platform == platform
            // An APNs token is hexadecimal, in either case.
            && token.is_none_or(|token| token.eq_ignore_ascii_case(&native.address.token))
            && (installation.is_none() || installation == native.installation.as_deref())
            && (node.is_none() || node == registration.target.node.as_deref())
            && app.is_none_or(|app| app == native.address.app)
    };
    let removed_count = stored::remove(context, is_selected).await?;
    if removed_count == 0 {
        return Err(StanzaError::new(Condition::ItemNotFound).with_text("This account has no such device."));
    }
    Ok(())
}
