//! Loads rooms, passes stanzas to them, and applies the resulting effects.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::admin_requests;
use vesta_engine::extension::{Decision, EventKind};
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::message_store::{StoredQuery, View};
use vesta_engine::service::{Outgoing, Service, is_service_itself};
use vesta_engine::store::Change;
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{
    BareJid, Element, Envelope, Flags, IqType, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns,
};

use super::room::{
    Effects, Entering, HISTORY_MAX, Listing, Retraction, Room, Surroundings, corrections, has_left, made_by, not_there,
    owns_every_room, shown,
};
use super::{Creation, Rooms, discovery, relay, removal, requests};

#[async_trait]
impl Service for Rooms {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        let Some(from) = stanza.from.clone() else { return };
        let outcome = match is_service_itself(&context.account.jid) {
            true => discovery::of_service(context, &stanza, self.is_administrator(context, &from)).await,
            false => self.of_room(context, &from, &stanza).await,
        };
        if let Err(error) = outcome {
            answer(context, &stanza, stanza.error(&error));
        }
    }

    /// Handles a request from the service itself, which has all privileges in all rooms. Configuring a room that does not exist creates
    /// it, if the form names an owner.
    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        if is_service_itself(&context.account.jid) {
            return discovery::all_rooms(context, request).await.map(Some);
        }
        let from = Jid::from(context.account.jid.to_domain());
        let (mut room, made_now) = self.reach(context, &from, request).await?;
        if let Some(account) = removal::requested(request, "erase") {
            let effects = room.erase_messages(&account);
            return follow(context, room, request, effects).await.map(|()| None);
        }
        if let Some(account) = removal::requested(request, "forget") {
            let is_current = removal::is_current(context, &account).await?;
            let effects = if is_current { room.forget_account(&account) } else { Effects::default() };
            return follow(context, room, request, effects).await.map(|()| None);
        }
        let iq = request.to_element().ok();
        let payload = |name| iq.as_ref()?.child(admin_requests::NAMESPACE, name);
        if let Some(asked) = payload("real-addresses") {
            let targets = asked.children().filter_map(|it| Jid::parse(it.attribute("jid")?).ok());
            let real = targets.filter_map(|it| super::relay::real_address(context, &room, it));
            let item = |jid: Jid| Element::new(admin_requests::NAMESPACE, "item").with("jid", jid.as_str());
            let result = Element::new(admin_requests::NAMESPACE, "real-addresses").with_children(real.map(item));
            return follow(context, room, request, Effects::default()).await.map(|()| Some(result));
        }
        let subject = payload("subject").map(Element::text);
        let decided = match subject {
            Some(text) if request.kind == StanzaType::Iq(IqType::Set) => {
                room.set_subject(&text, context.now()).map(|it| (it, None))
            }
            Some(_) => Ok((
                Effects::default(),
                room.subject().map(|it| Element::new(admin_requests::NAMESPACE, "subject").with_text(it)),
            )),
            None => self.asked(context, &mut room, &from, request).await,
        };
        match decided {
            Ok((effects, result)) => follow(context, room, request, effects).await.map(|()| result),
            Err(error) => {
                follow(context, room, request, Effects { ends: made_now, ..Effects::default() }).await?;
                Err(error)
            }
        }
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        removal::revoke(context, domain).await
    }
}

/// The result of handling a stanza. An error is returned to the sender.
pub(super) type Outcome = Result<(), StanzaError>;

