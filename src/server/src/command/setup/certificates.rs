//! `vesta certificates …`: a CA for the cluster, and certificates for its nodes.

use std::io::Write;
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::{Subcommand, ValueEnum, value_parser};
use vesta_storage::secrets::{KEY_FILE_NAME, create_key_file};
use vesta_wire::tls::{NodeIdentity, PemCertificateAndKey, Role, create_ca, issue_certificate};

use crate::clock;
use crate::command::common::{Failure, output};

/// The file modes of certificates and of keys.
const READABLE_BY_ALL: u32 = 0o644;
const READABLE_BY_OWNER: u32 = 0o600;

/// The subcommands of `vesta certificates`.
#[derive(Debug, Subcommand)]
pub enum CertificatesAction {
    /// Create a CA: authority.pem for every node, and authority.key, which must stay off the nodes. Also creates
    /// secrets.key for the routers.
    #[command(visible_alias = "authority")]
    Ca {
        /// Output directory.
        #[arg(long, default_value = ".", value_name = "DIR")]
        out: PathBuf,
        /// Lifetime in days.
        #[arg(long, default_value_t = 3650, value_parser = value_parser!(u32).range(1..=36_500))]
        days: u32,
        /// Succeed without a change if the files exist.
        #[arg(long)]
        if_missing: bool,
    },
    /// Create a certificate and key for one node (NAME.pem, NAME.key) or for all nodes of a role (ROLE.pem, ROLE.key).
    /// Also copies authority.pem to the output directory, and secrets.key for a router.
    Issue {
        /// The role that the certificate grants.
        #[arg(long)]
        role: RoleArgument,
        /// The node's name. Without it, any number of nodes with the role can share the certificate.
        #[arg(long)]
        name: Option<String>,
        /// Directory with authority.pem and authority.key.
        #[arg(long, visible_alias = "authority", default_value = ".", value_name = "DIR")]
        ca: PathBuf,
        /// Output directory.
        #[arg(long, default_value = ".", value_name = "DIR")]
        out: PathBuf,
        /// Lifetime in days.
        #[arg(long, default_value_t = 730, value_parser = value_parser!(u32).range(1..=36_500))]
        days: u32,
        /// Succeed without a change if the files exist.
        #[arg(long)]
        if_missing: bool,
    },
}

/// A role on the command line.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum RoleArgument {
    /// May attach to routers.
    ConnectionManager,
    /// May join the cluster.
    SessionRouter,
    /// May use `vesta ctl --address`.
    Administrator,
}

impl From<RoleArgument> for Role {
    fn from(role: RoleArgument) -> Role {
        match role {
            RoleArgument::ConnectionManager => Role::ConnectionManager,
            RoleArgument::SessionRouter => Role::SessionRouter,
            RoleArgument::Administrator => Role::Administrator,
        }
    }
}

impl CertificatesAction {
    /// Creates the files.
    pub fn run(self) -> Result<(), Failure> {
        match self {
            CertificatesAction::Ca { out, if_missing: true, .. } if out.join("authority.pem").exists() => {
                create_secrets_key(&out)
            }
            CertificatesAction::Ca { out, days, .. } => {
                let ca = create_ca(validity_period(days)).map_err(usage_failure)?;
                write_pem_files(&out, "authority", &ca)?;
                create_secrets_key(&out)
            }
            CertificatesAction::Issue { role, name, ca, out, days, if_missing } => {
                let role = Role::from(role);
                let file_name = name.as_deref().unwrap_or(role.name());
                if matches!(role, Role::SessionRouter) {
                    copy_secrets_key(&ca, &out)?;
                }
                if if_missing && out.join(format!("{file_name}.pem")).exists() {
                    return Ok(());
                }
                let issued = issue(role, name.as_deref(), days, &ca, &out)?;
                write_pem_files(&out, file_name, &issued)
            }
        }
    }
}

/// Issues a certificate with the CA in `ca_directory`, and copies the CA's certificate to `out` unless it is there.
fn issue(
    role: Role,
    name: Option<&str>,
    days: u32,
    ca_directory: &Path,
    out: &Path,
) -> Result<PemCertificateAndKey, Failure> {
    let identity = match name {
        Some(name) => format!("vesta://{role}/{name}").parse::<NodeIdentity>().map_err(usage_failure)?,
        None => NodeIdentity { role, name: None },
    };
    let ca = PemCertificateAndKey {
        certificate: read_text_file(&ca_directory.join("authority.pem"))?,
        key: read_text_file(&ca_directory.join("authority.key"))?,
    };
    let issued = issue_certificate(&ca, &identity, validity_period(days)).map_err(usage_failure)?;
    let ca_copy = out.join("authority.pem");
    if !ca_copy.exists() {
        create_new_file(&ca_copy, &ca.certificate, READABLE_BY_ALL)?;
    }
    Ok(issued)
}

fn usage_failure(error: impl std::fmt::Display) -> Failure {
    Failure::Usage(error.to_string())
}

/// Creates `secrets.key`. This is part of creating the CA, because both are done once per cluster. The file's path is
/// not printed, because scripts read the standard output.
fn create_secrets_key(directory: &Path) -> Result<(), Failure> {
    let path = directory.join(KEY_FILE_NAME);
    create_key_file(&path).map_err(|reason| Failure::Io { what: format!("cannot create {}", path.display()), reason })
}

/// Copies `secrets.key` from the CA's directory, unless `out` has one. An earlier release created no such key, so a
/// missing one is no error.
fn copy_secrets_key(ca: &Path, out: &Path) -> Result<(), Failure> {
    let from = ca.join(KEY_FILE_NAME);
    let to = out.join(KEY_FILE_NAME);
    if from.exists() && !to.exists() {
        create_new_file(&to, &read_text_file(&from)?, READABLE_BY_OWNER)
    } else {
        Ok(())
    }
}

/// A validity period that ends in `days` days. It starts one day ago, to allow for nodes whose clocks are behind.
fn validity_period(days: u32) -> Range<SystemTime> {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    let now = SystemTime::UNIX_EPOCH + Duration::from_millis(clock::now().0);
    now - DAY..now + DAY * days
}

fn read_text_file(path: &Path) -> Result<String, Failure> {
    std::fs::read_to_string(path)
        .map_err(|reason| Failure::Io { what: format!("{} can't be read", path.display()), reason })
}

/// Writes a key and its certificate, and prints their paths.
fn write_pem_files(directory: &Path, name: &str, pem: &PemCertificateAndKey) -> Result<(), Failure> {
    for (extension, content, mode) in [("key", &pem.key, READABLE_BY_OWNER), ("pem", &pem.certificate, READABLE_BY_ALL)]
    {
        let path = directory.join(format!("{name}.{extension}"));
        create_new_file(&path, content, mode)?;
        output::print_line(path.display());
    }
    Ok(())
}

/// Creates a file. Fails if the file exists, so that a mistyped command cannot destroy a key that is in use.
fn create_new_file(path: &Path, content: &str, mode: u32) -> Result<(), Failure> {
    let file = std::fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let written = file.and_then(|mut file| file.write_all(content.as_bytes()));
    written.map_err(|reason| Failure::Io { what: format!("cannot create {}", path.display()), reason })
}
