//! The other networks behind one interface: a real server each, and the people on it.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use vesta_tests::deployment::free_address;
use vesta_tests::pki::Ca;
use vesta_tests::poll_until;
use vesta_tests::process::Process;

use crate::bridges::irc::{connect_irc_user, start_inspircd_with_account, stock_ngircd_config};
use crate::bridges::mqtt::Broker;
use crate::bridges::synapse::{BRIDGE_USER, MatrixUser, Synapse, registration};
use crate::bridges::{ROOM, launch_system_program, world_writable_directory};
use crate::fixtures::write_file;

/// The people on each network. The bridge ignores the last, except on MQTT.
const PEOPLE: [&str; 3] = ["Ann", "Bob", "Bot"];

pub trait Network {
    const PROTOCOL: &str;

    /// The bridge's settings, apart from its component.
    fn settings(&self) -> String;

    /// Completes the set-up, once the bridge's configuration file exists.
    async fn prepare(&mut self, _bridge_file: &str) {}

    async fn say(&mut self, person: &str, text: &str);

    /// Only on IRC does a new name mean a new address.
    async fn rename(&mut self, _person: &str, _name: &str) {}

    /// All that Ann has received.
    async fn transcript(&self) -> String;

    async fn wait_for(&self, text: &str) {
        poll_until(text, async || self.transcript().await.contains(text).then_some(())).await;
    }
}

/// A user in `#Cell`.
pub struct IrcUser {
    lines: mpsc::UnboundedSender<Vec<u8>>,
    received: Arc<Mutex<String>>,
    _task: JoinSet<()>,
}

impl IrcUser {
    pub async fn connect(address: SocketAddr, nick: &str) -> Self {
        let (reader, mut writer) = connect_irc_user(address, nick).await.0.into_split();
        let mut reader = BufReader::new(reader).split(b'\n');
        let (lines, mut outgoing) = mpsc::unbounded_channel::<Vec<u8>>();
        let received = Arc::<Mutex<String>>::default();
        let transcript = received.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            loop {
                let output = tokio::select! {
                    Some(line) = outgoing.recv() => line,
                    line = reader.next_segment() => {
                        let Ok(Some(line)) = line else { return };
                        transcript.lock().expect("no panic").push_str(&String::from_utf8_lossy(&line));
                        let Some(token) = line.strip_prefix(b"PING") else { continue };
                        [b"PONG", token.trim_ascii_end()].concat()
                    }
                };
                writer.write_all(&[&output[..], b"\r\n"].concat()).await.expect("an open connection");
            }
        });
        Self { lines, received, _task: task }
    }

    pub fn send(&self, line: impl Into<Vec<u8>>) {
        self.lines.send(line.into()).expect("an open connection");
    }

    pub fn transcript(&self) -> String {
        self.received.lock().expect("no panic").clone()
    }
}

pub struct Irc {
    pub people: HashMap<&'static str, IrcUser>,
    pub address: SocketAddr,
    login: String,
    _processes: Vec<Process>,
    _directory: TempDir,
}

impl Irc {
    async fn new(address: SocketAddr, login: String, processes: Vec<Process>, directory: TempDir) -> Self {
        let mut people = HashMap::new();
        for name in PEOPLE {
            people.insert(name, IrcUser::connect(address, name).await);
        }
        Self { people, address, login, _processes: processes, _directory: directory }
    }

    pub async fn start_ngircd() -> Self {
        let directory = world_writable_directory();
        let address = free_address(None);
        let config = write_file(directory.path(), "ngircd.conf", &stock_ngircd_config(directory.path(), address));
        let ngircd =
            launch_system_program("ngircd", &["--nodaemon", "--config", &config], directory.path(), address).await;
        Self::new(address, format!("url = 'irc://{address}'"), vec![ngircd], directory).await
    }

    /// The bridge connects with TLS, and logs in with SASL.
    pub async fn start_inspircd() -> Self {
        let directory = world_writable_directory();
        let ca = Ca::new(directory.path(), "ca");
        ca.issue_for_loopback(directory.path());
        let [plain, tls] = [(); 2].map(|()| free_address(None));
        let path = directory.path().display();
        let tls_config = format!(
            "<module name=\"ssl_gnutls\">\n<bind address=\"127.0.0.1\" port=\"{}\" type=\"clients\" sslprofile=\"tls\">\n\
             <sslprofile name=\"tls\" provider=\"gnutls\" certfile=\"{path}/server.pem\" keyfile=\"{path}/server.key\" dhfile=\"\">\n",
            tls.port()
        );
        let (processes, _owner) = start_inspircd_with_account(directory.path(), plain, &tls_config).await;
        let login = format!(
            "url = 'ircs://{tls}'\nca_file = {:?}\naccount = 'relay'\npassword = 'sesame-1234'",
            ca.certificate_path
        );
        Self::new(plain, login, processes, directory).await
    }
}

