//! Maintains the pool of links to one router: dials, sends the hello, serves the links until one is lost, and redials
//! them all. Each shard uses one link of the pool. When a pool comes up or ends, its sessions are announced to their
//! shard leaders again.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument, Span, info_span};
use vesta_common::backoff::Backoff;
use vesta_wire::attach::{Leader, OLDEST_SUPPORTED_VERSION, PROTOCOL_VERSION, RouterInfo, ToManager, ToRouter};
use vesta_wire::link::{LinkError, ManagerLink};
use vesta_wire::pool::{POOL_SIZE_MAX, PoolSlot, pool_size};
use vesta_wire::{NodeId, ShardId};

use super::Uplink;
use super::session::link::RouterLink;
use crate::random::jitter;

/// The first pause before dialling again.
pub(super) const REDIAL_DELAY_MIN: Duration = Duration::from_millis(100);
/// The longest pause before dialling again.
pub(super) const REDIAL_DELAY_MAX: Duration = Duration::from_secs(3);
/// Timeout for the `Welcome` frame with which a router answers a new link.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval of the link's periodic checks.
const LINK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A link counts as lost after the router has been silent this long.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(6);
/// Maximum frames received from the link in one batch.
const FRAME_BATCH_MAX: usize = 128;

impl Uplink {
    /// Spawns the task that maintains the link to a router, unless one exists.
    pub(super) fn ensure_link_task(self: &Arc<Self>, info: RouterInfo) {
        if self.stop.is_cancelled() {
            return;
        }
        let is_new_address = self.dialed_addresses.lock().insert(info.address.clone());
        if is_new_address {
            let uplink = self.clone();
            self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(uplink.maintain_link(info)));
        }
    }

    /// Dials the address again after each loss of the link, until no router has that address any more.
    async fn maintain_link(self: Arc<Self>, info: RouterInfo) {
        let mut backoff = Backoff::new(REDIAL_DELAY_MIN, REDIAL_DELAY_MAX);
        while let Some(info) = self.next_router_to_dial(&info.address).await {
            match self.connect_and_serve(&info).await {
                Ok(()) => {
                    backoff.reset();
                    tracing::warn!(router = %info.address, "lost the link to a router; reconnecting");
                }
                Err(error) => tracing::warn!(router = %info.address, %error, "cannot connect to a router; retrying"),
            }
            tokio::time::sleep(jitter(backoff.next_delay())).await;
        }
        tracing::info!(router = %info.address, "no router has this address any more; no longer connecting to it");
        self.dialed_addresses.lock().remove(&info.address);
    }

    /// Dials a router and serves the link until it is lost. `Ok` means that the link was established before it was
    /// lost.
    pub(super) async fn connect_and_serve(self: &Arc<Self>, info: &RouterInfo) -> Result<(), LinkError> {
        let span = info_span!("link to a router", server.address = %info.address, xmpp.sessions = Empty);
        let (guard, channels) = self.establish_pool(info).instrument(span).await?;
        let mut tasks = JoinSet::new();
        for (link, mut channel) in guard.links.iter().cloned().zip(channels) {
            let uplink = self.clone();
            tasks.spawn(async move { uplink.serve(&link, &mut channel).await });
        }
        // The loss of one link ends the whole pool.
        if let Some(Err(error)) = tasks.join_next().await {
            tracing::error!(%error, "the task of a router's link has failed; report this bug");
        }
        tasks.shutdown().await;
        Ok(())
    }

    /// Opens one link, and returns it with the router's first frame. The frame is `None` if the router has closed the
    /// link, or has sent nothing within `WELCOME_TIMEOUT`.
    async fn dial(&self, info: &RouterInfo, slot: PoolSlot) -> Result<(ManagerLink, Option<ToManager>), LinkError> {
        let mut channel = self.dialer.attach(info).await?;
        let hello = ToRouter::Hello { manager: self.manager_name.clone(), version: PROTOCOL_VERSION, slot };
        channel.sender.send(hello).await.map_err(|_| refusal(info, "it closed the link immediately"))?;
        let welcome = tokio::time::timeout(WELCOME_TIMEOUT, channel.receiver.recv()).await;
        Ok((channel, welcome.ok().flatten()))
    }

    /// Establishes the links, and announces the sessions of the shards that the router leads.
    async fn establish_pool(self: &Arc<Self>, info: &RouterInfo) -> Result<(LinkGuard, Vec<ManagerLink>), LinkError> {
        let refused = |reason| refusal(info, reason);
        let (first, welcome) = self.dial(info, PoolSlot { index: 0, size: pool_size() }).await?;
        let Some(ToManager::Welcome { version, node, shard_count, generation, routers, mut leaders, pool_size }) =
            welcome
        else {
            return Err(refused("it sent no welcome frame"));
        };
        if version < OLDEST_SUPPORTED_VERSION {
            return Err(refused("it is too old for this connection manager: upgrade it"));
        }
        // A seed is a configured address, for which `info` has no router name. It may resolve to another router each
        // time. So the further links go to the own address of the router that has answered.
        let is_seed = info.name.is_empty();
        let router = if is_seed { routers.iter().find(|router| router.node == node).unwrap_or(info) } else { info };
        let further_slots = (1..pool_size.min(POOL_SIZE_MAX)).map(|index| PoolSlot { index, size: pool_size });
        let further_links = try_join_all(further_slots.map(|slot| self.dial(router, slot))).await?;
        let mut channels = vec![first];
        for (channel, welcome) in further_links {
            let Some(newer_leaders) = leaders_in_welcome(welcome, node) else {
                return Err(refused("a further link to it has failed"));
            };
            leaders.extend(newer_leaders);
            channels.push(channel);
        }

        let links = Vec::from_iter(channels.iter().map(|it| RouterLink::new(node, version, it.sender.clone())));
        let guard = self.register_pool(node, links, shard_count, generation).map_err(refused)?;
        // The router of a single process has no address.
        if !info.address.is_empty() {
            tracing::info!(router = %info.address, %node, "linked to a router");
        }
        self.metrics.router_links.inc();
        self.set_routers(routers);
        self.update_leaders(leaders);
        // Also announce the sessions of shards whose leader was already known before the link came up.
        let session_count = guard.attach_sessions_of_led_shards();
        Span::current().record("xmpp.sessions", session_count);
        self.notify_route_change();
        Ok((guard, channels))
    }

    /// Enters a router's number of shards and its links into the routes. The error is the reason to refuse the router.
    fn register_pool(
        self: &Arc<Self>,
        node: NodeId,
        links: Vec<Arc<RouterLink>>,
        shard_count: u32,
        generation: u64,
    ) -> Result<LinkGuard, &'static str> {
        let is_shard_count_current = self.update_shard_count(shard_count, generation);
        if !is_shard_count_current {
            return Err("it has a different number of shards: it is catching up, or belongs to another cluster");
        }
        let is_added = self.routes.write().add_pool(node, &links);
        if !is_added {
            return Err("it is already connected at another address");
        }
        Ok(LinkGuard { uplink: self.clone(), node, links })
    }

    /// Handles frames until the link is lost.
    async fn serve(self: &Arc<Self>, link: &Arc<RouterLink>, channel: &mut ManagerLink) {
        let mut ticks = tokio::time::interval(LINK_CHECK_INTERVAL);
        let mut last_contact = Instant::now();
        let mut frames = Vec::with_capacity(FRAME_BATCH_MAX);
        loop {
            tokio::select! {
                count = channel.receiver.recv_many(&mut frames, FRAME_BATCH_MAX) => {
                    let is_link_closed = count == 0;
                    if is_link_closed {
                        return;
                    }
                    last_contact = Instant::now();
                    for frame in frames.drain(..) {
                        self.receive(link, frame);
                    }
                    link.send_receipt();
                }
                // This future completes only when the link is lost.
                () = link.resume_stalled_sessions() => return,
                now = ticks.tick() => {
                    if now.duration_since(last_contact) > SILENCE_TIMEOUT {
                        return;
                    }
                    if let Ok(permit) = link.try_reserve() {
                        permit.send(ToRouter::Ping);
                    }
                    link.send_receipt();
                    self.reannounce_all();
                }
            }
        }
    }

    /// Calls `reannounce_shard` for each shard that waits for it.
    fn reannounce_all(&self) {
        let shards: Vec<_> = self.shards_to_reannounce.lock().iter().copied().collect();
        for shard in shards {
            self.reannounce_shard(shard);
        }
    }

    /// Announces a shard's sessions again, if its presumed leader had denied being the leader.
    pub(super) fn reannounce_shard(&self, shard: ShardId) {
        let was_waiting = self.shards_to_reannounce.lock().remove(&shard);
        if was_waiting {
            let force = false;
            self.attach_shard(shard, force);
        }
    }
}

