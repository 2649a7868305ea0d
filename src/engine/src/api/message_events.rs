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
        if let Some(observer) = self.settings.observer.as_ref().filter(|it| it.observes_messages(kind)) {
            let key = digest128(&[self.random_id().as_bytes()]);
            let party = self.account.jid.to_string();
            observer.observe_message(MessageEvent { kind, time: self.now(), key, party, data: data() });
        }
    }

    /// Reports that the account has read a conversation, up to the message `id` or completely.
    pub fn emit_read(&self, peer: &Jid, id: Option<&str>, via: &str) {
        let fields = [("account", self.account.jid.as_str()), ("jid", peer.bare_str()), ("via", via)]
            .into_iter()
            .chain(id.map(|id| ("id", id)));
        self.emit_chat_event(MessageEventKind::Read, || fields.map(|(name, value)| (name, value.to_owned())).collect());
    }

    /// Reports a message that a room has broadcast without storing it. `cause` is the message as the room received it.
    pub fn emit_unstored_room_message(&self, cause: &Envelope, broadcast: &Envelope) {
        self.emit_room_message(cause, broadcast, None);
    }

    pub(crate) fn emit_room_message(&self, cause: &Envelope, broadcast: &Envelope, entry: Option<StoredEntry>) {
        if self.is_reported(MessageEventKind::Room, cause) {
            self.emit_message(MessageEventKind::Room, cause, broadcast.from.as_ref().and_then(Jid::resource), entry);
        }
    }

    /// Reports a message to the account, unless it comes from the server or one of its services.
    pub(crate) fn emit_received_message(&self, message: &Envelope, entry: Option<StoredEntry>) {
        let is_generated = |from: &Jid| match self.domain_kind(from.domain()) {
            Some(DomainKind::Host) => from.local().is_none(),
            kind => kind == Some(DomainKind::Service),
        };
        if self.is_reported(MessageEventKind::Direct, message) && !message.from.as_ref().is_some_and(is_generated) {
            self.emit_message(MessageEventKind::Direct, message, None, entry);
        }
    }

    /// Reports a message from the account, if it has no local recipient to report it.
    pub(crate) fn emit_sent_message(&self, message: &Envelope, entry: Option<StoredEntry>) {
        let is_peer = |to: &Jid| !self.routes.is_local(to.domain());
        if self.is_reported(MessageEventKind::Direct, message) && message.to.as_ref().is_some_and(is_peer) {
            self.emit_message(MessageEventKind::Direct, message, None, entry);
        }
    }

    fn is_reported(&self, kind: MessageEventKind, message: &Envelope) -> bool {
        self.settings
            .observer
            .as_ref()
            .is_some_and(|it| it.observes_messages(kind) && event_kind(message) == Some(kind))
    }

    fn emit_message(&self, kind: MessageEventKind, message: &Envelope, nick: Option<&str>, entry: Option<StoredEntry>) {
        let (Some(observer), Some(from), Some(to)) = (&self.settings.observer, &message.from, &message.to) else {
            return;
        };
        let owner = &self.account.jid;
        let element = message.to_element().ok();
        let fields = [
            ("id", message.id.as_deref().map(str::to_owned)),
            ("stanza_id", entry.filter(|it| it.is_archived).map(|it| self.ports.archive_ids().format(owner, it.id))),
            ("from", Some(from.bare_str().to_owned())),
            ("to", Some(to.bare_str().to_owned())),
            ("room", (kind == MessageEventKind::Room).then(|| owner.to_string())),
            ("nick", nick.map(str::to_owned)),
            ("via", Some(if is_submitted(self.routes, message) { "api" } else { "xmpp" }.to_owned())),
            ("body", element.as_ref().and_then(|it| it.child(ns::CLIENT, "body")).map(Element::text)),
            ("payload", element.as_ref().and_then(payload_of)),
            ("custom", element.as_ref().and_then(|it| it.child(ns::JSON, "json")).map(Element::text)),
            ("file_url", element.as_ref().and_then(file_url_of)),
            ("replaces", element.as_ref().and_then(retraction::corrected_id).map(str::to_owned)),
            ("retracts", element.as_ref().and_then(retraction::target).map(str::to_owned)),
        ];
        let (time, id) = match entry {
            Some(entry) => (entry.id.arrival_time().min(self.now()), entry.id.to_string()),
            None => (self.now(), self.random_id()),
        };
        observer.observe_message(MessageEvent {
            kind,
            time,
            key: digest128(&[owner.as_str().as_bytes(), id.as_bytes()]),
            party: self.routes.sender_quota_key(from).to_owned(),
            data: fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(),
        });
    }
}

/// The event for a message. There is none for errors, headlines, chat states, receipts and read markers.
fn event_kind(message: &Envelope) -> Option<MessageEventKind> {
    let has = |flag| message.flags.has(flag);
    // Other elements do not count in a `normal` message, because archive results and pubsub events are `normal`
    // messages that have only such elements.
    let has_extension = has(Flags::OTHER)
        && message.kind != StanzaType::Message(MessageType::Normal)
        && ![Flags::CHAT_STATE, Flags::SUBJECT, Flags::SESSION_COPY].into_iter().any(has);
    let is_custom_payload = (has(Flags::STORE) || has_extension) && !has(Flags::RECEIPT) && !has(Flags::MARKER);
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
