//! Selects a WebSocket or BOSH endpoint from configured URLs or from host-meta (XEP-0156).

use http_body_util::{BodyExt, Limited};
use hyper::Response;
use hyper::body::Incoming;
use url::Url;
use vesta_xmpp::{Element, framing};

use super::Connector;
use super::http::{connect_error, parse_url};
use crate::discovery::ascii_domain;
use crate::{Config, Endpoint, Error, Security, TlsInfo, Transport};

const HOST_META_BYTES_MAX: usize = 64 * 1024;
const DISCOVERED_URLS_MAX: usize = 8;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// The host-meta link relations in order of preference, each with whether this build supports the transport.
const HOST_META_RELATIONS: [(&str, bool); 2] = [
    ("urn:xmpp:alt-connections:websocket", cfg!(feature = "websocket")),
    ("urn:xmpp:alt-connections:xbosh", cfg!(feature = "bosh")),
];

#[derive(Clone, Debug)]
pub(crate) enum UrlSource {
    Urls(Vec<String>),
    Discover,
}

impl Config {
    /// Connects by WebSocket (`wss://`, feature `websocket`) or BOSH (`https://`, feature `bosh`). Each further call
    /// adds a fallback. The certificate must be valid for the URL's host. `ws://` and `http://` need
    /// [`Config::require_tls`] to be off.
    #[must_use]
    pub fn with_url(mut self, url: impl Into<String>) -> Self {
        match &mut self.known.transport.url_source {
            Some(UrlSource::Urls(urls)) => urls.push(url.into()),
            source => *source = Some(UrlSource::Urls(vec![url.into()])),
        }
        self
    }

    /// Connects to the URLs listed in `https://DOMAIN/.well-known/host-meta` (XEP-0156), trying WebSocket first.
    #[must_use]
    pub fn with_web_discovery(mut self) -> Self {
        self.known.transport.url_source = Some(UrlSource::Discover);
        self
    }
}

/// Returns the URL of a WebSocket or BOSH endpoint. Such an endpoint has its URL in `host`, and port 0.
pub(crate) fn url_of(endpoint: &Endpoint) -> Option<String> {
    (endpoint.port == 0 && endpoint.host.contains("://")).then(|| endpoint.host.clone())
}

pub(crate) async fn resolve_endpoints(config: &Config, source: &UrlSource) -> Result<Vec<Endpoint>, Error> {
    let urls = match source {
        UrlSource::Urls(urls) => urls.clone(),
        UrlSource::Discover => discover_urls(config).await?,
    };
    Ok(urls.into_iter().map(|host| Endpoint { host, port: 0, security: Security::DirectTls }).collect())
}

pub(super) async fn read_body(
    url: &Url,
    response: Response<Incoming>,
    bytes_max: usize,
) -> Result<bytes::Bytes, Error> {
    Ok(Limited::new(response.into_body(), bytes_max)
        .collect()
        .await
        .map_err(|error| connect_error(url, error))?
        .to_bytes())
}

/// Returns the secure URLs in the domain's host-meta. The JSON form is read if the XML form is unusable.
async fn discover_urls(config: &Config) -> Result<Vec<String>, Error> {
    let domain = ascii_domain(config.account.domain())?;
    let network = Connector::from_config(config);
    let fetch = async |name: &str| {
        let url = parse_url(&format!("https://{domain}/.well-known/{name}"))?;
        let (_connection, response) = network.get(url.clone()).await?;
        tokio::time::timeout(config.timeouts.connect, read_body(&url, response, HOST_META_BYTES_MAX))
            .await
            .map_err(|_| Error::TimedOut("host-meta"))?
    };
    let from_xml = |bytes: bytes::Bytes| {
        let xml = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&bytes).trim_ascii();
        let document = Element::parse(framing::without_declaration(xml)).ok()?;
        Some(Vec::from_iter(
            document
                .children()
                .filter_map(|it| Some((it.attribute("rel")?.to_owned(), it.attribute("href")?.to_owned()))),
        ))
    };
    let links = match fetch("host-meta").await.ok().and_then(from_xml) {
        Some(links) => links,
        None => {
            let document: serde_json::Value =
                serde_json::from_slice(&fetch("host-meta.json").await?).unwrap_or_default();
            let link = |it: &serde_json::Value| Some((it["rel"].as_str()?.to_owned(), it["href"].as_str()?.to_owned()));
            document["links"].as_array().into_iter().flatten().filter_map(link).collect()
        }
    };
    let is_secure = |url: &str| url.starts_with("wss://") || url.starts_with("https://");
    let wanted = HOST_META_RELATIONS.iter().filter(|(_, is_supported)| *is_supported);
    let urls: Vec<_> = wanted
        .flat_map(|(wanted, _)| links.iter().filter(move |(rel, url)| rel == wanted && is_secure(url)))
        .map(|(_, url)| url.clone())
        .take(DISCOVERED_URLS_MAX)
        .collect();
    if urls.is_empty() {
        Err(Error::Lookup { domain, reason: "its host-meta has no secure WebSocket or BOSH URL".into() })
    } else {
        Ok(urls)
    }
}

pub(crate) async fn connect(config: &Config, url: &str) -> Result<(Box<dyn Transport>, Option<TlsInfo>), Error> {
    let url = parse_url(url)?;
    let network = Connector::from_config(config);
    match url.scheme() {
        #[cfg(feature = "websocket")]
        "ws" | "wss" => {
            let (transport, tls) = network.connect_url(&url).await?;
            let upgrade = tokio::time::timeout(
                config.timeouts.negotiate,
                super::websocket::connect(url.as_str(), transport, config.stanza_bytes_max),
            );
            let websocket = upgrade
                .await
                .map_err(|_| Error::TimedOut("the WebSocket handshake"))?
                .map_err(|error| connect_error(&url, error))?;
            Ok((Box::new(websocket), tls))
        }
        #[cfg(feature = "bosh")]
        "http" | "https" => super::bosh::connect(network, url, config).await,
        _ => Err(connect_error(&url, "vesta-client was built without the feature for this transport")),
    }
}
