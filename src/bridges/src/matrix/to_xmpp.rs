//! Converts Matrix events to XMPP room messages. The Matrix event id becomes the message's `id`.

use ruma_common::{OwnedEventId, OwnedUserId};
use ruma_events::reaction::ReactionEventContent;
use ruma_events::room::MediaSource;
use ruma_events::room::message::sanitize::remove_plain_reply_fallback;
use ruma_events::room::message::{
    FormattedBody, MessageFormat, MessageType as Content, Relation, RoomMessageEventContent,
};
use serde::Deserialize;
use serde_json::Value;
use vesta_common::text::{strip_invalid_xml_chars, truncated};
use vesta_xmpp::{Element, Envelope, IqType, MessageType, ns};

use super::from_html::from_html;
use super::listener::FileEvent;
use super::relations::{Reactions, Record};
use super::{ENCRYPTED_NOTICE, LinkedRoom, Service};
use crate::link::{DropReason, Origin};
use crate::xmpp::{Action, OOB_NAMESPACE, REPLY_NAMESPACE, RemoteUser, XmppHandle, new_id, new_message};

/// The longest display name that is kept.
const NAME_BYTES_MAX: usize = 100;
/// The most reactions of one user to one message.
const REACTIONS_PER_USER_MAX: usize = 20;
const REACTION_BYTES_MAX: usize = 64;

/// The fields common to all Matrix events. The type of `content` depends on `kind`.
#[derive(Deserialize)]
pub(super) struct Event {
    #[serde(rename = "type")]
    pub(super) kind: String,
    event_id: OwnedEventId,
    pub(super) room_id: String,
    pub(super) sender: OwnedUserId,
    pub(super) state_key: Option<String>,
    redacts: Option<String>,
    #[serde(default)]
    pub(super) content: Value,
}

impl Event {
    /// Whether people see the event as a message, unlike a state change or call signalling.
    pub(super) fn is_message(&self) -> bool {
        let kinds = ["m.room.message", "m.sticker", "m.reaction", "m.room.redaction", "m.room.encrypted"];
        self.state_key.is_none() && (kinds.contains(&self.kind.as_str()) || self.kind.ends_with(".poll.start"))
    }
}

fn with_children(mut message: Envelope, children: impl IntoIterator<Item = Element>) -> Envelope {
    for child in children {
        message.append(&child);
    }
    message
}

fn store_hint() -> Element {
    Element::new(ns::HINTS, "store")
}

/// A text with XMPP's styles in place of its HTML. `None` if it has no HTML.
fn styled_text(formatted: Option<&FormattedBody>) -> Option<String> {
    let html = formatted.filter(|it| it.format == MessageFormat::Html)?;
    Some(from_html(&html.body)).filter(|text| !text.is_empty())
}

/// What an event becomes in the room.
enum Conversion {
    /// A message from this occupant.
    Message(RemoteUser, Box<Envelope>),
    /// The bridge's request to remove the message with this stanza id (XEP-0425).
    Moderation(String),
}

