//! Tests interoperability with Debian's Prosody, ejabberd and biboumi, in a network namespace with its own DNS server.

use std::net::SocketAddr;
use std::path::Path;

use rcgen::ExtendedKeyUsagePurpose::ClientAuth;
use tokio::process::Command;
use vesta_client::{Config, Security, Trust};
use vesta_tests::deployment::{Certificate, PASSWORD, SingleServer, free_address};
use vesta_tests::player::TestClient;
use vesta_tests::process::{Process, ProcessOptions, run_vesta, system_program};
use vesta_tests::raw::RawConnection;
use vesta_tests::sandbox;

use super::components::{COMPONENT_DOMAIN, server_options};
use super::user::{User, exercise_features};
use super::{FederatedDomain, TestCa, peer_status};
use crate::fixtures::{account_jid, wait_for_listener, wait_until, write_file};

/// The remote server's ports for clients and servers. The remote server and Vesta find each other through SRV records.
const C2S_PORT: u16 = 6222;
const S2S_PORT: u16 = 6269;
const S2S_DIRECT_TLS_PORT: u16 = 6270;

fn launch(program: &str, arguments: &[&str], directory: &Path, environment: &[(&str, &str)]) -> Process {
    let process_options = ProcessOptions {
        environment: environment.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        ..ProcessOptions::default()
    };
    Process::start_program(
        program,
        &system_program(program),
        arguments,
        &directory.join(format!("{program}.log")),
        &process_options,
    )
}

async fn wait_for_port(port: u16) {
    wait_for_listener(&format!("the server on port {port}"), ("127.0.0.1", port)).await;
}

/// Starts dnsmasq with an SRV record for each (service, domain, port), and the same for the domain's `rooms.`
/// subdomain. The target has an IPv4 and an IPv6 address; only Prosody listens on the IPv6 one.
async fn start_dns(directory: &Path, records: &[(&str, &str, u16)]) -> Process {
    let resolver = write_file(directory, "resolv.conf", "nameserver 127.0.0.1\n");
    assert!(
        Command::new("mount")
            .args(["--bind", &resolver, "/etc/resolv.conf"])
            .status()
            .await
            .expect("mount runs")
            .success()
    );
    let mut config =
        "no-resolv\nno-hosts\nlocal=/example/\nhost-record=xmpp.example,127.0.0.1,::1\npid-file=\nuser=root\n"
            .to_owned();
    for (service, domain, port) in records {
        config.extend(
            ["", "rooms."].map(|prefix| format!("srv-host=_{service}._tcp.{prefix}{domain},xmpp.example,{port}\n")),
        );
    }
    let process = launch(
        "dnsmasq",
        &["--no-daemon", &format!("--conf-file={}", write_file(directory, "dnsmasq.conf", &config))],
        directory,
        &[],
    );
    wait_for_port(53).await;
    process
}

fn start_prosody(
    directory: &Path,
    Certificate { certificate_path: certificate, key_path: key, .. }: &Certificate,
    ca: &str,
    is_dialback: bool,
) -> Process {
    let config = format!(
        r#"run_as_root = true
        data_path = {directory:?}
        certificates = {directory:?}
        log = {{ debug = "*console" }}
        c2s_ports = {{ {C2S_PORT} }}
        s2s_ports = {{ {S2S_PORT} }}
        s2s_direct_tls_ports = {{ {S2S_DIRECT_TLS_PORT} }}
        ssl = {{ certificate = {certificate:?}, key = {key:?}, cafile = "{ca}" }}
        s2s_secure_auth = {}
        allow_registration = true
        modules_enabled = {{ "disco", "roster", "saslauth", "tls", "pep", "register", "smacks", "s2s_bidi", "dialback" }}
        admins = {{ "juliet@mantua.example" }}
        VirtualHost "mantua.example"
        Component "pubsub.mantua.example" "pubsub"
        Component "rooms.mantua.example" "muc""#,
        !is_dialback
    );
    launch("prosody", &["-F", "--config", &write_file(directory, "prosody.cfg.lua", &config)], directory, &[])
}

