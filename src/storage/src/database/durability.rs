//! Checks how durable the database's commits are. A database can be configured so that it may lose acknowledged
//! commits, which weakens the guarantee that acknowledged messages are durable (P1).

use vesta_engine::StoreError;
use vesta_notice::{Notice, notice};

use crate::database::{Database, Profile};

/// Describes which database failures acknowledged writes survive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Durability {
    /// Data survives a crash or power loss of the database's machine.
    pub crash: bool,
    /// Data survives the loss of the database's machine, through failover to a synchronous standby.
    pub failover: bool,
    /// A one-sentence summary for the log, the console and the documentation.
    pub note: Notice,
}

/// Queries the database's durability settings. Call this periodically, because the settings can change at run time.
pub(crate) async fn query_durability(database: &Database) -> Result<Durability, StoreError> {
    match database {
        Database::Sqlite { .. } => Ok(Durability {
            crash: true,
            failover: false,
            note: notice!(
                "durability-sqlite",
                "SQLite writes each commit to the disk before it is acknowledged; there is no second copy"
            ),
        }),
        Database::Postgres { .. } => {
            let mut nodes = vec![assess_durability(&read_settings(database).await?)];
            if database.check_distribution().await? {
                nodes.extend(assess_workers(database).await?);
            }
            // The least durable node sorts first.
            nodes.sort_by_key(|node| (node.crash, node.failover));
            Ok(nodes.remove(0))
        }
    }
}

/// The durability of each Citus worker that answers. Messages are only as durable as the weakest node.
async fn assess_workers(database: &Database) -> Result<Vec<Durability>, StoreError> {
    const SHORT_WAIT: Profile = Profile { settings: &[("citus.node_connection_timeout", "2000")], ..Profile::DEFAULT };
    let sql = "SELECT nodename || ':' || nodeport AS address, result FROM run_command_on_workers($$SELECT json_build_array( \
               current_setting('synchronous_commit'), current_setting('fsync'), current_setting('full_page_writes'), \
               current_setting('data_sync_retry'), current_setting('synchronous_standby_names'))$$) WHERE success";
    let mut workers = Vec::new();
    for row in database.fetch_rows_with(&SHORT_WAIT, sql, &[]).await? {
        let [synchronous_commit, fsync, full_page_writes, data_sync_retry, synchronous_standby_names]: [String; 5] =
            serde_json::from_str(&row.get::<String>("result")?)
                .map_err(|error| StoreError::Broken(error.to_string()))?;
        let settings = Settings {
            synchronous_commit,
            fsync,
            full_page_writes,
            data_sync_retry,
            synchronous_standby_names,
            is_neon: false,
        };
        let mut durability = assess_durability(&settings);
        durability.note = format!("on the Citus worker {}, {}", row.get::<String>("address")?, durability.note).into();
        workers.push(durability);
    }
    Ok(workers)
}

/// The PostgreSQL settings that affect durability, as they apply to our sessions.
#[derive(Debug, Default)]
struct Settings {
    synchronous_commit: String,
    fsync: String,
    full_page_writes: String,
    data_sync_retry: String,
    synchronous_standby_names: String,
    is_neon: bool,
}

async fn read_settings(database: &Database) -> Result<Settings, StoreError> {
    let sql = "SELECT name, setting FROM pg_catalog.pg_settings WHERE name IN \
               ('synchronous_commit', 'fsync', 'full_page_writes', 'data_sync_retry', 'synchronous_standby_names') \
               UNION ALL SELECT 'neon', concat(current_setting('neon.tenant_id', true), current_setting('neon.timeline_id', true))";
    let mut settings = Settings::default();
    for row in database.fetch_rows(sql, &[]).await? {
        let value: String = row.get("setting")?;
        match row.get::<String>("name")?.as_str() {
            "synchronous_commit" => settings.synchronous_commit = value,
            "fsync" => settings.fsync = value,
            "full_page_writes" => settings.full_page_writes = value,
            "data_sync_retry" => settings.data_sync_retry = value,
            "neon" => settings.is_neon = !value.is_empty(),
            _ => settings.synchronous_standby_names = value,
        }
    }
    Ok(settings)
}

