//! Parses a dump as a stream of statements and rows, and holds one line and one row in memory.
//!
//! | file | subject |
//! |---|---|
//! | `dialect` | which database wrote a file |
//! | `session` | the state that comments and `SET` statements change |
//! | `lines`, `escapes`, `lexer` | decoded lines; escape sequences; SQL tokens |
//! | `record`, `values`, `delimited` | a row; the rows of `INSERT`; those of `COPY` and CSV |
//! | `definitions`, `parser` | `CREATE TABLE` and `ALTER TABLE`; the other statements |
//!
//! The fuzz target `dump` includes this folder, so it uses nothing else from this crate.

mod definitions;
mod delimited;
mod dialect;
mod escapes;
mod lexer;
mod lines;
mod parser;
mod record;
mod session;
#[cfg(test)]
mod tests;
mod values;

pub use self::definitions::Definition;
pub use self::dialect::Dialect;
pub use self::lines::Position;
pub use self::parser::{Action, Parser};
pub use self::record::Record;
pub use self::session::{Session, TableName};