fn start_ejabberd(
    directory: &Path,
    Certificate { certificate_path: certificate, key_path: key, .. }: &Certificate,
    ca: &str,
    is_dialback: bool,
) -> Process {
    let config = format!(
        "{{hosts: [mantua.example], loglevel: info, certfiles: [{certificate:?}, {key:?}], ca_file: {ca:?}, s2s_use_starttls: required, acme: {{auto: false}},
          listen: [{{port: {C2S_PORT}, module: ejabberd_c2s, starttls: true}}, {{port: {S2S_PORT}, module: ejabberd_s2s_in}}],
          access_rules: {{anyone: {{allow: all}}}},
          modules: {{mod_caps: {{}}, mod_disco: {{}}, mod_roster: {{}}, mod_register: {{}}, mod_muc: {{host: rooms.mantua.example}},
            mod_pubsub: {{plugins: [flat, pep], access_createnode: anyone}}{}}}}}",
        if is_dialback { ", mod_s2s_dialback: {}" } else { "" }
    );
    let libraries = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let config = write_file(directory, "ejabberd.yml", &config);
    let log = format!("{}/ejabberd.log", directory.display());
    let environment = [
        ("ERL_LIBS", &*libraries),
        ("EJABBERD_CONFIG_PATH", &config),
        ("EJABBERD_LOG_PATH", &log),
        ("ERL_CRASH_DUMP", "/dev/null"),
    ];
    launch(
        "erl",
        &["-noinput", "-mnesia", "dir", &format!("{:?}", directory.join("data")), "-s", "ejabberd"],
        directory,
        &environment,
    )
}

/// Subscribes to a block list that the other server's user keeps, and follows its changes.
async fn check_block_list(verona: &SingleServer, owner: &mut User) {
    let mut request = async |content: &str| {
        let payload = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{content}</pubsub>");
        let answer = owner.send_iq("type='set' to='pubsub.mantua.example'", &payload).await;
        assert!(!answer.contains("<error"), "{answer}");
    };
    // Three entries exceed `federation.stanza` together, as 4,000 ordinary ones do.
    let report = format!("<report xmlns='urn:xmpp:reporting:1'><text>{}</text></report>", "x".repeat(200_000));
    let publish = |id: u8| format!("<publish node='bans'><item id='{id:0<64}'>{report}</item></publish>");
    let ctl =
        async |words: &str| verona.endpoints.run_ctl(&Vec::from_iter(words.split(' ')), "").await.expect_success();
    let wait_for_entries = async |count: u8| {
        wait_until("the list's entries", async || {
            ctl("blocklist list verona.example").await.contains(&format!("bans\t{count}\t"))
        })
        .await
    };
    request("<create node='bans'/>").await;
    request(&publish(1)).await;
    request(&publish(2)).await;
    request(&publish(3)).await;
    ctl("setting set modules.block_lists.sources pubsub.mantua.example/bans").await;
    wait_for_entries(3).await;
    request(&publish(4)).await;
    wait_for_entries(4).await;
    request(&format!("<retract node='bans' notify='true'><item id='{:0<64}'/></retract>", 1)).await;
    wait_for_entries(3).await;
}

/// Federates Vesta with the server that `server` starts. With dialback, both sides have certificates from a CA that
/// neither trusts.
fn check_federation(server: fn(&Path, &Certificate, &str, bool) -> Process, is_dialback: bool, has_direct_tls: bool) {
    sandbox::run(async {
        let trusted = TestCa::new("CA");
        let unknown = TestCa::new("Unknown CA");
        let directory = tempfile::tempdir().expect("a directory");
        let issuer = if is_dialback { &unknown } else { &trusted };
        // ejabberd 23.01 requires the clientAuth usage of its peers.
        let site = FederatedDomain {
            certificate: issuer.issue("verona.example", &[ClientAuth]),
            domain: "verona.example",
            address: free_address(None),
        };
        let peer_record = if has_direct_tls {
            ("xmpps-server", "mantua.example", S2S_DIRECT_TLS_PORT)
        } else {
            ("xmpp-server", "mantua.example", S2S_PORT)
        };
        let _dns = start_dns(
            directory.path(),
            &[
                ("xmpp-server", "verona.example", site.address.port()),
                peer_record,
                ("xmpp-server", "pubsub.mantua.example", S2S_PORT),
            ],
        )
        .await;
        let certificate = issuer.issue("mantua.example", &[]);
        let server = server(directory.path(), &certificate, &trusted.certificate_path(), is_dialback);
        let verona =
            site.start(&trusted, &format!("private_ranges = ['127.0.0.1', '::1']\ndialback = {is_dialback}")).await;
        wait_for_port(C2S_PORT).await;

        let juliet = Config::new("juliet@mantua.example", PASSWORD).expect("an account").with_server(
            "127.0.0.1",
            C2S_PORT,
            Security::StartTls,
        );
        // ejabberd 23.01 offers channel binding that does not work with TLS 1.3.
        let juliet = Config {
            mechanisms: vec![vesta_xmpp::sasl::Mechanism::Plain],
            ..juliet.with_trust(Trust::Only(vec![certificate.der]))
        };
        let mut registrant = TestClient::new("Juliet", juliet.clone());
        registrant.connect().await;
        registrant.start_tls().await;
        registrant.open_stream().await;
        let account = format!(
            "<query xmlns='jabber:iq:register'><username>juliet</username><password>{PASSWORD}</password></query>"
        );
        assert_eq!(registrant.send_iq("type='set'", &account).await.attribute("type"), Some("result"));

        let [mut romeo, mut juliet] =
            exercise_features(verona.endpoints.client_config("romeo@verona.example", 0), juliet).await;
        println!("{}", verona.endpoints.run_ctl(&["federation", "test", "mantua.example"], "").await.expect_success());
        let status = peer_status(&verona.endpoints, "mantua.example").await;
        assert!(
            ["incoming", "outgoing"]
                .iter()
                .all(|it| status[it] == if is_dialback { "dialback" } else { "certificate" }),
            "{status}"
        );
        assert!(!server.read_log().contains("unsupported-stanza-type"), "the peer has closed a stream");
        romeo.send_chat("nobody@nowhere.example", "lost");
        romeo.expect_stanza(&["id='lost'", "<remote-server-not-found"]).await;
        check_block_list(&verona, &mut juliet).await;

        let check =
            run_vesta(&["check", "dns", "--config", &format!("{}/vesta.toml", verona.directory().display())], "").await;
        let port = site.address.port();
        let lines = [
            format!("ok\t_xmpp-server._tcp.rooms.verona.example\txmpp.example:{port}"),
            format!("missing\t_xmpp-server._tcp.pubsub.verona.example\tadd: SRV 0 0 {port} xmpp.example."),
        ];
        assert!(check.code == Some(1) && lines.iter().all(|line| check.stdout.contains(line)), "{check:?}");
    });
}

