//! Passes a stanza to its room.

use std::sync::Arc;

use vesta_engine::ClusterFeature;
use vesta_engine::extension::Decision;
use vesta_engine::hooks::Context;
use vesta_engine::service::Outgoing;
use vesta_engine::submission::is_submitted;
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns};

use super::effects::{Outcome, apply_effects, broadcast_message, cache_room, send_answer};
use super::module::MucService;
use super::{inbox, relay};
use crate::xep0045_muc::room::{
    Effects, JoinRequest, Room, broadcast_payload, leave_confirmation, not_in_room_presence,
};

/// The maximum size of an IQ result in bytes (P7). A room's lists may have 50,000 entries, which is more than a session
/// or a link between routers accepts.
const IQ_RESULT_BYTES_MAX: usize = 3 * 1024 * 1024;

impl MucService {
    /// Handles a stanza addressed to a room or to one of its occupants.
    pub(super) async fn handle_room_stanza(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Arc<Envelope>,
    ) -> Outcome {
        let nick = stanza.to.as_ref().and_then(|to| to.resource()).map(str::to_owned);
        super::guests::check_recipients(context, from, stanza)?;
        if self.block_lists.is_some() {
            Box::pin(self.check_block_lists(context, from, stanza)).await?;
        }
        let (mut room, is_new) = match self.load_or_create(context, from, stanza).await {
            Ok(loaded) => loaded,
            Err(error) if error.condition == Condition::ItemNotFound => {
                return answer_for_missing_room(context, from, stanza);
            }
            Err(error) => return Err(error),
        };
        // §10.1.3, §17.2: a locked room appears not to exist, except to its owner. Presence is let through, because the
        // room itself refuses a join.
        let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
        if room.is_locked && !is_presence && room.affiliation(from) < Affiliation::Owner {
            cache_room(context, room);
            return Err(missing_room_error(stanza));
        }
        // The operator's rules may stop the stanza, or replace it with a changed one.
        let stanza = &match relay::apply_rules(context, &room, stanza) {
            Decision::Pass(stanza) => stanza,
            Decision::Stop(response) => {
                send_answer(context, stanza, response.map(Arc::unwrap_or_clone));
                cache_room(context, room);
                return Ok(());
            }
        };
        let mut handled = match (stanza.kind, nick.as_deref()) {
            (StanzaType::Presence(kind), nick) => handle_presence(context, &mut room, from, kind, nick, stanza)
                .await
                .map(|effects| with_request_id(effects, stanza)),
            (StanzaType::Message(MessageType::Error), _) => Ok(remove_if_unreachable(&mut room, from, stanza)),
            (StanzaType::Message(MessageType::Groupchat), None) => {
                return handle_groupchat(self, context, room, stanza).await;
            }
            (StanzaType::Message(_), None) => room.handle_message(stanza, context.now()),
            (StanzaType::Message(_), Some(nick)) => {
                // The author's account id is added only for a local recipient, whose router removes it before a client
                // sees it. A router of an earlier release would not.
                let hides_author = |to: &vesta_xmpp::BareJid| {
                    context.all_routers_support(ClusterFeature::AccountIds) && context.routes.is_host(to.domain())
                };
                room.handle_private_message(stanza, nick, context.now(), || context.stanza_key(), hides_author)
            }
            (StanzaType::Iq(IqType::Get | IqType::Set), None) => {
                let outcome = self.handle_iq(context, &mut room, from, stanza).await;
                outcome.and_then(|(effects, result)| with_iq_result(effects, from, stanza, result.as_ref()))
            }
            (StanzaType::Iq(_), Some(nick)) => relay::relay_iq(&room, from, nick, stanza),
            // A result or an error that is addressed to the room itself is ignored.
            (StanzaType::Iq(_), None) => Ok(Effects::default()),
        };
        // Those whom the room contacts because of this stanza may block its sender.
        if !is_presence {
            handled = match handled {
                Ok(effects) => Box::pin(relay::guard_recipients(context, &room, nick.as_deref(), stanza, effects))
                    .await
                    .map_err(Into::into),
                Err(error) => Err(error),
            };
        }
        if is_presence
            && handled.is_ok()
            && let Some(positions) = self.read_positions
        {
            Box::pin(inbox::record_join(positions, context, &room, from, stanza)).await;
        }
        match handled {
            Ok(effects) => apply_effects(self, context, room, stanza, effects).await,
            Err(error) => {
                // The state is unchanged, but a room that was created for the failed stanza must be removed.
                let effects = Effects { destroys_room: is_new, ..Effects::default() };
                apply_effects(self, context, room, stanza, effects).await?;
                Err(error)
            }
        }
    }
}

