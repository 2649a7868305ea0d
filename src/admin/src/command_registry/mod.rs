//! The registry of commands. Every front end calls [`Admin::call`], which authorizes the caller and writes the audit log (threat T49).
//!
//! A command belongs to the virtual host that its input names in one of [`SCOPE_FIELDS`]. A command without such a field concerns the
//! whole deployment, and a role that is limited to one domain may not run it.

mod authorization;
pub(crate) mod back_end;
mod fields;

use std::sync::{Arc, LazyLock, OnceLock};

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use vesta_management::Declarations;
use vesta_management::command::{DeclaredCommand, Handler};
pub use vesta_management::command::{Effect, Input};

pub(crate) use self::fields::is_storable_text;
pub use self::fields::{FILE_BYTES_MAX, Field, Kind, text_of};
use crate::error::{ErrorKind, Result, not_found_error};
use crate::services::access::{Caller, Role};
use crate::services::audit;
use crate::state::Admin;

/// The input fields that hold a local address or domain.
pub const SCOPE_FIELDS: [&str; 6] = ["domain", "account", "room", "session", "to", "invited"];

/// The context that a command's handler gets with its input: the administration state and the caller.
pub struct Call {
    pub(crate) admin: Arc<Admin>,
    pub(crate) caller: Caller,
}

impl std::ops::Deref for Call {
    type Target = Admin;

    fn deref(&self) -> &Admin {
        &self.admin
    }
}

/// An administration command: its route, required role, fields and handler.
pub struct Command {
    /// The name, as `subject.verb`. In `vesta ctl`, the command is `subject verb`.
    pub name: &'static str,
    /// The HTTP method.
    pub method: &'static str,
    /// The path below `/api/v1`.
    pub path: &'static str,
    /// The lowest role that may run the command.
    pub role: Role,
    /// Whether the command reads, changes or destroys data.
    pub effect: Effect,
    /// A short title, such as "Create user", for buttons and menus.
    pub title: &'static str,
    /// The help text that follows the title. May be empty.
    pub details: &'static str,
    /// The input's fields.
    pub inputs: Vec<Field>,
    /// The output's fields, or those of a list's items.
    pub outputs: Vec<Field>,
    /// Whether the output is a list.
    pub is_list: bool,
    /// Builds a ZIP archive from the output. REST and the console send the archive instead of JSON, and `vesta ctl` omits the command.
    pub download: Option<fn(Arc<Admin>, Value) -> axum::response::Response>,
    pub(crate) output_schema: Value,
    /// False for the command of an extension.
    pub(crate) is_builtin: bool,
    /// The read-only fields of the object that the command writes. An input may include them, so that a GET's result can be written back.
    read_only_fields: Vec<String>,
    handler: Handler<Call>,
}

/// Collects the commands.
#[derive(Default)]
pub struct Registry(Vec<Command>);

static EXTENSION_COMMANDS: OnceLock<fn(&mut Registry)> = OnceLock::new();

static EXTENSION_MODULES: OnceLock<fn(&mut Declarations)> = OnceLock::new();

static REGISTRY: LazyLock<(Vec<Command>, Declarations)> = LazyLock::new(|| {
    let (mut registry, mut modules) = (crate::commands::builtin_registry(), Declarations::default());
    vesta_modules::declare(&mut modules);
    let builtin_count = registry.0.len() + modules.commands.len();
    EXTENSION_MODULES.get().inspect(|declare| declare(&mut modules));
    for command in std::mem::take(&mut modules.commands) {
        registry.insert(command.map_context(|call: Call| call.to_module_call()));
    }
    EXTENSION_COMMANDS.get().inspect(|register| register(&mut registry));
    registry.0[..builtin_count].iter_mut().for_each(|command| command.is_builtin = true);
    registry.find_read_only_fields();
    (registry.0, modules)
});

/// Adds the declarations of a binary's own modules. Only the first call counts, and it must precede any use of the registry.
pub fn extend_modules(declare: fn(&mut Declarations)) {
    EXTENSION_MODULES.get_or_init(|| declare);
}

/// The modules' declarations of their periodic jobs and of the personal data that they store.
pub fn module_declarations() -> &'static Declarations {
    &REGISTRY.1
}

