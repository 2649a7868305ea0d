//! `vesta check …`: checks the DNS records, the file store and the push apps of a deployment.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use vesta_admin::domains::deployment::Service;
use vesta_admin::domains::dns::{Checker, Finding, suggested_target};
use vesta_connection_manager::web::Storage;

use crate::command::common::data_directory::{FileAccess, load_settings};
use crate::command::common::{DEFAULT_DATA_DIRECTORY, Failure, build_runtime, output};
use crate::compose::{Roles, dns_services, push, upload_storage};
use crate::config::{ConfigError, Settings, environment, load};

/// The subcommands of `vesta check`.
#[derive(Debug, Subcommand)]
pub enum CheckAction {
    /// Look up the DNS records that clients and other servers need, and print the missing ones.
    Dns {
        /// Configuration file. Without one, the defaults and VESTA_… variables apply.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Write, read, list and delete a small object in the store of uploaded files, and name the cause of a failure.
    Files {
        /// Configuration file. Default: the configuration recorded in the data directory.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// The data directory, which holds the files unless the configuration names a bucket or a directory.
        #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA_DIRECTORY)]
        data: PathBuf,
    },
    /// Read the push apps' keys and templates, and list the apps with their hosts and public VAPID keys. Contacts no
    /// provider.
    Push {
        /// Configuration file. Without one, the defaults and VESTA_… variables apply.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

impl CheckAction {
    /// Runs the subcommand.
    pub fn run(self) -> Result<(), Failure> {
        let runtime = build_runtime(1)?;
        match &self {
            CheckAction::Dns { config } => runtime.block_on(check_dns(&load(config.as_deref(), environment())?)),
            CheckAction::Push { config } => check_push(&load(config.as_deref(), environment())?),
            CheckAction::Files { config, data } => {
                runtime.block_on(check_files(&load_settings(config.as_deref(), data, FileAccess::Write)?, data))
            }
        }
    }
}

fn check_push(settings: &Settings) -> Result<(), Failure> {
    let hub = push::load(settings, Roles::All)?;
    if hub.channels().is_empty() {
        let reason = "there is no app; add a table [[push.apps]], and name its file with --config".into();
        return Err(ConfigError::Invalid { key: "push.apps", reason }.into());
    }
    for channel in hub.channels() {
        let domains = settings.hosts.iter().map(|host| host.domain.as_str());
        let served = Vec::from_iter(domains.filter(|domain| channel.serves(domain)));
        let hosts = if served.is_empty() { "(no host in this file)".into() } else { served.join(",") };
        for app in channel.apps() {
            let columns = [app.name.as_str(), app.platform.name(), hosts.as_str()];
            output::print_row(columns.into_iter().chain(app.vapid_public_key.as_deref()));
        }
    }
    Ok(())
}

async fn check_files(settings: &Settings, data: &Path) -> Result<(), Failure> {
    let storage = upload_storage(settings, data)?;
    let name = match &storage {
        Storage::S3(s3) => format!("bucket {}", s3.bucket),
        Storage::Directory(path) if path.is_dir() => format!("directory {}", path.display()),
        // Creating the directory here could give it an owner other than the server's user.
        Storage::Directory(path) => {
            let remedy = "Start the server once, or correct files.directory or --data";
            return Err(Failure::Unreachable(format!("there is no directory {}. {remedy}", path.display())));
        }
    };
    storage.check().await.map_err(|problem| Failure::Unreachable(format!("{name}: {problem}")))?;
    output::print_line(format_args!("Vesta can write, read, list and delete files in the {name}."));
    Ok(())
}

async fn check_dns(settings: &Settings) -> Result<(), Failure> {
    let checker = Checker::new(&settings.administration.dns_servers).map_err(Failure::Unreachable)?;
    let mut missing_count = 0;
    let mut lookup_error = None;
    for host in &settings.hosts {
        let services = dns_services(settings, &host.domain);
        let mut findings = Vec::new();
        for service in &services {
            findings.push(checker.find(service).await);
        }
        let target = suggested_target(&host.domain, &findings);
        for (service, finding) in services.iter().zip(findings) {
            let (status, detail) = match finding {
                Ok(finding) => describe(finding, service, &target),
                Err(error) => {
                    lookup_error = Some(error.clone());
                    ("failed", error)
                }
            };
            if status == "missing" {
                missing_count += 1;
            }
            output::print_row([status, &service.record_name(), &detail]);
        }
    }
    if missing_count > 0 {
        return Err(Failure::Unreachable(format!("missing DNS records: {missing_count}")));
    }
    match lookup_error {
        Some(error) => Err(Failure::Unreachable(error)),
        None => Ok(()),
    }
}

/// Returns `ok`, `optional` or `missing`, with the targets found or the record to add.
fn describe(finding: Finding, service: &Service, new_target: &str) -> (&'static str, String) {
    let Service { domain, port, .. } = service;
    let describe_target = |(target, found): (String, u16)| {
        let note = if found == *port { String::new() } else { format!(" (must be forwarded to port {port})") };
        format!("{target}:{found}{note}")
    };
    match finding {
        Finding::Targets(targets) => ("ok", Vec::from_iter(targets.into_iter().map(describe_target)).join(", ")),
        Finding::SomeTargets(targets, unresolved) => {
            let others = Vec::from_iter(targets.into_iter().map(describe_target)).join(", ");
            ("missing", format!("add an A or AAAA record for {unresolved}. Connections use {others}"))
        }
        Finding::Fallback => ("ok", format!("not needed, because {domain} has an address and the port is the default")),
        Finding::Disabled => ("missing", "the target \".\" says that there is no such service".into()),
        Finding::TargetWithoutAddress(target) => ("missing", format!("add an A or AAAA record for {target}.")),
        Finding::Absent => {
            let status = if service.is_direct_tls() { "optional" } else { "missing" };
            (status, format!("add: SRV 0 0 {port} {new_target}."))
        }
    }
}
