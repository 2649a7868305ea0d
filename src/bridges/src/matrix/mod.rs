//! The Matrix bridge, an application service. Each XMPP occupant who sends a message gets a Matrix user, and each Matrix user an occupant.
//!
//! | file | subject |
//! |---|---|
//! | `api`, `listener` | requests to the homeserver; its transactions, and the links to its files |
//! | `to_xmpp`, `to_matrix` | message conversion in each direction |

mod api;
mod listener;
mod to_matrix;
mod to_xmpp;

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use parking_lot::Mutex;
use reqwest::Method;
use ruma_events::room::message::RoomMessageEventContent;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::task::JoinSet;
use vesta_common::address::IpRange;
use vesta_common::http::{self, AllowList};
use vesta_common::secret::{self, Hidden};
use vesta_xmpp::{BareJid, MessageType};

use self::api::{Api, ApiError, ignore_errcode};
use crate::names::hex;
use crate::protocol::Protocol;
use crate::recent::BoundedMap;
use crate::xmpp::{Action, ComponentConfig, Event, Events, RemoteUser, RoomConfig, XmppHandle, new_id, new_message};

/// The localpart prefix of the Matrix users that the bridge creates.
const USER_PREFIX: &str = "_xmpp_";
/// How often the homeserver is checked, and rooms that could not be joined are tried again.
const HOMESERVER_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);
const ENCRYPTED_NOTICE: &str =
    "The Matrix room is end-to-end encrypted, so it cannot be bridged. Link a room without encryption.";

/// A bridge to one homeserver.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "MatrixBridge")]
pub struct Config {
    /// The XMPP side: `{ domain = "matrix.example.com" }`, and for `vesta bridge` also `server` and `secret_file`.
    pub component: ComponentConfig,
    /// The homeserver's client API, such as `https://matrix.example.org`.
    pub url: String,
    /// PEM file with the CAs of the homeserver and of XMPP file servers. Default: the system's.
    pub ca_file: Option<PathBuf>,
    /// The homeserver's name, as in its user ids.
    pub server_name: String,
    /// A random text of at least 16 bytes. The registration's tokens are derived from it.
    pub token: Option<Hidden>,
    /// File that contains it, instead of `token`.
    pub token_file: Option<PathBuf>,
    /// Where the bridge listens for the homeserver, without TLS. Default: `127.0.0.1:9009`.
    pub listen: SocketAddr,
    /// The URL at which the homeserver reaches that listener. Default: `http://` and its address.
    pub callback_url: Option<String>,
    /// The URL at which XMPP users reach its path `/media`. Default: `callback_url`.
    pub public_url: Option<String>,
    /// Loopback and private address ranges that files of XMPP users may be fetched from.
    pub private_ranges: Vec<IpRange>,
    /// `[{ room = "garden@rooms.example.com", matrix = "#garden:example.org" }]`, each perhaps with `room_password`.
    pub links: Vec<Link>,
}

impl Default for Config {
    fn default() -> Self {
        let (component, url, ca_file, server_name, token, token_file, callback_url, public_url, private_ranges, links) =
            Default::default();
        let listen = ([127, 0, 0, 1], 9009).into();
        Self {
            component,
            url,
            ca_file,
            server_name,
            token,
            token_file,
            listen,
            callback_url,
            public_url,
            private_ranges,
            links,
        }
    }
}

/// A room and its Matrix room.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "MatrixLink")]
pub struct Link {
    /// The room's address.
    pub room: String,
    /// The room's password.
    pub room_password: Option<Hidden>,
    /// The Matrix room's alias or id.
    pub matrix: String,
}

impl Config {
    fn signing_key(&self) -> Result<hmac::Key, String> {
        let token = secret::resolve(self.token.as_ref(), self.token_file.as_deref())?.filter(|it| it.len() >= 16);
        Ok(hmac::Key::new(
            hmac::HMAC_SHA256,
            token.ok_or("set token or token_file to at least 16 random bytes")?.as_bytes(),
        ))
    }

    fn callback_url(&self) -> String {
        self.callback_url.clone().unwrap_or_else(|| format!("http://{}", self.listen))
    }

