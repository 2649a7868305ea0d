//! BOSH (XEP-0124, XEP-0206), presented as the byte stream that TCP would carry.
//!
//! The server holds one request open, and a second request carries outgoing data. A failed request is retried once. If
//! it fails again, the stream ends, and stream management can resume the session.
//!
//! Two requests use two connections, so the second can overtake the first. XEP-0124 §14.2 allows that, but ejabberd
//! then leaves the second unprocessed until it has something to send, and a retransmission does not help. So requests
//! are spaced out.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use http_body_util::BodyExt;
use hyper::Method;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use url::Url;
use vesta_xmpp::framing::{self, Part};
use vesta_xmpp::{Element, ns};

use super::Connector;
use super::http::{self, Connection, connect_error};
use super::web::read_body;
use crate::{Config, Error, TlsInfo, Transport, random};

const LONG_POLL_WAIT_SECONDS: u64 = 50;
/// One attempt at a request may take somewhat longer than the server may hold it.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(LONG_POLL_WAIT_SECONDS + 15);
const PIPE_CAPACITY_BYTES: usize = 64 * 1024;
/// No more stanzas are added to a request once it reaches this size.
const REQUEST_BATCH_BYTES: usize = 8 * 1024;
/// The least time between two requests, unless the first is known to have arrived.
const REQUEST_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The wait before an empty request, so that a reply to the last response can take its place.
const POLL_DELAY: Duration = Duration::from_millis(10);

/// The client's end of a pipe. The task at the other end turns the bytes into HTTP requests.
struct Bosh {
    pipe: DuplexStream,
    task: JoinSet<Result<(), Error>>,
}

pub(super) async fn connect(
    network: Connector,
    url: Url,
    config: &Config,
) -> Result<(Box<dyn Transport>, Option<TlsInfo>), Error> {
    let (connection, tls) = network.connect_http(&url).await?;
    let (pipe, task_end) = tokio::io::duplex(PIPE_CAPACITY_BYTES);
    let mut task = JoinSet::new();
    let target = BoshEndpoint { network, url, response_bytes_max: super::container_bytes_max(config.stanza_bytes_max) };
    // Request ids must stay below 2^53.
    let session =
        Session { domain: config.account.domain().into(), sid: None, rid: random::next_u64() >> 16, is_ending: false };
    task.spawn(async move { session.run(&target, connection, task_end).await });
    Ok((Box::new(Bosh { pipe, task }), tls))
}

/// The server's BOSH URL, and the means to reach it.
struct BoshEndpoint {
    network: Connector,
    url: Url,
    response_bytes_max: usize,
}

impl BoshEndpoint {
    /// Posts a request, on the `idle` connection if there is one, and retries once on a new connection. `sent_at`
    /// receives the time at which the current attempt began to write, or `None` before that.
    async fn post(
        &self,
        idle: Option<Connection>,
        request: Bytes,
        sent_at: watch::Sender<Option<Instant>>,
    ) -> Result<(Connection, Bytes), Error> {
        let first_attempt = tokio::time::timeout(ATTEMPT_TIMEOUT, self.post_once(idle, &request, &sent_at)).await;
        if let Ok(Ok(response)) = first_attempt {
            return Ok(response);
        }
        tokio::time::timeout(ATTEMPT_TIMEOUT, self.post_once(None, &request, &sent_at))
            .await
            .map_err(|_| Error::TimedOut("a BOSH request"))?
    }

    /// Makes one attempt for `post`. Returns the connection, which is idle again, and the response's body.
    async fn post_once(
        &self,
        idle: Option<Connection>,
        request: &Bytes,
        sent_at: &watch::Sender<Option<Instant>>,
    ) -> Result<(Connection, Bytes), Error> {
        sent_at.send_replace(None);
        let mut connection = match idle {
            Some(connection) => connection,
            None => {
                let (connection, _tls) = self.network.connect_http(&self.url).await?;
                connection
            }
        };
        let sent_at = sent_at.clone();
        let length = request.len().to_string();
        // The HTTP client takes the body's frame when it begins to write it.
        let body = http::body_from_bytes(request.clone()).map_frame(move |frame| {
            sent_at.send_replace(Some(Instant::now()));
            frame
        });
        let headers = [("content-type", "text/xml; charset=utf-8"), ("content-length", &length)];
        let response = connection.send(Method::POST, &self.url, &headers, body.boxed_unsync()).await?;
        if !response.status().is_success() {
            return Err(connect_error(&self.url, format!("HTTP {}", response.status())));
        }
        Ok((connection, read_body(&self.url, response, self.response_bytes_max).await?))
    }
}

