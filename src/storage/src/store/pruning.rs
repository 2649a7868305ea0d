//! Finds the domains with messages to prune, in a number of statements that does not depend on the domains, and prunes
//! one domain on request.

use vesta_engine::message_store::StoredId;
use vesta_engine::store::{DomainRetention, Expiry, PruningPart, PruningTask};
use vesta_engine::{StoreError, Timestamp};

use super::SqlStore;
use crate::statements::message_store::due;

impl SqlStore {
    /// Implements [`Store::due_pruning`](vesta_engine::Store::due_pruning).
    pub(super) async fn find_pruning_tasks(
        &self,
        domains: &[DomainRetention<'_>],
        now: Timestamp,
    ) -> Result<Vec<PruningTask>, StoreError> {
        let expiries = self.cutoffs.publish(&self.reader, domains).await?;
        let mut tasks = vec![PruningTask::RemovedAccounts];
        for (domain, expiry) in due::due_domains(&self.reader, expiries).await? {
            tasks.push(PruningTask::Expired(domain.into(), expiry));
        }
        let services = due::due_services(&self.reader, now).await?;
        // The messages of a service that is no longer served stay.
        for retention in domains.iter().filter(|it| it.is_service && services.contains(it.domain)) {
            tasks.push(PruningTask::Expired(retention.domain.into(), Expiry::PerEntity(now)));
        }
        Ok(tasks)
    }

    /// Implements [`Store::log_prune`](vesta_engine::Store::log_prune).
    pub(super) async fn prune_domain(&self, domain: &str, cutoff: StoredId, limit: u64) -> Result<u64, StoreError> {
        let retention = DomainRetention { domain, cutoff, is_service: false, is_led: true };
        let expiries = self.cutoffs.publish(&self.reader, &[retention]).await?;
        let mut deleted = self.prune_up_to(&PruningTask::RemovedAccounts, limit).await?;
        for (domain, expiry) in expiries {
            deleted += self.prune_up_to(&PruningTask::Expired(domain.into(), expiry), limit - deleted).await?;
        }
        Ok(deleted)
    }

    /// Takes steps until the task is complete, or `limit` messages are deleted. Returns their number.
    pub(super) async fn prune_up_to(&self, task: &PruningTask, limit: u64) -> Result<u64, StoreError> {
        let part = PruningPart::whole();
        let mut deleted = 0;
        while deleted < limit {
            let step = self.pruner.step(&self.reader, task, &part, limit - deleted).await?;
            deleted += step.deleted;
            if !step.has_more {
                break;
            }
        }
        Ok(deleted)
    }
}
