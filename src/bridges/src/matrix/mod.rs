//! The Matrix bridge, an application service. Each XMPP occupant who sends a message gets a Matrix user, and each
//! Matrix user an occupant.
//!
//! | file | subject |
//! |---|---|
//! | `api`, `listener` | requests to the homeserver; its transactions, and the links to its files |
//! | `worker`, `rooms`, `inbox` | one link's checks and retries; joins and room upgrades; assigning events to links |
//! | `to_xmpp`, `to_matrix` | message conversion in each direction |
//! | `users`, `files`, `to_html`, `from_html` | the occupants' Matrix users; their files; formatting |
//! | `redactions` | removing a message with all its versions |
//! | `relations`, `journal` | which event is which message; storing that at the homeserver |

mod api;
mod files;
mod from_html;
mod inbox;
mod journal;
mod listener;
mod redactions;
mod relations;
mod rooms;
mod to_html;
mod to_matrix;
mod to_xmpp;
mod users;
mod worker;

use std::collections::{HashMap, HashSet, VecDeque};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use futures_util::future::join_all;
use parking_lot::Mutex;
use reqwest::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use vesta_common::address::IpRange;
use vesta_common::http::{self, AllowList};
use vesta_common::secret::{self, Hidden};
use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::Hash;

use self::api::{Api, ApiError, CALLBACK_ERRCODES};
use self::relations::Relations;
use self::users::Puppet;
use self::worker::Worker;
use crate::link::{DropReason, LinkId, Origin};
use crate::protocol::Protocol;
use crate::recent::BoundedMap;
use crate::xmpp::{ComponentConfig, Event, Events, LinkConfig, QUEUE_CAPACITY, RoomConfig, RoomEvent, XmppHandle};

/// The localpart prefix of the Matrix users that the bridge creates.
const USER_PREFIX: &str = "_xmpp_";
/// How often the homeserver is checked, in both directions.
const HOMESERVER_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);
const TOKEN_BYTES_MIN: usize = 16;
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
    /// What follows a Matrix user's name in a room. Default: `"|matrix"`. Without it, they can take an absent
    /// occupant's.
    pub nick_suffix: String,
    /// Matrix user ids whose messages are not relayed. One that ends with `*` matches all that begin like it.
    pub ignore: Vec<String>,
    /// Nicknames, accounts, domains and other bridges' domains whose room messages are not relayed.
    pub ignore_xmpp: Vec<String>,
    /// `[{ room = "garden@rooms.example.com", matrix = "#garden:example.org" }]`, each perhaps with `room_password`.
    pub links: Vec<Link>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            component: ComponentConfig::default(),
            url: String::new(),
            ca_file: None,
            server_name: String::new(),
            token: None,
            token_file: None,
            listen: ([127, 0, 0, 1], 9009).into(),
            callback_url: None,
            public_url: None,
            private_ranges: Vec::new(),
            nick_suffix: "|matrix".into(),
            ignore: Vec::new(),
            ignore_xmpp: Vec::new(),
            links: Vec::new(),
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
        let token =
            secret::resolve(self.token.as_ref(), self.token_file.as_deref())?.filter(|it| it.len() >= TOKEN_BYTES_MIN);
        let token = token.ok_or("set token or token_file to at least 16 random bytes")?;
        Ok(hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes()))
    }

    fn callback_url(&self) -> String {
        self.callback_url.clone().unwrap_or_else(|| format!("http://{}", self.listen))
    }

    /// The registration file for the homeserver. It is JSON, which is valid YAML.
    ///
    /// # Errors
    /// The token is missing or too short.
    pub fn registration_file(&self) -> Result<String, String> {
        let key = self.signing_key()?;
        let users = format!("@{USER_PREFIX}.*:{}", self.server_name.replace('.', "\\."));
        let registration = json!({
            "id": self.component.domain,
            "url": self.callback_url(),
            "as_token": sign(&key, "as_token"),
            "hs_token": sign(&key, "hs_token"),
            "sender_localpart": format!("{USER_PREFIX}bridge"),
            "rate_limited": false,
            "namespaces": { "users": [{ "exclusive": true, "regex": users }], "aliases": [], "rooms": [] },
        });
        Ok(format!("{registration:#}"))
    }
}

