//! Reads the configuration file, applies the environment, and validates the result. Errors name the key and the remedy.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Map;
use vesta_notice::{Notice, notice};
use vesta_router::router::SHARDS_MAX;

use super::Settings;
use super::document::SchemaNode;
use super::normalize::normalize;
use super::runtime::{ExplicitKeys, root_schema};
use super::{renamed, syntax, variables};

/// An error in loading or validating the configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file can't be read.
    #[error("the configuration {path} can't be read: {reason}")]
    File {
        /// The path that could not be used.
        path: PathBuf,
        /// The underlying I/O error.
        reason: std::io::Error,
    },
    /// The file is not valid TOML. The message omits the offending line, which may contain a secret.
    #[error("the configuration {path} is not valid TOML in line {line}: {reason}")]
    Syntax {
        /// The path that could not be used.
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
        /// The cause, as text for the operator.
        reason: String,
    },
    /// A key is unknown.
    #[error("{origin}: there is no key {key:?}{}", suggestion_suffix(.nearest))]
    UnknownKey {
        /// The file or environment variable that set the key.
        origin: String,
        /// The key's dotted path.
        key: String,
        /// The most similar known key.
        nearest: Option<String>,
    },
    /// A value has the wrong type.
    #[error("{origin}: {reason}")]
    Value {
        /// The file or environment variable that set the value.
        origin: String,
        /// The key and the problem.
        reason: String,
    },
    /// A value is invalid or conflicts with another.
    #[error("{key}: {reason}")]
    Invalid {
        /// The configuration key.
        key: &'static str,
        /// The problem and its remedy.
        reason: String,
    },
    /// As [`ConfigError::Invalid`], for a key that can change at run time, so that the console translates the reason.
    #[error("{key}: {reason}")]
    Coded {
        /// The configuration key.
        key: &'static str,
        /// The problem and its remedy.
        reason: Notice,
    },
}

/// An error about one key has the arguments `key` and `reason`. Its field is that key, unless the reason names one.
impl From<ConfigError> for Notice {
    fn from(error: ConfigError) -> Self {
        let english = error.to_string();
        let (key, reason) = match error {
            ConfigError::Invalid { key, reason } => (key, reason.into()),
            ConfigError::Coded { key, reason } => (key, reason),
            _ => return invalid_configuration(english),
        };
        let whole = match reason.code() {
            Some(_) => reason.clone().reworded(|_| english),
            None => invalid_configuration(english),
        };
        whole.at(reason.field().unwrap_or(key)).with("key", key).with("reason", reason)
    }
}

/// The notice for a cause that has no code of its own, such as the parser's.
pub(crate) fn invalid_configuration(rest: String) -> Notice {
    notice!("configuration-invalid", "{rest}", rest)
}

fn suggestion_suffix(nearest: &Option<String>) -> String {
    nearest.as_ref().map_or_else(String::new, |nearest| format!(": did you mean {nearest:?}?"))
}

