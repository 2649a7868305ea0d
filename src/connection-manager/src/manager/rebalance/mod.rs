//! Moves sessions to emptier connection managers after a scale-up.
//!
//! Each manager sends its [`LoadReport`] to the routers, gets those of all managers back, and decides for itself. It
//! detaches sessions as [`super::drain`] does, so clients resume in the same way.
//!
//! There is no coordinator, and nothing enters Raft. Managers neither refuse connections nor turn unready to steer
//! clients, because a sticky load balancer would lock those clients out.
//!
//! | file | subject |
//! |---|---|
//! | [`plan`] | how many sessions to move, and which |
//! | [`report`] | what managers tell each other |
//! | [`rebalancer`] | ends the streams and follows their clients |

mod plan;
mod rebalancer;
mod report;

pub use plan::RebalanceConfig;
pub use rebalancer::Rebalancer;
pub use report::{LoadReport, RouterAnswer};
