//! Injects faults into a cluster of real processes, and tests that the other nodes notice and keep working. The tests assert on events,
//! not on durations, which are only printed.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use vesta_client::xmpp::{Jid, MessageType};
use vesta_client::{Client, Event, Events, stanza};
use vesta_tests::deployment::{Cluster, Node, Options, Single};
use vesta_tests::network::Network;
use vesta_tests::player::{Incoming, Player, subscribe};
use vesta_tests::{http, postgres, run, sandbox, until};

use crate::recovery::report;
use crate::verona::{A, B, address, login_works, message_arrives, online, record, verona};

/// The message that a router logs when it loses a connection manager, whose sessions are then at risk.
const LOST: &str = "connection manager lost";

#[test]
fn f1_a_killed_connection_manager_ends_its_sessions_and_no_others() {
    run(async {
        let mut cluster = Cluster::start().await;
        verona(&cluster).await;
        let mut romeo = online(&cluster, "romeo", "orchard", A).await;
        let juliet = online(&cluster, "juliet", "balcony", B).await;
        let mut tybalt = online(&cluster, "tybalt", "street", A).await;
        let from_juliet = juliet.address().to_owned();
        romeo.wait_for("Juliet's presence", |it| it.attribute("from") == Some(&from_juliet)).await;

        let told = record("until a contact sees sessions of a killed connection manager as unavailable");
        cluster.managers[B].process.kill().await;
        romeo
            .wait_for("Juliet to be unavailable", |it| {
                it.attribute("from") == Some(&from_juliet) && it.attribute("type") == Some("unavailable")
            })
            .await;
        told();
        let is_told_of = |node: &Node| node.process.log().contains(LOST);
        assert!(cluster.routers.iter().any(is_told_of), "no router logged the loss");

        // Sessions on the other connection manager continue.
        message_arrives(&mut romeo, &mut tybalt).await;
        // Juliet reconnects through the surviving manager.
        let back = record("until a login works after a connection manager was killed");
        let mut juliet = login_works(&cluster, "juliet", "balcony", A).await;
        back();
        juliet.come_online().await;
        romeo.wait_for("Juliet's presence", |it| it.attribute("from") == Some(&from_juliet)).await;
        message_arrives(&mut romeo, &mut juliet).await;

        // The killed manager restarts.
        cluster.managers[B].restart();
        cluster.managers[B].ready().await;
        let mut phone = online(&cluster, "juliet", "phone", B).await;
        message_arrives(&mut romeo, &mut phone).await;
    });
}

#[test]
fn f3_each_router_in_turn_is_killed_and_comes_back_and_sessions_stay_bound() {
    run(async {
        let mut cluster = Cluster::start().await;
        verona(&cluster).await;
        let mut romeo = online(&cluster, "romeo", "orchard", A).await;
        let mut juliet = online(&cluster, "juliet", "balcony", B).await;
        for number in 0..cluster.routers.len() {
            cluster.routers[number].process.kill().await;
            let what = format!("until a message passes after {} was killed", cluster.routers[number].name);
            let flows = record(&what);
            message_arrives(&mut romeo, &mut juliet).await;
            flows();
            message_arrives(&mut juliet, &mut romeo).await;
            let mut tybalt = login_works(&cluster, "tybalt", "street", number % 2).await;
            message_arrives(&mut tybalt, &mut romeo).await;
            tybalt.leave().await;
            cluster.routers[number].restart();
            cluster.ready().await;
        }
        // These are still the original sessions: no user was logged out.
        romeo.ping().await;
        juliet.ping().await;
        message_arrives(&mut romeo, &mut juliet).await;
    });
}

/// Pings the server in a loop and counts the responses.
async fn keep_asking(mut player: Player, answers: Arc<AtomicUsize>) {
    loop {
        player.try_send("<iq type='get' id='still'><ping xmlns='urn:xmpp:ping'/></iq>").await;
        match player.receive().await {
            Incoming::Element(_) => answers.fetch_add(1, Relaxed),
            _ => return,
        };
    }
}

#[test]
fn f6_partitioned_minority_stops_serving_and_the_majority_continues() {
    sandbox::run(cut_minority_off(1));
}

