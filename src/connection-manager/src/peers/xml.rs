//! A connection that carries an XML stream with another server or a component. Writes go to a buffer, which the next
//! read or the close flushes. The connection owns no buffer while it is idle.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use vesta_notice::{Notice, notice};
use vesta_xmpp::scan::{Item, Limits, ScanError, Scanned, SkippingScanner, StreamHeader};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Element, StreamError, escape_into, ns};

use crate::connection::input::poll_read;

pub(super) const END_TAG: &[u8] = b"</stream:stream>";
/// A stream error's text is cut to this length for display.
const ERROR_CHARACTERS_MAX: usize = 300;
/// The limits on discarding input while the peer closes its side.
const LINGER_READS_MAX: usize = 32;
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) trait Io: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Io for T {}

/// Why a stream has ended or could not be opened.
#[derive(Debug)]
pub(super) enum CloseCause {
    /// The peer has sent its end tag.
    Closed,
    /// The peer has sent this error.
    PeerError(StreamError),
    /// This server closes the stream with this error.
    Refused(StreamError),
    /// The connection failed or was lost, for this reason.
    Lost(Notice),
    /// The domain has no server that may be contacted.
    NoServer(Notice),
}

impl CloseCause {
    pub(super) fn refused(condition: StreamCondition, text: impl Into<String>) -> Self {
        CloseCause::Refused(StreamError::new(condition).with_text(text))
    }

    pub(super) fn no_router() -> Self {
        Self::refused(StreamCondition::InternalServerError, "no session router answers")
    }

    pub(super) fn to_notice(&self) -> Notice {
        match self {
            CloseCause::Lost(cause) | CloseCause::NoServer(cause) => cause.clone(),
            other => other.to_string().into(),
        }
    }

    /// Whether the domain has no server, or its server denies hosting it, so that retrying is pointless.
    pub(super) fn is_permanent(&self) -> bool {
        match self {
            CloseCause::PeerError(error) => {
                matches!(error.condition, StreamCondition::HostUnknown | StreamCondition::HostGone)
            }
            other => matches!(other, CloseCause::NoServer(_)),
        }
    }
}

impl From<StreamCondition> for CloseCause {
    fn from(condition: StreamCondition) -> Self {
        CloseCause::Refused(condition.into())
    }
}

impl From<std::io::Error> for CloseCause {
    fn from(error: std::io::Error) -> Self {
        CloseCause::Lost(error.to_string().into())
    }
}

impl From<vesta_dns::LookupError> for CloseCause {
    fn from(error: vesta_dns::LookupError) -> Self {
        CloseCause::Lost(notice!("dns-lookup-failed", "{error}", name = error.name, cause = error.cause))
    }
}

/// A stream error's text, shortened and without control characters.
fn printable_text(error: &StreamError) -> String {
    let Some(text) = &error.text else { return String::new() };
    text.chars().filter(|it| !it.is_control()).take(ERROR_CHARACTERS_MAX).collect()
}

impl fmt::Display for CloseCause {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CloseCause::Closed => formatter.write_str("the peer has closed the stream"),
            CloseCause::PeerError(error) => {
                write!(formatter, "the peer has sent <{}/> {}", error.condition.name(), printable_text(error))
            }
            CloseCause::Refused(error) => write!(formatter, "{} ({})", printable_text(error), error.condition.name()),
            CloseCause::Lost(cause) | CloseCause::NoServer(cause) => formatter.write_str(cause.english()),
        }
    }
}

pub(super) struct XmlStream {
    io: Box<dyn Io>,
    scanner: SkippingScanner,
    /// Whether the peer is authenticated, so that a stanza beyond the limits is skipped instead of ending the stream.
    may_skip: bool,
    /// Bytes that were read, and how many of them are scanned.
    input: Vec<u8>,
    scanned_bytes: usize,
    /// Bytes to write, and how many of them are written.
    pub(super) output: Vec<u8>,
    written_bytes: usize,
    /// Whether this side's stream header is written. Even a stream error must follow one (RFC 6120 §4.9.1.2).
    has_header: bool,
}

impl XmlStream {
    pub(super) fn new(io: impl Io + 'static) -> Self {
        let scanner = SkippingScanner::new(Limits::BEFORE_AUTHENTICATION);
        Self {
            io: Box::new(io),
            scanner,
            may_skip: false,
            input: Vec::new(),
            scanned_bytes: 0,
            output: Vec::new(),
            written_bytes: 0,
            has_header: false,
        }
    }

    /// Begins a new stream on the same connection.
    pub(super) fn restart(&mut self) {
        self.scanner = SkippingScanner::new(Limits::BEFORE_AUTHENTICATION);
        self.has_header = false;
    }

    /// Takes the connection out for a TLS handshake, and leaves an empty stream in its place. Fails if the peer has
    /// already sent more than whitespace, because that data must not count as protected by TLS (T6).
    pub(super) async fn take_io(&mut self) -> Result<Box<dyn Io>, CloseCause> {
        self.flush().await?;
        if !self.input[self.scanned_bytes..].trim_ascii().is_empty() {
            return Err(CloseCause::Lost("the peer has sent data before the TLS handshake".into()));
        }
        Ok(std::mem::replace(self, Self::new(tokio::io::empty())).io)
    }

    /// Sets the limits of an authenticated stream.
    pub(super) fn set_stanza_limit(&mut self, stanza_bytes: usize) {
        self.may_skip = true;
        self.scanner.set_limits(Limits { stanza_bytes, ..Limits::AUTHENTICATED });
    }

