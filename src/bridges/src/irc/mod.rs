//! The IRC bridge. One IRC connection relays the messages of all XMPP occupants, and each IRC user appears as an
//! occupant of the XMPP room.
//!
//! `line` parses lines and `text` their text, `login` registers, and `features` holds the server's limits. `relay` maps
//! each `channel` to its room, `holders` tells the users of one nickname apart, `masks` recognizes banned users,
//! `announcements` sums up the room's joins, and `outbox` tracks the messages for IRC. This file does the I/O and obeys
//! the server's flood limit.

mod announcements;
mod channel;
mod features;
mod holders;
mod line;
mod login;
mod masks;
mod outbox;
mod relay;
mod text;

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep_until};
use vesta_common::quantity::Period;
use vesta_common::secret::{self, Hidden};

use self::channel::Channel;
use self::line::{Line, is_middle_parameter};
use self::login::Login;
use self::relay::Relay;
use crate::link::{DropReason, Origin};
use crate::net::{self, Endpoint};
use crate::protocol::Protocol;
use crate::xmpp::{ComponentConfig, Events, LinkConfig, RoomConfig, XmppHandle};

/// The longest accepted line; longer ones are skipped. IRCv3 allows 8,191 bytes of tags plus 512 for the rest.
const LINE_BYTES_MAX: usize = 8_703;
/// The least free space in the input buffer before a read.
const READ_BYTES: usize = 4_096;
const NICK_BYTES_MAX: usize = 30;
/// How often the bridge pings the server, and retries its joins and its nickname. Three intervals of silence end the
/// connection.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// A bridge to one IRC network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "IrcBridge")]
pub struct Config {
    /// The XMPP side: `{ domain = "irc.example.com" }`, and for `vesta bridge` also `server` and `secret_file`.
    pub component: ComponentConfig,
    /// The IRC server: `ircs://HOST[:PORT]`, or `irc://HOST[:PORT]` without TLS.
    pub url: String,
    /// PEM file with its CA. Default: the system's.
    pub ca_file: Option<PathBuf>,
    /// The bridge's nickname. Default: `xmpp`.
    pub nick: String,
    /// The account for SASL PLAIN. Without it, a password is sent as the server password.
    pub account: Option<String>,
    /// The password.
    pub password: Option<Hidden>,
    /// File that contains the password, instead of `password`.
    pub password_file: Option<PathBuf>,
    /// How many lines are sent at once. Default: 4.
    pub burst: u32,
    /// The time between further lines. Default: 1 s.
    pub line_interval: Period,
    /// Whether the channel gets a notice when someone joins or leaves the room. Default: `true`.
    pub announce_joins: bool,
    /// What follows an IRC user's nickname in a room. Default: `"|irc"`. Without it, they can take an absent
    /// occupant's.
    pub nick_suffix: String,
    /// IRC nicknames whose messages are not relayed.
    pub ignore: Vec<String>,
    /// Nicknames, accounts, domains and other bridges' domains whose room messages are not relayed.
    pub ignore_xmpp: Vec<String>,
    /// `[{ room = "garden@rooms.example.com", channel = "#garden"
    /// }]`, each perhaps with `room_password` and `channel_key`.
    pub links: Vec<Link>,
}

impl Default for Config {
    fn default() -> Self {
        let nick = "xmpp".into();
        let line_interval = Period::from_secs(1);
        Self {
            component: Default::default(),
            url: Default::default(),
            ca_file: Default::default(),
            nick,
            account: Default::default(),
            password: Default::default(),
            password_file: Default::default(),
            burst: 4,
            line_interval,
            announce_joins: true,
            nick_suffix: "|irc".into(),
            ignore: Default::default(),
            ignore_xmpp: Default::default(),
            links: Default::default(),
        }
    }
}

/// A room and its channel.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "IrcLink")]
pub struct Link {
    /// The room's address.
    pub room: String,
    /// The room's password.
    pub room_password: Option<Hidden>,
    /// The channel's name.
    pub channel: String,
    /// The channel's key.
    pub channel_key: Option<Hidden>,
}

