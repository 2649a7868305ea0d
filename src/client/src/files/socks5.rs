//! SOCKS5 bytestreams (XEP-0065): offering stream hosts, and connecting to the peer's.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio_socks::tcp::Socks5Stream;
use vesta_xmpp::bytestreams::{self, NAMESPACE};
use vesta_xmpp::{Element, Jid};

use super::{Options, Result, malformed_error, with_stall_timeout};
use crate::{Client, Error, random};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const STREAM_HOSTS_MAX: usize = 8;
const DEFAULT_PORT: u16 = 1080;
/// Candidate priorities: the type preferences of XEP-0260, times 2^16.
const DIRECT_PRIORITY: u32 = 126 << 16;
const PROXY_PRIORITY: u32 = 10 << 16;

/// A SOCKS5 stream host: a proxy, or a client that accepts direct connections.
#[derive(Clone)]
pub(super) struct StreamHost {
    pub(super) jid: Jid,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_proxy: bool,
    /// The Jingle candidate id (`cid`).
    pub(super) id: String,
    pub(super) priority: u32,
}

impl StreamHost {
    /// Reads a `<streamhost/>` or a Jingle `<candidate/>`.
    pub(super) fn parse(element: &Element) -> Option<Self> {
        Some(Self {
            jid: Jid::parse(element.attribute("jid")?).ok()?,
            host: element.attribute("host")?.trim_matches(['[', ']']).into(),
            port: element.attribute("port").map_or(Some(DEFAULT_PORT), |it| it.parse().ok())?,
            is_proxy: element.attribute("type") == Some("proxy"),
            id: element.attribute("cid").map_or_else(random::id, Into::into),
            priority: element.attribute("priority").and_then(|it| it.parse().ok()).unwrap_or(0),
        })
    }

    pub(super) fn to_element(&self, namespace: &str, name: &str) -> Element {
        Element::new(namespace, name)
            .with("jid", self.jid.as_str())
            .with("host", &self.host)
            .with("port", self.port.to_string())
    }

    /// Connects to this host, and requests the SOCKS5 destination `address`.
    async fn connect(&self, client: &Client, address: &str) -> Result<TcpStream> {
        let connecting = async {
            let socket = client.network.connect(&self.host, self.port).await?;
            // XEP-0065 fixes the destination's port at 0.
            let stream = Socks5Stream::connect_with_socket(socket, (address, 0)).await;
            Ok(stream.map_err(std::io::Error::other)?.into_inner())
        };
        tokio::time::timeout(CONNECT_TIMEOUT, connecting)
            .await
            .map_err(|_| Error::TimedOut("the connection to a stream host"))?
    }
}

/// Connects to the hosts concurrently, and returns the first one in list order that succeeds.
pub(super) async fn connect_to_any(
    client: &Client,
    hosts: Vec<StreamHost>,
    address: &str,
) -> Option<(StreamHost, TcpStream)> {
    let mut attempts: FuturesOrdered<_> = hosts
        .into_iter()
        .take(STREAM_HOSTS_MAX)
        .map(|host| async move { (host.connect(client, address).await, host) })
        .collect();
    while let Some((outcome, host)) = attempts.next().await {
        match outcome {
            Ok(stream) => return Some((host, stream)),
            Err(error) => tracing::debug!(host = host.host, %error, "cannot use a stream host"),
        }
    }
    None
}

/// The hosts that this side offers for one stream.
pub(super) struct OfferedHosts {
    pub(super) hosts: Vec<StreamHost>,
    sid: String,
    peer: Jid,
    socks5_destination: String,
    direct_connection: oneshot::Receiver<TcpStream>,
    /// The task that waits for a direct connection. Dropping this stops it.
    _listener: JoinSet<()>,
}

