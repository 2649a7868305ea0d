//! A linked channel, and the room occupants of its members.

use std::collections::BTreeMap;

use vesta_common::secret::Hidden;
use vesta_xmpp::BareJid;

use super::announcements::Announcements;
use super::features::Features;
use crate::link::LinkId;
use crate::status::Part;
use crate::xmpp::{Action, QUEUE_CAPACITY, RemoteUser, XmppHandle};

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
    nick_suffix: String,
    /// The topic that the bridge has last seen or set.
    pub(super) topic: Option<String>,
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
            nick_suffix: nick_suffix.into(),
            topic: None,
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
    pub(super) fn add_member(&mut self, xmpp: &XmppHandle, features: &Features, nick: &str) {
        if self.members.len() < CHANNEL_MEMBERS_MAX {
            // The id does not depend on the server's case mapping, because the room's affiliations refer to it.
            let member = self
                .members
                .entry(features.fold(nick))
                .or_insert_with(|| RemoteUser::new(&nick.to_ascii_lowercase(), nick, &self.nick_suffix));
            // A long NAMES reply must leave space for messages, so joins may fill only half of the queue.
            if xmpp.free_queue_capacity(self.link) > QUEUE_CAPACITY / 2 {
                xmpp.try_enqueue(Some(self.link), Action::join(&self.room, member.clone()));
            }
        }
    }

    /// A member has a new nickname. One whom the room has banned keeps the old id, to which the ban applies.
    pub(super) fn rename_member(&mut self, xmpp: &XmppHandle, features: &Features, old_nick: &str, new_nick: &str) {
        let Some(member) = self.member(features, old_nick) else { return };
        self.remove_member(xmpp, features, old_nick);
        if xmpp.is_banned(&self.room, &member.id) {
            self.members.insert(features.fold(new_nick), RemoteUser::new(&member.id, new_nick, &self.nick_suffix));
        } else {
            self.add_member(xmpp, features, new_nick);
        }
    }

    /// Removes a user from the channel and the room.
    pub(super) fn remove_member(&mut self, xmpp: &XmppHandle, features: &Features, nick: &str) {
        if let Some(member) = self.members.remove(&features.fold(nick)) {
            xmpp.try_enqueue(Some(self.link), Action::leave(&self.room, &member.id));
        }
    }
}
