//! The former names of released methods, kept as deprecated aliases. Other items' aliases stand in the modules that
//! export them.

#![allow(clippy::missing_errors_doc)]

use std::fmt::Display;

use tokio_util::sync::CancellationToken;

use crate::command::Command;
use crate::compose::Node;
use crate::config::authentication::Authentication;
use crate::config::settings::Host;
use crate::config::{ConfigError, LiveSettings, Settings};
use crate::telemetry::Telemetry;

impl Command {
    /// The former name of [`Self::clap_definition`].
    #[deprecated(note = "renamed to `clap_definition`")]
    pub fn interface() -> clap::Command {
        Self::clap_definition()
    }
}

impl Node {
    /// The former name of [`Self::self_shutdown_token`].
    #[deprecated(note = "renamed to `self_shutdown_token`")]
    pub fn failed(&self) -> CancellationToken {
        self.self_shutdown_token()
    }

    /// The former name of [`Self::has_left_cluster`].
    #[deprecated(note = "renamed to `has_left_cluster`")]
    pub fn has_left(&self) -> bool {
        self.has_left_cluster()
    }
}

impl Authentication {
    /// The former name of [`Self::for_host`].
    #[deprecated(note = "renamed to `for_host`")]
    pub fn of(settings: &Settings, host: &Host) -> Result<Self, ConfigError> {
        Self::for_host(settings, host)
    }
}

impl LiveSettings {
    /// The former name of [`Self::watch_changes`].
    #[deprecated(note = "renamed to `watch_changes`")]
    pub async fn follow<T: PartialEq, E: Display>(
        self,
        description: &'static str,
        current: T,
        read: impl Fn(&Settings) -> Result<T, ConfigError>,
        apply: impl Fn(&T) -> Result<(), E>,
    ) {
        self.watch_changes::<T, E>(description, current, read, apply).await
    }
}

impl Telemetry {
    /// The former name of [`Self::watch_settings`].
    #[deprecated(note = "renamed to `watch_settings`")]
    pub fn follow(&self, live: &LiveSettings) -> impl Future<Output = ()> + use<> {
        self.watch_settings(live)
    }
}
