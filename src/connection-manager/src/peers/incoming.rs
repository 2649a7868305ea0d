//! Accepts a stream from another server. TLS is required. Without SASL, the session begins unauthenticated and waits for dialback.

use base64::Engine as _;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Element, ns};

use super::session::{BIDI, BIDI_FEATURE, IDS, Terms};
use super::xml::{Broken, Xml};
use super::{Env, domain, queue_of, tls};
use crate::random;

/// Answers the peer's header. Returns the local domain, the peer's claimed domain and the stream's id.
async fn begin(env: &Env, xml: &mut Xml) -> Result<(String, Option<String>, String), Broken> {
    xml.restart();
    let header = xml.header(ns::SERVER).await?;
    let (local, remote, id) =
        (domain(header.to.as_deref()), domain(header.from.as_deref()), random::hex(&random::bytes::<16>()));
    xml.write_header(ns::SERVER, &[("from", local.as_deref()), ("to", remote.as_deref()), ("id", Some(&id))]);
    let local = local.filter(|local| env.config.domains.is_ours(local)).ok_or(StreamCondition::HostUnknown)?;
    if remote.as_ref().is_some_and(|remote| !env.config.domains.is_remote(remote)) {
        return Err(Broken::refused(
            StreamCondition::PolicyViolation,
            "this server does not federate with your domain",
        ));
    }
    Ok((local, remote, id))
}

fn write_features(env: &Env, xml: &mut Xml, mut features: Vec<Element>) {
    let limit = |name, value: u64| Element::new(ns::STREAM_LIMITS, name).with_text(value.to_string());
    let limits =
        [limit("max-bytes", env.config.stanza_bytes as u64), limit("idle-seconds", env.config.idle_timeout.as_secs())];
    features.extend([
        Element::new(ns::STREAM_LIMITS, "limits").with_children(limits),
        vesta_xmpp::management::feature(),
        Element::new(IDS, "ids"),
    ]);
    xml.write("<stream:features>");
    features.iter().for_each(|feature| xml.send(feature));
    xml.write("</stream:features>");
}

pub(super) async fn accept(env: &Env, xml: &mut Xml, is_direct: bool) -> Result<Terms, Broken> {
    let mut named = None;
    if !is_direct {
        named = Some(begin(env, xml).await?.0);
        xml.write(&format!("<stream:features><starttls xmlns='{}'><required/></starttls></stream:features>", ns::TLS));
        if !xml.element().await?.is(ns::TLS, "starttls") {
            return Err(Broken::refused(StreamCondition::PolicyViolation, "TLS is required"));
        }
        xml.send(&Element::new(ns::TLS, "proceed"));
    }
    let chain = tls::accept(env, xml, named.as_deref()).await?;
    let (local, remote, id) = begin(env, xml).await?;
    let certified = remote.clone().filter(|remote| env.config.trust.verify(&chain, remote).is_ok());
    let external =
        Element::new(ns::SASL, "mechanisms").with_child(Element::new(ns::SASL, "mechanism").with_text("EXTERNAL"));
    let dialback = Element::new("urn:xmpp:features:dialback", "dialback");
    let offered = certified.as_ref().map(|_| [external, Element::new(BIDI_FEATURE, "bidi")]);
    write_features(env, xml, offered.into_iter().flatten().chain([dialback]).collect());

    let mut element = xml.element().await?;
    let is_bidi = element.is(BIDI, "bidi") && certified.is_some();
    if element.is(BIDI, "bidi") {
        element = xml.element().await?;
    }
    let mut terms = Terms::new(queue_of(&local, remote.as_deref().unwrap_or(&local))?, "certificate");
    (terms.may_send, terms.is_incoming) = (is_bidi, true);
    if !element.is(ns::SASL, "auth") {
        (terms.first, terms.dialback) = (Some(element), Some((id, chain)));
        return Ok(terms);
    }
    let identity =
        base64::engine::general_purpose::STANDARD_NO_PAD.decode(element.text().trim().trim_end_matches('=')).ok();
    let is_own = |remote: &String| {
        identity.as_ref().is_some_and(|it| it.is_empty() || domain(str::from_utf8(it).ok()).as_ref() == Some(remote))
    };
    let Some(remote) = certified.filter(|remote| element.attribute("mechanism") == Some("EXTERNAL") && is_own(remote))
    else {
        xml.send(&Element::new(ns::SASL, "failure").with_child(Element::new(ns::SASL, "not-authorized")));
        (terms.may_send, terms.dialback) = (false, Some((id, chain)));
        return Ok(terms);
    };
    xml.send(&Element::new(ns::SASL, "success"));
    let (_, again, id) = begin(env, xml).await?;
    if again.is_some_and(|again| again != remote) {
        return Err(StreamCondition::InvalidFrom.into());
    }
    write_features(env, xml, Vec::new());
    (terms.senders, terms.dialback) = (vec![remote], Some((id, chain)));
    Ok(terms)
}
