//! A session with one device: the X3DH key agreement and the Double Ratchet, by Signal's public specifications. It does
//! no I/O.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::OmemoError;
use super::crypto::{self, CbcKeys, IdentitySecret, KEY_BYTES, Key};
use super::keys::Bundle;
use super::version::Version;
use super::wire::{Authenticated, KeyExchange, KeyMessage, RatchetMessage};
use crate::random;

/// The most keys that one message may skip.
const SKIP_MAX: u32 = 2_000;
/// The most keys that are kept for late messages.
const SKIPPED_KEYS_MAX: usize = 1_000;
/// A repeated message of an older chain counts as undecryptable instead of as a duplicate.
const EARLIER_CHAINS_MAX: usize = 50;
/// A chain of this length gets an empty answer, so that its sender starts a new one.
const HEARTBEAT_NUMBER: u32 = 53;

/// A peer's key exchange counts as crossing this device's own for this long.
const CROSSING_SECONDS: u64 = 60;

/// A sending or receiving chain.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Chain {
    /// The public key of the side that sends.
    ratchet_key: Key,
    key: Key,
    /// The number of the next message.
    count: u32,
}

impl Chain {
    fn next_message_key(&mut self) -> Key {
        let message_key = crypto::authenticate(&self.key, &[1]);
        self.key = crypto::authenticate(&self.key, &[2]);
        self.count = self.count.saturating_add(1);
        message_key
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct SkippedKey {
    ratchet_key: Key,
    number: u32,
    key: Key,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Session {
    pub(super) version: Version,
    pub(super) exchange: KeyExchange,
    responder_identity: Key,
    is_initiator: bool,
    /// When this device has started it, in seconds since 1970.
    pub(super) initiated_at: Option<u64>,
    root_key: Key,
    ratchet_secret: Key,
    sending: Chain,
    previous_sending_count: u32,
    /// `None` until the peer has answered. Until then, each message repeats the key exchange.
    receiving: Option<Chain>,
    earlier_ratchet_keys: VecDeque<Key>,
    skipped_keys: VecDeque<SkippedKey>,
}

/// A decrypted ratchet message.
pub(super) struct Opened {
    pub(super) plaintext: Vec<u8>,
    pub(super) needs_heartbeat: bool,
}

/// The secret of X3DH, from its four agreements.
fn shared_secret(version: Version, agreements: [Key; 4]) -> Key {
    let input = Vec::from_iter([0xff; KEY_BYTES].into_iter().chain(agreements.into_iter().flat_map(|key| key.0)));
    let [secret] = crypto::derive_keys(&Key::default(), &input, version.labels().key_exchange);
    secret
}

impl Session {
    /// Starts a session with the owner of `bundle`.
    pub(super) fn initiate(version: Version, identity: &IdentitySecret, bundle: &Bundle) -> Result<Self, OmemoError> {
        let (signed_prekey_id, signed_prekey) = bundle.signed_prekey;
        version.verify_prekey(&bundle.identity, &signed_prekey, &bundle.signature)?;
        let choice = (random::next_u64() as usize).checked_rem(bundle.prekeys.len());
        let (prekey_id, prekey) = bundle.prekeys[choice.ok_or(OmemoError::Malformed("the bundle has no prekey"))?];
        let ephemeral = Key::random();
        let agreements = [
            identity.agreement_secret().agree(&signed_prekey)?,
            ephemeral.agree(&version.agreement_key(&bundle.identity)?)?,
            ephemeral.agree(&signed_prekey)?,
            ephemeral.agree(&prekey)?,
        ];
        let exchange = KeyExchange {
            prekey_id,
            signed_prekey_id,
            identity: version.public_identity(identity),
            ephemeral_key: ephemeral.public(),
        };
        let mut session = Self::new(version, exchange, bundle.identity, shared_secret(version, agreements));
        session.is_initiator = true;
        session.start_sending_chain(&signed_prekey)?;
        Ok(session)
    }

    /// Builds the session that a peer has started. It can send only after it has decrypted a message.
    pub(super) fn accept(
        version: Version,
        identity: &IdentitySecret,
        (signed_prekey, prekey): (Key, Key),
        exchange: KeyExchange,
    ) -> Result<Self, OmemoError> {
        let agreements = [
            signed_prekey.agree(&version.agreement_key(&exchange.identity)?)?,
            identity.agreement_secret().agree(&exchange.ephemeral_key)?,
            signed_prekey.agree(&exchange.ephemeral_key)?,
            prekey.agree(&exchange.ephemeral_key)?,
        ];
        let session =
            Self::new(version, exchange, version.public_identity(identity), shared_secret(version, agreements));
        Ok(Self { ratchet_secret: signed_prekey, ..session })
    }

    fn new(version: Version, exchange: KeyExchange, responder_identity: Key, root_key: Key) -> Self {
        Self {
            version,
            exchange,
            responder_identity,
            is_initiator: false,
            initiated_at: None,
            root_key,
            ratchet_secret: Key::default(),
            sending: Chain::default(),
            previous_sending_count: 0,
            receiving: None,
            earlier_ratchet_keys: VecDeque::new(),
            skipped_keys: VecDeque::new(),
        }
    }

    /// Whether this device has just started the session, and the peer has not answered in it.
    pub(super) fn awaits_answer(&self, now: u64) -> bool {
        self.receiving.is_none() && self.initiated_at.is_some_and(|at| now.abs_diff(at) < CROSSING_SECONDS)
    }

    /// The peer's identity key, in the form that the session's version sends.
    pub(super) fn peer_identity(&self) -> Key {
        if self.is_initiator { self.responder_identity } else { self.exchange.identity }
    }

    /// Advances the root chain, and returns the key of a new chain.
    fn next_chain_key(&mut self, peer_ratchet_key: &Key) -> Result<Key, OmemoError> {
        let agreement = self.ratchet_secret.agree(peer_ratchet_key)?;
        let [root_key, chain_key] = crypto::derive_keys(&self.root_key, &agreement.0, self.version.labels().root_chain);
        self.root_key = root_key;
        Ok(chain_key)
    }

    fn start_sending_chain(&mut self, peer_ratchet_key: &Key) -> Result<(), OmemoError> {
        self.ratchet_secret = Key::random();
        self.previous_sending_count = self.sending.count;
        let key = self.next_chain_key(peer_ratchet_key)?;
        self.sending = Chain { ratchet_key: self.ratchet_secret.public(), key, count: 0 };
        Ok(())
    }

    /// The bytes that a message's tag covers. The legacy version names the sender first, and version 2 the initiator.
    fn authenticated_data(&self, is_from_initiator: bool, message: &[u8]) -> Vec<u8> {
        let mut identities = [self.exchange.identity, self.responder_identity];
        if self.version == Version::Legacy && !is_from_initiator {
            identities.reverse();
        }
        let [first, second] = identities.map(|key| self.version.encode_key(&key));
        [&first, &second, message].concat()
    }

    /// The changed session must be stored before the result is sent.
    pub(super) fn encrypt(&mut self, plaintext: &[u8]) -> KeyMessage {
        let number = self.sending.count;
        let keys = CbcKeys::derive(&self.sending.next_message_key(), self.version.labels().message_keys);
        let message = RatchetMessage {
            ratchet_key: self.sending.ratchet_key,
            number,
            previous_count: self.previous_sending_count,
            ciphertext: keys.encrypt(plaintext),
        };
        let message = message.encode(self.version);
        let tag = keys.tag(&self.authenticated_data(self.is_initiator, &message), self.version.tag_bytes());
        let exchange = if self.receiving.is_none() { Some(self.exchange.clone()) } else { None };
        KeyMessage { exchange, authenticated: Authenticated { message, tag } }
    }

    /// Returns the advanced session too. This one does not change, so a forged message has no effect.
    pub(super) fn decrypt(&self, authenticated: &Authenticated) -> Result<(Self, Opened), OmemoError> {
        let message = RatchetMessage::decode(self.version, &authenticated.message)?;
        let current_chain = self.receiving.as_ref().filter(|chain| chain.ratchet_key == message.ratchet_key);
        let needs_heartbeat =
            message.number >= HEARTBEAT_NUMBER && current_chain.is_none_or(|chain| chain.count <= HEARTBEAT_NUMBER);

        let mut next = self.clone();
        let keys = CbcKeys::derive(&next.take_message_key(&message)?, self.version.labels().message_keys);
        let data = self.authenticated_data(!self.is_initiator, &authenticated.message);
        let plaintext = keys.decrypt(&message.ciphertext, &data, &authenticated.tag, self.version.tag_bytes())?;
        Ok((next, Opened { plaintext, needs_heartbeat }))
    }

    fn take_message_key(&mut self, message: &RatchetMessage) -> Result<Key, OmemoError> {
        let is_its =
            |skipped: &SkippedKey| skipped.ratchet_key == message.ratchet_key && skipped.number == message.number;
        if let Some(skipped) = self.skipped_keys.iter().position(is_its).and_then(|at| self.skipped_keys.remove(at)) {
            return Ok(skipped.key);
        }
        if self.earlier_ratchet_keys.contains(&message.ratchet_key) {
            return Err(OmemoError::Duplicate);
        }
        let mut chain = match self.receiving.take() {
            Some(chain) if chain.ratchet_key == message.ratchet_key => chain,
            previous => self.step_ratchet(previous, message)?,
        };
        let gap = message.number.checked_sub(chain.count).ok_or(OmemoError::Duplicate)?;
        if gap > SKIP_MAX {
            return Err(OmemoError::Undecryptable);
        }
        self.skip_keys(&mut chain, message.number);
        let key = chain.next_message_key();
        self.receiving = Some(chain);
        Ok(key)
    }

    /// Ends the previous receiving chain, and returns the one that `message` belongs to.
    fn step_ratchet(&mut self, previous: Option<Chain>, message: &RatchetMessage) -> Result<Chain, OmemoError> {
        if let Some(mut previous) = previous {
            let end = message.previous_count.min(previous.count.saturating_add(SKIP_MAX));
            self.skip_keys(&mut previous, end);
            push_bounded(&mut self.earlier_ratchet_keys, previous.ratchet_key, EARLIER_CHAINS_MAX);
        }
        let key = self.next_chain_key(&message.ratchet_key)?;
        self.start_sending_chain(&message.ratchet_key)?;
        Ok(Chain { ratchet_key: message.ratchet_key, key, count: 0 })
    }

    /// Keeps the keys of the chain's messages before the number `end`.
    fn skip_keys(&mut self, chain: &mut Chain, end: u32) {
        while chain.count < end {
            let number = chain.count;
            let skipped = SkippedKey { ratchet_key: chain.ratchet_key, number, key: chain.next_message_key() };
            push_bounded(&mut self.skipped_keys, skipped, SKIPPED_KEYS_MAX);
        }
    }
}

fn push_bounded<T>(queue: &mut VecDeque<T>, item: T, length_max: usize) {
    if queue.len() >= length_max {
        queue.pop_front();
    }
    queue.push_back(item);
}
