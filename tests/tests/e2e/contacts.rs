//! Tests that subscriptions in progress complete, and that both sides are notified, when a router stops or dies (P5).

use std::collections::BTreeSet;
use std::ops::Range;

use futures_util::future::join_all;
use tokio::sync::Notify;
use vesta_client::xmpp::ns;
use vesta_tests::deployment::Cluster;
use vesta_tests::player::Player;
use vesta_tests::run;

use crate::verona::{address, online};

/// The number of users. They are arranged in a ring.
const GUESTS: usize = 24;

fn guest(seat: usize) -> String {
    format!("guest-{}", seat % GUESTS)
}

#[test]
fn subscriptions_complete_while_routers_are_stopped_and_killed() {
    run(async {
        let mut cluster = Cluster::start().await;
        let mut guests = Vec::new();
        for seat in 0..GUESTS {
            cluster.access.add_user(&address(&guest(seat))).await;
            let mut player = online(&cluster, &guest(seat), "hall", seat % 2).await;
            player.ask("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
            guests.push(player);
        }
        cluster.settled().await;
        let stopped = async { assert!(cluster.routers[0].process.terminate().await.success()) };
        all_subscribe(&mut guests, 1..GUESTS / 2, stopped).await;
        cluster.routers[0].restart();
        cluster.ready().await;
        cluster.settled().await;
        all_subscribe(&mut guests, GUESTS / 2..GUESTS, cluster.routers[1].process.kill()).await;
    });
}

/// Each user subscribes to the users at `distances` ahead in the ring. The fault is injected when the first request is approved.
async fn all_subscribe(guests: &mut [Player], distances: Range<usize>, fault: impl Future<Output = ()>) {
    let approved = Notify::new();
    let all =
        guests.iter_mut().enumerate().map(|(seat, player)| subscribes(player, seat, distances.clone(), &approved));
    tokio::join!(join_all(all), async {
        approved.notified().await;
        fault.await;
    });
}

/// Sends each subscription request once, approves all incoming requests, and reads until roster pushes and presence have confirmed them
/// all.
async fn subscribes(player: &mut Player, seat: usize, distances: Range<usize>, approved: &Notify) {
    let mut open = BTreeSet::new();
    for distance in distances {
        let [ahead, behind] = [seat + distance, seat + GUESTS - distance].map(|seat| address(&guest(seat)));
        player.send(&format!("<presence type='subscribe' to='{ahead}'/>")).await;
        open.extend([("presence", format!("{ahead}/hall")), ("to", ahead), ("from", behind)]);
    }
    while !open.is_empty() {
        let stanza = player.wait_for(&format!("{open:?}"), |_| true).await;
        let from = stanza.attribute("from").unwrap_or_default().to_owned();
        match (stanza.name(), stanza.attribute("type")) {
            ("presence", Some("subscribe")) => {
                player.send(&format!("<presence type='subscribed' to='{from}'/>")).await;
            }
            ("presence", Some("subscribed")) => approved.notify_one(),
            ("presence", None) => drop(open.remove(&("presence", from))),
            ("iq", Some("set")) => {
                let item = stanza.child(ns::ROSTER, "query").and_then(|query| query.child(ns::ROSTER, "item"));
                let [contact, state] = ["jid", "subscription"].map(|name| item.and_then(|it| it.attribute(name)));
                let is_told = |what| state == Some(what) || (state == Some("both") && what != "presence");
                open.retain(|(what, whose)| contact != Some(whose) || !is_told(*what));
            }
            // Leadership may have moved while the roster was being requested.
            ("iq", Some("result")) => {}
            _ => panic!("{} has received {stanza:?}", player.name),
        }
    }
}
