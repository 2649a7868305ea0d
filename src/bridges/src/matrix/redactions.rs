//! Removes a message from Matrix with all its versions, also from a room that has since been upgraded.

use reqwest::Method;
use serde_json::json;

use super::api::{Api, ApiError, split_refusal};
use super::{LinkedRoom, Service, digest};

/// A message on the homeserver.
pub(super) struct Location {
    pub(super) room: String,
    /// The event of its first version.
    pub(super) original: String,
    pub(super) is_redacted: bool,
}

impl Service {
    /// Finds an event in the link's room or in one of its predecessors. One that the bridge cannot read is taken to be
    /// an original in the link's room.
    pub(super) async fn locate(&self, link: &LinkedRoom, event: &str) -> Result<Location, ApiError> {
        for room in std::iter::once(&link.id).chain(link.earlier_ids.iter().rev()) {
            let Ok(found) = split_refusal(self.api.get(&["rooms", room, "event", event]).await)? else { continue };
            let relation = &found["content"]["m.relates_to"];
            let replaced = if relation["rel_type"] == "m.replace" { relation["event_id"].as_str() } else { None };
            return Ok(Location {
                room: room.clone(),
                original: replaced.unwrap_or(event).into(),
                is_redacted: found["unsigned"].get("redacted_because").is_some(),
            });
        }
        Ok(Location { room: link.id.clone(), original: event.into(), is_redacted: false })
    }

    /// Redacts the message to which an event belongs.
    pub(super) async fn remove_message(&self, link: &LinkedRoom, user: &str, event: &str) -> Result<(), ApiError> {
        let Location { room, original, .. } = self.locate(link, event).await?;
        // After an upgrade, only moderators may write to the old room.
        let user = if room == link.id { user.into() } else { self.user_id("bridge") };
        self.redact_edits(&room, &user, &original).await?;
        self.redact(&room, &user, &original).await
    }

    /// Redacts an event's newest edits. Each holds a text, which a redaction of the event leaves on the homeserver.
    async fn redact_edits(&self, room: &str, user: &str, event: &str) -> Result<(), ApiError> {
        let path = ["client", "v1", "rooms", room, "relations", event, "m.replace"];
        let request = self.api.request(Method::GET, &path, &[("limit", "100")])?;
        let edits = split_refusal(Api::send(request).await)?.unwrap_or_default();
        for edit in edits["chunk"].as_array().into_iter().flatten().filter_map(|it| it["event_id"].as_str()) {
            self.redact(room, user, edit).await?;
        }
        Ok(())
    }

    /// Redacts the bridge's edits of an event that a moderator has redacted. The homeserver no longer lists them.
    pub(super) async fn redact_own_edits(&self, link: &LinkedRoom, room: &str, event: &str) -> Result<(), ApiError> {
        let edits = self.relations[link.link].lock().sent_edits.get(event).cloned().unwrap_or_default();
        for edit in edits {
            let may_author_redact = room == link.id && self.is_joined(link, &edit.user);
            let user = if may_author_redact { edit.user } else { self.user_id("bridge") };
            self.redact(room, &user, &edit.event).await?;
        }
        Ok(())
    }

    pub(super) async fn redact(&self, room: &str, user: &str, event: &str) -> Result<(), ApiError> {
        let transaction = digest(&["redact", user, event]);
        self.api.call(Method::PUT, &["rooms", room, "redact", event, &transaction], Some(user), &json!({})).await?;
        Ok(())
    }
}
