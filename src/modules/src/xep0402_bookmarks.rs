//! XEP-0402: PEP Native Bookmarks (version 1.2.0), kept in sync with XEP-0048's bookmarks in PEP and in private XML storage.
//!
//! The two PEP nodes mirror each other, and private storage is a view of them. Data that only one format can express is preserved: URL
//! bookmarks in the legacy node, and extensions in the native node.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Hooks};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::{BareJid, Element, StanzaError};

use crate::xep0049_private::{self, ElementProvider};
use crate::xep0060_pubsub::Item;
use crate::xep0163_pep::{Conversions, LegacyImport, NodeMirror, Pep, Publication};

pub use crate::switch::Switch as Config;

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 402,
    title: "PEP Native Bookmarks",
    version: "1.2.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};
const LEGACY_BOOKMARKS_SPEC: Spec = Spec {
    number: 48,
    title: "Bookmarks",
    version: "1.2",
    status: Status::Complete,
    since: "0.1.1",
    note: "in PEP and in private XML storage, converted both ways",
};

pub(crate) const NATIVE_NODE: &str = "urn:xmpp:bookmarks:1";
pub(crate) const LEGACY_NODE: &str = "storage:bookmarks";
const LEGACY_ITEM_ID: &str = "current";

/// The PEP bookmarks module.
pub struct Bookmarks(pub(crate) Arc<Pep>);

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
        Some(vec![(legacy.last().map_or(LEGACY_ITEM_ID, |item| &item.id).to_owned(), to_legacy(native, legacy))])
    };
    conversions.mirrors.push(NodeMirror { source_node: NATIVE_NODE, target_node: LEGACY_NODE, convert });
}

impl Module for Bookmarks {
    fn name(&self) -> &'static str {
        "bookmarks"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, LEGACY_BOOKMARKS_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature("urn:xmpp:bookmarks:1#compat").feature("urn:xmpp:bookmarks:1#compat-pep");
    }
}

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

fn legacy_storage_element(legacy: &[Item]) -> Option<&Element> {
    legacy.last()?.payload.as_ref().filter(|payload| payload.is(LEGACY_NODE, "storage"))
}

fn room_jid(conference: &Element) -> Option<BareJid> {
    BareJid::parse(conference.attribute("jid").filter(|_| conference.is(LEGACY_NODE, "conference"))?).ok()
}

/// Copies the fields that both bookmark formats share into a `<conference/>` in `namespace`.
fn translate_conference(conference: &Element, namespace: &str) -> Element {
    let text = |name| {
        conference
            .child(conference.namespace(), name)
            .map(|child| Element::new(namespace, name).with_text(child.text()))
    };
    let translated = Element::new(namespace, "conference").with_optional("name", conference.attribute("name"));
    translated
        .with_optional("autojoin", conference.attribute("autojoin"))
        .with_children(["nick", "password"].into_iter().filter_map(text))
}

fn to_native(storage: &Element, native: &[Item]) -> Vec<(String, Element)> {
    let before: BTreeMap<_, _> = native.iter().filter_map(|it| Some((it.id.as_str(), it.payload.as_ref()?))).collect();
    let convert = |conference: &Element| {
        let room = room_jid(conference)?.to_string();
        let before = before.get(room.as_str()).copied();
        Some((room, update_native(conference, before)))
    };
    storage.children().filter_map(convert).collect::<BTreeMap<_, _>>().into_iter().collect()
}

fn group_by_name<'a>(elements: impl Iterator<Item = &'a Element>) -> BTreeMap<(&'a str, &'a str), Vec<&'a Element>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    elements.for_each(|it| groups.entry((it.namespace(), it.name())).or_default().push(it));
    groups
}

