//! Sends a connection manager's report to each router, with only the changes that this router lacks, and completes the
//! answers.

use std::collections::HashMap;

use bytes::Bytes;
use vesta_admin::nodes::report_parts::{Certificates, ReportParts};
use vesta_admin::nodes::{Directive, ExtendedDirective, Report, SettingsRequest};
use vesta_admin::settings::Entry;
use vesta_connection_manager::ManagerControl;

#[derive(Default)]
pub(super) struct ReportExchange {
    parts: ReportParts,
    /// The manager's count of changes when `parts` got its certificates.
    certificate_change_count: Option<u64>,
    /// The version of the parts that each linked router has, by its id. Routers of earlier releases have no entry.
    known_versions: HashMap<u64, String>,
    /// The router whose settings this manager follows: the first that has answered the last report with a hash.
    settings_router: Option<u64>,
}

impl ReportExchange {
    /// Sends `report` with the certificates, and returns the answers in the order of the routers' ids. `settings` are
    /// those whose hash the report has. `None` if all linked routers are too old to take reports.
    pub(super) async fn send(
        &mut self,
        control: &ManagerControl,
        report: Report,
        settings: &[Entry],
    ) -> Option<Vec<Directive>> {
        let change_count = Some(control.certificate_change_count());
        if change_count != self.certificate_change_count {
            self.parts.set_certificates(certificates(control));
            self.certificate_change_count = change_count;
        }
        self.parts.set_log_lines(&report);
        // Routers that are no longer linked are forgotten, because they may restart.
        let known_versions = std::mem::take(&mut self.known_versions);
        let mut encoded = HashMap::new();
        let report_for = |router: u64| {
            let known_version = known_versions.get(&router);
            if known_version.is_some() {
                // A slow router stores the report even if its answer comes too late. Otherwise its next answer says so.
                self.known_versions.insert(router, self.parts.version().to_owned());
            }
            let is_followed = self.settings_router.is_none_or(|followed| followed == router);
            let request = if is_followed { SettingsRequest::Changes } else { SettingsRequest::Nothing };
            let encode = || {
                let mut extended = self.parts.for_router(report.clone(), known_version.map_or("", String::as_str));
                extended.settings_request = request;
                Bytes::from(serde_json::json!(extended).to_string())
            };
            encoded.entry((known_version, request)).or_insert_with(encode).clone()
        };
        let answers = control.exchange_reports(report_for).await?;
        Some(self.receive(answers, settings))
    }

    fn receive(&mut self, answers: Vec<(u64, Bytes)>, settings: &[Entry]) -> Vec<Directive> {
        self.settings_router = None;
        let mut directives = Vec::new();
        for (router, answer) in answers {
            let Ok(mut answer) = serde_json::from_slice::<ExtendedDirective>(&answer) else { continue };
            match answer.parts_version.take() {
                Some(version) => self.known_versions.insert(router, version),
                None => self.known_versions.remove(&router),
            };
            let directive = answer.into_complete(settings);
            if !directive.settings_hash.is_empty() {
                self.settings_router.get_or_insert(router);
            }
            directives.push(directive);
        }
        directives
    }
}

fn certificates(control: &ManagerControl) -> Certificates {
    let mut acme_statuses = control.acme_statuses();
    let mut certificates = Certificates::new();
    for report in super::domains::certificate_reports(control) {
        let last_failure = acme_statuses.remove(&report.name).and_then(|status| status.last_failure);
        let acme_error = last_failure.map(|(_failed_at, cause)| cause);
        certificates.insert(report.name.clone(), (report, acme_error));
    }
    certificates
}
