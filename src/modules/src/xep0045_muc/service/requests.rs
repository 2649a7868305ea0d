//! Handles the IQ requests that are addressed to a room itself.

use std::sync::Arc;

use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_engine::retraction::FASTENING_NAMESPACE;
use vesta_engine::service::Outgoing;
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_xmpp::payload::archive;
use vesta_xmpp::payload::command::Command;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::muc::{admin, owner};
use vesta_xmpp::payload::register::Register;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::effects::retract;
use super::groups::list_users;
use super::module::MucService;
use super::{discovery, inbox, relay};
use crate::destruction::Guard;
use crate::xep0045_muc::mucsub;
use crate::xep0045_muc::mucsub::consent;
use crate::xep0045_muc::requests::{History, Invite, RealAddresses, RoomRequest, Subject, invites_new_members};
use crate::xep0045_muc::room::{Effects, OWNERS_FIELD, Retraction, Room, VCARD_KEY};
use crate::xep0313_archive::pages;

/// The maximum size of a room's vCard in bytes, including its avatars.
const VCARD_BYTES_MAX: usize = 128 * 1024;

/// The values of `is_set` for the two types of IQ request, for use in patterns.
const GET: bool = false;
const SET: bool = true;

/// The effects of a request, and the payload of its result.
type IqOutcome = Result<(Effects, Option<Element>), StanzaError>;

