//! A command's definition, and its registration.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use vesta_management::command::{BackEndAccess, BackEndScope, CodedHandler, DeclaredCommand, Effect, Input};

use super::fields::Field;
use super::{Caller, Role};
use crate::error::Result;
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
    /// Whether the token of an app's back end may run the command.
    pub back_end: BackEndAccess,
    /// The scope that such a token needs.
    pub back_end_scope: Option<BackEndScope>,
    /// The help text for all commands of this subject. One of them supplies it.
    pub group_description: Option<&'static str>,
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
    /// Builds a ZIP archive from the output. REST and the console send the archive instead of JSON, and `vesta ctl`
    /// omits the command.
    pub download: Option<fn(Arc<Admin>, Value) -> axum::response::Response>,
    pub(crate) output_schema: Value,
    /// The name in the audit log. It differs from `name` only if a release has recorded the action under another.
    pub(crate) audit_name: &'static str,
    /// False for the command of an extension.
    pub(crate) is_builtin: bool,
    /// Whether the command neither opens an account nor shows or stops its messages, so that a lesser role may run it
    /// on an account that a rule notifies.
    pub(crate) allows_notified_account: bool,
    /// Whether `vesta ctl` may run the command while its audit entry cannot be written, to repair the cluster.
    pub(crate) works_without_database: bool,
    /// The read-only fields of the object that the command writes. An input may include them, so that a GET's result
    /// can be written back.
    pub(crate) read_only_fields: Vec<String>,
    pub(crate) handler: CodedHandler<Call>,
}

/// Collects the commands.
#[derive(Default)]
pub struct Registry(pub(crate) Vec<Command>);

impl Registry {
    /// Registers a command. `route` is a method and a path: a GET reads, a DELETE is destructive, and other methods
    /// change data. `text` is the title, optionally followed by a full stop and the details.
    pub(crate) fn define<I, O, F>(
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
        self.insert(DeclaredCommand::define(name, route, role, text, handler), |call| call)
    }

    /// Registers a declared command. `convert` turns a `Call` into the context that the command's handler takes.
    pub(crate) fn insert<C: Send + 'static>(
        &mut self,
        mut declared: DeclaredCommand<C>,
        convert: fn(Call) -> C,
    ) -> &mut Command {
        let DeclaredCommand {
            name, route, role, description, effect, back_end, back_end_scope, group_description, ..
        } = declared;
        let output_schema = declared.output_schema.take();
        let (method, path) = route.split_once(' ').expect("a route is a method and a path");
        let (title, details) = description.split_once(". ").unwrap_or((description, ""));
        // A list is an object with an array named `items`. The second `items` is JSON Schema's keyword for an element.
        let item_schema = output_schema.pointer("/properties/items/items");
        let outputs = Field::from_schema(item_schema.unwrap_or(&output_schema));
        let is_list = item_schema.is_some();
        let inputs = Field::from_schema(&declared.input_schema);
        let handler = declared.into_handler();
        self.0.push_mut(Command {
            name,
            method,
            path,
            role,
            effect,
            back_end,
            back_end_scope,
            group_description,
            title,
            details,
            inputs,
            outputs,
            is_list,
            download: None,
            audit_name: name,
            is_builtin: false,
            allows_notified_account: false,
            works_without_database: false,
            output_schema,
            read_only_fields: Vec::new(),
            handler: Arc::new(move |call, input| handler(convert(call), input)),
        })
    }

    /// Fills in `read_only_fields` for each command that writes an object: a PUT or PATCH of the path that GET reads,
    /// or a POST to its parent.
    pub(crate) fn find_read_only_fields(&mut self) {
        let readers = self.0.iter().filter(|command| command.reads_one_object());
        let fields_by_path = Vec::from_iter(readers.map(|reader| (reader.path, reader.outputs.clone())));
        for command in self.0.iter_mut().filter(|it| matches!(it.method, "POST" | "PUT" | "PATCH")) {
            let mut names = Vec::new();
            for (object_path, fields) in &fields_by_path {
                if command.writes_object_at(object_path) {
                    names.extend(fields.iter().map(|field| field.name.clone()));
                }
            }
            // The result of an update also has a `message`, which a client may write back with the rest.
            if command.name.ends_with(".update") {
                names.push("message".to_owned());
            }
            names.retain(|name| command.input(name).is_none());
            command.read_only_fields = names;
        }
    }
}

impl Command {
    /// Whether the command is the GET of a single object, whose path ends in a parameter such as `{account}`.
    fn reads_one_object(&self) -> bool {
        self.method == "GET" && !self.is_list && self.path.ends_with('}')
    }

    /// Whether this POST, PUT or PATCH writes the object that a GET of `object_path` reads.
    fn writes_object_at(&self, object_path: &str) -> bool {
        if self.method == "POST" {
            object_path.rsplit_once('/').is_some_and(|(parent, _)| parent == self.path)
        } else {
            object_path == self.path
        }
    }

    /// Sets the help text for all commands of this subject.
    pub fn describe_group(&mut self, description: &'static str) -> &mut Self {
        self.group_description = Some(description);
        self
    }

    /// Grants [`BackEndAccess::Allowed`].
    pub fn allow_back_end(&mut self) -> &mut Self {
        self.back_end = BackEndAccess::Allowed;
        self
    }

    /// Like [`DeclaredCommand::allow_scope`].
    pub fn allow_scope(&mut self, scope: BackEndScope) -> &mut Self {
        self.back_end = scope.access();
        self.back_end_scope = Some(scope);
        self
    }

    pub(crate) fn allow_without_database(&mut self) -> &mut Self {
        self.works_without_database = true;
        self
    }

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
        // A caller who is limited to one domain can only run a command whose input names a domain or an address.
        let has_scope_field = SCOPE_FIELDS.iter().any(|name| self.input(name).is_some());
        let passes_domain_limit = caller.grant.domain.is_none() || has_scope_field;
        let has_required_scope = self.back_end_scope.is_none_or(|scope| caller.scopes.contains(&scope));
        let is_open_to_token = self.back_end != BackEndAccess::Denied && has_required_scope;
        let passes_back_end_limits = !caller.is_back_end || is_open_to_token;
        caller.grant.role >= self.role && passes_domain_limit && passes_back_end_limits
    }

    /// Builds an input from the text values of a form or query string. An empty value of an optional field counts as
    /// missing, unless the field is text that [`Field::is_kept_if_missing`].
    pub fn input_from_text<K: AsRef<str>, V: AsRef<str>>(&self, pairs: impl IntoIterator<Item = (K, V)>) -> Input {
        let mut input = Input::new();
        for (name, text) in pairs {
            match self.input(name.as_ref()) {
                Some(field) => field.parse_into(text.as_ref(), &mut input),
                None => {
                    // `validate_input` refuses the unknown field later.
                    input.insert(name.as_ref().into(), text.as_ref().into());
                }
            }
        }
        input
    }
}
