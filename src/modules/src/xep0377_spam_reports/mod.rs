//! XEP-0377: Blocking Command Reports (version 0.4.1): reports that come with a block (XEP-0191).
//!
//! Reports are stored with the reporter's account, for `vesta ctl report list`, and can be sent to administrators as messages.

pub(crate) mod commands;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::extension::EventKind;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Privilege};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::Change;
use vesta_engine::{DeliveryClass, StoreError};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use crate::account::Account;
use crate::entity::{jid_attribute, parse_stored_xml};
use crate::erasure::refers_to;
use crate::manifest::Manifest;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[("", "privacy", "spam", 3)])
    .with_events(&["reported"])
    .with_declarations(commands::declare_commands);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 377,
    title: "Blocking Command Reports",
    version: "0.4.1",
    status: Status::Partial,
    since: "0.1.1",
    note: "reports reach this server's administrators. Optional and missing: forwarding to the origin or to third parties",
};

/// The namespace of two administrative requests: `<list after=''/>` to the host, and `<erase jid=''/>` to a reporter's account.
pub const ADMIN_NAMESPACE: &str = "urn:vesta:reports";
const NAMESPACE: &str = "urn:xmpp:reporting:1";
const LEGACY_NAMESPACE: &str = "urn:xmpp:reporting:0";
const REPORTS_KEY: &str = "reports";
/// Maximum number of stored reports per reporter. The newest are kept.
const REPORTS_PER_ACCOUNT_MAX: usize = 50;
const TEXT_CHARS_MAX: usize = 500;
/// Accounts per page of the list.
const PAGE_SIZE: u32 = 20;

/// Key `spam_reports`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. It needs `modules.blocking`.
    pub enabled: bool,
    /// Accounts that get a message for each report.
    pub notify: Vec<Account>,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, notify: Vec::new() }
    }
}

/// The spam reporting module.
pub struct SpamReports(pub Config);

impl Module for SpamReports {
    fn name(&self) -> &'static str {
        "spam_reports"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(NAMESPACE).feature(LEGACY_NAMESPACE);
        self.0.notify.iter().for_each(|account| hooks.grant_privilege(account.0.clone(), Privilege::UserManager));
        hooks.admin(ADMIN_NAMESPACE, self);
    }
}

/// Converts the report in an item of a block request to its stored form.
fn parse_report(context: &Context<'_>, item: &Element) -> Option<Element> {
    let report = item.child(NAMESPACE, "report").or_else(|| item.child(LEGACY_NAMESPACE, "report"))?;
    let is_abuse = report.attribute("reason") == Some("urn:xmpp:reporting:abuse")
        || report.child(LEGACY_NAMESPACE, "abuse").is_some();
    let shorten = |text: &str| text.chars().take(TEXT_CHARS_MAX).collect::<String>();
    let ids: Vec<_> = report
        .children()
        .filter(|child| child.is(ns::STANZA_ID, "stanza-id"))
        .filter_map(|it| it.attribute("id"))
        .collect();
    let stored = Element::new(ADMIN_NAMESPACE, "report")
        .with("jid", jid_attribute(item, "jid").ok()?.as_str())
        .with("by", context.account.jid.as_str());
    let stored = stored
        .with("at", DateTime::from_unix_ms(context.now().0).to_string())
        .with("reason", if is_abuse { "abuse" } else { "spam" });
    Some(
        stored
            .with("messages", shorten(&ids.join(" ")))
            .with_text(shorten(&report.child(report.namespace(), "text").map(Element::text).unwrap_or_default())),
    )
}

