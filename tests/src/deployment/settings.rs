//! Generates the configuration files of test deployments.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::{Certificate, DOMAIN};

/// A test's deviations from the default deployment.
#[derive(Clone, Default)]
pub struct Options {
    /// Virtual hosts beside [`DOMAIN`].
    pub hosts: Vec<String>,
    /// TOML that overrides the configuration of every process.
    pub overrides: String,
    /// Base configuration in TOML. The harness's own settings and the overrides take precedence over it.
    pub base_config: String,
    /// TOML that overrides the configuration of a single node, keyed by the node's name.
    pub node_overrides: std::collections::BTreeMap<String, String>,
    /// Whether the test already runs another cluster, so that this one needs no concurrency permit of its own.
    pub shares_cluster_permit: bool,
    /// A `.tar.gz` that is unpacked into the data directory of the single process, or of the first router, before it
    /// starts.
    pub data_archive: Option<PathBuf>,
}

impl Options {
    /// Options with virtual hosts.
    pub fn with_hosts(hosts: impl IntoIterator<Item = String>) -> Self {
        Self { hosts: hosts.into_iter().collect(), ..Self::default() }
    }

    /// Options with TOML that overrides the defaults.
    pub fn with_overrides(overrides: &str) -> Self {
        Self { overrides: overrides.into(), ..Self::default() }
    }

    /// The settings that all processes share.
    pub(super) fn common_settings(&self, name: &str, certificate: &Certificate, http: SocketAddr) -> Table {
        let hosts = std::iter::once(DOMAIN).chain(self.hosts.iter().map(String::as_str));
        let hosts = hosts.map(|domain| {
            table([
                ("domain", domain.into()),
                ("certificate", path_to_toml(&certificate.certificate_path)),
                ("key", path_to_toml(&certificate.key_path)),
            ])
        });
        let hosts: Vec<Value> = hosts.map(Value::Table).collect();
        // A test's clients all connect from one address, quickly, and possibly in large numbers.
        let limits = table([
            ("connections_per_address", Value::Integer(20_000)),
            ("connections_per_second", Value::Float(10_000.0)),
        ]);
        let telemetry = table([("log", "info,openraft=warn".into())]);
        table([
            ("name", name.into()),
            ("hosts", Value::Array(hosts)),
            ("limits", limits.into()),
            ("administration", table([("http", http.to_string().into())]).into()),
            ("telemetry", telemetry.into()),
        ])
    }

    /// Writes the configuration file: `settings` with the overrides applied.
    ///
    /// # Panics
    /// The overrides are not valid TOML.
    pub(super) fn write_config(&self, settings: Table, file: &Path) {
        let node_overrides = settings.get("name").and_then(|name| self.node_overrides.get(name.as_str()?)).cloned();
        let mut all = self.base_config.parse().expect("a base in TOML");
        merge_tables(&mut all, settings);
        merge_tables(&mut all, self.overrides.parse().expect("overrides in TOML"));
        merge_tables(&mut all, node_overrides.unwrap_or_default().parse().expect("overrides in TOML"));
        std::fs::write(file, all.to_string()).expect("a writable directory");
    }

    /// Unpacks [`Options::data_archive`], if set, into a new data directory.
    pub(super) fn restore_data(&self, directory: &Path) {
        let Some(archive) = &self.data_archive else { return };
        std::fs::create_dir_all(directory).expect("a writable directory");
        let mut tar = std::process::Command::new("tar");
        let status = tar.args(["--no-same-owner", "-xzf"]).arg(archive).arg("-C").arg(directory).status();
        assert!(status.expect("tar runs").success(), "cannot unpack {}", archive.display());
    }
}

/// The `clients` table with the listening addresses.
pub(super) fn client_listener_table(starttls: SocketAddr, direct_tls: SocketAddr) -> Value {
    let addresses = |address: SocketAddr| Value::Array(vec![address.to_string().into()]);
    // Keep the drain short: clients do not disconnect by themselves when a test stops a server.
    let drain = Value::from("2 s");
    table([("starttls", addresses(starttls)), ("direct_tls", addresses(direct_tls)), ("drain", drain)]).into()
}

/// Builds a TOML table from key-value pairs.
pub(super) fn table<const N: usize>(entries: [(&str, Value); N]) -> Table {
    entries.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Converts a path to a TOML value.
pub(super) fn path_to_toml(path: &Path) -> Value {
    path.to_str().expect("a plain path").into()
}

fn merge_tables(settings: &mut Table, overrides: Table) {
    for (key, value) in overrides {
        match (settings.get_mut(&key), value) {
            (Some(Value::Table(settings)), Value::Table(overrides)) => merge_tables(settings, overrides),
            (_, value) => {
                settings.insert(key, value);
            }
        }
    }
}
