//! A group's description. It is the property `description`, which imports and Openfire's REST API use too.

use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_management::types::Properties;
use vesta_xmpp::BareJid;

use crate::groups::stored::{DESCRIPTION_PREFIX, find_description};

/// Sets the description in `properties`. An empty text removes the description.
pub(super) fn replace(properties: &mut Properties, text: &str) {
    properties.properties.retain(|it| !it.starts_with(DESCRIPTION_PREFIX));
    if !text.is_empty() {
        properties.properties.push([DESCRIPTION_PREFIX, text].concat());
    }
}

pub(super) async fn read(call: &CommandContext, group: &BareJid) -> Result<String> {
    Ok(find_description(&call.properties(group).await?.properties).to_owned())
}

pub(super) async fn write(call: &CommandContext, group: &BareJid, text: &str) -> Result<()> {
    let mut properties = call.properties(group).await?;
    replace(&mut properties, text);
    call.save_properties(group, &properties).await
}
