//! Durable values and leases for connection managers, which have no database. Managers store ACME certificates here,
//! and use a lease to decide which of them runs a periodic job.
//!
//! Each value or lease has its own address at an internal service. Only [`Service::call`] reaches it.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::hooks::{AccountError, Context, Hooks, IqAnswer};
use vesta_engine::module::{Module, Spec};
use vesta_engine::service::Service;
use vesta_engine::shard_request::Encoded;
use vesta_engine::shard_request::shared_state::{Granted, Lease, Request, Value};
use vesta_engine::store::Change;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope};

use crate::entity::{read_xml, service_address};
use crate::manifest::{Manifest, SettingsPlace};
use crate::refusal::respond;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "system", section: "cluster", rank: 21 }]);

const SUBDOMAIN: &str = "shared-state";
const VALUE_KEY: &str = "value";

/// The module that serves shared values and leases to connection managers.
pub struct SharedState;

impl Module for SharedState {
    fn name(&self) -> &'static str {
        "shared_state"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if let Some(service) = service_address(None, SUBDOMAIN, &hooks.host().domain) {
            hooks.service(service.domain().to_owned(), self);
        }
    }
}

#[async_trait]
impl Service for SharedState {
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        respond(context, &stanza, Err(Condition::ServiceUnavailable.into()));
    }

    async fn administer(&self, _: &mut Context<'_>, _: &Arc<Envelope>) -> IqAnswer {
        Err(Condition::ServiceUnavailable.into())
    }

    async fn call(&self, context: &mut Context<'_>, request: &Element) -> IqAnswer {
        // A late write of an earlier shard leader could otherwise change the value after it is read, and so give a
        // lease to two managers.
        context.wait_for_fence().await?;
        let current = read_xml(context.store(), &context.account.jid, VALUE_KEY).await?;
        let is_iq_set = true;
        match Request::decode(is_iq_set, request).ok_or(Condition::BadRequest)? {
            Request::Get {} => Ok(current),
            Request::Put { text } => {
                // An empty text deletes the value.
                if text.is_empty() {
                    context.remove_entity().await?;
                } else {
                    store_value(context, Value { text }).await?;
                }
                Ok(None)
            }
            Request::Acquire { holder, seconds } => {
                let now_seconds = context.now().0 / 1000;
                let current_lease = current.as_ref().and_then(Lease::decode);
                let is_held_by_other = current_lease.is_some_and(|it| it.until > now_seconds && it.holder != holder);
                if is_held_by_other {
                    // A response without `Granted` refuses the lease.
                    return Ok(None);
                }
                store_value(context, Lease { holder, until: now_seconds.saturating_add(seconds) }).await?;
                Ok(Some(Granted {}.encode()))
            }
        }
    }

    async fn account_removed(&self, _: &Context<'_>, _: &str) -> Result<(), AccountError> {
        Ok(())
    }
}

/// Stores a value or a lease at the addressed entity, and creates the entity if needed.
async fn store_value(context: &mut Context<'_>, value: impl Encoded) -> Result<(), StoreError> {
    context.create_entity().await?;
    context.write(vec![Change::DataPut { key: VALUE_KEY.into(), value: value.encode().to_bytes("") }]).await
}

#[cfg(test)]
mod tests {
    use crate::transcript::{assert_iq_response, call_service, online_users, world};

    const ENTITY_JID: &str = "key@shared-state.example.com";

    #[test]
    fn value_is_stored_and_removed_and_no_client_can_read_it() {
        let world = world("");
        call_service(&world, ENTITY_JID, "<put xmlns='urn:vesta:shared-state'>secret</put>");
        assert!(call_service(&world, ENTITY_JID, "<get xmlns='urn:vesta:shared-state'/>").contains(">secret<"));
        let [romeo] = online_users(&world, ["romeo"]);
        world.forget_received();
        let payload = "<get xmlns='urn:vesta:shared-state'/>";
        assert_iq_response(&romeo, "get", ENTITY_JID, payload, "service-unavailable !secret");
        call_service(&world, ENTITY_JID, "<put xmlns='urn:vesta:shared-state'/>");
        assert!(!call_service(&world, ENTITY_JID, "<get xmlns='urn:vesta:shared-state'/>").contains("secret"));
    }

    #[test]
    fn lease_has_one_holder_until_it_expires() {
        let world = world("");
        let acquires = |holder| {
            let request = format!("<lease xmlns='urn:vesta:shared-state' holder='{holder}' seconds='60'/>");
            call_service(&world, ENTITY_JID, &request).contains("granted")
        };
        assert_eq!([acquires("a"), acquires("b"), acquires("a")], [true, false, true]);
        world.advance(61_000);
        assert_eq!([acquires("b"), acquires("a")], [true, false]);
    }
}
