//! One BOSH session: the order of requests, held requests, retransmission and timeouts (XEP-0124 §7 to §14). No I/O and
//! no clock.
//!
//! The server can send only in a response, so it *holds* the newest request open until there is output or the wait
//! ends. Requests are numbered consecutively by their `rid`.
//!
//! A browser that loads another page closes its held request, and continues with the next id. So a request whose
//! connection has closed gets no payload. If its response already had a payload, that payload is queued again for the
//! next request.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::sync::oneshot;
use tokio::time::Instant;
use vesta_xmpp::framing::{self, Part};
use vesta_xmpp::ns;

use super::body::{self, Body, Condition};

/// The longest time that a request is held. Below the 60 s after which proxies commonly give up.
pub(crate) const LONG_POLL_WAIT_MAX: Duration = Duration::from_secs(50);
/// The session ends when the client has had no request pending for this long.
const INACTIVITY_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest inactivity that a client may ask for (XEP-0124 §10).
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// Limits on the unacked responses kept for a client that sends acks (XEP-0124 §9.2): their number and their total
/// bytes.
const UNACKED_RESPONSES_MAX: usize = 16;
const UNACKED_BYTES_MAX: usize = 1 << 20;
/// The maximum number of simultaneous requests. At most one of them is held.
const CONCURRENT_REQUESTS_MAX: usize = 2;
/// Reads from the stream pause while this many bytes of output wait for a request.
const OUTPUT_BYTES_MAX: usize = 256 * 1024;

pub(super) type ReplySender = oneshot::Sender<Bytes>;

/// A request, and its retransmissions.
#[derive(Debug)]
struct Request {
    rid: u64,
    reply: ReplySender,
    /// How many copies of the request have arrived and were not abandoned.
    attempts: u32,
}

impl Request {
    fn new(rid: u64, reply: ReplySender) -> Self {
        Self { rid, reply, attempts: 1 }
    }

    /// Whether an HTTP connection still waits for the response.
    fn is_connected(&self) -> bool {
        self.attempts > 0 && !self.reply.is_closed()
    }

    fn record_retransmission(&mut self, reply: ReplySender) {
        self.reply = reply;
        self.attempts = self.attempts.saturating_add(1);
    }
}

/// A response that is kept in case the client repeats its request.
#[derive(Debug)]
struct SentResponse {
    rid: u64,
    response: Bytes,
    /// The XML elements inside the response.
    payload: Bytes,
    /// The number of live copies of the request, as in [`Request::attempts`].
    attempts: u32,
    sent_at: Instant,
}

/// The state of a BOSH session, between the client's requests and the XMPP stream.
#[derive(Debug)]
pub(crate) struct Session {
    /// Client input that is yet to be written to the XMPP stream.
    pub(super) input: BytesMut,
    /// The stream header, which is written to the XMPP stream again at each restart.
    stream_start: Vec<u8>,
    /// The attributes of the session creation response, until it is sent.
    creation_attributes: Vec<(&'static str, String)>,
    /// How long a request is held. Zero in a polling session.
    wait_timeout: Duration,
    next_rid: u64,
    /// The held request, and the deadline for answering it.
    held_request: Option<(Request, Instant)>,
    /// A request that arrived before its predecessor.
    out_of_order_request: Option<(Body, Request)>,
    /// The last responses, for retransmission.
    sent_responses: VecDeque<SentResponse>,
    /// The id of the last response that the client has acked. `None` if the client does not send acks.
    last_acked_rid: Option<u64>,
    inactivity_timeout: Duration,
    /// The serialized elements to send in the next response.
    output: Vec<u8>,
    /// Why the session ends, once the stream has an error or has ended.
    terminal_condition: Option<Condition>,
    has_stream_ended: bool,
    is_finished: bool,
    last_response_at: Instant,
}

impl Session {
    /// Creates a session from its creation request, which is answered once the XMPP stream has sent its features.
    pub(crate) fn new(sid: &str, body: &Body, reply: ReplySender, now: Instant) -> Self {
        // XEP-0124 §12: a polling session holds no request.
        let hold = body.numeric_attribute("hold").unwrap_or(1).min(1);
        let wait =
            body.numeric_attribute("wait").map_or(LONG_POLL_WAIT_MAX, Duration::from_secs).min(LONG_POLL_WAIT_MAX);
        let stream_start = stream_header(body);
        // XEP-0124 §9.2: an `ack` attribute in the creation request announces that the client will send acks.
        let sends_acks = body.numeric_attribute("ack").is_some();
        Self {
            input: stream_start[..].into(),
            stream_start,
            creation_attributes: creation_attributes(sid, body.rid, wait, hold),
            // `hold` is 0 or 1.
            wait_timeout: wait * hold as u32,
            next_rid: body.rid + 1,
            held_request: Some((Request::new(body.rid, reply), now + LONG_POLL_WAIT_MAX)),
            out_of_order_request: None,
            sent_responses: VecDeque::new(),
            last_acked_rid: sends_acks.then_some(0),
            inactivity_timeout: INACTIVITY_TIMEOUT,
            output: Vec::new(),
            terminal_condition: None,
            has_stream_ended: false,
            is_finished: false,
            last_response_at: now,
        }
    }

