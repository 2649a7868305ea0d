//! Transcript tests, which script the XML that each client sends and receives. The files in `tests/data/transcripts`
//! run against every kind of deployment.
//!
//! ```text
//! # RFC 6121 §8.5.3.1: a message to a full JID goes to that resource alone
//! Romeo: romeo@vesta.example/orchard
//! Juliet: juliet@vesta.example/balcony
//!
//! Romeo logs in.
//! Juliet comes online.
//! Romeo sends:
//!   <message to='juliet@vesta.example/balcony' id='1'><body>Art thou not Romeo?</body></message>
//! Juliet receives:
//!   <message from='romeo@vesta.example/orchard' id='1'><body>Art thou not Romeo?</body></message>
//! Romeo receives nothing.
//! ```
//!
//! The first line states the tested behaviour and the section that specifies it. The actors follow, each with a newly
//! created account. In a cluster, they are assigned to the connection managers round-robin. `vesta.example` stands for
//! the transcript's own virtual host. Each step is one line:
//!
//! | line | meaning |
//! |---|---|
//! | `Romeo and Juliet are contacts.` | each is subscribed to the other's presence; must precede all logins |
//! | `Romeo is subscribed to Juliet.` | Romeo sees Juliet's presence; must precede all logins |
//! | `Romeo logs in.` | connects, secures, authenticates and binds |
//! | `Romeo comes online.` | logs in if necessary, sends initial presence, and skips all resulting stanzas |
//! | `Romeo asks for the roster.` | requests and receives the roster, and becomes an interested resource |
//! | `Romeo connects.` | opens a TCP connection |
//! | `Romeo opens a stream.` | sends a header and receives one |
//! | `Romeo restarts the stream.` | as a client does after authentication |
//! | `Romeo secures the connection.` | opens a stream and starts TLS |
//! | `Romeo sends:` | sends the indented lines verbatim, without line ends and indentation |
//! | `Romeo receives:` | exactly these elements arrive next, in this order |
//! | `Romeo receives, in any order:` | these elements arrive next, in any order |
//! | `Romeo receives at least:` | these elements arrive next, and may have additional content |
//! | `Romeo receives nothing.` | nothing arrives ahead of a marker that every actor sends now |
//! | `Romeo receives the header of a stream.` | |
//! | `Romeo receives the end of the stream.` | the connection then closes |
//! | `Romeo leaves.` | ends the stream and waits for the server's end tag |
//! | `Romeo vanishes.` | drops the connection |
//!
//! Elements are equal if their names, namespaces, attributes, children and text are equal. Attribute order and white
//! space between elements are ignored. An expected element may omit `to` if it is the actor's own address, `xml:lang`,
//! and the id from the actor's own archive (XEP-0359). In values, `{name}` matches any text and then stands for that
//! text, in sent XML as well. `{_}` matches anything. In sent XML, `{plain:USER:PASSWORD}` is the initial response of
//! SASL PLAIN, and `{a*10000}` is `a` repeated ten thousand times.

mod compare;
mod parse;
mod runner;

use std::path::Path;

pub use compare::PlaceholderValues;
pub use parse::Transcript;
pub use runner::{run_transcript, run_with_bindings};

/// Loads all transcripts, sorted by name.
///
/// # Panics
/// A transcript cannot be parsed. The message gives the location and the reason.
pub fn load_all() -> Vec<Transcript> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("data/transcripts");
    let entries = std::fs::read_dir(&directory).expect("the directory of transcripts");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "xmpp"));
    paths.sort();
    paths
        .iter()
        .map(|path| {
            let name = path.file_stem().and_then(|stem| stem.to_str()).expect("a plain name");
            let text = std::fs::read_to_string(path).expect("a readable file");
            Transcript::parse(name, &text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
        })
        .collect()
}
