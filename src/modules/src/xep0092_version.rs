//! XEP-0092: Software Version (version 1.1).
//!
//! Reports the server's name and version. The operating system is reported only if the operator enables that, because
//! it helps only attackers (§5). Clients are asked for theirs only when an administrator looks, so logins cost nothing.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Activity, Context, Flow, Hook, Hooks, IqAnswer, IqHandler, IqRequest, IqResponse, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::{Session, SessionKey, Slot};
use vesta_management::coded::{Error, ErrorKind};
use vesta_management::request::{Request, Respond, register_json};
use vesta_xmpp::payload::version::Version;
use vesta_xmpp::{Element, IqType, StanzaError, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "information", section: "discovery", rank: 3 }]);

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
        register_json::<AskClients, _>(hooks, self.clone());
        hooks.iq_get(ns::VERSION, "query", Scope::Server, self);
    }
}

#[async_trait]
impl IqHandler for SoftwareVersion {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        Ok(Some(self.version_response.to_element()))
    }
}

/// The session slot with the client's name and version. It is empty if the client was asked but has not answered.
const CLIENT_SLOT: Slot = Slot(92);
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The name and version of a session's client, after [`AskClients`].
pub fn client_software(session: &Session) -> Option<String> {
    session.slots.get(CLIENT_SLOT).filter(|it| !it.is_empty()).map(|it| String::from_utf8_lossy(it).into())
}

/// Asks each of an account's clients for its software, once per session. A sleeping phone is not woken. Responds with
/// the asked sessions.
#[derive(Serialize, Deserialize)]
pub struct AskClients;

impl Request for AskClients {
    const NAME: &'static str = "urn:vesta:version:ask-clients";
    type Response = Vec<String>;
}

#[async_trait]
impl Respond<AskClients, Error> for SoftwareVersion {
    async fn respond(&self, context: &mut Context<'_>, _: AskClients) -> Result<Vec<String>, Error> {
        let failed = |error: StanzaError| ErrorKind::Unavailable.because(error.to_string());
        let mut sessions = context.sessions();
        sessions.retain(|it| it.slots.get(CLIENT_SLOT).is_none() && context.activity(it) == Activity::Active);
        for session in &sessions {
            // The empty value marks the session as asked.
            context.set_slot(session, CLIENT_SLOT, Some(Default::default())).await.map_err(failed)?;
            let query = Element::new(ns::VERSION, "query");
            let handler = Arc::new(StoreAnswer(session.key));
            context
                .request(IqType::Get, session.jid.clone().into(), &query, CLIENT_TIMEOUT, handler)
                .map_err(failed)?;
        }
        Ok(sessions.iter().map(|it| it.jid.to_string()).collect())
    }
}

/// The name and version in a client's answer, on one line and shortened to fit into a slot.
fn describe_software(query: &Element) -> String {
    let name = query.child(ns::VERSION, "name").map(Element::text).unwrap_or_default();
    let version = query.child(ns::VERSION, "version").map(Element::text).unwrap_or_default();
    let words: Vec<&str> = name.split_whitespace().chain(version.split_whitespace()).collect();
    let mut text = words.join(" ");
    text.truncate(text.floor_char_boundary(Slot::BYTES_MAX));
    text
}

/// Stores a client's answer in the slot of this session.
struct StoreAnswer(SessionKey);

#[async_trait]
impl Hook<IqResponse> for StoreAnswer {
    async fn on(&self, context: &mut Context<'_>, response: &mut IqResponse) -> Flow {
        if let Some(query) = response.stanza.as_deref().and_then(crate::entity::payload_of)
            && let Some(session) = context.sessions().into_iter().find(|it| it.key == self.0)
        {
            let text = describe_software(&query);
            if let Err(error) = context.set_slot(&session, CLIENT_SLOT, Some(text.into())).await {
                tracing::debug!(%error, "cannot store a client's version");
            }
        }
        Flow::Continue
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