/// Partitions a router and a connection manager from all other nodes, `times` times, and reports how soon they stop answering clients.
pub async fn cut_minority_off(times: usize) {
    /// Enough clients that each router leads the shard of at least one.
    const ASKING: usize = 12;
    let mut network = Network::build();
    let (_database, url) = postgres::Server::start_on(network.host("database")).await;
    let mut cluster = Cluster::start_across(&mut network, &Options::default(), &url).await;
    verona(&cluster).await;
    let mut romeo = online(&cluster, "romeo", "orchard", A).await;
    let mut juliet = online(&cluster, "juliet", "balcony", A).await;
    let guards: Vec<_> = (0..ASKING).map(|number| address(&format!("guard-{number}"))).collect();
    for guard in &guards {
        cluster.access.add_user(guard).await;
    }
    let mut silent_after = Vec::new();
    for _ in 0..times {
        cluster.settled().await;
        let (answers, mut asking) = (Arc::new(AtomicUsize::new(0)), JoinSet::new());
        for guard in &guards {
            let guard = Player::logged_in(guard, cluster.access.client(guard, B)).await;
            asking.spawn(keep_asking(guard, answers.clone()));
        }
        let answered = || answers.load(Relaxed);
        until("answers", async || (answered() > 10 * ASKING).then_some(())).await;

        let places =
            [&cluster.routers[0], &cluster.managers[B]].map(|node| node.place.host.clone().expect("it has one"));
        network.cut_off(&places.each_ref());
        let (cut, mut last, mut so_far) = (Instant::now(), Instant::now(), answered());
        until("the majority to lead every shard", async || {
            if answered() > so_far {
                (last, so_far) = (Instant::now(), answered());
            }
            cluster.led_without(0).await.then_some(())
        })
        .await;
        println!("the majority led after {:?}", cut.elapsed());
        silent_after.push(last - cut);
        let before = answered();
        for _ in 0..20 {
            message_arrives(&mut romeo, &mut juliet).await;
        }
        assert_eq!(answered(), before, "a minority answers while the majority leads");

        network.heal();
        cluster.ready().await;
        let mut tybalt = login_works(&cluster, "tybalt", "street", B).await;
        message_arrives(&mut tybalt, &mut romeo).await;
        message_arrives(&mut romeo, &mut tybalt).await;
    }
    report("a minority's last answer came after", silent_after, Duration::from_secs(5));
}

#[test]
fn f9_cluster_tolerates_a_router_that_pauses_and_resumes() {
    run(async {
        let mut cluster = Cluster::start().await;
        verona(&cluster).await;
        let mut romeo = online(&cluster, "romeo", "orchard", A).await;
        let mut juliet = online(&cluster, "juliet", "balcony", B).await;
        cluster.routers[1].process.signal("STOP").await;
        message_arrives(&mut romeo, &mut juliet).await;
        message_arrives(&mut juliet, &mut romeo).await;
        cluster.routers[1].process.signal("CONT").await;
        cluster.ready().await;
        message_arrives(&mut romeo, &mut juliet).await;
        romeo.ping().await;
        juliet.ping().await;
    });
}

#[test]
fn f11_cluster_returns_errors_during_a_database_outage_and_recovers() {
    run(async {
        let (database, url) = postgres::Server::start().await;
        let mut cluster = Cluster::start_on(&Options::with_overrides("storage.patience = '1 s'"), &url).await;
        verona(&cluster).await;
        let mut romeo = online(&cluster, "romeo", "orchard", A).await;
        let mut juliet = online(&cluster, "juliet", "balcony", B).await;
        database.crash().await;

        // A request that needs the database gets a temporary error.
        let answer = romeo.ask("type='get'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'/></query>").await;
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
        juliet.wait_for("a message that nobody stores", |it| it.attribute("id") == Some("fleeting")).await;
        romeo.ping().await;
        for node in cluster.routers.iter_mut().chain(&mut cluster.managers) {
            assert!(node.process.runs(), "{} has ended", node.name);
        }

        database.restart().await;
        until("an answer from the database", async || {
            let answer =
                romeo.ask("type='get'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'/></query>").await;
            (answer.attribute("type") == Some("result")).then_some(())
        })
        .await;
        let mut tybalt = login_works(&cluster, "tybalt", "street", B).await;
        message_arrives(&mut tybalt, &mut juliet).await;
        cluster.ready().await;
    });
}

#[test]
fn f11_requests_wait_out_a_short_database_outage() {
    run(async {
        let (database, url) = postgres::Server::start().await;
        let cluster = Cluster::start_on(&Options::default(), &url).await;
        verona(&cluster).await;
        let mut romeo = online(&cluster, "romeo", "orchard", A).await;
        database.crash().await;

        let kept = romeo.ask("type='set'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'>b</a></query>");
        let away = async {
            until("a router to miss its database", async || {
                http::get(cluster.routers[0].http, "/readyz").await.filter(|(status, _)| *status != 200)
            })
            .await;
            database.restart().await;
        };
        let (kept, tybalt, ()) = tokio::join!(kept, online(&cluster, "tybalt", "street", B), away);
        assert_eq!(kept.attribute("type"), Some("result"), "{kept:?}");
        assert!(tybalt.is_bound());
        let read = romeo.ask("type='get'", "<query xmlns='jabber:iq:private'><a xmlns='urn:vesta:a'/></query>").await;
        assert_eq!(read.attribute("type"), Some("result"), "{read:?}");
    });
}

