//! Finds a command, and runs it.

use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use serde_json::Value;
use vesta_management::Declarations;
use vesta_management::command::{Effect, Input};
use vesta_notice::in_english;

use super::{Call, Caller, Command, validation};
use crate::error::{Error, Notice, Result};
use crate::state::Admin;

static COMMAND_SET: OnceLock<CommandSet> = OnceLock::new();

/// The commands and the audit log, which higher layers supply.
pub(crate) struct CommandSet {
    pub(crate) commands: Vec<Command>,
    pub(crate) modules: Declarations,
    /// Runs a command, and records it under the given virtual host.
    pub(crate) run_audited: fn(&Command, Call, String, Input) -> BoxFuture<'_, Result<Value>>,
}

impl CommandSet {
    pub(crate) fn get_or_init(build: fn() -> Self) -> &'static Self {
        COMMAND_SET.get_or_init(build)
    }

    /// The command set, for code that runs only after [`Admin::start`].
    pub(crate) fn get() -> &'static Self {
        COMMAND_SET.get().expect("`Admin::start` has built the command set")
    }

    pub(crate) fn command(&self, name: &str) -> Result<&Command> {
        let found = self.commands.iter().find(|it| it.name == name);
        found.ok_or_else(|| not_found!("command-not-found", "there is no command {name:?}", name))
    }
}

impl Command {
    /// Runs the handler with an authorized and validated input.
    pub(crate) async fn execute(&self, call: Call, input: Input) -> Result<Value> {
        (self.handler)(call, input.clone()).await.map_err(|error| validation::locate_error(&self.inputs, &input, error))
    }
}

pub(crate) fn router_stopping() -> Error {
    failure!(Unavailable, "router-stopping", "the router is stopping")
}

impl Admin {
    /// Fails if a new password that was entered on a web page is too short.
    pub(crate) fn check_web_password(&self, host: &str, password: &str) -> Result<()> {
        let count = self.configuration.web_password_length_min(host);
        if password.chars().count() < count {
            return Err(
                invalid!("password-too-short", "the password has fewer than {count} characters", count).at("password")
            );
        }
        Ok(())
    }

    /// Runs `work` in a task, so that a caller's disconnect cannot cancel it halfway.
    pub(crate) async fn run_to_completion<T: Send + 'static>(&self, work: BoxFuture<'static, T>) -> Result<T> {
        let (sender, outcome) = tokio::sync::oneshot::channel();
        self.router.spawn(async move { drop(sender.send(work.await)) });
        outcome.await.map_err(|_| router_stopping())
    }

    /// Runs a command. The notices in its output are still values.
    ///
    /// # Errors
    /// The caller is not authorized, the input is invalid, or the command fails.
    pub async fn run(self: &Arc<Self>, caller: &Caller, name: &str, mut input: Input) -> Result<Value> {
        let command = CommandSet::get().command(name)?;
        input.retain(|_, value| !value.is_null());
        // REST adds the message's `code` to an object, which a script may write back.
        if command.name.ends_with(".update") && command.input("code").is_none() {
            input.shift_remove("code");
        }
        let ignored = Vec::from_iter(
            command.read_only_fields.iter().filter(|name| input.shift_remove(*name).is_some()).map(String::as_str),
        );
        let domain = self.authorize(caller, command, &mut input).await?;
        validation::validate_input(&command.inputs, &input)?;
        if caller.front_end == "console"
            && name.starts_with("user.")
            && let Some(Value::String(password)) = input.get("password")
        {
            self.check_web_password(&domain, password)?;
        }
        let call = Call { admin: self.clone(), caller: caller.clone() };
        if command.effect == Effect::Read {
            return command.execute(call, input).await;
        }
        let mut output =
            self.run_to_completion((CommandSet::get().run_audited)(command, call, domain, input)).await??;
        if let Some(message) = output.get_mut("message")
            && !ignored.is_empty()
            && let Ok(notice) = serde_json::from_value::<Notice>(message.clone())
        {
            let fields = ignored.join(", ");
            let next = notice!("fields-ignored", "These fields can only be read, and were ignored: {fields}.", fields);
            *message = serde_json::json!(notice.followed_by(next));
        }
        Ok(output)
    }

    /// [`Admin::run`] with a JSON object, and the output in English.
    pub(crate) async fn call_with_json(self: &Arc<Self>, caller: &Caller, name: &str, input: Value) -> Result<Value> {
        self.run(caller, name, into_input(input)).await.map(in_english)
    }

    /// [`Admin::run_list`] with the items in English.
    pub(crate) async fn call_list_command(
        self: &Arc<Self>,
        caller: &Caller,
        name: &str,
        input: Value,
        limit: usize,
    ) -> Result<Vec<Value>> {
        Ok(self.run_list(caller, name, input, limit).await?.into_iter().map(in_english).collect())
    }

    /// The items of all pages of a list, up to `limit`.
    pub(crate) async fn run_list(
        self: &Arc<Self>,
        caller: &Caller,
        name: &str,
        mut input: Value,
        limit: usize,
    ) -> Result<Vec<Value>> {
        let mut items = Vec::new();
        if CommandSet::get().command(name)?.input("limit").is_some() {
            input["limit"] = limit.min(1000).into();
        }
        loop {
            let mut page = self.run(caller, name, into_input(input.clone())).await?;
            items.append(page["items"].as_array_mut().unwrap_or(&mut Vec::new()));
            input["cursor"] = page["next"].take();
            if input["cursor"].is_null() || items.len() >= limit {
                items.truncate(limit);
                return Ok(items);
            }
        }
    }
}

fn into_input(object: Value) -> Input {
    if let Value::Object(input) = object { input } else { Input::new() }
}
