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
        let url_of = |name| {
            slot.child(ns::HTTP_UPLOAD, name)
                .and_then(|it| it.attribute("url"))
                .ok_or_else(|| malformed_error("the slot has no URL"))
        };
        let put = parse_url(url_of("put")?)?;
        let get = url_of("get")?;
        let slot_headers = slot
            .child(ns::HTTP_UPLOAD, "put")
            .into_iter()
            .flat_map(Element::children)
            .filter_map(|it| Some((it.attribute("name")?, it.text().replace(['\r', '\n'], ""))));
        let slot_headers: Vec<_> =
            slot_headers.filter(|(name, _)| ALLOWED_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name))).collect();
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
                Ok(file
                    .next_chunk(CHUNK_BYTES, &options)
                    .await?
                    .map(|chunk| (Frame::data(chunk.into()), (file, options, progress))))
            },
        );
        let (mut connection, _) = Box::pin(self.network.connect_http(&put)).await?;
        let wait_for_stall = async {
            loop {
                if let Err(stalled) = with_stall_timeout(progress_rx.changed()).await {
                    break stalled;
                }
            }
        };
        let response = tokio::select! {
            response = connection.send(Method::PUT, &put, &headers, StreamBody::new(chunks).boxed_unsync()) => response?,
            stalled = wait_for_stall => return Err(stalled),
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
                return Err(connect_error(&url, format!("the file is larger than {bytes_max} bytes")).into());
            }
            writer.write_all(&chunk).await?;
            options.report_progress(size);
        }
        writer.flush().await?;
        Ok(size)
    }
}
