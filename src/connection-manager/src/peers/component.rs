//! Accepts an external component's stream (XEP-0114).

use vesta_xmpp::scan::Item;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Secret, ns};

use super::session::NegotiatedStream;
use super::xml::{CloseCause, XmlStream};
use super::{PeerContext, parse_domain, tls};
use crate::admission::limits::AdmittedConnection;
use crate::random;

/// Runs the handshake, in which the component proves that it knows the secret of its domain.
pub(super) async fn accept(
    context: &PeerContext,
    xml: &mut XmlStream,
    admitted: &AdmittedConnection,
    has_tls: bool,
) -> Result<NegotiatedStream, CloseCause> {
    if has_tls {
        tls::accept(context, xml, None).await?;
    }
    let name = parse_domain(xml.read_header(ns::COMPONENT).await?.to.as_deref());
    let id = random::encode_hex(&random::bytes::<16>());
    xml.write_header(ns::COMPONENT, &[("from", name.as_deref()), ("id", Some(&id))]);
    let name = name.unwrap_or_default();
    let jid = BareJid::parse(&name);
    let greeting = context.config.domain_policy.component_greeting_stanzas(&name);
    let (Ok(queue_jid), Some(greeting)) = (jid, greeting) else {
        return Err(CloseCause::refused(StreamCondition::HostUnknown, format!("no component has the domain {name:?}")));
    };
    let handshake = match xml.read_item().await? {
        Item::Element(element) if element.is(ns::COMPONENT, "handshake") => element.text().trim().to_lowercase(),
        _ => return Err(StreamCondition::NotAuthorized.into()),
    };
    verify_handshake(context, admitted, &queue_jid, &id, &handshake).await?;
    tracing::info!(component = %queue_jid, "a component has connected");
    let mut negotiated = NegotiatedStream::new(queue_jid.clone(), "secret");
    negotiated.is_sending = true;
    negotiated.authenticated_domains = vec![queue_jid.to_string()];
    negotiated.greeting_stanzas = Some(greeting);
    Ok(negotiated)
}

/// Compares the component's `handshake` with the value that a router derives from the secret and the stream's id. The
/// attempt is delayed and counted like a client's login.
async fn verify_handshake(
    context: &PeerContext,
    admitted: &AdmittedConnection,
    queue_jid: &BareJid,
    stream_id: &str,
    handshake: &str,
) -> Result<(), CloseCause> {
    let delay = admitted.login_delay(queue_jid).await;
    tokio::time::sleep(delay).await;
    let expected = context.fetch_expected_auth_key(queue_jid, stream_id).await?;
    let is_valid = !expected.is_empty() && Secret::from(expected.as_str()).matches(handshake.as_bytes());
    if !is_valid {
        admitted.record_login_failure(queue_jid).await;
        tracing::warn!(component = %queue_jid, "refused a component whose secret is wrong");
        return Err(CloseCause::refused(StreamCondition::NotAuthorized, "the secret is wrong"));
    }
    admitted.record_login_success(queue_jid).await;
    Ok(())
}
