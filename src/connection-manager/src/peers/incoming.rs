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

/// Answers the peer's header. Returns the local domain, the peer's claimed domain and the stream's id.
async fn answer_header(
    context: &PeerContext,
    xml: &mut XmlStream,
) -> Result<(String, Option<String>, String), CloseCause> {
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
    Ok((local, remote, id))
}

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
    features.iter().for_each(|feature| xml.send(feature));
    xml.write("</stream:features>");
}

/// Negotiates TLS and SASL EXTERNAL. If the peer skips or fails SASL, the result has no authenticated domain.
pub(super) async fn accept(
    context: &PeerContext,
    xml: &mut XmlStream,
    is_direct: bool,
) -> Result<NegotiatedStream, CloseCause> {
    let mut local_domain = None;
    if !is_direct {
        let (local, _, _) = answer_header(context, xml).await?;
        local_domain = Some(local);
        xml.write(&format!("<stream:features><starttls xmlns='{}'><required/></starttls></stream:features>", ns::TLS));
        if !xml.read_element().await?.is(ns::TLS, "starttls") {
            return Err(CloseCause::refused(StreamCondition::PolicyViolation, "TLS is required"));
        }
        xml.send(&Element::new(ns::TLS, "proceed"));
    }
    let chain = tls::accept(context, xml, local_domain.as_deref()).await?;
    let (local, remote, id) = answer_header(context, xml).await?;
    let certificate_domain = remote.clone().filter(|remote| context.config.trust_store.verify(&chain, remote).is_ok());
    let external =
        Element::new(ns::SASL, "mechanisms").with_child(Element::new(ns::SASL, "mechanism").with_text("EXTERNAL"));
    let dialback = Element::new(FEATURE_NAMESPACE, "dialback").with_child(Element::new(FEATURE_NAMESPACE, "errors"));
    let features = if certificate_domain.is_some() {
        vec![external, Element::new(BIDI_FEATURE_NAMESPACE, "bidi"), dialback]
    } else {
        vec![dialback]
    };
    write_features(context, xml, remote.as_deref(), features);

    let mut element = xml.read_element().await?;
    let is_bidi = element.is(BIDI_NAMESPACE, "bidi") && certificate_domain.is_some();
    if element.is(BIDI_NAMESPACE, "bidi") {
        element = xml.read_element().await?;
    }
    let mut negotiated =
        NegotiatedStream::new(queue_address(&local, remote.as_deref().unwrap_or(&local))?, "certificate");
    negotiated.sends_after_sm_negotiation = is_bidi;
    negotiated.is_incoming = true;
    if !element.is(ns::SASL, "auth") {
        negotiated.first_element = Some(element);
        negotiated.dialback_context = Some((id, chain));
        return Ok(negotiated);
    }
    let identity =
        base64::engine::general_purpose::STANDARD_NO_PAD.decode(element.text().trim().trim_end_matches('=')).ok();
    // The authorization identity must be empty, or name the certificate's domain.
    let is_own = |remote: &String| {
        identity
            .as_ref()
            .is_some_and(|it| it.is_empty() || parse_domain(str::from_utf8(it).ok()).as_ref() == Some(remote))
    };
    let Some(remote) =
        certificate_domain.filter(|remote| element.attribute("mechanism") == Some("EXTERNAL") && is_own(remote))
    else {
        xml.send(&Element::new(ns::SASL, "failure").with_child(Element::new(ns::SASL, "not-authorized")));
        negotiated.sends_after_sm_negotiation = false;
        negotiated.dialback_context = Some((id, chain));
        return Ok(negotiated);
    };
    xml.send(&Element::new(ns::SASL, "success"));
    let (_, restarted_from, id) = answer_header(context, xml).await?;
    if restarted_from.is_some_and(|restarted_from| restarted_from != remote) {
        return Err(StreamCondition::InvalidFrom.into());
    }
    write_features(context, xml, Some(&remote), Vec::new());
    negotiated.authenticated_domains = vec![remote];
    negotiated.dialback_context = Some((id, chain));
    Ok(negotiated)
}
