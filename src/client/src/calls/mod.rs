//! Audio and video calls: Jingle RTP sessions (XEP-0167) with ICE (0176) and DTLS-SRTP (0320), and ringing all devices
//! (0353).
//!
//! The library handles the signalling and exchanges SDP with the application. Any WebRTC stack can carry the media:
//! give it the offer, the answer and the candidates. The example `call` does that with `str0m`. A call's media cannot
//! be renegotiated.

mod sdp;

use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, StanzaType, ns};

use crate::extension::{Subscription, SubscriptionSender, parse_message_with_namespace};
use crate::jingle::{self, JINGLE_NS, Session};
use crate::{Client, Error, IqRequest, random};

const FEATURES: [&str; 8] = [
    JINGLE_NS,
    sdp::RTP_NS,
    "urn:xmpp:jingle:apps:rtp:audio",
    "urn:xmpp:jingle:apps:rtp:video",
    sdp::ICE_UDP_NS,
    sdp::DTLS_NS,
    sdp::GROUPING_NS,
    ns::JINGLE_MESSAGE,
];

/// The values with which the `sdp` conversions are told which party wrote the description.
const BY_INITIATOR: bool = true;
const BY_RESPONDER: bool = false;

/// An event that starts or withdraws an incoming call.
#[non_exhaustive]
pub enum Incoming {
    /// A caller proposes a call. The caller's offer follows after [`Proposal::proceed`].
    Proposed(Proposal),
    /// The caller has hung up before the proposal with this id was answered.
    Retracted(String),
    /// A call, and its SDP offer. Dropping it declines it.
    Offered(Call, String),
}

/// A call that rings on all of the account's devices.
pub struct Proposal {
    /// The caller.
    pub from: Jid,
    /// The id that the call will have.
    pub id: String,
    /// `audio`, `video` or both.
    pub media: Vec<String>,
    client: Client,
}

/// An event that the peer causes during a call.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallEvent {
    /// The peer's device is ringing.
    Ringing,
    /// The peer has accepted the call with this SDP answer.
    Answered(String),
    /// An additional ICE candidate from the peer.
    Candidate {
        /// The `mid` of the candidate's media section.
        mid: String,
        /// The SDP attribute, starting with `candidate:`.
        candidate: String,
    },
    /// The call is over, with a reason such as `success`, `decline` or `busy`. It is the last event.
    Ended(String),
}

/// One call. Dropping it hangs up.
pub struct Call {
    session: Session,
    is_initiator: bool,
    /// The local offer or answer, whose ICE credentials are sent with each candidate.
    local_description: Vec<Element>,
    events: std::collections::VecDeque<CallEvent>,
}

fn call_message(to: Jid, verb: &str, id: &str, children: impl IntoIterator<Item = Element>) -> Envelope {
    let mut message = Envelope::new(StanzaType::Message(MessageType::Chat)).with_to(to);
    message.append(&Element::new(ns::JINGLE_MESSAGE, verb).with("id", id).with_children(children));
    message.append(&Element::new(ns::HINTS, "store"));
    message
}

/// Returns the sender and the payload of a Jingle Message Initiation message (XEP-0353).
fn parse_call_message(stanza: &Envelope) -> Option<(Jid, Element)> {
    if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
        return None;
    }
    let element = parse_message_with_namespace(stanza, ns::JINGLE_MESSAGE)?;
    Some((stanza.from.clone()?, element.children().find(|it| it.namespace() == ns::JINGLE_MESSAGE)?.clone()))
}

/// Parses a message that proposes a call or retracts a proposal. Returns `None` for any other stanza.
fn parse_proposal_or_retraction(client: &Client, stanza: &Envelope) -> Option<Incoming> {
    // Ignore delayed proposals: they come from offline storage and are stale.
    if stanza.flags.has(vesta_xmpp::Flags::DELAY) {
        return None;
    }
    let (from, signal) = parse_call_message(stanza)?;
    let id = signal.attribute("id").unwrap_or_default().to_owned();
    match signal.name() {
        "propose" => {
            let media = signal.children().filter_map(|it| it.attribute("media")).map(Into::into).collect();
            Some(Incoming::Proposed(Proposal { from, id, media, client: client.clone() }))
        }
        "retract" => Some(Incoming::Retracted(id)),
        _ => None,
    }
}