impl Rooms {
    /// Handles a stanza addressed to a room or to one of its occupants.
    async fn of_room(&self, context: &mut Context<'_>, from: &Jid, stanza: &Arc<Envelope>) -> Outcome {
        let nick = stanza.to.as_ref().and_then(|to| to.resource()).map(str::to_owned);
        super::guests::check(context, from, stanza)?;
        let reached = self.reach(context, from, stanza).await;
        if reached.as_ref().is_err_and(|error| error.condition == Condition::ItemNotFound)
            && let StanzaType::Presence(kind @ (PresenceType::Unavailable | PresenceType::Probe)) = stanza.kind
        {
            answer(context, stanza, of_room_that_went(kind, stanza).map(|it| it.with_to(from.clone())));
            return Ok(());
        }
        let (mut room, made_now) = match reached {
            Err(error) if error.condition == Condition::ItemNotFound => return Err(no_room(stanza)),
            reached => reached?,
        };
        // §10.1.3, §17.2: a locked room exists only for its owner. The room itself refuses a join.
        let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
        if room.is_locked && !is_presence && room.affiliation(from) < Affiliation::Owner {
            context.account.cache(room);
            return Err(no_room(stanza));
        }
        let stanza = &match relay::inspect(context, &room, stanza) {
            Decision::Pass(stanza) => stanza,
            Decision::Stop(response) => {
                answer(context, stanza, response.map(Arc::unwrap_or_clone));
                context.account.cache(room);
                return Ok(());
            }
        };
        let decided = match (stanza.kind, nick) {
            (StanzaType::Presence(kind), nick) => present(context, &mut room, from, kind, nick.as_deref(), stanza)
                .map(|effects| answering(effects, stanza)),
            (StanzaType::Message(MessageType::Error), _) => Ok(unreachable(&mut room, from, stanza)),
            (StanzaType::Message(MessageType::Groupchat), None) => return say(context, room, stanza).await,
            (StanzaType::Message(_), None) => room.hear(stanza, context.now()),
            (StanzaType::Message(_), Some(nick)) => room.whisper(stanza, &nick, context.now(), || context.stanza_key()),
            (StanzaType::Iq(IqType::Get | IqType::Set), None) => {
                self.asked(context, &mut room, from, stanza).await.and_then(|(mut effects, result)| {
                    let answer = Envelope { to: None, ..stanza.result(result.as_ref()) };
                    // Only lists are this long, and reading a list has changed no state.
                    if answer.weight() > ANSWER_BYTES_MAX {
                        return Err(StanzaError::new(Condition::PolicyViolation).with_text("The answer is too long."));
                    }
                    effects.send.push(Outgoing::to(from.clone(), answer));
                    Ok(effects)
                })
            }
            (StanzaType::Iq(_), Some(nick)) => relay::pass(&room, from, &nick, stanza),
            (StanzaType::Iq(_), None) => Ok(Effects::default()),
        };
        match decided {
            Ok(effects) => follow(context, room, stanza, effects).await,
            Err(error) => {
                // The state is unchanged, but a room that was created for the failed stanza must be removed.
                let effects = Effects { ends: made_now, ..Effects::default() };
                follow(context, room, stanza, effects).await?;
                Err(error)
            }
        }
    }

    fn is_administrator(&self, context: &Context<'_>, who: &Jid) -> bool {
        owns_every_room(who, &self.administrators, context.account.jid.domain())
    }

    /// Loads or creates the context's room, and returns whether it was created. A join creates a room, and so does an administrator's
    /// configuration that names an owner.
    async fn reach(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Arc<Envelope>,
    ) -> Result<(Room, bool), StanzaError> {
        if let Some(room) = self.load(context, stanza).await? {
            return Ok((room, false));
        }
        let made = match stanza.kind {
            StanzaType::Presence(PresenceType::Available) => self.create(context, from, stanza).await?,
            StanzaType::Iq(IqType::Set) if self.is_administrator(context, from) && requests::names_owners(stanza) => {
                self.make(context, None).await?
            }
            _ => return Err(Condition::ItemNotFound.into()),
        };
        Ok((made, true))
    }

    /// Creates a room for a user who joins one that does not exist (§10.1).
    async fn create(&self, context: &mut Context<'_>, from: &Jid, presence: &Envelope) -> Result<Room, StanzaError> {
        let is_entering = presence.to_element().is_ok_and(|it| it.child(ns::MUC, "x").is_some());
        if !is_entering {
            return Err(Condition::ItemNotFound.into());
        }
        // §7.2.1: joining requires a nick.
        if presence.to.as_ref().is_none_or(|to| to.resource().is_none()) {
            return Err(Condition::JidMalformed.into());
        }
        let may_create = match self.config.creation {
            Creation::Anyone => true,
            Creation::Local => from.domain() == context.host.domain,
            Creation::Nobody => false,
        };
        if !may_create && !self.is_administrator(context, from) {
            return Err(StanzaError::new(Condition::NotAllowed).with_text("You are not allowed to create rooms here."));
        }
        let maker = from.to_bare();
        self.check_rooms_of(context, &maker).await?;
        self.make(context, Some(&maker)).await
    }

