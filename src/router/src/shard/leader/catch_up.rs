//! Delivers the backlogs of the sessions that are behind, and gives up on clients that make no progress.
//!
//! A session is *behind* if its client reads too slowly or was away. Its stanzas then wait in *backlogs*, or in their
//! room's store. Each *step* delivers some of them, and updates the session's *replicated record* (`Slot::BEHIND`),
//! from which the next leader learns that the session is behind.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::replay::{IdRange, Page};
use vesta_engine::{Account, DomainKind, Session, SessionChange, Slot, StoreError};
use vesta_wire::levels;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, MessageType, StanzaType};

use super::{AccountEvent, ShardLeader, ShardPorts};
use crate::clock;
use crate::routing::RouterCore;
use crate::shard::delivery::{CatchUpAction, SourceInfo, StepOutcome};

/// How often the sessions that are behind are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The most pages that a session reads before its account's other events get a turn.
const PAGES_PER_STEP: usize = 16;

impl SourceInfo for RouterCore {
    fn replays_messages(&self, domain: &str) -> bool {
        self.engine().replays_messages(domain)
    }

    fn all_routers_catch_up(&self) -> bool {
        self.feature_level() >= levels::CATCH_UP_ON_RESUMPTION
    }
}

/// Whether a session is in a room. A client joins by directed presence, whose recipients the session records.
fn has_joined(session: &Session, room: &BareJid) -> bool {
    session.directed.iter().any(|to| to.bare_str() == room.as_str())
}

impl ShardLeader {
    /// Takes over the sessions that were behind under an earlier leader, and starts the task that serves all such
    /// sessions.
    pub(super) fn start_catching_up(self: &Arc<Self>) {
        let inherited: Vec<_> = self.state.read(|state| {
            let sessions = state.all_records().map(|record| &record.session);
            sessions.filter_map(|session| Some((session.key, session.slots.get(Slot::BEHIND)?.clone()))).collect()
        });
        for (key, record) in inherited {
            self.delivery.inherit_backlogs(key, &record);
        }
        let leader = self.clone();
        self.spawn(async move {
            leader.state.leadership_ended.run_until_cancelled(leader.watch_backlogs()).await;
        });
    }

