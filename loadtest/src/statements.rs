//! Reads the number of SQL statements from a Vesta node's metrics.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const STATEMENTS_METRIC_PREFIX: &str = "vesta_database_statements_total ";
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(30);

/// Fetches the number of SQL statements that the Vesta node at `address` has sent since it started.
pub fn fetch_statement_count(address: SocketAddr) -> io::Result<u64> {
    let mut connection = TcpStream::connect_timeout(&address, SCRAPE_TIMEOUT)?;
    let mut response = String::new();
    connection.set_read_timeout(Some(SCRAPE_TIMEOUT))?;
    connection.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    connection.read_to_string(&mut response)?;
    let value = response.lines().find_map(|line| line.strip_prefix(STATEMENTS_METRIC_PREFIX)?.parse().ok());
    value.ok_or_else(|| io::Error::other(format!("{address} has no metric {}", STATEMENTS_METRIC_PREFIX.trim_end())))
}
