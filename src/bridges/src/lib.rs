//! Bridges to other networks. Each is an external component (XEP-0114), so it works with any XMPP server.
//!
//! | module | subject |
//! |---|---|
//! | `xmpp` | the shared core: the connection, rooms, confirmed delivery, and loop prevention |
//! | `protocol` | the trait that each protocol implements, and the reconnect loop |
//! | `link` | links, the origin of a message, and the reasons to drop one |
//! | `status`, `metrics` | each link's problems and counts, and the report for the console |
//! | `styling` | XMPP's text styles |
//! | `names`, `recent`, `net` | JIDs for names on other networks; a bounded map; TCP and TLS |
//! | [`irc`], [`mqtt`], [`matrix`] | one protocol each |
//!
//! To bridge another network, add a folder that implements `Protocol`, and a list of its bridges in [`Config`].

pub mod irc;
mod link;
pub mod matrix;
mod metrics;
pub mod mqtt;
mod names;
mod net;
mod protocol;
mod recent;
mod status;
mod styling;
mod xmpp;

use futures_util::future::BoxFuture;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

pub use self::metrics::register_metrics;
pub use self::status::Status;
pub use self::xmpp::ComponentConfig;

/// The configuration of all bridges.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// One table per IRC network.
    pub irc: Vec<irc::Config>,
    /// One table per MQTT broker.
    pub mqtt: Vec<mqtt::Config>,
    /// One table per Matrix homeserver.
    pub matrix: Vec<matrix::Config>,
}

/// A bridge that is ready to run. It ends when it has been stopped, or with an error that no retry can fix.
pub type BridgeFuture = BoxFuture<'static, Result<(), String>>;

impl Config {
    /// Each bridge's XMPP component configuration.
    pub fn components(&mut self) -> impl Iterator<Item = &mut ComponentConfig> {
        let Self { irc, mqtt, matrix } = self;
        irc.iter_mut()
            .map(|it| &mut it.component)
            .chain(mqtt.iter_mut().map(|it| &mut it.component))
            .chain(matrix.iter_mut().map(|it| &mut it.component))
    }

    /// Validates the bridges of the protocol `only`, or of all protocols, and reads their files. A bridge connects only
    /// when awaited. After `stop` is cancelled, it leaves its rooms and ends.
    ///
    /// # Errors
    /// The first problem, with the bridge's domain.
    pub fn build_bridges(&self, only: Option<&str>, stop: &CancellationToken) -> Result<Vec<BridgeFuture>, String> {
        let mut bridges = protocol::build_bridges::<irc::Irc>(&self.irc, only, stop)?;
        bridges.extend(protocol::build_bridges::<mqtt::Mqtt>(&self.mqtt, only, stop)?);
        bridges.extend(protocol::build_bridges::<matrix::Matrix>(&self.matrix, only, stop)?);
        Ok(bridges)
    }
}
