//! `vesta bridge`: runs the bridges to one kind of network (IRC, MQTT or Matrix) in a process of their own.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use futures_util::future::try_join_all;
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;
use vesta_bridges::BridgeFuture;

use crate::command::common::reload::{Reloader, SettingsSource};
use crate::command::common::{Failure, build_runtime, output};
use crate::compose::Roles;
use crate::config::{ConfigError, LiveSettings, Settings, bridges};
use crate::{signals, telemetry};

/// The options of `vesta bridge`.
#[derive(Debug, Args)]
pub struct BridgeArguments {
    /// The network to bridge to.
    #[arg(value_parser = ["irc", "mqtt", "matrix"])]
    protocol: String,
    /// Configuration file, with the bridges' tables.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Print the registration file for the Matrix homeserver, and exit.
    #[arg(long)]
    registration: bool,
}

fn config_error(reason: String) -> ConfigError {
    ConfigError::Invalid { key: "bridges", reason }
}

impl BridgeArguments {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let mut source = SettingsSource::new(Some(self.config.clone()), &[]);
        let mut settings = source.load()?;
        if self.registration {
            return self.print_registration(&settings);
        }
        if let Some(local) = settings.bridges.components().find(|it| bridges::is_local(it)) {
            let reason =
                format!("set component.server and component.secret_file for {}, or run `vesta serve`", local.domain);
            return Err(config_error(reason).into());
        }
        let stop = CancellationToken::new();
        let bridges = settings.bridges.build_bridges(Some(&self.protocol), &stop).map_err(config_error)?;
        if bridges.is_empty() {
            let reason = format!("{} has no table [[bridges.{}]]", self.config.display(), self.protocol);
            return Err(config_error(reason).into());
        }
        build_runtime(settings.threads.max(1))?.block_on(serve(&settings, source, bridges, stop))
    }

    /// Prints the registration file of the only Matrix bridge.
    fn print_registration(&self, settings: &Settings) -> Result<(), Failure> {
        if self.protocol != "matrix" || settings.bridges.matrix.len() != 1 {
            return Err(Failure::Usage(
                "--registration needs the protocol matrix, and a file with one [[bridges.matrix]]".into(),
            ));
        }
        let registration = settings.bridges.matrix[0].registration_file().map_err(config_error)?;
        output::print_text(registration + "\n");
        Ok(())
    }
}

/// Runs the bridges and the metrics listener until a signal arrives or one of them fails.
async fn serve(
    settings: &Settings,
    source: SettingsSource,
    bridges: Vec<BridgeFuture>,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let telemetry = telemetry::start(settings, Roles::All)?;
    let _reloading = Reloader::new(source, None)?.start(&LiveSettings::new(settings.clone()), &telemetry);
    let mut registry = Registry::default();
    telemetry::register_process_metrics(&mut registry);
    telemetry::register_build_info(&mut registry, "bridge");
    vesta_bridges::register_metrics(&mut registry);
    let registry = Arc::new(registry);
    let telemetry = telemetry.with_metrics(registry.clone());
    let metrics = super::metrics_listener::serve(settings, registry);
    // The bridges run on a worker thread, so that their wake-ups do not cross threads.
    let mut running = tokio::task::JoinSet::new();
    running.spawn(try_join_all(bridges));
    let stop_on_signal = async {
        signals::wait_for_stop().await;
        stop.cancel();
        std::future::pending().await
    };
    let outcome = tokio::select! {
        outcome = stop_on_signal => outcome,
        outcome = metrics => outcome,
        Some(ended) = running.join_next() => {
            ended.unwrap_or_else(|panic| Err(panic.to_string())).map(drop).map_err(Failure::Unreachable)
        }
    };
    telemetry.end().await;
    outcome
}
