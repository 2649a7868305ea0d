//! Runs one suite of scenarios against every bridge, on a cluster. `special` has those that apply to one network only.

mod community;
mod networks;
mod special;

use std::time::Duration;

use self::community::Community;
use self::networks::{Irc, Matrix, Mqtt, Network};
use super::{ROOM, groupchat_text, groupchat_xml, wait_for_row, wait_until_connected};
use crate::federation::user::{User, to_xml};
use crate::fixtures::run_ctl;

fn reply_xml(target: &str, quotation: &str, text: &str) -> String {
    let range = format!("<body start='0' end='{}'/>", quotation.chars().count());
    format!(
        "<body>{}{text}</body><reply xmlns='urn:xmpp:reply:0' id='{target}' to='{ROOM}/Ann|irc'/>\
         <fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'>{range}</fallback>",
        quotation.replace('>', "&gt;")
    )
}

fn count_in_room(user: &User, text: &str) -> usize {
    user.unmatched_stanzas.iter().filter(|it| to_xml(it).contains(text)).count()
}

async fn affiliation_list(owner: &mut User, affiliation: &str) -> String {
    let query =
        format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='{affiliation}'/></query>");
    owner.send_iq(&format!("type='get' to='{ROOM}'"), &query).await
}

async fn set_role(owner: &mut User, nick: &str, role: &str) {
    let query =
        format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='{nick}' role='{role}'/></query>");
    owner.send_iq(&format!("type='set' to='{ROOM}'"), &query).await;
}

async fn fallbacks_are_not_relayed(community: &mut Community<impl Network>) {
    let target = community.say_remotely("Ann", "Is it open?").await;
    community.romeo.send(groupchat_xml("reply", &reply_xml(&target, &"> quoted 🚪\n".repeat(40), "Close it")));
    let encryption = "<encryption xmlns='urn:xmpp:eme:0' namespace='urn:xmpp:omemo:2'/>";
    community.romeo.send(groupchat_xml("secret", &format!("<body>Your client lacks OMEMO</body>{encryption}")));
    community.romeo.expect_stanza(&["was not relayed", "encrypted"]).await;
    community.say_in_room("after the fallbacks").await;
    let transcript = community.network.transcript().await;
    assert!(
        transcript.contains("Close it") && !transcript.contains("quoted") && !transcript.contains("OMEMO"),
        "{transcript}"
    );
}

async fn remote_user_leaves_the_nickname_free(community: &mut Community<impl Network>) {
    community.say_remotely("Ann", "I am the other Ann").await;
    let ann = community.join("ann", "Ann").await;
    ann.send(groupchat_text("I am the first Ann"));
    community.network.wait_for("I am the first Ann").await;
}

async fn ignored_senders_are_not_relayed<N: Network>(community: &mut Community<N>) {
    let mut spammer = community.join("tybalt", "spammer").await;
    spammer.send(groupchat_text("unwanted"));
    spammer.expect_stanza(&[">unwanted<"]).await;
    community.say_in_room("after the spam").await;
    assert!(!community.network.transcript().await.contains("unwanted"));
    // An MQTT route's filter selects the senders.
    if N::PROTOCOL != "mqtt" {
        community.network.say("Bot", "beep").await;
        community.network.wait_for("beep").await;
        community.say_remotely("Ann", "after the bot").await;
        assert_eq!(count_in_room(&community.romeo, "beep"), 0);
    }
}

async fn message_with_nested_labels_is_a_loop<N: Network>(community: &mut Community<N>) {
    community.network.say("Ann", &format!("<Ann|{0}> <Ann|{0}> round", N::PROTOCOL)).await;
    wait_for_row(&community.cluster.endpoints, "drops", &[("reason", "loop")]).await;
}

async fn second_bridge_does_not_loop(community: &mut Community<impl Network>) {
    let mut second = community.start_second_bridge();
    second.wait_for_log("the bridge is connected").await;
    community.romeo.expect_stanza(&["<presence", "by='second."]).await;
    community.say_in_room("around").await;
    let mut count = 0;
    for _round in 0..8 {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let earlier_count =
            std::mem::replace(&mut count, community.network.transcript().await.matches("around").count());
        if count == earlier_count {
            assert!(count > 2, "the second bridge has sent nothing back");
            return second.kill().await;
        }
    }
    panic!("the loop goes on after {count} copies");
}

async fn moderator_gives_a_remote_user_a_voice<N: Network>(community: &mut Community<N>) {
    community.say_remotely("Bob", "before the silence").await;
    run_ctl(&community.cluster.endpoints, &format!("room configure {ROOM} moderatedroom=1")).await;
    let bob = format!("Bob|{}", N::PROTOCOL);
    set_role(&mut community.romeo, &bob, "visitor").await;
    community.network.say("Bob", "without a voice").await;
    wait_for_row(&community.cluster.endpoints, "drops", &[("reason", "refused")]).await;
    set_role(&mut community.romeo, &bob, "participant").await;
    community.say_remotely("Bob", "with a voice").await;
    assert_eq!(count_in_room(&community.romeo, "without a voice"), 0);
    run_ctl(&community.cluster.endpoints, &format!("room configure {ROOM} moderatedroom=0")).await;
}

