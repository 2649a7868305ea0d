//! Finds and joins a link's current Matrix room, across room upgrades.

use reqwest::Method;
use serde_json::{Value, json};

use super::api::{Api, ApiError, ignore_errcode, split_refusal};

/// The longest chain of upgrades that is followed.
const UPGRADES_MAX: usize = 32;
/// How many pages of 100 events are read from a room that has replaced the linked one.
const HISTORY_PAGES_MAX: usize = 20;

pub(super) struct CurrentRoom {
    pub(super) id: String,
    /// The rooms that it has replaced, of which the bridge is a member. The homeserver may still deliver their events.
    pub(super) earlier_ids: Vec<String>,
    pub(super) is_encrypted: bool,
}

fn server_of(id: &str) -> Option<&str> {
    id.split_once(':').map(|(_, server)| server)
}

impl Api {
    pub(super) async fn joined_rooms(&self) -> Result<Vec<String>, ApiError> {
        serde_json::from_value(self.get(&["joined_rooms"]).await?["joined_rooms"].clone())
            .map_err(|error| ApiError::Temporary(format!("the list of joined rooms is malformed: {error}")))
    }

    /// Joins a room by its alias or id, and returns the id. `member` is a user whose server is in the room.
    async fn join(&self, room: &str, member: &str) -> Result<String, ApiError> {
        let servers = server_of(member).into_iter().chain(server_of(room));
        let query = Vec::from_iter(servers.flat_map(|it| [("via", it), ("server_name", it)]));
        let joined =
            Self::send(self.request(Method::POST, &["client", "v3", "join", room], &query)?.json(&json!({}))).await?;
        joined["room_id"]
            .as_str()
            .map(str::to_owned)
            .ok_or_else(|| ApiError::Temporary("the answer has no room id".into()))
    }

    /// The room that has replaced this one, and the user who has upgraded it if the homeserver tells that.
    async fn successor(&self, id: &str) -> Result<Option<(String, String)>, ApiError> {
        let event = self.get_with_query(&["rooms", id, "state", "m.room.tombstone", ""], &[("format", "event")]).await;
        let event = ignore_errcode("M_NOT_FOUND", event)?.unwrap_or_default();
        // A homeserver that ignores `format` answers with the content alone.
        let content = event.get("content").unwrap_or(&event);
        let successor = content["replacement_room"].as_str().filter(|it| !it.is_empty());
        let sender = event["sender"].as_str().unwrap_or_default();
        Ok(successor.map(|successor| (successor.into(), sender.into())))
    }

    /// Joins the newest version of `room`, an alias or id. `joined` are the rooms that the bridge is in.
    pub(super) async fn join_current_room(&self, room: &str, joined: &[String]) -> Result<CurrentRoom, ApiError> {
        let is_joined = joined.iter().any(|it| it == room);
        let unknown_member = "";
        let mut id = if is_joined { room.into() } else { self.join(room, unknown_member).await? };
        let mut earlier_ids = self.joined_predecessors(&id, joined).await?;
        while let Some((successor, sender)) = self.successor(&id).await? {
            if earlier_ids.len() > UPGRADES_MAX {
                return Err(ApiError::Refused("M_UNKNOWN".into(), "the room's upgrades form a loop".into()));
            }
            if !joined.contains(&successor) {
                self.join(&successor, &sender).await.map_err(|error| match error {
                    ApiError::Refused(code, text) => {
                        ApiError::Refused(code, format!("the room was upgraded to {successor}: {text}"))
                    }
                    other => other,
                })?;
            }
            earlier_ids.push(std::mem::replace(&mut id, successor));
        }
        let encryption =
            ignore_errcode("M_NOT_FOUND", self.get(&["rooms", &id, "state", "m.room.encryption", ""]).await)?;
        Ok(CurrentRoom { id, earlier_ids, is_encrypted: encryption.is_some() })
    }

    /// The rooms that `id` has replaced and that the bridge is in, oldest first. Any room can claim a predecessor, so
    /// the predecessor must name it as its successor.
    async fn joined_predecessors(&self, id: &str, joined: &[String]) -> Result<Vec<String>, ApiError> {
        let mut predecessors: Vec<String> = Vec::new();
        let mut oldest = id;
        while predecessors.len() < UPGRADES_MAX {
            let creation = self.get(&["rooms", oldest, "state", "m.room.create", ""]).await;
            let creation = split_refusal(creation)?.unwrap_or_default();
            let Some(predecessor) = joined.iter().find(|it| creation["predecessor"]["room_id"] == **it) else { break };
            let is_confirmed = self.successor(predecessor).await?.is_some_and(|(successor, _)| successor == oldest);
            if !is_confirmed {
                break;
            }
            predecessors.push(predecessor.clone());
            oldest = predecessor.as_str();
        }
        predecessors.reverse();
        Ok(predecessors)
    }

    /// A room's events, oldest first, and whether they are complete.
    pub(super) async fn history(&self, id: &str) -> Result<(Vec<Value>, bool), ApiError> {
        let mut events = Vec::new();
        let mut from = None::<String>;
        for _ in 0..HISTORY_PAGES_MAX {
            let mut query = vec![("dir", "b"), ("limit", "100")];
            if let Some(from) = from.as_deref() {
                query.push(("from", from));
            }
            let page = self.get_with_query(&["rooms", id, "messages"], &query).await?;
            events.extend(page["chunk"].as_array().into_iter().flatten().cloned());
            from = page["end"].as_str().map(str::to_owned);
            if from.is_none() {
                break;
            }
        }
        events.reverse();
        let is_complete = from.is_none();
        Ok((events, is_complete))
    }
}