    /// Checks that `creator` may create another room.
    async fn check_rooms_of(&self, context: &Context<'_>, maker: &BareJid) -> Outcome {
        let most = self.config.limits.rooms_per_account as usize;
        let (key, domain, generation) = (made_by(maker), context.account.jid.domain(), context.generation());
        if most == 0 {
            return Ok(());
        }
        let (mut count, mut after) = (0, None);
        loop {
            let found = context.store().data_by_account(domain, &key, after.as_ref(), ROOMS_AT_ONCE).await?;
            let is_there = |value| Listing::parse(value).is_some_and(|it| it.holds_in(generation));
            count += found.iter().filter(|(_, value)| is_there(value)).count();
            if count >= most {
                let text = format!("You have created {most} rooms. Destroy one of them first.");
                return Err(StanzaError::new(Condition::NotAllowed).with_text(text));
            }
            if found.len() < ROOMS_AT_ONCE as usize {
                return Ok(());
            }
            after = found.into_iter().last().map(|(room, _)| room);
        }
    }

    /// Creates and stores the context's room.
    async fn make(&self, context: &mut Context<'_>, owner: Option<&BareJid>) -> Result<Room, StanzaError> {
        context.create_entity().await?;
        let secret = context.random_id();
        let room = Room::new(context.account.jid.clone(), owner, secret, self.surroundings(context).await?);
        context.write(room.keep_all().write).await?;
        context.emit(EventKind::RoomCreated, || {
            vec![
                ("room", context.account.jid.to_string()),
                ("owner", owner.map(BareJid::to_string).unwrap_or_default()),
            ]
        });
        Ok(room)
    }

    async fn surroundings(&self, context: &Context<'_>) -> Result<Surroundings, StanzaError> {
        let (generation, administrators) = (context.generation(), self.administrators.clone());
        let archive_ids = context.load_archive_ids().await?;
        Ok(Surroundings {
            generation,
            administrators,
            limits: self.config.limits,
            engine_limits: context.limits(),
            archive_ids,
        })
    }

    /// Loads the context's room from the cache or the store. Returns `None` if it does not exist.
    async fn load(&self, context: &mut Context<'_>, asked: &Arc<Envelope>) -> Result<Option<Room>, StanzaError> {
        if let Some(room) = context.account.take_cached::<Room>() {
            return Ok(Some(room));
        }
        if !context.account_exists().await? {
            return Ok(None);
        }
        // Load the message store's state first, so that the reads below see every message that an earlier leader has stored.
        context.load_message_store().await?;
        let (store, jid) = (context.store(), &context.account.jid);
        let data = store.all_data(jid).await?;
        let newest = StoredQuery { limit: HISTORY_MAX as u32, backwards: true, ..ARCHIVED };
        let newest = store.log_page(jid, &newest).await?;
        let surroundings = self.surroundings(context).await?;
        let room = Room::load(jid, &data, &context.records(), &newest, surroundings);
        if room.as_ref().is_none_or(Room::is_over) {
            // The room's last occupants were lost with the previous cluster generation, or its creation was never completed.
            context.remove_entity().await?;
            return Ok(None);
        }
        if let Some(room) = &room {
            context.send_in_order(asked, room.catch_up());
        }
        Ok(room)
    }
}

/// The maximum size of an IQ result in bytes (P7). A room's lists may have 50,000 entries, which is more than a session or a link between
/// routers accepts.
const ANSWER_BYTES_MAX: usize = 3 * 1024 * 1024;
/// How many messages after a retracted one are searched for its corrections, which are retracted too.
const CORRECTIONS_WITHIN: u32 = 250;
/// The page size of the store query that counts an account's rooms.
const ROOMS_AT_ONCE: u32 = 256;

