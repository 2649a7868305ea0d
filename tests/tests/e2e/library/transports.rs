//! Tests the client library over WebSocket and BOSH, through proxies, and with host-meta discovery.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use vesta_client::{Client, Config};
use vesta_tests::deployment::{DOMAIN, free_address};
use vesta_tests::run_async_test;

use super::apis::next_chat;
use super::server::{Server, User};
use crate::bridges::launch_system_program;
use crate::fixtures::{start_server, write_file};

/// Checks that messages arrive intact and in order, in both directions.
async fn exchange_messages(config: Config, romeo: &User) {
    let juliet = User::new_online(config).await;
    for (from, to) in [(romeo, &juliet), (&juliet, romeo)] {
        let mut messages = to.messages();
        let texts = (0..30).map(|it| "<é>".repeat(1 + 50 * it));
        for text in texts.clone() {
            from.chat(to.jid.clone(), &text).await.expect("a session");
        }
        for text in texts {
            assert_eq!(next_chat(&mut messages).await.body, Some(text));
        }
    }
    juliet.close().await;
}

pub async fn check_transports(server: &Server, romeo: &User) {
    for url in &server.websocket_and_bosh_urls {
        exchange_messages(
            server.config("juliet").with_url(format!("ws://{}", free_address(None))).with_url(url),
            romeo,
        )
        .await;
        assert!(Client::connect(Config { require_tls: true, ..server.config("juliet").with_url(url) }).await.is_err());
    }
    check_bosh_with_uneven_latency(server, romeo).await;
}

/// One of the two connections is slower, so a request on the other one could overtake its predecessor.
async fn check_bosh_with_uneven_latency(server: &Server, romeo: &User) {
    let mut url = url::Url::parse(&server.websocket_and_bosh_urls[1]).expect("a URL");
    let upstream = url.authority().to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.and_then(TcpListener::into_std).expect("a free port");
    url.set_host(Some("localhost")).expect("a host");
    url.set_port(Some(listener.local_addr().expect("an address").port())).expect("a port");
    let forward = async move {
        let listener = TcpListener::from_std(listener).expect("a runtime");
        let mut connections = JoinSet::new();
        for delay in [Duration::from_millis(20), Duration::ZERO].into_iter().cycle() {
            let (client, _) = listener.accept().await.expect("a connection");
            let server = TcpStream::connect(&upstream).await.expect("the server listens");
            connections.spawn(forward_with_delayed_requests(client, server, delay));
        }
    };
    let stop = CancellationToken::new();
    let running = stop.clone().drop_guard();
    // On the clients' thread, their work would add to the delay.
    let proxy = std::thread::spawn(move || {
        run_async_test(async {
            stop.run_until_cancelled(forward).await;
        })
    });
    // Without stream management, the server has nothing to answer most requests with.
    exchange_messages(Config { management: None, ..server.config("juliet").with_url(url) }, romeo).await;
    drop(running);
    proxy.join().expect("the proxy does not panic");
}

async fn forward_with_delayed_requests(client: TcpStream, server: TcpStream, delay: Duration) -> std::io::Result<()> {
    let (from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let mut from_client = BufReader::with_capacity(1 << 16, from_client);
    let requests = async {
        while let bytes @ [_, ..] = from_client.fill_buf().await? {
            let length = bytes.len();
            tokio::time::sleep(delay).await;
            to_server.write_all(bytes).await?;
            from_client.consume(length);
        }
        Ok(())
    };
    tokio::select! {
        result = requests => result,
        result = tokio::io::copy(&mut from_server, &mut to_client) => result.map(drop),
    }
}

#[tokio::test]
#[ignore = "needs microsocks, Tinyproxy: tests/run --ci"]
async fn every_transport_goes_through_socks5_and_http_proxies() {
    let server = Server::start_vesta("").await;
    let socks = free_address(None);
    let http = free_address(None);
    let (romeo, _) = server.log_in_romeo_and_juliet().await;
    let directory = server.vesta_server().directory();
    let _socks = launch_system_program(
        "microsocks",
        &["-i", "127.0.0.1", "-p", &socks.port().to_string(), "-u", "nurse", "-P", "p@ss"],
        directory,
        socks,
    )
    .await;
    let settings = write_file(
        directory,
        "tinyproxy.conf",
        &format!("Listen 127.0.0.1\nPort {}\nBasicAuth nurse pass\n", http.port()),
    );
    let _http = launch_system_program("tinyproxy", &["-d", "-c", &settings], directory, http).await;
    for proxy in [format!("socks5://nurse:p%40ss@{socks}"), format!("http://nurse:pass@{http}")] {
        let config = server.config("juliet").with_proxy(&proxy).unwrap();
        for config in [
            config.clone(),
            config.clone().with_url(&server.websocket_and_bosh_urls[0]),
            config.with_url(&server.websocket_and_bosh_urls[1]),
        ] {
            exchange_messages(config, &romeo).await;
        }
        let refused =
            Client::connect(server.config("juliet").with_proxy(&proxy.replace("nurse", "tybalt")).unwrap()).await;
        assert!(refused.err().unwrap().to_string().contains("the proxy"));
    }
}

#[tokio::test]
async fn client_discovers_a_secure_websocket_through_host_meta() {
    let https = free_address(None);
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut tasks = JoinSet::new();
    let single = start_server(&format!("web.https = ['{https}']\nweb.public_url = 'https://chat.{DOMAIN}'")).await;
    single.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let config = single
        .endpoints
        .client_config(&format!("romeo@{DOMAIN}"), 0)
        .with_proxy(&format!("http://{}", proxy.local_addr().unwrap()))
        .unwrap();
    // This HTTP proxy replaces DNS and port 443: it forwards each `CONNECT` to the server's HTTPS listener.
    let forward = async {
        for host in [DOMAIN.to_owned(), format!("chat.{DOMAIN}")] {
            let mut client = BufReader::new(proxy.accept().await.unwrap().0);
            let mut head = String::new();
            while client.read_line(&mut head).await.unwrap() > 2 {}
            assert!(head.starts_with(&format!("CONNECT {host}:443 ")), "{head}");
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            tasks.spawn(async move {
                tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(https).await?).await
            });
        }
    };
    let (romeo, ()) = tokio::join!(User::new_online(config.with_web_discovery()), forward);
    romeo.ping(None).await.unwrap();
}
