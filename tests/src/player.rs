//! A test client that can send valid or invalid input at any stage of a stream.

use vesta_client::xmpp::scan::Item;
use vesta_client::xmpp::{Element, ns};
use vesta_client::{Config, Error, Stream};

use crate::with_timeout;

/// A test client with a name for failure messages.
pub struct TestClient {
    /// The name used in failure messages.
    pub name: String,
    /// The client's account and server addresses.
    pub config: Config,
    stream: Option<Stream>,
    /// The bound full JID.
    bound_jid: Option<String>,
    /// The counter for unique stanza ids.
    next_id: u32,
}

/// An item received from the server.
#[derive(Clone, Debug, PartialEq)]
pub enum Incoming {
    /// The start tag of a stream.
    Header {
        /// The `from` attribute.
        from: Option<String>,
        /// The `version` attribute.
        version: Option<String>,
    },
    /// A stanza or another first-level element.
    Element(Element),
    /// The end tag of the stream.
    StreamEnd,
    /// The end of the connection, orderly or not.
    ConnectionEnd,
}

impl TestClient {
    /// A client that is not connected.
    pub fn new(name: &str, config: Config) -> Self {
        Self { name: name.to_owned(), config, stream: None, bound_jid: None, next_id: 0 }
    }

    /// A client that is logged in.
    ///
    /// # Panics
    /// The login fails.
    pub async fn new_logged_in(name: &str, config: Config) -> Self {
        let mut player = Self::new(name, config);
        player.log_in().await;
        player
    }

    /// A client that is logged in and available.
    ///
    /// # Panics
    /// The login fails.
    pub async fn new_online(name: &str, config: Config) -> Self {
        let mut player = Self::new(name, config);
        player.become_available().await;
        player
    }

    /// Whether a resource is bound.
    pub fn is_bound(&self) -> bool {
        self.bound_jid.is_some()
    }

    /// The bound full JID.
    ///
    /// # Panics
    /// No resource is bound.
    pub fn address(&self) -> &str {
        self.bound_jid.as_deref().unwrap_or_else(|| panic!("{} has not logged in", self.name))
    }

    /// Opens a TCP connection.
    ///
    /// # Panics
    /// The connection fails.
    pub async fn connect(&mut self) {
        let stream = Stream::dial(&self.config).await;
        self.stream = Some(stream.unwrap_or_else(|error| panic!("{} can't connect: {error}", self.name)));
    }

    /// Opens a stream to the account's domain and reads the server's stream header.
    ///
    /// # Panics
    /// The server sends something else.
    pub async fn open_stream(&mut self) {
        let header = stream_header(self.config.account.domain());
        self.send(&header).await;
        match self.receive().await {
            Incoming::Header { .. } => {}
            other => panic!("{} wanted a stream's header and got {other:?}", self.name),
        }
    }

    /// Opens a stream, negotiates STARTTLS and completes the handshake. No stream is open afterwards.
    ///
    /// # Panics
    /// The server refuses.
    pub async fn start_tls(&mut self) {
        self.open_stream().await;
        self.receive_element().await;
        self.send(&format!("<starttls xmlns='{}'/>", ns::TLS)).await;
        let proceed = self.receive_element().await;
        assert!(proceed.is(ns::TLS, "proceed"), "{proceed:?}");
        let config = self.config.clone();
        let secured = with_timeout("a TLS handshake", self.stream().upgrade_to_tls(&config, false)).await;
        secured.unwrap_or_else(|error| panic!("{} can't secure its connection: {error}", self.name));
    }

    /// Connects if necessary, starts TLS, authenticates and binds a resource.
    ///
    /// # Panics
    /// The server refuses.
    pub async fn log_in(&mut self) {
        self.try_log_in().await.unwrap_or_else(|error| panic!("{} can't log in: {error}", self.name));
    }

