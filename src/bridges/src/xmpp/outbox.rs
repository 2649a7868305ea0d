//! Sends a bridge's actions (stanzas, room joins and leaves) to the XMPP server in batches, and retries them until the
//! server has confirmed them.
//!
//! The component protocol (XEP-0114) has no acknowledgements. A server processes one sender's stanzas to one recipient
//! in order, so the response to a ping confirms the messages before the ping, unless they have bounced. Vesta responds
//! once those messages are stored.
//!
//! Each link (a room or node, paired with its remote end) has its own queue. An action with an `origin` is a message
//! that the bridge relays, and any other is the bridge's own. An *incidental* message, such as a reaction, does not
//! show whether its link works.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use vesta_client::Error;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaType, ns};

use super::queue::{Action, ActionKind, Retry};
use super::rooms::Room;
use super::{XmppHandle, new_id};
use crate::link::{Direction, DropReason, LinkId};
use crate::status::Part;

const BATCH_SIZE_MAX: usize = 512;
/// The total size of all links' batches. Each action may need one of the connection's 1,024 pending requests.
const ACTIONS_IN_FLIGHT_MAX: usize = 900;
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The limits of [`Retry::Briefly`] and [`Retry::Persistently`].
const BRIEF_RETRIES_MAX: u32 = 10;
const PERSISTENT_RETRIES_MAX: u32 = 60;
/// A server closes the stream on a stanza above its size limit, which it does not announce to components. After this
/// many lost connections, the batch's largest stanza is dropped, unless every server must accept its size (RFC
/// 6120 §13.12).
const LOST_CONNECTIONS_MAX: usize = 3;
/// The content size up to which a stanza stays below the 10,000 bytes that every server must accept.
const PORTABLE_CONTENT_BYTES: usize = 9_000;

/// Counts a queue's attempts since the server last accepted one of its messages.
#[derive(Default)]
struct Failures {
    /// The attempts at the current batch, except during an outage of the bridge's own server.
    of_batch: u32,
    /// The retries after a permanent error. They add up across batches, so that an unusable link causes only one delay.
    of_link: u32,
    /// The `connection_generation` of each connection on which the current batch has got no complete answer.
    connections: HashSet<u64>,
}

impl Failures {
    /// Forgets the attempts at the actions that have just been confirmed or dropped.
    fn start_batch(&mut self) {
        self.of_batch = 0;
        self.connections.clear();
    }

    /// Records that the server has accepted a relayed message.
    fn reset_attempts(&mut self) {
        self.of_batch = 0;
        self.of_link = 0;
    }
}

/// Whether the bridge's own server is unavailable or busy. An unreachable federated server concerns only one link.
pub(super) fn is_temporary(error: &Error) -> bool {
    match error {
        Error::Refused(error) if error.condition == Condition::InternalServerError => true,
        Error::Refused(error) => error.kind == ErrorType::Wait && error.condition != Condition::RemoteServerTimeout,
        _ => true,
    }
}

/// How many actions can be sent without waiting for a confirmation. A room's rate limit may refuse an occupant's
/// message and pass the next one, so each occupant has only one action in flight.
fn count_until_sender_repeats(batch: &[Action]) -> usize {
    let mut senders = HashSet::new();
    let is_repeated = |action: &Action| match &action.kind {
        ActionKind::RoomMessage(_, sender, _) => !senders.insert(sender.as_ref().map(|it| it.id.clone())),
        ActionKind::Leave(_, id) => !senders.insert(Some(id.clone())),
        ActionKind::Join(..) | ActionKind::Send(_) => false,
    };
    batch.iter().position(is_repeated).unwrap_or(batch.len())
}

