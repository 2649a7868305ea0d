//! Group commit. An `operation` waits in a `queue` and joins one of the `commit_batches`, which a `writer` runs as one
//! fenced transaction. `rounds` orders its writes so that they share statements, and `apply` runs those. On a
//! distributed archive, the writers forward to `citus_lanes`, and each change has a `home`.

mod apply;
pub(crate) mod checkpoint;
pub(crate) mod citus_lanes;
pub(crate) mod commit_batches;
pub(crate) mod home;
pub(crate) mod operation;
pub(crate) mod queue;
mod rounds;
pub(crate) mod search_index;
pub(crate) mod writer;