#[test]
#[ignore = "needs root, Prosody, dnsmasq, lua-unbound: tests/run --full federation"]
fn federates_with_prosody_by_certificate_and_direct_tls() {
    check_federation(start_prosody, false, true);
}

#[test]
#[ignore = "needs root, Prosody, dnsmasq, lua-unbound: tests/run --full federation"]
fn federates_with_prosody_by_dialback() {
    check_federation(start_prosody, true, false);
}

#[test]
#[ignore = "needs root, dnsmasq, ejabberd: tests/run --full federation"]
fn federates_with_ejabberd_by_certificate() {
    check_federation(start_ejabberd, false, false);
}

#[test]
#[ignore = "needs root, dnsmasq, ejabberd: tests/run --full federation"]
fn federates_with_ejabberd_by_dialback() {
    check_federation(start_ejabberd, true, false);
}

#[test]
#[ignore = "needs root, ngIRCd, biboumi: tests/run --full federation"]
fn biboumi_bridges_a_room_to_irc() {
    sandbox::run(async {
        let listen = free_address(None);
        let single = SingleServer::start_with(&server_options(listen, "")).await;
        let directory = single.directory();
        let config = "[Global]\nName = irc.example\nInfo = test\nListen = 127.0.0.1\nMotdPhrase = hello\n[Options]\nDNS = no\nIdent = no\nPAM = no\n";
        let _ngircd = launch(
            "ngircd",
            &["--nodaemon", "--config", &write_file(directory, "ngircd.conf", config)],
            directory,
            &[],
        );
        let config = format!(
            "hostname={COMPONENT_DOMAIN}\npassword=secret\nport={}\nidentd_port=0\ndb_name={}/biboumi.db\n",
            listen.port(),
            directory.display()
        );
        let _biboumi = launch("biboumi", &[&write_file(directory, "biboumi.cfg", &config)], directory, &[]);
        wait_until("biboumi to connect", async || {
            peer_status(&single.endpoints, COMPONENT_DOMAIN).await["status"] == "connected"
        })
        .await;
        wait_for_port(6667).await;

        let mut irc = RawConnection::connect(SocketAddr::from(([127, 0, 0, 1], 6667))).await;
        irc.send("NICK friar\r\nUSER friar 0 * :Friar\r\n").await;
        irc.read_until(" 001 ").await;
        irc.send("JOIN #cell\r\n").await;
        irc.read_until(" 366 ").await;
        single.endpoints.add_user(&account_jid("romeo")).await;
        let mut romeo = User::new_online(single.endpoints.client_config(&account_jid("romeo"), 0)).await;
        let room = format!("#cell%127.0.0.1@{COMPONENT_DOMAIN}");
        romeo.join_room(&room, "romeo").await;
        romeo.send(format!("<message to='{room}' type='groupchat'><body>Good morrow</body></message>"));
        assert!(irc.read_until("Good morrow").await.contains("PRIVMSG #cell :Good morrow"));
        irc.send("PRIVMSG #cell :Benedicite\r\n").await;
        romeo.expect_stanza(&[&format!("from='{room}/friar'"), ">Benedicite<"]).await;
    });
}
