//! Declares administration commands. Each becomes a subcommand of `vesta ctl`, a REST route and a form in the console.
//!
//! A command belongs to the virtual host that its input names in a field `domain`, `account` or `room`. Without such a
//! field it concerns the whole deployment, and a role that is limited to one domain may not run it.
//!
//! In an input field's schema, `"x-scope" = true` marks another field as an account that the caller must be allowed to
//! manage, and `"x-scope" = false` exempts a field from the domain check. `"x-private" = true` keeps a value out of the
//! audit log, and `"x-header"` names an HTTP header that may carry it.

use std::borrow::Cow;
use std::sync::Arc;

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use vesta_notice::in_english;

use crate::coded::{Error, ErrorKind, Result};
use crate::{CommandContext, Declarations, Role};

/// A command's input.
pub type Input = Map<String, Value>;

/// A type-erased command handler, whose input and output are JSON.
pub type Handler<C> = Box<dyn Fn(C, Input) -> BoxFuture<'static, crate::Result<Value>> + Send + Sync>;

/// A [`Handler`] whose errors and notices keep their machine-readable codes, instead of becoming English text.
pub type CodedHandler<C> = Arc<dyn Fn(C, Input) -> BoxFuture<'static, Result<Value>> + Send + Sync>;

/// A command's effect on the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Only reads data.
    Read,
    /// Reads users' content, and is recorded in the audit log.
    AuditedRead,
    /// Changes something.
    Change,
    /// Changes something that cannot be undone.
    Destructive,
}

/// Whether the token of an app's back end may run a command, on accounts without a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackEndAccess {
    /// The token may not run the command. This is the default.
    Denied,
    /// The command is allowed, and each call is audited as usual.
    Allowed,
    /// The command is allowed, and its calls are as frequent as chat messages. So after one call, the audit log omits
    /// further calls for the same addresses for an hour.
    Chat,
}

/// A further right of a back end's token, which is granted when the token is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, serde::Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum BackEndScope {
    /// Reads history and presence, and lists users, rooms, conversations and files.
    Read,
    /// Uploads files in users' names.
    Upload,
    /// Deletes messages, conversations and files.
    Delete,
}

impl BackEndScope {
    /// How the scope's commands are audited.
    pub fn access(self) -> BackEndAccess {
        if self == Self::Delete { BackEndAccess::Allowed } else { BackEndAccess::Chat }
    }

    /// The name in commands and in the database.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Upload => "upload",
            Self::Delete => "delete",
        }
    }
}

/// A declared command, whose handler takes a context `C` along with its input.
#[non_exhaustive]
pub struct DeclaredCommand<C> {
    /// The command's name as `subject.verb`. On the command line it is `vesta ctl subject verb`.
    pub name: &'static str,
    /// The HTTP method, and the path below `/api/v1`.
    pub route: &'static str,
    /// The lowest role that may run the command.
    pub role: Role,
    /// The help text: a title, then a full stop and the details.
    pub description: &'static str,
    /// By default a GET reads, a DELETE is destructive, and the other methods change something.
    pub effect: Effect,
    /// Whether the token of an app's back end may run the command.
    pub back_end: BackEndAccess,
    /// The scope that such a token needs.
    pub back_end_scope: Option<BackEndScope>,
    /// The help text for all commands of this subject. One of them supplies it.
    pub group_description: Option<&'static str>,
    /// The JSON schema of the command's input.
    pub input_schema: Value,
    /// The JSON schema of the command's output.
    pub output_schema: Value,
    /// The function that executes the command.
    pub handler: Handler<C>,
    /// The same function as `handler`, with coded errors. `None` after `map_context`.
    coded: Option<CodedTwin<C>>,
}

/// The form of a command's `handler` whose errors keep their codes. An extension may replace the public `handler`, and
/// the twin must then no longer be used.
struct CodedTwin<C> {
    /// The memory address of the original `handler`. A different address shows that it has been replaced.
    plain_address: usize,
    handler: CodedHandler<C>,
}

fn address_of<C>(handler: &Handler<C>) -> usize {
    std::ptr::from_ref(&**handler).addr()
}

/// A type's `JsonSchema` implementation, without the type.
#[derive(Clone, Copy)]
pub(crate) struct ErasedSchema {
    name: fn() -> Cow<'static, str>,
    build: fn(&mut SchemaGenerator) -> Schema,
}

impl ErasedSchema {
    pub(crate) fn of<T: JsonSchema>() -> Self {
        Self { name: T::schema_name, build: T::json_schema }
    }

    pub(crate) fn generate(self, settings: SchemaSettings) -> Value {
        let mut generator = settings.with(|it| it.inline_subschemas = true).into_generator();
        let mut schema = (self.build)(&mut generator);
        schema.ensure_object().entry("title").or_insert((self.name)().into());
        // A recursive type cannot be inlined.
        if !generator.definitions().is_empty() {
            let apply_transforms = true;
            schema.insert("$defs".into(), generator.take_definitions(apply_transforms).into());
        }
        schema.to_value()
    }
}

