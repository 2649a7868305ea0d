//! Tests that messages are accepted and delivered only once they are durable.

use vesta_engine::Store;
use vesta_engine::store::Fence;
use vesta_xmpp::BareJid;
use vesta_xmpp::stanza_error::Condition;

use super::cast::Cast;
use super::manager::{Manager, chat, printed};
use super::module::LOG_BUG;
use super::world::{NAMES, World, shard, soon};
use crate::cluster::shards::hand_over_one;

fn ids(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("log-{number}")).collect()
}

fn entries(world: &World, account: &BareJid) -> usize {
    world.store.stored_messages(account).len()
}

/// P1: the frame waits for the sender's and the recipient's entries. Unstored stanzas of other sessions are delivered meanwhile, while
/// those of the same session stay behind it.
#[tokio::test(start_paused = true)]
async fn a_message_is_accepted_when_it_is_durable() {
    let world = World::of_three().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let sender = world.account_at(NAMES[0]).await;
    let recipient = world.account_at(NAMES[1]).await;
    let sending = manager.bind_as(&sender, None).await;
    let other = manager.bind_as(&sender, None).await;
    let receiving = manager.online(&recipient, "phone").await;
    world.store.hold();
    manager.says(sending, &chat(&recipient, "log-1"));
    manager.says(sending, &chat(&recipient, "behind"));
    manager.says(other, &chat(&recipient, "beside"));
    assert_eq!(manager.next_ids(receiving, 1).await, ["beside"]);
    manager.all_accepted(other).await;
    manager.nothing_more(receiving).await;
    assert_eq!(manager.unaccepted(sending), 2);
    world.store.release();
    assert_eq!(manager.next_ids(receiving, 2).await, ["log-1", "behind"]);
    manager.all_accepted(sending).await;
    assert_eq!((entries(&world, &sender), entries(&world, &recipient)), (1, 1));
}

/// P1: a message that can't be stored is not delivered and bounces to its sender. The frame is then complete.
#[tokio::test(start_paused = true)]
async fn message_that_cannot_be_stored_bounces() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = Cast::together(NAMES[0], NAMES[1]).await;
    manager.says(sending, &chat(&recipient, "log-0"));
    assert_eq!(manager.next_ids(receiving, 1).await, ["log-0"]);
    world.store.set_unavailable(true);
    manager.says(sending, &chat(&recipient, "log-1"));
    for _entry_of_each_side in 0..2 {
        let answer = manager.next(sending).await;
        assert!(printed(&answer).contains(Condition::ResourceConstraint.name()), "{}", printed(&answer));
    }
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
}

