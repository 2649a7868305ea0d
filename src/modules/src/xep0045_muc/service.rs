//! Loads rooms, passes stanzas to them, and applies the resulting effects.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::extension::{Decision, EventKind};
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::message_store::{StoredId, StoredQuery, View};
use vesta_engine::service::{Outgoing, Service, is_service_itself};
use vesta_engine::store::Change;
use vesta_engine::submission::is_submitted;
use vesta_engine::{SessionKey, StoreError, admin_requests};
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{
    BareJid, Element, Envelope, Flags, IqType, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns,
};

use super::mucsub::protocol::is_subscribe_request;
use super::mucsub::{self, delivery, ended};
use super::room::{
    AcceptedMessage, DirectoryEntry, Effects, HISTORY_MESSAGES_MAX, JoinRequest, Retraction, Room, RoomEnvironment,
    broadcast_payload, creator_key, find_corrections, leave_confirmation, not_in_room_presence, owns_every_room,
};
use super::{Creation, MucService, defaults, discovery, inbox, relay, removal, requests};

#[async_trait]
impl Service for MucService {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        let Some(from) = stanza.from.clone() else { return };
        let outcome = match is_service_itself(&context.account.jid) {
            true => discovery::handle_service_stanza(context, &stanza, self.is_administrator(context, &from)).await,
            false => self.handle_room_stanza(context, &from, &stanza).await,
        };
        if let Err(error) = outcome {
            send_answer(context, &stanza, stanza.error(&error));
        }
    }

    /// Handles a request from the service itself, which has all privileges in all rooms. Configuring a room that does not exist creates
    /// it, if the form has a list of owners.
    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let iq = request.to_element().ok();
        let payload = |name| iq.as_ref()?.child(admin_requests::NAMESPACE, name);
        if is_service_itself(&context.account.jid) {
            return match payload(defaults::REQUEST_NAME) {
                Some(change) => defaults::change(context, change).await.map(Some),
                None => discovery::all_rooms(context, request).await.map(Some),
            };
        }
        if let Some(payload) =
            iq.as_ref().and_then(|iq| iq.children().next()).filter(|it| it.namespace() == ended::ADMIN_NAMESPACE)
        {
            ended::administer(context, payload).await?;
            return Ok(None);
        }
        // The shard has one record per occupant, so a list of rooms need not load them.
        if let Some(query) = payload("occupant-count") {
            return Ok(Some(query.clone().with_text(context.records().len().to_string())));
        }
        let from = Jid::from(context.account.jid.to_domain());
        let (mut room, is_new) = self.load_or_create(context, &from, request).await?;
        if let Some(account) = removal::requested_account(request, "erase") {
            let effects = room.erase_messages(&account);
            return apply_effects(context, room, request, effects).await.map(|()| None);
        }
        if let Some(account) = removal::requested_account(request, "forget") {
            let is_removal_pending = removal::is_removal_pending(context, &account).await?;
            let effects = if is_removal_pending { room.revoke_account(&account) } else { Effects::default() };
            return apply_effects(context, room, request, effects).await.map(|()| None);
        }
        if let Some(payload) = iq.as_ref().and_then(|iq| iq.children().next())
            && let Some(effects) = self.handle_group_request(context, &mut room, payload).await?
        {
            return apply_effects(context, room, request, effects).await.map(|()| None);
        }
        if let Some(query) = payload("real-addresses") {
            let targets = query.children().filter_map(|it| Jid::parse(it.attribute("jid")?).ok());
            let real = targets.filter_map(|it| super::relay::real_address(context, &room, it));
            let item = |jid: Jid| Element::new(admin_requests::NAMESPACE, "item").with("jid", jid.as_str());
            let result = Element::new(admin_requests::NAMESPACE, "real-addresses").with_children(real.map(item));
            return apply_effects(context, room, request, Effects::default()).await.map(|()| Some(result));
        }
        let subject = payload("subject").map(Element::text);
        let handled = match subject {
            Some(text) if request.kind == StanzaType::Iq(IqType::Set) => {
                room.set_subject(&text, context.now()).map(|it| (it, None))
            }
            Some(_) => Ok((
                Effects::default(),
                room.subject().map(|it| Element::new(admin_requests::NAMESPACE, "subject").with_text(it)),
            )),
            None => self.handle_iq(context, &mut room, &from, request).await,
        };
        match handled {
            Ok((effects, result)) => apply_effects(context, room, request, effects).await.map(|()| result),
            Err(error) => {
                apply_effects(context, room, request, Effects { destroys_room: is_new, ..Effects::default() }).await?;
                Err(error)
            }
        }
    }

    async fn fill_gap(
        &self,
        context: &Context<'_>,
        session: SessionKey,
        after: StoredId,
        next: &Envelope,
    ) -> Result<(), StoreError> {
        super::catch_up::fill_gap(context, session, after, next).await
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        removal::revoke_account_in_rooms(context, domain, self.subscriptions.enabled).await
    }
}