/// The base query for a room's archived messages.
const ARCHIVED: StoredQuery =
    StoredQuery { view: View::Archived, peer: None, after: None, before: None, ids: None, limit: 1, backwards: false };

/// The error for a room that does not exist. To a self-ping, `item-not-found` would mean "still joined" (XEP-0410 §3.2).
fn no_room(stanza: &Envelope) -> StanzaError {
    let is_ping = stanza.payload.as_ref().is_some_and(|payload| payload.is(ns::PING, "ping"));
    match is_ping && stanza.to.as_ref().is_some_and(Jid::is_full) {
        true => relay::not_an_occupant(),
        false => Condition::ItemNotFound.into(),
    }
}

/// The answer to an exit or a presence probe that is addressed to a room that does not exist.
fn of_room_that_went(kind: PresenceType, stanza: &Envelope) -> Option<Envelope> {
    // A stanza without a nick is a router's check whether a temporary room has ended (`UNTIL_EMPTY`), and needs no answer.
    let occupant = stanza.to.clone().filter(|to| to.resource().is_some())?;
    match kind {
        PresenceType::Probe => Some(not_there(occupant, Affiliation::None)),
        // If this stanza is a retransmission, its first copy may have ended the room. See `Room::handle_repeated_leave`.
        _ => stanza.flags.has(Flags::MAYBE_APPLIED).then(|| has_left(occupant, Affiliation::None)),
    }
}

/// Handles presence addressed to the sender's current or requested occupant JID (§7).
fn present(
    context: &Context<'_>,
    room: &mut Room,
    from: &Jid,
    kind: PresenceType,
    nick: Option<&str>,
    stanza: &Envelope,
) -> Result<Effects, StanzaError> {
    let element = stanza.to_element().map_err(|_| Condition::BadRequest)?;
    let (presence, now) = (shown(&element), context.now());
    match (kind, nick) {
        (PresenceType::Available, Some(nick)) => match element.child(ns::MUC, "x") {
            Some(join) => {
                room.enter(&Entering { session: from, nick, join: Join::parse(join)?, presence: presence?, now })
            }
            None => room.change_presence(from, nick, &presence?, now),
        },
        // §7.2.1: joining requires a nick.
        (PresenceType::Available, None) => Err(Condition::JidMalformed.into()),
        (PresenceType::Unavailable, Some(nick))
            if stanza.flags.has(Flags::MAYBE_APPLIED) && room.occupant(from).is_none() =>
        {
            room.leave_again(from, nick)
        }
        // Leaving always succeeds, even if the presence is too large.
        (PresenceType::Unavailable, _) => Ok(room.leave(from, presence.unwrap_or_default(), &[])),
        (PresenceType::Probe, Some(nick)) => room.answer_probe(from, nick),
        (PresenceType::Error, _) => Ok(unreachable(room, from, stanza)),
        // Rooms have no presence subscriptions: a user gets presence by joining.
        _ => Ok(Effects::default()),
    }
}

/// Copies the id of `presence` to the last presence that goes back to its sender, which is the self-presence.
fn answering(mut effects: Effects, presence: &Envelope) -> Effects {
    let is_answer = |it: &&mut Outgoing| {
        matches!(it.stanza.kind, StanzaType::Presence(_))
            && presence.from.as_ref().is_some_and(|from| it.to.contains(from))
    };
    if let Some(answer) = effects.send.iter_mut().rev().find(is_answer) {
        Arc::make_mut(&mut answer.stanza).id.clone_from(&presence.id);
    }
    effects
}

/// Removes an occupant if the error means that it is unreachable (§11.1, §18.1.2). Not every error does.
fn unreachable(room: &mut Room, from: &Jid, stanza: &Envelope) -> Effects {
    let error = stanza.to_element().ok().and_then(|it| Some(StanzaError::from_element(it.child(ns::CLIENT, "error")?)));
    let is_gone = |error: StanzaError| {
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
    };
    match error.is_some_and(is_gone) {
        true => room.leave(from, bytes::Bytes::new(), &[Status::Unreachable]),
        false => Effects::default(),
    }
}

