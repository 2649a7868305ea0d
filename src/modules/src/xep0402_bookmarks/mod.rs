//! XEP-0402: PEP Native Bookmarks (version 1.2.0), kept in sync with XEP-0048's bookmarks in PEP and in private XML
//! storage.
//!
//! The two PEP nodes mirror each other, and private storage is a view of them. Data that only one format can express is
//! preserved: URL bookmarks in the legacy node, and extensions in the native node.
//!
//! | file | subject |
//! |---|---|
//! | `formats` | conversion between the two formats |
//! | `shared`, `overlay` | the bookmarks that administrators define; merging them into requests and notifications |

mod formats;
mod overlay;
mod shared;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Signal};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::{Element, StanzaError};

use self::formats::{LEGACY_ITEM_ID, legacy_storage_element, to_legacy, to_native};
use self::overlay::MergedView;
use crate::groups::GroupCache;
use crate::groups::bookmarks::CHANGE_SIGNAL;
use crate::manifest::{Manifest, SettingsPlace};
use crate::refusal::Refusal;
use crate::xep0049_private::{self, ElementProvider};
use crate::xep0060_pubsub::Item;
use crate::xep0163_pep::{Conversions, LegacyImport, NodeMirror, Pep, Publication};

pub(crate) use self::formats::{LEGACY_NODE, NATIVE_NODE, room_of_item};
pub(crate) use self::overlay::SharedOverlay;
pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "rooms", section: "rooms", rank: 3 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 402,
    title: "PEP Native Bookmarks",
    version: "1.2.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};

const CONVERSION_SPEC: Spec = Spec {
    number: 411,
    title: "Bookmarks Conversion",
    version: "1.1.0",
    status: Status::Complete,
    since: "0.1.4",
    note: "",
};

/// The PEP bookmarks module.
pub struct Bookmarks {
    pub(crate) pep: Arc<Pep>,
    /// The source of shared bookmarks, unless groups are disabled.
    pub(crate) groups: Option<Arc<GroupCache>>,
}

impl Bookmarks {
    async fn open(&self, context: &mut Context<'_>) -> Result<MergedView<'_>, Refusal> {
        MergedView::open(&self.pep, context, self.groups.as_deref()).await
    }
}

/// Gives PEP the default options of both nodes, the import from private XML storage, and the rules by which each node
/// mirrors the other.
pub(crate) fn add_conversions(conversions: &mut Conversions) {
    conversions.presets.push((
        NATIVE_NODE,
        &[("access_model", "whitelist"), ("max_items", "max"), ("send_last_published_item", "never")],
    ));
    conversions.presets.push((LEGACY_NODE, &[("access_model", "whitelist")]));
    conversions
        .imports
        .push(LegacyImport { storage_key: xep0049_private::STORAGE_KEY, convert: import_legacy_bookmarks });
    // Deleting the legacy node does not delete the native bookmarks.
    conversions.mirrors.push(NodeMirror {
        source_node: LEGACY_NODE,
        target_node: NATIVE_NODE,
        convert: |legacy, native| Some(to_native(legacy_storage_element(legacy)?, native)),
    });
    let convert = |native: &[Item], legacy: &[Item]| {
        // The legacy node has one item with the whole list. An existing item keeps its id.
        let id = legacy.last().map_or(LEGACY_ITEM_ID, |item| &item.id).to_owned();
        Some(vec![(id, to_legacy(native, legacy))])
    };
    conversions.mirrors.push(NodeMirror { source_node: NATIVE_NODE, target_node: LEGACY_NODE, convert });
}

impl Module for Bookmarks {
    fn name(&self) -> &'static str {
        "bookmarks"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, CONVERSION_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature("urn:xmpp:bookmarks:1#compat").feature("urn:xmpp:bookmarks:1#compat-pep");
        hooks.account.feature("urn:xmpp:bookmarks-conversion:0");
        hooks.signal(CHANGE_SIGNAL, self);
    }
}

/// Converts the bookmarks in private XML storage into the items of both nodes.
fn import_legacy_bookmarks(private: &Element) -> Vec<Publication> {
    let Some(storage) = private.child(LEGACY_NODE, "storage") else { return Vec::new() };
    let native = to_native(storage, &[]).into_iter().map(|(id, payload)| Publication {
        node: NATIVE_NODE,
        options: &[],
        id,
        payload,
    });
    native
        .chain([Publication { node: LEGACY_NODE, options: &[], id: LEGACY_ITEM_ID.into(), payload: storage.clone() }])
        .collect()
}

#[async_trait]
impl ElementProvider for Bookmarks {
    fn handles_element(&self, element: &Element) -> bool {
        element.is(LEGACY_NODE, "storage")
    }

    async fn get(&self, context: &mut Context<'_>) -> Result<Element, StanzaError> {
        let MergedView { nodes, shared, .. } = self.open(context).await?;
        let storage = to_legacy(
            &nodes.newest_items(context, NATIVE_NODE, u32::MAX).await?,
            &nodes.newest_items(context, LEGACY_NODE, 1).await?,
        );
        nodes.close(context);
        Ok(shared.merge_into(storage))
    }

    async fn part_to_store(&self, context: &mut Context<'_>, submitted: &Element) -> Result<Element, StanzaError> {
        let view = self.open(context).await?;
        let part = view.own_part(context, submitted).await?;
        view.nodes.close(context);
        Ok(part)
    }

    async fn set(&self, context: &mut Context<'_>, submitted: &Element, part: Element) -> Result<(), StanzaError> {
        let mut view = self.open(context).await?;
        let owner = context.account.jid.clone();
        view.shared.retain_listed(submitted);
        view.nodes.ensure_node(context, LEGACY_NODE, &[])?;
        view.nodes.put_item(context, LEGACY_NODE, LEGACY_ITEM_ID, Some(part), &owner).await?;
        Ok(view.commit_and_notify(context).await?)
    }
}

/// Announces the shared bookmarks that have changed. The signal's body has one room address or URL per line.
#[async_trait]
impl Hook<Signal> for Bookmarks {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        let targets = String::from_utf8_lossy(&signal.body);
        let outcome = async { self.open(context).await?.announce(context, targets.lines().collect()).await }.await;
        if let Err(Refusal { error, .. }) = outcome {
            tracing::warn!(account = %context.account.jid, ?error, "cannot push a shared bookmark; the client gets it at its next login. Check the database");
        }
        Flow::Continue
    }
}
