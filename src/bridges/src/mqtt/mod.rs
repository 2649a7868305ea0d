//! The MQTT bridge: an MQTT 3.1.1 or 5 client with a persistent session.
//!
//! This file does the I/O. An incoming QoS 1 message is acknowledged once the XMPP server has confirmed all resulting
//! stanzas.
//!
//! - `packet`, `broker`, `filter`: encoding; the broker's limits and reason codes; topic filters
//! - `subscriptions`, `leftovers`, `outbox`, `echoes`: the session: current and obsolete subscriptions, published
//!   messages, and their echoes
//! - `route`, `relay`, `items`: one route's conversions; the choice of routes; the pubsub items of retained messages
//!
//! A *route* is one configured pair of MQTT topics and an XMPP target. The code that all bridges share calls it a
//! *link*.

mod broker;
mod echoes;
mod filter;
mod items;
mod leftovers;
mod outbox;
mod packet;
mod relay;
mod route;
mod subscriptions;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;
use vesta_common::secret::{self, Hidden};

use self::broker::{Limits, Reason};
use self::echoes::Echoes;
use self::filter::Filter;
use self::outbox::Outbox;
use self::packet::{Login, Message, Packet, PacketReader, SESSION_EXPIRY_SECONDS};
use self::relay::Relay;
use self::route::Route;
pub use self::route::RouteConfig;
use self::subscriptions::Subscriptions;
use crate::link::{DropReason, Origin};
use crate::net::{self, Endpoint};
use crate::protocol::Protocol;
use crate::status::Part;
use crate::xmpp::{ComponentConfig, Events, LinkConfig, Ticket, XmppHandle};

const KEEP_ALIVE_SECONDS: u16 = 30;
/// The lowest `max_keepalive` of Mosquitto, which answers a longer keep-alive in MQTT 3.1.1 with "identifier rejected".
const SHORT_KEEP_ALIVE_SECONDS: u16 = 10;
const TICK_INTERVAL: Duration = Duration::from_secs(10);
const SILENCE_TIMEOUT: Duration = Duration::from_secs(40);
/// Reading from the broker pauses while a link's queue has less space than this.
const QUEUE_RESERVE: usize = 1_000;
/// The least free space in the input buffer before a read.
const READ_BYTES: usize = 32 * 1024;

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
    /// `[{ subscribe = "alarms/#", publish = "commands", room = "alarms@rooms.example.com"
    /// }]`. In place of `room`, a route can have `node`, `chat` or `presence`.
    pub routes: Vec<RouteConfig>,
    /// Filters of removed routes that the broker's session still has, such as `["$share/chat/alarms/#"]`.
    pub unsubscribe: Vec<String>,
    /// Nicknames, accounts, domains and other bridges' domains whose room messages are not relayed.
    pub ignore_xmpp: Vec<String>,
}

pub(crate) struct Mqtt {
    version: Version,
    endpoint: Endpoint,
    login: Login,
    relay: Relay,
    subscriptions: Subscriptions,
    removed_filters: Vec<Filter>,
    outbox: Outbox,
    echoes: Echoes,
}

/// The state of one connection.
#[derive(Default)]
struct Session {
    output: Vec<u8>,
    /// `None` until the broker has accepted the connection.
    limits: Option<Limits>,
    /// The ids of received packets, each with the XMPP actions that must finish before it is acknowledged.
    pending_acks: VecDeque<(u16, Vec<Ticket>)>,
    /// Whether the connection has ended for a reason that cannot concern one of the bridge's packets.
    is_outage: bool,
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

    fn ignored_occupants(config: &Config) -> &[String] {
        &config.ignore_xmpp
    }

    fn new(config: &Config) -> Result<(Self, Vec<LinkConfig>), String> {
        let endpoint = Endpoint::parse(&config.url, [("mqtt", 1883), ("mqtts", 8883)], config.ca_file.as_deref())?;
        let password = secret::resolve(config.password.as_ref(), config.password_file.as_deref())?;
        if config.status_topic.as_deref().is_some_and(|it| !filter::is_valid_topic(it)) {
            return Err("status_topic is not a topic without wildcards".into());
        }
        let login = Login {
            client_id: config.client_id.as_ref().unwrap_or(&config.component.domain).clone(),
            user: config.user.clone(),
            password,
            keep_alive_seconds: KEEP_ALIVE_SECONDS,
            will_topic: config.status_topic.clone(),
            is_will_acknowledged: true,
            is_will_retained: true,
        };
        config
            .version
            .encode_connect(&login)
            .map_err(|error| format!("the client id, user or password is unusable: {error}"))?;
        let relay = Relay::new(config.routes.iter().map(Route::new).collect::<Result<_, _>>()?);
        let links = relay.routes.iter().map(Route::to_link).collect();
        let parse =
            |text: &String| Filter::parse(text).ok_or_else(|| format!("{text:?} in unsubscribe is not a topic filter"));
        let removed_filters = config.unsubscribe.iter().map(parse).collect::<Result<_, _>>()?;
        Ok((
            Self {
                version: config.version,
                endpoint,
                login,
                relay,
                subscriptions: Default::default(),
                removed_filters,
                outbox: Default::default(),
                echoes: Default::default(),
            },
            links,
        ))
    }