    /// The registration file for the homeserver. It is JSON, which is valid YAML.
    ///
    /// # Errors
    /// The token is missing or too short.
    pub fn registration_file(&self) -> Result<String, String> {
        let (key, users) = (self.signing_key()?, format!("@{USER_PREFIX}.*:{}", self.server_name.replace('.', "\\.")));
        let registration = json!({
            "id": self.component.domain, "url": self.callback_url(), "as_token": sign(&key, "as_token"), "hs_token": sign(&key, "hs_token"),
            "sender_localpart": format!("{USER_PREFIX}bridge"), "rate_limited": false,
            "namespaces": { "users": [{ "exclusive": true, "regex": users }], "aliases": [], "rooms": [] },
        });
        Ok(format!("{registration:#}"))
    }
}

fn sign(key: &hmac::Key, purpose: &str) -> String {
    hex(hmac::sign(key, purpose.as_bytes()).as_ref())
}

#[derive(Clone)]
struct LinkedRoom {
    room: BareJid,
    id: String,
    is_encrypted: bool,
}

/// The linked rooms, and caches of recent users and messages. The caches are lost on restart, so relations to older messages are dropped.
#[derive(Default)]
struct State {
    /// The joined rooms, keyed by the Matrix alias or id from the configuration.
    links: HashMap<String, LinkedRoom>,
    /// The Matrix users that have joined, by room id and user id.
    user_is_joined: BoundedMap<(String, String), bool>,
    display_names: BoundedMap<(String, String), String>,
    /// The authors of the Matrix events that have been queued for XMPP, by event id.
    author_by_event_id: BoundedMap<String, RemoteUser>,
    /// Maps an XMPP message's stanza id, or its sender and `id`, to its Matrix event and sender. `stanza_id_by_event_id` is the reverse map.
    event_by_xmpp_id: BoundedMap<String, (String, String)>,
    stanza_id_by_event_id: BoundedMap<String, String>,
    /// Each user's reactions to a message, with their event ids. The key is the target event and the reacting user.
    reactions: BoundedMap<(String, String), Vec<(String, String)>>,
    /// The target of each reaction event from Matrix.
    reaction_targets: BoundedMap<String, String>,
}

/// The state shared by the HTTP listener and the task that relays from XMPP to Matrix.
struct Service {
    config: Config,
    api: Api,
    signing_key: hmac::Key,
    file_client: http::Client,
    rooms: Vec<BareJid>,
    state: Mutex<State>,
}

pub(crate) struct Matrix {
    service: Arc<Service>,
    listener: JoinSet<std::io::Result<()>>,
    /// The XMPP event that the homeserver has not accepted yet. It is retried after a reconnect.
    pending_event: Option<Event>,
}

impl Protocol for Matrix {
    const NAME: &'static str = "matrix";
    type Config = Config;

    fn component_and_remote_url(config: &Config) -> (&ComponentConfig, &str) {
        (&config.component, &config.url)
    }

    fn new(config: &Config) -> Result<(Self, Vec<RoomConfig>), String> {
        ruma_common::ServerName::parse(&config.server_name)
            .map_err(|_| "set server_name to the part after the colon in the homeserver's user ids")?;
        if let Some(link) = config.links.iter().find(|it| ruma_common::RoomOrAliasId::parse(&it.matrix).is_err()) {
            return Err(format!("{:?} is not a Matrix room such as \"#garden:example.org\"", link.matrix));
        }
        let rooms = config
            .links
            .iter()
            .map(|it| RoomConfig::new(&it.room, it.room_password.as_ref()))
            .collect::<Result<Vec<_>, _>>()?;
        let (signing_key, ca) = (config.signing_key()?, config.ca_file.as_deref());
        let file_client = http::Client::new(
            AllowList { ranges: config.private_ranges.iter().map(|it| it.0).collect(), host: None },
            ca,
            DOWNLOAD_TIMEOUT,
        )?;
        let (api, addresses) = (
            Api::new(&config.url, ca, sign(&signing_key, "as_token"))?,
            rooms.iter().map(|it| it.room.clone()).collect(),
        );
        let service = Arc::new(Service {
            config: config.clone(),
            api,
            signing_key,
            file_client,
            rooms: addresses,
            state: Mutex::default(),
        });
        Ok((Self { service, listener: JoinSet::new(), pending_event: None }, rooms))
    }

