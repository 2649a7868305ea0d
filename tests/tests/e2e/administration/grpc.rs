//! Tests the typed gRPC methods that list users, sessions and routers, against the registry's commands.

use vesta_client::Client;
use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_wire::administration::{Administration, AdministrationAddress, AdministrationError};
use vesta_wire::grpc::AdministrationClient;
use vesta_wire::tls::Security;
use vesta_xmpp::BareJid;

use crate::fixtures::ctl_json;

async fn connect(server: &SingleServer) -> AdministrationClient {
    let socket = AdministrationAddress::Socket(server.endpoints.admin_data_directory.join("administration.sock"));
    AdministrationClient::connect(&socket, &Security::PlainText).await.expect("the socket accepts")
}

#[tokio::test]
async fn users_are_listed_behind_an_address_whether_or_not_it_exists() {
    let server = SingleServer::start().await;
    for name in ["ann", "bob", "cat", "dan"] {
        server.endpoints.add_user(&format!("{name}@{DOMAIN}")).await;
    }
    let client = connect(&server).await;
    let names = async |after: Option<&str>, limit| {
        let after = after.map(|name| BareJid::parse(&format!("{name}@{DOMAIN}")).unwrap());
        let users = client.users(DOMAIN, after.as_ref(), limit).await.unwrap();
        assert!(users.iter().all(|user| user.created_at_ms > 0));
        Vec::from_iter(users.iter().map(|user| user.account.local().unwrap().to_owned()))
    };
    assert_eq!(names(None, 3).await, ["ann", "bob", "cat"]);
    assert_eq!(names(Some("ann"), 2).await, ["bob", "cat"]);
    assert_eq!(names(Some("ben"), 2).await, ["bob", "cat"]);
    assert!(names(Some("dan"), 2).await.is_empty());
    assert!(names(None, 0).await.is_empty());
    let unknown = client.users("elsewhere.example", None, 1).await;
    assert!(matches!(unknown, Err(AdministrationError::Invalid(_))), "{unknown:?}");
}

#[tokio::test]
async fn sessions_and_status_match_the_commands() {
    let server = SingleServer::start().await;
    let account = format!("ann@{DOMAIN}");
    server.endpoints.add_user(&account).await;
    let _session = Client::connect(server.endpoints.client_config(&account, 0)).await.unwrap();
    let client = connect(&server).await;

    let sessions = client.sessions(Some(DOMAIN), 10).await.unwrap();
    let listed = ctl_json(&server.endpoints, "session list").await;
    assert_eq!(sessions.len(), 1);
    assert_eq!(listed["items"][0]["session"], sessions[0].jid.as_str());
    assert_eq!(listed["items"][0]["manager"], sessions[0].manager);
    assert_eq!(listed["items"][0]["shard"], sessions[0].shard.0);
    assert!(client.sessions(Some("elsewhere.example"), 10).await.unwrap().is_empty());

    let status = client.cluster_status().await.unwrap();
    let report = ctl_json(&server.endpoints, "cluster status").await;
    assert_eq!(report["cluster"], status.cluster);
    assert_eq!(report["routers"][0]["name"], status.routers[0].name);
    assert_eq!(report["database"]["durability"], status.database.description.english());
    assert_eq!(status.groups[0].shard, None);
    assert_eq!(report["shards"].as_array().unwrap().len(), status.groups.len() - 1);
}
