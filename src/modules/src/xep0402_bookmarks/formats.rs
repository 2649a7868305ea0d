//! Converts bookmarks between the native format (XEP-0402), which has one PEP item for each room, and the legacy format
//! (XEP-0048), which has one `<storage/>` list of all bookmarks.

use std::collections::BTreeMap;

use vesta_xmpp::{BareJid, Element};

use crate::xep0060_pubsub::Item;

pub(crate) const NATIVE_NODE: &str = "urn:xmpp:bookmarks:1";
pub(crate) const LEGACY_NODE: &str = "storage:bookmarks";
pub(super) const LEGACY_ITEM_ID: &str = "current";

/// The list of bookmarks in the legacy node's last item.
pub(super) fn legacy_storage_element(legacy: &[Item]) -> Option<&Element> {
    legacy.last()?.payload.as_ref().filter(|payload| payload.is(LEGACY_NODE, "storage"))
}

/// The room of a legacy `<conference/>`. `None` for any other element, and for an invalid address.
pub(super) fn room_jid(conference: &Element) -> Option<BareJid> {
    if !conference.is(LEGACY_NODE, "conference") {
        return None;
    }
    BareJid::parse(conference.attribute("jid")?).ok()
}

/// Copies the fields that both bookmark formats share into a `<conference/>` in `namespace`.
pub(super) fn translate_conference(conference: &Element, namespace: &str) -> Element {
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

/// The room that a native item's id names, in its prepared form. Clients may write an address in any case.
pub(crate) fn room_of_item(id: &str) -> String {
    BareJid::parse(id).map_or_else(|_| id.into(), |room| room.to_string())
}

/// Converts a legacy list to native ids and payloads. A room that has a native item keeps that item's id.
pub(super) fn to_native(storage: &Element, native: &[Item]) -> Vec<(String, Element)> {
    let by_id = BTreeMap::from_iter(native.iter().map(|it| (it.id.as_str(), it)));
    let by_room = BTreeMap::from_iter(native.iter().map(|it| (room_of_item(&it.id), it)));
    let mut converted = BTreeMap::new();
    for conference in storage.children() {
        let Some(room) = room_jid(conference) else { continue };
        let Some(address_as_written) = conference.attribute("jid") else { continue };
        let room = room.to_string();
        let before = by_id.get(address_as_written).or(by_room.get(&room));
        let id = before.map_or(room, |item| item.id.clone());
        let payload = update_native(conference, before.and_then(|item| item.payload.as_ref()));
        converted.insert(id, payload);
    }
    converted.into_iter().collect()
}

/// Groups elements by their namespace and name.
fn group_by_name<'a>(elements: impl Iterator<Item = &'a Element>) -> BTreeMap<(&'a str, &'a str), Vec<&'a Element>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for element in elements {
        groups.entry((element.namespace(), element.name())).or_default().push(element);
    }
    groups
}

/// Builds the native bookmark from one that a legacy client has saved. Such clients drop unknown extensions, so the
/// earlier ones are kept (§3.4).
fn update_native(conference: &Element, before: Option<&Element>) -> Element {
    let old = before.and_then(|it| it.child(NATIVE_NODE, "extensions"));
    let kept = group_by_name(old.into_iter().flat_map(Element::children));
    let mut changed = group_by_name(conference.children());
    // The changed extensions are the children in other namespaces that differ from the earlier ones.
    changed.retain(|key @ (namespace, _), elements| *namespace != LEGACY_NODE && kept.get(key) != Some(&*elements));
    let translated = translate_conference(conference, NATIVE_NODE);
    // An unchanged bookmark keeps its exact payload, so that it is not published again.
    if let Some(before) = before
        && changed.is_empty()
        && translate_conference(before, NATIVE_NODE) == translated
    {
        return before.clone();
    }
    let mut extensions = old.cloned().unwrap_or_else(|| Element::new(NATIVE_NODE, "extensions"));
    extensions.retain_children(|it| !changed.contains_key(&(it.namespace(), it.name())));
    let saved = conference.children().filter(|it| changed.contains_key(&(it.namespace(), it.name())));
    let extensions = extensions.with_children(saved.cloned());
    if extensions.nodes().is_empty() { translated } else { translated.with_child(extensions) }
}

/// Adds the attributes and children that a legacy client has saved in a bookmark and that the native format cannot
/// express.
fn with_legacy_parts(conference: Element, before: Option<&Element>) -> Element {
    let Some(before) = before else { return conference };
    let attributes = before
        .attributes()
        .filter(|(namespace, name, _)| namespace.is_empty() && !["jid", "name", "autojoin"].contains(name));
    let children =
        before.children().filter(|it| it.namespace() == LEGACY_NODE && !["nick", "password"].contains(&it.name()));
    attributes.fold(conference, |it, (_, name, value)| it.with(name, value)).with_children(children.cloned())
}

/// Builds the legacy list for the native items. It keeps those parts of the stored list that only the legacy format can
/// express.
pub(super) fn to_legacy(native: &[Item], legacy: &[Item]) -> Element {
    let current: BTreeMap<_, _> = native
        .iter()
        .filter_map(|item| Some((item.id.clone(), item.payload.clone().filter(|it| it.is(NATIVE_NODE, "conference"))?)))
        .collect();
    // Keep the element that the client saved if it still matches the native bookmarks.
    if let Some(storage) = legacy_storage_element(legacy)
        && to_native(storage, native).iter().map(|(id, payload)| (id, payload)).eq(&current)
    {
        return storage.clone();
    }
    let saved = legacy_storage_element(legacy).into_iter().flat_map(Element::children);
    let saved: BTreeMap<_, _> = saved.filter_map(|it| Some((room_jid(it)?.to_string(), it))).collect();
    let conferences = current.iter().map(|(id, conference)| {
        let extensions = conference.child(NATIVE_NODE, "extensions").into_iter().flat_map(Element::children).cloned();
        let translated = translate_conference(conference, LEGACY_NODE).with("jid", id);
        let before = saved.get(&room_of_item(id)).copied();
        with_legacy_parts(translated, before).with_children(extensions)
    });
    // The entries that are no rooms, such as URL bookmarks, exist only in the legacy list.
    let others = legacy_storage_element(legacy)
        .into_iter()
        .flat_map(Element::children)
        .filter(|child| room_jid(child).is_none())
        .cloned();
    Element::new(LEGACY_NODE, "storage").with_children(conferences.filter(|it| room_jid(it).is_some()).chain(others))
}