/// The state of one BOSH session.
struct Session {
    domain: String,
    /// The session id. `None` until the server's first response.
    sid: Option<String>,
    /// The id of the last request.
    rid: u64,
    /// Whether the client has sent the request that terminates the session.
    is_ending: bool,
}

/// The state in which a response leaves the session.
enum SessionState {
    Open,
    Ended,
}

impl Session {
    /// Relays between the pipe and the server. `output` buffers the client's bytes, and `input` the server's.
    async fn run(mut self, target: &BoshEndpoint, first: Connection, pipe: DuplexStream) -> Result<(), Error> {
        let (mut from_client, mut to_client) = tokio::io::split(pipe);
        let mut requests = FuturesOrdered::new();
        let mut idle = vec![first];
        let mut output = Vec::new();
        let mut input = Vec::new();
        // When the newest request began to be written, and whether the server is known to have received it.
        let (_, mut last_sent_at) = watch::channel(None::<Instant>);
        let mut has_last_arrived = false;
        let mut poll_at = Instant::now();
        loop {
            let now = Instant::now();
            // At most two requests are open. The second needs a session id, and must not overtake the first.
            let send_at = match requests.len() {
                0 => Some(now),
                1 if has_last_arrived => Some(now),
                1 if self.sid.is_some() => last_sent_at.borrow().map(|at| at + REQUEST_INTERVAL_MIN),
                _ => None,
            };
            let may_send = send_at.is_some_and(|at| at <= now);
            let may_poll = requests.is_empty() && poll_at <= now;
            if may_send && let Some(request) = self.next_request(&mut output, &mut input, may_poll) {
                let sent_at = watch::Sender::new(None);
                last_sent_at = sent_at.subscribe();
                has_last_arrived = false;
                requests.push_back(target.post(idle.pop(), request, sent_at));
                continue;
            }
            let wake_at = if requests.is_empty() { poll_at } else { send_at.unwrap_or(now) };
            output.reserve(REQUEST_BATCH_BYTES);
            tokio::select! {
                () = tokio::time::sleep_until(wake_at), if wake_at > now => {}
                Ok(()) = last_sent_at.changed() => {}
                read = from_client.read_buf(&mut output), if may_send => if read? == 0 { return Ok(()) },
                written = to_client.write(&input), if !input.is_empty() => drop(input.drain(..written?)),
                Some(response) = requests.next(), if input.len() < PIPE_CAPACITY_BYTES => {
                    let (connection, body) = response?;
                    idle.push(connection);
                    let input_bytes = input.len();
                    let outcome = self.on_response(&target.url, &body, &mut input);
                    if !matches!(outcome, Ok(SessionState::Open)) {
                        // The client gets the remaining input, however the session has ended.
                        to_client.write_all(&input).await?;
                        return outcome.map(|_| ());
                    }
                    // When a new request arrives, the server answers the one that it holds with an empty response. So
                    // an empty response shows that the newest request has arrived.
                    has_last_arrived = input.len() == input_bytes;
                    poll_at = Instant::now() + POLL_DELAY;
                }
            }
        }
    }

