//! A common test fixture: a sender and a recipient.

use vesta_wire::SessionId;
use vesta_xmpp::BareJid;

use super::manager::{FakeManager, cluster_and_manager};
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
        let (cluster, mut manager) = cluster_and_manager().await;
        let sender = cluster.account_led_by(sender).await;
        let recipient = cluster.account_led_by(recipient).await;
        let sender_session = manager.bind_as(&sender, None).await;
        let recipient_session = manager.bind_available(&recipient, "phone").await;
        Self { cluster, manager, sender, sender_session, recipient, recipient_session }
    }

    /// Like [`UserPair::on_one_manager`], with both accounts in shards that one router leads.
    pub(super) async fn on_one_router(router: &str) -> Self {
        let (cluster, mut manager) = cluster_and_manager().await;
        let mut accounts = cluster.accounts_led_by(router).await;
        let recipient = accounts.pop().expect("a second account");
        let sender = accounts.swap_remove(0);
        let sender_session = manager.bind_as(&sender, None).await;
        let recipient_session = manager.bind_available(&recipient, "phone").await;
        Self { cluster, manager, sender, sender_session, recipient, recipient_session }
    }

    /// Connects each user to a separate connection manager, and also returns the recipient's, `cm-2`.
    pub(super) async fn on_separate_managers(sender: &str, recipient: &str) -> (Self, FakeManager) {
        let (cluster, mut manager) = cluster_and_manager().await;
        let mut second = FakeManager::attach(&cluster, "cm-2").await;
        let sender = cluster.account_led_by(sender).await;
        let recipient = cluster.account_led_by(recipient).await;
        let sender_session = manager.bind_as(&sender, None).await;
        let recipient_session = second.bind_available(&recipient, "phone").await;
        second.wait_all_accepted(recipient_session).await;
        (Self { cluster, manager, sender, sender_session, recipient, recipient_session }, second)
    }

    /// Sends a chat message from the sender to the recipient.
    pub(super) fn send(&mut self, id: &str) {
        self.send_all(&[id]);
    }

    pub(super) fn send_all(&mut self, ids: &[impl AsRef<str>]) {
        self.manager.send_chats(self.sender_session, &self.recipient, ids);
    }

    pub(super) fn unaccepted_count(&self) -> usize {
        self.manager.unaccepted_count(self.sender_session)
    }

    pub(super) async fn wait_all_accepted(&mut self) {
        self.manager.wait_all_accepted(self.sender_session).await;
    }

    /// Asserts that exactly these messages arrive, in order, and are accepted.
    pub(super) async fn assert_delivered_once(&mut self, ids: &[String]) {
        assert_eq!(self.manager.next_stanza_ids(self.recipient_session, ids.len()).await, ids);
        self.wait_all_accepted().await;
        self.manager.assert_no_stanzas(self.recipient_session).await;
    }

    /// Like [`UserPair::assert_delivered_once`], for a recipient at a second manager.
    pub(super) async fn assert_delivered_once_by(&mut self, second: &mut FakeManager, ids: &[&str]) {
        let receiving = second.next_stanza_ids(self.recipient_session, ids.len());
        assert_eq!(tokio::join!(receiving, self.wait_all_accepted()).0, ids);
        second.assert_no_stanzas(self.recipient_session).await;
    }
}
