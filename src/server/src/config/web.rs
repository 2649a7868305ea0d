//! The `[web]`, `[files]` and `[acme]` tables of the configuration file.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;
use vesta_notice::notice;

use super::quantity::Period;
use super::{ConfigError, Settings, address};

/// The web listener.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Web {
    /// Listen addresses for plain HTTP. Clients may send passwords here, so expose it only to a proxy that terminates
    /// TLS. Default: `["127.0.0.1:7070"]` for `vesta serve` unless `https` is set, and none in a cluster.
    #[serde(deserialize_with = "address::deserialize_optional_list")]
    pub http: Option<Vec<SocketAddr>>,
    /// Listen addresses for HTTPS. Default: `["127.0.0.1:7443"]` for `vesta serve` unless `http` is set, and none in a
    /// cluster.
    #[serde(deserialize_with = "address::deserialize_optional_list")]
    pub https: Option<Vec<SocketAddr>>,
    /// The URL at which clients reach this listener, such as `https://chat.example.com`. Links to uploaded files begin
    /// with it. Default for `vesta serve`: each host's domain with the port of a public `https` address.
    pub public_url: Option<String>,
    /// The IP addresses of that URL's host. If set, `host-meta.json` has the form of XEP-0487, whose clients skip SRV
    /// records.
    pub public_ips: Vec<IpAddr>,
    /// PEM file with the certificate for the host of `public_url`, if that is not a virtual host. Reloaded when it
    /// changes.
    pub certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// Origins of other sites whose pages may use WebSocket and BOSH, such as `["https://app.example.net"]`, or `["*"]`
    /// for all. Pages on a virtual host's domain and on the listener's own host name always may.
    pub origins: Vec<String>,
    /// Address ranges of proxies that may send `X-Forwarded-For` or a PROXY protocol header here. Default:
    /// `clients.trusted_proxies`.
    pub trusted_proxies: Option<Vec<address::IpRange>>,
    /// Serves the chat page at `/chat/`.
    pub chat: bool,
    /// The directory that `vesta chat-page install` has filled. Default: `/usr/share/vesta/chat` if it exists,
    /// otherwise `chat` in the data directory.
    pub chat_directory: Option<PathBuf>,
}

impl Default for Web {
    fn default() -> Self {
        Self {
            http: Default::default(),
            https: Default::default(),
            public_url: Default::default(),
            public_ips: Default::default(),
            certificate: Default::default(),
            key: Default::default(),
            origins: Default::default(),
            trusted_proxies: None,
            chat: true,
            chat_directory: Default::default(),
        }
    }
}

/// Where uploaded files are stored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Files {
    /// A directory. Default: `files` in the data directory for `vesta serve`. A cluster offers uploads only with
    /// `s3_bucket`, or with a directory that all connection managers share. Routers need to see the key too.
    pub directory: Option<PathBuf>,
    /// The name of an S3 bucket that only this deployment uses.
    pub s3_bucket: Option<String>,
    /// The URL of an S3-compatible server. Default: Amazon's.
    pub s3_endpoint: Option<String>,
    /// Names the bucket in the host name (`https://BUCKET.s3.example.com`) instead of the path, as some providers
    /// require.
    pub s3_virtual_hosted: bool,
    /// PEM file with the private CA of the S3 server's certificate.
    pub s3_ca: Option<PathBuf>,
    /// The bucket's region. Default: `AWS_REGION`, or else `us-east-1`.
    pub s3_region: Option<String>,
    /// The id of the access key. Default: the `AWS_*` environment variables, or the role of the pod or machine.
    pub s3_access_key_id: Option<String>,
    /// File that contains the access key's secret.
    pub s3_secret_file: Option<PathBuf>,
    /// How often one connection manager deletes the bytes of expired files and of removed accounts. Their links stop
    /// working at once.
    pub sweep_interval: Period,
}

impl Default for Files {
    fn default() -> Self {
        let sweep_interval = Period::from_secs(3600);
        Self {
            directory: Default::default(),
            s3_bucket: Default::default(),
            s3_endpoint: Default::default(),
            s3_virtual_hosted: false,
            s3_ca: None,
            s3_region: Default::default(),
            s3_access_key_id: Default::default(),
            s3_secret_file: Default::default(),
            sweep_interval,
        }
    }
}

