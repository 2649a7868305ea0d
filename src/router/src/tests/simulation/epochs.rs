//! A planted bug: routers that do not check epochs. Every session frame from a connection manager is rewritten to carry
//! the session's newest epoch.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::task::TaskTracker;
use vesta_wire::attach::{BoundSession, ToManager, ToRouter};
use vesta_wire::link::{self, RouterLink};
use vesta_wire::{Epoch, SessionId};

/// The newest epoch of each session.
#[derive(Default)]
pub(in crate::tests) struct EpochRewriter(Mutex<HashMap<SessionId, Epoch>>);

impl EpochRewriter {
    /// Wraps a link so that its frames always carry the newest epoch.
    pub(in crate::tests) fn wrap_link(self: &Arc<Self>, mut link: RouterLink, tasks: &TaskTracker) -> RouterLink {
        let (mut near, far) = link::pair();
        let epochs = self.clone();
        tasks.spawn(async move {
            loop {
                let is_up = tokio::select! {
                    frame = link.receiver.recv() => match frame {
                        Some(frame) => near.sender.send(epochs.set_newest_epoch(frame)).await.is_ok(),
                        None => false,
                    },
                    frame = near.receiver.recv() => match frame {
                        Some(frame) => {
                            epochs.record_epoch(&frame);
                            link.sender.send(frame).await.is_ok()
                        }
                        None => false,
                    },
                };
                if !is_up {
                    return;
                }
            }
        });
        far
    }

    fn record_epoch(&self, frame: &ToManager) {
        let bound: &BoundSession = match frame {
            ToManager::Bound { result: Ok(bound), .. } => bound,
            ToManager::Resumed { result: Ok(resumed), .. } => &resumed.bound_session,
            _ => return,
        };
        let mut epochs = self.0.lock();
        let newest = epochs.entry(bound.session).or_insert(bound.epoch);
        *newest = bound.epoch.max(*newest);
    }

    fn set_newest_epoch(&self, mut frame: ToRouter) -> ToRouter {
        if let ToRouter::Announce { session, epoch, .. }
        | ToRouter::Restore { session, epoch, .. }
        | ToRouter::Detached { session, epoch }
        | ToRouter::State { session, epoch, .. }
        | ToRouter::Inbound { session, epoch, .. }
        | ToRouter::Delivered { session, epoch, .. } = &mut frame
        {
            *epoch = self.0.lock().get(session).copied().unwrap_or(*epoch);
        }
        frame
    }
}
