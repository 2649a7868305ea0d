//! The entry point of the fuzz target, which needs the private parsers.

use std::sync::LazyLock;

use vesta_xmpp::{BareJid, Element, Envelope, MessageType, StanzaType};

use super::elements::{self, Encrypted};
use super::keys::OwnKeys;
use super::session::Session;
use super::version::Version;
use super::wire::KeyMessage;
use super::{Fingerprint, content, files, payload};

static KEYS: LazyLock<OwnKeys> = LazyLock::new(|| OwnKeys::generate(1, 0));

/// Gives `bytes` to every parser of data from peers.
pub fn parse(bytes: &[u8]) {
    let account = BareJid::parse("a@b").expect("a JID");
    let text = String::from_utf8_lossy(bytes);
    files::is_link(&text);
    drop(text.parse::<Fingerprint>());
    for version in Version::ALL {
        accept(version, bytes);
        let stanza = Envelope::new(StanzaType::Message(MessageType::Chat)).with_to(account.clone());
        drop(content::restore(&stanza, &account, version, bytes.to_vec()));
        let Ok(element) = Element::parse(bytes) else { continue };
        elements::read_device_list(&element);
        if let Ok(bundle) = elements::read_bundle(version, &element) {
            drop(Session::initiate(version, &KEYS.identity, &bundle));
        }
        if let Ok(encrypted) = Encrypted::parse(version, &element, &account, 1) {
            for key in &encrypted.keys {
                accept(version, &key.bytes);
                drop(payload::open(&encrypted, &key.bytes));
            }
        }
    }
}

fn accept(version: Version, bytes: &[u8]) {
    drop(KeyMessage::decode(version, false, bytes));
    let Ok(KeyMessage { exchange: Some(exchange), authenticated }) = KeyMessage::decode(version, true, bytes) else {
        return;
    };
    let Ok(secrets) = KEYS.clone().use_prekeys(&exchange, 0) else { return };
    if let Ok(session) = Session::accept(version, &KEYS.identity, secrets, exchange) {
        assert!(session.decrypt(&authenticated).is_err(), "a forged message was accepted");
    }
}
