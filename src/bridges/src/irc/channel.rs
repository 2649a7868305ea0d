//! A linked channel, and the room occupants of its members.

use std::collections::BTreeMap;

use vesta_common::secret::Hidden;
use vesta_xmpp::BareJid;

use super::announcements::Announcements;
use super::features::Features;
use super::line::Line;
use super::masks::Masks;
use crate::link::LinkId;
use crate::status::Part;
use crate::xmpp::{Action, QUEUE_CAPACITY, RemoteUser, Topic, XmppHandle};

const CHANNEL_MEMBERS_MAX: usize = 20_000;

/// Whether the bridge itself is in a channel.
#[derive(PartialEq)]
pub(super) enum Membership {
    Joining,
    Joined,
    /// The server has refused or removed the bridge, for this reason.
    Excluded(String),
}

pub(super) struct Channel {
    pub(super) link: LinkId,
    pub(super) room: BareJid,
    pub(super) name: String,
    key: Option<Hidden>,
    pub(super) membership: Membership,
    /// The members, by folded nickname.
    members: BTreeMap<String, RemoteUser>,
    masks: Masks,
    nick_suffix: String,
    /// The topic that the bridge has last seen or set.
    pub(super) topic: Option<String>,
    /// The topic that the server has sent for a join, until the join is complete.
    pub(super) found_topic: Option<Topic>,
    pub(super) announcements: Announcements,
}

impl Channel {
    pub(super) fn new(link: LinkId, room: BareJid, name: &str, key: Option<&Hidden>, nick_suffix: &str) -> Self {
        Self {
            link,
            room,
            name: name.into(),
            key: key.cloned(),
            membership: Membership::Joining,
            members: BTreeMap::new(),
            masks: Masks::default(),
            nick_suffix: nick_suffix.into(),
            topic: None,
            found_topic: None,
            announcements: Announcements::default(),
        }
    }

    pub(super) fn join_command(&self) -> String {
        format!("JOIN {} {}", self.name, self.key.as_ref().map_or("", |it| &it.0)).trim_end().to_owned()
    }

    /// Records the bridge's own membership, and removes all members' occupants from the room. After a join, the
    /// server's NAMES reply adds them again.
    pub(super) fn set_membership(&mut self, xmpp: &XmppHandle, membership: Membership) {
        let problem = match &membership {
            Membership::Joining => Some("not in the channel".to_owned()),
            Membership::Joined => None,
            Membership::Excluded(reason) => Some(reason.clone()),
        };
        xmpp.status.set_problem(Some(self.link), Part::Remote, problem);
        self.membership = membership;
        for member in std::mem::take(&mut self.members).values() {
            xmpp.try_enqueue(Some(self.link), Action::leave(&self.room, &member.id));
        }
    }

    pub(super) fn member(&self, features: &Features, nick: &str) -> Option<RemoteUser> {
        self.members.get(&features.fold(nick)).cloned()
    }

    /// An occupant's name on IRC.
    pub(super) fn without_suffix<'a>(&self, nick: &'a str) -> &'a str {
        nick.strip_suffix(&self.nick_suffix).unwrap_or(nick)
    }

    /// Records a member of the channel, and has its occupant join the room. Members beyond the limit are ignored.
    /// `mask` is empty if it is unknown.
    pub(super) fn add_member(&mut self, xmpp: &XmppHandle, features: &Features, nick: &str, mask: &str) {
        if self.members.len() >= CHANNEL_MEMBERS_MAX {
            return;
        }
        // The id does not depend on the server's case mapping, because the room's affiliations refer to it.
        let own_id = nick.to_ascii_lowercase();
        let id = self.evaded_ban(xmpp, mask, &own_id).unwrap_or(own_id);
        let new_member = RemoteUser::new(&id, nick, &self.nick_suffix);
        let member = self.members.entry(features.fold(nick)).or_insert(new_member).clone();
        if !mask.is_empty() {
            self.masks.record(mask, &member.id);
        }
        self.join_room(xmpp, member);
    }

    /// The banned id that the member with the id `own_id` has had before. People can share a mask, so an id does not
    /// count while its holder is in the channel, or if `own_id` is already known for the mask.
    fn evaded_ban(&self, xmpp: &XmppHandle, mask: &str, own_id: &str) -> Option<String> {
        let ids = self.masks.ids(mask);
        if ids.iter().any(|id| id == own_id) {
            return None;
        }
        let is_absent = |id: &str| self.members.values().all(|member| member.id != id);
        ids.iter().find(|id| xmpp.is_banned(&self.room, id) && is_absent(id)).cloned()
    }

    /// Learns a member's mask from one of its lines. A NAMES reply has no masks.
    pub(super) fn record_mask(&mut self, xmpp: &XmppHandle, features: &Features, line: &Line) {
        let Some(member) = self.member(features, &line.nick) else { return };
        if self.evaded_ban(xmpp, &line.mask, &member.id).is_some() {
            self.remove_member(xmpp, features, &line.nick);
            self.add_member(xmpp, features, &line.nick, &line.mask);
        } else {
            self.masks.record(&line.mask, &member.id);
        }
    }

    /// Has the occupants of all members join the room, unless they are in it.
    pub(super) fn join_all_members(&self, xmpp: &XmppHandle) {
        for member in self.members.values() {
            self.join_room(xmpp, member.clone());
        }
    }

    fn join_room(&self, xmpp: &XmppHandle, member: RemoteUser) {
        // A large channel must leave space for messages, so joins may fill only half of the queue.
        if xmpp.free_queue_capacity(self.link) > QUEUE_CAPACITY / 2 {
            xmpp.try_enqueue(Some(self.link), Action::join(&self.room, member));
        }
    }

    /// Applies a NICK line.
    pub(super) fn rename_member(&mut self, xmpp: &XmppHandle, features: &Features, line: &Line) {
        if self.member(features, &line.nick).is_some() {
            self.remove_member(xmpp, features, &line.nick);
            self.add_member(xmpp, features, line.parameter(0), &line.mask);
        }
    }

    /// Removes a user from the channel and the room.
    pub(super) fn remove_member(&mut self, xmpp: &XmppHandle, features: &Features, nick: &str) {
        if let Some(member) = self.members.remove(&features.fold(nick)) {
            xmpp.try_enqueue(Some(self.link), Action::leave(&self.room, &member.id));
        }
    }
}
