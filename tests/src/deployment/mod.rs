//! Starts the servers that end-to-end tests run against.
//!
//! | file | subject |
//! |---|---|
//! | `single` | `vesta serve`: one process on SQLite |
//! | `cluster` | connection managers and session routers on PostgreSQL, with mutual TLS |
//! | `status` | a cluster's parsed status |
//! | `settings` | the configuration files for both kinds of deployment |
//! | `ports` | free ports |
//! | `certificate` | the certificate presented to clients |

mod certificate;
mod cluster;
mod ports;
mod settings;
mod single;
mod status;

use std::net::SocketAddr;
use std::path::PathBuf;

use vesta_client::{Config, Security, Trust};

pub use certificate::Certificate;
pub(crate) use cluster::acquire_cluster_permit;
pub use cluster::{Cluster, INTERNAL_PORT, Node, NodeCertificates, SHARD_COUNT};
pub use ports::free_address;
pub use settings::Options;
pub use single::SingleServer;
pub use status::Status;

use crate::process::{Output, run_vesta};

/// The domain that every deployment serves, beside those of [`Options::hosts`].
pub const DOMAIN: &str = "vesta.example";

/// The password of every account, unless a test says otherwise.
pub const PASSWORD: &str = "a rose by any other name";

/// The addresses, certificate and data directory through which clients and administrators reach a deployment.
#[derive(Clone)]
pub struct Endpoints {
    /// The STARTTLS address of each connection manager.
    pub starttls_addresses: Vec<SocketAddr>,
    /// The direct TLS address of each connection manager.
    pub direct_tls_addresses: Vec<SocketAddr>,
    /// The certificate presented to clients.
    pub certificate: Certificate,
    /// The data directory of a process that accepts `vesta ctl` commands.
    pub admin_data_directory: PathBuf,
}

impl Endpoints {
    /// A client configuration for `address`, a bare or full JID. `manager` selects the connection manager.
    ///
    /// # Panics
    /// `address` is not a valid JID.
    pub fn client_config(&self, address: &str, manager: usize) -> Config {
        let address_of_manager = self.starttls_addresses[manager % self.starttls_addresses.len()];
        let (account, resource) = match address.split_once('/') {
            Some((account, resource)) => (account, Some(resource.to_owned())),
            None => (address, None),
        };
        let mut config = Config::new(account, PASSWORD)
            .expect("a bare JID")
            .with_server(address_of_manager.ip().to_string(), address_of_manager.port(), Security::StartTls)
            .with_trust(self.trust());
        config.resource = resource;
        config.timeouts.negotiate = crate::WAIT_TIMEOUT;
        config.reconnect = None;
        config
    }

    /// Trusts only the deployment's certificate.
    pub fn trust(&self) -> Trust {
        Trust::Only(vec![self.certificate.der.clone()])
    }

    /// Runs `vesta ctl` on the machine of the server.
    pub async fn run_ctl(&self, arguments: &[&str], input: &str) -> Output {
        let data = self.admin_data_directory.to_str().expect("a plain path");
        run_vesta(&[&["ctl", "--data", data], arguments].concat(), input).await
    }

    /// Like [`Endpoints::run_ctl`], but retries while the server reports a temporary failure: on an overloaded machine
    /// a shard may briefly have no leader. Returns the command's output.
    ///
    /// # Panics
    /// The command fails permanently.
    pub async fn run_ctl_with_retry(&self, arguments: &[&str], input: &str) -> String {
        const TRANSIENT_ERRORS: [&str; 4] =
            ["no quorum", "temporarily unavailable", "is overloaded", "currently has no leader"];
        crate::poll_until("the command to succeed", async || {
            let output = self.run_ctl(arguments, input).await;
            let is_temporary = TRANSIENT_ERRORS.iter().any(|phrase| output.stderr.contains(phrase));
            (!is_temporary).then(|| output.expect_success())
        })
        .await
    }

    /// Creates an account with [`PASSWORD`].
    ///
    /// # Panics
    /// The server refuses.
    pub async fn add_user(&self, account: &str) {
        self.run_ctl_with_retry(&["user", "add", account], &format!("{PASSWORD}\n")).await;
    }
}
