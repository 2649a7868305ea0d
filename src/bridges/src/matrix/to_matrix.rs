//! Converts XMPP room messages to Matrix events. Transaction ids are derived from the message, so retries are idempotent.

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

use super::api::{Api, ApiError, ignore_errcode};
use super::{LinkedRoom, Service, USER_PREFIX};
use crate::names::{escape, hex};
use crate::xmpp::{Event, GroupchatMessage, RoomEvent, XmppHandle};

/// The largest file that is copied to the homeserver. A larger one is sent as a link.
const FILE_BYTES_MAX: usize = 20 << 20;
/// The longest message text. A Matrix event has at most 64 KiB, and an edit contains its text twice.
const TEXT_BYTES_MAX: usize = 24_000;

fn digest(parts: &[&str]) -> String {
    hex(&Hash::Sha256.compute_digest(parts.join("\0").as_bytes())[..12])
}

impl Service {
    pub(super) async fn relay_to_matrix(&self, xmpp: &XmppHandle, event: &Event) -> Result<(), ApiError> {
        let (room, nick, post) = match event {
            Event::Room { room, nick, event: RoomEvent::Message(post) } => (room, nick, post),
            Event::Chat { stanza, .. } => {
                xmpp.reply_forbidden(stanza, "This bridge carries only linked rooms.");
                return Ok(());
            }
            _ => return Ok(()),
        };
        let link = self
            .find_link(|it| it.room == *room)
            .ok_or_else(|| ApiError::Refused("M_FORBIDDEN".into(), "the room is not linked".into()))?;
        let transaction = if post.stanza_id.is_empty() {
            crate::xmpp::new_id()
        } else {
            digest(&[room.as_str(), nick, &post.stanza_id, &post.body])
        };
        if nick.is_empty() {
            // A moderator's retraction comes from the room itself, so redact the Matrix event as its original author.
            let target = post.retracted_id.as_ref().and_then(|id| self.state.lock().event_by_xmpp_id.get(id).cloned());
            return match target {
                Some((event, author)) => self.redact(&link, &author, &event, &transaction).await,
                None => Ok(()),
            };
        }
        let user = self.ensure_matrix_user(&link, nick).await?;
        let matrix_event_id = |stanza_id: &str| {
            xmpp.own_id_of(stanza_id)
                .or_else(|| self.state.lock().event_by_xmpp_id.get(stanza_id).map(|it| it.0.clone()))
        };
        let unknown_message_error =
            || ApiError::Refused("M_NOT_FOUND".into(), "the referenced message is unknown to the bridge".into());
        match (&post.retracted_id, &post.reactions) {
            (Some(target), _) => {
                self.redact(&link, &user, &matrix_event_id(target).ok_or_else(unknown_message_error)?, &transaction)
                    .await?
            }
            (_, Some((target, wanted))) => {
                self.sync_reactions(
                    &link,
                    &user,
                    &matrix_event_id(target).ok_or_else(unknown_message_error)?,
                    wanted,
                    &transaction,
                )
                .await?
            }
            _ => {
                self.send_groupchat_message(
                    &link,
                    &user,
                    post,
                    post.reply_to.as_deref().and_then(matrix_event_id),
                    &transaction,
                )
                .await?
            }
        }
        xmpp.status.sent_messages.inc();
        Ok(())
    }

