//! A seeded simulation of everything except messages (P5). Clients subscribe and unsubscribe, change presence, send IQs, and log out and
//! in, while routers fail or hand over leadership one at a time.
//!
//! At the end, each request must have its answer, and each client must have the expected roster and show the last presence of exactly
//! those contacts that it may see.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use vesta_xmpp::PresenceType;
use vesta_xmpp::payload::roster::Subscription;

use super::acquaintance::Acquaintance;
use super::bugs::Bug;
use super::chance::Chance;
use super::client::RESOURCE;
use super::nemesis;
use super::runs::{Breach, Outcome};
use super::stage::{Stage, account, cluster};

const PEOPLE: u32 = 8;
const PING: &str = "<ping xmlns='urn:xmpp:ping'/>";

/// The expected subscriptions, as (subscriber, contact), once all pending changes complete.
#[derive(Default)]
struct Bonds(BTreeSet<(u32, u32)>);

/// Runs the simulation for one seed.
pub(super) async fn play(seed: u64, bug: Option<Bug>) -> Outcome {
    let begun = Instant::now();
    let mut stage = Stage::<Acquaintance>::set(cluster(seed, Vec::new()).await, seed, bug);
    // Delay the store, so that some leaderships end between a write and its notifications.
    let chance = Mutex::new(Chance::new(seed, 5));
    stage.world.store.set_latency(move || sleep(chance.lock().milliseconds(0..150)));
    stage.enter(PEOPLE).await;
    let mut bonds = Bonds::default();
    nemesis::during(nemesis::ONE_AT_A_TIME, seed, &mut stage, 0..80, |stage| bonds.somebody_moves(stage)).await;
    stage.comes_to_rest().await;
    let mut breaches = stage.broken_by_routers();
    breaches.extend((0..PEOPLE).flat_map(|one| bonds.broken_for(one, &stage.people)));
    let counted = stage.people.iter().map(|person| person.counted).sum();
    Outcome::of(seed, begun, breaches, counted, &stage.people)
}

impl Bonds {
    fn subscription(&self, owner: u32, contact: u32) -> Subscription {
        match (self.0.contains(&(owner, contact)), self.0.contains(&(contact, owner))) {
            (false, false) => Subscription::None,
            (true, false) => Subscription::To,
            (false, true) => Subscription::From,
            (true, true) => Subscription::Both,
        }
    }

    /// Whether `owner` has nothing pending and has the expected subscription state for `contact`.
    fn is_known(&self, people: &[Acquaintance], owner: u32, contact: u32) -> bool {
        let person = &people[owner as usize];
        person.is_at_ease() && person.subscription(contact) == self.subscription(owner, contact)
    }

    fn somebody_moves(&mut self, stage: &mut Stage<Acquaintance>) {
        let [one, other] = [(); 2].map(|()| stage.chance.of(PEOPLE as usize) as u32);
        if !stage.is_up(one as usize) || one == other {
            return;
        }
        // A client that is still missing an update avoids actions that would mask its loss.
        let are_settled = self.is_known(&stage.people, one, other) && self.is_known(&stage.people, other, one);
        let misses_nothing = || self.broken_for(one, &stage.people).is_empty();
        let choice = stage.chance.of(30);
        let may_leave = choice == 0 && stage.people[one as usize].is_at_ease() && misses_nothing();
        let is_seen = (0..PEOPLE).all(|viewer| self.sees_truly(&stage.people, viewer, one));
        let person = &mut stage.people[one as usize];
        match choice {
            0 if may_leave && is_seen => person.client.logs_out(),
            1..5 if is_seen => person.changes_presence(),
            5..7 => person.asks(&format!("type='get' to='{}/{RESOURCE}'", account(other)), PING),
            7 => person.asks(&format!("type='get' to='{}'", account(other)), PING),
            8..26 if are_settled => self.change(person, (one, other), &mut stage.chance),
            _ => return person.client.acknowledges(),
        }
        stage.said.fetch_add(1, Ordering::Relaxed);
    }

    /// Makes `one` subscribe to `other`, or cancels subscriptions between them if it already has.
    fn change(&mut self, person: &mut Acquaintance, (one, other): (u32, u32), chance: &mut Chance) {
        if self.0.insert((one, other)) {
            return person.tells(other, PresenceType::Subscribe);
        }
        match chance.of(3) {
            0 if self.0.remove(&(other, one)) => person.tells(other, PresenceType::Unsubscribed),
            1 => {
                self.0.retain(|bond| ![(one, other), (other, one)].contains(bond));
                let item = format!("<item jid='{}' subscription='remove'/>", account(other));
                person.asks("type='set'", &format!("<query xmlns='jabber:iq:roster'>{item}</query>"));
            }
            _ => {
                self.0.remove(&(one, other));
                person.tells(other, PresenceType::Unsubscribe);
            }
        }
    }

    fn sees_truly(&self, people: &[Acquaintance], viewer: u32, contact: u32) -> bool {
        let shown = self.0.contains(&(viewer, contact)).then(|| &people[contact as usize].shows);
        people[viewer as usize].sees.get(&contact) == shown
    }

    /// The invariants that one client's view violates.
    fn broken_for(&self, one: u32, people: &[Acquaintance]) -> Vec<Breach> {
        let person = &people[one as usize];
        let mut broken = person.breaches.clone();
        broken.extend(person.unanswered.iter().map(|id| Breach::new("AllAnswered", format!("{id} has no answer"))));
        for other in 0..PEOPLE {
            let (known, due) = (person.subscription(other), self.subscription(one, other));
            if known != due {
                broken.push(Breach::new("RosterTold", format!("{one} has {other} as {known:?}, and not as {due:?}")));
            } else if !self.sees_truly(people, one, other) {
                let (seen, shown) = (person.sees.get(&other), &people[other as usize].shows);
                broken.push(Breach::new(
                    "PresenceTold",
                    format!("{one} has {other} as {due:?}, sees {seen:?} of {shown}"),
                ));
            }
        }
        broken
    }
}
