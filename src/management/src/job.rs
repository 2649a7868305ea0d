//! Lets modules declare jobs that run periodically for each virtual host.

use std::time::Duration;

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use vesta_xmpp::BareJid;

use crate::{CommandContext, Declarations, Result};

/// Work that a module repeats for each virtual host at which it is enabled.
#[non_exhaustive]
pub struct Job {
    /// The module's name.
    pub module: &'static str,
    /// The pause before each run.
    pub interval: Duration,
    /// Runs the job for one virtual host.
    pub run: Box<dyn Fn(CommandContext, BareJid) -> BoxFuture<'static, Result<()>> + Send + Sync>,
}

impl Declarations {
    /// Adds a job. It runs on the router that leads the host's shard. A change of that leader can skip or repeat a run,
    /// so the job must be idempotent.
    pub fn define_job<F, E: Into<crate::Error> + 'static>(
        &mut self,
        module: &'static str,
        interval: Duration,
        run: fn(CommandContext, BareJid) -> F,
    ) where
        F: Future<Output = std::result::Result<(), E>> + Send + 'static,
    {
        self.jobs.push(Job { module, interval, run: Box::new(move |call, host| Box::pin(run(call, host).err_into())) });
    }
}
