//! Declares the example module's admin command, periodic job and personal data export.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_server::extension::async_trait;
use vesta_server::extension::engine::hooks::Context;
use vesta_server::extension::engine::store::Change;
use vesta_server::extension::management::coded::{Error, Result};
use vesta_server::extension::management::personal_data::{AccountData, Export, ExportPart};
use vesta_server::extension::management::request::{Request, Respond};
use vesta_server::extension::management::types::OneDomain;
use vesta_server::extension::management::{CommandContext, Database, Declarations, Role};
use vesta_server::extension::xmpp::{BareJid, Element};

use crate::{DRAFT_KEY, LengthLimit, NAMESPACE};

pub fn declare(declarations: &mut Declarations) {
    declarations.define(
        "brevity.show",
        "GET /domains/{domain}/brevity",
        Role::Viewer,
        "Show the longest message",
        show_limit,
    );
    declarations.define_job("brevity", Duration::from_secs(15), delete_drafts);
    declarations.define_account_data(DraftPersonalData);
}

/// Requests the message length limit from a host's instance of the module, which holds the configuration.
#[derive(Serialize, Deserialize)]
pub struct GetLimit;

impl Request for GetLimit {
    const NAME: &'static str = "urn:example:brevity:get-limit";
    type Response = usize;
}

#[async_trait]
impl Respond<GetLimit, Error> for LengthLimit {
    async fn respond(&self, _: &mut Context<'_>, _: GetLimit) -> Result<usize> {
        Ok(self.characters_max)
    }
}

#[derive(Serialize, JsonSchema)]
struct Output {
    characters_max: usize,
}

async fn show_limit(call: CommandContext, OneDomain { domain }: OneDomain) -> Result<Output> {
    call.require_host(domain.as_str())?;
    Ok(Output { characters_max: call.send_json(&domain, GetLimit).await? })
}

/// Asks an account's shard to delete the draft, because only that shard may write the account's data.
#[derive(Serialize, Deserialize)]
pub struct DeleteDraft;

impl Request for DeleteDraft {
    const NAME: &'static str = "urn:example:brevity:delete-draft";
    type Response = ();
}

#[async_trait]
impl Respond<DeleteDraft, Error> for LengthLimit {
    async fn respond(&self, context: &mut Context<'_>, _: DeleteDraft) -> Result<()> {
        Ok(context.write(vec![Change::DataRemove { key: DRAFT_KEY.into() }]).await?)
    }
}

/// The periodic job. Each run deletes a limited number of the host's drafts.
async fn delete_drafts(call: CommandContext, host: BareJid) -> Result<()> {
    let after_account = None;
    let limit = 1_000;
    for (account, _) in call.database().data_by_account(host.as_str(), DRAFT_KEY, after_account, limit).await? {
        call.send_json(&account, DeleteDraft).await?;
    }
    Ok(())
}

/// Exports an account's draft. No `erase` is needed, because an account's own values are deleted with the account.
struct DraftPersonalData;

#[async_trait]
impl AccountData for DraftPersonalData {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        let Some(draft) = database.data(account, DRAFT_KEY).await? else { return Ok(()) };
        let element = Element::new(NAMESPACE, "draft").with_text(String::from_utf8_lossy(&draft));
        Ok(export.add(ExportPart::Element(element)).await?)
    }
}
