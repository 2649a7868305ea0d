//! Tests of the scanner, and their shared helpers.

mod asserted;
mod hostile;
mod streams;

use super::{Item, Limits, ScanError, Scanner};

/// A typical client stream header.
const HEADER: &str = "<?xml version='1.0'?><stream:stream xmlns='jabber:client' \
     xmlns:stream='http://etherx.jabber.org/streams' to='capulet.example' version='1.0' xml:lang='en'>";

/// Scans `pieces`. Returns the items, and the scanner or its error.
fn scan<'a>(limits: Limits, pieces: impl IntoIterator<Item = &'a [u8]>) -> (Vec<Item>, Result<Scanner, ScanError>) {
    let mut scanner = Scanner::new(limits);
    let mut items = Vec::new();
    for mut piece in pieces {
        loop {
            match scanner.next(&mut piece) {
                Ok(Some(item)) => items.push(item),
                Ok(None) => break,
                Err(error) => return (items, Err(error)),
            }
        }
        assert!(piece.is_empty(), "a scanner that needs more input has consumed it all");
    }
    (items, Ok(scanner))
}

/// The items that `text` yields when scanned after [`HEADER`].
fn scan_items(text: &str) -> Vec<Item> {
    let whole = format!("{HEADER}{text}");
    let (mut items, end) = scan(Limits::AUTHENTICATED, [whole.as_bytes()]);
    end.unwrap_or_else(|error| panic!("{text}: {error}"));
    assert!(matches!(items.remove(0), Item::Open(_)));
    items
}

/// The error that `bytes` causes. Asserts that it is the same in one chunk and byte by byte.
fn scan_error(bytes: &[u8]) -> ScanError {
    error_with_limits(Limits::AUTHENTICATED, bytes)
}

fn error_with_limits(limits: Limits, bytes: &[u8]) -> ScanError {
    let (items, whole) = scan(limits, [bytes]);
    let (same_items, bytewise) = scan(limits, bytes.chunks(1));
    assert_eq!(items, same_items);
    let input_text = String::from_utf8_lossy(bytes);
    let whole = whole.err().unwrap_or_else(|| panic!("accepted: {input_text}"));
    assert_eq!(Some(whole), bytewise.err(), "{input_text}");
    whole
}

/// The error that `text` causes when scanned after [`HEADER`].
fn error_in_stream(text: impl AsRef<[u8]>) -> ScanError {
    scan_error(&[HEADER.as_bytes(), text.as_ref()].concat())
}
