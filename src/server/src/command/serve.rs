//! Runs `vesta serve`, `vesta connection-manager` and `vesta session-router`, from loading the configuration to process exit.

use std::fs::{File, TryLockError};
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};

use tokio::signal::unix::Signal;
use tokio::task::JoinSet;

use super::{DEFAULT_DATA_DIRECTORY, Failure, RunArguments, build_runtime};
use crate::compose::{Node, Roles};
use crate::config::live::{count_reload, keys_that_need_a_restart};
use crate::config::record::{self, Record};
use crate::config::{LiveSettings, Settings, environment, load};
use crate::{signals, telemetry};

/// Runs a role until a signal ends it.
pub fn run(arguments: &RunArguments, roles: Roles) -> Result<(), Failure> {
    let settings = load(arguments.config.as_deref(), environment())?;
    let _lock = exclude_restores(&arguments.data)?;
    let runtime = build_runtime(settings.threads)?;
    let outcome = runtime.block_on(serve(settings, arguments, roles));
    // Abandon the tasks that are still running.
    runtime.shutdown_background();
    outcome?;
    signals::restart_if_requested().map_err(|reason| Failure::Io { what: "cannot restart".into(), reason })
}

/// Takes a shared lock on the data directory, if that exists and supports locks. `vesta restore` takes an exclusive one.
fn exclude_restores(data: &Path) -> Result<Option<File>, Failure> {
    let directory = File::open(data).ok();
    if let Some(Err(TryLockError::WouldBlock)) = directory.as_ref().map(File::try_lock_shared) {
        return Err(Failure::Unreachable(format!("a restore is writing to {}; wait until it ends", data.display())));
    }
    Ok(directory)
}

async fn serve(settings: Settings, arguments: &RunArguments, roles: Roles) -> Result<(), Failure> {
    let hangups =
        signals::sighup_stream().map_err(|reason| Failure::Io { what: "cannot handle SIGHUP".into(), reason })?;
    let mut telemetry = telemetry::start(&settings, roles)?;
    let live = LiveSettings::new(settings.clone());
    let mut reloading = JoinSet::new();
    reloading.spawn(telemetry.watch_settings(&live));
    let record_in = (roles != Roles::ConnectionManager).then(|| arguments.data.clone());
    reloading.spawn(reload_on_sighup(hangups, arguments.config.clone(), record_in, live.clone()));
    super::spool::remove_abandoned(&arguments.data);
    let is_first_start = !arguments.data.exists();
    tracing::info!(version = env!("CARGO_PKG_VERSION"), ?roles, data = %arguments.data.display(), "Vesta is starting");
    if let Ok(values) = crate::config::runtime::list_settings(&settings, &settings, &[], None) {
        crate::config::catalog::warn_of_bad_values(&values);
    }
    // Startup may block on other routers, so a stop signal must be able to interrupt it. The same future listens
    // afterwards, because a signal that arrives while none listens is lost.
    let mut stop_signal = std::pin::pin!(signals::wait_for_stop());
    let started = tokio::select! {
        started = Box::pin(Node::start(live, &arguments.data, roles)) => started.map(Some),
        () = &mut stop_signal => Ok(None),
    };
    let outcome = match started {
        Ok(Some(node)) => {
            telemetry = telemetry.with_metrics(node.registry());
            print_startup_info(&settings, arguments, roles, &node, is_first_start).await;
            run_until_stopped(node, stop_signal).await
        }
        Ok(None) => Ok(()),
        Err(error) => Err(error.into()),
    };
    if !matches!(outcome, Err(Failure::Interrupted)) {
        telemetry.end().await;
    }
    outcome
}

/// Reloads the configuration at each SIGHUP. An invalid configuration is ignored.
async fn reload_on_sighup(mut hangups: Signal, file: Option<PathBuf>, record_in: Option<PathBuf>, live: LiveSettings) {
    let running = live.get();
    while hangups.recv().await.is_some() {
        let loaded = load(file.as_deref(), environment());
        count_reload(loaded.is_ok());
        match loaded {
            Ok(settings) => {
                if let Some(data) = &record_in {
                    record::save(Record::after_reload(&running, &settings, data));
                }
                tracing::info!("received SIGHUP; reloading the configuration");
                let keys = keys_that_need_a_restart(&running, &settings);
                if !keys.is_empty() {
                    tracing::warn!(keys = keys.join(", "), "these changed keys take effect only after a restart");
                }
                live.replace(settings);
            }
            Err(error) => {
                tracing::error!(%error, "received SIGHUP, but the configuration is invalid; keeping the old one")
            }
        }
    }
}

