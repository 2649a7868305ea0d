//! Serves the links of routers that forward stanzas to this one.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use vesta_wire::attach::{Leader, OLDEST};
use vesta_wire::forward::{FromOwner, ToOwner};
use vesta_wire::ids::shard_of;
use vesta_wire::link::OwnerLink;
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::hash::HashSet;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, StanzaError, StanzaType};

use super::forward::PENDING_MAX;
use crate::router::Router;
use crate::shard::delivery::{AckGuard, Arrived, Broadcast};
use crate::shard::leader::{Refused, Work, overloaded};

const BATCH: usize = 256;
/// How many unanswered stanzas of one router are a crowd: a 64th of [`PENDING_MAX`].
const CROWD: usize = PENDING_MAX / 64;

/// The answers queued for one link, bounded by the other router's lanes.
pub struct Answers {
    router: Arc<Router>,
    state: Mutex<State>,
    wake: Notify,
}

#[derive(Default)]
struct State {
    queue: Vec<FromOwner>,
    /// Shards with a refused frame. Their later frames are refused too, until the lane restarts.
    refusing: HashSet<ShardId>,
}

impl State {
    fn add(&mut self, answer: FromOwner) {
        match (self.queue.last_mut(), &answer) {
            (Some(FromOwner::Done { numbers }), FromOwner::Done { numbers: next })
                if numbers.end().checked_add(1) == Some(*next.start()) =>
            {
                *numbers = *numbers.start()..=*next.end();
            }
            _ => self.queue.push(answer),
        }
    }
}

impl Answers {
    fn new(router: Arc<Router>) -> Arc<Self> {
        Arc::new(Self { router, state: Mutex::default(), wake: Notify::new() })
    }

    /// Each unanswered frame's guard holds a reference.
    pub fn is_crowded(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > CROWD
    }

    pub fn done(&self, number: u64) {
        self.send(FromOwner::Done { numbers: number..=number });
    }

    /// Refuses a frame, and its shard's later ones.
    pub fn refuse(&self, number: u64, shard: ShardId) {
        let leader = self.router.leader(shard);
        self.state.lock().refusing.insert(shard);
        self.send(FromOwner::NotLeader { number, leader });
    }

    fn send(&self, answer: FromOwner) {
        self.state.lock().add(answer);
        self.wake.notify_one();
    }

    fn takes(&self, shard: ShardId, restarts: bool) -> bool {
        let mut state = self.state.lock();
        if restarts {
            state.refusing.remove(&shard);
        }
        !state.refusing.contains(&shard)
    }

    async fn next(&self) -> Vec<FromOwner> {
        self.wake.notified().await;
        std::mem::take(&mut self.state.lock().queue)
    }
}

impl std::fmt::Debug for Answers {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Answers").field("waiting", &self.state.lock().queue.len()).finish_non_exhaustive()
    }
}

pub async fn serve(router: Arc<Router>, mut link: OwnerLink, peer: Option<String>) {
    let Some(ToOwner::Hello { node, version }) = link.receiver.recv().await else {
        tracing::warn!(?peer, "closing a router's link that did not begin with a hello frame");
        return;
    };
    if version < OLDEST {
        tracing::error!(%node, ?peer, version, "refused a router whose version is too old; upgrade it");
        return;
    }
    tracing::info!(%node, ?peer, version, "router linked");
    let answers = Answers::new(router.clone());
    let writer = async {
        loop {
            for answer in answers.next().await {
                if link.sender.send(answer).await.is_err() {
                    return;
                }
            }
        }
    };
    let receiver = &mut link.receiver;
    let reader = async {
        let mut frames = Vec::with_capacity(BATCH);
        while receiver.recv_many(&mut frames, BATCH).await > 0 {
            frames.drain(..).for_each(|frame| take(&router, &answers, node, frame));
        }
    };
    tokio::select! {
        () = writer => {}
        () = reader => {}
    }
    tracing::info!(%node, "router unlinked");
}

/// Dropping the guard refuses the frame.
fn take(router: &Arc<Router>, answers: &Arc<Answers>, node: NodeId, frame: ToOwner) {
    let ToOwner::Stanza { number, shard, ingress, restarts, stanza, recipients, term, trace } = frame else { return };
    let failed = |error: StanzaError| answers.send(FromOwner::Failed { number, error });
    let to = router.engine().recipient(&stanza);
    if to.is_none() && recipients.is_empty() {
        return failed(Condition::BadRequest.into());
    }
    let guard = AckGuard::of_router(answers, number, shard, trace);
    if !answers.takes(shard, restarts) {
        return;
    }
    let Some(leading) = router.leading(shard) else { return };
    let Some(to) = to else {
        learn_leader(router, node, &stanza, term);
        let broadcast = Broadcast { stanza, recipients: recipients.into(), guard, term };
        if leading.broadcast(&broadcast).is_ok() {
            broadcast.guard.done();
        }
        return;
    };
    match leading.submit(&to, Work::Inbound(Arrived { stanza, ingress, guard })) {
        Ok(()) | Err(Refused::Over(_)) => {}
        // The sending router bounces it, tied to the client's frame.
        Err(Refused::Full(work)) => {
            router.metrics.refused("stanza");
            failed(overloaded());
            if let Work::Inbound(arrived) = *work {
                arrived.guard.fail(Condition::ResourceConstraint);
                arrived.guard.done();
            }
        }
    }
}

/// A router that broadcasts an entity's presence leads that entity's shard. Broadcasts of earlier leaders are late from
/// now on.
fn learn_leader(router: &Router, node: NodeId, stanza: &Envelope, term: Term) {
    let StanzaType::Presence(_) = stanza.kind else { return };
    let Some(sender) = &stanza.from else { return };
    let shard = shard_of(sender.bare_str(), router.shards());
    if term > router.leader(shard).term {
        router.learn_leader(Leader { shard, term, node: Some(node) });
    }
}