/// Adds the commands of a binary's own extensions. Only the first call counts, and it must precede any use of the registry.
pub fn extend(register: fn(&mut Registry)) {
    EXTENSION_COMMANDS.get_or_init(|| register);
}

/// All commands.
pub fn commands() -> &'static [Command] {
    &REGISTRY.0
}

/// The command with this name.
///
/// # Errors
/// No command has this name.
pub fn command(name: &str) -> Result<&'static Command> {
    commands().iter().find(|command| command.name == name).ok_or_else(|| not_found_error(format!("command {name:?}")))
}

impl Registry {
    /// Registers a command. `route` is a method and a path: a GET reads, a DELETE is destructive, and other methods change data. `text` is
    /// the title, optionally followed by a full stop and the details.
    pub fn add<I, O, F>(
        &mut self,
        name: &'static str,
        route: &'static str,
        role: Role,
        text: &'static str,
        handler: fn(Call, I) -> F,
    ) -> &mut Command
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema,
        F: Future<Output = Result<O>> + Send + 'static,
    {
        self.insert(DeclaredCommand::new(name, route, role, text, handler))
    }

    fn insert(&mut self, declared: DeclaredCommand<Call>) -> &mut Command {
        let DeclaredCommand { name, route, role, description, effect, input_schema, output_schema, handler, .. } =
            declared;
        let (method, path) = route.split_once(' ').expect("a route is a method and a path");
        let (title, details) = description.split_once(". ").unwrap_or((description, ""));
        let items = output_schema.pointer("/properties/items/items");
        let (outputs, is_list) = (Field::from_schema(items.unwrap_or(&output_schema)), items.is_some());
        let inputs = Field::from_schema(&input_schema);
        self.0.push_mut(Command {
            name,
            method,
            path,
            role,
            effect,
            title,
            details,
            inputs,
            outputs,
            is_list,
            download: None,
            is_builtin: false,
            output_schema,
            read_only_fields: Vec::new(),
            handler,
        })
    }

    /// Fills in `read_only_fields` for each command that writes an object: a PUT or PATCH of the path that GET reads, or a POST to its parent.
    fn find_read_only_fields(&mut self) {
        let readers = self.0.iter().filter(|it| it.method == "GET" && !it.is_list && it.path.ends_with('}'));
        let objects = Vec::from_iter(readers.map(|it| (it.path, it.outputs.clone())));
        for command in self.0.iter_mut().filter(|it| matches!(it.method, "POST" | "PUT" | "PATCH")) {
            let writes_object = |path: &str| match command.method {
                "POST" => path.rsplit_once('/').is_some_and(|(parent, _)| parent == command.path),
                _ => path == command.path,
            };
            let fields = objects.iter().filter(|(path, _)| writes_object(path)).flat_map(|(_, fields)| fields);
            let message = command.name.ends_with(".update").then(|| "message".to_owned());
            command.read_only_fields =
                fields.map(|it| it.name.clone()).chain(message).filter(|name| command.input(name).is_none()).collect();
        }
    }
}

impl Command {
    /// The input field with this name.
    pub fn input(&self, name: &str) -> Option<&Field> {
        self.inputs.iter().find(|field| field.name == name)
    }

    /// Whether the command changes nothing.
    pub fn is_read(&self) -> bool {
        matches!(self.effect, Effect::Read | Effect::AuditedRead)
    }

    /// Whether the caller may run the command with at least one input.
    pub(crate) fn is_permitted_for(&self, caller: &Caller) -> bool {
        let has_scope = SCOPE_FIELDS.iter().any(|name| self.input(name).is_some());
        let is_listed = !caller.is_back_end || back_end::COMMANDS.contains(&self.name);
        is_listed && caller.grant.role >= self.role && (caller.grant.domain.is_none() || has_scope)
    }

    /// Builds an input from the text values of a form or query string. An empty value of an optional field counts as missing, unless the
    /// field is text that [`Field::is_kept_if_missing`].
    pub fn input_from_text<K: AsRef<str>, V: AsRef<str>>(&self, pairs: impl IntoIterator<Item = (K, V)>) -> Input {
        let mut input = Input::new();
        for (name, text) in pairs {
            match self.input(name.as_ref()) {
                Some(field) => field.parse_into(text.as_ref(), &mut input),
                None => drop(input.insert(name.as_ref().into(), text.as_ref().into())),
            }
        }
        input
    }
}

