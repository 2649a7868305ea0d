//! Opens a stream to another server. Each negotiation step is recorded, so that `vesta ctl federation test` can show
//! it.

use std::net::IpAddr;

use base64::Engine as _;
use ipnet::IpNet;
use rustls::pki_types::CertificateDer;
use vesta_dns::{LookupError, Resolver};
use vesta_notice::{Notice, notice};
use vesta_wire::peers::ConnectionLog;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Element, ns};

use super::session::{BIDI_FEATURE_NAMESPACE, BIDI_NAMESPACE, MESSAGE_IDS_NAMESPACE, NegotiatedStream};
use super::xml::{CloseCause, XmlStream};
use super::{NEGOTIATION_TIMEOUT, PeerContext, Route, dialback, dns, tls};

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

/// Starts TLS, directly or by STARTTLS, and opens the encrypted stream. An invalid certificate is an error unless the
/// policy allows dialback for `remote`.
async fn negotiate_tls(
    context: &PeerContext,
    mut xml: XmlStream,
    (local, remote): (&str, &str),
    is_direct: bool,
    steps: &mut Vec<Notice>,
) -> Result<EncryptedStream, CloseCause> {
    if !is_direct {
        request_starttls(&mut xml, local, remote).await?;
    }
    let chain = tls::connect(context, &mut xml, local, remote, is_direct).await?;
    let has_valid_certificate = check_certificate(context, &chain, remote, steps)?;
    let (id, features) = exchange_headers(&mut xml, local, remote).await?;
    Ok(EncryptedStream { xml, id, features, chain, has_valid_certificate })
}

/// Runs the plaintext stream up to the peer's `<proceed/>`.
async fn request_starttls(xml: &mut XmlStream, local: &str, remote: &str) -> Result<(), CloseCause> {
    let (_, features) = exchange_headers(xml, local, remote).await?;
    if features.child(ns::TLS, "starttls").is_none() {
        return Err(CloseCause::Lost(notice!("peer-without-tls", "the peer does not offer TLS")));
    }
    xml.send(&Element::new(ns::TLS, "starttls"));
    if !xml.read_element().await?.is(ns::TLS, "proceed") {
        return Err(CloseCause::Lost("the peer has refused STARTTLS".into()));
    }
    Ok(())
}

/// Returns whether the peer's certificate is valid for `remote`. `false` means that it is invalid, but that the policy
/// tolerates this.
fn check_certificate(
    context: &PeerContext,
    chain: &[CertificateDer<'_>],
    remote: &str,
    steps: &mut Vec<Notice>,
) -> Result<bool, CloseCause> {
    let verification = context.config.trust_store.verify(chain, remote);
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
    Ok(verification.is_ok())
}

/// Where the server of a domain can be reached.
struct Destination<'a> {
    /// The endpoints, in the order in which to try them.
    routes: Vec<Route>,
    /// The error of a failed SRV lookup, because of which routes may be missing.
    lookup_error: Option<LookupError>,
    /// The private ranges that may be contacted. `None` allows all, because the operator has configured the route.
    allowed_ranges: Option<&'a [IpNet]>,
}

/// The DNS resolver, which is created at its first use.
async fn resolver(context: &PeerContext) -> Result<&Resolver, CloseCause> {
    let resolver = context.shared.peers.resolver.get_or_try_init(|| async { Resolver::new(&[], dns::QUERY_TIMEOUT) });
    resolver.await.map_err(|cause| CloseCause::Lost(cause.into()))
}

/// Finds the static route of `remote` or of its nearest parent domain, or else asks DNS.
async fn find_destination<'a>(
    context: &'a PeerContext,
    remote: &str,
    steps: &mut Vec<Notice>,
) -> Result<Destination<'a>, CloseCause> {
    if let Some(route) = static_route(context, remote) {
        steps.push(notice!("peer-route-static", "a static route replaces DNS for {remote}", remote));
        return Ok(Destination { routes: vec![route.clone()], lookup_error: None, allowed_ranges: None });
    }
    let (routes, lookup_error) = dns::resolve_routes(resolver(context).await?, remote, steps).await;
    Ok(Destination { routes, lookup_error, allowed_ranges: Some(&context.config.allowed_private_ranges[..]) })
}

fn static_route<'a>(context: &'a PeerContext, domain: &str) -> Option<&'a Route> {
    let mut domain_and_parents = std::iter::successors(Some(domain), |name| Some(name.split_once('.')?.1));
    domain_and_parents.find_map(|name| context.config.routes.get(name))
}

