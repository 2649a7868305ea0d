//! The MQTT bridge: an MQTT 3.1.1 or 5 client with a persistent session.
//!
//! `packet` encodes and decodes packets, and `route` maps topics to XMPP. This file does the I/O and the acknowledgements. An incoming QoS
//! 1 message is acknowledged once the XMPP server has confirmed all resulting stanzas. An outgoing one is retransmitted until the broker
//! acknowledges it.

mod packet;
mod route;

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;
use vesta_common::secret::{self, Hidden};
use vesta_xmpp::{BareJid, Element, Envelope, PresenceType, StanzaType, ns};

use self::packet::{Credentials, KEEP_ALIVE_SECONDS, Message, PAYLOAD_BYTES_MAX, Packet, PacketReader};
pub use self::route::RouteConfig;
use self::route::{Route, Target};
use crate::net::{self, Endpoint};
use crate::protocol::Protocol;
use crate::recent::BoundedMap;
use crate::xmpp::{Action, ComponentConfig, Event, Events, RoomConfig, XmppHandle};

/// The maximum number of published messages that may await the broker's acknowledgement.
const UNACKED_MESSAGES_MAX: u16 = 20;
/// The maximum number of entries in `expected_echoes`.
const EXPECTED_ECHOES_MAX: usize = 10_000;
/// The packet id of SUBSCRIBE. Published messages use lower ids.
const SUBSCRIBE_PACKET_ID: u16 = u16::MAX;
const PING_INTERVAL: Duration = Duration::from_secs(KEEP_ALIVE_SECONDS as u64 / 3);

/// The protocol's version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MqttVersion")]
pub enum Version {
    /// MQTT 3.1.1.
    #[serde(rename = "3.1.1")]
    V3,
    /// MQTT 5.
    #[default]
    #[serde(rename = "5")]
    V5,
}

/// A bridge to one broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "MqttBridge")]
pub struct Config {
    /// The XMPP side: `{ domain = "mqtt.example.com" }`, and for `vesta bridge` also `server` and `secret_file`.
    pub component: ComponentConfig,
    /// The broker: `mqtts://HOST[:PORT]`, or `mqtt://HOST[:PORT]` without TLS.
    pub url: String,
    /// PEM file with its CA. Default: the system's.
    pub ca_file: Option<PathBuf>,
    /// `"5"` (default) or `"3.1.1"`.
    pub version: Version,
    /// The name of the session at the broker. Default: the bridge's domain.
    pub client_id: Option<String>,
    /// The user name.
    pub user: Option<String>,
    /// The password.
    pub password: Option<Hidden>,
    /// File that contains the password, instead of `password`.
    pub password_file: Option<PathBuf>,
    /// A topic that holds `online` while the bridge is connected, and `offline` as its last will.
    pub status_topic: Option<String>,
    /// `[{ subscribe = "alarms/#", publish = "commands", room = "alarms@rooms.example.com" }]`. In place of `room`, a route can have
    /// `node`, `chat` or `presence`.
    pub routes: Vec<RouteConfig>,
}

pub(crate) struct Mqtt {
    version: Version,
    endpoint: Endpoint,
    connect_packet: Vec<u8>,
    status_topic: Option<String>,
    routes: Vec<Route>,
    /// Whether this process has subscribed to its topic filters at the broker.
    has_subscribed: bool,
    nodes_to_subscribe: Vec<usize>,
    /// The bridge's own QoS 1 messages that the broker has not acknowledged.
    unacked: VecDeque<Message>,
    last_packet_id: u16,
    /// The number of the bridge's own messages that an MQTT 3.1.1 broker has yet to echo back, keyed by topic and payload hash.
    expected_echoes: HashMap<(String, Vec<u8>), u32>,
    /// The last payload of each status topic. `retained_fingerprints` has the hash of the bridge's last retained payload for each topic.
    presence_payloads: BoundedMap<String, Vec<u8>>,
    retained_fingerprints: BoundedMap<String, Vec<u8>>,
}

