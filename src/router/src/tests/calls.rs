//! Tests of registration, administration and admission.

use std::sync::Arc;

use vesta_wire::ShardId;
use vesta_wire::administration::{AccountAction, AccountCommand, Administration, AdministrationError, CommandOutcome};
use vesta_wire::attach::{OLDEST_SUPPORTED_VERSION, ToManager, ToRouter};
use vesta_wire::cluster::ClusterAcceptor;
use vesta_wire::forward::ToOwner;
use vesta_wire::{ManagerName, NodeId};
use vesta_xmpp::element::Element;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, IqType, Secret, StanzaType};

use super::manager::{FakeManager, cluster_and_manager};
use super::test_cluster::{ROUTER_NAMES, TestCluster, await_with_timeout};
use crate::administration::RouterAdministration;
use crate::{LinkAcceptor, Router};

fn administration(cluster: &TestCluster, router: &str) -> RouterAdministration {
    RouterAdministration { router: cluster.router(router), database_description: Arc::new(Default::default) }
}

pub(super) async fn administer(
    cluster: &TestCluster,
    router: &str,
    account: &BareJid,
    action: AccountAction,
) -> Result<CommandOutcome, AdministrationError> {
    let command = AccountCommand { account: account.clone(), action };
    Administration::run_account_command(&administration(cluster, router), command).await
}

#[tokio::test(start_paused = true)]
async fn admin_command_reaches_the_account_leader_from_any_router() {
    let (cluster, mut manager) = cluster_and_manager().await;
    let account = cluster.account_led_by(ROUTER_NAMES[2]).await;
    let session = manager.bind_available(&account, "phone").await;
    let create = AccountAction::Create { password: Secret::from("secret") };
    assert_eq!(administer(&cluster, ROUTER_NAMES[0], &account, create).await, Err(AdministrationError::Exists));
    let close = || AccountAction::CloseSessions { resource: Some("phone".into()) };
    assert_eq!(administer(&cluster, ROUTER_NAMES[1], &account, close()).await, Ok(CommandOutcome::Done));
    assert_eq!(manager.wait_closed(session).await, StreamCondition::UndefinedCondition);
    let not_found = administer(&cluster, ROUTER_NAMES[0], &account, close()).await;
    assert!(matches!(not_found, Err(AdministrationError::NotFound(_))), "{not_found:?}");
}

#[tokio::test(start_paused = true)]
async fn a_command_waits_for_the_next_leader_of_its_account() {
    let cluster = TestCluster::three_routers().await;
    let _manager = FakeManager::attach(&cluster, "cm-1").await;
    let account = cluster.account_led_by(ROUTER_NAMES[2]).await;
    cluster.kill(ROUTER_NAMES[2]);
    assert_eq!(administer(&cluster, ROUTER_NAMES[0], &account, AccountAction::Remove).await, Ok(CommandOutcome::Done));
}

#[tokio::test(start_paused = true)]
async fn admin_command_times_out_without_a_leader() {
    let cluster = TestCluster::three_routers().await;
    let _manager = FakeManager::attach(&cluster, "cm-1").await;
    let account = cluster.account_led_by(ROUTER_NAMES[2]).await;
    cluster.kill(ROUTER_NAMES[1]);
    cluster.kill(ROUTER_NAMES[2]);
    let refused = administer(&cluster, ROUTER_NAMES[0], &account, AccountAction::Remove).await;
    assert_eq!(refused, Err(AdministrationError::NoLeader));
}

/// XEP-0077: registration happens before authentication.
#[tokio::test(start_paused = true)]
async fn a_registration_reaches_the_leader_of_the_account() {
    let (cluster, mut manager) = cluster_and_manager().await;
    for router in ROUTER_NAMES {
        let account = cluster.account_led_by(router).await;
        let stanza = Arc::new(Envelope::iq(IqType::Get, "reg", Some(&Element::new("jabber:iq:register", "query"))));
        let register = |request| ToRouter::Register { request, account: account.clone(), stanza: stanza.clone() };
        let reply = manager.request(&account, register).await;
        let ToManager::Registered { stanza, .. } = reply else { panic!("{reply:?}") };
        assert_eq!(stanza.kind, StanzaType::Iq(IqType::Result));
    }
}

/// A router that is still starting must not be mistaken for one with an empty disk.
#[tokio::test(start_paused = true)]
async fn router_does_not_identify_itself_before_reading_its_disk() {
    let cluster = TestCluster::single_router().await;
    let node = cluster.new_node("padua");
    let acceptor = LinkAcceptor(node.router.clone());
    let identity = tokio::time::timeout(std::time::Duration::from_secs(60), acceptor.identify()).await;
    assert!(identity.is_err());
    node.router.set_membership(None);
    assert_eq!(await_with_timeout("an answer", acceptor.identify()).await.membership, None);
}

/// Raft terms restart in each new cluster, so the database needs a generation number to tell the clusters' leaders
/// apart (D3).
#[tokio::test(start_paused = true)]
async fn new_cluster_on_the_same_database_uses_a_higher_generation() {
    let cluster = TestCluster::single_router().await;
    let router = cluster.router(ROUTER_NAMES[0]);
    await_with_timeout("the cluster is bootstrapped", router.wait_until_bootstrapped()).await;
    let generation = |router: &Router| {
        let meta = router.meta_group().expect("the router is in a cluster");
        meta.read(|machine| machine.0.placement(ShardId(0)).expect("a shard").generation)
    };
    let first = generation(&router);
    cluster.router(ROUTER_NAMES[0]).stop().await;
    cluster.start(ROUTER_NAMES[0]).await.expect("the cluster is bootstrapped again");
    let router = cluster.router(ROUTER_NAMES[0]);
    await_with_timeout("the cluster is bootstrapped", router.wait_until_bootstrapped()).await;
    assert!(first > 0 && generation(&router) > first);
}

/// The frames of a version that is too old may have a different meaning by now.
#[tokio::test(start_paused = true)]
async fn peer_with_too_old_protocol_version_is_refused() {
    let cluster = TestCluster::three_routers().await;
    let version = OLDEST_SUPPORTED_VERSION - 1;
    let mut manager = cluster.network.open_manager_link("cm-old", ROUTER_NAMES[0]).expect("the router is reachable");
    let name = ManagerName { name: "cm-old".into(), incarnation: 1 };
    manager
        .sender
        .send(ToRouter::Hello { slot: Default::default(), manager: name, version })
        .await
        .expect("a new link has capacity");
    assert!(await_with_timeout("the manager's link ends", manager.receiver.recv()).await.is_none());
    let mut router = cluster.network.open_forward_link("sr-old", ROUTER_NAMES[0]).expect("the router is reachable");
    router.sender.send(ToOwner::Hello { node: NodeId(9), version, layout: 0 }).await.expect("a new link has capacity");
    assert!(await_with_timeout("the router's link ends", router.receiver.recv()).await.is_none());
}
