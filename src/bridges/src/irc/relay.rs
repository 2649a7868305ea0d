//! Relays messages and membership between IRC channels and XMPP rooms.
//!
//! A *link* pairs one channel with one room, and its id is its index in `channels`. Each message has an `Origin`, which
//! says where to count it and whom to notify if it is dropped. An *incidental* message, such as a topic, does not show
//! whether its link works.

use vesta_common::text::truncated;
use vesta_xmpp::{Element, MessageType, ns};

use super::Config;
use super::channel::{Channel, Membership};
use super::features::Features;
use super::holders::Holders;
use super::line::{LINES_PER_MESSAGE_MAX, Line, is_middle_parameter, split_into_lines, strip_control_characters};
use super::outbox::{Message, Outbox};
use super::text::to_styled_text;
use crate::link::{DropReason, LinkId, Origin};
use crate::xmpp::{Action, Event, Post, RoomEvent, Topic, XmppHandle, new_message};

/// The server's features and limits.
const RPL_ISUPPORT: &str = "005";
/// A channel's topic, after a join.
const RPL_TOPIC: &str = "332";
/// Who has set that topic, and when.
const RPL_TOPICWHOTIME: &str = "333";
/// The end of the replies to a join.
const RPL_ENDOFNAMES: &str = "366";
/// Some of a channel's members. The channel is the last parameter but one.
const RPL_NAMREPLY: &str = "353";
/// "Cannot send to channel".
const ERR_CANNOTSENDTOCHAN: &str = "404";
/// "You are not on that channel".
const ERR_NOTONCHANNEL: &str = "442";
/// The longest nickname of an XMPP occupant that is shown on IRC.
const AUTHOR_BYTES_MAX: usize = 60;

pub(super) struct Relay {
    channels: Vec<Channel>,
    announces_joins: bool,
    ignored_nicks: Vec<String>,
    features: Features,
    holders: Holders,
    configured_nick: String,
    /// The bridge's current nickname.
    nick: String,
    pub(super) outbox: Outbox,
}

fn author_name(nick: &str) -> String {
    strip_control_characters(truncated(nick, AUTHOR_BYTES_MAX))
}

/// A reply addresses the original's author, as is usual on IRC, and has no quotation.
fn text_for_channel(channel: &Channel, post: &Post) -> String {
    let addressee = post.reply_to_nick.as_deref().map(|nick| author_name(channel.without_suffix(nick)));
    let text = match addressee {
        Some(name) if !post.text.starts_with("/me ") && !post.text.starts_with(&name) => {
            format!("{name}: {}", post.text)
        }
        _ => post.text.clone(),
    };
    if post.replaced_id.is_some() { format!("{text} (edited)") } else { text }
}

impl Relay {
    pub(super) fn new(channels: Vec<Channel>, config: &Config) -> Self {
        Self {
            channels,
            announces_joins: config.announce_joins,
            ignored_nicks: config.ignore.clone(),
            features: Default::default(),
            holders: Default::default(),
            configured_nick: config.nick.clone(),
            nick: String::new(),
            outbox: Default::default(),
        }
    }

    pub(super) fn on_login(&mut self, xmpp: &XmppHandle, nick: String) {
        if nick != self.configured_nick {
            let error = format!(
                "the nickname {} is taken or too long, so the bridge has logged in as {nick}",
                self.configured_nick
            );
            xmpp.status.record_error(None, &error);
        }
        self.nick = nick;
        self.features = Features::default();
        // A server without this capability refuses it, and its users are known by their masks.
        self.outbox.push_command("CAP REQ :account-tag".into());
        self.join_channels();
    }

    pub(super) fn join_channels(&mut self) {
        for channel in self.channels.iter().filter(|it| it.membership != Membership::Joined) {
            self.outbox.push_command(channel.join_command());
        }
    }

    /// The configured nickname, within the server's limit.
    fn wanted_nick(&self) -> &str {
        truncated(&self.configured_nick, self.features.nick_bytes.unwrap_or(usize::MAX))
    }

