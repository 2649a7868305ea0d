//! Simulated other servers and components. Like the simulated client, they act only when they are polled.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::DuplexStream;
use vesta_connection_manager::peers::in_memory::{InMemoryDialer, InMemoryStream};
use vesta_connection_manager::peers::{DomainPolicy, PeersConfig, TrustStore};
use vesta_connection_manager::{Handle, Rate};
use vesta_engine::engine::PeerSettings;
use vesta_engine::host::is_within;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{BareJid, Envelope, Secret, ns};

use crate::tests::simulation::pipe::XmlPipe;
use crate::tests::test_cluster::HOST_DOMAIN;

pub(super) const ACKING_SERVER: &str = "acks.example.net";
pub(super) const PLAIN_SERVER: &str = "plain.example.net";
pub(super) const COMPONENT: &str = "bot.example.com";
/// The size of a socket's buffers.
const PIPE_BYTES: usize = 32 << 10;

pub(super) fn router_settings() -> PeerSettings {
    PeerSettings {
        federation: Some(Default::default()),
        components: [(COMPONENT.to_owned(), Secret::from("secret"))].into(),
        queue_timeout: Duration::from_secs(3_600),
        queue_messages: 100_000,
    }
}

pub(super) fn manager_config() -> PeersConfig {
    let unlimited = Rate { per_second: 1e9, burst: 1e9 };
    PeersConfig {
        listeners: Vec::new(),
        domain_policy: Arc::new(Domains),
        trust_store: TrustStore::load(&[]).expect("no file is read"),
        routes: BTreeMap::new(),
        allowed_private_ranges: Vec::new(),
        stanza_bytes_max: 512 << 10,
        stanza_rate: unlimited,
        byte_rate: unlimited,
        idle_timeout: Duration::from_secs(3_600),
    }
}

#[derive(Debug)]
struct Domains;

impl DomainPolicy for Domains {
    fn is_local(&self, domain: &str) -> bool {
        is_within(domain, HOST_DOMAIN)
    }

    fn is_remote(&self, domain: &str) -> bool {
        !self.is_local(domain)
    }

    fn allows_dialback(&self, _: &str) -> bool {
        false
    }

    fn component_greeting_stanzas(&self, _: &str) -> Option<Vec<Envelope>> {
        None
    }
}

/// The connections that each running server has yet to accept.
#[derive(Debug, Default)]
pub(super) struct Listeners(Mutex<BTreeMap<&'static str, Vec<DuplexStream>>>);

fn new_connection(domain: &str) -> (DuplexStream, InMemoryStream) {
    let (peer_end, io) = tokio::io::duplex(PIPE_BYTES);
    (peer_end, InMemoryStream { io, has_stream_management: domain == ACKING_SERVER })
}

impl InMemoryDialer for Listeners {
    fn dial(&self, queue_jid: &BareJid) -> Option<InMemoryStream> {
        let (peer_end, manager_end) = new_connection(queue_jid.domain());
        self.0.lock().get_mut(queue_jid.domain())?.push(peer_end);
        Some(manager_end)
    }
}

struct Stream {
    pipe: XmlPipe,
    /// The number of stanzas since stream management began.
    handled_count: Option<u32>,
    has_sent_end_tag: bool,
    is_closed: bool,
}

impl Stream {
    fn send_ack(&mut self) {
        if let Some(count) = self.handled_count
            && !self.has_sent_end_tag
        {
            self.pipe.write(format!("<a xmlns='{}' h='{count}'/>", ns::STREAM_MANAGEMENT).as_bytes());
        }
    }

    fn send_end_tag(&mut self) {
        self.send_ack();
        if !std::mem::replace(&mut self.has_sent_end_tag, true) {
            self.pipe.write(b"</stream:stream>");
        }
    }

    fn next_stanza(&mut self) -> Option<Envelope> {
        while !self.is_closed {
            match self.pipe.read()? {
                Item::Close => {
                    self.send_end_tag();
                    self.is_closed = true;
                }
                // The last ack has left this stanza to the sender. Without acks, a peer reads to the end (RFC
                // 6120 §4.4).
                Item::Stanza(_) if self.has_sent_end_tag && self.handled_count.is_some() => {}
                Item::Stanza(stanza) => {
                    self.handled_count.iter_mut().for_each(|count| *count += 1);
                    return Some(stanza);
                }
                Item::Element(element) if element.name() == "enable" => {
                    self.handled_count = Some(0);
                    self.pipe.write(format!("<enabled xmlns='{}'/>", ns::STREAM_MANAGEMENT).as_bytes());
                }
                Item::Element(element) if element.name() == "r" => self.send_ack(),
                _ => {}
            }
        }
        None
    }
}

pub(super) struct Peer {
    domain: &'static str,
    listeners: Arc<Listeners>,
    /// The open streams, oldest first.
    streams: Vec<Stream>,
}

impl Peer {
    pub(super) fn new(domain: &'static str, listeners: Arc<Listeners>) -> Self {
        let peer = Self { domain, listeners, streams: Vec::new() };
        peer.start();
        peer
    }

    pub(super) fn start(&self) {
        self.listeners.0.lock().entry(self.domain).or_default();
    }

    /// Ends all streams, as for a restart, and refuses connections.
    pub(super) fn stop(&mut self) {
        self.listeners.0.lock().remove(self.domain);
        self.streams.iter_mut().for_each(Stream::send_end_tag);
    }

    /// Whether this is a component that must connect.
    pub(super) fn is_disconnected_component(&self) -> bool {
        self.domain == COMPONENT && self.streams.is_empty()
    }

    /// Opens a stream to `local_domain`.
    pub(super) fn connect(&mut self, manager: &Handle, local_domain: &str) {
        let queue_jid = match self.domain {
            COMPONENT => COMPONENT.to_owned(),
            domain => format!("{local_domain}@{domain}"),
        };
        let (peer_end, manager_end) = new_connection(self.domain);
        manager.accept_peer_in_memory(BareJid::parse(&queue_jid).expect("a JID"), manager_end);
        self.add_stream(peer_end);
    }

    fn add_stream(&mut self, connection: DuplexStream) {
        let namespace = if self.domain == COMPONENT { ns::COMPONENT } else { ns::SERVER };
        let mut pipe = XmlPipe::new(connection);
        let header = format!("<stream:stream xmlns='{namespace}' xmlns:stream='{}' version='1.0'>", ns::STREAM);
        pipe.write(header.as_bytes());
        self.streams.push(Stream { pipe, handled_count: None, has_sent_end_tag: false, is_closed: false });
    }

    pub(super) fn send_xml(&mut self, xml: &str) {
        self.streams.last_mut().expect("the peer is connected").pipe.write(xml.as_bytes());
    }

    pub(super) fn next_stanza(&mut self) -> Option<Envelope> {
        let accepted = self.listeners.0.lock().get_mut(self.domain).map(std::mem::take);
        accepted.into_iter().flatten().for_each(|connection| self.add_stream(connection));
        let stanza = self.streams.iter_mut().find_map(Stream::next_stanza);
        self.streams.retain(|stream| !stream.is_closed);
        stanza
    }
}
