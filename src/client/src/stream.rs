//! The low-level API: one XML stream over one connection, without a background task. It is for tests, load generators
//! and other callers that drive the protocol directly.
//!
//! ```no_run
//! # async fn example() -> Result<(), vesta_client::Error> {
//! use vesta_client::{Config, Stream};
//!
//! let config = Config::new("juliet@example.com", "secret")?;
//! let (mut stream, established) = Stream::connect(&config).await?;
//! println!("bound {} over {:?}", established.jid, stream.tls());
//! stream.send_raw(b"<presence/>").await?;
//! println!("{:?}", stream.next().await?);
//! # Ok(()) }
//! ```

use std::collections::VecDeque;

use bytes::{Buf, Bytes, BytesMut};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use vesta_xmpp::negotiation::initiating::{self, Action, Event, Failure, Initiating, Resumption};
use vesta_xmpp::sasl::ChannelBindings;
use vesta_xmpp::scan::{Item, Limits, SkippingScanner};
use vesta_xmpp::stream_management::Failed;
use vesta_xmpp::{Element, Envelope, FullJid, ns};

use crate::config::{Config, Endpoint, Security};
use crate::discovery::{self, ascii_domain};
use crate::incoming::{Incoming, read_stream_error, redirection};
use crate::tls::{self, TlsInfo};
use crate::{Error, random, xml_log};

/// The initial size of the read buffer, which grows while an item is incomplete.
const READ_BUFFER_BYTES: usize = 4096;

/// How often one attempt to connect follows `see-other-host`.
const REDIRECTIONS_MAX: usize = 5;

/// A byte stream that can carry an XML stream.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// One XML stream over one connection, which the caller drives directly.
pub struct Stream {
    transport: Box<dyn Transport>,
    input: Input,
    limits: Limits,
    /// The server endpoint; `None` if the caller supplied the transport.
    endpoint: Option<Endpoint>,
    tls: Option<TlsInfo>,
    channel_bindings: ChannelBindings,
    mechanism: &'static str,
}

/// The result of a successful stream negotiation.
#[derive(Clone, Debug)]
pub struct Established {
    /// The address that the server has bound.
    pub jid: FullJid,
    /// The features of the authenticated stream.
    pub features: Element,
}

impl Established {
    /// Whether the server offers stream management (XEP-0198).
    pub(crate) fn offers_stream_management(&self) -> bool {
        self.features.child(ns::STREAM_MANAGEMENT, "sm").is_some()
    }
}

/// Whether a stream has bound a new session or resumed one.
pub(crate) enum SessionStart {
    /// A resource is bound. Includes the server's refusal if resumption was attempted.
    Bound(Established, Option<Failed>),
    /// The previous session is resumed.
    Resumed {
        /// The number of the client's stanzas that the server has handled.
        handled_count: u32,
        /// The features of the authenticated stream.
        features: Element,
    },
}

impl SessionStart {
    /// Returns the bound session, for a caller that did not request resumption.
    fn into_established(self) -> Result<Established, Error> {
        match self {
            SessionStart::Bound(established, _) => Ok(established),
            SessionStart::Resumed { .. } => {
                Err(Failure::Protocol("the server resumed a stream without a resumption request").into())
            }
        }
    }
}

/// The unparsed input and its scanner.
struct Input {
    scanner: SkippingScanner,
    buffer: BytesMut,
}

impl Stream {
    /// Connects, negotiates TLS, authenticates and binds, at the first endpoint that accepts the client.
    ///
    /// # Errors
    /// The server cannot be found or reached, or refuses the login. The error is that of the last endpoint tried. After
    /// a permanent error (see [`Error::is_transient`]), no further endpoint is tried.
    pub async fn connect(config: &Config) -> Result<(Self, Established), Error> {
        let endpoints = discovery::resolve_endpoints(config).await?;
        let (stream, start) = Self::connect_to_any(config, endpoints, None).await?;
        Ok((stream, start.into_established()?))
    }

