//! Tests ACME certificates from Pebble, the test server of Let's Encrypt.

mod pebble;
mod proxy;

use std::net::SocketAddr;

use serde_json::Value;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, SingleServer, free_address};
use vesta_tests::manual::{adapted_code_block, code_block};
use vesta_tests::process::{system_program, vesta_binary_path};
use vesta_tests::{poll_until, sandbox};

use self::pebble::{BINDING_KEY, Pebble};
use self::proxy::Proxy;
use super::{listener_address, server_options};
use crate::fixtures::{restart, start_program, start_server};

const PAGE: &str = "operators/network/acme.md";

/// Waits until the certificate of `name` meets the condition.
async fn certificate_when(access: &Endpoints, name: &str, condition: impl Fn(&Value) -> bool) -> Value {
    poll_until(&format!("the ACME state of {name}"), async || {
        serde_json::from_str(&access.run_ctl(&["--json", "certificate", "get", name], "").await.stdout)
            .ok()
            .filter(&condition)
    })
    .await
}

/// Runs the manual's command that repeats a failed order.
async fn retry(access: &Endpoints, name: &str) -> String {
    let command = adapted_code_block(PAGE, "certificate retry", &[("vesta ctl", ""), ("example.com", name)]);
    access.run_ctl_with_retry(&Vec::from_iter(command.split_whitespace()), "").await
}

