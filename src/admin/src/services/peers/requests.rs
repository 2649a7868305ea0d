//! Fans a command's request out to every router, and collects the results. A router that does not answer is left out.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_router::inspection::InspectionHandler;
use vesta_wire::administration::AdministrationError;

use super::online_users;
use crate::commands::archive;
use crate::commands::connections::{federation, sessions};
use crate::error::{ErrorKind, Result};
use crate::state::Admin;
use crate::state::nodes::process::Process;
use crate::state::nodes::{Directive, Report, Warning};
use crate::state::settings::Entry;
use crate::types::Account;

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Sessions {
        filter: sessions::Filter,
        #[serde(default)]
        order: sessions::SortOrder,
        from: String,
        limit: usize,
    },
    CountSessions(sessions::Filter),
    Broadcast {
        domain: Option<String>,
        body: String,
    },
    Trace {
        account: Account,
        duration: Duration,
    },
    Stanzas(Account),
    EraseQueued(Account),
    OnlineAmong(Vec<String>),
    OnlineInDomain {
        domain: String,
        from: String,
    },
    Warnings,
    Process,
    Plugins,
    FlushStatistics,
    StartTime,
    Peers {
        dial: Option<String>,
    },
}

impl Admin {
    /// Sends a request to all routers, including this one, and returns their answers.
    pub(crate) async fn query_all_routers<T: DeserializeOwned>(&self, request: Request) -> Result<Vec<T>> {
        let on_parse_error = |error: serde_json::Error| {
            ErrorKind::Unavailable.with_detail(format!("cannot read a router's answer: {error}"))
        };
        let others = self.router.call_other_routers(json!(request).to_string().into());
        let (own, others) = tokio::join!(self.answer_locally(request), others);
        let others = others.iter().map(|answer| serde_json::from_slice::<Result<T>>(answer).map_err(on_parse_error)?);
        [serde_json::from_value(own?).map_err(on_parse_error)].into_iter().chain(others).collect()
    }

    async fn answer_locally(&self, request: Request) -> Result<Value> {
        Ok(match request {
            Request::Sessions { filter, order, from, limit } => {
                json!(sessions::local_session_page(self, &filter, order, &from, limit).await)
            }
            Request::CountSessions(filter) => json!(sessions::local_session_count(self, &filter).await),
            Request::Broadcast { domain, body } => json!(sessions::broadcast_locally(self, domain, &body).await?),
            Request::Trace { account, duration } => {
                json!(self.router.inspection.stanza_tracer.start_trace(&account, duration))
            }
            Request::OnlineAmong(accounts) => json!(online_users::local_among(self, &accounts)),
            Request::OnlineInDomain { domain, from } => json!(online_users::local_batch(self, &domain, &from)),
            Request::EraseQueued(account) => json!(super::queues::erase_locally(self, &account).await?),
            Request::Stanzas(account) => json!(archive::trace::local_traced_stanzas(self, &account)),
            Request::Warnings => {
                let with_node_name = |warning| Warning { node: self.router.config.name.clone(), ..warning };
                json!((self.warnings)().into_iter().map(with_node_name).collect::<Vec<_>>())
            }
            Request::Peers { dial } => json!(federation::local_peers(self, dial.as_deref())),
            Request::Process => {
                json!((&self.router.config.name, Process::current(crate::types::Time(self.started_at))))
            }
            Request::StartTime => json!((&self.router.config.name, self.started_at)),
            Request::Plugins => json!(self.plugin_hub.statuses()),
            Request::FlushStatistics => json!(crate::services::statistics::flush(self).await?),
        })
    }

    /// The load reports of the other linked connection managers. A dead one's link ends before its last report expires.
    fn load_reports_except(&self, manager: &str) -> Vec<Value> {
        let links = self.router.managers.links();
        self.nodes.load_reports(links.iter().map(|link| &*link.name.name).filter(|name| *name != manager))
    }
}

#[async_trait]
impl InspectionHandler for Admin {
    async fn handle_peer_call(&self, request: Bytes) -> std::result::Result<Bytes, AdministrationError> {
        let request =
            serde_json::from_slice(&request).map_err(|error| AdministrationError::Invalid(error.to_string()))?;
        Ok(json!(self.answer_locally(request).await).to_string().into())
    }

    async fn handle_page_request(self: std::sync::Arc<Self>, request: Bytes) -> Option<Bytes> {
        Some(crate::front_ends::account::gateway::answer(self, request).await)
    }

    fn handle_manager_report(&self, manager: &str, report: &[u8]) -> Bytes {
        if let Ok(logins) = serde_json::from_slice(report) {
            self.login_buffer.add_batch(logins);
            return Bytes::from_static(b"{}");
        }
        let on_parse_error = |error: &_| tracing::debug!(manager, %error, "cannot read a connection manager's report");
        let report: Report = serde_json::from_slice(report).inspect_err(on_parse_error).unwrap_or_default();
        let (settings_hash, entries) = self.settings.get().unwrap_or_default();
        let settings = (!settings_hash.is_empty() && settings_hash != report.settings_hash)
            .then(|| entries.iter().filter_map(Entry::redacted_for_managers).collect());
        let is_rebalancing = report.rebalancing.is_some();
        let load_reports = if is_rebalancing { self.load_reports_except(manager) } else { Vec::new() };
        let is_router_stable = is_rebalancing && self.is_router_stable();
        let (order, acme_retries) = (self.nodes.receive_report(manager, report), self.nodes.take_acme_retries(manager));
        json!(Directive { settings_hash, settings, order, acme_retries, is_router_stable, load_reports })
            .to_string()
            .into()
    }
}