    async fn run_session(&mut self, xmpp: &Arc<XmppHandle>, events: &mut Events) -> Result<Infallible, String> {
        let service = &self.service;
        service.join_rooms(xmpp).await?;
        // Start listening only after joining the rooms, because events for unknown rooms are dropped.
        if self.listener.is_empty() {
            let address = service.config.listen;
            let socket = tokio::net::TcpListener::bind(address)
                .await
                .map_err(|error| format!("cannot listen on {address}: {error}"))?;
            self.listener.spawn(axum::serve(socket, listener::routes(service.clone(), xmpp.clone())).into_future());
        }
        xmpp.status.mark_connected();
        let mut checks = tokio::time::interval(HOMESERVER_CHECK_INTERVAL);
        checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            if let Some(event) = &self.pending_event {
                match service.relay_to_matrix(xmpp, event).await {
                    Err(ApiError::Temporary(reason)) => return Err(reason),
                    Err(refusal) => xmpp.status.record_dropped_message(&format!(
                        "the homeserver refused the message: {}",
                        String::from(refusal)
                    )),
                    Ok(()) => {}
                }
                self.pending_event = None;
            }
            tokio::select! {
                event = events.recv() => self.pending_event = event,
                _ = checks.tick() => service.join_rooms(xmpp).await?,
                ended = self.listener.join_next() => return Err(format!("the listener has ended: {ended:?}")),
            }
        }
    }
}

impl Service {
    fn user_id(&self, name: &str) -> String {
        format!("@{USER_PREFIX}{name}:{}", self.config.server_name)
    }

    fn is_own_user(&self, user: &str) -> bool {
        user.strip_prefix('@')
            .and_then(|it| it.split_once(':'))
            .is_some_and(|(local, server)| local.starts_with(USER_PREFIX) && server == self.config.server_name)
    }

    fn find_link(&self, is_wanted: impl Fn(&LinkedRoom) -> bool) -> Option<LinkedRoom> {
        self.state.lock().links.values().find(|it| is_wanted(it) && !it.is_encrypted).cloned()
    }

    /// Checks the homeserver, and joins the Matrix rooms that the bridge is not in yet.
    async fn join_rooms(&self, xmpp: &XmppHandle) -> Result<(), ApiError> {
        self.api.get(&["account", "whoami"]).await?;
        for (Link { matrix, .. }, room) in self.config.links.iter().zip(&self.rooms) {
            if self.state.lock().links.contains_key(matrix) {
                continue;
            }
            let id = match self.api.call(Method::POST, &["join", matrix], None, &json!({})).await {
                Err(ApiError::Refused(_, text)) => {
                    xmpp.status
                        .set_problem(matrix, Some(format!("cannot join: {text} Invite {}.", self.user_id("bridge"))));
                    continue;
                }
                joined => joined?["room_id"].as_str().unwrap_or_default().to_owned(),
            };
            let encryption =
                ignore_errcode("M_NOT_FOUND", self.api.get(&["rooms", &id, "state", "m.room.encryption", ""]).await)?;
            self.state
                .lock()
                .links
                .insert(matrix.clone(), LinkedRoom { room: room.clone(), id: id.clone(), is_encrypted: false });
            xmpp.status.set_problem(matrix, None);
            if encryption.is_some() {
                self.disable_encrypted_link(xmpp, &id).await;
            }
        }
        Ok(())
    }

    /// Disables the link to an encrypted Matrix room, and posts the reason in both rooms and in the console.
    async fn disable_encrypted_link(&self, xmpp: &XmppHandle, id: &str) {
        for (name, link) in self.state.lock().links.iter_mut().filter(|(_, it)| it.id == id) {
            link.is_encrypted = true;
            xmpp.status.set_problem(name, Some(ENCRYPTED_NOTICE.into()));
            xmpp.try_enqueue(Action::room_message(
                &link.room,
                None,
                new_message(MessageType::Groupchat, ENCRYPTED_NOTICE),
            ));
        }
        if let Err(failure) =
            self.api.send_event(id, None, &new_id(), &RoomMessageEventContent::notice_plain(ENCRYPTED_NOTICE)).await
        {
            xmpp.status.record_dropped_message(&String::from(failure));
        }
    }
}
