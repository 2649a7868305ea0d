//! The scenarios that apply to only one network.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use vesta_tests::poll_until;

use super::community::{Community, stanza_id};
use super::networks::{Irc, IrcUser, Matrix, Mqtt, Network};
use super::{count_in_room, reply_xml};
use crate::bridges::synapse::MatrixUser;
use crate::bridges::{ROOM, groupchat_text, groupchat_xml, wait_for_row};
use crate::federation::user::User;
use crate::fixtures::wait_until;

fn correction_xml(id: &str, text: &str) -> String {
    groupchat_xml(text, &format!("<body>{text}</body><replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>"))
}

fn retraction_xml(target: &str) -> String {
    groupchat_xml(
        "retraction",
        &format!("<retract xmlns='urn:xmpp:message-retract:1' id='{target}'/><body>retracted</body>"),
    )
}

fn moderation_xml(target: &str) -> String {
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
    format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{target}'>{retract}</moderate>")
}

async fn event_id(user: &MatrixUser, text: &str) -> String {
    user.wait_for_event(&[&format!("\"body\":\"{text}\"")]).await["event_id"].as_str().expect("an id").into()
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, ngIRCd: tests/run --full bridges"]
async fn irc_bridge_reads_the_topic_regains_its_nickname_and_puts_messages_first() {
    let network = Irc::start_ngircd().await;
    let holder = IrcUser::connect(network.address, "xmpp").await;
    network.people["Ann"].send(b"TOPIC #cell :Herbs for 5 \x80");
    network.wait_for("Herbs").await;
    let mut community = Box::pin(Community::start(network)).await;
    community.romeo.expect_stanza(&["<subject>Herbs for 5 €<"]).await;
    holder.send("QUIT");
    community.network.wait_for("NICK :xmpp").await;

    // The server cuts this line, and one of the two cuts is within a character.
    for start in ["a", "ab"] {
        community.network.say("Ann", &format!("{start}{}", "я".repeat(244))).await;
        community.romeo.expect_stanza(&[&format!(">{start}яяя")]).await;
    }

    let mut guests = Vec::new();
    for number in 0..25 {
        guests.extend(crate::plugins::online_users(&community.cluster.endpoints, [&format!("guest{number}")]).await);
    }
    for (number, guest) in guests.iter_mut().enumerate() {
        guest.join_room(ROOM, &format!("guest{number}")).await;
    }
    community.say_in_room("after the joins").await;
    let transcript = community.network.transcript().await;
    let (before, _) = transcript.split_once("after the joins").unwrap();
    assert!(before.matches("joined").count() < 20, "{transcript}");

    (0..30).for_each(|number| community.romeo.send(groupchat_text(&format!("verse {number}"))));
    community.romeo.expect_stanza(&[">verse 29<"]).await;
    community.network.wait_for("verse 1").await;
    community.bridge.terminate().await;
    community.romeo.expect_stanza(&["was not relayed", "stopping"]).await;

    // The newer of topic and subject wins.
    let subject = |text: &str| groupchat_xml("subject", &format!("<subject>{text}</subject>"));
    community.romeo.send(subject("Set meanwhile"));
    community.romeo.expect_stanza(&["<subject>Set meanwhile<"]).await;
    community.start_bridge().await;
    let mut guest = community.join("late", "Late").await;
    guest.expect_stanza(&["<subject>Set meanwhile<"]).await;
    community.bridge.terminate().await;
    // IRC's times are in seconds.
    tokio::time::sleep(Duration::from_secs(1)).await;
    community.network.people["Ann"].send("TOPIC #cell :Set last");
    community.network.wait_for("Set last").await;
    community.start_bridge().await;
    guest.expect_stanza(&["<subject>Set last<"]).await;
    assert_eq!(count_in_room(&guest, "Herbs"), 0);
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Mosquitto: tests/run --full bridges"]
async fn mqtt_devices_are_offline_without_their_broker_and_commands_have_no_fallbacks() {
    let mut community = Box::pin(Community::start(Mqtt::start().await)).await;
    let door = "status+door@mqtt.vesta.example";
    let chat = |content: &str| format!("<message to='{door}' type='chat'>{content}</message>");
    community.romeo.send(chat("<body>retracted</body><retract xmlns='urn:xmpp:message-retract:1' id='1'/>"));
    community.romeo.send(chat(&reply_xml("1", "> door open\n", "close")));
    community.network.wait_for("said close").await;
    assert!(!community.network.transcript().await.contains("retracted"));

    community.network.broker.publish("", "-r -t status/door -m online").await;
    community.romeo.expect_stanza(&[door, "<status>online<"]).await;
    community.say_remotely("Ann", "here").await;
    community.network.broker.stop().await;
    community.romeo.expect_stanza(&[door, "type='unavailable'"]).await;
    community.romeo.expect_stanza(&["Ann|mqtt", "type='unavailable'"]).await;
    community.network.broker.start_process().await;
    community.romeo.expect_stanza(&[door, "<status>online<"]).await;
    community.bridge.kill().await;
    community.romeo.expect_stanza(&[door, "type='unavailable'"]).await;
    community.start_bridge().await;
    community.romeo.expect_stanza(&[door, "<status>online<"]).await;

    // The stream ends, and the bridge lives on.
    let mut phone = User::new_online(community.cluster.endpoints.client_config(&community.romeo.bare_jid, 1)).await;
    community.cluster.managers[0].process.terminate().await;
    phone.expect_stanza(&[door, "type='unavailable'"]).await;
    community.cluster.managers[0].restart();
    phone.expect_stanza(&[door, "<status>online<"]).await;
    community.bridge.terminate().await;
    phone.expect_stanza(&[door, "type='unavailable'"]).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Mosquitto: tests/run --full bridges"]
async fn bridge_relays_more_missed_messages_than_the_history_holds() {
    let mut community = Box::pin(Community::start(Mqtt::start().await)).await;
    community.say_in_room("before").await;
    let mut romeo = User::new_online(community.cluster.endpoints.client_config(&community.romeo.bare_jid, 1)).await;
    romeo.join_room(ROOM, "Montague").await;
    community.cluster.managers[0].process.kill().await;
    let texts = Vec::from_iter((0..250).map(|number| format!("missed {number}")));
    texts.iter().for_each(|text| romeo.send(groupchat_text(text)));
    romeo.expect_stanza(&[">missed 249<"]).await;
    community.cluster.managers[0].restart();
    community.network.wait_for("missed 249").await;
    romeo.send(groupchat_text("after"));
    community.network.wait_for("after").await;

    let transcript = community.network.transcript().await;
    let relayed = Vec::from_iter(transcript.lines().filter_map(|line| line.strip_prefix("said ")));
    assert_eq!(relayed, [vec!["before".to_owned()], texts, vec!["after".to_owned()]].concat());
}

async fn wait_until_gone(community: &Community<Matrix>, text: &str) {
    wait_until(text, async || !community.network.transcript().await.contains(text)).await;
}

async fn removal_covers_every_version(community: &mut Community<Matrix>) {
    community.say_in_room("rude one").await;
    community.romeo.send(correction_xml("rude one", "rude two"));
    community.network.wait_for("rude two").await;
    let ann = &community.network.people["Ann"];
    ann.send(&format!("redact/{}", event_id(ann, "rude one").await), json!({})).await;
    wait_until_gone(community, "rude").await;
    community.romeo.send(correction_xml("rude one", "polite"));
    assert!(!ann.wait_for_event(&["polite"]).await.to_string().contains("m.replace"));

    community.say_remotely("Bob", "junk one").await;
    let bob = &community.network.people["Bob"];
    let relation = json!({ "rel_type": "m.replace", "event_id": event_id(bob, "junk one").await });
    let new_content = json!({ "msgtype": "m.text", "body": "junk two" });
    let edit =
        json!({ "msgtype": "m.text", "body": "* junk two", "m.new_content": new_content, "m.relates_to": relation });
    bob.send("send/m.room.message", edit).await;
    let edit = stanza_id(&community.romeo.expect_stanza(&[">junk two<"]).await);
    community.romeo.send_iq(&format!("type='set' to='{ROOM}'"), &moderation_xml(&edit)).await;
    wait_until_gone(community, "junk").await;
}

/// Bob stays in the old room.
async fn earlier_messages_can_be_changed_after_an_upgrade(community: &mut Community<Matrix>) {
    let regretted = community.say_in_room("regretted").await;
    community.say_in_room("misspelt").await;
    community.network.people.get_mut("Ann").unwrap().upgrade_room("12").await;
    community.say_in_room("upgraded").await;
    community.romeo.send(correction_xml("misspelt", "respelt"));
    community.network.wait_for("respelt").await;
    community.romeo.send(retraction_xml(&regretted));
    let bob = &community.network.people["Bob"];
    wait_until("the redaction", async || !Value::from(bob.events().await).to_string().contains("regretted")).await;
}

async fn messages_belong_to_people_and_not_to_nicknames(community: &mut Community<Matrix>) {
    let mut ann = community.join("ann", "Ann").await;
    ann.send(groupchat_xml("mine", "<body>mine</body>"));
    let original = community.network.people["Ann"].wait_for_event(&["\"mine\""]).await;
    ann.send(format!("<presence to='{ROOM}/Annie'/>"));
    ann.expect_stanza(&[&format!("from='{ROOM}/Annie'"), "code='110'"]).await;
    let user = original["sender"].as_str().unwrap();
    community.network.people["Ann"].wait_for_event(&["\"displayname\":\"Annie\"", user]).await;

    let impostor = community.join("tybalt", "Ann").await;
    impostor.send(correction_xml("mine", "forged"));
    let forged = community.network.people["Ann"].wait_for_event(&["forged"]).await;
    assert!(forged["sender"] != user && !forged.to_string().contains("m.replace"), "{forged}");
    ann.send(correction_xml("mine", "corrected"));
    community.network.people["Ann"]
        .wait_for_event(&["corrected", "m.replace", original["event_id"].as_str().unwrap()])
        .await;
    ann.send(format!("<presence to='{ROOM}/Annie' type='unavailable'/>"));
    community.network.people["Ann"].wait_for_event(&["\"membership\":\"leave\"", user]).await;
}

async fn moderators_remove_messages_of_both_sides(community: &mut Community<Matrix>) {
    community.say_in_room("first spam").await;
    let ann = &community.network.people["Ann"];
    ann.send(&format!("redact/{}", event_id(ann, "first spam").await), json!({})).await;
    wait_for_row(&community.cluster.endpoints, "links", &[("last_error", "no moderator")]).await;

    community.make_bridge_an_admin().await;
    let mut spammer = community.join("paris", "Paris").await;
    spammer.send(groupchat_text("spam from XMPP"));
    let spam = stanza_id(&spammer.expect_stanza(&[">spam from XMPP<"]).await);
    let ann = &community.network.people["Ann"];
    ann.send(&format!("redact/{}", event_id(ann, "spam from XMPP").await), json!({})).await;
    community.romeo.expect_stanza(&["<moderated", &spam]).await;

    let spam = community.say_remotely("Bob", "spam from Matrix").await;
    let event = event_id(&community.network.people["Ann"], "spam from Matrix").await;
    community.romeo.send_iq(&format!("type='set' to='{ROOM}'"), &moderation_xml(&spam)).await;
    community.network.people["Ann"].wait_for_event(&["\"type\":\"m.room.redaction\"", &event]).await;
}

async fn formatting_and_files_keep_their_form(community: &mut Community<Matrix>) {
    let ann = &community.network.people["Ann"];
    community.romeo.send(groupchat_text("*bold* &lt;b&gt;"));
    ann.wait_for_event(&["<strong>bold</strong> &lt;b&gt;"]).await;
    let html = "<b>bold</b> <a href='https://a.example'>link</a>";
    let content = json!({ "msgtype": "m.text", "body": "**bold** link", "format": "org.matrix.custom.html", "formatted_body": html });
    ann.send("send/m.room.message", content).await;
    community.romeo.expect_stanza(&[">*bold* link (https://a.example)<"]).await;

    let files = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/song.mp3", files.local_addr().unwrap());
    community
        .romeo
        .send(groupchat_xml("file", &format!("<body>{url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>")));
    let (mut download, _) = files.accept().await.unwrap();
    assert!(download.read(&mut [0; 1024]).await.unwrap() > 0);
    download.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nla la").await.unwrap();
    let file = ann.wait_for_event(&["m.audio"]).await;
    assert_eq!(file["content"]["info"], json!({ "mimetype": "audio/mpeg", "size": 5 }));
}

async fn relations_outlast_a_restart(community: &mut Community<Matrix>) {
    let from_xmpp = community.say_in_room("old verse").await;
    let from_matrix = community.say_remotely("Bob", "old song").await;
    let bob = &community.network.people["Bob"];
    let verse = event_id(bob, "old verse").await;
    let song = event_id(bob, "old song").await;
    let relation = json!({ "m.relates_to": { "rel_type": "m.annotation", "event_id": verse, "key": "🌹" } });
    let reaction = bob.send("send/m.reaction", relation).await;
    community.romeo.expect_stanza(&["<reaction>🌹<"]).await;
    // The bridge stores its records four times a second.
    tokio::time::sleep(Duration::from_secs(3)).await;
    community.bridge.kill().await;
    community.start_bridge().await;
    // The killed bridge has left Bob in the room.
    community.romeo.expect_stanza(&["/Bob|matrix'", "type='unavailable'"]).await;

    let bob = &community.network.people["Bob"];
    community.romeo.send(correction_xml("old verse", "new verse"));
    bob.wait_for_event(&["new verse", "m.replace", &verse]).await;
    community.romeo.send(groupchat_xml("late", &reply_xml(&from_matrix, "> old song\n", "late reply")));
    bob.wait_for_event(&["\"late reply\"", "m.in_reply_to", &song]).await;
    let reply = json!({ "msgtype": "m.text", "body": "late answer", "m.relates_to": { "m.in_reply_to": { "event_id": verse } } });
    bob.send("send/m.room.message", reply).await;
    community.romeo.expect_stanza(&["late answer", "<reply", &from_xmpp]).await;
    bob.send(&format!("redact/{reaction}"), json!({})).await;
    community.romeo.expect_stanza(&[&format!("<reactions xmlns='urn:xmpp:reactions:0' id='{from_xmpp}'/>")]).await;
    bob.send(&format!("redact/{song}"), json!({})).await;
    community.romeo.expect_stanza(&["<retract", &from_matrix]).await;
    community.romeo.send(retraction_xml(&from_xmpp));
    poll_until("the redaction", async || {
        bob.events().await.into_iter().find(|it| it["event_id"] == verse && it["content"] == json!({}))
    })
    .await;
    assert!(!community.network.transcript().await.contains("new verse"));
    assert_eq!(count_in_room(&community.romeo, "was not relayed"), 0);
}

async fn changes_during_a_stop_reach_matrix(community: &mut Community<Matrix>) {
    let mut guest = community.join("mercutio", "Mercutio").await;
    guest.send(groupchat_text("spam by night"));
    let spam = stanza_id(&guest.expect_stanza(&[">spam by night<"]).await);
    let original = community.network.people["Ann"].wait_for_event(&["spam by night"]).await;
    let regretted = community.say_in_room("said in haste").await;
    community.say_in_room("still true").await;
    // The bridge stores its records four times a second.
    tokio::time::sleep(Duration::from_secs(3)).await;
    community.bridge.terminate().await;

    community.romeo.send(groupchat_text("while the bridge is away"));
    community.romeo.send(retraction_xml(&regretted));
    community.romeo.send_iq(&format!("type='set' to='{ROOM}'"), &moderation_xml(&spam)).await;
    guest.send(format!("<presence to='{ROOM}/Mercutio' type='unavailable'/>"));
    guest.expect_stanza(&["type='unavailable'", "code='110'"]).await;
    community.start_bridge().await;
    wait_until_gone(community, "spam by night").await;
    wait_until_gone(community, "said in haste").await;
    let user = original["sender"].as_str().unwrap();
    community.network.people["Ann"].wait_for_event(&["\"membership\":\"leave\"", user]).await;

    community.say_in_room("after the stop").await;
    let transcript = community.network.transcript().await;
    assert!(transcript.matches("still true").count() == 1 && !transcript.contains("is away"), "{transcript}");
    let events = community.network.people["Ann"].events().await;
    let is_romeo = |event: &&Value| event["state_key"].as_str().is_some_and(|user| user.contains("romeo"));
    assert!(events.iter().filter(is_romeo).all(|event| event["content"]["membership"] != "leave"));
    assert_eq!(count_in_room(&community.romeo, "was not relayed"), 0);
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Synapse: tests/run --full bridges"]
async fn matrix_bridge_keeps_authors_moderation_formatting_and_relations() {
    let community = &mut Box::pin(Community::start(Matrix::new())).await;
    Box::pin(messages_belong_to_people_and_not_to_nicknames(community)).await;
    Box::pin(moderators_remove_messages_of_both_sides(community)).await;
    Box::pin(removal_covers_every_version(community)).await;
    Box::pin(formatting_and_files_keep_their_form(community)).await;
    Box::pin(relations_outlast_a_restart(community)).await;
    Box::pin(changes_during_a_stop_reach_matrix(community)).await;
    Box::pin(earlier_messages_can_be_changed_after_an_upgrade(community)).await;
}
