//! Tests two devices against each other, in both versions. The end-to-end tests check them against other programs.

use tempfile::TempDir;
use vesta_xmpp::{BareJid, Element, MessageType};

use super::content::{self, Plaintext};
use super::device::{Contents, Decrypted, Device, Target};
use super::elements::{self, Encrypted};
use super::version::Version;
use super::{DeviceTrust, Fingerprint, OmemoError, TrustPolicy};
use crate::stanza;

const DAY_SECONDS: u64 = 86_400;

struct Party {
    account: BareJid,
    version: Version,
    device: Device,
    store: TempDir,
    now: u64,
}

fn open_device(store: &TempDir, account: &BareJid) -> Result<Device, OmemoError> {
    Device::open(store.path(), account.clone(), TrustPolicy::BlindUntilVerified, &[], 0)
}

impl Party {
    fn new(name: &str, version: Version) -> Self {
        let account = BareJid::parse(&format!("{name}@example.com")).expect("a JID");
        let store = tempfile::tempdir().expect("a directory");
        let device = open_device(&store, &account).expect("a store");
        Self { account, version, device, store, now: 0 }
    }

    /// Forgets all that is not in the store.
    fn crash(self) -> Self {
        drop(self.device);
        Self { device: open_device(&self.store, &self.account).expect("the store"), ..self }
    }

    fn fingerprint(&self) -> Fingerprint {
        Fingerprint(Version::Legacy.public_identity(&self.device.keys.identity))
    }

    /// `None` if this party does not trust `to`.
    fn try_encrypt(&mut self, to: &Party, text: &str) -> Option<Element> {
        let version = self.version;
        let device_id = to.device.keys.device_id;
        let peer = self.device.store.read_peer(&to.account).expect("the store");
        let mut bundle = None;
        if peer.current_session(device_id, version).is_none() {
            let published = elements::write_bundle(version, &to.device.keys.bundle(version));
            bundle = Some(elements::read_bundle(version, &published).expect("a bundle"));
        }
        let recipients = vec![(to.account.clone(), vec![Target { device_id, version, bundle }])];
        let contents = Contents { legacy: Some(text.into()), envelope: Some(text.into()) };
        self.device.encrypt(recipients, &contents, self.now).expect("the store").elements.pop()
    }

    fn encrypt(&mut self, to: &Party, text: &str) -> Element {
        self.try_encrypt(to, text).expect("a trusted device")
    }

    fn parse(&self, element: &Element) -> Encrypted {
        Encrypted::parse(self.version, element, &self.account, self.device.keys.device_id).expect("valid XML")
    }

    fn decrypt(&mut self, from: &Party, element: &Element) -> Result<Decrypted, OmemoError> {
        let encrypted = self.parse(element);
        self.device.decrypt(&from.account, &encrypted, self.now)
    }

    fn read(&mut self, from: &Party, element: &Element) -> String {
        let content = self.decrypt(from, element).expect("a readable message").content;
        String::from_utf8(content.expect("content")).expect("text")
    }

    fn tell(&mut self, to: &mut Party, text: &str) {
        let element = self.encrypt(to, text);
        assert_eq!(to.read(self, &element), text);
    }

    fn set_trust(&mut self, other: &Party, trust: DeviceTrust) {
        let mut peer = self.device.store.read_peer(&other.account).expect("the store");
        peer.set_trust(other.fingerprint(), trust);
        self.device.store.write_peer(&other.account, &peer).expect("the store");
    }
}

fn pairs() -> [(Party, Party); 2] {
    Version::ALL.map(|version| (Party::new("romeo", version), Party::new("juliet", version)))
}

