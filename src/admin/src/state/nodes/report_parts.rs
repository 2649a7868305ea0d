//! Leaves the large parts of a connection manager's report out while a router has them: the certificates and the log
//! lines.
//!
//! Each report names the *version* of these parts, and each answer names the version that the router has. The next
//! report has only the parts that have changed since. A router that names no version gets all of them: it is of an
//! earlier release, or has lost them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_notice::Notice;

use super::changes::{ChangeLog, differing_keys};
use super::{ExtendedReport, Report};
use crate::state::certificates::CertificateReport;

/// A part that a report can leave out.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Part {
    Certificate(String),
    LogLines,
}

/// Each name's certificate, with the cause of its last failed ACME order.
pub type Certificates = BTreeMap<String, (CertificateReport, Option<Notice>)>;

/// A connection manager's record of the parts, and of their recent changes.
#[derive(Default)]
pub struct ReportParts {
    log: ChangeLog<Part>,
    version_count: u64,
    certificates: Certificates,
    log_lines: Value,
}

impl ReportParts {
    /// The current version of the parts.
    pub fn version(&self) -> &str {
        self.log.version()
    }

    /// Replaces the certificates.
    pub fn set_certificates(&mut self, certificates: Certificates) {
        let names = differing_keys(&self.certificates, &certificates);
        self.certificates = certificates;
        self.record(names.into_iter().map(Part::Certificate).collect());
    }

    /// Takes note of the next report's log lines.
    pub fn set_log_lines(&mut self, report: &Report) {
        let lines = json!([report.warnings, report.process.info_lines]);
        if lines != self.log_lines {
            self.log_lines = lines;
            self.record([Part::LogLines].into());
        }
    }

    fn record(&mut self, parts: BTreeSet<Part>) {
        if !parts.is_empty() {
            self.version_count += 1;
            self.log.record(self.version_count.to_string(), parts);
        }
    }

    /// Gives `report`, which has its log lines but no certificates, the parts that a router with `known_version` lacks.
    pub fn for_router(&self, report: Report, known_version: &str) -> ExtendedReport {
        let changes = self.log.since(known_version);
        let mut extended = ExtendedReport { report, parts_version: self.version().to_owned(), ..Default::default() };
        match &changes {
            None => self.certificates.values().for_each(|certificate| extended.add_certificate(certificate)),
            Some(changes) => {
                for part in &changes.keys {
                    if let Part::Certificate(name) = part
                        && let Some(certificate) = self.certificates.get(name)
                    {
                        extended.add_certificate(certificate);
                    }
                }
                if !changes.keys.contains(&Part::LogLines) {
                    extended.report.warnings.clear();
                    extended.report.process.info_lines.clear();
                }
            }
        }
        ExtendedReport { changed_parts: changes, ..extended }
    }
}

impl ExtendedReport {
    fn add_certificate(&mut self, (certificate, acme_error): &(CertificateReport, Option<Notice>)) {
        let expires_seconds = (certificate.validity.end / 1000) as i64;
        self.report.certificates.push((certificate.name.clone(), expires_seconds));
        self.report.certificate_details.push(certificate.clone());
        if let Some(error) = acme_error {
            self.acme_errors.insert(certificate.name.clone(), error.clone());
        }
    }

    /// Takes the parts that this report has left out from the previous one.
    pub(super) fn complete(&mut self, mut previous: Self) {
        let Some(changes) = self.changed_parts.take() else { return };
        if changes.since != previous.parts_version {
            // The next report brings everything that has changed since this version.
            self.parts_version = take(&mut previous.parts_version);
        }
        if !changes.keys.contains(&Part::LogLines) {
            self.report.warnings = take(&mut previous.report.warnings);
            self.report.process.info_lines = take(&mut previous.report.process.info_lines);
        }
        if changes.keys.iter().any(|part| matches!(part, Part::Certificate(_))) {
            let is_unchanged = |name: &String| !changes.keys.contains(&Part::Certificate(name.clone()));
            previous.report.certificates.retain(|(name, _)| is_unchanged(name));
            previous.report.certificate_details.retain(|it| is_unchanged(&it.name));
            previous.acme_errors.retain(|name, _| is_unchanged(name));
            previous.report.certificates.append(&mut self.report.certificates);
            previous.report.certificate_details.append(&mut self.report.certificate_details);
            previous.acme_errors.append(&mut self.acme_errors);
        }
        self.report.certificates = previous.report.certificates;
        self.report.certificate_details = previous.report.certificate_details;
        self.acme_errors = previous.acme_errors;
    }
}
