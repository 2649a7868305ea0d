//! Serves ad-hoc commands. A command with several stages is one async function, which asks for one form after another.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, IqType, Jid, StanzaError, StanzaType, ns};

use super::{Action, Command, Form, FormKind, Status};
use crate::disco::{Identity, Info, Item, Items};
use crate::extension::{Subscription, lock};
use crate::{Client, IqRequest, random};

/// Further executions are refused with `resource-constraint`.
const EXECUTIONS_MAX: usize = 64;
/// An execution ends if its requester does not submit a form within this time.
const FORM_TIMEOUT: Duration = Duration::from_secs(600);

type Handler = Box<dyn Fn(Execution) -> BoxFuture<'static, Result<Completion, StanzaError>> + Send + Sync>;

/// A command for [`Client::serve_commands`].
pub struct ServedCommand {
    node: String,
    name: String,
    is_allowed: Box<dyn Fn(&Jid) -> bool + Send + Sync>,
    handler: Handler,
}

impl ServedCommand {
    /// `node` identifies the command, and users see its `name`. Only those for whom `is_allowed` is true can list and
    /// run it.
    pub fn new<F>(
        node: &str,
        name: &str,
        is_allowed: impl Fn(&Jid) -> bool + Send + Sync + 'static,
        handler: impl Fn(Execution) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<Completion, StanzaError>> + Send + 'static,
    {
        Self {
            node: node.into(),
            name: name.into(),
            is_allowed: Box::new(is_allowed),
            handler: Box::new(move |execution| Box::pin(handler(execution))),
        }
    }
}

/// The result of a command.
#[derive(Clone, Debug, Default)]
pub struct Completion {
    note: Option<String>,
    form: Option<Form>,
}

impl Completion {
    /// A result that is a text for the user.
    pub fn note(text: impl Into<String>) -> Self {
        Self { note: Some(text.into()), form: None }
    }

    /// A result that is a form of the type `result`.
    pub fn form(form: Form) -> Self {
        Self { note: None, form: Some(form) }
    }
}

/// One run of a command.
pub struct Execution {
    requester: Jid,
    /// The node and the session id.
    command: Command,
    /// The request that awaits the next stage or the result.
    pending: Arc<Mutex<Option<IqRequest>>>,
    later_requests: Subscription<IqRequest>,
}

impl Execution {
    /// Who runs the command.
    pub fn requester(&self) -> &Jid {
        &self.requester
    }

