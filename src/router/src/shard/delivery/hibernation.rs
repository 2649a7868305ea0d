//! The mailbox of a *hibernating* session: a detached session that stays resumable for days, and that no connection
//! manager holds. The mailbox has no link, ignores the old stream's frames, and is always [behind](super::deferral).
//!
//! When hibernation begins, room traffic moves from the outbox into the backlogs, where a stored message takes only its
//! id. The remaining unacked stanzas go into the session's *checkpoint*, the replicated copy of its stream management
//! state, from which a later leader can resume it.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_engine::message_store::StoredId;
use vesta_engine::replay::IdRange;
use vesta_wire::Epoch;
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::{Envelope, Flags};

use super::backlogs::SessionBacklogs;
use super::mailbox::{CheckpointState, Mailbox};
use super::outbox::ReleasedGuards;
use super::{SessionProgress, ShardDelivery, complete_guards};
use crate::routing::backlog::{Backlog, is_removal_from_room, is_room_traffic, is_state, is_stored_room_message};

/// The size limit for the stanzas in a checkpoint. A session whose unacked messages to its account exceed it does not
/// hibernate.
const CHECKPOINT_BYTES_MAX: usize = 256 * 1024;
/// The most bytes of sent room traffic that stay in the outbox when the hibernation begins.
const SENT_ROOM_BYTES_MAX: usize = 32 * 1024;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Hibernation {
    /// Whether the hibernation began under an earlier leader, whose queue may be lost.
    pub(super) is_inherited: bool,
}