    /// Asks for the configured nickname if the bridge has another, as after its lost connection has kept it.
    pub(super) fn regain_nick(&mut self) {
        if !self.features.is_same(&self.nick, self.wanted_nick()) {
            self.outbox.push_command(format!("NICK {}", self.wanted_nick()));
        }
    }

    fn is_ignored(&self, nick: &str) -> bool {
        self.ignored_nicks.iter().any(|it| self.features.is_same(it, nick))
    }

    pub(super) fn has_line(&self) -> bool {
        self.outbox.has_line() || self.channels.iter().any(|it| !it.announcements.is_empty())
    }

    /// The next line to send. Joins are announced only when nothing else waits.
    pub(super) fn next_line(&mut self) -> Option<String> {
        if !self.outbox.has_line() {
            for link in 0..self.channels.len() {
                if !self.channels[link].announcements.is_empty() {
                    let text = self.channels[link].announcements.take_text();
                    self.outbox.push_notice(self.notice_line(&self.channels[link].name, &text));
                }
            }
        }
        self.outbox.next_line()
    }

    pub(super) fn on_disconnect(&mut self, xmpp: &XmppHandle) {
        for channel in &mut self.channels {
            channel.set_membership(xmpp, Membership::Joining);
        }
        for origin in self.outbox.on_disconnect() {
            xmpp.drop_message(&origin, DropReason::Unconfirmed, "the connection to the IRC server was lost");
        }
    }

    fn find_link(&self, channel: &str) -> Option<LinkId> {
        self.channels.iter().position(|it| self.features.is_same(&it.name, channel))
    }

    /// Handles a line from the server after the login.
    pub(super) fn on_line(&mut self, xmpp: &XmppHandle, line: &Line) {
        let nick = line.nick.as_str();
        let features = &self.features;
        for channel in &mut self.channels {
            channel.observe_sender(xmpp, features, &mut self.holders, line);
        }
        match line.command.as_str() {
            RPL_ISUPPORT => self.on_features(xmpp, line),
            "PONG" => self.on_pong(xmpp, line),
            "INVITE" if self.find_link(line.parameter(1)).is_some() => self.join_channels(),
            "NICK" if features.is_same(nick, &self.nick) => self.nick = line.parameter(0).into(),
            "NICK" | "QUIT" => {
                for channel in &mut self.channels {
                    if line.command == "NICK" {
                        channel.rename_member(xmpp, features, &mut self.holders, line);
                    } else {
                        channel.remove_member(xmpp, features, nick);
                    }
                }
                if features.is_same(nick, self.wanted_nick()) {
                    self.regain_nick();
                }
            }
            "PRIVMSG" | "NOTICE" | "TOPIC" if self.is_ignored(nick) => {}
            "PRIVMSG" if is_middle_parameter(nick) && features.is_same(line.parameter(0), &self.nick) => {
                self.on_private_message(xmpp, line)
            }
            _ if line.is_error() => self.on_error(xmpp, line),
            command => {
                let position = match command {
                    RPL_NAMREPLY => line.parameters.len().saturating_sub(2),
                    RPL_TOPIC | RPL_TOPICWHOTIME | RPL_ENDOFNAMES => 1,
                    _ => 0,
                };
                if let Some(link) = self.find_link(line.parameter(position)) {
                    self.on_channel_line(xmpp, link, line);
                }
            }
        }
    }

    /// Handles a PONG. The outbox sends a numbered PING after each batch of messages, so the PONG shows that the server
    /// has processed the batch. Its messages count as delivered, unless an error reply came first.
    fn on_pong(&mut self, xmpp: &XmppHandle, line: &Line) {
        // The batches' tokens begin at 1. The token of a keep-alive PING is not a number, and settles no batch.
        let token = line.last_parameter().parse().unwrap_or(0);
        for (origin, refusal) in self.outbox.on_pong(token) {
            match refusal {
                Some(cause) => xmpp.drop_message(&origin, DropReason::Refused, &cause),
                None => xmpp.status.count_delivered(&origin),
            }
        }
    }