async fn run_until_stopped(node: Node, stop_signal: impl Future<Output = ()>) -> Result<(), Failure> {
    let failed = node.self_shutdown_token();
    let outcome = tokio::select! {
        () = stop_signal => Ok(()),
        () = failed.cancelled() => if node.has_left_cluster() { Ok(()) } else { Err(Failure::Ended) },
    };
    tokio::select! {
        () = node.stop() => tracing::info!("Vesta has stopped"),
        () = signals::wait_for_stop() => {
            tracing::warn!("second signal; exiting immediately");
            return Err(Failure::Interrupted);
        }
    }
    outcome
}

/// Reports the addresses for clients. On the first start, also reports what was created and the next steps.
async fn print_startup_info(
    settings: &Settings,
    arguments: &RunArguments,
    roles: Roles,
    node: &Node,
    is_first_start: bool,
) {
    if let Some(manager) = node.manager() {
        let addresses = manager.addresses();
        tracing::info!(starttls = ?addresses.starttls, direct_tls = ?addresses.direct_tls, "clients can connect");
        if !addresses.http.is_empty() || !addresses.https.is_empty() {
            tracing::info!(http = ?addresses.http, https = ?addresses.https, "web clients can connect");
        }
    }
    if roles != Roles::All {
        return;
    }
    let mut text = if is_first_start { first_start_instructions(settings, arguments) } else { String::new() };
    text.extend(match is_stdout_logged() {
        true => node.console_hint_without_link(&format!("vesta ctl{}", data_option(&arguments.data))).await,
        false => node.console_hint().await,
    });
    text.extend(chat_page_hint(settings, arguments, node));
    let file_store_problem = node.manager().and_then(|manager| manager.control().file_store_problem());
    text.extend(file_store_problem.map(|problem| format!("The store for uploads is failing: {problem}\n")));
    // Standard output may be closed or full, so nothing waits for this thread.
    std::thread::spawn(move || std::io::stdout().write_all(text.as_bytes()));
}

/// Whether standard output may end up in a log. A container's runtime also logs a terminal, as with `tty: true`. The parent of a container's
/// main process is 0, or an init process.
fn is_stdout_logged() -> bool {
    !std::io::stdout().is_terminal() || std::os::unix::process::parent_id() <= 1
}

fn data_option(data: &Path) -> String {
    if data == Path::new(DEFAULT_DATA_DIRECTORY) { String::new() } else { format!(" --data {}", data.display()) }
}

/// The chat page's URL, and the command that installs it if that is still needed.
fn chat_page_hint(settings: &Settings, arguments: &RunArguments, node: &Node) -> Option<String> {
    let (chat, addresses) = (crate::compose::chat_page_config(settings, &arguments.data)?, node.manager()?.addresses());
    let http = addresses.http.first().map(|address| format!("http://localhost:{}", address.port()));
    let https =
        addresses.https.first().map(|address| format!("https://{}:{}", settings.hosts[0].domain, address.port()));
    let local = http.or(https)?;
    let url = settings.web.public_url.as_deref().unwrap_or(&local).trim_end_matches('/');
    Some(match vesta_connection_manager::web::is_chat_installed(&chat.directory) {
        true => format!("Chat in your browser at {url}/chat/\n"),
        false => format!("Chat in your browser at {url}/chat/ after you have run:\n    {}\n", chat.install_command),
    })
}

fn first_start_instructions(settings: &Settings, arguments: &RunArguments) -> String {
    let data = &arguments.data;
    let domain = &settings.hosts[0].domain;
    let option = data_option(data);
    let ca = vesta_connection_manager::local_ca_file(&data.join(crate::compose::CERTIFICATES_DIRECTORY), domain);
    let certificate = match ca.exists() {
        true => format!(
            " and a certificate for {domain}.\nClients can trust its CA, which is valid only for {domain}:\n    {}",
            ca.display()
        ),
        false => ".".to_owned(),
    };
    format!(
        "Made the data directory {} with a database{certificate}\n\
         Add a user in a second shell:\n    vesta ctl{option} user add romeo@{domain}\n\
         (from a checkout: cargo run --release -- ctl{option} user add romeo@{domain})\n",
        data.display()
    )
}