/// The result of handling a stanza. An error is returned to the sender.
pub(super) type Outcome = Result<(), StanzaError>;

impl MucService {
    /// Handles a stanza addressed to a room or to one of its occupants.
    async fn handle_room_stanza(&self, context: &mut Context<'_>, from: &Jid, stanza: &Arc<Envelope>) -> Outcome {
        let nick = stanza.to.as_ref().and_then(|to| to.resource()).map(str::to_owned);
        super::guests::check_recipients(context, from, stanza)?;
        let loaded = self.load_or_create(context, from, stanza).await;
        if loaded.as_ref().is_err_and(|error| error.condition == Condition::ItemNotFound)
            && let StanzaType::Presence(kind @ (PresenceType::Unavailable | PresenceType::Probe)) = stanza.kind
        {
            send_answer(context, stanza, missing_room_presence(kind, stanza).map(|it| it.with_to(from.clone())));
            return Ok(());
        }
        let (mut room, is_new) = match loaded {
            Err(error) if error.condition == Condition::ItemNotFound => return Err(missing_room_error(stanza)),
            loaded => loaded?,
        };
        // §10.1.3, §17.2: a locked room appears not to exist, except to its owner. Presence is let through, because the room itself refuses
        // a join.
        let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
        if room.is_locked && !is_presence && room.affiliation(from) < Affiliation::Owner {
            cache_room(context, room);
            return Err(missing_room_error(stanza));
        }
        let stanza = &match relay::apply_rules(context, &room, stanza) {
            Decision::Pass(stanza) => stanza,
            Decision::Stop(response) => {
                send_answer(context, stanza, response.map(Arc::unwrap_or_clone));
                cache_room(context, room);
                return Ok(());
            }
        };
        let handled = match (stanza.kind, nick) {
            (StanzaType::Presence(kind), nick) => {
                handle_presence(context, &mut room, from, kind, nick.as_deref(), stanza)
                    .map(|effects| with_request_id(effects, stanza))
            }
            (StanzaType::Message(MessageType::Error), _) => Ok(remove_if_unreachable(&mut room, from, stanza)),
            (StanzaType::Message(MessageType::Groupchat), None) => {
                return handle_groupchat(context, room, stanza).await;
            }
            (StanzaType::Message(_), None) => room.handle_message(stanza, context.now()),
            (StanzaType::Message(_), Some(nick)) => {
                room.handle_private_message(stanza, &nick, context.now(), || context.stanza_key())
            }
            (StanzaType::Iq(IqType::Get | IqType::Set), None) => {
                self.handle_iq(context, &mut room, from, stanza).await.and_then(|(mut effects, result)| {
                    let answer = Envelope { to: None, ..stanza.result(result.as_ref()) };
                    // Only a list, such as the member list, can exceed the size limit. Reading a list changes no state, so it is safe to
                    // fail here.
                    if answer.estimated_size() > IQ_RESULT_BYTES_MAX {
                        return Err(StanzaError::new(Condition::PolicyViolation)
                            .with_text("The requested list exceeds the response size limit."));
                    }
                    effects.outgoing_stanzas.push(Outgoing::to(from.clone(), answer));
                    Ok(effects)
                })
            }
            (StanzaType::Iq(_), Some(nick)) => relay::relay_iq(&room, from, &nick, stanza),
            (StanzaType::Iq(_), None) => Ok(Effects::default()),
        };
        if is_presence && handled.is_ok() && inbox::is_enabled(context) {
            Box::pin(inbox::record_join(context, &room, from, stanza)).await;
        }
        match handled {
            Ok(effects) => apply_effects(context, room, stanza, effects).await,
            Err(error) => {
                // The state is unchanged, but a room that was created for the failed stanza must be removed.
                let effects = Effects { destroys_room: is_new, ..Effects::default() };
                apply_effects(context, room, stanza, effects).await?;
                Err(error)
            }
        }
    }

