//! The former names of released methods, kept as deprecated aliases.

#![allow(clippy::missing_errors_doc)]

use std::time::Duration;

use vesta_xmpp::payload::command::Action;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::{BareJid, Envelope, Jid, StanzaError};

use crate::commands::Stage;
use crate::extension::{Payload, Subscription};
use crate::message::Message;
use crate::pubsub::Notification;
use crate::{Archive, Backoff, Client, Config, Error, Established, Events, IqRequest, Room, Stream, Transport};

impl Archive {
    /// The former name of [`Self::owned_by`].
    #[deprecated(note = "renamed to `owned_by`")]
    #[must_use]
    pub fn of(self, owner: impl Into<Jid>) -> Self {
        self.owned_by(owner)
    }

    /// The former name of [`Archive::page_size`].
    #[deprecated(note = "renamed to `page_size`")]
    #[must_use]
    pub fn pages_of(self, messages: u32) -> Self {
        self.page_size(messages)
    }
}

impl Client {
    /// The former name of [`Self::forged_stanza_count`].
    #[deprecated(note = "renamed to `forged_stanza_count`")]
    pub fn forged(&self) -> u64 {
        self.forged_stanza_count()
    }

    /// The former name of [`Self::handle_requests`].
    #[deprecated(note = "renamed to `handle_requests`")]
    pub fn handle<P: Payload, R: Payload, F, H>(&self, handler: H) -> impl Future<Output = ()> + use<P, R, F, H>
    where
        H: Fn(Envelope, P) -> F,
        F: Future<Output = Result<Option<R>, StanzaError>>,
    {
        self.handle_requests::<P, R, F, H>(handler)
    }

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
    /// The former name of [`Self::list_by_affiliation`].
    #[deprecated(note = "renamed to `list_by_affiliation`")]
    pub async fn affiliated(&self, affiliation: Affiliation) -> Result<Vec<Item>, Error> {
        self.list_by_affiliation(affiliation).await
    }

    /// The former name of [`Self::list_by_role`].
    #[deprecated(note = "renamed to `list_by_role`")]
    pub async fn with_role(&self, role: Role) -> Result<Vec<Item>, Error> {
        self.list_by_role(role).await
    }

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
    /// The former name of [`Self::upgrade_to_tls`].
    #[deprecated(note = "renamed to `upgrade_to_tls`")]
    pub async fn secure(&mut self, config: &Config, direct: bool) -> Result<(), Error> {
        self.upgrade_to_tls(config, direct).await
    }

    /// The former name of [`Self::send_closing_tag`].
    #[deprecated(note = "renamed to `send_closing_tag`")]
    pub async fn end(&mut self) -> Result<(), Error> {
        self.send_closing_tag().await
    }

    /// The former name of [`Stream::from_transport`].
    #[deprecated(note = "renamed to `from_transport`")]
    pub fn over(transport: impl Transport + 'static, config: &Config) -> Self {
        Self::from_transport(transport, config)
    }
}

impl Backoff {
    /// The former name of [`Self::delay_for_attempt`].
    #[deprecated(note = "renamed to `delay_for_attempt`")]
    pub fn pause(&self, attempt: u32, random: u64) -> Option<Duration> {
        self.delay_for_attempt(attempt, random)
    }
}

impl Stage {
    /// The former name of [`Self::send_action`].
    #[deprecated(note = "renamed to `send_action`")]
    pub async fn act(&self, action: Action, form: Option<Form>) -> Result<Stage, Error> {
        self.send_action(action, form).await
    }
}

impl IqRequest {
    /// The former name of [`Self::has_payload`].
    #[deprecated(note = "renamed to `has_payload`")]
    pub fn is(&self, namespace: &str, name: &str) -> bool {
        self.has_payload(namespace, name)
    }
}

impl<T> Subscription<T> {
    /// The former name of [`Self::missed_count`].
    #[deprecated(note = "renamed to `missed_count`")]
    pub fn missed(&self) -> u64 {
        self.missed_count()
    }
}

impl Message {
    /// The former name of [`Self::automatic_reply`].
    #[deprecated(note = "renamed to `automatic_reply`")]
    pub fn answer(&self, body: &str) -> Envelope {
        self.automatic_reply(body)
    }

    /// The former name of [`Self::displayed_marker`].
    #[deprecated(note = "renamed to `displayed_marker`")]
    pub fn displayed(&self) -> Envelope {
        self.displayed_marker()
    }
}

impl Notification {
    /// The former name of [`Self::parse_all`].
    #[deprecated(note = "renamed to `parse_all`")]
    pub fn all(message: &Envelope) -> Vec<Self> {
        Self::parse_all(message)
    }
}
