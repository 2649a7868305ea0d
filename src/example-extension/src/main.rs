//! Vesta with one more module, which refuses messages that are too long.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_server::extension::admin::Error;
use vesta_server::extension::admin::access::Role;
use vesta_server::extension::admin::registry::{Call, Registry};
use vesta_server::extension::admin::types::Domain;
use vesta_server::extension::engine::Host;
use vesta_server::extension::engine::extension::body_of;
use vesta_server::extension::engine::hooks::{
    Context, Flow, Hook, Hooks, IqAnswer, IqHandler, IqRequest, Order, OutboundMessage,
};
use vesta_server::extension::engine::module::{Module, Spec};
use vesta_server::extension::prometheus_client::metrics::counter::Counter;
use vesta_server::extension::xmpp::stanza_error::Condition;
use vesta_server::extension::xmpp::{Element, StanzaError};
use vesta_server::extension::{Metrics, MiMalloc, async_trait};
use vesta_server::{Builder, Extension};

const NAMESPACE: &str = "urn:example:brevity";

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> std::process::ExitCode {
    Builder::default().with(Brevity::default()).run()
}

#[derive(Default)]
struct Brevity {
    refused: Counter,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    characters_max: Option<usize>,
}

impl Extension for Brevity {
    const NAME: &'static str = "brevity";
    type Config = Config;

    fn module(&self, config: Config, _: &Host) -> Arc<dyn Module> {
        Arc::new(Limit { characters_max: config.characters_max.unwrap_or(280), refused: self.refused.clone() })
    }

    fn commands(&self, commands: &mut Registry) {
        commands.add("brevity.show", "GET /domains/{domain}/brevity", Role::Viewer, "Show the longest message", show);
    }

    fn metrics(&self, metrics: &mut Metrics) {
        metrics.register("brevity_refused", "Messages that were too long", self.refused.clone());
    }
}

struct Limit {
    characters_max: usize,
    refused: Counter,
}

impl Module for Limit {
    fn name(&self) -> &'static str {
        Brevity::NAME
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(NAMESPACE);
        hooks.outbound_message(Order::Filters, self.clone());
        hooks.admin(NAMESPACE, self);
    }
}

#[async_trait]
impl Hook<OutboundMessage> for Limit {
    async fn on(&self, _: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        if body_of(&event.stanza).is_none_or(|body| body.chars().count() <= self.characters_max) {
            return Flow::Continue;
        }
        self.refused.inc();
        let text = format!("Write at most {} characters.", self.characters_max);
        Flow::Reject(StanzaError::new(Condition::PolicyViolation).with_text(text))
    }
}

/// Answers the command's request, on the router that leads the host.
#[async_trait]
impl IqHandler for Limit {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        Ok(Some(Element::new(NAMESPACE, "limit").with_text(self.characters_max.to_string())))
    }
}

#[derive(Deserialize, JsonSchema)]
struct Input {
    /// The virtual host.
    domain: Domain,
}

#[derive(Serialize, JsonSchema)]
struct Output {
    characters_max: String,
}

async fn show(call: Call, Input { domain }: Input) -> Result<Output, Error> {
    Ok(Output { characters_max: call.ask(&domain, false, Element::new(NAMESPACE, "limit")).await?.text() })
}