fn refuse_input(error: serde_json::Error) -> BoxFuture<'static, Result<Value>> {
    Box::pin(std::future::ready(Err(invalid!("input-invalid", "{rest}", rest = error.to_string()))))
}

fn encode_output<O: Serialize, E: Into<Error>>(output: std::result::Result<O, E>) -> Result<Value> {
    fn unencodable(error: serde_json::Error) -> Error {
        ErrorKind::Unavailable.because(error.to_string())
    }
    match output {
        Ok(output) => serde_json::to_value(output).map_err(unencodable),
        Err(error) => Err(error.into()),
    }
}

impl<C: Send + 'static> DeclaredCommand<C> {
    /// Declares a command with a typed handler. The doc comments of `I`'s fields become the help texts.
    pub fn define<I, O, E: Into<Error>, F>(
        name: &'static str,
        route: &'static str,
        role: Role,
        description: &'static str,
        function: fn(C, I) -> F,
    ) -> Self
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema,
        F: Future<Output = std::result::Result<O, E>> + Send + 'static,
    {
        // This body is compiled for each of several hundred commands, so it holds only what depends on all three types.
        let handler: CodedHandler<C> = Arc::new(move |call, input| match I::deserialize(input) {
            Ok(input) => Box::pin(async move { encode_output(function(call, input).await) }),
            Err(error) => refuse_input(error),
        });
        Self::from_erased(name, route, role, description, [ErasedSchema::of::<I>(), ErasedSchema::of::<O>()], handler)
    }

    /// The part of `define` that does not depend on the handler's types.
    fn from_erased(
        name: &'static str,
        route: &'static str,
        role: Role,
        description: &'static str,
        [input, output]: [ErasedSchema; 2],
        coded: CodedHandler<C>,
    ) -> Self {
        let effect = match route.split(' ').next() {
            Some("GET") => Effect::Read,
            Some("DELETE") => Effect::Destructive,
            _ => Effect::Change,
        };
        let input_schema = input.generate(SchemaSettings::draft2020_12());
        let output_schema = output.generate(SchemaSettings::draft2020_12().for_serialize());
        // The plain handler wraps the coded one, and turns its notices and errors into English text.
        let wrapped = coded.clone();
        let handler: Handler<C> =
            Box::new(move |call, input| Box::pin(wrapped(call, input).map_ok(in_english).err_into()));
        let coded = Some(CodedTwin { plain_address: address_of(&handler), handler: coded });
        let back_end = BackEndAccess::Denied;
        let group_description = None;
        Self {
            name,
            route,
            role,
            description,
            effect,
            back_end,
            back_end_scope: None,
            group_description,
            input_schema,
            output_schema,
            handler,
            coded,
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

    /// Grants [`BackEndAccess::Chat`].
    pub fn allow_back_end_chat(&mut self) -> &mut Self {
        self.back_end = BackEndAccess::Chat;
        self
    }

    /// Lets a back end's token with this scope run the command. Only a deletion is audited at each call.
    pub fn allow_scope(&mut self, scope: BackEndScope) -> &mut Self {
        self.back_end = scope.access();
        self.back_end_scope = Some(scope);
        self
    }

    /// Takes the handler out of the command. Its errors keep their codes, unless an extension has replaced `handler`.
    pub fn into_handler(self) -> CodedHandler<C> {
        match self.coded {
            Some(twin) if twin.plain_address == address_of(&self.handler) => twin.handler,
            _ => Arc::new(move |call, input| Box::pin((self.handler)(call, input).err_into())),
        }
    }

    /// Adapts the command to the context type `D`, which `convert` turns into a `C`. Its errors lose their codes.
    pub fn map_context<D: 'static>(self, convert: fn(D) -> C) -> DeclaredCommand<D> {
        let Self { name, route, role, description, effect, back_end, group_description, handler, .. } = self;
        let handler = Box::new(move |call, input| handler(convert(call), input));
        DeclaredCommand {
            name,
            route,
            role,
            description,
            effect,
            back_end_scope: self.back_end_scope,
            back_end,
            group_description,
            input_schema: self.input_schema,
            output_schema: self.output_schema,
            handler,
            coded: None,
        }
    }
}

impl Declarations {
    /// Adds a [`DeclaredCommand`]. The server checks the caller's role and domain, and writes the audit entry, before
    /// `function` runs.
    pub fn define<I, O, F>(
        &mut self,
        name: &'static str,
        route: &'static str,
        role: Role,
        description: &'static str,
        function: fn(CommandContext, I) -> F,
    ) -> &mut DeclaredCommand<CommandContext>
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema,
        F: Future<Output = Result<O>> + Send + 'static,
    {
        self.commands.push_mut(DeclaredCommand::define(name, route, role, description, function))
    }
}