    async fn run_session(&mut self, xmpp: &Arc<XmppHandle>, events: &mut Events) -> Result<Infallible, String> {
        let mut connection = self.endpoint.connect().await?;
        let mut session = Session::default();
        let Err(error) = self.run_connection(&mut *connection, xmpp, events, &mut session).await;
        // A broker may refuse a packet by disconnecting. So unless the cause is known to be an outage, the error
        // becomes a `suspicion` against the unanswered SUBSCRIBE or PUBLISH.
        let suspicion = (!session.is_outage).then_some(error.as_str());
        self.subscriptions.on_disconnect(&xmpp.status, &self.relay.routes, suspicion);
        self.outbox.on_disconnect(xmpp, suspicion);
        self.relay.mark_devices_offline(xmpp).await;
        if suspicion.is_some() && session.limits.is_none() {
            return Err(format!(
                "{error} during the login; check the URL's scheme, version, and that status_topic may be retained"
            ));
        }
        Err(error)
    }

    fn take_unsent(&mut self, _xmpp: &XmppHandle) -> Vec<Origin> {
        self.outbox.take_unsent()
    }

    async fn before_stop(&mut self, xmpp: &XmppHandle) {
        self.relay.mark_devices_offline(xmpp).await;
    }
}

impl Mqtt {
    /// Logs in, and relays in both directions until the connection fails.
    async fn run_connection(
        &mut self,
        connection: &mut dyn net::Connection,
        xmpp: &XmppHandle,
        events: &mut Events,
        session: &mut Session,
    ) -> Result<Infallible, String> {
        session.write(self.version.encode_connect(&self.login))?;
        let mut input = PacketReader::default();
        let mut finished = xmpp.watch_finished_actions();
        let link_count = self.relay.routes.len();
        let mut last_contact = Instant::now();
        let mut last_ping = Instant::now();
        let mut ticks = tokio::time::interval_at(last_contact + TICK_INTERVAL, TICK_INTERVAL);
        let has_capacity = || (0..link_count).all(|link| xmpp.free_queue_capacity(link) > QUEUE_RESERVE);
        loop {
            finished.mark_unchanged();
            while has_capacity()
                && let Some(packet) = input.next_packet(self.version)?
            {
                self.on_packet(xmpp, packet, session).await?;
            }
            self.write_packets(xmpp, session)?;
            net::send(connection, &mut session.output).await?;
            input.buffer.reserve(READ_BYTES);
            let next_ping = last_ping + self.ping_interval(session);
            tokio::select! {
                read = connection.read_buf(&mut input.buffer), if has_capacity() => {
                    net::fail_on_eof(read)?;
                    last_contact = Instant::now();
                }
                // An XMPP action has finished, so an acknowledgement or a paused read may now proceed.
                _ = finished.changed() => {}
                Some(event) = events.recv(), if self.outbox.has_capacity() => self.relay.on_event(xmpp, &event, &mut self.outbox).await,
                () = tokio::time::sleep_until(next_ping), if session.limits.is_some() => {
                    last_ping = Instant::now();
                    self.outbox.write_ping(self.version, &mut session.output);
                }
                _ = ticks.tick() => {
                    // Backpressure has paused reading, so silence does not mean that the broker is down.
                    if !has_capacity() {
                        last_contact = Instant::now();
                    } else if last_contact.elapsed() > SILENCE_TIMEOUT {
                        session.is_outage = true;
                        return Err("the broker does not answer".into());
                    } else if session.pending_acks.is_empty() {
                        self.echoes.expire();
                        self.subscriptions.on_idle_tick();
                    }
                    self.subscriptions.on_tick();
                }
            }
        }
    }

    /// A third of the keep-alive period. The broker may have announced a shorter period than the bridge's.
    fn ping_interval(&self, session: &Session) -> Duration {
        let announced = session.limits.as_ref().and_then(|it| it.keep_alive_seconds).unwrap_or(u16::MAX);
        let keep_alive_seconds = announced.min(self.login.keep_alive_seconds);
        Duration::from_secs(keep_alive_seconds.into()) / 3
    }