impl Network for Irc {
    const PROTOCOL: &str = "irc";

    fn settings(&self) -> String {
        format!("{}\nignore = ['bot']\nlinks = [{{ room = '{ROOM}', channel = '#cell' }}]", self.login)
    }

    async fn say(&mut self, person: &str, text: &str) {
        self.people[person].send(format!("PRIVMSG #cell :{text}"));
    }

    async fn rename(&mut self, person: &str, name: &str) {
        self.people[person].send(format!("NICK {name}"));
    }

    async fn transcript(&self) -> String {
        self.people["Ann"].transcript()
    }
}

/// Each person publishes to the topic of their name.
pub struct Mqtt {
    pub broker: Broker,
    watcher: Process,
}

impl Mqtt {
    pub async fn start() -> Self {
        let broker = Broker::start("").await;
        Self { watcher: broker.subscribe("watcher", "-t said").await, broker }
    }
}

impl Network for Mqtt {
    const PROTOCOL: &str = "mqtt";

    fn settings(&self) -> String {
        let presence = "{ subscribe = 'status/+', presence = ['romeo@vesta.example'] }";
        let chat = "{ publish = 'said', chat = ['romeo@vesta.example'] }";
        let room = format!("{{ subscribe = '+', publish = 'said', room = '{ROOM}' }}");
        format!("{}routes = [{room}, {presence}, {chat}]", self.broker.tls_settings)
    }

    async fn say(&mut self, person: &str, text: &str) {
        self.broker.publish("", &format!("-t {person} -m '{text}'")).await;
    }

    async fn transcript(&self) -> String {
        self.watcher.read_log()
    }
}

/// Ann has created the room, and has made the bridge a moderator.
pub struct Matrix {
    pub people: HashMap<&'static str, MatrixUser>,
    address: SocketAddr,
    listen: SocketAddr,
    server: Option<(Process, Synapse)>,
}

impl Matrix {
    pub fn new() -> Self {
        Self { people: HashMap::new(), address: free_address(None), listen: free_address(None), server: None }
    }
}

impl Network for Matrix {
    const PROTOCOL: &str = "matrix";

    fn settings(&self) -> String {
        format!(
            "url = 'http://{}'\nserver_name = 'matrix.test'\ntoken = 'sixteen bytes or more'\nlisten = '{}'\nignore = ['@bot*']\n\
             private_ranges = ['127.0.0.1']\nlinks = [{{ room = '{ROOM}', matrix = '#garden:matrix.test' }}]",
            self.address, self.listen
        )
    }

    async fn prepare(&mut self, bridge_file: &str) {
        // The tests type faster than people.
        let settings = json!({ "rc_message": { "per_second": 100, "burst_count": 100 } });
        let synapse = Synapse::configure(self.address, &registration(bridge_file).await, settings).await;
        let process = synapse.start().await;
        let mut room = String::new();
        for name in PEOPLE {
            let mut user = synapse.register(&name.to_lowercase()).await;
            let profile = format!("profile/@{}:matrix.test/displayname", name.to_lowercase());
            user.request_json(reqwest::Method::PUT, &profile, json!({ "displayname": name })).await;
            if room.is_empty() {
                user.create_room("garden", "public_chat").await;
                user.set_power(BRIDGE_USER, 50).await;
                room.clone_from(&user.room);
            }
            user.room.clone_from(&room);
            user.request_json(reqwest::Method::POST, &format!("join/{room}"), json!({})).await;
            self.people.insert(name, user);
        }
        self.server = Some((process, synapse));
    }

    async fn say(&mut self, person: &str, text: &str) {
        self.people[person].send_text(text).await;
    }

    async fn transcript(&self) -> String {
        let events = self.people["Ann"].events().await;
        String::from_iter(events.iter().rev().map(|event| format!("{}\n", event["content"]["body"])))
    }
}
