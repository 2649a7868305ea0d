//! Runs a transcript against a deployment.

use std::panic::AssertUnwindSafe;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use vesta_xmpp::{Element, ns};

use super::compare::{Bindings, Comparison};
use super::parse::{Action, MatchMode, Step, Transcript};
use crate::deployment::Access;
use crate::player::{Incoming, Player, subscribe};

/// Runs a transcript. The deployment must serve its virtual host.
///
/// # Panics
/// The server's behaviour differs from the transcript. The message names the file and the line.
pub async fn run_transcript(transcript: &Transcript, access: &Access) -> Bindings {
    for account in transcript.accounts() {
        access.add_user(account).await;
    }
    run_with_bindings(transcript, access, Bindings::default()).await
}

/// Runs a transcript whose accounts already exist, with the placeholder values of an earlier one.
///
/// # Panics
/// As [`run_transcript`].
pub async fn run_with_bindings(transcript: &Transcript, access: &Access, bindings: Bindings) -> Bindings {
    let players = transcript.actors.iter().enumerate();
    let players = players.map(|(index, actor)| Player::new(&actor.name, access.client(&actor.address, index)));
    let mut runner = Runner { players: players.collect(), bindings, marker_count: 0 };
    for step in &transcript.steps {
        let location = format!("{}.xmpp:{}", transcript.name, step.line);
        Location(location).report_on_panic(runner.run_step(step)).await;
    }
    runner.bindings
}

/// The current position in a transcript, printed when a step panics.
struct Location(String);

impl Location {
    async fn report_on_panic(self, step: impl Future<Output = ()>) {
        let mut step = std::pin::pin!(step);
        std::future::poll_fn(|context| {
            let polled = std::panic::catch_unwind(AssertUnwindSafe(|| step.as_mut().poll(context)));
            polled.unwrap_or_else(|panic| {
                eprintln!("{}: the step above failed", self.0);
                std::panic::resume_unwind(panic)
            })
        })
        .await;
    }
}

struct Runner {
    players: Vec<Player>,
    bindings: Bindings,
    /// The number of marker rounds so far. It makes the ids of marker messages unique.
    marker_count: u32,
}

impl Runner {
    async fn run_step(&mut self, step: &Step) {
        let player = &mut self.players[step.actor];
        match &step.action {
            Action::Connect => player.connect().await,
            Action::Open => player.open_stream().await,
            Action::Restart => {
                player.stream().restart();
                player.open_stream().await;
            }
            Action::StartTls => player.start_tls().await,
            Action::LogIn => player.log_in().await,
            Action::ComeOnline => {
                player.come_online().await;
                self.drain_pending(step.actor, |_, _| {}).await;
            }
            Action::RequestRoster => {
                player.send_iq("type='get'", &format!("<query xmlns='{}'/>", ns::ROSTER)).await;
            }
            Action::Send(xml) => player.send(&expand_macros(&self.bindings.substitute(xml))).await,
            Action::Receive(expected, mode) => self.receive(step.actor, expected, *mode).await,
            Action::ReceiveNothing => self.receive_nothing(step.actor).await,
            Action::ReceiveHeader => match player.receive().await {
                Incoming::Header { .. } => {}
                other => panic!("{} wanted a stream's header and got {}", player.name, describe_incoming(&other)),
            },
            Action::ReceiveEnd => {
                for end in [Incoming::StreamEnd, Incoming::ConnectionEnd] {
                    let incoming = player.receive().await;
                    assert!(incoming == end, "{} wanted {end:?} and got {}", player.name, describe_incoming(&incoming));
                }
                player.drop_connection();
            }
            Action::CloseStream => player.close_stream().await,
            Action::DropConnection => player.drop_connection(),
            Action::Subscribe { other, mutual } => {
                let (one, other) = (&self.players[step.actor].config, &self.players[*other].config);
                subscribe(one, other, *mutual).await;
            }
        }
    }

