//! Groups of several nodes in one process, on stores in memory and on the disk, with wires that can be cut.

mod cluster;
mod damage;
mod formats;
mod groups;
mod members;
mod snapshots;
mod suite;
