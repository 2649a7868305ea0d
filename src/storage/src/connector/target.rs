//! Parses a PostgreSQL URL, with the defaults that libpq takes from `PG…` variables.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use sqlx::ConnectOptions;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use url::{Position, Url};

use super::address::{Address, AddressLists};
use super::role::Role;
use super::tls::{TlsSettings, Trust, system_roots_pem};
use crate::fault::OpenError;

/// The parameters that are passed to sqlx. It logs unknown ones with their values, and a value may be a secret.
const DRIVER_PARAMETERS: &[&str] =
    &["application_name", "dbname", "options", "password", "statement-cache-capacity", "user"];
/// The parameters that this module applies.
const OWN_PARAMETERS: &[&str] = &[
    "channel_binding",
    "connect_timeout",
    "host",
    "hostaddr",
    "load_balance_hosts",
    "port",
    "ssl_min_protocol_version",
    "sslcert",
    "sslcrl",
    "sslkey",
    "sslmode",
    "sslrootcert",
    "target_session_attrs",
];

/// The servers that a URL names, and how to choose among them.
#[derive(Clone)]
pub(crate) struct HostList {
    /// Never empty.
    pub(super) targets: Vec<Arc<Target>>,
    pub(super) role: Role,
    /// `load_balance_hosts=random`.
    pub is_balanced: bool,
    /// The time that each host has to accept a connection.
    pub(super) connect_timeout: Option<Duration>,
    source: Arc<Source>,
}

/// The settings that all hosts of a URL share.
struct Source {
    /// The URL without its hosts.
    url: Url,
    parameters: Parameters,
    password: Option<String>,
}

impl HostList {
    /// `password` takes precedence over a password in the URL.
    pub fn parse(text: &str, password: Option<&str>) -> Result<Self, OpenError> {
        let (mut url, authority) = parse_url(text.strip_prefix("jdbc:").unwrap_or(text))?;
        // An unescaped `/` in a password ends the authority early, so parts of the password would be taken for hosts.
        if authority.contains(',') && url.path().contains('@') {
            return Err(invalid("it has an @ after its hosts (in a password, write / as %2F)"));
        }
        let parameters = Parameters::take_from(&mut url, text.starts_with("jdbc:"));
        let mut targets = Vec::new();
        for address in parameters.addresses(&authority).map_err(invalid)? {
            targets.push(Arc::new(Target::new(url.clone(), address, &parameters, password)?));
        }
        let is_balanced = parameters.is_balanced()?;
        if is_balanced {
            fastrand::shuffle(&mut targets);
        }
        let role = Role::parse(parameters.get("target_session_attrs").as_deref().unwrap_or("any")).map_err(invalid)?;
        Ok(Self {
            targets,
            role,
            is_balanced,
            connect_timeout: parameters.connect_timeout()?,
            source: Arc::new(Source { url, parameters, password: password.map(str::to_owned) }),
        })
    }

    /// Another server, with the same credentials and settings.
    pub fn with_address(&self, host: &str, port: u16) -> Result<Self, OpenError> {
        let Source { url, parameters, password } = &*self.source;
        let address = Address { host: Some(host.into()), ip: None, port: Some(port) };
        let target = Target::new(url.clone(), address, parameters, password.as_deref())?;
        Ok(Self { targets: vec![Arc::new(target)], ..self.clone() })
    }

    /// Whether both lists stem from one call of [`HostList::parse`].
    pub fn is_from_same_url(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.source, &other.source)
    }

    /// Fails if the URL excludes every server that accepts writes.
    pub fn check_allows_writes(&self) -> Result<(), OpenError> {
        match self.role {
            Role::ReadOnly | Role::Standby => Err(invalid(
                "target_session_attrs excludes the primary. Set it to read-write, and name standbys in storage.replica_url",
            )),
            _ => Ok(()),
        }
    }

    /// One list for each host.
    pub fn split(&self) -> impl Iterator<Item = Self> {
        self.targets.iter().map(|target| Self { targets: vec![target.clone()], ..self.clone() })
    }
}

