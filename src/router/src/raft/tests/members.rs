//! Tests of membership changes and leadership transfer.

use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};

use vesta_wire::NodeId;

use super::cluster::{Cluster, router, settings, wait_for_commands, wait_for_leadership};
use crate::raft::{MembershipChangeError, RaftSettings};

#[tokio::test]
async fn group_grows_from_one_voter_to_three_and_removes_the_bootstrap_node() {
    let cluster = Cluster::in_memory(4, 1, settings()).await;
    cluster.propose("alone").await;
    let bootstrap_node = cluster.group(1);
    bootstrap_node.set_members(&[1, 2, 3].map(router), &[router(4)], ready(())).await.unwrap();
    assert_eq!(bootstrap_node.membership().voters, [[1, 2, 3].map(NodeId)]);
    assert_eq!(bootstrap_node.status().learners, [NodeId(4)]);
    wait_for_commands(cluster.group(4), 1).await;

    let Err(MembershipChangeError::NotLeader(Some(successor))) =
        bootstrap_node.set_members(&[2, 3].map(router), &[], ready(())).await
    else {
        panic!("a leaving leader transfers leadership first")
    };
    let successor = cluster.group(successor.0);
    wait_for_leadership(successor, |leadership| leadership.is_leader).await;
    successor.set_members(&[2, 3].map(router), &[], ready(())).await.unwrap();
    assert_eq!(successor.status().voters, [2, 3].map(NodeId));
    assert_eq!(successor.membership().members, [2, 3].map(router));
}

#[tokio::test]
async fn single_voter_group_moves_to_another_node() {
    let cluster = Cluster::in_memory(2, 1, settings()).await;
    cluster.propose("alone").await;
    while cluster.group(2).status().voters != [NodeId(2)] {
        let leader = cluster.leader().await;
        // This takes several calls: promote the new node, transfer leadership, remove the old voter.
        let _ = cluster.group(leader).set_members(&[router(2)], &[], ready(())).await;
    }
    assert_eq!(cluster.group(2).read(|machine| machine.commands.len()), 1);
}

/// A new member that never catches up does not block the group, and the next change removes it.
#[tokio::test]
async fn stalled_membership_change_is_superseded_by_the_next() {
    let cluster = Cluster::in_memory(3, 1, settings()).await;
    cluster.propose("alone").await;
    cluster.network.partition(2);
    let bootstrap_node = cluster.group(1);
    assert_eq!(
        bootstrap_node.set_members(&[1, 2].map(router), &[], ready(())).await,
        Err(MembershipChangeError::OutcomeUnknown)
    );
    assert_eq!(cluster.propose("still alone").await, "2");
    bootstrap_node.set_members(&[1, 3].map(router), &[], ready(())).await.unwrap();
    assert_eq!(bootstrap_node.membership().members, [1, 3].map(router));
}

#[tokio::test]
async fn leader_steps_down_after_leadership_transfer() {
    let cluster = Cluster::in_memory(3, 3, settings()).await;
    cluster.propose("before").await;
    let leader = cluster.leader().await;
    let successor = leader % 3 + 1;
    cluster.group(leader).transfer_leadership(NodeId(successor), ready(())).await.unwrap();
    let known = wait_for_leadership(cluster.group(leader), |known| known.leader == Some(NodeId(successor))).await;
    assert!(!known.is_leader);
    wait_for_leadership(cluster.group(successor), |leadership| leadership.is_leader).await;
    assert_eq!(cluster.propose("after").await, "2");
}

/// The transfer's target may have just died. The leader keeps leading, so no election is needed.
#[tokio::test]
async fn leadership_is_not_transferred_to_an_unreachable_node() {
    let cluster = Cluster::in_memory(3, 3, settings()).await;
    cluster.propose("before").await;
    let leader = cluster.leader().await;
    let unreachable = leader % 3 + 1;
    cluster.network.partition(unreachable);
    let has_started = AtomicBool::new(false);
    let begin = async { has_started.store(true, Ordering::Relaxed) };
    let undecided = cluster.group(leader).transfer_leadership(NodeId(unreachable), begin).await;
    assert_eq!(undecided, Err(MembershipChangeError::OutcomeUnknown));
    assert!(!has_started.into_inner(), "the transfer started although its target is unreachable");
    assert_eq!(cluster.leader().await, leader);
    assert_eq!(cluster.propose("after").await, "2");
}

#[tokio::test]
async fn only_the_leader_can_transfer_leadership_and_only_to_a_voter() {
    let cluster = Cluster::in_memory(3, 3, settings()).await;
    let leader = cluster.leader().await;
    let to_non_member = cluster.group(leader).transfer_leadership(NodeId(9), ready(())).await;
    assert!(matches!(to_non_member, Err(MembershipChangeError::Refused(_))));
    let follower = cluster.group(leader % 3 + 1);
    wait_for_leadership(follower, |known| known.leader == Some(NodeId(leader))).await;
    let refused = follower.transfer_leadership(NodeId(leader), ready(())).await;
    assert_eq!(refused, Err(MembershipChangeError::NotLeader(Some(NodeId(leader)))));
}

/// A standalone node keeps no log that it could replicate to a new member.
#[tokio::test]
async fn standalone_node_rejects_new_members() {
    let cluster = Cluster::in_memory(1, 1, RaftSettings::standalone()).await;
    let refused = cluster.group(1).set_members(&[1, 2].map(router), &[], ready(())).await;
    assert!(matches!(refused, Err(MembershipChangeError::Refused(_))), "{refused:?}");
}

#[tokio::test]
async fn unfinished_transfer_does_not_leave_the_group_leaderless() {
    let cluster = Cluster::in_memory(3, 3, settings()).await;
    cluster.propose("before").await;
    let leader = cluster.leader().await;
    let (begun, has_begun) = tokio::sync::oneshot::channel::<()>();
    let stall = async {
        drop(begun);
        std::future::pending().await
    };
    tokio::select! {
        outcome = cluster.group(leader).transfer_leadership(NodeId(leader % 3 + 1), stall) => panic!("{outcome:?}"),
        _ = has_begun => {}
    }
    let term = cluster.group(leader).status().term;
    wait_for_leadership(cluster.group(leader), |now| now.term > term && now.leader.is_some()).await;
    cluster.propose("after").await;
}
