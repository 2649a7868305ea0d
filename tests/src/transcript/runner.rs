//! Runs a transcript against a deployment.

use std::panic::AssertUnwindSafe;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use vesta_xmpp::{Element, ns};

use super::compare::{ElementMatcher, PlaceholderValues};
use super::parse::{Action, MatchMode, Step, Transcript};
use crate::deployment::Endpoints;
use crate::player::{Incoming, TestClient, subscribe};

/// Runs a transcript. The deployment must serve its virtual host.
///
/// # Panics
/// The server's behaviour differs from the transcript. The message names the file and the line.
pub async fn run_transcript(transcript: &Transcript, access: &Endpoints) -> PlaceholderValues {
    for account in transcript.accounts() {
        access.add_user(account).await;
    }
    run_with_bindings(transcript, access, PlaceholderValues::default()).await
}

/// Runs a transcript whose accounts already exist, with the placeholder values of an earlier one.
///
/// # Panics
/// As [`run_transcript`].
pub async fn run_with_bindings(
    transcript: &Transcript,
    access: &Endpoints,
    placeholder_values: PlaceholderValues,
) -> PlaceholderValues {
    let players = transcript.actors.iter().enumerate();
    let players =
        players.map(|(index, actor)| TestClient::new(&actor.name, access.client_config(&actor.address, index)));
    let mut runner = Runner { clients: players.collect(), placeholder_values, marker_count: 0 };
    for step in &transcript.steps {
        let location = format!("{}.xmpp:{}", transcript.name, step.line);
        Location(location).report_on_panic(runner.run_step(step)).await;
    }
    runner.placeholder_values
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
    clients: Vec<TestClient>,
    placeholder_values: PlaceholderValues,
    /// How many times marker messages were sent to drain a client's pending stanzas. The count makes their ids unique.
    marker_count: u32,
}

impl Runner {
    async fn run_step(&mut self, step: &Step) {
        let player = &mut self.clients[step.actor];
        match &step.action {
            Action::Connect => player.connect().await,
            Action::OpenStream => player.open_stream().await,
            Action::RestartStream => {
                player.stream().restart();
                player.open_stream().await;
            }
            Action::StartTls => player.start_tls().await,
            Action::LogIn => player.log_in().await,
            Action::ComeOnline => {
                player.become_available().await;
                self.drain_pending(step.actor, |_, _| {}).await;
            }
            Action::RequestRoster => {
                player.send_iq("type='get'", &format!("<query xmlns='{}'/>", ns::ROSTER)).await;
            }
            Action::Send(xml) => player.send(&expand_macros(&self.placeholder_values.substitute(xml))).await,
            Action::Receive(expected, mode) => self.expect_elements(step.actor, expected, *mode).await,
            Action::ReceiveNothing => self.expect_nothing(step.actor).await,
            Action::ReceiveHeader => match player.receive().await {
                Incoming::Header { .. } => {}
                other => panic!("{} wanted a stream's header and got {}", player.name, describe_incoming(&other)),
            },
            Action::ReceiveStreamEnd => {
                for end in [Incoming::StreamEnd, Incoming::ConnectionEnd] {
                    let incoming = player.receive().await;
                    assert!(incoming == end, "{} wanted {end:?} and got {}", player.name, describe_incoming(&incoming));
                }
                player.drop_connection();
            }
            Action::CloseStream => player.close_stream().await,
            Action::DropConnection => player.drop_connection(),
            Action::Subscribe { contact_actor: other, mutual } => {
                let one = &self.clients[step.actor].config;
                let other = &self.clients[*other].config;
                subscribe(one, other, *mutual).await;
            }
        }
    }

    async fn expect_elements(&mut self, actor: usize, expected: &[Element], mode: MatchMode) {
        let player = &mut self.clients[actor];
        let own_jid = player.is_bound().then(|| player.address().to_owned());
        let comparison =
            ElementMatcher { allows_extra_content: mode == MatchMode::AtLeast, own_jid: own_jid.as_deref() };
        let mut remaining: Vec<_> = expected.iter().collect();
        while !remaining.is_empty() {
            let candidates = if mode == MatchMode::AnyOrder { &remaining[..] } else { &remaining[..1] };
            let actual = match player.receive().await {
                Incoming::Element(element) => element,
                other => panic!("{} wanted\n  {}\nand got {other:?}", player.name, format_elements(candidates)),
            };
            let found = candidates.iter().position(|it| comparison.matches(it, &actual, &mut self.placeholder_values));
            match found {
                Some(index) => drop(remaining.remove(index)),
                None => {
                    panic!("{} wanted\n  {}\nand got\n  {}", player.name, format_elements(candidates), to_xml(&actual))
                }
            }
        }
    }

    async fn expect_nothing(&mut self, actor: usize) {
        let on_unexpected =
            |name: &str, incoming: &Incoming| panic!("{name} wanted nothing and got {}", describe_incoming(incoming));
        self.drain_pending(actor, on_unexpected).await;
    }

    /// Reads everything that has been sent to an actor so far, and passes each such item to `on_unexpected`.
    ///
    /// Every online client sends a marker message to the client `actor`, and every account, including that client's
    /// own, is sent a request. Order between two addresses is guaranteed (RFC 6120 §10.1), so all earlier stanzas have
    /// arrived once the markers and responses have.
    async fn drain_pending(&mut self, actor: usize, on_unexpected: impl Fn(&str, &Incoming)) {
        self.marker_count += 1;
        let address = self.clients[actor].address().to_owned();
        let mut wanted = Vec::new();
        for index in 0..self.clients.len() {
            let id = format!("marker-{}-{index}", self.marker_count);
            let player = &mut self.clients[index];
            if index != actor && player.is_bound() {
                let marker = format!("<message type='headline' to='{address}' id='{id}'><body>marker</body></message>");
                player.send(&marker).await;
                wanted.push(id.clone());
            }
            let account = player.config.account.clone();
            let id = format!("{id}-asked");
            let ping = format!("<iq type='get' to='{account}' id='{id}'><ping xmlns='{}'/></iq>", ns::PING);
            self.clients[actor].send(&ping).await;
            wanted.push(id);
        }
        let player = &mut self.clients[actor];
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
