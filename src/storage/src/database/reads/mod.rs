//! Runs reads: `reader` retries them, `coalescing` combines concurrent ones, and `replicas` takes the expensive ones.

mod coalescing;
mod reader;
mod replicas;

pub(crate) use coalescing::{BatchedRead, batched_read_statement};
pub(crate) use reader::Reader;