pub(crate) struct Irc {
    config: Config,
    endpoint: Endpoint,
    password: Option<String>,
    relay: Relay,
}

impl Protocol for Irc {
    const NAME: &'static str = "irc";
    type Config = Config;

    fn component_and_remote_url(config: &Config) -> (&ComponentConfig, &str) {
        (&config.component, &config.url)
    }

    fn ignored_occupants(config: &Config) -> &[String] {
        &config.ignore_xmpp
    }

    fn new(config: &Config) -> Result<(Self, Vec<LinkConfig>), String> {
        let endpoint = Endpoint::parse(&config.url, [("irc", 6667), ("ircs", 6697)], config.ca_file.as_deref())?;
        let password = secret::resolve(config.password.as_ref(), config.password_file.as_deref())?;
        if !is_middle_parameter(&config.nick) || config.nick.len() > NICK_BYTES_MAX || config.burst == 0 {
            return Err("nick must be one word of at most 30 bytes, and burst at least 1".into());
        }
        let lacks_password = config.account.is_some() && password.is_none();
        if lacks_password || password.as_ref().is_some_and(|it| it.contains(char::is_control)) {
            return Err("an account needs a password, and that must be one line".into());
        }
        let (channels, links) = parse_links(config)?;
        let relay = Relay::new(channels, config);
        Ok((Self { config: config.clone(), endpoint, password, relay }, links))
    }

    async fn run_session(&mut self, xmpp: &Arc<XmppHandle>, events: &mut Events) -> Result<Infallible, String> {
        let outcome = self.run_connection(xmpp, events).await;
        self.relay.on_disconnect(xmpp);
        outcome
    }

    fn take_unsent(&mut self, _xmpp: &XmppHandle) -> Vec<Origin> {
        self.relay.outbox.take_unsent()
    }
}

/// Validates the links. Returns the IRC side and the XMPP side of each, in the same order.
fn parse_links(config: &Config) -> Result<(Vec<Channel>, Vec<LinkConfig>), String> {
    let mut links = Vec::new();
    let mut channels = Vec::<Channel>::new();
    for Link { room, room_password, channel, channel_key } in &config.links {
        let room = RoomConfig::new(room, room_password.as_ref())?;
        let is_valid_name = is_middle_parameter(channel) && channel.starts_with(['#', '&', '+', '!']);
        let is_valid_key = channel_key.as_ref().is_none_or(|key| is_middle_parameter(&key.0));
        if !is_valid_name || !is_valid_key {
            return Err(format!("{channel:?} is not a channel such as \"#garden\", or its key is not one word"));
        }
        if channels.iter().any(|it| it.room == room.room || it.name.eq_ignore_ascii_case(channel)) {
            return Err(format!("{} or {channel} is linked twice", room.room));
        }
        channels.push(Channel::new(links.len(), room.room.clone(), channel, channel_key.as_ref(), &config.nick_suffix));
        links.push(LinkConfig::for_room(room, channel));
    }
    Ok((channels, links))
}

/// The bytes from the server that have not been parsed yet.
#[derive(Default)]
struct LineReader {
    buffer: Vec<u8>,
    /// Whether the buffer begins within a line that is too long, which is skipped up to its end.
    is_skipping: bool,
}

impl LineReader {
    /// Takes the next complete line out of the buffer.
    fn take_line(&mut self) -> Option<Line> {
        loop {
            let end = self.buffer.iter().position(|byte| *byte == b'\n')?;
            let line = Line::parse(self.buffer.drain(..=end).as_slice(), text::decode);
            if !self.is_skipping {
                return Some(line);
            }
            self.is_skipping = false;
        }
    }

    /// Discards the incomplete line in the buffer if it is too long. Each such line counts as one dropped message.
    fn discard_overlong_line(&mut self, xmpp: &XmppHandle) {
        if self.buffer.len() <= LINE_BYTES_MAX {
            return;
        }
        if !self.is_skipping {
            xmpp.drop_message(&Origin::remote(None, None), DropReason::TooLarge, "an IRC line is too long");
        }
        self.buffer = Vec::new();
        self.is_skipping = true;
    }
}