/// A server, and how to connect to it.
pub(super) struct Target {
    /// The host and port, for messages. It holds no secret.
    pub name: String,
    pub options: PgConnectOptions,
    pub tls: TlsSettings,
    pub requires_channel_binding: bool,
}

fn invalid(reason: impl ToString) -> OpenError {
    OpenError::Url(reason.to_string())
}

impl Target {
    fn new(url: Url, address: Address, parameters: &Parameters, password: Option<&str>) -> Result<Self, OpenError> {
        let options = driver_options(url, &address)?;
        let server_name = address.host.unwrap_or_else(|| options.get_host().to_owned());
        // PgBouncer refuses the start-up parameter `extra_float_digits`, and no column is a float.
        let mut options = options.application_name("vesta").extra_float_digits(None);
        if let Some(password) = password {
            options = options.password(password);
        }
        let is_unix_socket = options.get_socket().is_some() || options.get_host().starts_with('/');
        let (mode, trust) =
            if is_unix_socket { (PgSslMode::Disable, Trust::Anyone) } else { parameters.mode_and_trust()? };
        let requires_channel_binding = parameters.requires_channel_binding()?;
        let mode = if requires_channel_binding { mode_for_channel_binding(mode)? } else { mode };
        if trust == Trust::System {
            options = options.ssl_root_cert_from_pem(system_roots_pem());
        }
        let minimum_version = parameters.get("ssl_min_protocol_version");
        let tls = TlsSettings {
            server_name,
            checks_name: matches!(mode, PgSslMode::VerifyFull),
            trust,
            revocation_list: parameters.get("sslcrl"),
            certificate: parameters.get("sslcert"),
            key: parameters.get("sslkey"),
            requires_tls13: minimum_version.is_some_and(|it| it.eq_ignore_ascii_case("TLSv1.3")),
        };
        Ok(Self {
            name: display_name(&options, &tls.server_name),
            options: options.ssl_mode(mode),
            tls,
            requires_channel_binding,
        })
    }

    /// Whether sqlx's own TLS would differ from libpq's for these settings, whatever the server's certificate is.
    pub fn needs_tunnel(&self) -> bool {
        let tls = &self.tls;
        matches!(tls.trust, Trust::File(_))
            || tls.revocation_list.is_some()
            || tls.certificate.is_some()
            || tls.requires_tls13
            || self.requires_channel_binding
            || tls.server_name != self.options.get_host()
    }
}

/// sqlx's options for one address of a URL.
fn driver_options(mut url: Url, address: &Address) -> Result<PgConnectOptions, OpenError> {
    // The host and port go into the URL, because sqlx searches `.pgpass` for them while it parses the URL.
    if let Some(ip) = address.ip {
        url.query_pairs_mut().append_pair("host", &ip.to_string());
    } else if let Some(host) = &address.host {
        url.query_pairs_mut().append_pair("host", host);
    }
    if let Some(port) = address.port {
        url.query_pairs_mut().append_pair("port", &port.to_string());
    }
    PgConnectOptions::from_url(&url).map_err(invalid)
}

/// Makes TLS mandatory, because channel binding needs it.
fn mode_for_channel_binding(mode: PgSslMode) -> Result<PgSslMode, OpenError> {
    match mode {
        PgSslMode::Disable => {
            Err(invalid("channel_binding=require needs TLS, so neither sslmode=disable nor a Unix socket"))
        }
        PgSslMode::Allow | PgSslMode::Prefer => Ok(PgSslMode::Require),
        _ => Ok(mode),
    }
}

/// The host and port as messages show them. The address is added if it differs from the server's name.
fn display_name(options: &PgConnectOptions, server_name: &str) -> String {
    let port = options.get_port();
    match (options.get_socket(), options.get_host()) {
        (Some(directory), _) => format!("{}:{port}", directory.display()),
        (None, host) if host != server_name => format!("{server_name}:{port} ({host})"),
        (None, host) if host.contains(':') => format!("[{host}]:{port}"),
        (None, host) => format!("{host}:{port}"),
    }
}