impl Admin {
    /// Runs a command.
    ///
    /// # Errors
    /// The caller is not authorized, the input is invalid, or the command fails.
    pub async fn call(self: &Arc<Self>, caller: &Caller, name: &str, mut input: Input) -> Result<Value> {
        let command = command(name)?;
        input.retain(|_, value| !value.is_null());
        let ignored = Vec::from_iter(
            command.read_only_fields.iter().filter(|name| input.shift_remove(*name).is_some()).map(String::as_str),
        );
        let domain = self.authorize(caller, command, &mut input).await?;
        fields::validate_input(&command.inputs, &input)?;
        let call = Call { admin: self.clone(), caller: caller.clone() };
        if command.effect == Effect::Read {
            return (command.handler)(call, input).await;
        }
        // Run in a task, so that a disconnect cannot cancel the command halfway. The command runs only if its audit entry is written.
        let (sender, outcome) = tokio::sync::oneshot::channel();
        self.router.spawn(async move {
            let admin = call.admin.clone();
            let audited = async {
                let repeat_key = audit::repeats::key(&call.caller, command.name, &input, crate::types::now());
                if repeat_key.is_some_and(|key| admin.audited_calls.contains(key)) {
                    return (command.handler)(call, input).await;
                }
                let recorded = audit::redacted_input(command, &input);
                let entry = audit::begin_entry(&admin, &call.caller, command.name, &domain, &recorded).await?;
                let outcome = (command.handler)(call, input).await;
                audit::finish_entry(&admin, entry, outcome.as_ref().err().map(ToString::to_string)).await;
                if let Some(key) = repeat_key.filter(|_| outcome.is_ok()) {
                    admin.audited_calls.insert(key);
                }
                outcome
            };
            let _ = sender.send(audited.await);
        });
        let mut output = outcome.await.map_err(|_| ErrorKind::Unavailable.with_detail("the router is stopping"))??;
        if let Some(Value::String(message)) = output.get_mut("message").filter(|_| !ignored.is_empty()) {
            *message += &format!(" These fields can only be read, and were ignored: {}.", ignored.join(", "));
        }
        Ok(output)
    }

    /// [`Admin::call`] with a JSON object.
    pub(crate) async fn call_with_json(self: &Arc<Self>, caller: &Caller, name: &str, input: Value) -> Result<Value> {
        self.call(caller, name, if let Value::Object(input) = input { input } else { Input::new() }).await
    }

    /// The items of all pages of a list, up to `limit`.
    pub(crate) async fn call_list_command(
        self: &Arc<Self>,
        caller: &Caller,
        name: &str,
        mut input: Value,
        limit: usize,
    ) -> Result<Vec<Value>> {
        let mut items = Vec::new();
        if command(name)?.input("limit").is_some() {
            input["limit"] = limit.min(1000).into();
        }
        loop {
            let mut page = self.call_with_json(caller, name, input.clone()).await?;
            items.append(page["items"].as_array_mut().unwrap_or(&mut Vec::new()));
            input["cursor"] = page["next"].take();
            if input["cursor"].is_null() || items.len() >= limit {
                items.truncate(limit);
                return Ok(items);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_routes_are_unique_and_path_parameters_are_inputs() {
        for (at, command) in commands().iter().enumerate() {
            let clashes = |other: &Command| {
                other.name == command.name || (other.method, other.path) == (command.method, command.path)
            };
            assert!(!commands()[..at].iter().any(clashes), "{}", command.name);
            for parameter in command.path.split('/').filter_map(|it| it.strip_prefix('{')?.strip_suffix('}')) {
                assert!(
                    command.input(parameter).is_some_and(|field| field.is_required),
                    "{}: {parameter}",
                    command.name
                );
            }
            assert!(command.inputs.iter().all(|field| !field.description.is_empty()), "{}", command.name);
        }
    }

    /// If one of the `SCOPE_FIELDS` were optional in a command without a `domain` field, a caller whose role is limited to one domain could
    /// bypass the domain check by omitting that field.
    #[test]
    fn scope_fields_are_required_in_commands_without_a_domain_field() {
        for command in commands().iter().filter(|command| command.input("domain").is_none()) {
            assert!(
                SCOPE_FIELDS.iter().filter_map(|name| command.input(name)).all(|it| it.is_required),
                "{}",
                command.name
            );
        }
    }
}
