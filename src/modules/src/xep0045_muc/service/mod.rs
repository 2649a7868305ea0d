//! Connects rooms to the engine: `loading` loads or creates a room, `stanzas` passes a stanza to it, and `effects`
//! applies the result.
//!
//! | file | subject |
//! |---|---|
//! | `requests` | requests to a room itself |
//! | `relay` | requests between occupants, who know only each other's nicks (§17.4) |
//! | `discovery` | service discovery for the service and its rooms (§6) |
//! | `commands` | administrators' ad-hoc commands to the service (XEP-0050) |
//! | `groups` | keeps a room's groups current |
//! | `guests` | keeps guests from reaching other servers |
//! | `inbox` | the room's readers, for their inboxes |
//! | `block_lists` | keeps out the users on shared block lists |
//! | `occupancy` | asks an account which rooms it has joined |
//! | `plain_joins` | lets notifiers join without the MUC element |
//! | `rename` | moves a renamed account's affiliations, and revokes a removed one's |

mod block_lists;
mod commands;
mod discovery;
mod effects;
mod groups;
mod guests;
pub(crate) mod inbox;
mod loading;
pub(super) mod module;
mod occupancy;
mod plain_joins;
mod relay;
mod rename;
mod requests;
mod stanzas;

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::replay::Replay;
use vesta_engine::service::{AccountReference, Service, is_service_itself};
use vesta_engine::shard_request::Encoded;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, IqType, Jid, StanzaType};

use self::effects::{apply_effects, send_answer};
use crate::xep0045_muc::messages::without_muc_user;
use crate::xep0045_muc::mucsub::ended;
use crate::xep0045_muc::requests::{DefaultsSaved, EndedRequest, OccupantCount, RemovalRequest, RoomRequest};
use crate::xep0045_muc::room::Effects;
use crate::xep0045_muc::{defaults, removal};
use module::MucService;

#[async_trait]
impl Service for MucService {
    fn is_stateless(&self, stanza: &Envelope) -> bool {
        stanza.kind == StanzaType::Iq(IqType::Get)
    }

    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        let Some(from) = stanza.from.clone() else { return };
        let outcome = if is_service_itself(&context.account.jid) {
            discovery::handle_service_stanza(context, &stanza, self.is_administrator(context, &from)).await
        } else {
            self.handle_room_stanza(context, &from, &stanza).await
        };
        if let Err(error) = outcome {
            send_answer(context, &stanza, stanza.error(&error));
        }
    }

    /// Handles a request from the service itself, which has all privileges in all rooms. Configuring a room that does
    /// not exist creates it, if the form has a list of owners.
    async fn administer(&self, context: &mut Context<'_>, stanza: &Arc<Envelope>) -> IqAnswer {
        let payload = stanza.payload_element().ok().flatten().ok_or(Condition::BadRequest)?;
        let is_set = stanza.kind == StanzaType::Iq(IqType::Set);
        let request = RoomRequest::decode(is_set, &payload);
        if is_service_itself(&context.account.jid) {
            // The service itself takes two requests: one sets the defaults for new rooms, and one lists all rooms.
            let Some(RoomRequest::SetDefaults { form }) = request else {
                return discovery::all_rooms(context, stanza).await.map(Some);
            };
            return defaults::change(context, form).await.map(|()| Some(DefaultsSaved {}.encode()));
        }
        if let Some(request) = EndedRequest::decode(is_set, &payload) {
            ended::administer(context, request).await?;
            return Ok(None);
        }
        // The shard has one record per occupant, so a list of rooms need not load them.
        if let Some(RoomRequest::CountOccupants {}) = request {
            return Ok(Some(OccupantCount { count: context.records().len() as u64 }.encode()));
        }
        let from = Jid::from(context.account.jid.to_domain());
        let (mut room, is_new) = self.load_or_create(context, &from, stanza).await?;
        // Each handler returns the effects of the request, and the payload of its result.
        let handled = match (request, RemovalRequest::decode(is_set, &payload)) {
            (Some(request), _) => self.handle_request(context, &mut room, request, stanza).await,
            (_, Some(RemovalRequest::Erase { author, subject })) => {
                Ok((room.erase_messages(&author.ids, subject.first()), None))
            }
            (_, Some(RemovalRequest::Forget { account })) => {
                // A delayed request may arrive after a new account has taken the name. That account must keep its
                // affiliation, so the request only counts while the removal is still pending.
                let is_removal_pending = context.store().is_removal_pending(&account).await?;
                let effects = if is_removal_pending { room.revoke_account(&account) } else { Effects::default() };
                Ok((effects, None))
            }
            (None, None) => match self.handle_group_request(context, &mut room, &payload).await? {
                Some(effects) => Ok((effects, None)),
                None => self.handle_iq(context, &mut room, &from, stanza).await,
            },
        };
        let (effects, answer) = match handled {
            Ok((effects, result)) => (effects, Ok(result)),
            // A room that was created for the failed request is removed again.
            Err(error) => (Effects { destroys_room: is_new, ..Effects::default() }, Err(error)),
        };
        apply_effects(self, context, room, stanza, effects).await?;
        answer
    }

    fn replay(&self) -> Option<Replay> {
        Some(Replay { filter: without_muc_user, module: "muc" })
    }

    fn references_to(&self, account: &BareJid) -> Option<Vec<AccountReference>> {
        let keys = removal::keys_of(account, self.subscriptions.enabled);
        Some(keys.into_iter().map(AccountReference::Key).collect())
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        removal::revoke_account_in_rooms(context, domain, self.subscriptions.enabled).await
    }
}
