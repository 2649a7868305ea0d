//! Asks the members of an account's shared roster groups for the last items of their PEP nodes. They are asked in
//! batches, because the answers of a large group would overflow the session's outbox.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use vesta_engine::Session;
use vesta_engine::hooks::{Activity, Context, Flow, Hook, Timer};
use vesta_xmpp::Jid;

use super::{INTEREST_SIGNAL, interests};
use crate::xep0115_caps::interests_by_session;

const BATCH_SIZE: usize = 200;
const BATCH_INTERVAL: Duration = Duration::from_millis(250);
/// Replaces `BATCH_INTERVAL` while the session has lost its connection and waits to be resumed.
const DETACHED_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Requests the last items of members whom the account has begun to see, for all its sessions.
pub(crate) fn request_last_items(context: &mut Context<'_>, members: Arc<[Jid]>) {
    for (session, nodes) in interests_by_session(context) {
        if !nodes.is_empty() {
            request_for_session(context, &session, interests::encode(nodes.iter()), members.clone());
        }
    }
}

pub(super) fn request_for_session(context: &mut Context<'_>, session: &Session, nodes: Bytes, members: Arc<[Jid]>) {
    if !members.is_empty() {
        Progress { session_number: session.key.number, nodes, members, asked_count: 0 }.ask_next_batch(context);
    }
}

/// One session's progress through the members. It schedules itself until all of them have been asked.
#[derive(Clone)]
struct Progress {
    session_number: u64,
    /// The names of the wanted nodes, encoded as the body of an `interest` signal.
    nodes: Bytes,
    members: Arc<[Jid]>,
    asked_count: usize,
}

impl Progress {
    /// Asks the next members, unless the session's outbox is full, and schedules the rest. Stops if the session has
    /// ended.
    fn ask_next_batch(mut self, context: &mut Context<'_>) {
        let Some(session) = context.sessions().into_iter().find(|it| it.key.number == self.session_number) else {
            return;
        };
        let is_first_batch = self.asked_count == 0;
        if is_first_batch || context.has_capacity(session.key) {
            let end = self.members.len().min(self.asked_count + BATCH_SIZE);
            context.fan_out_signal(
                INTEREST_SIGNAL,
                session.jid.resource(),
                self.nodes.clone(),
                &self.members[self.asked_count..end],
            );
            self.asked_count = end;
        }
        let delay =
            if context.activity(&session) == Activity::Detached { DETACHED_POLL_INTERVAL } else { BATCH_INTERVAL };
        if self.asked_count >= self.members.len() {
            return;
        }
        if let Err(error) = context.call_after(delay, Arc::new(self)) {
            tracing::warn!(session = %session.jid, %error, "cannot ask all group members for their last items; the next login does");
        }
    }
}

#[async_trait]
impl Hook<Timer> for Progress {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        self.clone().ask_next_batch(context);
        Flow::Continue
    }
}
