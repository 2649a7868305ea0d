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

/// Where the client gets its WebSocket or BOSH URLs from.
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
    let xml = fetch_well_known(config, &network, &domain, "host-meta").await;
    let links = match xml.ok().and_then(|bytes| parse_xml_links(&bytes)) {
        Some(links) => links,
        None => parse_json_links(&fetch_well_known(config, &network, &domain, "host-meta.json").await?),
    };
    let mut urls = Vec::new();
    for (relation, is_supported) in HOST_META_RELATIONS {
        if is_supported {
            let usable = links.iter().filter(|link| link.relation == relation && link.is_secure());
            urls.extend(usable.map(|link| link.url.clone()));
        }
    }
    urls.truncate(DISCOVERED_URLS_MAX);
    if urls.is_empty() {
        Err(Error::Lookup { domain, reason: "its host-meta has no secure WebSocket or BOSH URL".into() })
    } else {
        Ok(urls)
    }
}

/// Downloads a file from the domain's `/.well-known/` directory.
async fn fetch_well_known(
    config: &Config,
    network: &Connector,
    domain: &str,
    name: &str,
) -> Result<bytes::Bytes, Error> {
    let url = parse_url(&format!("https://{domain}/.well-known/{name}"))?;
    let (_connection, response) = network.get(url.clone()).await?;
    tokio::time::timeout(config.timeouts.connect, read_body(&url, response, HOST_META_BYTES_MAX))
        .await
        .map_err(|_| Error::TimedOut("host-meta"))?
}

/// A link in a host-meta document.
struct HostMetaLink {
    relation: String,
    url: String,
}

impl HostMetaLink {
    fn new(relation: Option<&str>, url: Option<&str>) -> Option<Self> {
        Some(Self { relation: relation?.to_owned(), url: url?.to_owned() })
    }

    fn is_secure(&self) -> bool {
        self.url.starts_with("wss://") || self.url.starts_with("https://")
    }
}

/// Returns `None` if the document is not XML.
fn parse_xml_links(bytes: &[u8]) -> Option<Vec<HostMetaLink>> {
    let xml = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes).trim_ascii();
    let document = Element::parse(framing::without_declaration(xml)).ok()?;
    Some(document.children().filter_map(|it| HostMetaLink::new(it.attribute("rel"), it.attribute("href"))).collect())
}

/// Returns no links if the document is not JSON.
fn parse_json_links(bytes: &[u8]) -> Vec<HostMetaLink> {
    let document: serde_json::Value = serde_json::from_slice(bytes).unwrap_or_default();
    let Some(links) = document["links"].as_array() else { return Vec::new() };
    links.iter().filter_map(|it| HostMetaLink::new(it["rel"].as_str(), it["href"].as_str())).collect()
}

/// Connects by WebSocket or BOSH, depending on the URL's scheme.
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