    /// Builds a request from the client's pending `output`. Without output, builds an empty poll if `may_poll` is set.
    fn next_request(&mut self, output: &mut Vec<u8>, input: &mut Vec<u8>, may_poll: bool) -> Option<Bytes> {
        let mut rest = &output[..];
        let mut content = Vec::new();
        let mut attributes: Vec<(&'static str, String)> = Vec::new();
        // The start or end of a stream becomes attributes of the request, and nothing may follow it in that request.
        while content.len() < REQUEST_BATCH_BYTES
            && attributes.is_empty()
            && let Some(part) = framing::next_part(&mut rest)
        {
            match part {
                Part::Open(_) => {
                    // BOSH has no stream headers, so make up the one that the client expects from the server.
                    let header = [("from", self.domain.as_str()), ("id", "bosh"), ("version", "1.0")];
                    framing::write_stream_start(header, input);
                    attributes = self.stream_start_attributes();
                }
                Part::Close => attributes.push(("type", "terminate".into())),
                Part::Element(_) | Part::Whitespace => part.write_document(&mut content),
            }
        }
        output.drain(..output.len() - rest.len());
        let is_empty = content.is_empty() && attributes.is_empty();
        let may_be_empty = may_poll && self.sid.is_some();
        if self.is_ending || (is_empty && !may_be_empty) {
            return None;
        }
        self.rid += 1;
        // Only the request that terminates the session has a `type`.
        self.is_ending = attributes.iter().any(|(name, _)| *name == "type");
        Some(self.write_request(attributes, &content))
    }

    /// The attributes of a request that creates the session, or that restarts the stream of an existing session.
    fn stream_start_attributes(&self) -> Vec<(&'static str, String)> {
        let mut attributes = vec![("to", self.domain.clone()), ("xmlns:xmpp", ns::XBOSH.into())];
        match self.sid {
            Some(_) => attributes.push(("xmpp:restart", "true".into())),
            None => attributes.extend([
                ("hold", "1".into()),
                ("wait", LONG_POLL_WAIT_SECONDS.to_string()),
                ("ver", "1.11".into()),
                ("xmpp:version", "1.0".into()),
            ]),
        }
        attributes
    }

    /// Serializes a request's `<body/>`, and adds the attributes that every request has.
    fn write_request(&self, mut attributes: Vec<(&'static str, String)>, content: &[u8]) -> Bytes {
        attributes.push(("xmlns", ns::HTTP_BIND.into()));
        attributes.push(("rid", self.rid.to_string()));
        if let Some(sid) = &self.sid {
            attributes.push(("sid", sid.clone()));
        }
        let mut request = b"<body".to_vec();
        for (name, value) in &attributes {
            framing::write_attribute(name, value, &mut request);
        }
        [&request[..], b">", content, b"</body>"].concat().into()
    }

    /// Appends the response's content to `input`. An unclean end of the session is an error.
    fn on_response(&mut self, url: &Url, body: &[u8], input: &mut Vec<u8>) -> Result<SessionState, Error> {
        let body = framing::without_declaration(body.trim_ascii());
        let malformed = || connect_error(url, "the response is not BOSH");
        let (tag, rest) = body.split_at(framing::tag_length(body).ok_or_else(malformed)?);
        // Only the attributes of `<body/>` are needed, so parse the element without its content.
        let empty_body = if tag.ends_with(b"/>") { tag.to_vec() } else { [tag, b"</body>"].concat() };
        let header = Element::parse(&empty_body).map_err(|_| malformed())?;
        input.extend_from_slice(rest.strip_suffix(b"</body>").unwrap_or_default());
        if header.attribute("type") == Some("terminate") {
            // A stream error is in the response's content, from which the client reads it like any other element.
            if let Some(condition) = header.attribute("condition")
                && !self.is_ending
                && condition != "remote-stream-error"
            {
                return Err(connect_error(url, format!("the BOSH session has ended: {condition}")));
            }
            input.extend_from_slice(framing::STREAM_END);
            return Ok(SessionState::Ended);
        }
        if self.sid.is_none() {
            self.sid = Some(header.attribute("sid").ok_or_else(malformed)?.to_owned());
        }
        Ok(SessionState::Open)
    }
}

impl AsyncRead for Bosh {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let before = buffer.filled().len();
        std::task::ready!(Pin::new(&mut self.pipe).poll_read(context, buffer))?;
        // At the end of the pipe, report the error that has ended the task, if any.
        if buffer.filled().len() == before
            && let Some(Ok(Err(error))) = std::task::ready!(self.task.poll_join_next(context))
        {
            return Poll::Ready(Err(std::io::Error::other(error)));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Bosh {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.pipe).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.pipe).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.pipe).poll_shutdown(context)
    }
}