/// The response that confirms that the XMPP server has processed a stanza from the bridge.
enum Confirmation {
    NotNeeded,
    Response(BoxFuture<'static, Result<Option<Element>, Error>>),
    Ping { sender_and_recipient: (Jid, BareJid), id: Box<str> },
}

impl XmppHandle {
    /// Sends one queue's actions in batches. A batch is retried until each of its actions is confirmed or dropped.
    pub(super) async fn run_outbox(&self, link: Option<LinkId>, mut actions: mpsc::Receiver<Action>) {
        let mut batch = Vec::new();
        let mut failures = Failures::default();
        let room = link.and_then(|link| self.links[link].room.as_ref()).map(|it| &it.room);
        let batch_size = (ACTIONS_IN_FLIGHT_MAX / self.links.len().max(1)).clamp(1, BATCH_SIZE_MAX);
        loop {
            let mut count = 0;
            if actions.is_empty()
                && let Some(room) = room
                && let Ok(Some(user)) = self.with_room(room, Room::take_postponed_join)
            {
                batch.push(Action::join(room, user));
            } else {
                count = actions.recv_many(&mut batch, batch_size).await;
                if count == 0 {
                    // The queue is closed.
                    return;
                }
                self.postpone_joins(&mut batch);
            }
            while !batch.is_empty() {
                let mut part = Vec::from_iter(batch.drain(..count_until_sender_repeats(&batch)));
                let problem = self.try_send_batch(link, &mut part, &mut failures).await;
                batch.splice(..0, part);
                if problem.is_some() {
                    self.status.set_problem(link, Part::Queue(Direction::ToXmpp), problem);
                    tokio::time::sleep(RETRY_AFTER).await;
                } else {
                    failures.start_batch();
                }
            }
            self.status.set_problem(link, Part::Queue(Direction::ToXmpp), None);
            self.queues.finish(link, count);
        }
    }

    /// Takes the joins out of a batch, so that they delay no message.
    fn postpone_joins(&self, batch: &mut Vec<Action>) {
        let mut state = self.state.lock();
        batch.retain(|action| match &action.kind {
            ActionKind::Join(room, user) if let Some(room) = state.rooms.get_mut(room) => {
                room.postpone_join(user.clone());
                false
            }
            ActionKind::Leave(room, id) if let Some(room) = state.rooms.get_mut(room) => {
                room.cancel_join(id);
                true
            }
            _ => true,
        });
    }

    /// Sends the batch once, and keeps in it only the actions that must be retried. Returns the reason if any remain.
    async fn try_send_batch(
        &self,
        link: Option<LinkId>,
        batch: &mut Vec<Action>,
        failures: &mut Failures,
    ) -> Option<String> {
        let connection = self.wait_until_connected().await;
        let mut changes = self.connection_generation.subscribe();
        let is_new_connection = failures.connections.insert(connection);
        if is_new_connection && failures.connections.len() > LOST_CONNECTIONS_MAX {
            self.drop_largest_stanza(batch);
        }
        let outcomes = tokio::select! {
            biased;
            _ = changes.wait_for(|current| *current != connection) => return Some("the connection is lost".into()),
            outcomes = self.send_batch(batch) => outcomes,
        };
        self.count_attempt(batch, &outcomes, failures);
        let problem = self.apply_outcomes(link, batch, outcomes, failures)?;
        if !is_temporary(&problem) {
            failures.of_link += 1;
        }
        Some(problem.to_string())
    }

    /// Updates `failures` after one attempt at the batch. `outcomes` has one entry for each action.
    fn count_attempt(&self, batch: &[Action], outcomes: &[Result<(), Error>], failures: &mut Failures) {
        let is_fully_answered = outcomes.iter().all(|it| matches!(it, Ok(()) | Err(Error::Refused(_))));
        if is_fully_answered {
            failures.connections.clear();
        }
        let is_outage = batch
            .iter()
            .zip(outcomes)
            .any(|(action, outcome)| outcome.as_ref().is_err_and(|it| self.is_local_outage(action, it)));
        if !is_outage {
            failures.of_batch += 1;
        }
        // A room's rate limit lets only a few messages pass in each attempt. That is progress, so the attempt does not
        // count against the messages that still wait.
        let has_relayed_message =
            batch.iter().zip(outcomes).any(|(action, outcome)| action.origin.is_some() && outcome.is_ok());
        if has_relayed_message {
            failures.reset_attempts();
        }
    }

    /// Removes the actions that are confirmed or given up from the batch. Returns the error of the last action that
    /// stays for a retry, or `None` if the batch is now empty.
    fn apply_outcomes(
        &self,
        link: Option<LinkId>,
        batch: &mut Vec<Action>,
        outcomes: Vec<Result<(), Error>>,
        failures: &Failures,
    ) -> Option<Error> {
        let mut problem = None;
        for (action, outcome) in std::mem::take(batch).into_iter().zip(outcomes) {
            self.forget_bounce(&action);
            match outcome {
                Ok(()) => {
                    if let Some(origin) = &action.origin {
                        self.status.count_delivered(origin);
                    }
                }
                Err(error) => {
                    if self.prepare_retry(&action, &error, failures) {
                        problem = Some(error);
                        batch.push(action);
                    } else {
                        self.give_up(link, &action, &error);
                    }
                }
            }
        }
        problem
    }

