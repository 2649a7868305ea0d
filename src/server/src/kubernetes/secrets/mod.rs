//! Creates a Helm release's Secrets inside the cluster, renews its certificates, and replaces its CA.
//!
//! The Secrets are the only state, and each write is conditional on the version that was read. So a run may be
//! interrupted at any point, and several may overlap.
//!
//! | module | subject |
//! |---|---|
//! | `spec` | the Secrets that the chart asks for |
//! | `secret` | reads and writes one Secret |
//! | `certificate` | parses and creates certificates |
//! | `plan` | decides the next change to the CA and the role certificates |
//! | `pods` | asks the pods which certificates they have loaded |

mod certificate;
mod plan;
mod pods;
mod secret;
mod spec;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use self::certificate::fingerprint;
use self::plan::{Planner, RoleSecret};
pub use self::pods::LOADED_METRIC;
use self::secret::{CERTIFICATE, Secret};
use self::spec::InternalTls;
pub use self::spec::Spec;
use super::{Api, ApiError, Kind};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A domain's certificate is renewed this late, because users may have told their clients to trust exactly that one.
const DOMAIN_RENEWAL_DAYS: u64 = 30;

/// Why the Secrets could not be brought up to date.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    /// A call to the API has failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// A key, certificate or password could not be generated.
    #[error("cannot generate the Secret {name}: {reason}")]
    Generate {
        /// The Secret's name.
        name: String,
        /// The library's error.
        reason: String,
    },
    /// The CA cannot sign.
    #[error("the Secret {0} has no usable CA in tls.crt and tls.key; restore it, or delete it to get a new CA")]
    UnusableCa(String),
    /// The pod was deleted.
    #[error("stopped by a signal; the next run continues from here")]
    Stopped,
}

/// One run of `vesta kubernetes secrets`.
pub struct Reconciler<'a> {
    /// The API client.
    pub api: &'a Api,
    /// The desired Secrets.
    pub spec: &'a Spec,
    /// Whether to begin a requested replacement of the CA, and to wait for the pods.
    pub replace_ca: bool,
    /// Prints a line of progress.
    pub report: fn(&str),
}

