//! Tests behaviour common to all web routes: HTTP versions, discovery, CORS, and client addresses behind proxies.

use serde_json::Value;
use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::raw::RawConnection;

use super::{http_client, listener_address, server_options};

#[tokio::test]
async fn host_meta_is_served_over_http_2_to_any_origin() {
    let mut server = SingleServer::start_with(&server_options("web.public_ips = ['192.0.2.1']")).await;
    let https = listener_address(&mut server.process, "https").await;
    let root = reqwest::Certificate::from_der(&server.endpoints.certificate.der).unwrap();
    let client = reqwest::Client::builder().no_proxy().resolve(DOMAIN, https).tls_certs_only([root]).build().unwrap();
    let get = async |path: &str| client.get(format!("https://{DOMAIN}:{}{path}", https.port())).send().await.unwrap();

    let xml = get("/.well-known/host-meta").await;
    assert_eq!(xml.version(), reqwest::Version::HTTP_2);
    assert_eq!(xml.headers()["access-control-allow-origin"], "*");
    assert!(xml.text().await.unwrap().contains("https://chat.vesta.example/http-bind"));
    let json: Value = get("/.well-known/host-meta.json").await.json().await.unwrap();
    assert_eq!(json["links"][0]["href"], "wss://chat.vesta.example/ws");
    assert_eq!((json["links"][0]["ips"][0].as_str(), json["xmpp"]["ttl"].is_u64()), (Some("192.0.2.1"), true));

    for path in ["/.well-known/host-meta", "/other"] {
        let head = client.head(format!("https://{DOMAIN}:{}{path}", https.port())).send().await.unwrap();
        assert_eq!(head.headers()["content-length"], get(path).await.text().await.unwrap().len().to_string());
        assert!(head.bytes().await.unwrap().is_empty(), "{path}");
    }

    let missing = get("/").await;
    assert_eq!(missing.status(), 503);
    assert!(missing.text().await.unwrap().contains("vesta chat-page install --directory"));
    for (path, status) in [("/ws", 426), ("/http-bind", 405), ("/other", 404), ("/chat/..%2fvesta.db", 404)] {
        assert_eq!(get(path).await.status(), status, "{path}");
    }
}

#[tokio::test]
async fn bosh_allows_only_configured_origins() {
    let mut server = SingleServer::start_with(&server_options("web.origins = ['https://app.example.net']")).await;
    let url = format!("http://{}/http-bind", listener_address(&mut server.process, "http").await);
    let preflight = async |origin| {
        http_client().request(reqwest::Method::OPTIONS, &url).header("Origin", origin).send().await.unwrap()
    };
    let allowed = preflight("https://app.example.net").await;
    assert_eq!(allowed.status(), 204);
    assert_eq!(allowed.headers()["access-control-allow-origin"], "https://app.example.net");
    let refused = preflight("https://app.example.net.other.example").await;
    assert_eq!((refused.status().as_u16(), refused.headers().get("access-control-allow-origin")), (403, None));
}

#[tokio::test]
async fn limits_apply_to_the_client_behind_a_trusted_proxy() {
    let settings = "clients.trusted_proxies = ['127.0.0.1']\nlimits.connections_per_address = 1";
    let mut server = SingleServer::start_with(&server_options(settings)).await;
    let http = listener_address(&mut server.process, "http").await;
    let mut open = Vec::new();
    for (proxy_header, forwarded, status) in [
        ("", "192.0.2.1", "101"),
        ("", "192.0.2.2", "101"),
        ("", "192.0.2.9, 192.0.2.1", "429"),
        // The client named in a PROXY protocol header is not a trusted proxy, so its `X-Forwarded-For` is ignored.
        ("PROXY TCP4 192.0.2.3 127.0.0.1 1 2\r\n", "192.0.2.1", "101"),
        ("", "192.0.2.3", "429"),
    ] {
        let mut raw = RawConnection::connect(http).await;
        raw.send(format!(
            "{proxy_header}GET /ws HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: xmpp\r\nX-Forwarded-For: {forwarded}\r\n\r\n"
        ))
        .await;
        let response = raw.read_until("\r\n\r\n").await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{forwarded}: {response}");
        open.push(raw);
    }
    let mut raw = RawConnection::connect(http).await;
    raw.send("POST /http-bind HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n").await;
    assert!(raw.read_until("</body>").await.contains("bad-request"), "POST is not a PROXY protocol header");
}
