//! Streams with simulated peers, which skip TLS and authentication.

use std::sync::Arc;

use tokio::io::DuplexStream;
use vesta_xmpp::{BareJid, Element, ns};

use super::session::{self, NegotiatedStream};
use super::xml::{CloseCause, XmlStream};
use super::{ManagerState, PeerContext};
pub use crate::state::peers::{InMemoryDialer, InMemoryStream};

/// Exchanges the stream headers of a bidirectional stream for the queue `queue_jid`.
async fn negotiate(
    io: DuplexStream,
    queue_jid: &BareJid,
    has_stream_management: bool,
) -> Result<(XmlStream, NegotiatedStream), CloseCause> {
    let mut negotiated = NegotiatedStream::new(queue_jid.clone(), "certificate");
    let namespace = if negotiated.is_component() { ns::COMPONENT } else { ns::SERVER };
    let mut xml = XmlStream::new(io);
    xml.write_header(namespace, &[]);
    xml.read_header(namespace).await?;
    if has_stream_management {
        xml.send(&Element::new(ns::STREAM_MANAGEMENT, "enable"));
    }
    negotiated.awaits_sm_enabled = has_stream_management;
    negotiated.is_sending = true;
    negotiated.authenticated_domains = vec![queue_jid.domain().to_owned()];
    Ok((xml, negotiated))
}

pub(super) async fn connect(
    dialer: &dyn InMemoryDialer,
    queue_jid: &BareJid,
) -> Result<(XmlStream, NegotiatedStream), CloseCause> {
    let stream = dialer.dial(queue_jid).ok_or_else(|| CloseCause::Lost("the peer is down".into()))?;
    negotiate(stream.io, queue_jid, stream.has_stream_management).await
}

pub(crate) fn accept(shared: &Arc<ManagerState>, queue_jid: BareJid, stream: InMemoryStream) {
    let Some(context) = PeerContext::new(shared) else { return };
    shared.peers.tasks.spawn(async move {
        match context.negotiate(negotiate(stream.io, &queue_jid, stream.has_stream_management)).await {
            Ok((xml, negotiated)) => Box::pin(session::run(context, xml, negotiated, None)).await,
            Err(error) => tracing::debug!(%error, "a simulated peer's stream has ended early"),
        }
    });
}
