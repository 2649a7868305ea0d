//! Cancels notifications that are still queued, as they are during a provider's outage.
//!
//! A retracted message's notifications are cancelled. So are those of a registration that has ended, because the
//! phone's next user must not get them.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{AccountRemoved, Context, Flow, Hook, Hooks, Order, Signal};
use vesta_engine::push::{Content, PushGateway};

use super::history::Histories;
use super::{Config, stored};

/// Cancels the gateway's queued notifications when a device or a whole account is removed.
struct Canceller(Arc<dyn PushGateway>);

pub(super) fn register(hooks: &mut Hooks, gateway: Arc<dyn PushGateway>) {
    let canceller = Arc::new(Canceller(gateway));
    hooks.signal(stored::DEVICE_REMOVED_SIGNAL, canceller.clone());
    hooks.account_removed(Order::Changes, canceller);
}

/// Keeps the text of the message with this retraction key from reaching a device.
pub(super) fn cancel_retracted(context: &Context<'_>, config: &Config, histories: &mut Histories, key: u64) {
    let is_retracted = |content: &Content| content.retraction_keys.contains(&key);
    histories.redact_deferred(is_retracted);
    if let Some(gateway) = &config.gateway {
        gateway.0.cancel(&context.account.jid, &|it| is_retracted(&it.content));
    }
}

#[async_trait]
impl Hook<Signal> for Canceller {
    async fn on(&self, context: &mut Context<'_>, _: &mut Signal) -> Flow {
        let all = stored::load_all(context).await.unwrap_or_else(|error| {
            tracing::warn!(account = %context.account.jid, %error, "cannot load push registrations; check the database");
            Default::default()
        });
        let is_enabled = |token: &str| stored::enabled_tokens(&all).any(|enabled| enabled == token);
        self.0.cancel(&context.account.jid, &|queued| !is_enabled(&queued.device.token));
        Flow::Continue
    }
}

#[async_trait]
impl Hook<AccountRemoved> for Canceller {
    async fn on(&self, context: &mut Context<'_>, _: &mut AccountRemoved) -> Flow {
        self.0.cancel(&context.account.jid, &|_| true);
        Flow::Continue
    }
}
