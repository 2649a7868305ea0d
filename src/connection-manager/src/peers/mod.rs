//! Streams with other servers (RFC 6120) and with external components (XEP-0114). Both are *peers*. A router holds a
//! queue of the stanzas for each peer, and asks a connection manager to open a stream for it when needed.
//!
//! | file | subject |
//! |---|---|
//! | `xml` | a connection that carries an XML stream |
//! | `tls`, [`dns`] | certificates; finding and reaching a domain's server |
//! | `incoming`, `outgoing`, `component` | the three negotiations |
//! | `session`, `dialback` | an established stream |
//! | `sender`, `receiver` | the outbound and inbound directions of an established stream |
//! | `transient_presence` | a component's presence that ends with its stream |

mod component;
mod dialback;
pub mod dns;
#[cfg(feature = "testing")]
pub mod in_memory;
mod incoming;
mod outgoing;
mod receiver;
mod sender;
mod session;
mod tls;
mod transient_presence;
mod xml;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use vesta_notice::Notice;
use vesta_wire::peers::{ConnectionLog, PeerCall};
use vesta_xmpp::{BareJid, Jid};

use self::xml::{CloseCause, XmlStream};
pub use crate::config::peers::{DomainPolicy, ListenerKind, PeersConfig, Route};
use crate::metrics::TransportLabel;
use crate::state::ManagerState;
pub use crate::tls::trust_store::TrustStore;

/// Timeout from a stream's first byte to its authentication. Also the timeout of a request to a router.
const NEGOTIATION_TIMEOUT: Duration = Duration::from_secs(60);

const FAILURE_REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The shared state and the configuration snapshot that a peer stream uses.
#[derive(Clone)]
struct PeerContext {
    shared: Arc<ManagerState>,
    config: Arc<PeersConfig>,
}

impl PeerContext {
    /// Takes a snapshot of the configuration. `None` if streams with peers are disabled.
    fn new(shared: &Arc<ManagerState>) -> Option<Self> {
        Some(Self { shared: shared.clone(), config: shared.peers.config.load_full()? })
    }

    /// Asks a router for the dialback key or the component's handshake value for a stream id.
    async fn fetch_expected_auth_key(&self, queue_jid: &BareJid, stream_id: &str) -> Result<String, CloseCause> {
        let reply = self
            .shared
            .uplink
            .call_peer_queue(queue_jid, NEGOTIATION_TIMEOUT / 2, |_| PeerCall::Key(stream_id.into()))
            .await;
        reply.map(|reply| reply.authentication_key).ok_or_else(CloseCause::no_router)
    }

    /// Runs a negotiation, unless it takes too long or the manager stops.
    async fn negotiate<T>(&self, steps: impl Future<Output = Result<T, CloseCause>>) -> Result<T, CloseCause> {
        match self.shared.peers.stop.run_until_cancelled(timeout(NEGOTIATION_TIMEOUT, Box::pin(steps))).await {
            Some(outcome) => outcome.unwrap_or_else(|_| Err(CloseCause::Lost("the negotiation timed out".into()))),
            None => Err(CloseCause::Lost("this connection manager is stopping".into())),
        }
    }
}

/// Parses and normalizes a domain. `None` if the text is not a domain-only JID.
fn parse_domain(text: Option<&str>) -> Option<String> {
    Jid::parse(text?).ok().filter(Jid::is_domain).map(|jid| jid.domain().to_owned())
}

/// The JID of the routers' queue for the stanzas from `local` to `remote`, which is `local@remote`.
fn queue_address(local: &str, remote: &str) -> Result<BareJid, CloseCause> {
    let address = Jid::from_parts(Some(local), remote, None).ok().and_then(|jid| jid.as_bare());
    address.ok_or_else(|| vesta_xmpp::stream_error::StreamCondition::HostUnknown.into())
}

/// Keeps the kernel from buffering minutes' worth of stanzas for a slow peer. Buffered stanzas would count as
/// delivered, and would hide how far the peer has read.
fn limit_unsent_bytes(socket: &TcpStream) -> std::io::Result<()> {
    const UNSENT_BYTES_MAX: u32 = 64 << 10;
    socket2::SockRef::from(socket).set_tcp_notsent_lowat(UNSENT_BYTES_MAX)
}

