//! HTTP upload (XEP-0363), and downloads.

use http_body_util::{BodyExt, StreamBody};
use hyper::Method;
use hyper::body::Frame;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use vesta_xmpp::{Element, ns};

use super::file::CHUNK_BYTES;
use super::{Options, OutgoingFile, Result, TransferError, malformed_error, with_stall_timeout};
use crate::Client;
use crate::transport::http::{connect_error, parse_url};

/// The only HTTP headers that an upload slot may add to the PUT request.
const ALLOWED_HEADERS: [&str; 3] = ["authorization", "cookie", "expires"];

/// The URL in a slot's `<put/>` or `<get/>`.
fn slot_url<'a>(slot: &'a Element, name: &str) -> Result<&'a str> {
    slot.child(ns::HTTP_UPLOAD, name)
        .and_then(|it| it.attribute("url"))
        .ok_or_else(|| malformed_error("the slot has no URL"))
}

/// The names and values of the allowed headers that a slot asks for. Line breaks are removed from the values.
fn allowed_put_headers(slot: &Element) -> Vec<(&str, String)> {
    let Some(put) = slot.child(ns::HTTP_UPLOAD, "put") else { return Vec::new() };
    let mut headers = Vec::new();
    for header in put.children() {
        let Some(name) = header.attribute("name") else { continue };
        if ALLOWED_HEADERS.iter().any(|allowed| allowed.eq_ignore_ascii_case(name)) {
            headers.push((name, header.text().replace(['\r', '\n'], "")));
        }
    }
    headers
}

/// Returns the timeout error once `progress` has not been signalled for too long.
async fn wait_for_stall(progress: &mut watch::Receiver<()>) -> TransferError {
    loop {
        if let Err(stalled) = with_stall_timeout(progress.changed()).await {
            return stalled;
        }
    }
}

impl Client {
    /// Uploads a file to the account's server, and returns its URL, for
    /// [`message::attachment`](crate::message::attachment).
    ///
    /// # Errors
    /// The server has no upload service, refuses the file, or the upload fails.
    pub async fn upload(&self, file: OutgoingFile, options: &Options) -> Result<String> {
        let service = self.find_services(ns::HTTP_UPLOAD).await?.into_iter().next();
        let (service, _) =
            service.ok_or_else(|| TransferError::Unsupported("the server offers no HTTP upload".into()))?;
        let size = file.info.size.to_string();
        let media_type = file.info.media_type.clone().unwrap_or_else(|| "application/octet-stream".into());
        let request = Element::new(ns::HTTP_UPLOAD, "request")
            .with("filename", file.info.safe_name())
            .with("size", &size)
            .with("content-type", &media_type);
        let slot = self.get_required_payload(Some(service), &request).await?;
        let put = parse_url(slot_url(&slot, "put")?)?;
        let get = slot_url(&slot, "get")?;
        let slot_headers = allowed_put_headers(&slot);
        let headers: Vec<_> = slot_headers
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .chain([("content-length", &*size), ("content-type", &*media_type)])
            .collect();
        // Each chunk signals progress, so that the upload times out only when it stalls.
        let (progress, mut progress_rx) = watch::channel(());
        let chunks = futures_util::stream::try_unfold(
            (file, options.clone(), progress.clone()),
            |(mut file, options, progress)| async move {
                progress.send_replace(());
                let chunk = file.next_chunk(CHUNK_BYTES, &options).await?;
                Ok(chunk.map(|chunk| (Frame::data(chunk.into()), (file, options, progress))))
            },
        );
        let (mut connection, _) = Box::pin(self.network.connect_http(&put)).await?;
        let response = tokio::select! {
            response = connection.send(Method::PUT, &put, &headers, StreamBody::new(chunks).boxed_unsync()) => response?,
            stalled = wait_for_stall(&mut progress_rx) => return Err(stalled),
        };
        if !response.status().is_success() {
            return Err(connect_error(&put, format!("HTTP {}", response.status())).into());
        }
        options.report_progress(size.parse().unwrap_or_default());
        Ok(get.into())
    }

    /// Downloads a file of at most `bytes_max` into `writer`, and returns its size. Uses the configured proxy and
    /// trusted certificates.
    ///
    /// # Errors
    /// The download fails, or the file is larger.
    pub async fn download(
        &self,
        url: &str,
        bytes_max: u64,
        mut writer: impl AsyncWrite + Unpin,
        options: &Options,
    ) -> Result<u64> {
        let url = parse_url(url)?;
        let mut size = 0;
        let (_connection, mut response) = Box::pin(self.network.get(url.clone())).await?;
        while let Some(frame) = with_stall_timeout(response.frame()).await? {
            let chunk = frame.map_err(|error| connect_error(&url, error))?.into_data().unwrap_or_default();
            size += chunk.len() as u64;
            if size > bytes_max {
                return Err(TransferError::TooLarge(bytes_max));
            }
            writer.write_all(&chunk).await?;
            options.report_progress(size);
        }
        writer.flush().await?;
        Ok(size)
    }
}
