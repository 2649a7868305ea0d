//! Accepts a stream from another server. TLS is required. Without SASL, the session begins unauthenticated and waits
//! for dialback.

use base64::Engine as _;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Element, ns};

use super::dialback::FEATURE_NAMESPACE;
use super::session::{BIDI_FEATURE_NAMESPACE, BIDI_NAMESPACE, MESSAGE_IDS_NAMESPACE, NegotiatedStream};
use super::xml::{CloseCause, XmlStream};
use super::{PeerContext, parse_domain, queue_address, tls};
use crate::random;

/// The domains in the peer's stream header, and the id that this server has given the stream.
struct OpenedStream {
    local: String,
    /// The domain that the peer claims to be. It is not authenticated.
    remote: Option<String>,
    id: String,
}

/// Reads the peer's header and answers it. Fails if the federation policy does not allow its domains.
async fn answer_header(context: &PeerContext, xml: &mut XmlStream) -> Result<OpenedStream, CloseCause> {
    xml.restart();
    let header = xml.read_header(ns::SERVER).await?;
    let local = parse_domain(header.to.as_deref());
    let remote = parse_domain(header.from.as_deref());
    let id = random::encode_hex(&random::bytes::<16>());
    xml.write_header(ns::SERVER, &[("from", local.as_deref()), ("to", remote.as_deref()), ("id", Some(&id))]);
    let local =
        local.filter(|local| context.config.domain_policy.is_local(local)).ok_or(StreamCondition::HostUnknown)?;
    if remote.as_ref().is_some_and(|remote| !context.config.domain_policy.is_remote(remote)) {
        return Err(CloseCause::refused(
            StreamCondition::PolicyViolation,
            "this server does not federate with your domain",
        ));
    }
    Ok(OpenedStream { local, remote, id })
}

/// Writes the stream features: `features`, followed by those that every encrypted stream offers.
fn write_features(context: &PeerContext, xml: &mut XmlStream, remote: Option<&str>, mut features: Vec<Element>) {
    let limit = |name, value: u64| Element::new(ns::STREAM_LIMITS, name).with_text(value.to_string());
    let limits = [
        limit("max-bytes", context.config.stream_bytes_max(remote.unwrap_or_default()) as u64),
        limit("idle-seconds", context.config.idle_timeout.as_secs()),
    ];
    features.extend([
        Element::new(ns::STREAM_LIMITS, "limits").with_children(limits),
        vesta_xmpp::stream_management::feature(),
        Element::new(MESSAGE_IDS_NAMESPACE, "ids"),
    ]);
    xml.write("<stream:features>");
    for feature in &features {
        xml.send(feature);
    }
    xml.write("</stream:features>");
}

/// Runs the plaintext stream up to `<proceed/>`. Returns the local domain that the peer has addressed.
async fn negotiate_starttls(context: &PeerContext, xml: &mut XmlStream) -> Result<String, CloseCause> {
    let OpenedStream { local, .. } = answer_header(context, xml).await?;
    xml.write(&format!("<stream:features><starttls xmlns='{}'><required/></starttls></stream:features>", ns::TLS));
    if !xml.read_element().await?.is(ns::TLS, "starttls") {
        return Err(CloseCause::refused(StreamCondition::PolicyViolation, "TLS is required"));
    }
    xml.send(&Element::new(ns::TLS, "proceed"));
    Ok(local)
}

/// Dialback is always offered. SASL EXTERNAL and a bidirectional stream need a valid certificate.
fn authentication_features(has_valid_certificate: bool) -> Vec<Element> {
    let dialback = Element::new(FEATURE_NAMESPACE, "dialback").with_child(Element::new(FEATURE_NAMESPACE, "errors"));
    if !has_valid_certificate {
        return vec![dialback];
    }
    let external =
        Element::new(ns::SASL, "mechanisms").with_child(Element::new(ns::SASL, "mechanism").with_text("EXTERNAL"));
    vec![external, Element::new(BIDI_FEATURE_NAMESPACE, "bidi"), dialback]
}

/// Whether `auth` asks for SASL EXTERNAL, with an authorization identity that is empty or names `domain`.
fn is_external_auth_for(auth: &Element, domain: &str) -> bool {
    if auth.attribute("mechanism") != Some("EXTERNAL") {
        return false;
    }
    let decoded = base64::engine::general_purpose::STANDARD_NO_PAD.decode(auth.text().trim().trim_end_matches('='));
    let Ok(identity) = decoded else { return false };
    identity.is_empty() || parse_domain(str::from_utf8(&identity).ok()).as_deref() == Some(domain)
}

/// Negotiates TLS and SASL EXTERNAL. If the peer skips or fails SASL, the result has no authenticated domain.
/// `is_direct` means that the connection begins with TLS.
pub(super) async fn accept(
    context: &PeerContext,
    xml: &mut XmlStream,
    is_direct: bool,
) -> Result<NegotiatedStream, CloseCause> {
    let local_domain = if is_direct { None } else { Some(negotiate_starttls(context, xml).await?) };
    let chain = tls::accept(context, xml, local_domain.as_deref()).await?;
    let OpenedStream { local, remote, id } = answer_header(context, xml).await?;
    let certificate_domain = remote.clone().filter(|remote| context.config.trust_store.verify(&chain, remote).is_ok());
    write_features(context, xml, remote.as_deref(), authentication_features(certificate_domain.is_some()));

    let mut element = xml.read_element().await?;
    // Before it authenticates, the peer may ask to receive stanzas on this stream too (XEP-0288). Only a valid
    // certificate proves that it may have them.
    let is_bidi = element.is(BIDI_NAMESPACE, "bidi") && certificate_domain.is_some();
    if element.is(BIDI_NAMESPACE, "bidi") {
        element = xml.read_element().await?;
    }
    // If the header names no remote domain, this JID is a placeholder until dialback authenticates one.
    let queue_jid = queue_address(&local, remote.as_deref().unwrap_or(&local))?;
    let mut negotiated = NegotiatedStream::new(queue_jid, "certificate");
    negotiated.sends_after_sm_negotiation = is_bidi;
    negotiated.is_incoming = true;
    // The peer skips SASL. The session handles this element, which is normally a dialback request.
    if !element.is(ns::SASL, "auth") {
        negotiated.first_element = Some(element);
        negotiated.dialback_context = Some((id, chain));
        return Ok(negotiated);
    }
    let Some(remote) = certificate_domain.filter(|domain| is_external_auth_for(&element, domain)) else {
        // The peer may still authenticate by dialback, but then this side sends no stanzas on the stream.
        xml.send(&Element::new(ns::SASL, "failure").with_child(Element::new(ns::SASL, "not-authorized")));
        negotiated.sends_after_sm_negotiation = false;
        negotiated.dialback_context = Some((id, chain));
        return Ok(negotiated);
    };
    xml.send(&Element::new(ns::SASL, "success"));
    // The stream restarts after SASL. Its new header must not name another domain than the authenticated one.
    let OpenedStream { remote: restarted_from, id, .. } = answer_header(context, xml).await?;
    if restarted_from.is_some_and(|restarted_from| restarted_from != remote) {
        return Err(StreamCondition::InvalidFrom.into());
    }
    write_features(context, xml, Some(&remote), Vec::new());
    negotiated.authenticated_domains = vec![remote];
    negotiated.dialback_context = Some((id, chain));
    Ok(negotiated)
}
