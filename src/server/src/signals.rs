//! Signals: SIGTERM and SIGINT stop the process, and SIGHUP reloads its configuration.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Returns at the next SIGTERM or SIGINT.
pub async fn wait_for_stop() {
    let (Ok(mut terminate), Ok(mut interrupt)) = (signal(SignalKind::terminate()), signal(SignalKind::interrupt()))
    else {
        tracing::error!("cannot install signal handlers; a signal will end the process without a graceful shutdown");
        return std::future::pending().await;
    };
    tokio::select! {
        _ = terminate.recv() => tracing::info!("received SIGTERM; shutting down"),
        _ = interrupt.recv() => tracing::info!("received SIGINT; shutting down"),
    }
    IS_STOPPING.store(true, Ordering::Relaxed);
}

/// The stream of SIGHUP signals. From this call on, SIGHUP no longer ends the process.
pub fn sighup_stream() -> std::io::Result<Signal> {
    signal(SignalKind::hangup())
}

static IS_STOPPING: AtomicBool = AtomicBool::new(false);
static RESTART_REQUESTED: AtomicBool = AtomicBool::new(false);

/// Shuts this process down by sending it SIGTERM, at an administrator's request.
pub fn stop_self(then_restart: bool) {
    RESTART_REQUESTED.store(then_restart, Ordering::Relaxed);
    if let Err(error) = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM) {
        tracing::error!(%error, "cannot signal this process; stop it by other means");
    }
}

/// Restarts this process, unless a signal is already shutting it down.
pub fn restart_unless_stopping() {
    if !IS_STOPPING.load(Ordering::Relaxed) {
        stop_self(true);
    }
}

/// Re-executes the process if a restart was requested.
pub fn restart_if_requested() -> std::io::Result<()> {
    use std::os::unix::process::CommandExt;
    let mut arguments = std::env::args_os();
    match arguments.next() {
        Some(program) if RESTART_REQUESTED.load(Ordering::Relaxed) => {
            Err(std::process::Command::new(program).args(arguments).exec())
        }
        _ => Ok(()),
    }
}
