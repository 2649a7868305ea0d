//! Connects rooms to the engine: `loading` loads or creates a room, `stanzas` passes a stanza to it, and `effects` applies the result.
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
//! | `rename` | moves a renamed account's affiliations |

mod commands;
mod discovery;
mod effects;
mod groups;
mod guests;
pub(crate) mod inbox;
mod loading;
pub(super) mod module;
mod relay;
mod rename;
mod requests;
mod stanzas;

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::message_store::StoredId;
use vesta_engine::service::{Service, is_service_itself};
use vesta_engine::{SessionKey, StoreError, admin_requests};
use vesta_xmpp::{Element, Envelope, IqType, Jid, StanzaType};

use self::effects::{apply_effects, send_answer};
use crate::xep0045_muc::mucsub::ended;
use crate::xep0045_muc::room::Effects;
use crate::xep0045_muc::{defaults, removal};
use module::MucService;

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
        if let Some(erase) = iq.as_ref().and_then(|iq| iq.child(removal::NAMESPACE, "erase")) {
            let effects = room.erase_messages(&removal::erased_ids(erase), erase.children().next());
            return apply_effects(self, context, room, request, effects).await.map(|()| None);
        }
        if let Some(account) = removal::requested_account(request, "forget") {
            // A delayed request may arrive after the name has a new owner.
            let is_removal_pending = context.store().is_removal_pending(&account).await?;
            let effects = if is_removal_pending { room.revoke_account(&account) } else { Effects::default() };
            return apply_effects(self, context, room, request, effects).await.map(|()| None);
        }
        if let Some(payload) = iq.as_ref().and_then(|iq| iq.children().next())
            && let Some(effects) = self.handle_group_request(context, &mut room, payload).await?
        {
            return apply_effects(self, context, room, request, effects).await.map(|()| None);
        }
        if let Some(query) = payload("real-addresses") {
            let targets = query.children().filter_map(|it| Jid::parse(it.attribute("jid")?).ok());
            let real = targets.filter_map(|it| relay::real_address(context, &room, it));
            let item = |jid: Jid| Element::new(admin_requests::NAMESPACE, "item").with("jid", jid.as_str());
            let result = Element::new(admin_requests::NAMESPACE, "real-addresses").with_children(real.map(item));
            return apply_effects(self, context, room, request, Effects::default()).await.map(|()| Some(result));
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
            Ok((effects, result)) => apply_effects(self, context, room, request, effects).await.map(|()| result),
            Err(error) => {
                apply_effects(self, context, room, request, Effects { destroys_room: is_new, ..Effects::default() })
                    .await?;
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
        crate::xep0045_muc::catch_up::fill_gap(context, session, after, next).await
    }

    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        removal::revoke_account_in_rooms(context, domain, self.subscriptions.enabled).await
    }
}
