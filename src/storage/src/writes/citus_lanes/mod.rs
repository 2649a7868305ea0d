//! The message path on an archive that Citus has distributed by owner. `docs/developers/storage.md` explains the design.
//!
//! | module | subject |
//! |---|---|
//! | `layout` | notices that the archive is distributed |
//! | `location` | an account's owner number, Citus shard and worker |
//! | `settings` | sends timeouts and planner settings to the workers |
//! | `gate` | keeps reads of a failing worker from using up the connection pool |
//! | `insert`, `search_index` | insert rows without a two-phase commit |
//! | `worker` | a transaction's locks on its worker, and the check for lost commits |
//! | `fences` | a transaction's locks on the coordinator, and how a new leader gets past them |
//! | `transaction` | one fenced transaction on at most one worker |
//! | `lane` | a queue and a connection for each worker, with retries |
//! | `order` | keeps each account's writes in order across lanes |
//! | `dispatcher` | passes each write to its lane |

pub(crate) mod dispatcher;
mod fences;
mod lane;
mod order;
mod search_index;
mod transaction;
mod worker;
