//! Holds the bodies of streamed responses, which a connection manager fetches part by part.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use futures_util::StreamExt;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use vesta_wire::pages::PageResponse;

/// A part shares its link with stanzas, so it is small.
const PART_BYTES_MAX: usize = 128 * 1024;
/// A download ends if its next part is not fetched within this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Asks a download's task for its next part. Each request is the channel for the reply.
type PartRequests = mpsc::Sender<oneshot::Sender<PageResponse>>;

/// The downloads by key. The limit on exports bounds their number.
#[derive(Clone, Default)]
pub(crate) struct Downloads(Arc<Mutex<HashMap<String, PartRequests>>>);

impl Downloads {
    /// Registers a response, and returns the task that serves its body. The response's extensions live as long as that
    /// task.
    pub(crate) fn begin(&self, key: String, response: Response) -> impl Future<Output = ()> + use<> {
        let (sender, mut requests) = mpsc::channel(1);
        let downloads = self.clone();
        self.0.lock().insert(key.clone(), sender);
        async move {
            // The binding `_head` keeps the extensions alive until this task ends.
            let (_head, body) = response.into_parts();
            let mut frames = body.into_data_stream();
            let mut pending = Bytes::new();
            while let Ok(Some(reply)) = timeout(IDLE_TIMEOUT, requests.recv()).await {
                let mut is_last = false;
                if pending.is_empty() {
                    match frames.next().await {
                        Some(Ok(bytes)) => pending = bytes,
                        // The body's producer has logged the error.
                        Some(Err(_)) => break,
                        None => is_last = true,
                    }
                }
                let body = pending.split_to(pending.len().min(PART_BYTES_MAX));
                let continuation = (!is_last).then(|| key.clone());
                let part = PageResponse { status: 200, headers: Vec::new(), body, continuation };
                let is_delivered = reply.send(part).is_ok();
                if is_last || !is_delivered {
                    break;
                }
            }
            downloads.0.lock().remove(&key);
        }
    }

    /// `None` if the download has failed or timed out.
    pub(crate) async fn next_part(&self, key: &str) -> Option<PageResponse> {
        let (reply, part) = oneshot::channel();
        self.0.lock().get(key)?.try_send(reply).ok()?;
        part.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_abandoned_download_is_dropped() {
        let downloads = Downloads::default();
        let task = downloads.begin("key".into(), Response::new(vec![0; 3 * PART_BYTES_MAX].into()));
        let ((), first) = tokio::join!(task, downloads.next_part("key"));
        assert_eq!(first.map(|part| part.body.len()), Some(PART_BYTES_MAX));
        assert!(downloads.0.lock().is_empty());
    }
}
