//! What the tier promises, shown on whole routers: one or three in one process, on wires that can be cut, with connection managers
//! that speak their frames by hand.
//!
//! | file | subject |
//! |---|---|
//! | [`world`] | the stage: routers, their store, and the wires between them |
//! | [`manager`] | connection managers by hand |
//! | [`cast`] | somebody who writes and somebody who reads |
//! | [`module`] | a module that keeps what is undeliverable, and has bugs on request |
//! | `sessions` | logging in, binding, conflicts, sessions that end in whatever way |
//! | `delivery` | stanzas between accounts of different routers |
//! | `resumption` | sessions that go on at whatever manager |
//! | `hibernation` | sessions with push notifications, which stay for days |
//! | `absence` | what devices have that are away, and others may need |
//! | `failover` | leaders that are killed, hand over, or are left without a majority |
//! | `scaling` | routers that join, leave, lose their disks, and shards that lose their voters |
//! | `logging` | messages that are accepted when they are durable |
//! | `unlogged` | and those that no log keeps: when a second node has them |
//! | `forwarding` | the order of frames from router to router |
//! | [`simulation`] | all of it together under a seed, with the real connection managers, judged by the ledger |
//! | `rooms` | rooms whose leaders change while everybody talks |
//! | `regressions` | scripted versions of failures that the simulation found |
//! | `calls` | registration, administration and admission |
//!
//! Time is tokio's, and paused: it moves on when everybody waits. Nobody sleeps; whoever waits for something that never comes is
//! told so after some minutes of that time.

mod absence;
mod calls;
mod cast;
mod delivery;
mod failover;
mod forwarding;
mod hibernation;
mod logging;
mod manager;
mod module;
mod module_api;
mod regressions;
mod resumption;
mod rooms;
mod scaling;
mod sessions;
mod simulation;
mod unlogged;
mod world;