fn https_client(root: reqwest::Certificate, name: &str, address: SocketAddr) -> reqwest::Client {
    reqwest::Client::builder().no_proxy().resolve(name, address).tls_certs_only([root]).build().expect("a client")
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Pebble: tests/run --full extended"]
async fn one_manager_orders_the_acme_certificate_and_all_nodes_use_it() {
    let port_80 = free_address(None);
    let pebble = Pebble::start(port_80.port(), false).await;
    pebble.set_misdirected("broken.example", true).await;
    let settings = format!(
        "hosts = [{{ domain = '{DOMAIN}' }}, {{ domain = 'broken.example' }}]\nconsole.https = '127.0.0.1:0'\n\
         [acme]\nenabled = true\nhttp = []\n{}",
        pebble.settings(pebble.address)
    );
    // This listener acts as the load balancer on port 80. ACME challenges wait in its backlog until the managers'
    // addresses are known.
    let balancer = tokio::net::TcpListener::bind(port_80).await.unwrap();
    let mut cluster = Cluster::start_with(&server_options(&settings)).await;
    let first = listener_address(&mut cluster.managers[0].process, "http").await;
    let second = listener_address(&mut cluster.managers[1].process, "http").await;
    let balance = async {
        let mut connections = tokio::task::JoinSet::new();
        for manager in [first, second].into_iter().cycle() {
            let (mut inbound, _) = balancer.accept().await.unwrap();
            let mut upstream = tokio::net::TcpStream::connect(manager).await.unwrap();
            connections.spawn(async move { tokio::io::copy_bidirectional(&mut inbound, &mut upstream).await });
        }
    };
    let check = async {
        let root = pebble.client().get(format!("https://{}/roots/0", pebble.management)).send().await;
        let root = reqwest::Certificate::from_pem(&root.unwrap().bytes().await.unwrap()).unwrap();
        for manager in &mut cluster.managers {
            let https = listener_address(&mut manager.process, "https").await;
            for name in [DOMAIN, "chat.vesta.example"] {
                let client = https_client(root.clone(), name, https);
                let url = format!("https://{name}:{}/ws", https.port());
                poll_until("a certificate from Pebble", async || client.get(&url).send().await.ok()).await;
            }
        }
        for router in &cluster.routers {
            let log = router.process.read_log();
            let port = log.split("https://localhost:").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
            let client = https_client(root.clone(), DOMAIN, ([127, 0, 0, 1], 0).into());
            let url = format!("https://{DOMAIN}:{port}/");
            poll_until("the certificate at the console", async || client.get(&url).send().await.ok()).await;
        }
    };
    tokio::select! {
        () = balance => {}
        () = check => {}
    }
    let issued =
        certificate_when(&cluster.endpoints, DOMAIN, |it| it["source"] == "acme" && it["acme"] == "issued").await;
    assert!(issued["acme_renewal"].is_string(), "{issued}");
    let failed = certificate_when(&cluster.endpoints, "broken.example", |it| it["acme"] == "failed").await;
    assert!(failed["acme_next_attempt"].as_str() > failed["acme_failed_at"].as_str(), "{failed}");
    assert!(failed["acme_error"].to_string().contains("port 80 of this name"), "{failed}");
    retry(&cluster.endpoints, "broken.example").await;
    certificate_when(&cluster.endpoints, "broken.example", |it| {
        it["acme_failed_at"].as_str() > failed["acme_failed_at"].as_str()
    })
    .await;
    let counts = ["accounts in memory", "Added order", "Issued certificate"].map(|text| pebble.count_in_log(text));
    assert_eq!(counts, [1, 4, 2], "one order per name and per retry");
}

/// The server has the capabilities of the systemd unit, and a network namespace in which port 80 is free.
#[test]
#[ignore = "slow; needs root, Pebble: tests/run --full acme"]
fn manuals_example_gets_a_certificate_with_account_binding_at_port_80() {
    sandbox::run(async {
        let pebble = Pebble::start(80, true).await;
        let [key, config, data, log] = ["eab.key", "vesta.toml", "data", "log"]
            .map(|name| pebble.directory.path().join(name).display().to_string());
        let url = format!("https://{}/dir", pebble.address);
        let replacements = [
            ("[acme]", ""),
            ("https://acme.example.net/directory", url.as_str()),
            ("/etc/vesta/eab.key", key.as_str()),
        ];
        let settings = code_block(PAGE, "[[hosts]]") + &adapted_code_block(PAGE, "eab_key_id", &replacements);
        std::fs::write(&config, format!("{settings}ca = {:?}", pebble.certificate.certificate_path)).unwrap();

        let [ambient, bounding] = ["AmbientCapabilities=", "CapabilityBoundingSet="].map(|key| {
            let values =
                include_str!("../../../../../deploy/vesta.service").lines().filter_map(|line| line.strip_prefix(key));
            String::from_iter(values.flat_map(str::split_whitespace)).replace("CAP_", ",+").to_lowercase()
        });
        // Root needs `dac_override` for a binary in another user's home directory.
        let [ambient, bounding] = [ambient, bounding].map(|it| format!("-all,+dac_override{it}"));
        let limits = format!(
            "--no-new-privs --securebits=+noroot --bounding-set={bounding} --inh-caps={ambient} --ambient-caps={ambient}"
        );
        let binary = vesta_binary_path().display().to_string();
        let arguments =
            Vec::from_iter(limits.split(' ').chain([binary.as_str(), "serve", "--config", &config, "--data", &data]));
        // The corrected key ends the backoff.
        for (secret, outcome) in
            [(&BINDING_KEY[4..], "check acme.eab_key_id"), (BINDING_KEY, "installed a certificate from ACME")]
        {
            std::fs::write(&key, format!("{secret}\n")).unwrap();
            let mut server = start_program("vesta", &system_program("setpriv"), &arguments, log.as_ref());
            server.wait_for_log(outcome).await;
            server.terminate().await;
        }
    });
}

async fn start_single(pebble: &Pebble, directory: SocketAddr, port_80: SocketAddr) -> SingleServer {
    let settings = format!("{}http = ['{port_80}']\n{}", code_block(PAGE, "[[hosts]]"), pebble.settings(directory));
    start_server(&settings).await
}

#[tokio::test]
#[ignore = "slow; needs Pebble: tests/run --full acme"]
async fn backoff_survives_a_restart_and_a_retry_replaces_a_lost_account() {
    let port_80 = free_address(None);
    let mut pebble = Pebble::start(port_80.port(), false).await;
    pebble.set_misdirected("example.com", true).await;
    let mut single = start_single(&pebble, pebble.address, port_80).await;
    let failed = certificate_when(&single.endpoints, "example.com", |it| it["acme"] == "failed").await;
    restart(&mut single).await;
    certificate_when(&single.endpoints, "example.com", |it| *it == failed).await;
    assert_eq!(pebble.count_in_log("Added order"), 1);

    pebble.restart().await;
    pebble.set_misdirected("example.com", false).await;
    retry(&single.endpoints, "example.com").await;
    certificate_when(&single.endpoints, "example.com", |it| it["acme"] == "issued").await;
}

#[tokio::test]
#[ignore = "slow; needs Pebble: tests/run --full acme"]
async fn renewal_information_causes_an_order_that_names_the_replaced_certificate() {
    let port_80 = free_address(None);
    let mut tasks = tokio::task::JoinSet::new();
    let pebble = Pebble::start(port_80.port(), false).await;
    let proxy = Proxy::start(&pebble, &mut tasks).await;
    let single = start_single(&pebble, proxy.address, port_80).await;
    let first = certificate_when(&single.endpoints, "example.com", |it| it["source"] == "acme").await;
    let id = poll_until("a request for renewal information", async || proxy.script.borrow().queried_id.clone()).await;
    proxy.script.send_modify(|script| script.due_id = Some(id.clone()));
    retry(&single.endpoints, "example.com").await;
    certificate_when(&single.endpoints, "example.com", |it| it["fingerprint"] != first["fingerprint"]).await;
    assert_eq!(proxy.script.borrow().replaced_id, Some(id));
}

#[tokio::test]
#[ignore = "needs Pebble: tests/run --ci"]
async fn retry_after_delays_the_next_order_even_for_the_operator() {
    let port_80 = free_address(None);
    let mut tasks = tokio::task::JoinSet::new();
    let pebble = Pebble::start(port_80.port(), false).await;
    let proxy = Proxy::start(&pebble, &mut tasks).await;
    proxy.script.send_modify(|script| script.is_rate_limited = true);
    let single = start_single(&pebble, proxy.address, port_80).await;
    let failed = certificate_when(&single.endpoints, "example.com", |it| it["acme"] == "failed").await;
    assert!(
        failed["acme_next_attempt"].is_string() && failed["acme_next_attempt"] == failed["acme_rate_limited_until"],
        "{failed}"
    );
    let text = single.endpoints.run_ctl_with_retry(&["certificate", "get", "example.com"], "").await;
    assert!(text.contains("acme_next_attempt\t2"), "{text}");
    assert!(retry(&single.endpoints, "example.com").await.contains("rate limit delays the order"));
}

#[tokio::test]
#[ignore = "slow; needs Pebble: tests/run --full acme"]
async fn changed_email_reaches_the_ca_and_a_refused_one_blocks_no_order() {
    let port_80 = free_address(None);
    let pebble = Pebble::start(port_80.port(), false).await;
    pebble.set_misdirected("example.com", true).await;
    let mut single = start_single(&pebble, pebble.address, port_80).await;
    certificate_when(&single.endpoints, "example.com", |it| it["acme"] == "failed").await;
    pebble.set_misdirected("example.com", false).await;
    let path = single.directory().join("vesta.toml");
    let settings = std::fs::read_to_string(&path).unwrap();
    for (email, outcome) in [("a@@example.com", "correct acme.email"), ("new@example.com", "mailto:new@example.com")] {
        single.process.terminate().await;
        std::fs::write(&path, settings.replace("admin@example.com", email)).unwrap();
        single.restart().await;
        single.process.wait_for_log(outcome).await;
        certificate_when(&single.endpoints, "example.com", |it| it["acme"] == "issued").await;
    }
    assert_eq!(pebble.count_in_log("accounts in memory"), 1);
}
