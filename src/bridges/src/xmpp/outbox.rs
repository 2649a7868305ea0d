//! Sends a bridge's actions (stanzas, room joins and leaves) to the XMPP server in batches, and retries them until the server has confirmed
//! them.
//!
//! The component protocol (XEP-0114) has no acknowledgements. A server processes one sender's stanzas to one recipient in order, so the
//! response to a ping confirms the messages before the ping, unless they have bounced. Vesta responds once those messages are stored.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use vesta_client::Error;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaType, ns};

use super::{RemoteUser, XmppHandle, new_id};

const BATCH_SIZE: usize = 512;
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The maximum number of retries of an action that a connected server refuses with a temporary error.
const DELIVERY_ATTEMPTS_MAX: u32 = 10;
/// The key under which the bridge's status lists a problem while a delivery to XMPP is being retried.
const DELIVERY_STATUS_KEY: &str = "delivery to XMPP";

#[derive(Debug)]
pub(crate) struct Action {
    kind: ActionKind,
    retries_forever: bool,
    attempts: u32,
}

#[derive(Debug)]
enum ActionKind {
    Join(BareJid, RemoteUser),
    Leave(BareJid, String),
    RoomMessage(BareJid, Option<RemoteUser>, Envelope),
    Send(Envelope),
}

/// The response that confirms that the XMPP server has processed a stanza from the bridge.
enum Confirmation {
    NotNeeded,
    Response(BoxFuture<'static, Result<Option<Element>, Error>>),
    Ping { sender_and_recipient: (Jid, BareJid), id: Box<str> },
}

impl Action {
    fn new(kind: ActionKind) -> Self {
        Self { kind, retries_forever: false, attempts: 0 }
    }

    pub(crate) fn join(room: &BareJid, remote_user: RemoteUser) -> Self {
        Self::new(ActionKind::Join(room.clone(), remote_user))
    }

    pub(crate) fn leave(room: &BareJid, id: &str) -> Self {
        Self::new(ActionKind::Leave(room.clone(), id.into()))
    }

    /// A room message from a remote user, who joins first if needed, or from the bridge itself. Without `to`, it goes to the whole room.
    pub(crate) fn room_message(room: &BareJid, remote_user: Option<RemoteUser>, mut message: Envelope) -> Self {
        message.to.get_or_insert_with(|| room.clone().into());
        Self::new(ActionKind::RoomMessage(room.clone(), remote_user, with_origin_id(message)))
    }

    /// Sends any stanza that already has `from` and `to`.
    pub(crate) fn send(stanza: Envelope) -> Self {
        Self::new(ActionKind::Send(with_origin_id(stanza)))
    }

    /// If set, the action is retried without limit and blocks later actions, unless the server rejects the stanza's content. Otherwise the
    /// action is dropped after a permanent error, such as a missing permission.
    pub(crate) fn with_unlimited_retries(self, retries_forever: bool) -> Self {
        Self { retries_forever, ..self }
    }

    fn is_message(&self) -> bool {
        matches!(&self.kind, ActionKind::RoomMessage(.., stanza) | ActionKind::Send(stanza) if !stanza.kind.is_error())
    }
}

/// Ensures that the stanza has an `id`, and adds it to a message as `origin-id`, so that the server can deduplicate retries.
fn with_origin_id(mut stanza: Envelope) -> Envelope {
    let id = stanza.id.get_or_insert_with(|| new_id().into()).clone();
    if matches!(stanza.kind, StanzaType::Message(_)) && !stanza.kind.is_error() {
        stanza.append(&Element::new(ns::STANZA_ID, "origin-id").with("id", id));
    }
    stanza
}

impl XmppHandle {
    /// Queues an action, and returns its sequence number. Waits while the queue is full.
    pub(crate) async fn enqueue(&self, action: Action) -> u64 {
        let permit = self.actions.reserve().await;
        self.enqueue_with_permit(permit.ok(), action)
    }

