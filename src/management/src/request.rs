//! Typed requests that a module's admin command sends to the same module on the shard that owns the command's target.
//!
//! A request is serialized with the other events of its account or service entity (such as a room), so its handler can read and write
//! without a lock. It travels as JSON inside an IQ.

use std::sync::Arc;

use async_trait::async_trait;
use serde::Serialize;
use serde::de::DeserializeOwned;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element};

use crate::CommandContext;
use crate::error::{ErrorKind, Result};

/// A typed request to a module on a shard. Routers of two versions exchange requests during an upgrade, so new fields need defaults.
pub trait Request: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// A unique URI that identifies the request type.
    const NAME: &'static str;

    /// The type of the response.
    type Response: Serialize + DeserializeOwned;
}

/// Answers a [`Request`].
#[async_trait]
pub trait Respond<R: Request>: Send + Sync + 'static {
    /// Handles a request. The context's account is the request's recipient.
    async fn respond(&self, context: &mut Context<'_>, request: R) -> Result<R::Response>;
}

fn encode(namespace: &str, value: &impl Serialize) -> Element {
    // U+FFFE and U+FFFF are valid in JSON but not in XML, so escape them.
    let json = serde_json::json!(value).to_string().replace('\u{fffe}', "\\ufffe").replace('\u{ffff}', "\\uffff");
    Element::new(namespace, "json").with_text(json)
}

impl CommandContext {
    /// Sends a request to a virtual host, an account, a service or a service entity such as a room.
    pub async fn send<R: Request>(&self, to: &BareJid, request: R) -> Result<R::Response> {
        let response = self.send_iq(to, true, encode(R::NAME, &request)).await?;
        serde_json::from_str(&response.text())
            .map_err(|error| ErrorKind::Unavailable.with_detail(format!("cannot read a module's answer: {error}")))?
    }
}

/// Registers `responder` for requests of type `R` to the host and its accounts.
pub fn register<R: Request>(hooks: &mut Hooks, responder: Arc<dyn Respond<R>>) {
    hooks.admin(R::NAME, Arc::new(IqHandlerAdapter(responder)));
}

/// Answers a request of type `R` in [`Service::administer`](vesta_engine::service::Service::administer).
pub async fn answer<R: Request>(responder: &dyn Respond<R>, context: &mut Context<'_>, payload: &Element) -> IqAnswer {
    let request = serde_json::from_str(&payload.text()).map_err(|_| Condition::BadRequest)?;
    Ok(Some(encode(R::NAME, &responder.respond(context, request).await)))
}

struct IqHandlerAdapter<R: Request>(Arc<dyn Respond<R>>);

#[async_trait]
impl<R: Request> IqHandler for IqHandlerAdapter<R> {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        answer(&*self.0, context, &request.payload()?).await
    }
}
