//! Keeps the stored lists current, as a pubsub subscriber with the host's address (XEP-0060).
//!
//! Notifications can be lost, so each list is also fetched hourly. A failed fetch leaves the stored entries in force.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Hooks, Interceptor};
use vesta_engine::{DeliveryClass, StoreError, submission};
use vesta_management::coded::Error;
use vesta_management::request::{Request, Respond, register_json};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, StanzaError, StanzaType, ns};

use super::RESPONSE_BYTES_MAX;
use super::next_check::NextCheck;
use super::stored::{Entries, Source, Status, parse_entry};
use crate::entity::payload_of;

pub(super) const FETCH_INTERVAL_MS: u64 = 3_600_000;
const RETRY_INTERVAL_MS: u64 = 60_000;
/// Connection managers can learn of a new list a few seconds after the routers. Until then they refuse its large
/// response.
const SETTINGS_DELAY_MS: u64 = 5_000;
const ENTRIES_MAX: usize = 100_000;
const PAGE_SIZE: usize = 250;
/// The requests of a fetch, in order. It first asks for the existing subscriptions, and subscribes only if there is
/// none, because some services create a further subscription for each `subscribe`.
const STEPS: [&str; 3] = ["subscriptions", "subscribe", "items"];

pub(super) fn register(sources: Vec<Source>, hooks: &mut Hooks) {
    let subscriber = Arc::new(Subscriber { sources, fetches: Mutex::default(), next_check: NextCheck::default() });
    register_json::<Refresh, _>(hooks, subscriber.clone());
    hooks.interceptors.push(subscriber);
}

struct Subscriber {
    sources: Vec<Source>,
    /// The fetches in progress, by the list's name.
    fetches: Mutex<BTreeMap<String, Fetch>>,
    next_check: NextCheck,
}

/// A fetch in progress. The list keeps its last problem until the fetch has ended.
#[derive(Default)]
struct Fetch {
    /// The entries of the pages so far.
    entries: Entries,
    subscription_problem: Option<String>,
}

/// Starts the fetches that are due, or all. Responds with each list's name and status.
#[derive(Serialize, Deserialize)]
pub(super) struct Refresh {
    pub(super) is_forced: bool,
}

impl Request for Refresh {
    const NAME: &'static str = "urn:vesta:block-lists:refresh";
    type Response = Vec<(String, Status)>;
}

#[async_trait]
impl Respond<Refresh, Error> for Subscriber {
    async fn respond(
        &self,
        context: &mut Context<'_>,
        Refresh { is_forced }: Refresh,
    ) -> Result<Vec<(String, Status)>, Error> {
        let mut statuses = Vec::new();
        for source in &self.sources {
            let status = source.status(context).await?;
            let now = context.now().0;
            if is_forced || is_due(&status, now) {
                save_status(context, source, Status { attempted_at: now, retry_at: None, ..status }).await?;
                self.start_fetch(context, source, is_forced).await?;
            }
            statuses.push((source.name(), source.status(context).await?));
        }
        let first_due_at = statuses.iter().map(|(_, status)| due_at(status)).min();
        self.next_check.set(&context.host.domain, first_due_at.unwrap_or(0));
        Ok(statuses)
    }
}

#[async_trait]
impl Interceptor for Subscriber {
    fn applies(&self, context: &Context<'_>, _: &Envelope) -> bool {
        context.account.jid.is_domain()
    }

    async fn take(&self, context: &mut Context<'_>, stanza: &Envelope) -> bool {
        let mut is_taken = false;
        for source in &self.sources {
            let is_from_service = stanza.from.as_ref().is_some_and(|from| from.as_str() == source.service.as_str());
            if !is_from_service {
                continue;
            }
            let outcome = match stanza.kind {
                StanzaType::Message(_) => self.apply_notification(context, source, stanza).await,
                StanzaType::Iq(IqType::Result | IqType::Error) => {
                    // The id of each request is the list's key for its step.
                    let Some(step) = STEPS.into_iter().find(|it| stanza.id.as_deref() == Some(&source.key(it))) else {
                        continue;
                    };
                    self.continue_fetch(context, source, step, stanza).await
                }
                _ => continue,
            };
            if let Err(error) = outcome {
                tracing::warn!(list = source.name(), %error, "cannot store a block list; it is fetched again within an hour");
            }
            is_taken = true;
        }
        is_taken
    }
}

