//! This device: encrypts and decrypts, and stores each change before it returns. Its methods block.

use std::path::Path;

use vesta_xmpp::{BareJid, Element};

use super::OmemoError;
use super::elements::{Encrypted, EncryptedKey};
use super::keys::{self, Bundle, OwnKeys};
use super::payload;
use super::peer::{Peer, fingerprint_of};
use super::session::{Opened, Session};
use super::store::Store;
use super::trust::{Fingerprint, TrustPolicy};
use super::version::Version;
use super::wire::KeyMessage;

/// A device to encrypt for.
pub(super) struct Target {
    pub(super) device_id: u32,
    pub(super) version: Version,
    /// Starts a new session. Without it, the current session is used, if there is one.
    pub(super) bundle: Option<Bundle>,
}

/// What is encrypted in each version. `None` makes a message that only maintains a session.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) legacy: Option<Vec<u8>>,
    pub(super) envelope: Option<Vec<u8>>,
}

pub(super) struct Ciphertext {
    /// One `<encrypted/>` for each version in use.
    pub(super) elements: Vec<Element>,
    /// The accounts with at least one device that can read it.
    pub(super) readers: Vec<BareJid>,
}

pub(super) struct Decrypted {
    pub(super) content: Option<Vec<u8>>,
    pub(super) fingerprint: Fingerprint,
    pub(super) is_trusted: bool,
    /// Whether the message has started a session, and so has changed this device's bundle.
    pub(super) has_used_prekey: bool,
    /// Whether the sender must get an empty message, to confirm the session or to advance it.
    pub(super) needs_answer: bool,
}

pub(super) struct Device {
    account: BareJid,
    policy: TrustPolicy,
    pub(super) store: Store,
    pub(super) keys: OwnKeys,
}

impl Device {
    /// Opens the store, and creates the keys if it has none. `taken_ids` are those of the account's other devices.
    pub(super) fn open(
        directory: &Path,
        account: BareJid,
        policy: TrustPolicy,
        taken_ids: &[u32],
        now: u64,
    ) -> Result<Self, OmemoError> {
        let store = Store::open(directory)?;
        let keys = match store.read_own(&account)? {
            Some(keys) => keys,
            None => {
                let id = std::iter::repeat_with(keys::random_id).find(|id| !taken_ids.contains(id));
                let keys = OwnKeys::generate(id.expect("the sequence is endless"), now);
                store.write_own(&account, &keys)?;
                keys
            }
        };
        Ok(Self { account, policy, store, keys })
    }

    fn replace_keys(&mut self, keys: OwnKeys) -> Result<(), OmemoError> {
        self.store.write_own(&self.account, &keys)?;
        self.keys = keys;
        Ok(())
    }

    /// Replaces the keys that are due. Returns whether any was.
    pub(super) fn rotate_keys(&mut self, now: u64) -> Result<bool, OmemoError> {
        let mut keys = self.keys.clone();
        let has_changed = keys.rotate(now);
        if has_changed {
            self.replace_keys(keys)?;
        }
        Ok(has_changed)
    }

    /// Encrypts for the trusted targets. A device with a bad bundle is left out, and fails no other.
    pub(super) fn encrypt(
        &mut self,
        recipients: Vec<(BareJid, Vec<Target>)>,
        contents: &Contents,
        now: u64,
    ) -> Result<Ciphertext, OmemoError> {
        let mut legacy = payload::seal(Version::Legacy, self.keys.device_id, contents.legacy.as_deref())?;
        let mut two = payload::seal(Version::Two, self.keys.device_id, contents.envelope.as_deref())?;
        // An empty message reveals nothing, so it needs no trust.
        let is_empty = contents.legacy.is_none() && contents.envelope.is_none();
        let mut readers = Vec::new();
        for (account, targets) in recipients.into_iter().filter(|(_, targets)| !targets.is_empty()) {
            let mut peer = self.store.read_peer(&account)?;
            for target in targets {
                let Some(mut session) = self.session_for(&peer, &account, &target) else { continue };
                if target.bundle.is_some() {
                    session.initiated_at = Some(now);
                }
                let is_trusted = peer.admit(fingerprint_of(&session)?, self.policy);
                if !is_trusted && !is_empty {
                    continue;
                }
                let (encrypted, secret) = if target.version == Version::Legacy { &mut legacy } else { &mut two };
                let message = session.encrypt(secret);
                encrypted.keys.push(EncryptedKey {
                    account: account.clone(),
                    device_id: target.device_id,
                    is_exchange: message.exchange.is_some(),
                    bytes: message.encode(target.version),
                });
                peer.put_session(target.device_id, session);
                readers.push(account.clone());
            }
            self.store.write_peer(&account, &peer)?;
        }
        readers.dedup();
        let in_use = [legacy.0, two.0].into_iter().filter(|encrypted| !encrypted.keys.is_empty());
        Ok(Ciphertext { elements: in_use.map(|encrypted| encrypted.to_element()).collect(), readers })
    }

