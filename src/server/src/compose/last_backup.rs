//! Reports the time of the last backup as a metric. `vesta backup` is another process, and stores that time with the
//! data.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_storage::SqlStore;
use vesta_xmpp::payload::date_time::DateTime;

const READ_INTERVAL: Duration = Duration::from_secs(30);

static TIME: LazyLock<Gauge> = LazyLock::new(Gauge::default);

pub fn register_metrics(registry: &mut Registry) {
    let help = "When the last successful `vesta backup` began, or 0 if there was none";
    registry.register("vesta_backup_last_success_timestamp_seconds", help, TIME.clone());
}

/// Keeps the metric current. With SQLite, the time is in the file `record`, and otherwise in the database.
pub async fn watch(store: Arc<SqlStore>, record: Option<PathBuf>) {
    loop {
        match read_time(&store, record.as_deref()).await {
            Ok(time) => {
                let unix_ms = time.unwrap_or_default().0;
                TIME.set(unix_ms / 1_000);
            }
            Err(error) => tracing::debug!(%error, "cannot read the time of the last backup"),
        }
        tokio::time::sleep(READ_INTERVAL).await;
    }
}

async fn read_time(store: &SqlStore, record: Option<&Path>) -> io::Result<Option<DateTime>> {
    let Some(record) = record else {
        let time = store.last_backup().await.map_err(io::Error::other)?;
        return Ok(time.map(|at| DateTime::from_unix_ms(at.0)));
    };
    match tokio::fs::read_to_string(record).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => Ok(DateTime::parse(text?.trim())),
    }
}