/// Certificates by ACME.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Acme {
    /// Orders and renews a certificate for each virtual host that has none configured, and for the host of
    /// `web.public_url`. This accepts the ACME server's terms of service.
    pub enabled: bool,
    /// The URL of the ACME directory.
    pub directory: String,
    /// The contact address of the ACME account.
    pub email: Option<String>,
    /// Listen addresses that answer only HTTP-01 challenges. Port 80 of each name must lead here, or to `web.http`.
    #[serde(deserialize_with = "address::deserialize_list")]
    pub http: Vec<SocketAddr>,
    /// PEM file with the CA of a private ACME server's own certificate.
    pub ca: Option<PathBuf>,
    /// The key id for external account binding, if the CA requires that.
    pub eab_key_id: Option<String>,
    /// File that contains the HMAC key for external account binding, in base64url.
    pub eab_key_file: Option<PathBuf>,
    /// The certificate profile to order, such as `shortlived`. Default: the CA's choice.
    pub profile: Option<String>,
}

impl Default for Acme {
    fn default() -> Self {
        Self {
            enabled: false,
            directory: "https://acme-v02.api.letsencrypt.org/directory".into(),
            email: None,
            http: vec![SocketAddr::from(([0, 0, 0, 0], 80)), SocketAddr::from(([0u16; 8], 80))],
            ca: None,
            eab_key_id: None,
            eab_key_file: None,
            profile: None,
        }
    }
}

/// Parses an `http` or `https` URL that paths can be appended to.
///
/// # Errors
/// `text` is not such a URL. The error names `key`.
pub fn parse_base_url(key: &'static str, text: &str) -> Result<Url, ConfigError> {
    let is_base = |url: &Url| matches!(url.scheme(), "http" | "https") && url.query().or(url.fragment()).is_none();
    Url::parse(text.trim()).ok().filter(is_base).ok_or_else(|| ConfigError::Coded {
        key,
        reason: notice!("setting-not-url", "{text:?} is not a URL such as \"https://chat.example.com\""),
    })
}

/// Validates `[web]`, `[files]` and `[acme]`, and normalizes their URLs.
pub(super) fn validate(settings: &mut Settings) -> Result<(), ConfigError> {
    let Settings { web, files, acme, .. } = settings;
    if let Some(url) = &mut web.public_url {
        *url = parse_base_url("web.public_url", url)?.into();
    }
    for origin in web.origins.iter_mut().filter(|origin| *origin != "*") {
        *origin = parse_base_url("web.origins", origin)?.origin().ascii_serialization();
    }
    if let Some(endpoint) = &files.s3_endpoint {
        parse_base_url("files.s3_endpoint", endpoint)?;
    }
    parse_base_url("acme.directory", &acme.directory)?;
    check_values(settings)
}

/// Whether `name` can be the name of a bucket or a region. A URL cannot.
fn is_s3_name(name: &str) -> bool {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-._:/".contains(character);
    !name.contains("://") && name.chars().all(is_allowed)
}

/// Checks the values other than URLs, and the keys that need or exclude each other.
fn check_values(settings: &Settings) -> Result<(), ConfigError> {
    let Settings { web, files, acme, .. } = settings;
    let invalid = |key, reason: &str| Err(ConfigError::Invalid { key, reason: reason.into() });
    if !files.s3_bucket.as_deref().is_none_or(is_s3_name) {
        return invalid("files.s3_bucket", "must be only the bucket's name, such as vesta-files");
    }
    if !files.s3_region.as_deref().is_none_or(is_s3_name) {
        return invalid("files.s3_region", "must be a region's code, such as eu-central-1");
    }
    if files.s3_access_key_id.as_ref().is_some_and(|id| id.contains(char::is_control)) {
        return invalid("files.s3_access_key_id", "must not contain a line break");
    }
    if web.certificate.is_some() != web.key.is_some() {
        return invalid("web.certificate", "set both web.certificate and web.key");
    }
    if web.certificate.is_some() && web.public_url.is_none() {
        return invalid("web.certificate", "it needs web.public_url");
    }
    if files.s3_bucket.is_some() && files.directory.is_some() {
        return invalid("files.s3_bucket", "set either this or files.directory");
    }
    if files.s3_access_key_id.is_some() != files.s3_secret_file.is_some() {
        return invalid("files.s3_secret_file", "set both files.s3_access_key_id and files.s3_secret_file");
    }
    if files.sweep_interval.0.as_secs() == 0 {
        return invalid("files.sweep_interval", "must be at least 1 s");
    }
    if acme.eab_key_id.is_some() != acme.eab_key_file.is_some() {
        return invalid("acme.eab_key_file", "set both acme.eab_key_id and acme.eab_key_file");
    }
    if acme.enabled && !settings.modules.shared_state.enabled {
        return invalid("acme.enabled", "requires modules.shared_state.enabled = true");
    }
    Ok(())
}

/// The former name of [`parse_base_url`].
#[deprecated(note = "renamed to `parse_base_url`")]
pub use parse_base_url as base_url;
