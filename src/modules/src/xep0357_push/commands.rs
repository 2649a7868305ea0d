//! The administrators' commands for apps and their devices. No output contains a token.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Hooks, IqAnswer};
use vesta_engine::push::{Content, Health, Kind, Notification, Platform};
use vesta_management::Role::{UserManager, Viewer};
use vesta_management::coded::{Error, Result};
use vesta_management::list::Page;
use vesta_management::request::{self, Request, Respond};
use vesta_management::types::{Account, Done, OneAccount, OneDomain, Time};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element};

use super::app_server::AppServer;
use super::registration::Registration;
use super::stored;
use crate::entity::hash_name;

const DEVICE_ID_DIGITS: usize = 12;

pub(crate) fn declare(it: &mut Declarations) {
    let text = "Push apps. Lists the domain's apps, once for each provider.";
    it.define("push.apps", "GET /domains/{domain}/push-apps", Viewer, text, list_apps)
        .describe_group("List push apps, and manage users' devices");
    let text = "Push devices. Lists the devices that the account has registered for the domain's apps.";
    it.define("push.devices", "GET /users/{account}/push-devices", Viewer, text, list_devices);
    let text = "Remove push device. The device gets no notifications until it registers again.";
    it.define("push.remove-device", "DELETE /users/{account}/push-devices/{id}", UserManager, text, remove_device);
    let text = "Send test notification. Shows the provider's answer. A VoIP token gets a call.";
    it.define("push.test", "POST /users/{account}/push-devices/{id}/test", UserManager, text, send_test);
}

pub(super) fn register(hooks: &mut Hooks) {
    request::register_json::<RemoveDevice, _>(hooks, Arc::new(DeviceRemover));
}

