//! An account's memberships in its export, and its address in groups' properties.

use async_trait::async_trait;
use vesta_engine::rename::Rename;
use vesta_management::coded::Result;
use vesta_management::personal_data::{AccountData, Export, ExportPart};
use vesta_management::{CommandContext, Database};
use vesta_xmpp::BareJid;

use crate::groups::membership::groups_of;
use crate::groups::stored::{GROUP_KEY, member_key};

const MEMBERSHIP_KIND: &str = "group";

pub(super) struct GroupPersonalData;

#[async_trait]
impl AccountData for GroupPersonalData {
    /// Updates the properties in which the importer and Openfire's REST API keep the administrators of the account's
    /// groups.
    async fn rename(&self, call: &CommandContext, rename: &Rename) -> Result<()> {
        for group in groups_of(call.database(), &rename.new).await?.into_keys() {
            let mut notes = call.properties(&group).await?;
            let before = notes.properties.clone();
            for line in &mut notes.properties {
                if let Some((key @ ("admin" | "administrators"), list)) = line.split_once('=') {
                    // With a comma at each end, only whole entries match. The next line removes those commas again.
                    let list = format!(",{list},").replace(&format!(",{},", rename.old), &format!(",{},", rename.new));
                    *line = format!("{key}={}", &list[1..list.len() - 1]);
                }
            }
            if notes.properties != before {
                call.save_properties(&group, &notes).await?;
            }
        }
        Ok(())
    }

    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        let key = member_key(account);
        export.add_memberships(database, MEMBERSHIP_KIND, &key, GROUP_KEY).await?;
        for (group, header) in groups_of(database, account).await? {
            if header.is_rule && database.data(&group, &key).await?.is_none() {
                let details = Some(header.to_element(""));
                export
                    .add(ExportPart::Membership { kind: MEMBERSHIP_KIND, entity: group.to_string(), details })
                    .await?;
            }
        }
        Ok(())
    }
}