/// The state of one connection.
#[derive(Default)]
struct Session {
    output: Vec<u8>,
    /// The maximum number of unacknowledged messages on this connection. Zero until the broker has accepted the connection.
    send_window: usize,
    /// The ids of received MQTT packets, each with the sequence number of the queued XMPP action that must finish before the packet is
    /// acknowledged.
    pending_acks: VecDeque<(u16, u64)>,
}

impl Session {
    fn write(&mut self, packet: Result<Vec<u8>, impl std::fmt::Display>) -> Result<(), String> {
        self.output.extend(packet.map_err(|error| format!("cannot encode a packet: {error}"))?);
        Ok(())
    }
}

impl Protocol for Mqtt {
    const NAME: &'static str = "mqtt";
    type Config = Config;

    fn component_and_remote_url(config: &Config) -> (&ComponentConfig, &str) {
        (&config.component, &config.url)
    }

    fn new(config: &Config) -> Result<(Self, Vec<RoomConfig>), String> {
        let endpoint = Endpoint::parse(&config.url, [("mqtt", 1883), ("mqtts", 8883)], config.ca_file.as_deref())?;
        let password = secret::resolve(config.password.as_ref(), config.password_file.as_deref())?;
        let (client_id, will_topic) =
            (config.client_id.as_ref().unwrap_or(&config.component.domain), config.status_topic.as_deref());
        if will_topic.is_some_and(|it| !route::is_valid_topic(it)) {
            return Err("status_topic is not a topic without wildcards".into());
        }
        let connect = config.version.encode_connect(&Credentials {
            client_id,
            user: config.user.as_deref(),
            password: password.as_deref(),
            will_topic,
        });
        let connect_packet =
            connect.map_err(|error| format!("the client id, user or password is unusable: {error}"))?;
        let routes = config.routes.iter().map(Route::new).collect::<Result<Vec<_>, _>>()?;
        let rooms = routes
            .iter()
            .filter_map(|it| if let Target::Room(room) = &it.target { Some(room.clone()) } else { None })
            .collect();
        let (
            has_subscribed,
            nodes_to_subscribe,
            unacked,
            last_packet_id,
            expected_echoes,
            presence_payloads,
            retained_fingerprints,
        ) = Default::default();
        let (version, status_topic) = (config.version, config.status_topic.clone());
        Ok((
            Self {
                version,
                endpoint,
                connect_packet,
                status_topic,
                routes,
                has_subscribed,
                nodes_to_subscribe,
                unacked,
                last_packet_id,
                expected_echoes,
                presence_payloads,
                retained_fingerprints,
            },
            rooms,
        ))
    }

    async fn run_session(&mut self, xmpp: &Arc<XmppHandle>, events: &mut Events) -> Result<Infallible, String> {
        let (mut connection, mut input, mut finished) =
            (self.endpoint.connect().await?, PacketReader::default(), xmpp.watch_finished_actions());
        let (mut session, mut last_contact) =
            (Session { output: self.connect_packet.clone(), ..Session::default() }, Instant::now());
        let mut ticks = tokio::time::interval_at(last_contact + PING_INTERVAL, PING_INTERVAL);
        loop {
            let has_capacity = || xmpp.free_queue_capacity() > 1_000;
            while has_capacity()
                && let Some(packet) = input.next_packet(self.version)?
            {
                self.on_packet(xmpp, packet, &mut session).await?;
            }
            let confirmed = *finished.borrow_and_update();
            while let Some((id, _)) = session.pending_acks.pop_front_if(|(_, action)| *action <= confirmed) {
                session.write(self.version.encode_puback(id))?;
            }
            net::send(&mut *connection, &mut session.output).await?;
            input.buffer.reserve(32 * 1024);
            tokio::select! {
                read = connection.read_buf(&mut input.buffer), if has_capacity() => {
                    net::fail_on_eof(read)?;
                    last_contact = Instant::now();
                }
                _ = finished.changed() => {}
                Some(event) = events.recv(), if self.unacked.len() < session.send_window => self.on_event(xmpp, event, &mut session).await?,
                _ = ticks.tick() => {
                    // Backpressure has paused reading, so silence does not mean that the broker is down.
                    if !has_capacity() {
                        last_contact = Instant::now();
                    } else if last_contact.elapsed() > 4 * PING_INTERVAL {
                        return Err("the broker does not answer".into());
                    }
                    session.output.extend(self.version.encode_ping());
                    self.subscribe_to_nodes(xmpp).await;
                }
            }
        }
    }
}

