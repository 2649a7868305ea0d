//! The state that a manager's connections and tasks share.

pub(crate) mod shared_state;
