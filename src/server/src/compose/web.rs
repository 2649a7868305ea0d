//! Derives the web listener's configuration from the server's settings. `vesta serve` has defaults that a cluster's
//! nodes lack.

use std::collections::HashSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use url::Url;
use vesta_connection_manager::web::{ChatConfig, FilesConfig, S3Config, Storage, WebConfig};
use vesta_connection_manager::{AcmeConfig, HostCertificate};

use super::Roles;
use super::manager_hosts::ManagerHosts;
use crate::config::{ConfigError, Settings, secrets};
use crate::program::program;

/// Where packages and the image install the chat page.
const SYSTEM_CHAT_DIRECTORY: &str = "/usr/share/vesta/chat";

const DEFAULT_HTTP_PORT: u16 = 7070;
const DEFAULT_HTTPS_PORT: u16 = 7443;

struct ListenAddresses {
    http: Vec<SocketAddr>,
    https: Vec<SocketAddr>,
    /// Whether these are the defaults of `vesta serve`, because the configuration sets neither key.
    is_default: bool,
}

fn listen_addresses(settings: &Settings, roles: Roles) -> ListenAddresses {
    let loopback = |port| vec![SocketAddr::from((Ipv4Addr::LOCALHOST, port))];
    match (settings.web.http.clone(), settings.web.https.clone()) {
        (None, None) if roles == Roles::All => {
            ListenAddresses { http: loopback(DEFAULT_HTTP_PORT), https: loopback(DEFAULT_HTTPS_PORT), is_default: true }
        }
        (http, https) => {
            ListenAddresses { http: http.unwrap_or_default(), https: https.unwrap_or_default(), is_default: false }
        }
    }
}

/// Builds the web listener's configuration.
///
/// # Errors
/// The S3 secret cannot be read.
pub fn config(settings: &Settings, data: &Path, roles: Roles) -> Result<WebConfig, ConfigError> {
    let ListenAddresses { http: http_addresses, https: https_addresses, is_default } =
        listen_addresses(settings, roles);
    let has_listener = !http_addresses.is_empty() || !https_addresses.is_empty();
    let Settings { web, files, .. } = settings;
    let stores_uploads = has_listener && has_upload_storage(settings, roles);
    let storage = if stores_uploads { Some(upload_storage(settings, data)?) } else { None };
    // Nobody has asked for the default addresses, so the server also starts if their ports are in use.
    let optional_addresses = if is_default { [&http_addresses[..], &https_addresses].concat() } else { Vec::new() };
    Ok(WebConfig {
        optional_addresses,
        http_addresses,
        https_addresses,
        public_url: public_url(settings),
        public_ips: web.public_ips.clone(),
        allowed_origins: web.origins.clone(),
        chat: chat_page_config(settings, data),
        refusal_page: Some(vesta_admin::account::refusal_page),
        files: storage.map(|storage| FilesConfig { storage, sweep_interval: files.sweep_interval.0 }),
    })
}

/// The configured bucket or directory.
pub(crate) fn upload_storage(settings: &Settings, data: &Path) -> Result<Storage, ConfigError> {
    let files = &settings.files;
    Ok(match &files.s3_bucket {
        Some(bucket) => Storage::S3(S3Config {
            bucket: bucket.clone(),
            endpoint: files.s3_endpoint.clone(),
            is_virtual_hosted: files.s3_virtual_hosted,
            ca_file: files.s3_ca.clone(),
            region: files.s3_region.clone(),
            credentials: secrets::s3_credentials(settings)?,
        }),
        None => Storage::Directory(files.directory.clone().unwrap_or_else(|| data.join("files"))),
    })
}

/// Opens the storage of uploaded files for exports, erasure and copies. Fails on a router that lacks bucket access or
/// the directory.
pub fn open_upload_storage(settings: &Settings, data: &Path) -> vesta_import_export::personal::FileStoreResult {
    match upload_storage(settings, data).map_err(|error| error.to_string())? {
        Storage::S3(S3Config { endpoint: None, region: None, credentials: None, .. }) => {
            Err("this node has no access to the bucket: set files.s3_region or files.s3_endpoint, and its credentials"
                .into())
        }
        Storage::Directory(path) if settings.files.directory.is_some() && !path.is_dir() => {
            Err(format!("this node has no directory {}", path.display()))
        }
        storage => storage.open(),
    }
}

/// The chat page, if it is enabled.
pub fn chat_page_config(settings: &Settings, data: &Path) -> Option<ChatConfig> {
    if !settings.web.chat {
        return None;
    }
    let directory = match &settings.web.chat_directory {
        Some(configured) => configured.clone(),
        None if Path::new(SYSTEM_CHAT_DIRECTORY).exists() => PathBuf::from(SYSTEM_CHAT_DIRECTORY),
        None => data.join("chat"),
    };
    let install_command = chat_install_command(&directory);
    Some(ChatConfig { directory, install_command })
}

/// The shell command that installs the chat page in `directory`.
fn chat_install_command(directory: &Path) -> String {
    if directory == Path::new(crate::chat_page::DEFAULT_DIRECTORY) {
        return format!("{} chat-page install", program());
    }
    let shell_escaped = directory.to_string_lossy().replace('\'', r"'\''");
    format!("{} chat-page install --directory '{shell_escaped}'", program())
}

/// The chat page's URL for the console's link. `None` if the page is disabled, or if the configuration does not tell
/// its address.
pub(super) fn chat_page_url(settings: &Settings, roles: Roles, domain: &str) -> Option<String> {
    // Without a public URL, the console's user is on the server's machine.
    let is_local = roles == Roles::All && settings.console.public_url.is_none();
    let http = listen_addresses(settings, roles).http;
    let local = if is_local { http.first().map(|http| format!("http://localhost:{}", http.port())) } else { None };
    if !settings.web.chat {
        return None;
    }
    let listener = browser_url(settings, roles, domain).or(local)?;
    Some(format!("{}/chat/", listener.trim_end_matches('/')))
}