    /// Like [`TestClient::log_in`], but returns the error.
    ///
    /// # Errors
    /// The server refuses.
    pub async fn try_log_in(&mut self) -> Result<(), Error> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => Stream::dial(&self.config).await?,
        };
        let established = stream.negotiate(&self.config).await?;
        self.bound_jid = Some(established.jid.to_string());
        self.stream = Some(stream);
        Ok(())
    }

    /// Logs in if necessary, sends initial presence and waits for the server to echo it.
    ///
    /// # Panics
    /// The server refuses.
    pub async fn become_available(&mut self) {
        if !self.is_bound() {
            self.log_in().await;
        }
        self.send("<presence/>").await;
        let own = self.address().to_owned();
        self.wait_for("its own presence", |it| it.name() == "presence" && it.attribute("from") == Some(&own)).await;
    }

    /// Discards input until an element matches `predicate`, and returns that element.
    ///
    /// # Panics
    /// The stream ends first.
    pub async fn wait_for(&mut self, description: &str, predicate: impl Fn(&Element) -> bool) -> Element {
        let name = self.name.clone();
        with_timeout(&format!("{name} to receive {description}"), async {
            loop {
                match self.receive().await {
                    Incoming::Element(element) if predicate(&element) => return element,
                    Incoming::Element(_) | Incoming::Header { .. } => {}
                    end => panic!("{name} wanted {description}, but {end:?}"),
                }
            }
        })
        .await
    }

    /// Sends raw bytes.
    ///
    /// # Panics
    /// The connection is closed.
    pub async fn send(&mut self, bytes: &str) {
        let name = self.name.clone();
        let sent = with_timeout(&format!("{name} to send"), self.stream().send_raw(bytes.as_bytes())).await;
        sent.unwrap_or_else(|error| panic!("{name} can't send: {error}"));
    }

    /// Sends raw bytes, ignoring that the server may have closed the connection.
    pub async fn try_send(&mut self, bytes: &str) {
        // The test checks what the server sent before closing, so a write error is irrelevant.
        let _ = self.stream().send_raw(bytes.as_bytes()).await;
    }

    /// Receives the next item.
    ///
    /// # Panics
    /// The wait times out, or the input is not XMPP.
    pub async fn receive(&mut self) -> Incoming {
        let name = self.name.clone();
        let item = with_timeout(&format!("{name} to receive something"), self.stream().next()).await;
        match item {
            Ok(Item::Open(header)) => Incoming::Header { from: header.from, version: header.version },
            Ok(Item::Stanza(stanza)) => Incoming::Element(stanza.to_element().expect("a scanned stanza parses")),
            Ok(Item::Element(element)) => Incoming::Element(element),
            Ok(Item::Close) => Incoming::StreamEnd,
            Err(Error::Closed | Error::Io(_)) => Incoming::ConnectionEnd,
            other => panic!("{name} received invalid XMPP: {other:?}"),
        }
    }

    /// Receives the next element.
    ///
    /// # Panics
    /// The next item is not an element.
    pub async fn receive_element(&mut self) -> Element {
        match self.receive().await {
            Incoming::Element(element) => element,
            other => panic!("{} wanted an element and got {other:?}", self.name),
        }
    }

    /// Reads until the connection closes, and returns the elements received.
    pub async fn receive_until_closed(&mut self) -> Vec<Element> {
        let mut elements = Vec::new();
        loop {
            match self.receive().await {
                Incoming::Element(element) => elements.push(element),
                Incoming::ConnectionEnd => return elements,
                Incoming::Header { .. } | Incoming::StreamEnd => {}
            }
        }
    }

    /// Sends an IQ and discards input until its answer arrives. `attributes` and `payload` are raw XML.
    ///
    /// # Panics
    /// The stream ends first.
    pub async fn send_iq(&mut self, attributes: &str, payload: &str) -> Element {
        let id = self.fresh_id();
        self.send(&format!("<iq {attributes} id='{id}'>{payload}</iq>")).await;
        self.wait_for("an answer", |it| it.name() == "iq" && it.attribute("id") == Some(&id)).await
    }

    /// Pings the server to check that the session is alive.
    ///
    /// # Panics
    /// The answer is not a result.
    pub async fn ping(&mut self) {
        let answer = self.send_iq("type='get'", &format!("<ping xmlns='{}'/>", ns::PING)).await;
        assert_eq!(answer.attribute("type"), Some("result"), "{answer:?}");
    }

    /// Returns a stanza id that this client has not used yet.
    pub fn fresh_id(&mut self) -> String {
        self.next_id += 1;
        format!("{}-{}", self.name.to_lowercase(), self.next_id)
    }

    /// Closes the stream and waits for the server to close its side.
    ///
    /// # Panics
    /// The server does not close it.
    pub async fn close_stream(&mut self) {
        self.send("</stream:stream>").await;
        self.receive_until_closed().await;
        self.drop_connection();
    }

    /// Drops the connection without closing the stream.
    pub fn drop_connection(&mut self) {
        self.stream = None;
        self.bound_jid = None;
    }

    /// The underlying stream, for operations that this type does not offer.
    ///
    /// # Panics
    /// The client is not connected.
    pub fn stream(&mut self) -> &mut Stream {
        self.stream.as_mut().unwrap_or_else(|| panic!("{} is not connected", self.name))
    }
}

/// A client's stream header.
pub fn stream_header(domain: &str) -> String {
    format!(
        "<?xml version='1.0'?><stream:stream to='{domain}' version='1.0' xmlns='{}' xmlns:stream='{}'>",
        ns::CLIENT,
        ns::STREAM
    )
}

/// Subscribes `subscriber` to `contact`'s presence, and the reverse too if `mutual` is set. Both accounts must exist
/// and be logged out.
///
/// # Panics
/// The server refuses.
pub async fn subscribe(subscriber: &Config, contact: &Config, mutual: bool) {
    let mut pair = [TestClient::new("Subscriber", subscriber.clone()), TestClient::new("Contact", contact.clone())];
    for player in &mut pair {
        player.config.resource = None;
        player.log_in().await;
    }
    let [one, two] = &mut pair;
    subscribe_one_way(one, two).await;
    if mutual {
        subscribe_one_way(two, one).await;
    }
    one.close_stream().await;
    two.close_stream().await;
}

async fn subscribe_one_way(subscriber: &mut TestClient, contact: &mut TestClient) {
    let from = bare_jid(subscriber);
    let to = bare_jid(contact);
    subscriber.send(&format!("<presence type='subscribe' to='{to}'/>")).await;
    sync_with_marker(subscriber, contact).await;
    contact.send(&format!("<presence type='subscribed' to='{from}'/>")).await;
    sync_with_marker(contact, subscriber).await;
}

/// Waits until all of `sender`'s stanzas have reached `recipient`'s account, by sending a marker stanza after them.
async fn sync_with_marker(sender: &mut TestClient, recipient: &mut TestClient) {
    let id = sender.fresh_id();
    let to = recipient.address().to_owned();
    sender.send(&format!("<message to='{to}' type='headline' id='{id}'><body>marker</body></message>")).await;
    recipient.wait_for("a marker", |it| it.attribute("id") == Some(&id)).await;
}

fn bare_jid(player: &TestClient) -> String {
    player.config.account.to_string()
}