    /// Queues an action, or drops it if the queue is full.
    pub(crate) fn try_enqueue(&self, action: Action) -> u64 {
        self.enqueue_with_permit(self.actions.try_reserve().ok(), action)
    }

    /// Answers a message with a `forbidden` error that contains `text`.
    pub(crate) fn reply_forbidden(&self, message: &Envelope, text: &str) {
        if let Some(error) = message.error(&vesta_xmpp::StanzaError::new(Condition::Forbidden).with_text(text)) {
            self.try_enqueue(Action::send(error));
        }
    }

    /// How many more actions fit into the queue.
    pub(crate) fn free_queue_capacity(&self) -> usize {
        self.actions.capacity()
    }

    fn enqueue_with_permit(&self, permit: Option<mpsc::Permit<'_, Action>>, action: Action) -> u64 {
        let mut state = self.state.lock();
        match permit {
            Some(permit) => {
                permit.send(action);
                state.last_action_number += 1;
            }
            None => self.status.record_dropped_message("too many messages are queued for the XMPP server"),
        }
        state.last_action_number
    }

    /// Sends an IQ set from the bridge's own address, without the queue.
    pub(crate) async fn request(&self, to: &Jid, payload: &Element) -> Result<Option<Element>, Error> {
        self.wait_until_connected().await;
        let iq =
            Envelope::iq(IqType::Set, &new_id(), Some(payload)).with_from(self.own_jid.clone()).with_to(to.clone());
        self.link.send_request(iq).await?.await
    }

    /// Watches the sequence number of the last action that was confirmed or dropped.
    pub(crate) fn watch_finished_actions(&self) -> watch::Receiver<u64> {
        self.finished_action_count.subscribe()
    }

    /// Waits until everything queued for the XMPP server so far has been confirmed or dropped.
    pub(crate) async fn flush(&self) {
        let queued = self.state.lock().last_action_number;
        // This cannot fail, because `self` owns the watch channel's sender.
        let _ = self.watch_finished_actions().wait_for(|finished| *finished >= queued).await;
    }

    pub(super) async fn run_outbox(&self, mut actions: mpsc::Receiver<Action>) {
        let mut batch = Vec::new();
        while let count @ 1.. = actions.recv_many(&mut batch, BATCH_SIZE).await {
            while let Some(problem) = self.try_send_batch(&mut batch).await {
                self.status.set_problem(DELIVERY_STATUS_KEY, Some(problem));
                tokio::time::sleep(RETRY_AFTER).await;
            }
            self.status.set_problem(DELIVERY_STATUS_KEY, None);
            self.finished_action_count.send_modify(|finished| *finished += count as u64);
        }
    }

    /// Sends the batch once, and keeps in it only the actions that must be retried. Returns the reason if any remain.
    async fn try_send_batch(&self, batch: &mut Vec<Action>) -> Option<String> {
        let (connection, mut changes) = (self.wait_until_connected().await, self.connection_generation.subscribe());
        self.state.lock().bounces.clear();
        let outcomes = tokio::select! {
            biased;
            _ = changes.wait_for(|current| *current != connection) => return Some("the connection is lost".into()),
            outcomes = self.send_batch(batch) => outcomes,
        };
        let (mut outcomes, mut problem) = (outcomes.into_iter(), None);
        batch.retain_mut(|action| match outcomes.next().and_then(Result::err) {
            None => {
                self.status.received_messages.inc_by(action.is_message().into());
                false
            }
            Some(error) if self.should_retry(action, &error) => {
                problem = Some(error.to_string());
                true
            }
            Some(error) => {
                self.status.record_dropped_message(&format!("the XMPP server refused the stanza: {error}"));
                false
            }
        });
        problem
    }