/// Whether uploads can be stored. Only `vesta serve` has a default directory for them.
fn has_upload_storage(settings: &Settings, roles: Roles) -> bool {
    roles == Roles::All || settings.files.s3_bucket.is_some() || settings.files.directory.is_some()
}

fn public_url(settings: &Settings) -> Option<Url> {
    settings.web.public_url.as_ref()?.parse().ok()
}

/// The default of `modules.upload.url`. `None` if clients of this domain could not reach it, or if files cannot be
/// stored.
pub fn upload_url(settings: &Settings, roles: Roles, domain: &str) -> Option<String> {
    if has_upload_storage(settings, roles) { listener_url(settings, roles, domain) } else { None }
}

/// The listener's URL for links that people open. On `localhost` it is the plain one, because browsers reject a
/// self-signed certificate.
pub(super) fn browser_url(settings: &Settings, roles: Roles, domain: &str) -> Option<String> {
    plain_http_upload_url(settings, roles, domain).or_else(|| listener_url(settings, roles, domain))
}

/// Whether only this machine can use the domain (RFC 6761 §6.3).
fn is_localhost(domain: &str) -> bool {
    domain.rsplit('.').next() == Some("localhost")
}

/// The URL at which clients of `domain` reach the listener. Only `vesta serve` derives it from its listen addresses.
fn listener_url(settings: &Settings, roles: Roles, domain: &str) -> Option<String> {
    if let Some(url) = &settings.web.public_url {
        return Some(url.clone());
    }
    if roles != Roles::All {
        return None;
    }
    let https = listen_addresses(settings, roles).https;
    let reachable = https.iter().find(|address| is_localhost(domain) || !address.ip().is_loopback());
    match reachable {
        Some(address) => Url::parse(&format!("https://{domain}:{}", address.port())).ok().map(Into::into),
        None => plain_http_upload_url(settings, roles, domain),
    }
}

/// The upload URL for sessions on the plain HTTP listener. Set only for `vesta serve` on `localhost` without a public
/// URL.
pub fn plain_http_upload_url(settings: &Settings, roles: Roles, domain: &str) -> Option<String> {
    let is_local = roles == Roles::All && is_localhost(domain) && settings.web.public_url.is_none();
    if is_local {
        listen_addresses(settings, roles).http.first().map(|http| format!("http://localhost:{}/", http.port()))
    } else {
        None
    }
}

/// The DNS name in `web.public_url`, if it is not a virtual host's domain.
fn public_url_domain(settings: &Settings) -> Option<String> {
    let name = vesta_xmpp::jid::prepare_domain(public_url(settings)?.domain()?).ok()?.into_owned();
    settings.hosts.iter().all(|host| host.domain != name).then_some(name)
}

/// The files of `web.certificate`.
pub fn certificate(settings: &Settings) -> Option<HostCertificate> {
    let certificate = settings.web.certificate.clone()?;
    let key = settings.web.key.clone()?;
    Some(HostCertificate { host: public_url_domain(settings)?, certificate, key })
}

/// The ACME configuration, without its [names](acme_names). `None` if ACME is disabled.
pub fn acme_config(settings: &Settings) -> Option<AcmeConfig> {
    let acme = &settings.acme;
    if !acme.enabled {
        return None;
    }
    Some(AcmeConfig {
        domain_names: Vec::new(),
        directory_url: acme.directory.clone(),
        email: acme.email.clone(),
        ca_file: acme.ca.clone(),
        challenge_addresses: acme.http.clone(),
        // Only connection managers read the secret.
        external_account: None,
        profile: acme.profile.clone(),
    })
}

/// The DNS names that need a certificate and have none configured.
pub(super) fn acme_names(hosts: &ManagerHosts) -> Vec<String> {
    let settings = &*hosts.settings;
    let mut names = Vec::new();
    for host in settings.hosts.iter().filter(|host| host.certificate.is_none()) {
        names.push(host.domain.clone());
        // Other servers check the certificates of services and components too.
        if settings.federation.is_enabled()
            && let Some(derived) = hosts.by_domain.get(&host.domain)
        {
            names.extend(derived.federated_subdomains.iter().cloned());
        }
    }
    // Without an HTTPS listener, a reverse proxy terminates TLS for `web.public_url` and holds that certificate.
    let has_https_listener = settings.web.https.as_ref().is_some_and(|https| !https.is_empty());
    if has_https_listener && settings.web.certificate.is_none() {
        names.extend(public_url_domain(settings));
    }
    let configured = HashSet::<_>::from_iter(super::host_certificates(settings).into_iter().map(|files| files.host));
    names.retain(|name| !configured.contains(name));
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uploads_are_offered_only_with_a_reachable_url_and_a_storage() {
        let url =
            |toml: &str, roles, domain| upload_url(&toml::from_str(toml).unwrap(), roles, domain).unwrap_or_default();
        assert_eq!(url("", Roles::All, "localhost"), "https://localhost:7443/");
        assert_eq!(url("web.http = ['127.0.0.1:80']", Roles::All, "localhost"), "http://localhost:80/");
        assert_eq!(url("", Roles::All, "example.com"), "");
        assert_eq!(url("web.https = [':443']", Roles::All, "example.com"), "https://example.com/");
        let public = "web.public_url = 'https://chat.example.com/'\n";
        assert_eq!(url(public, Roles::SessionRouter, "example.com"), "");
        let with_bucket = format!("{public}files.s3_bucket = 'b'");
        assert_eq!(url(&with_bucket, Roles::SessionRouter, "example.com"), "https://chat.example.com/");
    }
}
