//! What a shard's leader does with each event of an account.

use std::sync::Arc;

use vesta_engine::engine::Undelivered;
use vesta_engine::ports::Undecided;
use vesta_engine::recent::Name;
use vesta_engine::{Account, Ports, Session, SessionKey};
use vesta_telemetry::{Span, Value};
use vesta_wire::attach::{Announced, BoundSession, EndReason, RequestId, ToManager};
use vesta_wire::forward::IngressId;
use vesta_wire::{Epoch, Sequence, SessionId, StreamId};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, Flags, StanzaError, StanzaType, StreamError};

use super::leading::Leading;
use super::logging;
use super::outbox::{Unconfirmed, again};
use super::overtaken;
use super::owing;
use super::ports::ShardPorts;
use super::resuming;
use super::state::{Command, Outcome};
use super::waiting;
use super::work::{Arrived, Token, Work};
use crate::clock;
use crate::links::managers::ManagerHandle;
use crate::sweep::{self, Fate};

/// Processes one event. Events of the account come one after the other.
pub async fn process(leading: &Arc<Leading>, account: &mut Account, work: Work) {
    match work {
        Work::Outbound { ingress, stanza, token } => outbound(leading, account, ingress, stanza, token).await,
        Work::Inbound(arrived) => inbound(leading, account, arrived).await,
        Work::Logged(durable) => logging::logged(leading, account, *durable).await,
        // On the heap: the future of an event is as large as that of the largest, and is moved for every message.
        other => Box::pin(process_other(leading, account, other)).await,
    }
}

/// Those of which there are few.
async fn process_other(leading: &Arc<Leading>, account: &mut Account, work: Work) {
    let engine = &leading.router.engine;
    match work {
        Work::Outbound { .. } | Work::Inbound(_) | Work::Logged(_) => {}
        Work::Rejected { session, answer, token } => {
            let is_answered = |answer: &Arc<Envelope>| leading.deliver(&[session], answer, &token);
            // Otherwise the leadership is over: the frame comes again to the next leader.
            if answer.as_ref().is_none_or(is_answered) {
                token.done();
            }
        }
        // The manager has asked again over another link, and may have its answer.
        Work::Bind { manager, .. } if !leading.router.managers.is_newest(&manager) => {}
        Work::Bind { manager, request, resource, stream, trace } => {
            let span = Span::child_of(trace);
            let bound = bind(leading, account, &manager, resource, stream).await;
            let shard = ("vesta.shard", Value::Number(leading.shard.0.into()));
            span.end("bind", bound.as_ref().err().map(|error| error.condition.name()), &[shard]);
            manager.send(match bound.transpose() {
                Some(result) => ToManager::Bound { request, result },
                // It may be bound yet. The manager asks again, here or elsewhere, and its stream gets the session that it has.
                None => ToManager::NotLeader { request, leader: leading.router.leader(leading.shard) },
            });
        }
        Work::MakeResumable { session, place, resumable, token } => {
            match leading.propose(resuming::made_resumable(session, place, &resumable)).await {
                Ok(_) => token.done(),
                Err(_) => {
                    leading.retry(&account.jid, Work::MakeResumable { session, place, resumable, token });
                }
            }
        }
        Work::Repay { session } => owing::repay(leading, account, session).await,
        Work::HandOn => {
            if let Err(error) = engine.hand_on(account, &ShardPorts::new(leading)).await {
                waiting::failed(leading, &account.jid, &error);
            }
        }
        Work::Refresh { session } => {
            if let Some(session) = leading.session(session) {
                engine.refresh(account, &session, &ShardPorts::new(leading)).await;
            }
        }
        Work::Resume { key, resume } => resuming::resume(leading, &account.jid, key, resume).await,
        Work::Detach { session, epoch } => {
            resuming::detach(leading, &account.jid, SessionKey { number: session, epoch: epoch.0 }).await;
        }
        Work::Attach { session } => resuming::attach(leading, &account.jid, session).await,
        Work::Unknown { session, manager } => {
            // Until it is answered, the manager announces the session to every new leader.
            if tell_end(leading, account, &session).await {
                let SessionKey { number, epoch } = session.key;
                let session = SessionId { shard: leading.shard, number };
                manager.send(ToManager::Announced { session, epoch: Epoch(epoch), outcome: Announced::Unknown });
            }
        }
        Work::StreamEnded { session, epoch, reason, said_by } => {
            let key = SessionKey { number: session, epoch: epoch.0 };
            // The sweep may have looked while the session was being bound or resumed.
            match said_by.is_some().then_some(Fate::Ends).or_else(|| sweep::fate(leading, key)) {
                Some(Fate::Ends) => stream_ended(leading, &account.jid, key, reason, said_by).await,
                Some(Fate::Detaches) => resuming::detach(leading, &account.jid, key).await,
                None => {}
            }
        }
        Work::Close { session, epoch, error } => {
            close(leading, &account.jid, SessionKey { number: session, epoch: epoch.0 }, error).await;
        }
        Work::Ended { session, mut undelivered } => {
            let is_told = tell_end(leading, account, &session).await;
            // Who had looked for the account's sessions before it departed may have sent it more since.
            undelivered.extend(leading.remains(&account.jid, session.key).undelivered);
            return_undelivered(leading, account, &session, undelivered).await;
            if is_told {
                leading.told(session.key);
            }
        }
        Work::Administer { command, reply } => {
            let outcome = engine.administer(account, command, &ShardPorts::new(leading)).await;
            // The administrator may have gone away: the command is carried out all the same.
            let _ = reply.send(outcome);
        }
        Work::Register { manager, request, stanza } => {
            register(leading, account, &manager, request, &stanza).await;
        }
    }
}

