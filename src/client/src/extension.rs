//! Application-defined payload types and request handlers, and filtered streams of stanzas.
//!
//! ```no_run
//! use vesta_client::extension::Payload;
//! use vesta_client::xmpp::{Element, payload::PayloadError};
//!
//! struct Temperature(f64);
//!
//! impl Payload for Temperature {
//!     const NAMESPACE: &str = "urn:example:weather";
//!     const NAME: &str = "temperature";
//!
//!     fn parse(element: &Element) -> Result<Self, PayloadError> {
//!         element.text().parse().map(Self).map_err(|_| PayloadError::Invalid("temperature"))
//!     }
//!
//!     fn to_element(&self) -> Element {
//!         Element::new(Self::NAMESPACE, Self::NAME).with_text(self.0.to_string())
//!     }
//! }
//!
//! async fn watch(client: vesta_client::Client) {
//!     let mut readings = client.messages_with::<Temperature>();
//!     while let Some((sender, Temperature(degrees))) = readings.next().await {
//!         println!("{sender}: {degrees}");
//!     }
//! }
//! ```

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use futures_util::StreamExt;
use tokio::sync::{Notify, mpsc};
use vesta_xmpp::payload::PayloadError;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaError, StanzaType};

use crate::{Client, Error, IqRequest};

/// The client stops reading from the connection when one `Subscription` stream has this many unread items.
pub(crate) const UNREAD_ITEMS_MAX: usize = 1_024;
/// The limit that applies instead of [`UNREAD_ITEMS_MAX`] while an IQ response is pending. The response may arrive
/// after further items, and the task that awaits the response may be the one that reads the subscription, so the lower
/// limit could deadlock.
pub(crate) const UNREAD_WHILE_AWAITING_IQ_MAX: usize = 16 * 1024;
/// The maximum number of requests that one handler processes concurrently.
const CONCURRENT_REQUESTS_MAX: usize = 64;

/// A child element of a stanza.
pub trait Payload: Sized + Send + 'static {
    /// The element's namespace.
    const NAMESPACE: &str;
    /// The element's name.
    const NAME: &str;

    /// Reads an element that has this name and namespace.
    ///
    /// # Errors
    /// The element's content is invalid for this payload.
    fn parse(element: &Element) -> Result<Self, PayloadError>;

    /// Serializes the payload as an element.
    fn to_element(&self) -> Element;
}

/// What the client knows about a stanza beyond its content.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origin {
    /// Whether it is the echo of a stanza that this client sent.
    pub(crate) is_own: bool,
    /// Whether a room got it after the client had first joined, whatever its `<delay/>` says.
    pub(crate) is_after_join: bool,
    /// The account behind the sender's occupant JID, if its room reveals it.
    pub(crate) real_sender: Option<BareJid>,
}

type Observer = dyn Fn(&Envelope, &Origin) + Send + Sync;

#[derive(Clone)]
enum Callback {
    /// Receives each message and presence.
    Observe(Arc<Observer>),
    /// Returns the number of unread items in a subscription.
    CountUnread(Arc<dyn Fn() -> usize + Send + Sync>),
    /// Consumes an IQ request, or returns it for the next callback.
    Intercept(Arc<dyn Fn(IqRequest) -> Option<IqRequest> + Send + Sync>),
}

/// State shared between a client's handles and its connection task. Callbacks run on that task, in stanza order.
#[derive(Default)]
pub(crate) struct Registry {
    state: Mutex<State>,
    /// Notified when a full subscription has been read or dropped.
    pub(crate) subscription_drained: Notify,
    pub(crate) discovery: Mutex<crate::disco::State>,
    pub(crate) rooms: Mutex<crate::rooms::Rooms>,
    /// `None` until the application asks for the live roster.
    pub(crate) contacts: Mutex<Option<crate::contacts::LiveRoster>>,
}

