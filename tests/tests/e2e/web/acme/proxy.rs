//! A proxy that adds two features of Let's Encrypt that Debian's Pebble lacks: renewal information and rate limits.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::pebble::Pebble;

#[derive(Default)]
pub struct Script {
    pub is_rate_limited: bool,
    /// The certificate whose renewal window has passed.
    pub due_id: Option<String>,
    /// The last certificate that renewal information was requested for.
    pub queried_id: Option<String>,
    /// The `replaces` of the last order.
    pub replaced_id: Option<String>,
}

#[derive(Clone)]
pub struct Proxy {
    pub address: SocketAddr,
    pub script: watch::Sender<Script>,
    upstream: SocketAddr,
    client: reqwest::Client,
}

impl Proxy {
    pub async fn start(pebble: &Pebble, tasks: &mut JoinSet<std::io::Result<()>>) -> Self {
        let key = PemObject::from_pem_file(&pebble.certificate.key_path).expect("PEM");
        let tls = rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
        let tls = tls.with_safe_default_protocol_versions().expect("versions").with_no_client_auth();
        let tls = tls.with_single_cert(vec![pebble.certificate.der.clone()], key).expect("a key");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let proxy =
            Self { address, script: watch::Sender::default(), upstream: pebble.address, client: pebble.client() };
        let router = axum::Router::new().fallback(respond).with_state(proxy.clone());
        tasks.spawn(axum::serve(TlsListener(listener, Arc::new(tls).into()), router).into_future());
        proxy
    }
}

async fn respond(State(proxy): State<Proxy>, request: Parts, body: Bytes) -> Response {
    let path = request.uri.path();
    if let Some(id) = path.strip_prefix("/renewal/") {
        proxy.script.send_modify(|script| script.queried_id = Some(id.into()));
        let year = if proxy.script.borrow().due_id.as_deref() == Some(id) { 2020 } else { 2999 };
        let window =
            json!({ "start": format!("{year}-01-01T00:00:00Z"), "end": format!("{year}-01-02T00:00:00.123456789Z") });
        return json!({ "suggestedWindow": window }).to_string().into_response();
    }
    let addition = match path {
        "/dir" => Some(("renewalInfo", json!(format!("https://{}/renewal/", proxy.address)))),
        "/order-plz" if proxy.script.borrow().is_rate_limited => {
            let problem = json!({ "type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many orders" });
            return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "200000")], problem.to_string()).into_response();
        }
        "/order-plz" => {
            let payload = URL_SAFE_NO_PAD.decode(parse(&body)["payload"].as_str().expect("a JWS")).expect("base64url");
            let replaces = parse(&payload)["replaces"].take();
            proxy.script.send_modify(|script| script.replaced_id = replaces.as_str().map(Into::into));
            Some(("replaces", replaces))
        }
        _ => None,
    };
    // Pebble builds its URLs from the Host header, so they lead to the proxy.
    let forwarded = proxy.client.request(request.method, format!("https://{}{path}", proxy.upstream));
    let Ok(response) = forwarded.headers(request.headers).body(body).send().await else {
        return StatusCode::BAD_GATEWAY.into_response();
    };
    let status = response.status();
    let mut headers = response.headers().clone();
    let mut body = response.bytes().await.expect("a body");
    if let Some((name, value)) = addition {
        let mut document = parse(&body);
        document[name] = value;
        body = document.to_string().into();
    }
    headers.remove("content-length");
    headers.remove("transfer-encoding");
    (status, headers, body).into_response()
}

fn parse(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).expect("JSON")
}

struct TlsListener(TcpListener, TlsAcceptor);

impl axum::serve::Listener for TlsListener {
    type Io = tokio_rustls::server::TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (socket, address) = TcpListener::accept(&self.0).await.expect("a connection");
            if let Ok(stream) = self.1.accept(socket).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
