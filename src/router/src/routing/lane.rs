//! The ordered queue of one shard's stanzas on their way to its leader (P3).
//!
//! All stanzas in flight go to the same leader in the same term. If that leader refuses one, the queue waits for the
//! remaining replies, then retransmits in the original order. A stanza at this router's own leader stops blocking the
//! queue once it only waits for the stanzas that it has caused, because those may have to pass through the same queue.
//!
//! Stanzas between two shards on the same router also use a lane, because either shard can move.

use std::collections::{BTreeMap, VecDeque};

use smallvec::SmallVec;
use vesta_wire::{NodeId, Term};

/// The leadership that an item is sent to. A newer term on the same router is a different destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Destination {
    /// `None` for this router.
    pub node: Option<NodeId>,
    pub term: Term,
}

/// One shard's items. An item is first queued, then in flight, and then either complete or refused. A refused item is
/// queued again.
#[derive(Debug)]
pub struct Lane<T> {
    /// Items that this router's leader gave back when its term ended. They are older than all other items.
    returned_by_leader: VecDeque<T>,
    queued: VecDeque<T>,
    /// The unanswered items, by frame number. All were sent to `destination`.
    in_flight: BTreeMap<u64, T>,
    destination: Destination,
    /// Items that this router's leader is still processing, but that no longer block later items.
    non_blocking_in_flight: BTreeMap<u64, T>,
    /// The refused items, by frame number. They return to `queued` once nothing is in flight.
    refused_items: BTreeMap<u64, T>,
    /// The routers that have refused an item. Such a router also refuses the shard's later frames, to keep their order,
    /// until a frame carries the *restart flag*, which marks the start of the retransmission.
    refused_by: SmallVec<[NodeId; 1]>,
}

impl<T> Default for Lane<T> {
    fn default() -> Self {
        Self {
            returned_by_leader: VecDeque::new(),
            queued: VecDeque::new(),
            in_flight: BTreeMap::new(),
            destination: Destination { node: None, term: Term(0) },
            non_blocking_in_flight: BTreeMap::new(),
            refused_items: BTreeMap::new(),
            refused_by: SmallVec::new(),
        }
    }
}

impl<T> Lane<T> {
    pub fn push(&mut self, item: T) {
        self.queued.push_back(item);
    }

    pub fn push_returned(&mut self, item: T) {
        self.returned_by_leader.push_back(item);
    }

    pub fn peek(&self) -> Option<&T> {
        self.returned_by_leader.front().or(self.queued.front())
    }

    /// The next item to send to `to`. `None` if the queue is empty, or if the items in flight must be answered first.
    pub fn peek_next_for(&self, to: Destination) -> Option<&T> {
        if self.in_flight_allows_sending_to(to) { self.peek() } else { None }
    }

    pub fn has_queued(&self) -> bool {
        !self.returned_by_leader.is_empty() || !self.queued.is_empty()
    }

    /// Whether a new item may be sent at once.
    pub fn can_send_now(&self, to: Destination) -> bool {
        !self.has_queued() && self.in_flight_allows_sending_to(to)
    }

    /// Whether an item sent to `to` now could not overtake an earlier one: either nothing is in flight, or the items in
    /// flight went to the same leadership and it has refused none.
    fn in_flight_allows_sending_to(&self, to: Destination) -> bool {
        self.in_flight.is_empty() || (self.destination == to && self.refused_items.is_empty())
    }

    pub fn take_next(&mut self) -> Option<T> {
        self.returned_by_leader.pop_front().or_else(|| self.queued.pop_front())
    }

    /// The items that are not in flight (refused, returned or waiting), oldest first.
    pub fn unsent(&self) -> impl Iterator<Item = &T> {
        self.refused_items.values().chain(&self.returned_by_leader).chain(&self.queued)
    }

    pub fn unsent_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut T> {
        self.refused_items.values_mut().chain(&mut self.returned_by_leader).chain(&mut self.queued)
    }

    pub fn in_flight(&self) -> impl Iterator<Item = &T> {
        self.in_flight.values()
    }

