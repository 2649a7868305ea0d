//! Renders a template for a request. A template gets its data by running read-only commands as the caller, so a page
//! cannot show more than the API would.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Response};
use minijinja::Value;
use minijinja::value::Kwargs;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::request::{ConsoleRequest, Parameters, parameter_values};
use super::{list, navigation};
use crate::command_registry::{AccountUse, Command, Effect, Field, router_stopping};
use crate::commands::all::{command, commands};
use crate::error::{Error, ErrorKind, Result};
use crate::support::pages::{self, query_arguments, template_error, to_value};

/// Each rendering takes a thread, because the template engine cannot await. Further requests wait.
static RENDERING_THREADS: Semaphore = Semaphore::const_new(32);
/// The time for all reads of one page.
const READ_TIMEOUT: Duration = Duration::from_secs(100);

pub(super) type Variables = Vec<(&'static str, Value)>;

impl ConsoleRequest {
    /// The variables that need no command.
    fn variables(&self) -> Variables {
        let grant = &self.caller.grant;
        let domains = match &grant.domain {
            Some(own_domain) => vec![own_domain.clone()],
            None => self.admin.hosts(),
        };
        vec![
            ("path", self.path.clone().into()),
            // A later pair replaces an earlier one. In reverse order, the first value of a repeated parameter wins.
            ("query", Value::from_pairs(self.query.iter().rev().cloned())),
            ("here", self.path_and_query().into()),
            ("domain", self.domain().into()),
            ("domains", domains.into()),
            (
                "viewer",
                to_value(&json!({ "name": self.caller.name, "role": grant.role.name(), "domain": grant.domain })),
            ),
            ("menu", to_value(&navigation::menu(self))),
            ("sso_redirect_uri", crate::services::access::sso::redirect_uri(&self.admin).into()),
            ("chat_url", self.admin.configuration.chat_page_url(&self.domain()).into()),
            ("csrf", self.csrf_token().into()),
            ("notice", self.notice.clone().into()),
            ("now", crate::types::Time(crate::types::now()).to_string().into()),
        ]
    }

    /// The variables of a command's form.
    pub(super) fn form_variables(&self, command: &Command) -> Variables {
        let query = self.query.iter().filter(|(name, _)| !matches!(name.as_str(), "_each" | "_back")).cloned();
        let form = json!({
            "action": pages::url(&format!("/run/{}", command.name), query),
            "back": self.back_path(),
            "bulk_field": self.parameter("_field"),
        });
        let selected = to_value(&parameter_values(&self.query, "_each"));
        vec![("command", describe(command)), ("form", to_value(&form)), ("selected", selected)]
    }

    pub(super) async fn render(&self, template: String, variables: Variables) -> Result<String> {
        let permit = RENDERING_THREADS.acquire().await;
        let view = Arc::new(View { request: self.clone(), deadline: Instant::now() + READ_TIMEOUT });
        let rendering = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            view.render(&template, variables)
        });
        rendering.await.map_err(pages::rendering_failed)?
    }

    pub(super) async fn respond(&self, status: StatusCode, template: String, variables: Variables) -> Response {
        match self.render(template, variables).await {
            Ok(html) => (status, Html(html)).into_response(),
            Err(error) => self.error_page(&error),
        }
    }

    pub(super) fn error_page(&self, error: &Error) -> Response {
        let shown = json!({ "kind": error.kind, "text": self.language.render(&error.notice) });
        let variables = [self.variables(), vec![("error", to_value(&shown))]].concat();
        (error.kind.http_status(), pages::render("error.html", self.language, variables).map(Html)).into_response()
    }
}

/// One rendering, on a thread that may block.
struct View {
    request: ConsoleRequest,
    deadline: Instant,
}

impl View {
    fn render(self: Arc<Self>, template: &str, variables: Variables) -> Result<String> {
        // Makes a template function whose arguments are a name, usually a command's, and keyword parameters.
        let function = |run: fn(&View, &str, Parameters) -> Result<Value>| {
            let view = self.clone();
            Value::from_function(move |name: &str, arguments: Kwargs| {
                run(&view, name, query_arguments(&arguments)).map_err(template_error)
            })
        };
        let functions = vec![
            ("can", function(Self::can)),
            ("has_module", function(|view, name, _| Ok(view.has_module(name).into()))),
            ("has_provider", function(|view, name, _| Ok(view.has_provider(name).into()))),
            ("read", function(Self::read)),
            ("try_read", function(|view, name, input| Ok(view.error_as_value(view.read(name, input))))),
            ("read_list", function(Self::read_list)),
            ("embed_form", function(Self::embed_form)),
            ("is_destructive", function(|_, name, _| Ok((command(name)?.effect == Effect::Destructive).into()))),
            ("describe", function(|_, name, _| command(name).map(describe))),
            ("chart", Value::from_function(super::chart::chart)),
            ("command_names", Value::from_function(|| Value::from_iter(commands().iter().map(|it| it.name)))),
        ];
        pages::render(template, self.request.language, [self.request.variables(), functions, variables].concat())
    }