/// Derives a token or a signature from the configured token.
fn sign(key: &hmac::Key, purpose: &str) -> String {
    hex::encode(hmac::sign(key, purpose.as_bytes()).as_ref())
}

/// A short hash, for transaction ids and user ids.
fn digest(parts: &[&str]) -> String {
    hex::encode(&Hash::Sha256.compute_digest(parts.join("\0").as_bytes())[..12])
}

/// A link's XMPP room, and the Matrix room that it has joined.
#[derive(Clone)]
struct LinkedRoom {
    link: LinkId,
    room: BareJid,
    /// The Matrix room's id.
    id: String,
    /// The ids from before its upgrades.
    earlier_ids: Vec<String>,
    is_encrypted: bool,
    /// Whether the bridge's own user is in the room. After that user is kicked, the homeserver still delivers the
    /// room's events while the Matrix user of any XMPP occupant is in it.
    is_member: bool,
}

/// The linked rooms, and caches of recent users.
#[derive(Default)]
struct State {
    /// The room that each link has joined last.
    links: HashMap<LinkId, LinkedRoom>,
    /// The messages from Matrix rooms that no link has joined yet, with their times of arrival. They wait, because an
    /// event can arrive before its link has learned the room's id.
    unassigned_events: VecDeque<(Instant, to_xmpp::Event)>,
    /// The Matrix users that have joined, by room id and user id.
    user_is_joined: BoundedMap<(String, String), bool>,
    /// The Matrix users' display names, by room id and user id.
    display_names: BoundedMap<(String, String), String>,
    /// The occupants' Matrix users, by the hash in their ids.
    puppets: BoundedMap<String, Puppet>,
    /// The Matrix rooms whose members have been read into `puppets`.
    rooms_with_known_puppets: HashSet<String>,
}

/// The state shared by the HTTP listener and the links' workers.
struct Service {
    config: Config,
    api: Api,
    signing_key: hmac::Key,
    file_client: http::Client,
    /// Each link's XMPP room, by `LinkId`.
    rooms: Vec<BareJid>,
    /// One signal per link, which makes the link's worker check its Matrix room.
    room_changes: Vec<Notify>,
    /// By `LinkId`.
    relations: Vec<Mutex<Relations>>,
    state: Mutex<State>,
}

pub(crate) struct Matrix {
    service: Arc<Service>,
    /// The two ends of each link's queue of events for Matrix.
    queues: Vec<mpsc::Sender<Event>>,
    receivers: Vec<Events>,
}

impl Protocol for Matrix {
    const NAME: &'static str = "matrix";
    type Config = Config;

    fn component_and_remote_url(config: &Config) -> (&ComponentConfig, &str) {
        (&config.component, &config.url)
    }

    fn ignored_occupants(config: &Config) -> &[String] {
        &config.ignore_xmpp
    }

    fn new(config: &Config) -> Result<(Self, Vec<LinkConfig>), String> {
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
        let signing_key = config.signing_key()?;
        let ca = config.ca_file.as_deref();
        let file_client = http::Client::new(
            AllowList { ranges: config.private_ranges.iter().map(|it| it.0).collect(), host: None },
            ca,
            DOWNLOAD_TIMEOUT,
        )?;
        let api = Api::new(&config.url, ca, sign(&signing_key, "as_token"))?;
        let addresses = rooms.iter().map(|it| it.room.clone()).collect();
        let service = Arc::new(Service {
            config: config.clone(),
            api,
            signing_key,
            file_client,
            rooms: addresses,
            room_changes: rooms.iter().map(|_| Notify::new()).collect(),
            relations: rooms.iter().map(|_| Mutex::default()).collect(),
            state: Mutex::default(),
        });
        let (queues, receivers) = rooms.iter().map(|_| mpsc::channel(QUEUE_CAPACITY)).unzip();
        let links = rooms.into_iter().zip(&config.links).map(|(room, link)| LinkConfig::for_room(room, &link.matrix));
        Ok((Self { service, queues, receivers }, links.collect()))
    }