/// P7: messages to other accounts do not wait for the whole flood to be processed.
#[test]
fn message_flood_to_one_account_does_not_block_other_accounts() {
    /// The number of senders to the one account, and how many unacked messages each may have.
    const WRITERS: usize = 8;
    const OPEN: usize = 256;
    run(async {
        let roomy = Options::with_overrides("modules.offline.messages_max = 1_000_000");
        let cluster = Cluster::start_with(&roomy).await;
        verona(&cluster).await;
        let (mut romeo, mut juliet) =
            (online(&cluster, "romeo", "orchard", A).await, online(&cluster, "juliet", "balcony", B).await);
        let (handled, mut storm) = (Arc::new(AtomicUsize::new(0)), JoinSet::new());
        for number in 0..WRITERS {
            let name = address(&format!("writer-{number}"));
            cluster.access.add_user(&name).await;
            let (client, events) = Client::connect(cluster.access.client(&name, number)).await.expect("it is let in");
            storm.spawn(write_without_end(client, address("tybalt")));
            storm.spawn(count(events, handled.clone()));
        }
        let reaches = async |count| until("the storm", async || (handled.load(Relaxed) >= count).then_some(())).await;
        reaches(WRITERS * OPEN).await;
        let mut overtaken = 0;
        for _ in 0..20 {
            let before = handled.load(Relaxed);
            message_arrives(&mut romeo, &mut juliet).await;
            let meanwhile = handled.load(Relaxed) - before;
            println!("{meanwhile} messages of the storm were handled while one to somebody else was under way");
            overtaken += usize::from(meanwhile < WRITERS * OPEN);
            reaches(before + 1).await;
        }
        assert!(overtaken > 10, "only {overtaken} of 20 messages overtook the backlog of the flood");
        storm.shutdown().await;
    });
}

async fn write_without_end(client: Client, to: String) {
    let to = Jid::parse(&to).expect("an address");
    for number in 0.. {
        let message = stanza::message(MessageType::Chat, to.clone(), &format!("{number}"));
        client.send(message).await.expect("the session lasts");
    }
}

async fn count(mut events: Events, counted: Arc<AtomicUsize>) {
    while let Some(event) = events.next().await {
        // The message was stored, or refused because too many are in flight for the account.
        if let Event::Acknowledged(_) = event {
            counted.fetch_add(1, Relaxed);
        }
    }
}

#[test]
fn every_role_shuts_down_gracefully_on_sigterm() {
    run(async {
        let mut cluster = Cluster::start().await;
        verona(&cluster).await;
        let mut romeo = online(&cluster, "romeo", "orchard", A).await;
        let mut juliet = online(&cluster, "juliet", "balcony", B).await;

        let status = cluster.managers[B].process.terminate().await;
        assert_eq!(status.code(), Some(0), "{}", cluster.managers[B].process.log());
        let last = juliet.receive_the_rest().await;
        let told = last.iter().any(|it| it.children().any(|child| child.name() == "system-shutdown"));
        assert!(told, "Juliet was told {last:?}");
        romeo
            .wait_for("Juliet to be unavailable", |it| {
                it.attribute("from") == Some(&format!("{}/balcony", address("juliet")))
                    && it.attribute("type") == Some("unavailable")
            })
            .await;

        for router in &cluster.routers {
            assert!(!router.process.log().contains(LOST), "{}", router.process.log());
        }

        let status = cluster.routers[0].process.terminate().await;
        assert_eq!(status.code(), Some(0), "{}", cluster.routers[0].process.log());
        let mut tybalt = login_works(&cluster, "tybalt", "street", A).await;
        message_arrives(&mut romeo, &mut tybalt).await;

        let status = cluster.managers[A].process.terminate().await;
        assert_eq!(status.code(), Some(0), "{}", cluster.managers[A].process.log());
        for number in [1, 2] {
            let status = cluster.routers[number].process.terminate().await;
            assert_eq!(status.code(), Some(0), "{}", cluster.routers[number].process.log());
        }
    });
}

#[test]
fn single_process_keeps_data_after_a_kill_and_shuts_down_gracefully() {
    run(async {
        let mut single = Single::start().await;
        for name in ["romeo", "juliet"] {
            single.access.add_user(&address(name)).await;
        }
        let (romeo, juliet) = (single.access.client(&address("romeo"), A), single.access.client(&address("juliet"), A));
        subscribe(&romeo, &juliet, true).await;
        single.process.kill().await;
        single.restart().await;
        let mut player = Player::logged_in("romeo", romeo).await;
        let roster = player.ask("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
        let item = roster.children().next().and_then(|query| query.children().next()).expect("a contact");
        assert_eq!(item.attribute("subscription"), Some("both"), "{roster:?}");
        assert_eq!(single.process.terminate().await.code(), Some(0), "{}", single.process.log());
    });
}
