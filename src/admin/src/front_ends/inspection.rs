//! Answers other routers' queries, and connection managers' reports and page requests.

use async_trait::async_trait;
use bytes::Bytes;
use serde_json::{Value, json};
use vesta_router::inspection::InspectionHandler;
use vesta_wire::administration::AdministrationError;

use crate::state::Admin;
use crate::state::nodes::ExtendedReport;

#[async_trait]
impl InspectionHandler for Admin {
    async fn handle_peer_call(&self, request: Bytes) -> std::result::Result<Bytes, AdministrationError> {
        let request =
            serde_json::from_slice(&request).map_err(|error| AdministrationError::Invalid(error.to_string().into()))?;
        Ok(json!(self.answer_locally(request).await).to_string().into())
    }

    async fn handle_page_request(self: std::sync::Arc<Self>, request: Bytes) -> Option<Bytes> {
        Some(crate::front_ends::account::gateway::answer(self, request).await)
    }

    fn handle_manager_report(&self, manager: &str, report: &[u8]) -> Bytes {
        // A manager sends two kinds of report: a batch for the login history, or its status.
        if let Ok(logins) = serde_json::from_slice(report) {
            self.login_buffer.add_batch(logins);
            return Bytes::from_static(b"{}");
        }
        self.handle_status_report(manager, report)
    }
}

impl Admin {
    /// Stores a connection manager's status, and returns the encoded `Directive` that answers it. An unreadable report
    /// counts as an empty one.
    fn handle_status_report(&self, manager: &str, report: &[u8]) -> Bytes {
        let on_parse_error = |error: &_| tracing::debug!(manager, %error, "cannot read a connection manager's report");
        let extended: ExtendedReport = serde_json::from_slice(report).inspect_err(on_parse_error).unwrap_or_default();
        let (settings_hash, entries) = self.settings.get().unwrap_or_default();
        let mut answer = self.nodes.answer_with_settings(&extended, &settings_hash, &entries);
        if extended.report.rebalancing.is_some() {
            answer.directive.load_reports = self.load_reports_except(manager);
            answer.directive.is_router_stable = self.is_router_stable();
        }
        let (order, parts_version) = self.nodes.receive_report(manager, extended);
        answer.directive.order = order;
        answer.directive.acme_retries = self.nodes.take_acme_retries(manager);
        answer.parts_version = Some(parts_version);
        json!(answer).to_string().into()
    }

    /// The load reports of the other linked connection managers. The links decide, because a dead manager's link ends
    /// before its last report expires.
    fn load_reports_except(&self, manager: &str) -> Vec<Value> {
        let links = self.router.managers.links();
        self.nodes.load_reports(links.iter().map(|link| &*link.name.name).filter(|name| *name != manager))
    }
}
