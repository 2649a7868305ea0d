//! Registers and removes the devices of the built-in app server, which sends notifications to APNs, FCM and Web Push.
//! All of this runs in the context of the device's account.
//!
//! A device is stored inside a push registration, so it ends with that registration, and needs no export or erasure of
//! its own.
//!
//! A *token* is the provider's address for a device, and an account that has registered it is its *holder*. A new
//! holder takes the token over from the earlier ones, unless `share_tokens` is on. To find them, each holder stores an
//! empty value whose key has the token's hash.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, IqAnswer, IqHandler, IqRequest, Signal};
use vesta_engine::push::{DeadToken, Device, Platform, PushGateway};
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Jid, StanzaError};

use super::history::Histories;
use super::registration::{NativeDevice, Registration};
use super::{Config, stored};
use crate::entity::{parse_boolean, service_address};

/// The signal that tells a token's earlier holder to remove the token. It is relayed by the address
/// `TOKEN-HASH@push.DOMAIN`, because either account may have blocked the other. Its topic is the earlier holder.
pub(super) const TAKEOVER_SIGNAL: &str = "push-takeover";
/// The most earlier holders that one registration evicts. There are several only if `share_tokens` was on.
const HOLDERS_PER_TAKEOVER_MAX: u32 = 32;
/// The most other tabs that a browser's registration records.
const OTHER_RESOURCES_MAX: usize = 8;

/// The names of the token's field. `device_id` is MongooseIM's.
pub(super) const TOKEN_FIELDS: &[&str] = &["token", "endpoint", "device_id"];
pub(super) const INSTALLATION_FIELDS: &[&str] = &["device-id", "android-id"];

/// A host's built-in app server, `push.DOMAIN`.
pub(super) struct AppServer {
    pub(super) address: BareJid,
    pub(super) gateway: Arc<dyn PushGateway>,
    registrations_max: usize,
    share_tokens: bool,
}

/// The first value of these fields that is not blank.
pub(super) fn field<'a>(form: &'a Form, names: &[&str]) -> Option<&'a str> {
    names.iter().filter_map(|name| form.value(name)).map(str::trim).find(|value| !value.is_empty())
}

pub(super) fn bad_request(text: impl Into<String>) -> StanzaError {
    StanzaError::new(Condition::BadRequest).with_text(text)
}

impl AppServer {
    /// `None` if the host has no app.
    pub(super) fn new(config: &Config, host: &str) -> Option<Self> {
        let gateway = config.gateway.clone()?.0;
        let Some(address) = service_address(None, &config.subdomain, host) else {
            tracing::error!(
                host,
                "devices cannot register because modules.push.subdomain does not form a valid domain; correct it"
            );
            return None;
        };
        Some(Self { address, gateway, registrations_max: config.registrations_max, share_tokens: config.share_tokens })
    }

    pub(super) fn app_names(&self, platform: Platform) -> Vec<String> {
        self.gateway.apps().into_iter().filter(|app| app.platform == platform).map(|app| app.name).collect()
    }

    /// Handles `<enable/>`, whose options either describe a device or carry the secret of a registered one.
    pub(super) async fn enable(
        &self,
        context: &mut Context<'_>,
        requested: Registration,
        options: Option<&Element>,
    ) -> Result<(), StanzaError> {
        if !requested.target.service.is_domain() {
            return Err(bad_request(format!("The app server's address is {}.", self.address)));
        }
        let form = options.map(Form::parse).transpose()?.unwrap_or_else(|| Form::new(FormKind::Submit));
        let service = field(&form, &["service"]);
        let describes_device = service.is_some() || field(&form, TOKEN_FIELDS).is_some();
        let mut native = if describes_device {
            let unknown = || bad_request("The field service must be apns, apns-voip, fcm or webpush.");
            self.read_device(context, service.and_then(Platform::from_name).ok_or_else(unknown)?, &form).await?
        } else {
            registered_device(context, &requested, field(&form, &["secret"])).await?
        };
        native.is_enabled = true;
        self.save_device(context, Registration { native: Some(native), ..requested }).await?;
        Ok(())
    }

