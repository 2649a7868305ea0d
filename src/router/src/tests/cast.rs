//! The usual cast: somebody who writes, and somebody who reads.

use vesta_wire::SessionId;
use vesta_xmpp::BareJid;

use super::manager::Manager;
use super::world::World;

/// A sender and a recipient, who is available, of a cluster of three routers.
pub(super) struct Cast {
    pub(super) world: World,
    /// The sender's connection manager, and the recipient's where there is no second one.
    pub(super) manager: Manager,
    pub(super) sender: BareJid,
    pub(super) sending: SessionId,
    pub(super) recipient: BareJid,
    pub(super) receiving: SessionId,
}

impl Cast {
    /// Both at one connection manager. The routers are those that lead their shards.
    pub(super) async fn together(sender: &str, recipient: &str) -> Self {
        let world = World::of_three().await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let (sender, recipient) = (world.account_at(sender).await, world.account_at(recipient).await);
        let sending = manager.bind_as(&sender, None).await;
        let receiving = manager.online(&recipient, "phone").await;
        Self { world, manager, sender, sending, recipient, receiving }
    }

    /// As [`Cast::together`], with both accounts in shards of one router.
    pub(super) async fn neighbours(router: &str) -> Self {
        let world = World::of_three().await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let mut accounts = world.accounts_at(router).await;
        let (recipient, sender) = (accounts.pop().expect("a second account"), accounts.swap_remove(0));
        let sending = manager.bind_as(&sender, None).await;
        let receiving = manager.online(&recipient, "phone").await;
        Self { world, manager, sender, sending, recipient, receiving }
    }

    /// Each at a connection manager of their own: the recipient's is `cm-2`, and returned too.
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
