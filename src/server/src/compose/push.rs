//! Connects native push to the configuration and to the router.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use vesta_engine::push::DeadToken;
use vesta_push::{Channel, DeadTokenSink, Hub};
use vesta_router::administration::RouterAdministration;
use vesta_wire::administration::{AccountAction, AccountCommand, Administration, AdministrationError};
use vesta_xmpp::BareJid;

use super::Roles;
use super::router::RunningRouter;
use crate::config::{ConfigError, LiveSettings, Settings};

/// The push queues of a process. They are created with its first engine, and later engines share them.
#[derive(Clone, Default)]
pub struct NativePush(Arc<OnceLock<Arc<Hub>>>);

impl NativePush {
    /// The hub with the queues. The first call creates it.
    pub fn hub(&self, settings: &Settings, roles: Roles) -> Result<&Hub, ConfigError> {
        if let Some(hub) = self.0.get() {
            return Ok(hub);
        }
        let hub = load(settings, roles)?;
        Ok(self.0.get_or_init(|| Arc::new(hub)))
    }

    /// Starts the apps' tasks, which end with the router.
    pub fn start(&self, running: &RunningRouter, live: &LiveSettings) {
        let Some(hub) = self.0.get().filter(|hub| !hub.channels().is_empty()) else { return };
        running.router.spawn(hub.clone().report_dead_tokens(AccountSink(running.administration.clone())));
        for channel in hub.channels() {
            running.router.spawn(channel.clone().run());
            running.router.spawn(watch_credentials(channel.clone(), live.clone()));
        }
    }

    pub async fn flush(&self) {
        if let Some(hub) = self.0.get() {
            hub.flush().await;
        }
    }
}

/// Checks the apps and reads their keys. A connection manager needs only their names.
pub(crate) fn load(settings: &Settings, roles: Roles) -> Result<Hub, ConfigError> {
    let hub = Hub::new(&settings.push).map_err(invalid)?;
    if roles != Roles::ConnectionManager {
        hub.load_credentials().map_err(invalid)?;
    }
    Ok(hub)
}

/// Gives a channel its new credentials when they change.
async fn watch_credentials(channel: Arc<Channel>, live: LiveSettings) {
    let Some(current) = channel.credentials() else { return };
    let read = |_: &Settings| channel.read_credentials().map_err(invalid);
    live.watch_changes("push credentials", current, read, |new| channel.set_credentials(new)).await;
}

fn invalid(reason: String) -> ConfigError {
    ConfigError::Invalid { key: "push", reason }
}

/// Reports a device token that its provider has rejected to the token's account, as an IQ.
struct AccountSink(Arc<RouterAdministration>);

#[async_trait]
impl DeadTokenSink for AccountSink {
    async fn report(&self, account: &BareJid, token: &DeadToken) -> Result<(), String> {
        let action = AccountAction::SendIq { is_set: true, payload: token.to_element() };
        match self.0.run_account_command(AccountCommand { account: account.clone(), action }).await {
            Ok(_) | Err(AdministrationError::NotFound(_)) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }
}
