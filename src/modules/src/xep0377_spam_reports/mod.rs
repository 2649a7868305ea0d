//! XEP-0377: Blocking Command Reports (version 0.4.1): reports that come with a block (XEP-0191).
//!
//! Reports are stored with the reporter's account, for `vesta ctl report list`, and can be sent to administrators as
//! messages.

pub(crate) mod commands;
mod requests;
mod sorted;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::extension::EventKind;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Privilege};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_engine::{DeliveryClass, StoreError};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use self::requests::{ADMIN_NAMESPACE, Report, ReportList, Request};
use crate::account::Account;
use crate::entity::{decode_stored, jid_attribute};
use crate::manifest::{ConsolePage, Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "spam", rank: 3 }])
        .with_events(&["reported"])
        .with_declarations(commands::declare_commands)
        .with_granting_keys(&["notify"])
        .with_pages(&[ConsolePage {
            name: "abuse",
            section: "moderation",
            rank: 1,
            command: "report.list",
            detail_pages: &[],
        }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 377,
    title: "Blocking Command Reports",
    version: "0.4.1",
    status: Status::Partial,
    since: "0.1.1",
    note: "reports reach this server's administrators. Optional and missing: forwarding to the origin or to third parties",
};

const NAMESPACE: &str = "urn:xmpp:reporting:1";
const LEGACY_NAMESPACE: &str = "urn:xmpp:reporting:0";
/// The key of the value that holds an account's reports. The SQL triggers that fill the table `catalog_entries` also
/// name this key, so they must change with it.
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
        for account in &self.0.notify {
            hooks.grant_privilege(account.0.clone(), Privilege::UserManager);
        }
        hooks.admin(ADMIN_NAMESPACE, self);
    }
}

/// Converts the report in an item of a block request to its stored form.
fn parse_report(context: &Context<'_>, item: &Element) -> Option<Report> {
    let report = item.child(NAMESPACE, "report").or_else(|| item.child(LEGACY_NAMESPACE, "report"))?;
    let is_abuse = report.attribute("reason") == Some("urn:xmpp:reporting:abuse")
        || report.child(LEGACY_NAMESPACE, "abuse").is_some();
    let shorten = |text: &str| text.chars().take(TEXT_CHARS_MAX).collect::<String>();
    let ids: Vec<_> = report
        .children()
        .filter(|child| child.is(ns::STANZA_ID, "stanza-id"))
        .filter_map(|it| it.attribute("id"))
        .collect();
    Some(Report {
        reported: jid_attribute(item, "jid").ok()?,
        by: context.account.jid.to_string(),
        time: DateTime::from_unix_ms(context.now().0).to_string(),
        reason: if is_abuse { "abuse" } else { "spam" }.into(),
        messages: shorten(&ids.join(" ")),
        text: shorten(&report.child(report.namespace(), "text").map(Element::text).unwrap_or_default()),
    })
}

async fn load_reports(context: &mut Context<'_>) -> Result<Vec<Report>, StoreError> {
    let Some(value) = context.read_value(REPORTS_KEY).await? else { return Ok(Vec::new()) };
    Ok(decode_stored::<ReportList>(&value)?.reports)
}

async fn save_reports(context: &Context<'_>, reports: Vec<Report>) -> Result<(), StoreError> {
    let key = REPORTS_KEY.into();
    let change = if reports.is_empty() {
        Change::DataRemove { key }
    } else {
        Change::DataPut { key, value: ReportList { last: None, reports }.encode().to_bytes("") }
    };
    context.write(vec![change]).await
}

impl SpamReports {
    /// Stores the reports in a block request. A JID that the account has reported before is not reported again.
    pub(crate) async fn store_reports(&self, context: &mut Context<'_>, block: &Element) -> Result<(), StoreError> {
        let mut new: Vec<_> =
            block.children().filter_map(|item| parse_report(context, item)).take(REPORTS_PER_ACCOUNT_MAX).collect();
        if new.is_empty() {
            return Ok(());
        }
        let old = load_reports(context).await?;
        new.retain(|report| !old.iter().any(|other| other.reported == report.reported));
        let excess = (old.len() + new.len()).saturating_sub(REPORTS_PER_ACCOUNT_MAX);
        let kept = old.iter().chain(&new).skip(excess).cloned();
        save_reports(context, kept.collect()).await?;
        context.count_event("spam_reports", "reported", new.len());
        for Report { by, reported, reason, text, .. } in &new {
            let fields = [("reporter", by), ("sender", &reported.to_string()), ("reason", reason), ("body", text)];
            context.emit(EventKind::Report, || fields.map(|(name, value)| (name, value.clone())).into());
        }
        if !new.is_empty() {
            self.announce_reports(context, &new);
        }
        Ok(())
    }

