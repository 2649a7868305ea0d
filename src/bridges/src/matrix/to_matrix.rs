//! Converts XMPP room messages to Matrix events. Transaction ids are derived from the message, so retries are
//! idempotent.

use ruma_common::EventId;
use ruma_events::reaction::ReactionEventContent;
use ruma_events::relation::{Annotation, Reply};
use ruma_events::room::message::{MessageType, Relation, ReplacementMetadata, RoomMessageEventContent};
use vesta_common::text::truncated;

use super::api::ApiError;
use super::relations::{Record, SentMessage};
use super::to_html::to_html;
use super::{LinkedRoom, Service, digest};
use crate::link::DropReason;
use crate::xmpp::{Event, Post, RoomEvent, XmppHandle};

/// The longest message text, with its HTML. A Matrix event has at most 64 KiB, and an edit contains its text twice.
const TEXT_BYTES_MAX: usize = 24_000;
/// How much of its quotation a reply keeps if the bridge does not know the original.
const QUOTATION_BYTES_MAX: usize = 500;

enum PostOutcome {
    Sent,
    /// The post is a reaction or retraction, and the bridge does not know the message that it refers to.
    UnknownTarget,
}

fn shortened(text: &str, bytes_max: usize) -> String {
    if text.len() > bytes_max { format!("{} […]", truncated(text, bytes_max)) } else { text.into() }
}

fn text_content(text: &str, is_unstyled: bool) -> MessageType {
    let action = text.strip_prefix("/me ");
    let text = action.unwrap_or(text);
    let html = if is_unstyled { None } else { to_html(text) };
    match html.filter(|html| text.len() + html.len() <= TEXT_BYTES_MAX) {
        Some(html) if action.is_some() => MessageType::emote_html(text, html),
        Some(html) => MessageType::text_html(text, html),
        None if action.is_some() => MessageType::emote_plain(text),
        None => MessageType::text_plain(text),
    }
}

