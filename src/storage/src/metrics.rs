//! The database metrics of this process.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_telemetry::{Family, Histogram, Queue, label_set};

pub(crate) static WRITE_QUEUE: Queue =
    Queue::new("database_write", "Writes waiting for their commit. When full, further writes fail.");
pub(crate) static LOGIN_READ_QUEUE: Queue = Queue::new(
    "database_login_read",
    "Credential lookups waiting for the database. When full, logins fail temporarily.",
);
pub(crate) static ACCOUNT_READ_QUEUE: Queue = Queue::new(
    "database_account_read",
    "Reads of rosters, values and last items waiting for their batch. When full, further reads wait.",
);

/// The store's bounded queues.
pub static QUEUES: [&Queue; 3] = [&WRITE_QUEUE, &LOGIN_READ_QUEUE, &ACCOUNT_READ_QUEUE];

label_set! {
    struct OperationLabel { operation: &'static str = ["read", "write"] }
    struct MessageLabel { kind: &'static str = ["archive", "offline"] }
    struct ServerLabel { server: &'static str = ["replica", "primary"] }
    struct ReplicaLabel { state: &'static str = ["usable", "lagging", "unavailable", "primary"] }
    struct RouteLabel { route: &'static str = ["direct", "coordinator", "failed"] }
    struct ConnectionLabel { state: &'static str = ["used", "idle"] }
}

/// The metrics, which the help texts in the `register` functions below describe.
#[derive(Default)]
pub(crate) struct Metrics {
    pub(crate) database_up: Gauge,
    operation_durations: Family<OperationLabel, Histogram>,
    errors: Family<OperationLabel, Counter>,
    pub(crate) writes: Counter,
    pub(crate) statements: Counter,
    pub(crate) sqlite_steps: Counter,
    pub(crate) worker_transactions: Counter,
    pub(crate) direct_transactions: Counter,
    workers: Family<RouteLabel, Gauge>,
    pub(crate) worker_rollbacks: Counter,
    pub(crate) batched_reads: Counter,
    messages: Family<MessageLabel, Counter>,
    connections: Family<ConnectionLabel, Gauge>,
    connections_limit: Gauge,
    pub(crate) primary_changes: Counter,
    replicas: Family<ReplicaLabel, Gauge>,
    replica_reads: Family<ServerLabel, Counter>,
    pub(crate) partitions: Gauge,
    pub(crate) dropped_partitions: Counter,
    pub(crate) maintenance_age: Gauge,
}

pub(crate) static METRICS: LazyLock<Metrics> = LazyLock::new(Metrics::default);

impl Metrics {
    /// Records one attempt at a `read` statement or a `write` transaction.
    pub(crate) fn record_operation(&self, operation: &'static str, duration: Duration, is_ok: bool) {
        self.operation_durations.get_or_create(&OperationLabel { operation }).observe(duration);
        if !is_ok {
            self.errors.get_or_create(&OperationLabel { operation }).inc();
        }
    }

    pub(crate) fn record_messages(&self, archived: usize, offline: usize) {
        self.messages.get_or_create(&MessageLabel { kind: "archive" }).inc_by(archived as u64);
        self.messages.get_or_create(&MessageLabel { kind: "offline" }).inc_by(offline as u64);
    }

    /// `counts` has the numbers of workers that are reached directly, that are reached through the coordinator, and
    /// whose direct connection has failed.
    pub(crate) fn record_workers(&self, counts: [usize; 3]) {
        for (route, count) in ["direct", "coordinator", "failed"].into_iter().zip(counts) {
            self.workers.get_or_create(&RouteLabel { route }).set(count as i64);
        }
    }

    pub(crate) fn record_replica_read(&self, server: &'static str) {
        self.replica_reads.get_or_create(&ServerLabel { server }).inc();
    }

    /// `states` has an entry for each replica.
    pub(crate) fn record_replicas(&self, states: &[&str]) {
        for state in ["usable", "lagging", "unavailable", "primary"] {
            let count = states.iter().filter(|it| **it == state).count();
            self.replicas.get_or_create(&ReplicaLabel { state }).set(count as i64);
        }
    }

    pub(crate) fn record_pool<D: sqlx::Database>(&self, pool: &sqlx::Pool<D>) {
        let idle = pool.num_idle() as i64;
        let used = i64::from(pool.size()).saturating_sub(idle).max(0);
        let limit = pool.options().get_max_connections();
        self.record_connections(used, idle);
        self.connections_limit.set(limit.into());
        vesta_telemetry::capacity::record("database_reads", used as f64, limit.into());
    }

    fn record_connections(&self, used: i64, idle: i64) {
        self.connections.get_or_create(&ConnectionLabel { state: "used" }).set(used);
        self.connections.get_or_create(&ConnectionLabel { state: "idle" }).set(idle);
    }
}

/// Adds the database metrics to a registry.
pub fn register(registry: &mut Registry) {
    let metrics = &*METRICS;
    let registry = registry.sub_registry_with_prefix("vesta_database");
    register_partitions(registry, metrics);
    register_operations(registry, metrics);
    register_workers(registry, metrics);
    let help = "Messages written for the archive or for offline delivery. A message can count as both";
    registry.register("stored_messages", help, metrics.messages.clone());
    register_connections(registry, metrics);
}

/// Registers the metrics of the archive's partitions.
fn register_partitions(registry: &mut Registry, metrics: &Metrics) {
    registry.register("archive_partitions", "Partitions of the archive. 0 on SQLite", metrics.partitions.clone());
    let help = "Expired partitions of the archive that this router has dropped";
    registry.register("archive_partitions_dropped", help, metrics.dropped_partitions.clone());
    let help = "Time since any node last maintained the archive's partitions successfully. 0 on SQLite";
    registry.register("archive_maintenance_age_seconds", help, metrics.maintenance_age.clone());
}

/// Registers the metrics of health checks, reads and writes.
fn register_operations(registry: &mut Registry, metrics: &Metrics) {
    registry.register(
        "up",
        "1 if the database answered the last health check and accepts writes, 0 if not",
        metrics.database_up.clone(),
    );
    let help = "Duration of a read statement, including the wait for a connection, or of a write transaction";
    registry.register("operation_duration_seconds", help, metrics.operation_durations.clone());
    registry.register("errors", "Failed attempts at a read statement or a write transaction", metrics.errors.clone());
    registry.register("writes", "Writes committed. One transaction holds many", metrics.writes.clone());
    registry.register("statements", "SQL statements sent, including BEGIN and COMMIT", metrics.statements.clone());
    registry.register(
        "sqlite_steps",
        "Steps of SQLite's virtual machine. 0 on PostgreSQL",
        metrics.sqlite_steps.clone(),
    );
    registry.register("batched_reads", "Reads of the kinds that can share a statement", metrics.batched_reads.clone());
}

/// Registers the metrics of Citus workers.
fn register_workers(registry: &mut Registry, metrics: &Metrics) {
    let help = "Transactions committed on Citus workers. Each uses exactly one worker";
    registry.register("worker_transactions", help, metrics.worker_transactions.clone());
    let help = "Transactions on Citus workers that have bypassed the coordinator";
    registry.register("worker_direct_transactions", help, metrics.direct_transactions.clone());
    registry.register(
        "workers",
        "Citus workers, by how this router reaches them. If that has failed, it tries through the coordinator",
        metrics.workers.clone(),
    );
    let help = "Times that a Citus worker was found to have lost committed messages";
    registry.register("worker_rollbacks", help, metrics.worker_rollbacks.clone());
}

/// Registers the metrics of the primary, the replicas and the read pool.
fn register_connections(registry: &mut Registry, metrics: &Metrics) {
    registry.register("primary_changes", "Moves to another host of `storage.url`", metrics.primary_changes.clone());
    registry.register("replicas", "Hosts of `storage.replica_url`, by state", metrics.replicas.clone());
    let help = "Reads that were meant for a replica, by the server that they went to";
    registry.register("replica_reads", help, metrics.replica_reads.clone());
    registry.register("connections", "Connections in the read pool, by state", metrics.connections.clone());
    registry.register("connections_limit", "Maximum size of the read pool", metrics.connections_limit.clone());
}