    /// Applies the server's limits and case mapping.
    fn on_features(&mut self, xmpp: &XmppHandle, line: &Line) {
        for token in line.parameters.iter().skip(1) {
            self.features.apply(token);
        }
        // The login has to guess the limit, and may have shortened the nickname too much.
        let longest = truncated(&self.configured_nick, self.features.nick_bytes.unwrap_or(0));
        if longest.len() > self.nick.len() {
            self.outbox.push_command(format!("NICK {longest}"));
        }
        for link in 0..self.channels.len() {
            if self.find_link(&self.channels[link].name) != Some(link) {
                let reason = "an earlier link has the same channel under this server's case mapping";
                self.channels[link].set_membership(xmpp, Membership::Excluded(reason.into()));
            }
        }
    }

    /// Attributes an error reply to the oldest unconfirmed batch, and to the channel that it names.
    fn on_error(&mut self, xmpp: &XmppHandle, line: &Line) {
        let names = |name: &str| line.parameters.iter().skip(1).any(|it| self.features.is_same(it, name));
        // "No text to send", "Input line was too long" and IRCv3's standard replies need not name the target.
        let is_about_message =
            matches!((line.command.as_str(), line.parameter(0)), ("412" | "417", _) | ("FAIL", "PRIVMSG" | "TOPIC"));
        self.outbox.on_error(|target| is_about_message || names(target), line.last_parameter());
        if let Some(channel) = self.channels.iter_mut().find(|it| names(&it.name)) {
            // While the bridge is joining, any error but a refused message means that the join has failed.
            let is_excluded = if channel.membership == Membership::Joined {
                line.command == ERR_NOTONCHANNEL
            } else {
                line.command != ERR_CANNOTSENDTOCHAN
            };
            if is_excluded {
                channel.set_membership(xmpp, Membership::Excluded(format!("cannot join: {}", line.last_parameter())));
            }
        }
    }

    /// Relays a linked channel's joins, departures, messages and topic to its room.
    fn on_channel_line(&mut self, xmpp: &XmppHandle, link: LinkId, line: &Line) {
        let nick = line.nick.as_str();
        let features = &self.features;
        let channel = &mut self.channels[link];
        let is_own = |nick: &str| features.is_same(nick, &self.nick);
        // A NOTICE must get no automatic reply (RFC 2812 §3.3.2).
        let may_get_reply = line.command != "NOTICE" && is_middle_parameter(nick);
        let origin = Origin::remote(Some(link), may_get_reply.then_some(nick));
        match line.command.as_str() {
            "JOIN" if is_own(nick) => channel.set_membership(xmpp, Membership::Joined),
            "JOIN" => channel.add_member(xmpp, features, &mut self.holders, nick, line),
            RPL_NAMREPLY => {
                let names = line.last_parameter().split(' ').map(|it| features.strip_rank(it));
                for name in names.filter(|it| !it.is_empty() && !is_own(it)) {
                    channel.add_listed_member(xmpp, features, name);
                }
            }
            "PART" | "KICK" => {
                let departed = if line.command == "KICK" { line.parameter(1) } else { nick };
                if is_own(departed) {
                    let reason = format!("removed from the channel: {}", line.last_parameter());
                    channel.set_membership(xmpp, Membership::Excluded(reason));
                } else {
                    channel.remove_member(xmpp, features, departed);
                }
            }
            "PRIVMSG" | "NOTICE" if !is_own(nick) && !nick.is_empty() => {
                let Some(text) = to_styled_text(line.parameter(1)) else { return };
                // A sender outside the channel gets no room occupant, because no PART or QUIT would ever remove it.
                let member = channel.member(features, nick);
                let text = if member.is_some() { text } else { format!("<{nick}> {text}") };
                let message = new_message(MessageType::Groupchat, &text);
                xmpp.try_enqueue(Some(link), Action::room_message(&channel.room, member, message).with_origin(origin));
            }
            "TOPIC" => {
                let topic = channel.topic.insert(to_styled_text(line.parameter(1)).unwrap_or_default());
                if !is_own(nick) {
                    xmpp.set_subject(&channel.room, topic);
                }
            }
            // A topic that has not changed since the last connection must not undo a newer subject.
            RPL_TOPIC => {
                if let Some(text) =
                    to_styled_text(line.last_parameter()).filter(|it| channel.topic.as_ref() != Some(it))
                {
                    channel.topic = Some(text.clone());
                    channel.found_topic = Some(Topic { text, set_ms: None });
                }
            }
            RPL_TOPICWHOTIME if let Some(topic) = &mut channel.found_topic => {
                topic.set_ms = line.parameter(3).parse::<u64>().ok().and_then(|seconds| seconds.checked_mul(1_000));
            }
            RPL_ENDOFNAMES if let Some(topic) = channel.found_topic.take() => xmpp.adopt_subject(&channel.room, topic),
            _ => {}
        }
    }

