//! Runs the manual's bots through random faults. Afterwards each bot is in its room, and has printed every message once
//! or has reported a gap. `VESTA_TEST_SEED` chooses another sequence of faults.

use std::collections::BTreeSet;
use std::time::Duration;

use vesta_client::extension::Subscription;
use vesta_client::message::Message;
use vesta_client::xmpp::MessageType::Chat;
use vesta_client::xmpp::PresenceType::Available;
use vesta_client::xmpp::payload::muc::Role;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::xmpp::{BareJid, Envelope, IqType, StanzaType};
use vesta_client::{Client, Room, account};
use vesta_tests::deployment::PASSWORD;
use vesta_tests::ledger::relay::Relay;
use vesta_tests::process::{Process, ProcessOptions, profile_directory};
use vesta_tests::{poll_until, with_timeout};

use super::next_item;
use super::server::{Server, User};

const STEPS: usize = 300;
const ROOM_BOTS: usize = 3;
/// Longer than the longest pause of a bot that reconnects, and of one that rejoins.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(150);

/// Contents that a stranger sends in messages, presence and requests.
fn odd_contents() -> Vec<String> {
    vec![
        format!("<n xmlns='urn:x'>{}{}</n>", "<n>".repeat(28), "</n>".repeat(28)),
        format!("<n xmlns='urn:x'>{}{}</n>", "<n>".repeat(100), "</n>".repeat(100)),
        format!("<n xmlns='urn:x'>{}</n>", "x".repeat(100_000)),
        "<x xmlns='http://jabber.org/protocol/muc#user'><item jid='i♥u@x'/><status code='110'/></x>".into(),
        "<result xmlns='urn:xmpp:mam:2' id=''><forwarded xmlns='urn:xmpp:forward:0'/></result>".into(),
        "<received xmlns='urn:xmpp:carbons:2'/>".into(),
        "<query xmlns='jabber:iq:roster'><item jid='@'/></query>".into(),
        "<delay xmlns='urn:xmpp:delay' stamp='yesterday'/>".into(),
    ]
}

/// An example program, behind a link of its own.
struct Bot {
    account: BareJid,
    link: Relay,
    process: Process,
    /// The numbers of the messages that the server has accepted for it.
    expected: BTreeSet<usize>,
}

impl Bot {
    /// Starts `room_bot` in this room, or else `echo_bot`.
    async fn start(server: &Server, name: &str, room: Option<&BareJid>) -> Self {
        let account = server.jid(&format!("{name}@")).to_bare();
        let link = Relay::start(server.starttls_address).await;
        let certificate = server.certificate_path().display().to_string();
        let port = link.address.port().to_string();
        let (example, arguments) = match room {
            Some(room) => ("room_bot", vec![room.as_str(), name]),
            None => ("echo_bot", vec![account.as_str(), PASSWORD, "127.0.0.1", &port, &certificate]),
        };
        let environment = [
            ("XMPP_ACCOUNT", account.to_string()),
            ("XMPP_PASSWORD", PASSWORD.into()),
            ("XMPP_SERVER", link.address.to_string()),
            ("XMPP_CA", certificate.clone()),
        ];
        let environment = environment.map(|(name, value)| (name.into(), value)).into();
        let options = ProcessOptions { environment, ..ProcessOptions::default() };
        let program = profile_directory().join("examples").join(example);
        let log = server.directory().join(format!("{name}.log"));
        let process = Process::start_program(name, &program, &arguments, &log, &options);
        Self { account, link, process, expected: BTreeSet::new() }
    }

    /// The numbers of the messages that it has printed.
    fn seen(&self) -> Vec<usize> {
        let number_in = |line: &str| line.split_once("\"message ")?.1.strip_suffix('"')?.parse().ok();
        self.process.read_log().lines().filter_map(number_in).collect()
    }

    fn gap_count(&self) -> usize {
        self.process.read_log().matches("messages may be missing").count()
    }

    /// The number of runs of consecutive messages that it has not printed.
    fn missing_run_count(&self) -> usize {
        let seen = BTreeSet::from_iter(self.seen());
        let is_seen = Vec::from_iter(self.expected.iter().map(|number| seen.contains(number)));
        is_seen.chunk_by(|one, other| one == other).filter(|run| !run[0]).count()
    }
}

