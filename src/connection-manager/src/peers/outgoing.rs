//! Opens a stream to another server. Each negotiation step is recorded, so that `vesta ctl federation test` can show
//! it.

use base64::Engine as _;
use vesta_notice::{Notice, notice};
use vesta_wire::peers::ConnectionLog;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Element, ns};

use super::session::{BIDI_FEATURE_NAMESPACE, BIDI_NAMESPACE, MESSAGE_IDS_NAMESPACE, NegotiatedStream};
use super::xml::{CloseCause, XmlStream};
use super::{NEGOTIATION_TIMEOUT, PeerContext, dialback, dns, tls};

/// An encrypted stream on which this side has not authenticated yet.
pub(super) struct EncryptedStream {
    pub(super) xml: XmlStream,
    id: String,
    features: Element,
    chain: tls::CertificateChain,
    has_valid_certificate: bool,
}

/// Opens a new stream on the connection. Returns the stream's id and the peer's features.
async fn exchange_headers(xml: &mut XmlStream, local: &str, remote: &str) -> Result<(String, Element), CloseCause> {
    xml.restart();
    xml.write_header(ns::SERVER, &[("from", Some(local)), ("to", Some(remote))]);
    let header = xml.read_header(ns::SERVER).await?;
    if header.version.is_none() {
        // A server that refuses the domain may answer with a bare header, and then its error.
        xml.read_element().await?;
        return Err(CloseCause::refused(StreamCondition::UnsupportedVersion, "the peer predates XMPP 1.0"));
    }
    Ok((header.id.unwrap_or_default(), xml.read_element().await?))
}

async fn negotiate_tls(
    context: &PeerContext,
    mut xml: XmlStream,
    (local, remote): (&str, &str),
    is_direct: bool,
    steps: &mut Vec<Notice>,
) -> Result<EncryptedStream, CloseCause> {
    if !is_direct {
        let (_, features) = exchange_headers(&mut xml, local, remote).await?;
        if features.child(ns::TLS, "starttls").is_none() {
            return Err(CloseCause::Lost(notice!("peer-without-tls", "the peer does not offer TLS")));
        }
        xml.send(&Element::new(ns::TLS, "starttls"));
        if !xml.read_element().await?.is(ns::TLS, "proceed") {
            return Err(CloseCause::Lost("the peer has refused STARTTLS".into()));
        }
    }
    let chain = tls::connect(context, &mut xml, local, remote, is_direct).await?;
    let verification = context.config.trust_store.verify(&chain, remote);
    match &verification {
        Ok(()) => steps.push(notice!(
            "peer-certificate-valid",
            "TLS is up, and the certificate is valid for {remote}",
            remote
        )),
        Err(rest) if context.config.domain_policy.allows_dialback(remote) => steps.push(notice!(
            "peer-certificate-tolerated",
            "TLS is up; the policy accepts an invalid certificate: {rest}",
            rest
        )),
        Err(rest) => {
            let cause = notice!("peer-untrusted", "the certificate is not valid for {remote}: {rest}", remote, rest);
            return Err(CloseCause::Lost(cause));
        }
    }
    let (id, features) = exchange_headers(&mut xml, local, remote).await?;
    Ok(EncryptedStream { xml, id, features, chain, has_valid_certificate: verification.is_ok() })
}

/// Connects to the server of `remote` and negotiates TLS. It tries a static route, or else the routes from DNS in
/// order.
pub(super) async fn open_encrypted_stream(
    context: &PeerContext,
    local: &str,
    remote: &str,
    steps: &mut Vec<Notice>,
) -> Result<EncryptedStream, CloseCause> {
    if !context.config.domain_policy.is_remote(remote) {
        return Err(CloseCause::NoServer(format!("the federation policy does not allow {remote}").into()));
    }
    let peers = &context.shared.peers;
    let _permit = peers.dial_permits.acquire().await;
    let resolver = async || {
        let resolver = peers.resolver.get_or_try_init(async || vesta_dns::Resolver::new(&[], dns::QUERY_TIMEOUT));
        resolver.await.map_err(|cause| CloseCause::Lost(cause.into()))
    };
    let mut parents = std::iter::successors(Some(remote), |name| Some(name.split_once('.')?.1));
    let ((routes, lookup_error), allowed) = match parents.find_map(|name| context.config.routes.get(name)) {
        Some(route) => {
            steps.push(notice!("peer-route-static", "a static route replaces DNS for {remote}", remote));
            ((vec![route.clone()], None), None)
        }
        None => (
            dns::resolve_routes(resolver().await?, remote, steps).await,
            Some(&context.config.allowed_private_ranges[..]),
        ),
    };
    let mut errors: Vec<CloseCause> = Vec::new();
    let mut routes = routes.into_iter().peekable();
    while let Some(route) = routes.next() {
        // A silent server must leave time for the other routes. The last one has the rest of the negotiation's time.
        let time_limit = if routes.peek().is_some() { NEGOTIATION_TIMEOUT / 4 } else { NEGOTIATION_TIMEOUT };
        if let Some(error) = errors.last() {
            steps.push(format!("trying the next record, because {error}").into());
        }
        let attempt = async {
            let addresses = match route.host.parse() {
                Ok(address) => vec![address],
                Err(_) => resolver().await?.addresses(&route.host).await?,
            };
            let (socket, address) = dns::connect(&route, addresses, allowed).await?;
            steps.push(if route.is_direct_tls {
                notice!("peer-connected-tls", "connected to {address}, for direct TLS", address)
            } else {
                notice!("peer-connected-starttls", "connected to {address}, for STARTTLS", address)
            });
            let secured = tokio::time::timeout(
                time_limit,
                negotiate_tls(context, XmlStream::new(socket), (local, remote), route.is_direct_tls, steps),
            );
            secured.await.unwrap_or_else(|_| Err(CloseCause::Lost(format!("{address} does not answer").into())))
        };
        match Box::pin(attempt).await {
            Ok(opened) => return Ok(opened),
            Err(error) => errors.push(error),
        }
    }
    // The failure is permanent only if DNS has named all routes, and every one failed permanently.
    let errors = lookup_error.map(CloseCause::from).into_iter().chain(errors);
    let no_service =
        notice!("peer-without-service", "the SRV records of {remote} say that it does not federate", remote);
    Err(errors.max_by_key(|error| !error.is_permanent()).unwrap_or(CloseCause::NoServer(no_service)))
}

