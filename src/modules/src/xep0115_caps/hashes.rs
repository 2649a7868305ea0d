//! The hashes of a disco#info answer (XEP-0115 §5, XEP-0390 §4.1), and how presence advertises them.

use vesta_xmpp::payload::data_form::{FieldKind, Form};
use vesta_xmpp::payload::disco::Info;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{Element, ns};

pub(super) const CAPS2_NAMESPACE: &str = "urn:xmpp:caps";
const HASHES_NAMESPACE: &str = "urn:xmpp:hashes:2";
const NOTIFY_SUFFIX: &str = "+notify";

// The ASCII separators in the hash input of XEP-0390. A record is a form's field or an identity.
const RECORD_END: &str = "\x1e";
const FORM_END: &str = "\x1d";
const SECTION_END: &str = "\x1c";

/// The capabilities that a presence advertises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AdvertisedCaps {
    /// The disco node to query.
    pub(super) node: String,
    is_version_2: bool,
    /// `None` if the hash function is not supported.
    hash_function: Option<Hash>,
    hash: String,
}

fn hash_function(name: &str) -> Option<Hash> {
    match name {
        "sha-1" => Some(Hash::Sha1),
        "sha-256" => Some(Hash::Sha256),
        "sha-512" => Some(Hash::Sha512),
        _ => None,
    }
}

impl AdvertisedCaps {
    /// Reads the capabilities in `parent`. Prefers XEP-0390's if their hash function is supported, otherwise
    /// XEP-0115's.
    pub(super) fn parse(parent: &Element) -> Option<Self> {
        let version_1 = parent.child(ns::CAPS, "c").and_then(Self::parse_version_1);
        let hash_elements = parent.child(CAPS2_NAMESPACE, "c").into_iter().flat_map(Element::children);
        let candidates = hash_elements.filter_map(Self::parse_version_2).chain(version_1);
        // This takes the first candidate with a supported hash function, or else the first of all.
        candidates.min_by_key(|it| it.hash_function.is_none())
    }

    /// Reads a `<c/>` of XEP-0115.
    fn parse_version_1(element: &Element) -> Option<Self> {
        let node = element.attribute("node")?;
        let hash = element.attribute("ver")?.to_owned();
        Some(Self {
            node: format!("{node}#{hash}"),
            is_version_2: false,
            hash_function: element.attribute("hash").and_then(hash_function),
            hash,
        })
    }

    /// Reads one `<hash/>` in a `<c/>` of XEP-0390.
    fn parse_version_2(element: &Element) -> Option<Self> {
        let name = element.attribute("algo")?;
        let hash = element.text().trim().to_owned();
        Some(Self {
            node: format!("{CAPS2_NAMESPACE}#{name}.{hash}"),
            is_version_2: true,
            hash_function: hash_function(name),
            hash,
        })
    }

    /// Identifies the feature set independently of the client. `None` if the hash function is not supported.
    pub(super) fn cache_key(&self) -> Option<String> {
        let version = if self.is_version_2 { 2 } else { 1 };
        Some(format!("{}:{:?}:{}", version, self.hash_function?, self.hash))
    }

    pub(super) fn is_verified_by(&self, info: &Info) -> bool {
        let input = if self.is_version_2 { hash_input_v2(info) } else { hash_input_v1(info) };
        let (Some(input), Some(function)) = (input, self.hash_function) else { return false };
        encode_base64(&function.compute_digest(input.as_bytes())) == self.hash
    }
}

/// The `<c/>` elements that advertise `info`, with the disco nodes that they name.
pub(super) fn build_caps_elements(software: &str, info: &Info) -> Vec<(Element, String)> {
    let digest = |function: Hash, input: String| encode_base64(&function.compute_digest(input.as_bytes()));
    let mut elements = Vec::new();
    if let Some(input) = hash_input_v1(info) {
        let hash = digest(Hash::Sha1, input);
        let element = Element::new(ns::CAPS, "c").with("hash", "sha-1").with("node", software).with("ver", &hash);
        elements.push((element, format!("{software}#{hash}")));
    }
    if let Some(input) = hash_input_v2(info) {
        let hash = digest(Hash::Sha256, input);
        let hash_element = Element::new(HASHES_NAMESPACE, "hash").with("algo", "sha-256").with_text(&hash);
        let element = Element::new(CAPS2_NAMESPACE, "c").with_child(hash_element);
        elements.push((element, format!("{CAPS2_NAMESPACE}#sha-256.{hash}")));
    }
    elements
}

/// The PEP nodes for which `info` has a `+notify` feature.
pub(super) fn notify_nodes(info: &Info) -> impl Iterator<Item = &str> {
    info.features.iter().filter_map(|feature| feature.strip_suffix(NOTIFY_SUFFIX))
}

fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<_> = items.collect();
    items.sort();
    items
}

fn is_unique<T: PartialEq>(sorted: &[T]) -> bool {
    sorted.windows(2).all(|pair| pair[0] != pair[1])
}

/// The category, type, language and name of each identity, sorted.
fn identities(info: &Info) -> Vec<[&str; 4]> {
    sorted(
        info.identities
            .iter()
            .map(|it| [&it.category, &it.kind, it.lang.as_deref().unwrap_or(""), it.name.as_deref().unwrap_or("")]),
    )
}

fn has_form_type(form: &Form) -> bool {
    form.field("FORM_TYPE").is_some_and(|field| field.kind == Some(FieldKind::Hidden))
}

