//! The options of every `vesta ctl` command, and the connection that they select.

use std::path::PathBuf;

use clap::Args;
use vesta_wire::administration::AdministrationAddress;
use vesta_wire::grpc::AdministrationClient;
use vesta_wire::tls::{NodeTls, NodeTlsFiles, Security};

use crate::command::common::{DEFAULT_DATA_DIRECTORY, Failure};

const CONNECTION_HEADING: &str = "Connection options";

#[derive(Debug, Args)]
pub(super) struct Options {
    /// Print the result as JSON, as the REST API returns it.
    #[arg(long, global = true, help_heading = "General options")]
    pub(super) json: bool,
    /// Do not ask before a destructive command.
    #[arg(long, short, global = true, help_heading = "General options")]
    pub(super) yes: bool,
    /// Data directory of a server on this machine, which holds its socket.
    #[arg(long, default_value = DEFAULT_DATA_DIRECTORY, value_name = "DIR", global = true, help_heading = CONNECTION_HEADING)]
    pub(super) data: PathBuf,
    /// Address of a remote router (its `cluster.listen`). Needs --ca, --certificate and --key.
    #[arg(long, value_name = "HOST:PORT", global = true, help_heading = CONNECTION_HEADING)]
    address: Option<String>,
    /// PEM file with the cluster's CA certificate.
    #[arg(long, visible_alias = "authority", value_name = "FILE", global = true, help_heading = CONNECTION_HEADING)]
    ca: Option<PathBuf>,
    /// PEM file with an administrator certificate.
    #[arg(long, value_name = "FILE", global = true, help_heading = CONNECTION_HEADING)]
    certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    #[arg(long, value_name = "FILE", global = true, help_heading = CONNECTION_HEADING)]
    key: Option<PathBuf>,
    /// Connect to --address without TLS, for a cluster with `cluster.insecure_plain_text`.
    #[arg(long, global = true, help_heading = CONNECTION_HEADING)]
    insecure_plain_text: bool,
}

impl Options {
    pub(super) async fn connect(&self) -> Result<AdministrationClient, Failure> {
        let connected = match &self.address {
            Some(address) => {
                let security = self.network_security()?;
                AdministrationClient::connect(&AdministrationAddress::Network(address.clone()), &security).await
            }
            None => {
                let socket = self.local_socket()?;
                AdministrationClient::connect(&AdministrationAddress::Socket(socket), &Security::PlainText).await
            }
        };
        connected.map_err(|error| Failure::Unreachable(error.to_string()))
    }

    /// How to secure the connection to `--address`.
    fn network_security(&self) -> Result<Security, Failure> {
        match (&self.ca, &self.certificate, &self.key) {
            (Some(ca), Some(certificate), Some(key)) => {
                let files = NodeTlsFiles { ca: ca.clone(), certificate: certificate.clone(), key: key.clone() };
                let tls = NodeTls::load(files).map_err(|error| Failure::Usage(error.to_string()))?;
                Ok(Security::MutualTls(tls))
            }
            _ if self.insecure_plain_text => Ok(Security::PlainText),
            _ => Err(Failure::Usage("--address needs --ca, --certificate and --key".into())),
        }
    }

    /// The path of the admin socket in the data directory. Fails if there is no socket.
    fn local_socket(&self) -> Result<PathBuf, Failure> {
        let directory = self.data.display();
        let socket = self.data.join(crate::compose::ADMIN_SOCKET_FILE);
        let exists = socket.try_exists().map_err(|error| {
            Failure::Unreachable(format!("cannot read {directory}: {error}; run this as the server's user or as root"))
        })?;
        if !exists {
            return Err(Failure::Unreachable(format!(
                "no server runs with the data directory {directory} (there is no {}): start it, or name its \
                 directory with --data, or a router elsewhere with --address",
                socket.display()
            )));
        }
        Ok(socket)
    }
}
