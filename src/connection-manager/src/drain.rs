//! How a connection manager leaves a cluster (F19): its clients are asked in waves to go elsewhere, those first who have been silent the
//! longest, so that the other managers and the routers get a steady stream of them and no storm.
//!
//! ```text
//! SIGTERM ─► not ready, still accepting ─► accepts no more; waves ─► waits until the sessions go on elsewhere ─► links end
//!            └──────── settle ────────┘                     └────────────── within ──────────────────────────┘
//! ```
//!
//! Every stream ends with `<system-shutdown/>` and its end tag (RFC 6120 §4.9.3.20), whether its session can be resumed or not. One that
//! can is detached before a byte of that is written, so that the end tag with which the client answers ends nothing (XEP-0198 §5), and
//! its contacts see nothing. Clients need the error: by a bare end tag Smack takes its session for over and stays away, and Conversations
//! notices nothing until its next ping; after an error both keep the session and connect again, Conversations at once. Where the
//! connection is merely cut it waits for up to twelve seconds first. `<see-other-host/>` would name one place, which only clients that
//! know of it go to; `location` in `<enabled/>` names it to all that resume (`Resumption::location`).

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use vesta_wire::ShardId;
use vesta_wire::attach::EndReason;
use vesta_xmpp::StreamError;
use vesta_xmpp::stream_error::StreamCondition;

use crate::connection::Shared;
use crate::uplink::session::Session;

/// How a connection manager leaves.
#[derive(Clone, Copy, Debug)]
pub struct Leaving {
    /// All of it, whatever happens.
    pub within: Duration,
    /// How much of it new connections are still accepted, until whatever distributes them has noticed; half of it at most.
    pub settle: Duration,
}

/// Waves of a drain.
const WAVES: u32 = 50;
/// The part of the time after settling that the waves are spread over; in the rest the last clients come back elsewhere.
const SPREAD: f64 = 0.7;
/// The part of all time that is kept for the last words to whoever is left, and to the routers.
const RESERVE: f64 = 0.1;
/// How often it is looked whether sessions have gone.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// When what is done.
#[derive(Clone, Copy, Debug)]
struct Schedule {
    /// New connections are accepted until then.
    settled: Instant,
    /// From one wave to the next.
    pause: Duration,
    /// Nobody is waited for any longer.
    enough: Instant,
}

impl Schedule {
    fn new(leaving: &Leaving, now: Instant) -> Self {
        let settled = now + leaving.settle.min(leaving.within / 2);
        let enough = now + leaving.within.mul_f64(1.0 - RESERVE);
        Self { settled, pause: (enough - settled).mul_f64(SPREAD) / WAVES, enough }
    }
}

/// Ends all streams in waves, and waits until their sessions go on elsewhere or have ended. What is left is for [`shutdown`].
#[tracing::instrument(skip_all, fields(xmpp.sessions = live(shared).len()))]
pub(crate) async fn drain(shared: &Arc<Shared>, accepting: &CancellationToken, leaving: &Leaving) {
    let schedule = Schedule::new(leaving, Instant::now());
    tracing::info!(sessions = live(shared).len(), within = ?leaving.within, "draining: moving clients to other connection managers");
    sleep_until(schedule.settled).await;
    accepting.cancel();
    let mut asked = Vec::new();
    for wave in 0..WAVES {
        let now_s = shared.clock.now_s();
        let idlest = idlest(live(shared), WAVES - wave, |session| session.silent_s(now_s));
        if idlest.is_empty() {
            break;
        }
        idlest.iter().for_each(|session| end(session));
        asked.extend(idlest);
        sleep_until(schedule.settled + schedule.pause * (wave + 1)).await;
    }
    // Those that are not bound.
    shared.stop.cancel();
    // The twin of what a client has not acknowledged is here until its session goes on elsewhere.
    let gone = async {
        loop {
            let late = live(shared);
            late.iter().for_each(|session| end(session));
            asked.extend(late);
            if asked.iter().all(|session| session.is_over()) {
                return;
            }
            sleep(LOOK_EVERY).await;
        }
    };
    let _ = timeout_at(schedule.enough, gone).await;
    let left = asked.iter().filter(|session| !session.is_over()).count();
    tracing::info!(asked = asked.len(), not_yet_back = left, "drain finished");
}