    /// Relays `NICKNAME: text`, sent to the bridge, to that occupant of a room whose channel the sender is in.
    fn on_private_message(&self, xmpp: &XmppHandle, line: &Line) {
        let Some(text) = to_styled_text(line.parameter(1)) else { return };
        let origin = |link| Origin::remote(link, Some(&line.nick)).incidental(true);
        for channel in &self.channels {
            if let Some(action) = self.private_message_in(xmpp, channel, &line.nick, &text) {
                let link = Some(channel.link);
                xmpp.try_enqueue(link, action.with_origin(origin(link)));
                return;
            }
        }
        let cause = "it names no occupant. Write \"NICKNAME: text\" to reach someone in a room that is linked with your channel";
        xmpp.drop_message(&origin(None), DropReason::NoTarget, cause);
    }

    /// Converts `NICKNAME: text` to a private message in the channel's room. `None` unless that room has such an
    /// occupant and the sender is in the channel.
    fn private_message_in(
        &self,
        xmpp: &XmppHandle,
        channel: &Channel,
        sender_nick: &str,
        text: &str,
    ) -> Option<Action> {
        let (to, body) = text.split_once(": ")?;
        if !xmpp.has_occupant(&channel.room, to) {
            return None;
        }
        let mut private = new_message(MessageType::Chat, body).with_to(channel.room.with_resource(to).ok()?);
        private.append(&Element::new(ns::MUC_USER, "x"));
        let sender = channel.member(&self.features, sender_nick)?;
        Some(Action::room_message(&channel.room, Some(sender), private))
    }

    /// Queues the IRC lines for an event from XMPP.
    pub(super) fn on_event(&mut self, xmpp: &XmppHandle, event: &Event) {
        match event {
            Event::Room { room, event: RoomEvent::Message(post), .. } if xmpp.is_removed(room, post) => {}
            Event::Room { room, nick, event: room_event } => {
                let Some(link) = self.channels.iter().position(|it| it.room == *room) else { return };
                let nick = author_name(nick);
                self.announce(link, &nick, room_event);
                let report_loss = |reason, cause: &str| xmpp.drop_event(event, reason, cause);
                if let Some(message) = self.convert(&self.channels[link], &nick, room_event, &report_loss) {
                    self.outbox.push_message(Message { origin: xmpp.origin_of(event), ..message });
                }
            }
            Event::Notice { user, text, .. } => self.outbox.push_notice(self.notice_line(user, text)),
            Event::InRoom { room, .. } => {
                if let Some(channel) = self.channels.iter().find(|it| it.room == *room) {
                    channel.join_all_members(xmpp);
                }
            }
            _ => xmpp.drop_event(event, DropReason::Unsupported, "send private messages through the linked room"),
        }
    }

    fn announce(&mut self, link: LinkId, nick: &str, event: &RoomEvent) {
        let Channel { announcements, membership, .. } = &mut self.channels[link];
        if !self.announces_joins || matches!(membership, Membership::Excluded(_)) {
            return;
        }
        match event {
            RoomEvent::Joined => announcements.on_join(nick),
            RoomEvent::Left(_) => announcements.on_leave(nick),
            RoomEvent::Renamed { old_nick, .. } => {
                announcements.on_leave(&author_name(old_nick));
                announcements.on_join(nick);
            }
            _ => {}
        }
    }

