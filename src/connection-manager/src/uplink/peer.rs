//! Maintains the link to one router: dials, sends the hello, serves the link until it is lost, and redials.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument, Span, info_span};
use vesta_wire::ShardId;
use vesta_wire::attach::{OLDEST_VERSION, RouterInfo, ToManager, ToRouter, VERSION};
use vesta_wire::link::{LinkError, ManagerLink};

use super::Uplink;
use super::backoff::Backoff;
use super::link::RouterLink;

/// The first pause before dialling again.
pub(super) const REDIAL_FIRST: Duration = Duration::from_millis(100);
/// The longest pause before dialling again.
pub(super) const REDIAL_MAX: Duration = Duration::from_secs(3);
/// Timeout for a router's welcome.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval of the link's periodic checks.
const TICK: Duration = Duration::from_secs(1);
/// A link counts as lost after the router has been silent this long.
const SILENCE_MAX: Duration = Duration::from_secs(6);
/// Maximum frames received from the link in one batch.
const FRAMES_AT_ONCE: usize = 128;

impl Uplink {
    /// Spawns the task that maintains the link to a router, unless one exists.
    pub(super) fn add_peer(self: &Arc<Self>, info: RouterInfo) {
        if !self.stop.is_cancelled() && self.addresses.lock().insert(info.address.clone()) {
            let uplink = self.clone();
            self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(uplink.keep_linked(info)));
        }
    }

    async fn keep_linked(self: Arc<Self>, info: RouterInfo) {
        let mut backoff = Backoff::new(REDIAL_FIRST, REDIAL_MAX);
        while let Some(info) = self.wanted_at(&info.address).await {
            match self.link_once(&info).await {
                Ok(()) => {
                    backoff.reset();
                    tracing::warn!(router = %info.address, "lost the link to a router; reconnecting");
                }
                Err(error) => tracing::warn!(router = %info.address, %error, "cannot connect to a router; retrying"),
            }
            tokio::time::sleep(backoff.next()).await;
        }
        tracing::info!(router = %info.address, "no router has this address any more; no longer connecting to it");
        self.addresses.lock().remove(&info.address);
    }

    /// Dials a router and serves the link until it is lost.
    pub(super) async fn link_once(self: &Arc<Self>, info: &RouterInfo) -> Result<(), LinkError> {
        let span = info_span!("link to a router", server.address = %info.address, xmpp.sessions = Empty);
        let (up, mut ends) = self.link_up(info).instrument(span).await?;
        self.serve(&up.link, &mut ends).await;
        Ok(())
    }

    /// Establishes a link, and announces the sessions of the shards that the router leads.
    async fn link_up(self: &Arc<Self>, info: &RouterInfo) -> Result<(Up, ManagerLink), LinkError> {
        let refused =
            |reason: &str| LinkError::Refused { address: info.address.to_string(), reason: reason.to_owned() };
        let mut ends = self.dialer.attach(info).await?;
        let hello = ToRouter::Hello { manager: self.manager.clone(), version: VERSION };
        ends.sender.send(hello).await.map_err(|_| refused("closed the link at once"))?;
        let welcome = tokio::time::timeout(WELCOME_TIMEOUT, ends.receiver.recv()).await;
        let Ok(Some(ToManager::Welcome { version, node, shards, routers, leaders })) = welcome else {
            return Err(refused("said no welcome"));
        };
        if version < OLDEST_VERSION {
            return Err(refused("is too old for this connection manager: upgrade it"));
        }
        let link = RouterLink::new(node, version, ends.sender.clone());
        {
            let mut routes = self.routes.write();
            if !routes.set_shards(shards) {
                return Err(refused("belongs to a cluster with another number of shards"));
            }
            if !routes.link_up(&link) {
                return Err(refused("is linked by another address already"));
            }
        }
        let up = Up { uplink: self.clone(), link };
        tracing::info!(router = %info.address, %node, "linked to a router");
        self.metrics.links.inc();
        self.set_routers(routers);
        self.observe(leaders);
        // Covers the shards whose leader was known before the link came up.
        Span::current().record("xmpp.sessions", up.attach_led());
        self.changes.send_modify(|count| *count += 1);
        Ok((up, ends))
    }

    /// Handles frames until the link is lost.
    async fn serve(self: &Arc<Self>, link: &Arc<RouterLink>, ends: &mut ManagerLink) {
        let mut ticks = tokio::time::interval(TICK);
        let mut heard = Instant::now();
        let mut frames = Vec::with_capacity(FRAMES_AT_ONCE);
        loop {
            tokio::select! {
                count = ends.receiver.recv_many(&mut frames, FRAMES_AT_ONCE) => {
                    if count == 0 {
                        return;
                    }
                    heard = Instant::now();
                    for frame in frames.drain(..) {
                        self.receive(link, frame);
                    }
                    link.give_receipt();
                }
                () = link.resume_stalled() => return,
                now = ticks.tick() => {
                    if now.duration_since(heard) > SILENCE_MAX {
                        return;
                    }
                    if let Ok(permit) = link.try_reserve() {
                        permit.send(ToRouter::Ping);
                    }
                    link.give_receipt();
                    self.settle_all();
                }
            }
        }
    }

    fn settle_all(&self) {
        let unsettled: Vec<_> = self.unsettled.lock().iter().copied().collect();
        unsettled.into_iter().for_each(|shard| self.settle(shard));
    }

    /// Announces a shard's sessions again, if its presumed leader had denied being the leader.
    pub(super) fn settle(&self, shard: ShardId) {
        if self.unsettled.lock().remove(&shard) {
            self.attach_shard(shard, false);
        }
    }
}

/// A guard for a link's entry in the routes. Dropping it removes the entry, however the task ends.
struct Up {
    uplink: Arc<Uplink>,
    link: Arc<RouterLink>,
}

impl Up {
    /// Announces the sessions of the shards that the router leads. Returns their number.
    fn attach_led(&self) -> usize {
        let led = self.uplink.routes.read().led_by(self.link.node);
        led.into_iter().map(|shard| self.uplink.attach_shard(shard, false)).sum()
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        self.uplink.routes.write().link_down(&self.link);
        self.uplink.metrics.links.dec();
        self.link.lost();
        self.uplink.changes.send_modify(|count| *count += 1);
        self.uplink.for_each_session(|session| self.uplink.attach(session, false));
    }
}
