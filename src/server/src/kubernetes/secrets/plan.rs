//! Decides the next change to the CA and the role certificates, without I/O.
//!
//! The roles converge on whichever CA is in the CA's Secret. So a replaced, a lost and a restored CA are the same case.

use vesta_wire::tls::{NodeIdentity, PemCertificateAndKey, Role, create_ca, issue_certificate};

use super::SecretsError;
use super::certificate::{Certificate, DAY, fingerprint, from_pem, is_signed_by, to_pem, validity};
use super::secret::{CERTIFICATE, Secret, TRUSTED};
use super::spec::InternalTls;

const CA_DAYS: u64 = 7300;
/// The annotation that records `internalTls.caGeneration` at the CA's creation.
const GENERATION: &str = "vesta-ca-generation";
/// The annotation that identifies the CA to which [`GENERATION`] refers. `helm rollback` restores an old CA, but keeps
/// both annotations.
const FINGERPRINT: &str = "vesta-ca-fingerprint";
/// The annotation with the chart values that a certificate was issued with. Older charts use it too.
const SETTINGS: &str = "vesta-settings";
/// The annotation with the time at which a certificate is renewed. Older charts use it too.
const RENEW_AFTER: &str = "vesta-renew-after";

/// The Secret with one role's certificate, its key and the CAs that it trusts.
#[derive(Clone)]
pub(super) struct RoleSecret {
    pub role: Role,
    pub secret: Secret,
}

impl RoleSecret {
    /// The fingerprint that a pod reports once it has loaded this Secret.
    pub fn fingerprint(&self) -> String {
        fingerprint(&[self.secret.certificates(TRUSTED), self.secret.certificates(CERTIFICATE)].concat())
    }
}

/// A change to a role's Secret. The variants are in the order in which they are applied: a change waits until no role
/// needs an earlier variant, and never makes an earlier variant necessary.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Create,
    TrustNewCa,
    Reissue,
    DropOldCa,
    Renew,
}

impl Change {
    fn description(self) -> &'static str {
        match self {
            Self::Create => "issued a certificate",
            Self::TrustNewCa => "added the new CA",
            Self::Reissue => "issued a certificate from the new CA",
            Self::DropOldCa => "removed the old CA",
            Self::Renew => "renewed the certificate",
        }
    }
}

/// Writes that are safe in any order, also if only some succeed.
pub(super) struct Step {
    pub writes: Vec<Secret>,
    pub description: &'static str,
    /// Whether every pod must first have loaded the present content of its Secret.
    pub needs_confirmation: bool,
}

/// The desired and the present state.
pub(super) struct Planner<'a> {
    pub tls: &'a InternalTls,
    pub ca: Secret,
    pub roles: Vec<RoleSecret>,
    /// Whether this run may replace a CA whose generation is outdated.
    pub replace_ca: bool,
    /// Seconds since 1970.
    pub now: u64,
}

