//! The writes to an archive that Citus has distributed by owner. `docs/developers/storage.md` explains the design.
//!
//! | module | subject |
//! |---|---|
//! | `search_index` | indexes messages without a two-phase commit |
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
