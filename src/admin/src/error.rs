//! The error type of commands, and its constructors.

pub(crate) use vesta_management::coded::*;