impl Subscriber {
    fn fetches(&self) -> MutexGuard<'_, BTreeMap<String, Fetch>> {
        self.fetches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends the first request of a fetch, unless the list's service cannot be reached.
    async fn start_fetch(&self, context: &Context<'_>, source: &Source, is_forced: bool) -> Result<(), StoreError> {
        let has_route = context.domain_kind(source.service.domain()).is_some();
        if !has_route {
            return report(context, source, "federation with this service is off".into()).await;
        }
        let earlier_fetch = self.fetches().insert(source.name(), Fetch::default());
        let was_unanswered = earlier_fetch.is_some();
        if was_unanswered && !is_forced {
            // The text mentions the size, because Prosody 13 silently drops a response that exceeds the limit which its
            // peer has announced.
            let problem = format!(
                "the service has not answered. It may be unreachable, or its answer may be larger than \
                 {RESPONSE_BYTES_MAX} bytes"
            );
            report(context, source, problem).await?;
        }
        request(context, source, "subscriptions", None);
        Ok(())
    }

    /// Handles the response to `step`, which is one of `STEPS`, and sends the next request.
    async fn continue_fetch(
        &self,
        context: &Context<'_>,
        source: &Source,
        step: &str,
        response: &Envelope,
    ) -> Result<(), StoreError> {
        let error = response.kind.is_error().then(|| StanzaError::from_element(&submission::refusal(response)));
        let is_too_large = error.as_ref().is_some_and(|it| it.condition == Condition::PolicyViolation);
        let error = error.map(|it| format!("the answer is {}. {}", it.condition.name(), it.text.unwrap_or_default()));
        let pubsub = payload_of(response).unwrap_or_else(|| Element::new(ns::PUBSUB, "pubsub"));
        let is_subscribed = lists_subscription(&pubsub, source);
        match (step, error) {
            ("subscriptions", _) if !is_subscribed => request(context, source, "subscribe", None),
            ("items", None) => self.add_page(context, source, &pubsub).await?,
            ("items", Some(error)) => {
                self.fetches().remove(&source.name());
                if is_too_large {
                    schedule_retry(context, source, &error).await?;
                    self.next_check.set(&context.host.domain, 0);
                }
                report(context, source, error).await?;
            }
            // The host was subscribed already, or has tried to subscribe. The entries are fetched even if that failed.
            (_, error) => {
                if let Some(fetch) = self.fetches().get_mut(&source.name()) {
                    fetch.subscription_problem = error.map(|it| format!("cannot subscribe: {it}"));
                }
                request(context, source, "items", None);
            }
        }
        Ok(())
    }

    /// Adds a page of items to the fetch in progress. Requests the next page, or stores the list after the last one.
    async fn add_page(&self, context: &Context<'_>, source: &Source, page: &Element) -> Result<(), StoreError> {
        let Some(mut fetch) = self.fetches().remove(&source.name()) else { return Ok(()) };
        let count_before = fetch.entries.len();
        if let Some(items) = page.child(ns::PUBSUB, "items") {
            apply(items, &mut fetch.entries);
        }
        let last = page.child(ns::RSM, "set").and_then(|it| it.child(ns::RSM, "last"));
        // A page without new entries ends the fetch, so a service that repeats a page cannot prolong it.
        let has_new_entries = fetch.entries.len() > count_before;
        if let Some(last) = last
            && has_new_entries
            && fetch.entries.len() <= ENTRIES_MAX
        {
            self.fetches().insert(source.name(), fetch);
            request(context, source, "items", Some(last.text()));
            return Ok(());
        }
        context.count_event("block_lists", "fetched", 1);
        let status = source.status(context).await?;
        let status = Status { fetched_at: context.now().0, problem: fetch.subscription_problem, ..status };
        save(context, source, status, fetch.entries).await
    }

    /// Applies a change that the service announces to the stored entries, and to those of a fetch in progress.
    async fn apply_notification(
        &self,
        context: &Context<'_>,
        source: &Source,
        message: &Envelope,
    ) -> Result<(), StoreError> {
        let Some(event) = message.to_element().ok().and_then(|mut it| it.take_child(ns::PUBSUB_EVENT, "event")) else {
            return Ok(());
        };
        let Some(change) = event.children().find(|it| it.attribute("node") == Some(&source.node)) else {
            return Ok(());
        };
        if let Some(fetch) = self.fetches().get_mut(&source.name()) {
            apply(change, &mut fetch.entries);
        }
        let mut entries = source.entries(context).await?;
        apply(change, &mut entries);
        save(context, source, source.status(context).await?, entries).await
    }
}

