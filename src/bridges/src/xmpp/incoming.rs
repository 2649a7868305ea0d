//! Converts incoming stanzas to events for the other network's side of the bridge. No handler blocks, so a slow remote
//! network never delays room joins and delivery confirmations.

use vesta_client::component::{Message, Presence};
use vesta_client::stanza;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, PresenceType, ns};

use super::occupants::item_of;
use super::rooms::Room;
use super::{Author, NAMESPACE, Post, State, XmppHandle, subject};
use crate::link::{Direction, DropReason, LinkId};
use crate::names;
use crate::status::{Part, now_ms};

/// The status code of an occupant's own presence (XEP-0045).
const SELF_PRESENCE: &str = "110";
/// The status code of a join that has created the room (XEP-0045).
const ROOM_CREATED: &str = "201";
/// The status code of a change of nickname (XEP-0045).
const NICK_CHANGED: &str = "303";
/// The status code of a removal from a room that has become members-only (XEP-0045).
const NOW_MEMBERS_ONLY: &str = "322";

/// An event from XMPP, for the other network's side of the bridge.
#[derive(Debug)]
pub(crate) enum Event {
    /// The component has connected or reconnected, so no remote user is in any room.
    Connected,
    /// An event in a linked room. `nick` is empty if the room itself is the sender.
    Room { room: BareJid, nick: String, event: RoomEvent },
    /// The bridge has joined a room, or may now be able to let remote users in. `occupants` are all others who are in
    /// it, with their nicknames.
    InRoom { room: BareJid, occupants: Vec<(String, Author)> },
    /// A message outside rooms. `to` is the recipient's name on the other network.
    Chat { from: Jid, to: String, body: String, stanza: Box<Envelope> },
    /// A subscription request or a presence probe. `to` is the recipient's name on the other network.
    Presence { from: BareJid, to: String, kind: PresenceType },
    /// A pubsub item. It has no payload if it is retracted.
    Item { service: Jid, node: String, id: String, payload: Option<Element> },
    /// Tells a user of the other network that their message was dropped.
    Notice { link: Option<LinkId>, user: String, text: String },
}

#[derive(Debug)]
pub(crate) enum RoomEvent {
    Joined,
    Left(Author),
    /// The event's `nick` is the new nickname.
    Renamed {
        old_nick: String,
        author: Author,
    },
    Subject(String),
    Message(Box<Post>),
    /// A private message to the remote user whose id is `to`.
    PrivateMessage {
        to: String,
        body: String,
    },
}

fn remote_name(address: &Jid) -> String {
    names::unescape(address.local().unwrap_or_default())
}

impl XmppHandle {
    /// Converts a message to an event for the other network's side of the bridge. Returns the stanza to send in
    /// response, if any.
    pub(super) fn on_message(&self, Message { from, to, kind, body, stanza }: Message) -> Option<Envelope> {
        let mut state = self.state.lock();
        let room = from.to_bare();
        let nick = from.resource().unwrap_or_default().to_owned();
        let (event, post) = match (kind, state.rooms.get(&room), body) {
            // If the bounced message awaits confirmation, record the error for the outbox.
            (MessageType::Error, ..) => {
                let bounce = state.bounces.get_mut(stanza.id.as_deref()?)?;
                *bounce = stanza::error(&stanza);
                return None;
            }
            (MessageType::Groupchat, Some(_), _) if to == self.own_jid => {
                let event = self.on_room_message(&mut state, &room, &nick, &stanza.to_element().ok()?)?;
                self.emit_room_message(&mut state, Event::Room { room, nick, event });
                return None;
            }
            // If the recipient is one of the bridge's occupants left over from an earlier connection, make that
            // occupant leave the room.
            (MessageType::Groupchat, linked_room, _) => {
                let is_stale = linked_room.is_none_or(|it| !it.is_joined_or_joining(&to));
                return is_stale.then(|| stanza::presence(PresenceType::Unavailable, Some(from)).with_from(to));
            }
            // A private message from an occupant of a linked room. Notices from bridges are ignored.
            (_, Some(linked_room), Some(_)) if !nick.is_empty() => {
                let message = stanza.to_element().ok()?;
                let is_notice = message.child(NAMESPACE, "notice").is_some();
                if is_notice || linked_room.occupants.is_listed(&self.ignored_occupants, &nick, &message) {
                    return None;
                }
                let post = Post::parse(&message, &room);
                let private = RoomEvent::PrivateMessage { to: remote_name(&to), body: post.text.clone() };
                let event = Event::Room { room, nick, event: private };
                if to == self.own_jid {
                    self.drop_event(&event, DropReason::NoTarget, "the bridge itself reads no private messages");
                    return None;
                }
                (event, post)
            }
            (_, Some(linked_room), _) => {
                let (nick, archived) = linked_room.progress.read_result(&room, &stanza.to_element().ok()?)?;
                let mut event = self.on_room_message(&mut state, &room, &nick, &archived)?;
                if let RoomEvent::Message(post) = &mut event {
                    post.is_archived = true;
                }
                self.emit_room_message(&mut state, Event::Room { room, nick, event });
                return None;
            }
            // The sender is not a linked room, so this is a pubsub notification or a chat message.
            (_, None, body) => {
                let message = stanza.to_element().ok()?;
                if let Some(event) = message.child(ns::PUBSUB_EVENT, "event") {
                    self.on_notification(&mut state, &from, event.children().next()?);
                    return None;
                }
                body?;
                let post = Post::parse(&message, &room);
                (Event::Chat { from, to: remote_name(&to), body: post.text.clone(), stanza: Box::new(stanza) }, post)
            }
        };
        // The body of a reaction or retraction is only a fallback.
        let obstacle =
            if post.is_text() { post.obstacle() } else { Some("a bridge carries no private reactions or retractions") };
        match obstacle {
            Some(cause) => self.drop_event(&event, DropReason::Unsupported, cause),
            None => self.emit(event),
        }
        None
    }

