//! A server module for tests. It records undelivered messages, archives messages with a special id for a day, registers
//! accounts, and has deliberate bugs.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use vesta_engine::hooks::{
    Context, Flow, Hook, Hooks, InboundMessage, IqAnswer, IqHandler, IqRequest, MessageDelivered, Order,
    OutboundMessage, RegistrationHandler, Scope, UndeliverableMessage,
};
use vesta_engine::module::{Module, Spec};
use vesta_modules::xep0045_muc::MucService;
use vesta_modules::xep0160_offline::OfflineMessages;
use vesta_xmpp::Envelope;

/// The namespace of the IQ request that makes the module panic.
pub(super) const PANIC_NAMESPACE: &str = "urn:vesta:test:bug";
/// The id of the archived message whose delivery makes the module panic.
pub(super) const PANIC_MESSAGE_ID: &str = "log-bug";

/// The retention time of archives.
const ARCHIVE_RETENTION_MS: u64 = 24 * 60 * 60 * 1_000;

/// The test module, with the undelivered messages that it has recorded.
#[derive(Default)]
pub(super) struct TestModule {
    undelivered_ids: Mutex<Vec<String>>,
}

impl TestModule {
    /// The ids of the undelivered messages, in order.
    pub(super) fn undelivered_ids(&self) -> Vec<String> {
        self.undelivered_ids.lock().clone()
    }
}

impl Module for TestModule {
    fn name(&self) -> &'static str {
        "test"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.undeliverable_message(Order::Records, self.clone());
        hooks.outbound_message(Order::Records, self.clone());
        hooks.inbound_message(Order::Records, self.clone());
        hooks.message_delivered(Order::Copies, self.clone());
        hooks.registration(self.clone());
        hooks.set_archive_retention(ARCHIVE_RETENTION_MS);
        hooks.iq_get(PANIC_NAMESPACE, "query", Scope::OwnAccount, self);
    }
}

#[async_trait]
impl Hook<UndeliverableMessage> for TestModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut UndeliverableMessage) -> Flow {
        if !event.account_exists {
            return Flow::Continue;
        }
        self.undelivered_ids.lock().push(event.stanza.id.as_deref().unwrap_or_default().to_owned());
        Flow::Handled
    }
}

fn is_archived(stanza: &Envelope) -> bool {
    !stanza.kind.is_error() && stanza.id.as_deref().is_some_and(|id| id.starts_with("log"))
}

#[async_trait]
impl Hook<OutboundMessage> for TestModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        event.archived = is_archived(&event.stanza);
        Flow::Continue
    }
}

#[async_trait]
impl Hook<InboundMessage> for TestModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        event.archived = is_archived(&event.stanza);
        Flow::Continue
    }
}

#[async_trait]
impl Hook<MessageDelivered> for TestModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut MessageDelivered) -> Flow {
        assert!(event.stanza.id.as_deref() != Some(PANIC_MESSAGE_ID), "deliberate panic in the test module");
        Flow::Continue
    }
}

#[async_trait]
impl RegistrationHandler for TestModule {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        Ok(None)
    }
}

#[async_trait]
impl IqHandler for TestModule {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        panic!("deliberate panic in the test module")
    }
}

pub(super) fn offline_module() -> Arc<dyn Module> {
    Arc::new(OfflineMessages::new(&Default::default()))
}

pub(super) fn rooms_module() -> Arc<dyn Module> {
    Arc::new(MucService::new(&Default::default(), &Default::default()))
}
