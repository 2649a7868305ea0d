//! XEP-0494: Client Access Management (version 0.1.0).
//!
//! Users list the clients that have logged in with SASL2, and revoke them. A revoked client that still knows the
//! password can log in again.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::login::{Device, SessionLogin};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "login", section: "login", rank: 21 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 494,
    title: "Client Access Management",
    version: "0.1.0",
    status: Status::Partial,
    since: "0.1.1",
    note: "missing: clients that log in without SASL2. Deviation: revoking a client that knows the password succeeds, instead of asking for a new password",
};

/// The client access management module.
pub struct ClientAccess;

impl Module for ClientAccess {
    fn name(&self) -> &'static str {
        "client_access"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature(ns::CLIENT_ACCESS);
        hooks.iq_get(ns::CLIENT_ACCESS, "list", Scope::OwnAccount, self.clone());
        hooks.iq_set(ns::CLIENT_ACCESS, "revoke", Scope::OwnAccount, self);
    }
}

/// Describes a device as a `<client/>` of the list.
fn client_element(context: &Context<'_>, device: &Device) -> Element {
    let element = |name| Element::new(ns::CLIENT_ACCESS, name);
    let times = [("first-seen", device.first_seen), ("last-seen", device.last_seen)];
    let login_method = if matches!(device.provider.as_str(), "oidc" | "jwt") { "grant" } else { "password" };
    let mut auth = element("auth").with_child(element(login_method));
    if device.has_token(context.now()) {
        auth = auth.with_child(element("fast"));
    }
    let is_connected = context.sessions().iter().any(|session| SessionLogin::from_session(session).device == device.id);
    element("client")
        .with("id", &device.id)
        .with("type", "session")
        .with("connected", is_connected.to_string())
        .with_children(times.map(|(name, time)| element(name).with_text(DateTime::from_unix_ms(time.0).to_string())))
        .with_child(auth)
        .with_child(element("permission").with("status", "unrestricted"))
        .with_child(element("user-agent").with_children([
            element("software").with_text(&device.software),
            element("device").with_text(&device.name),
        ]))
}

#[async_trait]
impl IqHandler for ClientAccess {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        if !request.is_set() {
            let devices = context.devices().await?;
            return Ok(Some(
                Element::new(ns::CLIENT_ACCESS, "clients")
                    .with_children(devices.iter().map(|it| client_element(context, it))),
            ));
        }
        let payload = request.payload()?;
        let id = payload.attribute("id").ok_or(Condition::BadRequest)?;
        let was_known = context.revoke_device(id).await?;
        if was_known { Ok(None) } else { Err(Condition::ItemNotFound.into()) }
    }
}
