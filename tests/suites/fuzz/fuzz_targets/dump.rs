//! Fuzzes the parser of SQL dumps and CSV tables. A row must not be larger than its decoded input.

#![no_main]

#[allow(dead_code, unused_imports, reason = "the target uses a part of the folder")]
#[path = "../../../../src/import-export/src/openfire/dump/syntax/mod.rs"]
mod syntax;

use libfuzzer_sys::fuzz_target;
use syntax::{Action, Definition, Dialect, Parser, Position, Record, Session};

fn parse(input: &[u8], dialect: Dialect) -> std::io::Result<()> {
    let mut parser = Parser::new(input, Session::new(dialect), Position::default())?;
    let mut definition = Definition::default();
    let mut record = Record::default();
    while let Some(statement) = parser.next_statement()? {
        match statement.action {
            Action::Create(created) => definition = created,
            Action::Alter(clauses) => definition.alter(&clauses),
            _ => {}
        }
        while parser.next_row(&mut record)? {
            // One byte of a legacy encoding becomes up to three in UTF-8.
            assert!(record.values().unwrap_or_default().concat().len() <= 3 * input.len());
        }
    }
    Ok(())
}

fuzz_target!(|input: &[u8]| {
    use Dialect::{Csv, Hsqldb, MySql, Oracle, Postgres, SqlServer};
    for dialect in [Dialect::detect(input), Postgres, MySql, SqlServer, Oracle, Hsqldb, Csv] {
        // Most inputs are refused.
        parse(input, dialect).ok();
    }
});
