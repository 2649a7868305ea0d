//! Gives `http://` upload slots to sessions on the plaintext HTTP listener, whose browser does not trust the local CA.

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Interceptor};
use vesta_engine::login::SessionLogin;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, StanzaType, ns};

/// Intercepts the slots that `service` sends to such sessions, and replaces `url` with `plain_url` in their links.
pub(super) struct PlainHttpSlots {
    pub(super) service: BareJid,
    pub(super) url: String,
    pub(super) plain_url: String,
}

#[async_trait]
impl Interceptor for PlainHttpSlots {
    fn applies(&self, _: &Context<'_>, stanza: &Envelope) -> bool {
        stanza.kind == StanzaType::Iq(IqType::Result)
            && stanza.from.as_ref().is_some_and(|from| from.bare_str() == self.service.as_str())
    }

    async fn take(&self, context: &mut Context<'_>, stanza: &Envelope) -> bool {
        let is_recipient = |jid: &str| stanza.to.as_ref().is_some_and(|to| to.as_str() == jid);
        let session = context.sessions().into_iter().find(|session| is_recipient(session.jid.as_str()));
        let Some(session) = session else { return false };
        let is_plaintext = SessionLogin::from_session(&session).tls.is_empty();
        if !is_plaintext {
            return false;
        }
        let Ok(result) = stanza.to_element() else { return false };
        let Some(slot) = result.child(ns::HTTP_UPLOAD, "slot") else { return false };
        let plain = |link: &Element| {
            let url = link.attribute("url").unwrap_or_default().replacen(&self.url, &self.plain_url, 1);
            Element::new(ns::HTTP_UPLOAD, link.name()).with("url", url)
        };
        let mut result = Envelope { content: Default::default(), ..stanza.clone() };
        result.append(&Element::new(ns::HTTP_UPLOAD, "slot").with_children(slot.children().map(plain)));
        context.deliver(session.key, result);
        true
    }
}
