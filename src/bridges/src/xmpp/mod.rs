//! The XMPP side of every bridge.
//!
//! The other network's side of a bridge (IRC, MQTT or Matrix) queues [`Action`]s and reads [`Event`]s. All queues are
//! bounded. The bridge adds a marker element with its domain to the stanzas that it sends, and ignores incoming stanzas
//! with that marker, which prevents loops.
//!
//! | file | subject |
//! |---|---|
//! | `incoming`, `post`, `fallback` | from stanzas to events; the parts of a message; quotations |
//! | `occupants`, `messages`, `loops` | the people behind nicknames; their recent messages; a second relay |
//! | `queue`, `outbox` | each link's actions; sending them until the server confirms them |
//! | `drops` | the one path for dropped messages, and the notices to their senders |
//! | `nodes` | subscriptions to pubsub nodes |
//! | `rooms` | the room occupants that represent the bridge and remote users |
//! | `catch_up` | a room's messages from the time of an outage |
//! | `membership`, `subject` | remote users' memberships and bans; the room's subject |

mod catch_up;
mod drops;
mod fallback;
mod incoming;
mod loops;
mod membership;
mod messages;
mod nodes;
mod occupants;
mod outbox;
mod post;
mod queue;
mod rooms;
mod subject;

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use vesta_client::component::{Component, Link};
use vesta_client::{Error, Trust};
use vesta_common::secret::{self, Hidden};
use vesta_common::text::strip_invalid_xml_chars;
use vesta_xmpp::payload::disco::Identity;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, MessageType, StanzaError, StanzaType, ns};

pub(crate) use self::incoming::{Event, RoomEvent};
pub(crate) use self::post::{Author, OOB_NAMESPACE, Post, REPLY_NAMESPACE};
pub(crate) use self::queue::{Action, Retry, Ticket};
pub(crate) use self::rooms::{RemoteUser, RoomConfig};
pub(crate) use self::subject::Topic;
use crate::link::{DropReason, LinkId};
use crate::net::Endpoint;
use crate::recent::BoundedMap;
use crate::status::{NAMESPACE, Part};
use crate::{Status, names, protocol};

/// The capacity of the queue of events from XMPP, and of each link's queues (guarantee P7).
pub(crate) const QUEUE_CAPACITY: usize = 10_000;
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const REPORT_INTERVAL_MIN: Duration = Duration::from_millis(250);
/// The bytes that the links' details may take in a status report. If the server refuses a report, as Vesta 0.1.1 does
/// above 16 KiB, the next size is tried.
const REPORT_LINK_BYTES: [usize; 2] = [50_000, 0];

/// A bridge's connection to the XMPP server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ComponentConfig {
    /// The bridge's domain, such as `irc.example.com`.
    pub domain: String,
    /// The server's listener for components: `tcp://HOST:PORT` or `tls://HOST:PORT`. `vesta serve` needs only the
    /// domain.
    pub server: Option<String>,
    /// The component's shared secret.
    pub secret: Option<Hidden>,
    /// File that contains the secret, instead of `secret`.
    pub secret_file: Option<PathBuf>,
    /// PEM file with the CA of the server's certificate. Default: the system's.
    pub ca_file: Option<PathBuf>,
    /// The virtual host whose console shows the bridge. Default: the parent of its domain.
    pub host: Option<String>,
}

/// The XMPP side's view of a *link*, which pairs a room, a pubsub node or some accounts with a channel, topic or room
/// of the other network.
pub(crate) struct LinkConfig {
    /// The names of its two ends, for the status.
    pub(crate) xmpp: String,
    pub(crate) remote: String,
    /// The room to join.
    pub(crate) room: Option<RoomConfig>,
    /// The pubsub service and node to subscribe to.
    pub(crate) node: Option<(Jid, String)>,
}

impl LinkConfig {
    pub(crate) fn for_room(room: RoomConfig, remote: &str) -> Self {
        Self { xmpp: room.room.to_string(), remote: remote.into(), room: Some(room), node: None }
    }
}

pub(crate) type Events = mpsc::Receiver<Event>;

/// What the bridge knows about its rooms, its subscriptions and the messages that it has sent.
#[derive(Default)]
struct State {
    rooms: HashMap<BareJid, rooms::Room>,
    /// The ids of the messages that wait for confirmation, each with its error if the message has bounced.
    bounces: HashMap<Box<str>, Option<StanzaError>>,
    /// Maps the `id` of each room message from the bridge to its room-assigned stanza id. `own_id_by_stanza_id` is the
    /// reverse map.
    stanza_id_by_own_id: BoundedMap<String, String>,
    own_id_by_stanza_id: BoundedMap<String, String>,
    /// The links whose pubsub node has accepted the subscription.
    subscribed_links: HashSet<LinkId>,
    /// The bridge is leaving its rooms, and must not join them again.
    is_stopping: bool,
}

