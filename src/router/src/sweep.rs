//! Ends or detaches the sessions that nobody will end otherwise: those of connection managers that are lost, those that a manager
//! that is there does not speak of, those that have waited for their client for long enough. Sees to sessions that have ended and
//! whose contacts were not told.

use std::sync::Arc;
use std::time::{Duration, Instant};

use vesta_engine::SessionKey;
use vesta_wire::attach::EndReason;
use vesta_wire::{Epoch, ManagerName};

use crate::clock;
use crate::router::Router;
use crate::shard::leading::Leading;
use crate::shard::state::Record;
use crate::shard::work::Work;
use crate::shard::{deposit, owing, testimony, turns};

/// How often it is looked whether a manager is lost, and whose time to be resumed is over.
const EVERY: Duration = Duration::from_secs(1);
/// Every tenth time all sessions are looked at, also where no manager is lost: there may be very many, of which hardly ever one is
/// to end so.
const THOROUGHLY_EVERY: u64 = 10;
/// How many sessions of one shard are ended at a time: the proposals of more would queue up before everything else.
const AT_ONCE: usize = 2_000;
/// How long a manager whose link is up has to announce a session to a new leader.
const ANNOUNCE_WITHIN: Duration = Duration::from_secs(30);

/// Runs until the router ends.
pub async fn run(router: Arc<Router>) {
    let mut tick = tokio::time::interval(EVERY);
    for round in 0_u64.. {
        tick.tick().await;
        let now = clock::instant();
        let is_thorough = round.is_multiple_of(THOROUGHLY_EVERY);
        let (mut sessions, mut detached) = (0, 0);
        for leading in router.led_shards() {
            sessions += leading.group.read(|machine| machine.0.len());
            if is_thorough {
                detached += leading.group.read(|machine| machine.0.all().filter(|it| it.detached().is_some()).count());
            }
            for key in to_end(&leading, now, is_thorough) {
                end(&leading, key);
            }
            abandon(&leading, now, is_thorough);
            if is_thorough {
                owing::settle(&leading);
            }
            deposit::withdraw(&leading);
            leading.settle_departed();
            turns::keep(&leading, now);
        }
        router.managers.forget_lost(now, router.config.manager_grace);
        router.metrics.sessions.set(sessions as i64);
        if is_thorough {
            router.metrics.detached.set(detached as i64);
        }
        router.metrics.managers.set(router.managers.links().len() as i64);
    }
}

/// What becomes of a session that nobody looks after.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It ends.
    Ends,
    /// It waits for its client to resume it.
    Detaches,
}

fn to_end(leading: &Leading, now: Instant, is_thorough: bool) -> Vec<SessionKey> {
    leading.group.read(|machine| {
        let lost = machine.0.managers().filter(|(name, _)| is_lost(leading, name, now));
        let lost: Vec<_> = lost.map(|(name, _)| name.clone()).collect();
        let has_fate = |record: &&Record| fate_of(leading, record, lost.contains(&record.manager), now).is_some();
        let keys = |records: &mut dyn Iterator<Item = &Record>| {
            records.filter(has_fate).map(|record| record.session.key).take(AT_ONCE).collect()
        };
        match lost.is_empty() && !is_thorough {
            true => keys(&mut leading.overdue(now).into_iter().filter_map(|number| machine.0.of_number(number))),
            false => keys(&mut machine.0.all()),
        }
    })
}

/// Detached sessions whose manager does not come back, or has nothing of them: what comes for them is here alone, and nobody is to wait for
/// them. Of very many, the first ones for which somebody does.
fn abandon(leading: &Arc<Leading>, now: Instant, is_thorough: bool) {
    let known = std::mem::take(&mut *leading.abandoned.lock());
    let abandoned: Vec<SessionKey> = leading.group.read(|machine| {
        let lost: Vec<_> = machine.0.managers().map(|(name, _)| name).filter(|it| is_lost(leading, it, now)).collect();
        let is_here_alone = |record: &&Record| {
            record.detached().is_some() && is_abandoned(leading, record, lost.contains(&&record.manager), now)
        };
        let keys = |records: &mut dyn Iterator<Item = &Record>| {
            records.filter(is_here_alone).map(|record| record.session.key).collect()
        };
        match lost.is_empty() && !is_thorough {
            true => keys(&mut known.iter().filter_map(|key| machine.0.record(*key))),
            false => keys(&mut machine.0.all()),
        }
    });
    if !abandoned.is_empty() {
        leading.abandoned.lock().extend(&abandoned);
        // Where it was an earlier leader that detached them, this one has yet to hear of it.
        abandoned.iter().for_each(|key| leading.delivery.detached(*key));
        let leader = leading.clone();
        leading.spawn(async move {
            owing::remember(&leader, &abandoned).await;
            testimony::give(&leader, &abandoned).await;
        });
    }
}

/// What becomes of a session if nobody looks after it; `None`: somebody does. To be asked among the events of its account: while
/// one binds it, its manager may not have heard of it yet.
pub fn fate(leading: &Leading, key: SessionKey) -> Option<Fate> {
    let now = clock::instant();
    leading.group.read(|machine| {
        let record = machine.0.record(key)?;
        fate_of(leading, record, is_lost(leading, &record.manager, now), now)
    })
}

fn fate_of(leading: &Leading, record: &Record, is_lost: bool, now: Instant) -> Option<Fate> {
    let key = record.session.key;
    if let Some(resumption) = record.detached() {
        return (leading.waits_until(key, resumption, now) <= now).then_some(Fate::Ends);
    }
    let fate = if record.resumption.is_some() { Fate::Detaches } else { Fate::Ends };
    is_abandoned(leading, record, is_lost, now).then_some(fate)
}

/// Whether no manager speaks for a session.
fn is_abandoned(leading: &Leading, record: &Record, is_lost: bool, now: Instant) -> bool {
    is_lost || is_silent(leading, record.session.key, &record.manager, now)
}

/// Whether the manager that a session was last at is lost, or has nothing of it.
pub fn is_without_manager(leading: &Leading, key: SessionKey) -> bool {
    let manager = leading.group.read(|machine| machine.0.record(key).map(|record| record.manager.clone()));
    let now = clock::instant();
    manager.is_some_and(|manager| is_lost(leading, &manager, now) || is_silent(leading, key, &manager, now))
}

fn is_lost(leading: &Leading, manager: &ManagerName, now: Instant) -> bool {
    let router = &leading.router;
    router.managers.is_lost(manager, leading.since(), now, router.config.manager_grace)
}

/// Whether the session's manager has had its time to announce it here, and has not.
fn is_silent(leading: &Leading, key: SessionKey, manager: &ManagerName, now: Instant) -> bool {
    is_settled(leading, now)
        && leading.router.managers.attached_for(manager, now) > Some(ANNOUNCE_WITHIN)
        && !leading.delivery.knows(key)
}

fn is_settled(leading: &Leading, now: Instant) -> bool {
    now.saturating_duration_since(leading.since()) > ANNOUNCE_WITHIN
}

fn end(leading: &Arc<Leading>, key: SessionKey) {
    let Some(account) = leading.account_of(key) else { return };
    let lost =
        Work::StreamEnded { session: key.number, epoch: Epoch(key.epoch), reason: EndReason::Lost, said_by: None };
    leading.submit_or_refuse(&account, lost);
}