impl Service {
    /// Relays one event of a linked room. It skips the messages of the bridge's own users, and retransmitted ones.
    pub(super) async fn relay_to_xmpp(&self, xmpp: &XmppHandle, link: &LinkedRoom, event: Event) {
        let id = strip_invalid_xml_chars(event.event_id.as_str());
        if event.kind == "m.room.member" && event.room_id == link.id {
            return self.on_membership(xmpp, link, &event).await;
        }
        if !event.is_message() || self.is_own_user(event.sender.as_str()) {
            return;
        }
        let is_relayed_already = self.relations[link.link].lock().author_by_event.get(&id).is_some();
        // An ignored user may be a moderator's bot.
        let is_ignored = self.is_ignored(event.sender.as_str()) && event.kind != "m.room.redaction";
        if is_relayed_already || is_ignored {
            return;
        }
        // `wants_notice` says whether the bridge tells the sender if it drops the event. Matrix forbids automatic
        // replies to an `m.notice`, and an event with empty content has been redacted.
        let is_relation = matches!(event.kind.as_str(), "m.reaction" | "m.room.redaction");
        let wants_notice = !is_relation
            && event.content["msgtype"] != "m.notice"
            && event.content.as_object().is_some_and(|it| !it.is_empty());
        // A reaction or redaction is incidental: its outcome does not show whether the link works.
        let origin =
            Origin::remote(Some(link.link), wants_notice.then_some(event.sender.as_str())).incidental(is_relation);
        let sender = self.remote_user(link, &event.sender).await;
        let action = match self.convert(xmpp, link, &sender, &id, event).await {
            Ok(Conversion::Message(author, message)) => Some(Action::room_message(
                &link.room,
                Some(author),
                Envelope { id: Some(id.as_str().into()), ..*message },
            )),
            Ok(Conversion::Moderation(stanza_id)) => {
                let retract = Element::new(ns::RETRACTION, "retract");
                let moderate = Element::new(ns::MODERATION, "moderate").with("id", stanza_id).with_child(retract);
                let request = Envelope::iq(IqType::Set, &new_id(), Some(&moderate));
                Some(Action::send(request.with_from(xmpp.own_jid.clone()).with_to(link.room.clone())))
            }
            Err((reason, cause)) => {
                xmpp.drop_message(&origin, reason, cause);
                None
            }
        };
        let mut ticket = None;
        if let Some(action) = action {
            ticket = Some(xmpp.enqueue(link.link, action.with_origin(origin)).await);
        }
        self.relations[link.link].lock().add(Record::FromMatrix { event: id, author: sender, stanza_id: None }, ticket);
    }

    async fn convert(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        sender: &RemoteUser,
        id: &str,
        mut event: Event,
    ) -> Result<Conversion, (DropReason, &'static str)> {
        if !link.is_member {
            return Err((DropReason::LinkDown, "the bridge was removed from the Matrix room"));
        }
        if link.is_encrypted {
            return Err((DropReason::LinkDown, ENCRYPTED_NOTICE));
        }
        let unknown_target = (DropReason::NoTarget, "a Matrix event refers to a message that the bridge does not know");
        // A sticker has the content of an image message, without the `msgtype`.
        if let Some(sticker) = event.content.as_object_mut()
            && event.kind == "m.sticker"
        {
            sticker.insert("msgtype".into(), "m.image".into());
        }
        let message = match event.kind.as_str() {
            "m.room.message" | "m.sticker" => self
                .convert_message(xmpp, link, sender, FileEvent { room: event.room_id, event: id.into() }, event.content)
                .await
                .ok_or((DropReason::Malformed, "the bridge cannot read this Matrix message")),
            "m.reaction" => self.convert_reaction(xmpp, link, sender, id, event.content).await.ok_or(unknown_target),
            "m.room.redaction" => {
                let target = event.redacts.as_deref().or(event.content["redacts"].as_str()).unwrap_or_default();
                let conversion = self.convert_redaction(xmpp, link, sender, &event.room_id, target).await;
                return match conversion.ok_or(unknown_target)? {
                    Conversion::Moderation(_) if !xmpp.is_moderator(&link.room) => Err((
                        DropReason::Refused,
                        "a Matrix moderator has removed a message, but the bridge is no moderator of the room",
                    )),
                    conversion => Ok(conversion),
                };
            }
            _ => Err((DropReason::Unsupported, "the bridge carries no polls or encrypted messages")),
        };
        Ok(Conversion::Message(sender.clone(), message?.into()))
    }

    /// Handles a membership event. A Matrix user who leaves or is renamed leaves the XMPP room, and rejoins with their
    /// next message.
    async fn on_membership(&self, xmpp: &XmppHandle, link: &LinkedRoom, event: &Event) {
        let Some(user) = &event.state_key else { return };
        let is_joined = event.content["membership"] == "join";
        let key = (link.id.clone(), user.clone());
        if self.is_own_user(user) {
            self.state.lock().user_is_joined.insert(key, is_joined);
        } else {
            let name = truncated(event.content["displayname"].as_str().unwrap_or_default(), NAME_BYTES_MAX);
            let is_renamed = self.state.lock().display_names.get(&key).is_some_and(|it| it != name);
            self.state.lock().display_names.insert(key, name.into());
            if is_renamed || !is_joined {
                xmpp.enqueue(link.link, Action::leave(&link.room, user.trim_start_matches('@'))).await;
            }
        }
    }

