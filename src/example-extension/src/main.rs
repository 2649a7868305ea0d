//! Vesta with one more module, which refuses messages that are too long.

mod administration;

use std::sync::Arc;

use serde::Deserialize;
use vesta_server::extension::engine::Host;
use vesta_server::extension::engine::extension::body_of;
use vesta_server::extension::engine::hooks::{Context, Flow, Hook, Hooks, Order, OutboundMessage};
use vesta_server::extension::engine::http::{HttpHandler, HttpRequest, HttpResponse};
use vesta_server::extension::engine::module::{Module, Spec};
use vesta_server::extension::engine::store::Change;
use vesta_server::extension::management::{Declarations, request};
use vesta_server::extension::prometheus_client::metrics::counter::Counter;
use vesta_server::extension::xmpp::StanzaError;
use vesta_server::extension::xmpp::stanza_error::Condition;
use vesta_server::extension::{Metrics, MiMalloc, async_trait};
use vesta_server::{Builder, Extension};

const NAMESPACE: &str = "urn:example:brevity";
/// The store key under which an account's last refused message is saved as a draft.
const DRAFT_KEY: &str = "brevity:draft";
const DRAFT_CHARACTERS_MAX: usize = 1_000;
const DEFAULT_CHARACTERS_MAX: usize = 280;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> std::process::ExitCode {
    Builder::default().with(BrevityExtension::default()).run()
}

#[derive(Default)]
struct BrevityExtension {
    refused_messages: Counter,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    characters_max: Option<usize>,
}

impl Extension for BrevityExtension {
    const NAME: &'static str = "brevity";
    type Config = Config;

    fn module(&self, config: Config, _: &Host) -> Arc<dyn Module> {
        Arc::new(LengthLimit {
            characters_max: config.characters_max.unwrap_or(DEFAULT_CHARACTERS_MAX),
            refused_messages: self.refused_messages.clone(),
        })
    }

    fn declare(&self, declarations: &mut Declarations) {
        administration::declare(declarations);
    }

    fn metrics(&self, metrics: &mut Metrics) {
        metrics.register("brevity_refused", "Messages that were too long", self.refused_messages.clone());
    }
}

/// The module. Each virtual host has its own instance.
struct LengthLimit {
    characters_max: usize,
    refused_messages: Counter,
}

impl Module for LengthLimit {
    fn name(&self) -> &'static str {
        BrevityExtension::NAME
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(NAMESPACE);
        hooks.outbound_message(Order::Filters, self.clone());
        hooks.add_http_route("GET", "/brevity", self.clone());
        request::register_json::<administration::GetLimit, _>(hooks, self.clone());
        request::register_json::<administration::DeleteDraft, _>(hooks, self);
    }
}

#[async_trait]
impl Hook<OutboundMessage> for LengthLimit {
    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        let Some(body) = body_of(&event.stanza) else { return Flow::Continue };
        if body.chars().count() <= self.characters_max {
            return Flow::Continue;
        }
        let draft = String::from_iter(body.chars().take(DRAFT_CHARACTERS_MAX));
        if let Err(error) = context.write(vec![Change::DataPut { key: DRAFT_KEY.into(), value: draft.into() }]).await {
            return Flow::Reject(error.into());
        }
        self.refused_messages.inc();
        let text = format!("Write at most {} characters.", self.characters_max);
        Flow::Reject(StanzaError::new(Condition::PolicyViolation).with_text(text))
    }
}

#[async_trait]
impl HttpHandler for LengthLimit {
    async fn respond(&self, _: &mut Context<'_>, _: HttpRequest) -> Result<HttpResponse, StanzaError> {
        Ok(HttpResponse::new("text/plain; charset=utf-8", format!("At most {} characters.\n", self.characters_max)))
    }
}
