//! The commands that prepare and check a deployment, and the advice at its first start.

pub(crate) mod certificates;
pub(crate) mod chat_page;
pub(crate) mod check;
pub(crate) mod config;
pub(crate) mod kubernetes;
mod preflight;
pub(crate) mod welcome;