impl Reconciler<'_> {
    /// Brings all Secrets up to date. Handles SIGTERM, which a container's first process would otherwise ignore.
    pub async fn run_until_stopped(&self) -> Result<(), SecretsError> {
        tokio::select! {
            outcome = self.run() => outcome,
            () = crate::signals::wait_for_stop() => Err(SecretsError::Stopped),
        }
    }

    async fn run(&self) -> Result<(), SecretsError> {
        loop {
            match self.try_run().await {
                Err(SecretsError::Api(error)) if error.is_conflict() => {
                    (self.report)("Another process has changed a Secret. Reading them again.");
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                outcome => return outcome,
            }
        }
    }

    async fn try_run(&self) -> Result<(), SecretsError> {
        self.update_metadata().await?;
        self.restore_pruned().await?;
        self.create_passwords().await?;
        self.issue_domain_certificates().await?;
        match &self.spec.internal_tls {
            Some(tls) => self.update_internal_tls(tls).await,
            None => Ok(()),
        }
    }

    /// Gives the existing Secrets the chart's labels and annotations. This also protects the Secrets that an older
    /// chart has rendered from being pruned.
    async fn update_metadata(&self) -> Result<(), SecretsError> {
        for (name, metadata) in &self.spec.metadata {
            let mut secret = Secret::read(self.api, name).await?;
            if secret.exists() && secret.update_metadata(metadata) {
                self.write(secret, "updated the labels and annotations").await?;
            }
        }
        Ok(())
    }

    /// Restores deleted Secrets from the API server's history. `kubectl apply --prune` and Flux Kustomizations do not
    /// wait for the Job, and delete the Secrets that an older chart has rendered.
    async fn restore_pruned(&self) -> Result<(), SecretsError> {
        let Some(marker) = &self.spec.marker else { return Ok(()) };
        let marker = self.api.get(Kind::CONFIG_MAP, marker).await?.unwrap_or_default();
        let Some(version) = marker["metadata"]["resourceVersion"].as_str() else { return Ok(()) };
        for name in self.spec.metadata.keys() {
            if Secret::read(self.api, name).await?.exists() {
                continue;
            }
            match Secret::recover(self.api, name, version).await {
                Ok(Some(secret)) => self.write(secret, "restored it after pruning").await?,
                Ok(None) => {}
                // No pod starts without the Secret, so a new one is better than none.
                Err(error) => (self.report)(&format!("{name}: found no earlier version to restore. {error}")),
            }
        }
        Ok(())
    }

    async fn create_passwords(&self) -> Result<(), SecretsError> {
        for name in &self.spec.passwords {
            let mut secret = Secret::read(self.api, name).await?;
            if !secret.exists() {
                let mut bytes = [0; 16];
                aws_lc_rs::rand::fill(&mut bytes).map_err(|error| secret.cannot_generate(error))?;
                secret.set("password", &format!("{:032x}", u128::from_be_bytes(bytes)));
                self.write(secret, "created a password").await?;
            }
        }
        Ok(())
    }

    async fn issue_domain_certificates(&self) -> Result<(), SecretsError> {
        for (name, domain) in &self.spec.domains {
            let mut secret = Secret::read(self.api, name).await?;
            let expiry = secret.certificates(CERTIFICATE).first().and_then(vesta_wire::tls::expires_at);
            let is_missing_or_expiring =
                expiry.is_none_or(|expiry| expiry < (now() + DOMAIN_RENEWAL_DAYS * certificate::DAY) as i64);
            if is_missing_or_expiring {
                let pair = certificate::self_signed(domain, now()).map_err(|error| secret.cannot_generate(error))?;
                secret.set_pair(&pair);
                self.write(secret, "issued a self-signed certificate").await?;
            }
        }
        Ok(())
    }

    async fn update_internal_tls(&self, tls: &InternalTls) -> Result<(), SecretsError> {
        let mut reported = None;
        loop {
            let planner = self.read_state(tls).await?;
            let Some(step) = planner.next_step()? else {
                (self.report)(&format!(
                    "The certificates are up to date. The CA has generation {}.",
                    planner.generation()
                ));
                return Ok(());
            };
            if step.needs_confirmation
                && let Some(pod) = pods::find_outdated(self.api, &tls.pod_selector, &planner.roles).await?
            {
                if !self.replace_ca {
                    (self.report)("The CA is being replaced. The CronJob's next run continues with that.");
                    return Ok(());
                }
                if reported.as_ref() != Some(&pod) {
                    (self.report)(&format!("Waiting for pod {}: {}.", pod.name, pod.reason));
                }
                reported = Some(pod);
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            reported = None;
            for secret in step.writes {
                self.write(secret, step.description).await?;
            }
        }
    }

    async fn read_state<'a>(&self, tls: &'a InternalTls) -> Result<Planner<'a>, SecretsError> {
        let mut roles = Vec::new();
        for (role, name) in tls.role_secrets() {
            roles.push(RoleSecret { role, secret: Secret::read(self.api, name).await? });
        }
        // The CA is read last. With an outdated CA and current roles, this run would undo another run's replacement.
        let ca = Secret::read(self.api, &tls.ca).await?;
        Ok(Planner { tls, ca, roles, replace_ca: self.replace_ca, now: now() })
    }

    async fn write(&self, mut secret: Secret, description: &str) -> Result<(), SecretsError> {
        if let Some(metadata) = self.spec.metadata.get(&secret.name) {
            secret.update_metadata(metadata);
        }
        secret.write(self.api).await?;
        (self.report)(&format!("{}: {description}.", secret.name));
        Ok(())
    }
}

/// Seconds since 1970.
fn now() -> u64 {
    crate::clock::now().0 / 1000
}