    /// Passes on a room's event, unless it is a message that no network can show or that is part of a loop.
    fn emit_room_message(&self, state: &mut State, event: Event) {
        if let Event::Room { room, nick, event: RoomEvent::Message(post) } = &event {
            if let Some(cause) = post.obstacle() {
                return self.drop_event(&event, DropReason::Unsupported, cause);
            }
            let is_looping = |room: &mut Room| room.loops.is_looping(Direction::ToRemote, nick, &post.text, now_ms());
            if post.is_text()
                && state.rooms.get_mut(room).is_some_and(is_looping)
                && let Some(origin) = self.origin_of(&event)
            {
                return self.drop_looping_message(&origin, nick);
            }
        }
        self.emit(event);
    }

    /// Converts a message that a linked room has sent to the bridge's own occupant. `None` for the echo of a bridged
    /// message or of the bridge's own moderation, a copy, an ignored or empty message, and an unchanged subject.
    fn on_room_message(
        &self,
        state: &mut State,
        address: &BareJid,
        nick: &str,
        message: &Element,
    ) -> Option<RoomEvent> {
        let mut post = Post::parse(message, address);
        let room = state.rooms.get_mut(address)?;
        let is_ignored = room.occupants.is_listed(&self.ignored_occupants, nick, message);
        if let Some(subject) = message.child(ns::CLIENT, "subject").map(Element::text)
            && post.text.is_empty()
        {
            // The room sends its subject on every join, so the first one is not a change.
            let before = room.subject.replace(subject.clone());
            room.subject_set_ms = subject::time_of(message);
            let is_change = before.is_some_and(|it| it != subject);
            if !is_change || self.has_bridge_marker(message) || is_ignored {
                return None;
            }
            return Some(RoomEvent::Subject(subject));
        }
        if !post.text.is_empty() {
            room.messages.record_nick(nick, &post);
        }
        if self.has_bridge_marker(message) {
            // The room has echoed one of the bridge's own messages. Record the id that the room has given it.
            if state.stanza_id_by_own_id.get(&post.id).is_none() {
                state.stanza_id_by_own_id.insert(post.id.clone(), post.stanza_id.clone());
                state.own_id_by_stanza_id.insert(post.stanza_id, post.id);
            }
            return None;
        }
        // A room repeats messages in its history, and also live messages after a failure. Without a stanza id from the
        // room, a repeated live message looks like a user who writes the same text again, so it is relayed.
        let may_be_copy = message.child(ns::DELAY, "delay").is_some() || post.stanza_id != post.id;
        let own_address = room.bridged_occupants.get(&self.own_jid).map(|nick| format!("{address}/{nick}"));
        let is_own_moderation = nick.is_empty() && post.moderator.is_some() && post.moderator == own_address;
        if post.is_empty() || is_ignored || is_own_moderation {
            return None;
        }
        let is_new = room.progress.record_message(message.attribute("from").unwrap_or_default(), &post);
        if may_be_copy && !is_new {
            return None;
        }
        post.author = room.occupants.author_of(nick, message);
        room.messages.complete(nick, &mut post);
        Some(RoomEvent::Message(post.into()))
    }

