//! Adds a new account to the groups that list every account. The module's job adds those that this hook has missed.

use async_trait::async_trait;
use vesta_engine::hooks::{AccountCreated, Context, Flow, Hook};
use vesta_xmpp::StanzaError;

use crate::entity::values_by_account;
use crate::groups::Groups;
use crate::groups::membership::Mark;
use crate::groups::requests::Request;
use crate::groups::stored::{ALL_ACCOUNTS_KEY, Header, service_domain};
use crate::probe_name;

#[async_trait]
impl Hook<AccountCreated> for Groups {
    async fn on(&self, context: &mut Context<'_>, _: &mut AccountCreated) -> Flow {
        if let Err(error) = self.add_new_account(context).await {
            tracing::warn!(account = %context.account.jid, %error, "cannot add a new account to its groups; will retry");
        }
        Flow::Continue
    }
}

impl Groups {
    async fn add_new_account(&self, context: &Context<'_>) -> Result<(), StanzaError> {
        let account = &context.account.jid;
        if probe_name::matches(account) || self.cache.current(context).await?.has_no_groups() {
            return Ok(());
        }
        for (group, mark) in values_by_account(context, &service_domain(account.domain()), ALL_ACCOUNTS_KEY).await? {
            let is_rule = Header::read(context.store(), &group).await?.is_some_and(|header| header.is_rule);
            if is_rule && Mark::parse(&mark) == Mark::Standing {
                continue;
            }
            let new_members = [account.clone().into()];
            context.ask_shard(&group, Request::Add(new_members.into())).await?;
        }
        Ok(())
    }
}
