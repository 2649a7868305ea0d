//! Test support that checks the serialized formats of each version. A log entry or a frame may come from the previous
//! version.
//!
//! `FOLDER/VERSION/NAME` holds records of two lines each: the bytes in hexadecimal, and their decoded meaning,
//! indented. The files of the version under development follow the code. Once that version is released and the
//! workspace has the next version number, its bytes never change. They must decode to the same meaning for as long as
//! that version may be encountered.

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

const UPDATE_HINT: &str = "if the change is intended, run the test with VESTA_UPDATE=1 and review the diff";

/// Decodes each version's sample encodings in the file `name`, and compares the results with the descriptions stored
/// beside them. `written` holds this version's encodings. `read` describes each sample in one line.
///
/// # Panics
/// A stored sample decodes to a different description or cannot be decoded, or `written` differs from the stored bytes.
/// With `VESTA_UPDATE` set, the files are updated instead. The bytes of earlier versions are never changed.
pub fn assert_compatible(folder: &str, name: &str, written: &[Vec<u8>], read: impl Fn(&[Vec<u8>]) -> Vec<String>) {
    let should_update = std::env::var_os("VESTA_UPDATE").is_some();
    let current = Path::new(folder).join(env!("CARGO_PKG_VERSION")).join(name);
    if should_update {
        write_records(&current, written, &read(written));
    }
    assert!(current.exists(), "{} is missing: {UPDATE_HINT}", current.display());
    for file in recorded_files(folder, name) {
        let recorded = parse_records(&fs::read_to_string(&file).expect("the file is readable"));
        let current_meanings = read(&recorded.bytes);
        if should_update {
            write_records(&file, &recorded.bytes, &current_meanings);
            continue;
        }
        assert_same_meanings(&file, &current_meanings, &recorded.meanings);
        if file == current {
            assert!(
                recorded.bytes == written,
                "{} differs from this version's encoding: {UPDATE_HINT}",
                file.display()
            );
        }
    }
}

/// Checks that this version decodes each record of `file` to the meaning that is stored beside it.
fn assert_same_meanings(file: &Path, current_meanings: &[String], recorded_meanings: &[String]) {
    for (current, recorded) in current_meanings.iter().zip(recorded_meanings) {
        assert_eq!(current, recorded, "{} decodes differently in this version: {UPDATE_HINT}", file.display());
    }
    assert_eq!(current_meanings.len(), recorded_meanings.len(), "{}", file.display());
}

/// Returns the file called `name` of each version that has one.
fn recorded_files(folder: &str, name: &str) -> Vec<PathBuf> {
    let versions = fs::read_dir(folder).expect("the folder of formats");
    let files = versions.map(|version| version.expect("the folder can be listed").path().join(name));
    files.filter(|file| file.exists()).collect()
}

/// The records of one file. Both lists have one item per record.
#[derive(Default)]
struct Records {
    bytes: Vec<Vec<u8>>,
    meanings: Vec<String>,
}

/// Splits a file into its records' bytes and their meanings.
fn parse_records(text: &str) -> Records {
    let lines: Vec<&str> = text.lines().collect();
    let mut records = Records::default();
    for record in lines.chunks(2) {
        let hex_line = record[0];
        let meaning_line = record[1];
        records.bytes.push(decode_hex(hex_line));
        records.meanings.push(meaning_line.trim_start().to_owned());
    }
    records
}

fn decode_hex(digits: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for at in (0..digits.len()).step_by(2) {
        bytes.push(u8::from_str_radix(&digits[at..at + 2], 16).expect("hexadecimal digits"));
    }
    bytes
}

/// Replaces `file` with these records, and creates its folder if necessary.
fn write_records(file: &Path, records: &[Vec<u8>], meanings: &[String]) {
    let mut text = String::new();
    for (bytes, meaning) in records.iter().zip(meanings) {
        for byte in bytes {
            write!(text, "{byte:02x}").expect("writing to a String cannot fail");
        }
        writeln!(text, "\n  {meaning}").expect("writing to a String cannot fail");
    }
    fs::create_dir_all(file.parent().expect("the file has a parent folder")).expect("a folder can be made");
    fs::write(file, text).expect("the file can be written");
}