#[derive(Default)]
struct State {
    /// The callbacks, oldest first. Copied on write, so that a callback can register another.
    callbacks: Option<Arc<Vec<(u64, Callback)>>>,
    last_id: u64,
    has_ended: bool,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Registry {
    /// A snapshot of the callbacks with their ids, so that the lock is not held while they run.
    fn callbacks(&self) -> Option<Arc<Vec<(u64, Callback)>>> {
        lock(&self.state).callbacks.clone()
    }

    /// Registers a callback. After the client has ended, the callback is dropped instead, which ends its subscription.
    fn add(self: &Arc<Self>, callback: Callback) -> Registration {
        let mut state = lock(&self.state);
        state.last_id += 1;
        let id = state.last_id;
        if !state.has_ended {
            Arc::make_mut(state.callbacks.get_or_insert_default()).push((id, callback));
        }
        Registration { registry: self.clone(), callback_id: id }
    }

    /// Shows a message or presence to all observers.
    pub(crate) fn notify_observers(&self, stanza: &Envelope, origin: &Origin) {
        let Some(callbacks) = self.callbacks() else { return };
        for (_, callback) in callbacks.iter() {
            if let Callback::Observe(observe) = callback {
                observe(stanza, origin);
            }
        }
    }

    /// The highest number of unread items in any subscription.
    pub(crate) fn max_unread_count(&self) -> usize {
        let Some(callbacks) = self.callbacks() else { return 0 };
        let mut highest = 0;
        for (_, callback) in callbacks.iter() {
            if let Callback::CountUnread(count_unread) = callback {
                highest = count_unread().max(highest);
            }
        }
        highest
    }

    /// Offers the request to the callbacks, newest first. Returns it if none of them consumes it.
    pub(crate) fn dispatch_request(&self, mut request: IqRequest) -> Option<IqRequest> {
        let Some(callbacks) = self.callbacks() else { return Some(request) };
        for (_, callback) in callbacks.iter().rev() {
            if let Callback::Intercept(intercept) = callback {
                request = intercept(request)?;
            }
        }
        Some(request)
    }

    /// Ends all subscriptions.
    pub(crate) fn end_subscriptions(&self) {
        // As in `Registration::drop`, the callbacks are dropped only after the lock is released.
        let ended = std::mem::replace(&mut *lock(&self.state), State { has_ended: true, ..State::default() });
        drop(ended);
        if let Some(roster) = lock(&self.contacts).as_mut() {
            roster.end_subscriptions();
        }
        *lock(&self.rooms) = Default::default();
    }
}

/// Removes a callback when it is dropped.
struct Registration {
    registry: Arc<Registry>,
    callback_id: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut state = lock(&self.registry.state);
        let kept = match &state.callbacks {
            Some(all) => all.iter().filter(|(id, _)| *id != self.callback_id).cloned().collect(),
            None => Vec::new(),
        };
        let before = state.callbacks.replace(Arc::new(kept));
        // A callback may own a `Registration`, whose destructor takes this lock, so drop the callback only after
        // releasing the lock.
        drop(state);
        drop(before);
        self.registry.subscription_drained.notify_one();
    }
}

/// A stream of items selected from the incoming stanzas. It lasts across reconnections, until it is dropped or the
/// client ends.
///
/// While 1,024 items are unread, the client reads and acknowledges no further stanzas, so read each subscription or
/// drop it. The client's [`Events`](crate::Events) must still be read, or [discarded](crate::Events::discard).
pub struct Subscription<T> {
    items: mpsc::Receiver<T>,
    missed_count: Arc<AtomicU64>,
    registry: Arc<Registry>,
    /// Dropping them removes the subscription's callbacks.
    registrations: Vec<Registration>,
}

/// The sending end of a [`Subscription`].
pub(crate) struct SubscriptionSender<T> {
    items: mpsc::Sender<T>,
    missed_count: Arc<AtomicU64>,
}

impl<T> Clone for SubscriptionSender<T> {
    fn clone(&self) -> Self {
        Self { items: self.items.clone(), missed_count: self.missed_count.clone() }
    }
}

impl<T> SubscriptionSender<T> {
    /// Whether the subscription has been dropped.
    pub(crate) fn is_closed(&self) -> bool {
        self.items.is_closed()
    }

