//! Converts XMPP room messages to Matrix events. Transaction ids are derived from the message, so retries are
//! idempotent.

use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use ruma_common::{EventId, OwnedMxcUri};
use ruma_events::reaction::ReactionEventContent;
use ruma_events::relation::{Annotation, Reply};
use ruma_events::room::message::{
    FileMessageEventContent, ImageMessageEventContent, MessageType, Relation, ReplacementMetadata,
    RoomMessageEventContent,
};
use serde_json::json;
use vesta_common::text::truncated;
use vesta_xmpp::sasl::Hash;

use super::api::{Api, ApiError, ignore_errcode, split_refusal};
use super::{LinkedRoom, Service, USER_PREFIX};
use crate::link::DropReason;
use crate::names::escape;
use crate::xmpp::{Event, GroupchatMessage, RoomEvent, XmppHandle};

/// The largest file that is copied to the homeserver. A larger one is sent as a link.
const FILE_BYTES_MAX: usize = 20 << 20;
/// The longest message text. A Matrix event has at most 64 KiB, and an edit contains its text twice.
const TEXT_BYTES_MAX: usize = 24_000;
/// How much of an occupant's nickname goes into its Matrix user id, and into its display name.
const USER_ID_NICK_BYTES_MAX: usize = 20;
const DISPLAY_NAME_BYTES_MAX: usize = 200;

/// A short hash, for transaction ids and user ids.
fn digest(parts: &[&str]) -> String {
    hex::encode(&Hash::Sha256.compute_digest(parts.join("\0").as_bytes())[..12])
}

/// Recognizes an image format by its first bytes.
fn image_media_type(bytes: &[u8]) -> Option<&'static str> {
    match bytes {
        [0x89, b'P', b'N', b'G', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'G', b'I', b'F', b'8', ..] => Some("image/gif"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
        _ => None,
    }
}

enum PostOutcome {
    Sent,
    /// The post is a reaction or retraction, and the bridge does not know the message that it refers to.
    UnknownTarget,
}

impl Service {
    /// Sends a room message to Matrix, and counts it as delivered or dropped in the bridge's status. After an error,
    /// nothing is counted, because the caller may retry.
    pub(super) async fn relay_to_matrix(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        event: &Event,
    ) -> Result<(), ApiError> {
        let Event::Room { nick, event: RoomEvent::Message(post), .. } = event else { return Ok(()) };
        let Some(origin) = xmpp.origin_of(event) else { return Ok(()) };
        // A message without a nickname is from the room itself, and is sent by the bridge's own user.
        let user =
            if nick.is_empty() { self.user_id("bridge") } else { self.ensure_matrix_user(xmpp, link, nick).await? };
        let outcome = self.send_post(xmpp, link, &user, post).await;
        match &outcome {
            Ok(PostOutcome::UnknownTarget) => {
                xmpp.drop_message(&origin, DropReason::NoTarget, "it refers to a message that the bridge does not know")
            }
            Ok(PostOutcome::Sent) if post.body.len() > TEXT_BYTES_MAX => {
                xmpp.status.count_delivered(&origin);
                xmpp.drop_message(
                    &origin,
                    DropReason::Truncated,
                    &format!("Matrix gets the first {TEXT_BYTES_MAX} bytes of a message"),
                );
            }
            Ok(PostOutcome::Sent) => xmpp.status.count_delivered(&origin),
            // The user may have been kicked, so the next attempt joins again.
            Err(ApiError::Refused(..)) => {
                self.state.lock().user_is_joined.insert((link.id.clone(), user), false);
            }
            Err(_) => {}
        }
        outcome.map(drop)
    }

    /// Sends a retraction, a change of reactions or a message as the Matrix user `user`.
    async fn send_post(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        user: &str,
        post: &GroupchatMessage,
    ) -> Result<PostOutcome, ApiError> {
        // Without a stanza id, two messages with the same text would get the same digest, so the id is random.
        let transaction = if post.stanza_id.is_empty() {
            crate::xmpp::new_id()
        } else {
            digest(&[&link.id, user, &post.stanza_id, &post.body])
        };
        let event_and_author = |stanza_id: &str| self.state.lock().event_by_xmpp_id.get(stanza_id).cloned();
        // A message that came from Matrix has its event id as its own `id`.
        let event_id =
            |stanza_id: &str| xmpp.own_id_of(stanza_id).or_else(|| event_and_author(stanza_id).map(|(event, _)| event));
        match (&post.retracted_id, &post.reactions) {
            // A moderator's retraction comes from the room itself, so redact the Matrix event as its original author.
            (Some(target), _) if user == self.user_id("bridge") => {
                let Some((event, author)) = event_and_author(target) else { return Ok(PostOutcome::UnknownTarget) };
                self.redact(link, &author, &event, &transaction).await?;
            }
            (Some(target), _) => {
                let Some(event) = event_id(target) else { return Ok(PostOutcome::UnknownTarget) };
                self.redact(link, user, &event, &transaction).await?;
            }
            (_, Some((target, wanted))) => {
                let Some(event) = event_id(target) else { return Ok(PostOutcome::UnknownTarget) };
                self.sync_reactions(link, user, &event, wanted, &transaction).await?;
            }
            _ => {
                let reply_to = post.reply_to.as_deref().and_then(event_id);
                self.send_groupchat_message(link, user, post, reply_to, &transaction).await?;
            }
        }
        Ok(PostOutcome::Sent)
    }