    /// Encodes the acknowledgements, subscriptions and messages that are due.
    fn write_packets(&mut self, xmpp: &XmppHandle, session: &mut Session) -> Result<(), String> {
        while let Some((id, _)) =
            session.pending_acks.pop_front_if(|(_, tickets)| tickets.iter().all(|it| xmpp.is_finished(*it)))
        {
            session.write(self.version.encode_puback(id))?;
        }
        let Some(limits) = &session.limits else { return Ok(()) };
        let routes = &self.relay.routes;
        if let Some(request) = self.subscriptions.next_request(&xmpp.status, routes, self.version, limits) {
            session.output.extend(request);
        }
        if self.subscriptions.is_settled() {
            xmpp.status.mark_connected();
            self.outbox.write(xmpp, self.version, limits, &mut session.output, |message| {
                // MQTT 3.1.1 has no No Local option, so the broker sends the bridge's own messages back to it.
                let expects_echo =
                    self.version == Version::V3 && routes.iter().any(|it| it.subscribes_to(&message.topic));
                self.echoes.on_publish(message, expects_echo);
            });
            if let Some(filter) = self.subscriptions.next_leftover() {
                session.write(self.version.encode_unsubscribe(filter))?;
            }
        }
        Ok(())
    }

    /// Handles a packet from the broker. An error ends the connection.
    async fn on_packet(&mut self, xmpp: &XmppHandle, packet: Packet, session: &mut Session) -> Result<(), String> {
        match packet {
            Packet::Connected { limits, has_session } => {
                self.on_connect(xmpp, session.limits.insert(limits), has_session)
            }
            Packet::LoginRefused(reason) => {
                session.is_outage = true;
                self.adapt_login(&reason);
                return Err(format!("the broker refuses the login: {reason}"));
            }
            Packet::Disconnected(reason) => {
                session.is_outage = !reason.may_concern_a_packet();
                return Err(format!("the broker closed the connection: {reason}"));
            }
            Packet::Subscribed(reason) => self.subscriptions.on_answer(&xmpp.status, &self.relay.routes, &reason),
            Packet::Unsubscribed => self.subscriptions.leftovers.on_answer(),
            Packet::Publish(message) => self.on_publish(xmpp, &message, session).await,
            Packet::Unreadable(id) => {
                let cause = "an MQTT message has an invalid topic, or invalid or oversized properties";
                xmpp.drop_message(&Origin::remote(None, None), DropReason::Malformed, cause);
                if let Some(id) = id {
                    session.pending_acks.push_back((id, Vec::new()));
                }
            }
            Packet::Acknowledged { id, reason } => self.outbox.on_ack(xmpp, id, &reason),
            Packet::Pong => self.outbox.on_pong(xmpp),
            Packet::Other => {}
        }
        Ok(())
    }

    /// Relays a message to XMPP, unless it is the echo of one that the bridge has published. Its acknowledgement waits
    /// for the resulting stanzas.
    async fn on_publish(&mut self, xmpp: &XmppHandle, message: &Message, session: &mut Session) {
        self.subscriptions.on_message(&self.relay.routes, message);
        let mut tickets = Vec::new();
        let has_own_marker = message.bridged_by.as_deref() == Some(xmpp.own_jid.domain());
        let is_echo = has_own_marker || self.echoes.take(message);
        if !is_echo {
            for (link, action) in self.relay.on_message(xmpp, &self.subscriptions, message) {
                tickets.push(xmpp.enqueue(link, action).await);
            }
        }
        if let Some(id) = message.id {
            session.pending_acks.push_back((id, tickets));
        }
    }

    /// Removes from the next CONNECT the feature that the broker has refused.
    fn adapt_login(&mut self, refusal: &Reason) {
        match refusal.code {
            broker::RETAIN_NOT_SUPPORTED => self.login.is_will_retained = false,
            broker::QOS_NOT_SUPPORTED => self.login.is_will_acknowledged = false,
            broker::INVALID_CLIENT_ID if self.version == Version::V3 => {
                self.login.keep_alive_seconds = SHORT_KEEP_ALIVE_SECONDS
            }
            _ => {}
        }
    }

    /// Handles the broker's acceptance of the login: prepares the subscriptions, and queues the `online` status.
    fn on_connect(&mut self, xmpp: &XmppHandle, limits: &Limits, has_session: bool) {
        if let Some(id) = &limits.assigned_client_id {
            self.login.client_id.clone_from(id);
        }
        if let Some(seconds) = limits.session_expiry_seconds.filter(|it| *it < SESSION_EXPIRY_SECONDS) {
            xmpp.status.record_error(
                None,
                &format!("the broker keeps the session for {seconds} seconds, so a longer outage loses messages"),
            );
        }
        // A route that only publishes needs no subscription, so it works from now on.
        for (link, _) in self.relay.routes.iter().enumerate().filter(|(_, it)| it.filter.is_none()) {
            xmpp.status.set_problem(Some(link), Part::Remote, None);
        }
        self.subscriptions.on_connect(&xmpp.status, &self.relay.routes, limits, has_session);
        for filter in &self.removed_filters {
            self.subscriptions.leftovers.push(filter.clone());
        }
        if let Some(topic) = self.login.will_topic.clone() {
            let online =
                Message { topic, payload: b"online".into(), retain: self.login.is_will_retained, ..Message::default() };
            let is_acknowledged = false;
            let origin = None;
            self.outbox.push(self.relay.with_marker(xmpp, online), is_acknowledged, origin);
        }
    }
}
