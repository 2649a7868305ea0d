//! Commands that manage webhooks and their deliveries.
//!
//! Each webhook has two queues, one for message events and one for all others. Each has its own capacity, so messages
//! cannot crowd out other events. The commands here cover both queues.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use vesta_plugins::config::Webhook;
use vesta_plugins::webhook::{Sender, new_secret};
use vesta_storage::administration::webhooks::StoredDelivery;

use super::{ExtensionList, Named, add, is_in_file, missing_error, remove, replace, set_enabled, update};
use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Registry};
use crate::commands::common::Step;
use crate::error::{ErrorKind, Result};
use crate::services::plugins::webhooks::{Queue, new_delivery_id};
use crate::types::{
    Done, Listing, Page, Paging, Password, Saved, Time, mark_fields_unchanged_if_omitted, now, print_only_first_field,
};

pub(super) fn register(registry: &mut Registry) {
    registry
        .define(
            "webhook.list",
            "GET /webhooks",
            Administrator,
            "Webhooks. Lists the webhooks, with counts of pending and failed deliveries.",
            list,
        )
        .describe_group("Manage webhooks and their deliveries");
    let text = "Add webhook. A generated secret is shown only once.";
    registry.define("webhook.add", "POST /webhooks", Administrator, text, create);
    let text = "Webhook. Shows one webhook's settings.";
    registry.define("webhook.get", "GET /webhooks/{name}", Administrator, text, get);
    let text = "Edit webhook. Omitted fields keep their values.";
    registry.define("webhook.update", "PATCH /webhooks/{name}", Administrator, text, update_webhook);
    let text = "Edit. Replaces all fields, but keeps the secret unless a new one is given.";
    registry.define("webhook.set", "PUT /webhooks/{name}", Administrator, text, |call, form: Form| {
        replace::<WebhookList>(call, form)
    });
    let text = "Test. Sends an event of the type test.";
    registry.define("webhook.test", "POST /webhooks/{name}/tests", Administrator, text, test_webhook);
    registry.define(
        "webhook.enable",
        "POST /webhooks/{name}/enable",
        Administrator,
        "Enable. Turns the webhook on.",
        set_enabled::<WebhookList, true>,
    );
    registry.define(
        "webhook.disable",
        "POST /webhooks/{name}/disable",
        Administrator,
        "Disable. Turns the webhook off and keeps its settings.",
        set_enabled::<WebhookList, false>,
    );
    let text = "Remove. Its queue is deleted.";
    registry.define("webhook.remove", "DELETE /webhooks/{name}", Administrator, text, delete);
    let text = "Deliveries. Lists the webhook's deliveries and their status.";
    registry.define("webhook.deliveries", "GET /webhooks/{name}/deliveries", Administrator, text, list_deliveries);
    let text = "Retry now. Sends all pending and failed events again.";
    registry.define("webhook.retry", "POST /webhooks/{name}/retries", Administrator, text, retry_deliveries);
}

/// `webhook.add` returns this in place of a secret that the caller supplied. An update that sends it back keeps the
/// secret.
const SECRET_PLACEHOLDER: &str = "(as given)";

struct WebhookList;

impl ExtensionList for WebhookList {
    const SETTINGS_KEY: &str = "webhooks";
    const KIND: &str = "webhook";

    fn is_configured(config: &vesta_plugins::Config, name: &str) -> bool {
        config.webhooks.iter().any(|it| it.name == name)
    }
}

// `UrlField` is `String` where the URL is required, and `Option<String>` in an update, which may omit it.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Form<UrlField = String> {
    /// Its name, of lower-case letters, digits, - and _.
    name: String,
    /// Where events are posted.
    url: UrlField,
    /// By default account.created, login, message.offline, room.created and report. Further ones are message.direct,
    /// message.room, message.read, room.affiliation, room.subscription, user.offline and user.resumed.
    events: Option<Vec<String>>,
    /// Whether events include the text of messages and reports.
    include_body: Option<bool>,
    /// The key of the signatures, instead of a generated one.
    #[serde(serialize_with = "super::serialize_unredacted")]
    secret: Option<Password>,
    #[serde(flatten)]
    switch: super::Switch,
}

#[derive(Serialize, JsonSchema)]
#[schemars(transform = print_only_first_field)]
struct Created {
    /// The key of the signatures.
    secret: String,
    #[serde(flatten)]
    webhook: Row,
}