    /// Sends one message that lists the reports to the accounts in `notify`.
    fn announce_reports(&self, context: &Context<'_>, reports: &[Report]) {
        let line = |it: &Report| format!("{} has reported {} for {}: {:?}", it.by, it.reported, it.reason, it.text);
        let mut message = Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(MessageType::Chat)) }
            .with_from(context.account.jid.to_domain());
        message.append(
            &Element::new(ns::CLIENT, "body").with_text(reports.iter().map(line).collect::<Vec<_>>().join("\n")),
        );
        let to = self.0.notify.iter().map(|it| Jid::from(it.0.clone()));
        let to = to.filter(|it| context.domain_kind(it.domain()).is_some());
        context.send(DeliveryClass::Durable, message, &to.collect::<Vec<_>>());
    }
}

/// The reports of the next `PAGE_SIZE` reporters, in the order of their JIDs.
async fn list_reports(context: &Context<'_>, after: Option<BareJid>) -> IqAnswer {
    let page = context.store().data_by_account(&context.host.domain, REPORTS_KEY, after.as_ref(), PAGE_SIZE).await?;
    let mut list = ReportList { last: page.last().map(|(last, _)| last.to_string()), reports: Vec::new() };
    for (_, value) in page {
        list.reports.extend(decode_stored::<ReportList>(&value)?.reports);
    }
    Ok(Some(list.encode()))
}

#[async_trait]
impl IqHandler for SpamReports {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        match Request::decode(request.is_set(), &request.payload()?).ok_or(Condition::BadRequest)? {
            Request::List { after } => list_reports(context, after.and_then(|it| BareJid::parse(&it).ok())).await,
            Request::Erase { account } => {
                let mut reports = load_reports(context).await?;
                if !reports.is_empty() {
                    reports.retain(|report| report.reported.bare_str() != account.as_str());
                    save_reports(context, reports).await?;
                }
                Ok(None)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::sorted::ReportField::{By, Reported, Time};
    use super::*;
    use crate::transcript::{assert_iq_response, assert_receives, online_users, world};

    #[test]
    fn sorted_reports_interleave_their_reporters() {
        let world = world("");
        let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
        for (user, name) in [(&romeo, "d"), (&juliet, "bx"), (&romeo, "ax"), (&juliet, "c")] {
            let item = format!("<item jid='{name}.test'><report xmlns='{NAMESPACE}'/></item>");
            assert_iq_response(user, "set", "", &format!("<block xmlns='urn:xmpp:blocking'>{item}</block>"), "result");
            world.advance(1_000);
        }
        let host = BareJid::parse("example.com").unwrap();
        for (field, descending, search, expected) in [
            (Time, true, "", "c ax bx d"),
            (Time, false, "", "d bx ax c"),
            (Reported, false, "", "ax bx c d"),
            (By, true, "", "ax d c bx"),
            (Time, true, "Romeo d.te", "d"),
            // The first reporter's match is not the first one.
            (Reported, true, "x.test", "bx ax"),
        ] {
            for limit in 1..=4 {
                let found =
                    field.query(descending, search, limit).read(world.store(), &host).now_or_never().unwrap().unwrap();
                let names = Vec::from_iter(found.iter().map(|it| it.reported.as_str().trim_end_matches(".test")));
                assert_eq!(names, Vec::from_iter(expected.split(' ').take(limit)));
            }
        }
    }

    #[test]
    fn report_is_stored_and_announced_once() {
        let world = world("spam_reports.notify = ['admin@example.com']");
        let [juliet, admin] = online_users(&world, ["juliet", "admin"]);
        let report =
            format!("<report xmlns='{NAMESPACE}' reason='urn:xmpp:reporting:abuse'><text>Threats</text></report>");
        for _ in 0..2 {
            let payload =
                format!("<block xmlns='urn:xmpp:blocking'><item jid='tybalt@example.net'>{report}</item></block>");
            assert_iq_response(&juliet, "set", "", &payload, "result");
        }
        assert_receives(&admin, &["juliet@example.com tybalt@example.net abuse Threats"]);
        let list =
            world.send_admin_iq("example.com", false, &format!("<list xmlns='{ADMIN_NAMESPACE}'/>")).unwrap().unwrap();
        assert_eq!(Vec::from_iter(list.children().map(Element::text)), ["Threats"]);
    }
}