impl Irc {
    /// Connects, logs in, and relays in both directions until the connection fails.
    async fn run_connection(&mut self, xmpp: &XmppHandle, events: &mut Events) -> Result<Infallible, String> {
        let mut connection = self.endpoint.connect().await?;
        let mut output = Vec::new();
        let mut input = LineReader::default();
        let mut login = Some(Login::begin(&self.config, self.password.as_deref(), &mut output));
        let interval = self.config.line_interval.0;
        // `flood_clears_at` is when the server's flood counter returns to zero. It may be up to `burst_allowance` in
        // the future.
        let mut flood_clears_at = Instant::now();
        let mut last_contact = Instant::now();
        let burst_allowance = interval * (self.config.burst - 1);
        // Notices and confirmations leave half of the burst to messages.
        let spare_allowance = interval * ((self.config.burst - 1) / 2);
        let mut ticks = tokio::time::interval_at(last_contact + PING_INTERVAL, PING_INTERVAL);
        loop {
            net::send(&mut *connection, &mut output).await?;
            input.buffer.reserve(READ_BYTES);
            // The outbox confirms messages in batches, with one PING each. A waiting XMPP event is read before the next
            // line is sent, so that its message can still join the current batch.
            let has_event = !events.is_empty() && self.relay.outbox.has_capacity();
            let is_logged_in = login.is_none();
            let can_send = is_logged_in && !has_event && self.relay.has_line();
            let allowance = if self.relay.outbox.has_urgent_line() { burst_allowance } else { spare_allowance };
            // If the subtraction underflows, any time in the past will do, because the line may be sent at once.
            let next_send = flood_clears_at.checked_sub(allowance).unwrap_or(last_contact);
            tokio::select! {
                read = connection.read_buf(&mut input.buffer) => {
                    net::fail_on_eof(read)?;
                    last_contact = Instant::now();
                    while let Some(line) = input.take_line() {
                        self.on_line(xmpp, &line, &mut login, &mut output)?;
                    }
                    input.discard_overlong_line(xmpp);
                }
                Some(event) = events.recv(), if is_logged_in && self.relay.outbox.has_capacity() => {
                    self.relay.on_event(xmpp, &event);
                }
                () = sleep_until(next_send), if can_send => {
                    flood_clears_at = flood_clears_at.max(Instant::now()) + interval;
                    if let Some(line) = self.relay.next_line() {
                        write_line(&mut output, &line);
                    }
                }
                _ = ticks.tick() => {
                    if last_contact.elapsed() > 3 * PING_INTERVAL {
                        return Err("the server does not answer".into());
                    }
                    write_line(&mut output, "PING :vesta");
                    if is_logged_in {
                        self.relay.join_channels();
                        self.relay.regain_nick();
                    }
                }
            }
        }
    }

    /// Handles a line from the server. `login` becomes `None` once the registration is complete.
    fn on_line(
        &mut self,
        xmpp: &XmppHandle,
        line: &Line,
        login: &mut Option<Login>,
        output: &mut Vec<u8>,
    ) -> Result<(), String> {
        match (line.command.as_str(), login.as_mut()) {
            ("PING", _) => {
                write_line(output, &format!("PONG :{}", line::strip_control_characters(line.last_parameter())))
            }
            ("ERROR", _) => return Err(format!("the server closed the connection: {}", line.last_parameter())),
            (_, None) => self.relay.on_line(xmpp, line),
            (_, Some(state)) => {
                if let Some(nick) = state.on_line(line, output)? {
                    *login = None;
                    self.relay.on_login(xmpp, nick);
                    xmpp.status.mark_connected();
                }
            }
        }
        Ok(())
    }
}

fn write_line(output: &mut Vec<u8>, line: &str) {
    output.extend([line.as_bytes(), b"\r\n"].concat());
}
