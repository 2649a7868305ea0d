//! Jingle sessions (XEP-0166), which calls and file transfers share.

use vesta_xmpp::{Element, Envelope, IqType, Jid};

use crate::extension::Subscription;
use crate::{Client, Error, IqRequest, random};

pub(crate) const JINGLE_NS: &str = "urn:xmpp:jingle:1";

/// A Jingle session with one peer. Dropping it sends `session-terminate`.
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) peer: Jid,
    pub(crate) sid: String,
    /// The peer's incoming Jingle actions, whose IQs are already acknowledged.
    actions: Subscription<Element>,
    /// The termination reason to send if the session is dropped. `None` before the session starts and after it ends.
    pub(crate) drop_reason: Option<&'static str>,
}

pub(crate) fn action_of(jingle: &Element) -> &str {
    jingle.attribute("action").unwrap_or_default()
}

/// The condition of a `session-terminate`.
pub(crate) fn reason_of(jingle: &Element) -> String {
    jingle
        .child(JINGLE_NS, "reason")
        .and_then(|it| it.children().find(|it| it.name() != "text"))
        .map_or("success", Element::name)
        .into()
}

pub(crate) fn contents(jingle: &Element) -> impl Iterator<Item = &Element> {
    jingle.children().filter(|it| it.is(JINGLE_NS, "content"))
}

/// Returns the request's `<jingle/>` element if it is a `session-initiate` whose first content has the namespace
/// `application`.
pub(crate) fn parse_session_initiate(request: &IqRequest, application: &str) -> Option<Element> {
    if !request.has_payload(JINGLE_NS, "jingle") {
        return None;
    }
    let jingle = request.payload()?;
    let is_wanted = action_of(&jingle) == "session-initiate"
        && contents(&jingle).next()?.child(application, "description").is_some();
    is_wanted.then_some(jingle)
}

impl Session {
    /// Starts receiving the Jingle actions of session `sid`. Only actions from `peer` are accepted (threat T23).
    pub(crate) fn new(client: &Client, peer: Jid, sid: &str) -> Self {
        let from = peer.clone();
        let id = sid.to_owned();
        let actions = Subscription::with_interceptor(client, move |request, subscription| {
            let is_candidate =
                request.has_payload(JINGLE_NS, "jingle") && request.stanza().from.as_ref() == Some(&from);
            if !is_candidate {
                return Some(request);
            }
            let Some(jingle) = request.payload().filter(|it| it.attribute("sid") == Some(&id)) else {
                return Some(request);
            };
            request.answer(None);
            subscription.push(jingle);
            None
        });
        Self { client: client.clone(), peer, sid: sid.into(), actions, drop_reason: None }
    }

    /// Creates the responder's session from a `session-initiate`, and acknowledges that request.
    pub(crate) fn from_initiate(client: &Client, request: IqRequest, jingle: &Element) -> Option<Self> {
        let mut session = Self::new(client, request.stanza().from.clone()?, jingle.attribute("sid")?);
        request.answer(None);
        session.drop_reason = Some("decline");
        Some(session)
    }

    fn action_element(&self, action: &str, children: impl IntoIterator<Item = Element>) -> Element {
        let jingle =
            Element::new(JINGLE_NS, "jingle").with("action", action).with("sid", &self.sid).with_children(children);
        // The two actions that start a session name their sender.
        let role = match action {
            "session-initiate" => "initiator",
            "session-accept" => "responder",
            _ => return jingle,
        };
        match self.client.jid() {
            Some(own_jid) => jingle.with(role, own_jid.as_str()),
            None => jingle,
        }
    }

    /// Sends an action and waits for its acknowledgement. Once this side has initiated or accepted the session,
    /// dropping the session cancels it.
    pub(crate) async fn send(
        &mut self,
        action: &str,
        children: impl IntoIterator<Item = Element>,
    ) -> Result<(), Error> {
        if action == "session-initiate" || action == "session-accept" {
            self.drop_reason = Some("cancel");
        }
        self.client.set(Some(self.peer.clone()), &self.action_element(action, children)).await.map(drop)
    }

    /// Waits for the peer's next action. A peer that goes offline counts as terminating the session. Cancel safe.
    pub(crate) async fn next_action(&mut self) -> Result<Element, Error> {
        let jingle = tokio::select! {
            biased;
            action = self.actions.next() => action.ok_or(Error::Closed)?,
            () = Box::pin(self.client.wait_until_gone(&self.peer)) => self.terminate_action("gone"),
        };
        if action_of(&jingle) == "session-terminate" {
            self.drop_reason = None;
        }
        Ok(jingle)
    }

    fn terminate_action(&self, reason: &str) -> Element {
        let reason_element = Element::new(JINGLE_NS, "reason").with_child(Element::new(JINGLE_NS, reason));
        self.action_element("session-terminate", [reason_element])
    }

    fn terminate_iq(&self, reason: &str) -> Envelope {
        Envelope::iq(IqType::Set, &random::id(), Some(&self.terminate_action(reason))).with_to(self.peer.clone())
    }

    /// Sends `session-terminate` unless the session has already ended. Does not wait for the peer's response.
    pub(crate) async fn terminate(&mut self, reason: &str) -> Result<(), Error> {
        let is_running = self.drop_reason.is_some();
        if !is_running {
            return Ok(());
        }
        self.drop_reason = None;
        self.client.send(self.terminate_iq(reason)).await
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(reason) = self.drop_reason {
            self.client.try_send(self.terminate_iq(reason));
        }
    }
}