/// Whether the response to a `subscriptions` request shows that the host is subscribed to the list's node.
fn lists_subscription(pubsub: &Element, source: &Source) -> bool {
    let Some(subscriptions) = pubsub.child(ns::PUBSUB, "subscriptions") else { return false };
    subscriptions.children().any(|subscription| {
        let is_for_node = subscription.attribute("node").is_none_or(|node| node == source.node);
        is_for_node && subscription.attribute("subscription") == Some("subscribed")
    })
}

/// Sets the time of the next fetch after a response was too large. The first retry comes as soon as the connection
/// managers know the list. If the same `problem` recurs, the next fetch waits for the usual interval.
async fn schedule_retry(context: &Context<'_>, source: &Source, problem: &str) -> Result<(), StoreError> {
    let status = source.status(context).await?;
    let is_repeated = status.problem.as_deref() == Some(problem);
    let delay = if is_repeated { FETCH_INTERVAL_MS } else { SETTINGS_DELAY_MS };
    save_status(context, source, Status { retry_at: Some(context.now().0 + delay), ..status }).await
}

/// When to fetch a list again.
fn due_at(status: &Status) -> u64 {
    let has_succeeded = status.fetched_at >= status.attempted_at;
    let interval = if has_succeeded { FETCH_INTERVAL_MS } else { RETRY_INTERVAL_MS };
    status.retry_at.unwrap_or(status.attempted_at + interval)
}

fn is_due(status: &Status, now: u64) -> bool {
    let has_clock_gone_back = status.attempted_at > now + RETRY_INTERVAL_MS;
    now >= due_at(status) || has_clock_gone_back
}

/// Applies `<items/>`, `<purge/>` or `<delete/>`.
fn apply(change: &Element, entries: &mut Entries) {
    if matches!(change.name(), "purge" | "delete") {
        entries.clear();
    }
    for child in change.children() {
        match (child.name(), child.attribute("id").and_then(parse_entry)) {
            ("item", Some(entry)) => {
                entries.insert(entry);
            }
            ("retract", Some(entry)) => {
                entries.remove(&entry);
            }
            _ => {}
        }
    }
}

/// Sends the request for `step`, which is one of `STEPS`. For items, `after` names the last item of the previous page.
fn request(context: &Context<'_>, source: &Source, step: &str, after: Option<String>) {
    let host = &context.account.jid;
    let is_subscribe = step == "subscribe";
    let subscriber = is_subscribe.then(|| host.as_str());
    let verb = Element::new(ns::PUBSUB, step).with("node", &source.node).with_optional("jid", subscriber);
    let mut pubsub = Element::new(ns::PUBSUB, "pubsub").with_child(verb);
    if step == "items" {
        pubsub = pubsub.with_child(paging(after));
    }
    let kind = if is_subscribe { IqType::Set } else { IqType::Get };
    let request = Envelope::iq(kind, &source.key(step), Some(&pubsub));
    context.send(DeliveryClass::BestEffort, request.with_from(host.clone()), &[source.service.clone().into()]);
}

/// The element that asks for one page of items (XEP-0059).
fn paging(after: Option<String>) -> Element {
    let set = Element::new(ns::RSM, "set").with_child(Element::new(ns::RSM, "max").with_text(PAGE_SIZE.to_string()));
    match after {
        Some(id) => set.with_child(Element::new(ns::RSM, "after").with_text(id)),
        None => set,
    }
}

/// Stores a list's status, and leaves its entries as they are.
async fn save_status(context: &Context<'_>, source: &Source, status: Status) -> Result<(), StoreError> {
    source.save(context, status, None).await
}

/// Stores a list's status and entries. If there are too many entries, the stored ones stay and a problem is reported.
async fn save(context: &Context<'_>, source: &Source, status: Status, entries: Entries) -> Result<(), StoreError> {
    if entries.len() > ENTRIES_MAX {
        save_status(context, source, status).await?;
        return report(context, source, format!("the list has more than {ENTRIES_MAX} entries")).await;
    }
    source.save(context, status, Some(entries)).await
}

/// Counts and logs a problem, and stores it in the list's status.
async fn report(context: &Context<'_>, source: &Source, problem: String) -> Result<(), StoreError> {
    context.count_event("block_lists", "fetch_failed", 1);
    tracing::warn!(list = source.name(), problem, "cannot update a block list; its stored entries stay in force");
    let status = source.status(context).await?;
    save_status(context, source, Status { problem: Some(problem), ..status }).await
}
