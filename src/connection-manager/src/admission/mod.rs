//! Decides which connections, logins and requests to serve, and when.
//!
//! | file | subject |
//! |---|---|
//! | [`limits`], [`registrations`] | connection admission and rate limits; the rate limit on new accounts |
//! | [`login_queue`], [`login_budget`] | login admission under load; the work that logins cause after binding |
//! | [`login_window`] | the size of the login budget, which follows the routers' latency |
//! | [`budgets`], [`memory`] | resource pools with a quota per client; the memory limit check |
//! | [`reputation`] | failed logins and bans per address, local to one manager or shared by all |

pub(crate) mod budgets;
pub(crate) mod limits;
pub(crate) mod login_budget;
pub(crate) mod login_queue;
mod login_window;
pub(crate) mod memory;
pub(crate) mod registrations;
pub mod reputation;
