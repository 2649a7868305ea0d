//! Finds a command, and runs it.

use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use serde_json::Value;
use vesta_management::Declarations;
use vesta_management::command::{Effect, Input};

use super::{Call, Caller, Command, fields};
use crate::error::{Notice, Result};
use crate::state::Admin;

static CATALOG: OnceLock<Catalog> = OnceLock::new();

/// The commands and the audit log, which higher layers supply.
pub(crate) struct Catalog {
    pub(crate) commands: Vec<Command>,
    pub(crate) modules: Declarations,
    /// Runs a command, and records it under the given virtual host.
    pub(crate) run_audited: fn(&Command, Call, String, Input) -> BoxFuture<'_, Result<Value>>,
}

impl Catalog {
    pub(crate) fn get_or_init(build: fn() -> Self) -> &'static Self {
        CATALOG.get_or_init(build)
    }

    /// The catalog, for code that runs only after [`Admin::start`].
    pub(crate) fn get() -> &'static Self {
        CATALOG.get().expect("`Admin::start` has built the catalog")
    }

    pub(crate) fn command(&self, name: &str) -> Result<&Command> {
        self.commands
            .iter()
            .find(|it| it.name == name)
            .ok_or_else(|| not_found!("?", "there is no command {name:?}", name))
    }
}

impl Admin {
    /// Runs a command. The notices in its output are still values.
    ///
    /// # Errors
    /// The caller is not authorized, the input is invalid, or the command fails.
    pub async fn run(self: &Arc<Self>, caller: &Caller, name: &str, mut input: Input) -> Result<Value> {
        let command = Catalog::get().command(name)?;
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
            let _ = sender.send((Catalog::get().run_audited)(command, call, domain, input).await);
        });
        let mut output = outcome.await.map_err(|_| failure!(Unavailable, "?", "the router is stopping"))??;
        if let Some(message) = output.get_mut("message").filter(|_| !ignored.is_empty())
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
        let input = if let Value::Object(input) = input { input } else { Input::new() };
        self.run(caller, name, input).await.map(vesta_notice::in_english)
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
        if Catalog::get().command(name)?.input("limit").is_some() {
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