/// Ends the streams of a shard's share of this wave. Returns how many.
pub(crate) fn ask_idlest(shared: &Shared, shard: ShardId, waves: u32) -> usize {
    let now_s = shared.clock.now_s();
    let mut sessions = live(shared);
    sessions.retain(|session| session.id.shard == shard);
    let idlest = idlest(sessions, waves, |session| session.silent_s(now_s));
    idlest.iter().for_each(|session| end(session));
    idlest.len()
}

/// The share of the sessions whose turn it is when so many waves are left, this one included: those that were silent the longest.
fn idlest<T>(mut sessions: Vec<T>, waves: u32, silent_s: impl Fn(&T) -> u32) -> Vec<T> {
    let share = sessions.len().div_ceil(waves as usize);
    sessions.sort_by_cached_key(|session| std::cmp::Reverse(silent_s(session)));
    sessions.truncate(share);
    sessions
}

/// Ends all streams at once, and gives them and the routers the time that a close may take.
#[tracing::instrument(name = "end all streams", skip_all, fields(xmpp.sessions = live(shared).len()))]
pub(crate) async fn shutdown(shared: &Arc<Shared>) {
    shared.stop.cancel();
    shared.connections.close();
    let closed = async {
        while !shared.connections.is_empty() {
            // Again, for one that was bound just now.
            live(shared).iter().for_each(|session| end(session));
            let _ = timeout(LOOK_EVERY, shared.connections.wait()).await;
        }
        // A router keeps what a parked session needs.
        while !sessions(shared).iter().all(|session| session.is_parked()) {
            sleep(LOOK_EVERY).await;
        }
    };
    if timeout(shared.limits.close_timeout, closed).await.is_err() {
        let open = sessions(shared).iter().filter(|session| !session.is_parked()).count();
        tracing::warn!(sessions = open, "exiting before all streams were closed; their clients will reconnect");
    }
    shared.peers.stop().await;
    shared.uplink.stop().await;
}

fn sessions(shared: &Shared) -> Vec<Arc<Session>> {
    let mut sessions = Vec::new();
    shared.uplink.for_each_session(|session| sessions.push(session.clone()));
    sessions
}

/// Those that have a stream which was not asked to end.
fn live(shared: &Shared) -> Vec<Arc<Session>> {
    let mut sessions = sessions(shared);
    sessions.retain(|session| session.is_live());
    sessions
}

fn end(session: &Session) {
    session.end_with(EndReason::Draining, StreamError::new(StreamCondition::SystemShutdown));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waves_are_even_and_take_the_idlest_first() {
        let mut silences = vec![5, 0, 70, 3, 900, 1, 20];
        let mut waves = Vec::new();
        for left in (1..=4).rev() {
            let wave = idlest(silences.clone(), left, |silent_s| *silent_s);
            silences.retain(|silent_s| !wave.contains(silent_s));
            waves.push(wave);
        }
        assert_eq!(waves, [vec![900, 70], vec![20, 5], vec![3, 1], vec![0]]);
    }

    #[test]
    fn settling_takes_half_of_the_time_at_most_and_waves_end_before_it_is_over() {
        let now = Instant::now();
        let (within, settle) = (Duration::from_secs(10), Duration::from_secs(60));
        let schedule = Schedule::new(&Leaving { within, settle }, now);
        assert_eq!(schedule.settled, now + within / 2);
        assert!(schedule.settled + schedule.pause * WAVES < schedule.enough);
        assert!(schedule.enough < now + within);
    }
}