    /// Whether the session has ended, and its last input has been written to the stream.
    pub(super) fn is_finished(&self) -> bool {
        self.is_finished && self.input.is_empty()
    }

    /// Whether the session can buffer more output from the XMPP stream.
    pub(super) fn has_capacity(&self) -> bool {
        !self.has_stream_ended && self.output.len() < OUTPUT_BYTES_MAX
    }

    /// When to call [`Session::handle_timeout`].
    pub(super) fn deadline(&self) -> Instant {
        match &self.held_request {
            Some((_, answer_deadline)) => *answer_deadline,
            None => self.last_response_at + self.inactivity_timeout,
        }
    }

    /// Answers the held request. If no request is held, the client has been inactive for too long and the session ends.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        match self.held_request {
            Some(_) => self.respond(Vec::new(), now),
            None => {
                self.input.clear();
                self.fail(Condition::ItemNotFound);
            }
        }
    }

    /// Handles a request by its `rid`: in order, early, retransmitted or outside the window (XEP-0124 §14.2, §14.3).
    pub(super) fn handle_request(&mut self, body: Body, reply: ReplySender, now: Instant) {
        self.inactivity_timeout = INACTIVITY_TIMEOUT;
        if let Some(sent) = self.sent_responses.iter_mut().find(|sent| sent.rid == body.rid) {
            sent.attempts = sent.attempts.saturating_add(1);
            send_response(reply, sent.response.clone());
        } else if let Some(request) = self.pending_request(body.rid) {
            request.record_retransmission(reply);
            self.flush(now);
        } else if body.rid == self.next_rid + 1 {
            let request = Request::new(body.rid, reply);
            self.out_of_order_request = Some((body, request));
        } else if body.rid == self.next_rid {
            self.process_request(&body, Request::new(body.rid, reply), now);
            if let Some((body, request)) = self.out_of_order_request.take() {
                self.process_request(&body, request, now);
            }
        } else {
            send_response(reply, Condition::ItemNotFound.to_response());
            self.fail(Condition::ItemNotFound);
        }
    }

    /// The unanswered request with this id, which is either the held one or the one that arrived early.
    fn pending_request(&mut self, rid: u64) -> Option<&mut Request> {
        let held = self.held_request.as_mut().map(|(request, _)| request);
        let early = self.out_of_order_request.as_mut().map(|(_, request)| request);
        held.filter(|request| request.rid == rid).or(early.filter(|request| request.rid == rid))
    }

    /// Handles a request whose connection closed before its response was written. Any undelivered payload is queued
    /// again.
    pub(super) fn abandon_request(&mut self, rid: u64, now: Instant) {
        if let Some(request) = self.pending_request(rid) {
            request.attempts = request.attempts.saturating_sub(1);
        } else if let Some(sent) = self.sent_responses.iter_mut().find(|sent| sent.rid == rid) {
            sent.attempts = sent.attempts.saturating_sub(1);
            if sent.attempts == 0 && !sent.payload.is_empty() {
                // The payload moves to the front of the output, so a repeated request gets an empty response.
                let undelivered = std::mem::take(&mut sent.payload);
                self.output = [&undelivered[..], &self.output].concat();
                sent.response = body::build_response([], &[]);
                self.flush(now);
            }
        }
    }

    /// Handles the next request in order: answers the held one, holds this one, and passes its payload to the stream.
    fn process_request(&mut self, body: &Body, request: Request, now: Instant) {
        self.record_client_ack(body);
        // If the client lacks a response that was sent, it gets a report at once, so that it can ask for it again.
        let report = self.missing_response_report(now);
        self.next_rid += 1;
        let pause = body.numeric_attribute("pause").map(|seconds| Duration::from_secs(seconds).min(PAUSE_MAX));
        // XEP-0124 §10: the responses to a pause have no payload.
        let withheld_output = if pause.is_some() { std::mem::take(&mut self.output) } else { Vec::new() };
        self.respond(Vec::new(), now);
        self.held_request = Some((request, now + self.wait_timeout));
        self.queue_input(body);
        match (pause, report) {
            (Some(pause), _) => {
                self.respond(Vec::new(), now);
                self.output = withheld_output;
                self.inactivity_timeout = pause;
            }
            (None, Some(report)) => self.respond(report, now),
            (None, None) => self.flush(now),
        }
    }

    /// Records the last response that the client has received, if the client sends acks.
    fn record_client_ack(&mut self, body: &Body) {
        let last_sent_rid = self.sent_responses.back().map_or(0, |sent| sent.rid);
        if let Some(last_acked_rid) = &mut self.last_acked_rid {
            // XEP-0124 §9.2: a request without the `ack` attribute means that the client has received all responses.
            *last_acked_rid = body.numeric_attribute("ack").unwrap_or(last_sent_rid);
        }
    }

    /// The attributes that report the first response that was sent but not acked (XEP-0124 §9.2), if there is one.
    fn missing_response_report(&self, now: Instant) -> Option<Vec<(&'static str, String)>> {
        let missing_rid = self.last_acked_rid?.checked_add(1)?;
        let missing = self.sent_responses.iter().find(|sent| sent.rid == missing_rid)?;
        let age = now - missing.sent_at;
        Some(vec![("report", missing.rid.to_string()), ("time", age.as_millis().to_string())])
    }

    /// Queues the bytes that a request stands for in the XMPP stream.
    fn queue_input(&mut self, body: &Body) {
        // The space makes an empty request reset the stream's idle timeout.
        self.input.extend_from_slice(b" ");
        self.input.extend_from_slice(if body.is_restart() { &self.stream_start } else { &body.payload });
        if body.attribute("type") == Some("terminate") {
            self.input.extend_from_slice(framing::STREAM_END);
        }
    }

    /// Consumes the complete XML parts at the start of the stream's output `bytes`, and returns their length.
    pub(super) fn handle_stream_output(&mut self, bytes: &[u8], now: Instant) -> usize {
        let mut rest = bytes;
        while let Some(part) = framing::next_part(&mut rest) {
            match part {
                // The creation response is not sent yet, and takes two attributes from the stream header.
                Part::Open(_) if !self.creation_attributes.is_empty() => {
                    let header = part.header();
                    let value = |name| header.as_ref()?.attribute(name).map(str::to_owned);
                    if let Some(from) = value("from") {
                        self.creation_attributes.push(("from", from));
                    }
                    if let Some(id) = value("id") {
                        self.creation_attributes.push(("authid", id));
                    }
                }
                Part::Element(element) => {
                    if element.starts_with(b"<stream:error") {
                        self.terminal_condition = Some(Condition::RemoteStreamError);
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

    /// Handles a stream that ended without its end tag.
    pub(super) fn handle_stream_end(&mut self, now: Instant) {
        self.has_stream_ended = true;
        self.terminal_condition.get_or_insert(Condition::RemoteConnectionFailed);
        self.flush(now);
    }

    /// Answers the held request now, if its connection is open and there is output or the stream has ended.
    fn flush(&mut self, now: Instant) {
        let is_connected = self.held_request.as_ref().is_some_and(|(request, _)| request.is_connected());
        if is_connected && (self.has_stream_ended || !self.output.is_empty()) {
            self.respond(Vec::new(), now);
        }
    }

    /// Answers the held request, if there is one.
    fn respond(&mut self, mut attributes: Vec<(&'static str, String)>, now: Instant) {
        let Some((request, _)) = self.held_request.take() else { return };
        let payload = if request.is_connected() { std::mem::take(&mut self.output) } else { Vec::new() };
        attributes.append(&mut self.creation_attributes);
        // XEP-0124 §9.1: acknowledge the later requests that have already arrived.
        let last_received_rid = self.next_rid - 1;
        if last_received_rid > request.rid {
            attributes.push(("ack", last_received_rid.to_string()));
        }
        if request.is_connected() && (self.has_stream_ended || self.terminal_condition.is_some()) {
            attributes.push(("type", "terminate".into()));
            if let Some(condition) = self.terminal_condition {
                attributes.push(("condition", condition.name().into()));
            }
            self.is_finished = true;
        }
        let response = body::build_response(attributes.iter().map(|(name, value)| (*name, value.as_str())), &payload);
        self.send_and_keep(request, response, payload.len(), now);
    }

    /// Sends a response, and keeps it for retransmission. `payload_length` is the length of the elements inside it.
    fn send_and_keep(&mut self, request: Request, response: Bytes, payload_length: usize, now: Instant) {
        let Request { rid, reply, attempts } = request;
        let payload = body::payload_of(&response, payload_length);
        self.sent_responses.push_back(SentResponse {
            rid,
            response: response.clone(),
            payload,
            attempts,
            sent_at: now,
        });
        self.prune_responses();
        self.last_response_at = now;
        send_response(reply, response);
    }

    /// Drops old responses. Keeps one per simultaneous request, plus unacked ones up to
    /// `UNACKED_RESPONSES_MAX` and `UNACKED_BYTES_MAX`.
    fn prune_responses(&mut self) {
        while self.sent_responses.len() > CONCURRENT_REQUESTS_MAX {
            let bytes: usize = self.sent_responses.iter().map(|sent| sent.response.len()).sum();
            let is_unacked = self.last_acked_rid.is_some_and(|acked| self.sent_responses[0].rid > acked);
            if is_unacked && self.sent_responses.len() <= UNACKED_RESPONSES_MAX && bytes <= UNACKED_BYTES_MAX {
                break;
            }
            self.sent_responses.pop_front();
        }
    }

    /// Ends the session, and answers all unanswered requests with `condition`.
    fn fail(&mut self, condition: Condition) {
        if let Some((request, _)) = self.held_request.take() {
            send_response(request.reply, condition.to_response());
        }
        if let Some((_, request)) = self.out_of_order_request.take() {
            send_response(request.reply, condition.to_response());
        }
        self.is_finished = true;
    }
}

/// The attributes of the response to the session creation request `rid` (XEP-0124 §7.2).
fn creation_attributes(sid: &str, rid: u64, wait: Duration, hold: u64) -> Vec<(&'static str, String)> {
    vec![
        ("xmlns:xmpp", ns::XBOSH.to_owned()),
        ("sid", sid.to_owned()),
        ("wait", wait.as_secs().to_string()),
        ("hold", hold.to_string()),
        ("requests", CONCURRENT_REQUESTS_MAX.to_string()),
        ("inactivity", INACTIVITY_TIMEOUT.as_secs().to_string()),
        ("maxpause", PAUSE_MAX.as_secs().to_string()),
        ("ack", rid.to_string()),
        ("polling", "2".into()),
        ("ver", "1.11".into()),
        ("xmpp:version", "1.0".into()),
        ("xmpp:restartlogic", "true".into()),
    ]
}

/// The XMPP stream header that stands for a session creation request.
fn stream_header(body: &Body) -> Vec<u8> {
    let mut stream_start = Vec::new();
    let header = framing::header_attributes(&body.start_tag).filter(|(name, _)| matches!(*name, "to" | "xml:lang"));
    framing::write_stream_start(header.chain([("version", "1.0")]), &mut stream_start);
    stream_start
}

fn send_response(reply: ReplySender, response: Bytes) {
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

    fn body_with_attributes(rid: u64, attributes: &str) -> Body {
        Body::parse(&format!("<body xmlns='{}' rid='{rid}' {attributes}/>", ns::HTTP_BIND).into()).unwrap()
    }

    fn send_request_with_attributes(session: &mut Session, rid: u64, attributes: &str) -> Response {
        let (reply, response) = oneshot::channel();
        session.handle_request(body_with_attributes(rid, attributes), reply, Instant::now());
        response
    }

    fn session() -> Session {
        session_with_attributes("to='a'")
    }

    fn session_with_attributes(attributes: &str) -> Session {
        let (reply, mut response) = oneshot::channel();
        let mut session = Session::new("sid", &body_with_attributes(1, attributes), reply, Instant::now());
        session.handle_stream_output(b"<stream:stream from='a' id='b'><stream:features/>", Instant::now());
        assert!(
            response_text(&mut response)
                .contains(&format!("authid='b' xmlns:stream='{}'><stream:features", ns::STREAM))
        );
        session.input.clear();
        session
    }

    fn send_request(session: &mut Session, rid: u64, payload: &str) -> Response {
        let (reply, response) = oneshot::channel();
        session.handle_request(body(rid, payload), reply, Instant::now());
        response
    }

    fn response_text(response: &mut Response) -> String {
        response.try_recv().map(|bytes| String::from_utf8(bytes.into()).unwrap()).unwrap_or_default()
    }

    #[test]
    fn requests_are_processed_in_the_order_of_their_ids() {
        let mut session = session();
        let mut third = send_request(&mut session, 3, "<b/>");
        assert!(session.input.is_empty());
        let mut second = send_request(&mut session, 2, "<a/>");
        assert_eq!(&session.input[..], b" <a/> <b/>");
        assert!(response_text(&mut second).ends_with("'></body>"));
        assert_eq!(response_text(&mut third), "");
        assert_eq!(session.handle_stream_output(b"<iq/><mess", Instant::now()), 5);
        assert!(response_text(&mut third).contains("<iq xmlns='jabber:client'/>"));
    }

    #[test]
    fn retransmitted_request_gets_the_same_response_and_is_not_processed_again() {
        let mut session = session();
        drop(send_request(&mut session, 2, "<a/>"));
        let mut retransmitted = send_request(&mut session, 2, "<a/>");
        session.handle_stream_output(b"<iq/>", Instant::now());
        assert_eq!(response_text(&mut send_request(&mut session, 2, "<a/>")), response_text(&mut retransmitted));
        assert_eq!(&session.input[..], b" <a/>");
    }

    #[test]
    fn request_outside_the_window_ends_the_session() {
        for rid in [0, 4] {
            let mut session = session();
            assert!(response_text(&mut send_request(&mut session, rid, "")).contains("item-not-found"));
            assert!(session.is_finished());
        }
    }

    #[test]
    fn held_request_is_answered_after_its_wait_and_inactivity_ends_the_session() {
        let mut session = session();
        let mut held = send_request(&mut session, 2, "");
        let waited = session.deadline();
        session.handle_timeout(waited);
        assert!(response_text(&mut held).ends_with("'></body>") && !session.is_finished());
        assert_eq!(session.deadline(), waited + INACTIVITY_TIMEOUT);
        session.handle_timeout(session.deadline());
        assert!(session.is_finished());
    }

    #[test]
    fn stream_error_waits_for_the_next_request() {
        let mut session = session();
        session.handle_stream_output(b"<stream:error><conflict/></stream:error></stream:stream>", Instant::now());
        assert!(!session.is_finished());
        let response = response_text(&mut send_request(&mut session, 2, ""));
        assert!(
            response.contains("condition='remote-stream-error'") && response.contains("<stream:error"),
            "{response}"
        );
    }

    #[test]
    fn payload_of_an_abandoned_request_goes_to_the_next_request() {
        for is_abandoned_first in [true, false] {
            let mut session = session();
            let _relayed = send_request(&mut session, 2, "");
            if is_abandoned_first {
                session.abandon_request(2, Instant::now());
            }
            session.handle_stream_output(b"<message/>", Instant::now());
            if !is_abandoned_first {
                session.abandon_request(2, Instant::now());
            }
            assert_eq!(response_text(&mut send_request(&mut session, 3, "")).matches("<message").count(), 1);
            assert!(!response_text(&mut send_request(&mut session, 2, "")).contains("<message"));
        }
    }

    #[test]
    fn late_abandon_does_not_affect_a_retransmitted_request() {
        let mut session = session();
        let _first = send_request(&mut session, 2, "");
        let mut retransmitted = send_request(&mut session, 2, "");
        session.handle_stream_output(b"<message/>", Instant::now());
        session.abandon_request(2, Instant::now());
        assert!(response_text(&mut retransmitted).contains("<message"));
        assert_eq!(response_text(&mut send_request(&mut session, 3, "")), "");
    }

    #[test]
    fn a_pause_is_answered_at_once_without_payload_and_extends_the_inactivity() {
        let mut session = session();
        let start = Instant::now();
        session.handle_stream_output(b"<message/>", start);
        assert!(
            response_text(&mut send_request_with_attributes(&mut session, 2, "pause='200'")).ends_with("'></body>")
        );
        assert!(session.deadline() >= start + Duration::from_secs(200));
        assert!(response_text(&mut send_request(&mut session, 3, "")).contains("<message"));
        assert_eq!(session.inactivity_timeout, INACTIVITY_TIMEOUT);
    }

    #[test]
    fn requests_are_acknowledged_and_a_missing_response_is_reported_and_kept() {
        let mut session = session_with_attributes("to='a' ack='1'");
        let _lost = send_request(&mut session, 2, "");
        session.handle_stream_output(b"<message/>", Instant::now());
        for rid in 3..7 {
            assert!(
                response_text(&mut send_request_with_attributes(&mut session, rid, "ack='1'"))
                    .contains("report='2' time=")
            );
        }
        assert!(response_text(&mut send_request(&mut session, 2, "")).contains("<message"));
        let mut held = send_request(&mut session, 7, "");
        let _next = send_request_with_attributes(&mut session, 8, "ack='6'");
        assert!(response_text(&mut held).contains("ack='8'"));
    }
}
