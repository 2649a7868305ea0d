//! Typed requests that a module's admin command sends to the same module on the shard that owns the command's target.
//!
//! A request is serialized with the other events of its account or service entity (such as a room), so its handler can
//! read and write without a lock. It travels as JSON inside an IQ.

use std::sync::Arc;

use async_trait::async_trait;
use serde::Serialize;
use serde::de::DeserializeOwned;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element};

use crate::CommandContext;
use crate::coded::{self, unreadable_response};
#[allow(deprecated)]
pub use crate::compat::{answer, register};

/// A typed request to a module on a shard. Routers of two versions exchange requests during an upgrade, so new fields
/// need defaults.
pub trait Request: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// A unique URI that identifies the request type.
    const NAME: &'static str;

    /// The type of the response.
    type Response: Serialize + DeserializeOwned;
}

/// Answers a [`Request`].
#[async_trait]
pub trait Respond<R: Request, E = crate::Error>: Send + Sync + 'static {
    /// Handles a request. The context's account is the request's recipient.
    async fn respond(&self, context: &mut Context<'_>, request: R) -> Result<R::Response, E>;
}

fn encode(namespace: &str, value: &impl Serialize) -> Element {
    // U+FFFE and U+FFFF are valid in JSON but not in XML, so escape them.
    let json = serde_json::json!(value).to_string().replace('\u{fffe}', "\\ufffe").replace('\u{ffff}', "\\uffff");
    Element::new(namespace, "json").with_text(json)
}

impl CommandContext {
    /// Sends a request to a virtual host, an account, a service or a service entity such as a room.
    pub async fn send_json<R: Request>(&self, to: &BareJid, request: R) -> coded::Result<R::Response> {
        let is_set = true;
        let response = self.exchange(to, is_set, encode(R::NAME, &request)).await?;
        // The JSON is the responder's own `Result`, which is returned as it is.
        serde_json::from_str(&response.text()).map_err(unreadable_response)?
    }
}

/// Registers `responder` for requests of type `R` to the host and its accounts.
pub fn register_json<R: Request, E: Serialize + 'static>(hooks: &mut Hooks, responder: Arc<dyn Respond<R, E>>) {
    hooks.admin(R::NAME, Arc::new(IqHandlerAdapter(responder)));
}

/// Answers a request of type `R` in [`Service::administer`](vesta_engine::service::Service::administer).
pub async fn answer_json<R: Request, E: Serialize + 'static>(
    responder: &dyn Respond<R, E>,
    context: &mut Context<'_>,
    payload: &Element,
) -> IqAnswer {
    let request = serde_json::from_str(&payload.text()).map_err(|_| Condition::BadRequest)?;
    Ok(Some(encode(R::NAME, &responder.respond(context, request).await)))
}

struct IqHandlerAdapter<R: Request, E>(Arc<dyn Respond<R, E>>);

#[async_trait]
impl<R: Request, E: Serialize + 'static> IqHandler for IqHandlerAdapter<R, E> {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        answer_json(&*self.0, context, &request.payload()?).await
    }
}
