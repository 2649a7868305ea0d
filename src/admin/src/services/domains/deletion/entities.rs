//! Removes the entities of a host that is being deleted, whichever service has stored them. Shard leaders do the
//! removal, because they and their database writers cache an entity's state.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_engine::hooks::{Context, Hooks};
use vesta_engine::module::{Module, Spec};
use vesta_management::request::{Request, Respond, register_json};
use vesta_modules::xep0045_muc::administration as rooms;
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::owner::{Destroy, Query};

use super::{BATCH_SIZE, files};
use crate::error::{Error, ErrorKind, Result, no_domain};
use crate::state::Admin;

/// Removes the next entities of the host's services, and the host's own record. Returns whether there were any.
pub(super) async fn remove_batch(admin: &Arc<Admin>, host: &str, domains: &BTreeSet<String>) -> Result<bool> {
    let host = BareJid::parse(host).map_err(|_| no_domain(host))?;
    let skipped = files::domain_left_to_managers(admin, host.as_str());
    for domain in domains {
        if domain == host.as_str() || Some(domain) == skipped.as_ref() {
            continue;
        }
        let records = admin.store.accounts(domain, None, BATCH_SIZE).await?;
        if !records.is_empty() {
            try_join_all(Vec::from_iter(records.iter().map(|record| remove(admin, &host, &record.account)))).await?;
            return Ok(true);
        }
    }
    let has_own_record = admin.store.account_exists(&host).await?;
    if has_own_record {
        remove(admin, &host, &host).await?;
    }
    Ok(has_own_record)
}

async fn remove(admin: &Arc<Admin>, host: &BareJid, entity: &BareJid) -> Result<()> {
    let call = admin.unrestricted_module_call();
    if entity.local().is_some() && rooms::services(&call, host.as_str())?.contains(&entity.to_domain()) {
        destroy_room(admin, entity).await?;
    }
    let is_served = admin.host_of(entity.domain()).is_some();
    let recipient = if is_served { entity } else { host };
    call.send_json(recipient, RemoveEntity { address: entity.to_string() }).await
}

/// Destroys a room, so that its occupants and subscribers in other domains learn of it.
async fn destroy_room(admin: &Admin, room: &BareJid) -> Result<()> {
    let destroy = Destroy { reason: Some("The domain has been deleted.".into()), ..Destroy::default() };
    let is_set = true;
    match admin.exchange(room, is_set, Query::Destroy(destroy).to_element()).await {
        Err(error) if error.kind == ErrorKind::Unavailable => return Err(error),
        // The entity may be a kept archive, which is no room. It is removed either way.
        Err(error) => tracing::debug!(%room, %error, "removing an entity that cannot be destroyed as a room"),
        Ok(_) => {}
    }
    Ok(())
}

/// Removes an entity with its data and messages. The request goes to the entity, or to its host if its service is not
/// served.
#[derive(Serialize, Deserialize)]
struct RemoveEntity {
    address: String,
}

impl Request for RemoveEntity {
    const NAME: &'static str = "urn:vesta:any-owner:remove-entity";
    type Response = ();
}

/// The module that removes a deleted host's entities on their shards.
pub struct EntityRemover;

impl Module for EntityRemover {
    fn name(&self) -> &'static str {
        "entity_remover"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        register_json::<RemoveEntity, Error>(hooks, self);
    }
}

#[async_trait]
impl Respond<RemoveEntity, Error> for EntityRemover {
    async fn respond(&self, context: &mut Context<'_>, RemoveEntity { address }: RemoveEntity) -> Result<()> {
        // This router has not read the mark yet, or the request is late and the domain has a new owner.
        if !context.is_suspended() {
            let domain = &context.host.domain;
            return Err(failure!(Unavailable, "domain-not-suspended", "a router has not suspended {domain}", domain));
        }
        let entity = BareJid::from_prepared(&address).map_err(|error| ErrorKind::Invalid.because(error.to_string()))?;
        if entity != context.account.jid {
            return Ok(context.remove_unserved_entity(&entity).await?);
        }
        context.clear_records().await.map_err(|error| ErrorKind::Unavailable.because(error.to_string()))?;
        Ok(context.remove_entity().await?)
    }
}