/// A stanza from a session's client.
async fn outbound(
    leading: &Arc<Leading>,
    account: &mut Account,
    ingress: IngressId,
    stanza: Arc<Envelope>,
    token: Token,
) {
    let key = SessionKey { number: ingress.session.number, epoch: ingress.epoch.0 };
    // A session that has ended meanwhile has nothing to say any more.
    let Some(session) = leading.session(key) else { return token.done() };
    let ports = ShardPorts::of_frame(leading, &token, ingress);
    let (kind, is_broadcast) = (stanza.kind, stanza.to.is_none() && matches!(stanza.kind, StanzaType::Presence(_)));
    leading.router.engine.outbound(account, &session, stanza, &ports).await;
    if is_broadcast {
        leading.router.metrics.fan_out(kind, ports.routed());
    }
    if ports.finish() {
        token.done();
    }
}

/// A stanza for the account.
async fn inbound(leading: &Arc<Leading>, account: &mut Account, arrived: Arrived) {
    let Arrived { stanza, ingress, token } = arrived;
    if stanza.flags.has(Flags::OVERTAKEN) {
        overtaken::send_back(leading, &account.jid, &stanza);
        return token.done();
    }
    let known_by = ingress.map(|ingress| (name(leading, &account.jid, &stanza, ingress), ingress.sequence.0));
    let ports = ShardPorts::of_stanza(leading, &token, ingress);
    if known_by.is_some_and(|(name, sequence)| is_seen_to(leading, &account.jid, &stanza, name, sequence)) {
        leading.router.metrics.recognised();
        // Who waits for the first copy may be lost by now.
        match stanza.unlogged() {
            Some(postmark) => ports.await_unlogged(&account.jid, postmark),
            None => {
                ports.sessions(&account.jid).iter().for_each(|it| leading.delivery.await_last(it.key.number, &token))
            }
        }
        ports.finish();
        return token.done();
    }
    leading.router.engine.inbound(account, stanza.clone(), &ports).await;
    let is_in_log = ports.is_in_log() && !is_presence_in_room(leading, &account.jid, &stanza);
    if !ports.finish() {
        return leading.hand_on(Work::Inbound(Arrived { stanza, ingress, token }));
    }
    // The engine knows those that are in the log or wait behind such, and so does the next leader.
    if let Some((name, sequence)) = known_by.filter(|_| !is_in_log) {
        leading.recent.note(name, sequence);
    }
    token.done();
}

/// Whether a stanza has come before, or a newer one in its place.
fn is_seen_to(leading: &Leading, account: &BareJid, stanza: &Envelope, name: Name, sequence: u64) -> bool {
    let Some(newest) = leading.recent.newest(name) else { return false };
    // A room tells it all again: what it has said to the first copy may still be on its way, and nobody else waits for that any more.
    newest > sequence || (newest == sequence && !is_presence_in_room(leading, account, stanza))
}

/// Whether somebody enters or leaves, or is otherwise there. No log knows such a stanza, also where what follows from it waits behind entries.
fn is_presence_in_room(leading: &Leading, account: &BareJid, stanza: &Envelope) -> bool {
    let is_presence = matches!(stanza.kind, StanzaType::Presence(_)) && stanza.is_fleeting();
    is_presence && !leading.router.hosts.serves(account.domain())
}

/// What a stanza is known by when it comes again. Not by the epoch: a session that is resumed goes on with its numbers.
fn name(leading: &Leading, account: &BareJid, stanza: &Envelope, ingress: IngressId) -> Name {
    let IngressId { session, sequence, part, .. } = ingress;
    match stanza.kind {
        // One name for all of a sender, so that an older one does not take the place of a newer one, also if it has never come here.
        StanzaType::Presence(_) if stanza.is_fleeting() => leading.recent.name((&stanza.from, &stanza.to, session)),
        // A frame that is repeated may bring forth other parts than the first time.
        kind => leading.recent.name((account, session, sequence, part, kind)),
    }
}