/// Describes each setting with which a crash can lose acknowledged writes.
fn crash_risks(settings: &Settings) -> Vec<&'static str> {
    let mut risks = Vec::new();
    if settings.synchronous_commit == "off" {
        risks.push("synchronous_commit is off: a crash loses the most recently acknowledged writes");
    }
    if settings.fsync != "on" {
        risks.push("fsync is off: a crash of the machine may lose or damage everything");
    }
    if settings.full_page_writes != "on" {
        risks.push("full_page_writes is off: a power cut may damage tables");
    }
    if settings.data_sync_retry == "on" {
        risks.push("data_sync_retry is on: failed disk writes may be lost silently");
    }
    risks
}

/// Decides which failures the commits of a PostgreSQL server with these settings survive.
fn assess_durability(settings: &Settings) -> Durability {
    let waits_for_standby = matches!(settings.synchronous_commit.as_str(), "on" | "remote_apply" | "remote_write");
    // Neon's local disk is only a cache. A commit waits for a quorum of safekeepers, which appear as a standby.
    if waits_for_standby && (settings.is_neon || settings.synchronous_standby_names == "walproposer") {
        let note =
            notice!("durability-neon", "Neon has each commit at a quorum of its safekeepers before it is acknowledged");
        return Durability { crash: true, failover: true, note };
    }
    let risks = crash_risks(settings);
    let crash = risks.is_empty();
    let failover = crash && waits_for_standby && !settings.synchronous_standby_names.is_empty();
    let note = match (crash, failover) {
        (false, _) => risks.join("; ").into(),
        (true, true) => {
            notice!(
                "durability-standby",
                "PostgreSQL has each commit on disk and at a synchronous standby before it is acknowledged"
            )
        }
        (true, false) => {
            notice!(
                "durability-no-standby",
                "PostgreSQL writes each commit to the disk before it is acknowledged; no synchronous standby is \
             set, so a failover may lose the most recent writes"
            )
        }
    };
    Durability { crash, failover, note }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(synchronous_commit: &str, fsync: &str, full_page_writes: &str, standby: &str) -> Settings {
        Settings {
            synchronous_commit: synchronous_commit.into(),
            fsync: fsync.into(),
            full_page_writes: full_page_writes.into(),
            data_sync_retry: "off".into(),
            synchronous_standby_names: standby.into(),
            is_neon: false,
        }
    }

    fn survives_crash_and_failover(
        synchronous_commit: &str,
        fsync: &str,
        full_page_writes: &str,
        standby: &str,
    ) -> (bool, bool) {
        let durability = assess_durability(&settings(synchronous_commit, fsync, full_page_writes, standby));
        (durability.crash, durability.failover)
    }

    #[test]
    fn postgres_settings_determine_commit_durability() {
        assert_eq!(survives_crash_and_failover("on", "on", "on", ""), (true, false));
        assert_eq!(survives_crash_and_failover("on", "on", "on", "FIRST 1 (b)"), (true, true));
        assert_eq!(survives_crash_and_failover("local", "on", "on", "FIRST 1 (b)"), (true, false));
        assert_eq!(survives_crash_and_failover("off", "on", "on", "FIRST 1 (b)"), (false, false));
        assert_eq!(survives_crash_and_failover("on", "off", "on", ""), (false, false));
        assert_eq!(survives_crash_and_failover("on", "on", "off", ""), (false, false));
        assert_eq!(survives_crash_and_failover("on", "off", "off", "walproposer"), (true, true));
        assert_eq!(survives_crash_and_failover("local", "off", "on", "walproposer"), (false, false));
        let with_sync_retry = Settings { data_sync_retry: "on".into(), ..settings("on", "on", "on", "") };
        assert!(!assess_durability(&with_sync_retry).crash);
    }
}
