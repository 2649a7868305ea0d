//! A cheap client side of XEP-0198. On an established stream, it counts stanzas and finds the server's ack requests and
//! acks by matching their start or end in the raw bytes.

use std::time::Duration;

use memchr::{memchr, memchr_iter, memmem};
use tokio::time::timeout;
use vesta_client::Stream;
use vesta_xmpp::scan::Item;
use vesta_xmpp::stream_management::{Command, Failed, ServerElement};

use crate::error::Error;

/// An ack request.
pub const ACK_REQUEST: &[u8] = b"<r xmlns='urn:xmpp:sm:3'/>";

/// Timeout for the server's answer to `<enable/>` or `<resume/>`.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Enables stream management. Returns the resumption id, or `None` if resumption was not requested or not granted.
///
/// # Errors
/// The server refused, or the connection broke.
pub async fn enable(stream: &mut Stream, resume: bool) -> Result<Option<String>, Error> {
    match send_command(stream, &Command::Enable { resume, max: None }).await? {
        ServerElement::Enabled { id, .. } => Ok(id),
        other => Err(Error::Unexpected { expected: "<enabled/> for stream management", got: format!("{other:?}") }),
    }
}

/// Resumes the stream `id`, on which we received `handled` stanzas. Returns the number of our stanzas that the server
/// handled, or its refusal.
///
/// # Errors
/// The server sent another response, or the connection broke.
pub async fn resume(stream: &mut Stream, id: &str, handled: u32) -> Result<Result<u32, Failed>, Error> {
    match send_command(stream, &Command::Resume { previous: id.to_owned(), handled }).await? {
        ServerElement::Resumed { handled } => Ok(Ok(handled)),
        ServerElement::Failed(failed) => Ok(Err(failed)),
        other => Err(Error::Unexpected { expected: "a resumed stream", got: format!("{other:?}") }),
    }
}

/// Sends a command and waits for the server's response. Stanzas that arrive before it are not counted.
async fn send_command(stream: &mut Stream, command: &Command) -> Result<ServerElement, Error> {
    let exchange = async {
        stream.send_element(&command.to_element()).await?;
        loop {
            let item = stream.next().await?;
            match &item {
                Item::Stanza(_) => {}
                Item::Element(element) => match ServerElement::read(element) {
                    Ok(Some(notice)) => return Ok(notice),
                    _ => return Err(Error::unexpected("a stream management response", &item)),
                },
                _ => return Err(Error::unexpected("a stream management response", &item)),
            }
        }
    };
    timeout(RESPONSE_TIMEOUT, exchange).await.map_err(|_| Error::TimedOut("a stream management response"))?
}

/// Tracks both sides' XEP-0198 counts from a stream's raw bytes, starting at `<enabled/>`. It counts only messages, so
/// the stream must carry no other stanzas and no nested messages.
#[derive(Debug, Default)]
pub struct AckCounter {
    /// The number of messages received from the server.
    handled_count: u32,
    /// The number of our stanzas that the server has acknowledged.
    acked_count: u32,
    is_ack_requested: bool,
    /// The end of the previous chunk, if it may be the start of an ack, an ack request or a message's end tag.
    partial_match: Vec<u8>,
}

/// The kind of tag that starts at a `<` in the received bytes.
enum TagMatch {
    /// The end tag of a message.
    Message,
    /// An ack request, `<r/>`.
    AckRequest,
    /// An ack, `<a/>`, with its count.
    Ack(Option<u32>),
    /// A possible match that needs more bytes.
    Incomplete,
    /// No match.
    Other,
}

impl AckCounter {
    /// Scans a chunk. Returns the number of our stanzas that it newly acknowledges, modulo 2³².
    pub fn scan(&mut self, chunk: &[u8]) -> u32 {
        let joined;
        let bytes = if self.partial_match.is_empty() {
            chunk
        } else {
            joined = [&std::mem::take(&mut self.partial_match)[..], chunk].concat();
            &joined
        };
        let before = self.acked_count;
        for at in memchr_iter(b'<', bytes) {
            match classify_tag(&bytes[at..]) {
                TagMatch::Message => self.handled_count = self.handled_count.wrapping_add(1),
                TagMatch::AckRequest => self.is_ack_requested = true,
                TagMatch::Ack(handled) => self.acked_count = handled.unwrap_or(self.acked_count),
                TagMatch::Incomplete => {
                    self.partial_match.extend_from_slice(&bytes[at..]);
                    break;
                }
                TagMatch::Other => {}
            }
        }
        self.acked_count.wrapping_sub(before)
    }