    /// Like [`Stream::connect`], but resumes the previous session if the server allows it. `location` is tried first,
    /// and the endpoint `unresponsive` last.
    pub(crate) async fn resume(
        config: &Config,
        resumption: Option<Resumption>,
        location: Option<&str>,
        unresponsive: Option<Endpoint>,
    ) -> Result<(Self, SessionStart), Error> {
        let mut endpoints = discovery::resolve_endpoints(config).await?;
        let security = endpoints.first().map_or(Security::StartTls, |first| first.security);
        // A location is a host and a port, which is of no use to a client that connects to a URL.
        let location = if config.known.transport.uses_web_transport() { None } else { location };
        if let Some(preferred) = location.and_then(|location| discovery::parse_location(location, security)) {
            endpoints.retain(|endpoint| *endpoint != preferred);
            endpoints.insert(0, preferred);
        }
        // The sort is stable, and `true` sorts last.
        endpoints.sort_by_key(|endpoint| unresponsive.as_ref() == Some(endpoint));
        Self::connect_to_any(config, endpoints, resumption).await
    }

    /// Logs in at the first endpoint that accepts the client. A permanent error ends the search.
    async fn connect_to_any(
        config: &Config,
        endpoints: Vec<Endpoint>,
        resumption: Option<Resumption>,
    ) -> Result<(Self, SessionStart), Error> {
        let mut last_error = Error::NoEndpoint;
        let mut endpoints = VecDeque::from(endpoints);
        let mut redirections = 0;
        while let Some(endpoint) = endpoints.pop_front() {
            let attempt = async {
                let mut stream = Self::dial_endpoint(config, &endpoint).await?;
                let start = stream.negotiate_with_timeout(config, resumption.clone()).await?;
                Ok((stream, start))
            };
            last_error = match attempt.await {
                Ok(connected) => return Ok(connected),
                Err(error) if !Error::is_transient(&error) => return Err(error),
                Err(error) => error,
            };
            // The other host needs a certificate for the account's domain too, so a forged redirection gains nothing.
            if let Some(other) =
                redirection(&last_error).and_then(|host| discovery::parse_location(host, endpoint.security))
                && redirections < REDIRECTIONS_MAX
                && !config.known.transport.uses_web_transport()
            {
                redirections += 1;
                endpoints.push_front(other);
            }
        }
        Err(last_error)
    }

