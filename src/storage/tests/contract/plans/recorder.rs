//! Records the statements that a store sends, from the events that sqlx logs.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

const IS_OWN_PROCESS: &str = "VESTA_TEST_RECORDS_STATEMENTS";

#[derive(Default)]
pub struct Recording {
    /// The statements that configure a new connection.
    pub session_settings: String,
    /// Each statement, with the `SET LOCAL` statements of its transaction.
    pub statements: BTreeSet<(String, String)>,
    pub statement_count: usize,
    local_settings: String,
}

impl Recording {
    fn add(&mut self, sql: &str) {
        self.statement_count += 1;
        if sql.starts_with("SET SESSION") {
            self.session_settings = sql.to_owned();
        } else if let Some(settings) = sql.strip_prefix("BEGIN;") {
            self.local_settings = settings.to_owned();
        } else if sql == "COMMIT" || sql == "ROLLBACK" {
            self.local_settings.clear();
        } else {
            self.statements.insert((sql.to_owned(), self.local_settings.clone()));
        }
    }
}

#[derive(Clone, Default)]
pub struct Recorder(Arc<Mutex<Recording>>);

impl Recorder {
    /// Runs the calling test again in a child process, where it gets a recorder. SQLite logs from threads of its own,
    /// so the recorder must be global, and would otherwise see other tests' statements.
    pub fn in_own_process(test: &str) -> Option<Self> {
        if std::env::var_os(IS_OWN_PROCESS).is_some() {
            let recorder = Self::default();
            let subscriber = tracing_subscriber::registry().with(recorder.clone());
            tracing::subscriber::set_global_default(subscriber).expect("the first subscriber");
            return Some(recorder);
        }
        let mut child = Command::new(std::env::current_exe().expect("the test binary"));
        child.args(["--include-ignored", "--exact", test]).env(IS_OWN_PROCESS, "1");
        child.env_remove("VESTA_TEST_POOLER").env_remove("VESTA_TEST_DISTRIBUTE");
        let output = child.output().expect("the test starts");
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("ok. 1 passed"), "{report}{}", String::from_utf8_lossy(&output.stderr));
        None
    }

    pub fn take(&self) -> Recording {
        std::mem::take(&mut self.0.lock())
    }
}

impl<S: tracing::Subscriber> Layer<S> for Recorder {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if event.metadata().target() == "sqlx::query" {
            let mut sql = Sql(String::new());
            event.record(&mut sql);
            self.0.lock().add(sql.0.trim());
        }
    }
}

/// An event's statement. sqlx logs a short one only as the summary.
struct Sql(String);

impl Visit for Sql {
    fn record_str(&mut self, field: &Field, value: &str) {
        if ["summary", "db.statement"].contains(&field.name()) && !value.is_empty() {
            self.0 = value.to_owned();
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn std::fmt::Debug) {}
}
