//! Accepts an external component's stream (XEP-0114).

use vesta_xmpp::scan::Item;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Secret, ns};

use super::session::Terms;
use super::xml::{Broken, Xml};
use super::{Env, domain, tls};
use crate::connection::limits::Admitted;
use crate::random;

pub(super) async fn accept(env: &Env, xml: &mut Xml, admitted: &Admitted, has_tls: bool) -> Result<Terms, Broken> {
    if has_tls {
        tls::accept(env, xml, None).await?;
    }
    let (name, id) = (domain(xml.header(ns::COMPONENT).await?.to.as_deref()), random::hex(&random::bytes::<16>()));
    xml.write_header(ns::COMPONENT, &[("from", name.as_deref()), ("id", Some(&id))]);
    let known = name.and_then(|name| Some((BareJid::parse(&name).ok()?, env.config.domains.greeting(&name)?)));
    let (queue, greeting) =
        known.ok_or_else(|| Broken::refused(StreamCondition::HostUnknown, "no component has this domain"))?;
    let handshake = match xml.next().await? {
        Item::Element(element) if element.is(ns::COMPONENT, "handshake") => element.text().trim().to_lowercase(),
        _ => return Err(StreamCondition::NotAuthorized.into()),
    };
    tokio::time::sleep(admitted.delay(&queue).await).await;
    let expected = env.key(&queue, &id).await?;
    if expected.is_empty() || !Secret::from(expected.as_str()).matches(handshake.as_bytes()) {
        admitted.failed(&queue).await;
        tracing::warn!(component = %queue, "refused a component whose secret is wrong");
        return Err(Broken::refused(StreamCondition::NotAuthorized, "the secret is wrong"));
    }
    admitted.succeeded(&queue).await;
    tracing::info!(component = %queue, "a component has connected");
    let mut terms = Terms::new(queue.clone(), "secret");
    (terms.sends, terms.senders, terms.greeting) = (true, vec![queue.to_string()], Some(greeting));
    Ok(terms)
}