    /// Connects to the first reachable endpoint, with a TLS handshake if it uses direct TLS. No XML stream is opened
    /// yet.
    ///
    /// # Errors
    /// As [`Stream::connect`].
    pub async fn dial(config: &Config) -> Result<Self, Error> {
        let mut last_error = Error::NoEndpoint;
        for endpoint in discovery::resolve_endpoints(config).await? {
            match Self::dial_endpoint(config, &endpoint).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    async fn dial_endpoint(config: &Config, endpoint: &Endpoint) -> Result<Self, Error> {
        #[cfg(any(feature = "websocket", feature = "bosh"))]
        if let Some(url) = crate::transport::web::url_of(endpoint) {
            let (transport, tls) = Box::pin(crate::transport::web::connect(config, &url)).await?;
            return Ok(Self { endpoint: Some(endpoint.clone()), tls, ..Self::from_transport(transport, config) });
        }
        let connection =
            crate::transport::Connector::from_config(config).connect(&endpoint.host, endpoint.port).await?;
        let mut stream = Self { endpoint: Some(endpoint.clone()), ..Self::from_transport(connection, config) };
        if endpoint.security == Security::DirectTls {
            let is_direct_tls = true;
            let handshake = stream.upgrade_to_tls(config, is_direct_tls);
            timeout(config.timeouts.negotiate, handshake).await.map_err(|_| Error::TimedOut("the TLS handshake"))??;
        }
        Ok(stream)
    }

    /// Creates a stream over any transport, such as one end of a pipe.
    pub fn from_transport(transport: impl Transport + 'static, config: &Config) -> Self {
        let limits = Limits { stanza_bytes: config.stanza_bytes_max, ..Limits::REPARSE };
        Self {
            transport: Box::new(transport),
            input: Input::new(limits),
            limits,
            endpoint: None,
            tls: None,
            channel_bindings: ChannelBindings::default(),
            mechanism: "",
        }
    }

    /// Opens the stream, negotiates TLS if necessary, authenticates and binds.
    ///
    /// # Errors
    /// The server refuses the login, or takes longer than [`Timeouts::negotiate`](crate::Timeouts::negotiate).
    pub async fn negotiate(&mut self, config: &Config) -> Result<Established, Error> {
        self.negotiate_with_timeout(config, None).await?.into_established()
    }

    async fn negotiate_with_timeout(
        &mut self,
        config: &Config,
        resumption: Option<Resumption>,
    ) -> Result<SessionStart, Error> {
        let negotiation = self.log_in(config, resumption);
        timeout(config.timeouts.negotiate, negotiation).await.map_err(|_| Error::TimedOut("the login"))?
    }

    /// Runs the negotiation, and then saves the salted password and the FAST token for the next login.
    async fn log_in(&mut self, config: &Config, resumption: Option<Resumption>) -> Result<SessionStart, Error> {
        let options = config.known.login.prepare_attempt().await?;
        let sent_token = options.token.clone();
        let mut machine = Initiating::new(initiating::Config {
            account: config.account.clone(),
            password: config.password.clone(),
            resource: config.resource.clone(),
            require_tls: config.require_tls,
            mechanisms: config.mechanisms.clone(),
        })
        .with_resumption(resumption)
        .with_salted_password(config.known.salted_password(&config.password))
        .with_options(options);
        let outcome = self.run_negotiation(&mut machine, config).await;
        config.known.cache_salted_password(&config.password, machine.salted_password());
        config.known.login.finish_attempt(sent_token.as_ref(), machine.token());
        self.mechanism = machine.mechanism();
        outcome
    }

    /// Feeds the server's items to `machine` and carries out its actions, until a session is bound or resumed.
    async fn run_negotiation(&mut self, machine: &mut Initiating, config: &Config) -> Result<SessionStart, Error> {
        let mut refusal = None;
        let mut event = match &self.tls {
            Some(_) => Event::TlsEstablished(self.channel_bindings.clone()),
            None => Event::Connected,
        };
        loop {
            let mut has_just_started_tls = false;
            for action in machine.handle(event, &mut random::fill) {
                match action {
                    Action::Send(bytes) => self.send_raw(&bytes).await?,
                    Action::StartTls => {
                        let is_direct_tls = false;
                        self.upgrade_to_tls(config, is_direct_tls).await?;
                        has_just_started_tls = true;
                    }
                    Action::Restart => self.restart(),
                    Action::Established { jid, features } => {
                        return Ok(SessionStart::Bound(Established { jid, features }, refusal));
                    }
                    Action::Resumed { handled, features } => {
                        return Ok(SessionStart::Resumed { handled_count: handled, features });
                    }
                    Action::NotResumed(failed) => refusal = Some(failed),
                    Action::Fail(failure) => {
                        // Report the negotiation failure even if the closing tag cannot be sent.
                        let _ = self.send_closing_tag().await;
                        return Err(failure.into());
                    }
                }
            }
            event = if has_just_started_tls {
                Event::TlsEstablished(self.channel_bindings.clone())
            } else {
                match self.next().await? {
                    Item::Element(error) if error.child(ns::STREAM_ERRORS, "see-other-host").is_some() => {
                        return Err(Failure::Stream(read_stream_error(&error)).into());
                    }
                    item => Event::Item(item),
                }
            };
        }
    }

    /// Performs the TLS handshake, either at the start of the connection (`direct`) or after the server's `<proceed/>`.
    /// A new stream begins.
    ///
    /// # Errors
    /// The certificate is not valid for the domain, the server supports no compatible TLS settings, or it has sent
    /// further plaintext (threat T6).
    pub async fn upgrade_to_tls(&mut self, config: &Config, direct: bool) -> Result<(), Error> {
        if !self.input.buffer.is_empty() {
            return Err(Error::DataBeforeTls);
        }
        let settings = config.known.tls_config(&config.trust, direct)?;
        let domain = ascii_domain(config.account.domain())?;
        let name = ServerName::try_from(domain.clone()).map_err(|error| Error::Tls(error.to_string()))?;
        let plaintext = std::mem::replace(&mut self.transport, Box::new(tokio::io::empty()));
        let secured: TlsStream<_> = TlsConnector::from(settings)
            .connect(name, plaintext)
            .await
            .map_err(|error| Error::Connect { address: domain, reason: error.to_string() })?;
        let (_, connection) = secured.get_ref();
        self.tls = TlsInfo::from_connection(connection);
        self.channel_bindings = tls::channel_bindings(connection);
        self.transport = Box::new(secured);
        self.restart();
        Ok(())
    }

    /// Does the WebSocket handshake for `url` (RFC 7395) on this connection. For `wss`, call [`Stream::upgrade_to_tls`]
    /// first, with `direct` off. A new stream begins, which has no channel binding.
    ///
    /// # Errors
    /// The URL is invalid, or the server refuses the upgrade.
    #[cfg(feature = "websocket")]
    pub async fn upgrade_to_websocket(&mut self, url: &str) -> Result<(), Error> {
        let plain = std::mem::replace(&mut self.transport, Box::new(tokio::io::empty()));
        let upgraded = Box::pin(crate::transport::websocket::connect(url, plain, self.limits.stanza_bytes)).await;
        let failed = |reason: String| Error::Connect { address: url.to_owned(), reason };
        self.transport = Box::new(upgraded.map_err(|error| failed(error.to_string()))?);
        self.channel_bindings = ChannelBindings::default();
        self.restart();
        Ok(())
    }

    /// Begins a new stream on the same connection: the next item is the server's header.
    pub fn restart(&mut self) {
        self.input.scanner = SkippingScanner::new(self.limits);
    }

    /// The server endpoint; `None` if the caller supplied the transport.
    pub(crate) fn endpoint(&self) -> Option<&Endpoint> {
        self.endpoint.as_ref()
    }

    /// The negotiated TLS parameters; `None` on a plaintext connection.
    pub fn tls(&self) -> Option<&TlsInfo> {
        self.tls.as_ref()
    }

    /// The SASL mechanism that the login used. Empty before login.
    pub fn mechanism(&self) -> &'static str {
        self.mechanism
    }

    /// The connection's channel binding data.
    pub fn channel_bindings(&self) -> &ChannelBindings {
        &self.channel_bindings
    }

    /// Writes raw bytes to the connection and flushes it.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn send_raw(&mut self, bytes: &[u8]) -> Result<(), Error> {
        xml_log::sent(bytes);
        self.transport.write_all(bytes).await?;
        Ok(self.transport.flush().await?)
    }

