//! A plain byte relay that serves as a baseline for the cost of sockets alone. Connections come in pairs, and the relay
//! copies bytes between them without parsing.
//!
//! A connection starts with a [`Hello`] line that names its pair and side. This line replaces the login.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::error::Error;

/// The first line of a connection: `PAIR 000000000000002a A`. Its length is fixed, so reading it never consumes the
/// following bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The pair's number, which both ends send.
    pub pair_id: u64,
    /// This connection's end of the pair.
    pub side: Side,
}

/// One end of a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The sending end.
    A,
    /// The receiving end.
    B,
}

/// The timeout for a connection's first line.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);

impl Hello {
    /// The length of the line in bytes.
    const LINE_BYTES: usize = "PAIR 0123456789abcdef A\n".len();

    /// Parses the line; `None` if it is malformed.
    fn parse(line: &[u8]) -> Option<Self> {
        let line = std::str::from_utf8(line).ok()?.strip_prefix("PAIR ")?.strip_suffix('\n')?;
        let (pair, side) = line.split_once(' ')?;
        let side = match side {
            "A" => Side::A,
            "B" => Side::B,
            _ => return None,
        };
        Some(Self { pair_id: u64::from_str_radix(pair, 16).ok()?, side })
    }
}

impl fmt::Display for Hello {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "PAIR {:016x} {:?}", self.pair_id, self.side)
    }
}

/// Relays until the task is dropped.
///
/// # Errors
/// Accepting a connection failed.
pub async fn serve(listener: TcpListener) -> Result<(), Error> {
    let mut hello_tasks = JoinSet::new();
    let mut relays = JoinSet::new();
    // The connections whose other end has not connected yet. Bounded only by the number of connections.
    let mut unpaired = HashMap::<u64, (Side, TcpStream)>::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (connection, _) = accepted.map_err(Error::system("a connection"))?;
                hello_tasks.spawn(read_hello(connection));
            }
            Some(hello_result) = hello_tasks.join_next() => {
                let Ok(Some((hello, connection))) = hello_result else { continue };
                match unpaired.remove(&hello.pair_id) {
                    Some((side, other)) if side != hello.side => {
                        relays.spawn(relay(connection, other));
                    }
                    // Wait for the other end. If the same end has connected again, it replaces the earlier connection.
                    _ => {
                        unpaired.insert(hello.pair_id, (hello.side, connection));
                    }
                }
            }
            Some(_) = relays.join_next() => {}
        }
    }
}

/// Reads a connection's first line; `None` if no valid line arrives in time.
async fn read_hello(mut connection: TcpStream) -> Option<(Hello, TcpStream)> {
    connection.set_nodelay(true).ok()?;
    let mut line = [0; Hello::LINE_BYTES];
    timeout(HELLO_TIMEOUT, connection.read_exact(&mut line)).await.ok()?.ok()?;
    Some((Hello::parse(&line)?, connection))
}

async fn relay(mut one: TcpStream, mut other: TcpStream) {
    // A broken connection closes its pair, so the load generator notices it at the other end.
    let _ = copy_bidirectional(&mut one, &mut other).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt as _;

    #[test]
    fn relay_hello_line_round_trips() {
        for hello in [Hello { pair_id: 42, side: Side::A }, Hello { pair_id: u64::MAX, side: Side::B }] {
            let line = hello.to_string();
            assert_eq!((line.len(), Hello::parse(line.as_bytes())), (Hello::LINE_BYTES, Some(hello)));
        }
        assert_eq!(Hello { pair_id: 42, side: Side::A }.to_string(), "PAIR 000000000000002a A\n");
        for line in
            ["", "PAIR 1 A", "PAIR 000000000000002a C\n", "PAIR 00000000000000zz A\n", "<?xml version='1.0'?>  "]
        {
            assert_eq!(Hello::parse(line.as_bytes()), None, "{line:?}");
        }
    }

    #[tokio::test]
    async fn relay_forwards_bytes_between_paired_connections() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("the listener is bound");
        let ends = async {
            let connect = |side, pair_id| async move {
                let mut connection = TcpStream::connect(address).await.expect("the relay listens");
                connection
                    .write_all(Hello { pair_id, side }.to_string().as_bytes())
                    .await
                    .expect("the hello line is sent");
                connection
            };
            let _unpaired = connect(Side::A, 8).await;
            let mut sender = connect(Side::A, 7).await;
            sender.write_all(b"<message/>").await.expect("the message is sent");
            let mut receiver = connect(Side::B, 7).await;
            let mut received = [0; 10];
            receiver.read_exact(&mut received).await.expect("the message arrives");
            assert_eq!(&received, b"<message/>");
        };
        tokio::select! {
            ended = serve(listener) => panic!("{ended:?}"),
            () = ends => {}
        }
    }
}