    /// Handles a linked room's presence, or passes on a subscription request or probe from anyone else. Returns the
    /// stanza to send in response, if any.
    pub(super) fn on_presence(&self, Presence { from, to, kind, stanza }: Presence) -> Option<Envelope> {
        let mut state = self.state.lock();
        let event = match state.rooms.get_mut(from.bare_str()) {
            // The recipient is left over from a connection or process that has ended without leaving.
            Some(room) if kind == PresenceType::Available && to != self.own_jid && !room.is_joined_or_joining(&to) => {
                return Some(stanza::presence(PresenceType::Unavailable, Some(from)).with_from(to));
            }
            Some(room) => self.on_room_presence(room, &from, &to, kind, &stanza),
            None => matches!(kind, PresenceType::Subscribe | PresenceType::Probe).then(|| Event::Presence {
                from: from.to_bare(),
                to: remote_name(&to),
                kind,
            }),
        };
        self.emit(event?);
        None
    }

    /// Completes the joins of the bridge's occupants, and tracks the room's other occupants. Returns an event if one of
    /// those has joined, left or changed the nickname.
    fn on_room_presence(
        &self,
        room: &mut Room,
        from: &Jid,
        to: &Jid,
        kind: PresenceType,
        stanza: &Envelope,
    ) -> Option<Event> {
        let element = stanza.to_element().ok()?;
        let nick = from.resource().unwrap_or_default();
        let has_status = |code| {
            element.child(ns::MUC_USER, "x").is_some_and(|x| x.children().any(|it| it.attribute("code") == Some(code)))
        };
        if has_status(SELF_PRESENCE)
            && let Some(affiliation) = item_of(&element).and_then(|it| it.attribute("affiliation"))
        {
            room.affiliations.update(to, affiliation);
        }
        let event = match kind {
            PresenceType::Error => {
                let error = stanza::error(stanza)?;
                if error.condition == Condition::Forbidden {
                    room.affiliations.update(to, "outcast");
                }
                room.complete_join(to, Err(error));
                return None;
            }
            PresenceType::Available if has_status(SELF_PRESENCE) => {
                if *to == self.own_jid {
                    room.is_moderator = item_of(&element).is_some_and(|it| it.attribute("role") == Some("moderator"));
                    room.must_list_occupants = true;
                }
                room.complete_join(to, Ok((nick.into(), has_status(ROOM_CREATED))));
                return None;
            }
            PresenceType::Unavailable if has_status(SELF_PRESENCE) => {
                let was_in_room = room.bridged_occupants.remove(to).is_some();
                room.must_list_occupants |= has_status(NOW_MEMBERS_ONLY);
                if was_in_room && *to == self.own_jid {
                    room.occupants.clear();
                    for link in self.links_of_room(&from.to_bare()) {
                        self.status.set_problem(Some(link), Part::Xmpp, Some("removed from the room".into()));
                    }
                }
                return None;
            }
            // Only the bridge's own occupant tracks the room, and it ignores the occupants that represent remote users.
            _ if *to != self.own_jid || self.has_bridge_marker(&element) => return None,
            PresenceType::Available => {
                let is_new_occupant = room.occupants.update(nick, &element);
                // The room lists existing occupants before the bridge's own presence, so those do not count as joins.
                let has_bridge_joined = room.bridged_occupants.contains_key(to);
                if !is_new_occupant || !has_bridge_joined {
                    return None;
                }
                RoomEvent::Joined
            }
            PresenceType::Unavailable if has_status(NICK_CHANGED) => {
                let new_nick = item_of(&element)?.attribute("nick")?;
                let event =
                    RoomEvent::Renamed { old_nick: nick.into(), author: room.occupants.rename(nick, new_nick)? };
                return Some(Event::Room { room: from.to_bare(), nick: new_nick.into(), event });
            }
            PresenceType::Unavailable => RoomEvent::Left(room.occupants.remove(nick)?),
            _ => return None,
        };
        Some(Event::Room { room: from.to_bare(), nick: nick.into(), event })
    }
}
