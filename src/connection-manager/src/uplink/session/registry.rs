//! The table of all sessions of this connection manager, by session id.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use vesta_wire::attach::EndReason;
use vesta_wire::{SessionId, ShardId};
use vesta_xmpp::hash::HashMap;

use super::Session;

/// The number of lock stripes. It equals the default number of shards, so that links of different shards do not contend
/// for a lock.
const STRIPE_COUNT: usize = 64;

/// Sessions by shard, so that a leader change reads only those of its shard.
type Stripe = Mutex<HashMap<ShardId, HashMap<SessionId, Arc<Session>>>>;

/// The session table. Its size is bounded by the admitted connections, plus ended sessions whose end no router has
/// accepted yet.
#[derive(Debug)]
pub(crate) struct Registry {
    stripes: Box<[Stripe]>,
    /// Counts the [`BoundSessionHandle`]s.
    live_sessions: Gauge,
}

impl Registry {
    pub(crate) fn new(live_sessions: Gauge) -> Self {
        Self { stripes: (0..STRIPE_COUNT).map(|_| Stripe::default()).collect(), live_sessions }
    }

    fn stripe(&self, shard: ShardId) -> &Stripe {
        &self.stripes[shard.0 as usize % STRIPE_COUNT]
    }

    /// Inserts a session. Returns the entry that it replaces, which is the same session on an earlier stream.
    pub(crate) fn insert(&self, session: &Arc<Session>) -> Option<Arc<Session>> {
        self.stripe(session.id.shard).lock().entry(session.id.shard).or_default().insert(session.id, session.clone())
    }

    /// Removes a session, unless another has replaced it.
    pub(crate) fn remove(&self, session: &Arc<Session>) {
        let mut stripe = self.stripe(session.id.shard).lock();
        if let Some(sessions) = stripe.get_mut(&session.id.shard)
            && sessions.get(&session.id).is_some_and(|stored| Arc::ptr_eq(stored, session))
        {
            sessions.remove(&session.id);
        }
    }

    /// Looks up a session by id.
    pub(crate) fn find(&self, id: SessionId) -> Option<Arc<Session>> {
        self.stripe(id.shard).lock().get(&id.shard)?.get(&id).cloned()
    }

    /// The sessions of a shard.
    pub(crate) fn sessions_of_shard(&self, shard: ShardId) -> Vec<Arc<Session>> {
        let stripe = self.stripe(shard).lock();
        let Some(sessions) = stripe.get(&shard) else { return Vec::new() };
        sessions.values().cloned().collect()
    }

    /// Visits all sessions, one stripe at a time. No stripe is locked while `visit` runs.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Arc<Session>)) {
        for stripe in &self.stripes {
            let sessions: Vec<_> = stripe.lock().values().flat_map(HashMap::values).cloned().collect();
            sessions.iter().for_each(&mut visit);
        }
    }
}

/// A live session, held by its connection. Dropping it ends the session, or detaches one that can be resumed.
pub(crate) struct BoundSessionHandle {
    session: Arc<Session>,
    registry: Arc<Registry>,
}

impl BoundSessionHandle {
    pub(crate) fn new(session: Arc<Session>, registry: Arc<Registry>) -> Self {
        registry.live_sessions.inc();
        Self { session, registry }
    }

    /// The session that this handle keeps alive.
    pub(crate) fn session(&self) -> &Arc<Session> {
        &self.session
    }

    /// Tells the router why the session ends. Later calls have no effect.
    pub(crate) fn end(&self, reason: EndReason) {
        let is_over = self.session.end(reason);
        if is_over {
            self.registry.remove(&self.session);
        }
    }
}

impl Drop for BoundSessionHandle {
    fn drop(&mut self) {
        self.end(EndReason::Lost);
        self.registry.live_sessions.dec();
    }
}

impl fmt::Debug for BoundSessionHandle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("BoundHandle").field(&self.session.id).finish()
    }
}