    /// Reads and checks the device in a form.
    pub(super) async fn read_device(
        &self,
        context: &mut Context<'_>,
        platform: Platform,
        form: &Form,
    ) -> Result<Box<NativeDevice>, StanzaError> {
        if context.is_guest(&context.account.jid) {
            return Err(StanzaError::new(Condition::Forbidden).with_text("Guests cannot register devices."));
        }
        let is_browser = platform == Platform::WebPush;
        let missing = |name: &str| bad_request(format!("The field {name} is required."));
        let key = |name| if is_browser { field(form, &[name]).ok_or_else(|| missing(name)) } else { Ok("") };
        let token = field(form, TOKEN_FIELDS).ok_or_else(|| missing(if is_browser { "endpoint" } else { "token" }))?;
        let app = self.select_app(platform, field(form, &["app"]))?;
        let mut address =
            Device { app, platform, token: token.into(), p256dh: key("p256dh")?.into(), auth: key("auth")?.into() };
        let is_silent = read_silent_field(form, platform)?;
        // Clients register at every login, and the gateway's check may wait for DNS. So only a new device is checked.
        let is_known = stored::load_valid(context)
            .await?
            .iter()
            .filter_map(|it| it.native.as_ref())
            .any(|native| native.address == address);
        if !is_known {
            let refusal = |reason| StanzaError::new(Condition::NotAcceptable).with_text(reason);
            address = self.gateway.check_device(address).await.map_err(refusal)?;
        }
        Ok(Box::new(NativeDevice {
            address,
            installation: field(form, INSTALLATION_FIELDS).map(str::to_owned),
            secret: None,
            is_enabled: false,
            is_silent,
            registered_at: context.now(),
            other_resources: Vec::new(),
        }))
    }

    /// The name of a device's app. The client may omit it if the platform has only one app.
    fn select_app(&self, platform: Platform, requested: Option<&str>) -> Result<String, StanzaError> {
        match (requested, self.app_names(platform).as_slice()) {
            (_, []) => Err(bad_request(format!("No app on this server uses {}.", platform.name()))),
            (None, [only]) => Ok(only.clone()),
            (Some(name), names) if names.iter().any(|it| it == name) => Ok(name.to_owned()),
            (_, names) => Err(bad_request(format!("The field app must be one of: {}.", names.join(", ")))),
        }
    }

    /// Saves a native registration in place of those with the same token or installation, and returns it with its node.
    pub(super) async fn save_device(
        &self,
        context: &mut Context<'_>,
        mut new: Registration,
    ) -> Result<Registration, StanzaError> {
        let all = stored::load_valid(context).await?;
        let token_hash = new.token_hash();
        let (replaced, kept): (Vec<_>, Vec<_>) = all.iter().cloned().partition(|it| {
            it.platform() == new.platform()
                && (it.token() == new.token() || it.is_same_installation(&new) == Some(true))
        });
        if let Some(earlier) = replaced.last() {
            inherit(context, &mut new, earlier);
        }
        if new.target.node.is_none() {
            new.target.node = Some(new_node(context, &new, &kept));
        }
        let holders = self.holders_to_evict(context, token_hash.as_deref()).await?;
        let relay = [Jid::from_parts(token_hash.as_deref(), self.address.domain(), None)
            .map_err(|_| Condition::InternalServerError)?];
        let is_already_newest = all.last() == Some(&new);
        if !is_already_newest {
            stored::save_with(context, kept, new.clone(), self.registrations_max).await?;
        }
        for holder in &holders {
            context.signal(TAKEOVER_SIGNAL, holder.as_str(), Default::default(), &relay);
        }
        let mut histories = Histories::take(context.account, &all);
        histories.of(&new.target).device_returned();
        histories.put_back(context.account);
        context.count_event("push", "registered", usize::from(replaced.is_empty()));
        Ok(new)
    }

    /// The other accounts that hold a token, and must give it up. There are none if accounts may share tokens.
    async fn holders_to_evict(
        &self,
        context: &Context<'_>,
        token_hash: Option<&str>,
    ) -> Result<Vec<BareJid>, StanzaError> {
        let Some(token_hash) = token_hash else { return Ok(Vec::new()) };
        if self.share_tokens {
            return Ok(Vec::new());
        }
        let key = stored::token_key(token_hash);
        let after = None;
        let values =
            context.store().data_by_account(&context.host.domain, &key, after, HOLDERS_PER_TAKEOVER_MAX).await?;
        Ok(values.into_iter().map(|(holder, _)| holder).filter(|holder| *holder != context.account.jid).collect())
    }
}