    /// Drops the batch's largest stanza, as the likely cause of the lost connections, unless it is so small that every
    /// server must accept it.
    fn drop_largest_stanza(&self, batch: &mut Vec<Action>) {
        let sizes = batch.iter().enumerate().filter_map(|(at, action)| Some((action.stanza()?.content.len(), at)));
        let Some((bytes, at)) = sizes.max() else { return };
        if bytes <= PORTABLE_CONTENT_BYTES {
            return;
        }
        let action = batch.remove(at);
        self.forget_bounce(&action);
        let cause =
            format!("the XMPP server disconnects on a stanza of {bytes} bytes; raise its limit (federation.stanza)");
        if let Some(origin) = &action.origin {
            self.drop_message(origin, DropReason::TooLarge, &cause);
        }
    }

    fn forget_bounce(&self, action: &Action) {
        if let Some(id) = action.stanza().and_then(|it| it.id.as_ref()) {
            self.state.lock().bounces.remove(id);
        }
    }

    /// Whether a relayed room message has failed because the bridge's own server or its database is down, and not
    /// because of a room's limit.
    fn is_local_outage(&self, action: &Action, error: &Error) -> bool {
        let (ActionKind::RoomMessage(room, ..), Some(origin)) = (&action.kind, &action.origin) else { return false };
        let is_outage = match error {
            Error::Refused(error) => {
                matches!(error.condition, Condition::ResourceConstraint | Condition::InternalServerError)
            }
            error => matches!(error, Error::TimedOut(_)),
        };
        let room_host = room.domain().split_once('.').map(|(_, parent)| parent);
        let is_local_room = room_host == self.host.as_ref().map(|it| it.domain());
        is_outage && !origin.is_incidental && is_local_room
    }

    /// Returns whether to send a failed action again. If a room has refused a message because its sender is no longer
    /// in the room, this also forgets the occupant, so that the retry joins first.
    fn prepare_retry(&self, action: &Action, error: &Error, failures: &Failures) -> bool {
        let has_brief_retries_left = failures.of_batch <= BRIEF_RETRIES_MAX;
        if let Error::Refused(refusal) = error
            && refusal.condition == Condition::NotAcceptable
            && let ActionKind::RoomMessage(room, _, message) = &action.kind
        {
            if let Some(from) = &message.from {
                self.forget_occupant(room, from);
            }
            return has_brief_retries_left;
        }
        if is_temporary(error) {
            return action.retry != Retry::Briefly || self.is_local_outage(action, error) || has_brief_retries_left;
        }
        // A permanent error is retried only if it concerns the whole link.
        let is_link_unusable = self.concerns_whole_link(action, error);
        match action.retry {
            Retry::Briefly => false,
            Retry::Persistently => is_link_unusable && failures.of_link < PERSISTENT_RETRIES_MAX,
            Retry::Forever => is_link_unusable,
        }
    }

    /// Whether a permanent error means that the link's room or node is unusable, rather than that this one action is
    /// unacceptable.
    fn concerns_whole_link(&self, action: &Action, error: &Error) -> bool {
        match (error, &action.kind) {
            (Error::Refused(error), _) if error.condition == Condition::RemoteServerTimeout => true,
            // The type `modify` blames the stanza's content.
            (Error::Refused(error), _) if error.kind == ErrorType::Modify => false,
            (_, ActionKind::RoomMessage(room, ..)) => self.own_nick(room).is_none(),
            // An IQ is a request to the link's pubsub node.
            _ => action.stanza().is_some_and(|it| matches!(it.kind, StanzaType::Iq(_))),
        }
    }

    /// Reports an action that is not retried. A relayed message, which is an action with an origin, counts as dropped.
    fn give_up(&self, link: Option<LinkId>, action: &Action, error: &Error) {
        let recipient = action.stanza().and_then(|it| it.to.as_ref()).map_or("the room", |it| it.as_str());
        match (&action.origin, &action.kind, error) {
            (Some(origin), ActionKind::RoomMessage(room, ..), _) if self.own_nick(room).is_none() => {
                self.drop_message(origin, DropReason::LinkDown, &format!("the bridge cannot join {room}"));
            }
            (Some(origin), _, Error::Refused(refusal)) => {
                let is_incidental = origin.is_incidental || refusal.kind == ErrorType::Modify;
                let cause = format!(
                    "{recipient} refused the message: {}",
                    refusal.text.as_deref().unwrap_or(refusal.condition.name())
                );
                let is_large = action.stanza().is_some_and(|it| it.content.len() > PORTABLE_CONTENT_BYTES);
                let is_too_large =
                    is_large && refusal.condition == Condition::PolicyViolation && refusal.kind != ErrorType::Wait;
                let reason = if is_too_large { DropReason::TooLarge } else { DropReason::Refused };
                self.drop_message(&origin.clone().incidental(is_incidental), reason, &cause);
            }
            (Some(origin), ..) => self.drop_message(origin, DropReason::Unconfirmed, &format!("{recipient}: {error}")),
            (None, ActionKind::Join(_, user), _) => {
                self.status.record_error(link, &format!("{} cannot join the room: {error}", user.name))
            }
            (None, ..) => tracing::debug!(%error, recipient, "cannot send one of the bridge's own stanzas"),
        }
    }

