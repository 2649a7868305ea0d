//! Converts Matrix events to XMPP room messages. The Matrix event id becomes the message's `id`.

use ruma_common::{OwnedEventId, OwnedUserId};
use ruma_events::reaction::ReactionEventContent;
use ruma_events::room::MediaSource;
use ruma_events::room::message::sanitize::remove_plain_reply_fallback;
use ruma_events::room::message::{MessageType as Content, Relation, RoomMessageEventContent};
use serde::Deserialize;
use serde_json::Value;
use vesta_common::text::{strip_invalid_xml_chars, truncated};
use vesta_xmpp::{Element, Envelope, MessageType, ns};

use super::{LinkedRoom, Service};
use crate::xmpp::{Action, OOB_NAMESPACE, REPLY_NAMESPACE, RemoteUser, XmppHandle, new_message};

/// The fields common to all Matrix events. The type of `content` depends on `kind`.
#[derive(Deserialize)]
pub(super) struct Event {
    #[serde(rename = "type")]
    kind: String,
    event_id: OwnedEventId,
    room_id: String,
    sender: OwnedUserId,
    state_key: Option<String>,
    redacts: Option<String>,
    #[serde(default)]
    content: Value,
}

fn with_children(mut message: Envelope, children: impl IntoIterator<Item = Element>) -> Envelope {
    children.into_iter().for_each(|child| message.append(&child));
    message
}

fn store_hint() -> Element {
    Element::new(ns::HINTS, "store")
}

impl Service {
    pub(super) async fn relay_to_xmpp(&self, xmpp: &XmppHandle, event: Event) {
        let Some(link) = self.find_link(|it| it.id == event.room_id) else { return };
        let id = strip_invalid_xml_chars(event.event_id.as_str());
        if event.kind == "m.room.member" {
            return self.on_membership(xmpp, &link, &event).await;
        }
        if self.is_own_user(event.sender.as_str()) || self.state.lock().author_by_event_id.get(&id).is_some() {
            return;
        }
        let sender = self.remote_user(&link, &event.sender).await;
        let converted = match event.kind.as_str() {
            "m.room.encryption" if event.state_key.is_some() => {
                return self.disable_encrypted_link(xmpp, &link.id).await;
            }
            "m.room.message" => self.convert_message(xmpp, &sender, event.content).await.map(|it| (sender.clone(), it)),
            "m.reaction" => {
                self.convert_reaction(xmpp, &sender, &id, event.content).await.map(|it| (sender.clone(), it))
            }
            "m.room.redaction" => {
                self.convert_redaction(
                    xmpp,
                    event.redacts.as_deref().or(event.content["redacts"].as_str()).unwrap_or_default(),
                )
                .await
            }
            _ => return,
        };
        match converted {
            Some((remote_user, message)) => {
                _ = xmpp
                    .enqueue(Action::room_message(
                        &link.room,
                        Some(remote_user),
                        Envelope { id: Some(id.as_str().into()), ..message },
                    ))
                    .await
            }
            None => xmpp.status.record_dropped_message(
                "a Matrix event is malformed, or refers to a message that the bridge does not know",
            ),
        }
        self.state.lock().author_by_event_id.insert(id, sender);
    }

    /// Handles a membership event. A Matrix user who leaves or is renamed leaves the XMPP room, and rejoins with their next message.
    async fn on_membership(&self, xmpp: &XmppHandle, link: &LinkedRoom, event: &Event) {
        let (Some(user), is_joined) = (&event.state_key, event.content["membership"] == "join") else { return };
        let key = (link.id.clone(), user.clone());
        if *user == self.user_id("bridge")
            && (event.content["membership"] == "leave" || event.content["membership"] == "ban")
        {
            self.state.lock().links.retain(|_, it| it.id != link.id);
        } else if self.is_own_user(user) {
            self.state.lock().user_is_joined.insert(key, is_joined);
        } else {
            let name = truncated(event.content["displayname"].as_str().unwrap_or_default(), 100);
            let is_renamed = self.state.lock().display_names.get(&key).is_some_and(|it| it != name);
            self.state.lock().display_names.insert(key, name.into());
            if is_renamed || !is_joined {
                xmpp.enqueue(Action::leave(&link.room, user.trim_start_matches('@'))).await;
            }
        }
    }

    async fn remote_user(&self, link: &LinkedRoom, user: &OwnedUserId) -> RemoteUser {
        let key = (link.id.clone(), user.to_string());
        if self.state.lock().display_names.get(&key).is_none()
            && let Ok(member) = self.api.get(&["rooms", &link.id, "state", "m.room.member", user.as_str()]).await
        {
            self.state
                .lock()
                .display_names
                .insert(key.clone(), truncated(member["displayname"].as_str().unwrap_or_default(), 100).into());
        }
        let name = self.state.lock().display_names.get(&key).cloned().filter(|it| !it.trim().is_empty());
        RemoteUser {
            id: user.as_str().trim_start_matches('@').into(),
            name: name.unwrap_or_else(|| user.localpart().into()),
        }
    }

