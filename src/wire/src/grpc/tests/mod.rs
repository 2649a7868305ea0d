//! Tests links and calls over real loopback sockets.

mod calls;
mod links;
mod routers;
mod security;
