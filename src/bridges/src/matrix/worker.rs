//! Runs one link: keeps the bridge in the Matrix room, and sends the link's messages in order. Its retries delay no
//! other link.

use std::time::Duration;

use ruma_events::room::message::RoomMessageEventContent;
use tokio::time::{Instant, sleep, sleep_until};
use vesta_common::backoff;
use vesta_xmpp::MessageType;

use super::api::ApiError;
use super::journal::Journal;
use super::rooms::CurrentRoom;
use super::{ENCRYPTED_NOTICE, LinkedRoom, Service};
use crate::link::{Direction, DropReason, LinkId, Origin};
use crate::status::Part;
use crate::xmpp::{Action, Event, Events, XmppHandle, new_id, new_message};

const REJOIN_INTERVAL: Duration = Duration::from_secs(5);
/// How often a joined room is checked, in case the homeserver has not delivered a change.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How often a request is retried, with doubling waits, while the homeserver answers other requests.
const RETRIES_MAX: u32 = 4;

pub(super) struct Worker<'a> {
    pub(super) service: &'a Service,
    pub(super) xmpp: &'a XmppHandle,
    pub(super) link: LinkId,
}

/// The link's room, or why the link is down.
type LinkState = Result<LinkedRoom, String>;

impl Worker<'_> {
    /// The link works without its stored relations too, as with a homeserver that keeps no account data for the bridge.
    pub(super) async fn run(self, events: &mut Events) {
        match self.with_retries(RETRIES_MAX, || Journal::load(self.service, self.link)).await {
            Ok(journal) => {
                if let Some(since_ms) = journal.last_record_ms() {
                    self.xmpp.request_retractions(&self.service.rooms[self.link], since_ms);
                }
                tokio::join!(self.deliver_all(events), journal.keep_saving(self.xmpp));
            }
            Err(error) => {
                let error = format!("cannot read the ids of earlier messages: {}", String::from(error));
                self.xmpp.status.record_error(Some(self.link), &error);
                self.deliver_all(events).await;
            }
        }
    }

    /// Delivers the link's events, and checks its room again after a change or an interval.
    async fn deliver_all(&self, events: &mut Events) {
        let mut retries_max = RETRIES_MAX;
        loop {
            let mut state = self.check(retries_max).await;
            let checked_at = Instant::now();
            loop {
                let check_interval = if state.is_ok() { CHECK_INTERVAL } else { REJOIN_INTERVAL };
                tokio::select! {
                    biased;
                    () = self.service.room_changes[self.link].notified() => break,
                    () = sleep_until(checked_at + check_interval) => break,
                    Some(event) = events.recv() => self.deliver(&mut state, &event).await,
                }
            }
            // A link that is down is checked again soon anyway, so that check needs no retries.
            retries_max = if state.is_ok() { RETRIES_MAX } else { 0 };
        }
    }

    /// Repeats a request without limit during a rate limit or an outage, and `retries_max` times if only this request
    /// fails.
    async fn with_retries<T, F>(&self, retries_max: u32, request: impl Fn() -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let mut retries = 0;
        let part = Part::Queue(Direction::ToRemote);
        let outcome = loop {
            let error = match request().await {
                Ok(value) => break Ok(value),
                Err(error) => error,
            };
            let wait = match &error {
                ApiError::Refused(..) | ApiError::Banned => break Err(error),
                ApiError::RateLimited(wait) => *wait,
                // A second request tells an outage of the homeserver from a failure of only this request.
                ApiError::Temporary(_) => match self.service.api.get(&["account", "whoami"]).await {
                    Err(_) => RETRY_INTERVAL,
                    Ok(_) if retries == retries_max => break Err(error),
                    Ok(_) => {
                        retries += 1;
                        backoff::delay(RETRY_INTERVAL, Duration::MAX, retries - 1)
                    }
                },
            };
            self.xmpp.status.set_problem(Some(self.link), part, Some(error.into()));
            sleep(wait).await;
        };
        self.xmpp.status.set_problem(Some(self.link), part, None);
        outcome
    }

    /// Joins the link's current room if necessary, and reports the outcome.
    async fn check(&self, retries_max: u32) -> LinkState {
        let state = match self.find_room(retries_max).await {
            Ok((current, joined)) => self.adopt(current, &joined).await,
            Err(ApiError::Refused(code, text)) if code == "M_FORBIDDEN" => {
                Err(format!("cannot join: {}. Invite {}.", text.trim_end_matches('.'), self.service.user_id("bridge")))
            }
            Err(error) => Err(format!("cannot join: {}", String::from(error))),
        };
        self.xmpp.status.set_problem(Some(self.link), Part::Remote, state.as_ref().err().cloned());
        state
    }

    /// Joins the link's current room. Also returns the rooms that the bridge was in before.
    async fn find_room(&self, retries_max: u32) -> Result<(CurrentRoom, Vec<String>), ApiError> {
        let Service { api, config, state, .. } = self.service;
        let joined = self.with_retries(retries_max, || api.joined_rooms()).await?;
        // While the bridge is in the link's room, it uses the room's id, so that the link does not depend on the server
        // of its alias.
        let mut known = None;
        if let Some(room) = state.lock().links.get_mut(&self.link) {
            room.is_member = joined.contains(&room.id);
            known = room.is_member.then(|| room.id.clone());
        }
        let room = known.as_ref().unwrap_or(&config.links[self.link].matrix);
        let current = self.with_retries(retries_max, || api.join_current_room(room, &joined)).await?;
        Ok((current, joined))
    }

    /// Makes a joined Matrix room the link's room, and relays the events that the link has missed.
    async fn adopt(&self, CurrentRoom { id, earlier_ids, is_encrypted }: CurrentRoom, joined: &[String]) -> LinkState {
        let Service { rooms, state, .. } = self.service;
        let room = LinkedRoom {
            link: self.link,
            room: rooms[self.link].clone(),
            id,
            earlier_ids,
            is_encrypted,
            is_member: true,
        };
        if rooms[..self.link].contains(&room.room) {
            return Err("an earlier link has the same XMPP room; remove one of them".into());
        }
        if !is_encrypted {
            self.catch_up_with_upgrades(&room, joined).await;
        }
        let was_encrypted = state.lock().links.get(&self.link).is_some_and(|it| it.is_encrypted);
        self.service.open_link(self.xmpp, &room).await?;
        if is_encrypted && !was_encrypted {
            self.xmpp.try_enqueue(
                Some(self.link),
                Action::room_message(&room.room, None, new_message(MessageType::Groupchat, ENCRYPTED_NOTICE)),
            );
            self.send_notice(&room, ENCRYPTED_NOTICE).await;
        }
        if is_encrypted { Err(ENCRYPTED_NOTICE.into()) } else { Ok(room) }
    }

    /// Relays the events that were sent between a room's upgrade and the bridge's join of the new room, which the
    /// homeserver does not deliver. `joined` are the rooms that the bridge was in before this check.
    async fn catch_up_with_upgrades(&self, room: &LinkedRoom, joined: &[String]) {
        let mut was_in_earlier_room = false;
        for id in room.earlier_ids.iter().chain([&room.id]) {
            if joined.contains(id) {
                was_in_earlier_room = true;
            } else if was_in_earlier_room {
                self.catch_up(room, id).await;
            }
        }
    }

    /// Relays the history of the Matrix room `id`, without its state events.
    async fn catch_up(&self, room: &LinkedRoom, id: &str) {
        let report = |cause: &str| {
            let cause = format!("cannot read the messages since the room's upgrade: {cause}");
            self.xmpp.drop_message(&Origin::remote(Some(self.link), None), DropReason::LinkDown, &cause);
        };
        let (events, is_complete) = match self.with_retries(RETRIES_MAX, || self.service.api.history(id)).await {
            Ok(history) => history,
            Err(error) => return report(&String::from(error)),
        };
        let own_id = self.service.user_id("bridge");
        let was_removed = events.iter().any(|it| it["state_key"] == own_id && it["content"]["membership"] == "leave");
        if was_removed {
            // The bridge has been in this room before, so its history is either relayed already or not meant for XMPP.
            return;
        }
        if !is_complete {
            report("there are too many, so only the newest are relayed");
        }
        for event in events.into_iter().filter(|it| it.get("state_key").is_none()) {
            match serde_json::from_value(event) {
                Ok(event) => self.service.relay_to_xmpp(self.xmpp, room, event).await,
                Err(error) => report(&error.to_string()),
            }
        }
    }

    async fn send_notice(&self, room: &LinkedRoom, text: &str) {
        let notice = RoomMessageEventContent::notice_plain(text).add_mentions(ruma_events::Mentions::new());
        let transaction = new_id();
        let retries_max = 0;
        let sent =
            self.with_retries(retries_max, || self.service.api.send_event(&room.id, None, &transaction, &notice)).await;
        if let Err(error) = sent {
            tracing::debug!(?error, room = room.id, "cannot send a notice to Matrix");
        }
    }

    /// Sends one event to Matrix, or drops it if the link is down.
    async fn send(&self, state: &LinkState, event: &Event) -> Result<(), ApiError> {
        match (state, event) {
            (Ok(room), Event::Notice { user, text, .. }) => self.send_notice(room, &format!("{user}: {text}")).await,
            (Ok(room), _) => {
                self.with_retries(RETRIES_MAX, || self.service.relay_to_matrix(self.xmpp, room, event)).await?
            }
            (Err(problem), _) => {
                self.xmpp.drop_event(event, DropReason::LinkDown, &format!("the link to Matrix is down: {problem}"))
            }
        }
        Ok(())
    }

    /// Sends one event, and drops it if the homeserver refuses it. After `M_FORBIDDEN`, it checks the room and tries
    /// once more.
    async fn deliver(&self, state: &mut LinkState, event: &Event) {
        let mut outcome = self.send(state, event).await;
        // The refusal may be the first sign of an upgrade, or that the sender was kicked.
        if matches!(&outcome, Err(ApiError::Refused(code, _)) if code == "M_FORBIDDEN") {
            *state = self.check(RETRIES_MAX).await;
            outcome = self.send(state, event).await;
        }
        let Err(error) = outcome else { return };
        if let (ApiError::Banned, Some(origin)) = (&error, self.xmpp.origin_of(event)) {
            return self.xmpp.drop_message(&origin.incidental(true), DropReason::Refused, &String::from(error));
        }
        let reason = match &error {
            ApiError::Refused(code, _) if code == "M_TOO_LARGE" => DropReason::TooLarge,
            _ => DropReason::Refused,
        };
        self.xmpp.drop_event(event, reason, &format!("the homeserver refused the message: {}", String::from(error)));
    }
}