    pub(crate) fn push(&self, item: T) {
        if self.items.try_send(item).is_err() {
            self.missed_count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl<T: Send + 'static> Subscription<T> {
    /// Creates a subscription. `observe` receives messages and presence, and `intercept` may consume IQ requests.
    pub(crate) fn new(
        client: &Client,
        observe: Option<impl Fn(&Envelope, &SubscriptionSender<T>) + Send + Sync + 'static>,
        intercept: Option<impl Fn(IqRequest, &SubscriptionSender<T>) -> Option<IqRequest> + Send + Sync + 'static>,
    ) -> Self {
        let observe_without_flag = observe.map(|observe| {
            move |stanza: &Envelope, _origin: &Origin, subscription: &SubscriptionSender<T>| {
                observe(stanza, subscription)
            }
        });
        Self::with_origin(client, observe_without_flag, intercept)
    }

    /// As [`Subscription::new`], but `observe` also learns each stanza's origin.
    pub(crate) fn with_origin(
        client: &Client,
        observe: Option<impl Fn(&Envelope, &Origin, &SubscriptionSender<T>) + Send + Sync + 'static>,
        intercept: Option<impl Fn(IqRequest, &SubscriptionSender<T>) -> Option<IqRequest> + Send + Sync + 'static>,
    ) -> Self {
        let (sender, mut subscription) = Self::channel(client);
        let observer_sender = sender.clone();
        let observe = observe.map(|observe| {
            Callback::Observe(Arc::new(move |stanza, origin| observe(stanza, origin, &observer_sender)))
        });
        let intercept =
            intercept.map(|intercept| Callback::Intercept(Arc::new(move |request| intercept(request, &sender))));
        let callbacks = observe.into_iter().chain(intercept);
        subscription.registrations.extend(callbacks.map(|callback| client.registry.add(callback)));
        subscription
    }

    /// Creates a subscription that the caller feeds.
    pub(crate) fn channel(client: &Client) -> (SubscriptionSender<T>, Self) {
        // The channel has spare capacity, because one stanza can yield several items.
        let (sender, items) = mpsc::channel(2 * UNREAD_WHILE_AWAITING_IQ_MAX);
        let missed_count = Arc::<AtomicU64>::default();
        let feeder = SubscriptionSender { items: sender.clone(), missed_count: missed_count.clone() };
        let unread = Callback::CountUnread(Arc::new(move || sender.max_capacity() - sender.capacity()));
        let registrations = vec![client.registry.add(unread)];
        (feeder, Self { items, missed_count, registry: client.registry.clone(), registrations })
    }

    pub(crate) fn with_observer(
        client: &Client,
        observe: impl Fn(&Envelope, &SubscriptionSender<T>) + Send + Sync + 'static,
    ) -> Self {
        Self::new(client, Some(observe), None::<fn(IqRequest, &SubscriptionSender<T>) -> Option<IqRequest>>)
    }

    pub(crate) fn with_interceptor(
        client: &Client,
        intercept: impl Fn(IqRequest, &SubscriptionSender<T>) -> Option<IqRequest> + Send + Sync + 'static,
    ) -> Self {
        Self::new(client, None::<fn(&Envelope, &SubscriptionSender<T>)>, Some(intercept))
    }
}

impl<T> Subscription<T> {
    /// Returns the next item, or `None` once the client has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<T> {
        std::future::poll_fn(|context| self.poll(context)).await
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<T>> {
        let item = self.items.poll_recv(context);
        let was_full = self.items.len() + 1 >= UNREAD_ITEMS_MAX;
        if was_full {
            self.registry.subscription_drained.notify_one();
        }
        item
    }

    /// How many items were lost because too many were unread. That can only happen while the client closes.
    pub fn missed_count(&self) -> u64 {
        self.missed_count.load(Ordering::Relaxed)
    }
}

impl<T> futures_util::Stream for Subscription<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        Subscription::poll(&mut self, context)
    }
}

impl Client {
    /// Subscribes to a copy of each incoming message and presence that `filter` selects. The filter must not block.
    pub fn stanzas(&self, filter: impl Fn(&Envelope) -> bool + Send + Sync + 'static) -> Subscription<Envelope> {
        Subscription::with_observer(self, move |stanza, subscription| {
            if filter(stanza) {
                subscription.push(stanza.clone());
            }
        })
    }