impl Mqtt {
    fn topic_filters(&self) -> Vec<(&str, bool)> {
        self.routes.iter().filter_map(|it| Some((it.filter.as_deref()?, it.requires_ack))).collect()
    }

    async fn on_packet(&mut self, xmpp: &XmppHandle, packet: Packet, session: &mut Session) -> Result<(), String> {
        match packet {
            Packet::Connected { receive_maximum, has_session } => {
                session.send_window = receive_maximum.min(UNACKED_MESSAGES_MAX).into();
                let must_subscribe = !(self.topic_filters().is_empty() || has_session && self.has_subscribed);
                if must_subscribe {
                    self.expected_echoes.clear();
                    session.write(self.version.encode_subscribe(SUBSCRIBE_PACKET_ID, &self.topic_filters()))?;
                } else {
                    xmpp.status.mark_connected();
                }
                for message in self.unacked.clone() {
                    self.publish(&message, true, session)?;
                }
                if let Some(topic) = self.status_topic.clone() {
                    self.publish(
                        &Message { topic, payload: b"online".into(), retain: true, id: None },
                        false,
                        session,
                    )?;
                }
            }
            Packet::Subscribed { refused_filter_indexes } => {
                if let Some((filter, _)) =
                    refused_filter_indexes.first().and_then(|at| self.topic_filters().get(*at).copied())
                {
                    return Err(format!("the broker refuses the subscription to {filter}"));
                }
                self.has_subscribed = true;
                xmpp.status.mark_connected();
            }
            Packet::Acknowledged { id, refusal_reason } => {
                self.unacked.retain(|it| it.id != Some(id));
                refusal_reason.iter().for_each(|reason| {
                    xmpp.status.record_dropped_message(&format!("the broker refused the message: {reason}"))
                });
            }
            Packet::Publish(message) => {
                let mut last_action_number = 0;
                for action in self.actions_for_message(xmpp, &message) {
                    last_action_number = xmpp.enqueue(action).await;
                }
                session.pending_acks.extend(message.id.map(|id| (id, last_action_number)));
            }
            Packet::Other => {}
        }
        Ok(())
    }

    fn actions_for_message(&mut self, xmpp: &XmppHandle, message: &Message) -> Vec<Action> {
        if message.payload.len() > PAYLOAD_BYTES_MAX {
            xmpp.status.record_dropped_message("an MQTT payload is larger than 64 KiB");
            return Vec::new();
        }
        if self.is_echo(message) {
            return Vec::new();
        }
        let routes = || self.routes.iter().filter(|it| it.subscribes_to(&message.topic));
        if routes().any(|it| matches!(it.target, Target::Presence(_))) {
            self.presence_payloads.insert(message.topic.clone(), message.payload.iter().copied().take(200).collect());
        }
        routes().flat_map(|it| it.to_xmpp(xmpp, message)).collect()
    }

    fn is_echo(&mut self, message: &Message) -> bool {
        if message.retain {
            return self.retained_fingerprints.get(&message.topic) == Some(&fingerprint(&message.payload));
        }
        let key = (!self.expected_echoes.is_empty()).then(|| (message.topic.clone(), fingerprint(&message.payload)));
        let Some((key, count)) = key.and_then(|key| self.expected_echoes.remove_entry(&key)) else { return false };
        self.expected_echoes.extend((count > 1).then(|| (key, count - 1)));
        true
    }

    fn publish(&mut self, message: &Message, is_retransmission: bool, session: &mut Session) -> Result<(), String> {
        if self.version == Version::V3 && self.routes.iter().any(|it| it.subscribes_to(&message.topic)) {
            // A broker that forbids the topic sends no echo, so stale entries must be cleared.
            if self.expected_echoes.len() >= EXPECTED_ECHOES_MAX {
                self.expected_echoes.clear();
            }
            *self.expected_echoes.entry((message.topic.clone(), fingerprint(&message.payload))).or_default() += 1;
        }
        if message.retain {
            self.retained_fingerprints.insert(message.topic.clone(), fingerprint(&message.payload));
        }
        session.write(self.version.encode_publish(message, is_retransmission))
    }