/// The hash input of XEP-0115 §5.1. `None` if `info` fails the checks of §5.4.
fn hash_input_v1(info: &Info) -> Option<String> {
    let identities = identities(info);
    let features = sorted(info.features.iter().map(String::as_str));
    let mut forms: Vec<_> = info.forms.iter().filter(|form| has_form_type(form)).collect();
    forms.sort_by_key(|form| form.form_type());
    let identity_parts: Vec<_> = identities.iter().map(|identity| identity.join("/")).collect();
    let form_parts = form_parts_v1(&forms)?;
    // The hash input does not delimit its sections, so a response could move a feature into another section and keep
    // the hash. Such a response must not reach the shared cache.
    let hides_notify_feature = identity_parts
        .iter()
        .map(String::as_str)
        .chain(form_parts.iter().copied())
        .any(|part| part.ends_with(NOTIFY_SUFFIX));
    let form_types: Vec<_> = forms.iter().map(|form| form.form_type()).collect();
    let is_valid = is_unique(&identities) && is_unique(&features) && is_unique(&form_types) && !hides_notify_feature;
    let parts: Vec<&str> = identity_parts.iter().map(String::as_str).chain(features).chain(form_parts).collect();
    let contains_delimiter = parts.iter().any(|part| part.contains('<'));
    if !is_valid || contains_delimiter {
        return None;
    }
    Some(parts.iter().flat_map(|part| [*part, "<"]).collect())
}

/// The forms' share of the hash input of XEP-0115: each form's type, then its sorted fields with their sorted values.
/// `None` if a form has no type.
fn form_parts_v1<'a>(forms: &[&'a Form]) -> Option<Vec<&'a str>> {
    let mut parts = Vec::new();
    for &form in forms {
        parts.push(form.form_type()?);
        let fields = form
            .fields
            .iter()
            .filter_map(|field| Some((field.name.as_deref()?, sorted(field.values.iter().map(String::as_str)))));
        for (name, values) in sorted(fields.filter(|(name, _)| *name != "FORM_TYPE")) {
            parts.push(name);
            parts.extend(values);
        }
    }
    Some(parts)
}

/// The hash input of XEP-0390 §4.1. `None` if `info` has a form that the XEP forbids.
fn hash_input_v2(info: &Info) -> Option<String> {
    if info.forms.iter().any(|form| !has_form_type(form) || !form.reported.is_empty() || !form.items.is_empty()) {
        return None;
    }
    let features = join_sorted(info.features.iter().map(|feature| encode_text(feature)), SECTION_END);
    let encode_identity = |parts: [&str; 4]| parts.map(encode_text).concat() + RECORD_END;
    let identities = join_sorted(identities(info).into_iter().map(encode_identity), SECTION_END);
    let forms = join_sorted(info.forms.iter().map(encode_form), SECTION_END);
    Some(features + &identities + &forms)
}

/// Encodes a form for the hash input of XEP-0390.
fn encode_form(form: &Form) -> String {
    let fields = form.fields.iter().map(|field| {
        let name = encode_text(field.name.as_deref().unwrap_or(""));
        let values = join_sorted(field.values.iter().map(|value| encode_text(value)), RECORD_END);
        name + &values
    });
    join_sorted(fields, FORM_END)
}

/// Ends a text with the ASCII unit separator, as XEP-0390 requires.
fn encode_text(text: &str) -> String {
    format!("{text}\x1f")
}

/// Sorts and concatenates the parts, and appends `end`.
fn join_sorted(parts: impl Iterator<Item = String>, end: &str) -> String {
    sorted(parts).concat() + end
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::payload::data_form::{Field, FormKind};
    use vesta_xmpp::payload::disco::Identity;

    use super::*;

    fn info(identity: Identity, features: &str) -> Info {
        Info {
            identities: vec![identity],
            features: features.split_whitespace().map(|it| it.replace('~', "http://jabber.org/protocol/")).collect(),
            ..Info::default()
        }
    }

    #[test]
    fn hashes_match_the_examples_of_both_specifications() {
        let exodus =
            info(Identity::new("client", "pc").with_name("Exodus 0.9.1"), "~muc ~caps ~disco#info ~disco#items");
        assert_eq!(build_caps_elements("n", &exodus)[0].1, "n#QgayPKawpkPSDYmwT/WM94uAlu0=");
        let features = "~si ~bytestreams ~chatstates ~disco#info ~disco#items urn:xmpp:ping jabber:iq:time jabber:iq:privacy jabber:iq:version \
                        ~rosterx urn:xmpp:time jabber:x:oob ~ibb ~si/profile/file-transfer urn:xmpp:receipts jabber:iq:roster jabber:iq:last";
        let bombus = info(Identity::new("client", "mobile").with_name("BombusMod"), features);
        assert_eq!(
            build_caps_elements("n", &bombus)[1].1,
            "urn:xmpp:caps#sha-256.kzBZbkqJ3ADrj7v08reD1qcWUwNGHaidNUgD7nHpiw8="
        );
    }

    #[test]
    fn answer_that_hides_a_feature_in_a_form_is_not_verified() {
        let honest = info(Identity::new("client", "pc"), "a z+notify");
        let advertised = AdvertisedCaps::parse(
            &Element::new("", "presence").with_child(build_caps_elements("n", &honest).remove(0).0),
        )
        .expect("caps");
        let form = Form::new(FormKind::Result)
            .with(Field { kind: Some(FieldKind::Hidden), ..Field::new("FORM_TYPE", ["z+notify"]) });
        let forged = Info { forms: vec![form], ..info(Identity::new("client", "pc"), "a") };
        assert!(advertised.is_verified_by(&honest) && !advertised.is_verified_by(&forged));
    }
}
