//! Turns a PostgreSQL URL into connection options, with libpq's rules for TLS.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::RootCertStore;
use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use url::Url;

use crate::fault::OpenError;

/// The parameters that sqlx understands. It logs all others with their values, and a value may be a secret.
const SUPPORTED_PARAMETERS: &[&str] = &[
    "application_name",
    "dbname",
    "host",
    "hostaddr",
    "options",
    "password",
    "port",
    "ssl-cert",
    "ssl-key",
    "ssl-mode",
    "sslcert",
    "sslkey",
    "sslmode",
    "statement-cache-capacity",
    "user",
];
/// The spellings of the parameter that names the CA file.
const ROOT_CERTIFICATE_PARAMETERS: &[&str] = &["sslrootcert", "ssl-root-cert", "ssl-ca"];

/// Parses `url`. `password` takes precedence over a password in the URL.
pub(crate) fn parse(url: &str, password: Option<&str>) -> Result<PgConnectOptions, OpenError> {
    let invalid = |reason: &dyn std::fmt::Display| OpenError::Url(reason.to_string());
    if !(url.starts_with("postgres://") || url.starts_with("postgresql://")) {
        return Err(invalid(&"it does not begin with postgres://"));
    }
    let mut url = Url::parse(url).map_err(|error| invalid(&error))?;
    let mut root = std::env::var("PGSSLROOTCERT").ok();
    let mut supported = Vec::new();
    for (name, value) in url.query_pairs().into_owned() {
        if ROOT_CERTIFICATE_PARAMETERS.contains(&name.as_str()) {
            root = Some(value);
        } else if SUPPORTED_PARAMETERS.contains(&name.as_str()) || name.starts_with("options[") {
            supported.push((name, value));
        } else {
            tracing::warn!(parameter = name, "ignoring an unsupported parameter of the database URL");
        }
    }
    url.query_pairs_mut().clear().extend_pairs(supported);
    let options = PgConnectOptions::from_url(&url).map_err(|error| invalid(&error))?;
    if options.get_host().contains(',') {
        return Err(invalid(
            &"it names several hosts, but one address must lead to the primary, also after a failover",
        ));
    }
    // PgBouncer refuses the start-up parameter `extra_float_digits`, and no column is a float.
    let options = options.application_name("vesta").extra_float_digits(None);
    let options = password.into_iter().fold(options, PgConnectOptions::password);
    with_trusted_roots(options, root.as_deref().filter(|root| !root.is_empty()))
}

fn with_trusted_roots(options: PgConnectOptions, root: Option<&str>) -> Result<PgConnectOptions, OpenError> {
    match (options.get_ssl_mode(), root) {
        (PgSslMode::VerifyFull | PgSslMode::Prefer, Some("system")) => {
            Ok(options.ssl_mode(PgSslMode::VerifyFull).ssl_root_cert_from_pem(system_roots()))
        }
        (_, Some("system")) => Err(OpenError::Url("sslrootcert=system needs sslmode=verify-full".into())),
        (PgSslMode::VerifyFull | PgSslMode::VerifyCa, None) => Ok(options.ssl_root_cert_from_pem(system_roots())),
        (PgSslMode::VerifyFull | PgSslMode::VerifyCa, Some(file)) => match std::fs::File::open(file) {
            Ok(_) => Ok(options.ssl_root_cert(file)),
            Err(error) => Err(OpenError::Refused(format!("TLS error: cannot read sslrootcert {file}: {error}"))),
        },
        (PgSslMode::Require, Some(file)) if Path::new(file).exists() => {
            Ok(options.ssl_mode(PgSslMode::VerifyCa).ssl_root_cert(file))
        }
        _ => Ok(options),
    }
}

/// The operating system's CA certificates as PEM, without those that rustls cannot use.
fn system_roots() -> Vec<u8> {
    let found = rustls_native_certs::load_native_certs();
    for error in &found.errors {
        tracing::warn!(%error, "cannot read some of the system's CA certificates");
    }
    let usable = found.certs.into_iter().filter(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok());
    let pem = |der| format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der));
    usable.map(pem).collect::<String>().into_bytes()
}