/// Adds the result of an IQ request from `from` to the request's effects.
///
/// # Errors
/// `policy-violation` if the result is too large.
fn with_iq_result(
    mut effects: Effects,
    from: &Jid,
    request: &Envelope,
    payload: Option<&Element>,
) -> Result<Effects, StanzaError> {
    let answer = Envelope { to: None, ..request.result(payload) };
    // Only a list, such as the member list, can exceed the size limit. Reading a list changes no state, so it is safe
    // to fail here.
    if answer.estimated_size() > IQ_RESULT_BYTES_MAX {
        return Err(StanzaError::new(Condition::PolicyViolation)
            .with_text("The requested list exceeds the response size limit."));
    }
    effects.outgoing_stanzas.push(Outgoing::to(from.clone(), answer));
    Ok(effects)
}

/// Answers a stanza to a room that does not exist. An exit or a presence probe gets no error, and anything else does.
fn answer_for_missing_room(context: &mut Context<'_>, from: &Jid, stanza: &Arc<Envelope>) -> Outcome {
    let StanzaType::Presence(kind @ (PresenceType::Unavailable | PresenceType::Probe)) = stanza.kind else {
        return Err(missing_room_error(stanza));
    };
    let answer = missing_room_presence(kind, stanza).map(|it| it.with_to(from.clone()));
    send_answer(context, stanza, answer);
    Ok(())
}

/// The error for a room that does not exist. To a self-ping, `item-not-found` would mean "still joined"
/// (XEP-0410 §3.2).
fn missing_room_error(stanza: &Envelope) -> StanzaError {
    let is_ping = stanza.payload.as_ref().is_some_and(|payload| payload.is(ns::PING, "ping"));
    if is_ping && stanza.to.as_ref().is_some_and(Jid::is_full) {
        relay::not_an_occupant()
    } else {
        Condition::ItemNotFound.into()
    }
}

/// The answer to an exit or a presence probe that is addressed to a room that does not exist.
fn missing_room_presence(kind: PresenceType, stanza: &Envelope) -> Option<Envelope> {
    // A stanza without a nick is a router's check whether a temporary room is empty (`REMOVE_WHEN_EMPTY_KEY`), and
    // needs no answer.
    let occupant = stanza.to.clone().filter(|to| to.resource().is_some())?;
    match kind {
        PresenceType::Probe => Some(not_in_room_presence(occupant, Affiliation::None)),
        // If this request to leave is a retransmission, its first copy may have emptied and so destroyed the room. See
        // `Room::handle_retransmitted_leave`.
        _ => stanza.flags.has(Flags::MAYBE_APPLIED).then(|| leave_confirmation(occupant, Affiliation::None)),
    }
}

/// Handles presence addressed to the sender's current or requested occupant JID (§7).
async fn handle_presence(
    context: &Context<'_>,
    room: &mut Room,
    from: &Jid,
    kind: PresenceType,
    nick: Option<&str>,
    stanza: &Envelope,
) -> Result<Effects, StanzaError> {
    let element = stanza.to_element().map_err(|_| Condition::BadRequest)?;
    let presence = broadcast_payload(&element);
    let now = context.now();
    match (kind, nick) {
        (PresenceType::Available, Some(nick)) => match element.child(ns::MUC, "x") {
            Some(join) => {
                let account_id = context.sender_id(&from.to_bare(), stanza).await?;
                room.join(&JoinRequest {
                    account_id,
                    session: from,
                    nick,
                    options: Join::parse(join)?,
                    presence: presence?,
                    now,
                })
            }
            None => room.change_presence(from, nick, &presence?, now),
        },
        // Spark sends its status to the room's bare JID. Joining requires a nick (§7.2.1).
        (PresenceType::Available, None) => {
            let nick = room.occupant(from).ok_or(Condition::JidMalformed)?.nick().to_owned();
            room.change_presence(from, &nick, &presence?, now)
        }
        // `MAYBE_APPLIED` marks a retransmission that an earlier shard leader may have handled in part.
        (PresenceType::Unavailable, Some(nick))
            if stanza.flags.has(Flags::MAYBE_APPLIED) && room.occupant(from).is_none() =>
        {
            room.handle_retransmitted_leave(from, nick)
        }
        // Leaving always succeeds, even if the presence is too large.
        (PresenceType::Unavailable, _) => Ok(room.leave(from, presence.unwrap_or_default(), &[])),
        (PresenceType::Probe, Some(nick)) => room.answer_probe(from, nick),
        (PresenceType::Probe, None) => {
            let mut effects = Effects::default();
            room.send_avatar_hash(from, &mut effects);
            // A router flags the probe that it sends for an occupant who may have missed messages. The newest message
            // reveals the gap, which is then filled from the archive.
            if stanza.flags.has(Flags::MAYBE_APPLIED) {
                room.send_newest_message(from, &mut effects);
            }
            Ok(effects)
        }
        (PresenceType::Error, _) => Ok(remove_if_unreachable(room, from, stanza)),
        // Rooms have no presence subscriptions: a user gets presence by joining.
        _ => Ok(Effects::default()),
    }
}

