//! Webhooks and their deliveries.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use vesta_plugins::config::Webhook;
use vesta_plugins::webhook::{Sender, new_secret};
use vesta_storage::administration::webhooks::StoredDelivery;

use super::{List, Named, add, remove, replace, switch};
use crate::access::Role::Administrator;
use crate::commands::Nothing;
use crate::commands::federation::Step;
use crate::error::{Result, invalid, missing};
use crate::plugins::webhooks::new_id;
use crate::registry::{Call, Registry};
use crate::types::{Done, Page, Paging, Password, Time, done, now};

pub(super) fn register(registry: &mut Registry) {
    registry.add("webhook.list", "GET /webhooks", Administrator, "Webhooks", list);
    registry.add(
        "webhook.add",
        "POST /webhooks",
        Administrator,
        "Add webhook. A generated secret is shown only once.",
        create,
    );
    let text = "Edit. Replaces all fields, but keeps the secret unless a new one is given.";
    registry.add("webhook.set", "PUT /webhooks/{name}", Administrator, text, |call, form: Form| {
        replace::<Webhooks>(call, form)
    });
    registry.add(
        "webhook.test",
        "POST /webhooks/{name}/tests",
        Administrator,
        "Test. Sends an event of the type test.",
        test,
    );
    registry.add("webhook.enable", "POST /webhooks/{name}/enable", Administrator, "Enable", switch::<Webhooks, true>);
    registry.add(
        "webhook.disable",
        "POST /webhooks/{name}/disable",
        Administrator,
        "Disable",
        switch::<Webhooks, false>,
    );
    registry.add("webhook.remove", "DELETE /webhooks/{name}", Administrator, "Remove. Its queue is deleted.", delete);
    registry.add("webhook.deliveries", "GET /webhooks/{name}/deliveries", Administrator, "Deliveries", deliveries);
    registry.add(
        "webhook.retry",
        "POST /webhooks/{name}/retries",
        Administrator,
        "Retry now. Sends all pending and failed events again.",
        retry,
    );
}

struct Webhooks;

impl List for Webhooks {
    const KEY: &str = "webhooks";
    const NOUN: &str = "webhook";

    fn has(config: &vesta_plugins::Config, name: &str) -> bool {
        config.webhooks.iter().any(|it| it.name == name)
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Form {
    /// Its name, of lower-case letters, digits, - and _.
    name: String,
    /// Where events are posted.
    url: String,
    /// account.created, login, message.offline, room.created or report. Default: all.
    events: Option<Vec<String>>,
    /// Whether events include the text of messages and reports.
    include_body: Option<bool>,
    /// The key of the signatures, instead of a generated one.
    #[serde(serialize_with = "super::expose")]
    secret: Option<Password>,
}

#[derive(Serialize, JsonSchema)]
struct Created {
    /// The key of the signatures.
    secret: String,
}

async fn create(call: Call, form: Form) -> Result<Created> {
    let generated = form.secret.is_none().then(new_secret);
    let secret = form.secret.or(generated.as_deref().map(|it| Password(it.into())));
    add::<Webhooks>(call, Form { secret, ..form }).await?;
    Ok(Created { secret: generated.unwrap_or_else(|| "(as given)".into()) })
}

async fn delete(call: Call, Named { name }: Named) -> Result<Done> {
    let store = call.store.clone();
    let removed = remove::<Webhooks>(call, Named { name: name.clone() }).await?;
    store.delete_deliveries(&name).await?;
    Ok(removed)
}

fn find(call: &Call, name: &str) -> Result<Webhook> {
    call.configuration
        .plugins()
        .webhooks
        .into_iter()
        .find(|it| it.name == name)
        .ok_or_else(|| missing(format!("webhook {name}")))
}

#[derive(Serialize, JsonSchema)]
struct Row {
    name: String,
    enabled: bool,
    url: String,
    events: Vec<String>,
    include_body: bool,
    pending: u64,
    failed: u64,
}

async fn list(call: Call, _: Nothing) -> Result<Page<Row>> {
    let mut rows = Vec::new();
    for Webhook { name, enabled, url, events, include_body, .. } in call.configuration.plugins().webhooks {
        let (pending, failed) =
            (call.store.count_deliveries(&name, "pending").await?, call.store.count_deliveries(&name, "failed").await?);
        rows.push(Row { name, enabled, url, events, include_body, pending, failed });
    }
    Ok(rows.into_iter().collect())
}

async fn test(call: Call, Named { name }: Named) -> Result<Page<Step>> {
    let sender = Sender::new(&find(&call, &name)?, &call.configuration.plugins()).map_err(invalid)?;
    let body = json!({ "type": "test", "timestamp": Time(now()), "data": {} }).to_string();
    Ok([Step::new((1, sender.send(&new_id(now()), &body, now()).await))].into_iter().collect())
}

#[derive(Deserialize, JsonSchema)]
struct History {
    /// The webhook's name.
    name: String,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Delivery {
    created: Time,
    event: String,
    /// `pending`, `delivered` or `failed`.
    status: String,
    attempts: u64,
    /// The last attempt's HTTP status or error.
    response: String,
    next_attempt: Option<Time>,
    /// The value of the header `webhook-id`.
    id: String,
}

async fn deliveries(call: Call, History { name, paging }: History) -> Result<Page<Delivery>> {
    find(&call, &name)?;
    let rows = call.store.deliveries(&name, paging.cursor.as_deref().unwrap_or("~"), paging.fetch()).await?;
    let delivery = |StoredDelivery { id, event, status, attempts, created_at, due_at, response }| {
        let next_attempt = (status == "pending").then_some(Time(due_at));
        Delivery { created: Time(created_at), event, status, attempts, response, next_attempt, id }
    };
    Ok(paging.page(rows.into_iter().map(delivery).collect(), |it| it.id.clone()))
}

async fn retry(call: Call, Named { name }: Named) -> Result<Done> {
    find(&call, &name)?;
    done(format!("Events to send again: {}.", call.store.retry_deliveries(&name, now()).await?))
}