/// P2, P3: the sender's frames are retransmitted to the next leader of its shard. The recipient's leader deduplicates them, although they
/// are not durable yet.
#[tokio::test(start_paused = true)]
async fn sender_leader_failure_during_write_stores_and_delivers_once() {
    let Cast { world, mut manager, sender, sending, recipient, receiving } = Cast::together(NAMES[0], NAMES[1]).await;
    let ids = ids(20);
    world.store.hold();
    for id in &ids {
        manager.says(sending, &chat(&recipient, id));
    }
    manager.nothing_more(receiving).await;
    world.kill(NAMES[0]);
    manager.leader_but(shard(&sender), NAMES[0]).await;
    manager.nothing_more(receiving).await;
    assert_eq!(manager.unaccepted(sending), ids.len());
    world.store.release();
    assert_eq!(manager.next_ids(receiving, ids.len()).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
    assert_eq!((entries(&world, &sender), entries(&world, &recipient)), (ids.len(), ids.len()));
}

/// P2, P3: the pending writes of the recipient's leader are fenced. The next leader stores and delivers the messages.
#[tokio::test(start_paused = true)]
async fn recipient_leader_failure_during_write_stores_and_delivers_once() {
    let Cast { world, mut manager, sender, sending, recipient, receiving } = Cast::together(NAMES[0], NAMES[1]).await;
    let ids = ids(20);
    world.store.hold();
    for id in &ids {
        manager.says(sending, &chat(&recipient, id));
    }
    manager.nothing_more(receiving).await;
    world.kill(NAMES[1]);
    manager.leader_but(shard(&recipient), NAMES[1]).await;
    manager.nothing_more(receiving).await;
    world.store.release();
    assert_eq!(manager.next_ids(receiving, ids.len()).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
    assert_eq!((entries(&world, &sender), entries(&world, &recipient)), (ids.len(), ids.len()));
}

/// P3: while the store is slow, the recipient's shard moves its leadership to another router and the sender's shard stays.
#[tokio::test(start_paused = true)]
async fn pending_writes_are_not_reordered_by_recipient_leadership_transfer() {
    let Cast { world, mut manager, sender, sending, recipient, receiving } = Cast::neighbours(NAMES[0]).await;
    let ids = ids(30);
    world.store.hold();
    ids[..10].iter().for_each(|id| manager.says(sending, &chat(&recipient, id)));
    manager.nothing_more(receiving).await;
    let verona = world.router(NAMES[0]);
    let led = verona.leading(shard(&recipient)).expect("it leads the shard");
    manager.while_waiting("another leader", hand_over_one(verona.node(), &led)).await;
    ids[10..20].iter().for_each(|id| manager.says(sending, &chat(&recipient, id)));
    // Longer than the timeout for ending a leadership.
    manager.take_frames_for(std::time::Duration::from_secs(7)).await;
    ids[20..].iter().for_each(|id| manager.says(sending, &chat(&recipient, id)));
    world.store.release();
    assert_eq!(manager.next_ids(receiving, ids.len()).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
    assert_eq!((entries(&world, &sender), entries(&world, &recipient)), (ids.len(), ids.len()));
}

/// P3: the leadership returns to the router whose writes are still pending.
#[tokio::test(start_paused = true)]
async fn pending_writes_are_not_reordered_when_their_router_regains_leadership() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = Cast::neighbours(NAMES[0]).await;
    let ids = ids(20);
    world.store.hold();
    ids[..10].iter().for_each(|id| manager.says(sending, &chat(&recipient, id)));
    manager.nothing_more(receiving).await;
    let verona = world.router(NAMES[0]);
    let led = verona.leading(shard(&recipient)).expect("it leads the shard");
    manager.while_waiting("another leader", hand_over_one(verona.node(), &led)).await;
    let other = manager.leader_but(shard(&recipient), NAMES[0]).await;
    let led = world.router(other).leading(shard(&recipient)).expect("it leads the shard");
    manager
        .while_waiting("the first leader", led.state.group.transfer_leadership(verona.node(), std::future::ready(())))
        .await
        .expect("it takes over");
    manager.leader_but(shard(&recipient), other).await;
    ids[10..].iter().for_each(|id| manager.says(sending, &chat(&recipient, id)));
    manager.nothing_more(receiving).await;
    world.store.release();
    assert_eq!(manager.next_ids(receiving, ids.len()).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
}

/// P3: a leader that learns of its successor only from the store does not answer in the successor's place.
#[tokio::test(start_paused = true)]
async fn a_message_that_comes_to_a_leader_that_is_fenced_off_waits_for_the_next_one() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = Cast::together(NAMES[1], NAMES[0]).await;
    let verona = world.router(NAMES[0]);
    let fence = verona.leading(shard(&recipient)).expect("it leads the shard").state.fence;
    let successor = Fence { term: fence.term + 1, ..fence };
    world.store.log_state(successor, &recipient, 1).await.expect("it has a successor");
    let ids = ["log-1".to_owned(), "log-2".to_owned()];
    ids.iter().for_each(|id| manager.says(sending, &chat(&recipient, id)));
    manager.take_frames_for(std::time::Duration::from_secs(3)).await;
    assert_eq!(manager.unaccepted(sending), 2);
    world.kill(NAMES[0]);
    assert_eq!(manager.next_ids(receiving, 2).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
    manager.nothing_more(sending).await;
}

/// P2: the next leader deduplicates against the durable messages.
#[tokio::test(start_paused = true)]
async fn next_leader_deduplicates_messages_stored_by_the_previous_one() {
    let Cast { world, mut manager, sender, sending, recipient, receiving } = Cast::together(NAMES[0], NAMES[1]).await;
    let message =
        chat(&recipient, "log-1").replace("</message>", "<origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>");
    manager.says(sending, &message);
    assert_eq!(manager.next_ids(receiving, 1).await, ["log-1"]);
    manager.all_accepted(sending).await;
    world.kill(NAMES[1]);
    manager.leader_but(shard(&recipient), NAMES[1]).await;
    manager.says(sending, &message);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
    assert_eq!((entries(&world, &sender), entries(&world, &recipient)), (1, 1));
}

/// A bug in the processing after a message is stored is reported to the sender, and affects no other event.
#[tokio::test(start_paused = true)]
async fn bug_after_storing_a_message_affects_no_other_event() {
    let Cast { world, mut manager, sending, recipient, receiving, .. } = Cast::together(NAMES[0], NAMES[1]).await;
    world.store.hold();
    for id in [LOG_BUG, "log-1", "log-2"] {
        manager.says(sending, &chat(&recipient, id));
    }
    manager.nothing_more(receiving).await;
    world.store.release();
    assert_eq!(manager.next_ids(receiving, 3).await, [LOG_BUG, "log-1", "log-2"]);
    let answer = manager.next(sending).await;
    assert!(printed(&answer).contains(Condition::InternalServerError.name()), "{}", printed(&answer));
    manager.says(sending, &chat(&recipient, "log-3"));
    assert_eq!(manager.next_ids(receiving, 1).await, ["log-3"]);
    manager.all_accepted(sending).await;
    assert_eq!(entries(&world, &recipient), 4);
}

/// Each host's archives are pruned by exactly one router, whichever is the leader.
#[tokio::test(start_paused = true)]
async fn expired_archive_messages_are_pruned() {
    let world = World::of_three().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let (sender, recipient) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
    for number in 1..=1_234 {
        world.log_entry(&recipient, number).await;
    }
    let sending = manager.bind_as(&sender, None).await;
    manager.says(sending, &chat(&recipient, "log-new"));
    manager.all_accepted(sending).await;
    soon("the old ones are gone", async {
        while entries(&world, &recipient) > 1 {
            manager.take_frames_for(std::time::Duration::from_millis(100)).await;
        }
    })
    .await;
}