    /// Runs for the whole leadership. Queues a step for each session that can advance, and gives up on stalled clients.
    async fn watch_backlogs(self: &Arc<Self>) {
        loop {
            self.delivery.wait_for_backlogs().await;
            for (key, action) in self.delivery.catch_up_actions(clock::monotonic_now()) {
                match action {
                    CatchUpAction::GiveUp => self.give_up_on(key),
                    CatchUpAction::Step => {
                        if let Some(session) = self.session_in_any_epoch(key.number) {
                            self.submit_or_refuse(&session.jid, AccountEvent::CatchUp(key.number));
                        }
                    }
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn session_in_any_epoch(&self, number: u64) -> Option<Arc<Session>> {
        self.state.read(|state| state.record_by_number(number).map(|record| record.session.clone()))
    }

    /// Runs one catch-up step for the session with this number: delivers part of its backlogs, leaves the rooms of
    /// which it has lost stanzas, and updates its replicated record. A failed step is retried later.
    pub(super) async fn catch_up(self: &Arc<Self>, account: &mut Account, number: u64) {
        let Some(session) = self.session_in_any_epoch(number) else { return };
        let key = session.key;
        let was_inherited = self.delivery.take_inherited_flag(key);
        if was_inherited {
            self.ask_for_missed_stanzas(&session);
        }
        self.delivery.drop_rooms_in_doubt(key, self.possible_rooms(&session));
        let read = self.deliver_pages(account, &session).await;

        let replicated_record = session.slots.get(Slot::BEHIND);
        let is_joined = |room: &BareJid| has_joined(&session, room);
        let has_record = replicated_record.is_some();
        let StepOutcome { lost_rooms, record, version } =
            self.delivery.finish_step(key, has_record, is_joined, clock::monotonic_now());
        self.leave_rooms(&session, lost_rooms);
        let is_unchanged = record.as_ref() == replicated_record;
        let is_replicated = if is_unchanged {
            true
        } else {
            let change = SessionChange::Slot(Slot::BEHIND, record);
            self.change_session(key, change, None).await.is_ok()
        };
        if is_replicated && let Some(version) = version {
            self.delivery.mark_record_replicated(key, version);
        }
        if let Err(error) = &read {
            // The store logs its own outages.
            tracing::debug!(account = %account.jid, %error, "cannot read missed room messages; retrying");
        }
        if is_replicated && read.is_ok() {
            self.delivery.allow_next_step(key);
        } else {
            self.retry(&account.jid, AccountEvent::CatchUp(number));
        }
    }

    /// The recipients of a session's directed presence that can be rooms.
    fn possible_rooms(&self, session: &Session) -> impl Iterator<Item = BareJid> {
        let engine = self.router.engine().clone();
        let occupants = session.directed.iter().filter(move |to| to.is_full() && !engine.routes().is_host(to.domain()));
        occupants.map(|occupant| occupant.to_bare())
    }

    /// Delivers a session's backlogs until its outbox has no capacity, reading at most `PAGES_PER_STEP` pages.
    async fn deliver_pages(self: &Arc<Self>, account: &mut Account, session: &Session) -> Result<(), StoreError> {
        let mut to_read = self.delivery.advance_backlogs(session.key, None);
        for _ in 0..PAGES_PER_STEP {
            let Some((room, range)) = to_read else { break };
            let mut page = ShardLeader::read_page(self, &room, range).await?;
            self.router.engine().filter_page(account, session, &mut page, &ShardPorts::new(self)).await?;
            to_read = self.delivery.advance_backlogs(session.key, Some((room, page)));
        }
        Ok(())
    }

    /// Reads a page of a room's stored messages. Fails at once while the database is away.
    pub(super) async fn read_page(self: &Arc<Self>, room: &BareJid, range: IdRange) -> Result<Page, StoreError> {
        // A query would block the recipient's other stanzas until the database is back.
        if self.router.store.is_away() {
            return Err(StoreError::Unavailable("the most recent query failed".into()));
        }
        self.router.engine().read_page(room, range, &ShardPorts::new(self)).await
    }

    /// Probes the session's own address in each room. A room answers with its newest message, which reveals a gap.
    fn ask_for_missed_stanzas(&self, session: &Session) {
        let engine = self.router.engine();
        for to in session.directed.iter().filter(|to| engine.routes().kind(to.domain()) == Some(DomainKind::Service)) {
            self.router.send_presence_probe(session.jid.clone(), to.clone());
        }
        self.failover.refresh_presence(session.key);
        // Lets the modules check the session's subscriptions.
        self.failover.report_activity(session.key, self.failover.session_activity(session.key));
    }

    /// Makes each room remove the session. The room gets an error for a made-up message to the session, and then
    /// removes the occupant with status 333 (XEP-0045 §18.1.2).
    fn leave_rooms(&self, session: &Session, rooms: impl IntoIterator<Item = BareJid>) {
        for room in rooms {
            let missed = Envelope::new(StanzaType::Message(MessageType::Groupchat));
            let missed = missed.with_from(room).with_to(session.jid.clone());
            self.router.bounce(&missed, &Condition::RecipientUnavailable.into());
        }
    }

    /// Makes sessions leave the rooms whose held stanzas are lost when this leadership ends. That is needed only while
    /// the next leader may run a release that does not read the replicated record.
    pub(super) fn leave_rooms_for_older_leader(&self) {
        if self.router.feature_level() >= levels::BACKLOGS {
            return;
        }
        for (key, mut rooms) in self.delivery.rooms_lost_without_record() {
            if let Some(session) = self.state.session(key) {
                rooms.retain(|room| has_joined(&session, room));
                self.leave_rooms(&session, rooms);
            }
        }
    }
}