/// Passes an offered call to the subscription. If the request does not start a call, it is returned for other handlers.
fn intercept_offer(
    client: &Client,
    request: IqRequest,
    subscription: &SubscriptionSender<Incoming>,
) -> Option<IqRequest> {
    let Some(jingle) = jingle::parse_session_initiate(&request, sdp::RTP_NS) else { return Some(request) };
    let mut session = Session::from_initiate(client, request, &jingle)?;
    match sdp::from_jingle(&jingle, BY_INITIATOR) {
        Ok(offer) => {
            let call = Call { session, is_initiator: false, local_description: Vec::new(), events: Default::default() };
            subscription.push(Incoming::Offered(call, offer));
        }
        // Dropping the session terminates it with this reason.
        Err(_) => session.drop_reason = Some("failed-application"),
    }
    None
}

/// Returns the answering device and its `<proceed/>` or `<reject/>`, if the stanza answers this call to `callee`.
fn parse_answer(stanza: &Envelope, callee: &BareJid, call_id: &str) -> Option<(Jid, Element)> {
    let (device, signal) = parse_call_message(stanza)?;
    let is_answer = device.bare_str() == callee.as_str()
        && signal.attribute("id") == Some(call_id)
        && matches!(signal.name(), "proceed" | "reject");
    is_answer.then_some((device, signal))
}

impl Proposal {
    /// Accepts the call on this device.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn proceed(self) -> Result<(), Error> {
        self.client.send(call_message(self.from, "proceed", &self.id, None)).await
    }

    /// Declines the call.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn reject(self) -> Result<(), Error> {
        self.client.send(call_message(self.from, "reject", &self.id, None)).await
    }
}

/// A guard that retracts the call proposal when it is dropped.
struct RetractGuard<'a> {
    client: &'a Client,
    /// `None` once the callee has answered.
    retraction: Option<Envelope>,
}

impl Drop for RetractGuard<'_> {
    fn drop(&mut self) {
        if let Some(retraction) = self.retraction.take() {
            self.client.try_send(retraction);
        }
    }
}

impl Client {
    /// Subscribes to incoming calls. This also advertises call support, so call it before [`Client::set_presence`].
    pub fn incoming_calls(&self) -> Subscription<Incoming> {
        self.advertise(FEATURES);
        let proposal_client = self.clone();
        let offer_client = self.clone();
        let observe = move |stanza: &Envelope, subscription: &SubscriptionSender<Incoming>| {
            if let Some(incoming) = parse_proposal_or_retraction(&proposal_client, stanza) {
                subscription.push(incoming);
            }
        };
        let intercept = move |request: IqRequest, subscription: &SubscriptionSender<Incoming>| {
            intercept_offer(&offer_client, request, subscription)
        };
        Subscription::new(self, Some(observe), Some(intercept))
    }

    /// Rings all of an account's devices, and sends the SDP offer to the one that accepts. Returns `None` if the call
    /// is rejected. There is no timeout. Dropping the future hangs up.
    ///
    /// # Errors
    /// The offer is invalid, or as [`Client::set`].
    pub async fn ring(&self, callee: &BareJid, offer: &str) -> Result<Option<Call>, Error> {
        let id = random::id();
        let local_description = sdp::to_jingle(offer, BY_INITIATOR)?;
        let call_id = id.clone();
        let account = callee.clone();
        let mut answers = Subscription::with_observer(self, move |stanza, subscription| {
            if let Some(answer) = parse_answer(stanza, &account, &call_id) {
                subscription.push(answer);
            }
        });
        let media = local_description.iter().filter_map(|it| it.child(sdp::RTP_NS, "description")?.attribute("media"));
        self.send(call_message(
            callee.clone().into(),
            "propose",
            &id,
            media.map(|it| Element::new(sdp::RTP_NS, "description").with("media", it)),
        ))
        .await?;
        let mut retract_guard =
            RetractGuard { client: self, retraction: Some(call_message(callee.clone().into(), "retract", &id, None)) };
        let (device, answer) = answers.next().await.ok_or(Error::Closed)?;
        retract_guard.retraction = None;
        if answer.name() == "reject" { Ok(None) } else { self.initiate(device, &id, local_description).await.map(Some) }
    }