    fn is_administrator(&self, context: &Context<'_>, jid: &Jid) -> bool {
        owns_every_room(jid, &self.administrators, context.account.jid.domain())
    }

    /// Loads or creates the context's room, and returns whether it was created. A join or a subscription creates a room, and so does an administrator's
    /// configuration with a list of owners.
    async fn load_or_create(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Arc<Envelope>,
    ) -> Result<(Room, bool), StanzaError> {
        if let Some(room) = self.load(context, stanza).await? {
            return Ok((room, false));
        }
        let created = match stanza.kind {
            StanzaType::Presence(PresenceType::Available) => self.create(context, from, stanza).await?,
            StanzaType::Iq(IqType::Set) if self.is_administrator(context, from) && requests::sets_owners(stanza) => {
                self.create_and_store(context, None).await?
            }
            _ if self.subscriptions.enabled && is_subscribe_request(stanza) && from.local().is_some() => {
                Box::pin(self.create_for_subscriber(context, from, stanza)).await?
            }
            _ => return Err(Condition::ItemNotFound.into()),
        };
        Ok((created, true))
    }

    /// Creates a room for a user who joins one that does not exist (§10.1).
    async fn create(&self, context: &mut Context<'_>, from: &Jid, presence: &Envelope) -> Result<Room, StanzaError> {
        let is_join = presence.to_element().is_ok_and(|it| it.child(ns::MUC, "x").is_some());
        if !is_join {
            return Err(Condition::ItemNotFound.into());
        }
        // §7.2.1: joining requires a nick.
        if presence.to.as_ref().is_none_or(|to| to.resource().is_none()) {
            return Err(Condition::JidMalformed.into());
        }
        self.create_for(context, from).await
    }

    /// Creates a room for a user who subscribes to one that does not exist. As in ejabberd, the room needs no configuration.
    async fn create_for_subscriber(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        request: &Envelope,
    ) -> Result<Room, StanzaError> {
        let payload = request.payload_element().ok().flatten().ok_or(Condition::BadRequest)?;
        if request.to.as_ref().is_some_and(Jid::is_full) {
            return Err(Condition::ItemNotFound.into());
        }
        mucsub::protocol::subscriber_address(
            &context.account.jid,
            mucsub::protocol::Request::parse(from, &payload)?.nick,
        )?;
        // The first subscription stores both changes.
        let mut room = self.create_for(context, from).await?;
        room.is_locked = false;
        room.config.allows_subscription = true;
        Ok(room)
    }

    /// Creates a room that `from` owns, if that user may create one.
    async fn create_for(&self, context: &mut Context<'_>, from: &Jid) -> Result<Room, StanzaError> {
        let may_create = match self.config.creation {
            Creation::Anyone => true,
            Creation::Local => from.domain() == context.host.domain,
            Creation::Nobody => false,
        };
        if !may_create && !self.is_administrator(context, from) && !self.is_listed_creator(context, from).await? {
            return Err(StanzaError::new(Condition::NotAllowed).with_text("You are not allowed to create rooms here."));
        }
        let creator = from.to_bare();
        self.check_room_quota(context, &creator).await?;
        self.create_and_store(context, Some(&creator)).await
    }

