//! A common test fixture: a sender and a recipient.

use vesta_wire::SessionId;
use vesta_xmpp::BareJid;

use super::manager::Manager;
use super::world::World;

/// A sender and an available recipient in a cluster of three routers.
pub(super) struct Cast {
    pub(super) world: World,
    /// The sender's connection manager. It is also the recipient's unless there is a second one.
    pub(super) manager: Manager,
    pub(super) sender: BareJid,
    pub(super) sending: SessionId,
    pub(super) recipient: BareJid,
    pub(super) receiving: SessionId,
}

impl Cast {
    /// Connects both users to one connection manager. The arguments name the routers that lead their shards.
    pub(super) async fn together(sender: &str, recipient: &str) -> Self {
        let world = World::of_three().await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let (sender, recipient) = (world.account_at(sender).await, world.account_at(recipient).await);
        let sending = manager.bind_as(&sender, None).await;
        let receiving = manager.online(&recipient, "phone").await;
        Self { world, manager, sender, sending, recipient, receiving }
    }

    /// Like [`UserPair::on_one_manager`], with both accounts in shards that one router leads.
    pub(super) async fn neighbours(router: &str) -> Self {
        let world = World::of_three().await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let mut accounts = world.accounts_at(router).await;
        let (recipient, sender) = (accounts.pop().expect("a second account"), accounts.swap_remove(0));
        let sending = manager.bind_as(&sender, None).await;
        let receiving = manager.online(&recipient, "phone").await;
        Self { world, manager, sender, sending, recipient, receiving }
    }

    /// Connects each user to a separate connection manager, and also returns the recipient's, `cm-2`.
    pub(super) async fn apart(sender: &str, recipient: &str) -> (Self, Manager) {
        let world = World::of_three().await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let mut second = Manager::attach(&world, "cm-2").await;
        let (sender, recipient) = (world.account_at(sender).await, world.account_at(recipient).await);
        let sending = manager.bind_as(&sender, None).await;
        let receiving = second.online(&recipient, "phone").await;
        second.all_accepted(receiving).await;
        (Self { world, manager, sender, sending, recipient, receiving }, second)
    }
}