    async fn receive(&mut self, actor: usize, expected: &[Element], mode: MatchMode) {
        let player = &mut self.players[actor];
        let own_jid = player.is_bound().then(|| player.address().to_owned());
        let comparison = Comparison { allows_extra: mode == MatchMode::AtLeast, own_jid: own_jid.as_deref() };
        let mut remaining: Vec<_> = expected.iter().collect();
        while !remaining.is_empty() {
            let candidates = if mode == MatchMode::AnyOrder { &remaining[..] } else { &remaining[..1] };
            let actual = match player.receive().await {
                Incoming::Element(element) => element,
                other => panic!("{} wanted\n  {}\nand got {other:?}", player.name, format_elements(candidates)),
            };
            let found = candidates.iter().position(|it| comparison.matches(it, &actual, &mut self.bindings));
            match found {
                Some(index) => drop(remaining.remove(index)),
                None => {
                    panic!("{} wanted\n  {}\nand got\n  {}", player.name, format_elements(candidates), to_xml(&actual))
                }
            }
        }
    }

    async fn receive_nothing(&mut self, actor: usize) {
        let on_unexpected =
            |name: &str, incoming: &Incoming| panic!("{name} wanted nothing and got {}", describe_incoming(incoming));
        self.drain_pending(actor, on_unexpected).await;
    }

    /// Reads everything that has been sent to an actor so far, and passes each such item to `on_unexpected`.
    ///
    /// Every online actor sends a marker, and every account, including the actor's own, is sent a request. Order between two addresses is
    /// guaranteed (RFC 6120 §10.1), so all earlier stanzas have arrived once the markers and responses have.
    async fn drain_pending(&mut self, actor: usize, on_unexpected: impl Fn(&str, &Incoming)) {
        self.marker_count += 1;
        let address = self.players[actor].address().to_owned();
        let mut wanted = Vec::new();
        for index in 0..self.players.len() {
            let id = format!("marker-{}-{index}", self.marker_count);
            let player = &mut self.players[index];
            if index != actor && player.is_bound() {
                let marker = format!("<message type='headline' to='{address}' id='{id}'><body>marker</body></message>");
                player.send(&marker).await;
                wanted.push(id.clone());
            }
            let account = player.config.account.clone();
            let id = format!("{id}-asked");
            let ping = format!("<iq type='get' to='{account}' id='{id}'><ping xmlns='{}'/></iq>", ns::PING);
            self.players[actor].send(&ping).await;
            wanted.push(id);
        }
        let player = &mut self.players[actor];
        while !wanted.is_empty() {
            let incoming = player.receive().await;
            let found = match &incoming {
                Incoming::Element(it) => wanted.iter().position(|id| it.attribute("id") == Some(id)),
                Incoming::Header { .. } => None,
                end => panic!("{} was disconnected: {end:?}", player.name),
            };
            match found {
                Some(index) => drop(wanted.remove(index)),
                None => on_unexpected(&player.name, &incoming),
            }
        }
    }
}

/// Expands `{plain:USER:PASSWORD}` and `{text*COUNT}`.
fn expand_macros(text: &str) -> String {
    let Some((before, rest)) = text.split_once('{') else { return text.to_owned() };
    let Some((inside, after)) = rest.split_once('}') else { return text.to_owned() };
    let value = if let Some(credentials) = inside.strip_prefix("plain:") {
        BASE64_STANDARD.encode(format!("\0{}", credentials.replace(':', "\0")))
    } else if let Some((repeated, count)) = inside.rsplit_once('*') {
        repeated.repeat(count.parse().expect("a count"))
    } else {
        panic!("the placeholder {{{inside}}} is not bound")
    };
    format!("{before}{value}{}", expand_macros(after))
}

fn to_xml(element: &Element) -> String {
    String::from_utf8_lossy(&element.to_bytes(ns::CLIENT)).into_owned()
}

fn format_elements(elements: &[&Element]) -> String {
    elements.iter().map(|it| to_xml(it)).collect::<Vec<_>>().join("\n  ")
}

fn describe_incoming(incoming: &Incoming) -> String {
    match incoming {
        Incoming::Element(element) => to_xml(element),
        other => format!("{other:?}"),
    }
}