    /// There is no connection to lose, so this ends only if the listener fails.
    async fn run_session(&mut self, xmpp: &Arc<XmppHandle>, events: &mut Events) -> Result<Infallible, String> {
        let service = &self.service;
        let address = self.service.config.listen;
        let socket = tokio::net::TcpListener::bind(address)
            .await
            .map_err(|error| format!("cannot listen on {address}: {error}"))?;
        let listener = axum::serve(socket, listener::routes(service.clone(), xmpp.clone())).into_future();
        let workers = self.receivers.iter_mut().enumerate();
        let workers = join_all(workers.map(|(link, receiver)| Worker { service, xmpp, link }.run(receiver)));
        tokio::select! {
            ended = listener => Err(format!("the listener has ended: {ended:?}")),
            // `watch_homeserver` never returns, so this branch only keeps the three futures running.
            (.., never) = async { tokio::join!(workers, dispatch(xmpp, events, &self.queues), service.watch_homeserver(xmpp)) } => Ok(never),
        }
    }

    fn take_unsent(&mut self, xmpp: &XmppHandle) -> Vec<Origin> {
        self.receivers.iter_mut().flat_map(|events| xmpp.take_origins(events)).collect()
    }
}

/// Passes each XMPP event to its link's worker.
async fn dispatch(xmpp: &XmppHandle, events: &mut Events, queues: &[mpsc::Sender<Event>]) {
    while let Some(event) = events.recv().await {
        let link = match &event {
            Event::Notice { link, .. } => *link,
            Event::Room {
                room, event: RoomEvent::Message(_) | RoomEvent::Left(_) | RoomEvent::Renamed { .. }, ..
            }
            | Event::InRoom { room, .. } => xmpp.links_of_room(room).next(),
            _ => None,
        };
        let Some(link) = link else {
            xmpp.drop_event(
                &event,
                DropReason::Unsupported,
                "the Matrix bridge carries no private messages or subjects",
            );
            continue;
        };
        if let Err(error) = queues[link].try_send(event) {
            xmpp.drop_event(&error.into_inner(), DropReason::QueueFull, "too many messages wait for the homeserver");
        }
    }
}

impl Service {
    fn user_id(&self, name: &str) -> String {
        format!("@{USER_PREFIX}{name}:{}", self.config.server_name)
    }

    /// Whether the Matrix user is one that the bridge has created.
    fn is_own_user(&self, user: &str) -> bool {
        user.strip_prefix('@')
            .and_then(|it| it.split_once(':'))
            .is_some_and(|(local, server)| local.starts_with(USER_PREFIX) && server == self.config.server_name)
    }

    fn is_ignored(&self, user: &str) -> bool {
        let matches = |entry: &String| entry.strip_suffix('*').map_or(entry == user, |start| user.starts_with(start));
        self.config.ignore.iter().any(matches)
    }

    /// Checks periodically that the bridge and the homeserver reach each other, and updates the bridge's status.
    async fn watch_homeserver(&self, xmpp: &XmppHandle) -> Infallible {
        loop {
            match self.api.get(&["account", "whoami"]).await {
                Ok(_) => match self.find_callback_problem().await {
                    Some(problem) => xmpp.status.mark_disconnected(problem),
                    None => xmpp.status.mark_connected(),
                },
                Err(ApiError::RateLimited(wait)) => tokio::time::sleep(wait).await,
                Err(error) => xmpp.status.mark_disconnected(error.into()),
            }
            self.expire_unassigned_events(xmpp);
            tokio::time::sleep(HOMESERVER_CHECK_INTERVAL).await;
        }
    }

    /// Asks the homeserver to call the listener. After a successful call, Synapse also delivers its backlog at once.
    async fn find_callback_problem(&self) -> Option<String> {
        let path = ["client", "v1", "appservice", &self.config.component.domain, "ping"];
        match Api::send(self.api.request(Method::POST, &path, &[]).ok()?.json(&json!({}))).await {
            Err(ApiError::Refused(code, _)) if CALLBACK_ERRCODES.contains(&code.as_str()) => Some(format!(
                "the homeserver cannot call the bridge ({code}); check listen and callback_url, and install the registration again"
            )),
            // A homeserver before Matrix 1.7 has no ping.
            _ => None,
        }
    }
}
