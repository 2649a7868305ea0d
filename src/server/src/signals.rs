//! Signals: SIGTERM and SIGINT stop the process, and SIGHUP reloads its configuration.

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Returns at the next SIGTERM or SIGINT.
pub async fn stop() {
    let (Ok(mut terminate), Ok(mut interrupt)) = (signal(SignalKind::terminate()), signal(SignalKind::interrupt()))
    else {
        tracing::error!("cannot install signal handlers; a signal will end the process without a graceful shutdown");
        return std::future::pending().await;
    };
    tokio::select! {
        _ = terminate.recv() => tracing::info!("received SIGTERM; shutting down"),
        _ = interrupt.recv() => tracing::info!("received SIGINT; shutting down"),
    }
}

/// The stream of SIGHUP signals. From this call on, SIGHUP no longer ends the process.
pub fn hangups() -> std::io::Result<Signal> {
    signal(SignalKind::hangup())
}
