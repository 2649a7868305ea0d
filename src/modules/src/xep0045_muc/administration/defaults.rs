//! The admin commands for the configuration with which a service's new rooms start.

use schemars::JsonSchema;
use serde::Deserialize;
use vesta_management::Role::{Operator, Viewer};
use vesta_management::coded::{ErrorKind, Result};
use vesta_management::types::{Domain, Done};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::data_form::{Form, FormKind};

use super::super::defaults::{self, upgrade_pending};
use super::configuration::Configuration;
use super::service_named;
use crate::xep0045_muc::requests::SetDefaults;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Room defaults. Shows the configuration with which a service's new rooms start.";
    it.define("room.defaults", "GET /domains/{domain}/room-services/{name}/defaults", Viewer, text, show);
    let text = "Edit room defaults. Existing rooms do not change. Omitted fields keep their values.";
    it.define("room.set-defaults", "PATCH /domains/{domain}/room-services/{name}/defaults", Operator, text, set);
}

#[derive(Deserialize, JsonSchema)]
struct OneService {
    /// The domain that has the service.
    domain: Domain,
    /// The service's subdomain, such as "rooms".
    name: String,
}

async fn show(call: CommandContext, OneService { domain, name }: OneService) -> Result<Configuration> {
    let config = defaults::read(call.database(), &service_named(&call, domain.as_str(), &name)?).await?;
    Ok(Configuration::read(&config.to_form(FormKind::Submit)))
}

#[derive(Deserialize, JsonSchema)]
struct NewDefaults {
    #[serde(flatten)]
    service: OneService,
    #[serde(flatten)]
    configuration: Configuration,
}

async fn set(call: CommandContext, NewDefaults { service, mut configuration }: NewDefaults) -> Result<Done> {
    let service = service_named(&call, service.domain.as_str(), &service.name)?;
    let is_archived = defaults::read(call.database(), &service).await?.is_archived;
    configuration.keep_archiving(Some(is_archived));
    let form = configuration.fields().into_iter().fold(Form::new(FormKind::Submit), Form::with);
    send(&call, &service, Some(form)).await?;
    done!("room-defaults-saved", "Saved the defaults of {service}.", service)
}

/// Deletes the defaults of a service that is about to be removed.
pub async fn remove_defaults(call: &CommandContext, service: &BareJid) -> Result<()> {
    if call.database().account_exists(service).await? {
        send(call, service, None).await?;
    }
    Ok(())
}

/// Asks the service to apply `form` to its defaults. `None` deletes the defaults.
async fn send(call: &CommandContext, service: &BareJid, form: Option<Form>) -> Result<()> {
    match call.request(service, SetDefaults { form }).await {
        // An older router answers with its list of rooms.
        Err(error) if error.code() == "response-unreadable" => Err(ErrorKind::Invalid.because(upgrade_pending())),
        outcome => outcome.map(drop),
    }
}