    /// Returns an occupant's Matrix user id, after registering the user and joining it to the room if necessary.
    async fn ensure_matrix_user(&self, xmpp: &XmppHandle, link: &LinkedRoom, nick: &str) -> Result<String, ApiError> {
        // The digest keeps the user ids distinct where nicknames differ only in case, in their ends, or in their room.
        let readable_part = escape(&truncated(nick, USER_ID_NICK_BYTES_MAX).to_lowercase());
        let name = format!("{readable_part}_{}", &digest(&[link.room.as_str(), nick])[..12]);
        let user = self.user_id(&name);
        let api = &self.api;
        let nick = truncated(nick, DISPLAY_NAME_BYTES_MAX);
        if self.state.lock().user_is_joined.get(&(link.id.clone(), user.clone())) == Some(&true) {
            return Ok(user);
        }
        let registration = json!({ "type": "m.login.application_service", "username": format!("{USER_PREFIX}{name}"), "inhibit_login": true });
        ignore_errcode("M_USER_IN_USE", api.call(Method::POST, &["register"], None, &registration).await)?;
        let profile = split_refusal(
            api.call(Method::PUT, &["profile", &user, "displayname"], Some(&user), &json!({ "displayname": nick }))
                .await,
        )?;
        self.join_user(link, &user).await?;
        // A homeserver that locks profiles may still allow a name for one room. Otherwise, the user id shows the
        // nickname.
        if profile.is_err() {
            self.set_name_in_room(xmpp, link, &user, nick).await;
        }
        self.state.lock().user_is_joined.insert((link.id.clone(), user.clone()), true);
        Ok(user)
    }

    /// Sets a user's display name for one room. A failure is only recorded in the link's status.
    async fn set_name_in_room(&self, xmpp: &XmppHandle, link: &LinkedRoom, user: &str, nick: &str) {
        let member = json!({ "membership": "join", "displayname": nick });
        let path = ["rooms", link.id.as_str(), "state", "m.room.member", user];
        if let Err(error) = self.api.call(Method::PUT, &path, Some(user), &member).await {
            xmpp.status.record_error(Some(link.link), &format!("cannot set a display name: {}", String::from(error)));
        }
    }

    /// Joins a user to the room, after an invitation if the room requires one.
    async fn join_user(&self, link: &LinkedRoom, user: &str) -> Result<(), ApiError> {
        let path = ["join", link.id.as_str()];
        let body = json!({});
        let first_attempt = split_refusal(self.api.call(Method::POST, &path, Some(user), &body).await)?;
        if first_attempt.is_ok() {
            return Ok(());
        }
        match self.api.call(Method::POST, &["rooms", &link.id, "invite"], None, &json!({ "user_id": user })).await {
            Err(ApiError::Refused(code, text)) => {
                Err(ApiError::Refused(code, format!("{} cannot invite the sender: {text}", self.user_id("bridge"))))
            }
            Err(error) => Err(error),
            Ok(_) => self.api.call(Method::POST, &path, Some(user), &body).await.map(drop),
        }
    }