    fn should_retry(&self, action: &mut Action, error: &Error) -> bool {
        action.attempts += 1;
        let is_temporary = match (error, &action.kind) {
            // The sender is not in the room any more.
            (Error::Refused(error), ActionKind::RoomMessage(room, _, message))
                if error.condition == Condition::NotAcceptable =>
            {
                message.from.iter().for_each(|from| drop(self.forget_occupant(room, from)));
                return action.attempts <= DELIVERY_ATTEMPTS_MAX;
            }
            (Error::Refused(error), _) if error.kind == ErrorType::Modify => return false,
            (Error::Refused(error), _) => error.kind == ErrorType::Wait,
            _ => true,
        };
        action.retries_forever || (is_temporary && action.attempts <= DELIVERY_ATTEMPTS_MAX)
    }

    async fn send_batch(&self, batch: &mut [Action]) -> Vec<Result<(), Error>> {
        let (mut confirmations, mut pings, mut confirmed) = (Vec::new(), HashMap::new(), HashMap::new());
        for action in batch {
            confirmations.push(self.start_action(&mut action.kind).await);
        }
        let pairs = Vec::from_iter(confirmations.iter().filter_map(|it| {
            if let Ok(Confirmation::Ping { sender_and_recipient, .. }) = it {
                Some(sender_and_recipient.clone())
            } else {
                None
            }
        }));
        for sender_and_recipient in pairs {
            if let std::collections::hash_map::Entry::Vacant(entry) = pings.entry(sender_and_recipient) {
                let (ping, (from, to)) =
                    (Envelope::iq(IqType::Get, &new_id(), Some(&Element::new(ns::PING, "ping"))), entry.key().clone());
                entry.insert(self.link.send_request(ping.with_from(from).with_to(to)).await);
            }
        }
        for (sender_and_recipient, response) in pings {
            let response = async { response?.await }.await;
            confirmed.insert(sender_and_recipient, matches!(response, Ok(_) | Err(Error::Refused(_))));
        }
        let mut outcomes = Vec::new();
        for confirmation in confirmations {
            outcomes.push(match confirmation {
                Err(error) => Err(error),
                Ok(Confirmation::NotNeeded) => Ok(()),
                Ok(Confirmation::Response(response)) => response.await.map(drop),
                Ok(Confirmation::Ping { sender_and_recipient, .. })
                    if confirmed.get(&sender_and_recipient) != Some(&true) =>
                {
                    Err(Error::TimedOut("the confirmation"))
                }
                Ok(Confirmation::Ping { id, .. }) => {
                    self.state.lock().bounces.remove(&id).flatten().map_or(Ok(()), |error| Err(error.into()))
                }
            });
        }
        outcomes
    }

    async fn start_action(&self, kind: &mut ActionKind) -> Result<Confirmation, Error> {
        let mut stanza = match kind {
            ActionKind::Join(room, remote_user) => {
                return self.ensure_joined(room, Some(remote_user), false).await.map(|_| Confirmation::NotNeeded);
            }
            ActionKind::Leave(room, id) => match self.address_of(id) {
                Some(address) => return self.leave(room, &address).await.map(|()| Confirmation::NotNeeded),
                None => return Ok(Confirmation::NotNeeded),
            },
            ActionKind::RoomMessage(room, remote_user, message) => {
                message.from = Some(self.ensure_joined(room, remote_user.as_ref(), true).await?);
                message.clone()
            }
            ActionKind::Send(stanza) => stanza.clone(),
        };
        let confirmation = match (stanza.kind, &stanza.from, &stanza.to, &stanza.id) {
            (StanzaType::Iq(_), ..) => {
                return Ok(Confirmation::Response(Box::pin(self.link.send_request(stanza).await?)));
            }
            (StanzaType::Message(_), Some(from), Some(to), Some(id)) if !stanza.kind.is_error() => {
                self.state.lock().bounces.insert(id.clone(), None);
                Confirmation::Ping { sender_and_recipient: (from.clone(), to.to_bare()), id: id.clone() }
            }
            _ => Confirmation::NotNeeded,
        };
        stanza.append(&self.bridge_marker());
        self.link.send(stanza).await.map(|()| confirmation)
    }
}
