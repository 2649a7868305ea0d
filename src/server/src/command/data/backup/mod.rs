//! `vesta backup` and `vesta restore`.

pub(crate) mod create;
pub(crate) mod location;
pub(crate) mod restore;
mod series;
