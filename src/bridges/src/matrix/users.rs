//! Gives each XMPP occupant a Matrix user.
//!
//! A user id has a readable part from the occupant's first nickname, and ends with a hash that identifies the person.
//! In a room without occupant ids, that hash can only be of the nickname.

use std::collections::HashSet;

use reqwest::Method;
use serde_json::json;
use vesta_common::text::truncated;

use super::api::{ApiError, ignore_errcode, split_refusal};
use super::{LinkedRoom, Service, digest};
use crate::names::escape;
use crate::xmpp::{Author, XmppHandle};

/// How much of an occupant's nickname goes into its Matrix user id, and into its display name.
const USER_ID_NICK_BYTES_MAX: usize = 20;
const DISPLAY_NAME_BYTES_MAX: usize = 200;
const HASH_DIGITS: usize = 12;

/// A person's Matrix user.
#[derive(Clone)]
pub(super) struct Puppet {
    user: String,
    /// Empty if it is unknown.
    display_name: String,
}

fn hash_of_nick(link: &LinkedRoom, nick: &str) -> String {
    digest(&[link.room.as_str(), nick])[..HASH_DIGITS].to_owned()
}

fn hash_of_person(link: &LinkedRoom, nick: &str, author: &Author) -> String {
    if author.is_occupant_id {
        digest(&[link.room.as_str(), "", &author.id])[..HASH_DIGITS].to_owned()
    } else {
        hash_of_nick(link, nick)
    }
}

/// The hash in the id of one of the bridge's users. `None` for the bridge itself.
fn hash_of_user(user: &str) -> Option<&str> {
    let (localpart, _server) = user.split_once(':')?;
    let (_, hash) = localpart.rsplit_once('_')?;
    (hash.len() == HASH_DIGITS).then_some(hash)
}

impl Service {
    fn new_user_id(&self, nick: &str, hash: &str) -> String {
        let readable_part = escape(&truncated(nick, USER_ID_NICK_BYTES_MAX).to_lowercase());
        self.user_id(&format!("{readable_part}_{hash}"))
    }

    /// Finds a person's user in the cache, or else in the Matrix room. That includes users who have been banned there,
    /// so that a new nickname does not lift a ban.
    async fn find_puppet(&self, link: &LinkedRoom, hash: &str) -> Result<Option<Puppet>, ApiError> {
        if let Some(puppet) = self.state.lock().puppets.get(hash) {
            return Ok(Some(puppet.clone()));
        }
        if self.state.lock().rooms_with_known_puppets.contains(&link.id) {
            return Ok(None);
        }
        let members = self.api.get(&["rooms", &link.id, "members"]).await?;
        let mut state = self.state.lock();
        for member in members["chunk"].as_array().into_iter().flatten() {
            let Some(user) = member["state_key"].as_str().filter(|user| self.is_own_user(user)) else { continue };
            let Some(hash) = hash_of_user(user) else { continue };
            let display_name = member["content"]["displayname"].as_str().unwrap_or_default().into();
            state.puppets.insert(hash.into(), Puppet { user: user.into(), display_name });
            state.user_is_joined.insert((link.id.clone(), user.into()), member["content"]["membership"] == "join");
        }
        state.rooms_with_known_puppets.insert(link.id.clone());
        Ok(state.puppets.get(hash).cloned())
    }

    pub(super) fn is_joined(&self, link: &LinkedRoom, user: &str) -> bool {
        self.state.lock().user_is_joined.get(&(link.id.clone(), user.into())) == Some(&true)
    }

