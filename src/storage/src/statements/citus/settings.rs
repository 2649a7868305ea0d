//! The settings of transactions on a distributed archive. A session's settings do not reach the workers. Citus forwards
//! only `SET LOCAL`, together with its own `BEGIN`.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::database::session::{PLANNER_SETTINGS, Profile, TIMEOUT_SETTINGS};

type Settings = &'static [(&'static str, &'static str)];

const PLAN_CACHE_MODE: &str = "plan_cache_mode";
const COORDINATOR_SETTINGS: Settings = &[
    // Citus has generic plans only for the simplest statements, and rejects the others if such a plan is forced.
    (PLAN_CACHE_MODE, "auto"),
    // The default of 30 s would hold the locks on fences until `statement_timeout`.
    ("citus.node_connection_timeout", "2000"),
    // By default, a statement on all shards opens up to 16 connections to each worker, and closes all but one
    // afterwards.
    ("citus.max_adaptive_executor_pool_size", "1"),
    // Forwards the settings that follow this one.
    ("citus.propagate_set_commands", "local"),
];

/// For a writer. The timeouts release its locks on a worker that has lost the coordinator.
pub(crate) const WRITE: Profile = Profile { settings: &TIMEOUT_SETTINGS, ..Profile::DEFAULT };

/// Extends a profile, so that the workers use its settings and the usual planner settings.
pub(crate) fn for_workers(profile: &Profile) -> Profile {
    // Profiles are constants, so the leaked lists are few.
    static EXTENDED: Mutex<BTreeMap<Settings, Settings>> = Mutex::new(BTreeMap::new());
    let settings = *EXTENDED.lock().entry(profile.settings).or_insert_with(|| extend(profile.settings));
    Profile { settings, ..*profile }
}

/// The coordinator's settings, followed by those that it forwards: the planner settings, and then `overrides`.
fn extend(overrides: Settings) -> Settings {
    let mut settings = COORDINATOR_SETTINGS.to_vec();
    settings.extend(PLANNER_SETTINGS.iter().filter(|(name, _)| *name != PLAN_CACHE_MODE));
    settings.extend_from_slice(overrides);
    settings.leak()
}
