//! Stores and serves uploaded files (XEP-0363). The `upload` module on the routers keeps their metadata and authorizes
//! every request.
//!
//! An object is named `HOST/OWNER/ID`, all of which come from the configuration or from a router. No part of a URL
//! becomes a path.

mod download;
mod due_hosts;
mod folder;
mod sweep;
mod upload;

use std::sync::Arc;

use http::Uri;
use object_store::path::Path;
use percent_encoding::percent_decode_str;
use vesta_requests::ShardRequest;
use vesta_requests::upload::{Resolve, Resolved};
use vesta_xmpp::StanzaError;

pub(crate) use self::download::download;
pub(crate) use self::sweep::sweep;
pub(crate) use self::upload::upload;
use crate::web::error::HttpError;
use crate::web::state::WebServer;

pub(crate) const PATH_PREFIX: &str = "/upload/";

/// The subdomain of the upload service on each virtual host.
const SUBDOMAIN: &str = "upload";

/// Runs the periodic check of the file store, if there is a store.
pub(crate) async fn monitor(web: Arc<WebServer>) {
    if let Some(files) = &web.files {
        files.health.monitor(&*files.store, &web.shared.metrics).await;
    }
}

/// An uploaded file whose URL a router has verified.
struct File {
    host: String,
    /// The localpart of the account that has uploaded the file.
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
        let request = Resolve { token: token.to_string(), signature: signature.map(Into::into) };
        let Resolved { id, owner } = web.shared.uplink.call_service((None, SUBDOMAIN, host), request).await?;
        Ok(Self { host: host.clone(), owner, id, name: name.to_string() })
    }

    /// Sends a request to the owner's entity in the upload service.
    async fn call<R: ShardRequest>(&self, web: &WebServer, request: R) -> Result<R::Response, StanzaError> {
        web.shared.uplink.call_service((Some(&self.owner), SUBDOMAIN, &self.host), request).await
    }

    /// The owner's bare JID, to which the upload's resource use is charged.
    fn quota_key(&self) -> String {
        format!("{}@{}", self.owner, self.host)
    }

    fn path(&self) -> Path {
        Path::from_iter([self.host.as_str(), &self.owner, &self.id])
    }
}

/// Whether `text` can be sent to a router inside XML. Control characters and non-characters cannot.
fn is_xml_text(text: &str) -> bool {
    !text.contains(|character: char| character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}'))
}
