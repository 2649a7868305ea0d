//! Lets modules declare jobs that run periodically for each virtual host.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use vesta_engine::{DomainKind, Engine};
use vesta_xmpp::BareJid;

use crate::{CommandContext, Declarations, Result};

/// Returns the domains in which a job may have work.
pub type FindDue = Box<dyn Fn(CommandContext) -> BoxFuture<'static, Result<BTreeSet<String>>> + Send + Sync>;

/// Work that a module repeats for each virtual host at which it is enabled.
#[non_exhaustive]
pub struct Job {
    /// The module's name.
    pub module: &'static str,
    /// The pause before each run.
    pub interval: Duration,
    /// Selects the hosts of a run. Without it, the job runs for all.
    pub find_due: Option<FindDue>,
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
        let run = Box::new(move |call, host| run(call, host).err_into().boxed());
        self.jobs.push(Job { module, interval, find_due: None, run });
    }

    /// Like [`Declarations::define_job`], but runs the job only where it has work, so that an idle host costs nothing.
    /// Every router calls `find_due` once per interval. It returns the domains of hosts or of their services, which it
    /// should find with one query for all hosts, such as `Store::domains_with_value`.
    pub fn define_due_job<D, F, E: Into<crate::Error> + 'static>(
        &mut self,
        module: &'static str,
        interval: Duration,
        find_due: fn(CommandContext) -> D,
        run: fn(CommandContext, BareJid) -> F,
    ) where
        D: Future<Output = std::result::Result<BTreeSet<String>, E>> + Send + 'static,
        F: Future<Output = std::result::Result<(), E>> + Send + 'static,
    {
        let find_due = Box::new(move |call| find_due(call).err_into().boxed());
        let run = Box::new(move |call, host| run(call, host).err_into().boxed());
        self.jobs.push(Job { module, interval, find_due: Some(find_due), run });
    }
}

/// The virtual hosts at which a module is enabled.
pub fn hosts_with_module(engine: &Engine, module: &str) -> Vec<String> {
    let hosts = engine.routes().domains(DomainKind::Host);
    let has_module = |host: &&str| engine.hooks(host).is_some_and(|it| it.has_module(module));
    hosts.filter(has_module).map(str::to_owned).collect()
}
