//! A linked channel, and the room occupants of its members.

use std::collections::BTreeMap;

use vesta_common::secret::Hidden;
use vesta_xmpp::BareJid;

use super::announcements::Announcements;
use super::features::Features;
use super::holders::{Holders, Person, id_of_nick};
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

struct Member {
    nick: String,
    user: RemoteUser,
    /// Whether one of the member's lines has shown that the nickname's own id is theirs.
    is_holder: bool,
}

pub(super) struct Channel {
    pub(super) link: LinkId,
    pub(super) room: BareJid,
    pub(super) name: String,
    key: Option<Hidden>,
    pub(super) membership: Membership,
    /// The members, by folded nickname.
    members: BTreeMap<String, Member>,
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
            xmpp.try_enqueue(Some(self.link), Action::leave(&self.room, &member.user.id));
        }
    }

    pub(super) fn member(&self, features: &Features, nick: &str) -> Option<RemoteUser> {
        self.members.get(&features.fold(nick)).map(|member| member.user.clone())
    }

    /// The nickname of the member with this id.
    pub(super) fn nick_of(&self, id: &str) -> Option<&str> {
        self.members.values().find(|member| member.user.id == id).map(|member| member.nick.as_str())
    }

    /// An occupant's name on IRC.
    pub(super) fn without_suffix<'a>(&self, nick: &'a str) -> &'a str {
        nick.strip_suffix(&self.nick_suffix).unwrap_or(nick)
    }

    /// Adds a member from a NAMES reply. That has no masks, so the member has the nickname's id until its first line.
    pub(super) fn add_listed_member(&mut self, xmpp: &XmppHandle, features: &Features, nick: &str) {
        if self.member(features, nick).is_none() {
            let user = RemoteUser::new(&id_of_nick(nick), nick, &self.nick_suffix);
            self.insert_member(xmpp, features, Member { nick: nick.into(), user, is_holder: false });
        }
    }

    /// Adds the sender of a JOIN or NICK line as the member `nick`.
    pub(super) fn add_member(
        &mut self,
        xmpp: &XmppHandle,
        features: &Features,
        holders: &mut Holders,
        nick: &str,
        line: &Line,
    ) {
        match Person::sender_of(line) {
            Some(person) => self.identify_member(xmpp, features, holders, nick, &person),
            None => self.add_listed_member(xmpp, features, nick),
        }
    }

    /// Learns who a member is from one of its lines.
    pub(super) fn observe_sender(
        &mut self,
        xmpp: &XmppHandle,
        features: &Features,
        holders: &mut Holders,
        line: &Line,
    ) {
        let Some(member) = self.members.get(&features.fold(&line.nick)) else { return };
        let Some(person) = Person::sender_of(line) else { return };
        let nick = member.nick.clone();
        // A member who has stayed in the channel is the same person, also with a new mask or account.
        if member.is_holder {
            holders.update(&nick, &person);
        }
        self.identify_member(xmpp, features, holders, &nick, &person);
    }

    /// Gives the member `nick` the id that belongs to `person`.
    fn identify_member(
        &mut self,
        xmpp: &XmppHandle,
        features: &Features,
        holders: &mut Holders,
        nick: &str,
        person: &Person,
    ) {
        let nick_id = id_of_nick(nick);
        let own_id = holders.claim(nick, person);
        let is_holder = own_id == nick_id;
        let mut id = self.evaded_ban(xmpp, nick, &person.mask, &own_id).unwrap_or(own_id);
        self.masks.record(&person.mask, &id);
        // A nickname's ban applies to all of its users, so that a new mask does not evade it.
        if xmpp.is_banned(&self.room, &nick_id) {
            id = nick_id;
        }
        let user = RemoteUser::new(&id, nick, &self.nick_suffix);
        self.insert_member(xmpp, features, Member { nick: nick.into(), user, is_holder });
    }

    /// Records a member. If its id is new, its occupant replaces the previous one in the room. Members beyond the limit
    /// are ignored.
    fn insert_member(&mut self, xmpp: &XmppHandle, features: &Features, member: Member) {
        let key = features.fold(&member.nick);
        let has_same_id = self.members.get(&key).is_some_and(|known| known.user.id == member.user.id);
        if !has_same_id {
            self.remove_member(xmpp, features, &member.nick);
            if self.members.len() >= CHANNEL_MEMBERS_MAX {
                return;
            }
            self.join_room(xmpp, member.user.clone());
        }
        self.members.insert(key, member);
    }

    /// The banned id that the member `nick`, whose id is `own_id`, has had before. People can share a mask, so an id
    /// does not count while another member has it, or if `own_id` is already known for the mask.
    fn evaded_ban(&self, xmpp: &XmppHandle, nick: &str, mask: &str, own_id: &str) -> Option<String> {
        let ids = self.masks.ids(mask);
        if ids.iter().any(|id| id == own_id) {
            return None;
        }
        let is_free = |id: &str| self.nick_of(id).is_none_or(|member_nick| member_nick == nick);
        ids.iter().find(|id| xmpp.is_banned(&self.room, id) && is_free(id)).cloned()
    }

    /// Has the occupants of all members join the room, unless they are in it.
    pub(super) fn join_all_members(&self, xmpp: &XmppHandle) {
        for member in self.members.values() {
            self.join_room(xmpp, member.user.clone());
        }
    }

    fn join_room(&self, xmpp: &XmppHandle, member: RemoteUser) {
        // A large channel must leave space for messages, so joins may fill only half of the queue.
        if xmpp.free_queue_capacity(self.link) > QUEUE_CAPACITY / 2 {
            xmpp.try_enqueue(Some(self.link), Action::join(&self.room, member));
        }
    }

    /// Applies a NICK line.
    pub(super) fn rename_member(&mut self, xmpp: &XmppHandle, features: &Features, holders: &mut Holders, line: &Line) {
        if self.member(features, &line.nick).is_some() {
            self.remove_member(xmpp, features, &line.nick);
            self.add_member(xmpp, features, holders, line.parameter(0), line);
        }
    }

    /// Removes a user from the channel and the room.
    pub(super) fn remove_member(&mut self, xmpp: &XmppHandle, features: &Features, nick: &str) {
        if let Some(member) = self.members.remove(&features.fold(nick)) {
            xmpp.try_enqueue(Some(self.link), Action::leave(&self.room, &member.user.id));
        }
    }
}
