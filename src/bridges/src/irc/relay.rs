//! Relays messages and membership between IRC channels and XMPP rooms.

use std::collections::{BTreeSet, VecDeque};

use vesta_common::secret::Hidden;
use vesta_common::text::{strip_invalid_xml_chars, truncated};
use vesta_xmpp::{BareJid, Element, MessageType, ns};

use super::line::{Line, is_middle_parameter, split_into_lines, strip_control_characters, strip_formatting};
use crate::xmpp::{Action, Event, RemoteUser, RoomEvent, XmppHandle, new_message};

/// The usable part of a line's 512 bytes. The rest is reserved for the longest prefix that the server may add.
const LINE_BYTES_MAX: usize = 400;
const CHANNEL_MEMBERS_MAX: usize = 20_000;

pub(super) struct Channel {
    pub(super) room: BareJid,
    pub(super) name: String,
    key: Option<Hidden>,
    is_joined: bool,
    /// The nicknames of the channel's members, in lower case.
    members: BTreeSet<String>,
}

fn remote_user(nick: &str) -> RemoteUser {
    RemoteUser { id: nick.to_ascii_lowercase(), name: nick.into() }
}

impl Channel {
    pub(super) fn new(room: BareJid, name: &str, key: Option<&Hidden>) -> Self {
        Self { room, name: name.into(), key: key.cloned(), is_joined: false, members: BTreeSet::new() }
    }

    fn add_member(&mut self, xmpp: &XmppHandle, nick: &str) {
        if self.members.len() < CHANNEL_MEMBERS_MAX {
            self.members.insert(nick.to_ascii_lowercase());
            // Skip the join when the queue to the XMPP server is half full, so that a long NAMES reply leaves space for messages.
            if xmpp.free_queue_capacity() > 5_000 {
                xmpp.try_enqueue(Action::join(&self.room, remote_user(nick)));
            }
        }
    }

    /// Removes a user from the channel and the room. Returns whether the user was a member.
    fn remove_member(&mut self, xmpp: &XmppHandle, nick: &str) -> bool {
        self.members
            .take(&nick.to_ascii_lowercase())
            .inspect(|id| _ = xmpp.try_enqueue(Action::leave(&self.room, id)))
            .is_some()
    }

    fn clear(&mut self, xmpp: &XmppHandle) {
        self.is_joined = false;
        std::mem::take(&mut self.members).iter().for_each(|id| _ = xmpp.try_enqueue(Action::leave(&self.room, id)));
    }
}

pub(super) struct Relay {
    channels: Vec<Channel>,
    announces_joins: bool,
    /// The bridge's current nickname.
    pub(super) nick: String,
    /// The lines that wait because of the flood limit: those of one XMPP event, and the bridge's own commands.
    pub(super) pending_lines: VecDeque<String>,
}

impl Relay {
    pub(super) fn new(channels: Vec<Channel>, announces_joins: bool) -> Self {
        Self { channels, announces_joins, nick: String::new(), pending_lines: VecDeque::new() }
    }

    pub(super) fn join_channels(&mut self) {
        for channel in self.channels.iter().filter(|it| !it.is_joined) {
            let line =
                format!("JOIN {} {}", channel.name, channel.key.as_ref().map_or("", |it| &it.0)).trim_end().to_owned();
            if !self.pending_lines.contains(&line) {
                self.pending_lines.push_front(line);
            }
        }
    }

    pub(super) fn on_disconnect(&mut self, xmpp: &XmppHandle) {
        self.channels.iter_mut().for_each(|channel| channel.clear(xmpp));
    }

    pub(super) fn on_line(&mut self, xmpp: &XmppHandle, line: &Line) {
        let (nick, own_nick) = (line.nick.as_str(), self.nick.clone());
        let is_own = |nick: &str| nick.eq_ignore_ascii_case(&own_nick);
        let name = line.parameter(match line.command.as_str() {
            "353" => 2,
            numeric if numeric.parse::<u16>().is_ok() => 1,
            _ => 0,
        });
        let Some(channel) =
            self.channels.iter_mut().find(|it| it.name.eq_ignore_ascii_case(name) && line.command != "QUIT")
        else {
            return self.on_user_line(xmpp, line);
        };
        match line.command.as_str() {
            "JOIN" if is_own(nick) => {
                channel.is_joined = true;
                xmpp.status.set_problem(&channel.name, None);
            }
            "JOIN" => channel.add_member(xmpp, nick),
            "353" => {
                let names = line.last_parameter().split(' ').map(|it| it.trim_start_matches(['~', '&', '@', '%', '+']));
                names.filter(|it| !it.is_empty() && !is_own(it)).for_each(|name| channel.add_member(xmpp, name));
            }
            "PART" | "KICK" => match if line.command == "KICK" { line.parameter(1) } else { nick } {
                departed if is_own(departed) => {
                    channel.clear(xmpp);
                    xmpp.status.set_problem(
                        &channel.name,
                        Some(format!("removed from the channel: {}", line.last_parameter())),
                    );
                }
                departed => _ = channel.remove_member(xmpp, departed),
            },
            "PRIVMSG" | "NOTICE" if !is_own(nick) && !nick.is_empty() => {
                if let Some(text) = strip_formatting(line.parameter(1)) {
                    // A sender outside the channel gets no room occupant, because no PART or QUIT would ever remove it.
                    let member = channel.members.contains(&nick.to_ascii_lowercase()).then(|| remote_user(nick));
                    let text = if member.is_some() { text } else { format!("<{nick}> {text}") };
                    xmpp.try_enqueue(Action::room_message(
                        &channel.room,
                        member,
                        new_message(MessageType::Groupchat, &text),
                    ));
                }
            }
            "TOPIC" if !is_own(nick) => {
                let mut change = new_message(MessageType::Groupchat, "");
                change.append(
                    &Element::new(ns::CLIENT, "subject")
                        .with_text(strip_invalid_xml_chars(&strip_formatting(line.parameter(1)).unwrap_or_default())),
                );
                xmpp.try_enqueue(Action::room_message(&channel.room, None, change));
            }
            "403" | "405" | "471" | "473" | "474" | "475" | "477" => {
                xmpp.status.set_problem(&channel.name, Some(format!("cannot join: {}", line.last_parameter())))
            }
            "404" | "442" | "482" => {
                xmpp.status.record_dropped_message(&format!("{}: {}", channel.name, line.last_parameter()))
            }
            _ => {}
        }
    }

