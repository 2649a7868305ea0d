//! The XML of device lists, bundles and encrypted messages, in both versions.

use vesta_xmpp::sasl::encode_base64;
use vesta_xmpp::{BareJid, Element};

use super::OmemoError;
use super::keys::Bundle;
use super::version::Version;
use crate::stanza::decode_base64;

/// An account's further devices get no messages.
const DEVICES_MAX: usize = 64;

/// The names that differ between the versions.
struct Names {
    device_list: &'static str,
    identity: &'static str,
    signed_prekey: &'static str,
    signed_prekey_id: &'static str,
    signature: &'static str,
    prekey: &'static str,
    prekey_id: &'static str,
    is_exchange: &'static str,
}

fn names(version: Version) -> Names {
    match version {
        Version::Legacy => Names {
            device_list: "list",
            identity: "identityKey",
            signed_prekey: "signedPreKeyPublic",
            signed_prekey_id: "signedPreKeyId",
            signature: "signedPreKeySignature",
            prekey: "preKeyPublic",
            prekey_id: "preKeyId",
            is_exchange: "prekey",
        },
        Version::Two => Names {
            device_list: "devices",
            identity: "ik",
            signed_prekey: "spk",
            signed_prekey_id: "id",
            signature: "spks",
            prekey: "pk",
            prekey_id: "id",
            is_exchange: "kex",
        },
    }
}

fn with_bytes(version: Version, name: &str, bytes: &[u8]) -> Element {
    Element::new(version.namespace(), name).with_text(encode_base64(bytes))
}

fn read_bytes(element: &Element) -> Result<Vec<u8>, OmemoError> {
    decode_base64(&element.text()).ok_or(OmemoError::Malformed("a value is not base64"))
}

fn read_id(element: &Element, attribute: &str) -> Result<u32, OmemoError> {
    element
        .attribute(attribute)
        .and_then(|id| id.parse().ok())
        .ok_or(OmemoError::Malformed("an id is missing or invalid"))
}

fn required_child<'a>(parent: &'a Element, name: &str) -> Result<&'a Element, OmemoError> {
    parent.child(parent.namespace(), name).ok_or(OmemoError::Malformed("an element is missing"))
}

/// The valid ids in a device list.
pub(super) fn read_device_list(list: &Element) -> Vec<u32> {
    let mut ids = Vec::from_iter(list.children().filter_map(|device| read_id(device, "id").ok()));
    // Clients add new devices at the end.
    ids.drain(..ids.len().saturating_sub(DEVICES_MAX));
    ids.sort_unstable();
    ids.dedup();
    ids
}

/// Adds a device to a list, and keeps the other entries as they are.
pub(super) fn with_device(version: Version, list: Option<Element>, device_id: u32) -> Element {
    let list = list.unwrap_or_else(|| Element::new(version.namespace(), names(version).device_list));
    list.with_child(Element::new(version.namespace(), "device").with("id", device_id.to_string()))
}

pub(super) fn write_bundle(version: Version, bundle: &Bundle) -> Element {
    let names = names(version);
    let key_element = |name, key| with_bytes(version, name, &version.encode_key(key));
    let prekeys =
        bundle.prekeys.iter().map(|(id, key)| key_element(names.prekey, key).with(names.prekey_id, id.to_string()));
    let (signed_id, signed_key) = &bundle.signed_prekey;
    Element::new(version.namespace(), "bundle")
        .with_child(key_element(names.signed_prekey, signed_key).with(names.signed_prekey_id, signed_id.to_string()))
        .with_child(with_bytes(version, names.signature, &bundle.signature))
        .with_child(key_element(names.identity, &bundle.identity))
        .with_child(Element::new(version.namespace(), "prekeys").with_children(prekeys))
}

