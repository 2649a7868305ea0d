//! Tests of the parts of the module API that the router provides: per-session state (slots), session activity events,
//! timers and best-effort delivery.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Order, SessionActivity, Timer};
use vesta_engine::module::{Module, Spec};
use vesta_engine::{DeliveryClass, Slot};
use vesta_xmpp::{Envelope, MessageType, StanzaType};

use super::manager::{SECRET_DIGEST, cluster_and_manager_with};
use super::test_cluster::ROUTER_NAMES;

/// A module that records each change of a session's activity in the session's state, and sends the list to the account
/// one second later.
struct ActivityRecorder;
const ACTIVITY_SLOT: Slot = Slot(1);

impl Module for ActivityRecorder {
    fn name(&self) -> &'static str {
        "recorder"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.session_activity(Order::Copies, self);
    }
}

#[async_trait]
impl Hook<SessionActivity> for ActivityRecorder {
    async fn on(&self, context: &mut Context<'_>, SessionActivity { session, activity }: &mut SessionActivity) -> Flow {
        let before = session.slots.get(ACTIVITY_SLOT).cloned().unwrap_or_default();
        let list = [&before, format!("{activity:?}").as_bytes()].concat();
        context.set_slot(session, ACTIVITY_SLOT, Some(list.into())).await.expect("the shard commits");
        context
            .call_after(Duration::from_secs(1), Arc::new(ActivityRecorder))
            .map_or_else(Flow::Reject, |()| Flow::Continue)
    }
}

#[async_trait]
impl Hook<Timer> for ActivityRecorder {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        let mut report =
            Envelope::new(StanzaType::Message(MessageType::Headline)).with_from(context.account.jid.clone());
        report.id = context.sessions()[0].slots.get(ACTIVITY_SLOT).map(|list| String::from_utf8_lossy(list).into());
        context.send(DeliveryClass::BestEffort, report, &[context.account.jid.clone().into()]);
        Flow::Continue
    }
}

#[tokio::test(start_paused = true)]
async fn module_sees_detach_and_resume_and_its_slot_survives_a_leader_change() {
    let (cluster, mut manager) = cluster_and_manager_with(vec![Arc::new(ActivityRecorder)]).await;
    let juliet = cluster.account_led_by(ROUTER_NAMES[0]).await;
    let phone = manager.bind_available(&juliet, "phone").await;
    let desktop = manager.bind_available(&juliet, "desktop").await;
    let is_report = |stanza: &Envelope| stanza.kind == StanzaType::Message(MessageType::Headline);
    manager.enable_resumption(phone, SECRET_DIGEST).await;
    manager.lose_connection(phone);
    assert_eq!(manager.receive_until(desktop, is_report).await.id.as_deref(), Some("Detached"));

    cluster.kill(ROUTER_NAMES[0]);
    manager.wait_for_new_leader(phone.shard, ROUTER_NAMES[0]).await;
    manager.resume(&juliet, phone.number, SECRET_DIGEST, 0).await.expect("the session is there");
    // The manager also announces the session to the new leader, which counts as a resumption.
    assert_eq!(manager.receive_until(desktop, is_report).await.id.as_deref(), Some("DetachedResumedResumed"));
}