    async fn on_event(&mut self, xmpp: &XmppHandle, event: Event, session: &mut Session) -> Result<(), String> {
        // For a chat message, first try the routes that subscribe to the recipient's topic.
        let subscribes_to_recipient =
            |route: &&Route| matches!(&event, Event::Chat { to, .. } if route.subscribes_to(to));
        let mut routes = self.routes.iter().filter(subscribes_to_recipient).chain(&self.routes);
        match (routes.find_map(|it| Some((it.to_mqtt(&event)?, it.requires_ack))), event) {
            (Some((message, _)), _) if message.payload.len() > PAYLOAD_BYTES_MAX => {
                xmpp.status.record_dropped_message("a message for MQTT is larger than 64 KiB")
            }
            (Some((mut message, is_acknowledged)), _) => {
                self.last_packet_id = self.last_packet_id % (SUBSCRIBE_PACKET_ID - 1) + 1;
                message.id = is_acknowledged.then_some(self.last_packet_id);
                self.publish(&message, false, session)?;
                self.unacked.extend(is_acknowledged.then_some(message));
                xmpp.status.sent_messages.inc();
            }
            (None, Event::Chat { stanza, .. }) => {
                xmpp.reply_forbidden(&stanza, "No route of this bridge lets you publish.")
            }
            (None, Event::Presence { from, to, kind }) => self.answer_presence(xmpp, &from, &to, kind),
            (None, Event::Connected) => {
                self.nodes_to_subscribe = (0..self.routes.len()).collect();
                self.subscribe_to_nodes(xmpp).await;
            }
            (None, _) => {}
        }
        Ok(())
    }

    fn answer_presence(&self, xmpp: &XmppHandle, account: &BareJid, topic: &str, kind: PresenceType) {
        let may_watch = self
            .routes
            .iter()
            .any(|it| it.subscribes_to(topic) && matches!(&it.target, Target::Presence(all) if all.contains(account)));
        let Some(from) = xmpp.address_of(topic) else { return };
        if kind == PresenceType::Subscribe {
            let answer = Envelope::new(StanzaType::Presence(if may_watch {
                PresenceType::Subscribed
            } else {
                PresenceType::Unsubscribed
            }));
            xmpp.try_enqueue(Action::send(answer.with_from(from.to_bare()).with_to(account.clone())));
        }
        if let Some(status) = self.presence_payloads.get(topic).filter(|_| may_watch) {
            xmpp.try_enqueue(Action::send(
                route::presence_from_payload(status).with_from(from).with_to(account.clone()),
            ));
        }
    }

    /// Subscribes to the pubsub nodes whose items the bridge publishes to MQTT. Failed subscriptions are tried again at the next timer
    /// tick.
    async fn subscribe_to_nodes(&mut self, xmpp: &XmppHandle) {
        for at in std::mem::take(&mut self.nodes_to_subscribe) {
            let Route { target: Target::Node(service, node), topic: Some(_), .. } = &self.routes[at] else { continue };
            let subscribe = Element::new(ns::PUBSUB, "subscribe").with("node", node).with("jid", xmpp.own_jid.as_str());
            let request = Element::new(ns::PUBSUB, "pubsub").with_child(subscribe);
            let problem = match tokio::time::timeout(PING_INTERVAL / 2, xmpp.request(service, &request)).await {
                Ok(outcome) => outcome.err().map(|error| format!("cannot subscribe: {error}")),
                Err(_) => Some("cannot subscribe: no answer".into()),
            };
            self.nodes_to_subscribe.extend(problem.is_some().then_some(at));
            xmpp.status.set_problem(&format!("{service}/{node}"), problem);
        }
    }
}

fn fingerprint(payload: &[u8]) -> Vec<u8> {
    vesta_xmpp::sasl::Hash::Sha256.compute_digest(payload).to_vec()
}
