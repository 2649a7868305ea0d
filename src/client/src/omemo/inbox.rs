//! Decrypts the incoming messages.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use tokio::sync::{Notify, mpsc};
use vesta_xmpp::{BareJid, MessageType};

use super::elements::Encrypted;
use super::upkeep::{Answer, ListChanges};
use super::version::Version;
use super::{Omemo, OmemoError, content, files, unix_seconds};
use crate::extension::{Subscription, lock};
use crate::message::Message;
use crate::recent::RecentKeys;
use crate::rooms::archived_author;
use crate::{ArchivedMessage, Error};

/// Sessions work without the further answers, and only advance later.
const QUEUED_ANSWERS_MAX: usize = 256;

/// A message that the application cannot use.
#[derive(Debug, thiserror::Error)]
#[error("cannot read a message from {}: {reason}", .message.from)]
#[non_exhaustive]
pub struct Unreadable {
    /// The message as it has arrived. With [`OmemoError::NotEncrypted`], it has the plaintext.
    pub message: Box<Message>,
    /// The reason.
    pub reason: OmemoError,
}

/// The messages of [`Client::new_messages`](crate::Client::new_messages), decrypted. Keep reading it, because that also
/// keeps the device's keys published.
pub struct Inbox {
    reader: Arc<Reader>,
    messages: BoxStream<'static, Result<Message, Unreadable>>,
    upkeep: BoxFuture<'static, Infallible>,
}

impl Inbox {
    pub(super) fn new(omemo: Omemo, messages: Subscription<Message>, changes: ListChanges) -> Self {
        let (answers, answers_rx) = mpsc::channel(QUEUED_ANSWERS_MAX);
        let must_publish = Arc::new(Notify::new());
        let reader = Arc::new(Reader {
            omemo: omemo.clone(),
            answers,
            must_publish: must_publish.clone(),
            restarted: Mutex::default(),
        });
        let live_reader = reader.clone();
        let read = move |received| {
            let reader = live_reader.clone();
            async move { reader.read_for_application(received).await }
        };
        Self {
            reader,
            messages: messages.filter_map(read).boxed(),
            upkeep: Box::pin(async move { omemo.run_upkeep(changes, answers_rx, &must_publish).await }),
        }
    }

    /// Decrypts a message from the account's or a room's archive, as [`Inbox::next`] would have returned it. `None` for
    /// one that has been decrypted before, is from this account, or has nothing for the application.
    pub async fn decrypt(&mut self, archived: &ArchivedMessage) -> Option<Result<Message, Unreadable>> {
        let mut received = Message::parse(&archived.message)?;
        received.delayed_at = archived.stamp;
        if received.kind == MessageType::Groupchat {
            received.real_sender = archived_author(&received.stanza.to_element().ok()?);
        }
        if sender_of(&received).is_ok_and(|sender| sender == self.reader.omemo.account) {
            return None;
        }
        self.reader.read_for_application(received).await
    }

    /// Decrypts a message again that was [`OmemoError::Untrusted`], after its device has been verified. `None` if it
    /// has been decrypted since, or if its device was distrusted when it arrived.
    pub async fn retry(&mut self, unreadable: Unreadable) -> Option<Result<Message, Unreadable>> {
        self.reader.read_for_application(*unreadable.message).await
    }

    /// Returns the next message, or `None` once the client has ended. An `Ok` message was encrypted by a trusted device
    /// of its sender. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Message, Unreadable>> {
        tokio::select! {
            biased;
            never = &mut self.upkeep => match never {},
            message = self.messages.next() => message,
        }
    }
}

struct Reader {
    omemo: Omemo,
    answers: mpsc::Sender<Answer>,
    must_publish: Arc<Notify>,
    /// The devices with which a new session was started because theirs was unknown.
    restarted: Mutex<RecentKeys>,
}

impl Reader {
    /// `None` for a message that the application has no use for.
    async fn read_for_application(&self, received: Message) -> Option<Result<Message, Unreadable>> {
        match self.read(&received).await {
            Ok(Some(message)) if !message.is_automatic => Some(Ok(message)),
            Ok(_) | Err(OmemoError::Duplicate) => None,
            // Such as a chat state, or an empty message for another device of this account.
            Err(OmemoError::NotEncrypted | OmemoError::NotForThisDevice) if !has_content(&received) => None,
            Err(OmemoError::NotEncrypted) if received.is_automatic => None,
            Err(reason) => Some(Err(Unreadable { message: received.into(), reason })),
        }
    }

    /// `None` for a message that only maintains a session.
    async fn read(&self, received: &Message) -> Result<Option<Message>, OmemoError> {
        let encrypted = self.find_own_part(received)?;
        let sender = sender_of(received)?;
        let version = encrypted.version;
        let device_id = encrypted.sender_device_id;
        self.omemo.directory.note_device(&sender, device_id);
        let account = sender.clone();
        let outcome = self.omemo.with_device(move |device| device.decrypt(&account, &encrypted, unix_seconds())).await;

        let answer = |has_session| Answer { account: sender.clone(), device_id, version, has_session };
        if matches!(outcome, Err(OmemoError::NoSession)) && lock(&self.restarted).insert((&sender, device_id, version))
        {
            self.queue_answer(answer(false));
        }
        let decrypted = outcome?;
        if decrypted.has_used_prekey {
            self.must_publish.notify_one();
        }
        if decrypted.needs_answer {
            self.queue_answer(answer(true));
        }

        let Some(content) = decrypted.content else { return Ok(None) };
        if !decrypted.is_trusted {
            return Err(OmemoError::Untrusted(decrypted.fingerprint));
        }
        let stanza = content::restore(&received.stanza, &sender, version, content)?;
        let mut message = Message::parse(&stanza).ok_or(OmemoError::Malformed("the content is not a message"))?;
        message.real_sender = received.real_sender.clone();
        message.delayed_at = received.delayed_at;
        if let Some(link) = message.body.as_ref().filter(|body| files::is_link(body)) {
            message.attachment = Some(link.clone());
        }
        Ok(Some(message))
    }

    /// The `<encrypted/>` that has a key for this device.
    fn find_own_part(&self, received: &Message) -> Result<Encrypted, OmemoError> {
        let message = received.stanza.to_element().map_err(Error::from)?;
        let mut failure = OmemoError::NotEncrypted;
        for version in [Version::Two, Version::Legacy] {
            let Some(element) = message.child(version.namespace(), "encrypted") else { continue };
            match Encrypted::parse(version, element, &self.omemo.account, self.omemo.device_id) {
                Ok(encrypted) if !encrypted.keys.is_empty() => return Ok(encrypted),
                Ok(_) => failure = OmemoError::NotForThisDevice,
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn queue_answer(&self, answer: Answer) {
        if self.answers.try_send(answer).is_err() {
            tracing::warn!("too many OMEMO sessions are waiting for an answer; skipping one");
        }
    }
}

fn sender_of(message: &Message) -> Result<BareJid, OmemoError> {
    match &message.real_sender {
        Some(account) => Ok(account.clone()),
        None if message.kind == MessageType::Groupchat => Err(OmemoError::AnonymousRoom),
        None => Ok(message.from.to_bare()),
    }
}

/// Whether a message has a body or an encrypted payload.
fn has_content(received: &Message) -> bool {
    let has_payload = |message: vesta_xmpp::Element| {
        message.children().any(|child| child.child(child.namespace(), "payload").is_some())
    };
    received.body.is_some() || received.stanza.to_element().is_ok_and(has_payload)
}