    async fn is_listed_creator(&self, context: &Context<'_>, user: &Jid) -> Result<bool, StanzaError> {
        let account = user.to_bare();
        // While the groups module is disabled, nobody keeps the groups current.
        if context.hooks.has_module("groups") {
            for name in &self.config.creator_groups {
                if self.groups.group(context, name).await?.is_some_and(|group| group.members.contains(user.bare_str()))
                {
                    return Ok(true);
                }
            }
        }
        Ok(self.config.creators.iter().any(|creator| creator.0 == account))
    }

    /// Checks that `creator` may create another room.
    async fn check_room_quota(&self, context: &Context<'_>, creator: &BareJid) -> Outcome {
        let limit = self.config.limits.rooms_per_account as usize;
        let (key, domain, generation) = (creator_key(creator), context.account.jid.domain(), context.raft_generation());
        if limit == 0 {
            return Ok(());
        }
        let (mut count, mut after) = (0, None);
        loop {
            let found = context.store().data_by_account(domain, &key, after.as_ref(), ROOMS_PAGE_SIZE).await?;
            let exists = |value| DirectoryEntry::parse(value).is_some_and(|it| it.exists_in_generation(generation));
            count += found.iter().filter(|(_, value)| exists(value)).count();
            if count >= limit {
                let text = format!("You have created {limit} rooms. Destroy one of them first.");
                return Err(StanzaError::new(Condition::NotAllowed).with_text(text));
            }
            if found.len() < ROOMS_PAGE_SIZE as usize {
                return Ok(());
            }
            after = found.into_iter().last().map(|(room, _)| room);
        }
    }

    /// Creates and stores the context's room.
    async fn create_and_store(&self, context: &mut Context<'_>, owner: Option<&BareJid>) -> Result<Room, StanzaError> {
        let config = defaults::read(context.store(), &context.account.jid.to_domain()).await?;
        context.create_entity().await?;
        let secret = context.random_id();
        let mut room = Room::new(context.account.jid.clone(), owner, secret, self.environment(context).await?);
        room.config = config;
        context.write(room.store_all().store_changes).await?;
        context.emit(EventKind::RoomCreated, || {
            vec![
                ("room", context.account.jid.to_string()),
                ("owner", owner.map(BareJid::to_string).unwrap_or_default()),
            ]
        });
        Ok(room)
    }

    async fn environment(&self, context: &Context<'_>) -> Result<RoomEnvironment, StanzaError> {
        let (cluster_generation, administrators) = (context.raft_generation(), self.administrators.clone());
        let archive_ids = context.load_archive_ids().await?;
        Ok(RoomEnvironment {
            cluster_generation,
            administrators,
            limits: self.config.limits,
            engine_limits: context.limits(),
            archive_ids,
            retention_days: self.retention_days,
            subscriptions: self.subscriptions,
        })
    }

    /// Loads the context's room with the current members of its groups. Returns `None` if it does not exist.
    pub(super) async fn load(
        &self,
        context: &mut Context<'_>,
        request: &Arc<Envelope>,
    ) -> Result<Option<Room>, StanzaError> {
        let was_cached = context.account.cached::<Room>().is_some();
        let mut room = match self.load_stored(context, request).await? {
            Some(room) if room.groups.may_have_changed() || room.subscribers.needs_review => room,
            unchanged => return Ok(unchanged),
        };
        let effects = Box::pin(self.refresh_groups(context, &mut room)).await?;
        if !was_cached {
            context.announce_newest_message(request, room.message_subscribers());
        }
        let is_destroyed = effects.destroys_room;
        Box::pin(apply_effects(context, room, request, effects)).await?;
        match context.account.take_cached() {
            None if !is_destroyed => Err(vesta_engine::ports::OutcomeUnknown.into()),
            room => Ok(room),
        }
    }

