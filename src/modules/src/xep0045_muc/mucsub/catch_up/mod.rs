//! Delivers the messages that a subscriber has missed, from the rooms' stores: at initial presence, and whenever a
//! session's feed has a gap.
//!
//! This one mechanism covers logins, dead leaders and full queues, so a room's new leader announces only its newest id.
//!
//! A session's *feed* is the messages that its subscribed rooms send it, and its *high-water marks* are the newest ids
//! that it has from each room. The marks that a client has confirmed become the account's stored *positions*, from
//! which the next login continues. Offline delivery therefore needs no write per message.
//!
//! | file | subject |
//! |---|---|
//! | `positions` | the account's stored position in each room |
//! | `cursor` | reads one room for one session |
//! | `config_changes` | reports the rooms whose configuration has changed |
//! | `progress` | the rooms that a session is behind in |

mod config_changes;
mod cursor;
mod positions;
mod progress;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_engine::ClusterFeature;
use vesta_engine::feed::FeedReader;
use vesta_engine::hooks::{
    Activity, Context, Flow, Hook, Hooks, Order, SessionActivity, SessionAvailable, SessionEnded, SessionUnavailable,
    Timer,
};
use vesta_engine::{Session, StoreError};
use vesta_xmpp::Envelope;

use self::positions::Positions;
use self::progress::{LiveStanza, Progress, Scan};
use super::room_store::SubscribedRoom;
use crate::xep0045_muc::subscription::is_in_force;

/// The pause between two steps of a catch-up.
const STEP_DELAY: Duration = Duration::from_millis(100);
/// The pause after the store has failed.
const RETRY_DELAY: Duration = Duration::from_secs(5);

pub(super) fn register(hooks: &mut Hooks, offline_messages_max: u32) {
    let handler = Arc::new(CatchUp { offline_messages_max });
    hooks.session_available(Order::Copies, handler.clone());
    hooks.session_unavailable(Order::Records, handler.clone());
    hooks.session_ended(Order::Records, handler.clone());
    hooks.session_activity(Order::Copies, handler.clone());
    hooks.feed_reader(handler);
}

#[derive(Clone, Copy)]
struct CatchUp {
    offline_messages_max: u32,
}

/// The catch-up of an account's sessions. A handler takes it out of the account's cache, and [`CatchUp::finish`] puts
/// it back.
#[derive(Default)]
struct State {
    by_session_number: BTreeMap<u64, Progress>,
    has_timer: bool,
}

fn take_state(context: &mut Context<'_>) -> State {
    context.account.take_cached().unwrap_or_default()
}

