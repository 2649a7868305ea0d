//! Injects faults into a cluster of real processes, and tests that the other nodes notice and keep working. The tests
//! assert on events, not on durations, which are only printed.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use vesta_client::xmpp::{Jid, MessageType};
use vesta_client::{Client, Event, Events, stanza};
use vesta_tests::deployment::{Cluster, Node, Options, SingleServer};
use vesta_tests::network::Network;
use vesta_tests::player::{Incoming, TestClient, subscribe};
use vesta_tests::{http, poll_until, postgres, sandbox};

use crate::fixtures::{
    MANAGER_A, MANAGER_B, account_jid, add_test_accounts, add_users, assert_stops_cleanly, online_client, retry_login,
    romeo_and_juliet, send_until_delivered, start_timer, wait_until,
};
use crate::recovery::report_durations;

/// The message that a router logs when it loses a connection manager, whose sessions are then at risk.
const MANAGER_LOST_LOG_MESSAGE: &str = "connection manager lost";

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn f1_a_killed_connection_manager_ends_its_sessions_and_no_others() {
    let mut cluster = Cluster::start().await;
    let (mut romeo, juliet) = romeo_and_juliet(&cluster).await;
    let mut tybalt = online_client(&cluster, "tybalt", "street", MANAGER_A).await;
    let from_juliet = juliet.address().to_owned();
    romeo.wait_for("Juliet's presence", |it| it.attribute("from") == Some(&from_juliet)).await;

    let stop_notice_timer = start_timer("until a contact sees sessions of a killed connection manager as unavailable");
    cluster.managers[MANAGER_B].process.kill().await;
    romeo
        .wait_for("Juliet to be unavailable", |it| {
            it.attribute("from") == Some(&from_juliet) && it.attribute("type") == Some("unavailable")
        })
        .await;
    stop_notice_timer();
    let logged_loss = |node: &Node| node.process.read_log().contains(MANAGER_LOST_LOG_MESSAGE);
    assert!(cluster.routers.iter().any(logged_loss), "no router logged the loss");

    // Sessions on the other connection manager continue.
    send_until_delivered(&mut romeo, &mut tybalt).await;
    // Juliet reconnects through the surviving manager.
    let stop_login_timer = start_timer("until a login works after a connection manager was killed");
    let mut juliet = retry_login(&cluster, "juliet", "balcony", MANAGER_A).await;
    stop_login_timer();
    juliet.become_available().await;
    romeo.wait_for("Juliet's presence", |it| it.attribute("from") == Some(&from_juliet)).await;
    send_until_delivered(&mut romeo, &mut juliet).await;

    // Restart the killed manager, and check that it serves clients again.
    cluster.managers[MANAGER_B].restart();
    cluster.managers[MANAGER_B].wait_until_ready().await;
    let mut phone = online_client(&cluster, "juliet", "phone", MANAGER_B).await;
    send_until_delivered(&mut romeo, &mut phone).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn f3_sessions_survive_killing_and_restarting_each_router() {
    let mut cluster = Cluster::start().await;
    let (mut romeo, mut juliet) = romeo_and_juliet(&cluster).await;
    for number in 0..cluster.routers.len() {
        cluster.routers[number].process.kill().await;
        let label = format!("until a message passes after {} was killed", cluster.routers[number].name);
        let stop_timer = start_timer(&label);
        send_until_delivered(&mut romeo, &mut juliet).await;
        stop_timer();
        send_until_delivered(&mut juliet, &mut romeo).await;
        let mut tybalt = retry_login(&cluster, "tybalt", "street", number % 2).await;
        send_until_delivered(&mut tybalt, &mut romeo).await;
        tybalt.close_stream().await;
        cluster.routers[number].restart();
        cluster.wait_until_ready().await;
    }
    // These are still the original sessions: no user was logged out.
    romeo.ping().await;
    juliet.ping().await;
    send_until_delivered(&mut romeo, &mut juliet).await;
}

/// Pings the server in a loop and counts the responses.
async fn ping_in_loop(mut player: TestClient, answers: Arc<AtomicUsize>) {
    loop {
        player.try_send("<iq type='get' id='still'><ping xmlns='urn:xmpp:ping'/></iq>").await;
        match player.receive().await {
            Incoming::Element(_) => answers.fetch_add(1, Relaxed),
            _ => return,
        };
    }
}

#[test]
#[ignore = "slow; needs PostgreSQL, root: tests/run --full extended"]
fn f6_partitioned_minority_stops_serving_and_the_majority_continues() {
    sandbox::run(partition_minority(1));
}

/// Partitions a router and a connection manager from all other nodes, `times` times, and reports how soon they stop
/// answering clients.
pub async fn partition_minority(times: usize) {
    /// Enough clients that each router leads the shard of at least one.
    const PINGING_CLIENTS: usize = 12;
    let mut network = Network::build();
    let (_database, url) = postgres::Server::start_on(network.add_host("database")).await;
    let mut cluster = Cluster::start_on_network(&mut network, &Options::default(), &url).await;
    add_test_accounts(&cluster).await;
    let mut romeo = online_client(&cluster, "romeo", "orchard", MANAGER_A).await;
    let mut juliet = online_client(&cluster, "juliet", "balcony", MANAGER_A).await;
    let accounts: Vec<_> = (0..PINGING_CLIENTS).map(|number| account_jid(&format!("guard-{number}"))).collect();
    for pinger in &accounts {
        cluster.endpoints.add_user(pinger).await;
    }
    let mut last_answer_delays = Vec::new();
    for _ in 0..times {
        cluster.wait_for_stable_placement().await;
        let answers = Arc::new(AtomicUsize::new(0));
        let mut ping_tasks = JoinSet::new();
        for pinger in &accounts {
            let pinger = TestClient::new_logged_in(pinger, cluster.endpoints.client_config(pinger, MANAGER_B)).await;
            ping_tasks.spawn(ping_in_loop(pinger, answers.clone()));
        }
        let answered = || answers.load(Relaxed);
        wait_until("answers", async || answered() > 10 * PINGING_CLIENTS).await;

        let hosts = [&cluster.routers[0], &cluster.managers[MANAGER_B]]
            .map(|node| node.process_options.host.clone().expect("the node has its own network host"));
        network.isolate(&hosts.each_ref());
        let partitioned_at = Instant::now();
        let mut last_answer_at = Instant::now();
        let mut answer_count = answered();
        wait_until("the majority to lead every shard", async || {
            if answered() > answer_count {
                last_answer_at = Instant::now();
                answer_count = answered();
            }
            cluster.others_lead_all_shards(0).await
        })
        .await;
        println!("the majority led after {:?}", partitioned_at.elapsed());
        last_answer_delays.push(last_answer_at - partitioned_at);
        let before = answered();
        for _ in 0..20 {
            send_until_delivered(&mut romeo, &mut juliet).await;
        }
        assert_eq!(answered(), before, "a minority answers while the majority leads");

        network.heal();
        cluster.wait_until_ready().await;
        let mut tybalt = retry_login(&cluster, "tybalt", "street", MANAGER_B).await;
        send_until_delivered(&mut tybalt, &mut romeo).await;
        send_until_delivered(&mut romeo, &mut tybalt).await;
    }
    report_durations("a minority's last answer came after", last_answer_delays, Duration::from_secs(5));
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn f9_cluster_tolerates_a_router_that_pauses_and_resumes() {
    let mut cluster = Cluster::start().await;
    let (mut romeo, mut juliet) = romeo_and_juliet(&cluster).await;
    cluster.routers[1].process.signal("STOP").await;
    send_until_delivered(&mut romeo, &mut juliet).await;
    send_until_delivered(&mut juliet, &mut romeo).await;
    cluster.routers[1].process.signal("CONT").await;
    cluster.wait_until_ready().await;
    send_until_delivered(&mut romeo, &mut juliet).await;
    romeo.ping().await;
    juliet.ping().await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn f11_cluster_returns_errors_during_a_database_outage_and_recovers() {
    let (database, url) = postgres::Server::start().await;
    let mut cluster = Cluster::start_on_database(&Options::with_overrides("storage.patience = '1 s'"), &url).await;
    let (mut romeo, mut juliet) = romeo_and_juliet(&cluster).await;
    database.crash().await;

    // A request that needs the database gets a temporary error.
    let answer = romeo.send_iq("type='get'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'/></query>").await;
    assert_eq!(answer.attribute("type"), Some("error"), "{answer:?}");
    let error = answer.children().find(|child| child.name() == "error").expect("an error");
    assert_eq!(error.attribute("type"), Some("wait"), "{answer:?}");
    // A message that must be stored also gets a temporary error.
    let id = romeo.fresh_id();
    let to = juliet.address().to_owned();
    romeo.send(&format!("<message to='{to}' type='chat' id='{id}'><body>Hark</body></message>")).await;
    let refused = romeo.wait_for("an error", |it| it.attribute("id") == Some(&id)).await;
    let error = refused.children().find(|child| child.name() == "error").expect("an error");
    assert_eq!(error.attribute("type"), Some("wait"), "{refused:?}");
    // Stanzas that do not need the database still work.
    let hint = "<no-store xmlns='urn:xmpp:hints'/>";
    romeo.send(&format!("<message to='{to}' type='chat' id='fleeting'><body>Hark</body>{hint}</message>")).await;
    juliet.wait_for("the no-store message", |it| it.attribute("id") == Some("fleeting")).await;
    romeo.ping().await;
    for node in cluster.routers.iter_mut().chain(&mut cluster.managers) {
        assert!(node.process.is_running(), "{} has ended", node.name);
    }

    database.restart().await;
    wait_until("an answer from the database", async || {
        let answer =
            romeo.send_iq("type='get'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'/></query>").await;
        answer.attribute("type") == Some("result")
    })
    .await;
    let mut tybalt = retry_login(&cluster, "tybalt", "street", MANAGER_B).await;
    send_until_delivered(&mut tybalt, &mut juliet).await;
    cluster.wait_until_ready().await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn f11_requests_wait_out_a_short_database_outage() {
    let (database, url) = postgres::Server::start().await;
    let cluster = Cluster::start_on_database(&Options::default(), &url).await;
    add_test_accounts(&cluster).await;
    let mut romeo = online_client(&cluster, "romeo", "orchard", MANAGER_A).await;
    database.crash().await;

    let store_request =
        romeo.send_iq("type='set'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'>b</a></query>");
    let outage = async {
        poll_until("a router to notice the database outage", async || {
            http::get(cluster.routers[0].http_address, "/readyz?require=database")
                .await
                .filter(|(status, _)| *status != 200)
        })
        .await;
        database.restart().await;
    };
    let (store_request, tybalt, ()) =
        tokio::join!(store_request, online_client(&cluster, "tybalt", "street", MANAGER_B), outage);
    assert_eq!(store_request.attribute("type"), Some("result"), "{store_request:?}");
    assert!(tybalt.is_bound());
    let read = romeo.send_iq("type='get'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'/></query>").await;
    assert_eq!(read.attribute("type"), Some("result"), "{read:?}");
}

/// Guarantee P7: an endless flood delays a message to another account only by what its senders have unacked. Links and
/// write queues are first in, first out, so about that many flood messages are handled meanwhile. The test allows twice
/// as many.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn message_flood_to_one_account_does_not_block_other_accounts() {
    /// The number of clients that flood one account, and how many unacked messages each may have.
    const FLOOD_SENDERS: usize = 8;
    const UNACKED_PER_SENDER_MAX: usize = 256;
    let large_quota = Options::with_overrides("modules.offline.messages_max = 1_000_000");
    let cluster = Cluster::start_with(&large_quota).await;
    let (mut romeo, mut juliet) = romeo_and_juliet(&cluster).await;
    let handled = Arc::new(AtomicUsize::new(0));
    let mut flood_tasks = JoinSet::new();
    for number in 0..FLOOD_SENDERS {
        let name = account_jid(&format!("writer-{number}"));
        cluster.endpoints.add_user(&name).await;
        let (client, events) = Client::connect(cluster.endpoints.client_config(&name, number))
            .await
            .expect("the server accepts the client");
        flood_tasks.spawn(send_in_loop(client, account_jid("tybalt")));
        flood_tasks.spawn(count_acks(events, handled.clone()));
    }
    let wait_for_count = async |count| wait_until("the flood", async || handled.load(Relaxed) >= count).await;
    wait_for_count(FLOOD_SENDERS * UNACKED_PER_SENDER_MAX).await;
    let mut not_blocked = 0;
    for _ in 0..20 {
        let before = handled.load(Relaxed);
        send_until_delivered(&mut romeo, &mut juliet).await;
        let handled_meanwhile = handled.load(Relaxed) - before;
        println!("{handled_meanwhile} flood messages were handled while one to another account was in flight");
        not_blocked += usize::from(handled_meanwhile < 2 * FLOOD_SENDERS * UNACKED_PER_SENDER_MAX);
        wait_for_count(before + 1).await;
    }
    assert!(not_blocked > 15, "only {not_blocked} of 20 messages had a bounded delay");
    flood_tasks.shutdown().await;
}

async fn send_in_loop(client: Client, to: String) {
    let to = Jid::parse(&to).expect("an address");
    for number in 0..=u64::MAX {
        let message = stanza::message(MessageType::Chat, to.clone(), &format!("{number}"));
        client.send(message).await.expect("the session lasts");
    }
}

async fn count_acks(mut events: Events, counted: Arc<AtomicUsize>) {
    while let Some(event) = events.next().await {
        // The message was stored, or refused because too many are in flight for the account.
        if let Event::Acknowledged(_) = event {
            counted.fetch_add(1, Relaxed);
        }
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn every_role_shuts_down_gracefully_on_sigterm() {
    let mut cluster = Cluster::start().await;
    let (mut romeo, mut juliet) = romeo_and_juliet(&cluster).await;

    assert_stops_cleanly(&mut cluster.managers[MANAGER_B].process).await;
    let last = juliet.receive_until_closed().await;
    let got_shutdown_error = last.iter().any(|it| it.children().any(|child| child.name() == "system-shutdown"));
    assert!(got_shutdown_error, "Juliet received {last:?}");
    romeo
        .wait_for("Juliet to be unavailable", |it| {
            it.attribute("from") == Some(&format!("{}/balcony", account_jid("juliet")))
                && it.attribute("type") == Some("unavailable")
        })
        .await;

    for router in &cluster.routers {
        assert!(!router.process.read_log().contains(MANAGER_LOST_LOG_MESSAGE), "{}", router.process.read_log());
    }

    assert_stops_cleanly(&mut cluster.routers[0].process).await;
    let mut tybalt = retry_login(&cluster, "tybalt", "street", MANAGER_A).await;
    send_until_delivered(&mut romeo, &mut tybalt).await;

    assert_stops_cleanly(&mut cluster.managers[MANAGER_A].process).await;
    for number in [1, 2] {
        assert_stops_cleanly(&mut cluster.routers[number].process).await;
    }
}

#[tokio::test]
async fn single_process_keeps_data_after_a_kill_and_shuts_down_gracefully() {
    let mut single = SingleServer::start().await;
    add_users(&single.endpoints, &["romeo", "juliet"]).await;
    let romeo = single.endpoints.client_config(&account_jid("romeo"), MANAGER_A);
    let juliet = single.endpoints.client_config(&account_jid("juliet"), MANAGER_A);
    subscribe(&romeo, &juliet, true).await;
    single.process.kill().await;
    single.restart().await;
    let mut player = TestClient::new_logged_in("romeo", romeo).await;
    let roster = player.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
    let item = roster.children().next().and_then(|query| query.children().next()).expect("a contact");
    assert_eq!(item.attribute("subscription"), Some("both"), "{roster:?}");
    assert_stops_cleanly(&mut single.process).await;
}
