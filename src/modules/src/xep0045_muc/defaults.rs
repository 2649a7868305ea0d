//! The configuration with which a service's new rooms start. It is stored as a submitted form under the service's own
//! address.

use vesta_engine::ClusterFeature;
use vesta_engine::hooks::Context;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_notice::Notice;
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, StanzaError};

use super::room::RoomConfig;
use crate::entity::parse_stored_xml;

const KEY: &str = "room-defaults";

pub(super) fn upgrade_pending() -> Notice {
    notice!("room-setting-needs-upgrade", "this room setting is possible once all routers are upgraded")
}

/// A service's defaults, or the built-in ones if it has stored none.
pub(super) async fn read(store: &dyn Store, service: &BareJid) -> Result<RoomConfig, StoreError> {
    let Some(value) = store.data(service, KEY).await? else { return Ok(RoomConfig::default()) };
    let form = Form::parse(&parse_stored_xml(&value)?).ok();
    let config = form.and_then(|form| RoomConfig::default().with_form(&form).ok());
    config.ok_or_else(|| StoreError::Broken(format!("the room defaults of {service} are corrupt")))
}

/// Returns the store change that makes a submitted configuration form the defaults of a service.
///
/// # Errors
/// A field of the form is invalid.
pub fn put_room_defaults(form: &Form) -> Result<Change, StanzaError> {
    Ok(store_change(&RoomConfig::default().with_form(form)?))
}

fn store_change(config: &RoomConfig) -> Change {
    Change::DataPut { key: KEY.into(), value: config.to_form(FormKind::Submit).to_element().to_bytes("") }
}

/// Applies a form to the defaults of the context's service. `None` removes them.
pub(super) async fn change(context: &mut Context<'_>, form: Option<Form>) -> Result<(), StanzaError> {
    let Some(form) = form else {
        context.remove_entity().await?;
        return Ok(());
    };
    if !context.all_routers_support(ClusterFeature::RoomDefaults) {
        return Err(context.refusal(Condition::NotAcceptable, upgrade_pending()));
    }
    let current = read(context.store(), &context.account.jid).await?;
    let changed = current.with_form(&form).map_err(|it| it.explain(context))?;
    context.create_entity().await?;
    context.write(vec![store_change(&changed)]).await?;
    Ok(())
}
