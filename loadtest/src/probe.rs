//! Probes: messages and presence stanzas that carry a sequence number and their send time. The receiver finds them by a
//! marker in the raw bytes, without parsing XML, to keep the load generator cheap.

use std::io::Write as _;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use memchr::memrchr;

/// The marker that starts a probe's text in a message body or a presence status.
static BODY_MARKER: LazyLock<Vec<u8>> = LazyLock::new(|| build_marker("body"));
static STATUS_MARKER: LazyLock<Vec<u8>> = LazyLock::new(|| build_marker("status"));
/// The length in bytes of a probe's sequence number and send time together, each followed by a colon.
const ENCODED_PROBE_BYTES: usize = 2 * (DIGITS_PER_NUMBER + 1);
const DIGITS_PER_NUMBER: usize = 16;

/// The sequence number and send time of one probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The sequence number among its sender's probes, from 0.
    pub sequence_number: u64,
    /// The actual or scheduled send time, in microseconds of the sender's clock.
    pub sent_us: u64,
}

/// Builds the marker that starts a probe in `element`. It needs no escaping, so a server has no reason to change it. It
/// includes the process id, so offline messages from an earlier run do not count as probes.
fn build_marker(element: &str) -> Vec<u8> {
    format!("<{element}>probe:{:08x}:", std::process::id()).into_bytes()
}

/// Writes one kind of latency probe: a stanza that carries a sequence number and its send time.
#[derive(Debug)]
pub struct ProbeWriter {
    /// The start of the stanza, up to the value of its `id`.
    prefix: Vec<u8>,
    /// The bytes between the stanza's start tag and the probe's numbers.
    marker: Vec<u8>,
    /// The padding and the end tags.
    suffix: Vec<u8>,
}

impl ProbeWriter {
    /// A writer of chat messages to one recipient, each padded to at least `bytes` bytes on the wire.
    pub fn for_chat_messages(to: &str, bytes: usize) -> Self {
        Self::for_message_type("chat", to, bytes)
    }

    /// Like `for_chat_messages`, but writes groupchat messages to a room.
    pub fn for_room_messages(room: &str, bytes: usize) -> Self {
        Self::for_message_type("groupchat", room, bytes)
    }

    /// Like `for_chat_messages`, but writes requests that publish an item to a pubsub node.
    pub fn for_pubsub_items(service: &str, node: &str, bytes: usize) -> Self {
        let open = format!(
            "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='{node}'><item><probe xmlns='urn:vesta:loadtest'>"
        );
        Self::with_padding(
            format!("<iq to='{service}' type='set' id='"),
            open,
            "</body></probe></item></publish></pubsub></iq>",
            bytes,
        )
    }

    fn for_message_type(kind: &str, to: &str, bytes: usize) -> Self {
        Self::with_padding(format!("<message to='{to}' type='{kind}' id='"), String::new(), "</body></message>", bytes)
    }

    /// A writer of stanzas that are padded to `bytes`. `open` has the start tags between the stanza's own and
    /// `<body>`, and `end` has all end tags.
    fn with_padding(before_id: String, open: String, end: &str, bytes: usize) -> Self {
        let marker = [open.as_bytes(), &BODY_MARKER].concat();
        let unpadded_len =
            before_id.len() + DIGITS_PER_NUMBER + b"'>".len() + marker.len() + ENCODED_PROBE_BYTES + end.len();
        let padding = vec![b'.'; bytes.saturating_sub(unpadded_len)];
        let suffix = [padding.as_slice(), end.as_bytes()].concat();
        Self { prefix: before_id.into_bytes(), marker, suffix }
    }

    /// A writer of presence stanzas that are broadcast to all contacts.
    pub fn for_presence() -> Self {
        Self {
            prefix: b"<presence id='".to_vec(),
            marker: STATUS_MARKER.clone(),
            suffix: b"</status></presence>".to_vec(),
        }
    }

    /// Appends one probe stanza to `out`.
    pub fn write(&self, out: &mut Vec<u8>, probe: Probe) {
        let Probe { sequence_number: number, sent_us } = probe;
        out.extend_from_slice(&self.prefix);
        write!(out, "{number:0DIGITS_PER_NUMBER$}'>").expect("memory can be written to");
        out.extend_from_slice(&self.marker);
        write!(out, "{number:0DIGITS_PER_NUMBER$}:{sent_us:0DIGITS_PER_NUMBER$}:").expect("memory can be written to");
        out.extend_from_slice(&self.suffix);
    }
}

