//! The probe: a client that logs in and sends a message at an interval, and reports the result as metrics.
//!
//! | module | subject |
//! |---|---|
//! | `account` | the probe's own account, which routers create |
//! | `step` | the steps of an attempt, and their errors |
//! | `metrics` | the results |
//! | `token` | access tokens from an OpenID provider |
//! | `tls` | STARTTLS, and the check of the server's certificate |
//! | `session` | a logged-in client, which `vesta ctl smoke-test` also uses |
//! | `attempt` | one pass through all steps |
//! | `schedule` | retries, and the time between attempts |

pub(crate) mod account;
pub(crate) mod attempt;
mod metrics;
pub(crate) mod schedule;
pub(crate) mod session;
mod step;
pub(crate) mod tls;
pub(crate) mod token;

pub use metrics::Metrics;
