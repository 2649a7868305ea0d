//! A busy account or link leaves its thread to other tasks, such as Raft's heartbeats. The clock is not paused, because
//! work must take time.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Order, OutboundMessage};
use vesta_engine::module::{Module, Spec};

use super::manager::FakeManager;
use super::test_cluster::{ROUTER_NAMES, TestCluster, await_with_timeout};

const MESSAGES: usize = 100;
const WAITING_MESSAGE_ID: &str = "wait";

/// Keeps the thread busy for each message.
#[derive(Default)]
struct BusyModule {
    handled: AtomicUsize,
}

impl Module for BusyModule {
    fn name(&self) -> &'static str {
        "busy"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.outbound_message(Order::Records, self);
    }
}

#[async_trait]
impl Hook<OutboundMessage> for BusyModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        if event.stanza.id.as_deref() == Some(WAITING_MESSAGE_ID) {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        std::thread::sleep(Duration::from_millis(5));
        self.handled.fetch_add(1, Relaxed);
        Flow::Continue
    }
}

/// Sends a burst, and checks that this task runs while the router handles it. A slower machine only makes it run more
/// often.
async fn check_burst_is_interrupted(first_id: &str) {
    let module = Arc::new(BusyModule::default());
    let cluster = TestCluster::single_router_with(vec![module.clone()]).await;
    let mut manager = FakeManager::attach(&cluster, "cm-1").await;
    let accounts = cluster.accounts_led_by(ROUTER_NAMES[0]).await;
    let sender = manager.bind_available(&accounts[0], "pc").await;
    let recipient = manager.bind_available(&accounts[1], "pc").await;
    manager.wait_all_accepted(sender).await;
    manager.wait_all_accepted(recipient).await;
    manager.take_inbox(recipient);

    let ids: Vec<_> = std::iter::once(first_id.to_owned()).chain((1..MESSAGES).map(|it| it.to_string())).collect();
    manager.send_chats(sender, &accounts[1], &ids);
    await_with_timeout("the burst", async {
        while let before @ ..MESSAGES = module.handled.load(Relaxed) {
            tokio::task::yield_now().await;
            let uninterrupted = module.handled.load(Relaxed) - before;
            assert!(uninterrupted < MESSAGES / 3, "{uninterrupted} messages were handled before another task ran");
        }
    })
    .await;
    assert_eq!(manager.next_stanza_ids(recipient, MESSAGES).await, ids);
}

#[tokio::test]
async fn burst_on_a_link_does_not_starve_other_tasks() {
    check_burst_is_interrupted("0").await;
}

#[tokio::test]
async fn backlog_of_an_account_does_not_starve_other_tasks() {
    check_burst_is_interrupted(WAITING_MESSAGE_ID).await;
}
