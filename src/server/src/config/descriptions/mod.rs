//! Describes every configuration key for `setting.describe` and the console.
//!
//! | file | subject |
//! |---|---|
//! | `bounds` | the values that a key accepts, beyond its type |
//! | `details` | each key's value and source, for one domain or for all |
//! | `keys` | each key's type, and its values as they are shown and stored |
//! | `topics` | the topic and section of each key |

mod bounds;
mod details;
mod keys;
mod topics;

pub(crate) use bounds::{check_value, warn_of_bad_values};
pub(crate) use details::details;
pub(crate) use keys::{stored_form, with_integer_code};