#[test]
fn lost_repeated_and_reordered_messages_do_not_break_a_session() {
    for (mut romeo, mut juliet) in pairs() {
        let mut late = Vec::new();
        for _turn in 0..3 {
            let [first, _lost, third, fourth] = ["1", "2", "3", "4"].map(|text| romeo.encrypt(&juliet, text));
            assert_eq!(juliet.read(&romeo, &third), "3");
            assert_eq!(juliet.read(&romeo, &first), "1");
            assert!(matches!(juliet.decrypt(&romeo, &third), Err(OmemoError::Duplicate)));
            juliet.tell(&mut romeo, "an answer");
            late.push(fourth);
        }
        for element in &late {
            assert_eq!(juliet.read(&romeo, element), "4");
            assert!(matches!(juliet.decrypt(&romeo, element), Err(OmemoError::Duplicate)));
        }
    }
}

#[test]
fn devices_that_start_sessions_at_once_can_talk() {
    for (mut romeo, mut juliet) in pairs() {
        for turn in ["1", "2", "3", "4", "5", "6"] {
            romeo.now += 25;
            juliet.now += 25;
            let from_romeo = romeo.encrypt(&juliet, turn);
            let from_juliet = juliet.encrypt(&romeo, turn);
            assert_eq!(juliet.read(&romeo, &from_romeo), turn);
            assert_eq!(romeo.read(&juliet, &from_juliet), turn);
        }
    }
}

#[test]
fn changed_message_is_refused_and_has_no_effect() {
    for (mut romeo, mut juliet) in pairs() {
        for _turn in 0..2 {
            let element = romeo.encrypt(&juliet, "Hello");
            let mut changed_payload = juliet.parse(&element);
            changed_payload.payload.as_mut().expect("a payload")[0] ^= 1;
            let mut changed_key = juliet.parse(&element);
            let middle = changed_key.keys[0].bytes.len() * 3 / 4;
            changed_key.keys[0].bytes[middle] ^= 1;
            for changed in [changed_payload, changed_key] {
                assert!(juliet.device.decrypt(&romeo.account, &changed, 0).is_err());
            }
            assert_eq!(juliet.read(&romeo, &element), "Hello");
            juliet.tell(&mut romeo, "an answer");
        }
    }
}

#[test]
fn crash_after_any_step_reuses_no_key() {
    for (mut romeo, mut juliet) in pairs() {
        let fingerprint = romeo.fingerprint();
        for _turn in 0..3 {
            let first = romeo.encrypt(&juliet, "1");
            romeo = romeo.crash();
            let second = romeo.encrypt(&juliet, "2");
            assert_eq!(juliet.read(&romeo, &first), "1");
            juliet = juliet.crash();
            // With a reused key, this would be a duplicate.
            assert_eq!(juliet.read(&romeo, &second), "2");
            assert!(matches!(juliet.decrypt(&romeo, &first), Err(OmemoError::Duplicate)));
            juliet.tell(&mut romeo, "an answer");
        }
        assert_eq!(romeo.fingerprint(), fingerprint);
    }
}

#[test]
fn store_refuses_a_second_user_another_account_and_damage() {
    let Party { account, device, store, .. } = Party::new("romeo", Version::Two);
    let failure = |account: &BareJid| open_device(&store, account).err().expect("a refusal").to_string();
    assert!(failure(&account).contains("another client is using it"));
    drop(device);
    assert!(failure(&BareJid::parse("juliet@example.com").expect("a JID")).contains("belongs to romeo@"));
    std::fs::write(store.path().join("own.json"), "{").expect("a writable file");
    assert!(failure(&account).contains("own.json"));
}

#[test]
fn key_exchange_cannot_be_replayed_after_its_session_is_gone() {
    for (mut romeo, mut juliet) in pairs() {
        let first = romeo.encrypt(&juliet, "Hello");
        assert!(juliet.decrypt(&romeo, &first).expect("a readable message").needs_answer);
        let mut peer = juliet.device.store.read_peer(&romeo.account).expect("the store");
        peer.remove_sessions();
        juliet.device.store.write_peer(&romeo.account, &peer).expect("the store");
        assert!(matches!(juliet.decrypt(&romeo, &first), Err(OmemoError::Duplicate)));
        juliet.now = 2 * DAY_SECONDS;
        juliet.device.rotate_keys(juliet.now).expect("the store");
        assert!(matches!(juliet.decrypt(&romeo, &first), Err(OmemoError::NoSession)));
    }
}