/// Finds probes of one kind in a byte stream that arrives in chunks.
#[derive(Debug)]
pub struct ProbeReader {
    marker: &'static [u8],
    finder: Finder<'static>,
    /// The tail of the last chunk, if it is the start of a probe.
    partial_match: Vec<u8>,
}

impl ProbeReader {
    /// A reader for message probes.
    pub fn for_messages() -> Self {
        Self::with_marker(&BODY_MARKER)
    }

    /// A reader for the latency probes in presence stanzas.
    pub fn for_presence() -> Self {
        Self::with_marker(&STATUS_MARKER)
    }

    fn with_marker(marker: &'static [u8]) -> Self {
        Self { marker, finder: Finder::new(marker), partial_match: Vec::new() }
    }

    /// Scans a chunk and calls `on_probe` for each probe in it.
    pub fn scan(&mut self, chunk: &[u8], mut on_probe: impl FnMut(Probe)) {
        let joined;
        let bytes = if self.partial_match.is_empty() {
            chunk
        } else {
            joined = [&std::mem::take(&mut self.partial_match)[..], chunk].concat();
            &joined
        };
        let mut scanned = 0;
        while let Some(offset) = self.finder.find(&bytes[scanned..]) {
            let marker_start = scanned + offset;
            let marker_end = marker_start + self.marker.len();
            let Some(numbers) = bytes.get(marker_end..marker_end + ENCODED_PROBE_BYTES) else {
                self.partial_match.extend_from_slice(&bytes[marker_start..]);
                return;
            };
            if let Some(probe) = parse_probe(numbers) {
                on_probe(probe);
            }
            scanned = marker_end;
        }
        self.keep_partial_marker(&bytes[scanned..]);
    }

    /// Keeps the end of `rest` for the next scan, if it is the start of a marker.
    fn keep_partial_marker(&mut self, rest: &[u8]) {
        let longest_partial = self.marker.len() - 1;
        let tail = &rest[rest.len().saturating_sub(longest_partial)..];
        // A partial marker starts at the last `<`, because a marker contains only one.
        let Some(start) = memrchr(b'<', tail) else { return };
        if self.marker.starts_with(&tail[start..]) {
            self.partial_match.extend_from_slice(&tail[start..]);
        }
    }
}

/// Parses `SEQUENCE_NUMBER:SENT_US:`, in which both numbers have a fixed width.
fn parse_probe(numbers: &[u8]) -> Option<Probe> {
    let number = |digits: &[u8]| std::str::from_utf8(digits).ok()?.parse().ok();
    Some(Probe {
        sequence_number: number(&numbers[..DIGITS_PER_NUMBER])?,
        sent_us: number(&numbers[DIGITS_PER_NUMBER + 1..ENCODED_PROBE_BYTES - 1])?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_probes(writer: &ProbeWriter, count: u64) -> (Vec<Probe>, Vec<u8>) {
        let probes: Vec<_> =
            (0..count).map(|sequence_number| Probe { sequence_number, sent_us: 1_000_000 + sequence_number }).collect();
        let mut out = Vec::new();
        for probe in &probes {
            writer.write(&mut out, *probe);
        }
        (probes, out)
    }

    fn assert_found_at_any_chunk_size(mut reader: impl FnMut() -> ProbeReader, probes: &[Probe], bytes: &[u8]) {
        for size in 1..bytes.len() {
            let mut reader = reader();
            let mut found = Vec::new();
            for chunk in bytes.chunks(size) {
                reader.scan(chunk, |probe| found.push(probe));
            }
            assert_eq!(found, probes, "in pieces of {size} bytes");
        }
    }

    #[test]
    fn messages_have_the_requested_size() {
        assert_eq!(write_probes(&ProbeWriter::for_chat_messages("juliet@localhost/load", 300), 3).1.len(), 900);
    }

    #[test]
    fn probes_are_found_at_any_chunk_size() {
        let (probes, bytes) = write_probes(&ProbeWriter::for_chat_messages("juliet@localhost/load", 300), 4);
        assert_found_at_any_chunk_size(ProbeReader::for_messages, &probes, &bytes);
        let (probes, bytes) = write_probes(&ProbeWriter::for_presence(), 4);
        assert_found_at_any_chunk_size(ProbeReader::for_presence, &probes, &bytes);
    }

    #[test]
    fn message_reader_ignores_presence_probes() {
        let (_, bytes) = write_probes(&ProbeWriter::for_presence(), 4);
        ProbeReader::for_messages().scan(&bytes, |probe| panic!("{probe:?}"));
    }
}