impl Service {
    /// Sends a room's event to Matrix, and counts a message as delivered or dropped in the bridge's status. After an
    /// error, nothing is counted, because the caller may retry.
    pub(super) async fn relay_to_matrix(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        event: &Event,
    ) -> Result<(), ApiError> {
        let (nick, post) = match event {
            Event::Room { nick, event: RoomEvent::Message(post), .. } => (nick, post),
            Event::Room { nick, event: RoomEvent::Renamed { old_nick, author }, .. } => {
                return self.on_rename(xmpp, link, old_nick, nick, author).await;
            }
            Event::Room { nick, event: RoomEvent::Left(author), .. } => return self.on_leave(link, nick, author).await,
            Event::InRoom { occupants, .. } => return self.remove_absent_users(link, occupants).await,
            _ => return Ok(()),
        };
        let Some(origin) = xmpp.origin_of(event) else { return Ok(()) };
        if post.is_archived && self.has_nothing_to_retract(xmpp, link, post).await? {
            return Ok(());
        }
        // A message without a nickname is from the room itself, and is sent by the bridge's own user.
        let user = if nick.is_empty() {
            self.user_id("bridge")
        } else {
            self.ensure_matrix_user(xmpp, link, nick, &post.author).await?
        };
        let outcome = self.send_post(xmpp, link, &user, post).await;
        match &outcome {
            Ok(PostOutcome::UnknownTarget) => {
                xmpp.drop_message(&origin, DropReason::NoTarget, "it refers to a message that the bridge does not know")
            }
            Ok(PostOutcome::Sent) if post.text.len() > TEXT_BYTES_MAX => {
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

    /// The Matrix event of an XMPP message from either side.
    fn event_of(&self, xmpp: &XmppHandle, link: &LinkedRoom, stanza_id: &str) -> Option<String> {
        // A message that came from Matrix has its event id as its own `id`.
        let from_matrix = xmpp.own_id_of(stanza_id);
        from_matrix.or_else(|| self.relations[link.link].lock().event_by_stanza_id.get(stanza_id).cloned())
    }

    /// Whether the post retracts a message that Matrix has never got, or has already removed.
    async fn has_nothing_to_retract(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        post: &Post,
    ) -> Result<bool, ApiError> {
        let Some(target) = &post.retracted_id else { return Ok(false) };
        let Some(event) = self.event_of(xmpp, link, target) else { return Ok(true) };
        Ok(self.locate(link, &event).await?.is_redacted)
    }

    /// Returns the event only if the current room still shows it. Clients hide an edit of any other event, and cannot
    /// quote it in a reply.
    async fn if_visible(&self, link: &LinkedRoom, event: Option<String>) -> Result<Option<String>, ApiError> {
        let Some(event) = event else { return Ok(None) };
        let location = self.locate(link, &event).await?;
        Ok((location.room == link.id && !location.is_redacted).then_some(event))
    }

    /// Sends a retraction, a change of reactions or a message as the Matrix user `user`.
    async fn send_post(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        user: &str,
        post: &Post,
    ) -> Result<PostOutcome, ApiError> {
        // Without a stanza id, two messages with the same text would get the same digest, so the id is random.
        let transaction = if post.stanza_id.is_empty() {
            crate::xmpp::new_id()
        } else {
            digest(&[&link.id, user, &post.stanza_id, &post.text])
        };
        match (&post.retracted_id, &post.reactions) {
            (Some(target), _) => {
                let Some((redactor, event)) = self.redaction_for(xmpp, link, user, post, target) else {
                    return Ok(PostOutcome::UnknownTarget);
                };
                self.remove_message(link, &redactor, &event).await?;
            }
            (_, Some((target, wanted))) => {
                let Some(event) = self.event_of(xmpp, link, target) else { return Ok(PostOutcome::UnknownTarget) };
                self.sync_reactions(link, user, &event, wanted, &transaction).await?;
            }
            _ => {
                let reply_to = post.reply_to.as_deref().and_then(|id| self.event_of(xmpp, link, id));
                let reply_to = self.if_visible(link, reply_to).await?;
                self.send_groupchat_message(link, user, post, reply_to, &transaction).await?;
            }
        }
        Ok(PostOutcome::Sent)
    }

    /// The user who redacts, and the event. `None` if the message is unknown, or an occupant retracts that of another.
    fn redaction_for(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        user: &str,
        post: &Post,
        target: &str,
    ) -> Option<(String, String)> {
        let event = self.event_of(xmpp, link, target);
        let relations = self.relations[link.link].lock();
        // Without stanza ids, a retraction names the `id` that its author has chosen.
        let own_message = relations.sent_by_edit_key.get(&digest(&[&post.author.id, target]));
        let message = own_message.or(relations.sent_by_stanza_id.get(target));
        // A moderator's retraction comes from the room itself.
        let bridge = self.user_id("bridge");
        if user != bridge {
            let message = message.filter(|it| it.author == digest(&[&post.author.id]))?;
            return Some((user.into(), message.original_event.clone()));
        }
        // An author needs no rights, but cannot redact after it has been removed from the room.
        let has_left =
            |user: &String| self.state.lock().user_is_joined.get(&(link.id.clone(), user.clone())) == Some(&false);
        let author = message.map(|it| it.user.clone()).filter(|user| !has_left(user));
        Some((author.unwrap_or(bridge), event?))
    }

    /// Sends a text, a file or an edit, and remembers its event for later edits, reactions and retractions. `reply_to`
    /// is the Matrix event that it answers.
    async fn send_groupchat_message(
        &self,
        link: &LinkedRoom,
        user: &str,
        post: &Post,
        reply_to: Option<String>,
        transaction: &str,
    ) -> Result<(), ApiError> {
        let mut text = shortened(&post.text, TEXT_BYTES_MAX);
        if reply_to.is_none() && !post.quotation.trim().is_empty() {
            text = format!("{}\n{text}", shortened(post.quotation.trim_end(), QUOTATION_BYTES_MAX));
        }
        let mut content = RoomMessageEventContent::new(self.file_or_text(user, post, &text).await);
        let edit_key = |id: &str| digest(&[&post.author.id, id]);
        let replaced = post.replaced_id.as_ref().and_then(|id| {
            let relations = self.relations[link.link].lock();
            // Matrix ignores an edit from another user.
            let original = relations.sent_by_edit_key.get(&edit_key(id)).filter(|it| it.user == user)?;
            Some(original.original_event.clone())
        });
        let replaced = self.if_visible(link, replaced).await?.and_then(|event| EventId::parse(event).ok());
        content.relates_to =
            reply_to.and_then(|it| EventId::parse(it).ok()).map(|it| Relation::Reply(Reply::with_event_id(it)));
        if let Some(original) = replaced.clone() {
            content = content.make_replacement(ReplacementMetadata::new(original, None));
        }
        let event = self.api.send_event(&link.id, Some(user), transaction, &content).await?;
        let message = SentMessage {
            original_event: replaced.map_or(event.clone(), |it| it.to_string()),
            event,
            stanza_id: post.stanza_id.clone(),
            user: user.into(),
            author: digest(&[&post.author.id]),
            edit_key: edit_key(&post.id),
        };
        self.relations[link.link].lock().add(Record::FromXmpp(message), None);
        Ok(())
    }

    /// Converts a message's text. A text with its file's URL becomes that file with a caption, if it can be copied.
    async fn file_or_text(&self, user: &str, post: &Post, text: &str) -> MessageType {
        if let Some(url) = post.file_url.as_deref().filter(|url| !url.is_empty() && text.contains(url)) {
            match self.copy_file_to_homeserver(user, url, text.replace(url, "").trim()).await {
                Ok(file) => return file,
                Err(reason) => tracing::info!(reason, "cannot copy a file to Matrix; sending its link instead"),
            }
        }
        text_content(text, post.is_unstyled)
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
        let before = self.relations[link.link].lock().reactions.get(&key).cloned().unwrap_or_default();
        let (mut kept, removed): (Vec<_>, Vec<_>) =
            before.into_iter().partition(|(reaction, _)| wanted.contains(reaction));
        for (_, event) in removed {
            self.redact(&link.id, user, &event).await?;
        }
        for reaction in wanted {
            if kept.iter().all(|(other, _)| other != reaction) {
                let content = ReactionEventContent::new(Annotation::new(target.clone(), reaction.clone()));
                let event =
                    self.api.send_event(&link.id, Some(user), &digest(&[transaction, reaction]), &content).await?;
                kept.push((reaction.clone(), event));
            }
        }
        let record = Record::Reactions { target_event: key.0, user: key.1, reactions: kept };
        self.relations[link.link].lock().add(record, None);
        Ok(())
    }
}
