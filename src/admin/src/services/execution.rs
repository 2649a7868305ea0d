//! Runs a command for a caller: authorizes it, validates the input, and records it in the audit log.

use std::sync::Arc;

use serde_json::Value;
use vesta_notice::in_english;

use super::audit;
use crate::command_registry::{Call, Caller, Command, CommandSet, Effect, Input, validation};
use crate::error::{Notice, Result};
use crate::state::Admin;

/// The largest page that a list command returns.
const PAGE_ITEMS_MAX: usize = 1000;

impl Admin {
    /// Runs a command. The notices in its output are not rendered as text yet.
    ///
    /// # Errors
    /// The caller is not authorized, the input is invalid, or the command fails.
    pub async fn run(self: &Arc<Self>, caller: &Caller, name: &str, mut input: Input) -> Result<Value> {
        let command = CommandSet::get().command(name)?;
        let ignored_fields = remove_ignored_input(command, &mut input);
        let (input, domain) = self.authorize(caller, command, input).await?;
        self.check_suspension(caller, command, &input)?;
        validation::validate_input(&command.inputs, &input)?;
        // A password that is entered on a web page has a minimum length of its own.
        if caller.front_end == "console"
            && name.starts_with("user.")
            && let Some(Value::String(password)) = input.get("password")
        {
            self.check_web_password(&domain, password)?;
        }
        let call = Call { admin: self.clone(), caller: caller.clone() };
        // A plain read changes nothing, so it gets no audit entry and may be cancelled.
        if command.effect == Effect::Read {
            return command.execute(call, input).await;
        }
        let mut output = self.run_to_completion(audit::run_command(command, call, domain, input)).await??;
        report_ignored_fields(&mut output, &ignored_fields);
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
            input["limit"] = limit.min(PAGE_ITEMS_MAX).into();
        }
        loop {
            let mut page = self.run(caller, name, into_input(input.clone())).await?;
            if let Some(page_items) = page["items"].as_array_mut() {
                items.append(page_items);
            }
            input["cursor"] = page["next"].take();
            if input["cursor"].is_null() || items.len() >= limit {
                items.truncate(limit);
                return Ok(items);
            }
        }
    }
}

/// Removes nulls and the fields that only occur in output. Returns the names of the read-only fields that it removed.
fn remove_ignored_input<'a>(command: &'a Command, input: &mut Input) -> Vec<&'a str> {
    input.retain(|_, value| !value.is_null());
    // The REST API adds its message's `code` to the object that it returns, and a script may send that object back.
    if command.name.ends_with(".update") && command.input("code").is_none() {
        input.shift_remove("code");
    }
    let mut ignored = Vec::new();
    for field in &command.read_only_fields {
        if input.shift_remove(field).is_some() {
            ignored.push(field.as_str());
        }
    }
    ignored
}

/// Adds a sentence about the ignored fields to the output's message, if there is one.
fn report_ignored_fields(output: &mut Value, ignored: &[&str]) {
    if let Some(message) = output.get_mut("message")
        && !ignored.is_empty()
        && let Ok(notice) = serde_json::from_value::<Notice>(message.clone())
    {
        let fields = ignored.join(", ");
        let next = notice!("fields-ignored", "These fields can only be read, and were ignored: {fields}.", fields);
        *message = serde_json::json!(notice.followed_by(next));
    }
}

fn into_input(object: Value) -> Input {
    if let Value::Object(input) = object { input } else { Input::new() }
}
