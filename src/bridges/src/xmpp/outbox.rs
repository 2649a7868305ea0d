//! Sends actions to the XMPP server in batches, and retries them until the server has confirmed them.
//!
//! The component protocol has no acknowledgements. A server processes one sender's stanzas to one recipient in order, so the response
//! to a ping confirms the messages before it, unless they have bounced. Vesta responds once they are stored.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use vesta_client::Error;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaType, ns};

use super::{Person, Xmpp, new_id};

const BATCH: usize = 512;
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The most retries of an action that a connected server refuses with a temporary error.
const ATTEMPTS_MAX: u32 = 10;
/// The key of the status problem that is reported while an action is retried.
const DELIVERY: &str = "delivery to XMPP";

#[derive(Debug)]
pub(crate) struct Action {
    kind: Kind,
    insists: bool,
    attempts: u32,
}

#[derive(Debug)]
enum Kind {
    Join(BareJid, Person),
    Leave(BareJid, String),
    Say(BareJid, Option<Person>, Envelope),
    Send(Envelope),
}

/// The response that confirms an action.
enum Proof {
    Nothing,
    Response(BoxFuture<'static, Result<Option<Element>, Error>>),
    Ping { pair: (Jid, BareJid), id: Box<str> },
}

impl Action {
    fn of(kind: Kind) -> Self {
        Self { kind, insists: false, attempts: 0 }
    }

    pub(crate) fn join(room: &BareJid, person: Person) -> Self {
        Self::of(Kind::Join(room.clone(), person))
    }

    pub(crate) fn leave(room: &BareJid, id: &str) -> Self {
        Self::of(Kind::Leave(room.clone(), id.into()))
    }

    /// A room message from a remote user, who joins first if needed, or from the bridge itself. Without `to`, it goes to the whole room.
    pub(crate) fn say(room: &BareJid, person: Option<Person>, mut message: Envelope) -> Self {
        message.to.get_or_insert_with(|| room.clone().into());
        Self::of(Kind::Say(room.clone(), person, identified(message)))
    }

    /// Sends any stanza that already has `from` and `to`.
    pub(crate) fn send(stanza: Envelope) -> Self {
        Self::of(Kind::Send(identified(stanza)))
    }

    /// If set, the action is retried without limit and blocks later actions, unless the server rejects the stanza's content. Otherwise the
    /// action is dropped after a permanent error, such as a missing permission.
    pub(crate) fn insisting(self, insists: bool) -> Self {
        Self { insists, ..self }
    }

    fn is_message(&self) -> bool {
        matches!(&self.kind, Kind::Say(.., stanza) | Kind::Send(stanza) if !stanza.kind.is_error())
    }
}

/// Ensures that the stanza has an `id`, and adds it to a message as `origin-id`, so that the server can deduplicate retries.
fn identified(mut stanza: Envelope) -> Envelope {
    let id = stanza.id.get_or_insert_with(|| new_id().into()).clone();
    if matches!(stanza.kind, StanzaType::Message(_)) && !stanza.kind.is_error() {
        stanza.append(&Element::new(ns::STANZA_ID, "origin-id").with("id", id));
    }
    stanza
}

impl Xmpp {
    /// Queues an action, and returns its sequence number. Waits while the queue is full.
    pub(crate) async fn queue(&self, action: Action) -> u64 {
        let permit = self.actions.reserve().await;
        self.number(permit.ok(), action)
    }

    /// Queues an action, or drops it if the queue is full.
    pub(crate) fn try_queue(&self, action: Action) -> u64 {
        self.number(self.actions.try_reserve().ok(), action)
    }

    /// Answers a message with a `forbidden` error that contains `text`.
    pub(crate) fn refuse(&self, message: &Envelope, text: &str) {
        if let Some(error) = message.error(&vesta_xmpp::StanzaError::new(Condition::Forbidden).with_text(text)) {
            self.try_queue(Action::send(error));
        }
    }

    /// How many more actions fit into the queue.
    pub(crate) fn capacity(&self) -> usize {
        self.actions.capacity()
    }

    fn number(&self, permit: Option<mpsc::Permit<'_, Action>>, action: Action) -> u64 {
        let mut state = self.state.lock();
        match permit {
            Some(permit) => {
                permit.send(action);
                state.queued += 1;
            }
            None => self.status.drop_message("too many messages wait for the XMPP server"),
        }
        state.queued
    }

    /// Sends an IQ set from the bridge's own address, without the queue.
    pub(crate) async fn request(&self, to: &Jid, payload: &Element) -> Result<Option<Element>, Error> {
        self.connected().await;
        let iq = Envelope::iq(IqType::Set, &new_id(), Some(payload)).with_from(self.own.clone()).with_to(to.clone());
        self.link.send_request(iq).await?.await
    }

    /// Watches the sequence number of the last action that was confirmed or dropped.
    pub(crate) fn finished(&self) -> watch::Receiver<u64> {
        self.finished.subscribe()
    }

    /// Waits until all actions so far are finished.
    pub(crate) async fn flush(&self) {
        let queued = self.state.lock().queued;
        // The sender lives as long as `self`.
        let _ = self.finished().wait_for(|finished| *finished >= queued).await;
    }

