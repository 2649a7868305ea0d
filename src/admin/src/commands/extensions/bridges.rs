//! Commands that list the status of bridges.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::DomainKind;
use vesta_xmpp::Element;

use crate::command_registry::Role::Viewer;
use crate::command_registry::{Call, Registry};
use crate::commands::common::attribute_or_empty as text;
use crate::error::Result;
use crate::services::bridges::NAMESPACE;
use crate::types::{Nothing, Page, Time, now, parse_xml};

/// A bridge is listed as `silent` after this long without a report: three report intervals.
const REPORT_TIMEOUT_MS: u64 = 30_000;

pub(crate) fn register(registry: &mut Registry) {
    registry
        .define(
            "bridge.list",
            "GET /bridges",
            Viewer,
            "Bridges. Lists the bridges, with their status and message counts.",
            list_bridges,
        )
        .describe_group("Inspect the bridges to other networks");
    let text = "Links. Lists each bridge's links and routes, with their status and last error.";
    registry.define("bridge.links", "GET /bridges/links", Viewer, text, list_links);
    let text = "Dropped messages. Counts the messages that bridges have dropped, by link and reason.";
    registry.define("bridge.drops", "GET /bridges/drops", Viewer, text, list_drops);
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

/// A bridge's last status report, and the time at which it was stored.
struct Report {
    bridge: String,
    content: Element,
    time: u64,
}

impl Report {
    fn links(&self) -> impl Iterator<Item = &Element> {
        self.content.children().filter(|it| it.is(NAMESPACE, "link"))
    }

    /// The status of the bridge or of one of its links, or `silent` if this report is outdated.
    fn status_of(&self, element: &Element) -> String {
        if now().saturating_sub(self.time) > REPORT_TIMEOUT_MS { "silent".into() } else { text(element, "status") }
    }
}

fn number(element: &Element, name: &str) -> u64 {
    element.attribute(name).and_then(|it| it.parse().ok()).unwrap_or(0)
}

/// The text and time of the last error of a bridge or link. A time in the future is shown as now.
fn last_error(element: &Element) -> (Option<String>, Option<Time>) {
    let Some(error) = element.attribute("error") else { return (None, None) };
    let time = Time(number(element, "error-time").min(now()));
    (Some(error.to_owned()), Some(time))
}

/// The number of dropped messages for each reason.
fn drop_counts(element: &Element) -> impl Iterator<Item = (String, u64)> {
    element.children().filter(|it| it.is(NAMESPACE, "dropped")).map(|it| (text(it, "reason"), number(it, "count")))
}

/// The last report of each bridge that is still a component.
async fn read_reports(call: &Call) -> Result<Vec<Report>> {
    let mut reports = Vec::new();
    for (bridge, report, time) in call.store.bridge_reports().await? {
        if call.router.engine().routes().kind(&bridge) == Some(DomainKind::Component) {
            reports.push(Report { bridge, content: parse_xml(&report)?, time });
        }
    }
    Ok(reports)
}

async fn list_bridges(call: Call, _: Nothing) -> Result<Page<Bridge>> {
    let bridges = read_reports(&call).await?.into_iter().map(|report| {
        let content = &report.content;
        let (last_error, last_error_at) = last_error(&report.content);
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
                dropped: drop_counts(link).map(|(_, count)| count).fold(0, u64::saturating_add),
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
        // The report itself counts the dropped messages that belong to no link.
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