    /// The id and name of the occupant for a Matrix user. A display name that is not cached is requested first.
    async fn remote_user(&self, link: &LinkedRoom, user: &OwnedUserId) -> RemoteUser {
        let key = (link.id.clone(), user.to_string());
        if self.state.lock().display_names.get(&key).is_none()
            && let Ok(member) = self.api.get(&["rooms", &link.id, "state", "m.room.member", user.as_str()]).await
        {
            let name = truncated(member["displayname"].as_str().unwrap_or_default(), NAME_BYTES_MAX);
            self.state.lock().display_names.insert(key.clone(), name.into());
        }
        let name = self.state.lock().display_names.get(&key).cloned().filter(|it| !it.trim().is_empty());
        let id = user.as_str().trim_start_matches('@');
        RemoteUser::new(id, name.as_deref().unwrap_or(user.localpart()), &self.config.nick_suffix)
    }

    /// Returns the stanza id that the XMPP room assigned to the message for this Matrix event.
    async fn stanza_id(&self, xmpp: &XmppHandle, link: &LinkedRoom, event: &str) -> Option<String> {
        if let Some(stanza_id) = self.relations[link.link].lock().stanza_id_by_event.get(event) {
            return Some(stanza_id.clone());
        }
        // The message may still be queued, so wait until the XMPP server has confirmed all queued stanzas.
        xmpp.flush().await;
        xmpp.stanza_id_of(event)
    }

    /// Converts a message, reply or edit. `None` if it is malformed, edits another user's message, or has an encrypted
    /// file.
    async fn convert_message(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        sender: &RemoteUser,
        origin: FileEvent,
        content: Value,
    ) -> Option<Envelope> {
        let RoomMessageEventContent { mut msgtype, relates_to, .. } = serde_json::from_value(content).ok()?;
        let mut relation = None;
        let mut reply_to = None;
        match relates_to {
            Some(Relation::Replacement(edit)) => {
                let is_other_author = self.relations[link.link]
                    .lock()
                    .author_by_event
                    .get(edit.event_id.as_str())
                    .is_some_and(|author| author.id != sender.id);
                if is_other_author {
                    return None;
                }
                msgtype = edit.new_content.msgtype;
                relation = Some(
                    Element::new(ns::CORRECTION, "replace").with("id", strip_invalid_xml_chars(edit.event_id.as_str())),
                );
            }
            Some(Relation::Reply(reply)) => reply_to = Some(reply.in_reply_to.event_id),
            Some(Relation::Thread(thread)) => reply_to = thread.in_reply_to.map(|it| it.event_id),
            _ => {}
        }
        if let Some(event) = reply_to {
            relation = self
                .stanza_id(xmpp, link, event.as_str())
                .await
                .map(|id| Element::new(REPLY_NAMESPACE, "reply").with("id", id));
        }
        let has_relation = relation.is_some();
        let (text, attachment) = self.text_and_attachment(&msgtype, has_relation, &origin)?;
        Some(with_children(new_message(MessageType::Groupchat, &text), relation.into_iter().chain(attachment)))
    }

    /// The body of the XMPP message, and the element that links to its file if it has one. A reply or an edit loses the
    /// quote that Matrix clients put before its text. `None` if the file cannot be linked.
    fn text_and_attachment(
        &self,
        content: &Content,
        has_relation: bool,
        origin: &FileEvent,
    ) -> Option<(String, Option<Element>)> {
        let (source, name, caption) = match content {
            Content::Image(it) => (&it.source, it.filename(), it.caption()),
            Content::File(it) => (&it.source, it.filename(), it.caption()),
            Content::Audio(it) => (&it.source, it.filename(), it.caption()),
            Content::Video(it) => (&it.source, it.filename(), it.caption()),
            Content::Emote(it) => {
                let action = styled_text(it.formatted.as_ref()).unwrap_or_else(|| it.body.clone());
                return Some((format!("/me {action}"), None));
            }
            Content::Text(it) if let Some(text) = styled_text(it.formatted.as_ref()) => return Some((text, None)),
            Content::Notice(it) if let Some(text) = styled_text(it.formatted.as_ref()) => return Some((text, None)),
            other if has_relation => return Some((remove_plain_reply_fallback(other.body()).to_owned(), None)),
            other => return Some((other.body().to_owned(), None)),
        };
        // Any other source is an encrypted file.
        let MediaSource::Plain(uri) = source else { return None };
        let (server, id) = uri.parts().ok()?;
        let url = self.media_url(server.as_str(), id, name, origin)?;
        let attachment =
            Element::new(OOB_NAMESPACE, "x").with_child(Element::new(OOB_NAMESPACE, "url").with_text(&url));
        let text = match caption {
            Some(caption) => format!("{caption}\n{url}"),
            None => url,
        };
        Some((text, Some(attachment)))
    }