/// The addresses of `host`, which is a name or already an IP address.
async fn resolve_addresses(context: &PeerContext, host: &str) -> Result<Vec<IpAddr>, CloseCause> {
    match host.parse() {
        Ok(address) => Ok(vec![address]),
        Err(_) => Ok(resolver(context).await?.addresses(host).await?),
    }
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
    let _permit = context.shared.peers.dial_permits.acquire().await;
    let Destination { routes, lookup_error, allowed_ranges } = find_destination(context, remote, steps).await?;
    let mut errors: Vec<CloseCause> = Vec::new();
    let mut routes = routes.into_iter().peekable();
    while let Some(route) = routes.next() {
        // A silent server must leave time for the other routes. The last one has the rest of the negotiation's time.
        let time_limit = if routes.peek().is_some() { NEGOTIATION_TIMEOUT / 4 } else { NEGOTIATION_TIMEOUT };
        if let Some(error) = errors.last() {
            steps.push(format!("trying the next record, because {error}").into());
        }
        let attempt = async {
            let addresses = resolve_addresses(context, &route.host).await?;
            let (socket, address) = dns::connect(&route, addresses, allowed_ranges).await?;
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
    // A temporary error is reported if there is one. So the failure is permanent only if DNS has named all routes, and
    // every one has failed permanently.
    let errors = lookup_error.map(CloseCause::from).into_iter().chain(errors);
    let no_service =
        notice!("peer-without-service", "the SRV records of {remote} say that it does not federate", remote);
    Err(errors.max_by_key(|error| !error.is_permanent()).unwrap_or(CloseCause::NoServer(no_service)))
}

/// Opens a stream for the outgoing queue `queue_jid`, which is `local@remote`, and authenticates the local domain by
/// its certificate or else by dialback.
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
    let is_authenticated = try_sasl_external(&mut xml, &features, local).await?;
    if is_authenticated {
        steps.push(notice!("peer-accepted", "the peer has accepted the certificate of {local}", local));
        (_, features) = exchange_headers(&mut xml, local, remote).await?;
    } else {
        steps.push(notice!(
            "dialback-started",
            "the peer has not accepted the certificate of {local}; trying dialback",
            local
        ));
        let key = context.fetch_expected_auth_key(queue_jid, &id).await?;
        dialback::prove_domain(&mut xml, local, remote, &key).await?;
        steps.push(notice!("dialback-succeeded", "dialback has succeeded"));
    }
    // This names how the peer was authenticated, whichever method has authenticated the local domain above.
    let auth_method = if has_valid_certificate { "certificate" } else { "dialback" };
    let mut negotiated = NegotiatedStream::new(queue_jid.clone(), auth_method);
    negotiated.is_sending = true;
    if is_bidi {
        negotiated.authenticated_domains.push(remote.to_owned());
        negotiated.dialback_context = Some((id, chain));
    }
    adopt_features(&mut xml, &features, &mut negotiated);
    let options = describe_options(&negotiated, is_bidi);
    steps.push(notice!("peer-ready", "the stream is ready; options: {options}", options));
    negotiated.negotiation_log = ConnectionLog::new(steps);
    Ok((xml, negotiated))
}

/// Authenticates `local` by its certificate. Returns `false` if the peer does not offer SASL EXTERNAL, or refuses it.
async fn try_sasl_external(xml: &mut XmlStream, features: &Element, local: &str) -> Result<bool, CloseCause> {
    if !offers_sasl_external(features) {
        return Ok(false);
    }
    let identity = base64::engine::general_purpose::STANDARD.encode(local);
    xml.send(&Element::new(ns::SASL, "auth").with("mechanism", "EXTERNAL").with_text(identity));
    Ok(xml.read_element().await?.is(ns::SASL, "success"))
}

fn offers_sasl_external(features: &Element) -> bool {
    let Some(mechanisms) = features.child(ns::SASL, "mechanisms") else { return false };
    mechanisms.children().map(Element::text).any(|name| name == "EXTERNAL")
}

/// Notes the peer's stanza size limit, and enables message ids and stream management if the peer offers them.
fn adopt_features(xml: &mut XmlStream, features: &Element, negotiated: &mut NegotiatedStream) {
    let limit = features.child(ns::STREAM_LIMITS, "limits").and_then(|it| it.child(ns::STREAM_LIMITS, "max-bytes"));
    negotiated.peer_stanza_bytes_max = limit.and_then(|it| it.text().trim().parse().ok());
    if features.child(MESSAGE_IDS_NAMESPACE, "ids").is_some() {
        xml.send(&Element::new(MESSAGE_IDS_NAMESPACE, "ids"));
        negotiated.has_message_ids = true;
    }
    if features.child(ns::STREAM_MANAGEMENT, "sm").is_some() {
        xml.send(&Element::new(ns::STREAM_MANAGEMENT, "enable"));
        negotiated.awaits_sm_enabled = true;
    }
}

/// Lists the stream's optional features, for the negotiation's log.
fn describe_options(negotiated: &NegotiatedStream, is_bidi: bool) -> String {
    let options = [
        (is_bidi, "bidirectional"),
        (negotiated.awaits_sm_enabled, "stream management"),
        (negotiated.has_message_ids, "deduplication"),
    ];
    let names: Vec<_> = options.into_iter().filter(|(is_on, _)| *is_on).map(|(_, name)| name).collect();
    if names.is_empty() { "none".into() } else { names.join(", ") }
}