async fn owner_can_allow_a_members_only_room<N: Network>(community: &mut Community<N>) {
    let access = &community.cluster.endpoints;
    run_ctl(access, &format!("room configure {ROOM} membersonly=1")).await;
    wait_for_row(access, "links", &[("description", "an admin of it")]).await;
    community.romeo.unmatched_stanzas.clear();
    community.make_bridge_an_admin().await;
    community.romeo.expect_stanza(&["<presence", "affiliation='admin'"]).await;
    // Only IRC users are in the room before they write.
    if N::PROTOCOL == "irc" {
        community.romeo.expect_stanza(&["<presence", "/Bob|irc'", "role='participant'"]).await;
    }
    community.say_remotely("Bob", "in private").await;
    community.say_in_room("welcome").await;

    let bob = if N::PROTOCOL == "matrix" {
        "bob=3amatrix.test"
    } else if N::PROTOCOL == "irc" {
        "bob"
    } else {
        "=42ob"
    };
    let access = &community.cluster.endpoints;
    run_ctl(access, &format!("room affiliation {ROOM} {bob}@{}.vesta.example outcast", N::PROTOCOL)).await;
    community.network.say("Bob", "banished").await;
    wait_for_row(&community.cluster.endpoints, "drops", &[("reason", "refused"), ("dropped", "2")]).await;
    community.network.rename("Bob", "Rob").await;
    community.network.say("Bob", "banished again").await;
    if N::PROTOCOL != "mqtt" {
        community.network.wait_for("banished again").await;
    }
    community.say_remotely("Ann", "after the ban").await;
    assert_eq!(count_in_room(&community.romeo, "banished"), 0);
}

/// The room is members-only here.
async fn stopped_bridge_leaves_no_occupants_or_members<N: Network>(community: &mut Community<N>) {
    let ann = format!("from='{ROOM}/Ann|{}'", N::PROTOCOL);
    community.romeo.unmatched_stanzas.clear();
    assert!(community.bridge.terminate().await.success());
    community.romeo.expect_stanza(&[&ann, "type='unavailable'"]).await;
    community.romeo.expect_stanza(&[&format!("from='{ROOM}/{}'", N::PROTOCOL), "type='unavailable'"]).await;
    for (affiliation, count) in [("member", 0), ("outcast", 1)] {
        let list = affiliation_list(&mut community.romeo, affiliation).await;
        assert_eq!(list.matches("<item").count(), count, "{list}");
    }

    // A killed bridge leaves such a member.
    let leftover = format!("leftover@{}.vesta.example", N::PROTOCOL);
    run_ctl(&community.cluster.endpoints, &format!("room affiliation {ROOM} {leftover} member")).await;
    community.start_bridge().await;
    community.romeo.expect_stanza(&[&leftover, "affiliation='none'"]).await;
    assert_eq!(affiliation_list(&mut community.romeo, "member").await.matches(&leftover).count(), 0);
}

async fn messages_pass_once_while_nodes_restart(community: &mut Community<impl Network>) {
    for router in 0..community.cluster.routers.len() {
        community.cluster.routers[router].process.kill().await;
        community.say_remotely("Ann", &format!("without router {router}")).await;
        community.cluster.routers[router].restart();
        community.cluster.wait_until_ready().await;
        community.say_in_room(&format!("with router {router}")).await;
        assert_eq!(count_in_room(&community.romeo, "without router"), 0);
    }
    community.cluster.managers[0].process.kill().await;
    community.network.say("Ann", "without the manager").await;
    community.cluster.managers[0].restart();
    community.cluster.wait_until_ready().await;
    community.romeo = User::new_online(community.cluster.endpoints.client_config(&community.romeo.bare_jid, 1)).await;
    community.romeo.join_room(ROOM, "Montague").await;
    community.romeo.expect_stanza(&[">without the manager<"]).await;
    wait_until_connected(&community.cluster.endpoints).await;
    community.say_in_room("with the manager").await;
    assert_eq!(community.network.transcript().await.matches("with router").count(), community.cluster.routers.len());
}

async fn run_scenarios<N: Network>(network: N) {
    let community = &mut Box::pin(Community::start(network)).await;
    Box::pin(fallbacks_are_not_relayed(community)).await;
    Box::pin(remote_user_leaves_the_nickname_free(community)).await;
    Box::pin(ignored_senders_are_not_relayed(community)).await;
    Box::pin(message_with_nested_labels_is_a_loop(community)).await;
    // A homeserver can have only one bridge.
    if N::PROTOCOL != "matrix" {
        Box::pin(second_bridge_does_not_loop(community)).await;
    }
    Box::pin(moderator_gives_a_remote_user_a_voice(community)).await;
    Box::pin(owner_can_allow_a_members_only_room(community)).await;
    Box::pin(stopped_bridge_leaves_no_occupants_or_members(community)).await;
    Box::pin(messages_pass_once_while_nodes_restart(community)).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, ngIRCd: tests/run --full bridges"]
async fn scenarios_pass_with_ngircd() {
    run_scenarios(Irc::start_ngircd().await).await;
}

#[tokio::test]
#[ignore = "slow; needs root, PostgreSQL, InspIRCd, Atheme: tests/run --full bridges"]
async fn scenarios_pass_with_inspircd_over_tls_and_sasl() {
    run_scenarios(Irc::start_inspircd().await).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Mosquitto: tests/run --full bridges"]
async fn scenarios_pass_with_mosquitto() {
    run_scenarios(Mqtt::start().await).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Synapse: tests/run --full bridges"]
async fn scenarios_pass_with_synapse() {
    run_scenarios(Matrix::new()).await;
}