    /// Adds a reaction to its sender's set. `None` if it is malformed, or its message is unknown.
    async fn convert_reaction(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        sender: &RemoteUser,
        id: &str,
        content: Value,
    ) -> Option<Envelope> {
        let annotation = serde_json::from_value::<ReactionEventContent>(content).ok()?.relates_to;
        let added = (strip_invalid_xml_chars(truncated(&annotation.key, REACTION_BYTES_MAX)), id.to_owned());
        self.change_reactions(xmpp, link, sender, annotation.event_id.as_str(), |all| {
            if all.len() < REACTIONS_PER_USER_MAX && !all.contains(&added) {
                all.push(added);
            }
        })
        .await
    }

    /// Applies `change` to a sender's reactions to a message. Returns a stanza with the whole set, as XEP-0444
    /// requires.
    async fn change_reactions(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        sender: &RemoteUser,
        target: &str,
        change: impl FnOnce(&mut Reactions),
    ) -> Option<Envelope> {
        let stanza_id = self.stanza_id(xmpp, link, target).await?;
        let key = (target.to_owned(), sender.id.clone());
        let mut relations = self.relations[link.link].lock();
        let mut all = relations.reactions.get(&key).cloned().unwrap_or_default();
        change(&mut all);
        let reactions = all.iter().map(|(reaction, _)| Element::new(ns::REACTIONS, "reaction").with_text(reaction));
        let reactions = Element::new(ns::REACTIONS, "reactions").with("id", stanza_id).with_children(reactions);
        relations.add(Record::Reactions { target_event: key.0, user: key.1, reactions: all }, None);
        Some(with_children(new_message(MessageType::Groupchat, ""), [reactions, store_hint()]))
    }

    /// Converts a redaction by an author or a moderator. `None` if its target is unknown, or the redaction has had no
    /// effect.
    async fn convert_redaction(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        redactor: &RemoteUser,
        room: &str,
        target: &str,
    ) -> Option<Conversion> {
        let author = self.relations[link.link].lock().author_by_event.get(target).cloned();
        let is_by_author = author.as_ref().is_some_and(|it| it.id == redactor.id);
        // A room accepts any redaction from another homeserver, and applies it only if its sender has the right.
        if !is_by_author && self.is_redacted(room, target).await == Some(false) {
            return None;
        }
        let reacted_to = self.relations[link.link].lock().reaction_targets.get(target).cloned();
        if let Some(reacted_to) = reacted_to {
            let author = author?;
            let remove = |all: &mut Reactions| all.retain(|(_, event)| event != target);
            let message = self.change_reactions(xmpp, link, &author, &reacted_to, remove).await?;
            return Some(Conversion::Message(author, message.into()));
        }
        let stanza_id = self.stanza_id(xmpp, link, target).await?;
        if let Err(error) = self.redact_own_edits(link, room, target).await {
            let error = format!("cannot remove the edits of a removed message: {}", String::from(error));
            xmpp.status.record_error(Some(link.link), &error);
        }
        // Without a moderator's rights, a message from Matrix can still be retracted in its author's name.
        let author = match author {
            Some(author) if is_by_author || !xmpp.is_moderator(&link.room) => author,
            _ => return Some(Conversion::Moderation(stanza_id)),
        };
        let retract = Element::new(ns::RETRACTION, "retract").with("id", stanza_id);
        let fallback = Element::new("urn:xmpp:fallback:0", "fallback").with("for", ns::RETRACTION);
        let message = new_message(MessageType::Groupchat, "/me has retracted a message.");
        Some(Conversion::Message(author, with_children(message, [retract, fallback, store_hint()]).into()))
    }

    /// `None` if the homeserver does not tell.
    pub(super) async fn is_redacted(&self, room: &str, event: &str) -> Option<bool> {
        let fetched = self.api.get(&["rooms", room, "event", event]).await.ok()?;
        Some(fetched["unsigned"].get("redacted_because").is_some())
    }
}
