//! The connection to an OTLP receiver, over gRPC or HTTP. It is opened when first needed, and again after it was lost.

use std::error::Error;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flate2::write::GzEncoder;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::metrics_service_client::MetricsServiceClient;
use parking_lot::RwLock;
use prost::Message;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tonic::codec::CompressionEncoding;
use tonic::metadata::MetadataMap;
use tonic::service::Interceptor;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};

use super::TelemetryError;
use super::environment::Destination;
use crate::config::headers::Headers;
use crate::config::settings::OtlpProtocol;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The HTTP/2 keepalive interval while a request is pending, and also the timeout of each keepalive ping.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(4);

/// The headers from the configuration, which are reloaded. Clones share them.
pub(super) type SharedHeaders = Arc<RwLock<Headers>>;

/// The connection over which one signal (traces, metrics or logs) is exported.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub(super) destination: Destination,
    pub(super) transport: Transport,
    headers: SharedHeaders,
    /// The runtime that sends HTTP requests. The SDK exports from its own threads, which have no Tokio runtime.
    runtime: Handle,
}

#[derive(Clone, Debug)]
pub(super) enum Transport {
    Grpc(Channel),
    Http(reqwest::Client),
}

impl Connection {
    /// Creates a connection that opens on first use. Must be called within a Tokio runtime.
    pub(super) fn new(destination: &Destination, headers: &SharedHeaders) -> Result<Self, TelemetryError> {
        let transport = match destination.protocol {
            OtlpProtocol::Grpc => grpc_channel(destination).map(Transport::Grpc),
            OtlpProtocol::Http => http_client(destination).map(Transport::Http),
        };
        let transport = transport.map_err(|error| TelemetryError::Connection(format_with_causes(&*error)))?;
        Ok(Self { destination: destination.clone(), transport, headers: headers.clone(), runtime: Handle::current() })
    }

    /// The receiver's scheme, host and port. The rest of its URL may hold a secret.
    pub(super) fn receiver_address(&self) -> String {
        self.destination.url.origin().ascii_serialization()
    }

    fn add_headers(&self, metadata: &mut MetadataMap) {
        self.headers.read().add_to(metadata);
        self.destination.headers.add_to(metadata);
    }

    /// Sends a metrics export request directly, because the SDK's metrics exporter accepts only the SDK's own
    /// instruments.
    pub(super) async fn export_metrics(&self, request: ExportMetricsServiceRequest) -> Result<(), HttpError> {
        match &self.transport {
            Transport::Grpc(channel) => self.export_metrics_over_grpc(channel.clone(), request).await,
            Transport::Http(_) => self.export_metrics_over_http(request).await,
        }
    }

    async fn export_metrics_over_grpc(
        &self,
        channel: Channel,
        request: ExportMetricsServiceRequest,
    ) -> Result<(), HttpError> {
        // The Collector compresses its response like the request.
        let mut client =
            MetricsServiceClient::with_interceptor(channel, self.clone()).accept_compressed(CompressionEncoding::Gzip);
        if self.destination.gzip {
            client = client.send_compressed(CompressionEncoding::Gzip);
        }
        client.export(request).await?;
        Ok(())
    }

    async fn export_metrics_over_http(&self, request: ExportMetricsServiceRequest) -> Result<(), HttpError> {
        let Destination { url, gzip, .. } = &self.destination;
        let mut post = http::Request::post(url.as_str()).header(CONTENT_TYPE, "application/x-protobuf");
        let mut body = request.encode_to_vec();
        if *gzip {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(&body)?;
            body = encoder.finish()?;
            post = post.header(CONTENT_ENCODING, "gzip");
        }
        let status = self.send_bytes(post.body(body.into())?).await?.status();
        if status.is_success() { Ok(()) } else { Err(format!("the receiver answered {status}").into()) }
    }
}

impl Interceptor for Connection {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
        self.add_headers(request.metadata_mut());
        Ok(request)
    }
}

#[async_trait::async_trait]
impl HttpClient for Connection {
    /// Posts an export request. Returns the response without its body, which no caller needs.
    async fn send_bytes(&self, request: http::Request<Bytes>) -> Result<http::Response<Bytes>, HttpError> {
        let Transport::Http(client) = &self.transport else { return Err("this is a gRPC connection".into()) };
        let (head, body) = request.into_parts();
        let mut headers = MetadataMap::from_headers(head.headers);
        self.add_headers(&mut headers);
        let request = client.post(self.destination.url.clone()).headers(headers.into_headers()).body(body);
        let sending = AbortOnDropHandle::new(self.runtime.spawn(async { request.send().await }));
        let response = sending.await?.map_err(|error| format_with_causes(&error.without_url()))?;
        let mut empty_response = http::Response::new(Bytes::new());
        *empty_response.status_mut() = response.status();
        *empty_response.headers_mut() = response.headers().clone();
        Ok(empty_response)
    }
}

fn grpc_channel(destination: &Destination) -> Result<Channel, HttpError> {
    let endpoint = Endpoint::from_shared(destination.url.to_string())?
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(destination.timeout)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_INTERVAL);
    if destination.url.scheme() == "http" {
        return Ok(endpoint.connect_lazy());
    }
    let mut tls = match &destination.ca_file {
        Some(ca) => ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read_file(ca)?)),
        None => ClientTlsConfig::new().with_native_roots(),
    };
    if let Some((certificate, key)) = &destination.client_certificate_and_key {
        tls = tls.identity(Identity::from_pem(read_file(certificate)?, read_file(key)?));
    }
    Ok(endpoint.tls_config(tls)?.connect_lazy())
}

fn http_client(destination: &Destination) -> Result<reqwest::Client, HttpError> {
    // Never follow redirects, which would send the secret headers to another host.
    let builder = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
    let mut builder = builder.connect_timeout(CONNECT_TIMEOUT).timeout(destination.timeout);
    if destination.url.scheme() == "http" {
        // Plain HTTP needs no CA certificates, and the system may have none to load.
        return Ok(builder.tls_certs_only([]).build()?);
    }
    if let Some(ca) = &destination.ca_file {
        builder = builder.tls_certs_only(reqwest::Certificate::from_pem_bundle(&read_file(ca)?)?);
    }
    if let Some((certificate, key)) = &destination.client_certificate_and_key {
        let pem = [read_file(certificate)?, read_file(key)?].join(&b'\n');
        builder = builder.identity(reqwest::Identity::from_pem(&pem)?);
    }
    Ok(builder.build()?)
}

fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

fn format_with_causes(error: &(dyn Error + 'static)) -> String {
    let causes: Vec<_> =
        std::iter::successors(Some(error), |error| (*error).source()).map(ToString::to_string).collect();
    causes.join(": ")
}
