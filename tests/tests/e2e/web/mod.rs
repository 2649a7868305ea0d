//! Tests the web listener. The tests that use a browser are in `tests/suites/browser`.

pub(crate) mod account;
mod acme;
mod bosh;
mod file_store;
mod files;
mod listener;
mod web_identity;
mod websocket;

use std::net::SocketAddr;

use futures_util::future::join_all;
use tokio::net::TcpStream;
use vesta_client::{Config, Stream};
use vesta_tests::deployment::{Cluster, DOMAIN, Options};
use vesta_tests::process::Process;
use vesta_tests::with_timeout;
use vesta_xmpp::Element;
use vesta_xmpp::scan::Item;

const PUBLIC_URL: &str = "https://chat.vesta.example";

/// Options that open the web listeners on free ports.
fn server_options(extra_settings: &str) -> Options {
    Options::with_overrides(&format!(
        "web.http = ['127.0.0.1:0']\nweb.https = ['127.0.0.1:0']\nweb.public_url = '{PUBLIC_URL}'\n{extra_settings}"
    ))
}

/// The address of a process's listener for `scheme`.
pub async fn listener_address(process: &mut Process, scheme: &str) -> SocketAddr {
    process.wait_for_log("web clients can connect").await;
    let log = process.read_log();
    let (_, rest) = log.rsplit_once(&format!(" {scheme}=[")).expect("the address is logged");
    rest.split(']').next().and_then(|address| address.parse().ok()).expect("an address")
}

async fn http_listeners(cluster: &mut Cluster) -> Vec<SocketAddr> {
    join_all(cluster.managers.iter_mut().map(|manager| listener_address(&mut manager.process, "http"))).await
}

fn http_client() -> reqwest::Client {
    reqwest::Client::builder().no_proxy().timeout(vesta_tests::WAIT_TIMEOUT).build().expect("a client")
}

/// Connects a WebSocket, without opening an XMPP stream on it.
async fn connect_websocket(address: SocketAddr, config: &Config, is_secure: bool) -> Stream {
    let mut stream = Stream::from_transport(TcpStream::connect(address).await.expect("the listener is open"), config);
    if is_secure {
        stream.upgrade_to_tls(config, false).await.expect("the TLS handshake");
    }
    stream.upgrade_to_websocket(&format!("ws://{address}/ws")).await.expect("the upgrade");
    stream
}

/// Returns the next element called `name`, and skips everything before it.
async fn next_element(stream: &mut Stream, name: &str) -> Element {
    loop {
        let element = match with_timeout(name, stream.next()).await.expect("the stream stays open") {
            Item::Stanza(stanza) => stanza.to_element().expect("valid XML"),
            Item::Element(element) => element,
            _ => continue,
        };
        if element.name() == name {
            return element;
        }
    }
}

/// `<auth/>` with PLAIN for romeo.
fn plain_auth_xml() -> String {
    let message = format!("\0romeo\0{}", vesta_tests::deployment::PASSWORD);
    let message = vesta_xmpp::sasl::encode_base64(message.as_bytes());
    format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{message}</auth>")
}

fn chat_xml(to: &str, text: &str) -> String {
    format!("<message xmlns='jabber:client' type='chat' to='{to}@{DOMAIN}/pc'><body>{text}</body></message>")
}

fn body_text(message: &Element) -> String {
    message.child(vesta_xmpp::ns::CLIENT, "body").map(Element::text).unwrap_or_default()
}