impl OfferedHosts {
    /// Collects the hosts to offer: the direct address from `options`, if any, and the server's proxies if
    /// `wants_proxies` is set.
    pub(super) async fn gather(
        client: &Client,
        peer: &Jid,
        sid: &str,
        options: &Options,
        wants_proxies: bool,
    ) -> Result<Self> {
        let own_jid = Jid::from(client.own_jid()?);
        let (sender, direct_connection) = oneshot::channel();
        let mut listener = JoinSet::new();
        let mut hosts = Vec::new();
        let socks5_destination = bytestreams::destination_address(sid, &own_jid, peer);
        if let Some(ip) = options.direct_address
            && !options.in_band_only
        {
            let socket = TcpListener::bind((ip, 0)).await?;
            hosts.push(StreamHost {
                jid: own_jid.clone(),
                host: ip.to_string(),
                port: socket.local_addr()?.port(),
                is_proxy: false,
                id: random::id(),
                priority: DIRECT_PRIORITY,
            });
            // Accept both SOCKS5 addresses, because Jingle implementations disagree on the order of the two JIDs in the
            // hash.
            let addresses = [socks5_destination.clone(), bytestreams::destination_address(sid, peer, &own_jid)];
            listener.spawn(accept_direct_connection(socket, addresses, sender));
        }
        if wants_proxies && !options.in_band_only {
            hosts.extend(find_proxy_hosts(client).await?);
        }
        Ok(Self {
            hosts,
            sid: sid.into(),
            peer: peer.clone(),
            socks5_destination,
            direct_connection,
            _listener: listener,
        })
    }

    /// Opens the bytestream through the host that the peer has connected to, and activates it if the host is a proxy.
    pub(super) async fn open_bytestream(&mut self, client: &Client, host: &StreamHost) -> Result<TcpStream> {
        if !host.is_proxy {
            return with_stall_timeout(&mut self.direct_connection)
                .await?
                .map_err(|_| malformed_error("the peer has not connected"));
        }
        let stream = host.connect(client, &self.socks5_destination).await?;
        let activate = Element::new(NAMESPACE, "activate").with_text(self.peer.as_str());
        client
            .set(Some(host.jid.clone()), &Element::new(NAMESPACE, "query").with("sid", &self.sid).with_child(activate))
            .await?;
        Ok(stream)
    }
}

/// Asks each of the server's proxies for its addresses. A proxy that does not answer is skipped.
async fn find_proxy_hosts(client: &Client) -> Result<Vec<StreamHost>> {
    let mut hosts = Vec::new();
    for (proxy, _) in client.find_services(NAMESPACE).await? {
        match client.get(Some(proxy.clone()), &Element::new(NAMESPACE, "query")).await {
            Ok(Some(answer)) => {
                for host in answer.children().filter_map(StreamHost::parse) {
                    hosts.push(StreamHost { is_proxy: true, priority: PROXY_PRIORITY, ..host });
                }
            }
            Ok(None) => {}
            Err(error) => tracing::debug!(%proxy, %error, "cannot use a proxy"),
        }
    }
    Ok(hosts)
}

/// Runs the server's side of a SOCKS5 handshake. Returns the stream if the client requests one of `addresses`.
async fn serve_handshake(mut stream: TcpStream, addresses: &[String; 2]) -> Option<TcpStream> {
    let mut greeting = [0_u8; 2];
    stream.read_exact(&mut greeting).await.ok()?;
    // The client's authentication methods are read and ignored.
    let [_version, method_count] = greeting;
    stream.read_exact(&mut vec![0; usize::from(method_count)]).await.ok()?;
    stream.write_all(&bytestreams::METHOD_REPLY).await.ok()?;
    let mut request = [0; bytestreams::REQUEST_BYTES];
    stream.read_exact(&mut request).await.ok()?;
    let (_, reply) = bytestreams::parse_request(&request).filter(|(address, _)| addresses.contains(address))?;
    stream.write_all(&reply).await.ok()?;
    Some(stream)
}

/// Serves SOCKS5 handshakes on `socket`, and sends the first connection that requests one of `addresses` to
/// `direct_connection`.
async fn accept_direct_connection(
    socket: TcpListener,
    addresses: [String; 2],
    direct_connection: oneshot::Sender<TcpStream>,
) {
    let mut handshakes = FuturesUnordered::new();
    loop {
        tokio::select! {
            Ok((stream, _)) = socket.accept(), if handshakes.len() < STREAM_HOSTS_MAX => {
                handshakes.push(tokio::time::timeout(CONNECT_TIMEOUT, serve_handshake(stream, &addresses)));
            }
            Some(outcome) = handshakes.next() => {
                if let Ok(Some(stream)) = outcome {
                    // The transfer may have ended already.
                    let _ = direct_connection.send(stream);
                    return;
                }
            }
            else => return,
        }
    }
}
