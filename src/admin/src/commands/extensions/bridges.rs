//! Collects and lists the status of bridges. Each bridge reports to its virtual host in an IQ, so it can run on any machine.

use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::DomainKind;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec};
use vesta_xmpp::Element;
use vesta_xmpp::stanza_error::Condition;

use crate::command_registry::{Call, Registry};
use crate::error::Result;
use crate::services::access::Role::Viewer;
use crate::state::Admin;
use crate::types::{Nothing, Page, Time, now, parse_document};

const NAMESPACE: &str = "urn:vesta:bridge";
const REPORT_BYTES_MAX: usize = 64 * 1024;
/// A bridge is listed as `silent` after this long without a report: three report intervals.
const REPORT_TIMEOUT_MS: u64 = 30_000;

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
        let admin = self.0.get().and_then(Weak::upgrade).filter(|_| is_component).ok_or(Condition::Forbidden)?;
        let report = Some(request.payload()?.to_bytes(""))
            .filter(|it| it.len() <= REPORT_BYTES_MAX)
            .ok_or(Condition::PolicyViolation)?;
        admin.store.put_bridge_report(request.from.as_str(), &String::from_utf8_lossy(&report), now()).await?;
        Ok(None)
    }
}

pub(crate) fn register(registry: &mut Registry) {
    registry.add(
        "bridge.list",
        "GET /bridges",
        Viewer,
        "Bridges. Lists the bridges, with their status and message counts.",
        list_bridges,
    );
    registry.add(
        "bridge.links",
        "GET /bridges/links",
        Viewer,
        "Links. Lists each bridge's links and routes, with their status and last error.",
        list_links,
    );
    registry.add(
        "bridge.drops",
        "GET /bridges/drops",
        Viewer,
        "Dropped messages. Counts the messages that bridges have dropped, by link and reason.",
        list_drops,
    );
}

#[derive(Serialize, JsonSchema)]
struct Bridge {
    /// Its component's domain.
    bridge: String,
    protocol: String,
    /// `connected`, `failing`, or `silent` if its reports have stopped.
    status: String,
    /// The other network's server.
    remote: String,
    /// Messages to XMPP since it started.
    received: u64,
    /// Messages to the other network.
    sent: u64,
    dropped: u64,
    reported: Time,
    /// Its current problems.
    description: String,
    /// The last error that concerned no single link.
    #[schemars(extend("x-column" = false))]
    last_error: Option<String>,
    #[schemars(extend("x-column" = false))]
    last_error_at: Option<Time>,
}

#[derive(Serialize, JsonSchema)]
struct BridgeLink {
    bridge: String,
    /// The room, node or accounts.
    xmpp: String,
    /// The channel, topics or Matrix room.
    remote: String,
    /// `connected`, `failing`, or `silent` if the bridge's reports have stopped.
    status: String,
    /// Messages to XMPP since the bridge started.
    received: u64,
    /// Messages to the other network.
    sent: u64,
    dropped: u64,
    /// Its current problems.
    description: String,
    /// It stays after the link has recovered.
    last_error: Option<String>,
    last_error_at: Option<Time>,
}

#[derive(Serialize, JsonSchema)]
struct BridgeDrops {
    bridge: String,
    /// The link's two ends. They are empty for messages that belong to no link.
    xmpp: String,
    remote: String,
    /// Such as `refused`, `link_down` or `too_large`.
    reason: String,
    /// Messages since the bridge started.
    dropped: u64,
}

struct Report {
    bridge: String,
    content: Element,
    time: u64,
}

impl Report {
    fn links(&self) -> impl Iterator<Item = &Element> {
        self.content.children().filter(|it| it.is(NAMESPACE, "link"))
    }

    fn status_of(&self, element: &Element) -> String {
        if now().saturating_sub(self.time) > REPORT_TIMEOUT_MS { "silent".into() } else { text(element, "status") }
    }
}

fn text(element: &Element, name: &str) -> String {
    element.attribute(name).unwrap_or_default().into()
}

fn number(element: &Element, name: &str) -> u64 {
    element.attribute(name).and_then(|it| it.parse().ok()).unwrap_or(0)
}

fn last_error(element: &Element) -> (Option<String>, Option<Time>) {
    element.attribute("error").map(|it| (it.to_owned(), Time(number(element, "error-time").min(now())))).unzip()
}

fn drop_counts(element: &Element) -> impl Iterator<Item = (String, u64)> {
    element.children().filter(|it| it.is(NAMESPACE, "dropped")).map(|it| (text(it, "reason"), number(it, "count")))
}

/// The last report of each bridge that is still a component.
async fn read_reports(call: &Call) -> Result<Vec<Report>> {
    let mut reports = Vec::new();
    for (bridge, report, time) in call.store.bridge_reports().await? {
        if call.router.engine().routes().kind(&bridge) == Some(DomainKind::Component) {
            reports.push(Report { bridge, content: parse_document(&report)?, time });
        }
    }
    Ok(reports)
}

async fn list_bridges(call: Call, _: Nothing) -> Result<Page<Bridge>> {
    let bridges = read_reports(&call).await?.into_iter().map(|report| {
        let (content, (last_error, last_error_at)) = (&report.content, last_error(&report.content));
        Bridge {
            bridge: report.bridge.clone(),
            protocol: text(content, "protocol"),
            status: report.status_of(content),
            remote: text(content, "remote"),
            received: number(content, "received"),
            sent: number(content, "sent"),
            dropped: number(content, "dropped"),
            reported: Time(report.time),
            description: content.text(),
            last_error,
            last_error_at,
        }
    });
    Ok(bridges.collect())
}

async fn list_links(call: Call, _: Nothing) -> Result<Page<BridgeLink>> {
    let mut links = Vec::new();
    for report in read_reports(&call).await? {
        for link in report.links() {
            let (last_error, last_error_at) = last_error(link);
            links.push(BridgeLink {
                bridge: report.bridge.clone(),
                xmpp: text(link, "xmpp"),
                remote: text(link, "remote"),
                status: report.status_of(link),
                received: number(link, "received"),
                sent: number(link, "sent"),
                dropped: drop_counts(link).map(|it| it.1).fold(0, u64::saturating_add),
                description: text(link, "problems"),
                last_error,
                last_error_at,
            });
        }
    }
    Ok(links.into_iter().collect())
}

async fn list_drops(call: Call, _: Nothing) -> Result<Page<BridgeDrops>> {
    let mut rows = Vec::new();
    for report in read_reports(&call).await? {
        let links = report.links().map(|it| (it, text(it, "xmpp"), text(it, "remote")));
        for (element, xmpp, remote) in links.chain([(&report.content, String::new(), String::new())]) {
            rows.extend(drop_counts(element).map(|(reason, dropped)| BridgeDrops {
                bridge: report.bridge.clone(),
                xmpp: xmpp.clone(),
                remote: remote.clone(),
                reason,
                dropped,
            }));
        }
    }
    Ok(rows.into_iter().collect())
}
