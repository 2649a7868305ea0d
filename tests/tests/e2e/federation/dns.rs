//! Tests how the server, the client library and the DNS check read the same records, in a network namespace with its
//! own DNS servers.

use futures_util::future::join_all;
use serde_json::Value;
use tokio::net::UdpSocket;
use vesta_client::{Config, Stream};
use vesta_tests::deployment::Certificate;
use vesta_tests::process::{run_program, system_program};
use vesta_tests::sandbox;

use super::user::User;
use super::{FederatedDomain, TestCa};
use crate::fixtures::{start_program, start_server, wait_for_listener};

/// A subdomain of `mantua.test`, whether its server is found, and the status in the DNS check.
const CASES: [(&str, bool, &str); 10] = [
    ("alias", true, "ok"),
    ("chain", true, "ok"),
    ("partial", true, "partial"),
    ("mixed", true, "ok"),
    ("plain", true, "not-needed"),
    ("servfail", true, "no-answer"),
    ("refused", true, "no-answer"),
    ("silent", true, "no-answer"),
    ("closed", false, "disabled"),
    ("no-tls", false, "missing"),
];
const SERVFAIL: u8 = 2;
const REFUSED: u8 = 5;

fn dnsmasq_arguments() -> String {
    let mut arguments = "-d -C /dev/null -p 5353 --no-resolv --no-hosts --local=/test/ --local-ttl=60".to_owned();
    for name in ["xmpp", "plain", "servfail", "refused", "silent", "closed", "no-tls"] {
        arguments += &format!(" --host-record={name}.mantua.test,127.0.0.1");
    }
    for (role, port) in [("client", 5222), ("server", 5269)] {
        let service = format!("_xmpp-{role}._tcp");
        let target = format!("xmpp.mantua.test,{port},10");
        arguments += &format!(
            " --srv-host={service}.hoster.test,{target}
              --cname={service}.alias.mantua.test,{service}.hoster.test
              --cname={service}.chain.mantua.test,{service}.alias.mantua.test
              --srv-host={service}.partial.mantua.test,typo.test,{port},1
              --srv-host={service}.partial.mantua.test,refused.example,{port},2
              --srv-host={service}.partial.mantua.test,{target}
              --srv-host={service}.mixed.mantua.test --srv-host={service}.mixed.mantua.test,{target}
              --srv-host={service}.closed.mantua.test --srv-host=_xmpps-{role}._tcp.no-tls.mantua.test"
        );
    }
    arguments
}

/// Relays queries to dnsmasq, except those for the services of the domains that are named after a fault.
async fn serve_dns(socket: UdpSocket, refuses_all: bool) {
    let upstream = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    let mut packet = [0; 4096];
    while let Ok((mut length, client)) = socket.recv_from(&mut packet).await {
        let query = String::from_utf8_lossy(&packet[..length]).into_owned();
        let has_fault = |fault| query.contains("_tcp") && query.contains(fault);
        if refuses_all || has_fault("refused") || has_fault("servfail") {
            // These two bytes hold the response flag and the response code.
            packet[2] |= 0x80;
            packet[3] = if has_fault("servfail") { SERVFAIL } else { REFUSED };
        } else if has_fault("silent") {
            continue;
        } else {
            upstream.send_to(&packet[..length], "127.0.0.1:5353").await.expect("dnsmasq listens");
            length = upstream.recv(&mut packet).await.expect("dnsmasq answers");
        }
        socket.send_to(&packet[..length], client).await.expect("a loopback address");
    }
}

async fn check_lookups(name_servers: &str) {
    let ca = TestCa::new("CA");
    let [resolver, log] = ["resolv.conf", "dnsmasq.log"].map(|name| ca.directory.path().join(name));
    std::fs::write(&resolver, name_servers).expect("a writable directory");
    run_program(system_program("mount"), &["--bind", &resolver.to_string_lossy(), "/etc/resolv.conf"]).await;
    let arguments = dnsmasq_arguments();
    let arguments = Vec::from_iter(arguments.split_whitespace());
    let _dnsmasq = start_program("dnsmasq", &system_program("dnsmasq"), &arguments, &log);
    wait_for_listener("dnsmasq", "127.0.0.1:5353").await;
    let mut servers = tokio::task::JoinSet::new();
    for (address, refuses_all) in [("127.0.0.1:53", false), ("127.0.0.2:53", true)] {
        servers.spawn(serve_dns(UdpSocket::bind(address).await.expect("a free port"), refuses_all));
    }

    let Certificate { certificate_path, key_path, .. } = ca.issue("mantua.test", &[]);
    let hosts = CASES.map(|(name, ..)| {
        format!("{{ domain = '{name}.mantua.test', certificate = {certificate_path:?}, key = {key_path:?} }}")
    });
    let mantua = start_server(&format!(
        "hosts = [{}]\nclients.starttls = ['127.0.0.1:5222']\nfederation = {{ starttls = ['127.0.0.1:5269'], ca = ['{}'] }}",
        hosts.join(", "),
        ca.certificate_path()
    ))
    .await;
    let settings = "private_ranges = ['127.0.0.0/8']\nqueue_timeout = '10s'";
    let verona = FederatedDomain::new("verona.test", &ca).start(&ca, settings).await;
    let mut romeo = User::new_online(verona.endpoints.client_config("romeo@verona.test", 0)).await;
    romeo.send_chat("juliet@servfail.test", "queued");

    let outcomes = join_all(CASES.map(async |(name, is_found, status)| {
        let domain = format!("{name}.mantua.test");
        let config = Config::new(&format!("juliet@{domain}"), "").expect("an address");
        let test = ["federation", "test", &domain];
        let check = ["--json", "domain", "dns", &domain];
        let (server, client, check) = tokio::join!(
            verona.endpoints.run_ctl(&test, ""),
            Stream::dial(&config),
            mantua.endpoints.run_ctl(&check, "")
        );
        let records: Value = serde_json::from_str(&check.stdout).expect("JSON");
        let record = records["items"].as_array().into_iter().flatten().find(|it| it["purpose"] == "xmpp-client");
        let is_right = [server.code == Some(0), client.is_ok()] == [is_found; 2]
            && record.is_some_and(|it| it["status"] == status);
        (!is_right).then(|| format!("{name}: {server:?}, {:?}, {record:?}\n", client.err()))
    }));
    let mismatches = String::from_iter(outcomes.await.into_iter().flatten());
    assert!(mismatches.is_empty(), "{mismatches}");
    // That domain has no address, but its SRV records are unknown, so the message must wait instead of bouncing as not
    // found.
    romeo.expect_stanza(&["id='queued'", "<remote-server-timeout"]).await;
}

#[test]
#[ignore = "needs root, dnsmasq: tests/run --ci"]
fn servers_are_found_behind_cnames_failed_queries_and_broken_targets() {
    sandbox::run(Box::pin(check_lookups("nameserver 127.0.0.1\n")));
}

#[test]
#[ignore = "slow; needs root, dnsmasq: tests/run --full federation"]
fn second_name_server_is_asked_when_the_first_refuses() {
    sandbox::run(Box::pin(check_lookups("nameserver 127.0.0.2\nnameserver 127.0.0.1\n")));
}
