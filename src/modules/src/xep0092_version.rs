//! XEP-0092: Software Version (version 1.1).
//!
//! Reports the server's name and version. The operating system is reported only if the operator enables that, because it helps only
//! attackers (§5).

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::ns;
use vesta_xmpp::payload::version::Version;

use crate::manifest::Manifest;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[("", "information", "discovery", 3)]);

/// The XEP that this module implements.
pub const SPEC: Spec =
    Spec { number: 92, title: "Software Version", version: "1.1", status: Status::Complete, since: "0.1.0", note: "" };

/// Key `version`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Includes the name of the operating system in the response.
    pub show_os: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, show_os: false }
    }
}

/// The software version module.
pub struct SoftwareVersion {
    version_response: Version,
}

impl SoftwareVersion {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self {
            version_response: Version {
                name: "Vesta".into(),
                version: env!("CARGO_PKG_VERSION").into(),
                os: config.show_os.then(|| std::env::consts::OS.into()),
            },
        }
    }
}

impl Module for SoftwareVersion {
    fn name(&self) -> &'static str {
        "version"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(ns::VERSION);
        hooks.iq_get(ns::VERSION, "query", Scope::Server, self);
    }
}

#[async_trait]
impl IqHandler for SoftwareVersion {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        Ok(Some(self.version_response.to_element()))
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::World;

    use super::*;

    const VERSION_REQUEST: &str =
        "<iq type='get' id='version_1' to='example.com'><query xmlns='jabber:iq:version'/></iq>";

    /// §3, §5: the result has the name and version, and the operating system only if configured.
    #[test]
    fn operating_system_is_reported_only_if_configured() {
        for show_os in [false, true] {
            let config = Config { show_os, ..Config::default() };
            let world = World::new(vec![Arc::new(SoftwareVersion::new(&config))]);
            let romeo = world.connect_available("romeo@example.net/orchard");
            romeo.sends(VERSION_REQUEST);
            let os = if show_os { format!("<os>{}</os>", std::env::consts::OS) } else { String::new() };
            romeo.receives(&format!(
                "<iq type='result' id='version_1' from='example.com'><query xmlns='jabber:iq:version'>\
                 <name>Vesta</name><version>{}</version>{os}</query></iq>",
                env!("CARGO_PKG_VERSION")
            ));
        }
    }
}