    pub(super) async fn run_outbox(&self, mut actions: mpsc::Receiver<Action>) {
        let mut batch = Vec::new();
        while let count @ 1.. = actions.recv_many(&mut batch, BATCH).await {
            while let Some(problem) = self.attempt(&mut batch).await {
                self.status.set_problem(DELIVERY, Some(problem));
                tokio::time::sleep(RETRY_AFTER).await;
            }
            self.status.set_problem(DELIVERY, None);
            self.finished.send_modify(|finished| *finished += count as u64);
        }
    }

    /// Sends the batch once, and keeps in it only the actions that must be retried. Returns the reason if any remain.
    async fn attempt(&self, batch: &mut Vec<Action>) -> Option<String> {
        let (connection, mut changes) = (self.connected().await, self.connection.subscribe());
        self.state.lock().bounces.clear();
        let outcomes = tokio::select! {
            biased;
            _ = changes.wait_for(|current| *current != connection) => return Some("the connection is lost".into()),
            outcomes = self.perform(batch) => outcomes,
        };
        let (mut outcomes, mut problem) = (outcomes.into_iter(), None);
        batch.retain_mut(|action| match outcomes.next().and_then(Result::err) {
            None => {
                self.status.received.inc_by(action.is_message().into());
                false
            }
            Some(error) if self.repeats(action, &error) => {
                problem = Some(error.to_string());
                true
            }
            Some(error) => {
                self.status.drop_message(&format!("the XMPP server refuses it: {error}"));
                false
            }
        });
        problem
    }

    fn repeats(&self, action: &mut Action, error: &Error) -> bool {
        action.attempts += 1;
        let is_temporary = match (error, &action.kind) {
            // The sender is not in the room any more.
            (Error::Refused(error), Kind::Say(room, _, message)) if error.condition == Condition::NotAcceptable => {
                message.from.iter().for_each(|from| drop(self.forget_seat(room, from)));
                return action.attempts <= ATTEMPTS_MAX;
            }
            (Error::Refused(error), _) if error.kind == ErrorType::Modify => return false,
            (Error::Refused(error), _) => error.kind == ErrorType::Wait,
            _ => true,
        };
        action.insists || (is_temporary && action.attempts <= ATTEMPTS_MAX)
    }

    async fn perform(&self, batch: &mut [Action]) -> Vec<Result<(), Error>> {
        let (mut proofs, mut pings, mut confirmed) = (Vec::new(), HashMap::new(), HashMap::new());
        for action in batch {
            proofs.push(self.begin(&mut action.kind).await);
        }
        let pairs = Vec::from_iter(
            proofs
                .iter()
                .filter_map(|it| if let Ok(Proof::Ping { pair, .. }) = it { Some(pair.clone()) } else { None }),
        );
        for pair in pairs {
            if let std::collections::hash_map::Entry::Vacant(entry) = pings.entry(pair) {
                let (ping, (from, to)) =
                    (Envelope::iq(IqType::Get, &new_id(), Some(&Element::new(ns::PING, "ping"))), entry.key().clone());
                entry.insert(self.link.send_request(ping.with_from(from).with_to(to)).await);
            }
        }
        for (pair, response) in pings {
            let response = async { response?.await }.await;
            confirmed.insert(pair, matches!(response, Ok(_) | Err(Error::Refused(_))));
        }
        let mut outcomes = Vec::new();
        for proof in proofs {
            outcomes.push(match proof {
                Err(error) => Err(error),
                Ok(Proof::Nothing) => Ok(()),
                Ok(Proof::Response(response)) => response.await.map(drop),
                Ok(Proof::Ping { pair, .. }) if confirmed.get(&pair) != Some(&true) => {
                    Err(Error::TimedOut("the confirmation"))
                }
                Ok(Proof::Ping { id, .. }) => {
                    self.state.lock().bounces.remove(&id).flatten().map_or(Ok(()), |error| Err(error.into()))
                }
            });
        }
        outcomes
    }

    async fn begin(&self, kind: &mut Kind) -> Result<Proof, Error> {
        let mut stanza = match kind {
            Kind::Join(room, person) => return self.seat(room, Some(person), false).await.map(|_| Proof::Nothing),
            Kind::Leave(room, id) => match self.address_of(id) {
                Some(address) => return self.leave(room, &address).await.map(|()| Proof::Nothing),
                None => return Ok(Proof::Nothing),
            },
            Kind::Say(room, person, message) => {
                message.from = Some(self.seat(room, person.as_ref(), true).await?);
                message.clone()
            }
            Kind::Send(stanza) => stanza.clone(),
        };
        let proof = match (stanza.kind, &stanza.from, &stanza.to, &stanza.id) {
            (StanzaType::Iq(_), ..) => {
                return Ok(Proof::Response(Box::pin(self.link.send_request(stanza).await?)));
            }
            (StanzaType::Message(_), Some(from), Some(to), Some(id)) if !stanza.kind.is_error() => {
                self.state.lock().bounces.insert(id.clone(), None);
                Proof::Ping { pair: (from.clone(), to.to_bare()), id: id.clone() }
            }
            _ => Proof::Nothing,
        };
        stanza.append(&self.mark());
        self.link.send(stanza).await.map(|()| proof)
    }
}
