//! Builds an engine from the hooks of single virtual hosts, so that a change of one host rebuilds no other.

use std::sync::Arc;

use super::Engine;
use crate::api::deployment::Deployment;
use crate::api::hooks::Hooks;
use crate::api::module::Module;
use crate::data::host::Host;
use crate::data::settings::Settings;
use crate::rfc6121::accounts::admin_handler;
use crate::rfc6121::{roster, routing};

impl Engine {
    /// Builds a virtual host's hooks: the engine's own handlers first, then those of the modules.
    pub fn build_hooks(host: Host, modules: Vec<Arc<dyn Module>>) -> Arc<Hooks> {
        let mut hooks = Hooks::new(host);
        roster::register(&mut hooks);
        routing::register(&mut hooks);
        admin_handler::register(&mut hooks);
        for module in modules {
            hooks.add_module(module);
        }
        Arc::new(hooks)
    }

    /// A virtual host's hooks, for the engine that replaces this one. Its modules keep their state.
    pub fn share_hooks(&self, host: &str) -> Option<Arc<Hooks>> {
        self.deployment.hooks_by_host.get(host).cloned()
    }

    /// Like [`Engine::new`], with each host's hooks from [`Engine::build_hooks`] or [`Engine::share_hooks`].
    pub fn from_hooks(settings: Settings, hooks: impl IntoIterator<Item = Arc<Hooks>>) -> Self {
        Self { deployment: Deployment::new(settings, hooks.into_iter()) }
    }

    /// Takes over the cached groups of the engine that this one replaces.
    pub fn inherit_groups(&self, previous: &Self) {
        for (host, hooks) in self.rebuilt_hosts(previous) {
            let Some(source) = &hooks.group_source else { continue };
            let Some(previous_hooks) = previous.hooks(host) else { continue };
            if let Some(previous_source) = previous_hooks.group_source.as_ref().and_then(|it| it.as_any()) {
                source.inherit(previous_source);
            }
        }
    }

    /// The virtual hosts whose hooks this engine does not share with `previous`.
    pub(super) fn rebuilt_hosts(&self, previous: &Self) -> impl Iterator<Item = (&String, &Arc<Hooks>)> {
        self.deployment.hooks_by_host.iter().filter(|(host, hooks)| {
            let previous_hooks = previous.deployment.hooks_by_host.get(*host);
            previous_hooks.is_none_or(|previous_hooks| !Arc::ptr_eq(previous_hooks, hooks))
        })
    }
}