/// Adds a webhook, and generates its secret unless the form has one.
async fn create(call: Call, form: Form) -> Result<Created> {
    let name = form.name.clone();
    let generated = form.secret.is_none().then(new_secret);
    let secret = form.secret.or(generated.as_deref().map(|it| Password(it.into())));
    add::<WebhookList>(&call, Form { secret, ..form }).await?;
    Ok(Created {
        secret: generated.unwrap_or_else(|| SECRET_PLACEHOLDER.into()),
        webhook: get(call, Named { name }).await?,
    })
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct WebhookUpdate {
    #[serde(flatten)]
    form: Form<Option<String>>,
}

async fn update_webhook(call: Call, WebhookUpdate { mut form }: WebhookUpdate) -> Result<Saved<Row>> {
    let sends_placeholder = form.secret.as_ref().is_some_and(|it| it.expose() == SECRET_PLACEHOLDER.as_bytes());
    if sends_placeholder {
        // An omitted secret keeps its value.
        form.secret = None;
    }
    let outcome = update::<WebhookList>(&call, &form).await?;
    let webhook = get(call, Named { name: form.name }).await?;
    Ok(Saved::new(outcome, webhook))
}

async fn delete(call: Call, Named { name }: Named) -> Result<Done> {
    let store = call.store.clone();
    let removed = remove::<WebhookList>(call, Named { name: name.clone() }).await?;
    for queue in Queue::names(&name) {
        store.delete_deliveries(&queue).await?;
    }
    Ok(removed)
}

fn find_webhook(call: &Call, name: &str) -> Result<Webhook> {
    let webhooks = call.configuration.plugins().webhooks;
    webhooks.into_iter().find(|it| it.name == name).ok_or_else(|| missing_error::<WebhookList>(name))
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
    /// Whether the configuration file defines it, so that no command can change it.
    #[schemars(extend("x-column" = false))]
    in_file: bool,
}

async fn webhook_row(call: &Call, Webhook { name, enabled, url, events, include_body, .. }: Webhook) -> Result<Row> {
    let mut pending = 0;
    let mut failed = 0;
    for queue in Queue::names(&name) {
        pending += call.store.count_deliveries(&queue, "pending").await?;
        failed += call.store.count_deliveries(&queue, "failed").await?;
    }
    let in_file = is_in_file::<WebhookList>(call, &name);
    Ok(Row { name, enabled, url, events, include_body, pending, failed, in_file })
}

async fn get(call: Call, Named { name }: Named) -> Result<Row> {
    webhook_row(&call, find_webhook(&call, &name)?).await
}

async fn list(call: Call, listing: Listing) -> Result<Page<Row>> {
    let mut rows = Vec::new();
    for webhook in call.configuration.plugins().webhooks {
        rows.push(webhook_row(&call, webhook).await?);
    }
    listing.searched_short_list(rows, |row| &row.name)
}

async fn test_webhook(call: Call, Named { name }: Named) -> Result<Page<Step>> {
    let sender = Sender::new(&find_webhook(&call, &name)?, &call.configuration.plugins())
        .map_err(|cause| ErrorKind::Invalid.because(cause))?;
    let body = json!({ "type": "test", "timestamp": Time(now()), "data": {} }).to_string();
    let outcome = sender.send(&new_delivery_id(now()), &body, now()).await;
    // The test consists of a single step.
    let step_number = 1;
    Ok([Step::new((step_number, outcome))].into_iter().collect())
}

#[derive(Deserialize, JsonSchema)]
struct DeliveryQuery {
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

/// Merges one page from each of the webhook's queues into a single page.
async fn list_deliveries(call: Call, DeliveryQuery { name, paging }: DeliveryQuery) -> Result<Page<Delivery>> {
    find_webhook(&call, &name)?;
    let mut rows = Vec::new();
    // The list runs from the highest id downwards, and `~` sorts after every id.
    let last = paging.cursor.as_deref().unwrap_or("~");
    for queue in Queue::names(&name) {
        rows.extend(call.store.deliveries(&queue, last, paging.fetch_limit()).await?);
    }
    rows.sort_by(|a, b| b.id.cmp(&a.id));
    rows.truncate(paging.fetch_limit() as usize);
    let delivery = |StoredDelivery { id, event, status, attempts, created_at, next_attempt_at, response }| {
        let next_attempt = (status == "pending").then_some(Time(next_attempt_at));
        Delivery { created: Time(created_at), event, status, attempts, response, next_attempt, id }
    };
    Ok(paging.build_page(rows.into_iter().map(delivery).collect(), |it| it.id.clone()))
}

async fn retry_deliveries(call: Call, Named { name }: Named) -> Result<Done> {
    find_webhook(&call, &name)?;
    let mut count = 0;
    for queue in Queue::names(&name) {
        count += call.store.retry_deliveries(&queue, now()).await?;
    }
    done!("webhook-retried", "Events to send again: {count}.", count)
}