    /// Writes a stanza.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn send(&mut self, stanza: &Envelope) -> Result<(), Error> {
        self.send_raw(&serialize(stanza)).await
    }

    /// Writes a first-level element that is not a stanza.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn send_element(&mut self, element: &Element) -> Result<(), Error> {
        self.send_raw(&element.to_bytes(ns::CLIENT)).await
    }

    /// Reads the next item. Cancel safe.
    ///
    /// # Errors
    /// The connection broke or was closed ([`Error::Closed`]), or the input is not valid XMPP.
    pub async fn next(&mut self) -> Result<Item, Error> {
        let item = match self.input.next(&mut self.transport).await? {
            Incoming::Item(item) => item,
            Incoming::Skipped(skipped) => return Err(skipped.error.into()),
        };
        match item {
            // STARTTLS is not for WebSocket and BOSH (RFC 7395 §3.9, XEP-0206), although Prosody may offer it there.
            #[cfg(any(feature = "websocket", feature = "bosh"))]
            Item::Element(features)
                if features.is(ns::STREAM, "features")
                    && self.endpoint.as_ref().and_then(crate::transport::web::url_of).is_some() =>
            {
                let others = features.children().filter(|it| it.namespace() != ns::TLS).cloned();
                Ok(Item::Element(Element::new(ns::STREAM, "features").with_children(others)))
            }
            item => Ok(item),
        }
    }

    /// Reads raw bytes, bypassing the scanner. The result is empty at the end of the connection.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn read_raw(&mut self) -> Result<Bytes, Error> {
        if self.input.buffer.is_empty() {
            self.input.fill(&mut self.transport).await?;
        }
        Ok(self.input.buffer.split().freeze())
    }

    /// Sends the stream's closing tag. The server's remaining data can still be read.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn send_closing_tag(&mut self) -> Result<(), Error> {
        self.send_raw(STREAM_END).await
    }

    /// Sends the closing tag, waits for the server's closing tag until the timeout, and closes the connection.
    pub async fn close(mut self, config: &Config) {
        let closing = async {
            self.send_closing_tag().await?;
            while !matches!(self.next().await?, Item::Close) {}
            Ok::<_, Error>(self.transport.shutdown().await?)
        };
        // Errors and timeouts are ignored, because the connection is closing anyway.
        let _ = timeout(config.timeouts.close, closing).await;
    }

    /// Splits the stream into halves that can read and write concurrently.
    pub(crate) fn split(self) -> (Reader, Writer) {
        let (read, write) = tokio::io::split(self.transport);
        (
            Reader { read_half: read, input: self.input },
            Writer { write_half: write, buffer: BytesMut::new(), is_flushed: true },
        )
    }
}