    /// Subscribes to the messages that carry a valid payload of type `P`. Each item is the sender and the payload.
    pub fn messages_with<P: Payload>(&self) -> Subscription<(Jid, P)> {
        Subscription::with_observer(self, |stanza, subscription| {
            let Some(message) = parse_message_with_namespace(stanza, P::NAMESPACE) else { return };
            let Some(child) = message.child(P::NAMESPACE, P::NAME) else { return };
            if let Ok(payload) = P::parse(child)
                && let Some(sender) = &stanza.from
            {
                subscription.push((sender.clone(), payload));
            }
        })
    }

    /// Subscribes to the IQ requests that `filter` selects. They are no longer reported as
    /// [`Event::Request`](crate::Event::Request). If several subscriptions match, the newest gets the request.
    pub fn requests(&self, filter: impl Fn(&IqRequest) -> bool + Send + Sync + 'static) -> Subscription<IqRequest> {
        Subscription::with_interceptor(self, move |request, subscription| {
            if !filter(&request) {
                return Some(request);
            }
            subscription.push(request);
            None
        })
    }

    /// Answers the IQ requests with a payload of type `P`, from this call on and while the returned future is polled.
    /// The handler gets the request's stanza too, and must check its sender.
    pub fn handle_requests<P: Payload, R: Payload, F, H>(
        &self,
        handler: H,
    ) -> impl Future<Output = ()> + use<P, R, F, H>
    where
        H: Fn(Envelope, P) -> F,
        F: Future<Output = Result<Option<R>, StanzaError>>,
    {
        self.requests(|request| request.has_payload(P::NAMESPACE, P::NAME)).for_each_concurrent(
            CONCURRENT_REQUESTS_MAX,
            move |request| {
                let payload = request.payload().ok_or(PayloadError::Unexpected(P::NAME)).and_then(|it| P::parse(&it));
                let started = payload.map(|payload| handler(request.stanza().clone(), payload));
                async move {
                    let outcome = match started {
                        Ok(handling) => handling.await,
                        Err(parse_error) => Err(StanzaError::from(parse_error)),
                    };
                    match outcome {
                        Ok(result) => request.answer(result.map(|it| it.to_element()).as_ref()),
                        Err(error) => request.refuse(&error),
                    }
                }
            },
        )
    }

    /// Sends an IQ with an application-defined payload, and parses the result's payload as `R`.
    ///
    /// # Errors
    /// As [`Client::request`], or the result is not an `R`.
    pub async fn call<R: Payload>(
        &self,
        kind: IqType,
        to: impl Into<Jid>,
        payload: &impl Payload,
    ) -> Result<Option<R>, Error> {
        match self.send_iq(kind, Some(to.into()), &payload.to_element()).await? {
            Some(result) if !result.is(R::NAMESPACE, R::NAME) => Err(PayloadError::Unexpected(R::NAME).into()),
            result => Ok(result.as_ref().map(R::parse).transpose()?),
        }
    }

    /// As [`Client::get`], for a result that must have a payload.
    pub(crate) async fn get_required_payload(&self, to: Option<Jid>, payload: &Element) -> Result<Element, Error> {
        self.get(to, payload).await?.ok_or_else(|| Error::Malformed("the result is empty".into()))
    }
}

/// Parses a message into an element. Returns `None` for other stanzas, errors, and messages without a child in
/// `namespace`.
pub(crate) fn parse_message_with_namespace(stanza: &Envelope, namespace: &str) -> Option<Element> {
    let is_candidate =
        matches!(stanza.kind, StanzaType::Message(_)) && !stanza.kind.is_error() && stanza.payload.is_some();
    if !is_candidate {
        return None;
    }
    stanza.to_element().ok().filter(|it| it.children().any(|child| child.namespace() == namespace))
}

/// Turns `item-not-found` into `None`.
pub(crate) fn not_found_as_none<T>(outcome: Result<T, Error>) -> Result<Option<T>, Error> {
    match outcome {
        Err(Error::Refused(error)) if error.condition == Condition::ItemNotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}
