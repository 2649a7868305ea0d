//! The input of a route's handler, and its access to commands.

use std::net::IpAddr;
use std::sync::Arc;

use serde_json::Value;
use vesta_xmpp::{BareJid, Jid};

use crate::command_registry::validation::missing_field;
use crate::command_registry::{Caller, text_of};
use crate::error::{Result, none_if_not_found};
use crate::state::Admin;

/// The maximum number of items in one list response. These routes have no paging.
pub(super) const LIST_ITEMS_MAX: usize = 100_000;
/// The maximum number of commands that run concurrently to build one list.
pub(super) const CONCURRENT_COMMANDS: usize = 8;
/// The number of addresses per command, for a change that concerns many users.
const BATCH_SIZE: usize = 250;
/// Keeps a list of addresses below the 64 KiB of a field.
const BATCH_BYTES_MAX: usize = 60_000;

/// The parameters of a query string or a form.
pub(super) struct Query(pub(super) Vec<(String, String)>);

impl Query {
    /// A parameter's value, which may be empty. Clients differ in the case of names.
    pub(super) fn raw(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.raw(name).filter(|value| !value.is_empty())
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.raw(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>> {
        let parsed = self.text(name).map(str::parse).transpose();
        parsed.map_err(|_| invalid!("number-out-of-range", "{name} must be a whole number that is not negative", name))
    }
}

/// A request to a route that needs no `Authorization` header.
pub(super) struct PublicCall {
    pub(super) admin: Arc<Admin>,
    pub(super) client: IpAddr,
    pub(super) query: Query,
}

/// An authenticated request.
pub(super) struct Call {
    pub(super) admin: Arc<Admin>,
    pub(super) caller: Caller,
    pub(super) domain: String,
    pub(super) query: Query,
    pub(super) path_parameters: Vec<(&'static str, String)>,
    /// The body, checked against the route's entity. An omitted field is null.
    pub(super) body: Value,
}

impl Call {
    pub(super) fn new(admin: Arc<Admin>, caller: Caller, query: Query) -> Self {
        let domain = caller.grant.domain.clone().unwrap_or_else(|| admin.config.default_domain.clone());
        Self { admin, caller, domain, query, path_parameters: Vec::new(), body: Value::Null }
    }

    pub(super) async fn run(&self, command: &str, input: Value) -> Result<Value> {
        Box::pin(self.admin.call_with_json(&self.caller, command, input)).await
    }

    pub(super) async fn list(&self, command: &str, input: Value) -> Result<Vec<Value>> {
        let items = Box::pin(self.admin.call_list_command(&self.caller, command, input, LIST_ITEMS_MAX + 1)).await?;
        if items.len() > LIST_ITEMS_MAX {
            let count = LIST_ITEMS_MAX;
            return Err(invalid!(
                "list-too-long",
                "there are more than {count} items; use /api/v1, which has paging",
                count
            ));
        }
        Ok(items)
    }

    /// One field of each of a list's items.
    pub(super) async fn list_field(&self, command: &str, input: Value, field: &str) -> Result<Vec<String>> {
        Ok(self.list(command, input).await?.iter().map(|item| text_of(&item[field])).collect())
    }

    /// A parameter of the path. Empty if the route has none of this name.
    pub(super) fn path(&self, name: &str) -> &str {
        self.path_parameters.iter().find(|(key, _)| *key == name).map_or("", |(_, value)| value)
    }

    /// The path's parameter if the route has it, or else the body's list.
    pub(super) fn path_or_list(&self, parameter: &str, list: &str) -> Vec<String> {
        match self.path(parameter) {
            "" => strings(&self.body[list]),
            name => vec![name.to_owned()],
        }
    }

    /// Converts a JID, or a user name in this call's domain, to a normalized bare JID.
    pub(super) fn account_jid(&self, name: &str) -> Result<String> {
        let jid = match name.trim() {
            jid if jid.contains('@') => Jid::parse(jid).ok().map(|jid| jid.to_bare()),
            name => BareJid::parse(&format!("{name}@{}", self.domain)).ok(),
        };
        let account = jid.filter(|jid| jid.local().is_some()).map(|jid| jid.to_string());
        account.ok_or_else(|| {
            invalid!("account-invalid", "{name:?} is neither a user name nor a user's address", text = name)
        })
    }

    pub(super) async fn account_exists(&self, account: &str) -> Result<bool> {
        let outcome = self.run("user.properties", serde_json::json!({ "account": account })).await;
        Ok(none_if_not_found(outcome)?.is_some())
    }

    /// The account that the path names.
    pub(super) fn account(&self) -> Result<String> {
        self.account_jid(self.path("username"))
    }
}

/// Splits addresses into lists that one command accepts, by their number and by the 64 KiB of a field.
pub(super) fn batches<T: AsRef<str>>(addresses: &[T]) -> std::slice::Chunks<'_, T> {
    let longest = addresses.iter().map(|it| it.as_ref().len()).max().unwrap_or(0);
    // In a JSON list, each address also takes two quotes and a comma.
    let fitting_count = BATCH_BYTES_MAX / (longest + 3);
    addresses.chunks(fitting_count.clamp(1, BATCH_SIZE))
}

/// A text field that must not be empty.
pub(super) fn required<'a>(fields: &'a Value, name: &str) -> Result<&'a str> {
    fields[name].as_str().filter(|text| !text.is_empty()).ok_or_else(|| missing_field(name))
}

/// The items of a list. Null has none.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn strings(list: &Value) -> Vec<String> {
    items(list).iter().map(text_of).collect()
}

pub(super) fn localpart(address: &str) -> &str {
    address.split('@').next().unwrap_or_default()
}

/// Normalizes an address that may be a whole domain.
pub(super) fn bare_jid(text: &str) -> Result<String> {
    let jid =
        Jid::parse(text.trim()).map_err(|_| invalid!("address-invalid", "{text:?} is not an XMPP address", text))?;
    Ok(jid.bare_str().to_owned())
}
