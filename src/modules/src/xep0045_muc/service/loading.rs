//! Loads and creates rooms.

use std::sync::Arc;

use vesta_engine::extension::EventKind;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredQuery;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, IqType, Jid, PresenceType, StanzaError, StanzaType, ns};

use super::effects::{Outcome, apply_effects};
use super::module::MucService;
use super::requests;
use crate::xep0045_muc::defaults;
use crate::xep0045_muc::kept_archives::KEPT_ARCHIVE_KEY;
use crate::xep0045_muc::messages::ARCHIVE_QUERY;
use crate::xep0045_muc::mucsub::{self, ended};
use crate::xep0045_muc::room::{
    DirectoryEntry, HISTORY_MESSAGES_MAX, Room, RoomEnvironment, creator_key, owns_every_room,
};
use crate::xep0045_muc::settings::Creation;
use crate::xep0045_muc::subscription::protocol::is_subscribe_request;

/// The page size of the store query that counts an account's rooms.
const ROOMS_PAGE_SIZE: u32 = 256;

impl MucService {
    pub(super) fn is_administrator(&self, context: &Context<'_>, jid: &Jid) -> bool {
        owns_every_room(jid, &self.administrators, context.account.jid.domain())
    }

    /// Loads or creates the context's room, and returns whether it was created. A join or a subscription creates a
    /// room, and so does an administrator's configuration with a list of owners.
    pub(super) async fn load_or_create(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &Arc<Envelope>,
    ) -> Result<(Room, bool), StanzaError> {
        if let Some(room) = self.load(context, stanza).await? {
            return Ok((room, false));
        }
        let created = match stanza.kind {
            StanzaType::Presence(PresenceType::Available) => self.create_for_join(context, from, stanza).await?,
            StanzaType::Iq(IqType::Set) if self.is_administrator(context, from) && requests::sets_owners(stanza) => {
                // The room gets its owners from the form, which is applied afterwards.
                let owner = None;
                self.create_and_store(context, owner).await?
            }
            _ if self.subscriptions.enabled && is_subscribe_request(stanza) && from.local().is_some() => {
                Box::pin(self.create_for_subscriber(context, from, stanza)).await?
            }
            _ => return Err(Condition::ItemNotFound.into()),
        };
        Ok((created, true))
    }

    /// Creates a room for a user who joins one that does not exist (§10.1).
    async fn create_for_join(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        presence: &Envelope,
    ) -> Result<Room, StanzaError> {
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

    /// Creates a room for a user who subscribes to one that does not exist. As in ejabberd, the room needs no
    /// configuration.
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
        // Check the nick first, so that an invalid request creates no room.
        let nick = mucsub::protocol::Request::parse(from, &payload)?.nick;
        mucsub::protocol::subscriber_address(&context.account.jid, nick)?;
        // The room stores the two changes below together with its first subscription.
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

    /// Whether the settings name the user, or one of the user's groups, as a creator of rooms.
    async fn is_listed_creator(&self, context: &Context<'_>, user: &Jid) -> Result<bool, StanzaError> {
        let account = user.to_bare();
        // While the groups module is disabled, nobody keeps the groups current.
        if context.hooks.has_module("groups")
            && self.groups.is_in_any(context, &account, &self.config.creator_groups).await?
        {
            return Ok(true);
        }
        Ok(self.config.creators.iter().any(|creator| creator.0 == account))
    }

    /// Checks that `creator` may create another room.
    async fn check_room_quota(&self, context: &Context<'_>, creator: &BareJid) -> Outcome {
        let own_limit = context.limits_of(creator).await?.created_rooms;
        let limit = own_limit.unwrap_or(self.config.limits.rooms_per_account) as usize;
        let key = creator_key(creator);
        let domain = context.account.jid.domain();
        let generation = context.raft_generation();
        let is_unlimited = limit == 0;
        if is_unlimited {
            return Ok(());
        }
        let mut count = 0;
        let mut after = None;
        loop {
            let found = context.store().data_by_account(domain, &key, after.as_ref(), ROOMS_PAGE_SIZE).await?;
            let exists = |value| DirectoryEntry::parse(value).is_some_and(|it| it.exists_in_generation(generation));
            count += found.iter().filter(|(_, value)| exists(value)).count();
            if count >= limit {
                let text = format!("You have created as many rooms as you may ({limit}). Destroy one of them first.");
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
        let cluster_generation = context.raft_generation();
        let administrators = self.administrators.clone();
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
        let Some(mut room) = self.load_stored(context, request).await? else { return Ok(None) };
        let needs_refresh = room.groups.may_have_changed() || room.subscribers.needs_review;
        if !needs_refresh {
            return Ok(Some(room));
        }
        let effects = Box::pin(self.refresh_groups(context, &mut room)).await?;
        // An earlier leader may have stored a message without sending it. The announcement lets subscribers fetch it
        // from the store.
        if !was_cached {
            context.announce_newest_message(request, room.message_subscribers());
        }
        let is_destroyed = effects.destroys_room;
        Box::pin(apply_effects(self, context, room, request, effects)).await?;
        // `apply_effects` has cached the room, unless the room was destroyed or the shard has a new leader.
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
        // Load the message store's state first, so that the reads below see every message that an earlier leader has
        // stored.
        context.load_message_store().await?;
        // A message whose sender got an error may have been written all the same. It must not enter the history.
        context.delete_bounced_messages().await?;
        let store = context.store();
        let jid = &context.account.jid;
        let data = store.all_data(jid).await?;
        // This entity holds the kept archive of a former room. The error, unlike `None`, keeps the caller from
        // creating a new room there.
        if data.iter().any(|(key, _)| key == KEPT_ARCHIVE_KEY) {
            return Err(Condition::ItemNotFound.into());
        }
        if ended::is_destroyed_room(&data) {
            return Ok(None);
        }
        let newest = StoredQuery { limit: HISTORY_MESSAGES_MAX as u32, backwards: true, ..ARCHIVE_QUERY };
        let newest = store.log_page(jid, &newest).await?;
        let environment = self.environment(context).await?;
        let room = Room::load(jid, &data, &context.records(), &newest, environment);
        if room.as_ref().is_none_or(Room::is_empty_and_temporary) {
            // The room's last occupants were lost with the previous cluster generation, or its creation was never
            // completed.
            Box::pin(ended::remove_room(context, self.subscriptions.offline_messages_max, self.temporary_rooms))
                .await?;
            return Ok(None);
        }
        if let Some(room) = &room {
            // An earlier leader may have failed before the newest messages reached every occupant.
            context.send_in_order(request, room.retransmit_in_flight());
        }
        Ok(room)
    }
}
