//! What a lost connection manager would say of its sessions.
//!
//! How much a client has sent and got is known to its manager and to the shard's leader: each tells the other after a loss. Where the manager
//! is gone, and its clients come back one after the other, the leader would be the only one for as long as they may take. So it has the shard
//! remember the frames in which the manager would announce them. The next leader hears those when a client wants to resume its session,
//! unless the manager is there again and speaks for itself.
//!
//! The same is remembered with each resumption, for a moment: should the leader die before its answer has come, the old manager has lost the
//! session and the new one has not got it.

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::SessionKey;
use vesta_wire::attach::ToRouter;
use vesta_wire::{Epoch, ManagerName, Sequence, SessionId, StreamId};

use super::delivery::Progress;
use super::leading::Leading;
use super::state::{Command, Record};
use super::work::Work;

/// How many sessions one proposal speaks of. All together they may weigh less than a message between nodes.
const AT_ONCE: usize = 64;
/// What a client has not acknowledged may weigh so much. Where it is more, the session ends with its leader.
const BYTES_MAX: usize = 64 * 1024;

/// What is remembered of one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Testimony {
    /// Which.
    pub key: SessionKey,
    /// An announcement, and what goes with it, as [`ToRouter::to_bytes`] writes them.
    pub frames: Vec<Bytes>,
}

/// Has the shard remember what managers that are not linked would say of these sessions. Those of which something is under way are left out.
pub async fn give(leading: &Arc<Leading>, sessions: &[SessionKey]) {
    let given: Vec<_> = sessions.iter().filter_map(|key| of(leading, *key)).collect();
    for given in given.chunks(AT_ONCE) {
        if leading.propose(Command::Testify { given: given.to_vec() }).await.is_err() {
            return;
        }
        for Testimony { key, .. } in given {
            // The manager may have come back meanwhile.
            if !leading.delivery.note_testimony(*key)
                && let Some(account) = leading.account_of(*key)
            {
                leading.submit_or_refuse(&account, Work::Attach { session: *key });
            }
        }
    }
}

/// The same for all sessions of managers that are not linked: another router is about to lead.
pub async fn give_all(leading: &Arc<Leading>) {
    let absent: Vec<_> = leading.group.read(|machine| {
        let managers = machine.0.managers().map(|(name, _)| name);
        let absent: Vec<_> = managers.filter(|name| leading.router.managers.link(name).is_none()).collect();
        match absent[..] {
            [] => Vec::new(),
            _ => machine.0.all().filter(|it| absent.contains(&&it.manager)).map(|it| it.session.key).collect(),
        }
    });
    // A session's own presence is under way until it has come back. The next leader has it asked for anew.
    absent.iter().for_each(|key| leading.delivery.release(*key, |stanza| stanza.is_fleeting()));
    give(leading, &absent).await;
}

fn of(leading: &Leading, key: SessionKey) -> Option<Testimony> {
    let is_open = |record: &&Record| record.resumption.as_deref().is_some_and(|it| it.testimony.is_empty());
    let record = leading.group.read(|machine| machine.0.record(key).filter(is_open).cloned())?;
    let (progress, unacknowledged) = leading.delivery.last_of(key)?;
    if unacknowledged.iter().map(|stanza| stanza.weight()).sum::<usize>() > BYTES_MAX {
        return None;
    }
    let (session, epoch) = (SessionId { shard: leading.shard, number: key.number }, Epoch(key.epoch));
    let last = progress.received;
    let mut frames = vec![announcement(leading, &record, progress)];
    if !unacknowledged.is_empty() {
        frames.push(ToRouter::Restore { session, epoch, last, stanzas: unacknowledged }.to_bytes());
    }
    Some(Testimony { key, frames })
}

fn announcement(leading: &Leading, record: &Record, progress: Progress) -> Bytes {
    let SessionKey { number, epoch } = record.session.key;
    let (session, epoch) = (SessionId { shard: leading.shard, number }, Epoch(epoch));
    let (term, jid, stream) = (leading.term(), record.session.jid.clone(), record.stream);
    let Progress { received, delivered, accepted, sent, entries, heard } = progress;
    ToRouter::Announce { term, session, epoch, jid, stream, received, delivered, accepted, sent, entries, heard }
        .to_bytes()
}

/// Where a session stands that is being resumed, to be remembered with that.
pub fn on_resumption(leading: &Leading, record: &Record, accepted: Sequence, delivered: Sequence) -> Bytes {
    let key = record.session.key;
    let (entries, heard) = (leading.delivery.got(key, delivered), leading.delivery.heard(key, delivered));
    announcement(leading, record, Progress { received: delivered, delivered, accepted, sent: accepted, entries, heard })
}

/// Hears that, where the stream asks again that it was resumed by: it has had no answer, so that nothing has happened since. `false`: it
/// is another one, or more is known here.
pub fn hear_of_resumption(leading: &Leading, key: SessionKey, manager: &ManagerName, stream: StreamId) -> bool {
    let from = leading.group.read(|machine| {
        let record = machine.0.record(key).filter(|it| it.manager == *manager && it.stream == stream)?;
        Some(record.resumption.as_ref()?.resumed_from.clone()).filter(|from| !from.is_empty())
    });
    hear_frames(leading, key, from)
}

/// Hears what is remembered of a session whose manager is not linked. `false`: nothing is, or it was heard.
pub fn hear(leading: &Leading, key: SessionKey) -> bool {
    let Some(Record { manager, resumption: Some(resumption), .. }) =
        leading.group.read(|machine| machine.0.record(key).cloned())
    else {
        return false;
    };
    leading.router.managers.link(&manager).is_none() && hear_frames(leading, key, resumption.testimony)
}

fn hear_frames(leading: &Leading, key: SessionKey, frames: impl IntoIterator<Item = Bytes>) -> bool {
    let mut is_news = false;
    for frame in frames {
        match ToRouter::from_bytes(frame) {
            Some(ToRouter::Announce { received, delivered, accepted, sent, entries, heard, .. }) => {
                let progress = Progress { received, delivered, accepted, sent, entries, heard };
                is_news = leading.delivery.hear_testimony(key, progress);
            }
            Some(ToRouter::Restore { epoch, last, stanzas, .. }) if is_news => {
                leading.delivery.restore(key.number, epoch, last, stanzas);
            }
            Some(_) => {}
            None => {
                tracing::error!(shard = %leading.shard, session = key.number, "cannot decode a stream management checkpoint, so the session cannot resume; report this bug")
            }
        }
    }
    is_news
}