/// Admits an incoming connection from a server or a component, and spawns the task that serves it.
pub(crate) fn accept(shared: &Arc<ManagerState>, socket: TcpStream, address: IpAddr, kind: ListenerKind) {
    let is_component = matches!(kind, ListenerKind::Component | ListenerKind::ComponentTls);
    let label = if is_component { TransportLabel::Component } else { TransportLabel::Federation };
    let context = PeerContext::new(shared);
    let admitted = shared.admission.admit(address, label, Instant::now());
    let Some(context) = context else { return };
    let Some(admitted) = admitted else { return };
    if let Err(error) = limit_unsent_bytes(&socket) {
        return tracing::debug!(%address, %error, "a peer's connection has ended before its stream began");
    }
    shared.peers.tasks.spawn(async move {
        let mut xml = XmlStream::new(socket);
        let negotiation = async {
            if is_component {
                component::accept(&context, &mut xml, &admitted, kind == ListenerKind::ComponentTls).await
            } else {
                incoming::accept(&context, &mut xml, kind == ListenerKind::DirectTls).await
            }
        };
        match context.negotiate(negotiation).await {
            Ok(negotiated) => Box::pin(session::run(context, xml, negotiated, Some(admitted))).await,
            Err(error) => {
                if matches!(error, CloseCause::Refused(_)) {
                    tracing::info!(%address, is_component, %error, "refused a peer's stream");
                } else {
                    tracing::debug!(%address, is_component, %error, "a peer's stream has ended before authentication");
                }
                xml.close(&error).await;
            }
        }
    });
}

async fn connect(
    context: &PeerContext,
    queue_jid: &BareJid,
    steps: &mut Vec<Notice>,
) -> Result<(XmlStream, session::NegotiatedStream), CloseCause> {
    #[cfg(feature = "testing")]
    if let Some(dialer) = context.shared.peers.in_memory_dialer.get() {
        return in_memory::connect(&**dialer, queue_jid).await;
    }
    outgoing::connect(context, queue_jid, steps).await
}

/// Opens outgoing streams to other servers when a router requests them.
pub(crate) async fn serve_dial_requests(shared: Arc<ManagerState>) {
    let mut requests = shared.uplink.dial_requests();
    while let Some(queue_jid) = requests.recv().await {
        shared.peers.tasks.spawn(dial_and_serve(shared.clone(), queue_jid));
    }
}

/// Opens a stream for the outgoing queue `queue_jid`, and serves it until it ends. A failure to open it is reported to
/// the router.
async fn dial_and_serve(shared: Arc<ManagerState>, queue_jid: BareJid) {
    let mut steps = vec![];
    let Some(context) = PeerContext::new(&shared) else {
        let error = CloseCause::Lost("federation is not configured at this connection manager".into());
        return report_dial_failure(&shared, &queue_jid, &steps, &error).await;
    };
    let outcome = context.negotiate(connect(&context, &queue_jid, &mut steps)).await;
    match outcome {
        Ok((xml, negotiated)) => {
            drop(steps);
            Box::pin(session::run(context, xml, negotiated, None)).await
        }
        Err(error) => report_dial_failure(&shared, &queue_jid, &steps, &error).await,
    }
}

/// Tells the router why no stream could be opened. `steps` is the log of the negotiation.
async fn report_dial_failure(shared: &ManagerState, queue_jid: &BareJid, steps: &[Notice], error: &CloseCause) {
    // If this manager is stopping, the peer has not failed. The router asks another manager when the link closes.
    if shared.peers.stop.is_cancelled() {
        return;
    }
    let connection_log = ConnectionLog::failed(steps, &error.to_notice());
    let call = PeerCall::Failed { connection_log, is_permanent: error.is_permanent() };
    // Ignore the result: if the report is lost, the router times the attempt out.
    shared.uplink.call_peer_queue(queue_jid, FAILURE_REPORT_TIMEOUT, |_| call.clone()).await;
}
