//! Reports an account's removal to the services of its own host, and to those of other hosts that may refer to it.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::hooks::{AccountError, Context};
use crate::api::service::{AccountReference, HostedService};
use crate::data::store::StoreError;

pub(super) async fn notify_services(context: &Context<'_>) -> Result<(), AccountError> {
    let mut referrers = Referrers::default();
    for (domain, hosted) in context.services {
        let is_own = hosted.host == context.host.domain;
        if is_own || referrers.may_include(context, domain, hosted).await? {
            hosted.service.account_removed(context, domain).await?;
        }
    }
    Ok(())
}

/// The domains that have each kind of reference to the context's account, read once for all hosts. `None` if the store
/// cannot tell.
#[derive(Default)]
struct Referrers(BTreeMap<AccountReference, Option<BTreeSet<String>>>);

impl Referrers {
    async fn may_include(
        &mut self,
        context: &Context<'_>,
        domain: &str,
        hosted: &HostedService,
    ) -> Result<bool, StoreError> {
        let Some(references) = hosted.service.references_to(&context.account.jid) else { return Ok(true) };
        for reference in references {
            if !self.0.contains_key(&reference) {
                let domains = find_domains(context, &reference).await?;
                self.0.insert(reference.clone(), domains);
            }
            if self.0[&reference].as_ref().is_none_or(|domains| domains.contains(domain)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

async fn find_domains(
    context: &Context<'_>,
    reference: &AccountReference,
) -> Result<Option<BTreeSet<String>>, StoreError> {
    let store = context.store();
    match reference {
        AccountReference::Key(key) => store.domains_with_value(key).await.map(Some),
        AccountReference::InValue(prefix) => store.domains_mentioning(prefix, &context.account.jid).await,
    }
}
