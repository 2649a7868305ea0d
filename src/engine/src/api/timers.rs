//! Timers and outgoing IQ requests of modules. Both are kept only in the shard leader's memory, so after a leader
//! change their handlers are never called.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, StanzaError, StanzaType};

use super::hooks::{Context, Hook, IqResponse, Timer};
use crate::data::delivery_class::DeliveryClass;

/// How many timers an account may have (P7). A request counts until its timeout, even if it is answered earlier.
const TIMERS_PER_ACCOUNT_MAX: usize = 256;

/// An account's running timers, by id.
#[derive(Default)]
pub(crate) struct Timers(BTreeMap<u64, PendingTimer>);

/// What happens when a timer expires.
enum PendingTimer {
    /// The handler is called.
    Timer(Arc<dyn Hook<Timer>>),
    /// An IQ request times out, unless `to` sends a response with this `id` first.
    Request { to: Jid, id: String, handler: Arc<dyn Hook<IqResponse>> },
    /// A request that has its response. Its timer cannot be cancelled, so the entry reserves the timer's id until it
    /// expires.
    Answered,
}

impl PendingTimer {
    fn is_answered_by(&self, stanza: &Envelope) -> bool {
        let PendingTimer::Request { to, id, .. } = self else { return false };
        stanza.from.as_ref() == Some(to) && stanza.id.as_deref() == Some(id)
    }
}

impl Timers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the stanza is the response to a module's request.
    pub(crate) fn is_awaited_response(&self, stanza: &Envelope) -> bool {
        matches!(stanza.kind, StanzaType::Iq(IqType::Result | IqType::Error))
            && self.0.values().any(|it| it.is_answered_by(stanza))
    }
}

impl fmt::Debug for Timers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Timers({})", self.0.len())
    }
}

impl Context<'_> {
    /// Calls `handler` after `delay`, in this account's event queue.
    ///
    /// # Errors
    /// `resource-constraint` if the account has too many timers.
    pub fn call_after(&mut self, delay: Duration, handler: Arc<dyn Hook<Timer>>) -> Result<(), StanzaError> {
        self.start_timer(delay, PendingTimer::Timer(handler))
    }

    /// Sends an IQ from the account's bare JID. `handler` is called once, with the response or after `timeout`, in this
    /// account's event queue. Only a response from `to` counts.
    ///
    /// # Errors
    /// `resource-constraint` if the account has too many timers.
    pub fn request(
        &mut self,
        kind: IqType,
        to: Jid,
        payload: &Element,
        timeout: Duration,
        handler: Arc<dyn Hook<IqResponse>>,
    ) -> Result<(), StanzaError> {
        let id = self.ports.random_id();
        let request = Envelope::iq(kind, &id, Some(payload)).with_from(self.account.jid.clone()).with_to(to.clone());
        self.start_timer(timeout, PendingTimer::Request { to, id, handler })?;
        self.ports.route(DeliveryClass::BestEffort, Arc::new(request));
        Ok(())
    }

    /// Records `pending` under an id that no running timer has, and starts its timer.
    fn start_timer(&mut self, delay: Duration, pending: PendingTimer) -> Result<(), StanzaError> {
        let timers = &mut self.account.timers.0;
        if timers.len() >= TIMERS_PER_ACCOUNT_MAX {
            return Err(StanzaError::new(Condition::ResourceConstraint).with_text("Too many requests are pending."));
        }
        let id = timers.last_key_value().map_or(0, |(id, _)| id + 1);
        timers.insert(id, pending);
        self.ports.set_timer(&self.account.jid, delay, id);
        Ok(())
    }
}

/// Passes a response to the module that awaits it.
pub(crate) async fn deliver_response(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let pending = context.account.timers.0.values_mut().find(|it| it.is_answered_by(&stanza));
    let Some(pending) = pending else { return };
    let answered = std::mem::replace(pending, PendingTimer::Answered);
    if let PendingTimer::Request { handler, .. } = answered {
        handler.on(context, &mut IqResponse { stanza: Some(stanza) }).await;
    }
}

/// Calls the handler of an expired timer, or tells the handler of an unanswered request that it has timed out.
pub(crate) async fn handle_timer_expiry(context: &mut Context<'_>, id: u64) {
    match context.account.timers.0.remove(&id) {
        Some(PendingTimer::Timer(handler)) => {
            handler.on(context, &mut Timer).await;
        }
        Some(PendingTimer::Request { handler, .. }) => {
            handler.on(context, &mut IqResponse { stanza: None }).await;
        }
        Some(PendingTimer::Answered) | None => {}
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;

    use super::*;
    use crate::hooks::{Flow, Hooks, Order, SessionAvailable};
    use crate::module::{Module, Spec};
    use crate::testing::World;

    /// Pings each session one second after its presence, and reports the outcome to all sessions.
    struct Pinger;

    impl Module for Pinger {
        fn name(&self) -> &'static str {
            "pinger"
        }

        fn specs(&self) -> &'static [Spec] {
            &[]
        }

        fn register(self: Arc<Self>, hooks: &mut Hooks) {
            hooks.session_available(Order::Copies, self);
        }
    }

    #[async_trait]
    impl Hook<SessionAvailable> for Pinger {
        async fn on(&self, context: &mut Context<'_>, _: &mut SessionAvailable) -> Flow {
            context.call_after(Duration::from_secs(1), Arc::new(Pinger)).map_or_else(Flow::Reject, |()| Flow::Continue)
        }
    }

    #[async_trait]
    impl Hook<Timer> for Pinger {
        async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
            let to = context.sessions()[0].jid.clone().into();
            let ping = Element::new("urn:xmpp:ping", "ping");
            context.request(IqType::Get, to, &ping, Duration::from_secs(5), Arc::new(Pinger)).expect("one request");
            Flow::Continue
        }
    }

    #[async_trait]
    impl Hook<IqResponse> for Pinger {
        async fn on(&self, context: &mut Context<'_>, event: &mut IqResponse) -> Flow {
            let outcome = if event.stanza.is_some() { "answered" } else { "timed-out" };
            context.deliver(context.sessions()[0].key, Envelope::iq(IqType::Set, outcome, None));
            Flow::Continue
        }
    }

    #[test]
    fn request_ends_once_with_its_response_or_its_timeout() {
        for (responder, outcome) in [(0, "answered"), (1, "timed-out")] {
            let world = World::new(vec![Arc::new(Pinger)]);
            let actors =
                [world.connect_available("juliet@example.com/balcony"), world.connect("tybalt@example.com/street")];
            world.advance(999);
            world.nobody_receives_anything();
            world.advance(1);
            let id = actors[0].take_received().and_then(|ping| ping.id).expect("a ping");
            actors[responder].sends(&format!("<iq type='result' id='{id}' to='juliet@example.com'/>"));
            world.advance(5_000);
            actors[0].receives(&format!("<iq type='set' id='{outcome}'/>"));
            world.nobody_receives_anything();
        }
    }
}
