//! The web listener's tasks other than HTTP connections.

use std::sync::Arc;

use super::bytestreams::Bytestreams;
use super::handlers::{bosh, files};
use super::state::WebServer;

impl WebServer {
    /// Starts the background tasks.
    pub(crate) fn start(self: &Arc<Self>) {
        self.spawn(self.clone().serve_relayed_requests());
        let has_listener = !self.config.http_addresses.is_empty() || !self.config.https_addresses.is_empty();
        if has_listener {
            self.spawn(files::monitor(self.clone()));
            self.spawn(files::sweep(self.clone()));
        }
    }

    /// Serves the requests that other managers relay for this manager's BOSH sessions and bytestreams.
    async fn serve_relayed_requests(self: Arc<Self>) {
        let mut requests = self.shared.uplink.relayed_requests();
        while let Some(request) = requests.recv().await {
            let web = self.clone();
            let payload = request.payload();
            self.spawn(async move {
                let response = if Bytestreams::is_request(&payload) {
                    web.bytestreams.handle_request(payload).await
                } else {
                    bosh::answer_relayed_request(&web, &payload).await
                };
                request.respond(response).await;
            });
        }
    }

    /// Spawns the task that serves a new connection to the SOCKS5 proxy.
    pub(crate) fn accept_bytestream(self: &Arc<Self>, stream: tokio::net::TcpStream, client: std::net::IpAddr) {
        let web = self.clone();
        self.spawn(async move {
            let outcome = web.bytestreams.serve(&web.shared, stream, client).await;
            if outcome.is_none() {
                tracing::debug!(%client, "closed a proxy connection that was refused, broken or idle");
            }
        });
    }
}