impl MucService {
    /// Handles an IQ request to the room.
    ///
    /// # Errors
    /// The stanza error for the sender. The room is unchanged.
    pub(super) async fn handle_iq(
        &self,
        context: &mut Context<'_>,
        room: &mut Room,
        from: &Jid,
        stanza: &Arc<Envelope>,
    ) -> IqOutcome {
        let payload = stanza.payload_element().ok().flatten().ok_or(Condition::BadRequest)?;
        let done = |effects: Effects| Ok((effects, None));
        let reply_with = |result: Element| Ok((Effects::default(), Some(result)));
        // An admin command sends its request from the service's own address.
        let is_from_service = from.as_str() == room.jid.domain();
        let is_set = stanza.kind == StanzaType::Iq(IqType::Set);
        match (payload.namespace(), is_set) {
            (ns::PING, GET) => done(Effects::default()),
            (ns::DISCO_INFO, GET) => reply_with(discovery::room_disco_info(context, room, from, &payload)?),
            (ns::DISCO_ITEMS, GET) => reply_with(discovery::room_disco_items(room, from, &payload)?),
            (ns::ARCHIVE, _) => self.handle_archive_request(context, room, from, &payload, is_set).await,
            // An administrator can also end subscriptions while the module is disabled.
            (mucsub::NAMESPACE, _)
                if self.subscriptions.enabled || (is_from_service && payload.name() == "unsubscribe") =>
            {
                Box::pin(mucsub::requests::handle(context, room, from, &payload, is_set)).await
            }
            (ns::REGISTER, GET) => reply_with(room.registration_form(from)?.to_element()),
            (ns::REGISTER, SET) => done(room.register(from, &Register::parse(&payload)?, context.now())?),
            (ns::VCARD, GET) => reply_with(load_vcard(context, room).await?),
            (ns::VCARD, SET) => done(set_vcard(room, from, &payload)?),
            (ns::COMMANDS, SET) => {
                let (answer, effects) = room.execute_command(from, &Command::parse(&payload)?)?;
                Ok((effects, Some(answer.to_element())))
            }
            (ns::MODERATION | FASTENING_NAMESPACE, SET) => {
                let retraction = room.moderate(from, &payload, context.stanza_key())?;
                // The tombstone names the moderator. The mark is written first, so that an erasure of the moderator's
                // account always finds this room.
                context.write(Vec::from_iter(room.moderation_mark(from))).await?;
                done(moderate(context, room, &retraction, stanza).await?)
            }
            (ns::MUC_ADMIN, GET) => reply_with(list_users(context, room, from, &payload).await?),
            (ns::MUC_ADMIN, SET) => {
                // Only an admin command can suppress the invitations to new members.
                let invites = !is_from_service || invites_new_members(&payload);
                let query = admin::Query::parse(&payload)?;
                done(room.apply_changes(from, &query, invites).map_err(|it| it.explain(context))?)
            }
            (ns::MUC_OWNER, _) => handle_owner_request(context, room, from, &payload, is_set),
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }

    /// Handles a request that only a command or another shard can send.
    pub(super) async fn handle_request(
        &self,
        context: &mut Context<'_>,
        room: &mut Room,
        request: RoomRequest,
        stanza: &Arc<Envelope>,
    ) -> IqOutcome {
        let reply_with = |result: Element| (Effects::default(), Some(result));
        Ok(match request {
            RoomRequest::Resolve { targets } => {
                let addresses = targets.into_iter().filter_map(|it| relay::real_address(context, room, it)).collect();
                reply_with(RealAddresses { addresses }.encode())
            }
            RoomRequest::GetSubject {} => (Effects::default(), room.subject().map(|text| Subject { text }.encode())),
            RoomRequest::SetSubject { text } => (room.set_subject(&text, context.now())?, None),
            RoomRequest::GetHistory {} => reply_with(History { items: room.join_history(context.now()) }.encode()),
            RoomRequest::ClearHistory { newest } => {
                room.clear_history(StoredId(newest));
                let store_changes = Vec::from_iter(self.read_positions.map(|it| it.clear(context)));
                (Effects { store_changes, ..Effects::default() }, None)
            }
            RoomRequest::RemoveMessage { id, reason } => {
                let retraction = room.removal(&id, reason.as_deref(), context.stanza_key());
                (moderate(context, room, &retraction, stanza).await?, None)
            }
            RoomRequest::Invite { users, reason, with_password } => {
                let (effects, banned) = room.invite_for_service(Invite { users, reason, with_password });
                (effects, Some(banned.encode()))
            }
            RoomRequest::CheckInbox { account, is_bookmarked } => {
                let (effects, listed) = inbox::answer_access(room, &account, is_bookmarked);
                (effects, listed.map(|it| it.encode()))
            }
            RoomRequest::ReviewConsent { account } => (Box::pin(consent::review(context, room, &account)).await?, None),
            // These are answered before a room is loaded.
            RoomRequest::SetDefaults { .. } | RoomRequest::CountOccupants {} => Err(Condition::ServiceUnavailable)?,
        })
    }

    /// XEP-0313 for rooms: a user who may join may read the archive.
    async fn handle_archive_request(
        &self,
        context: &Context<'_>,
        room: &Room,
        from: &Jid,
        payload: &Element,
        is_set: bool,
    ) -> IqOutcome {
        if !room.may_read_archive(from) {
            return Err(Condition::Forbidden.into());
        }
        match (payload.name(), is_set) {
            ("query", GET) => Ok((Effects::default(), Some(archive::Query::filter_form()))),
            ("query", SET) => {
                let mut query = archive::Query::parse(payload)?;
                // The store may still be deleting a backlog of expired messages, so the query starts after them.
                let cutoff_ms = room.expired_before(context.now()).0;
                if cutoff_ms > 0 {
                    query.start = query.start.max(Some(DateTime(cutoff_ms.cast_signed())));
                }
                let (results, end) =
                    self.archive_queries.run_query(context, &query, |message| room.redact_for(from, message)).await?;
                let outgoing_stanzas = results.into_iter().map(|result| Outgoing::to(from.clone(), result)).collect();
                Ok((Effects { outgoing_stanzas, ..Effects::default() }, Some(end.to_element())))
            }
            ("metadata", GET) => Ok((Effects::default(), Some(pages::load_archive_metadata(context).await?))),
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }
}

/// Handles a request to read or submit the configuration form, or to destroy the room (§10).
fn handle_owner_request(
    context: &Context<'_>,
    room: &mut Room,
    from: &Jid,
    payload: &Element,
    is_set: bool,
) -> IqOutcome {
    room.check_owner(from)?;
    match (owner::Query::parse(payload)?, is_set) {
        (owner::Query::Configure(None), GET) => {
            let form = owner::Query::Configure(Some(room.configuration_form()));
            Ok((Effects::default(), Some(form.to_element())))
        }
        (owner::Query::Configure(Some(form)), SET) => {
            let guard = Guard::for_requester(context, from);
            let effects = room.configure(from, &form, guard).map_err(|it| it.explain(context))?;
            Ok((effects, None))
        }
        (owner::Query::Destroy(destroy), SET) => Ok((room.destroy(&destroy), None)),
        _ => Err(Condition::BadRequest.into()),
    }
}

/// Whether a request submits a room configuration with a list of owners, which may be empty.
pub(super) fn sets_owners(request: &Envelope) -> bool {
    let payload = request.payload_element().ok().flatten();
    let query = payload.and_then(|payload| owner::Query::parse(&payload).ok());
    matches!(query, Some(owner::Query::Configure(Some(form))) if form.field(OWNERS_FIELD).is_some())
}

/// XEP-0486 §4.4: everybody may read a room's vCard.
async fn load_vcard(context: &Context<'_>, room: &Room) -> Result<Element, StanzaError> {
    let Some(card) = context.store().data(&room.jid, VCARD_KEY).await? else {
        return Ok(Element::new(ns::VCARD, "vCard"));
    };
    Element::parse(&card).map_err(|_| Condition::InternalServerError.into())
}

/// XEP-0486 §4.2: only owners may set the room's vCard. An empty vCard removes it.
fn set_vcard(room: &mut Room, from: &Jid, card: &Element) -> Result<Effects, StanzaError> {
    room.check_owner(from)?;
    let value = card.to_bytes(ns::CLIENT);
    if value.len() > VCARD_BYTES_MAX {
        let text = format!("The vCard is larger than {VCARD_BYTES_MAX} bytes.");
        return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
    }
    let key = VCARD_KEY.to_owned();
    let change = if card.nodes().is_empty() { Change::DataRemove { key } } else { Change::DataPut { key, value } };
    let mut effects = Effects { store_changes: vec![change], ..Effects::default() };
    room.announce_vcard(card, &mut effects);
    Ok(effects)
}

/// XEP-0425: a moderator retracts a message. The message is removed from the archive before the retraction is
/// announced.
async fn moderate(
    context: &mut Context<'_>,
    room: &mut Room,
    retraction: &Retraction,
    stanza: &Arc<Envelope>,
) -> Result<Effects, StanzaError> {
    let was_retracted = retract(context, room, retraction).await?;
    if !was_retracted {
        return Err(Condition::ItemNotFound.into());
    }
    let announcement = retraction.announcement(room);
    let to = room.all_sessions();
    // The room itself sends the announcement.
    let author = None;
    let subscribers = room.message_notification(&announcement);
    if !room.config.is_archived {
        let stanza = Arc::new(announcement);
        room.add_to_history(stanza.clone(), context.now(), author);
        return Ok(Effects {
            outgoing_stanzas: vec![Outgoing { stanza, to }],
            notifications: Vec::from_iter(subscribers),
            ..Effects::default()
        });
    }
    let sent =
        mucsub::delivery::store_and_notify(context, stanza, announcement.clone(), &announcement, to, subscribers)
            .await?;
    if let Some(message) = sent {
        room.add_to_history(message, context.now(), author);
    }
    Ok(Effects::default())
}