impl Planner<'_> {
    /// Returns `None` if all Secrets are up to date.
    pub fn next_step(&self) -> Result<Option<Step>, SecretsError> {
        let is_replacement_due = || self.replace_ca && self.generation() < self.tls.ca_generation;
        if !self.ca.exists() || is_replacement_due() {
            return self.new_ca().map(Some);
        }
        let ca = self.usable_ca().ok_or_else(|| SecretsError::UnusableCa(self.ca.name.clone()))?;
        let Some(change) = self.roles.iter().filter_map(|role| self.needed_change(role, &ca)).min() else {
            return Ok(None);
        };
        let affected = self.roles.iter().filter(|role| self.needed_change(role, &ca) == Some(change));
        Ok(Some(Step {
            writes: affected.map(|role| self.apply(change, role, &ca)).collect::<Result<_, _>>()?,
            description: change.description(),
            needs_confirmation: matches!(change, Change::Reissue | Change::DropOldCa),
        }))
    }

    /// The value of `internalTls.caGeneration` when the CA was created, or 0 for a CA from elsewhere.
    pub fn generation(&self) -> u64 {
        if self.ca.annotation(FINGERPRINT) != fingerprint(&self.ca.certificates(CERTIFICATE)) {
            return 0;
        }
        self.ca.annotation(GENERATION).parse().unwrap_or(0)
    }

    fn new_ca(&self) -> Result<Step, SecretsError> {
        let mut secret = self.ca.clone();
        secret.set_pair(&create_ca(validity(self.now, CA_DAYS)).map_err(|error| self.ca.cannot_generate(error))?);
        secret.annotate(GENERATION, self.tls.ca_generation);
        secret.annotate(FINGERPRINT, fingerprint(&secret.certificates(CERTIFICATE)));
        secret.protect_from_rollback();
        Ok(Step { writes: vec![secret], description: "created a new CA", needs_confirmation: false })
    }

    /// The CA's certificate, if it verifies a signature of the CA's key.
    fn usable_ca(&self) -> Option<Certificate> {
        let ca = self.ca.certificates(CERTIFICATE).into_iter().next()?;
        let sample = self.issue(Role::Administrator).ok()?;
        is_signed_by(&from_pem(&sample.certificate), &ca).then_some(ca)
    }

    /// The first change that a role's Secret needs to agree with `ca` and the chart's values.
    fn needed_change(&self, RoleSecret { secret, .. }: &RoleSecret, ca: &Certificate) -> Option<Change> {
        let chain = secret.certificates(CERTIFICATE);
        let trusted = secret.certificates(TRUSTED);
        let renew_after: u64 = secret.annotation(RENEW_AFTER).parse().unwrap_or(0);
        if chain.is_empty() {
            Some(Change::Create)
        } else if !trusted.contains(ca) {
            Some(Change::TrustNewCa)
        } else if !is_signed_by(&chain, ca) {
            Some(Change::Reissue)
        } else if trusted.len() > 1 {
            Some(Change::DropOldCa)
        } else if self.now >= renew_after || secret.annotation(SETTINGS) != self.settings() {
            Some(Change::Renew)
        } else {
            None
        }
    }

    /// Returns a copy of the role's Secret with the change made.
    fn apply(&self, change: Change, role: &RoleSecret, ca: &Certificate) -> Result<Secret, SecretsError> {
        let mut secret = role.secret.clone();
        match change {
            Change::Create | Change::TrustNewCa => secret.set(TRUSTED, &to_pem(&self.all_cas(ca))),
            Change::DropOldCa => secret.set(TRUSTED, &to_pem(std::slice::from_ref(ca))),
            Change::Reissue | Change::Renew => {}
        }
        if matches!(change, Change::Create | Change::Reissue | Change::Renew) {
            secret.set_pair(&self.issue(role.role).map_err(|error| role.secret.cannot_generate(error))?);
            secret.annotate(SETTINGS, self.settings());
            secret.annotate(RENEW_AFTER, self.now + u64::from(self.tls.days.get()) * DAY / 2);
        } else {
            secret.protect_from_rollback();
        }
        Ok(secret)
    }

    /// `ca`, and every other CA that a role trusts.
    fn all_cas(&self, ca: &Certificate) -> Vec<Certificate> {
        let mut all = vec![ca.clone()];
        for trusted in self.roles.iter().flat_map(|role| role.secret.certificates(TRUSTED)) {
            if !all.contains(&trusted) {
                all.push(trusted);
            }
        }
        all
    }

    fn issue(&self, role: Role) -> Result<PemCertificateAndKey, vesta_wire::tls::IssueError> {
        issue_certificate(
            &self.ca.pair(),
            &NodeIdentity { role, name: None },
            validity(self.now, self.tls.days.get().into()),
        )
    }

    /// The value of the annotation [`SETTINGS`]. A change of it renews the certificates.
    fn settings(&self) -> String {
        format!("rotation={},days={}", self.tls.rotation, self.tls.days)
    }
}
