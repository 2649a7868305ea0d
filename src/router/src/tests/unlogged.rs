//! Tests P1 and P2 for messages that are not stored: they are acked once two nodes have them, and deduplicated per receiving session.

use std::time::Duration;

use vesta_wire::SessionId;
use vesta_wire::attach::Digest;

use super::cast::Cast;
use super::manager::{Manager, chat};
use super::world::{NAMES, World, soon};

const PROOF: Digest = Digest([7; 32]);
const A_WHILE: Duration = Duration::from_secs(1);
/// The initial leaders of the recipient's shard and of the sender's shard.
const RECIPIENT_S: &str = NAMES[0];
const SENDER_S: &str = NAMES[1];

async fn cast() -> (Cast, Manager) {
    Cast::apart(SENDER_S, RECIPIENT_S).await
}

#[tokio::test(start_paused = true)]
async fn message_held_only_by_the_leader_stays_unacked_and_arrives_after_failover() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) = cast().await;
    second.withhold_receipts();
    first.says(sending, &chat(&recipient, "has come"));
    assert_eq!(second.next_ids(receiving, 1).await, ["has come"]);
    second.set_deaf(true);
    first.says(sending, &chat(&recipient, "has not"));
    tokio::join!(second.take_frames_for(A_WHILE), first.take_frames_for(A_WHILE));
    assert_eq!(first.unaccepted(sending), 2, "the leader has a receipt for neither message");

    world.kill(RECIPIENT_S);
    second.leader_but(receiving.shard, RECIPIENT_S).await;
    second.set_deaf(false);
    second.give_receipts();
    let (ids, ()) = tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));
    assert_eq!(ids, ["has not"]);
    second.nothing_more(receiving).await;
}

#[tokio::test(start_paused = true)]
async fn message_resent_in_another_session_is_deduplicated_after_failover() {
    let (Cast { world, manager: mut first, sender, sending, recipient, receiving }, mut second) = cast().await;
    let content = "<body>Hist!</body><origin-id xmlns='urn:xmpp:sid:0' id='1'/>";
    let message = format!("<message type='chat' id='1' to='{recipient}'>{content}</message>");
    first.says(sending, &message);
    tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));

    world.kill(RECIPIENT_S);
    let successor = first.bind_as(&sender, None).await;
    first.says(successor, &message);
    first.says(successor, &chat(&recipient, "2"));
    assert_eq!(second.next_ids(receiving, 1).await, ["2"]);
}

#[tokio::test(start_paused = true)]
async fn message_acked_after_losing_the_recipient_manager_survives_leader_failure() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) = cast().await;
    second.counts(receiving, PROOF).await;
    drop(second);
    for id in ["1", "log-2", "3"] {
        first.says(sending, &chat(&recipient, id));
        first.all_accepted(sending).await;
    }
    assert_eq!(deposited(&world, receiving), 3);

    world.kill(RECIPIENT_S);
    let (session, _) = first.resumes(&recipient, receiving.number, PROOF, 0).await.expect("it is there");
    assert_eq!(first.next_ids(session, 3).await, ["1", "log-2", "3"]);
    first.nothing_more(session).await;
    soon("the shard forgets what a manager has", async {
        while deposited(&world, session) > 0 {
            first.take_frames_for(A_WHILE).await;
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn message_in_transit_during_resumption_on_another_manager_survives_failover() {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) = cast().await;
    second.counts(receiving, PROOF).await;
    first.says(sending, &chat(&recipient, "1"));
    tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));
    first.set_deaf(true);
    let (session, _) = first.resumes(&recipient, receiving.number, PROOF, 0).await.expect("it is there");

    world.kill(RECIPIENT_S);
    first.leader_but(session.shard, RECIPIENT_S).await;
    first.set_deaf(false);
    assert_eq!(first.next_ids(session, 1).await, ["1"]);
    first.nothing_more(session).await;
}

/// Partitions the leader before the recipient has acked the first message, and optionally kills the recipient's manager. The recipient
/// then starts another session and gets a second message before the old leader returns. Returns the ids of the errors that the sender
/// gets.
async fn cut_off_with_a_message(manager_dies: bool) -> Vec<String> {
    let (Cast { world, manager: mut first, sending, recipient, receiving, .. }, mut second) = cast().await;
    second.counts(receiving, PROOF).await;
    first.says(sending, &chat(&recipient, "1"));
    tokio::join!(second.next_ids(receiving, 1), first.all_accepted(sending));

    world.wires.cut(RECIPIENT_S);
    let mut second = Some(second).filter(|_| !manager_dies);
    first.leader_but(receiving.shard, RECIPIENT_S).await;
    if let Some(second) = &mut second {
        second.leader_but(receiving.shard, RECIPIENT_S).await;
        second.acknowledges_all(receiving);
        second.take_frames_for(A_WHILE).await;
    }
    let session = first.online(&recipient, "phone").await;
    first.says(sending, &chat(&recipient, "2"));
    assert_eq!(first.next_ids(session, 1).await, ["2"]);

    world.wires.heal(RECIPIENT_S);
    let a_minute = async |manager: Option<&mut Manager>| {
        let Some(manager) = manager else { return };
        manager.link_all();
        manager.while_waiting("a minute", tokio::time::sleep(60 * A_WHILE)).await;
    };
    tokio::join!(a_minute(Some(&mut first)), a_minute(second.as_mut()));
    first.nothing_more_but_presence(session).await;
    let errors = first.take_inbox(sending).into_iter().filter(|stanza| stanza.kind.is_error());
    errors.map(|error| error.id.as_deref().unwrap_or_default().to_owned()).collect()
}

/// P1, P3: the message is neither delivered after a newer one nor silently lost.
#[tokio::test(start_paused = true)]
async fn message_held_only_by_a_partitioned_leader_bounces_to_its_sender() {
    assert_eq!(cut_off_with_a_message(true).await, ["1"]);
}

/// P2: the old leader creates no duplicate when the partition heals.
#[tokio::test(start_paused = true)]
async fn partitioned_leader_neither_resends_nor_bounces_a_message_a_manager_acked() {
    assert_eq!(cut_off_with_a_message(false).await, [""; 0]);
}

/// The number of unacked messages that the shard has replicated for a session.
fn deposited(world: &World, session: SessionId) -> usize {
    let router = world.router(world.leader(session.shard).unwrap_or(SENDER_S));
    router.group(session.shard).expect("each router has each shard").read(|machine| {
        let resumption = machine.0.of_number(session.number).and_then(|record| record.resumption.as_ref());
        resumption.expect("the session can be resumed").unacked.len()
    })
}
