//! Reads the PROXY protocol header (versions 1 and 2) in which a load balancer passes on the client's address.
//!
//! The header is optional. A client begins with XML, a TLS record or an HTTP request, and none looks like a header. No
//! byte after the header is consumed.

use std::io;
use std::net::IpAddr;

use ppp::{v1, v2};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

/// The delay before peeking again when the first bytes are still ambiguous. `peek` does not wait for more bytes.
const PEEK_RETRY_DELAY: std::time::Duration = std::time::Duration::from_millis(20);
/// The longest version 1 header, by the specification.
const V1_BYTES_MAX: usize = 107;
/// The fixed part of a version 2 header. Its last two bytes are the length of the rest.
const V2_FIXED_BYTES: usize = 16;
/// The longest variable part of a version 2 header that is accepted.
const V2_PAYLOAD_BYTES_MAX: usize = 4096;

/// The client's address. `None` if there is no header, or if the header names no client, as in a health check.
///
/// # Errors
/// The header is malformed or too long, or the connection ends inside it.
pub async fn read_client_address(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    // Four bytes distinguish PROXY from POST, PUT and PROPFIND.
    let mut first = [0; 4];
    loop {
        let count = stream.peek(&mut first).await?;
        match &first[..count] {
            b"PROX" => return read_v1(stream).await,
            [b'\r', ..] => return read_v2(stream).await,
            b"P" | b"PR" | b"PRO" => tokio::time::sleep(PEEK_RETRY_DELAY).await,
            _ => return Ok(None),
        }
    }
}

async fn read_v1(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut line = [0; V1_BYTES_MAX];
    let mut length = 0;
    while !line[..length].ends_with(b"\n") {
        if length == V1_BYTES_MAX {
            return Err(invalid_header_error("the version 1 header is too long"));
        }
        let available = stream.peek(&mut line[length..]).await?;
        let end_of_line = line[length..length + available].iter().position(|byte| *byte == b'\n');
        // Read at least one byte, so that `read_exact` fails if the stream has ended.
        let wanted = end_of_line.map_or(available, |at| at + 1).max(1);
        length += stream.read_exact(&mut line[length..length + wanted]).await?;
    }
    Ok(match v1::Header::try_from(&line[..length]).map_err(invalid_header_error)?.addresses {
        v1::Addresses::Tcp4(addresses) => Some(addresses.source_address.into()),
        v1::Addresses::Tcp6(addresses) => Some(addresses.source_address.into()),
        v1::Addresses::Unknown => None,
    })
}

async fn read_v2(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut bytes = vec![0; V2_FIXED_BYTES];
    stream.read_exact(&mut bytes).await?;
    let rest = usize::from(u16::from_be_bytes([bytes[V2_FIXED_BYTES - 2], bytes[V2_FIXED_BYTES - 1]]));
    if !bytes.starts_with(v2::PROTOCOL_PREFIX) || rest > V2_PAYLOAD_BYTES_MAX {
        return Err(invalid_header_error("the version 2 header has a wrong signature or is too long"));
    }
    bytes.resize(V2_FIXED_BYTES + rest, 0);
    stream.read_exact(&mut bytes[V2_FIXED_BYTES..]).await?;
    let header = v2::Header::try_from(&bytes[..]).map_err(invalid_header_error)?;
    Ok(match (header.command, header.addresses) {
        (v2::Command::Proxy, v2::Addresses::IPv4(addresses)) => Some(addresses.source_address.into()),
        (v2::Command::Proxy, v2::Addresses::IPv6(addresses)) => Some(addresses.source_address.into()),
        _ => None,
    })
}

fn invalid_header_error(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    /// Sends `bytes` in pieces, and returns the address and the bytes that were left unread.
    async fn read_in_chunks(bytes: &[u8], piece: usize) -> io::Result<(Option<String>, Vec<u8>)> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut client = TcpStream::connect(listener.local_addr()?).await?;
        client.set_nodelay(true)?;
        let (mut server, _) = listener.accept().await?;
        let send = async {
            for piece in bytes.chunks(piece) {
                client.write_all(piece).await?;
                tokio::task::yield_now().await;
            }
            client.shutdown().await
        };
        let (sent, address) = tokio::join!(send, read_client_address(&mut server));
        sent?;
        let mut rest = Vec::new();
        server.read_to_end(&mut rest).await?;
        Ok((address?.map(|address| address.to_string()), rest))
    }

    fn v2_header(command: u8, family: u8, rest: &[u8]) -> Vec<u8> {
        [v2::PROTOCOL_PREFIX, &[0x20 | command, family], &(rest.len() as u16).to_be_bytes(), rest].concat()
    }

    #[tokio::test]
    async fn header_yields_the_client_address_and_leaves_the_stream_intact() {
        let ipv4 = [192, 0, 2, 7, 10, 0, 0, 1, 0x30, 0x39, 0x14, 0x66];
        let with_extension = [&ipv4[..], &[0x04, 0, 2, 0, 0]].concat();
        for (header, address) in [
            (b"PROXY TCP4 192.0.2.7 10.0.0.1 12345 5222\r\n".to_vec(), Some("192.0.2.7")),
            (b"PROXY TCP6 2001:db8::7 2001:db8::1 12345 5222\r\n".to_vec(), Some("2001:db8::7")),
            (b"PROXY UNKNOWN\r\n".to_vec(), None),
            (v2_header(1, 0x11, &ipv4), Some("192.0.2.7")),
            (v2_header(1, 0x11, &with_extension), Some("192.0.2.7")),
            (v2_header(0, 0x00, &[]), None),
            (Vec::new(), None),
        ] {
            for piece in [1, 1000] {
                let read = read_in_chunks(&[&header[..], b"<stream>\n"].concat(), piece).await.unwrap();
                assert_eq!(read, (address.map(str::to_owned), b"<stream>\n".to_vec()), "{header:?}");
            }
        }
    }

    #[tokio::test]
    async fn malformed_truncated_and_oversized_headers_are_refused() {
        for header in [
            b"PROXY TCP4 nowhere 10.0.0.1 1 2\r\n".to_vec(),
            b"PROXY TCP4 192.0.2.7".to_vec(),
            b"PROXY".repeat(40),
            vec![b'\r'; 16],
            v2_header(1, 0x11, &[1, 2, 3]),
            v2_header(1, 0x11, &[0; V2_PAYLOAD_BYTES_MAX + 1]),
        ] {
            assert!(read_in_chunks(&header, 1000).await.is_err(), "{header:?}");
        }
    }
}
