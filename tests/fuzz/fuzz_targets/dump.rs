//! Fuzzes the parser of SQL dump statements. The parsed values must not be larger than their statement.

#![no_main]

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../src/migration/src/openfire/dump/syntax.rs"]
mod syntax;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|statement: &str| {
    syntax::parse_table_and_columns(statement, "COPY ");
    let inserted =
        [true, false].map(|is_hsqldb| syntax::parse_insert_values(statement, is_hsqldb, &|_, text| Ok(text.into())));
    for values in inserted.into_iter().flatten().chain([syntax::parse_copy_values(statement)]) {
        assert!(values.iter().flatten().map(|value| value.len()).sum::<usize>() <= statement.len());
    }
});