/// The leaders that a link's first frame reports. `None` unless that frame is a `Welcome` from `expected_node`.
fn leaders_in_welcome(first_frame: Option<ToManager>, expected_node: NodeId) -> Option<Vec<Leader>> {
    match first_frame {
        Some(ToManager::Welcome { node, leaders, .. }) if node == expected_node => Some(leaders),
        _ => None,
    }
}

fn refusal(info: &RouterInfo, reason: &str) -> LinkError {
    LinkError::Refused { address: info.address.to_string(), reason: reason.to_owned() }
}

/// A guard for a pool's entry in the routes. Dropping it removes the entry, however the task ends.
struct LinkGuard {
    uplink: Arc<Uplink>,
    node: NodeId,
    links: Vec<Arc<RouterLink>>,
}

impl LinkGuard {
    /// Announces to the router the sessions of the shards that it leads. Returns the number of sessions.
    fn attach_sessions_of_led_shards(&self) -> usize {
        let led = self.uplink.routes.read().shards_led_by(self.node);
        let force = false;
        let mut session_count = 0;
        for shard in led {
            session_count += self.uplink.attach_shard(shard, force);
        }
        session_count
    }
}

impl Drop for LinkGuard {
    fn drop(&mut self) {
        self.uplink.routes.write().remove_pool(self.node);
        self.uplink.metrics.router_links.dec();
        for link in &self.links {
            link.handle_disconnect();
        }
        self.uplink.notify_route_change();
        // The sessions that used these links must let go of them. Sessions on other links are left alone.
        let force = false;
        self.uplink.for_each_session(|session| self.uplink.attach(session, force));
    }
}