    /// Sends an SDP offer to one device, without ringing the others.
    ///
    /// # Errors
    /// The offer is invalid, or as [`Client::set`].
    pub async fn call_device(&self, device: impl Into<Jid>, offer: &str) -> Result<Call, Error> {
        self.initiate(device.into(), &random::id(), sdp::to_jingle(offer, BY_INITIATOR)?).await
    }

    async fn initiate(&self, device: Jid, id: &str, local_description: Vec<Element>) -> Result<Call, Error> {
        let mut session = Session::new(self, device, id);
        session.send("session-initiate", local_description.clone()).await?;
        Ok(Call { session, is_initiator: true, local_description, events: Default::default() })
    }
}

impl Call {
    /// The JID of the peer's device.
    pub fn peer(&self) -> &Jid {
        &self.session.peer
    }

    /// The call's id, which is also its proposal's.
    pub fn id(&self) -> &str {
        &self.session.sid
    }

    /// Accepts an incoming call with an SDP answer.
    ///
    /// # Errors
    /// The answer is invalid, or as [`Client::set`].
    pub async fn answer(&mut self, answer: &str) -> Result<(), Error> {
        self.local_description = sdp::to_jingle(answer, self.is_initiator)?;
        self.session.send("session-accept", self.local_description.clone()).await
    }

    /// Sends an ICE candidate that was not in the offer or answer. TCP candidates are skipped, because XEP-0176
    /// supports only UDP.
    ///
    /// # Errors
    /// No local media section has this `mid`, or as [`Client::set`].
    pub async fn add_candidate(&mut self, mid: &str, candidate: &str) -> Result<(), Error> {
        let transport = self
            .local_description
            .iter()
            .find(|it| it.attribute("name") == Some(mid))
            .and_then(|it| it.child(sdp::ICE_UDP_NS, "transport"));
        let local_transport =
            transport.ok_or_else(|| Error::Malformed(format!("the local SDP has no section {mid:?}")))?;
        let attribute_value = candidate.trim().trim_start_matches("a=").trim_start_matches("candidate:");
        let Some(candidate) = sdp::candidate_to_jingle(attribute_value) else { return Ok(()) };
        let transport = Element::new(sdp::ICE_UDP_NS, "transport")
            .with_optional("ufrag", local_transport.attribute("ufrag"))
            .with_optional("pwd", local_transport.attribute("pwd"));
        let content = Element::new(JINGLE_NS, "content")
            .with("creator", "initiator")
            .with("name", mid)
            .with_child(transport.with_child(candidate));
        self.session.send("transport-info", [content]).await
    }

    /// Returns the peer's next event. Cancel safe. A peer that loses its connection sends nothing, so also monitor the
    /// media.
    ///
    /// # Errors
    /// The client has ended, or the peer's answer is invalid.
    pub async fn next(&mut self) -> Result<CallEvent, Error> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(event);
            }
            let jingle = self.session.next_action().await?;
            match jingle::action_of(&jingle) {
                "session-accept" if self.is_initiator => {
                    return Ok(CallEvent::Answered(sdp::from_jingle(&jingle, BY_RESPONDER)?));
                }
                "session-terminate" => return Ok(CallEvent::Ended(jingle::reason_of(&jingle))),
                "session-info" if jingle.children().any(|it| it.name() == "ringing") => return Ok(CallEvent::Ringing),
                "transport-info" => self.queue_candidates(&jingle),
                _ => {}
            }
        }
    }

    /// Queues one event for each ICE candidate in a `transport-info` action.
    fn queue_candidates(&mut self, jingle: &Element) {
        for content in jingle::contents(jingle) {
            let mid = content.attribute("name").unwrap_or_default();
            let Some(transport) = content.child(sdp::ICE_UDP_NS, "transport") else { continue };
            for candidate in transport.children().filter_map(sdp::candidate_to_sdp) {
                self.events.push_back(CallEvent::Candidate { mid: mid.into(), candidate });
            }
        }
    }

    /// Ends the call.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn hang_up(mut self) -> Result<(), Error> {
        // An incoming session has the drop reason `decline` until it is accepted.
        let is_unanswered_incoming_call = self.session.drop_reason == Some("decline");
        let reason = if is_unanswered_incoming_call { "decline" } else { "success" };
        self.session.terminate(reason).await
    }
}