impl CatchUp {
    /// The session's progress, which is created on first use.
    fn progress<'a>(self, state: &'a mut State, session: &Session) -> &'a mut Progress {
        state.by_session_number.entry(session.key.number).or_insert_with(|| Progress::new(self.offline_messages_max))
    }

    /// Caches the state, and schedules the next step if a connected session is still behind.
    fn finish(self, context: &mut Context<'_>, mut state: State, outcome: Result<(), StoreError>) -> Flow {
        if let Err(error) = &outcome {
            tracing::warn!(account = %context.account.jid, %error, "cannot catch up with subscribed rooms; check the database");
        }
        let is_behind = |session: &Arc<Session>| {
            state.by_session_number.get(&session.key.number).is_some_and(Progress::has_work)
                && session.accepts_messages()
                && context.activity(session) != Activity::Detached
        };
        if !state.has_timer && context.sessions().iter().any(is_behind) {
            let delay = if outcome.is_ok() { STEP_DELAY } else { RETRY_DELAY };
            // If the account has too many timers, its next room message tries again.
            let scheduled = context.call_after(delay, Arc::new(self));
            state.has_timer = scheduled.is_ok();
        }
        if !state.by_session_number.is_empty() {
            context.account.cache(state);
        }
        Flow::Continue
    }

    /// Starts the catch-up of a session that has begun to accept messages.
    async fn start(self, context: &mut Context<'_>, state: &mut State, session: &Session) -> Result<(), StoreError> {
        if self.offline_messages_max == 0 {
            // Offline messages are disabled, so a login has no backlog.
            self.progress(state, session).scan = Scan::Done;
            return Ok(());
        }
        self.progress(state, session).scan = Scan::Due;
        if context.store().is_away() {
            // The scan stays due, so the timer performs it once the database is back.
            return Ok(());
        }
        let rooms = SubscribedRoom::load_all_with_ended(context).await?;
        let sessions = context.sessions();
        let positions = update_positions(context, state, &rooms, &sessions).await?;
        Box::pin(config_changes::report(context, session, &rooms, &positions)).await?;
        let progress = self.progress(state, session);
        progress.start_at(rooms, &positions);
        progress.step(context, session).await
    }

    /// Schedules a check of all rooms for a session that this leader has inherited, because its queued messages may
    /// have been lost.
    fn check_inherited(self, state: &mut State, session: &Session) {
        let progress = self.progress(state, session);
        if progress.scan == Scan::NotStarted {
            progress.scan = Scan::Due;
        }
    }

    /// Stores how far a session's client has got. If that fails, the next session gets some messages again.
    async fn save(self, context: &mut Context<'_>, state: &State, session: &Arc<Session>) -> Result<(), StoreError> {
        let has_news = context.feed_marks(session).is_some_and(|marks| !marks.confirmed.is_empty())
            || state.by_session_number.get(&session.key.number).is_some_and(Progress::has_cursors);
        if self.offline_messages_max > 0 && has_news && !context.store().is_away() && context.account_exists().await? {
            let rooms = SubscribedRoom::load_all_with_ended(context).await?;
            update_positions(context, state, &rooms, std::slice::from_ref(session)).await?;
        }
        Ok(())
    }
}

/// Advances the stored positions to the messages that these sessions' clients have, and releases the ended
/// subscriptions that they complete. Returns the new positions.
async fn update_positions(
    context: &mut Context<'_>,
    state: &State,
    rooms: &[SubscribedRoom],
    sessions: &[Arc<Session>],
) -> Result<Positions, StoreError> {
    let stored = positions::load(context).await?;
    let mut positions = advanced_positions(context, state, rooms, sessions, &stored);
    // `rooms` omits the subscriptions that are not in force. They keep their positions.
    let suspended = stored.iter().filter(|(room, _)| !is_in_force(context, room));
    positions.extend(suspended.map(|(room, id)| (room.clone(), *id)));
    if positions != stored {
        positions::save(context, &positions).await?;
    }
    release_completed_subscriptions(context, rooms, &positions);
    Ok(positions)
}

/// For each room, the newest of the stored position and the ids that the sessions' clients have confirmed.
fn advanced_positions(
    context: &Context<'_>,
    state: &State,
    rooms: &[SubscribedRoom],
    sessions: &[Arc<Session>],
    stored: &Positions,
) -> Positions {
    let mut marks_and_progress = Vec::new();
    for session in sessions {
        let Some(marks) = context.feed_marks(session) else { continue };
        marks_and_progress.push((marks, state.by_session_number.get(&session.key.number)));
    }
    let mut positions = Positions::new();
    for room in rooms {
        let confirmed = marks_and_progress.iter().filter_map(|(marks, progress)| match progress {
            Some(progress) => progress.confirmed_id(marks, &room.jid),
            None => marks.newest_confirmed(&room.jid),
        });
        let Some(newest) = confirmed.chain(stored.get(&room.jid).copied()).max() else { continue };
        // A position that is not past the subscription's start need not be stored.
        if newest > room.since {
            positions.insert(room.jid.clone(), newest);
        }
    }
    positions
}

