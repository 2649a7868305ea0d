//! The trait that a XEP module implements to list its specifications and register its hooks.
//!
//! A module is one file of the crate `modules`. It is instantiated once for each virtual host that enables it, with
//! that host's configuration, and registers itself on that host's [`Hooks`]. All its I/O goes through the
//! [`Context`](crate::hooks::Context) that its handlers receive.

use std::sync::Arc;

use super::hooks::Hooks;

/// How much of a specification is implemented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Everything that the specification gives a server to do, including optional features.
    Complete,
    /// Only some parts; [`Spec::note`] says which.
    Partial,
}

/// A specification that a module implements: one row in the table of supported XEPs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The XEP number, such as 30 for XEP-0030.
    pub number: u16,
    /// The XEP's title.
    pub title: &'static str,
    /// The implemented version of the XEP.
    pub version: &'static str,
    /// How much of the XEP is implemented.
    pub status: Status,
    /// The first Vesta version that supported the XEP.
    pub since: &'static str,
    /// A short remark; may be empty.
    pub note: &'static str,
}

/// A module of one virtual host.
pub trait Module: Send + Sync + 'static {
    /// The module's name in the configuration and in logs, such as `last_activity`.
    fn name(&self) -> &'static str;

    /// The specifications that the module implements; usually one.
    fn specs(&self) -> &'static [Spec];

    /// Adds the module's handlers and disco data to the host's hooks. Called once.
    fn register(self: Arc<Self>, hooks: &mut Hooks);
}