pub(super) fn read_bundle(version: Version, bundle: &Element) -> Result<Bundle, OmemoError> {
    let names = names(version);
    let read_key = |element| version.decode_key(&read_bytes(element)?);
    let read_prekey = |element, id_name| Ok::<_, OmemoError>((read_id(element, id_name)?, read_key(element)?));
    let prekeys = required_child(bundle, "prekeys")?.children();
    Ok(Bundle {
        identity: read_key(required_child(bundle, names.identity)?)?,
        signed_prekey: read_prekey(required_child(bundle, names.signed_prekey)?, names.signed_prekey_id)?,
        signature: read_bytes(required_child(bundle, names.signature)?)?,
        prekeys: prekeys.filter_map(|prekey| read_prekey(prekey, names.prekey_id).ok()).collect(),
    })
}

/// A `<key/>`: the payload's key, encrypted for one device.
pub(super) struct EncryptedKey {
    pub(super) account: BareJid,
    pub(super) device_id: u32,
    pub(super) is_exchange: bool,
    pub(super) bytes: Vec<u8>,
}

/// An `<encrypted/>`.
pub(super) struct Encrypted {
    pub(super) version: Version,
    pub(super) sender_device_id: u32,
    /// After parsing, only those for the reader.
    pub(super) keys: Vec<EncryptedKey>,
    /// Only the legacy version has one.
    pub(super) iv: Vec<u8>,
    /// `None` in a message that only maintains a session.
    pub(super) payload: Option<Vec<u8>>,
}

impl Encrypted {
    /// The keys of one account must be adjacent.
    pub(super) fn to_element(&self) -> Element {
        let version = self.version;
        let key_element = |key: &EncryptedKey| {
            let element = with_bytes(version, "key", &key.bytes).with("rid", key.device_id.to_string());
            element.with_optional(names(version).is_exchange, key.is_exchange.then_some("true"))
        };
        let mut header = Element::new(version.namespace(), "header").with("sid", self.sender_device_id.to_string());
        match version {
            Version::Legacy => {
                header = header
                    .with_children(self.keys.iter().map(key_element))
                    .with_child(with_bytes(version, "iv", &self.iv))
            }
            Version::Two => {
                for keys in self.keys.chunk_by(|one, other| one.account == other.account) {
                    let group = Element::new(version.namespace(), "keys").with("jid", keys[0].account.as_str());
                    header.push(group.with_children(keys.iter().map(key_element)));
                }
            }
        }
        let payload = self.payload.as_ref().map(|payload| with_bytes(version, "payload", payload));
        Element::new(version.namespace(), "encrypted").with_child(header).with_children(payload)
    }

    /// Reads the element as the device `device_id` of `account`.
    pub(super) fn parse(
        version: Version,
        element: &Element,
        account: &BareJid,
        device_id: u32,
    ) -> Result<Self, OmemoError> {
        let header = required_child(element, "header")?;
        let is_own_group =
            |group: &&Element| group.attribute("jid").is_some_and(|jid| BareJid::parse(jid).as_ref() == Ok(account));
        let parent = if version == Version::Legacy { Some(header) } else { header.children().find(is_own_group) };
        let mut keys = Vec::new();
        // In the legacy version, another account's device may have the same id.
        for key in parent.into_iter().flat_map(Element::children) {
            if key.name() == "key" && read_id(key, "rid").is_ok_and(|id| id == device_id) && keys.len() < 2 {
                let is_exchange = matches!(key.attribute(names(version).is_exchange), Some("true" | "1"));
                keys.push(EncryptedKey { account: account.clone(), device_id, is_exchange, bytes: read_bytes(key)? });
            }
        }
        let optional_bytes =
            |parent: &Element, name| parent.child(version.namespace(), name).map(read_bytes).transpose();
        Ok(Self {
            version,
            sender_device_id: read_id(header, "sid")?,
            keys,
            iv: optional_bytes(header, "iv")?.unwrap_or_default(),
            payload: optional_bytes(element, "payload")?.filter(|payload| !payload.is_empty()),
        })
    }
}
