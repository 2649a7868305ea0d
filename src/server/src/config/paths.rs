//! Finds the names of files and directories in a configuration.

use toml::{Table, Value};

/// The keys that name a file or directory, beside those that end in `_file`.
const PATH_KEYS: [&str; 18] = [
    "account_pages.logo",
    "acme.ca",
    "cluster.ca",
    "cluster.certificate",
    "cluster.key",
    "console.certificate",
    "console.key",
    "federation.ca",
    "files.directory",
    "files.s3_ca",
    "hosts.certificate",
    "hosts.key",
    "hosts.subdomain_certificates.certificate",
    "hosts.subdomain_certificates.key",
    "smtp.ca",
    "web.certificate",
    "web.chat_directory",
    "web.key",
];

/// Every value that names a file or directory.
pub(super) fn paths_in(configuration: &mut Table) -> Vec<&mut String> {
    let mut paths = Vec::new();
    for (key, value) in configuration.iter_mut() {
        collect(key, value, &mut paths);
    }
    paths
}

fn collect<'a>(key: &str, value: &'a mut Value, paths: &mut Vec<&'a mut String>) {
    match value {
        Value::Table(table) => {
            table.iter_mut().for_each(|(name, value)| collect(&format!("{key}.{name}"), value, paths))
        }
        Value::Array(values) => values.iter_mut().for_each(|value| collect(key, value, paths)),
        Value::String(path) if !path.is_empty() && (key.ends_with("_file") || PATH_KEYS.contains(&key)) => {
            paths.push(path)
        }
        _ => {}
    }
}