#[test]
fn signed_prekey_works_for_one_period_after_its_replacement() {
    for (mut romeo, mut juliet) in pairs() {
        let mut paris = Party::new("paris", romeo.version);
        let from_romeo = romeo.encrypt(&juliet, "Hello");
        let from_paris = paris.encrypt(&juliet, "Hello");
        juliet.device.rotate_keys(31 * DAY_SECONDS).expect("the store");
        assert_eq!(juliet.read(&romeo, &from_romeo), "Hello");
        juliet.device.rotate_keys(62 * DAY_SECONDS).expect("the store");
        assert!(matches!(juliet.decrypt(&paris, &from_paris), Err(OmemoError::NoSession)));
    }
}

#[test]
fn new_devices_are_trusted_until_one_is_verified() {
    for (mut romeo, mut phone) in pairs() {
        romeo.tell(&mut phone, "Hello");
        romeo.set_trust(&phone, DeviceTrust::Verified);
        let mut laptop = Party::new("juliet", romeo.version);
        assert!(romeo.try_encrypt(&laptop, "Hello").is_none());
        let from_laptop = laptop.encrypt(&romeo, "It is me");
        let decrypted = romeo.decrypt(&laptop, &from_laptop).expect("a readable message");
        assert_eq!((decrypted.is_trusted, decrypted.fingerprint), (false, laptop.fingerprint()));

        romeo.set_trust(&laptop, DeviceTrust::Verified);
        laptop.tell(&mut romeo, "A later message");
        assert_eq!(romeo.read(&laptop, &from_laptop), "It is me");
        romeo.tell(&mut laptop, "Hello");
        romeo.set_trust(&phone, DeviceTrust::Distrusted);
        assert!(romeo.try_encrypt(&phone, "Hello").is_none());
    }
}

#[test]
fn bundle_with_a_wrong_signature_is_left_out() {
    for (mut romeo, juliet) in pairs() {
        let version = romeo.version;
        let mut bundle = juliet.device.keys.bundle(version);
        bundle.signed_prekey = romeo.device.keys.bundle(version).signed_prekey;
        let recipients = vec![(juliet.account, vec![Target { device_id: 1, version, bundle: Some(bundle) }])];
        assert_eq!(romeo.device.encrypt(recipients, &Contents::default(), 0).expect("the store").readers, []);
    }
}

#[test]
fn private_envelope_is_not_accepted_as_a_rooms_message() {
    let address = |text: &str| text.parse::<BareJid>().expect("a JID");
    let romeo = address("romeo@example.com");
    let juliet = address("juliet@example.com");
    let room = address("garden@rooms.example.com");
    let message = stanza::chat(juliet.clone(), "Hello");
    let envelope = Plaintext::new(&message).expect("XML").envelope(&romeo, &juliet);
    let restored = content::restore(&message, &romeo, Version::Two, envelope.clone()).expect("the message");
    assert_eq!(stanza::body(&restored).as_deref(), Some("Hello"));

    assert!(content::restore(&message, &juliet, Version::Two, envelope.clone()).is_err());
    let in_room = stanza::message(MessageType::Groupchat, juliet, "").with_from(room);
    assert!(content::restore(&in_room, &romeo, Version::Two, envelope).is_err());
}

#[test]
fn fingerprint_is_read_as_clients_show_it() {
    let fingerprint = Party::new("romeo", Version::Two).fingerprint();
    let shown = fingerprint.to_string();
    for text in [shown.replace(' ', "-"), shown.replace(' ', "").to_uppercase(), format!("{shown}\n")] {
        assert_eq!(text.parse::<Fingerprint>().expect("a fingerprint"), fingerprint);
    }
    assert!(shown[1..].parse::<Fingerprint>().is_err());
}
