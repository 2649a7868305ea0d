//! The command that lists an account's third-party push registrations together with its OMEMO devices.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_management::Role::Viewer;
use vesta_management::coded::Result;
use vesta_management::list::Page;
use vesta_management::types::OneAccount;
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::Element;

use super::stored::STORAGE_KEY;
use crate::entity::attribute_or_empty;
use crate::xep0060_pubsub::item_collection;

/// The nodes with OMEMO's device lists.
const DEVICE_LIST_NODES: [&str; 2] = ["eu.siacs.conversations.axolotl.devicelist", "urn:xmpp:omemo:2:devices"];

pub(crate) fn declare(it: &mut Declarations) {
    let text = "Devices. Lists the account's OMEMO devices and registrations at third-party push services.";
    it.define("user.devices", "GET /users/{account}/devices", Viewer, text, list_omemo_devices);
}

#[derive(Serialize, JsonSchema)]
struct Device {
    /// `OMEMO` for a published key, or `push` for a push registration.
    kind: &'static str,
    /// The OMEMO device id, or the push service.
    id: String,
    label: String,
}

/// Appends an element and all of its descendants to `found`.
fn collect_descendants<'a>(element: &'a Element, found: &mut Vec<&'a Element>) {
    found.push(element);
    element.children().for_each(|child| collect_descendants(child, found));
}

/// Lists the account's third-party push registrations, and then its OMEMO devices.
async fn list_omemo_devices(call: CommandContext, OneAccount { account }: OneAccount) -> Result<Page<Device>> {
    call.require_account(&account).await?;
    // Each stored value comes with its kind of device, and the attribute that identifies such a device.
    let mut values =
        Vec::from_iter(call.database().data(&account, STORAGE_KEY).await?.map(|value| ("push", "jid", value)));
    for list in DEVICE_LIST_NODES {
        let any_position = 0..=u64::MAX;
        let limit = 1;
        let items = call.database().items(&account, &item_collection(list), any_position, limit).await?;
        values.extend(items.into_iter().map(|(_, value)| ("OMEMO", "id", value)));
    }
    let mut devices = Vec::new();
    for (kind, id_attribute, value) in values {
        let root = Element::parse(&value).map_err(|cause| invalid!("xml-invalid", "{cause}", cause))?;
        let mut elements = Vec::new();
        collect_descendants(&root, &mut elements);
        elements.retain(|element| {
            element.attribute(id_attribute).is_some() && (kind == "push" || element.name() == "device")
        });
        // The devices of the built-in app server are left out, because the command `push.devices` lists them.
        elements.retain(|element| element.children().all(|child| child.name() != "native"));
        devices.extend(elements.iter().map(|it| Device {
            kind,
            id: attribute_or_empty(it, id_attribute),
            label: attribute_or_empty(it, "label"),
        }));
    }
    Ok(devices.into_iter().collect())
}