/// The handle through which the other network's side of a bridge reaches the XMPP server.
pub(crate) struct XmppHandle {
    pub(crate) status: Status,
    /// The bridge's own address.
    pub(crate) own_jid: Jid,
    /// The virtual host that the bridge belongs to.
    host: Option<Jid>,
    /// The connection to the XMPP server. It is unrelated to `links`, which pair a room or node with its remote end.
    link: Link,
    state: Mutex<State>,
    /// Increases on every connect and disconnect. It is odd while the component is connected.
    connection_generation: watch::Sender<u64>,
    events: mpsc::Sender<Event>,
    links: Vec<LinkConfig>,
    /// The nicknames, accounts and domains whose room messages are not relayed.
    ignored_occupants: Vec<String>,
    queues: queue::Queues,
    notice_limit: Mutex<drops::NoticeLimit>,
}

/// Creates a bridge's XMPP side. Returns its handle, the receiver of incoming XMPP events, and the future that runs the
/// connection. That future ends if the server refuses the bridge.
pub(crate) fn build_component(
    config: &ComponentConfig,
    links: Vec<LinkConfig>,
    ignored_occupants: &[String],
    mut status: Status,
) -> Result<(Arc<XmppHandle>, Events, impl Future<Output = Error> + use<>), String> {
    let (component, own_jid) = configure_component(config)?;
    let parent_domain = own_jid.domain().split_once('.').map(|(_, parent)| parent);
    let host = config.host.as_deref().or(parent_domain).and_then(|it| Jid::parse(it).ok());
    for link in &links {
        let must_join = link.room.is_some() || link.node.is_some();
        let parts: &[Part] = if must_join { &[Part::Xmpp, Part::Remote] } else { &[Part::Remote] };
        status.add_link(&link.xmpp, &link.remote, parts);
    }
    let (events, incoming) = mpsc::channel(QUEUE_CAPACITY);
    let (queues, outgoing) = queue::Queues::new(links.len());
    let rooms =
        links.iter().filter_map(|it| it.room.clone()).map(|it| (it.room.clone(), rooms::Room::new(it))).collect();
    let xmpp = Arc::new(XmppHandle {
        status,
        own_jid,
        host,
        link: component.link(),
        state: Mutex::new(State { rooms, ..State::default() }),
        connection_generation: watch::Sender::new(0),
        events,
        links,
        ignored_occupants: ignored_occupants.to_vec(),
        queues,
        notice_limit: Mutex::default(),
    });
    let component = with_handlers(component, &xmpp);
    let handle = xmpp.clone();
    let work = async move {
        let outboxes = join_all(outgoing.into_iter().map(|(link, actions)| handle.run_outbox(link, actions)));
        let nodes = join_all((0..handle.links.len()).map(|link| handle.stay_subscribed(link)));
        tokio::select! {
            outcome = component.run() => outcome.err().unwrap_or(Error::Closed),
            _ = async { tokio::join!(outboxes, nodes, handle.stay_in_rooms(), handle.send_status_reports()) } => Error::Closed,
        }
    };
    Ok((xmpp, incoming, work))
}

/// Checks the configuration. Returns the component, which is not connected yet, and the bridge's own address.
fn configure_component(config: &ComponentConfig) -> Result<(Component, Jid), String> {
    let server = config.server.as_deref().ok_or("set component.server, such as \"tcp://127.0.0.1:5275\"")?;
    let default_ports = [("tcp", 5275), ("tls", 5276)];
    let server = Endpoint::parse(server, default_ports, config.ca_file.as_deref())
        .map_err(|it| format!("component.server: {it}"))?;
    let secret = secret::resolve(config.secret.as_ref(), config.secret_file.as_deref())?
        .ok_or("set component.secret or component.secret_file")?;
    let own_jid = Jid::from_parts(Some(names::BRIDGE_LOCALPART), &config.domain, Some(names::BRIDGE_LOCALPART))
        .map_err(|error| format!("component.domain: {error}"))?;
    let mut component =
        Component::new(own_jid.domain(), &secret, &server.host, server.port).map_err(|error| error.to_string())?;
    if let Some(tls) = server.tls {
        component = component.with_tls(Trust::Custom(tls));
    }
    Ok((component, own_jid))
}

/// Makes the component pass its connection changes and incoming stanzas to `xmpp`.
fn with_handlers(component: Component, xmpp: &Arc<XmppHandle>) -> Component {
    // Each handler owns a clone of the handle.
    let connected = xmpp.clone();
    let disconnected = xmpp.clone();
    let messages = xmpp.clone();
    let presence = xmpp.clone();
    component
        .with_reconnect(Some(protocol::RECONNECT_BACKOFF))
        .with_identity(Identity::new("gateway", xmpp.status.protocol))
        .with_software("Vesta bridge", env!("CARGO_PKG_VERSION"))
        .on_connect(move |link| {
            connected.set_connection_state(None);
            send_if_some(link, None)
        })
        .on_disconnect(move |error| disconnected.set_connection_state(Some(error)))
        .on_message(move |link, message| send_if_some(link, messages.on_message(message)))
        .on_presence(move |link, stanza| send_if_some(link, presence.on_presence(stanza)))
}