/// The end tag of a stream.
const STREAM_END: &[u8] = b"</stream:stream>";

fn serialize(stanza: &Envelope) -> Vec<u8> {
    /// An estimate of the size of a stanza's start and end tags.
    const TAG_BYTES: usize = 256;
    let mut bytes = Vec::with_capacity(TAG_BYTES + stanza.content.len());
    stanza.write(&mut bytes, None);
    bytes
}

impl Input {
    fn new(limits: Limits) -> Self {
        Self { scanner: SkippingScanner::new(limits), buffer: BytesMut::new() }
    }

    fn next_buffered(&mut self) -> Result<Option<Incoming>, Error> {
        let mut rest = &self.buffer[..];
        let item = self.scanner.next(&mut rest)?;
        let read = self.buffer.len() - rest.len();
        self.buffer.advance(read);
        Ok(item.map(Incoming::from).inspect(xml_log::received))
    }

    async fn next(&mut self, transport: &mut (impl AsyncRead + Unpin)) -> Result<Incoming, Error> {
        loop {
            if let Some(item) = self.next_buffered()? {
                return Ok(item);
            }
            let read_bytes = self.fill(transport).await?;
            if read_bytes == 0 {
                return Err(Error::Closed);
            }
        }
    }

    /// Reads more input into the buffer. Returns the number of bytes, which is 0 at the end of the connection.
    async fn fill(&mut self, transport: &mut (impl AsyncRead + Unpin)) -> Result<usize, Error> {
        self.buffer.reserve(READ_BUFFER_BYTES);
        Ok(transport.read_buf(&mut self.buffer).await?)
    }
}

/// The reading half of a stream.
pub(crate) struct Reader {
    read_half: ReadHalf<Box<dyn Transport>>,
    input: Input,
}

impl Reader {
    /// Returns the next item if it is already complete in the buffer.
    pub(crate) fn next_buffered(&mut self) -> Result<Option<Incoming>, Error> {
        self.input.next_buffered()
    }

    /// Like [`Stream::next`], but a stanza beyond the limits is no error.
    pub(crate) async fn next(&mut self) -> Result<Incoming, Error> {
        self.input.next(&mut self.read_half).await
    }
}

/// The writing half of a stream, with its output buffer.
pub(crate) struct Writer {
    write_half: WriteHalf<Box<dyn Transport>>,
    buffer: BytesMut,
    is_flushed: bool,
}

/// The size of the output buffer at which no more stanzas are accepted.
const BUFFER_BYTES_MAX: usize = 256 * 1024;

impl Writer {
    /// Appends bytes to the output buffer.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        xml_log::sent(bytes);
        self.buffer.extend_from_slice(bytes);
        self.is_flushed = false;
    }

    /// Appends a stanza to the output buffer.
    pub(crate) fn push_stanza(&mut self, stanza: &Envelope) {
        self.push(&serialize(stanza));
    }

    /// Appends the stream's closing tag to the output buffer.
    pub(crate) fn push_closing_tag(&mut self) {
        self.push(STREAM_END);
    }

    /// Whether more stanzas may be pushed.
    pub(crate) fn has_capacity(&self) -> bool {
        self.buffer.len() < BUFFER_BYTES_MAX
    }

    /// Whether all output is written and flushed.
    pub(crate) fn is_flushed(&self) -> bool {
        self.is_flushed
    }

    /// Writes part of the output buffer, or flushes if it is empty. Cancel safe.
    pub(crate) async fn write(&mut self) -> Result<(), Error> {
        if self.buffer.is_empty() {
            self.write_half.flush().await?;
            self.is_flushed = true;
        } else {
            self.write_half.write_buf(&mut self.buffer).await?;
        }
        Ok(())
    }

    /// Shuts down the writing side of the connection.
    pub(crate) async fn shutdown(&mut self) {
        // The stream has already ended, so an error does not matter.
        let _ = self.write_half.shutdown().await;
    }
}
