//! An account keeps its messages through a rename, and its name's next owner gets none of them.

use vesta_client::xmpp::ns;
use vesta_client::xmpp::sasl::encode_base64;
use vesta_tests::deployment::{DOMAIN, PASSWORD};
use vesta_tests::process::run_vesta;

use super::site::{ROOM, Site, assert_shows};
use crate::fixtures::{open_tls_stream, to_xml};

#[tokio::test]
async fn next_owner_of_a_name_cannot_export_retract_or_erase_its_messages() {
    let site = Site::start().await;
    let [mut ann, mut ben] = site.occupants(ROOM, ["ann", "ben"]).await;
    ann.write(ROOM, "first").await;
    ann.write(&ben.jid, "direct").await;
    assert_shows(&site.export(&ann).await, &["first"], &[]);
    site.remove(&ann).await;
    let [mut stranger] = site.occupants(ROOM, ["ann"]).await;
    stranger.write(ROOM, "second").await;
    stranger.write(&ben.jid, "later").await;
    assert_shows(&site.export(&stranger).await, &["second"], &["first"]);
    stranger.retract(ROOM, "first").await;
    stranger.retract(&ben.jid, "direct").await;
    ben.news().await;
    assert_shows(&ben.archive("").await, &["direct", "later"], &[]);
    site.rename(&mut stranger, "anna").await;
    site.erase(&stranger).await;
    site.erase(&site.register("ann").await).await;
    assert_shows(&(ben.archive(ROOM).await + &ben.archive("").await), &["first", "direct"], &["second", "later"]);
    site.erase(&ann).await;
    assert_shows(&(ben.archive(ROOM).await + &ben.archive("").await), &[], &["first", "direct"]);
}

#[tokio::test]
async fn erasure_after_a_rename_removes_the_subject_and_private_conversations() {
    let site = Site::start().await;
    let [mut ann, mut ben] = site.occupants(ROOM, ["ann", "ben"]).await;
    ann.message("groupchat", ROOM, "1", "<subject>agenda</subject>").await;
    ann.write(&format!("{ROOM}/ben"), "whisper").await;
    assert_shows(&ben.news().await, &["agenda", "whisper"], &[]);
    assert!(ben.inbox().await.contains(&format!("jid='{ROOM}/ann'")));
    site.rename(&mut ann, "anna").await;
    site.erase(&ann).await;
    ben.join(ROOM, "ben").await;
    assert_shows(&(ben.news().await + &ben.archive("").await), &[], &["agenda", "whisper"]);
    assert!(!ben.inbox().await.contains(&format!("{ROOM}/ann")));
}

#[tokio::test]
async fn unbound_stream_cannot_bind_to_an_imported_account_of_its_name() {
    let site = Site::start().await;
    let ann = format!("ann@{DOMAIN}");
    let access = &site.server.endpoints;
    let file = site.server.directory().join("ann.xml");
    let user = format!("<host jid='{DOMAIN}'><user name='ann' password='{PASSWORD}'/></host>");
    std::fs::write(&file, format!("<server-data xmlns='urn:xmpp:pie:0'>{user}</server-data>")).unwrap();
    let import = ["import", "xep0227", file.to_str().unwrap(), "--data", access.admin_data_directory.to_str().unwrap()];
    run_vesta(&import, "").await.expect_success();
    let (mut client, _) = open_tls_stream(access.client_config(&ann, 0)).await;
    let plain = encode_base64(format!("\0ann\0{PASSWORD}").as_bytes());
    client.send(&format!("<auth xmlns='{}' mechanism='PLAIN'>{plain}</auth>", ns::SASL)).await;
    assert_eq!(client.receive_element().await.name(), "success");
    client.stream().restart();
    client.open_stream().await;
    client.receive_element().await;
    // Unlike a removal, this frees the name at once.
    site.ctl(&format!("user erase {ann} --yes")).await;
    run_vesta(&import, "").await.expect_success();
    site.log_in(&ann).await;
    client.send(&format!("<iq type='set' id='1'><bind xmlns='{}'/></iq>", ns::BIND)).await;
    let answer = to_xml(&client.receive_element().await);
    assert!(answer.contains("not-authorized"), "{answer}");
}

#[tokio::test]
async fn next_owner_of_a_name_cannot_replace_its_pubsub_items() {
    let site = Site::start().await;
    let service = format!("pubsub.{DOMAIN}");
    let mut ann = site.register("ann").await;
    let mut ben = site.register("ben").await;
    let pubsub = |request: &str| format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB);
    let form =
        "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#publish_model'><value>open</value></field></x>";
    ben.request("set", &service, &pubsub(&format!("<create node='n'/><configure>{form}</configure>"))).await;
    let publish = pubsub("<publish node='n'><item id='1'><note xmlns='urn:example'/></item></publish>");
    for name in ["anna", "anne"] {
        assert!(ann.request("set", &service, &publish).await.contains("type='result'"));
        site.rename(&mut ann, name).await;
    }
    site.remove(&ann).await;
    assert!(site.register("anne").await.request("set", &service, &publish).await.contains("<forbidden"));
}
