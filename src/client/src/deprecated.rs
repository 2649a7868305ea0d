//! The former names of released methods, kept as deprecated aliases.

#![allow(clippy::missing_errors_doc)]

use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::join::Join;

use crate::{Archive, Client, Config, Error, Established, Events, Room, Stream, Transport};

impl Archive {
    /// The former name of [`Archive::page_size`].
    #[deprecated(note = "renamed to `page_size`")]
    #[must_use]
    pub fn pages_of(self, messages: u32) -> Self {
        self.page_size(messages)
    }
}

impl Client {
    /// The former name of [`Client::from_stream`].
    #[deprecated(note = "renamed to `from_stream`")]
    pub fn over(stream: Stream, established: Established, config: Config) -> (Self, Events) {
        Self::from_stream(stream, established, config)
    }

    /// The former name of [`Client::join`].
    #[deprecated(note = "renamed to `join`")]
    pub async fn enter(&self, room: &BareJid, nick: &str, join: Join) -> Result<Room, Error> {
        self.join(room, nick, join).await
    }
}

impl Error {
    /// The former name of [`Error::is_transient`].
    #[deprecated(note = "renamed to `is_transient`")]
    pub fn may_pass(&self) -> bool {
        self.is_transient()
    }
}

impl Room {
    /// The former name of [`Room::send`].
    #[deprecated(note = "renamed to `send`")]
    pub async fn say(&self, body: &str) -> Result<(), Error> {
        self.send(body).await
    }

    /// The former name of [`Room::send_private`].
    #[deprecated(note = "renamed to `send_private`")]
    pub async fn whisper(&self, nick: &str, body: &str) -> Result<(), Error> {
        self.send_private(nick, body).await
    }
}

impl Stream {
    /// The former name of [`Stream::from_transport`].
    #[deprecated(note = "renamed to `from_transport`")]
    pub fn over(transport: impl Transport + 'static, config: &Config) -> Self {
        Self::from_transport(transport, config)
    }
}