/// Whether the form asks for notifications without an alert. The default is no.
fn read_silent_field(form: &Form, platform: Platform) -> Result<bool, StanzaError> {
    let Some(value) = field(form, &["silent"]) else { return Ok(false) };
    let is_silent = parse_boolean(value).ok_or_else(|| bad_request("The field silent must be true or false."))?;
    if is_silent && platform == Platform::WebPush {
        return Err(bad_request("Web Push has no silent notifications."));
    }
    Ok(is_silent)
}

/// The device that the account has registered earlier under the requested node.
async fn registered_device(
    context: &mut Context<'_>,
    requested: &Registration,
    secret: Option<&str>,
) -> Result<Box<NativeDevice>, StanzaError> {
    let all = stored::load_valid(context).await?;
    let Some(native) = all.iter().find(|it| it.target == requested.target).and_then(|it| it.native.clone()) else {
        let text = "This account has no device with that node. Register the device first.";
        return Err(StanzaError::new(Condition::ItemNotFound).with_text(text));
    };
    // The account's own session needs no secret, but a wrong one shows that the client's state is outdated.
    if secret.is_some() && secret != native.secret.as_deref() {
        return Err(StanzaError::new(Condition::Forbidden).with_text("The secret is wrong. Register the device again."));
    }
    Ok(native)
}

/// Keeps the node, the secret, the state and the open sessions of a device that registers again.
fn inherit(context: &Context<'_>, new: &mut Registration, earlier: &Registration) {
    let (Some(native), Some(before)) = (&mut new.native, &earlier.native) else { return };
    new.target.node = new.target.node.take().or_else(|| earlier.target.node.clone());
    native.secret = before.secret.clone().or(native.secret.take());
    native.is_enabled |= before.is_enabled;
    // A phone's earlier session is a dead connection that has not timed out yet. It must not suppress notifications.
    if native.address.platform != Platform::WebPush {
        return;
    }
    let sessions = context.sessions();
    let is_open =
        |resource: &&String| **resource != new.resource && sessions.iter().any(|it| it.jid.resource() == *resource);
    let resources = std::iter::once(&earlier.resource).chain(&before.other_resources);
    native.other_resources = resources.filter(is_open).take(OTHER_RESOURCES_MAX).cloned().collect();
}

/// A new device's node. If possible it is the hash by which Conversations recognizes the account in a notification.
fn new_node(context: &Context<'_>, new: &Registration, others: &[Registration]) -> String {
    let installation = new.native.as_ref().and_then(|native| native.installation.as_ref());
    installation
        .map(|id| hex::encode(Hash::Sha1.compute_digest(format!("{}\0{id}", context.account.jid).as_bytes())))
        .filter(|node| others.iter().all(|it| it.target.node.as_ref() != Some(node)))
        .unwrap_or_else(|| context.random_id())
}

/// Handles [`TAKEOVER_SIGNAL`].
#[async_trait]
impl Hook<Signal> for AppServer {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        let is_relay = context.account.jid.domain() == self.address.domain();
        if is_relay {
            let earlier_holder = Jid::parse(&signal.topic).ok();
            context.signal(TAKEOVER_SIGNAL, "", Default::default(), earlier_holder.as_slice());
            return Flow::Continue;
        }
        // This account is the earlier holder. The local part of the relay's address is the token's hash.
        let Some(hash) = signal.from.local() else { return Flow::Continue };
        let is_from_relay = signal.from.domain() == self.address.domain();
        if !is_from_relay {
            return Flow::Continue;
        }
        let outcome = stored::remove(context, |it| it.token_hash().as_deref() == Some(hash)).await;
        if let Err(error) = outcome {
            tracing::warn!(account = %context.account.jid, %error, "cannot remove a device that another account has registered; check the database");
        }
        Flow::Continue
    }
}

/// Handles the gateway's report of a [`DeadToken`].
#[async_trait]
impl IqHandler for AppServer {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let DeadToken { node, token, since } =
            DeadToken::from_element(&request.payload()?).ok_or(Condition::BadRequest)?;
        // A device that has registered again since the token was found dead stays.
        let is_dead = |registration: &Registration| {
            let Some(native) = &registration.native else { return false };
            registration.target.node.as_ref() == Some(&node)
                && native.address.token == token
                && native.registered_at <= since
        };
        let count = stored::remove(context, is_dead).await?;
        context.count_event("push", "unregistered", count);
        Ok(None)
    }
}
