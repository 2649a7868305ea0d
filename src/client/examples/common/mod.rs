//! Helpers shared by the examples: login settings from the environment, and command-line arguments.

use vesta_client::{Config, Security, Trust};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Reads `XMPP_ACCOUNT` and `XMPP_PASSWORD`, and optionally `XMPP_SERVER` (`host:port`) and `XMPP_CA` (a PEM file).
pub fn config() -> Result<Config> {
    let required = |name| std::env::var(name).map_err(|_| format!("set {name}"));
    let mut config = Config::new(&required("XMPP_ACCOUNT")?, &required("XMPP_PASSWORD")?)?;
    if let Some((host, port)) = std::env::var("XMPP_SERVER").unwrap_or_default().rsplit_once(':') {
        config = config.with_server(host, port.parse()?, Security::StartTls);
    }
    if let Ok(path) = std::env::var("XMPP_CA") {
        config = config.with_trust(Trust::only_pem(&std::fs::read(path)?)?);
    }
    Ok(config)
}

/// A command-line argument, counted from 1.
pub fn argument(position: usize, name: &str) -> Result<String> {
    Ok(std::env::args().nth(position).ok_or(format!("the argument {name} is missing"))?)
}
