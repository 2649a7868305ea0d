//! Stores and serves uploaded files (XEP-0363). The `upload` module on the routers keeps their metadata and authorizes every request.
//!
//! An object is named `HOST/OWNER/ID`, all of which come from the configuration or from a router. No part of a URL becomes a path.

mod diagnosis;
mod download;
mod health;
mod s3;
mod sweep;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use http::{StatusCode, Uri};
use object_store::ObjectStore;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use percent_encoding::percent_decode_str;
use tokio_util::sync::CancellationToken;
use vesta_xmpp::{Element, StanzaError};

use self::diagnosis::Operation;
pub(crate) use self::download::download;
use self::health::Health;
pub(crate) use self::sweep::sweep;
pub(crate) use self::upload::upload;
use crate::web::{FilesConfig, HttpError, Storage, WebServer};

pub(crate) const PATH_PREFIX: &str = "/upload/";

const SUBDOMAIN: &str = "upload";
const NAMESPACE: &str = "urn:vesta:upload";
/// How long a client or the storage may make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The open object store for uploaded files, with its settings.
#[derive(Debug)]
pub(crate) struct Files {
    store: Arc<dyn ObjectStore>,
    /// An upload is written in parts of this size.
    part_bytes: usize,
    sweep_interval: Duration,
    health: Health,
}

impl Storage {
    /// Opens the object store, and creates its directory if needed.
    ///
    /// # Errors
    /// A message that says why the storage is unusable.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, String> {
        Ok(match self {
            Storage::Directory(path) => {
                std::fs::create_dir_all(path).map_err(|error| format!("{}: {error}", path.display()))?;
                let store = LocalFileSystem::new_with_prefix(path).map_err(|error| error.to_string())?;
                Arc::new(store.with_automatic_cleanup(true).with_fsync(true))
            }
            Storage::S3(config) => Arc::new(s3::open(config)?),
        })
    }

    /// Writes, reads, lists and deletes a small object.
    ///
    /// # Errors
    /// The cause of the failure, and its remedy.
    pub async fn check(&self) -> Result<(), String> {
        Health::new().check(&*self.open()?).await
    }
}

impl FilesConfig {
    pub(crate) fn open(&self) -> Result<Files, String> {
        // 5 MiB is S3's smallest part.
        let (store, part_bytes) =
            (self.storage.open()?, if matches!(self.storage, Storage::S3(_)) { 5 << 20 } else { 256 << 10 });
        Ok(Files { store, part_bytes, sweep_interval: self.sweep_interval, health: Health::new() })
    }
}

impl Files {
    /// Logs a failed request to the store, and returns the response for the client.
    fn report_failure(&self, operation: Operation, error: &(dyn std::error::Error + 'static)) -> HttpError {
        tracing::error!(problem = %operation.explain(error), "cannot use the storage for uploaded files");
        self.health.request_check();
        HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "The file storage is unavailable.")
    }
}

impl WebServer {
    pub(crate) fn file_store_checked(&self) -> Option<CancellationToken> {
        Some(self.files.as_ref()?.health.checked.clone())
    }

    /// Why the file store fails, if it does.
    pub(crate) fn file_store_problem(&self) -> Option<String> {
        self.files.as_ref()?.health.problem()
    }
}

pub(crate) async fn monitor(web: Arc<WebServer>) {
    if let Some(files) = &web.files {
        files.health.monitor(&*files.store, &web.shared.metrics).await;
    }
}

/// An uploaded file whose URL a router has verified.
struct File {
    host: String,
    owner: String,
    id: String,
    name: String,
}

impl File {
    /// Asks a router to verify the URL `/upload/HOST/TOKEN/NAME` and, for an upload, its signature.
    async fn resolve(web: &WebServer, uri: &Uri, signature: Option<&str>) -> Result<Self, HttpError> {
        let decode = |segment| percent_decode_str(segment).decode_utf8().ok().filter(|it| is_xml_text(it));
        let segments: Option<Vec<_>> = uri.path()[PATH_PREFIX.len()..].split('/').map(decode).collect();
        let Some([host, token, name]) = segments.as_deref() else { return Err(HttpError::not_found()) };
        let offer = web.shared.feature_offer();
        let host = offer.hosts.iter().find(|known| *known == host).ok_or_else(HttpError::not_found)?;
        let request = Element::new(NAMESPACE, "resolve").with("token", token).with_optional("signature", signature);
        let file = web.shared.uplink.call_service((None, SUBDOMAIN, host), &request).await?;
        let attribute = |name| Some(file.as_ref()?.attribute(name)?.to_owned());
        let (owner, id) = attribute("owner").zip(attribute("id")).ok_or_else(HttpError::not_found)?;
        Ok(Self { host: host.clone(), owner, id, name: name.to_string() })
    }

    fn build_request(&self, verb: &str) -> Element {
        Element::new(NAMESPACE, verb).with("id", &self.id).with("name", &self.name)
    }

    async fn call_upload_service(&self, web: &WebServer, request: Element) -> Result<Option<Element>, StanzaError> {
        web.shared.uplink.call_service((Some(&self.owner), SUBDOMAIN, &self.host), &request).await
    }

    /// The owner's bare JID, to which the upload's resource use is charged.
    fn quota_key(&self) -> String {
        format!("{}@{}", self.owner, self.host)
    }

    fn path(&self) -> Path {
        Path::from_iter([self.host.as_str(), &self.owner, &self.id])
    }
}

fn is_xml_text(text: &str) -> bool {
    !text.contains(|character: char| character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}'))
}