    /// Handles a line that names no linked channel: a nick change, a quit or a private message.
    fn on_user_line(&mut self, xmpp: &XmppHandle, line: &Line) {
        let nick = line.nick.as_str();
        match line.command.as_str() {
            "NICK" if nick.eq_ignore_ascii_case(&self.nick) => self.nick = line.parameter(0).into(),
            "NICK" | "QUIT" => {
                for channel in &mut self.channels {
                    if channel.remove_member(xmpp, nick) && line.command == "NICK" {
                        channel.add_member(xmpp, line.parameter(0));
                    }
                }
            }
            "PRIVMSG" if is_middle_parameter(nick) && line.parameter(0).eq_ignore_ascii_case(&self.nick) => {
                let Some(text) = strip_formatting(line.parameter(1)) else { return };
                let private = text.split_once(": ").and_then(|(to, text)| {
                    let is_shared = |it: &&Channel| {
                        it.members.contains(&nick.to_ascii_lowercase()) && xmpp.has_occupant(&it.room, to)
                    };
                    let room = &self.channels.iter().find(is_shared)?.room;
                    let mut private = new_message(MessageType::Chat, text).with_to(room.with_resource(to).ok()?);
                    private.append(&Element::new(ns::MUC_USER, "x"));
                    Some(Action::room_message(room, Some(remote_user(nick)), private))
                });
                match private {
                    Some(action) => _ = xmpp.try_enqueue(action),
                    None if self.pending_lines.is_empty() => {
                        self.pending_lines.push_back(format!("NOTICE {nick} :Write \"NICKNAME: text\" to reach someone in a room that is linked with your channel."));
                    }
                    None => {}
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_event(&mut self, xmpp: &XmppHandle, event: Event) {
        let (room, nick, event) = match event {
            Event::Room { room, nick, event } => (room, strip_control_characters(truncated(&nick, 60)), event),
            // Request NAMES again, because the replies make the bridge rejoin the IRC users to the rooms.
            Event::Connected => {
                return self
                    .pending_lines
                    .extend(self.channels.iter().filter(|it| it.is_joined).map(|it| format!("NAMES {}", it.name)));
            }
            Event::Chat { stanza, .. } => {
                return xmpp.reply_forbidden(&stanza, "Send private messages through the linked room.");
            }
            Event::Presence { .. } | Event::Item { .. } => return,
        };
        let Some(channel) = self.channels.iter().find(|it| it.room == room).map(|it| it.name.clone()) else { return };
        let (target, text) = match event {
            RoomEvent::Joined if self.announces_joins => {
                return self.pending_lines.push_back(format!("NOTICE {channel} :* {nick} has joined"));
            }
            RoomEvent::Left if self.announces_joins => {
                return self.pending_lines.push_back(format!("NOTICE {channel} :* {nick} has left"));
            }
            RoomEvent::Subject(subject) => {
                return self
                    .pending_lines
                    .push_back(format!("TOPIC {channel} :{}", truncated(&strip_control_characters(&subject), 300)));
            }
            RoomEvent::Message(post) if post.is_text() && post.replaced_id.is_some() => {
                (channel, format!("{} (edited)", post.body))
            }
            RoomEvent::Message(post) if post.is_text() && !nick.is_empty() => (channel, post.body),
            RoomEvent::PrivateMessage { to, body }
                if is_middle_parameter(&to) && self.channels.iter().any(|it| it.members.contains(&to)) =>
            {
                (to, body)
            }
            _ => return,
        };
        // Each line names its author, so that a message cannot impersonate someone else or be read as a bot command.
        let (start, text, end) = match text.strip_prefix("/me ") {
            Some(action) => (format!("PRIVMSG {target} :\u{1}ACTION <{nick}> "), action, "\u{1}"),
            None => (format!("PRIVMSG {target} :<{nick}> "), text.as_str(), ""),
        };
        self.pending_lines.extend(
            split_into_lines(text, LINE_BYTES_MAX.saturating_sub(start.len()))
                .iter()
                .map(|piece| format!("{start}{piece}{end}")),
        );
        xmpp.status.sent_messages.inc();
    }
}