    fn notice_line(&self, target: &str, text: &str) -> String {
        let line = format!("NOTICE {target} :{}", strip_control_characters(text));
        truncated(&line, self.features.command_bytes(&self.nick)).into()
    }

    /// Converts a room's event to IRC lines, and calls `report_loss` if IRC does not get all of it.
    fn convert(
        &self,
        channel: &Channel,
        nick: &str,
        event: &RoomEvent,
        report_loss: &dyn Fn(DropReason, &str),
    ) -> Option<Message> {
        let discard = |reason, cause: &str| {
            report_loss(reason, cause);
            None
        };
        if let Membership::Excluded(reason) = &channel.membership {
            return discard(DropReason::LinkDown, &format!("the bridge is not in {}: {reason}", channel.name));
        }
        let name = &channel.name;
        let (target, text) = match event {
            RoomEvent::Joined | RoomEvent::Left(_) | RoomEvent::Renamed { .. } => return None,
            RoomEvent::Subject(subject) => return Some(self.topic_command(name, subject, report_loss)),
            RoomEvent::Message(post) if !post.is_text() => {
                return discard(DropReason::Unsupported, "IRC has no reactions or retractions");
            }
            // A message without a nickname is from the room itself.
            RoomEvent::Message(post) if nick.is_empty() => {
                let lines = vec![self.notice_line(name, &format!("* {}", post.text))];
                return Some(Message { target: name.into(), origin: None, lines });
            }
            RoomEvent::Message(post) => (name.as_str(), text_for_channel(channel, post)),
            RoomEvent::PrivateMessage { to, body }
                if let Some(recipient) = channel.nick_of(to)
                    && is_middle_parameter(recipient) =>
            {
                (recipient, body.clone())
            }
            RoomEvent::PrivateMessage { .. } => {
                return discard(DropReason::NoTarget, "the recipient has left the channel");
            }
        };
        self.privmsg_commands(target, nick, &text, report_loss)
    }

    /// The command that sets a channel's topic, shortened to the server's limits.
    fn topic_command(&self, name: &str, subject: &str, report_loss: &dyn Fn(DropReason, &str)) -> Message {
        let start = format!("TOPIC {name} :");
        let topic = strip_control_characters(subject);
        let bytes_left_in_line = self.features.command_bytes(&self.nick).saturating_sub(start.len());
        let bytes_max = bytes_left_in_line.min(self.features.topic_bytes.unwrap_or(usize::MAX));
        if topic.len() > bytes_max {
            report_loss(DropReason::Truncated, &format!("the channel's topic has at most {bytes_max} bytes"));
        }
        Message { target: name.into(), origin: None, lines: vec![start + truncated(&topic, bytes_max)] }
    }

    /// Splits the text of the occupant `nick` into commands. `None` if the text is blank.
    fn privmsg_commands(
        &self,
        target: &str,
        nick: &str,
        text: &str,
        report_loss: &dyn Fn(DropReason, &str),
    ) -> Option<Message> {
        let command_bytes = self.features.command_bytes(&self.nick);
        // Each line names its author, so that a message cannot impersonate someone else or be read as a bot command.
        let (start, text, end) = match text.strip_prefix("/me ") {
            Some(action) => (format!("PRIVMSG {target} :\u{1}ACTION <{nick}> "), action, "\u{1}"),
            None => (format!("PRIVMSG {target} :<{nick}> "), text, ""),
        };
        let pieces = split_into_lines(text, command_bytes.saturating_sub(start.len() + end.len()));
        if pieces.is_empty() {
            report_loss(DropReason::Unsupported, "IRC has no blank messages");
            return None;
        }
        if pieces.len() > LINES_PER_MESSAGE_MAX {
            report_loss(
                DropReason::Truncated,
                &format!("IRC gets the first {LINES_PER_MESSAGE_MAX} lines of a message"),
            );
        }
        Some(Message {
            target: target.into(),
            origin: None,
            lines: pieces.iter().map(|piece| format!("{start}{piece}{end}")).collect(),
        })
    }
}