/// The upper bound of `limits.stanza`. Nodes exchange stanzas in batches, in messages of up to 16 MiB.
const STANZA_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// The upper bound of `limits.send_buffer`. The bytes queued for one client are counted in 32 bits.
const SEND_BUFFER_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// Reads the file, if one is given, and applies the overrides in `environment`.
///
/// # Errors
/// Returns the first error found.
pub fn load(
    file: Option<&Path>,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<Settings, ConfigError> {
    let table = match file {
        Some(path) => {
            let content = std::fs::read(path).map_err(|reason| ConfigError::File { path: path.into(), reason })?;
            syntax::parse(path, &content)?
        }
        None => toml::Table::new(),
    };
    load_table(table, file.map_or_else(String::new, |path| path.display().to_string()), environment)
}

/// As [`load`], for a file that is parsed already. `origin` names the file in errors.
pub(super) fn load_table(
    mut table: toml::Table,
    origin: String,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<Settings, ConfigError> {
    let root = root_schema();
    renamed::rename_keys(&mut table).map_err(|reason| ConfigError::Value { origin: origin.clone(), reason })?;
    #[cfg(not(feature = "bridges"))]
    super::bridges::remove_empty_table(&mut table)?;
    normalize(&mut table, root);
    check_keys(&table, root, "", &origin)?;
    // If the file is valid by itself, a later type error comes from a variable.
    let file_only = Settings::deserialize(toml::Value::Table(table.clone()));
    variables::apply_environment(&mut table, &key_paths(root), environment)?;
    normalize(&mut table, root);
    let settings: Settings = toml::Value::Table(table.clone()).try_into().map_err(|error: toml::de::Error| {
        let origin = if file_only.is_ok() { "the environment".into() } else { origin.clone() };
        let reason = match syntax::describe_lookalike(error.message()) {
            Some(lookalike) => format!("{}; the value has {lookalike}", error.to_string().trim_end()),
            None => error.to_string(),
        };
        ConfigError::Value { origin, reason }
    })?;
    syntax::check_locations("", &toml::Value::Table(table.clone()))
        .map_err(|reason| ConfigError::Value { origin: "the configuration".into(), reason })?;
    validate(Settings { explicit: ExplicitKeys(table), ..settings })
}

/// Finds the first key that the schema does not know.
fn check_keys(table: &toml::Table, node: SchemaNode, path: &str, origin: &str) -> Result<(), ConfigError> {
    for (name, value) in table {
        let path_of = |name: String| if path.is_empty() { name } else { format!("{path}.{name}") };
        let key_path = path_of(name.clone());
        let Some(field) = node.field(name) else {
            let known = node.properties().into_iter().flat_map(Map::keys).map(String::as_str);
            let nearest = match closest_name(name, known) {
                Some(similar) => Some(path_of(similar)),
                // The key may be in the wrong table, so search all tables.
                None => nearest_path(name, &key_paths(root_schema())),
            };
            return Err(ConfigError::UnknownKey { origin: origin.into(), key: key_path, nearest });
        };
        match value {
            // A host's module overrides use the schema of the top-level `modules` table.
            toml::Value::Table(table) if key_path == "hosts.modules" => {
                check_keys(table, root_schema().field("modules").unwrap_or(field), &key_path, origin)?;
            }
            toml::Value::Table(table) if field.properties().is_some() => check_keys(table, field, &key_path, origin)?,
            toml::Value::Array(values) => {
                for table in values.iter().filter_map(toml::Value::as_table) {
                    if let Some(item) = field.items() {
                        check_keys(table, item, &key_path, origin)?;
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// The paths of all keys that are not inside arrays.
pub(super) fn key_paths(table: SchemaNode) -> Vec<Vec<String>> {
    let mut paths = Vec::new();
    for name in table.properties().into_iter().flat_map(Map::keys) {
        match table.field(name).filter(|field| field.properties().is_some()) {
            Some(field) => paths.extend(key_paths(field).into_iter().map(|path| [vec![name.clone()], path].concat())),
            None => paths.push(vec![name.clone()]),
        }
    }
    paths
}

/// The dotted path of the first key whose last part is `name`.
fn nearest_path(name: &str, keys: &[Vec<String>]) -> Option<String> {
    keys.iter().find(|path| path.last().is_some_and(|last| last == name)).map(|path| path.join("."))
}

/// The known name most similar to `name`, if any is close enough.
pub(super) fn closest_name<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let (distance, best) = known.into_iter().map(|it| (edit_distance(name, it), it)).min()?;
    (distance <= name.len().max(best.len()) / 2).then(|| best.to_owned())
}

/// The Levenshtein distance.
fn edit_distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    // After `i` letters of `a`, `row[j]` is their distance to the first `j` letters of `b`.
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, letter) in a.chars().enumerate() {
        let previous_row = row.clone();
        row[0] = i + 1;
        for (j, other) in b.iter().enumerate() {
            let substitution = previous_row[j] + usize::from(letter != *other);
            let deletion = previous_row[j + 1] + 1;
            let insertion = row[j] + 1;
            row[j + 1] = substitution.min(deletion).min(insertion);
        }
    }
    row[b.len()]
}

/// Normalizes the `domain` that a key's `value` names.
pub(super) fn prepare_domain(key: &'static str, value: &str, domain: &str) -> Result<String, ConfigError> {
    let reason = |cause| notice!("setting-not-domain", "{value:?} is not a domain: {cause}", value);
    let prepared = vesta_xmpp::jid::prepare_domain(domain);
    prepared.map(Into::into).map_err(|cause| ConfigError::Coded { key, reason: reason(cause) })
}

/// Checks the constraints that the types cannot express.
pub(super) fn validate(settings: Settings) -> Result<Settings, ConfigError> {
    validate_change(settings, None)
}

/// Like [`validate`], but skips the hosts that are the same in the configuration `valid`.
pub(super) fn validate_change(mut settings: Settings, valid: Option<&Settings>) -> Result<Settings, ConfigError> {
    validate_basics(&settings)?;
    validate_database_urls(&mut settings)?;
    if settings.name.as_ref().is_some_and(|name| name.trim().is_empty()) {
        settings.name = None;
    }
    super::hosts::validate(&mut settings, valid)?;
    super::web::validate(&mut settings)?;
    settings.account_pages.validate()?;
    validate_smtp(&settings)?;
    #[cfg(feature = "bridges")]
    super::bridges::declare_local_bridges(&mut settings);
    super::peers::validate(&mut settings)?;
    settings.plugins.validate().map_err(|reason| ConfigError::Coded { key: "plugins", reason })?;
    super::extensions::validate_config(&settings)?;
    validate_administration(&settings)?;
    settings.console.validate()?;
    if settings.cluster.shards > SHARDS_MAX {
        let reason = format!("must be 1 to {SHARDS_MAX}, or 0 for the default");
        return Err(ConfigError::Invalid { key: "cluster.shards", reason });
    }
    validate_limits(&settings)?;
    Ok(settings)
}

/// Fails the validation because of `key`.
fn invalid(key: &'static str, reason: String) -> Result<(), ConfigError> {
    Err(ConfigError::Invalid { key, reason })
}

/// Checks that a host exists, and the single numbers of `[rebalancing]` and `[telemetry]`.
fn validate_basics(settings: &Settings) -> Result<(), ConfigError> {
    if settings.hosts.is_empty() {
        return invalid("hosts", "at least one virtual host is needed".into());
    }
    if settings.rebalancing.sessions_per_second == 0 {
        return invalid("rebalancing.sessions_per_second", "set at least 1; rebalancing.enabled turns it off".into());
    }
    if settings.telemetry.trace_ratio.is_nan() {
        return invalid("telemetry.trace_ratio", "set a number from 0.0 to 1.0".into());
    }
    Ok(())
}

/// Checks that the database and Redis have one source for their URL each, and normalizes the URL `sqlite`.
fn validate_database_urls(settings: &mut Settings) -> Result<(), ConfigError> {
    if settings.storage.url.eq_ignore_ascii_case("sqlite") {
        settings.storage.url.make_ascii_lowercase();
    }
    if settings.storage.url_file.is_some() && settings.storage.url != "sqlite" {
        return invalid("storage.url_file", "set either storage.url or storage.url_file".into());
    }
    if settings.redis.url_file.is_some() && settings.redis.url.is_some() {
        return invalid("redis.url_file", "set either redis.url or redis.url_file".into());
    }
    Ok(())
}

/// Checks `[smtp]`. A secret from the file must never go to a server that was chosen at run time.
fn validate_smtp(settings: &Settings) -> Result<(), ConfigError> {
    let has_secret_in_file = ["smtp.password", "smtp.password_file", "smtp.oauth.refresh_token_file"]
        .iter()
        .any(|key| settings.explicit.sets(key));
    let has_runtime_token_url =
        settings.smtp.oauth.token_url.is_some() && !settings.explicit.sets("smtp.oauth.token_url");
    if has_secret_in_file && has_runtime_token_url {
        let reason = "it gets the configuration file's secret, so set it in that file too".into();
        return Err(ConfigError::Invalid { key: "smtp.oauth.token_url", reason });
    }
    // Without a host, `[smtp]` is usually not validated, so that its keys can be set one by one at run time. But if the
    // file sets one of these keys, it must set the host too: its password must not go to a host chosen at run time.
    let has_login_in_file = ["smtp.from", "smtp.username", "smtp.password", "smtp.password_file"]
        .iter()
        .any(|key| settings.explicit.sets(key));
    if settings.smtp.host.is_some() || has_login_in_file {
        settings.smtp.validate().map_err(|(key, reason)| ConfigError::Invalid { key, reason })?;
    }
    Ok(())
}

/// Checks the administrators' accounts and the retention of the audit log.
fn validate_administration(settings: &Settings) -> Result<(), ConfigError> {
    let is_account = |text: &String| vesta_xmpp::BareJid::parse(text).is_ok_and(|jid| jid.local().is_some());
    if let Some(wrong) = settings.administration.admins.iter().find(|text| !is_account(text)) {
        return invalid("administration.admins", format!("{wrong:?} is not an account such as ann@example.com"));
    }
    if settings.administration.audit_retention.is_some_and(|period| period.0.as_secs() < 24 * 3600) {
        return invalid(
            "administration.audit_retention",
            "set at least 1 day, or leave it out to keep every entry".into(),
        );
    }
    super::first_admin::parse(settings)?;
    Ok(())
}

/// Checks that the counts, sizes and rates of `[limits]` are in their ranges.
fn validate_limits(settings: &Settings) -> Result<(), ConfigError> {
    if settings.limits.login_attempts < 2 {
        return invalid("limits.login_attempts", "must be at least 2 (RFC 6120 §6.4.5)".into());
    }
    for (key, size) in [
        ("limits.stanza_before_login", &settings.limits.stanza_before_login),
        ("limits.stanza", &settings.limits.stanza),
    ] {
        if !(10_000..=STANZA_BYTES_MAX).contains(&size.0) {
            return invalid(key, "must be between 10000 B (RFC 6120 §13.12) and 4 MiB".into());
        }
    }
    if !(1..=SEND_BUFFER_BYTES_MAX).contains(&settings.limits.send_buffer.0) {
        return invalid("limits.send_buffer", "must be between 1 B and 1 GiB".into());
    }
    for (key, rate) in [
        ("limits.bytes_per_second", settings.limits.bytes_per_second.0 as f64),
        ("limits.logins_per_second", settings.limits.logins_per_second),
        ("limits.connections_per_second", settings.limits.connections_per_second),
        ("limits.stanzas_per_second", settings.limits.stanzas_per_second),
    ] {
        if !(rate.is_finite() && rate > 0.0) {
            return invalid(key, format!("the rate must be above 0, not {rate}"));
        }
    }
    Ok(())
}

/// One host's module configuration: `common`, overridden by the host's own table.
///
/// # Errors
/// A value has the wrong type.
pub fn host_modules_config(
    common: &vesta_modules::Config,
    host: &super::settings::Host,
) -> Result<vesta_modules::Config, ConfigError> {
    let origin = || format!("hosts.modules of {}", host.domain);
    if let Some((module, _)) = host.modules.iter().flatten().find(|(_, keys)| !keys.is_table()) {
        return Err(ConfigError::Value { origin: origin(), reason: format!("{module} must be a table") });
    }
    with_overrides(common, host.modules.as_ref(), origin)
}

/// Returns `common` with a host's overrides merged into it.
pub(super) fn with_overrides<T: Clone + serde::Serialize + serde::de::DeserializeOwned>(
    common: &T,
    overrides: Option<&toml::Table>,
    origin: impl Fn() -> String,
) -> Result<T, ConfigError> {
    let Some(own) = overrides else { return Ok(common.clone()) };
    let invalid = |reason: String| ConfigError::Value { origin: origin(), reason };
    let mut merged = toml::Table::try_from(common).map_err(|error| invalid(error.to_string()))?;
    merge(&mut merged, own);
    toml::Value::Table(merged).try_into().map_err(|error: toml::de::Error| invalid(error.to_string()))
}

/// Writes `overrides` into `base`. Tables are merged key by key, and any other value is replaced.
fn merge(base: &mut toml::Table, overrides: &toml::Table) {
    for (key, value) in overrides {
        match (base.get_mut(key), value) {
            (Some(toml::Value::Table(base)), toml::Value::Table(overrides)) => merge(base, overrides),
            _ => drop(base.insert(key.clone(), value.clone())),
        }
    }
}

/// The former name of [`host_modules_config`].
#[deprecated(note = "renamed to `host_modules_config`")]
pub use host_modules_config as modules_of;

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn load_text(text: &str, environment: &[(&str, &str)]) -> Result<Settings, String> {
        let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
        file.write_all(text.as_bytes()).expect("written");
        let environment = environment.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        load(Some(file.path()), environment).map_err(|error| error.to_string())
    }

    #[test]
    fn unknown_key_error_suggests_the_closest_key() {
        let error = load_text("[storage]\nurk = 'sqlite'", &[]).expect_err("unknown");
        assert!(error.contains("did you mean \"storage.url\""), "{error}");
        let error = load_text("require_tls = true", &[]).expect_err("in the wrong table");
        assert!(error.contains("did you mean \"clients.require_tls\""), "{error}");
        let error = load_text("[[hosts]]\ndomain = 'a.example'\ncertifcate = 'x'", &[]).expect_err("unknown");
        assert!(error.contains("did you mean \"hosts.certificate\""), "{error}");
        let error = load_text("", &[("VESTA_STORAGE_URI", "x")]).expect_err("unknown");
        assert!(error.contains("did you mean \"VESTA_STORAGE_URL\""), "{error}");
    }

    #[test]
    fn the_environment_overrides_the_file() {
        let settings = load_text(
            "[storage]\nurl = 'sqlite'",
            &[
                ("VESTA_STORAGE_URL", "postgres://localhost/vesta"),
                ("VESTA_STORAGE_POOL_SIZE", "3"),
                ("VESTA_CLIENTS_STARTTLS", "['127.0.0.1:1234']"),
                ("VESTA_CLIENTS_DRAIN", "5 s"),
                ("HOME", "/"),
            ],
        )
        .expect("valid");
        assert_eq!(settings.storage.url, "postgres://localhost/vesta");
        assert_eq!(settings.storage.pool_size, 3);
        assert_eq!(settings.clients.starttls.len(), 1);
        assert_eq!(settings.clients.drain_timeout, crate::config::quantity::Period::from_secs(5));
    }

    #[test]
    fn invalid_value_error_names_its_key() {
        let error = load_text("[limits]\nstanza = 'big'", &[]).expect_err("no size");
        assert!(error.contains("limits.stanza") && error.contains("KiB") && !error.contains("environment"), "{error}");
        let error = load_text("[limits]\nstanza_before_login = '1 B'", &[]).expect_err("too small");
        assert!(error.contains("limits.stanza_before_login"), "{error}");
        let error = load_text("", &[("VESTA_LIMITS_STANZA", "big")]).expect_err("no size");
        assert!(error.contains("limits.stanza") && error.contains("environment"), "{error}");
        assert!(load_text("[[hosts]]\ndomain = 'a b'", &[]).expect_err("no domain").contains("hosts.domain"));
        assert!(
            load_text("[[hosts]]\ndomain = 'a'\n[[hosts]]\ndomain = 'A'", &[]).expect_err("twice").contains("twice")
        );
        assert!(load_text("hosts = 3", &[]).is_err());
        for wrong in ["send_buffer = '8 GiB'", "send_buffer = '0 B'", "bytes_per_second = '0 B'"] {
            let (key, _) = wrong.split_once(' ').expect("a key and a value");
            let error = load_text(&format!("[limits]\n{wrong}"), &[]).expect_err(wrong);
            assert!(error.contains(&format!("limits.{key}")), "{error}");
        }
    }

    #[test]
    fn no_error_shows_a_secret() {
        for wrong in [
            "[telemetry]\nheaders = { x-api-key = 's3cret }",
            "[telemetry]\nheaders = { 'x y' = 's3cret' }",
            "[telemetry.headers]\nx-api-key = ['s3cret']",
            "[storage]\nurl = \"postgres://vesta:s3cret@db/vesta",
        ] {
            let error = load_text(wrong, &[]).expect_err(wrong);
            assert!(!error.contains("s3cret") && (error.contains("line 2") || error.contains("header")), "{error}");
        }
        let variable = ("VESTA_TELEMETRY_HEADERS", "{ x-api-key = 's3cret' }");
        let settings = load_text("", &[variable]).expect("valid");
        assert_eq!(settings.telemetry.headers.to_metadata().len(), 1);
        assert!(!format!("{settings:?}").contains("s3cret"));
    }

    #[test]
    fn a_host_overrides_single_keys_of_the_modules() {
        let settings = load_text(
            "[modules.registration]\ninstructions = 'Hello'\n[[hosts]]\ndomain = 'a.example'\n\
             [hosts.modules.registration]\nenabled = true",
            &[],
        )
        .expect("valid");
        let modules = host_modules_config(&settings.modules, &settings.hosts[0]).expect("valid");
        assert!(modules.registration.enabled && modules.registration.instructions == "Hello");
        assert!(!settings.modules.registration.enabled);
        let error = load_text("[[hosts]]\ndomain = 'a.example'\n[hosts.modules.registratoin]\nenabled = true", &[]);
        assert!(error.expect_err("unknown").contains("registration"));
    }

    #[test]
    fn common_spellings_mean_the_same_as_the_canonical_ones() {
        for (typed, canonical) in [
            ("clients.starttls = '127.0.0.1:5222'", "clients.starttls = ['127.0.0.1:5222']"),
            ("clients.starttls = 'localhost:1, [::1]:2'", "clients.starttls = ['127.0.0.1:1', '[::1]:2']"),
            ("clients.starttls = ':5299'", "clients.starttls = ['0.0.0.0:5299', '[::]:5299']"),
            ("clients.direct_tls = [443]", "clients.direct_tls = ['0.0.0.0:443', '[::]:443']"),
            ("cluster.listen = ':7000'", "cluster.listen = '0.0.0.0:7000'"),
            ("administration.http = ':7001'", "administration.http = '0.0.0.0:7001'"),
            ("cluster.join = 'router:5280'", "cluster.join = ['router:5280']"),
            ("[hosts]\ndomain = 'a.example'", "[[hosts]]\ndomain = 'a.example'"),
            ("limits.stanza = 65536", "limits.stanza = '64 KiB'"),
            ("limits.connections = '10'", "limits.connections = 10"),
            (
                "limits = { connections = 1e+06, stanza = 65536.0 }",
                "limits = { connections = 1000000, stanza = 65536 }",
            ),
            ("clients.require_tls = 'False'", "clients.require_tls = false"),
            ("telemetry.format = 'JSON'", "telemetry.format = 'json'"),
            ("storage.url = 'SQLite'", "storage.url = 'sqlite'"),
            ("modules.vcard.bytes_max = '64KiB'", "modules.vcard.bytes_max = 65536"),
            (
                "[[hosts]]\nmodules.archive.default = 'Never'\nmodules.muc.administrators = 'a@localhost'",
                "[[hosts]]\nmodules.archive.default = 'never'\nmodules.muc.administrators = ['a@localhost']",
            ),
        ] {
            assert_eq!(load_text(typed, &[]), Ok(load_text(canonical, &[]).expect(canonical)), "{typed}");
        }
        let variables =
            [("VESTA_CLIENTS_STARTTLS", "127.0.0.1:1"), ("VESTA_TELEMETRY_FORMAT", "Json"), ("VESTA_NAME", "1")];
        let canonical = "name = '1'\nclients.starttls = ['127.0.0.1:1']\ntelemetry.format = 'json'";
        assert_eq!(load_text("", &variables), Ok(load_text(canonical, &[]).expect("valid")));
    }

    #[test]
    fn ambiguous_values_are_refused_with_the_key_and_an_example() {
        for (typed, key, hint) in [
            ("clients.resume_timeout = 300", "clients.resume_timeout", "unit"),
            ("clients.starttls = '127.0.0.1'", "clients.starttls", ":5222"),
            ("clients.starttls = ':70000'", "clients.starttls", ":5222"),
            ("telemetry.format = 'xml'", "telemetry.format", "json"),
        ] {
            let error = load_text(typed, &[]).expect_err(typed);
            assert!(error.contains(key) && error.contains(hint), "{error}");
        }
    }

    #[test]
    fn old_key_names_mean_the_same_as_the_current_ones() {
        for (table, old, new) in renamed::RENAMED_KEYS {
            let set = |key: &str, value: &str| load_text(&format!("{table}.{key} = '{value}'"), &[]);
            let value = ["77", "77 s"].into_iter().find(|value| set(new, value).is_ok()).expect(new);
            let variable = format!("VESTA_{table}_{old}").replace('.', "_").to_uppercase();
            assert_ne!(set(new, value), load_text("", &[]));
            assert_eq!(set(old, value), set(new, value));
            assert_eq!(load_text("", &[(&variable, value)]), set(new, value));
        }
        let host = |key| load_text(&format!("[[hosts]]\nmodules.muc.limits.{key} = 5"), &[]).expect(key);
        assert_eq!(host("occupants_told"), host("occupant_list_max"));
        let error = load_text("clients = { settle = '1 s', drain_delay = '2 s' }", &[]).expect_err("both names");
        assert!(error.contains("clients.settle") && error.contains("clients.drain_delay"), "{error}");
    }

    #[test]
    fn optional_variable_sets_only_a_known_key_that_has_no_value() {
        let optional = [("OPTIONAL_VESTA_CLUSTER_MACHINE", "offered"), ("OPTIONAL_VESTA_OF_A_LATER_RELEASE", "1")];
        let machine = |text, variables: &[_]| load_text(text, variables).expect("valid").cluster.machine;
        assert_eq!(machine("", &optional), "offered");
        assert_eq!(machine("cluster.machine = 'file'", &optional), "file");
        assert_eq!(machine("", &[("VESTA_CLUSTER_MACHINE", "variable"), optional[0]]), "variable");
    }

    #[test]
    fn variables_of_the_tests_are_ignored() {
        let variables = [("VESTA_TEST_POSTGRES", "postgres://localhost/test"), ("VESTA_CACHE", "/var/cache/vesta")];
        assert_eq!(load_text("", &variables).ok(), Some(Settings::default()));
        assert!(load_text("", &[("VESTA_CACHE_SIZE", "1 GiB")]).is_err());
    }

    #[test]
    fn kubernetes_service_link_variables_are_ignored() {
        let links = [
            ("VESTA_PORT", "tcp://10.0.0.7:5222"),
            ("VESTA_PORT_5222_TCP", "tcp://10.0.0.7:5222"),
            ("VESTA_PORT_5222_TCP_ADDR", "10.0.0.7"),
            ("VESTA_SERVICE_HOST", "10.0.0.7"),
            ("VESTA_SERVICE_PORT_XMPP_CLIENT", "5222"),
            ("VESTA_REDIS_PORT", "tcp://10.0.0.8:6379"),
            ("VESTA_REDIS_SERVICE_PORT", "6379"),
            ("VESTA_REDIS_PORT_6379_TCP_PROTO", "tcp"),
        ];
        assert_eq!(load_text("", &links), Ok(Settings::default()));
        assert!(
            load_text("", &[("VESTA_PORT", "5222")]).is_err(),
            "a plain port number is not a Kubernetes service link"
        );
    }

    #[test]
    fn address_ranges_take_cidr_notation_and_single_addresses() {
        let settings = load_text("", &[("VESTA_LIMITS_EXEMPT", "10.0.0.0/8, 192.0.2.7,2001:db8::/32")]).expect("valid");
        let ranges: Vec<String> = settings.limits.exempt.into_iter().map(String::from).collect();
        assert_eq!(ranges, ["10.0.0.0/8", "192.0.2.7/32", "2001:db8::/32"]);
        let error = load_text("clients.trusted_proxies = ['10.0.0.0/33']", &[]).expect_err("no range");
        assert!(error.contains("clients.trusted_proxies") && error.contains("10.0.0.0/24"), "{error}");
    }

    #[test]
    fn unknown_choice_names_an_invisible_character() {
        let table = "telemetry.format = 'json\u{200b}'".parse().unwrap();
        let error = load_table(table, "vesta.toml".into(), []).unwrap_err();
        assert!(error.to_string().contains("U+200B"), "{error}");
    }
}
