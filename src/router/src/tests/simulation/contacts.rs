//! A seeded simulation of subscriptions, presence and IQs (P5). Clients subscribe and unsubscribe, change presence,
//! send IQs, and log out and in, while routers fail or hand over leadership one at a time.
//!
//! At the end, each request must have its answer, and each client must have the expected roster and show the last
//! presence of exactly those contacts that it may see.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use vesta_xmpp::PresenceType;
use vesta_xmpp::payload::roster::Subscription;

use super::bugs::InjectedBug;
use super::client::RESOURCE;
use super::harness::{Harness, account, start_routers};
use super::nemesis;
use super::rng::Rng;
use super::roster_user::RosterUser;
use super::runs::{RuleViolation, RunOutcome};

const USER_COUNT: u32 = 8;
const PING_PAYLOAD: &str = "<ping xmlns='urn:xmpp:ping'/>";

/// The expected subscriptions, as (subscriber, contact), once all pending changes complete.
#[derive(Default)]
struct ExpectedSubscriptions(BTreeSet<(u32, u32)>);

/// Runs the simulation for one seed.
pub(super) async fn run(seed: u64, bug: Option<InjectedBug>) -> RunOutcome {
    let start = Instant::now();
    let mut harness = Harness::<RosterUser>::new(start_routers(seed, Vec::new()).await, seed, bug);
    // Delay the store, so that some leaderships end between a write and its notifications.
    let rng = Mutex::new(Rng::new(seed, 5));
    harness.cluster.store.set_latency(move || sleep(rng.lock().duration_from_ms(0..150)));
    harness.add_users(USER_COUNT).await;
    let mut subscriptions = ExpectedSubscriptions::default();
    nemesis::run_with_faults(nemesis::SINGLE_NODE_FAULTS, seed, &mut harness, 0..80, |harness| {
        subscriptions.random_user_action(harness)
    })
    .await;
    harness.wait_until_quiescent().await;
    let mut violations = harness.cluster_violations();
    violations.extend((0..USER_COUNT).flat_map(|one| subscriptions.violations_for(one, &harness.users)));
    let acked = harness.users.iter().map(|user| user.acked_count).sum();
    RunOutcome::new(seed, start, violations, acked, &harness.users)
}

impl ExpectedSubscriptions {
    fn subscription(&self, owner: u32, contact: u32) -> Subscription {
        match (self.0.contains(&(owner, contact)), self.0.contains(&(contact, owner))) {
            (false, false) => Subscription::None,
            (true, false) => Subscription::To,
            (false, true) => Subscription::From,
            (true, true) => Subscription::Both,
        }
    }

    /// Whether `owner` has nothing pending and has the expected subscription state for `contact`.
    fn is_up_to_date(&self, users: &[RosterUser], owner: u32, contact: u32) -> bool {
        let user = &users[owner as usize];
        user.is_idle() && user.subscription(contact) == self.subscription(owner, contact)
    }

    fn random_user_action(&mut self, harness: &mut Harness<RosterUser>) {
        let [one, other] = [(); 2].map(|()| harness.rng.next_below(USER_COUNT as usize) as u32);
        if !harness.ensure_connected(one as usize) || one == other {
            return;
        }
        // A client that is still missing an update avoids actions that would mask its loss.
        let are_settled =
            self.is_up_to_date(&harness.users, one, other) && self.is_up_to_date(&harness.users, other, one);
        let has_no_violations = || self.violations_for(one, &harness.users).is_empty();
        let choice = harness.rng.next_below(30);
        let may_leave = choice == 0 && harness.users[one as usize].is_idle() && has_no_violations();
        let is_presence_current_everywhere =
            (0..USER_COUNT).all(|viewer| self.sees_current_presence(&harness.users, viewer, one));
        let user = &mut harness.users[one as usize];
        match choice {
            0 if may_leave && is_presence_current_everywhere => user.client.log_out(),
            1..5 if is_presence_current_everywhere => user.send_presence(),
            5..7 => user.send_iq(&format!("type='get' to='{}/{RESOURCE}'", account(other)), PING_PAYLOAD),
            7 => user.send_iq(&format!("type='get' to='{}'", account(other)), PING_PAYLOAD),
            8..26 if are_settled => self.change_subscription(user, (one, other), &mut harness.rng),
            _ => return user.client.send_ack(),
        }
        harness.sent_stanza_count.fetch_add(1, Ordering::Relaxed);
    }

    /// Makes `one` subscribe to `other`, or cancels subscriptions between them if it already has.
    fn change_subscription(&mut self, user: &mut RosterUser, (one, other): (u32, u32), rng: &mut Rng) {
        if self.0.insert((one, other)) {
            return user.send_subscription(other, PresenceType::Subscribe);
        }
        match rng.next_below(3) {
            0 if self.0.remove(&(other, one)) => user.send_subscription(other, PresenceType::Unsubscribed),
            1 => {
                self.0.retain(|pair| ![(one, other), (other, one)].contains(pair));
                let item = format!("<item jid='{}' subscription='remove'/>", account(other));
                user.send_iq("type='set'", &format!("<query xmlns='jabber:iq:roster'>{item}</query>"));
            }
            _ => {
                self.0.remove(&(one, other));
                user.send_subscription(other, PresenceType::Unsubscribe);
            }
        }
    }

    fn sees_current_presence(&self, users: &[RosterUser], viewer: u32, contact: u32) -> bool {
        let expected_id = self.0.contains(&(viewer, contact)).then(|| &users[contact as usize].presence_id);
        users[viewer as usize].contact_presence.get(&contact) == expected_id
    }

    /// The invariants that one client's view violates.
    fn violations_for(&self, one: u32, users: &[RosterUser]) -> Vec<RuleViolation> {
        let user = &users[one as usize];
        let mut violations = user.violations.clone();
        violations.extend(
            user.unanswered_iq_ids.iter().map(|id| RuleViolation::new("AllAnswered", format!("{id} has no answer"))),
        );
        for other in 0..USER_COUNT {
            let known = user.subscription(other);
            let expected = self.subscription(one, other);
            if known != expected {
                violations.push(RuleViolation::new(
                    "RosterTold",
                    format!("{one}'s subscription to {other} is {known:?}, expected {expected:?}"),
                ));
            } else if !self.sees_current_presence(users, one, other) {
                let seen = user.contact_presence.get(&other);
                let expected_id = &users[other as usize].presence_id;
                violations.push(RuleViolation::new(
                    "PresenceTold",
                    format!("{one} ({expected:?}) sees presence {seen:?} of {other}, whose latest is {expected_id}"),
                ));
            }
        }
        violations
    }
}