/// Copies the id of `presence` to the last occupant presence that goes back to its sender, which is the self-presence.
fn with_request_id(mut effects: Effects, presence: &Envelope) -> Effects {
    let is_answer = |it: &&mut Outgoing| {
        matches!(it.stanza.kind, StanzaType::Presence(_))
            && it.stanza.from.as_ref().is_some_and(Jid::is_full)
            && presence.from.as_ref().is_some_and(|from| it.to.contains(from))
    };
    if let Some(answer) = effects.outgoing_stanzas.iter_mut().rev().find(is_answer) {
        Arc::make_mut(&mut answer.stanza).id.clone_from(&presence.id);
    }
    effects
}

/// Removes an occupant if the error means that it is unreachable (§11.1, §18.1.2). Not every error does.
fn remove_if_unreachable(room: &mut Room, from: &Jid, stanza: &Envelope) -> Effects {
    let error = stanza.to_element().ok().and_then(|it| Some(StanzaError::from_element(it.child(ns::CLIENT, "error")?)));
    // A subscription outlasts outages, and ends only if the subscriber's server says that the account does not exist.
    if let Some(account) = from.as_bare().filter(|it| room.subscribers.get(it).is_some())
        && error.as_ref().is_some_and(|it| matches!(it.condition, Condition::Gone | Condition::ItemNotFound))
    {
        let mut effects = room.leave(from, bytes::Bytes::new(), &[Status::Unreachable]);
        room.end_subscription(&account, &mut effects);
        return effects;
    }
    if error.is_some_and(|error| means_unreachable(&error)) {
        room.leave(from, bytes::Bytes::new(), &[Status::Unreachable])
    } else {
        Effects::default()
    }
}

/// Whether a bounced stanza's error means that its recipient cannot be reached.
fn means_unreachable(error: &StanzaError) -> bool {
    let conditions = [
        Condition::Gone,
        Condition::ItemNotFound,
        Condition::RecipientUnavailable,
        Condition::Redirect,
        Condition::RemoteServerNotFound,
        Condition::RemoteServerTimeout,
        Condition::ServiceUnavailable,
        Condition::JidMalformed,
    ];
    conditions.contains(&error.condition)
}

/// Handles a groupchat message.
async fn handle_groupchat(
    service: &MucService,
    context: &mut Context<'_>,
    mut room: Room,
    stanza: &Arc<Envelope>,
) -> Outcome {
    // A message that a command has submitted comes from an account's bare JID, not from an occupant's session.
    let handled = match stanza.from.as_ref() {
        Some(from) if is_submitted(context.routes, stanza) => match context.account_id(&from.to_bare()).await {
            Ok(id) => room.handle_post(stanza, id, context.now()),
            Err(error) => Err(error.into()),
        },
        _ => room.handle_groupchat(stanza, context.now()),
    };
    match handled {
        Ok((accepted, effects)) => {
            broadcast_message(service, context, room, stanza, accepted, effects).await?;
            Ok(())
        }
        Err(error) => {
            let outcome = if room.is_silent_marker(stanza) { Ok(()) } else { Err(error) };
            cache_room(context, room);
            outcome
        }
    }
}