    /// Sends all actions, then one ping per pair of sender and recipient. Returns the outcome of each action.
    async fn send_batch(&self, batch: &mut [Action]) -> Vec<Result<(), Error>> {
        let mut confirmations = Vec::new();
        for action in batch {
            confirmations.push(self.start_action(&mut action.kind).await);
        }
        let mut pairs = Vec::new();
        for confirmation in &confirmations {
            if let Ok(Confirmation::Ping { sender_and_recipient, .. }) = confirmation {
                pairs.push(sender_and_recipient.clone());
            }
        }
        let confirmed = self.confirm_by_ping(pairs).await;
        let mut outcomes = Vec::new();
        for confirmation in confirmations {
            let outcome = match confirmation {
                Err(error) => Err(error),
                Ok(Confirmation::NotNeeded) => Ok(()),
                Ok(Confirmation::Response(response)) => response.await.map(drop),
                Ok(Confirmation::Ping { sender_and_recipient, id }) => {
                    let is_confirmed = confirmed.get(&sender_and_recipient) == Some(&true);
                    if is_confirmed { self.take_bounce(&id) } else { Err(Error::TimedOut("the confirmation")) }
                }
            };
            outcomes.push(outcome);
        }
        outcomes
    }

    /// Sends one ping for each distinct pair of sender and recipient, and then waits for the responses. Returns for
    /// each pair whether the server has processed its messages.
    async fn confirm_by_ping(&self, pairs: Vec<(Jid, BareJid)>) -> HashMap<(Jid, BareJid), bool> {
        let mut pings = HashMap::new();
        let mut confirmed = HashMap::new();
        for sender_and_recipient in pairs {
            if let std::collections::hash_map::Entry::Vacant(entry) = pings.entry(sender_and_recipient) {
                let ping = Envelope::iq(IqType::Get, &new_id(), Some(&Element::new(ns::PING, "ping")));
                let (from, to) = entry.key().clone();
                entry.insert(self.link.send_request(ping.with_from(from).with_to(to)).await);
            }
        }
        for (sender_and_recipient, sent) in pings {
            let response = match sent {
                Ok(response) => response.await,
                Err(error) => Err(error),
            };
            // A permanent error also confirms the messages. But a server that is too busy for the ping may not have
            // processed the messages either.
            let is_confirmed = response.err().is_none_or(|it| !is_temporary(&it));
            confirmed.insert(sender_and_recipient, is_confirmed);
        }
        confirmed
    }

    /// Stops waiting for a bounce of the message with this id. Returns the error if the message has bounced.
    fn take_bounce(&self, id: &str) -> Result<(), Error> {
        let bounce = self.state.lock().bounces.remove(id).flatten();
        match bounce {
            Some(error) => Err(error.into()),
            None => Ok(()),
        }
    }

    /// Sends the action's stanza, and returns how the server will confirm it. A join or leave is complete on return.
    async fn start_action(&self, kind: &mut ActionKind) -> Result<Confirmation, Error> {
        let mut stanza = match kind {
            ActionKind::Join(room, remote_user) => {
                let is_sending = false;
                return self.ensure_joined(room, Some(remote_user), is_sending).await.map(|_| Confirmation::NotNeeded);
            }
            ActionKind::Leave(room, id) => match self.address_of(id) {
                Some(address) => return self.leave(room, &address).await.map(|()| Confirmation::NotNeeded),
                None => return Ok(Confirmation::NotNeeded),
            },
            ActionKind::RoomMessage(room, remote_user, message) => {
                let is_sending = true;
                message.from = Some(self.ensure_joined(room, remote_user.as_ref(), is_sending).await?);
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
