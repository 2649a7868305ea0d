//! Jingle sessions (XEP-0166), which calls and file transfers share.

use vesta_xmpp::{Element, Envelope, IqType, Jid};

use crate::extension::Subscription;
use crate::{Client, Error, IqRequest, random};

pub(crate) const JINGLE: &str = "urn:xmpp:jingle:1";

/// One session. Dropping it ends it for the peer.
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) peer: Jid,
    pub(crate) sid: String,
    /// The peer's actions, acknowledged already.
    actions: Subscription<Element>,
    /// The reason that dropping it gives. `None` before it has begun and after its end.
    pub(crate) drop_reason: Option<&'static str>,
}

pub(crate) fn action_of(jingle: &Element) -> &str {
    jingle.attribute("action").unwrap_or_default()
}

/// The condition of a `session-terminate`.
pub(crate) fn reason_of(jingle: &Element) -> String {
    jingle
        .child(JINGLE, "reason")
        .and_then(|it| it.children().find(|it| it.name() != "text"))
        .map_or("success", Element::name)
        .into()
}

pub(crate) fn contents(jingle: &Element) -> impl Iterator<Item = &Element> {
    jingle.children().filter(|it| it.is(JINGLE, "content"))
}

/// A request's payload, if it initiates a session whose first content is of this application.
pub(crate) fn initiation(request: &IqRequest, application: &str) -> Option<Element> {
    let jingle = request.is(JINGLE, "jingle").then(|| request.payload())??;
    let is_wanted = action_of(&jingle) == "session-initiate"
        && contents(&jingle).next()?.child(application, "description").is_some();
    is_wanted.then_some(jingle)
}

impl Session {
    /// Takes the session's actions from now on. Only the peer's count (T23).
    pub(crate) fn new(client: &Client, peer: Jid, sid: &str) -> Self {
        let (from, id) = (peer.clone(), sid.to_owned());
        let actions = Subscription::taking(client, move |request, feed| {
            let is_candidate = request.is(JINGLE, "jingle") && request.stanza().from.as_ref() == Some(&from);
            let Some(jingle) =
                is_candidate.then(|| request.payload()).flatten().filter(|it| it.attribute("sid") == Some(&id))
            else {
                return Some(request);
            };
            request.answer(None);
            feed.push(jingle);
            None
        });
        Self { client: client.clone(), peer, sid: sid.into(), actions, drop_reason: None }
    }

    /// Acknowledges a `session-initiate`.
    pub(crate) fn incoming(client: &Client, request: IqRequest, jingle: &Element) -> Option<Self> {
        let mut session = Self::new(client, request.stanza().from.clone()?, jingle.attribute("sid")?);
        request.answer(None);
        session.drop_reason = Some("decline");
        Some(session)
    }

    fn element(&self, action: &str, children: impl IntoIterator<Item = Element>) -> Element {
        let role =
            [("session-initiate", "initiator"), ("session-accept", "responder")].into_iter().find(|it| it.0 == action);
        let jingle =
            Element::new(JINGLE, "jingle").with("action", action).with("sid", &self.sid).with_children(children);
        role.zip(self.client.jid()).into_iter().fold(jingle, |jingle, ((_, role), own)| jingle.with(role, own.as_str()))
    }

    pub(crate) async fn send(
        &mut self,
        action: &str,
        children: impl IntoIterator<Item = Element>,
    ) -> Result<(), Error> {
        if action == "session-initiate" || action == "session-accept" {
            self.drop_reason = Some("cancel");
        }
        self.client.set(Some(self.peer.clone()), &self.element(action, children)).await.map(drop)
    }

    /// The peer's next action. It is cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Element, Error> {
        let jingle = self.actions.next().await.ok_or(Error::Closed)?;
        if action_of(&jingle) == "session-terminate" {
            self.drop_reason = None;
        }
        Ok(jingle)
    }

    fn termination(&self, reason: &str) -> Envelope {
        let jingle = self
            .element("session-terminate", [Element::new(JINGLE, "reason").with_child(Element::new(JINGLE, reason))]);
        Envelope::iq(IqType::Set, &random::id(), Some(&jingle)).with_to(self.peer.clone())
    }

    /// Ends the session, unless it has ended. It does not wait for the peer.
    pub(crate) async fn terminate(&mut self, reason: &str) -> Result<(), Error> {
        match self.drop_reason.take() {
            Some(_) => self.client.send(self.termination(reason)).await,
            None => Ok(()),
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(reason) = self.drop_reason {
            self.client.try_send(self.termination(reason));
        }
    }
}