    /// Shows a form, and waits for its submission, which has a value in each required field.
    ///
    /// # Errors
    /// The requester has canceled the command, or has not answered for ten minutes. Return the error from the handler.
    pub async fn ask(&mut self, form: Form) -> Result<Form, StanzaError> {
        let ended = || StanzaError::new(Condition::NotAllowed).with_text("The command has ended.");
        let request = lock(&self.pending).take().ok_or_else(ended)?;
        request.answer(Some(&self.command.answer(Status::Executing, Some(form.clone())).to_element()));
        loop {
            let next = tokio::time::timeout(FORM_TIMEOUT, self.later_requests.next()).await;
            let request = next.ok().flatten().ok_or_else(ended)?;
            match read_submission(&request, &form) {
                Ok(Some(submission)) => {
                    *lock(&self.pending) = Some(request);
                    return Ok(submission);
                }
                Ok(None) => {
                    request.answer(Some(&self.command.answer(Status::Canceled, None).to_element()));
                    return Err(ended());
                }
                Err(error) => request.refuse(&error),
            }
        }
    }
}

fn bad_request(text: impl Into<String>) -> StanzaError {
    StanzaError::new(Condition::BadRequest).with_text(text)
}

fn read_command(request: &IqRequest) -> Result<Command, StanzaError> {
    Ok(Command::parse(&request.payload().ok_or(Condition::BadRequest)?)?)
}

/// The submission of `form`. `None` if the request cancels the command.
fn read_submission(request: &IqRequest, form: &Form) -> Result<Option<Form>, StanzaError> {
    let command = read_command(request)?;
    match command.action {
        Some(Action::Cancel) => return Ok(None),
        Some(Action::Previous) => return Err(bad_request("This command cannot go back.")),
        _ => {}
    }
    let submission = command.form.ok_or_else(|| bad_request("The form is missing."))?;
    if submission.kind == FormKind::Cancel {
        return Ok(None);
    }
    for name in form.fields.iter().filter(|field| field.required).filter_map(|field| field.name.as_deref()) {
        if submission.value(name).is_none_or(str::is_empty) {
            return Err(bad_request(format!("The field {name} is required.")));
        }
    }
    Ok(Some(submission))
}

fn node_of(request: &IqRequest) -> Option<String> {
    Some(request.payload()?.attribute("node")?.to_owned())
}

fn is_command(request: &IqRequest) -> bool {
    request.has_payload(ns::COMMANDS, "command") && request.stanza().kind == StanzaType::Iq(IqType::Set)
}

struct Responder {
    client: Client,
    commands: Vec<ServedCommand>,
    executions: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl Responder {
    fn handle(&mut self, request: IqRequest) {
        let Some(requester) = request.stanza().from.clone() else { return };
        if request.has_payload(ns::DISCO_ITEMS, "query") {
            return request.answer(Some(&self.list(&requester).to_element()));
        }
        let node = node_of(&request);
        let Some(command) = self.commands.iter().find(|command| Some(&command.node) == node.as_ref()) else {
            return request.refuse(&Condition::ItemNotFound.into());
        };
        if !(command.is_allowed)(&requester) {
            return request.refuse(&Condition::Forbidden.into());
        }
        if !is_command(&request) {
            return request.answer(Some(&describe(command).to_element()));
        }
        match read_command(&request) {
            Err(error) => request.refuse(&error),
            Ok(asked) if asked.session.is_some() => request.refuse(&bad_request("The command has ended.")),
            Ok(_) if self.executions.len() >= EXECUTIONS_MAX => request.refuse(&Condition::ResourceConstraint.into()),
            Ok(_) => self.executions.push(execute(&self.client, command, requester, request)),
        }
    }

    fn list(&self, requester: &Jid) -> Items {
        let mut items = Vec::new();
        if let Some(own_jid) = self.client.jid() {
            for command in self.commands.iter().filter(|command| (command.is_allowed)(requester)) {
                let node = Some(command.node.clone());
                items.push(Item { jid: own_jid.clone().into(), node, name: Some(command.name.clone()) });
            }
        }
        Items { node: Some(ns::COMMANDS.into()), items }
    }
}

fn describe(command: &ServedCommand) -> Info {
    Info {
        node: Some(command.node.clone()),
        identities: vec![Identity::new("automation", "command-node").with_name(&command.name)],
        features: vec![ns::COMMANDS.into(), ns::DATA_FORMS.into()],
        ..Info::default()
    }
}

/// Runs a command's handler, and answers the last request with its result.
fn execute(client: &Client, served: &ServedCommand, requester: Jid, request: IqRequest) -> BoxFuture<'static, ()> {
    let session = random::id();
    let command = Command { node: served.node.clone(), session: Some(session.clone()), ..Command::default() };
    let sender = requester.clone();
    let later_requests = client.requests(move |request| {
        let is_candidate = is_command(request) && request.stanza().from.as_ref() == Some(&sender);
        is_candidate && request.payload().is_some_and(|it| it.attribute("sessionid") == Some(&session))
    });
    let pending = Arc::new(Mutex::new(Some(request)));
    let handling =
        (served.handler)(Execution { requester, command: command.clone(), pending: pending.clone(), later_requests });
    Box::pin(async move {
        let outcome = handling.await;
        // No request is pending if the requester has canceled the command.
        let Some(request) = lock(&pending).take() else { return };
        match outcome {
            Ok(Completion { note, form }) => {
                let note = note.map(|text| Element::new(ns::COMMANDS, "note").with("type", "info").with_text(text));
                request.answer(Some(&command.answer(Status::Completed, form).to_element().with_children(note)));
            }
            Err(error) => request.refuse(&error),
        }
    })
}

impl Client {
    /// Lists and runs these commands, from this call on and while the returned future is polled. The future ends with
    /// the client. Call this before you send presence, which advertises the feature.
    pub fn serve_commands(&self, commands: Vec<ServedCommand>) -> impl Future<Output = ()> + Send + use<> {
        self.advertise([ns::COMMANDS, ns::DISCO_ITEMS]);
        let nodes = Vec::from_iter(commands.iter().map(|command| command.node.clone()));
        let mut requests = self.requests(move |request| {
            if request.has_payload(ns::DISCO_ITEMS, "query") {
                node_of(request).as_deref() == Some(ns::COMMANDS)
            } else if request.has_payload(ns::DISCO_INFO, "query") {
                node_of(request).is_some_and(|node| nodes.contains(&node))
            } else {
                is_command(request)
            }
        });
        let mut responder = Responder { client: self.clone(), commands, executions: FuturesUnordered::new() };
        async move {
            loop {
                tokio::select! {
                    request = requests.next() => match request {
                        Some(request) => responder.handle(request),
                        None => return,
                    },
                    Some(()) = responder.executions.next() => {}
                }
            }
        }
    }
}
