//! What the bridge remembers of a room's recent messages for all networks. It does no I/O.

use std::hash::{BuildHasher, RandomState};

use super::Post;
use crate::recent::BoundedMap;

/// The keys are hashes, because senders choose the ids.
#[derive(Default)]
pub(super) struct RecentMessages {
    nick_by_stanza_id: BoundedMap<u64, String>,
    author_by_nick_and_id: BoundedMap<u64, u64>,
    removed_stanza_ids: BoundedMap<u64, ()>,
    hasher: RandomState,
}

impl RecentMessages {
    /// Records who has sent a message, which may be one of the bridge's own.
    pub(super) fn record_nick(&mut self, nick: &str, post: &Post) {
        self.nick_by_stanza_id.insert(self.hasher.hash_one(&post.stanza_id), nick.into());
    }

    /// Names the author that a reply leaves out, and makes the correction of somebody else's message a plain one.
    pub(super) fn complete(&mut self, nick: &str, post: &mut Post) {
        let hasher = &self.hasher;
        if post.reply_to_nick.is_none() {
            let nick_of = |id| self.nick_by_stanza_id.get(&hasher.hash_one(id)).cloned();
            post.reply_to_nick = post.reply_to.as_ref().and_then(nick_of);
        }
        let author = hasher.hash_one(&post.author.id);
        let author_of = |id: &String| self.author_by_nick_and_id.get(&hasher.hash_one((nick, id)));
        if post.replaced_id.as_ref().and_then(author_of).is_some_and(|original| *original != author) {
            post.replaced_id = None;
        }
        self.author_by_nick_and_id.insert(hasher.hash_one((nick, &post.id)), author);
        // A moderator's retraction comes from the room itself.
        if let Some(id) = &post.retracted_id
            && nick.is_empty()
        {
            self.removed_stanza_ids.insert(hasher.hash_one(id), ());
        }
    }

    pub(super) fn is_removed(&self, post: &Post) -> bool {
        self.removed_stanza_ids.get(&self.hasher.hash_one(&post.stanza_id)).is_some()
    }
}

#[test]
fn replies_get_their_addressee_and_only_authors_correct_and_only_the_room_removes() {
    let by = |id: &str| super::Author { id: id.into(), is_occupant_id: true };
    let mut messages = RecentMessages::default();
    let mut first = Post { id: "1".into(), stanza_id: "s1".into(), author: by("ann"), ..Post::default() };
    messages.record_nick("Ann", &first);
    messages.complete("Ann", &mut first);
    for (author, is_correction) in [("ann", true), ("eve", false)] {
        let mut post =
            Post { author: by(author), replaced_id: Some("1".into()), reply_to: Some("s1".into()), ..Post::default() };
        messages.complete("Ann", &mut post);
        assert_eq!((post.replaced_id.is_some(), post.reply_to_nick.as_deref()), (is_correction, Some("Ann")));
    }
    for (nick, is_removed) in [("Eve", false), ("", true)] {
        messages.complete(nick, &mut Post { retracted_id: Some("s1".into()), ..Post::default() });
        assert_eq!(messages.is_removed(&first), is_removed);
    }
}