    /// Returns an occupant's Matrix user id, after registering, renaming and joining that user if necessary.
    pub(super) async fn ensure_matrix_user(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        nick: &str,
        author: &Author,
    ) -> Result<String, ApiError> {
        let hash = hash_of_person(link, nick, author);
        let display_name = truncated(nick, DISPLAY_NAME_BYTES_MAX);
        let user = match self.find_puppet(link, &hash).await? {
            Some(puppet) if puppet.display_name == display_name && self.is_joined(link, &puppet.user) => {
                return Ok(puppet.user);
            }
            Some(puppet) => puppet.user,
            None => {
                // The room may have had no occupant ids before, or an earlier release has not used them.
                self.remove_user(link, &hash_of_nick(link, nick)).await?;
                self.new_user_id(nick, &hash)
            }
        };
        self.register(&user).await?;
        let name = json!({ "displayname": display_name });
        let profile =
            split_refusal(self.api.call(Method::PUT, &["profile", &user, "displayname"], Some(&user), &name).await)?;
        self.join_user(link, &user).await?;
        // A homeserver that locks profiles may still allow a name for one room. Otherwise, the user id shows the
        // nickname.
        if profile.is_err() {
            self.set_name_in_room(xmpp, link, &user, display_name).await;
        }
        let mut state = self.state.lock();
        state.user_is_joined.insert((link.id.clone(), user.clone()), true);
        state.puppets.insert(hash, Puppet { user: user.clone(), display_name: display_name.into() });
        Ok(user)
    }

    /// Renames the person's user if it is in the Matrix room. A user that stands for a nickname leaves instead.
    pub(super) async fn on_rename(
        &self,
        xmpp: &XmppHandle,
        link: &LinkedRoom,
        old_nick: &str,
        new_nick: &str,
        author: &Author,
    ) -> Result<(), ApiError> {
        self.remove_user(link, &hash_of_nick(link, old_nick)).await?;
        let puppet = self.find_puppet(link, &hash_of_person(link, new_nick, author)).await?;
        if puppet.is_some_and(|it| self.is_joined(link, &it.user)) {
            self.ensure_matrix_user(xmpp, link, new_nick, author).await?;
        }
        Ok(())
    }

    /// The person's user leaves too, and joins again with their next message.
    pub(super) async fn on_leave(&self, link: &LinkedRoom, nick: &str, author: &Author) -> Result<(), ApiError> {
        self.remove_user(link, &hash_of_person(link, nick, author)).await
    }

    /// Removes the users of those who have left the XMPP room while the bridge was not in it.
    pub(super) async fn remove_absent_users(
        &self,
        link: &LinkedRoom,
        occupants: &[(String, Author)],
    ) -> Result<(), ApiError> {
        let mut present = HashSet::new();
        for (nick, author) in occupants {
            present.insert(hash_of_person(link, nick, author));
            present.insert(hash_of_nick(link, nick));
        }
        let members = self.api.get(&["rooms", &link.id, "joined_members"]).await?;
        for (user, _) in members["joined"].as_object().into_iter().flatten() {
            if self.is_own_user(user) && hash_of_user(user).is_some_and(|hash| !present.contains(hash)) {
                self.leave_room(link, user).await?;
            }
        }
        Ok(())
    }

    async fn leave_room(&self, link: &LinkedRoom, user: &str) -> Result<(), ApiError> {
        self.api.call(Method::POST, &["rooms", &link.id, "leave"], Some(user), &json!({})).await?;
        self.state.lock().user_is_joined.insert((link.id.clone(), user.into()), false);
        Ok(())
    }

    async fn remove_user(&self, link: &LinkedRoom, hash: &str) -> Result<(), ApiError> {
        let puppet = self.find_puppet(link, hash).await?;
        if let Some(Puppet { user, .. }) = puppet.filter(|it| self.is_joined(link, &it.user)) {
            self.leave_room(link, &user).await?;
        }
        Ok(())
    }

    async fn register(&self, user: &str) -> Result<(), ApiError> {
        let localpart = user.trim_start_matches('@').split(':').next().unwrap_or_default();
        let request = json!({ "type": "m.login.application_service", "username": localpart, "inhibit_login": true });
        ignore_errcode("M_USER_IN_USE", self.api.call(Method::POST, &["register"], None, &request).await).map(drop)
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
        let member = split_refusal(self.api.get(&["rooms", &link.id, "state", "m.room.member", user]).await)?;
        if member.is_ok_and(|it| it["membership"] == "ban") {
            return Err(ApiError::Banned);
        }
        match self.api.call(Method::POST, &["rooms", &link.id, "invite"], None, &json!({ "user_id": user })).await {
            Err(ApiError::Refused(code, text)) => {
                Err(ApiError::Refused(code, format!("{} cannot invite the sender: {text}", self.user_id("bridge"))))
            }
            Err(error) => Err(error),
            Ok(_) => self.api.call(Method::POST, &path, Some(user), &body).await.map(drop),
        }
    }
}
