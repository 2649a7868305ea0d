//! Tests that a recreated account inherits no permission from the removed account of the same name (threat T37).

use vesta_tests::deployment::{Cluster, Endpoints, SingleServer};
use vesta_tests::player::TestClient;

use crate::fixtures::{account_jid, run_ctl, to_xml};

const PUBSUB_NS: &str = "http://jabber.org/protocol/pubsub";
/// PEP nodes, each named after its access model. The last one is open, but bans the user under test.
const PEP_NODES: [&str; 4] = ["whitelist", "roster", "presence", "open"];

async fn new_user(access: &Endpoints, name: &str) -> TestClient {
    access.add_user(&account_jid(name)).await;
    TestClient::new_online(name, access.client_config(&account_jid(name), 0)).await
}

async fn send_iq_set(player: &mut TestClient, attributes: &str, request: &str) {
    let answer = player.send_iq(&format!("type='set' {attributes}"), request).await;
    assert_eq!(answer.attribute("type"), Some("result"), "{}", to_xml(&answer));
}

async fn readable_nodes(reader: &mut TestClient) -> Vec<&'static str> {
    let mut nodes = Vec::new();
    for node in PEP_NODES {
        let request = format!("<pubsub xmlns='{PUBSUB_NS}'><items node='{node}'/></pubsub>");
        let answer = reader.send_iq(&format!("type='get' to='{}'", account_jid("ann")), &request).await;
        nodes.extend((answer.attribute("type") == Some("result")).then_some(node));
    }
    nodes
}

async fn assert_removal_revokes_pep_grants(access: &Endpoints) {
    let mut ann = new_user(access, "ann").await;
    let mut ben = new_user(access, "ben").await;
    let name = account_jid("ben");
    for model in PEP_NODES {
        let fields = format!(
            "<field var='pubsub#access_model'><value>{model}</value></field><field var='pubsub#roster_groups_allowed'><value>Friends</value></field>"
        );
        let form = format!("<configure><x xmlns='jabber:x:data' type='submit'>{fields}</x></configure>");
        send_iq_set(&mut ann, "", &format!("<pubsub xmlns='{PUBSUB_NS}'><create node='{model}'/>{form}</pubsub>"))
            .await;
    }
    for (node, affiliation) in [("whitelist", "member"), ("open", "outcast")] {
        let list = format!(
            "<affiliations node='{node}'><affiliation jid='{name}' affiliation='{affiliation}'/></affiliations>"
        );
        send_iq_set(&mut ann, "", &format!("<pubsub xmlns='{PUBSUB_NS}#owner'>{list}</pubsub>")).await;
    }
    // This subscription exists only in Ann's roster, not in Ben's.
    run_ctl(access, &format!("user set-contact {} {name} --subscription from --groups Friends", account_jid("ann")))
        .await;
    assert_eq!(readable_nodes(&mut ben).await, PEP_NODES[..3]);

    run_ctl(access, &format!("user remove {name}")).await;
    assert_eq!(readable_nodes(&mut new_user(access, "ben").await).await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn account_removal_revokes_pep_access_and_keeps_bans() {
    assert_removal_revokes_pep_grants(&SingleServer::start().await.endpoints).await;
    assert_removal_revokes_pep_grants(&Cluster::start().await.endpoints).await;
}

#[tokio::test]
async fn account_removal_revokes_grants_and_keeps_bans_of_a_disabled_module() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let room = "den@rooms.vesta.example";
    let mut ben = new_user(access, "ben").await;
    ben.send(&format!("<presence to='{room}/ben'><x xmlns='http://jabber.org/protocol/muc'/></presence>")).await;
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_persistentroom'><value>1</value></field></x>";
    send_iq_set(
        &mut ben,
        &format!("to='{room}'"),
        &format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>"),
    )
    .await;
    ben.send(&format!("<presence to='{room}/ben' type='unavailable'/>")).await;
    ben.wait_for("the departure", |it| it.attribute("type") == Some("unavailable")).await;
    let hall = "hall@rooms.vesta.example";
    access.add_user(&account_jid("ann")).await;
    run_ctl(access, &format!("room create {hall} --owner {}", account_jid("ann"))).await;
    run_ctl(access, &format!("room affiliation {hall} {} outcast", account_jid("ben"))).await;

    run_ctl(access, "setting set modules.muc.enabled false").await;
    run_ctl(access, &format!("user remove {}", account_jid("ben"))).await;
    let mut recreated = new_user(access, "ben").await;
    run_ctl(access, "setting reset modules.muc.enabled").await;
    let answer = recreated
        .send_iq(&format!("type='get' to='{room}'"), "<query xmlns='http://jabber.org/protocol/muc#owner'/>")
        .await;
    assert!(to_xml(&answer).contains("<forbidden"), "{}", to_xml(&answer));
    assert!(run_ctl(access, &format!("room affiliations {hall}")).await.contains("ben@vesta.example\toutcast"));
}
