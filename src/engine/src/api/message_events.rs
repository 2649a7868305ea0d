//! Reports accepted messages to webhooks, once each: in the recipient's account, in the room, or in the sender's
//! account if the recipient is at another server.

use vesta_xmpp::hash::digest128;
use vesta_xmpp::{Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::hooks::Context;
use crate::data::extension::{EventData, MessageEvent, MessageEventKind, file_url_of, payload_of};
use crate::data::host::DomainKind;
use crate::data::retraction;
use crate::data::submission::is_submitted;
use crate::data::writes::StoredEntry;

impl Context<'_> {
    /// Reports an event of the context's account or room to the webhooks that name it.
    pub fn emit_chat_event(&self, kind: MessageEventKind, data: impl FnOnce() -> EventData) {
        let Some(observer) = &self.settings.observer else { return };
        if !observer.observes_messages(kind) {
            return;
        }
        let key = digest128(&[self.random_id().as_bytes()]);
        let party = self.account.jid.to_string();
        observer.observe_message(MessageEvent { kind, time: self.now(), key, party, data: data() });
    }

    /// Reports that the account has read a conversation, up to the message `id` or completely. `via` is how it was
    /// marked as read: `xmpp` or `api`.
    pub fn emit_read(&self, peer: &Jid, id: Option<&str>, via: &str) {
        self.emit_chat_event(MessageEventKind::Read, || {
            let mut fields = vec![
                ("account", self.account.jid.as_str().to_owned()),
                ("jid", peer.bare_str().to_owned()),
                ("via", via.to_owned()),
            ];
            if let Some(id) = id {
                fields.push(("id", id.to_owned()));
            }
            fields
        });
    }

    /// Reports a message that a room has broadcast without storing it. `cause` is the message as the room received it.
    pub fn emit_unstored_room_message(&self, cause: &Envelope, broadcast: &Envelope) {
        self.emit_room_message(cause, broadcast, None);
    }

    /// Reports a message that a room has broadcast. `entry` is its stored form, if it was stored.
    pub(crate) fn emit_room_message(&self, cause: &Envelope, broadcast: &Envelope, entry: Option<StoredEntry>) {
        if self.is_reported(MessageEventKind::Room, cause) {
            let nick = broadcast.from.as_ref().and_then(Jid::resource);
            self.emit_message(MessageEventKind::Room, cause, nick, entry);
        }
    }

    /// Reports a message to the account, unless it comes from the server or one of its services.
    pub(crate) fn emit_received_message(&self, message: &Envelope, entry: Option<StoredEntry>) {
        let is_server_or_service = |from: &Jid| match self.domain_kind(from.domain()) {
            Some(DomainKind::Host) => from.local().is_none(),
            Some(DomainKind::Service) => true,
            Some(DomainKind::Component | DomainKind::Remote) | None => false,
        };
        if self.is_reported(MessageEventKind::Direct, message)
            && !message.from.as_ref().is_some_and(is_server_or_service)
        {
            let no_nick = None;
            self.emit_message(MessageEventKind::Direct, message, no_nick, entry);
        }
    }

    /// Reports a message from the account, if it has no local recipient to report it.
    pub(crate) fn emit_sent_message(&self, message: &Envelope, entry: Option<StoredEntry>) {
        let is_external = |to: &Jid| !self.routes.is_local(to.domain());
        if self.is_reported(MessageEventKind::Direct, message) && message.to.as_ref().is_some_and(is_external) {
            let no_nick = None;
            self.emit_message(MessageEventKind::Direct, message, no_nick, entry);
        }
    }

    /// Whether the message causes an event of this kind, and a webhook wants such events.
    fn is_reported(&self, kind: MessageEventKind, message: &Envelope) -> bool {
        let Some(observer) = &self.settings.observer else { return false };
        observer.observes_messages(kind) && event_kind(message) == Some(kind)
    }

    /// Reports a message. `nick` is the sender's nickname in a room, and `entry` is the stored message, if any.
    fn emit_message(&self, kind: MessageEventKind, message: &Envelope, nick: Option<&str>, entry: Option<StoredEntry>) {
        let Some(observer) = &self.settings.observer else { return };
        let (Some(from), Some(to)) = (&message.from, &message.to) else { return };
        let owner = &self.account.jid;
        let archived_entry = entry.filter(|entry| entry.is_archived);
        let via = if is_submitted(self.routes, message) { "api" } else { "xmpp" };
        let header_fields = [
            ("id", message.id.as_deref().map(str::to_owned)),
            ("stanza_id", archived_entry.map(|entry| self.ports.archive_ids().format(owner, entry.id))),
            ("from", Some(from.bare_str().to_owned())),
            ("to", Some(to.bare_str().to_owned())),
            ("room", (kind == MessageEventKind::Room).then(|| owner.to_string())),
            ("nick", nick.map(str::to_owned)),
            ("via", Some(via.to_owned())),
        ];
        let fields = header_fields.into_iter().chain(content_fields(message));
        // A stored message's event derives its time and key from the message's id, so a new leader repeats them.
        let (time, id) = match entry {
            Some(entry) => (entry.id.arrival_time().min(self.now()), entry.id.to_string()),
            None => (self.now(), self.random_id()),
        };
        observer.observe_message(MessageEvent {
            kind,
            time,
            key: digest128(&[owner.as_str().as_bytes(), id.as_bytes()]),
            party: self.routes.sender_quota_key(from).to_owned(),
            data: fields.filter_map(|(name, value)| Some((name, value?))).collect(),
        });
    }
}

/// The event fields that describe a message's content. A field's value is `None` if the message lacks that content.
fn content_fields(message: &Envelope) -> [(&'static str, Option<String>); 6] {
    let parsed = message.to_element().ok();
    let element = parsed.as_ref();
    [
        ("body", element.and_then(|it| it.child(ns::CLIENT, "body")).map(Element::text)),
        ("payload", element.and_then(payload_of)),
        ("custom", element.and_then(|it| it.child(ns::JSON, "json")).map(Element::text)),
        ("file_url", element.and_then(file_url_of)),
        ("replaces", element.and_then(retraction::corrected_id).map(str::to_owned)),
        ("retracts", element.and_then(retraction::target).map(str::to_owned)),
    ]
}

/// The event for a message. There is none for errors, headlines, chat states, receipts and read markers.
fn event_kind(message: &Envelope) -> Option<MessageEventKind> {
    let has = |flag| message.flags.has(flag);
    // `Flags::OTHER` marks an element that has no flag of its own. Such an element does not count in a `normal`
    // message, because archive results and pubsub events are `normal` messages that have only such elements.
    let is_normal = message.kind == StanzaType::Message(MessageType::Normal);
    let is_notification_or_copy = has(Flags::CHAT_STATE) || has(Flags::SUBJECT) || has(Flags::SESSION_COPY);
    let has_extension = has(Flags::OTHER) && !is_normal && !is_notification_or_copy;
    let is_acknowledgement = has(Flags::RECEIPT) || has(Flags::MARKER);
    let is_custom_payload = (has(Flags::STORE) || has_extension) && !is_acknowledgement;
    let has_content = has(Flags::BODY) || has(Flags::VISIBLE_CONTENT) || is_custom_payload;
    if !has_content {
        return None;
    }
    match message.kind {
        StanzaType::Message(MessageType::Chat | MessageType::Normal) => Some(MessageEventKind::Direct),
        StanzaType::Message(MessageType::Groupchat) => Some(MessageEventKind::Room),
        _ => None,
    }
}
