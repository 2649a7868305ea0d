//! Runs reads: `reader` retries them, `coalescing` combines concurrent ones, and `replicas` takes the expensive ones.

pub(crate) mod coalescing;
pub(crate) mod reader;
pub(crate) mod replicas;