/// Binds a resource: the one asked for, or a random one (RFC 6120 §7.6, §7.7). The newest stream wins a conflict. `None`: the
/// shard can't agree just now.
async fn bind(
    leading: &Arc<Leading>,
    account: &Account,
    manager: &Arc<ManagerHandle>,
    resource: Option<String>,
    stream: StreamId,
) -> Result<Option<BoundSession>, StanzaError> {
    let refused = |condition: Condition, text: &str| StanzaError::new(condition).with_text(text);
    let resource = resource.unwrap_or_else(clock::random_id);
    let jid = account.jid.with_resource(&resource);
    let jid = jid.map_err(|error| refused(Condition::BadRequest, &error.to_string()))?;
    let (manager_name, at, after) = (manager.name.clone(), clock::now(), leading.sessions_before());
    let command = Command::Bind { jid: jid.clone(), manager: manager_name, stream, at, after };
    match leading.propose(command).await {
        Ok(Outcome::Bound { session: key, replaced }) => {
            leading.delivery.bound(key, manager.clone());
            if let Some(replaced) = replaced {
                leading.depart(replaced, None);
            }
            leading.router.metrics.bound();
            let session = SessionId { shard: leading.shard, number: key.number };
            // Not `jid` where the stream had been bound before: then it keeps what it got.
            let jid = leading.session(key).map_or(jid, |session| session.jid.clone());
            Ok(Some(BoundSession { session, epoch: Epoch(key.epoch), jid, term: leading.term() }))
        }
        Ok(_) => Err(refused(Condition::ResourceConstraint, "This account has as many sessions as it may have.")),
        Err(Undecided) => Ok(None),
    }
}

/// A stream has ended at its manager: so does its session.
async fn stream_ended(
    leading: &Arc<Leading>,
    account: &BareJid,
    key: SessionKey,
    reason: EndReason,
    said_by: Option<(Arc<ManagerHandle>, Sequence)>,
) {
    match leading.propose(Command::End { key }).await {
        Ok(Outcome::Ended) => {
            tracing::debug!(%account, session = key.number, ?reason, "session ended");
            // Where nobody said so there may be a stream after all.
            let lost = StreamError::new(StreamCondition::Reset).with_text("The session was lost.");
            leading.depart(key, said_by.is_none().then_some(lost));
        }
        Ok(_) => {}
        Err(_) => {
            let again = Work::StreamEnded { session: key.number, epoch: Epoch(key.epoch), reason, said_by };
            return leading.retry(account, again);
        }
    }
    if let Some((manager, sequence)) = said_by {
        let session = SessionId { shard: leading.shard, number: key.number };
        manager.accept(session, Epoch(key.epoch), sequence);
    }
}

/// Ends a session and its stream with an error.
async fn close(leading: &Arc<Leading>, account: &BareJid, key: SessionKey, error: StreamError) {
    match leading.propose(Command::End { key }).await {
        Ok(Outcome::Ended) => leading.depart(key, Some(error)),
        Ok(_) => {}
        Err(_) => {
            leading.retry(account, Work::Close { session: key.number, epoch: Epoch(key.epoch), error });
        }
    }
}

/// A session has departed: its contacts are told. `false`: the leadership is over, and the next leader tells them.
async fn tell_end(leading: &Arc<Leading>, account: &mut Account, session: &Arc<Session>) -> bool {
    let ports = ShardPorts::new(leading);
    // Only a leader that takes over finds both: the contacts have been told of the newer session by then.
    let is_superseded = leading.group.read(|machine| {
        machine.0.records(&account.jid).any(|it| it.session.jid == session.jid && it.session.available.is_some())
    });
    if !is_superseded {
        leading.router.engine.ended(account, session, &ports).await;
    }
    ports.finish()
}

/// What a session has not taken goes elsewhere.
async fn return_undelivered(
    leading: &Arc<Leading>,
    account: &mut Account,
    session: &Arc<Session>,
    undelivered: Vec<Unconfirmed>,
) {
    for Unconfirmed { stanza, token, others } in undelivered {
        let ports = ShardPorts::of_stanza(leading, &token, None);
        // A leader that was cut off may have had it too, and hands it on.
        let returned = Undelivered { stanza: again(stanza.clone()), is_only: others == 0 };
        leading.router.engine.undelivered(account, returned, &ports).await;
        match ports.finish() {
            true => token.done(),
            false => {
                let undelivered = vec![Unconfirmed { stanza, token, others }];
                leading.hand_on(Work::Ended { session: session.clone(), undelivered });
            }
        }
    }
}

/// In-band registration before authentication (XEP-0077).
async fn register(
    leading: &Arc<Leading>,
    account: &mut Account,
    manager: &ManagerHandle,
    request: RequestId,
    stanza: &Envelope,
) {
    let host = account.jid.to_domain();
    let stanza = leading.router.engine.register(account, &host, stanza, &ShardPorts::new(leading)).await;
    manager.send(ToManager::Registered { request, stanza: Arc::new(stanza) });
}