    fn session_for(&self, peer: &Peer, account: &BareJid, target: &Target) -> Option<Session> {
        let Some(bundle) = &target.bundle else {
            return peer.current_session(target.device_id, target.version).cloned();
        };
        let session = Session::initiate(target.version, &self.keys.identity, bundle);
        session
            .inspect_err(
                |error| tracing::warn!(%account, device = target.device_id, %error, "skipping an OMEMO device"),
            )
            .ok()
    }

    pub(super) fn decrypt(
        &mut self,
        sender: &BareJid,
        encrypted: &Encrypted,
        now: u64,
    ) -> Result<Decrypted, OmemoError> {
        let mut outcome = Err(OmemoError::NotForThisDevice);
        for key in &encrypted.keys {
            outcome = self.decrypt_with(sender, encrypted, key, now);
            if matches!(outcome, Ok(_) | Err(OmemoError::Duplicate | OmemoError::Store { .. })) {
                break;
            }
        }
        outcome
    }

    /// Nothing is stored unless both the key and the payload are authentic. While the application has not decided about
    /// the sender's device, a message uses up no key, so that it can be decrypted again.
    fn decrypt_with(
        &mut self,
        sender: &BareJid,
        encrypted: &Encrypted,
        key: &EncryptedKey,
        now: u64,
    ) -> Result<Decrypted, OmemoError> {
        let message = KeyMessage::decode(encrypted.version, key.is_exchange, &key.bytes)?;
        let mut peer = self.store.read_peer(sender)?;
        let mut changed_keys = None;
        let known = peer.decrypt(encrypted.sender_device_id, encrypted.version, &message);
        let (session, Opened { plaintext, needs_heartbeat }) = match (known, message.exchange) {
            (Err(OmemoError::NoSession), Some(exchange)) => {
                let keys = changed_keys.insert(self.keys.clone());
                let secrets = keys.use_prekeys(&exchange, now)?;
                Session::accept(encrypted.version, &keys.identity, secrets, exchange)?
                    .decrypt(&message.authenticated)?
            }
            (known, _) => known?,
        };
        let content = payload::open(encrypted, &plaintext)?;
        let fingerprint = fingerprint_of(&session)?;
        let is_trusted = peer.admit(fingerprint, self.policy);
        if !is_trusted && content.is_some() && !peer.is_distrusted(fingerprint) {
            self.store.write_peer(sender, &peer)?;
            return Ok(Decrypted { content, fingerprint, is_trusted, has_used_prekey: false, needs_answer: false });
        }
        // When two key exchanges cross, some clients keep only the session that they have received. So this device goes
        // on with its own.
        let own_session = peer.current_session(encrypted.sender_device_id, encrypted.version);
        let crossed_session = own_session.filter(|it| key.is_exchange && it.awaits_answer(now)).cloned();
        let has_crossed = crossed_session.is_some();
        for session in std::iter::once(session).chain(crossed_session) {
            peer.put_session(encrypted.sender_device_id, session);
        }
        // After a crash between the two writes, the session works, and only the prekey stays published.
        self.store.write_peer(sender, &peer)?;
        let has_used_prekey = changed_keys.is_some();
        if let Some(keys) = changed_keys {
            self.replace_keys(keys)?;
        }
        Ok(Decrypted {
            content,
            fingerprint,
            is_trusted,
            has_used_prekey,
            needs_answer: (has_used_prekey && !has_crossed) || needs_heartbeat,
        })
    }
}