impl SpamReports {
    /// Stores the reports in a block request. A JID that the account has reported before is not reported again.
    pub(crate) async fn store_reports(&self, context: &mut Context<'_>, block: &Element) -> Result<(), StoreError> {
        let mut new: Vec<_> =
            block.children().filter_map(|item| parse_report(context, item)).take(REPORTS_PER_ACCOUNT_MAX).collect();
        if new.is_empty() {
            return Ok(());
        }
        let old = context.read_value(REPORTS_KEY).await?.map(|value| parse_stored_xml(&value)).transpose()?;
        let old: Vec<_> = old.iter().flat_map(Element::children).cloned().collect();
        new.retain(|report| !old.iter().any(|other| other.attribute("jid") == report.attribute("jid")));
        let kept =
            old.iter().chain(&new).skip((old.len() + new.len()).saturating_sub(REPORTS_PER_ACCOUNT_MAX)).cloned();
        context
            .write(vec![Change::DataPut {
                key: REPORTS_KEY.into(),
                value: Element::new(ADMIN_NAMESPACE, "list").with_children(kept).to_bytes(""),
            }])
            .await?;
        context.count_event("spam_reports", "reported", new.len());
        for report in &new {
            let field = |name| report.attribute(name).unwrap_or_default().to_owned();
            context.emit(EventKind::Report, || {
                vec![
                    ("reporter", field("by")),
                    ("sender", field("jid")),
                    ("reason", field("reason")),
                    ("body", report.text()),
                ]
            });
        }
        if !new.is_empty() {
            self.announce_reports(context, &new);
        }
        Ok(())
    }

    fn announce_reports(&self, context: &Context<'_>, reports: &[Element]) {
        let line = |report: &Element| {
            let [by, jid, reason] = ["by", "jid", "reason"].map(|name| report.attribute(name).unwrap_or_default());
            format!("{by} has reported {jid} for {reason}: {:?}", report.text())
        };
        let mut message = Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(MessageType::Chat)) }
            .with_from(context.account.jid.to_domain());
        message.append(
            &Element::new(ns::CLIENT, "body").with_text(reports.iter().map(line).collect::<Vec<_>>().join("\n")),
        );
        let to = self
            .0
            .notify
            .iter()
            .filter(|it| context.domain_kind(it.0.domain()).is_some())
            .map(|it| Jid::from(it.0.clone()));
        context.send(DeliveryClass::Durable, message, &to.collect::<Vec<_>>());
    }
}

/// Deletes the reports about an account.
async fn erase_reports_about(context: &mut Context<'_>, account: &BareJid) -> IqAnswer {
    let Some(value) = context.read_value(REPORTS_KEY).await? else { return Ok(None) };
    let old = parse_stored_xml(&value)?;
    let kept = old.children().filter(|report| !refers_to(report, "jid", account)).cloned();
    let (key, kept) = (REPORTS_KEY.into(), Element::new(ADMIN_NAMESPACE, "list").with_children(kept));
    let change = match kept.nodes().is_empty() {
        true => Change::DataRemove { key },
        false => Change::DataPut { key, value: kept.to_bytes("") },
    };
    context.write(vec![change]).await?;
    Ok(None)
}

#[async_trait]
impl IqHandler for SpamReports {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let payload = request.payload()?;
        if payload.name() == "erase" {
            return erase_reports_about(context, &jid_attribute(&payload, "jid")?.to_bare()).await;
        }
        let after = payload.attribute("after").and_then(|after| BareJid::parse(after).ok());
        let page =
            context.store().data_by_account(&context.host.domain, REPORTS_KEY, after.as_ref(), PAGE_SIZE).await?;
        let mut list =
            Element::new(ADMIN_NAMESPACE, "list").with_optional("last", page.last().map(|(last, _)| last.as_str()));
        for (_, value) in page {
            list = list.with_children(parse_stored_xml(&value)?.children().cloned());
        }
        Ok(Some(list))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcript::{assert_iq_response, assert_receives, online_users, world};

    #[test]
    fn report_is_stored_and_announced_once() {
        let world = world("spam_reports.notify = ['admin@example.com']");
        let [juliet, admin] = online_users(&world, ["juliet", "admin"]);
        let report =
            format!("<report xmlns='{NAMESPACE}' reason='urn:xmpp:reporting:abuse'><text>Threats</text></report>");
        for _ in 0..2 {
            assert_iq_response(
                &juliet,
                "set",
                "",
                &format!("<block xmlns='urn:xmpp:blocking'><item jid='tybalt@example.net'>{report}</item></block>"),
                "result",
            );
        }
        assert_receives(&admin, &["juliet@example.com tybalt@example.net abuse Threats"]);
        let list =
            world.send_admin_iq("example.com", false, &format!("<list xmlns='{ADMIN_NAMESPACE}'/>")).unwrap().unwrap();
        assert_eq!(Vec::from_iter(list.children().map(Element::text)), ["Threats"]);
    }
}