    pub(super) fn write_header(&mut self, namespace: &str, attributes: &[(&str, Option<&str>)]) {
        self.write(&format!("<?xml version='1.0'?><stream:stream xmlns:stream='{}' xmlns='{namespace}'", ns::STREAM));
        if namespace == ns::SERVER {
            self.write(" xmlns:db='jabber:server:dialback' version='1.0'");
        }
        self.write_attributes(attributes);
        self.write(">");
        self.has_header = true;
    }

    /// Writes the attributes that have a value.
    pub(super) fn write_attributes(&mut self, attributes: &[(&str, Option<&str>)]) {
        for &(name, value) in attributes {
            let Some(value) = value else { continue };
            self.write(&format!(" {name}='"));
            escape_into(&mut self.output, value);
            self.write("'");
        }
    }

    pub(super) fn write(&mut self, text: &str) {
        self.output.extend_from_slice(text.as_bytes());
    }

    pub(super) fn send(&mut self, element: &Element) {
        element.write(&mut self.output, ns::SERVER);
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), CloseCause>> {
        while self.written_bytes < self.output.len() {
            match ready!(Pin::new(&mut self.io).poll_write(cx, &self.output[self.written_bytes..]))? {
                0 => return Poll::Ready(Err(std::io::Error::from(std::io::ErrorKind::WriteZero).into())),
                count => self.written_bytes += count,
            }
        }
        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        self.output = Vec::new();
        self.written_bytes = 0;
        Poll::Ready(Ok(()))
    }

    async fn flush(&mut self) -> Result<(), CloseCause> {
        std::future::poll_fn(|cx| self.poll_flush(cx)).await
    }

    /// Writes and reads concurrently, until the output is flushed or, with `may_read`, there is input to
    /// [scan](XmlStream::scan). Returns the number of bytes read. This method is cancel safe.
    pub(super) async fn flush_and_read(&mut self, may_read: bool) -> Result<usize, CloseCause> {
        std::future::poll_fn(|cx| {
            if !self.output.is_empty() && self.poll_flush(cx)?.is_ready() {
                return Poll::Ready(Ok(0));
            }
            if !may_read {
                return Poll::Pending;
            }
            let bytes = ready!(poll_read(&mut self.io, cx, <[u8]>::to_vec))?;
            self.input = bytes;
            self.scanned_bytes = 0;
            if self.input.is_empty() {
                return Poll::Ready(Err(CloseCause::Lost("the peer has closed the connection".into())));
            }
            Poll::Ready(Ok(self.input.len()))
        })
        .await
    }

    /// Parses the next item from the buffered input. Call it until it returns `None` before reading more. The peer's
    /// end tag and its stream errors are returned as errors.
    pub(super) fn scan(&mut self) -> Result<Option<Scanned>, CloseCause> {
        let mut rest = &self.input[self.scanned_bytes..];
        let item = self.scanner.next(&mut rest).map_err(|error| CloseCause::Refused(error.into()))?;
        self.scanned_bytes = self.input.len() - rest.len();
        if !self.may_skip && (self.scanner.is_skipping() || matches!(item, Some(Scanned::Skipped { .. }))) {
            return Err(CloseCause::Refused(ScanError::Limit("a stanza before authentication").into()));
        }
        match item {
            Some(Scanned::Item(Item::Close)) => Err(CloseCause::Closed),
            Some(Scanned::Item(Item::Element(error))) if error.is(ns::STREAM, "error") => {
                Err(CloseCause::PeerError(StreamError::from_element(&error)))
            }
            None => {
                self.input = Vec::new();
                self.scanned_bytes = 0;
                Ok(None)
            }
            item => Ok(item),
        }
    }

    pub(super) async fn read_item(&mut self) -> Result<Item, CloseCause> {
        loop {
            match self.scan()? {
                Some(Scanned::Item(item)) => return Ok(item),
                Some(_) => return Err(StreamCondition::PolicyViolation.into()),
                None => {
                    let may_read = true;
                    self.flush_and_read(may_read).await?;
                }
            }
        }
    }

    pub(super) async fn read_header(&mut self, namespace: &str) -> Result<StreamHeader, CloseCause> {
        match self.read_item().await? {
            Item::Open(header) if header.content_namespace == namespace => Ok(header),
            _ => Err(StreamCondition::InvalidNamespace.into()),
        }
    }

    /// Reads the next negotiation element. A stanza is refused, because the stream is not authenticated yet.
    pub(super) async fn read_element(&mut self) -> Result<Element, CloseCause> {
        match self.read_item().await? {
            Item::Element(element) => Ok(element),
            _ => Err(CloseCause::refused(StreamCondition::NotAuthorized, "received a stanza before authentication")),
        }
    }

    /// Writes the end tag, preceded by the stream error if `cause` is [`CloseCause::Refused`].
    pub(super) fn write_end(&mut self, cause: &CloseCause) {
        if !self.has_header {
            self.write_header(ns::SERVER, &[]);
        }
        if let CloseCause::Refused(error) = cause {
            error.write(&mut self.output);
        }
        self.output.extend_from_slice(END_TAG);
    }

    /// Ends the stream and closes the connection, unless the connection is lost already.
    pub(super) async fn close(&mut self, cause: &CloseCause) {
        if !matches!(cause, CloseCause::Lost(_)) {
            self.write_end(cause);
            self.shut_down().await;
        }
    }

    /// Shuts down the write side and briefly discards input. A socket closed with unread input is reset, and the peer
    /// would miss the error.
    pub(super) async fn shut_down(&mut self) {
        let linger = async {
            self.flush().await?;
            self.io.shutdown().await?;
            let may_read = true;
            for _ in 0..LINGER_READS_MAX {
                self.flush_and_read(may_read).await?;
            }
            Ok::<_, CloseCause>(())
        };
        // The result is irrelevant, because the connection is closed either way.
        let _ = tokio::time::timeout(LINGER_TIMEOUT, linger).await;
    }
}