/// The room's owner, whose link has no faults.
struct Host {
    user: User,
    room: Room,
    messages: Subscription<Message>,
}

impl Host {
    async fn join(server: &Server, address: &BareJid) -> Self {
        let user = User::new_online(server.config("romeo")).await;
        let messages = user.messages();
        let room = poll_until("the room", async || user.join(address, "Romeo", Join::default()).await.ok()).await;
        Self { user, room, messages }
    }

    async fn say(&mut self, number: usize) {
        let body = format!("message {number}");
        self.room.send(&body).await.expect("a session");
        while next_item(&mut self.messages).await.body.as_ref() != Some(&body) {}
    }
}

struct Run {
    server: Server,
    host: Host,
    room_bots: Vec<Bot>,
    echo_bot: Bot,
    random: fastrand::Rng,
}

impl Run {
    async fn start(mut server: Server) -> Self {
        let seed = std::env::var("VESTA_TEST_SEED").map_or(1, |seed| seed.parse().expect("a number"));
        for name in ["romeo", "tybalt", "echo", "bot0", "bot1", "bot2"] {
            account::register(&server.config(name)).await.expect("the registration");
        }
        let address = server.jid("garden@rooms.").to_bare();
        let host = Host::join(&server, &address).await;
        host.room.set_options(&[("muc#roomconfig_persistentroom", "1")]).await.expect("the configuration");
        let mut room_bots = Vec::new();
        for number in 0..ROOM_BOTS {
            room_bots.push(Bot::start(&server, &format!("bot{number}"), Some(&address)).await);
        }
        let echo_bot = Bot::start(&server, "echo", None).await;
        poll_until("the echo bot", async || {
            host.user.chat(echo_bot.account.clone(), "Hello").await.expect("a session");
            echo_bot.process.read_log().contains("Hello").then_some(())
        })
        .await;
        poll_until("the bots", async || (host.room.occupants().len() > ROOM_BOTS).then_some(())).await;
        // ejabberd writes its accounts and rooms to the disk only later.
        server.restart().await;
        let host = Host::join(&server, &address).await;
        Self { server, host, room_bots, echo_bot, random: fastrand::Rng::with_seed(seed) }
    }

    fn random_bot(&mut self) -> &Bot {
        self.room_bots.get(self.random.usize(..=ROOM_BOTS)).unwrap_or(&self.echo_bot)
    }

    async fn say_in_room(&mut self, number: usize) {
        self.host.say(number).await;
        for bot in &mut self.room_bots {
            bot.expected.insert(number);
        }
    }

    async fn chat(&mut self, number: usize) {
        self.host.user.chat(self.echo_bot.account.clone(), &format!("message {number}")).await.expect("a session");
        self.host.user.ping(None).await.expect("a session");
        self.echo_bot.expected.insert(number);
    }

    async fn restart_server(&mut self, is_killed: bool) {
        if is_killed {
            self.server.kill().await;
        }
        self.server.restart().await;
        // The other servers keep a session's unacknowledged messages only in memory.
        if self.server.implementation != "vesta" {
            let seen = self.echo_bot.seen();
            self.echo_bot.expected.retain(|number| seen.contains(number));
        }
        self.host = Host::join(&self.server, &self.host.room.jid().clone()).await;
    }

    async fn kick(&mut self) {
        let nick = format!("bot{}", self.random.usize(..ROOM_BOTS));
        if let Err(error) = self.host.room.set_role(&nick, Role::None, None).await {
            assert!(matches!(error, vesta_client::Error::Refused(_)), "{error}");
        }
    }

    async fn send_odd_stanza(&mut self) {
        let content = self.random.choice(odd_contents()).expect("a content");
        let to = self.random_bot().account.clone();
        let occupant = self.host.room.occupants().into_iter().filter_map(|it| it.jid).find(|jid| jid.to_bare() == to);
        let to = occupant.unwrap_or(to.into());
        let kinds = [StanzaType::Message(Chat), StanzaType::Presence(Available), StanzaType::Iq(IqType::Set)];
        let mut stanza = Envelope::new(self.random.choice(kinds).expect("a kind")).with_to(to);
        stanza.id = Some("odd".into());
        stanza.content = content.into();
        let (stranger, events) = Client::connect(self.server.config("tybalt")).await.expect("the login");
        // The server may end the stranger's stream instead of passing the stanza on.
        let send = async {
            stranger.send(stanza).await.expect("a session");
            stranger.close().await;
        };
        with_timeout("the stranger", async { tokio::join!(send, events.discard()) }).await;
    }