/// Tells each room with ended subscriptions that it may delete them, once the account's position has reached their end
/// and no session from before the end still lacks their messages.
fn release_completed_subscriptions(context: &Context<'_>, rooms: &[SubscribedRoom], positions: &Positions) {
    for room in rooms {
        let Some(end) = room.ended_id else { continue };
        let is_behind = |session: &Arc<Session>| {
            session.accepts_messages()
                && session.bound_at <= end.arrival_time()
                && context.feed_marks(session).and_then(|marks| marks.newest_confirmed(&room.jid)) < Some(end)
        };
        let has_reached_end = positions.get(&room.jid).is_some_and(|position| *position >= end);
        if has_reached_end && !context.sessions().iter().any(is_behind) {
            super::ended::report_received(context, &room.jid, end);
        }
    }
}

#[async_trait]
impl FeedReader for CatchUp {
    async fn fill_gap(&self, context: &mut Context<'_>, session: &Session, stanza: &Envelope) -> bool {
        let mut state = take_state(context);
        let progress = self.progress(&mut state, session);
        let outcome = progress.fill_gap(context, session, stanza).await;
        // After an error the gap is still open, so the timer checks all of the session's rooms again.
        if outcome.is_err() {
            progress.scan = Scan::Due;
        }
        let may_deliver_stanza = outcome == Ok(LiveStanza::Deliver);
        self.finish(context, state, outcome.map(drop));
        may_deliver_stanza
    }
}

#[async_trait]
impl Hook<SessionAvailable> for CatchUp {
    async fn on(&self, context: &mut Context<'_>, event: &mut SessionAvailable) -> Flow {
        if !context.all_routers_support(ClusterFeature::Feeds) {
            return Flow::Continue;
        }
        let mut state = take_state(context);
        self.check_inherited(&mut state, &event.session);
        let outcome = if event.starts_accepting_messages() {
            self.start(context, &mut state, &event.session).await
        } else {
            Ok(())
        };
        self.finish(context, state, outcome)
    }
}

#[async_trait]
impl Hook<SessionUnavailable> for CatchUp {
    async fn on(&self, context: &mut Context<'_>, event: &mut SessionUnavailable) -> Flow {
        let mut state = take_state(context);
        let outcome = self.save(context, &state, &event.session).await;
        state.by_session_number.remove(&event.session.key.number);
        self.finish(context, state, outcome)
    }
}

#[async_trait]
impl Hook<SessionEnded> for CatchUp {
    /// A client that has sent unavailable presence may have confirmed more messages since.
    fn applies(&self, event: &SessionEnded) -> bool {
        event.session.available.is_none()
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut SessionEnded) -> Flow {
        let state = take_state(context);
        let outcome = self.save(context, &state, &event.session).await;
        self.finish(context, state, outcome)
    }
}

#[async_trait]
impl Hook<SessionActivity> for CatchUp {
    fn applies(&self, event: &SessionActivity) -> bool {
        event.activity != Activity::Inactive && event.session.accepts_messages()
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut SessionActivity) -> Flow {
        if !context.all_routers_support(ClusterFeature::Feeds) {
            return Flow::Continue;
        }
        let mut state = take_state(context);
        self.check_inherited(&mut state, &event.session);
        let outcome = match event.activity {
            // A detached session may never be resumed, so its progress is stored now.
            Activity::Detached => self.save(context, &state, &event.session).await,
            _ => Ok(()),
        };
        self.finish(context, state, outcome)
    }
}

#[async_trait]
impl Hook<Timer> for CatchUp {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        let mut state = State { has_timer: false, ..take_state(context) };
        let mut outcome = Ok(());
        for session in context.sessions() {
            // A query would block the account's live traffic until the database is back.
            if session.accepts_messages() && !context.store().is_away() {
                let stepped = self.progress(&mut state, &session).step(context, &session).await;
                // The first error is kept, and the other sessions still take their step.
                outcome = outcome.and(stepped);
            }
        }
        self.finish(context, state, outcome)
    }
}
