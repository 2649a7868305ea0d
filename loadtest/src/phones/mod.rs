//! Simulated phones, which do what a modern messenger does: they have contacts, personal nodes, rooms and archives.
//!
//! | file | subject |
//! |---|---|
//! | `stanzas` | the XML that a phone sends |
//! | `population` | who has which contacts and rooms, and the counts of one process |
//! | `connection` | a stream that resumes itself (XEP-0198) |
//! | `phone` | a phone's login, and its answers to incoming stanzas |
//! | `fleet` | the phones that are online |

mod connection;
mod fleet;
mod phone;
mod population;
pub mod stanzas;

pub use fleet::Fleet;
pub use phone::Phone;
pub use population::{Population, PopulationArguments, with_phone_figures};