    /// Returns an occupant's Matrix user id, after registering the user and joining it to the room if necessary.
    async fn ensure_matrix_user(&self, link: &LinkedRoom, nick: &str) -> Result<String, ApiError> {
        let name =
            format!("{}_{}", escape(&truncated(nick, 20).to_lowercase()), &digest(&[link.room.as_str(), nick])[..12]);
        let (user, api) = (self.user_id(&name), &self.api);
        if self.state.lock().user_is_joined.get(&(link.id.clone(), user.clone())) != Some(&true) {
            let registration = json!({ "type": "m.login.application_service", "username": format!("{USER_PREFIX}{name}"), "inhibit_login": true });
            ignore_errcode("M_USER_IN_USE", api.call(Method::POST, &["register"], None, &registration).await)?;
            api.call(
                Method::PUT,
                &["profile", &user, "displayname"],
                Some(&user),
                &json!({ "displayname": truncated(nick, 200) }),
            )
            .await?;
            // A public room needs no invitation, and a member cannot be invited.
            ignore_errcode(
                "M_FORBIDDEN",
                api.call(Method::POST, &["rooms", &link.id, "invite"], None, &json!({ "user_id": user })).await,
            )?;
            api.call(Method::POST, &["join", &link.id], Some(&user), &json!({})).await?;
            self.state.lock().user_is_joined.insert((link.id.clone(), user.clone()), true);
        }
        Ok(user)
    }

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
        let file = match post.file_url.as_ref().filter(|url| **url == text.trim()) {
            Some(url) => self
                .copy_file_to_homeserver(user, url)
                .await
                .inspect_err(|reason| tracing::info!(reason, "cannot copy a file to Matrix; sending its link instead"))
                .ok(),
            None => None,
        };
        let mut content = RoomMessageEventContent::new(file.unwrap_or_else(|| match text.strip_prefix("/me ") {
            Some(action) => MessageType::emote_plain(action),
            None => MessageType::text_plain(&text),
        }));
        let sender_scoped_key = |id: &str| format!("{user} {id}");
        let replaced = post
            .replaced_id
            .as_ref()
            .and_then(|id| EventId::parse(&self.state.lock().event_by_xmpp_id.get(&sender_scoped_key(id))?.0).ok());
        content.relates_to =
            reply_to.and_then(|it| EventId::parse(it).ok()).map(|it| Relation::Reply(Reply::with_event_id(it)));
        if let Some(original) = replaced.clone() {
            content = content.make_replacement(ReplacementMetadata::new(original, None));
        }
        let sent = self.api.send_event(&link.id, Some(user), transaction, &content).await?;
        let (event, mut state) = (replaced.map_or(sent.clone(), |it| it.to_string()), self.state.lock());
        for key in [sender_scoped_key(&post.id), post.stanza_id.clone()] {
            state.event_by_xmpp_id.insert(key, (event.clone(), user.into()));
        }
        state.stanza_id_by_event_id.insert(sent, post.stanza_id.clone());
        Ok(())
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
        let image = match bytes[..] {
            [0x89, b'P', b'N', b'G', ..] => Some("image/png"),
            [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
            [b'G', b'I', b'F', b'8', ..] => Some("image/gif"),
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
            _ => None,
        };
        let upload = self
            .api
            .request(Method::POST, &["media", "v3", "upload"], Some(user))?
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

    /// Sends the added reactions and redacts the removed ones. XMPP sends the whole set, while Matrix has one event per reaction.
    async fn sync_reactions(
        &self,
        link: &LinkedRoom,
        user: &str,
        target: &str,
        wanted: &[String],
        transaction: &str,
    ) -> Result<(), ApiError> {
        let (key, Ok(target)) = ((target.to_owned(), user.to_owned()), EventId::parse(target)) else { return Ok(()) };
        let before = self.state.lock().reactions.get(&key).cloned().unwrap_or_default();
        let (mut kept, removed): (Vec<_>, Vec<_>) =
            before.into_iter().partition(|(reaction, _)| wanted.contains(reaction));
        for (_, event) in removed {
            self.redact(link, user, &event, &digest(&[transaction, &event])).await?;
        }
        for reaction in wanted {
            if kept.iter().all(|(other, _)| other != reaction) {
                let content = ReactionEventContent::new(Annotation::new(target.clone(), reaction.clone()));
                kept.push((
                    reaction.clone(),
                    self.api.send_event(&link.id, Some(user), &digest(&[transaction, reaction]), &content).await?,
                ));
            }
        }
        self.state.lock().reactions.insert(key, kept);
        Ok(())
    }
}