pub(super) async fn connect(
    context: &PeerContext,
    queue_jid: &BareJid,
    steps: &mut Vec<Notice>,
) -> Result<(XmlStream, NegotiatedStream), CloseCause> {
    let local = queue_jid.local().unwrap_or_default();
    let remote = queue_jid.domain();
    let EncryptedStream { mut xml, id, mut features, chain, has_valid_certificate } =
        open_encrypted_stream(context, local, remote, steps).await?;
    // Use a bidirectional stream only with a valid certificate. Otherwise only DNS authenticates the peer, which must
    // then send its stanzas on its own stream, verified by dialback.
    let is_bidi = has_valid_certificate && features.child(BIDI_FEATURE_NAMESPACE, "bidi").is_some();
    if is_bidi {
        xml.send(&Element::new(BIDI_NAMESPACE, "bidi"));
    }
    let mechanisms = features.child(ns::SASL, "mechanisms").into_iter().flat_map(Element::children);
    let offers_external = mechanisms.map(Element::text).any(|name| name == "EXTERNAL");
    let is_authenticated = if offers_external {
        let identity = base64::engine::general_purpose::STANDARD.encode(local);
        xml.send(&Element::new(ns::SASL, "auth").with("mechanism", "EXTERNAL").with_text(identity));
        xml.read_element().await?.is(ns::SASL, "success")
    } else {
        false
    };
    if is_authenticated {
        steps.push(notice!("peer-accepted", "the peer has accepted the certificate of {local}", local));
        features = exchange_headers(&mut xml, local, remote).await?.1;
    } else {
        steps.push(notice!(
            "dialback-started",
            "the peer has not accepted the certificate of {local}; trying dialback",
            local
        ));
        dialback::prove_domain(&mut xml, local, remote, &context.fetch_expected_auth_key(queue_jid, &id).await?)
            .await?;
        steps.push(notice!("dialback-succeeded", "dialback has succeeded"));
    }
    let limit = features.child(ns::STREAM_LIMITS, "limits").and_then(|it| it.child(ns::STREAM_LIMITS, "max-bytes"));
    let mut negotiated =
        NegotiatedStream::new(queue_jid.clone(), if has_valid_certificate { "certificate" } else { "dialback" });
    negotiated.is_sending = true;
    negotiated.peer_stanza_bytes_max = limit.and_then(|it| it.text().trim().parse().ok());
    if is_bidi {
        negotiated.authenticated_domains.push(remote.to_owned());
        negotiated.dialback_context = Some((id, chain));
    }
    if features.child(MESSAGE_IDS_NAMESPACE, "ids").is_some() {
        xml.send(&Element::new(MESSAGE_IDS_NAMESPACE, "ids"));
        negotiated.has_message_ids = true;
    }
    if features.child(ns::STREAM_MANAGEMENT, "sm").is_some() {
        xml.send(&Element::new(ns::STREAM_MANAGEMENT, "enable"));
        negotiated.awaits_sm_enabled = true;
    }
    let options = [
        (is_bidi, "bidirectional"),
        (negotiated.awaits_sm_enabled, "stream management"),
        (negotiated.has_message_ids, "deduplication"),
    ];
    let options: Vec<_> = options.into_iter().filter(|(is_on, _)| *is_on).map(|(_, name)| name).collect();
    let options = if options.is_empty() { "none".into() } else { options.join(", ") };
    steps.push(notice!("peer-ready", "the stream is ready; options: {options}", options));
    negotiated.negotiation_log = ConnectionLog::new(steps);
    Ok((xml, negotiated))
}
