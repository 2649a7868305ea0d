//! Tests of Raft groups with several nodes in one process, on in-memory and on-disk stores, over a network that can be
//! partitioned.

mod cluster;
mod damage;
mod formats;
mod groups;
mod idle;
mod members;
mod snapshots;
mod suite;
