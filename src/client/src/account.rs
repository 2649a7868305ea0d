//! Registration, password change and removal of an account (XEP-0077).

use vesta_xmpp::payload::register::Register;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Element, Envelope, IqType, StanzaType, StreamError, framing, ns};

use crate::{Client, Config, Error, Stream, random, stanza};

/// Reads the next element or stanza. Fails if the stream ends.
async fn next_item(stream: &mut Stream) -> Result<Item, Error> {
    loop {
        match stream.next().await? {
            Item::Open(_) => {}
            Item::Close => return Err(Error::Closed),
            Item::Element(error) if error.is(ns::STREAM, "error") => {
                return Err(StreamError::from_element(&error).into());
            }
            item => return Ok(item),
        }
    }
}

/// Opens a stream, with TLS if the server offers it.
async fn open_stream(config: &Config) -> Result<Stream, Error> {
    let mut stream = Stream::dial(config).await?;
    let mut header = Vec::new();
    framing::write_stream_start([("to", config.account.domain()), ("version", "1.0")], &mut header);
    loop {
        stream.send_raw(&header).await?;
        let offers_tls = match next_item(&mut stream).await? {
            Item::Element(features) => features.child(ns::TLS, "starttls").is_some(),
            _ => false,
        };
        match (stream.tls(), offers_tls) {
            (None, true) => {
                stream.send_element(&Element::new(ns::TLS, "starttls")).await?;
                // Skip the server's `<proceed/>`. After the handshake, the loop restarts the stream.
                next_item(&mut stream).await?;
                let is_direct_tls = false;
                stream.upgrade_to_tls(config, is_direct_tls).await?;
            }
            (None, false) if config.require_tls => return Err(Error::Tls("the server offers no TLS".into())),
            _ => return Ok(stream),
        }
    }
}

/// Registers the account named in `config`, with the configured password. It does not log in.
///
/// # Errors
/// The server is unreachable or refuses: `conflict` if the name is taken, `not-acceptable` if it needs more than name
/// and password.
pub async fn register(config: &Config) -> Result<(), Error> {
    let request = Register {
        username: config.account.local().map(Into::into),
        password: Some(config.password.clone()),
        ..Register::default()
    };
    let exchange = Box::pin(async {
        let mut stream = open_stream(config).await?;
        stream.send(&Envelope::iq(IqType::Set, &random::id(), Some(&request.to_element()))).await?;
        let answer = next_item(&mut stream).await?;
        stream.close(config).await;
        match answer {
            Item::Stanza(answer) if answer.kind == StanzaType::Iq(IqType::Result) => Ok(()),
            Item::Stanza(answer) if let Some(error) = stanza::error(&answer) => Err(error.into()),
            _ => Err(Error::Malformed("no answer to the registration".into())),
        }
    });
    tokio::time::timeout(config.timeouts.negotiate, exchange).await.map_err(|_| Error::TimedOut("the registration"))?
}

impl Client {
    /// Changes the account's password. This client keeps reconnecting with the old password, so create a new client
    /// afterwards.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn change_password(&self, password: &str) -> Result<(), Error> {
        let own = self.own_jid()?;
        let request =
            Register { username: own.local().map(Into::into), password: Some(password.into()), ..Register::default() };
        self.set(Some(own.to_bare().to_domain().into()), &request.to_element()).await.map(drop)
    }

    /// Removes the account. The server then ends the session.
    ///
    /// # Errors
    /// As [`Client::set`]. Some servers end the session before they answer.
    pub async fn remove_account(&self) -> Result<(), Error> {
        self.set(None, &Register { remove: true, ..Register::default() }.to_element()).await.map(drop)
    }
}