    /// Loads the context's room from the cache or the store.
    async fn load_stored(
        &self,
        context: &mut Context<'_>,
        request: &Arc<Envelope>,
    ) -> Result<Option<Room>, StanzaError> {
        if let Some(mut room) = context.account.take_cached::<Room>() {
            room.apply_service_settings(
                &self.administrators,
                self.config.limits,
                self.retention_days,
                self.subscriptions,
            );
            return Ok(Some(room));
        }
        if !context.account_exists().await? {
            return Ok(None);
        }
        // Load the message store's state first, so that the reads below see every message that an earlier leader has stored.
        context.load_message_store().await?;
        let (store, jid) = (context.store(), &context.account.jid);
        let data = store.all_data(jid).await?;
        if ended::is_destroyed_room(&data) {
            return Ok(None);
        }
        let newest = StoredQuery { limit: HISTORY_MESSAGES_MAX as u32, backwards: true, ..ARCHIVE_QUERY };
        let newest = store.log_page(jid, &newest).await?;
        let environment = self.environment(context).await?;
        let room = Room::load(jid, &data, &context.records(), &newest, environment);
        if room.as_ref().is_none_or(Room::is_empty_and_temporary) {
            // The room's last occupants were lost with the previous cluster generation, or its creation was never completed.
            Box::pin(ended::remove_room(context, self.subscriptions.offline_messages_max)).await?;
            return Ok(None);
        }
        if let Some(room) = &room {
            context.send_in_order(request, room.retransmit_in_flight());
        }
        Ok(room)
    }
}

/// The maximum size of an IQ result in bytes (P7). A room's lists may have 50,000 entries, which is more than a session or a link between
/// routers accepts.
const IQ_RESULT_BYTES_MAX: usize = 3 * 1024 * 1024;
/// How many messages after a retracted one are searched for its corrections, which are retracted too.
const CORRECTIONS_SCAN_MAX: u32 = 250;
/// The page size of the store query that counts an account's rooms.
const ROOMS_PAGE_SIZE: u32 = 256;

/// The base query for a room's archived messages.
pub(super) const ARCHIVE_QUERY: StoredQuery =
    StoredQuery { view: View::Archived, peer: None, after: None, before: None, ids: None, limit: 1, backwards: false };

/// The error for a room that does not exist. To a self-ping, `item-not-found` would mean "still joined" (XEP-0410 §3.2).
fn missing_room_error(stanza: &Envelope) -> StanzaError {
    let is_ping = stanza.payload.as_ref().is_some_and(|payload| payload.is(ns::PING, "ping"));
    match is_ping && stanza.to.as_ref().is_some_and(Jid::is_full) {
        true => relay::not_an_occupant(),
        false => Condition::ItemNotFound.into(),
    }
}

/// The answer to an exit or a presence probe that is addressed to a room that does not exist.
fn missing_room_presence(kind: PresenceType, stanza: &Envelope) -> Option<Envelope> {
    // A stanza without a nick is a router's check whether a temporary room is empty (`REMOVE_WHEN_EMPTY_KEY`), and needs no answer.
    let occupant = stanza.to.clone().filter(|to| to.resource().is_some())?;
    match kind {
        PresenceType::Probe => Some(not_in_room_presence(occupant, Affiliation::None)),
        // If this request to leave is a retransmission, its first copy may have emptied and so destroyed the room. See
        // `Room::handle_retransmitted_leave`.
        _ => stanza.flags.has(Flags::MAYBE_APPLIED).then(|| leave_confirmation(occupant, Affiliation::None)),
    }
}

