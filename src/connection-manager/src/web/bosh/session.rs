//! One BOSH session: the order of requests, held requests, retransmission and timeouts (XEP-0124 §7 to §14). No I/O and no clock.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::sync::oneshot;
use tokio::time::Instant;
use vesta_xmpp::framing::{self, Part};
use vesta_xmpp::ns;

use super::body::{self, Body, Condition};

/// The longest time that a request is held. Below the 60 s after which proxies commonly give up.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(50);
/// The session ends when the client has had no request pending for this long.
const INACTIVITY: Duration = Duration::from_secs(60);
/// Simultaneous requests. At most one of them is held.
const REQUESTS: usize = 2;
/// No more is read from the stream while this much waits for a request.
const OUTPUT_BYTES_MAX: usize = 256 * 1024;

pub(super) type Reply = oneshot::Sender<Bytes>;

#[derive(Debug)]
struct Held {
    rid: u64,
    reply: Reply,
    until: Instant,
}

#[derive(Debug)]
pub(super) struct Session {
    /// Bytes for the stream.
    pub(super) input: BytesMut,
    stream_start: Vec<u8>,
    /// The attributes of the session creation response, until it is sent.
    creation: Vec<(&'static str, String)>,
    wait: Duration,
    next_rid: u64,
    held: Option<Held>,
    /// A request that arrived before its predecessor.
    early: Option<(Body, Reply)>,
    /// The last responses, for retransmission.
    sent: VecDeque<(u64, Bytes)>,
    /// Elements for the client.
    output: Vec<u8>,
    /// Why the session ends, once the stream has an error or has ended.
    condition: Option<Condition>,
    has_stream_ended: bool,
    is_over: bool,
    last_response: Instant,
}

impl Session {
    /// Begins with the session creation request, which is held until the stream has sent its features.
    pub(super) fn new(sid: &str, body: &Body, reply: Reply, now: Instant) -> Self {
        let number = |name| body.attribute(name)?.parse::<u64>().ok();
        // §12: a polling session holds no request.
        let hold = number("hold").unwrap_or(1).min(1);
        let wait = number("wait").map_or(WAIT_MAX, Duration::from_secs).min(WAIT_MAX);
        let creation = vec![
            ("xmlns:xmpp", ns::XBOSH.to_owned()),
            ("sid", sid.to_owned()),
            ("wait", wait.as_secs().to_string()),
            ("hold", hold.to_string()),
            ("requests", REQUESTS.to_string()),
            ("inactivity", INACTIVITY.as_secs().to_string()),
            ("polling", "2".into()),
            ("ver", "1.11".into()),
            ("xmpp:version", "1.0".into()),
            ("xmpp:restartlogic", "true".into()),
        ];
        let mut stream_start = Vec::new();
        let header = framing::header_attributes(&body.start).filter(|(name, _)| matches!(*name, "to" | "xml:lang"));
        framing::write_stream_start(header.chain([("version", "1.0")]), &mut stream_start);
        Self {
            input: stream_start[..].into(),
            stream_start,
            creation,
            wait: wait * hold as u32,
            next_rid: body.rid + 1,
            held: Some(Held { rid: body.rid, reply, until: now + WAIT_MAX }),
            early: None,
            sent: VecDeque::new(),
            output: Vec::new(),
            condition: None,
            has_stream_ended: false,
            is_over: false,
            last_response: now,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over && self.input.is_empty()
    }

    /// Whether to read from the stream.
    pub(super) fn has_capacity(&self) -> bool {
        !self.has_stream_ended && self.output.len() < OUTPUT_BYTES_MAX
    }

    /// When to call [`Session::expire`].
    pub(super) fn deadline(&self) -> Instant {
        self.held.as_ref().map_or(self.last_response + INACTIVITY, |held| held.until)
    }

    pub(super) fn expire(&mut self, now: Instant) {
        match self.held {
            Some(_) => self.respond(now),
            None => {
                self.input.clear();
                self.fail(Condition::ItemNotFound);
            }
        }
    }

    /// §14.2, §14.3.
    pub(super) fn request(&mut self, body: Body, reply: Reply, now: Instant) {
        if let Some((_, response)) = self.sent.iter().find(|(rid, _)| *rid == body.rid) {
            send(reply, response.clone());
        } else if let Some(held) = self.held.as_mut().filter(|held| held.rid == body.rid) {
            held.reply = reply;
        } else if body.rid == self.next_rid + 1 {
            self.early = Some((body, reply));
        } else if body.rid == self.next_rid {
            self.process(&body, reply, now);
            if let Some((body, reply)) = self.early.take() {
                self.process(&body, reply, now);
            }
        } else {
            send(reply, Condition::ItemNotFound.response());
            self.fail(Condition::ItemNotFound);
        }
    }

    fn process(&mut self, body: &Body, reply: Reply, now: Instant) {
        self.next_rid += 1;
        self.respond(now);
        self.held = Some(Held { rid: body.rid, reply, until: now + self.wait });
        // The space makes an empty request count as a sign of life.
        self.input.extend_from_slice(b" ");
        self.input.extend_from_slice(if body.is_restart() { &self.stream_start } else { &body.payload });
        if body.attribute("type") == Some("terminate") {
            self.input.extend_from_slice(framing::STREAM_END);
        }
        self.flush(now);
    }

    /// Takes the complete parts at the start of `bytes`, and returns their length.
    pub(super) fn stream_wrote(&mut self, bytes: &[u8], now: Instant) -> usize {
        let mut rest = bytes;
        while let Some(part) = framing::next_part(&mut rest) {
            match part {
                Part::Open(_) if !self.creation.is_empty() => {
                    let header = part.header();
                    let value = |name| header.as_ref()?.attribute(name).map(str::to_owned);
                    self.creation.extend(value("from").map(|from| ("from", from)));
                    self.creation.extend(value("id").map(|id| ("authid", id)));
                }
                Part::Element(element) => {
                    if element.starts_with(b"<stream:error") {
                        self.condition = Some(Condition::RemoteStreamError);
                    }
                    part.write_document(&mut self.output);
                }
                Part::Close => self.has_stream_ended = true,
                Part::Open(_) | Part::Whitespace => {}
            }
        }
        self.flush(now);
        bytes.len() - rest.len()
    }

    /// The stream has ended without its end tag.
    pub(super) fn stream_ended(&mut self, now: Instant) {
        self.has_stream_ended = true;
        self.condition.get_or_insert(Condition::RemoteConnectionFailed);
        self.flush(now);
    }

    fn flush(&mut self, now: Instant) {
        if self.has_stream_ended || !self.output.is_empty() {
            self.respond(now);
        }
    }

    /// Answers the held request, if there is one.
    fn respond(&mut self, now: Instant) {
        let Some(Held { rid, reply, .. }) = self.held.take() else { return };
        let mut attributes = std::mem::take(&mut self.creation);
        if self.has_stream_ended || self.condition.is_some() {
            attributes.push(("type", "terminate".into()));
            attributes.extend(self.condition.map(|condition| ("condition", condition.name().into())));
            self.is_over = true;
        }
        let attributes = attributes.iter().map(|(name, value)| (*name, value.as_str()));
        let response = body::response(attributes, &std::mem::take(&mut self.output));
        if self.sent.len() == REQUESTS {
            self.sent.pop_front();
        }
        self.sent.push_back((rid, response.clone()));
        self.last_response = now;
        send(reply, response);
    }

    fn fail(&mut self, condition: Condition) {
        let pending = [self.held.take().map(|held| held.reply), self.early.take().map(|(_, reply)| reply)];
        pending.into_iter().flatten().for_each(|reply| send(reply, condition.response()));
        self.is_over = true;
    }
}

fn send(reply: Reply, response: Bytes) {
    // If the HTTP connection is gone, the client repeats its request.
    let _ = reply.send(response);
}

#[cfg(test)]
mod tests {
    use super::*;