    /// The newest matching item that is not complete, whether it is in flight or not.
    pub fn newest_mut(&mut self, predicate: impl Fn(&T) -> bool) -> Option<&mut T> {
        let sent = self.non_blocking_in_flight.values_mut().chain(self.in_flight.values_mut());
        let unsent = self.refused_items.values_mut().chain(&mut self.returned_by_leader).chain(&mut self.queued);
        sent.chain(unsent).rfind(|item| predicate(item))
    }

    /// Removes and returns the matching items that are not in flight, oldest first.
    pub fn take_if(&mut self, predicate: impl Fn(&T) -> bool) -> Vec<T> {
        if !self.unsent().any(&predicate) {
            return Vec::new();
        }
        let refused = std::mem::take(&mut self.refused_items).into_iter();
        let (matching, kept): (Vec<_>, Vec<_>) = refused.partition(|(_, item)| predicate(item));
        self.refused_items = kept.into_iter().collect();
        let mut taken: Vec<T> = matching.into_iter().map(|(_, item)| item).collect();
        for queue in [&mut self.returned_by_leader, &mut self.queued] {
            let (matching, kept): (VecDeque<_>, _) = std::mem::take(queue).into_iter().partition(&predicate);
            taken.extend(matching);
            *queue = kept;
        }
        taken
    }

    /// Whether the next frame to router `to` must carry the restart flag, because that router has refused an earlier
    /// frame.
    pub fn needs_restart_flag(&self, to: NodeId) -> bool {
        self.refused_by.contains(&to)
    }

    /// Records that `item` is in flight to `to` in the frame with this number. That frame carries the restart flag if
    /// one was needed, so the router's earlier refusal is forgotten.
    pub fn mark_sent(&mut self, to: Destination, number: u64, item: T) {
        debug_assert!(self.in_flight.is_empty() || self.destination == to, "items in flight to two leaderships");
        self.refused_by.retain(|it| Some(*it) != to.node);
        self.destination = to;
        self.in_flight.insert(number, item);
    }

    pub fn sent_item_mut(&mut self, number: u64) -> Option<&mut T> {
        self.in_flight.get_mut(&number).or_else(|| self.non_blocking_in_flight.get_mut(&number))
    }

    /// The items in flight to router `node`. Empty if the items in flight went elsewhere.
    pub fn in_flight_to(&mut self, node: NodeId) -> impl Iterator<Item = &mut T> {
        let is_destination = self.destination.node == Some(node);
        let in_flight = is_destination.then(|| self.in_flight.values_mut());
        in_flight.into_iter().flatten()
    }

    /// Stops an item at this router's own leader from blocking the queue, because it now waits only for the stanzas
    /// that it has caused.
    pub fn mark_non_blocking(&mut self, number: u64) {
        if let Some(item) = self.in_flight.remove(&number) {
            self.non_blocking_in_flight.insert(number, item);
        }
        self.requeue_refused_if_drained();
    }

    /// Removes and returns the sent item with this frame number, because the leader has finished it.
    pub fn complete(&mut self, number: u64) -> Option<T> {
        let item = self.in_flight.remove(&number).or_else(|| self.non_blocking_in_flight.remove(&number));
        self.requeue_refused_if_drained();
        item
    }

    /// Records that the leader has refused the item with this frame number, so that it is retransmitted.
    pub fn mark_refused(&mut self, number: u64) {
        if let Some(item) = self.non_blocking_in_flight.remove(&number) {
            self.returned_by_leader.push_back(item);
        } else if let Some(item) = self.in_flight.remove(&number) {
            self.refused_items.insert(number, item);
            if let Some(router) = self.destination.node
                && !self.refused_by.contains(&router)
            {
                self.refused_by.push(router);
            }
        }
        self.requeue_refused_if_drained();
    }

    /// Requeues the items in flight to `node` after its link is lost. They may or may not have been processed.
    pub fn on_link_lost(&mut self, node: NodeId) {
        self.refused_by.retain(|it| *it != node);
        if self.destination.node == Some(node) {
            self.refused_items.append(&mut self.in_flight);
            self.requeue_refused_if_drained();
        }
    }