    /// Returns the stanza id that the XMPP room assigned to the message for this Matrix event.
    async fn stanza_id(&self, xmpp: &XmppHandle, event: &str) -> Option<String> {
        // The message may still be queued, so wait until the XMPP server has confirmed all queued stanzas.
        xmpp.flush().await;
        xmpp.stanza_id_of(event).or_else(|| self.state.lock().stanza_id_by_event_id.get(event).cloned())
    }

    async fn convert_message(&self, xmpp: &XmppHandle, sender: &RemoteUser, content: Value) -> Option<Envelope> {
        let RoomMessageEventContent { mut msgtype, relates_to, .. } = serde_json::from_value(content).ok()?;
        let (mut relation, mut reply_to) = (None, None);
        match relates_to {
            Some(Relation::Replacement(edit)) => {
                let is_other_author = self
                    .state
                    .lock()
                    .author_by_event_id
                    .get(edit.event_id.as_str())
                    .is_some_and(|author| author.id != sender.id);
                msgtype = Some(edit.new_content.msgtype).filter(|_| !is_other_author)?;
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
                .stanza_id(xmpp, event.as_str())
                .await
                .map(|id| Element::new(REPLY_NAMESPACE, "reply").with("id", id));
        }
        let file = match &msgtype {
            Content::Image(it) => Some((&it.source, it.filename(), it.caption())),
            Content::File(it) => Some((&it.source, it.filename(), it.caption())),
            Content::Audio(it) => Some((&it.source, it.filename(), it.caption())),
            Content::Video(it) => Some((&it.source, it.filename(), it.caption())),
            _ => None,
        };
        let (text, attachment) = match (file, &msgtype) {
            (Some((MediaSource::Plain(uri), name, caption)), _) => {
                let (server, id) = uri.parts().ok()?;
                let url = self.media_url(server.as_str(), id, name)?;
                let attachment =
                    Element::new(OOB_NAMESPACE, "x").with_child(Element::new(OOB_NAMESPACE, "url").with_text(&url));
                (caption.map_or(url.clone(), |caption| format!("{caption}\n{url}")), Some(attachment))
            }
            (Some(_), _) => return None,
            (None, Content::Emote(it)) => (format!("/me {}", it.body), None),
            (None, other) if relation.is_some() => (remove_plain_reply_fallback(other.body()).to_owned(), None),
            (None, other) => (other.body().to_owned(), None),
        };
        Some(with_children(new_message(MessageType::Groupchat, &text), relation.into_iter().chain(attachment)))
    }

    async fn convert_reaction(
        &self,
        xmpp: &XmppHandle,
        sender: &RemoteUser,
        id: &str,
        content: Value,
    ) -> Option<Envelope> {
        let annotation = serde_json::from_value::<ReactionEventContent>(content).ok()?.relates_to;
        self.state.lock().reaction_targets.insert(id.into(), annotation.event_id.to_string());
        let added = (strip_invalid_xml_chars(truncated(&annotation.key, 64)), id.to_owned());
        self.change_reactions(xmpp, sender, annotation.event_id.as_str(), |all| {
            all.extend((all.len() < 20).then_some(added))
        })
        .await
    }

    /// Applies `change` to a sender's reactions to a message. Returns a stanza with the whole set, as XEP-0444 requires.
    async fn change_reactions(
        &self,
        xmpp: &XmppHandle,
        sender: &RemoteUser,
        target: &str,
        change: impl FnOnce(&mut Vec<(String, String)>),
    ) -> Option<Envelope> {
        let (stanza_id, key) = (self.stanza_id(xmpp, target).await?, (target.to_owned(), sender.id.clone()));
        let mut state = self.state.lock();
        let mut all = state.reactions.get(&key).cloned().unwrap_or_default();
        change(&mut all);
        let reactions = all.iter().map(|(reaction, _)| Element::new(ns::REACTIONS, "reaction").with_text(reaction));
        let reactions = Element::new(ns::REACTIONS, "reactions").with("id", stanza_id).with_children(reactions);
        state.reactions.insert(key, all);
        Some(with_children(new_message(MessageType::Groupchat, ""), [reactions, store_hint()]))
    }

    /// Converts a redaction. The homeserver has already authorized it, so it is sent as a retraction from the author's occupant.
    async fn convert_redaction(&self, xmpp: &XmppHandle, target: &str) -> Option<(RemoteUser, Envelope)> {
        let author = self.state.lock().author_by_event_id.get(target).cloned()?;
        let reacted_to = self.state.lock().reaction_targets.get(target).cloned();
        let message = match reacted_to {
            Some(reacted_to) => {
                self.change_reactions(xmpp, &author, &reacted_to, |all| all.retain(|(_, event)| event != target))
                    .await?
            }
            None => {
                let retract = Element::new(ns::RETRACTION, "retract").with("id", self.stanza_id(xmpp, target).await?);
                let fallback = Element::new("urn:xmpp:fallback:0", "fallback").with("for", ns::RETRACTION);
                with_children(
                    new_message(MessageType::Groupchat, "/me has retracted a message."),
                    [retract, fallback, store_hint()],
                )
            }
        };
        Some((author, message))
    }
}
