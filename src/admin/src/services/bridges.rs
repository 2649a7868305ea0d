//! Collects the status of bridges. Each bridge reports to its virtual host in an IQ, so it can run on any machine.

use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use vesta_engine::DomainKind;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec};
use vesta_xmpp::stanza_error::Condition;

use crate::state::Admin;
use crate::types::now;

pub(crate) const NAMESPACE: &str = "urn:vesta:bridge";

const REPORT_BYTES_MAX: usize = 64 * 1024;

/// The module that receives bridges' status reports. One instance serves all hosts.
#[derive(Default)]
pub struct BridgeReports(OnceLock<Weak<Admin>>);

impl BridgeReports {
    /// Connects the module to the administration layer, through which it reaches the database.
    pub fn connect(&self, admin: &Arc<Admin>) {
        self.0.get_or_init(|| Arc::downgrade(admin));
    }
}

impl Module for BridgeReports {
    fn name(&self) -> &'static str {
        "bridge_reports"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.iq_set(NAMESPACE, "report", Scope::Server, self);
    }
}

#[async_trait]
impl IqHandler for BridgeReports {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let is_component = context.domain_kind(request.from.as_str()) == Some(DomainKind::Component);
        if !is_component {
            return Err(Condition::Forbidden.into());
        }
        let admin = self.0.get().and_then(Weak::upgrade).ok_or(Condition::Forbidden)?;
        let report = request.payload()?.to_bytes("");
        if report.len() > REPORT_BYTES_MAX {
            return Err(Condition::PolicyViolation.into());
        }
        admin.store.put_bridge_report(request.from.as_str(), &String::from_utf8_lossy(&report), now()).await?;
        Ok(None)
    }
}
