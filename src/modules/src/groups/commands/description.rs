//! A group's description. It is the property `description`, which imports and Openfire's REST API use too.

use std::collections::BTreeMap;

use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_management::types::Properties;
use vesta_xmpp::BareJid;

const PREFIX: &str = "description=";

fn find(properties: &Properties) -> String {
    properties.properties.iter().rev().find_map(|it| it.strip_prefix(PREFIX)).unwrap_or_default().to_owned()
}

/// An empty text removes the description.
pub(super) fn replace(properties: &mut Properties, text: &str) {
    properties.properties.retain(|it| !it.starts_with(PREFIX));
    properties.properties.extend((!text.is_empty()).then(|| [PREFIX, text].concat()));
}

pub(super) async fn read(call: &CommandContext, group: &BareJid) -> Result<String> {
    Ok(find(&call.properties(group).await?))
}

/// The descriptions of a service's groups, by address.
pub(super) async fn read_all(call: &CommandContext, service: &BareJid) -> Result<BTreeMap<String, String>> {
    let all = call.properties_in_domain(service.domain()).await?;
    Ok(all.into_iter().map(|(group, properties)| (group, find(&properties))).collect())
}

pub(super) async fn write(call: &CommandContext, group: &BareJid, text: &str) -> Result<()> {
    let mut properties = call.properties(group).await?;
    replace(&mut properties, text);
    call.save_properties(group, &properties).await
}
