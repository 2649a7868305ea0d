//! Probes: messages and presence stanzas that carry a sequence number and their send time. The receiver finds them by a marker in the raw
//! bytes, without parsing XML, to keep the load generator cheap.

use std::io::Write as _;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use memchr::memrchr;

/// The marker that starts a probe's text in a message body or a presence status.
static BODY: LazyLock<Vec<u8>> = LazyLock::new(|| mark("body"));
static STATUS: LazyLock<Vec<u8>> = LazyLock::new(|| mark("status"));
/// The length of the number and the time together, each followed by a colon.
const NUMBERS: usize = 2 * (DIGITS + 1);
const DIGITS: usize = 16;

/// The sequence number and send time of one probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The sequence number among its sender's probes, from 0.
    pub number: u64,
    /// The actual or scheduled send time, in microseconds of the sender's clock.
    pub sent_us: u64,
}

/// The marker needs no escaping, so a server has no reason to change it. It includes the process id, so offline messages from an earlier
/// run do not count as probes.
fn mark(element: &str) -> Vec<u8> {
    format!("<{element}>probe:{:08x}:", std::process::id()).into_bytes()
}

/// Writes probes of one kind.
#[derive(Debug)]
pub struct Writer {
    before_id: Vec<u8>,
    mark: Vec<u8>,
    after: Vec<u8>,
}

impl Writer {
    /// A writer of chat messages to one recipient, each padded to at least `bytes` bytes on the wire.
    pub fn messages(to: &str, bytes: usize) -> Self {
        Self::of_type("chat", to, bytes)
    }

    /// Like `messages`, but groupchat messages to a room.
    pub fn to_room(room: &str, bytes: usize) -> Self {
        Self::of_type("groupchat", room, bytes)
    }

    /// Like `messages`, but requests that publish an item to a pubsub node.
    pub fn to_node(service: &str, node: &str, bytes: usize) -> Self {
        let open = format!(
            "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='{node}'><item><probe xmlns='urn:vesta:loadtest'>"
        );
        Self::padded(
            format!("<iq to='{service}' type='set' id='"),
            open,
            "</body></probe></item></publish></pubsub></iq>",
            bytes,
        )
    }

    fn of_type(kind: &str, to: &str, bytes: usize) -> Self {
        Self::padded(format!("<message to='{to}' type='{kind}' id='"), String::new(), "</body></message>", bytes)
    }

    fn padded(before_id: String, open: String, end: &str, bytes: usize) -> Self {
        let mark = [open.as_bytes(), &BODY].concat();
        let bare = before_id.len() + DIGITS + b"'>".len() + mark.len() + NUMBERS + end.len();
        let after = [&vec![b'.'; bytes.saturating_sub(bare)][..], end.as_bytes()].concat();
        Self { before_id: before_id.into_bytes(), mark, after }
    }

    /// A writer of presence stanzas that are broadcast to all contacts.
    pub fn presences() -> Self {
        Self { before_id: b"<presence id='".to_vec(), mark: STATUS.clone(), after: b"</status></presence>".to_vec() }
    }

    /// Appends one probe stanza to `out`.
    pub fn write(&self, out: &mut Vec<u8>, probe: Probe) {
        let Probe { number, sent_us } = probe;
        out.extend_from_slice(&self.before_id);
        write!(out, "{number:0DIGITS$}'>").expect("memory can be written to");
        out.extend_from_slice(&self.mark);
        write!(out, "{number:0DIGITS$}:{sent_us:0DIGITS$}:").expect("memory can be written to");
        out.extend_from_slice(&self.after);
    }
}

/// Finds probes of one kind in a byte stream that arrives in chunks.
#[derive(Debug)]
pub struct Reader {
    mark: &'static [u8],
    finder: Finder<'static>,
    /// The tail of the last chunk, if it is the start of a probe.
    rest: Vec<u8>,
}

impl Reader {
    /// A reader for message probes.
    pub fn messages() -> Self {
        Self::of(&BODY)
    }

    /// A reader for presence probes.
    pub fn presences() -> Self {
        Self::of(&STATUS)
    }

    fn of(mark: &'static [u8]) -> Self {
        Self { mark, finder: Finder::new(mark), rest: Vec::new() }
    }

    /// Scans a chunk and calls `on_probe` for each probe in it.
    pub fn take(&mut self, piece: &[u8], mut found: impl FnMut(Probe)) {
        let joined;
        let bytes = match self.rest.is_empty() {
            true => piece,
            false => {
                joined = [&std::mem::take(&mut self.rest)[..], piece].concat();
                &joined
            }
        };
        let mut at = 0;
        while let Some(found_at) = self.finder.find(&bytes[at..]) {
            let begin = at + found_at;
            let numbers = begin + self.mark.len();
            let Some(numbers) = bytes.get(numbers..numbers + NUMBERS) else {
                self.rest.extend_from_slice(&bytes[begin..]);
                return;
            };
            if let Some(probe) = parse(numbers) {
                found(probe);
            }
            at = begin + self.mark.len();
        }
        // A marker's only `<` is its first byte.
        let tail = &bytes[bytes.len().saturating_sub(self.mark.len() - 1).max(at)..];
        if let Some(begin) = memrchr(b'<', tail).filter(|begin| self.mark.starts_with(&tail[*begin..])) {
            self.rest.extend_from_slice(&tail[begin..]);
        }
    }
}

fn parse(numbers: &[u8]) -> Option<Probe> {
    let number = |digits: &[u8]| std::str::from_utf8(digits).ok()?.parse().ok();
    Some(Probe { number: number(&numbers[..DIGITS])?, sent_us: number(&numbers[DIGITS + 1..NUMBERS - 1])? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(writer: &Writer, count: u64) -> (Vec<Probe>, Vec<u8>) {
        let probes: Vec<_> = (0..count).map(|number| Probe { number, sent_us: 1_000_000 + number }).collect();
        let mut out = Vec::new();
        for probe in &probes {
            writer.write(&mut out, *probe);
        }
        (probes, out)
    }

    fn assert_found_in_any_pieces(mut reader: impl FnMut() -> Reader, probes: &[Probe], bytes: &[u8]) {
        for size in 1..bytes.len() {
            let (mut reader, mut found) = (reader(), Vec::new());
            for piece in bytes.chunks(size) {
                reader.take(piece, |probe| found.push(probe));
            }
            assert_eq!(found, probes, "in pieces of {size} bytes");
        }
    }

    #[test]
    fn messages_are_as_long_as_asked_for() {
        assert_eq!(written(&Writer::messages("juliet@localhost/load", 300), 3).1.len(), 900);
    }

    #[test]
    fn probes_are_found_at_any_chunk_size() {
        let (probes, bytes) = written(&Writer::messages("juliet@localhost/load", 300), 4);
        assert_found_in_any_pieces(Reader::messages, &probes, &bytes);
        let (probes, bytes) = written(&Writer::presences(), 4);
        assert_found_in_any_pieces(Reader::presences, &probes, &bytes);
    }

    #[test]
    fn message_reader_ignores_presence_probes() {
        let (_, bytes) = written(&Writer::presences(), 4);
        Reader::messages().take(&bytes, |probe| panic!("{probe:?}"));
    }
}
