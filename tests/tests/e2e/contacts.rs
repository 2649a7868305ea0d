//! Tests that subscriptions in progress complete, and that both sides are notified, when a router stops or dies
//! (guarantee P5).

use std::collections::BTreeSet;
use std::ops::Range;

use futures_util::future::join_all;
use tokio::sync::Notify;
use vesta_client::xmpp::ns;
use vesta_tests::deployment::Cluster;
use vesta_tests::player::TestClient;

use crate::fixtures::{account_jid, online_client};

/// The number of users. They are arranged in a ring.
const USER_COUNT: usize = 24;

fn user_name(index: usize) -> String {
    format!("guest-{}", index % USER_COUNT)
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn subscriptions_complete_while_routers_are_stopped_and_killed() {
    let mut cluster = Cluster::start().await;
    let mut users = Vec::new();
    for index in 0..USER_COUNT {
        cluster.endpoints.add_user(&account_jid(&user_name(index))).await;
        let mut player = online_client(&cluster, &user_name(index), "hall", index % 2).await;
        player.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
        users.push(player);
    }
    cluster.wait_for_stable_placement().await;
    let stopped = async { assert!(cluster.routers[0].process.terminate().await.success()) };
    subscribe_all(&mut users, 1..USER_COUNT / 2, stopped).await;
    cluster.routers[0].restart();
    cluster.wait_until_ready().await;
    cluster.wait_for_stable_placement().await;
    subscribe_all(&mut users, USER_COUNT / 2..USER_COUNT, cluster.routers[1].process.kill()).await;
}

/// Each user subscribes to the users at `distances` ahead in the ring. The fault is injected when the first request is
/// approved.
async fn subscribe_all(users: &mut [TestClient], distances: Range<usize>, fault: impl Future<Output = ()>) {
    let approved = Notify::new();
    let all = users
        .iter_mut()
        .enumerate()
        .map(|(index, player)| subscribe_and_confirm(player, index, distances.clone(), &approved));
    tokio::join!(join_all(all), async {
        approved.notified().await;
        fault.await;
    });
}

/// Sends each subscription request once, approves all incoming requests, and reads until roster pushes and presence
/// have confirmed them all.
async fn subscribe_and_confirm(player: &mut TestClient, index: usize, distances: Range<usize>, approved: &Notify) {
    let mut pending = BTreeSet::new();
    for distance in distances {
        let [ahead, behind] =
            [index + distance, index + USER_COUNT - distance].map(|index| account_jid(&user_name(index)));
        player.send(&format!("<presence type='subscribe' to='{ahead}'/>")).await;
        pending.extend([("presence", format!("{ahead}/hall")), ("to", ahead), ("from", behind)]);
    }
    while !pending.is_empty() {
        let stanza = player.wait_for(&format!("{pending:?}"), |_| true).await;
        let from = stanza.attribute("from").unwrap_or_default().to_owned();
        match (stanza.name(), stanza.attribute("type")) {
            ("presence", Some("subscribe")) => {
                player.send(&format!("<presence type='subscribed' to='{from}'/>")).await;
            }
            ("presence", Some("subscribed")) => approved.notify_one(),
            ("presence", None) => drop(pending.remove(&("presence", from))),
            ("iq", Some("set")) => {
                let item = stanza.child(ns::ROSTER, "query").and_then(|query| query.child(ns::ROSTER, "item"));
                let [contact, state] = ["jid", "subscription"].map(|name| item.and_then(|it| it.attribute(name)));
                let is_confirmed = |kind| state == Some(kind) || (state == Some("both") && kind != "presence");
                pending.retain(|(kind, jid)| contact != Some(jid) || !is_confirmed(*kind));
            }
            // Ignore a late roster result: the shard's leader may have changed during the roster request.
            ("iq", Some("result")) => {}
            _ => panic!("{} has received {stanza:?}", player.name),
        }
    }
}