/// Handles presence addressed to the sender's current or requested occupant JID (§7).
fn handle_presence(
    context: &Context<'_>,
    room: &mut Room,
    from: &Jid,
    kind: PresenceType,
    nick: Option<&str>,
    stanza: &Envelope,
) -> Result<Effects, StanzaError> {
    let element = stanza.to_element().map_err(|_| Condition::BadRequest)?;
    let (presence, now) = (broadcast_payload(&element), context.now());
    match (kind, nick) {
        (PresenceType::Available, Some(nick)) => match element.child(ns::MUC, "x") {
            Some(join) => {
                room.join(&JoinRequest { session: from, nick, options: Join::parse(join)?, presence: presence?, now })
            }
            None => room.change_presence(from, nick, &presence?, now),
        },
        // §7.2.1: joining requires a nick.
        (PresenceType::Available, None) => Err(Condition::JidMalformed.into()),
        (PresenceType::Unavailable, Some(nick))
            if stanza.flags.has(Flags::MAYBE_APPLIED) && room.occupant(from).is_none() =>
        {
            room.handle_retransmitted_leave(from, nick)
        }
        // Leaving always succeeds, even if the presence is too large.
        (PresenceType::Unavailable, _) => Ok(room.leave(from, presence.unwrap_or_default(), &[])),
        (PresenceType::Probe, Some(nick)) => room.answer_probe(from, nick),
        (PresenceType::Error, _) => Ok(remove_if_unreachable(room, from, stanza)),
        // Rooms have no presence subscriptions: a user gets presence by joining.
        _ => Ok(Effects::default()),
    }
}