    /// The ack to send, if the server has requested one since the last call.
    pub fn take_pending_ack(&mut self) -> Option<Vec<u8>> {
        let is_ack_requested = std::mem::take(&mut self.is_ack_requested);
        is_ack_requested.then(|| format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", self.handled_count).into_bytes())
    }
}

/// Classifies `bytes`, which start with `<`.
fn classify_tag(bytes: &[u8]) -> TagMatch {
    const MESSAGE_END: &[u8] = b"</message>";
    const REQUEST_START: &[u8] = b"<r ";
    const ACK_START: &[u8] = b"<a ";
    if bytes.starts_with(MESSAGE_END) {
        return TagMatch::Message;
    }
    if bytes.starts_with(REQUEST_START) {
        return TagMatch::AckRequest;
    }
    if bytes.starts_with(ACK_START) {
        let Some(end) = memchr(b'>', bytes) else { return TagMatch::Incomplete };
        return TagMatch::Ack(parse_handled_count(&bytes[..end]));
    }
    let is_prefix = [MESSAGE_END, REQUEST_START, ACK_START].iter().any(|whole| whole.starts_with(bytes));
    if is_prefix { TagMatch::Incomplete } else { TagMatch::Other }
}

/// Parses the `h` attribute of an ack's tag.
fn parse_handled_count(tag: &[u8]) -> Option<u32> {
    const ATTRIBUTE: &[u8] = b" h=";
    let opening_quote = memmem::find(tag, ATTRIBUTE)? + ATTRIBUTE.len();
    let digits = tag.get(opening_quote + 1..)?;
    let end = digits.iter().position(|digit| !digit.is_ascii_digit()).unwrap_or(digits.len());
    std::str::from_utf8(&digits[..end]).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// Runs `operation` on an established stream whose server sends `server_reply`. Returns its result and the text
    /// that it sent.
    async fn run_with_server_reply<T>(
        server_reply: &str,
        operation: impl AsyncFnOnce(&mut Stream) -> Result<T, Error>,
    ) -> (Result<T, Error>, String) {
        let config = vesta_client::Config::new("juliet@localhost", "").expect("a JID");
        let (client, mut server) = tokio::io::duplex(4096);
        let mut stream = Stream::from_transport(client, &config);
        let header =
            "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' version='1.0'>";
        server.write_all([header, server_reply].concat().as_bytes()).await.expect("the reply fits in the buffer");
        assert!(matches!(stream.next().await, Ok(Item::Open(_))));
        let result = operation(&mut stream).await;
        drop(stream);
        let mut request = String::new();
        server.read_to_string(&mut request).await.expect("text");
        (result, request)
    }

    #[tokio::test]
    async fn enabling_stream_management_skips_earlier_stanzas() {
        let server_reply = "<message/><enabled xmlns='urn:xmpp:sm:3' resume='true' id='x'/>";
        let (id, request) = run_with_server_reply(server_reply, async |stream| enable(stream, true).await).await;
        assert_eq!(request, "<enable xmlns='urn:xmpp:sm:3' resume='true'/>");
        assert_eq!(id.expect("stream management is enabled").as_deref(), Some("x"));
        let failed = "<failed xmlns='urn:xmpp:sm:3'/>";
        assert!(run_with_server_reply(failed, async |stream| enable(stream, true).await).await.0.is_err());
    }

    #[tokio::test]
    async fn resume_returns_the_handled_count_or_a_refusal() {
        let resume = async |stream: &mut Stream| resume(stream, "x", 7).await;
        let (resumed, request) =
            run_with_server_reply("<resumed xmlns='urn:xmpp:sm:3' previd='x' h='3'/>", resume).await;
        assert_eq!(request, "<resume xmlns='urn:xmpp:sm:3' h='7' previd='x'/>");
        assert_eq!(resumed.expect("an answer"), Ok(3));
        let (refused, _) = run_with_server_reply("<failed xmlns='urn:xmpp:sm:3'/>", resume).await;
        assert!(refused.expect("an answer").is_err());
    }

    const SAMPLE_STREAM: &[u8] = b"<message from='a'><body>1</body><x xmlns='r'/></message><r xmlns='urn:xmpp:sm:3'/>\
                             <message><result/><body>2</body></message><a h='7' xmlns='urn:xmpp:sm:3'/>\
                             <a xmlns=\"urn:xmpp:sm:3\" h=\"9\"/>";

    #[test]
    fn stanzas_ack_requests_and_acks_are_found_at_any_chunk_size() {
        for size in 1..=SAMPLE_STREAM.len() {
            let mut counter = AckCounter::default();
            let newly_acked: u32 = SAMPLE_STREAM.chunks(size).map(|chunk| counter.scan(chunk)).sum();
            assert_eq!((newly_acked, counter.handled_count), (9, 2), "in pieces of {size} bytes");
            assert_eq!(counter.take_pending_ack().as_deref(), Some(&b"<a xmlns='urn:xmpp:sm:3' h='2'/>"[..]));
            assert_eq!(counter.take_pending_ack(), None);
        }
    }

    #[test]
    fn ack_without_a_count_is_ignored() {
        let mut counter = AckCounter::default();
        assert_eq!(counter.scan(b"<a h=><a h=''/><a xmlns='urn:xmpp:sm:3'/>"), 0);
    }

    #[test]
    fn ack_count_wraps_around_at_u32_max() {
        let mut counter = AckCounter { acked_count: u32::MAX - 1, ..AckCounter::default() };
        assert_eq!(counter.scan(b"<a xmlns='urn:xmpp:sm:3' h='3'/>"), 5);
    }
}