/// The future that a handler returns to the component. It sends the handler's response, if there is one.
async fn send_if_some(link: Link, response: Option<Envelope>) -> Result<(), Error> {
    match response {
        Some(stanza) => link.send(stanza).await,
        None => Ok(()),
    }
}

/// Whether the component is connected while `connection_generation` has this value.
fn is_connected_generation(generation: u64) -> bool {
    generation % 2 == 1
}

/// A unique id for a stanza.
pub(crate) fn new_id() -> String {
    format!("{:032x}", fastrand::u128(..))
}

/// A message with a body, unless the text is empty. Characters that XML forbids are removed.
pub(crate) fn new_message(kind: MessageType, text: &str) -> Envelope {
    let mut message = Envelope::new(StanzaType::Message(kind));
    if !text.is_empty() {
        message.append(&Element::new(ns::CLIENT, "body").with_text(strip_invalid_xml_chars(text)));
    }
    message
}

impl XmppHandle {
    /// Returns the JID for a name on the other network, or `None` if the name is too long.
    pub(crate) fn address_of(&self, name: &str) -> Option<Jid> {
        Jid::from_parts(Some(&names::escape(name)), self.own_jid.domain(), Some(self.status.protocol)).ok()
    }

    /// The id that a room has given to one of the bridge's messages.
    pub(crate) fn stanza_id_of(&self, own_id: &str) -> Option<String> {
        self.state.lock().stanza_id_by_own_id.get(own_id).cloned()
    }

    /// The reverse of [`XmppHandle::stanza_id_of`].
    pub(crate) fn own_id_of(&self, stanza_id: &str) -> Option<String> {
        self.state.lock().own_id_by_stanza_id.get(stanza_id).cloned()
    }

    /// The element that marks a stanza as sent by this bridge.
    fn bridge_marker(&self) -> Element {
        Element::new(NAMESPACE, "bridged").with("by", self.own_jid.domain())
    }

    pub(crate) fn has_bridge_marker(&self, element: &Element) -> bool {
        element.children().any(|it| it.is(NAMESPACE, "bridged") && it.attribute("by") == Some(self.own_jid.domain()))
    }

    /// Resets the state of the previous connection. `error` is `None` after a connect, and the cause after a
    /// disconnect.
    fn set_connection_state(&self, error: Option<&Error>) {
        self.state.lock().rooms.values_mut().for_each(rooms::Room::reset);
        self.state.lock().subscribed_links.clear();
        self.connection_generation.send_modify(|generation| {
            let was_connected = is_connected_generation(*generation);
            let is_connected = error.is_none();
            // The generation must increase, and must be odd exactly while the component is connected.
            *generation += if was_connected == is_connected { 2 } else { 1 };
        });
        self.status.metrics.xmpp_connected.set(error.is_none().into());
        self.status.set_problem(None, Part::Xmpp, error.map(ToString::to_string));
        if error.is_none() {
            self.emit(Event::Connected);
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        is_connected_generation(*self.connection_generation.borrow())
    }

    /// Waits until the component is connected, and returns the `connection_generation` that identifies this connection.
    async fn wait_until_connected(&self) -> u64 {
        // The wait cannot fail, because `self` owns the watch channel's sender.
        self.connection_generation.subscribe().wait_for(|it| is_connected_generation(*it)).await.map_or(0, |it| *it)
    }

    /// Queues an XMPP event for the other network's side of the bridge, or drops it if the queue is full.
    fn emit(&self, event: Event) {
        if let Err(error) = self.events.try_send(event) {
            self.drop_event(&error.into_inner(), DropReason::QueueFull, "too many messages wait for the other network");
        }
    }

    /// Sends an IQ from the bridge's own address, without a queue.
    async fn request(&self, kind: IqType, to: Jid, payload: &Element) -> Result<Option<Element>, Error> {
        let iq = Envelope::iq(kind, &new_id(), Some(payload)).with_from(self.own_jid.clone()).with_to(to);
        self.link.send_request(iq).await?.await
    }

    /// Keeps sending the bridge's status to its virtual host, whose console shows it. Does nothing without a host.
    async fn send_status_reports(&self) {
        let Some(host) = &self.host else { return };
        loop {
            self.wait_until_connected().await;
            for bytes in REPORT_LINK_BYTES {
                let report = self.status.to_report_element(bytes);
                let Err(error) = self.link.request(IqType::Set, host.clone(), &report).await else { break };
                tracing::debug!(%error, "the server did not accept the bridge's status report; only Vesta supports it");
            }
            tokio::time::sleep(REPORT_INTERVAL_MIN).await;
            // Report again when the status changes, or after the interval.
            let _ = tokio::time::timeout(REPORT_INTERVAL, self.status.changed.notified()).await;
        }
    }
}