    async fn take_step(&mut self, number: usize) {
        let choice = self.random.usize(..100);
        println!("step {number}: {choice}");
        match choice {
            0..40 => self.say_in_room(number).await,
            40..55 => self.chat(number).await,
            55..65 => self.random_bot().link.cut_connections(),
            65..72 => self.random_bot().link.set_delay(Duration::from_millis(300)),
            72..82 => self.random_bot().link.set_delay(Duration::ZERO),
            82..87 => self.kick().await,
            87..97 => self.send_odd_stanza().await,
            _ => self.restart_server(choice == 99 || number.is_multiple_of(2)).await,
        }
        tokio::time::sleep(Duration::from_millis(self.random.u64(..400))).await;
    }

    fn bots(&mut self) -> impl Iterator<Item = &mut Bot> {
        self.room_bots.iter_mut().chain([&mut self.echo_bot])
    }

    /// Sends further messages until each bot has printed one of them.
    async fn wait_for_recovery(&mut self) {
        self.bots().for_each(|bot| bot.link.set_delay(Duration::ZERO));
        self.chat(STEPS).await;
        for number in STEPS..STEPS + RECOVERY_TIMEOUT.as_secs() as usize {
            self.say_in_room(number).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            for bot in self.bots() {
                assert!(bot.process.is_running(), "{} has ended:\n{}", bot.account, bot.process.read_log());
            }
            let is_current = |bot: &Bot| bot.expected.last().is_some_and(|last| bot.seen().contains(last));
            if self.bots().all(|bot| is_current(bot)) {
                return;
            }
        }
        panic!("a bot has not recovered: {:#?}", Vec::from_iter(self.bots().map(|bot| bot.process.read_log())));
    }
}

async fn check_bots_survive(server: Server, has_room_archive: bool) {
    let mut run = Box::pin(Run::start(server)).await;
    for number in 0..STEPS {
        Box::pin(run.take_step(number)).await;
    }
    run.wait_for_recovery().await;
    assert_eq!(run.host.room.occupants().len(), ROOM_BOTS + 1);
    for bot in run.bots() {
        let seen = bot.seen();
        let report = format!("{} should have seen {:?}:\n{}", bot.account, bot.expected, bot.process.read_log());
        assert_eq!(BTreeSet::from_iter(&seen).len(), seen.len(), "a duplicate; {report}");
        let excused_runs = if has_room_archive { 0 } else { bot.gap_count() };
        assert!(bot.missing_run_count() <= excused_runs, "{report}");
    }

    // The tests' ejabberd with an archive leaves a lost session's messages to that archive.
    if run.server.implementation != "ejabberd" || !has_room_archive {
        run.echo_bot.process.kill().await;
        run.chat(STEPS + 1).await;
        Bot::start(&run.server, "echo", None).await.process.wait_for_log(&format!("message {}", STEPS + 1)).await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --full library"]
async fn bots_survive_faults_of_vesta() {
    check_bots_survive(Server::start_vesta("").await, true).await;
}

#[tokio::test]
#[ignore = "slow; needs Prosody, OpenSSL: tests/run --full library"]
async fn bots_survive_faults_of_prosody() {
    check_bots_survive(Server::start_third_party("prosody").await, true).await;
}

#[tokio::test]
#[ignore = "slow; needs ejabberd, OpenSSL: tests/run --full library"]
async fn bots_survive_faults_of_ejabberd_without_an_archive() {
    check_bots_survive(Server::start_third_party_with("ejabberd", &["--no-channel-binding"]).await, false).await;
}

#[tokio::test]
#[ignore = "slow; needs ejabberd, OpenSSL, PostgreSQL: tests/run --full library"]
async fn bots_survive_faults_of_ejabberd() {
    let server = Server::start_third_party_with("ejabberd", &["--no-channel-binding", "--archive"]).await;
    check_bots_survive(server, true).await;
}