    type Response = oneshot::Receiver<Bytes>;

    fn body(rid: u64, payload: &str) -> Body {
        Body::parse(&format!("<body xmlns='{}' rid='{rid}' to='a'>{payload}</body>", ns::HTTP_BIND).into()).unwrap()
    }

    fn session() -> Session {
        let (reply, mut response) = oneshot::channel();
        let mut session = Session::new("sid", &body(1, ""), reply, Instant::now());
        session.stream_wrote(b"<stream:stream from='a' id='b'><stream:features/>", Instant::now());
        assert!(text(&mut response).contains("authid='b'><stream:features xmlns:stream="));
        session.input.clear();
        session
    }

    fn request(session: &mut Session, rid: u64, payload: &str) -> Response {
        let (reply, response) = oneshot::channel();
        session.request(body(rid, payload), reply, Instant::now());
        response
    }

    fn text(response: &mut Response) -> String {
        response.try_recv().map(|bytes| String::from_utf8(bytes.into()).unwrap()).unwrap_or_default()
    }

    #[test]
    fn requests_are_processed_in_the_order_of_their_ids() {
        let mut session = session();
        let mut third = request(&mut session, 3, "<b/>");
        assert!(session.input.is_empty());
        let mut second = request(&mut session, 2, "<a/>");
        assert_eq!(&session.input[..], b" <a/> <b/>");
        assert!(text(&mut second).ends_with("'></body>"));
        assert_eq!(text(&mut third), "");
        assert_eq!(session.stream_wrote(b"<iq/><mess", Instant::now()), 5);
        assert!(text(&mut third).contains("<iq xmlns='jabber:client'/>"));
    }

    #[test]
    fn retransmitted_request_gets_the_same_response_and_is_not_processed_again() {
        let mut session = session();
        drop(request(&mut session, 2, "<a/>"));
        let mut again = request(&mut session, 2, "<a/>");
        session.stream_wrote(b"<iq/>", Instant::now());
        assert_eq!(text(&mut request(&mut session, 2, "<a/>")), text(&mut again));
        assert_eq!(&session.input[..], b" <a/>");
    }

    #[test]
    fn request_outside_the_window_ends_the_session() {
        for rid in [0, 4] {
            let mut session = session();
            assert!(text(&mut request(&mut session, rid, "")).contains("item-not-found"));
            assert!(session.is_over());
        }
    }

    #[test]
    fn held_request_is_answered_after_its_wait_and_inactivity_ends_the_session() {
        let mut session = session();
        let mut held = request(&mut session, 2, "");
        let waited = session.deadline();
        session.expire(waited);
        assert!(text(&mut held).ends_with("'></body>") && !session.is_over());
        assert_eq!(session.deadline(), waited + INACTIVITY);
        session.expire(session.deadline());
        assert!(session.is_over());
    }

    #[test]
    fn stream_error_waits_for_the_next_request() {
        let mut session = session();
        session.stream_wrote(b"<stream:error><conflict/></stream:error></stream:stream>", Instant::now());
        assert!(!session.is_over());
        let response = text(&mut request(&mut session, 2, ""));
        assert!(response.contains("condition='remote-stream-error'><stream:error"), "{response}");
    }
}
