//! All apps of a process, and each host's view of them.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use vesta_engine::push::{App, Device, Health, Kind, Notification, Platform, PushGateway, SharedGateway};
use vesta_xmpp::BareJid;

use crate::channel::Channel;
use crate::config::Config;
use crate::feedback::{self, DeadTokenSink, QUEUED_REPORTS_MAX, Report};
use crate::providers;

/// The channels of a process. They outlive the engine, which is rebuilt when a setting changes.
pub struct Hub {
    channels: Vec<Arc<Channel>>,
    reports: Mutex<Option<mpsc::Receiver<Report>>>,
}

impl Hub {
    /// Checks the configuration, without reading a file or a secret.
    ///
    /// # Errors
    /// The invalid key and the remedy.
    pub fn new(config: &Config) -> Result<Self, String> {
        config.validate()?;
        let (sender, receiver) = mpsc::channel(QUEUED_REPORTS_MAX);
        let mut channels = Vec::new();
        for app in &config.apps {
            for provider in providers::of_app(app, config) {
                channels.push(Arc::new(Channel::new(config, app, provider, sender.clone())?));
            }
        }
        Ok(Self { channels, reports: Mutex::new(Some(receiver)) })
    }

    /// Reads and checks the keys of all apps. Opens no connection.
    ///
    /// # Errors
    /// The invalid key and the remedy.
    pub fn load_credentials(&self) -> Result<(), String> {
        self.channels.iter().try_for_each(|channel| channel.set_credentials(&channel.read_credentials()?))
    }

    /// The channels, each of which needs a task for [`Channel::run`].
    pub fn channels(&self) -> &[Arc<Channel>] {
        &self.channels
    }

    /// The gateway of a virtual host, if the host has an app.
    pub fn gateway(&self, host: &str) -> Option<SharedGateway> {
        let channels = Vec::from_iter(self.channels.iter().filter(|channel| channel.serves(host)).cloned());
        if channels.is_empty() {
            return None;
        }
        Some(SharedGateway(Arc::new(HostGateway { channels })))
    }

    /// Passes the providers' reports of dead tokens to `sink`. The first call runs as long as the channels exist.
    pub async fn report_dead_tokens(self: Arc<Self>, sink: impl DeadTokenSink) {
        let reports = self.reports.lock().take();
        if let Some(reports) = reports {
            feedback::forward(reports, &sink).await;
        }
    }

    /// Makes a last attempt for the queued notifications, for at most 5 seconds.
    pub async fn flush(&self) {
        join_all(self.channels.iter().map(|channel| channel.flush())).await;
    }
}

/// The channels that one virtual host's users may use.
struct HostGateway {
    channels: Vec<Arc<Channel>>,
}

impl HostGateway {
    fn channel(&self, app: &str, platform: Platform) -> Result<&Arc<Channel>, String> {
        let mut channels = self.channels.iter().filter(|channel| channel.app.name == app).peekable();
        if channels.peek().is_none() {
            return Err("This host has no app of that name.".into());
        }
        let channel = channels.find(|channel| channel.provider.platforms().contains(&platform));
        channel.ok_or_else(|| format!("The app {app} is not configured for {}.", platform.name()))
    }

    /// The channel for a notification. Refuses the kinds that would harm the device's registration: iOS ends an app
    /// that reports no call after a VoIP push, and browsers end a subscription whose pushes show nothing.
    fn route(&self, Notification { device, content, .. }: &Notification) -> Result<&Arc<Channel>, String> {
        match device.platform {
            Platform::ApnsVoip if content.kind != Kind::Call => Err("A VoIP token receives only calls.".into()),
            Platform::WebPush if !matches!(content.kind, Kind::Message | Kind::Call) => {
                Err("A browser receives only messages and calls.".into())
            }
            _ => self.channel(&device.app, device.platform),
        }
    }
}

impl fmt::Debug for HostGateway {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.apps()).finish()
    }
}

#[async_trait]
impl PushGateway for HostGateway {
    fn apps(&self) -> Vec<App> {
        self.channels.iter().flat_map(|channel| channel.apps()).collect()
    }

    fn health(&self, app: &App) -> Health {
        self.channel(&app.name, app.platform).map(|channel| channel.health()).unwrap_or_default()
    }

    async fn check_device(&self, device: Device) -> Result<Device, String> {
        self.channel(&device.app, device.platform)?.provider.check_device(device).await
    }

    fn send(&self, notification: Notification) {
        self.send_from_room(notification, String::new());
    }

    fn send_from_room(&self, notification: Notification, title: String) {
        match self.route(&notification) {
            Ok(channel) => channel.enqueue(notification, title),
            Err(reason) => tracing::debug!(account = %notification.account, reason, "skipped a push notification"),
        }
    }

    fn cancel(&self, account: &BareJid, is_obsolete: &dyn Fn(&Notification) -> bool) {
        self.channels.iter().for_each(|channel| channel.cancel(account, is_obsolete));
    }

    async fn send_now(&self, notification: Notification) -> Result<(), String> {
        self.route(&notification)?.send_now(notification).await
    }
}