/// Builds the native bookmark from one that a legacy client has saved. Such clients drop unknown extensions, so the earlier ones are kept
/// (§3.4).
fn update_native(conference: &Element, before: Option<&Element>) -> Element {
    let old = before.and_then(|it| it.child(NATIVE_NODE, "extensions"));
    let (kept, mut changed) =
        (group_by_name(old.into_iter().flat_map(Element::children)), group_by_name(conference.children()));
    changed.retain(|name, elements| name.0 != LEGACY_NODE && kept.get(name) != Some(&*elements));
    let translated = translate_conference(conference, NATIVE_NODE);
    if let Some(before) = before.filter(|it| changed.is_empty() && translate_conference(it, NATIVE_NODE) == translated)
    {
        return before.clone();
    }
    let mut extensions = old.cloned().unwrap_or_else(|| Element::new(NATIVE_NODE, "extensions"));
    extensions.retain_children(|it| !changed.contains_key(&(it.namespace(), it.name())));
    let saved = conference.children().filter(|it| changed.contains_key(&(it.namespace(), it.name())));
    let extensions = extensions.with_children(saved.cloned());
    translated.with_children(Some(extensions).filter(|it| !it.nodes().is_empty()))
}

/// Adds the attributes and children that a legacy client has saved in a bookmark and that the native format cannot express.
fn with_legacy_parts(conference: Element, before: Option<&Element>) -> Element {
    let Some(before) = before else { return conference };
    let attributes = before
        .attributes()
        .filter(|(namespace, name, _)| namespace.is_empty() && !["jid", "name", "autojoin"].contains(name));
    let children =
        before.children().filter(|it| it.namespace() == LEGACY_NODE && !["nick", "password"].contains(&it.name()));
    attributes.fold(conference, |it, (_, name, value)| it.with(name, value)).with_children(children.cloned())
}

fn to_legacy(native: &[Item], legacy: &[Item]) -> Element {
    let current: BTreeMap<_, _> = native
        .iter()
        .filter_map(|item| Some((item.id.clone(), item.payload.clone().filter(|it| it.is(NATIVE_NODE, "conference"))?)))
        .collect();
    // Keep the element that the client saved if it still matches the native bookmarks.
    if let Some(storage) = legacy_storage_element(legacy)
        .filter(|storage| to_native(storage, native).iter().map(|(id, it)| (id, it)).eq(&current))
    {
        return storage.clone();
    }
    let saved = legacy_storage_element(legacy).into_iter().flat_map(Element::children);
    let saved: BTreeMap<_, _> = saved.filter_map(|it| Some((room_jid(it)?.to_string(), it))).collect();
    let conferences = current.iter().map(|(id, conference)| {
        let extensions = conference.child(NATIVE_NODE, "extensions").into_iter().flat_map(Element::children).cloned();
        with_legacy_parts(translate_conference(conference, LEGACY_NODE).with("jid", id), saved.get(id).copied())
            .with_children(extensions)
    });
    let others = legacy_storage_element(legacy)
        .into_iter()
        .flat_map(Element::children)
        .filter(|child| room_jid(child).is_none())
        .cloned();
    Element::new(LEGACY_NODE, "storage").with_children(conferences.filter(|it| room_jid(it).is_some()).chain(others))
}

#[async_trait]
impl ElementProvider for Bookmarks {
    fn handles_element(&self, element: &Element) -> bool {
        element.is(LEGACY_NODE, "storage")
    }

    async fn get(&self, context: &mut Context<'_>) -> Result<Element, StanzaError> {
        let nodes = self.0.open_transaction(context).await?;
        let storage = to_legacy(
            &nodes.newest_items(context, NATIVE_NODE, u32::MAX).await?,
            &nodes.newest_items(context, LEGACY_NODE, 1).await?,
        );
        nodes.close(context);
        Ok(storage)
    }

    async fn set(&self, context: &mut Context<'_>, payload: Element) -> Result<(), StanzaError> {
        let nodes = self.0.open_transaction(context).await?;
        Ok(self
            .0
            .publish(
                context,
                nodes,
                vec![Publication { node: LEGACY_NODE, options: &[], id: LEGACY_ITEM_ID.into(), payload }],
            )
            .await?)
    }
}
