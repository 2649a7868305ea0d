//! Configures the S3 client.

use async_trait::async_trait;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::{Certificate, ClientOptions, RetryConfig};
use url::Url;

use super::STALL_TIMEOUT;
use crate::config::web::S3Config;

/// Builds the client. Settings that `config` leaves out come from the `AWS_*` environment variables.
pub(super) fn open(config: &S3Config) -> Result<AmazonS3, String> {
    let mut builder = AmazonS3Builder::from_env()
        .with_bucket_name(&config.bucket)
        .with_client_options(client_options(config)?)
        .with_http_connector(Connector)
        .with_retry(RetryConfig { max_retries: 3, ..RetryConfig::default() })
        // Objects are deleted one at a time, and some S3-compatible servers lack `DeleteObjects`.
        .with_disable_bulk_delete(true);
    if config.is_virtual_hosted {
        builder = builder.with_virtual_hosted_style_request(true);
    }
    if let Some(endpoint) = &config.endpoint {
        // `with_endpoint` would be overridden by the variable AWS_ENDPOINT_URL_S3.
        builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint_url(config, endpoint)?);
    }
    if let Some(region) = &config.region {
        builder = builder.with_region(region);
    }
    if let Some((id, secret)) = &config.credentials {
        builder = builder.with_access_key_id(id).with_secret_access_key(String::from_utf8_lossy(secret.expose()));
    }
    builder.build().map_err(|error| error.to_string())
}

fn client_options(config: &S3Config) -> Result<ClientOptions, String> {
    // A download lasts as long as its client needs, so only stalls time out.
    let options = ClientOptions::new().with_allow_http(true).with_timeout_disabled().with_read_timeout(STALL_TIMEOUT);
    let Some(path) = &config.ca_file else { return Ok(options) };
    let pem = std::fs::read(path).map_err(|error| format!("files.s3_ca: {}: {error}", path.display()))?;
    let roots = Certificate::from_pem_bundle(&pem).ok().filter(|roots| !roots.is_empty());
    let roots = roots.ok_or_else(|| format!("files.s3_ca: {} has no PEM certificate", path.display()))?;
    Ok(roots.into_iter().fold(options, ClientOptions::with_root_certificate))
}

/// The endpoint to give to the client. For virtual-hosted requests, the client expects the bucket
/// in the endpoint's host name.
fn endpoint_url(config: &S3Config, endpoint: &str) -> Result<String, String> {
    let invalid = |error| format!("files.s3_endpoint: {error}");
    let mut url = Url::parse(endpoint).map_err(invalid)?;
    if config.is_virtual_hosted {
        let host = url.domain().ok_or("files.s3_virtual_hosted needs a DNS name in files.s3_endpoint")?;
        let prefix = format!("{}.", config.bucket);
        let host = format!("{prefix}{}", host.strip_prefix(&prefix).unwrap_or(host));
        url.set_host(Some(&host)).map_err(invalid)?;
    }
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

/// The region to which the server has redirected a request.
#[derive(Debug, thiserror::Error)]
#[error("the bucket is in the region {0}")]
pub(super) struct OtherRegion(pub String);

/// Creates the default HTTP client, wrapped in a `RegionReporter`.
#[derive(Debug)]
struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(RegionReporter(ReqwestConnector::default().connect(options)?)))
    }
}

/// Turns a redirect into [`OtherRegion`]. The client's own error omits the header that names the region.
#[derive(Debug)]
struct RegionReporter(HttpClient);

#[async_trait]
impl HttpService for RegionReporter {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.0.execute(request).await?;
        match response.headers().get("x-amz-bucket-region").and_then(|value| value.to_str().ok()) {
            Some(region) if response.status().is_redirection() => {
                Err(HttpError::new(HttpErrorKind::Unknown, OtherRegion(region.into())))
            }
            _ => Ok(response),
        }
    }
}