    /// Puts the refused items back at the front of the queue, in their original order, once nothing is in flight.
    fn requeue_refused_if_drained(&mut self) {
        if self.in_flight.is_empty() {
            for (_, item) in std::mem::take(&mut self.refused_items).into_iter().rev() {
                self.queued.push_front(item);
            }
        }
    }

    /// The items that [`Lane::pending_count`] counts.
    pub fn pending(&self) -> impl Iterator<Item = &T> {
        let remote_in_flight = if self.destination.node.is_some() { Some(self.in_flight.values()) } else { None };
        self.unsent().chain(remote_in_flight.into_iter().flatten())
    }

    /// The number of items that are queued or in flight to other routers.
    pub fn pending_count(&self) -> usize {
        let remote_in_flight = if self.destination.node.is_some() { self.in_flight.len() } else { 0 };
        self.returned_by_leader.len() + self.queued.len() + self.refused_items.len() + remote_in_flight
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTER_A: NodeId = NodeId(1);
    const ROUTER_B: NodeId = NodeId(2);
    /// A leadership on this router.
    const LOCAL: Destination = Destination { node: None, term: Term(1) };

    fn remote(node: NodeId) -> Destination {
        Destination { node: Some(node), term: Term(1) }
    }

    fn lane_with_items(count: u64) -> Lane<u64> {
        let mut lane = Lane::default();
        (1..=count).for_each(|item| lane.push(item));
        lane
    }

    /// Sends every item that the queue lets through, with frame numbers starting at `number`.
    fn send(lane: &mut Lane<u64>, to: NodeId, mut number: u64) -> Vec<(u64, bool)> {
        let mut sent = Vec::new();
        while lane.peek_next_for(remote(to)).is_some() {
            let restarts = lane.needs_restart_flag(to);
            let item = lane.take_next().expect("an item is queued");
            lane.mark_sent(remote(to), number, item);
            sent.push((item, restarts));
            number += 1;
        }
        sent
    }

    #[test]
    fn unacked_items_at_one_router_block_sending_to_another() {
        let mut lane = lane_with_items(2);
        assert_eq!(send(&mut lane, ROUTER_A, 1), [(1, false), (2, false)]);
        lane.push(3);
        assert_eq!(lane.peek_next_for(remote(ROUTER_B)), None);
        assert_eq!(lane.peek_next_for(LOCAL), None);
        assert_eq!(lane.complete(1), Some(1));
        assert_eq!(lane.complete(2), Some(2));
        assert_eq!(lane.peek_next_for(LOCAL), Some(&3));
        assert_eq!(send(&mut lane, ROUTER_B, 1), [(3, false)]);
    }

    /// Router A refuses the second item while it still processes the first, and leads again before it receives the
    /// third.
    #[test]
    fn refusal_pauses_sending_until_all_replies_arrive_then_resends_in_order() {
        let mut lane = lane_with_items(3);
        send(&mut lane, ROUTER_A, 1);
        lane.push(4);
        lane.mark_refused(2);
        assert_eq!(send(&mut lane, ROUTER_A, 4), []);
        assert_eq!(send(&mut lane, ROUTER_B, 1), []);
        lane.mark_refused(3);
        lane.mark_refused(1);
        assert_eq!(send(&mut lane, ROUTER_A, 4), [(1, true), (2, false), (3, false), (4, false)]);
    }

    /// This router's own leadership ends while it processes the first item. Nothing may go to router B until that item
    /// is answered.
    #[test]
    fn locally_refused_items_are_resent_in_order() {
        let mut lane = lane_with_items(0);
        for number in 1..=3 {
            assert!(lane.can_send_now(LOCAL));
            lane.mark_sent(LOCAL, number, number);
        }
        assert_eq!(lane.pending_count(), 0, "nothing is in flight to other routers");
        lane.mark_refused(3);
        assert!(!lane.can_send_now(LOCAL));
        lane.push(4);
        lane.push_returned(0);
        lane.mark_refused(2);
        assert_eq!(send(&mut lane, ROUTER_B, 1), []);
        assert_eq!(lane.complete(1), Some(1));
        assert_eq!(send(&mut lane, ROUTER_B, 1), [(0, false), (2, false), (3, false), (4, false)]);
    }

    /// A router is re-elected while a frame sent to its earlier term is still unanswered.
    #[test]
    fn reelected_leader_gets_nothing_until_its_earlier_term_has_replied() {
        for reelected in [LOCAL, remote(ROUTER_A)].map(|first| Destination { term: Term(3), ..first }) {
            let mut lane = lane_with_items(0);
            lane.mark_sent(Destination { term: Term(1), ..reelected }, 101, 1);
            assert!(!lane.can_send_now(reelected));
            lane.push(2);
            assert_eq!(lane.peek_next_for(reelected), None);
            lane.mark_refused(101);
            assert_eq!(lane.peek_next_for(reelected), Some(&1));
        }
    }

    /// The stanzas that an item has produced may be waiting behind it in the same queue.
    #[test]
    fn item_waiting_on_stanzas_it_produced_does_not_block_the_queue() {
        let mut lane = lane_with_items(0);
        (101..=102).for_each(|number| lane.mark_sent(LOCAL, number, number));
        lane.mark_refused(102);
        assert_eq!(send(&mut lane, ROUTER_B, 1), []);
        lane.mark_non_blocking(101);
        assert_eq!(send(&mut lane, ROUTER_B, 1), [(102, false)]);
        assert_eq!(lane.complete(101), Some(101));
        assert_eq!(lane.pending_count(), 1);
    }

    #[test]
    fn take_if_preserves_order_and_skips_in_flight_items() {
        let mut lane = lane_with_items(5);
        for number in 1..=3 {
            let item = lane.take_next().expect("an item is queued");
            lane.mark_sent(remote(ROUTER_A), number, item);
        }
        lane.mark_refused(2);
        assert_eq!(lane.take_if(|item| item % 2 == 1), [5], "items 1 and 3 are still in flight to router A");
        assert_eq!(lane.take_if(|item| *item == 2), [2]);
        lane.push_returned(0);
        lane.mark_refused(3);
        lane.mark_refused(1);
        assert_eq!(lane.take_if(|item| *item > 5), [0; 0]);
        assert_eq!(send(&mut lane, ROUTER_B, 1), [(0, false), (1, false), (3, false), (4, false)]);
    }

    #[test]
    fn late_or_duplicate_reply_is_ignored() {
        let mut lane = lane_with_items(1);
        send(&mut lane, ROUTER_A, 1);
        lane.mark_refused(1);
        send(&mut lane, ROUTER_A, 2);
        lane.mark_refused(1);
        assert_eq!(lane.complete(1), None);
        assert_eq!(lane.complete(2), Some(1));
        assert_eq!(lane.pending_count(), 0);
    }

    #[test]
    fn lost_link_requeues_in_flight_items_and_clears_the_refusal() {
        let mut lane = lane_with_items(3);
        send(&mut lane, ROUTER_A, 1);
        lane.mark_refused(2);
        lane.on_link_lost(ROUTER_B);
        assert_eq!(lane.peek_next_for(remote(ROUTER_B)), None, "router A has yet to answer");
        lane.on_link_lost(ROUTER_A);
        assert_eq!(send(&mut lane, ROUTER_A, 4), [(1, false), (2, false), (3, false)]);
    }

    #[test]
    fn next_item_to_a_router_that_refused_carries_the_restart_flag() {
        let mut lane = lane_with_items(1);
        send(&mut lane, ROUTER_A, 1);
        lane.mark_refused(1);
        assert_eq!(send(&mut lane, ROUTER_B, 1), [(1, false)]);
        lane.complete(1);
        lane.push(2);
        assert_eq!(send(&mut lane, ROUTER_A, 2), [(2, true)]);
    }
}
