//! The settings of the web listener.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use url::Url;
use vesta_xmpp::Secret;

/// The settings of the web listener. By default it has no listen addresses.
#[derive(Clone, Debug, Default)]
pub struct WebConfig {
    /// Listen addresses for HTTP. Their traffic counts as encrypted, because it comes from a proxy or from this
    /// machine.
    pub http_addresses: Vec<SocketAddr>,
    /// Listen addresses for HTTPS.
    pub https_addresses: Vec<SocketAddr>,
    /// The listen addresses that are skipped with a warning if their port is in use.
    pub optional_addresses: Vec<SocketAddr>,
    /// The URL at which clients reach the listener. `None`: derive it from each request.
    pub public_url: Option<Url>,
    /// The IP addresses of the host in `public_url`, for XEP-0487.
    pub public_ips: Vec<IpAddr>,
    /// Further origins whose pages may connect, or `*`.
    pub allowed_origins: Vec<String>,
    /// The chat page, if it is served.
    pub chat: Option<ChatConfig>,
    /// Renders a refusal below `/account/` as HTML, given its status and the `Accept-Language` value. `None`: plain
    /// English.
    pub refusal_page: Option<fn(u16, &str) -> Option<String>>,
    /// Uploaded files, if they are served.
    pub files: Option<FilesConfig>,
}

/// The settings of the web chat page.
#[derive(Clone, Debug)]
pub struct ChatConfig {
    /// The directory with the files of Converse.js.
    pub directory: PathBuf,
    /// The command that installs Converse.js. The page shows it while the files are missing.
    pub install_command: String,
}

/// The settings for uploaded files.
#[derive(Clone, Debug)]
pub struct FilesConfig {
    /// Where the files' contents are stored.
    pub storage: Storage,
    /// How often the bytes of expired files are deleted.
    pub sweep_interval: Duration,
}

/// Where uploaded files are stored.
#[derive(Clone, Debug)]
pub enum Storage {
    /// A directory, created if it is missing.
    Directory(PathBuf),
    /// An S3 bucket.
    S3(S3Config),
}

/// An S3 bucket. Unset fields are taken from the `AWS_*` environment variables.
#[derive(Clone, Debug)]
pub struct S3Config {
    /// The bucket's name.
    pub bucket: String,
    /// The URL of an S3-compatible server.
    pub endpoint: Option<String>,
    /// Whether requests name the bucket in the host name instead of the path.
    pub is_virtual_hosted: bool,
    /// A PEM file with further CAs for the server's certificate.
    pub ca_file: Option<PathBuf>,
    /// The region.
    pub region: Option<String>,
    /// The access key's id and its secret.
    pub credentials: Option<(String, Secret)>,
}
