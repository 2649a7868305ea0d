//! Tests the limits of streams and of the web listener. One loopback address floods the server, and another must still
//! be served.

use std::net::SocketAddr;

use tokio::net::TcpStream;
use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::player::{TestClient, stream_header};
use vesta_tests::raw::RawConnection;
use vesta_xmpp::ns;

use super::new_user;

/// A connection from 127.0.0.`host`.
async fn connect_from(host: u8, to: SocketAddr) -> RawConnection<TcpStream> {
    RawConnection(crate::fixtures::connect_from(host, to).await)
}

async fn connect_and_send(host: u8, to: SocketAddr, bytes: &str) -> RawConnection<TcpStream> {
    let mut connection = connect_from(host, to).await;
    connection.send(bytes).await;
    connection
}

fn format_http_request(line: &str, length: usize, body: &str) -> String {
    format!("{line} HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n{body}")
}

/// Waits for the first response on any of these connections. The connections stay open.
async fn first_response(connections: &mut [RawConnection<TcpStream>]) -> String {
    futures_util::future::select_all(connections.iter_mut().map(|it| Box::pin(it.read_until("\r\n")))).await.0
}

/// Requests an upload slot, and returns its PUT and GET paths.
async fn request_slot(player: &mut TestClient, size: usize) -> [String; 2] {
    let request = format!("<request xmlns='{}' filename='f' size='{size}'/>", ns::HTTP_UPLOAD);
    let answer = player.send_iq(&format!("type='get' to='upload.{DOMAIN}'"), &request).await;
    let url = |name| answer.child(ns::HTTP_UPLOAD, "slot")?.child(ns::HTTP_UPLOAD, name)?.attribute("url");
    ["put", "get"].map(|name| url(name).and_then(|url| Some(url[url.find("/upload/")?..].into())).expect("a slot"))
}

/// Uploads a file of `size` bytes, and returns its download path.
async fn upload(player: &mut TestClient, web: SocketAddr, size: usize) -> String {
    let [put, get] = request_slot(player, size).await;
    let response = connect_and_send(1, web, &format_http_request(&format!("PUT {put}"), size, &"x".repeat(size)))
        .await
        .read_until("\r\n")
        .await;
    assert!(response.contains("201"), "{response}");
    get
}

/// Slightly exceeds the limit `limit_name`, and returns the server's refusal. Returns `None` if this file does not test
/// that limit.
pub async fn exceed_limit(
    server: &SingleServer,
    [web, proxy]: [SocketAddr; 2],
    limit_name: &str,
    name: &str,
) -> Option<String> {
    let xmpp = server.endpoints.starttls_addresses[0];
    let mut stalled = Vec::new();
    let create = format!("<body xmlns='{}' rid='1' to='{DOMAIN}'", ns::HTTP_BIND);
    let post = async |body: String| {
        connect_and_send(1, web, &format_http_request("POST /http-bind", body.len(), &body))
            .await
            .read_until("</body>")
            .await
    };
    Some(match limit_name {
        "`limits.stanza_before_login`" => {
            connect_and_send(
                1,
                xmpp,
                &format!("{}<starttls xmlns='{}'>{}", stream_header(DOMAIN), ns::TLS, "x".repeat(10_000)),
            )
            .await
            .read_until("</stream:stream>")
            .await
        }
        "a stream header's prefixes and language" => {
            let header = stream_header(DOMAIN)
                .replace("<stream:stream", &format!("<stream:stream xmlns:a='{}'", "n".repeat(512)));
            connect_and_send(1, xmpp, &header).await.read_until("</stream:stream>").await
        }
        "connections before login" => {
            let mut last = String::new();
            while stalled.is_empty() || last.contains("features") {
                stalled.push(connect_and_send(2, xmpp, &stream_header(DOMAIN)).await);
                last = stalled.last_mut()?.read_until("features>").await;
                assert!(stalled.len() < 500, "an eighth of 160 MiB is about 400 connections");
            }
            new_user(server, name).await;
            if last.is_empty() && stalled.len() > 400 { "closed".into() } else { last }
        }
        "a BOSH request before login" => {
            let created = post(format!("{create}/>")).await;
            let sid = created.split_once(" sid='")?.1.split_once('\'')?.0;
            post(format!("<body xmlns='{}' rid='2' sid='{sid}'>{}</body>", ns::HTTP_BIND, " ".repeat(14_100))).await
        }
        "incomplete BOSH requests" => {
            for _ in 0..100 {
                stalled.push(
                    connect_and_send(3, web, &format_http_request("POST /http-bind", 270_000, &"x".repeat(14_000)))
                        .await,
                );
            }
            let refusal = first_response(&mut stalled).await;
            assert!(post(format!("{create}/>")).await.contains(" sid="));
            refusal
        }
        "uploads in progress" => {
            let mut player = new_user(server, name).await;
            for _ in 0..33 {
                let [put, _] = request_slot(&mut player, 1_000_000).await;
                stalled
                    .push(connect_and_send(1, web, &format_http_request(&format!("PUT {put}"), 1_000_000, "x")).await);
            }
            let refusal = first_response(&mut stalled).await;
            upload(&mut new_user(server, "uploader").await, web, 1_000_000).await;
            refusal
        }
        "downloads in progress" => {
            let get = format_http_request(
                &format!("GET {}", upload(&mut new_user(server, name).await, web, 20_000_000).await),
                0,
                "",
            );
            let mut last = String::new();
            for _ in 0..129 {
                assert!(stalled.is_empty() || last.contains("200"), "{last}");
                stalled.push(connect_and_send(4, web, &get).await);
                last = stalled.last_mut()?.read_until("\r\n").await.lines().next()?.into();
            }
            assert!(connect_and_send(1, web, &get).await.read_until("\r\n").await.contains("200"));
            last
        }
        "SOCKS5 connections" => {
            let mut replies = Vec::new();
            for host in [5; 33].into_iter().chain([1]) {
                stalled.push(connect_and_send(host, proxy, "\x05\x01\x00").await);
                replies.push(stalled.last_mut()?.read_until("\x05\x00").await.len());
            }
            if replies[31..] == [2, 0, 2] { "closed".into() } else { format!("{replies:?}") }
        }
        _ => return None,
    })
}
