//! The load reports that connection managers exchange. Routers pass them on as JSON that they do not read.

use serde::{Deserialize, Serialize};

use super::plan::Load;

pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A connection manager's report to the others. The default stands for a release that sends none.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LoadReport {
    pub(super) version: String,
    pub(super) is_draining: bool,
    /// `None` while the manager is not ready.
    pub(super) load: Option<Load>,
}

/// A router's answer to a [`LoadReport`].
#[derive(Clone, Debug)]
pub struct RouterAnswer {
    /// Whether the router is ready, reaches its database and knows of no moving shard.
    pub is_stable: bool,
    /// The reports of the other connection managers.
    pub other_managers: Vec<LoadReport>,
}

impl RouterAnswer {
    /// Whether the router has trouble, or knows of a drain or an upgrade.
    pub(super) fn shows_disturbance(&self) -> bool {
        !self.is_stable || self.other_managers.iter().any(|it| it.is_draining || it.version != VERSION)
    }

    pub(super) fn ready_managers(&self) -> Vec<Load> {
        self.other_managers.iter().filter_map(|it| it.load).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drain_and_older_release_are_disturbances_but_an_unready_manager_is_only_left_out() {
        let answer = |report| RouterAnswer { is_stable: true, other_managers: vec![report] };
        let unready = LoadReport { version: VERSION.into(), is_draining: false, load: None };
        assert!(answer(LoadReport::default()).shows_disturbance());
        assert!(answer(LoadReport { is_draining: true, ..unready.clone() }).shows_disturbance());
        let calm = answer(unready);
        assert!(!calm.shows_disturbance() && calm.ready_managers().is_empty());
        assert!(RouterAnswer { is_stable: false, ..calm }.shows_disturbance());
    }
}
