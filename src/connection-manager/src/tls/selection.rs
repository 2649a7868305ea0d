//! Selects the certificate for a name.
//!
//! A virtual host, or another name that has a certificate, uses the first of these that it has:
//!
//! 1. its own: from configured files, or else an upload, or else from ACME;
//! 2. an inherited one: the own certificate of a parent domain or of the first host, if it covers the name;
//! 3. a generated one.
//!
//! Any other name, such as `xmpp.example.com`, gets the certificate of its nearest parent.

use std::collections::HashMap;
use std::sync::Arc;

use vesta_xmpp::jid::domain_and_parents;

use super::host_tls::HostTls;
use super::sources::{Entry, Upload};
use super::summary::ServedCertificate;

/// The certificates of all names. Each name is in the form of a ClientHello: in lower case and with A-labels.
#[derive(Clone, Debug)]
pub(super) struct CertificateTable {
    /// The first host. Its entry always has a certificate.
    pub(super) default_name: String,
    pub(super) entries: HashMap<String, Arc<Entry>>,
    pub(super) uploads: HashMap<String, Arc<Upload>>,
}

impl CertificateTable {
    /// The certificate for a missing or unknown name.
    pub(super) fn default_certificate(&self) -> Arc<HostTls> {
        self.select(&self.default_name).expect("the first host has a certificate")
    }

    /// The certificate of a name or of its nearest parent. `None` if no certificate is related to the name.
    pub(super) fn select(&self, name: &str) -> Option<Arc<HostTls>> {
        let is_known = |name: &&str| self.entries.contains_key(*name) || self.uploaded(name).is_some();
        let Some(nearest) = domain_and_parents(name).find(is_known) else { return self.inherited(name) };
        self.own(nearest)
            .or_else(|| self.inherited(nearest))
            .or_else(|| self.inherited(name))
            .or_else(|| self.entries.get(nearest)?.host_tls.load_full())
    }

    /// The name's own certificate, unless it is generated.
    pub(super) fn own(&self, name: &str) -> Option<Arc<HostTls>> {
        let Some(entry) = self.entries.get(name) else { return self.uploaded(name) };
        if entry.is_configured {
            return entry.host_tls.load_full();
        }
        self.uploaded(name).or_else(|| entry.host_tls.load_full().filter(|it| !it.summary.is_self_signed))
    }

    /// The certificate of another name that covers this one, as a wildcard does.
    pub(super) fn inherited(&self, name: &str) -> Option<Arc<HostTls>> {
        let parents = domain_and_parents(name).skip(1);
        let candidates = parents.chain([self.default_name.as_str()]);
        candidates.filter_map(|other| self.own(other)).find(|it| it.summary.covers(name))
    }

    fn uploaded(&self, name: &str) -> Option<Arc<HostTls>> {
        self.uploads.get(name)?.host_tls.clone()
    }

    /// The virtual hosts and the other names that have a certificate, each also in its Unicode form.
    pub(super) fn names(&self) -> impl Iterator<Item = (&str, &str)> {
        let entries = self.entries.iter().map(|(name, entry)| (name.as_str(), entry.files.host.as_str()));
        let others =
            self.uploads.iter().filter(|(name, it)| it.host_tls.is_some() && !self.entries.contains_key(*name));
        entries.chain(others.map(|(name, upload)| (name.as_str(), upload.host.as_str())))
    }

    /// Describes a name's certificate. `None` if it is inherited.
    pub(super) fn describe(&self, name: &str, host: &str) -> Option<ServedCertificate> {
        if self.own(name).is_none() && self.inherited(name).is_some() {
            return None;
        }
        let is_configured = self.entries.get(name).is_some_and(|entry| entry.is_configured);
        Some(ServedCertificate {
            name: host.to_owned(),
            is_configured,
            is_uploaded: !is_configured && self.uploaded(name).is_some(),
            summary: self.select(name)?.summary.clone(),
        })
    }
}