/// Answers the commands' requests to the service.
pub(super) async fn answer(server: &AppServer, context: &mut Context<'_>, payload: &Element) -> IqAnswer {
    match payload.namespace() {
        ListApps::NAME => request::answer_json::<ListApps, _>(server, context, payload).await,
        SendTest::NAME => request::answer_json::<SendTest, _>(server, context, payload).await,
        _ => Err(Condition::ServiceUnavailable.into()),
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct App {
    app: String,
    /// `apns`, `apns-voip`, `fcm` or `webpush`.
    provider: String,
    /// Notifications that wait. In a cluster, this and the next three fields are from one router.
    queued: u64,
    /// Notifications that the provider has accepted since the router started.
    sent: u64,
    /// Notifications that were rejected, expired or dropped.
    failed: u64,
    /// Why the latest request failed, if it did.
    last_error: Option<String>,
    /// The `applicationServerKey` with which browsers subscribe.
    vapid_public_key: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct ListApps;

impl Request for ListApps {
    const NAME: &'static str = "urn:vesta:push:list-apps";
    type Response = Vec<App>;
}

async fn list_apps(call: CommandContext, OneDomain { domain }: OneDomain) -> Result<Page<App>> {
    call.require_host(domain.as_str())?;
    let apps = match call.services_of("push", domain.as_str())?.first() {
        Some(service) => call.send_json(service, ListApps).await?,
        None => Vec::new(),
    };
    Ok(apps.into_iter().collect())
}

#[async_trait]
impl Respond<ListApps, Error> for AppServer {
    async fn respond(&self, _: &mut Context<'_>, _: ListApps) -> Result<Vec<App>> {
        let rows = self.gateway.apps().into_iter().map(|app| {
            let Health { queued, sent, failed, last_error } = self.gateway.health(&app);
            let provider = app.platform.name().into();
            let vapid_public_key = app.vapid_public_key;
            App { app: app.name, provider, queued, sent, failed, last_error, vapid_public_key }
        });
        Ok(rows.collect())
    }
}

#[derive(Serialize, JsonSchema)]
struct Device {
    id: String,
    app: String,
    /// `apns`, `apns-voip`, `fcm` or `webpush`.
    provider: &'static str,
    /// The resource of the session that registered the device last.
    resource: String,
    /// Whether the client has enabled notifications.
    enabled: bool,
    /// When the device registered last.
    registered: Time,
}

/// The id by which commands name a device: the start of its token's hash. `None` for a third-party registration.
fn device_id(registration: &Registration) -> Option<String> {
    Some(registration.token_hash()?.chars().take(DEVICE_ID_DIGITS).collect())
}

async fn list_devices(call: CommandContext, OneAccount { account }: OneAccount) -> Result<Page<Device>> {
    call.require_account(&account).await?;
    let row = |registration: Registration| {
        let id = device_id(&registration)?;
        let native = registration.native?;
        Some(Device {
            id,
            provider: native.address.platform.name(),
            app: native.address.app,
            resource: registration.resource,
            enabled: native.is_enabled,
            registered: Time(native.registered_at.0),
        })
    };
    Ok(stored::read_valid(call.database(), &account).await?.into_iter().filter_map(row).collect())
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct OneDevice {
    /// The account, as user@domain.
    account: Account,
    /// The device's id, from `push devices`.
    id: String,
}

impl OneDevice {
    /// Checks that the account exists, and that the caller may manage it.
    async fn check(&self, call: &CommandContext) -> Result<()> {
        call.require_account(&self.account).await?;
        call.require_may_manage(&self.account).await
    }

    fn matches(&self, registration: &Registration) -> bool {
        device_id(registration).as_ref() == Some(&self.id)
    }

    fn not_found(&self) -> Error {
        let Self { account, id } = self;
        not_found!("push-device-not-found", "there is no push device {id:?} of {account}", id, account)
    }
}

#[derive(Serialize, Deserialize)]
struct RemoveDevice(OneDevice);

impl Request for RemoveDevice {
    const NAME: &'static str = "urn:vesta:push:remove-device";
    type Response = ();
}

async fn remove_device(call: CommandContext, device: OneDevice) -> Result<Done> {
    device.check(&call).await?;
    call.send_json(&device.account.clone(), RemoveDevice(device)).await?;
    done!("push-device-removed", "Removed the push device.")
}

struct DeviceRemover;

#[async_trait]
impl Respond<RemoveDevice, Error> for DeviceRemover {
    async fn respond(&self, context: &mut Context<'_>, RemoveDevice(device): RemoveDevice) -> Result<()> {
        let count = stored::remove(context, |it| device.matches(it)).await?;
        if count == 0 {
            return Err(device.not_found());
        }
        Ok(())
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct TestOutcome {
    /// The provider's answer, or why there was none.
    answer: String,
    /// Whether the provider accepted the notification.
    delivered: bool,
}

#[derive(Serialize, Deserialize)]
struct SendTest(OneDevice);

impl Request for SendTest {
    const NAME: &'static str = "urn:vesta:push:send-test";
    type Response = TestOutcome;
}

async fn send_test(call: CommandContext, device: OneDevice) -> Result<TestOutcome> {
    device.check(&call).await?;
    let host = device.account.domain();
    // The test waits for the provider at an address of its own, so that it delays no account's messages.
    let address = |service: BareJid| BareJid::parse(&format!("test-{}@{service}", hash_name(&device.id))).ok();
    let no_app =
        || failure!(Conflict, "push-app-missing", "{host} has no app in push.apps, or modules.push is disabled", host);
    let tester = call.services_of("push", host)?.pop().and_then(address).ok_or_else(no_app)?;
    call.send_json(&tester, SendTest(device)).await
}

#[async_trait]
impl Respond<SendTest, Error> for AppServer {
    async fn respond(&self, context: &mut Context<'_>, SendTest(device): SendTest) -> Result<TestOutcome> {
        let found =
            stored::read_valid(context.store(), &device.account).await?.into_iter().find(|it| device.matches(it));
        let Some(Registration { target, native: Some(native), .. }) = found else { return Err(device.not_found()) };
        let content = Content {
            kind: if native.address.platform == Platform::ApnsVoip { Kind::Call } else { Kind::Message },
            sender: Some(context.host.domain.clone()),
            conversation: Some(context.host.domain.clone()),
            body: Some("This is a test notification.".into()),
            id: Some(context.random_id()),
            ..Content::default()
        };
        let account = device.account.0;
        let node = target.node.unwrap_or_default();
        Ok(match self.gateway.send_now(Notification { account, node, device: native.address, content }).await {
            Ok(()) => TestOutcome { answer: "The provider accepted the notification.".into(), delivered: true },
            Err(answer) => TestOutcome { answer, delivered: false },
        })
    }
}
