//! A common test fixture: a sender and a recipient.

use vesta_wire::SessionId;
use vesta_xmpp::BareJid;

use super::manager::FakeManager;
use super::test_cluster::TestCluster;

/// A sender and an available recipient in a cluster of three routers.
pub(super) struct UserPair {
    pub(super) cluster: TestCluster,
    /// The sender's connection manager. It is also the recipient's unless there is a second one.
    pub(super) manager: FakeManager,
    pub(super) sender: BareJid,
    pub(super) sender_session: SessionId,
    pub(super) recipient: BareJid,
    pub(super) recipient_session: SessionId,
}

impl UserPair {
    /// Connects both users to one connection manager. The arguments name the routers that lead their shards.
    pub(super) async fn on_one_manager(sender: &str, recipient: &str) -> Self {
        let cluster = TestCluster::three_routers().await;
        let mut manager = FakeManager::attach(&cluster, "cm-1").await;
        let (sender, recipient) = (cluster.account_led_by(sender).await, cluster.account_led_by(recipient).await);
        let sender_session = manager.bind_as(&sender, None).await;
        let recipient_session = manager.bind_available(&recipient, "phone").await;
        Self { cluster, manager, sender, sender_session, recipient, recipient_session }
    }

    /// Like [`UserPair::on_one_manager`], with both accounts in shards that one router leads.
    pub(super) async fn on_one_router(router: &str) -> Self {
        let cluster = TestCluster::three_routers().await;
        let mut manager = FakeManager::attach(&cluster, "cm-1").await;
        let mut accounts = cluster.accounts_led_by(router).await;
        let (recipient, sender) = (accounts.pop().expect("a second account"), accounts.swap_remove(0));
        let sender_session = manager.bind_as(&sender, None).await;
        let recipient_session = manager.bind_available(&recipient, "phone").await;
        Self { cluster, manager, sender, sender_session, recipient, recipient_session }
    }

    /// Connects each user to a separate connection manager, and also returns the recipient's, `cm-2`.
    pub(super) async fn on_separate_managers(sender: &str, recipient: &str) -> (Self, FakeManager) {
        let cluster = TestCluster::three_routers().await;
        let mut manager = FakeManager::attach(&cluster, "cm-1").await;
        let mut second = FakeManager::attach(&cluster, "cm-2").await;
        let (sender, recipient) = (cluster.account_led_by(sender).await, cluster.account_led_by(recipient).await);
        let sender_session = manager.bind_as(&sender, None).await;
        let recipient_session = second.bind_available(&recipient, "phone").await;
        second.wait_all_accepted(recipient_session).await;
        (Self { cluster, manager, sender, sender_session, recipient, recipient_session }, second)
    }
}