    /// Sends a text, a file or an edit, and remembers its event for later edits, reactions and retractions. `reply_to`
    /// is the Matrix event that it answers.
    async fn send_groupchat_message(
        &self,
        link: &LinkedRoom,
        user: &str,
        post: &GroupchatMessage,
        reply_to: Option<String>,
        transaction: &str,
    ) -> Result<(), ApiError> {
        let full_text = if reply_to.is_some() { &post.body_without_quote } else { &post.body };
        let text = if full_text.len() > TEXT_BYTES_MAX {
            format!("{} […]", truncated(full_text, TEXT_BYTES_MAX))
        } else {
            full_text.clone()
        };
        let mut content = RoomMessageEventContent::new(self.file_or_text(user, post, &text).await);
        // An edit names the `id` that the sender chose, which is unique only for that sender.
        let sender_scoped_key = |id: &str| format!("{user} {id}");
        let replaced = post.replaced_id.as_ref().and_then(|id| {
            let state = self.state.lock();
            let (event, _author) = state.event_by_xmpp_id.get(&sender_scoped_key(id))?;
            EventId::parse(event).ok()
        });
        content.relates_to =
            reply_to.and_then(|it| EventId::parse(it).ok()).map(|it| Relation::Reply(Reply::with_event_id(it)));
        if let Some(original) = replaced.clone() {
            content = content.make_replacement(ReplacementMetadata::new(original, None));
        }
        let sent = self.api.send_event(&link.id, Some(user), transaction, &content).await?;
        // Later edits and reactions must refer to the original event, so an edit maps to that one.
        let event = replaced.map_or(sent.clone(), |it| it.to_string());
        let mut state = self.state.lock();
        for key in [sender_scoped_key(&post.id), post.stanza_id.clone()] {
            state.event_by_xmpp_id.insert(key, (event.clone(), user.into()));
        }
        state.stanza_id_by_event_id.insert(sent, post.stanza_id.clone());
        Ok(())
    }

    /// Converts a message's text. A text that consists only of a file's URL becomes that file, if it can be copied.
    async fn file_or_text(&self, user: &str, post: &GroupchatMessage, text: &str) -> MessageType {
        if let Some(url) = post.file_url.as_ref().filter(|url| **url == text.trim()) {
            match self.copy_file_to_homeserver(user, url).await {
                Ok(file) => return file,
                Err(reason) => tracing::info!(reason, "cannot copy a file to Matrix; sending its link instead"),
            }
        }
        match text.strip_prefix("/me ") {
            Some(action) => MessageType::emote_plain(action),
            None => MessageType::text_plain(text),
        }
    }

    /// Copies a file to the homeserver. The URL comes from a user, so private addresses are refused (threat T47).
    async fn copy_file_to_homeserver(&self, user: &str, url: &str) -> Result<MessageType, String> {
        let (status, bytes) =
            vesta_common::http::send(self.file_client.request(Method::GET, url)?, FILE_BYTES_MAX).await?;
        if !status.is_success() {
            return Err(format!("HTTP {status}"));
        }
        let name = url.split(['?', '#']).next().and_then(|it| it.rsplit('/').next()).unwrap_or_default();
        let name = percent_encoding::percent_decode_str(name).decode_utf8_lossy().into_owned();
        let image = image_media_type(&bytes);
        let upload = self
            .api
            .request(Method::POST, &["media", "v3", "upload"], &[("user_id", user)])?
            .header(CONTENT_TYPE, image.unwrap_or("application/octet-stream"));
        let uri = OwnedMxcUri::from(Api::send(upload.body(bytes)).await?["content_uri"].as_str().unwrap_or_default());
        Ok(match image {
            Some(_) => MessageType::Image(ImageMessageEventContent::plain(name, uri)),
            None => MessageType::File(FileMessageEventContent::plain(name, uri)),
        })
    }

    async fn redact(&self, link: &LinkedRoom, user: &str, event: &str, transaction: &str) -> Result<(), ApiError> {
        self.api
            .call(Method::PUT, &["rooms", &link.id, "redact", event, transaction], Some(user), &json!({}))
            .await
            .map(drop)
    }

    /// Sends the added reactions and redacts the removed ones. XMPP sends the whole set, while Matrix has one event per
    /// reaction.
    async fn sync_reactions(
        &self,
        link: &LinkedRoom,
        user: &str,
        target: &str,
        wanted: &[String],
        transaction: &str,
    ) -> Result<(), ApiError> {
        let key = (target.to_owned(), user.to_owned());
        let Ok(target) = EventId::parse(target) else { return Ok(()) };
        let before = self.state.lock().reactions.get(&key).cloned().unwrap_or_default();
        let (mut kept, removed): (Vec<_>, Vec<_>) =
            before.into_iter().partition(|(reaction, _)| wanted.contains(reaction));
        for (_, event) in removed {
            self.redact(link, user, &event, &digest(&[transaction, &event])).await?;
        }
        for reaction in wanted {
            if kept.iter().all(|(other, _)| other != reaction) {
                let content = ReactionEventContent::new(Annotation::new(target.clone(), reaction.clone()));
                let event =
                    self.api.send_event(&link.id, Some(user), &digest(&[transaction, reaction]), &content).await?;
                kept.push((reaction.clone(), event));
            }
        }
        self.state.lock().reactions.insert(key, kept);
        Ok(())
    }
}
