//! Helpers for the commands that access the database directly, such as import, export and backup.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::{ProgressBar, ProgressStyle};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use vesta_admin::settings::Entry;
use vesta_engine::Store;
use vesta_import_export::{HostServices, Progress};
use vesta_storage::SqlStore;

use crate::command::common::data_directory::{FileAccess, load_settings};
use crate::command::common::{Failure, RunArguments, build_runtime, io_failure, output, stdio};
use crate::compose::{self, ADMIN_SOCKET_FILE, ComposeError, SQLITE_FILE_NAME};
use crate::config::Settings;
use crate::config::load::host_modules_config;

/// The configured database.
pub(super) struct Database {
    /// `None` if it is an SQLite file that does not exist.
    pub(super) store: Option<Arc<SqlStore>>,
    /// The configuration, with the run-time settings.
    pub(super) settings: Settings,
    pub(super) runtime: Runtime,
    /// Keeps the copy of a backup alive while the store uses it.
    _scratch: Option<Scratch>,
}

impl Database {
    pub(super) fn open(arguments: &RunArguments, create_if_missing: bool) -> Result<Self, Failure> {
        let settings = load_settings(arguments.config.as_deref(), &arguments.data, FileAccess::None)?;
        Self::open_with(settings, &arguments.data, create_if_missing)
    }

    /// Opens the database for reading. If the database is a backup, this opens a copy, because opening would change
    /// the file and so its checksum.
    pub(super) fn open_to_read(arguments: &RunArguments) -> Result<Self, Failure> {
        let RunArguments { data, config } = arguments;
        let settings = load_settings(config.as_deref(), data, FileAccess::Read)?;
        let is_backup = is_snapshot(&data.join(SQLITE_FILE_NAME)) && compose::uses_sqlite(&settings)?;
        let create_if_missing = false;
        if !is_backup {
            return Self::open_with(settings, data, create_if_missing);
        }
        let scratch = Scratch::new(&build_runtime(1)?, data)?;
        let mut database = Self::open_with(settings, scratch.directory.path(), create_if_missing)?;
        database._scratch = Some(scratch);
        Ok(database)
    }

    pub(super) fn open_with(settings: Settings, data: &Path, create_if_missing: bool) -> Result<Self, Failure> {
        let mut database = Self { store: None, settings, runtime: build_runtime(1)?, _scratch: None };
        if compose::uses_sqlite(&database.settings)? && !data.join(SQLITE_FILE_NAME).exists() {
            if !create_if_missing {
                return Ok(database);
            }
            compose::make_directory(data)?;
        }
        let entries = database.runtime.block_on(async {
            // Migrate explicitly first: unlike opening the store, this call fails if the database is unavailable.
            compose::migrate(&database.settings, data).await?;
            let is_single_process = true;
            let store = compose::open_store(&database.settings, data, is_single_process).await?;
            let store = database.store.insert(store);
            store.ping().await?;
            Ok::<_, ComposeError>(Entry::read_all(store).await?)
        })?;
        database.settings = crate::config::runtime::effective_settings(&database.settings, &entries)
            .map_err(|cause| Failure::Usage(cause.into()))?;
        Ok(database)
    }

    pub(super) fn existing_store(&self, data: &Path) -> Result<&SqlStore, Failure> {
        self.store.as_deref().ok_or_else(|| no_database_error(data))
    }

    pub(super) fn hosts(&self) -> Result<BTreeMap<String, HostServices>, Failure> {
        let mut hosts = BTreeMap::new();
        for host in &self.settings.hosts {
            let modules = host_modules_config(&self.settings.modules, host)?;
            hosts.insert(host.domain.clone(), host_services(&modules));
        }
        Ok(hosts)
    }

    /// Fails if a server is using the database. A server caches accounts, so their data must not be replaced while it
    /// runs.
    pub(super) fn check_not_in_use(&self, data: &Path, advice: &str) -> Result<(), Failure> {
        let has_other_processes = match &self.store {
            Some(store) => self.runtime.block_on(store.is_used_by_other_processes()).map_err(ComposeError::from)?,
            None => false,
        };
        let admin_socket_answers = || std::os::unix::net::UnixStream::connect(data.join(ADMIN_SOCKET_FILE)).is_ok();
        if has_other_processes || admin_socket_answers() {
            return Err(Failure::Usage(format!("a server is using this database; {advice}")));
        }
        Ok(())
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        if let Some(store) = self.store.take() {
            self.runtime.block_on(async move { store.close().await });
        }
    }
}

/// Whether no server has opened this SQLite file. A server switches it from the rollback journal to a write-ahead log.
fn is_snapshot(database: &Path) -> bool {
    const WRITE_VERSION_OFFSET: usize = 18;
    const ROLLBACK_JOURNAL: u8 = 1;
    stdio::read_file(database, WRITE_VERSION_OFFSET + 1)
        .is_ok_and(|header| header.get(WRITE_VERSION_OFFSET) == Some(&ROLLBACK_JOURNAL))
}

/// A temporary directory with a snapshot, so that schema migrations do not change the source database.
pub(super) struct Scratch {
    directory: TempDir,
}

impl Scratch {
    pub(super) fn new(runtime: &Runtime, data: &Path) -> Result<Self, Failure> {
        let mut builder = tempfile::Builder::new();
        builder.prefix("copy-").permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        // The data directory may be read-only.
        let directory = builder.tempdir_in(data).or_else(|_| builder.tempdir()).map_err(io_failure(data))?;
        let scratch = Self { directory };
        runtime.block_on(vesta_storage::snapshot(&data.join(SQLITE_FILE_NAME), &scratch.snapshot()))?;
        Ok(scratch)
    }

    pub(super) fn snapshot(&self) -> PathBuf {
        self.directory.path().join(SQLITE_FILE_NAME)
    }
}

pub(super) fn host_services(modules: &vesta_modules::Config) -> HostServices {
    HostServices {
        muc_subdomains: modules.muc.subdomains(),
        pubsub_subdomain: modules.pubsub.subdomain.clone(),
        group_members_max: modules.groups.members_max,
    }
}

pub(super) fn no_database_error(data: &Path) -> Failure {
    Failure::Usage(format!(
        "there is no {}; name the data directory with --data",
        data.join(SQLITE_FILE_NAME).display()
    ))
}

/// Shows a progress bar on a terminal, and otherwise prints a line at every 10%.
pub(super) struct ProgressDisplay {
    bar: ProgressBar,
    /// The last printed progress, in tenths. `None` on a terminal.
    last_printed_decile: Option<AtomicU64>,
}

impl ProgressDisplay {
    pub(super) fn new() -> Self {
        let style = ProgressStyle::with_template("{wide_bar} {percent:>3}% {elapsed}, about {eta} left")
            .expect("a valid template");
        let last_printed_decile = if std::io::stderr().is_terminal() { None } else { Some(AtomicU64::new(0)) };
        Self { bar: ProgressBar::new(1).with_style(style), last_printed_decile }
    }
}

impl Progress for ProgressDisplay {
    fn begin(&self, total: u64) {
        self.bar.set_length(total);
    }

    fn advance(&self, amount: u64) {
        self.bar.inc(amount);
        let Some(printed) = &self.last_printed_decile else { return };
        let total = self.bar.length().unwrap_or(0).max(1);
        let tenths = self.bar.position() * 10 / total;
        // Work that ends within a second prints nothing.
        if tenths > printed.load(Ordering::Relaxed) && self.bar.elapsed().as_secs() > 0 {
            printed.store(tenths, Ordering::Relaxed);
            output::print_error_line(format_args!("{}%", tenths.min(10) * 10));
        }
    }
}