/// Returns the URL without its hosts and ports, and those as text. Also accepts what only libpq takes for a URL:
/// several hosts, a user or a port without a host, and `#` or `?` in the password.
fn parse_url(text: &str) -> Result<(Url, String), OpenError> {
    let rest = text.strip_prefix("postgres://").or_else(|| text.strip_prefix("postgresql://"));
    let rest = rest.ok_or_else(|| invalid("it does not begin with postgres://"))?;
    // An `@` in the fragment shows that the `#` is part of the password.
    let has_hash_in_password = |url: &Url| url.fragment().is_some_and(|fragment| fragment.contains('@'));
    if let Some(url) = Url::parse(text).ok().filter(|url| !has_hash_in_password(url)) {
        let login = url[Position::BeforeUsername..Position::BeforeHost].trim_end_matches('@');
        let authority = &url[Position::BeforeHost..Position::AfterPort];
        return Ok((url_without_hosts(login, &url[Position::BeforePath..])?, authority.into()));
    }
    // Only libpq would accept this URL, so it is split by hand. The login ends at the last `@` before the path.
    let before_path = rest.split('/').next().unwrap_or(rest);
    let (login, rest) = match before_path.rfind('@') {
        Some(login_end) => (&rest[..login_end], &rest[login_end + 1..]),
        None => ("", rest),
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    Ok((url_without_hosts(login, path)?, authority.into()))
}

/// Moves the login to the query, because a URL without a host cannot have one.
fn url_without_hosts(login: &str, path: &str) -> Result<Url, OpenError> {
    let mut url = Url::parse(&format!("postgres://{path}")).map_err(invalid)?;
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let mut query = String::new();
    for (name, value) in [("user", user), ("password", password)] {
        if !value.is_empty() {
            let escaped = value.replace('&', "%26").replace('+', "%2B");
            query += &format!("{name}={escaped}&");
        }
    }
    query += url.query().unwrap_or_default();
    url.set_query(Some(&query));
    Ok(url)
}

/// Translates the name that sqlx or JDBC gives a parameter to the name that this module uses.
fn canonical_name(name: String, is_jdbc: bool) -> String {
    match name.as_str() {
        "ssl-mode" | "ssl-cert" | "ssl-key" | "ssl-root-cert" => name.replace('-', ""),
        "ssl-ca" => "sslrootcert".into(),
        "channelBinding" => "channel_binding".into(),
        "connectTimeout" => "connect_timeout".into(),
        "loadBalanceHosts" => "load_balance_hosts".into(),
        "targetServerType" => "target_session_attrs".into(),
        "currentSchema" if is_jdbc => "options[search_path]".into(),
        _ => name,
    }
}

/// The values of [`OWN_PARAMETERS`].
struct Parameters(HashMap<String, String>);

impl Parameters {
    /// Takes this module's parameters out of `url`, and leaves only those of sqlx there.
    fn take_from(url: &mut Url, is_jdbc: bool) -> Self {
        let mut own = HashMap::new();
        let mut driver = Vec::new();
        for (name, value) in url.query_pairs().into_owned() {
            let name = canonical_name(name, is_jdbc);
            match (name.as_str(), value.as_str()) {
                // Other ways to ask for TLS, which an explicit `sslmode` overrides. JDBC's driver then also verifies
                // the certificate.
                ("ssl", "true") | ("requiressl", "1") => {
                    own.entry("sslmode".into()).or_insert(if is_jdbc { "verify-full" } else { "require" }.into());
                }
                // Vesta never uses GSSAPI encryption.
                ("gssencmode", "disable") => {}
                (known, _) if OWN_PARAMETERS.contains(&known) => drop(own.insert(name, value)),
                (known, _) if DRIVER_PARAMETERS.contains(&known) || known.starts_with("options[") => {
                    driver.push((name, value));
                }
                _ => tracing::warn!(parameter = name, "ignoring an unsupported parameter of the database URL"),
            }
        }
        url.query_pairs_mut().clear().extend_pairs(driver);
        Self(own)
    }

    /// A parameter, or else its variable, such as `PGSSLMODE`.
    fn get(&self, name: &str) -> Option<String> {
        let variable = || std::env::var(format!("PG{}", name.replace('_', "").to_uppercase())).ok();
        self.0.get(name).cloned().or_else(variable).filter(|value| !value.is_empty())
    }

    /// A parameter takes precedence over the URL's authority, and that over a variable.
    fn addresses(&self, authority: &str) -> Result<Vec<Address>, String> {
        let mut lists = AddressLists::from_authority(authority)?;
        lists.ips = self.0.get("hostaddr").cloned().unwrap_or_default();
        if let Some(hosts) = self.0.get("host") {
            lists.hosts.clone_from(hosts);
        } else if lists.hosts.is_empty() && lists.ips.is_empty() {
            lists.hosts = self.get("host").unwrap_or_default();
            lists.ips = self.get("hostaddr").unwrap_or_default();
        }
        if self.0.contains_key("port") || lists.ports.is_empty() {
            lists.ports = self.get("port").unwrap_or_default();
        }
        lists.pair()
    }

    fn is_balanced(&self) -> Result<bool, OpenError> {
        match self.get("load_balance_hosts").as_deref() {
            Some("random" | "true") => Ok(true),
            None | Some("disable" | "false") => Ok(false),
            Some(_) => Err(invalid("load_balance_hosts must be disable or random")),
        }
    }

    /// The timeout for each host. `None` selects the default, also for zero or less, with which libpq waits forever.
    fn connect_timeout(&self) -> Result<Option<Duration>, OpenError> {
        let text = self.0.get("connect_timeout").cloned().or_else(|| std::env::var("PGCONNECT_TIMEOUT").ok());
        let Some(text) = text.filter(|text| !text.is_empty()) else { return Ok(None) };
        let seconds: i32 = text.trim().parse().map_err(|_| invalid("connect_timeout must be a number of seconds"))?;
        Ok((seconds > 0).then(|| Duration::from_secs(seconds.unsigned_abs().into())))
    }

    fn requires_channel_binding(&self) -> Result<bool, OpenError> {
        match self.get("channel_binding").as_deref() {
            Some("require") => Ok(true),
            None | Some("disable" | "prefer") => Ok(false),
            Some(_) => Err(invalid("channel_binding must be disable, prefer or require")),
        }
    }

    /// The value of `sslmode`, which is `prefer` by default.
    fn ssl_mode(&self) -> Result<PgSslMode, OpenError> {
        // `get` alone would skip an empty `sslmode=`, as from an unset variable in a template. That must be an error,
        // and not mean `prefer`.
        let Some(text) = self.0.get("sslmode").cloned().or_else(|| self.get("sslmode")) else {
            return Ok(PgSslMode::Prefer);
        };
        text.parse().map_err(|_| {
            invalid("sslmode or PGSSLMODE must be disable, allow, prefer, require, verify-ca or verify-full")
        })
    }

    /// The effective TLS mode and the trusted CAs, which follow from `sslmode` and `sslrootcert` together.
    fn mode_and_trust(&self) -> Result<(PgSslMode, Trust), OpenError> {
        use PgSslMode::{Prefer, Require, VerifyCa, VerifyFull};
        let mode = self.ssl_mode()?;
        match (mode, self.get("sslrootcert").as_deref()) {
            (VerifyFull | Prefer, Some("system")) => Ok((VerifyFull, Trust::System)),
            (_, Some("system")) => Err(invalid("sslrootcert=system needs sslmode=verify-full")),
            (VerifyFull | VerifyCa, None) => Ok((mode, Trust::System)),
            (VerifyFull | VerifyCa, Some(file)) => match std::fs::File::open(file) {
                Ok(_) => Ok((mode, Trust::File(file.into()))),
                Err(error) => Err(OpenError::Refused(format!("TLS error: cannot read sslrootcert {file}: {error}"))),
            },
            // As in libpq, `require` verifies the certificate's chain if the CA file exists.
            (Require, Some(file)) if Path::new(file).exists() => Ok((VerifyCa, Trust::File(file.into()))),
            _ => Ok((mode, Trust::Anyone)),
        }
    }
}