    /// Blocks the rendering thread until a read finishes, the page's deadline passes, or the router stops.
    fn wait<T>(&self, reading: impl Future<Output = Result<T>>) -> Result<T> {
        let stop = self.request.admin.stop_token();
        match Handle::current().block_on(stop.run_until_cancelled(timeout_at(self.deadline, reading))) {
            Some(Ok(outcome)) => outcome,
            Some(Err(_)) => Err(failure!(Unavailable, "page-timed-out", "the page took too long to load")),
            None => Err(router_stopping()),
        }
    }

    /// Whether a page offers a command. It is not offered for an account whose rights would refuse it. If the account's
    /// rights cannot be read, the command is offered, and reports the failure when it runs.
    fn can(&self, name: &str, input: Parameters) -> Result<Value> {
        if !self.request.may_run(name) {
            return Ok(false.into());
        }
        let command = command(name)?;
        let mut subjects = input.iter().filter(|(field, _)| !command.is_read() || field == "account");
        let is_refused = subjects.any(|(_, value)| self.is_protected_account(value, command.account_use()));
        Ok((!is_refused).into())
    }

    /// Whether the text is the address of an account that is known to have too many rights for this use.
    fn is_protected_account(&self, text: &str, usage: AccountUse) -> bool {
        let ConsoleRequest { admin, caller, .. } = &self.request;
        let Ok(address) = vesta_xmpp::Jid::parse(text) else { return false };
        let check = self.wait(admin.check_account_use(caller, &address.to_bare(), usage));
        check.is_err_and(|error| error.kind == ErrorKind::Forbidden)
    }

    /// Whether a module runs at the page's domain. `setting.describe` tells the same, but evaluates every key.
    fn has_module(&self, name: &str) -> bool {
        self.request.admin.router.engine().hooks(&self.request.domain()).is_some_and(|hooks| hooks.has_module(name))
    }

    /// Whether the page's domain has this login provider.
    fn has_provider(&self, name: &str) -> bool {
        self.request.admin.router.engine().login_policy(&self.request.domain()).is_some_and(|policy| policy.has(name))
    }

    fn read(&self, name: &str, input: Parameters) -> Result<Value> {
        let input = read_only_command(name)?.input_from_text(input);
        let output = self.wait(self.request.admin.run(&self.request.caller, name, input))?;
        Ok(to_value(&self.request.language.render_all(output)))
    }

    /// A list shows its own failure, so that the rest of the page and its filters stay usable.
    fn read_list(&self, name: &str, input: Parameters) -> Result<Value> {
        let mut list = list::List::new(&self.request, read_only_command(name)?, input);
        let error = self.wait(list.load()).err();
        list.error = error.map(|error| self.request.language.render(&error.notice));
        Ok(to_value(&self.request.language.render_all(json!(list))))
    }

    fn error_as_value(&self, outcome: Result<Value>) -> Value {
        outcome.unwrap_or_else(|error| {
            let text = self.request.language.render(&error.notice);
            to_value(&json!({ "error": text, "error_kind": error.kind }))
        })
    }

    /// Renders a command's form within a page, as if it was opened with this query.
    fn embed_form(&self, name: &str, mut query: Parameters) -> Result<Value> {
        let is_within_other_form = self.request.path.starts_with("/run/");
        if is_within_other_form {
            query.extend(self.request.query.iter().filter(|(name, _)| name == "_back").cloned());
        } else {
            query.extend([("_back".into(), self.request.path_and_query()), ("_inline".into(), "1".into())]);
        }
        let request = ConsoleRequest { query, ..self.request.clone() };
        let variables = request.form_variables(command(name)?);
        let view = Arc::new(View { request, deadline: self.deadline });
        view.render(&format!("forms/{name}.html"), variables).map(Value::from_safe_string)
    }
}

fn read_only_command(name: &str) -> Result<&'static Command> {
    let command = command(name)?;
    if !command.is_read() {
        return Err(invalid!("command-not-read-only", "a page cannot run {name}", name));
    }
    Ok(command)
}

/// The description of one of a command's fields for the templates.
fn describe_field(command: &Command, field: &Field) -> serde_json::Value {
    json!({
        "name": field.name,
        "label": field.label(),
        "description": field.description,
        "kind": format!("{:?}", field.kind).to_lowercase(),
        "format": field.item_format(),
        "choices": field.choices,
        "is_required": field.is_required,
        "is_kept_if_missing": field.is_kept_if_missing(),
        "is_deprecated": field.schema["deprecated"],
        "is_in_path": command.path.contains(&format!("{{{}}}", field.name)),
    })
}

/// A command's description for the templates. For an edit, `reader` is the command that reads the current values.
fn describe(command: &Command) -> Value {
    let is_reader = |it: &&Command| it.effect == Effect::Read && it.path == command.path && !it.is_list;
    let is_edit = matches!(command.method, "PUT" | "PATCH");
    let reader = if is_edit { commands().iter().find(is_reader) } else { None };
    to_value(&json!({
        "name": command.name,
        "id": command.name.replace('.', "-"),
        "title": command.title,
        "details": command.details,
        "role": command.role.name(),
        "method": command.method,
        "path": command.path,
        "reader": reader.map(|it| it.name),
        "is_builtin": command.is_builtin,
        "is_list": command.is_list,
        "is_download": command.download.is_some(),
        "inputs": Vec::from_iter(command.inputs.iter().map(|field| describe_field(command, field))),
        "outputs": Vec::from_iter(command.outputs.iter().map(|field| describe_field(command, field))),
    }))
}