/// Handles a groupchat message. If the message is archived, it is stored before it is broadcast.
async fn say(context: &mut Context<'_>, mut room: Room, stanza: &Arc<Envelope>) -> Outcome {
    let (now, taken_back) = (context.now(), room.taken_back(stanza));
    let (said, effects) = match room.say(stanza, now) {
        Ok(decided) => decided,
        Err(error) => {
            context.account.cache(room);
            return Err(error);
        }
    };
    if !prepare(context, stanza, effects).await? {
        return Ok(());
    }
    let message = if said.lasts && room.config.is_archived {
        match context.post(stanza, said.message, &said.kept, said.to).await {
            Ok(message) => message,
            Err(error) => {
                context.account.cache(room);
                return Err(error);
            }
        }
    } else {
        let message = Arc::new(said.message);
        context.send_in_order(stanza, vec![Outgoing { stanza: message.clone(), to: said.to }]);
        Some(message).filter(|_| said.lasts)
    };
    if let Some(message) = message {
        room.remember_message(message, now);
    }
    if let Some(retraction) = taken_back
        && let Err(error) = bury(context, &mut room, &retraction).await
    {
        tracing::warn!(room = %room.jid, ?error, "cannot remove a retracted message from the archive; check the database, then retract it again");
    }
    context.account.cache(room);
    Ok(())
}

/// Replaces an archived message with its tombstone. Returns `false` if there is no such message, or this retraction may not retract it.
pub(super) async fn bury(context: &Context<'_>, room: &mut Room, retraction: &Retraction) -> Result<bool, StanzaError> {
    let query = StoredQuery { ids: Some(vec![retraction.message]), ..ARCHIVED };
    let found = context.store().log_page(&room.jid, &query).await?;
    let Some(original) = found.first() else { return Ok(false) };
    let Some(tombstone) = room.bury(retraction, original, context.now()) else { return Ok(false) };
    let later = StoredQuery { after: Some(original.id), limit: CORRECTIONS_WITHIN, ..ARCHIVED };
    let corrections = corrections(original, context.store().log_page(&room.jid, &later).await?);
    let tombstones = corrections.iter().filter_map(|it| room.bury(retraction, it, context.now())).chain([tombstone]);
    context.write(tombstones.map(|it| Change::LogReplace { id: it.id, stanza: it.stanza }).collect()).await?;
    Ok(true)
}

/// Applies `effects` up to and including the sending of stanzas. Returns `false` if the shard has a new leader, which takes over the rest.
async fn prepare(context: &mut Context<'_>, asked: &Arc<Envelope>, effects: Effects) -> Result<bool, StanzaError> {
    if !effects.write.is_empty() {
        context.write(effects.write).await?;
    }
    if !effects.remember.is_empty() && context.change_records(effects.remember).await.is_err() {
        return Ok(false);
    }
    context.send_in_order(asked, effects.send);
    Ok(true)
}

/// Applies `effects` and caches the room. After a failure the room is not cached, so the next stanza reloads it.
async fn follow(context: &mut Context<'_>, room: Room, asked: &Arc<Envelope>, mut effects: Effects) -> Outcome {
    let (forget, ends) = (std::mem::take(&mut effects.forget), effects.ends);
    if !prepare(context, asked, effects).await? {
        return Ok(());
    }
    if !forget.is_empty() && context.change_records(forget).await.is_err() {
        return Ok(());
    }
    match ends {
        true => context.remove_entity().await?,
        false => context.account.cache(room),
    }
    Ok(())
}

/// Sends `answer`, if any, to its `to` address.
pub(super) fn answer(context: &mut Context<'_>, asked: &Arc<Envelope>, answer: Option<Envelope>) {
    if let Some(mut answer) = answer
        && let Some(to) = answer.to.take()
    {
        context.send_in_order(asked, vec![Outgoing::to(to, answer)]);
    }
}