/// Copies the id of `presence` to the last presence that goes back to its sender, which is the self-presence.
fn with_request_id(mut effects: Effects, presence: &Envelope) -> Effects {
    let is_answer = |it: &&mut Outgoing| {
        matches!(it.stanza.kind, StanzaType::Presence(_))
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
    let is_unreachable = |error: StanzaError| {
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
    match error.is_some_and(is_unreachable) {
        true => room.leave(from, bytes::Bytes::new(), &[Status::Unreachable]),
        false => Effects::default(),
    }
}

/// Handles a groupchat message.
async fn handle_groupchat(context: &mut Context<'_>, mut room: Room, stanza: &Arc<Envelope>) -> Outcome {
    let handled = match is_submitted(context.routes, stanza) {
        true => room.handle_post(stanza, context.now()),
        false => room.handle_groupchat(stanza, context.now()),
    };
    match handled {
        Ok((accepted, effects)) => broadcast_message(context, room, stanza, accepted, effects).await.map(drop),
        Err(error) => {
            let outcome = if room.is_silent_marker(stanza) { Ok(()) } else { Err(error) };
            cache_room(context, room);
            outcome
        }
    }
}

/// Sends a message to the occupants and subscribers, and caches the room. An archived message is stored first. Returns the message as sent,
/// or `None` if `stanza` is a duplicate or the shard has a new leader.
pub(super) async fn broadcast_message(
    context: &mut Context<'_>,
    mut room: Room,
    stanza: &Arc<Envelope>,
    accepted: AcceptedMessage,
    effects: Effects,
) -> Result<Option<Arc<Envelope>>, StanzaError> {
    let (now, retraction_request) = (context.now(), room.parse_retraction(&accepted.message));
    if !commit_and_send(context, stanza, effects).await? {
        return Ok(None);
    }
    let AcceptedMessage { message, archive_copy, recipients, is_stored } = accepted;
    let subscribers = room.message_notification(&message);
    let message = if is_stored && room.config.is_archived {
        match delivery::store_and_notify(context, stanza, message, &archive_copy, recipients, subscribers).await {
            Ok(message) => message,
            Err(error) => {
                cache_room(context, room);
                return Err(error);
            }
        }
    } else {
        let message = Arc::new(message);
        context.emit_unstored_room_message(stanza, &message);
        context.send_in_order(stanza, vec![Outgoing { stanza: message.clone(), to: recipients }]);
        delivery::notify(context, stanza, Vec::from_iter(subscribers));
        Some(message)
    };
    if let Some(message) = message.as_ref().filter(|_| is_stored) {
        room.add_to_history(message.clone(), now);
    }
    if let Some(retraction) = retraction_request
        && let Err(error) = retract_from_archive(context, &mut room, &retraction).await
    {
        tracing::warn!(room = %room.jid, ?error, "cannot remove a retracted message from the archive; check the database, then retract it again");
    }
    cache_room(context, room);
    Ok(message)
}

/// Replaces an archived message with its tombstone. Returns `false` if there is no such message, or this retraction may not retract it.
pub(super) async fn retract_from_archive(
    context: &Context<'_>,
    room: &mut Room,
    retraction: &Retraction,
) -> Result<bool, StanzaError> {
    let query = StoredQuery { ids: Some(vec![retraction.archive_id]), ..ARCHIVE_QUERY };
    let found = context.store().log_page(&room.jid, &query).await?;
    let Some(original) = found.first() else { return Ok(false) };
    let Some(tombstone) = room.replace_with_tombstone(retraction, original, context.now()) else { return Ok(false) };
    let later = StoredQuery { after: Some(original.id), limit: CORRECTIONS_SCAN_MAX, ..ARCHIVE_QUERY };
    let corrections = find_corrections(original, context.store().log_page(&room.jid, &later).await?);
    let tombstones = corrections
        .iter()
        .filter_map(|it| room.replace_with_tombstone(retraction, it, context.now()))
        .chain([tombstone]);
    context.write(tombstones.map(|it| Change::LogReplace { id: it.id, stanza: it.stanza }).collect()).await?;
    Ok(true)
}

/// Writes the store changes in `effects`, replicates its new occupant records and sends its stanzas. Returns `false` if the shard has a new
/// leader, which takes over the rest.
async fn commit_and_send(
    context: &mut Context<'_>,
    request: &Arc<Envelope>,
    mut effects: Effects,
) -> Result<bool, StanzaError> {
    if !effects.ended_subscriptions.is_empty() {
        Box::pin(ended::record(context, &mut effects)).await?;
    }
    if !effects.store_changes.is_empty() {
        if inbox::is_enabled(context) {
            Box::pin(inbox::follow_subscriptions(context, &mut effects.store_changes)).await?;
        }
        let subscriptions = mucsub::requests::changed_subscriptions(&effects.store_changes);
        context.write(effects.store_changes).await?;
        mucsub::requests::signal_changes(context, subscriptions);
    }
    if !effects.records_to_put.is_empty() && context.change_records(effects.records_to_put).await.is_err() {
        return Ok(false);
    }
    context.send_in_order(request, effects.outgoing_stanzas);
    delivery::notify(context, request, effects.notifications);
    Ok(true)
}

/// Applies `effects` and caches the room. After a failure the room is not cached, so the next stanza reloads it.
pub(super) async fn apply_effects(
    context: &mut Context<'_>,
    room: Room,
    request: &Arc<Envelope>,
    mut effects: Effects,
) -> Outcome {
    let (removals, ends) = (std::mem::take(&mut effects.records_to_remove), effects.destroys_room);
    if !commit_and_send(context, request, effects).await? {
        return Ok(());
    }
    if !removals.is_empty() && context.change_records(removals).await.is_err() {
        return Ok(());
    }
    match ends {
        true => Box::pin(ended::remove_room(context, room.subscribers.settings.offline_messages_max)).await?,
        false => cache_room(context, room),
    }
    Ok(())
}

/// Caches the room. A room with subscribers is active without occupants, so it states its size, and stays within `storage.cache_size`.
pub(super) fn cache_room(context: &mut Context<'_>, room: Room) {
    if room.subscribers.is_empty() {
        return context.account.cache(room);
    }
    let bytes = room.size_bytes();
    context.account.cache_sized(room, bytes);
}

/// Sends the answer, if any, to its `to` address.
pub(super) fn send_answer(context: &mut Context<'_>, request: &Arc<Envelope>, answer: Option<Envelope>) {
    if let Some(mut answer) = answer
        && let Some(to) = answer.to.take()
    {
        context.send_in_order(request, vec![Outgoing::to(to, answer)]);
    }
}