impl ShardDelivery {
    /// Starts hibernation by unlinking a session from its manager. Returns `false` if the session already hibernates,
    /// its XEP-0198 stanza counts are unknown, or it has too many unacked stanzas that cannot be dropped.
    pub fn hibernate(&self, key: SessionKey) -> bool {
        let released = self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| {
            let is_complete = mailbox.inbox.is_some() && !mailbox.outbox.is_incomplete();
            if mailbox.hibernation.is_some() || !is_complete {
                return None;
            }
            if mailbox.outbox.essential_sent_stanzas(CHECKPOINT_BYTES_MAX).is_none() {
                tracing::info!(
                    session = key.number,
                    "session cannot hibernate: more than 256 KiB of its messages are unacknowledged"
                );
                return None;
            }
            Some(self.begin_hibernation(key, mailbox))
        });
        let Some(released) = released.flatten() else { return false };
        complete_guards(released);
        true
    }

    /// Unlinks and detaches the session, and moves the stanzas that can wait into its backlogs. Returns the guards of
    /// the senders that need not wait any longer.
    fn begin_hibernation(&self, key: SessionKey, mailbox: &mut Mailbox) -> ReleasedGuards {
        mailbox.unlink_manager(self.id(key.number));
        mailbox.hibernation = Some(Hibernation::default());
        // A session whose outbox has overflowed hibernates instead of ending, so it no longer counts as a slow reader.
        mailbox.is_overflowing = false;
        mailbox.slow_reader_marker = None;
        let mut released = mailbox.detach();
        let buffered = mailbox.csi_buffer.as_mut().map(|buffer| buffer.take()).unwrap_or_default();
        mailbox.enqueue_all(&buffered);
        released.extend(self.empty_outbox_into_backlogs(key, mailbox));
        released
    }

    /// Moves a hibernating session's room traffic and unsent state from its outbox to the front of its backlogs.
    pub(super) fn empty_outbox_into_backlogs(&self, key: SessionKey, mailbox: &mut Mailbox) -> ReleasedGuards {
        // The existing backlogs are newer than the outbox's stanzas. They are set aside here, and appended at the end.
        let newer = mailbox.backlogs_mut().take_all();
        let released = self.omit_sent_room_traffic(mailbox);
        let is_deferrable = |it: &Envelope| (is_room_traffic(it) || is_state(it)) && !it.flags.has(Flags::FEED);
        let unsent = mailbox.outbox.take_unsent(is_deferrable);
        if let Some(marks) = &mut mailbox.high_water_marks {
            let stored = unsent.iter().filter(|stanza| is_stored_room_message(stanza));
            // These messages leave the outbox unsent, so the high-water marks must no longer cover them.
            for entry in stored.filter_map(|stanza| BroadcastEntry::from_envelope(stanza)) {
                marks.rewind_before(entry);
            }
        }
        for stanza in unsent {
            let entry = BroadcastEntry::from_envelope(&stanza);
            let is_deferred = mailbox.try_defer(&stanza, entry, self.window, &*self.sources);
            if !is_deferred {
                mailbox.enqueue_all([&stanza]);
            }
        }
        let backlogs = mailbox.backlogs_mut();
        for (source, backlog) in newer {
            backlogs.update(&source, |older| older.append(backlog));
        }
        backlogs.limit_room_traffic();
        self.watched_sessions.insert(key.number);
        released
    }

    /// Replaces the sent room traffic with placeholders: the stored messages always, and the rest if it is too large.
    fn omit_sent_room_traffic(&self, mailbox: &mut Mailbox) -> ReleasedGuards {
        let can_be_read = |stanza: &Envelope| {
            let is_replayed = stanza.from.as_ref().is_some_and(|from| self.sources.replays_messages(from.domain()));
            is_stored_room_message(stanza) && is_replayed && self.sources.all_routers_catch_up()
        };
        let is_omittable =
            |it: &Envelope| is_room_traffic(it) && !it.flags.has(Flags::FEED) && !is_removal_from_room(it);
        let sent: Vec<_> = mailbox.outbox.sent_stanzas().filter(|it| is_omittable(it)).cloned().collect();
        let unstored_bytes: usize = sent.iter().filter(|it| !can_be_read(it)).map(|it| it.estimated_size()).sum();
        let keeps_unstored = unstored_bytes <= SENT_ROOM_BYTES_MAX;
        let backlogs = mailbox.backlogs_mut();
        for stanza in &sent {
            let Some(room) = stanza.sender_bare_jid() else { continue };
            if can_be_read(stanza) {
                // The range's start is provisional. A resumption moves it to the last message that the client has.
                let id = StoredId(stanza.stored_id());
                let after = backlogs.get(room.as_str()).and_then(Backlog::newest_id).unwrap_or(id);
                let range = IdRange { after, up_to: id };
                backlogs.update(&room, |backlog| backlog.push_range(range));
            } else if !keeps_unstored {
                backlogs.drop_room(&room);
            } else if !is_state(stanza) && !stanza.flags.has(Flags::JOIN_RESPONSE) {
                // The message stays in the outbox, but the checkpoint leaves it out, so only this leader has it.
                backlogs.mark_at_risk(&room);
            }
        }
        let is_kept = |it: &Envelope| !is_omittable(it) || (keeps_unstored && !can_be_read(it));
        mailbox.outbox.omit_sent(is_kept)
    }

    /// Registers a session that began to hibernate under an earlier leader, so that no sender waits for its manager.
    pub fn inherit_hibernating_session(&self, key: SessionKey) {
        if let Some(sessions) = self.mailboxes.lock().as_mut() {
            let hibernation = Some(Hibernation { is_inherited: true });
            let checkpoint = CheckpointState::Saved;
            sessions.insert(
                key.number,
                Mailbox {
                    hibernation,
                    checkpoint,
                    is_detached: true,
                    backlogs: Some(Box::new(SessionBacklogs::inherited(&[]))),
                    ..Mailbox::for_inherited_session(key)
                },
            );
        }
    }

    pub fn is_hibernating(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.hibernation.is_some())
    }

    /// The number of hibernating sessions.
    pub fn hibernating_count(&self) -> usize {
        self.mailboxes.lock().iter().flat_map(|all| all.values()).filter(|it| it.hibernation.is_some()).count()
    }

    /// Whether this leader has a hibernating session's latest state, so that the manager must drop its copy. That is
    /// not so if the state comes from an earlier leader's checkpoint, because the manager's may be newer.
    pub fn supersedes_manager_state(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| {
            let began_under_this_leader = mailbox.hibernation.is_some_and(|it| !it.is_inherited);
            began_under_this_leader && mailbox.checkpoint != CheckpointState::Restored
        })
    }

    pub fn has_checkpoint(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.checkpoint != CheckpointState::None)
    }

    /// The sequence numbers and unacked stanzas for a hibernating session's checkpoint. `None` while inbound frames are
    /// still being processed.
    pub fn hibernation_checkpoint(&self, key: SessionKey) -> Option<(SessionProgress, Vec<Arc<Envelope>>)> {
        self.read_mailbox(key, |mailbox| {
            let inbox = mailbox.inbox.as_ref().filter(|inbox| inbox.are_all_frames_finished())?;
            let (sent, confirmed) = mailbox.outbox.last_sent_and_confirmed()?;
            let mut progress = mailbox.progress(inbox, sent, confirmed);
            let stanzas = mailbox.outbox.essential_sent_stanzas(CHECKPOINT_BYTES_MAX)?;
            // Feed messages that do not fit must show as a gap, so that the next leader reads them from the store.
            let is_feed = |stanza: &Arc<Envelope>| stanza.flags.has(Flags::FEED);
            if mailbox.outbox.sent_stanzas().any(is_feed) && !stanzas.iter().any(is_feed) {
                progress.high_water_marks = mailbox.high_water_marks_up_to(confirmed);
            }
            Some((progress, stanzas))
        })
    }

    /// The ids of the stored messages that have not been sent to any manager.
    pub fn unsent_stored_ids(&self, key: SessionKey) -> Vec<StoredId> {
        self.read_mailbox(key, |mailbox| {
            let Some((sent, _)) = mailbox.outbox.last_sent_and_confirmed() else { return Vec::new() };
            mailbox.outbox.undelivered_ids(sent).collect()
        })
    }

    /// Whether a sender still waits for the ack of a stanza in the session's outbox.
    pub fn has_waiting_sender(&self, key: SessionKey) -> bool {
        self.update_mailbox(key.number, |mailbox| mailbox.outbox.last_guard().is_some())
    }
}
